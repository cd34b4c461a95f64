//! The XA branches that are started and not prepared. Several connections can join one. Each buffers its part
//! like a local transaction; the prepared branches are in the broker.
//!
//! For a user who may not use it, a branch is not active. Only its Xid is taken.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::SessionId;
use declarations::activemq::error::OpenwireError;
use gateway::frontend::Context;
use openwire::TransactionId;

use super::transactions::{OpenwireTransaction, OpenwireTransactions, SEND_BYTES, TransactionSize};
use super::xid::branch_name;
use crate::produce::prepared::PreparedMessage;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;

#[derive(Default)]
pub(crate) struct ActiveBranches {
    by_name: BTreeMap<Arc<str>, ActiveBranch>,
    /// Numbers the sends of all connections, so that a branch keeps their order.
    arrivals: u64,
}

#[derive(Default)]
struct ActiveBranch {
    /// Who has begun it.
    user: Arc<str>,
    /// Not empty. Each has a part.
    sessions: BTreeSet<SessionId>,
    /// The work of a connection is missing, so the branch cannot be committed.
    is_incomplete: bool,
    /// The sends of all connections.
    sent: TransactionSize,
}

/// A branch that takes no more work.
pub(crate) struct EndedBranch {
    pub parts: Vec<(SessionId, OpenwireTransaction)>,
    pub is_rollback_only: bool,
}

/// Whether the branches of `owner` exist for the user of the current connection. Its rights apply in addition.
pub(super) fn is_in_scope(owner: &str, scope: &OpenwireScope<'_, '_>) -> bool {
    !scope.shared.settings.openwire.scope_xa_by_user || *scope.client.user() == *owner
}

impl ActiveBranches {
    fn usable(&self, name: &str, scope: &OpenwireScope<'_, '_>) -> Option<&ActiveBranch> {
        let (rights, branch) = (scope.client.rights(), self.by_name.get(name));
        let branch = branch.filter(|branch| is_in_scope(&branch.user, scope));
        branch.filter(|branch| rights.may_use_open_branch(&branch.user, scope.cx))
    }

    /// Whether the branch is active for the user of the current connection.
    pub fn is_active(&self, name: &str, scope: &OpenwireScope<'_, '_>) -> bool {
        self.usable(name, scope).is_some()
    }

    /// Whether the branch is active for any user.
    pub fn is_taken(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }
}

impl EndedBranch {
    pub fn is_empty(&self) -> bool {
        self.parts.iter().all(|(_, part)| part.is_empty())
    }

    /// The clients still have what they have acknowledged, unless they have closed its consumer.
    pub fn roll_back(self, cx: &mut Context<'_>) {
        for (session, part) in self.parts {
            let (_, acks) = part.into_branch_work();
            acks.detached.release(session, cx);
        }
    }
}

impl OpenwireTransactions {
    /// Starts, joins or resumes a branch: the client does not say which. Its Xid must be free.
    pub fn join_branch(
        &mut self,
        id: &TransactionId,
        name: Arc<str>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let branches = &mut scope.vhost.branches.by_name;
        if let Err(failure) = self.begin(id) {
            // The client does not wait for this error.
            if let Some(branch) = branches.get_mut(&name) {
                branch.is_incomplete = true;
            }
            return Err(failure);
        }
        let branch = branches.entry(name).or_insert_with(|| ActiveBranch {
            user: scope.client.user(),
            ..ActiveBranch::default()
        });
        branch.sessions.insert(scope.session);
        Ok(())
    }

    /// Adds the copies of a message to its local transaction or branch. A branch has one limit for all connections.
    pub fn enlist(
        &mut self,
        id: &TransactionId,
        copies: impl AsRef<[PreparedMessage]> + IntoIterator<Item = PreparedMessage>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let bytes = copies
            .as_ref()
            .iter()
            .map(|it| it.record.len() + SEND_BYTES);
        scope.cx.admit_memory(scope.session, bytes.sum())?;
        let branches = &mut scope.vhost.branches;
        let arrival = branches.arrivals;
        branches.arrivals += copies.as_ref().len() as u64;
        let branch = match id {
            TransactionId::Xa(xid) => branches.by_name.get_mut(&branch_name(xid)?),
            TransactionId::Local(_) => None,
        };
        let Some(branch) = branch else {
            return self.add_send(id, copies, arrival);
        };
        let sent = branch.sent.plus(TransactionSize::of(copies.as_ref()));
        sent.check()?;
        self.add_send(id, copies, arrival)?;
        branch.sent = sent;
        Ok(())
    }

    /// The connection ends, and its transactions with it. After an orderly close its sends stay in a branch
    /// that has another connection. A client that has lost its connection may repeat them.
    pub fn end_transactions(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let is_orderly = scope.wire.lifecycle.phase() == OpenwirePhase::Removed;
        for (name, part) in self.end_all() {
            let Some(mut branch) = scope.vhost.branches.by_name.remove(&name) else {
                continue;
            };
            branch.sessions.remove(&scope.session);
            let Some(heir) = branch.sessions.first().copied() else {
                continue;
            };
            let mut is_kept = part.is_empty() && !part.is_rollback_only();
            if !is_kept && is_orderly && part.has_only_sends() && !part.is_rollback_only() {
                scope.with_other(heir, |heir, _| {
                    is_kept = heir.transactions.adopt(&name, part);
                });
            }
            branch.is_incomplete |= !is_kept;
            scope.vhost.branches.by_name.insert(name, branch);
        }
    }

    /// A queue that was deleted after a message for it was added to the branch.
    pub fn missing_queue_of_branch(
        &self,
        id: &TransactionId,
        name: &str,
        scope: &OpenwireScope<'_, '_>,
    ) -> Option<Arc<str>> {
        let branch = scope.vhost.branches.usable(name, scope)?;
        branch.sessions.iter().find_map(|session| {
            let other = scope.others.get(*session);
            let transactions = other.map_or(self, |it| &it.connection.transactions);
            let mut sends = transactions.get(id).ok()?.sends().iter();
            sends.find_map(|send| send.missing_queue(scope.cx.names))
        })
    }

    /// Takes the parts of a branch from all connections. `None` if it is not active.
    pub fn end_branch(
        &mut self,
        id: &TransactionId,
        name: &str,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Option<EndedBranch> {
        scope.vhost.branches.usable(name, scope)?;
        let branch = scope.vhost.branches.by_name.remove(name)?;
        let mut ended = EndedBranch {
            parts: Vec::new(),
            is_rollback_only: branch.is_incomplete,
        };
        for session in branch.sessions {
            let other = scope.others.get_mut(session);
            let transactions = other.map_or(&mut *self, |it| &mut it.connection.transactions);
            if let Ok(part) = transactions.end(id) {
                ended.is_rollback_only |= part.is_rollback_only();
                ended.parts.push((session, part));
            }
        }
        // Each connection has counted only its own acknowledgements.
        let sizes = ended.parts.iter().map(|(_, part)| part.size());
        let size = sizes.fold(TransactionSize::default(), TransactionSize::plus);
        ended.is_rollback_only |= size.check().is_err();
        Some(ended)
    }
}
