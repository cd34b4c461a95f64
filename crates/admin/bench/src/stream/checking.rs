//! Checks that a consumer gets each producer's messages whole, once and in order.
//!
//! The messages of an earlier run with the same size are checked, too, from the first one that arrives.

use std::collections::HashMap;
use std::sync::Arc;

use super::message::{StreamMark, StreamTemplate};
use crate::backlog::ConsumerBacklog;
use crate::payload::{Nanos, RunId};
use crate::tally::Tally;

pub struct StreamChecker {
    run: RunId,
    template: StreamTemplate,
    /// By run and producer: the number that is expected after the series that were counted.
    expected: HashMap<(u64, u32), u64>,
    /// The first of some consecutive messages with one due time, and their count. They are counted together.
    series: Option<(StreamMark, u64)>,
    /// With this consumer's number among those of its stream.
    backlog: Option<(Arc<ConsumerBacklog>, usize)>,
}

impl StreamChecker {
    pub fn new(
        run: RunId,
        size: usize,
        backlog: Option<(Arc<ConsumerBacklog>, usize)>,
    ) -> StreamChecker {
        StreamChecker {
            run,
            template: StreamTemplate::new(size),
            expected: HashMap::new(),
            series: None,
            backlog,
        }
    }

    pub fn check(&mut self, message: &[u8], now: Nanos, tally: &mut Tally) {
        let mark = self.template.mark_of(message);
        let Some(mark) = mark.filter(|_| self.template.has_filler(message)) else {
            if mark.is_some_and(|mark| mark.run == self.run) {
                tally.failed(|| "a message has changed".into());
            }
            return tally.delivered_many(None, now, 1);
        };
        match &mut self.series {
            Some((first, count))
                if mark
                    == (StreamMark {
                        number: first.number.wrapping_add(*count),
                        ..*first
                    }) =>
            {
                *count += 1
            }
            _ => {
                self.count_series(now, tally);
                self.series = Some((mark, 1));
            }
        }
    }

    /// Must follow the last [`Self::check`] of a turn.
    pub fn count_series(&mut self, now: Nanos, tally: &mut Tally) {
        let Some((
            StreamMark {
                run,
                due,
                producer,
                number,
            },
            count,
        )) = self.series.take()
        else {
            return;
        };
        let is_own = run == self.run;
        let expected = self
            .expected
            .insert((run.0, producer), number.wrapping_add(count));
        let expected = expected.unwrap_or(if is_own { 0 } else { number });
        if number != expected {
            tally.failed(|| {
                format!(
                    "message {number} of producer {producer} arrived in place of message {expected}"
                )
            });
        }
        tally.delivered_many(is_own.then_some(due), now, count);
        if is_own && let Some((backlog, copy)) = &self.backlog {
            backlog.count(producer as usize, *copy, count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_a_repetition_and_a_change_are_errors() {
        const CHANGED: u64 = 99;
        for (run, numbers, counts) in [
            (1, &[0, 1, 2, 3][..], (4, 0, 0)),
            (1, &[1, 2], (2, 0, 1)),
            (1, &[0, 1, 3], (3, 0, 1)),
            (1, &[0, 1, 1], (3, 0, 1)),
            (1, &[0, CHANGED], (1, 1, 1)),
            (2, &[5, 6, CHANGED], (0, 3, 0)),
            (2, &[5, 7], (0, 2, 1)),
        ] {
            let (mut checker, mut tally) = (
                StreamChecker::new(RunId(1), 40, None),
                Tally::new(RunId(1), false),
            );
            for &number in numbers {
                let mark = StreamMark {
                    run: RunId(run),
                    due: Nanos(number / 2),
                    producer: 0,
                    number,
                };
                let mut message = StreamTemplate::new(40).marked(mark).to_vec();
                message[44] ^= u8::from(number == CHANGED);
                checker.check(&message, Nanos(100), &mut tally);
            }
            checker.count_series(Nanos(100), &mut tally);
            let found = tally.counts;
            assert_eq!(
                (found.received, found.foreign, found.errors),
                counts,
                "{numbers:?}"
            );
        }
    }
}
