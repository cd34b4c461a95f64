//! The XA branches that are started and not prepared. Several connections can join one. Each buffers its part
//! like a local transaction; the prepared branches are in the broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::SessionId;
use openwire::TransactionId;

use super::connection::{OpenwireConnection, OpenwireScope};
use super::error::OpenwireError;
use super::transactions::OpenwireTransaction;

#[derive(Default)]
pub(super) struct ActiveBranches(BTreeMap<Arc<str>, ActiveBranch>);

#[derive(Default)]
struct ActiveBranch {
    /// Not empty. Each has a part.
    sessions: BTreeSet<SessionId>,
    /// The work of a connection is missing, so the branch cannot be committed.
    is_incomplete: bool,
}

/// A branch that takes no more work.
pub(super) struct EndedBranch {
    pub parts: Vec<(SessionId, OpenwireTransaction)>,
    pub is_rollback_only: bool,
}

impl ActiveBranches {
    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    fn sessions(&self, name: &str) -> impl Iterator<Item = SessionId> + '_ {
        let branch = self.0.get(name).into_iter();
        branch.flat_map(|branch| branch.sessions.iter().copied())
    }
}

impl OpenwireConnection {
    /// Starts, joins or resumes a branch: the client does not say which.
    pub fn join_branch(
        &mut self,
        id: &TransactionId,
        name: Arc<str>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let branches = &mut scope.shared.branches.0;
        if let Err(failure) = self.transactions.begin(id) {
            // The client does not wait for this error.
            if let Some(branch) = branches.get_mut(&name) {
                branch.is_incomplete = true;
            }
            return Err(failure);
        }
        let branch = branches.entry(name).or_default();
        branch.sessions.insert(self.session);
        Ok(())
    }

    /// The connection ends, and its parts with it.
    pub fn leave_branches(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let branches = &mut scope.shared.branches.0;
        for (name, part) in self.transactions.branch_parts() {
            let Some(branch) = branches.get_mut(name) else {
                continue;
            };
            branch.sessions.remove(&self.session);
            branch.is_incomplete |= !part.is_empty() || part.is_rollback_only();
            if branch.sessions.is_empty() {
                branches.remove(name);
            }
        }
    }

    /// A queue that was deleted after a message for it was added to the branch.
    pub fn missing_queue_of_branch(
        &self,
        id: &TransactionId,
        name: &str,
        scope: &OpenwireScope<'_, '_>,
    ) -> Option<Arc<str>> {
        let mut sessions = scope.shared.branches.sessions(name);
        sessions.find_map(|session| {
            let connection = scope.others.get(session).unwrap_or(self);
            let mut sends = connection.transactions.get(id).ok()?.sends().iter();
            sends.find_map(|send| send.destination.missing_queue(scope.cx.names))
        })
    }

    /// Takes the parts of a branch from all connections. `None` if it is not active.
    pub fn end_branch(
        &mut self,
        id: &TransactionId,
        name: &str,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Option<EndedBranch> {
        let branch = scope.shared.branches.0.remove(name)?;
        let mut ended = EndedBranch {
            parts: Vec::new(),
            is_rollback_only: branch.is_incomplete,
        };
        for session in branch.sessions {
            self.with_participant(session, scope, |connection, _| {
                let Ok(part) = connection.transactions.end(id) else {
                    return;
                };
                // The messages of a closed consumer are back in their queue.
                let mut acknowledged = part.acknowledged().iter();
                let has_lost = acknowledged.any(|(key, _)| !connection.consumers.contains(*key));
                ended.is_rollback_only |= has_lost || part.is_rollback_only();
                ended.parts.push((session, part));
            });
        }
        Some(ended)
    }

    /// Runs `work` on this connection or another one, as [`OpenwireScope::with_other`] allows it.
    pub fn with_participant(
        &mut self,
        session: SessionId,
        scope: &mut OpenwireScope<'_, '_>,
        work: impl FnOnce(&mut OpenwireConnection, &mut OpenwireScope<'_, '_>),
    ) {
        match session == self.session {
            true => work(self, scope),
            false => scope.with_other(session, work),
        }
    }
}
