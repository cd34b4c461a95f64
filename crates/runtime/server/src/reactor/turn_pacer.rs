//! Pauses the reactor between turns under load, to get larger batches.
//!
//! Four fifths of the cost of a small message are system calls, mostly wake-ups that find one or
//! two messages. Under dense traffic, a pause until 100 µs after the start of the last turn lets a
//! batch arrive. This saved a sixth of the CPU per message in the prototypes.
//!
//! Traffic is dense by its rate, not by the messages in a turn. Eight producers that wait for each
//! answer fill every turn, but each has only one message in flight: pauses cost them a fifth of
//! their throughput.
//!
//! There is no pause:
//! - below about hundred thousand commands a second: there is enough CPU, and the pause would only
//!   add latency;
//! - after a long wait for events;
//! - while a socket has input that was not read;
//! - after a turn with a large batch: the pause would limit the throughput of an efficient client.

use std::time::{Duration, Instant};

/// The least time between the starts of two turns under load. `thread::sleep` adds up to 50 µs.
const TURN_MIN: Duration = Duration::from_micros(100);
/// A longer time between two turns means that there is no load.
const IDLE_GAP: Duration = Duration::from_millis(1);
/// A turn that has read this many bytes had a large batch.
const LARGE_BYTES: usize = 64 << 10;
/// The rate is measured over this time.
const WINDOW: Duration = Duration::from_millis(1);
/// Commands in a window from which traffic is dense.
const DENSE_COMMANDS: u128 = 96;

/// The work of a turn, as far as the pause depends on it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TurnStats {
    /// Rough number of commands in the turn.
    pub commands: usize,
    pub read_bytes: usize,
}

/// Decides how long to pause after each turn.
#[derive(Debug)]
pub struct TurnPacer {
    previous_start: Instant,
    window_start: Instant,
    window_commands: u128,
    dense: bool,
}

impl TurnPacer {
    pub fn new(now: Instant) -> TurnPacer {
        TurnPacer {
            previous_start: now,
            window_start: now,
            window_commands: 0,
            dense: false,
        }
    }

    /// The pause after a turn that started at `start` and ends `now`.
    pub fn pause(&mut self, start: Instant, now: Instant, turn: TurnStats) -> Option<Duration> {
        let gap = start.saturating_duration_since(self.previous_start);
        self.previous_start = start;
        if gap > IDLE_GAP {
            *self = TurnPacer::new(start);
        }
        self.window_commands += turn.commands as u128;
        let window = start.saturating_duration_since(self.window_start);
        if window >= WINDOW {
            // window_commands / window >= DENSE_COMMANDS / WINDOW, in whole numbers.
            let needed = DENSE_COMMANDS * window.as_nanos();
            self.dense = self.window_commands * WINDOW.as_nanos() >= needed;
            self.window_start = start;
            self.window_commands = 0;
        }
        if turn.read_bytes >= LARGE_BYTES || !self.dense {
            return None;
        }
        let spent = now.saturating_duration_since(start);
        TURN_MIN.checked_sub(spent).filter(|pause| !pause.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs turns of 10 µs every 30 µs. Returns which of them were followed by a pause.
    fn pauses(turns: &[TurnStats]) -> Vec<bool> {
        let mut at = Instant::now();
        let mut pacer = TurnPacer::new(at);
        let mut pauses = Vec::new();
        for turn in turns {
            at += Duration::from_micros(30);
            let pause = pacer.pause(at, at + Duration::from_micros(10), *turn);
            assert!(pause.is_none_or(|pause| pause == Duration::from_micros(90)));
            pauses.push(pause.is_some());
        }
        pauses
    }

    const fn turn(commands: usize) -> TurnStats {
        TurnStats {
            commands,
            read_bytes: commands * 1100,
        }
    }

    #[test]
    fn sparse_commands_are_never_delayed() {
        for commands in [1, 2] {
            assert!(
                !pauses(&[turn(commands); 200]).contains(&true),
                "{commands}"
            );
        }
    }

    #[test]
    fn dense_traffic_is_batched() {
        let pauses = pauses(&[turn(4); 100]);
        assert!(!pauses[0] && pauses[99]);
    }

    #[test]
    fn a_large_batch_is_not_followed_by_a_pause() {
        let mut turns = [turn(4); 100];
        turns[60] = turn(200);
        let pauses = pauses(&turns);
        assert!(!pauses[60] && pauses[61]);
    }

    #[test]
    fn load_is_forgotten_when_idle() {
        let start = Instant::now();
        let mut pacer = TurnPacer::new(start);
        let mut at = start;
        for _ in 0..100 {
            at += Duration::from_micros(30);
            pacer.pause(at, at, turn(4));
        }
        assert!(pacer.dense);
        at += Duration::from_millis(2);
        assert_eq!(pacer.pause(at, at, turn(4)), None);
    }
}
