//! Finds the [predecessors](gateway::predecessors) of a login, and decides when it has waited enough.
//!
//! Each predecessor gets a numbered question. The thread that has its socket answers after its next poll, so the answer
//! covers all that the socket had received at the login.
//!
//! ```text
//! ask ──▶ Idle ───▶ done
//!  ▲      Unread ─▶ done, unless it has the client id ─┐
//!  │      Closed ─▶ done when it has ended             │
//!  └───────────────────────────────────────────────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use broker::id::SessionId;
use broker::map::IdMap;
use gateway::predecessors::{ArrivingLogin, PREDECESSOR_WAIT_MS, SocketInput};

/// A login looks at so many of the newest connections of its user and host.
const CANDIDATES_MAX: usize = 64;
/// It waits for so many of them.
const PREDECESSORS_MAX: usize = 16;
/// Each turn looks at the predecessors of all waiting logins. Beyond this number, a login does not wait.
const AWAITED_MAX: usize = 4096;

/// A connection's user and host, and when it was opened.
#[derive(Clone, Copy)]
pub(crate) struct ClientOrigin<'a> {
    pub session: SessionId,
    pub user: &'a str,
    pub host: IpAddr,
    pub opened_at: Instant,
}

/// The hash of the user and the host comes first.
type OriginKey = (u64, Instant, SessionId);

/// The connections, as far as a login waits for them.
pub(crate) trait EarlierConnections {
    /// `false`: no other thread will answer. The reactor's next poll tells all that can be known.
    fn ask(&mut self, session: SessionId, question: u64) -> bool;

    fn state(&mut self, session: SessionId) -> EarlierState;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EarlierState {
    /// With what the reactor itself knows of its input.
    Open(SocketInput),
    /// It is closed, and the broker still has its names.
    Ending,
    /// Or an alarm keeps it from ending.
    Ended,
}

#[derive(Default)]
pub(crate) struct Predecessors {
    hasher: RandomState,
    origins: BTreeSet<OriginKey>,
    /// Closed connections stay among the origins while they are [`EarlierState::Ending`].
    closed: VecDeque<OriginKey>,
    /// The connections with names that only their front end knows.
    named: BTreeSet<SessionId>,
    logins: BTreeMap<SessionId, WaitingLogin>,
    /// The last question about each awaited predecessor.
    answers: IdMap<u64, Option<SocketInput>>,
    last_question: u64,
    /// An answer waits only for the reactor's next poll.
    needs_poll: bool,
}

struct WaitingLogin {
    deadline: Instant,
    /// Empty once its front end is told to try again.
    awaited: Vec<Predecessor>,
    /// It waits for none of them a second time.
    known: Vec<SessionId>,
}

struct Predecessor {
    session: SessionId,
    has_client_id: bool,
    question: u64,
    is_asked: bool,
}

impl Predecessors {
    fn key(&self, origin: ClientOrigin<'_>) -> OriginKey {
        let hash = self.hasher.hash_one((origin.user, origin.host));
        (hash, origin.opened_at, origin.session)
    }

    pub fn entered(&mut self, origin: ClientOrigin<'_>) {
        self.origins.insert(self.key(origin));
    }

    /// The connection goes on as another session. A login that waits for the old one finds it again.
    pub fn moved(&mut self, origin: ClientOrigin<'_>, session: SessionId) {
        self.origins.remove(&self.key(origin));
        self.entered(ClientOrigin { session, ..origin });
    }

    /// `origin` is `None` for a connection that has not entered.
    pub fn left(&mut self, session: SessionId, origin: Option<ClientOrigin<'_>>) {
        self.closed.extend(origin.map(|it| self.key(it)));
        self.named.remove(&session);
        for awaited in self
            .logins
            .remove(&session)
            .into_iter()
            .flat_map(|it| it.awaited)
        {
            self.answers.remove(&awaited.question);
        }
    }

    pub fn set_has_names(&mut self, session: SessionId) {
        self.named.insert(session);
    }

    /// Whether the socket of a login must not be read. Its end would overtake the request that waits.
    #[inline]
    pub fn holds(&self, session: SessionId) -> bool {
        !self.logins.is_empty()
            && self
                .logins
                .get(&session)
                .is_some_and(|it| !it.awaited.is_empty())
    }

