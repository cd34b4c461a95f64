//! Why no message can be stored now. Producers are refused instead of blocked, and retry with another broker.

use broker::limits_met::Limit;
use broker::refusal::Refusal;
use declarations::rocketmq::error::RocketmqError;
use remoting::ResponseCode;

use crate::connection::RocketmqScope;

/// The refusal of a send during an alarm, in a full virtual host, or behind an overfull backlog.
#[inline]
pub fn blocked_error(scope: &RocketmqScope<'_, '_>) -> Option<RocketmqError> {
    scope.alarms.any().then(|| cause_of_block(scope))
}

#[cold]
fn cause_of_block(scope: &RocketmqScope<'_, '_>) -> RocketmqError {
    if scope.cx.topology.is_full(scope.cx.names.namespace()) {
        return full_vhost();
    }
    if scope.alarms.disk {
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
