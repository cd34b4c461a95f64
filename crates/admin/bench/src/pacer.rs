//! Decides how long a worker pauses between two turns.
//!
//! System calls on both sides are most of the cost of a small message, so a generator that woke up
//! for each message would load its machine more than the broker. It pauses only while so many
//! messages are in flight that the broker stays busy. With small windows it handles every answer at
//! once, like a client that waits for it.

use std::time::Duration;

use super::payload::Nanos;

/// With fewer sends or deliveries in flight, the broker would idle during a pause.
const IN_FLIGHT_MIN: usize = 256;
/// A turn with fewer messages does not count as load.
const MOVED_MIN: u64 = 2;
/// A turn that reads this many bytes has a full batch and needs no pause.
const LARGE_BYTES: usize = 128 << 10;

#[derive(Clone, Copy, Debug)]
pub struct BenchPacer {
    turn_nanos_min: u64,
}

/// The work of one turn.
#[derive(Clone, Copy, Debug, Default)]
pub struct BenchTurn {
    /// Messages sent, answered and received.
    pub moved: u64,
    pub read_bytes: usize,
}

impl BenchPacer {
    /// `in_flight`: the most messages in flight over all connections of the worker.
    pub fn new(pause: Duration, in_flight: usize) -> BenchPacer {
        let nanos = if in_flight < IN_FLIGHT_MIN {
            0
        } else {
            pause.as_nanos() as u64
        };
        BenchPacer {
            turn_nanos_min: nanos,
        }
    }

    /// How long to pause after a turn that started at `start`.
    pub fn pause(&self, start: Nanos, now: Nanos, turn: BenchTurn) -> Option<Duration> {
        if turn.moved < MOVED_MIN || turn.read_bytes >= LARGE_BYTES {
            return None;
        }
        let left = self.turn_nanos_min.saturating_sub(now.since(start));
        (left > 0).then(|| Duration::from_nanos(left))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loaded_worker_with_much_in_flight_pauses() {
        let rest = |in_flight, moved, read_bytes, spent: u64| {
            let pace = BenchPacer::new(Duration::from_micros(100), in_flight);
            let rest = pace.pause(Nanos(7), Nanos(7 + spent), BenchTurn { moved, read_bytes });
            rest.map(|rest| rest.as_micros())
        };
        assert_eq!(rest(1000, 50, 4096, 30_000), Some(70));
        assert_eq!(rest(1000, 50, 4096, 100_000), None);
        assert_eq!(rest(1000, 1, 4096, 0), None);
        assert_eq!(rest(1000, 200, 200 << 10, 0), None);
        assert_eq!(rest(64, 50, 4096, 0), None);
    }
}