    /// Returns whether the login must wait. When it asks again, it waits only for connections that it has not met yet.
    pub fn must_wait(
        &mut self,
        login: &ArrivingLogin<'_>,
        origin: ClientOrigin<'_>,
        now: Instant,
    ) -> bool {
        if self.holds(login.session) {
            return true;
        }
        let mut waiting = self.logins.remove(&login.session).unwrap_or(WaitingLogin {
            deadline: now + Duration::from_millis(PREDECESSOR_WAIT_MS),
            awaited: Vec::new(),
            known: Vec::new(),
        });
        if waiting.deadline <= now {
            return false;
        }
        for session in login
            .id_holder
            .into_iter()
            .chain(self.of_origin(login, origin))
        {
            if self.answers.len() < AWAITED_MAX && !waiting.known.contains(&session) {
                self.last_question += 1;
                self.answers.insert(self.last_question, None);
                waiting.known.push(session);
                waiting.awaited.push(Predecessor {
                    session,
                    has_client_id: login.id_holder == Some(session),
                    question: self.last_question,
                    is_asked: false,
                });
            }
        }
        let must_wait = !waiting.awaited.is_empty();
        if must_wait {
            self.needs_poll = true;
            self.logins.insert(login.session, waiting);
        }
        must_wait
    }

    fn of_origin(&self, login: &ArrivingLogin<'_>, origin: ClientOrigin<'_>) -> Vec<SessionId> {
        let Some(is_predecessor) = login.is_predecessor else {
            return Vec::new();
        };
        let own = self.key(origin);
        let earlier = self.origins.range(..own).rev().take(CANDIDATES_MAX);
        let earlier = earlier.map_while(|&(hash, _, session)| (hash == own.0).then_some(session));
        let found = earlier.filter(|it| self.named.contains(it) || is_predecessor(*it));
        found.take(PREDECESSORS_MAX).collect()
    }

    /// An answer that nobody waits for any more is dropped.
    pub fn answered(&mut self, question: u64, input: SocketInput) {
        if let Some(answer) = self.answers.get_mut(&question) {
            *answer = Some(input);
        }
    }

    #[inline]
    pub fn has_work(&self) -> bool {
        !self.logins.is_empty() || !self.closed.is_empty()
    }

    /// How long the next poll may block.
    pub fn timeout(&self, now: Instant) -> Option<Duration> {
        let waiting = self.logins.values().filter(|it| !it.awaited.is_empty());
        let first = waiting.map(|it| it.deadline).min()?;
        Some(if self.needs_poll {
            Duration::ZERO
        } else {
            first.saturating_duration_since(now)
        })
    }

    /// Must be called once in each turn, after its closes. Returns the logins that must try again.
    pub fn advance(
        &mut self,
        connections: &mut impl EarlierConnections,
        now: Instant,
    ) -> Vec<SessionId> {
        while let Some(key) = self
            .closed
            .pop_front_if(|it| connections.state(it.2) != EarlierState::Ending)
        {
            self.origins.remove(&key);
        }
        self.needs_poll = false;
        let (mut logins, mut released) = (std::mem::take(&mut self.logins), Vec::new());
        for (session, login) in logins.iter_mut().filter(|it| !it.1.awaited.is_empty()) {
            login.awaited.retain_mut(|it| {
                let is_awaited = now < login.deadline && self.is_awaited(it, connections);
                if !is_awaited {
                    self.answers.remove(&it.question);
                }
                is_awaited
            });
            released.extend(login.awaited.is_empty().then_some(*session));
        }
        self.logins = logins;
        released
    }

