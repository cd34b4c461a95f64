//! The unread messages that retention has removed, for the status.
//!
//! A reserved parameter has them, so they outlast a restart and an election. Each of its lines has a place, the number
//! of messages, and the times of the first and the last removal.

use std::collections::BTreeMap;
use std::fmt;

use crate::id::{AddressId, Millis, QueueId};
use crate::topology::Topology;

pub(crate) const PARAMETER: &str = "\0retention/unread";
/// A loss is forgotten this long after its last removal: a week.
const KEPT_MS: u64 = 7 * 24 * 3_600_000;
/// Further places count as [`LossPlace::Others`].
const PLACES_MAX: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LossPlace {
    Address(AddressId),
    Stream(QueueId),
    Others,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UnreadLoss {
    pub messages: u64,
    pub since: Millis,
    pub last: Millis,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct UnreadLosses(BTreeMap<LossPlace, UnreadLoss>);

impl UnreadLosses {
    pub(crate) fn of(topology: &Topology) -> UnreadLosses {
        UnreadLosses::parse(topology.parameter(PARAMETER).map_or("", |text| text))
    }

    fn parse(text: &str) -> UnreadLosses {
        let line = |line: &str| {
            let mut words = line.split(' ');
            let kind = words.next()?;
            let mut number = || words.next()?.parse::<u64>().ok();
            let place = match (kind, number()?) {
                ("address", id) => LossPlace::Address(AddressId(id)),
                ("stream", id) => LossPlace::Stream(QueueId(id)),
                _ => LossPlace::Others,
            };
            let loss = UnreadLoss {
                messages: number()?,
                since: Millis(number()?),
                last: Millis(number()?),
            };
            Some((place, loss))
        };
        UnreadLosses(text.lines().filter_map(line).collect())
    }

    /// The losses that are not forgotten yet.
    pub fn recent(&self, now: Millis) -> impl Iterator<Item = (LossPlace, UnreadLoss)> {
        let all = self.0.iter().map(|(place, loss)| (*place, *loss));
        all.filter(move |(_, loss)| now.since(loss.last) < KEPT_MS)
    }

    pub(crate) fn add(&mut self, place: LossPlace, messages: u64, now: Millis) {
        self.0.retain(|_, loss| now.since(loss.last) < KEPT_MS);
        let has_room = self.0.len() < PLACES_MAX || self.0.contains_key(&place);
        let place = if has_room { place } else { LossPlace::Others };
        let loss = self.0.entry(place).or_insert(UnreadLoss {
            messages: 0,
            since: now,
            last: now,
        });
        loss.messages += messages;
        loss.last = now;
    }
}

impl fmt::Display for UnreadLosses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(place, loss)| {
            let (kind, id) = match place {
                LossPlace::Address(id) => ("address", id.0),
                LossPlace::Stream(id) => ("stream", id.0),
                LossPlace::Others => ("others", 0),
            };
            let (messages, since, last) = (loss.messages, loss.since.0, loss.last.0);
            writeln!(f, "{kind} {id} {messages} {since} {last}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_is_counted_for_a_week_in_a_bounded_text() {
        let mut losses = UnreadLosses::default();
        losses.add(LossPlace::Stream(QueueId(3)), 5, Millis(1));
        for id in 0..100 {
            losses.add(LossPlace::Address(AddressId(id)), 2, Millis(2));
        }
        assert_eq!(UnreadLosses::parse(&losses.to_string()), losses);
        assert_eq!(losses.0.len(), PLACES_MAX + 1);
        let sum = |now| -> u64 { losses.recent(now).map(|(_, loss)| loss.messages).sum() };
        assert_eq!([0, 1, 2].map(|ms| sum(Millis(KEPT_MS + ms))), [205, 200, 0]);
    }
}
