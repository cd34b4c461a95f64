//! Decides whose input a turn handles, by the [account of work](broker::work).
//!
//! ```text
//!             last read was         budget of a turn
//! input ──┬─▶ light ──────────────▶ for arrivals; beyond it, the line `Light`
//!         ├─▶ a whole share ──────▶ of the line `Heavy`
//!         └─▶ many logged copies ─▶ of the line `Storing`, which also waits for the log
//! ```
//!
//! Each line has its own budget, so heavy connections never use up that of light ones. Within a line, users take
//! turns, and the connections of a user keep their order. So a user gains no time by opening more connections.
//!
//! A worker's [transit](broker::memory::WorkerTransit) can be used up before any budget. In the next turn, arrivals
//! then wait in line, too, and the lines take turns.
//!
//! Invariant: the socket of a waiting connection is not read, so its end cannot overtake its frames.
//!
//! Caveat: a connection counts as light until its first heavy read.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use broker::id::SessionId;
use broker::work::{BACKLOG_MAX, SHARE, TURN, cost};

/// A read that adds this much to the backlog makes its connection [`Weight::Storing`].
const STORING_MIN: u64 = 256 * cost::DESTINATION;
/// The budget of a turn for light connections that have not waited.
const ARRIVALS_BUDGET: u64 = TURN;

/// The id of a user. Bridges and connections before their login have none, and count as one user.
type Owner = Option<Arc<str>>;

/// What the last read of a connection has cost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Weight {
    Light,
    Heavy,
    Storing,
}

impl Weight {
    const ALL: [Weight; 3] = [Weight::Light, Weight::Heavy, Weight::Storing];

    /// The budget of its line in a turn.
    fn budget(self) -> u64 {
        match self {
            Weight::Light | Weight::Heavy => TURN,
            Weight::Storing => TURN / 2,
        }
    }

    fn awaits_log(self, backlog: u64) -> bool {
        self == Weight::Storing && backlog >= BACKLOG_MAX
    }
}

/// Where the input of a waiting connection is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum WaitingInput {
    InSocket,
    /// In its buffer, or in its front end.
    Received,
}

#[derive(Default)]
pub(crate) struct InputTurns {
    lines: [Line; Weight::ALL.len()],
    arrivals_spent: u64,
    /// Light connections have no entry.
    weights: BTreeMap<SessionId, Weight>,
    waiting: BTreeMap<SessionId, WaitingInput>,
    /// These have had their share, and join their lines when the next turn begins.
    interrupted: Vec<(SessionId, Owner)>,
    /// The connection that [`InputTurns::call_next`] has returned last.
    called: Option<SessionId>,
    /// Connections have waited for room in this turn, and in the last one.
    lacks_room: bool,
    has_lacked_room: bool,
    /// The number of the line that is served first.
    first_line: usize,
}

#[derive(Default)]
struct Line {
    /// The first has the turn.
    owners: VecDeque<Owner>,
    /// No list is empty. Some connections may be closed by now.
    sessions: BTreeMap<Owner, VecDeque<SessionId>>,
    has_served_first: bool,
    /// The work in this turn.
    spent: u64,
}

impl InputTurns {
    pub fn begin_turn(&mut self) {
        self.has_lacked_room = std::mem::take(&mut self.lacks_room);
        self.arrivals_spent = 0;
        if !self.has_lacked_room {
            self.first_line = 0;
        }
        for line in &mut self.lines {
            line.spent = 0;
            if std::mem::take(&mut line.has_served_first) {
                line.owners.rotate_left(1);
            }
        }
        for (session, owner) in std::mem::take(&mut self.interrupted) {
            self.lines[self.weight(session) as usize].push(session, owner);
        }
    }

    /// Whether a socket must wait behind those that have found no room.
    #[inline]
    pub fn would_overtake(&self, session: SessionId) -> bool {
        self.has_lacked_room && self.called != Some(session)
    }

    /// The rest of this turn serves no line.
    pub fn lack_room(&mut self) {
        (self.called, self.lacks_room) = (None, !self.waiting.is_empty());
    }

    /// Whether the input of a connection may be handled now. If not, [`InputTurns::wait`] must follow.
    pub fn admits(&self, session: SessionId, backlog: u64) -> bool {
        let weight = self.weight(session);
        let has_room = if weight == Weight::Light {
            self.arrivals_spent < ARRIVALS_BUDGET
        } else {
            self.lines[weight as usize].owners.is_empty() && self.is_open(weight, backlog)
        };
        (has_room || self.called == Some(session)) && !self.is_waiting(session)
    }

    /// Puts a connection in line, unless it waits already.
    pub fn wait(&mut self, session: SessionId, owner: Owner, input: WaitingInput) {
        if let Some(known) = self.waiting.get_mut(&session) {
            *known = input.max(*known);
        } else {
            self.waiting.insert(session, input);
            self.lines[self.weight(session) as usize].push(session, owner);
        }
    }

    /// The rest of a connection's input waits at least until the next turn.
    pub fn interrupt(&mut self, session: SessionId, owner: Owner) {
        if self
            .waiting
            .insert(session, WaitingInput::Received)
            .is_none()
        {
            self.interrupted.push((session, owner));
        }
    }

