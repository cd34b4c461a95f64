//! Why no message can be stored now. Producers are refused instead of blocked, and retry with another broker.
//!
//! A retry or a dead letter finishes the consumption of a message, so it is stored during an alarm. In a full virtual
//! host it is stored until the [margin](broker::topology::NamespaceSpec::margin_bytes) is used. After a refusal, the
//! consumer still has the message, and tries again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use broker::id::NamespaceId;
use broker::limits_met::Limit;
use broker::refusal::Refusal;
use declarations::rocketmq::error::RocketmqError;
use remoting::ResponseCode;

use crate::connection::RocketmqScope;

/// The bytes of the copies that consumers have asked for, and that are not stored yet. The broker counts only stored
/// messages, and a request of 200 bytes copies a whole message.
#[derive(Default)]
pub struct UnstoredCopies(BTreeMap<NamespaceId, Arc<AtomicU64>>);

impl UnstoredCopies {
    /// Drops the sums of the virtual hosts that have no such copy.
    pub fn forget_stored(&mut self) {
        self.0.retain(|_, sum| Arc::strong_count(sum) > 1);
    }
}

/// Counts in [`UnstoredCopies`] until it is dropped.
#[derive(Debug)]
pub struct UnstoredCopy {
    bytes: u64,
    sum: Arc<AtomicU64>,
}

impl Drop for UnstoredCopy {
    fn drop(&mut self) {
        self.sum.fetch_sub(self.bytes, Relaxed);
    }
}

/// The refusal of a retry or a dead letter.
pub fn margin_error(scope: &RocketmqScope<'_, '_>) -> Option<RocketmqError> {
    let namespace = scope.cx.names.namespace();
    scope
        .cx
        .topology
        .has_used_margin(namespace)
        .then(full_vhost)
}

/// Admits the copy of a message that is sent back. `None` in a virtual host without a limit.
pub fn admit_copy(
    bytes: usize,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<Option<UnstoredCopy>, RocketmqError> {
    let namespace = scope
        .cx
        .topology
        .namespace_by_id(scope.cx.names.namespace());
    let Some(margin_bytes) = namespace.and_then(|it| it.spec.margin_bytes()) else {
        return Ok(None);
    };
    if let Some(refused) = margin_error(scope) {
        return Err(refused);
    }
    let sum = scope
        .shared
        .unstored_copies
        .0
        .entry(scope.cx.names.namespace());
    let (sum, bytes) = (Arc::clone(sum.or_default()), bytes as u64);
    if sum.load(Relaxed) >= margin_bytes {
        let remark = "too many retries at once for the max-stored-bytes of the virtual host";
        return Err(RocketmqError::new(ResponseCode::SystemBusy, remark).at(Limit::STORED_BYTES));
    }
    sum.fetch_add(bytes, Relaxed);
    Ok(Some(UnstoredCopy { bytes, sum }))
}

/// The refusal of a send during an alarm, in a full virtual host, or behind an overfull backlog.
#[inline]
pub fn blocked_error(scope: &RocketmqScope<'_, '_>) -> Option<RocketmqError> {
    scope.alarms().any().then(|| cause_of_block(scope))
}

#[cold]
fn cause_of_block(scope: &RocketmqScope<'_, '_>) -> RocketmqError {
    if scope.cx.topology.is_full(scope.cx.names.namespace()) {
        return full_vhost();
    }
    if scope.alarms().disk {
        return (&Refusal::DiskFull).into();
    }
    let remark = "[PC_SYNCHRONIZED]broker busy, start flow control for a while";
    let has_backlog = scope.cx.is_blocked_publisher(scope.caller.session);
    RocketmqError::new(ResponseCode::SystemBusy, remark).at_if(has_backlog, Limit::MEMORY)
}

fn full_vhost() -> RocketmqError {
    let remark = "service not available now: the virtual host has reached max-stored-bytes";
    RocketmqError::new(ResponseCode::ServiceNotAvailable, remark).at(Limit::STORED_BYTES)
}
