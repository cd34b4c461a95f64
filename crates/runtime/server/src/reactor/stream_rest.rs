//! Lets the reactor sleep while clients stream small frames that get no answer.
//!
//! Java's AMQP client writes each message and each acknowledgement by itself, every few microseconds. The
//! reactor is faster, so it would spin, with two system calls per frame. A client that waits for an answer
//! writes only a few frames before it, so a long series of turns without output shows a stream.

use std::time::{Duration, Instant};

const REST: Duration = Duration::from_micros(400);
/// A longer time between two turns ends a series.
const GAP_MAX: Duration = Duration::from_micros(30);
/// Turns before the first rest of a series, and between its rests.
const FIRST_TURNS: u32 = 6;
const LATER_TURNS: u32 = 2;

#[derive(Default)]
pub struct StreamRest {
    turns: u32,
    previous_end: Option<Instant>,
}

impl StreamRest {
    /// How long to sleep after a turn. It `is_quiet` if it has read a little, and written nothing.
    pub fn pause(&mut self, start: Instant, end: Instant, is_quiet: bool) -> Option<Duration> {
        let previous_end = self.previous_end.replace(end);
        let follows = previous_end.is_some_and(|previous| start <= previous + GAP_MAX);
        self.turns = match is_quiet && follows {
            true => self.turns + 1,
            false => u32::from(is_quiet),
        };
        (self.turns >= FIRST_TURNS).then_some(REST)
    }

    /// Records the end of a rest, which does not end the series.
    pub fn rested(&mut self, now: Instant) {
        self.previous_end = Some(now);
        self.turns = FIRST_TURNS - LATER_TURNS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Which of 12 turns, this far apart, are followed by a rest.
    fn rests(gap_us: u64, is_quiet: impl Fn(u32) -> bool) -> Vec<u32> {
        let (mut now, mut rest) = (Instant::now(), StreamRest::default());
        let has_rest = |turn: &u32| {
            now += Duration::from_micros(gap_us);
            let pause = rest.pause(now, now, is_quiet(*turn));
            if let Some(pause) = pause {
                now += pause;
                rest.rested(now);
            }
            pause.is_some()
        };
        (1..=12).filter(has_rest).collect()
    }

    #[test]
    fn a_stream_is_read_in_batches() {
        assert_eq!(rests(8, |_| true), [6, 8, 10, 12]);
    }

    #[test]
    fn neither_slow_frames_nor_requests_in_several_writes_wait() {
        assert_eq!(rests(50, |_| true), [0; 0]);
        assert_eq!(rests(8, |turn| turn % 6 != 0), [0; 0]);
    }
}
