//! A semaphore that serves threads in the order of their arrival, so that an operator's login waits for one hash of a
//! fleet at most.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

pub(super) struct HashingTurns {
    counts: Mutex<HashingCounts>,
    changed: Condvar,
}

struct HashingCounts {
    arrived: usize,
    finished: usize,
    at_once: usize,
}

/// Ends when it is dropped.
pub(super) struct HashingTurn<'a>(&'a HashingTurns);

impl HashingTurns {
    pub const fn new() -> HashingTurns {
        HashingTurns {
            counts: Mutex::new(HashingCounts {
                arrived: 0,
                finished: 0,
                at_once: 1,
            }),
            changed: Condvar::new(),
        }
    }

    pub fn allow(&self, at_once: usize) {
        self.counts().at_once = at_once.max(1);
        self.changed.notify_all();
    }

    pub fn wait(&self) -> HashingTurn<'_> {
        let mut counts = self.counts();
        let earlier = counts.arrived;
        counts.arrived += 1;
        let must_wait = |counts: &mut HashingCounts| earlier >= counts.finished + counts.at_once;
        drop(self.changed.wait_while(counts, must_wait));
        HashingTurn(self)
    }

    fn counts(&self) -> MutexGuard<'_, HashingCounts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for HashingTurn<'_> {
    fn drop(&mut self) {
        self.0.counts().finished += 1;
        self.0.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_further_hash_begins_when_another_has_ended() {
        let turns = HashingTurns::new();
        turns.allow(2);
        let (_first, second) = (turns.wait(), turns.wait());
        std::thread::scope(|scope| {
            let third = scope.spawn(|| {
                let _turn = turns.wait();
                turns.counts().finished
            });
            while turns.counts().arrived < 3 {
                std::thread::yield_now();
            }
            drop(second);
            assert_eq!(third.join().unwrap(), 1);
        });
    }
}
