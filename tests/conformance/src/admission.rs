//! Starts a scenario only when the machine has processor time to spare.
//!
//! Some scenarios only wait, and others keep several cores busy, so no fixed number of jobs suits them. Foreign clients
//! have time limits of their own, which they miss on a machine that runs many more threads than it has cores.

use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use crate::stall;

/// The load is measured for this long before each start.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(300);

/// A scenario starts if at least this share of the processor time was spare.
const SPARE_SHARE_MIN: f64 = 0.2;

/// With more runnable threads for each core, a sample with spare time is mere chance.
const THREADS_PER_CORE_MAX: usize = 8;

/// Admits scenarios in the order in which they ask.
pub struct CaseAdmission {
    /// So many run whatever the load is.
    running_min: usize,
    running: AtomicUsize,
    next_ticket: AtomicUsize,
    /// The ticket whose turn it is.
    turn: Mutex<usize>,
    turn_changed: Condvar,
}

impl CaseAdmission {
    pub fn new(running_min: usize) -> CaseAdmission {
        CaseAdmission {
            running_min,
            running: AtomicUsize::new(0),
            next_ticket: AtomicUsize::new(0),
            turn: Mutex::new(0),
            turn_changed: Condvar::new(),
        }
    }

    /// Runs `work` once it is admitted.
    pub fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        self.run_when(has_spare_time, work)
    }

    fn run_when<T>(&self, has_spare_time: impl Fn() -> bool, work: impl FnOnce() -> T) -> T {
        let ticket = self.next_ticket.fetch_add(1, Ordering::Relaxed);
        let turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        let turn = self.turn_changed.wait_while(turn, |turn| *turn != ticket);
        let mut turn = turn.unwrap_or_else(PoisonError::into_inner);
        while self.running.load(Ordering::Relaxed) >= self.running_min && !has_spare_time() {}
        self.running.fetch_add(1, Ordering::Relaxed);
        let _running = RunningWork(&self.running);
        *turn += 1;
        drop(turn);
        self.turn_changed.notify_all();
        work()
    }
}

/// Gives up its place also after a panic.
struct RunningWork<'a>(&'a AtomicUsize);

impl Drop for RunningWork<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Watches the machine for a moment. A machine that does not tell its load has time.
fn has_spare_time() -> bool {
    let is_calm = || stall::runnable_threads() <= THREADS_PER_CORE_MAX * stall::cores();
    let (before, was_calm) = (ProcessorTicks::read(), is_calm());
    thread::sleep(SAMPLE_INTERVAL);
    match (before, ProcessorTicks::read()) {
        (Some(before), Some(now)) => was_calm && is_calm() && now.has_spare_since(&before),
        _ => true,
    }
}

/// The time of all cores since the start of the machine.
struct ProcessorTicks {
    /// Idle, or used by programs of low priority, such as the compilers.
    spare: u64,
    busy: u64,
}

impl ProcessorTicks {
    fn read() -> Option<ProcessorTicks> {
        ProcessorTicks::parse(&fs::read_to_string("/proc/stat").ok()?)
    }

    fn parse(stat: &str) -> Option<ProcessorTicks> {
        let words = stat.lines().next()?.split_whitespace().skip(1);
        let ticks: Vec<u64> = words.map_while(|word| word.parse().ok()).collect();
        let [user, nice, system, idle, iowait, irq, softirq, ..] = ticks[..] else {
            return None;
        };
        Some(ProcessorTicks {
            spare: nice + idle + iowait,
            busy: user + system + irq + softirq,
        })
    }

    fn has_spare_since(&self, before: &ProcessorTicks) -> bool {
        let spare = self.spare.saturating_sub(before.spare) as f64;
        let busy = self.busy.saturating_sub(before.busy) as f64;
        spare >= SPARE_SHARE_MIN * (spare + busy)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn the_time_of_compilers_is_spare() {
        let ticks = |line| ProcessorTicks::parse(line).unwrap();
        let before = ticks("cpu  100 100 100 100 100 0 0 7 0 0\ncpu0 1 1 1 1 1 0 0 0 0 0");
        assert!(ticks("cpu  130 120 110 100 100 0 0 7 0 0").has_spare_since(&before));
        assert!(!ticks("cpu  140 103 115 102 100 0 0 7 0 0").has_spare_since(&before));
        assert!(ProcessorTicks::parse("cpu 1 2").is_none());
    }

    #[test]
    fn work_above_the_minimum_waits_for_spare_time() {
        let (admission, samples) = (CaseAdmission::new(1), Cell::new(0));
        let third_is_spare = || {
            samples.set(samples.get() + 1);
            samples.get() == 3
        };
        admission.run_when(third_is_spare, || {
            assert_eq!(samples.get(), 0);
            admission.run_when(third_is_spare, || assert_eq!(samples.get(), 3));
        });
        admission.run_when(|| unreachable!("nothing runs"), || ());
    }
}
