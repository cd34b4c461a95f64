//! An *intake* is a queue or a partitioned address that receives the messages of another broker, which no longer has
//! them. Until the intake ends, the broker removes none of them by a rule of its own.
//!
//! An intake belongs to a [parameter](super::ComponentParameter). Like a [bookmark](crate::bookmark), it survives a new
//! value of the parameter, and ends with its deletion. It names its target, so it also holds for a queue that is
//! declared later, or again. Each such queue has the owner in its specification, and so in the log.
//!
//! | of a queue | during the intake |
//! |---|---|
//! | idle limit, auto-delete, length limits, retention, limit of attempts, de-duplication | suspended |
//! | its time to live for messages | suspended; for the waiting messages it begins with the end of the intake |
//! | lack of durability | the queue is logged; it ends with the first lead after the intake |
//! | a message's own time to live, and what consumers and operators do | applies, and the ledger counts it |
//!
//! [`EndBacklog`](super::ComponentChange::EndBacklog) narrows the intake of a queue to the messages that it has then.
//! Later ones get its time to live and its length limits, for which that backlog does not count. The limit of attempts
//! then applies to all. De-duplication stays suspended, since a message can leave for the other broker and return.
//!
//! Caveat: the id of a queue has its shard. So a volatile queue that is in use when the intake begins stays volatile.

use std::borrow::Cow;
use std::sync::Arc;

use super::draft::TopologyDraft;
use super::queue_options::{QueueOptions, ReturnOptions};
use super::spec::{
    AddressSpec, BindingTarget, BindingTargetName, QueueSpec, TopologyChange, TopologyFact,
};
use super::{Queue, QueueType, Topology, TopologyScope};
use crate::bookmark::BookmarkOwner;
use crate::id::{Durability, NamespaceId};
use crate::node::MACHINE_VERSION_SEVENTH;
use crate::refusal::Refusal;

impl QueueSpec {
    /// The [effective options](QueueSpec::effective_options) without those that an intake suspends.
    pub fn enforced_options(&self) -> Cow<'_, QueueOptions> {
        let options = self.effective_options();
        if self.intake.is_none() {
            return Cow::Borrowed(options);
        }
        if self.has_backlog_arrived {
            return Cow::Owned(QueueOptions {
                idle_ms: None,
                deduplication: None,
                ..options.clone()
            });
        }
        // Every field is named, so that a new option needs a decision here.
        Cow::Owned(QueueOptions {
            message_ttl_ms: None,
            idle_ms: None,
            messages_max: None,
            body_bytes_max: None,
            age_ms_max: None,
            pending_max: None,
            pending_keeps_persistent: options.pending_keeps_persistent,
            overflow: options.overflow,
            deduplication: None,
            returns: ReturnOptions {
                attempts_max: Some(-1),
                ..*options.returns
            }
            .into(),
            // Without its target, a message that a consumer rejects would be lost.
            dead_letter: options.dead_letter.clone(),
            dead_letter_strategy: options.dead_letter_strategy,
            removal: options.removal.clone(),
            priority_max: options.priority_max,
            priority_default: options.priority_default,
            priority_min: options.priority_min,
            ack_timeout_is_error: options.ack_timeout_is_error,
            single_active_consumer: options.single_active_consumer,
            group_by: options.group_by.clone(),
            ack_timeout_ms: options.ack_timeout_ms,
            history_ms: options.history_ms,
            history_bytes_max: options.history_bytes_max,
            delivery_rate: options.delivery_rate,
            dispatch_start: options.dispatch_start,
        })
    }

    /// Whether the queue is deleted when its last consumer leaves.
    pub fn ends_with_consumers(&self) -> bool {
        self.auto_delete && self.intake.is_none()
    }
}