    fn is_awaited(
        &mut self,
        it: &mut Predecessor,
        connections: &mut impl EarlierConnections,
    ) -> bool {
        let known = match connections.state(it.session) {
            EarlierState::Open(SocketInput::Closed) | EarlierState::Ending => return true,
            EarlierState::Open(known) => known,
            EarlierState::Ended => return false,
        };
        let answer = self.answers.entry(it.question).or_default();
        let must_ask = match answer.map(|answer| answer.max(known)) {
            None => !it.is_asked,
            Some(SocketInput::Closed) => false,
            // The reactor's own input takes a few turns. Then the question follows.
            Some(SocketInput::Unread) if it.has_client_id && known == SocketInput::Unread => {
                *answer = Some(SocketInput::Unread);
                false
            }
            Some(SocketInput::Unread) if it.has_client_id => true,
            Some(SocketInput::Unread | SocketInput::Idle) => return false,
        };
        if must_ask {
            it.is_asked = true;
            *answer = (!connections.ask(it.session, it.question)).then_some(SocketInput::Idle);
            self.needs_poll |= answer.is_some();
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_millis(PREDECESSOR_WAIT_MS);
    const NEW: SessionId = SessionId(1000);

    /// All its connections are with workers.
    struct Table {
        predecessors: Predecessors,
        start: Instant,
        sockets: Sockets,
    }

    #[derive(Default)]
    struct Sockets {
        states: BTreeMap<SessionId, EarlierState>,
        questions: Vec<(SessionId, u64)>,
    }

    impl EarlierConnections for Sockets {
        fn ask(&mut self, session: SessionId, question: u64) -> bool {
            self.questions.push((session, question));
            true
        }

        fn state(&mut self, session: SessionId) -> EarlierState {
            let state = self.states.get(&session).copied();
            state.unwrap_or(EarlierState::Open(SocketInput::Idle))
        }
    }

    impl Table {
        /// The sessions are numbered from 0, and are opened in this order.
        fn of(users: &[&'static str]) -> Table {
            let mut table = Table {
                predecessors: Predecessors::default(),
                start: Instant::now(),
                sockets: Sockets::default(),
            };
            for (number, user) in (0..).zip(users) {
                table
                    .predecessors
                    .entered(table.origin(SessionId(number), user));
            }
            table
        }

        fn origin(&self, session: SessionId, user: &'static str) -> ClientOrigin<'static> {
            let (host, opened_at) = (
                [10, 0, 0, 1].into(),
                self.start + Duration::from_nanos(session.0),
            );
            ClientOrigin {
                session,
                user,
                host,
                opened_at,
            }
        }

        fn log_in(&mut self, id_holder: Option<SessionId>, has_names: bool) -> bool {
            let login = ArrivingLogin {
                session: NEW,
                user: "ann",
                id_holder,
                is_predecessor: Some(&|_| has_names),
            };
            self.predecessors
                .must_wait(&login, self.origin(NEW, "ann"), self.start)
        }

        /// Whether the login may go on.
        fn turn(&mut self) -> bool {
            self.predecessors.advance(&mut self.sockets, self.start) == [NEW]
        }

        /// Returns the sessions that were asked.
        fn answer(&mut self, input: SocketInput) -> Vec<u64> {
            let questions = std::mem::take(&mut self.sockets.questions);
            questions
                .iter()
                .for_each(|it| self.predecessors.answered(it.1, input));
            questions.iter().map(|it| it.0.0).collect()
        }
    }

    #[test]
    fn a_usual_login_asks_no_worker() {
        let mut table = Table::of(&["ann"; 100]);
        assert!(!table.log_in(None, false));
        assert!(
            !table.predecessors.has_work() && table.predecessors.timeout(table.start).is_none()
        );
    }

    #[test]
    fn only_the_newest_connections_of_the_user_are_asked_and_only_once() {
        let mut table = Table::of(&["ann", "bob"].repeat(100));
        assert!(table.log_in(None, true) && !table.turn());
        let newest = (0..100).rev().map(|it| 2 * it).take(PREDECESSORS_MAX);
        // A busy publisher delays no login.
        assert_eq!(table.answer(SocketInput::Unread), Vec::from_iter(newest));
        assert!(table.turn() && !table.log_in(None, true));
        assert!(!table.predecessors.has_work() && table.predecessors.answers.is_empty());
    }

    #[test]
    fn a_takeover_waits_until_the_socket_is_drained() {
        let mut table = Table::of(&["bob"]);
        assert!(table.log_in(Some(SessionId(0)), false));
        for input in [SocketInput::Unread, SocketInput::Unread, SocketInput::Idle] {
            assert!(!table.turn() && table.predecessors.holds(NEW));
            assert_eq!(table.answer(input), [0]);
        }
        assert!(table.turn() && !table.predecessors.holds(NEW));
    }

    #[test]
    fn a_closed_connection_is_awaited_until_its_names_are_free() {
        let (mut table, old) = (Table::of(&["ann"]), SessionId(0));
        assert!(table.log_in(None, true) && !table.turn());
        table.answer(SocketInput::Closed);
        assert!(!table.turn());
        table.predecessors.left(old, Some(table.origin(old, "ann")));
        table.sockets.states.insert(old, EarlierState::Ending);
        assert!(!table.turn() && table.predecessors.origins.len() == 1);
        table.sockets.states.insert(old, EarlierState::Ended);
        assert!(table.turn() && table.predecessors.origins.is_empty());
    }

    #[test]
    fn a_silent_worker_delays_a_login_once() {
        let mut table = Table::of(&["ann", "ann"]);
        assert!(table.log_in(Some(SessionId(0)), false) && !table.turn());
        table.start += WAIT;
        assert!(table.turn() && !table.log_in(Some(SessionId(1)), true));
        assert_eq!(table.answer(SocketInput::Idle), [0]);
        assert!(table.predecessors.answers.is_empty());
    }
}
