//! Limits how many requests read stored messages at the same time.
//!
//! A reader has a whole message and its copy in memory, however little of it is shown, and no account has these
//! bytes. Their size is known only when they are loaded, so the number of readers follows the memory limit.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// The part of the memory limit that allows one reader.
const BYTES_PER_READER: u64 = 128 << 20;
/// With one, each listing would wait for a long search.
const READERS_MIN: u64 = 2;

/// Requests begin in the order of their arrival.
#[derive(Default)]
pub struct ReadingTurns {
    counts: Mutex<TurnCounts>,
    has_ended: Condvar,
}

#[derive(Default)]
struct TurnCounts {
    arrived: u64,
    ended: u64,
}

/// Ends when it is dropped.
pub(crate) struct ReadingTurn<'t>(&'t ReadingTurns);

impl ReadingTurns {
    /// Waits for a turn. A thread that has one must not ask for another.
    pub(crate) fn take(&self, memory_limit: Option<u64>) -> ReadingTurn<'_> {
        let readers = (memory_limit.unwrap_or(u64::MAX) / BYTES_PER_READER).max(READERS_MIN);
        let mut counts = self.lock();
        counts.arrived += 1;
        let own = counts.arrived;
        let must_wait = |counts: &mut TurnCounts| own > counts.ended + readers;
        drop(self.has_ended.wait_while(counts, must_wait));
        ReadingTurn(self)
    }

    fn lock(&self) -> MutexGuard<'_, TurnCounts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ReadingTurn<'_> {
    fn drop(&mut self) {
        self.0.lock().ended += 1;
        self.0.has_ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_reader_beyond_the_limit_waits_until_another_has_ended() {
        for (limit, readers) in [(64 << 20, 2), (5 * BYTES_PER_READER, 5)] {
            let (turns, (sender, begun)) = (ReadingTurns::default(), mpsc::channel());
            thread::scope(|scope| {
                let mut taken = Vec::from_iter((0..readers).map(|_| turns.take(Some(limit))));
                scope.spawn(|| sender.send(turns.take(Some(limit))).unwrap());
                assert!(begun.recv_timeout(Duration::from_millis(100)).is_err());
                taken.pop();
                drop(begun.recv().unwrap());
            });
        }
    }
}
