//! The reactor as the [owner](TableOwner) of its connections.

use broker::id::SessionId;
use engine::EngineError;
use gateway::dial::is_bridge_session;

use super::Reactor;
use super::lead::LeadPhase;
use crate::auth::access::AccessRules;
use crate::net::connection::Connection;
use crate::net::owner::{OwnerParts, OwnerStanding, TableOwner, TrunkNews};
use crate::net::socket::Watcher;
use crate::system::entropy::Entropy;

pub(super) fn system_entropy() -> Box<dyn FnMut() -> u64> {
    let mut entropy = Entropy::new().expect("the system has given random bytes before");
    Box::new(move || entropy.draw())
}

impl TableOwner for Reactor {
    type Access = AccessRules;

    #[inline]
    fn parts(&mut self) -> OwnerParts<'_, Self> {
        OwnerParts {
            event_loop: &mut self.event_loop,
            watcher: Watcher::System(self.poll.registry()),
            scratch: &mut self.scratch,
            clock: &self.clock,
            relays: self.cluster.as_mut().map(|it| &mut it.relays),
        }
    }

    #[inline]
    fn standing(&self) -> OwnerStanding {
        OwnerStanding {
            timeouts: self.cluster.as_ref().map(|it| it.timeouts()),
            settings: self.reattachment.as_ref().map(|it| it.settings),
            is_serving: matches!(self.phase, LeadPhase::Serving),
            is_stopping: self.routing.is_stopping,
            entropy: system_entropy,
        }
    }

    /// The store wakes the reactor when it has caught up.
    fn disk_is_behind(&self) -> bool {
        (self.event_loop.engine).is_disk_behind()
    }

    fn is_absent(&self, member: u64) -> bool {
        self.cluster.as_ref().is_none_or(|it| it.is_absent(member))
    }

    fn shares_backends(&mut self, member: Option<u64>) -> bool {
        let own = self.cluster.as_mut().zip(self.event_loop.engine.replica());
        own.is_none_or(|(cluster, replica)| cluster.backends.are_shared_by(member, replica))
    }

    fn submit(&mut self) -> Result<usize, EngineError> {
        self.pass_on_connections();
        let messages = self.event_loop.submit()?;
        // The next read may find that a client has closed its connection.
        self.record_changes();
        Ok(messages.unwrap_or(0))
    }

    fn record_changes(&mut self) {
        Reactor::record_changes(self);
    }

    fn connection_closed(&mut self, connection: &Connection) {
        let (session, remote) = (connection.session, connection.peer.remote);
        tracing::debug!(%remote, session = session.0, "connection closed");
        self.event_loop.connections.log_disconnected(connection);
        self.event_loop.access.forget_login(session);
        self.audit.client_closed(connection);
        if let Some(origin) = &connection.dialled {
            let reason = origin.loss_reason.clone();
            self.event_loop.connections.last_loss = reason.map(|reason| (session, reason));
            // The front end may write to other connections, and this turn has flushed already.
            self.event_loop.must_advance = true;
        }
        if connection.stage.is_open() {
            self.containment.closed(connection);
            if !is_bridge_session(session) {
                let recorder = self.event_loop.engine.recorder();
                recorder.describe_client(session, || connection.description());
            }
        }
    }

    fn connection_moved(&mut self, session: SessionId) {
        self.event_loop.access.forget_login(session);
    }

    fn take_news(&mut self, news: TrunkNews<'_>) {
        match news {
            TrunkNews::Answered(session, answer) => self.leader_answered(session, answer),
            TrunkNews::Returned(connection) => self.hold_again(*connection),
            TrunkNews::Offered(from, end, id, header) => self.answer_offer(from, end, id, header),
            TrunkNews::Panicked(panic) => {
                self.containment.closed_by_worker(panic);
                match panic.call {
                    Some(call) => self.record_panic(call, &*panic.payload),
                    None => tracing::error!(
                        "alarm: a worker has panicked, and its clients are disconnected. This is a bug of Troika"
                    ),
                }
            }
        }
    }
}
