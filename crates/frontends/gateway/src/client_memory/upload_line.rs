//! The connections whose unfinished input waits for memory.
//!
//! Uploads are charged as they arrive, because some protocols announce no size, and an announcement costs a client
//! nothing. So all of them can be unfinished when the memory is used up. Then one connection at a time has the *pass*:
//! it is read until its message is complete. The user with the least memory gets it first, then the longest wait.
//!
//! While others wait, a connection that keeps the pass without sending is closed.

use std::collections::BTreeMap;

use broker::id::SessionId;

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
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.pass.is_none()
    }

    #[inline]
    pub fn is_due(&self) -> bool {
        self.is_due && !self.waiting.is_empty()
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

    pub(super) fn leave(&mut self, session: SessionId) {
        self.waiting.remove(&session);
        self.is_due |= self.pass.take_if(|it| it.session == session).is_some();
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
        if let Some(pass) = &mut self.pass {
            (pass.stalled_ms, pass.contended_ms) = (0, 0);
        }
    }

    /// Must be called in each sweep. Returns the connection that must be closed.
    pub fn tick(&mut self) -> Option<SessionId> {
        self.is_due = true;
        let pass = self.pass.as_mut().filter(|_| !self.waiting.is_empty())?;
        pass.stalled_ms += SWEEP_MS;
        pass.contended_ms += SWEEP_MS;
        (pass.stalled_ms >= UPLOAD_STALL_MS || pass.contended_ms >= PASS_MS_MAX)
            .then_some(pass.session)
    }

    /// `lack` returns the bytes of the user and of the unfinished input, for a connection that still has no room.
    pub(super) fn release(
        &mut self,
        lack: impl Fn(SessionId) -> Option<(u64, usize)>,
    ) -> Vec<SessionId> {
        self.is_due = false;
        let (mut released, mut first) = (Vec::new(), None);
        for (&session, &ticket) in &self.waiting {
            match lack(session) {
                None => released.push(session),
                Some((user_bytes, bytes)) => {
                    let rank = (user_bytes, ticket, session, bytes);
                    first = Some(rank.min(first.unwrap_or(rank)));
                }
            }
        }
        if let (None, Some((.., session, bytes))) = (&self.pass, first) {
            released.push(session);
            self.pass = Some(UploadPass {
                session,
                end_bytes: bytes.max(FULL_READ_BYTES),
                received_bytes: 0,
                stalled_ms: 0,
                contended_ms: 0,
            });
        }
        for session in &released {
            self.waiting.remove(session);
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
        let released = line.release(|it| Some((u64::from(it.0 != 3), MB)));
        Vec::from_iter(released.iter().map(|it| it.0))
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
            assert!((0..1_000).all(|_| line.tick().is_none()));
            line.join(SessionId(2));
            let sweeps = (1..1_000).find(|_| {
                line.count(SessionId(1), MB, MB + sent_bytes);
                line.tick().is_some()
            });
            assert_eq!(sweeps, Some(limit_ms / SWEEP_MS));
        }
    }
}
