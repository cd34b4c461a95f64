//! Time limits that catch a hang, and not a slow machine.
//!
//! Nothing limits the duration of a scenario. A [`StallClock`] limits the time without progress, and it
//! runs slower while more threads want a core than the machine has.

use std::fs;
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// What makes no progress for this long hangs. It is longer than each wait inside a scenario, whose
/// message says more.
pub const STALL_LIMIT: Duration = Duration::from_secs(120);

/// How often a waiting thread samples the load of the machine.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

/// Measures the time since the last progress.
pub struct StallClock {
    limit: Duration,
    stalled: Duration,
    sampled_at: Instant,
}

impl StallClock {
    pub fn new(limit: Duration) -> StallClock {
        StallClock {
            limit,
            stalled: Duration::ZERO,
            sampled_at: Instant::now(),
        }
    }

    pub fn note_progress(&mut self) {
        *self = StallClock::new(self.limit);
    }

    /// Leaves out the time since the last sample, in which the owner did not watch for progress.
    pub fn resume(&mut self) {
        self.sampled_at = Instant::now();
    }

    pub fn has_expired(&mut self) -> bool {
        self.sample();
        self.stalled >= self.limit
    }

    fn sample(&mut self) {
        let before = std::mem::replace(&mut self.sampled_at, Instant::now());
        self.stalled += (self.sampled_at - before).div_f64(slowdown());
    }

    /// Waits for the next value, or until the clock expires.
    pub fn receive<T>(&mut self, values: &Receiver<T>) -> Result<T, RecvTimeoutError> {
        while !self.has_expired() {
            match values.recv_timeout(SAMPLE_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => {}
                received => {
                    self.sample();
                    return received;
                }
            }
        }
        Err(RecvTimeoutError::Timeout)
    }

    /// The reason of a failure.
    pub fn complaint(&self) -> String {
        format!("no progress for {} s", self.limit.as_secs())
    }
}

/// The number of cores of the machine.
pub fn cores() -> usize {
    static CORES: OnceLock<usize> = OnceLock::new();
    *CORES.get_or_init(|| thread::available_parallelism().map_or(2, usize::from))
}

/// The number of threads that run or wait for a core, with the caller.
pub fn runnable_threads() -> usize {
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    runnable_in(&load).unwrap_or(1)
}

fn runnable_in(load: &str) -> Option<usize> {
    load.split(' ').nth(3)?.split_once('/')?.0.parse().ok()
}

/// How many times longer than on an idle machine a thread takes at this moment.
fn slowdown() -> f64 {
    (runnable_threads() as f64 / cores() as f64).max(1.0)
}

#[cfg(test)]
mod tests {
    use super::runnable_in;

    #[test]
    fn the_load_is_read() {
        assert_eq!(runnable_in("6.05 4.10 2.00 9/312 16988\n"), Some(9));
        assert_eq!(runnable_in(""), None);
    }
}
