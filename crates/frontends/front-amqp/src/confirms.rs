//! Publisher confirms of a channel: publishes are numbered from 1 and confirmed once stored, with
//! as few acks as possible.

use std::collections::VecDeque;

use amqp::{ChannelNumber, DeliveryTag, Method, encode};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ConfirmState {
    Pending,
    Acked,
    Nacked,
    /// Confirmed out of order.
    Sent,
}

/// Confirms are collected during a batch and written when it ends.
#[derive(Debug, Default)]
pub(crate) struct PublisherConfirms {
    /// The number before the first of `states`.
    answered_up_to: u64,
    states: VecDeque<ConfirmState>,
    /// Decided since the last write, in no order.
    decided: Vec<u64>,
}

impl PublisherConfirms {
    /// Assigns the number of the next publish, which is then pending.
    pub fn next_number(&mut self) -> u64 {
        self.states.push_back(ConfirmState::Pending);
        self.answered_up_to + self.states.len() as u64
    }

    /// The message is stored, or had no route, which is not an error.
    pub fn ack(&mut self, number: u64) {
        self.decide(number, ConfirmState::Acked);
    }

    /// The message was refused.
    pub fn nack(&mut self, number: u64) {
        self.decide(number, ConfirmState::Nacked);
    }

    /// Restores the full number from its low 32 bits.
    pub fn widen(&self, low: u32) -> u64 {
        let first = self.answered_up_to + 1;
        first + u64::from(low.wrapping_sub(first as u32))
    }

    fn decide(&mut self, number: u64, decision: ConfirmState) {
        let state = number
            .checked_sub(self.answered_up_to + 1)
            .and_then(|at| self.states.get_mut(at as usize));
        if let Some(state @ ConfirmState::Pending) = state {
            *state = decision;
            self.decided.push(number);
        }
    }

    /// The number of publishes without an answer.
    pub fn pending(&self) -> usize {
        self.states.len()
    }

    pub fn has_decided(&self) -> bool {
        !self.decided.is_empty()
    }

    /// In place of [`PublisherConfirms::write`]: removes the oldest publish if it is decided. Returns whether it is
    /// stored.
    pub fn take_first(&mut self) -> Option<bool> {
        self.decided.clear();
        let state = (self.states).pop_front_if(|state| *state != ConfirmState::Pending)?;
        self.answered_up_to += 1;
        Some(state == ConfirmState::Acked)
    }

    /// Writes the collected confirms: multiple acks for contiguous ones at the front, single ones
    /// for the rest. Returns the number of acknowledged publishes.
    pub fn write(&mut self, channel: ChannelNumber, out: &mut Vec<u8>) -> u64 {
        let mut run = ConfirmRange::default();
        let mut acknowledged = 0;
        while let Some(state) = self.states.front().copied() {
            match state {
                ConfirmState::Pending => break,
                ConfirmState::Sent => {}
                ConfirmState::Acked => {
                    acknowledged += 1;
                    run.add(self.answered_up_to + 1);
                }
                ConfirmState::Nacked => {
                    run.write(channel, out);
                    nack(channel, self.answered_up_to + 1, out);
                }
            }
            self.states.pop_front();
            self.answered_up_to += 1;
        }
        run.write(channel, out);
        for number in self.decided.drain(..) {
            let behind = number.checked_sub(self.answered_up_to + 1);
            let Some(state) = behind.and_then(|at| self.states.get_mut(at as usize)) else {
                continue;
            };
            match std::mem::replace(state, ConfirmState::Sent) {
                ConfirmState::Acked => {
                    acknowledged += 1;
                    encode::ack_one(out, channel, DeliveryTag(number));
                }
                ConfirmState::Nacked => nack(channel, number, out),
                ConfirmState::Pending | ConfirmState::Sent => {
                    unreachable!("only decided numbers are fresh")
                }
            }
        }
        acknowledged
    }
}

/// A range of confirms for one multiple ack. It may include numbers that were already confirmed.
#[derive(Default)]
struct ConfirmRange {
    count: u64,
    last: u64,
}

impl ConfirmRange {
    fn add(&mut self, number: u64) {
        self.count += 1;
        self.last = number;
    }

    fn write(&mut self, channel: ChannelNumber, out: &mut Vec<u8>) {
        match self.count {
            0 => {}
            1 => encode::ack_one(out, channel, DeliveryTag(self.last)),
            _ => encode::ack_up_to(out, channel, DeliveryTag(self.last)),
        }
        self.count = 0;
    }
}

fn nack(channel: ChannelNumber, number: u64, out: &mut Vec<u8>) {
    let method = Method::BasicNack {
        delivery_tag: DeliveryTag(number),
        multiple: false,
        requeue: false,
    };
    encode::method(out, channel, &method);
}

#[cfg(test)]
mod tests {
    use amqp::frame::{Frame, FrameMax, Split};

    use super::*;

    fn written(confirms: &mut PublisherConfirms) -> Vec<String> {
        let mut out = Vec::new();
        confirms.write(ChannelNumber(1), &mut out);
        let mut rest = &out[..];
        let mut words = Vec::new();
        while let Ok(Split::Whole { frame, consumed }) = Frame::split(rest, FrameMax::DEFAULT) {
            words.push(match Method::decode(frame.payload).unwrap() {
                Method::BasicAck {
                    delivery_tag,
                    multiple: true,
                } => format!("<={}", delivery_tag.0),
                Method::BasicAck {
                    delivery_tag,
                    multiple: false,
                } => format!("{}", delivery_tag.0),
                Method::BasicNack {
                    delivery_tag,
                    multiple: false,
                    ..
                } => {
                    format!("not {}", delivery_tag.0)
                }
                other => panic!("{other:?}"),
            });
            rest = &rest[consumed..];
        }
        words
    }

    #[test]
    fn few_acks_and_each_number_once() {
        let mut confirms = PublisherConfirms::default();
        let numbers: Vec<_> = (0..9).map(|_| confirms.next_number()).collect();
        assert_eq!(numbers, (1..10).collect::<Vec<_>>());
        assert!(written(&mut confirms).is_empty());
        for number in [3, 1, 2, 5] {
            confirms.ack(number);
            confirms.ack(number);
        }
        assert_eq!(written(&mut confirms), ["<=3", "5"]);
        for number in [4, 6, 8] {
            confirms.ack(number);
        }
        confirms.nack(7);
        assert_eq!(written(&mut confirms), ["<=6", "not 7", "8"]);
        confirms.ack(7);
        confirms.nack(9);
        assert_eq!(written(&mut confirms), ["not 9"]);
        assert_eq!(confirms.next_number(), 10);
        assert_eq!(confirms.widen(10), 10);
        confirms.ack(10);
        assert_eq!(written(&mut confirms), ["10"]);
    }

    #[test]
    fn low_bits_are_widened_beyond_their_wrap() {
        let mut confirms = PublisherConfirms {
            answered_up_to: (1 << 32) - 2,
            ..PublisherConfirms::default()
        };
        let numbers = [
            confirms.next_number(),
            confirms.next_number(),
            confirms.next_number(),
        ];
        assert_eq!(numbers.map(|number| confirms.widen(number as u32)), numbers);
    }
}
