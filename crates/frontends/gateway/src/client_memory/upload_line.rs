//! The connections whose unfinished input waits for memory.
//!
//! Uploads are charged as they arrive, because some protocols announce no size, and an announcement costs a client
//! nothing. So all of them can be unfinished when the memory is used up. Then one connection at a time has the *pass*:
//! it is read until its message is complete. The user with the least memory gets it first, then the longest wait.
//!
//! While others wait, a connection that keeps the pass without sending is closed. One that the server itself *holds
//! back*, because its virtual host or destination is full, only gives the pass up. Each of those can keep a whole
//! message. So when they *crowd* the memory, no other connection gets the pass, and the largest of them is closed if
//! another user has waited for [`UPLOAD_STALL_MS`].
//!
//! Each event loop has its own line, and all of them [share the pass](UploadTurns). Nobody gets it while the
//! [transit](broker::memory::WorkerTransit) is full.

use std::collections::BTreeMap;

use broker::id::SessionId;
use broker::memory::UploadTurns;

use super::{FULL_READ_BYTES, SWEEP_MS};

/// While others wait, the connection with the pass must send 256 KB in this time.
pub const UPLOAD_STALL_MS: u64 = 10_000;
/// While others wait, it must finish in this time.
const PASS_MS_MAX: u64 = 120_000;

#[derive(Default)]
pub(crate) struct UploadLine {
    /// With their tickets.
    waiting: BTreeMap<SessionId, u64>,
    tickets: u64,
    pass: Option<UploadPass>,
    /// Memory may have become free since the line was last served.
    is_due: bool,
    /// For how long held uploads have kept another user from the pass.
    crowded_ms: u64,
    turns: UploadTurns,
    /// A connection would get the pass if another line did not have it.
    awaits_other_line: bool,
    /// The transit was full when a connection joined, or when the line was last served.
    awaits_transit: bool,
}

/// The members of the line whose messages the server does not take now.
#[derive(Default)]
pub(super) struct HeldUploads<'s> {
    /// Sorted.
    pub sessions: &'s [SessionId],
    /// The largest one, if they leave no memory for a further message.
    pub crowding: Option<SessionId>,
    /// The server takes no upload at all.
    pub is_transit_full: bool,
}

impl HeldUploads<'_> {
    fn contains(&self, session: SessionId) -> bool {
        self.sessions.binary_search(&session).is_ok()
    }
}

/// A waiting connection that still has no room.
pub(super) struct LineMember {
    pub user_bytes: u64,
    pub unfinished_bytes: usize,
}

/// Why a connection must be closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum UploadVerdict {
    Stalled(SessionId),
    Crowding(SessionId),
}

/// Its times are counted in sweeps, so a pause of the server does not count.
struct UploadPass {
    session: SessionId,
    /// It ends when the unfinished input falls to this. Interleaved messages cannot pile up from pass to pass.
    end_bytes: usize,
    /// Received since `stalled_ms` was 0.
    received_bytes: usize,
    stalled_ms: u64,
    contended_ms: u64,
}

impl UploadLine {
    pub fn new(turns: UploadTurns) -> UploadLine {
        UploadLine {
            turns,
            ..UploadLine::default()
        }
    }

