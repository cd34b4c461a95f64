//! Rights for XA branches. A branch belongs to its user. Another user needs a right for all its queues.
//!
//! Only the broker knows these queues. It answers the decision of another user with a report of the branch, from
//! which [`Rights::permit_decision`] makes the command that it accepts.

use broker::command_batch::{BranchCommand, BranchDecider};
use broker::event::BranchReport;
use broker::id::Token;
use broker::map::IdMap;
use broker::shard_state::TransactionDecision;
use declarations::activemq::object::JmsObject;
use declarations::forbidden::{Forbidden, ForbiddenObject};

use super::{PermittedCommand, Rights};
use crate::access::{Action, NamespaceAccess};
use crate::frontend::Context;

/// The pattern of a permission that matches every name.
const EVERY_NAME: &str = ".*";

impl Rights {
    /// Whether the user may join and end a branch that `owner` has open. Its work is not complete, so no list of
    /// queues could be checked.
    #[inline]
    pub fn may_use_open_branch(&self, owner: &str, cx: &Context<'_>) -> bool {
        self.is_user(owner) || self.permits_everything(Action::Configure, cx)
    }

    /// The prepared branches that the user may see.
    pub fn visible_branches<'b>(
        &self,
        branches: &'b [BranchReport],
        cx: &Context<'_>,
    ) -> Vec<&'b BranchReport> {
        let mut checks =
            [Action::Read, Action::Configure].map(|action| self.branch_check(action, cx));
        let visible = branches
            .iter()
            .filter(|branch| checks.iter_mut().any(|permits| permits(branch)));
        visible.collect()
    }

    /// The decision about a branch that the broker has reported.
    pub fn permit_decision(
        &self,
        token: Token,
        branch: &BranchReport,
        decision: TransactionDecision,
        cx: &Context<'_>,
    ) -> Result<PermittedCommand, Forbidden> {
        if !self.branch_check(Action::Configure, cx)(branch) {
            return Err(self.forbidden(Action::Configure, ForbiddenObject::Server));
        }
        let decide = BranchCommand::Decide {
            token,
            name: branch.name.clone(),
            by: BranchDecider::Checked {
                transaction: branch.transaction,
            },
            decision,
        };
        Ok(PermittedCommand(decide.into()))
    }

    /// The answer to a list must pass [`Rights::visible_branches`].
    pub(super) fn check_branch(&self, command: &BranchCommand) -> Result<(), Forbidden> {
        let is_permitted = match command {
            BranchCommand::List { .. } => true,
            BranchCommand::Decide { by, .. } => match by {
                BranchDecider::Owner(user) => self.is_user(user),
                BranchDecider::Operator | BranchDecider::Checked { .. } => false,
            },
            // They have proofs of their own.
            BranchCommand::Prepare(_) | BranchCommand::Acknowledge { .. } => false,
        };
        match is_permitted && self.is_jms() {
            true => Ok(()),
            false => self.refuse_command(),
        }
    }

    fn is_user(&self, id: &str) -> bool {
        self.user().is_some_and(|user| **user.id() == *id)
    }

    /// Tells whether a branch is the user's own, or the user has the right for all its work. It checks each queue
    /// once.
    fn branch_check(&self, action: Action, cx: &Context<'_>) -> impl FnMut(&BranchReport) -> bool {
        let (permits_everything, mut checked) =
            (self.permits_everything(action, cx), IdMap::default());
        move |branch| {
            let permits = |id| {
                let queue = cx.topology.queue_by_id(id);
                queue.is_some_and(|queue| self.check_queue(action, queue, cx).is_ok())
            };
            let mut queues = branch.queues.iter();
            permits_everything
                || self.is_user(&branch.user)
                || !branch.has_other_sends
                    && !branch.queues.is_empty()
                    && queues.all(|id| *checked.entry(*id).or_insert_with(|| permits(*id)))
        }
    }

    /// Whether the user has a right for every destination. To match some name, even `>`, would prove nothing.
    pub(super) fn permits_everything(&self, action: Action, cx: &Context<'_>) -> bool {
        let Some(user) = self.user().filter(|_| !self.is_connector()) else {
            return false;
        };
        let has_every_name = match cx.access.namespace_access(user, cx.names) {
            _ if !user.has_stored_rights() => self.granted(cx, |it| it.permit_every_name(action)),
            NamespaceAccess::Refused => false,
            NamespaceAccess::Full => true,
            NamespaceAccess::Limited(permission) => {
                let spec = &permission.spec;
                let pattern = match action {
                    Action::Configure => &spec.configure,
                    Action::Write => &spec.write,
                    Action::Read => &spec.read,
                };
                **pattern == *EVERY_NAME && spec.rules.is_empty()
            }
        };
        let mut wildcards = [JmsObject::Queue(">"), JmsObject::Topic(">")].into_iter();
        has_every_name
            && (action == Action::Configure || !self.has_topic_permissions(cx))
            && wildcards.all(|all| self.entries_permit(action, &all, cx))
    }
}