    /// Counts the work of an admitted read, and what it has added to the backlog.
    pub fn count_read(&mut self, session: SessionId, units: u64, backlog: u64) {
        match self.weights.remove(&session) {
            None if self.called != Some(session) => self.arrivals_spent += units,
            weight => self.lines[weight.unwrap_or(Weight::Light) as usize].spent += units,
        }
        if backlog >= STORING_MIN {
            self.weights.insert(session, Weight::Storing);
        } else if units >= SHARE {
            self.weights.insert(session, Weight::Heavy);
        }
    }

    /// Takes the next connection for which this turn has budget. It is admitted until the next call.
    pub fn call_next(&mut self, backlog: u64) -> Option<(SessionId, WaitingInput)> {
        self.called = None;
        let first = self.first_line;
        for number in (first..Weight::ALL.len()).chain(0..first) {
            let weight = Weight::ALL[number];
            while self.is_open(weight, backlog)
                && let Some(session) = self.lines[weight as usize].pop()
            {
                if let Some(input) = self.waiting.remove(&session) {
                    // The socket may turn out to be empty.
                    self.lines[weight as usize].spent += cost::READ;
                    self.called = Some(session);
                    if self.has_lacked_room {
                        self.first_line = (number + 1) % Weight::ALL.len();
                    }
                    return Some((session, input));
                }
            }
        }
        None
    }

    /// Whether a connection waits only for the next turn.
    pub fn is_due(&self, backlog: u64) -> bool {
        let mut lines = Weight::ALL.iter().zip(&self.lines);
        !self.interrupted.is_empty()
            || lines.any(|(weight, line)| !line.owners.is_empty() && !weight.awaits_log(backlog))
    }

    pub fn is_waiting(&self, session: SessionId) -> bool {
        self.waiting.contains_key(&session)
    }

    pub fn waiting(&self) -> impl ExactSizeIterator<Item = SessionId> {
        self.waiting.keys().copied()
    }

    pub fn closed(&mut self, session: SessionId) {
        self.weights.remove(&session);
        self.waiting.remove(&session);
    }

    fn weight(&self, session: SessionId) -> Weight {
        self.weights.get(&session).copied().unwrap_or(Weight::Light)
    }

    fn is_open(&self, weight: Weight, backlog: u64) -> bool {
        self.lines[weight as usize].spent < weight.budget() && !weight.awaits_log(backlog)
    }
}

impl Line {
    fn push(&mut self, session: SessionId, owner: Owner) {
        let sessions = self.sessions.entry(owner).or_insert_with_key(|owner| {
            self.owners.push_back(owner.clone());
            VecDeque::new()
        });
        sessions.push_back(session);
    }

    fn pop(&mut self) -> Option<SessionId> {
        let owner = self.owners.front()?;
        let sessions = self.sessions.get_mut(owner).expect("an owner has a list");
        let session = sessions.pop_front();
        self.has_served_first = !sessions.is_empty();
        if sessions.is_empty() {
            self.sessions.remove(owner);
            self.owners.pop_front();
        }
        session
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The connections that a turn serves, if each uses a whole share.
    fn turn(turns: &mut InputTurns, backlog: u64) -> Vec<u64> {
        turns.begin_turn();
        Vec::from_iter(std::iter::from_fn(|| {
            let (session, _) = turns.call_next(backlog)?;
            assert!(turns.admits(session, backlog));
            turns.count_read(session, SHARE, 0);
            Some(session.0)
        }))
    }

    #[test]
    fn a_thousand_connections_of_one_user_delay_another_by_one_turn() {
        let mut turns = InputTurns::default();
        for number in 0..=1000 {
            let user = if number < 1000 { "many" } else { "one" };
            turns.wait(SessionId(number), Some(user.into()), WaitingInput::InSocket);
        }
        turns.closed(SessionId(1));
        assert_eq!(turn(&mut turns, 0), [0, 2, 3, 4]);
        assert_eq!(turn(&mut turns, 0), [1000, 5, 6, 7]);
        assert!(turns.admits(SessionId(2000), 0) && !turns.admits(SessionId(8), 0));
    }

    #[test]
    fn only_the_senders_of_many_copies_wait_for_the_log() {
        let mut turns = InputTurns::default();
        for (number, backlog) in [(1, STORING_MIN), (2, 0)] {
            turns.count_read(SessionId(number), SHARE, backlog);
            turns.interrupt(SessionId(number), None);
        }
        assert_eq!(turns.call_next(0), None);
        assert_eq!(turn(&mut turns, BACKLOG_MAX), [2]);
        assert!(!turns.is_due(BACKLOG_MAX) && turns.is_due(0));
        assert_eq!(turn(&mut turns, 0), [1]);
    }

    #[test]
    fn with_room_for_one_read_in_a_turn_all_connections_take_turns() {
        let mut turns = InputTurns::default();
        let (sessions, mut reads) = ([0, 1, 2].map(SessionId), [0; 3]);
        for _ in 0..40 {
            turns.begin_turn();
            let mut read = None;
            for session in sessions {
                if read.is_none() && turns.admits(session, 0) && !turns.would_overtake(session) {
                    read = Some(session);
                } else {
                    turns.wait(session, None, WaitingInput::InSocket);
                }
            }
            let SessionId(number) = read.unwrap_or_else(|| turns.call_next(0).unwrap().0);
            // The last one is heavy.
            turns.count_read(SessionId(number), number / 2 * SHARE, 0);
            reads[number as usize] += 1;
            turns.lack_room();
        }
        assert!(reads.iter().all(|it| *it >= 9), "{reads:?}");
    }
}
