//! Ends what clients hold when their user is deleted or disabled, or their virtual host is deleted.
//!
//! The shell then closes their connections, which ends their memberships. That leaves two things: a lock outlasts its
//! connection, and a client does not notice that a connection has closed under a waiting pull or pop.
//!
//! Caveat: other users of such a connection lose it, too. Their polls are interrupted as at a stop, and they keep their
//! locks.

use std::collections::BTreeSet;

use broker::topology::TopologyFact;
use gateway::access::locked_out;
use gateway::frontend::Context;
use gateway::guard::SessionCommand;
use gateway::resume::Interruption;
use gateway::shell::{CloseReason, Service};

use crate::{RocketmqFrontend, resume};

impl RocketmqFrontend {
    pub(crate) fn end_access(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        let (sessions, reason) = if let Some((user, state)) = locked_out(fact) {
            self.shared.locks.unlock_all(user);
            (
                self.sessions_of(user),
                CloseReason::LockedOut { user, state },
            )
        } else if let TopologyFact::NamespaceClosed { id } = fact {
            (self.sessions_in(*id, cx), CloseReason::VhostDeleted)
        } else {
            return;
        };
        let sessions = BTreeSet::from_iter(sessions);
        for (responder, kind) in self.take_polls(&sessions) {
            let connection = self.shell.get(responder.session);
            let signer = connection.and_then(|it| it.caller.identity.user_of(responder.identity));
            let is_of_another = match (reason, fact) {
                (CloseReason::LockedOut { user, .. }, _) => {
                    signer.is_some_and(|it| **it.id() != *user)
                }
                (_, TopologyFact::NamespaceClosed { id }) => responder.identity.namespace != *id,
                _ => false,
            };
            if is_of_another {
                resume::answer(responder, kind, Interruption::Closing, cx);
            } else {
                resume::forbid(responder, kind, &reason.to_string(), cx);
            }
        }
        // The sockets close later. Until then, the broker would still lease messages to these pops.
        for session in sessions {
            (cx.commands).push(session, SessionCommand::End { token: None });
        }
    }
}
