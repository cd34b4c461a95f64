//! What a protocol supplies to the shell.

use std::sync::Arc;

use broker::event::Event;
use broker::id::{Millis, NamespaceId, SessionId};
use broker::topology::{Topology, TopologyFact};

use super::{CloseReason, Input, Shell, Signal};
use crate::client_memory::BufferedBytes;
use crate::clock::{Clocks, SteadyTime};
use crate::frontend::{Alarms, Context, FrontendHooks, Peer};
use crate::operated::{FrontendTable, OperatedFrontend};
use crate::report::ConsumerReport;

/// The state of one connection, as the shell reads it. Most methods run for each message, and must be cheap.
pub trait Connection {
    /// Where it looks names up. `None` in a protocol whose clients all work in the namespace of the front end.
    fn namespace(&self) -> Option<NamespaceId>;

    /// The [id](crate::access::User::id) of its user; `None` before the login.
    fn user(&self) -> Option<&Arc<str>>;

    /// Whether it has entered its namespace, and must end with it.
    fn has_entered(&self) -> bool {
        self.user().is_some()
    }

    /// Begins each review of its rights. `false`: it has needed no credentials and would need some now, so it must end.
    fn keeps_login(&mut self, _cx: &Context<'_>) -> bool {
        true
    }

    /// When it needs [`Signal::Timer`].
    fn timer(&self) -> Option<SteadyTime>;

    /// Whether it needs [`Signal::BatchEnd`].
    fn has_work(&self) -> bool;

    /// Whether it needs [`Signal::Unblocked`]. Only asked during an alarm.
    fn is_blocked(&self) -> bool;

    /// Whether [`BufferedBytes::unfinished`] includes complete messages that wait for the server.
    fn has_waiting_sends(&self) -> bool {
        false
    }

    /// Whether it must outlast its socket, to get the broker's last answer.
    fn lingers(&self) -> bool {
        false
    }

    /// The messages and requests that it has in memory. Asked after each read.
    fn buffered_bytes(&self) -> BufferedBytes;

    /// An estimate of all else that its client can make it allocate: channels, links, producers, names and caches.
    /// It may walk them, because it is [asked rarely](crate::client_memory). The broker charges filters and
    /// deliveries.
    fn state_bytes(&self) -> usize;

    /// Its consumers, in the same order in every call.
    fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport>;
}

/// The front end of a protocol, without what the shell does for it. The methods with empty defaults are for the state
/// that its connections share. No method blocks.
pub trait Service: OperatedFrontend + FrontendHooks + Sized + 'static {
    const TABLES: &'static [FrontendTable<Self>];

    fn shell(&self) -> &Shell<impl Connection>;

    fn shell_mut(&mut self) -> &mut Shell<impl Connection>;

    /// Creates a connection, and passes it to [`Shell::insert`].
    fn accept(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>);

    /// See [`Frontend::received`](crate::frontend::Frontend::received). `None` discards all bytes.
    fn read(&mut self, session: SessionId, input: Input<'_>, cx: &mut Context<'_>)
    -> Option<usize>;

    /// Handles an event for a connection, or for a session of the front end itself.
    fn on_event(&mut self, session: SessionId, event: Event, cx: &mut Context<'_>);

    /// See [`Frontend::take_run`](crate::frontend::Frontend::take_run).
    fn on_run(&mut self, _session: SessionId, _events: &[Event], _cx: &mut Context<'_>) -> usize {
        0
    }

    /// Passes a signal to a connection, through [`Shell::with`].
    fn on_signal(&mut self, session: SessionId, signal: Signal<'_>, cx: &mut Context<'_>);

    /// Runs the work that connections have left for each other. Follows each call that may have run a connection.
    fn follow_up(&mut self, _cx: &mut Context<'_>) {}

    /// Precedes the shell's reactions to a change of users, permissions or virtual hosts.
    fn on_topology(&mut self, fact: &TopologyFact, cx: &mut Context<'_>);

    /// The alarms in the shell's state have changed. Precedes [`Signal::Unblocked`].
    fn on_alarms(&mut self, _before: Alarms, _cx: &mut Context<'_>) {}

    /// Precedes [`CloseReason::Stopping`].
    fn on_stop(&mut self, _cx: &mut Context<'_>) {}

    /// When the shared state needs [`Service::on_tick`], which may also come earlier.
    fn next_tick(&self, _clocks: Clocks) -> Option<Millis> {
        None
    }

    fn on_tick(&mut self, _cx: &mut Context<'_>) {}

    fn before_batch_end(&mut self, _cx: &mut Context<'_>) {}

    fn after_batch_end(&mut self, _cx: &mut Context<'_>) {}

    /// The bytes of the requests of a connection that wait in the shared state. Asked after each read.
    fn shared_bytes(&self, _session: SessionId) -> usize {
        0
    }

    /// Calls [`charge_to`](broker::user_shares::UserShares::charge_to) for each table that can be large, and whose
    /// entries no connection is charged for. Precedes the first connection.
    fn charge_tables(&mut self, _topology: &Topology) {}

    /// Adds the lines for the operator's log that the shared state has collected.
    fn drain_log(&mut self, _lines: &mut Vec<String>) {}

    /// The connections of a user, sorted. A protocol with several users on one connection must find them itself.
    fn sessions_of(&self, user: &str) -> Vec<SessionId> {
        self.shell().of_user(user, |_| true)
    }

    /// The connections in a namespace, in a fixed order. A protocol that has an index can avoid the walk.
    fn sessions_in(&self, namespace: NamespaceId, cx: &Context<'_>) -> Vec<SessionId> {
        let (shell, own) = (self.shell(), cx.names.namespace());
        shell.sessions(|it| it.has_entered() && it.namespace().unwrap_or(own) == namespace)
    }

    /// Closes all of them before the follow-up, so that none takes over from another only to be closed.
    fn close_all(&mut self, all: &[SessionId], reason: CloseReason<'_>, cx: &mut Context<'_>) {
        for session in all {
            self.on_signal(*session, Signal::Close(reason), cx);
        }
        self.follow_up(cx);
    }

    /// Sends [`Signal::BatchEnd`] to the connections that have work. Returns whether there were any.
    #[inline]
    fn finish_connections(&mut self, cx: &mut Context<'_>) -> bool {
        let count = self.shell().indexes.unfinished.len();
        for _ in 0..count {
            if let Some(session) = self.shell_mut().take_unfinished() {
                super::evictions::close_if_evicted(self, session, cx);
                self.on_signal(session, Signal::BatchEnd, cx);
                self.follow_up(cx);
            }
        }
        count > 0
    }
}
