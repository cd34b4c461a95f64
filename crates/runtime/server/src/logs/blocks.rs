//! What the log and the diagnosis say about publishers that are blocked without an alarm.

use std::sync::Arc;

use broker::id::{Millis, NamespaceId, QueueId};
use broker::memory::{BlockCause, BlockedPublishers};
use broker::topology::{FullNamespaces, Topology};

use super::throttle::LogThrottle;

const SHRINK_WINDOW: &str = "Consuming and purging remove no keys: raise limits.memory_bytes, or delete it and \
    declare it with a smaller x-cache-size or x-cache-ttl";

/// The backlog for which publishers are blocked, in words for an operator.
pub struct BlockingBacklog<'t> {
    pub namespace: Option<NamespaceId>,
    pub queue: Option<&'t str>,
    /// Such as "the waiting messages of queue orders".
    what: String,
    remedy: &'static str,
}

impl<'t> BlockingBacklog<'t> {
    /// `None` if its object is deleted.
    pub fn of(cause: BlockCause, topology: &'t Topology) -> Option<BlockingBacklog<'t>> {
        let (namespace, queue, what, remedy) = match cause {
            BlockCause::Queue(id) => {
                let (namespace, queue, owner) = owner_of(id, topology)?;
                let remedy = "Consume or purge them, or raise limits.memory_bytes";
                (
                    Some(namespace),
                    queue,
                    format!("the waiting messages of {owner}"),
                    remedy,
                )
            }
            BlockCause::Keys(id) => {
                let (namespace, queue, owner) = owner_of(id, topology)?;
                (
                    Some(namespace),
                    queue,
                    format!("the de-duplication keys of {owner}"),
                    SHRINK_WINDOW,
                )
            }
            BlockCause::Partitions(id) => {
                let spec = &topology.address_by_id(id)?.spec;
                let remedy = "Lower its retention, delete it, or raise limits.memory_bytes";
                (
                    Some(spec.namespace),
                    None,
                    format!("the messages of topic {}", spec.name),
                    remedy,
                )
            }
            BlockCause::Delayed => {
                let remedy =
                    "Remove some with `troika scheduled cancel`, or raise limits.memory_bytes";
                (None, None, "the delayed messages".to_owned(), remedy)
            }
        };
        Some(BlockingBacklog {
            namespace,
            queue,
            what,
            remedy,
        })
    }

    pub fn text(&self) -> String {
        let BlockingBacklog { what, remedy, .. } = self;
        format!("publishers are blocked: {what} have used up their share of the memory. {remedy}")
    }
}

/// The namespace of a queue, its name if it has one, and what operators call it.
fn owner_of(id: QueueId, topology: &Topology) -> Option<(NamespaceId, Option<&str>, String)> {
    let spec = &topology.queue_by_id(id)?.spec;
    if !spec.name.is_empty() {
        return Some((
            spec.namespace,
            Some(&*spec.name),
            format!("queue {}", spec.name),
        ));
    }
    let mut addresses = topology.scope(spec.namespace).addresses();
    let address =
        addresses.find(|it| [it.spec.key_queue, it.spec.history_queue].contains(&Some(id)))?;
    Some((
        spec.namespace,
        None,
        format!("exchange {}", address.spec.name),
    ))
}

/// Logs when a backlog begins to block, and when that or the block of a full virtual host ends.
#[derive(Default)]
pub(crate) struct BlockLog {
    blocked: Arc<BlockedPublishers>,
    full: FullNamespaces,
    throttle: LogThrottle,
}

impl BlockLog {
    #[inline]
    pub fn follow(&mut self, topology: &Topology, now: Millis) {
        if !Arc::ptr_eq(&self.blocked, topology.blocked_publishers()) {
            self.follow_backlogs(topology, now);
        }
        if !Arc::ptr_eq(&self.full, topology.full_namespaces()) {
            self.follow_vhosts(topology, now);
        }
    }

    #[cold]
    fn follow_backlogs(&mut self, topology: &Topology, now: Millis) {
        let before =
            std::mem::replace(&mut self.blocked, Arc::clone(topology.blocked_publishers()));
        for cause in before.causes.symmetric_difference(&self.blocked.causes) {
            let Some(suppressed) = self.throttle.next_line(now) else {
                continue;
            };
            let backlog = BlockingBacklog::of(*cause, topology);
            let vhost = backlog.as_ref().and_then(|it| it.namespace);
            let vhost = vhost.map(|id| topology.namespace_name(id));
            if before.causes.contains(cause) {
                let backlog = backlog.as_ref().map(|it| &*it.what);
                tracing::info!(
                    vhost,
                    backlog,
                    suppressed,
                    "a backlog no longer blocks publishers"
                );
            } else if let Some(backlog) = backlog {
                let reason = backlog.text();
                tracing::warn!(vhost, reason, suppressed, "a backlog blocks publishers");
            }
        }
    }

    #[cold]
    fn follow_vhosts(&mut self, topology: &Topology, now: Millis) {
        let before = std::mem::replace(&mut self.full, Arc::clone(topology.full_namespaces()));
        for id in before.difference(&self.full) {
            if let Some(suppressed) = self.throttle.next_line(now) {
                let vhost = topology.namespace_name(*id);
                tracing::info!(
                    vhost,
                    suppressed,
                    "max-stored-bytes no longer blocks publishers"
                );
            }
        }
    }
}
