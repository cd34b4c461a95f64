//! Finds the clients that have closed their socket while the server does not read it, as when publishers are blocked.
//!
//! Such a connection is *abandoned*. It counts for no limit of its user, virtual host or listener any more. Its unread
//! messages are still stored if the block ends within [`ABANDONED_MAX`]. After that, or when a new client needs its
//! place, it is closed. None of these messages was confirmed. One that only waits for its
//! [rate](gateway::publish_rates) is *draining* instead: it has no time limit, and still counts for its user and
//! virtual host.
//!
//! The end of a stream can be stuck behind bytes that do not fit the socket. So a held socket gets TCP's keepalive,
//! which finds a peer that has given up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use broker::id::SessionId;
use engine::clock::instant;
use gateway::frontend::{CloseMode, Connections};

use super::{ConnectionSlot, ConnectionTable};

const ABANDONED_MAX: Duration = Duration::from_secs(30);
const SWEEP_INTERVAL: Duration = Duration::from_millis(500);
/// The connections that one turn looks at. Each can cost two system calls.
const STEP_CONNECTIONS_MAX: usize = 256;
const END_REASON: &str =
    "closed by the client while it was blocked; its unread messages are dropped";

#[derive(Default)]
pub(super) struct HeldConnections {
    /// Those that are not read.
    held: BTreeMap<SessionId, HeldState>,
    /// They stay so when they are read again, until their end.
    uncounted: BTreeSet<SessionId>,
    draining: BTreeSet<SessionId>,
    /// Where a sweep goes on.
    next: Option<SessionId>,
    /// `None`: at once.
    due: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum HeldState {
    /// Most pauses end before a second sweep sees them.
    New,
    Seen,
    Probed,
    Abandoned {
        since: Instant,
    },
}

impl HeldConnections {
    pub fn begin(&mut self, session: SessionId) {
        self.held.entry(session).or_insert(HeldState::New);
    }

    pub fn end(&mut self, session: SessionId) {
        self.held.remove(&session);
    }

    pub fn is_abandoned(&self, session: SessionId) -> bool {
        self.uncounted.contains(&session)
    }

    pub fn is_draining(&self, session: SessionId) -> bool {
        self.draining.contains(&session)
    }

    /// The connection leaves the table. Returns whether it was still counted.
    pub fn forget(&mut self, session: SessionId) -> bool {
        self.end(session);
        self.draining.remove(&session);
        !self.uncounted.remove(&session)
    }
}

impl ConnectionTable {
    pub fn has_held(&self) -> bool {
        !self.held.held.is_empty()
    }

    /// When [`ConnectionTable::sweep_held`] has work, if any connection is held.
    pub fn next_held_sweep(&self) -> Instant {
        self.held.due.unwrap_or_else(instant)
    }

    /// One step of a sweep. `uploads` are the connections that wait for memory, which no front end has paused.
    /// Returns those that have waited too long, and are being closed.
    pub fn sweep_held(
        &mut self,
        now: Instant,
        mut uploads: Vec<SessionId>,
        is_slowed: impl Fn(SessionId) -> bool,
    ) -> Vec<SessionId> {
        uploads.sort_unstable();
        uploads.iter().for_each(|session| self.held.begin(*session));
        let from = self.held.next.unwrap_or_default();
        let mut rest = self
            .held
            .held
            .range(from..)
            .map(|(session, state)| (*session, *state));
        let step = Vec::from_iter(rest.by_ref().take(STEP_CONNECTIONS_MAX));
        self.held.next = rest.next().map(|(session, _)| session);
        self.held.due = self.held.next.is_none().then(|| now + SWEEP_INTERVAL);
        let mut ended = Vec::new();
        for (session, state) in step {
            let is_upload = uploads.binary_search(&session).is_ok();
            match self.next_held_state(session, state, is_upload, is_slowed(session), now) {
                Some(HeldState::Abandoned { since }) if now >= since + ABANDONED_MAX => {
                    self.set_end_reason(session, END_REASON);
                    self.close(session, CloseMode::Now);
                    self.held.end(session);
                    ended.push(session);
                }
                Some(state) => _ = self.held.held.insert(session, state),
                None => self.held.end(session),
            }
        }
        ended
    }