impl<'t> TopologyScope<'t> {
    /// The queue for which this change has asked for an intake, if it is not logged.
    pub(crate) fn volatile_intake(self, change: &TopologyChange) -> Option<&'t Arc<Queue>> {
        let TopologyChange::Component(change) = change else {
            return None;
        };
        let BindingTargetName::Queue(name) = change.intake()? else {
            return None;
        };
        let queue = self.queue(name)?;
        (queue.spec.intake.is_some() && queue.id.durability() == Durability::Volatile)
            .then_some(queue)
    }

    /// The specification of a new queue, as an intake of its name changes it.
    pub(super) fn with_intake(&self, mut spec: QueueSpec) -> QueueSpec {
        let target = BindingTargetName::Queue(Arc::clone(&spec.name));
        let owner = self.intake_owner(&target).filter(|_| spec.owner.is_none());
        (spec.intake, spec.has_backlog_arrived) = (owner.cloned(), false);
        // An implicit volatile queue is made for a message that is in the volatile shard already.
        spec.ends_with_lead =
            owner.is_some() && spec.durability == Durability::Volatile && !spec.implicit;
        if spec.ends_with_lead {
            (spec.durability, spec.granted_durable) = (Durability::Durable, true);
        }
        spec
    }

    /// The fact by which an existing queue learns that its intake begins or ends.
    pub(super) fn intake_fact(
        &self,
        target: Option<&BindingTargetName>,
        owner: Option<Arc<BookmarkOwner>>,
    ) -> Option<TopologyFact> {
        let BindingTargetName::Queue(name) = target? else {
            return None;
        };
        let known = self.queue(name).filter(|it| it.spec.owner.is_none())?;
        let spec = QueueSpec {
            intake: owner,
            has_backlog_arrived: false,
            ..known.spec.clone()
        };
        Some(TopologyFact::QueueSet { id: known.id, spec })
    }

    /// The fact by which the queue of an intake learns that its backlog has arrived. A stream's retention removes the
    /// oldest messages, so it stays suspended.
    pub(super) fn backlog_end_fact(
        &self,
        target: Option<&BindingTargetName>,
    ) -> Result<Option<TopologyFact>, Refusal> {
        let Some(BindingTargetName::Queue(name)) = target else {
            return Ok(None);
        };
        let feature = "a rule for the new messages of a migration";
        self.topology
            .require_version(MACHINE_VERSION_SEVENTH, feature)?;
        let known = self.queue(name).filter(|it| {
            let spec = &it.spec;
            spec.intake.is_some()
                && !spec.has_backlog_arrived
                && spec.queue_type != QueueType::Stream
        });
        Ok(known.map(|known| {
            let spec = QueueSpec {
                has_backlog_arrived: true,
                ..known.spec.clone()
            };
            TopologyFact::QueueSet { id: known.id, spec }
        }))
    }
}

impl Topology {
    /// Whether retention is suspended for a partitioned address.
    pub(crate) fn is_in_intake(&self, address: &AddressSpec) -> bool {
        let target = BindingTargetName::Address(Arc::clone(&address.name));
        (self.scope(address.namespace).intake_owner(&target)).is_some()
    }

    /// Replaces a volatile queue in an intake by a logged one with the same bindings. The node has checked that it is
    /// unused and empty.
    pub(crate) fn plan_logging(&self, queue: &Queue) -> Result<Vec<TopologyFact>, Refusal> {
        let spec = QueueSpec {
            implicit: false,
            ..queue.spec.clone()
        };
        let (namespace, name) = (spec.namespace, Arc::clone(&spec.name));
        let mut draft =
            TopologyDraft::after(self, vec![TopologyFact::QueueRemoved { id: queue.id }]);
        draft.change(namespace, &TopologyChange::DeclareQueue(spec))?;
        for binding in self.bindings_to(BindingTarget::Queue(queue.id)) {
            let Some(source) = self.address_by_id(binding.spec.source) else {
                continue;
            };
            let again = TopologyChange::Bind {
                source: Arc::clone(&source.spec.name),
                target: BindingTargetName::Queue(Arc::clone(&name)),
                key: Arc::clone(&binding.spec.key),
                filter: binding.spec.filter.clone(),
                arguments: Arc::clone(&binding.spec.arguments),
            };
            draft.change(namespace, &again)?;
        }
        Ok(draft.facts)
    }

    /// The queues that were logged only for an intake that has ended.
    pub(crate) fn outlived_queues(&self) -> Vec<(NamespaceId, Arc<str>)> {
        let specs = self.queues.values().map(|queue| &queue.spec);
        let outlived = specs.filter(|spec| spec.ends_with_lead && spec.intake.is_none());
        Vec::from_iter(outlived.map(|spec| (spec.namespace, Arc::clone(&spec.name))))
    }
}
