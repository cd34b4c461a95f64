//! Reports changes, for a record of who changed what.

use std::sync::Arc;

use super::Node;
use super::batch_context::BatchContext;
use crate::command_batch::DeleteCondition;
use crate::event::{CommandAnswer, Effects, ReportedAction, ReportedChange};
use crate::id::{NamespaceId, QueueId, SessionId, Token};
use crate::refusal::Refusal;
use crate::topology::{BindingTargetName, TopologyChange, TopologyScope};

/// Whether a change is about a temporary object. Must be asked before the change is applied.
pub(super) fn is_temporary(names: TopologyScope<'_>, change: &TopologyChange) -> bool {
    let queue = |name: &str| {
        let known = names.queue(name);
        known.is_some_and(|known| known.spec.is_temporary())
    };
    let address = |name: &str| {
        let known = names.address(name);
        known.is_some_and(|known| known.spec.is_temporary())
    };
    match change {
        TopologyChange::DeclareQueue(spec) => spec.is_temporary(),
        TopologyChange::DeclareAddress(spec) => spec.is_temporary(),
        TopologyChange::ConfigureQueue(spec) => queue(&spec.name),
        TopologyChange::ConfigureAddress(spec) => address(&spec.name),
        TopologyChange::DeleteQueue { name }
        | TopologyChange::DeleteIfEmpty(BindingTargetName::Queue(name)) => queue(name),
        TopologyChange::DeleteAddress { name, .. }
        | TopologyChange::DeleteIfEmpty(BindingTargetName::Address(name)) => address(name),
        TopologyChange::Bind { source, target, .. }
        | TopologyChange::Unbind { source, target, .. } => {
            address(source)
                || match target {
                    BindingTargetName::Queue(target) => queue(target),
                    BindingTargetName::Address(target) => address(target),
                }
        }
        TopologyChange::SetPartitions(_)
        | TopologyChange::EditPartitions { .. }
        | TopologyChange::SetGroup(_)
        | TopologyChange::DeleteGroup { .. }
        | TopologyChange::RetireGroup { .. }
        | TopologyChange::DeleteGroupAt { .. }
        | TopologyChange::SetPaused { .. }
        | TopologyChange::SetUser(_)
        | TopologyChange::DeleteUser { .. }
        | TopologyChange::SetNamespace(_)
        | TopologyChange::DeleteNamespace { .. }
        | TopologyChange::EmptyNamespace { .. }
        | TopologyChange::SetPolicy(_)
        | TopologyChange::DeletePolicy { .. }
        | TopologyChange::ApplyPolicies { .. }
        | TopologyChange::Component(_)
        | TopologyChange::SetParameter { .. }
        | TopologyChange::DeleteParameter { .. }
        | TopologyChange::SetPermission(_)
        | TopologyChange::DeletePermission { .. }
        | TopologyChange::SetTopicPermission(_)
        | TopologyChange::DeleteTopicPermissions { .. }
        | TopologyChange::SetSharedSettings(_)
        | TopologyChange::Reserve(_)
        | TopologyChange::EndSession { .. } => false,
    }
}

impl Node {
    /// Deletes a queue, reports it, and answers when it is applied.
    pub(super) fn delete_on_request(
        &mut self,
        session: SessionId,
        token: Token,
        namespace: NamespaceId,
        name: Arc<str>,
        condition: DeleteCondition,
        context: &mut BatchContext<'_>,
    ) {
        let change = TopologyChange::DeleteQueue {
            name: Arc::clone(&name),
        };
        let is_temporary = is_temporary(self.planned.scope(namespace), &change);
        let result = self.delete_queue(session, namespace, &name, condition, context);
        context.effects.changes.push(ReportedChange {
            session: Some(session),
            namespace,
            action: ReportedAction::Change(change),
            is_temporary,
            messages: match &result {
                Ok(CommandAnswer::Deleted(status)) => status.lost_with_queue(),
                _ => 0,
            },
            replaced_user: None,
            result: result.as_ref().map(|_| ()).map_err(Refusal::clone),
        });
        context.answer_when_applied(session, token, result);
    }

    /// Reports that messages of a queue are deleted, perhaps with the queue.
    pub(super) fn report_deletion(
        &self,
        session: Option<SessionId>,
        queue: QueueId,
        messages: u64,
        action: fn(Arc<str>) -> ReportedAction,
        effects: &mut Effects,
    ) {
        let Some(queue) = self.planned.queue_by_id(queue) else {
            return;
        };
        let spec = &queue.spec;
        effects.changes.push(ReportedChange {
            session,
            namespace: spec.namespace,
            action: action(Arc::clone(&spec.name)),
            is_temporary: spec.is_temporary(),
            messages,
            replaced_user: None,
            result: Ok(()),
        });
    }
}