    #[inline]
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.pass.is_none()
    }

    #[inline]
    pub fn is_due(&self) -> bool {
        !self.waiting.is_empty() && (self.is_due || self.awaits_other_line && self.turns.is_first())
    }

    /// Whether [`UploadLine::is_due`] can change without an event in this line.
    pub fn awaits_other_line(&self) -> bool {
        self.awaits_other_line
    }

    #[inline]
    pub fn awaits_transit(&self) -> bool {
        self.awaits_transit && !self.waiting.is_empty()
    }

    pub fn turns(&self) -> &UploadTurns {
        &self.turns
    }

    pub fn holds(&self, session: SessionId) -> bool {
        self.waiting.contains_key(&session)
    }

    #[inline]
    pub fn has_pass(&self, session: SessionId) -> bool {
        self.pass.as_ref().is_some_and(|it| it.session == session)
    }

    pub fn waiting(&self) -> Vec<SessionId> {
        self.waiting.keys().copied().collect()
    }

    pub fn pass_holder(&self) -> Option<SessionId> {
        self.pass.as_ref().map(|it| it.session)
    }

    /// Those that wait, and the one with the pass. Sorted.
    pub fn members(&self) -> Vec<SessionId> {
        let mut members = self.waiting();
        members.extend(self.pass_holder());
        members.sort_unstable();
        members
    }

    /// Returns whether the connection begins to wait.
    pub(super) fn join(&mut self, session: SessionId) -> bool {
        let is_new = !self.has_pass(session) && !self.holds(session);
        if is_new {
            self.tickets += 1;
            self.waiting.insert(session, self.tickets);
            self.is_due |= self.pass.is_none();
        }
        is_new
    }

    /// The same while the transit is full.
    pub(super) fn await_transit(&mut self, session: SessionId) {
        self.join(session);
        self.awaits_transit = true;
    }

    pub(super) fn leave(&mut self, session: SessionId) {
        let has_waited = self.waiting.remove(&session).is_some();
        let had_pass = self.pass.take_if(|it| it.session == session).is_some();
        self.is_due |= had_pass;
        if had_pass || has_waited && self.is_idle() {
            self.end_turn();
        }
    }

    fn end_turn(&mut self) {
        self.turns.leave();
        self.awaits_other_line = false;
        if self.is_idle() {
            self.turns.held_with(0);
        }
    }

    /// The unfinished input of a connection has changed from `before` to `bytes`.
    pub(super) fn count(&mut self, session: SessionId, before: usize, bytes: usize) {
        let Some(pass) = self.pass.as_mut().filter(|it| it.session == session) else {
            self.is_due |= bytes < before && self.holds(session);
            return;
        };
        pass.received_bytes += bytes.saturating_sub(before);
        if pass.received_bytes >= FULL_READ_BYTES {
            (pass.received_bytes, pass.stalled_ms) = (0, 0);
        }
        if bytes < before && bytes <= pass.end_bytes {
            self.leave(session);
        }
    }

    /// The server itself does not take messages now, so the connection with the pass is not at fault.
    pub fn excuse(&mut self) {
        self.crowded_ms = 0;
        if let Some(pass) = &mut self.pass {
            (pass.stalled_ms, pass.contended_ms) = (0, 0);
        }
    }

    /// Must be called in each sweep.
    pub(super) fn tick(
        &mut self,
        held: &HeldUploads<'_>,
        is_delayed: bool,
        have_same_user: impl Fn(SessionId, SessionId) -> bool,
    ) -> Option<UploadVerdict> {
        self.is_due = true;
        let crowded_ms = std::mem::take(&mut self.crowded_ms) + SWEEP_MS;
        let of_others = self.turns.eager_others();
        let eager = self.waiting.keys().filter(|it| !held.contains(**it));
        let mut eager = eager.chain(&of_others);
        let has_eager = eager.clone().next().is_some();
        if let Some(pass) = self.pass.as_mut().filter(|it| !held.contains(it.session)) {
            if has_eager && !is_delayed {
                pass.stalled_ms += SWEEP_MS;
                pass.contended_ms += SWEEP_MS;
            }
            return (pass.stalled_ms >= UPLOAD_STALL_MS || pass.contended_ms >= PASS_MS_MAX)
                .then_some(UploadVerdict::Stalled(pass.session));
        }
        if let Some(largest) = held.crowding {
            if eager.any(|it| !have_same_user(*it, largest)) {
                self.crowded_ms = crowded_ms;
            }
            return (self.crowded_ms >= UPLOAD_STALL_MS)
                .then_some(UploadVerdict::Crowding(largest));
        }
        if let Some(pass) = self.pass.take_if(|_| has_eager) {
            self.end_turn();
            self.join(pass.session);
        }
        None
    }

    /// `lack` returns `None` for a connection that has room again.
    pub(super) fn release(
        &mut self,
        held: &HeldUploads<'_>,
        lack: impl Fn(SessionId) -> Option<LineMember>,
    ) -> Vec<SessionId> {
        (self.is_due, self.awaits_transit) = (false, held.is_transit_full);
        let (mut released, mut first) = (Vec::new(), None);
        for (&session, &ticket) in &self.waiting {
            match lack(session) {
                None => released.push(session),
                // A held connection may have the acknowledgements that end its wait, so a sole one is always read.
                Some(it) if held.crowding.is_none() || held.sessions == [session] => {
                    let is_held = held.contains(session);
                    let rank = (is_held, it.user_bytes, ticket, session, it.unfinished_bytes);
                    first = Some(rank.min(first.unwrap_or(rank)));
                }
                Some(_) => {}
            }
        }
        match first {
            _ if self.pass.is_some() => {}
            None => self.end_turn(),
            Some((is_held, .., session, _)) if !self.turns.ask((!is_held).then_some(session)) => {
                self.awaits_other_line = true;
            }
            Some(_) if held.is_transit_full => self.awaits_other_line = false,
            Some((.., session, bytes)) => {
                released.push(session);
                self.awaits_other_line = false;
                self.pass = Some(UploadPass {
                    session,
                    end_bytes: bytes.max(FULL_READ_BYTES),
                    received_bytes: 0,
                    stalled_ms: 0,
                    contended_ms: 0,
                });
            }
        }
        for session in &released {
            self.waiting.remove(session);
        }
        if self.is_idle() {
            self.end_turn();
        }
        released
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1 << 20;

    /// Each has 1 MB, and the user of the third has the least.
    fn release(line: &mut UploadLine) -> Vec<u64> {
        release_with(line, &HeldUploads::default())
    }

    fn release_with(line: &mut UploadLine, held: &HeldUploads<'_>) -> Vec<u64> {
        let released = line.release(held, |it| {
            Some(LineMember {
                user_bytes: u64::from(it.0 != 3),
                unfinished_bytes: MB,
            })
        });
        Vec::from_iter(released.iter().map(|it| it.0))
    }

    /// The third has a user of its own.
    fn tick(line: &mut UploadLine, held: &HeldUploads<'_>) -> Option<UploadVerdict> {
        line.tick(held, false, |one, other| (one.0 == 3) == (other.0 == 3))
    }

    fn line_of(sessions: &[u64]) -> UploadLine {
        let mut line = UploadLine::default();
        assert!(sessions.iter().all(|it| line.join(SessionId(*it))));
        line
    }

    #[test]
    fn the_pass_goes_to_the_smallest_user_and_then_to_the_longest_wait() {
        let mut line = line_of(&[2, 1, 3]);
        for next in [3, 2, 1] {
            assert_eq!(release(&mut line), [next]);
            // One of several interleaved messages is complete.
            line.count(SessionId(next), 9 * MB, 5 * MB);
            assert!(release(&mut line).is_empty());
            line.count(SessionId(next), 5 * MB, 0);
        }
        assert!(line.is_idle());
    }

    #[test]
    fn the_pass_has_time_limits_only_while_others_wait() {
        for (sent_bytes, limit_ms) in [(1, UPLOAD_STALL_MS), (MB, PASS_MS_MAX)] {
            let mut line = line_of(&[1]);
            release(&mut line);
            assert!((0..1_000).all(|_| tick(&mut line, &HeldUploads::default()).is_none()));
            line.join(SessionId(2));
            let sweeps = (1..1_000).find(|_| {
                line.count(SessionId(1), MB, MB + sent_bytes);
                tick(&mut line, &HeldUploads::default()).is_some()
            });
            assert_eq!(sweeps, Some(limit_ms / SWEEP_MS));
        }
    }

    /// The line of another event loop.
    fn beside(first: &UploadLine, sessions: &[u64]) -> UploadLine {
        UploadLine {
            turns: first.turns().clone(),
            ..line_of(sessions)
        }
    }

    #[test]
    fn the_lines_of_two_event_loops_take_turns_with_one_pass() {
        let mut first = line_of(&[1, 2]);
        let mut second = beside(&first, &[4]);
        assert_eq!(
            (release(&mut first), release(&mut second)),
            (vec![1], vec![])
        );
        assert!(second.awaits_other_line() && !second.is_due());
        first.count(SessionId(1), MB, 0);
        assert!(release(&mut first).is_empty() && second.is_due());
        assert_eq!(release(&mut second), [4]);
        drop(second);
        assert_eq!(release(&mut first), [2]);
    }

    #[test]
    fn a_pass_that_keeps_another_event_loop_waiting_ends() {
        let sessions = [SessionId(1)];
        let crowding = HeldUploads {
            sessions: &sessions,
            crowding: Some(sessions[0]),
            is_transit_full: false,
        };
        for (held, verdict) in [
            (HeldUploads::default(), UploadVerdict::Stalled(sessions[0])),
            (crowding, UploadVerdict::Crowding(sessions[0])),
        ] {
            let mut first = line_of(&[1]);
            let mut second = beside(&first, &[3]);
            assert_eq!(
                (release(&mut first), release(&mut second)),
                (vec![1], vec![])
            );
            first.turns().held_with(MB);
            assert_eq!(
                (0..100).find_map(|_| tick(&mut first, &held)),
                Some(verdict)
            );
            first.leave(sessions[0]);
            assert_eq!(release(&mut second), [3]);
            assert_eq!(second.turns().held_with(0), 0);
        }
    }

    #[test]
    fn a_line_keeps_its_turn_and_gives_no_pass_while_the_transit_is_full() {
        let mut first = line_of(&[1]);
        let mut second = beside(&first, &[2]);
        let full = HeldUploads {
            is_transit_full: true,
            ..HeldUploads::default()
        };
        for line in [&mut first, &mut second] {
            assert!(release_with(line, &full).is_empty());
            assert!(line.awaits_transit() && !line.is_due());
            assert!((0..1_000).all(|_| tick(line, &full).is_none()));
        }
        assert!(release(&mut second).is_empty());
        assert_eq!(release(&mut first), [1]);
    }

    #[test]
    fn a_wait_for_the_next_turn_is_no_stall() {
        let mut line = line_of(&[1, 2]);
        release(&mut line);
        let none = HeldUploads::default();
        assert!((0..1_000).all(|_| line.tick(&none, true, |_, _| false).is_none()));
    }

    #[test]
    fn a_held_upload_gives_up_the_pass_and_gets_it_last() {
        let (mut line, mut held) = (line_of(&[3]), HeldUploads::default());
        release(&mut line);
        held.sessions = &[SessionId(3)];
        assert!((0..1_000).all(|_| tick(&mut line, &held).is_none()));
        assert!(line.has_pass(SessionId(3)));
        line.join(SessionId(1));
        assert_eq!(tick(&mut line, &held), None);
        assert_eq!(release_with(&mut line, &held), [1]);
        assert!((0..1_000).all(|_| tick(&mut line, &held).is_none()));
        line.count(SessionId(1), MB, 0);
        assert_eq!(release_with(&mut line, &held), [3]);
    }

    #[test]
    fn held_uploads_that_crowd_the_memory_are_closed_only_for_another_user() {
        let mut line = line_of(&[1, 2, 4]);
        let held = HeldUploads {
            sessions: &[SessionId(1), SessionId(2)],
            crowding: Some(SessionId(2)),
            is_transit_full: false,
        };
        assert!(release_with(&mut line, &held).is_empty());
        assert!((0..1_000).all(|_| tick(&mut line, &held).is_none()));
        line.join(SessionId(3));
        let closed = (1..1_000).find_map(|sweeps| Some((sweeps, tick(&mut line, &held)?)));
        let verdict = UploadVerdict::Crowding(SessionId(2));
        assert_eq!(closed, Some((UPLOAD_STALL_MS / SWEEP_MS, verdict)));
    }
}