    /// `None` if it is no client that the server holds back.
    fn next_held_state(
        &mut self,
        session: SessionId,
        state: HeldState,
        is_upload: bool,
        is_slowed: bool,
        now: Instant,
    ) -> Option<HeldState> {
        let connection = self.of(session)?;
        // A connection gets its user when it is counted for both limits.
        let is_client = connection.user.is_some() && connection.dialled.is_none();
        if !is_client
            || connection.pending_close.is_some()
            || !(connection.read_paused || is_upload)
        {
            return None;
        }
        Some(match state {
            _ if is_slowed && connection.peer_closed => {
                connection.listener_place = None;
                self.held.draining.insert(session);
                HeldState::New
            }
            HeldState::Abandoned { .. } => state,
            HeldState::New | HeldState::Seen | HeldState::Probed if connection.peer_closed => {
                connection.listener_place = None;
                let (namespace, user) = (connection.namespace, connection.user.clone());
                if self.held.uncounted.insert(session) {
                    self.leave_limits(namespace, user.as_ref());
                }
                HeldState::Abandoned { since: now }
            }
            HeldState::New => HeldState::Seen,
            HeldState::Seen => {
                connection.keep_alive();
                HeldState::Probed
            }
            HeldState::Probed => state,
        })
    }

    /// An abandoned connection, or else a draining one, which must be removed to make room for a new client.
    pub fn take_abandoned(&mut self) -> Option<(ConnectionSlot, SessionId)> {
        let mut uncounted = self.held.uncounted.iter().copied();
        let session = uncounted.find(|it| self.held.held.contains_key(it));
        let session = session.or(self.held.draining.last().copied())?;
        self.set_end_reason(session, END_REASON);
        Some((self.find(session)?, session))
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use broker::command_batch::CommandBatch;
    use broker::id::NamespaceId;
    use gateway::frontend::{Logins, Peer, Protocol};
    use mio::{Interest, Poll, Token};

    use super::*;
    use crate::net::admission::Entrance;
    use crate::net::connection::ConnectionStage;
    use crate::net::workers::Workers;

    #[test]
    fn a_closed_publisher_frees_its_place_at_once_and_ends_after_a_long_block() {
        for (has_thread, is_upload) in [(false, false), (false, true), (true, false)] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (ours, remote) = listener.accept().unwrap();
            ours.set_nonblocking(true).unwrap();
            let (protocol, local) = (Protocol::Amqp, ours.local_addr().unwrap());
            let (poll, mut table) = (Poll::new().unwrap(), ConnectionTable::default());
            let mut ours = mio::net::TcpStream::from_std(ours);
            (poll
                .registry()
                .register(&mut ours, Token(0), Interest::READABLE))
            .unwrap();
            if has_thread {
                let waker = crate::reactor::waker(&poll).unwrap();
                table.workers = Workers::start(1, false, poll.registry(), &waker).unwrap();
            }
            let (slot, session) = table.insert(
                Peer {
                    protocol,
                    remote,
                    local,
                },
                Entrance::Inside,
                ours,
            );
            table.at(slot).unwrap().stage = ConnectionStage::Open {
                may_begin_tls: false,
            };
            table.set_authenticated(session);
            let (namespace, user) = (NamespaceId::DEFAULT, "ann".into());
            assert!(
                table.set_namespace(session, namespace, 1) && table.set_user(session, &user, 1)
            );
            table.mark_dirty(slot);
            table.flush(&mut CommandBatch::default());
            assert_eq!(table.at(slot).unwrap().is_carried(), has_thread);
            if !is_upload {
                table.pause_reading(session);
            }
            let (now, uploads) = (Instant::now(), Vec::from_iter(is_upload.then_some(session)));
            let sweep =
                |table: &mut ConnectionTable, at| table.sweep_held(at, uploads.clone(), |_| false);
            for sweeps in 0..4 {
                assert_eq!(sweep(&mut table, now + sweeps * ABANDONED_MAX), []);
            }
            assert_eq!(table.connection_counts(namespace, &user), [1, 1]);
            assert_eq!(table.take_abandoned(), None);

            drop(client);
            // Without a thread, the reactor notes this.
            table.at(slot).unwrap().peer_closed = !has_thread;
            while !table.held.is_draining(session) {
                assert!(now.elapsed() < Duration::from_secs(120));
                table.take_reports();
                assert_eq!(table.sweep_held(now, uploads.clone(), |_| true), []);
                std::thread::yield_now();
            }
            let later = now + 2 * ABANDONED_MAX;
            assert_eq!(table.sweep_held(later, uploads.clone(), |_| true), []);
            assert_eq!(table.connection_counts(namespace, &user), [1, 1]);
            while table.connection_counts(namespace, &user) != [0, 0] {
                assert!(now.elapsed() < Duration::from_secs(120));
                table.take_reports();
                assert_eq!(sweep(&mut table, now), []);
                std::thread::yield_now();
            }
            assert_eq!(table.take_abandoned(), Some((slot, session)));
            assert_eq!(sweep(&mut table, now + ABANDONED_MAX / 2), []);
            assert_eq!(sweep(&mut table, now + ABANDONED_MAX), [session]);
            assert_eq!(table.take_closing(), [session]);
            assert!(table.of_users.enter(&user, 1) && table.remove(slot).is_some());
            assert_eq!(table.connection_counts(namespace, &user), [0, 1]);
        }
    }
}
