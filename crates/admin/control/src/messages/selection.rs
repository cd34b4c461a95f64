//! Finds out which stored messages an operator means.

use std::collections::BTreeSet;
use std::fmt;

use api::json_escapes;
use api::message_request::{DeadLetterReason, MessageSelection};
use broker::filter::{FilterLimits, Predicate};
use broker::id::Position;
use broker::properties::{Properties, Value};
use broker::record::{DeathReason, Record};
use broker::work::WorkAccount;
use formats::selector;
use formats::trace_context::{TraceParent, context_of};
use server::mailbox::ControlHandle;

use super::store_ends::StoreEnds;
use crate::error::ControlError;

/// RocketMQ's keys, separated by spaces.
const KEYS: &str = "KEYS";

pub(super) struct MessageFilter {
    /// Messages that were dead-lettered in this queue and are there again are no dead letters.
    queue: Option<Box<str>>,
    selection: MessageSelection,
    selector: Option<Predicate>,
    place: Option<MessagePlace>,
    after: Option<MessagePlace>,
    rows: Option<BTreeSet<MessagePlace>>,
    ends: Option<StoreEnds>,
    reason: Option<DeathReason>,
    trace_id: Option<[u8; 16]>,
}

/// How rows and requests name a message within its queue or topic: `@1f`, or `@3.1f` in queue 3 of a
/// topic. Ordered as messages are read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct MessagePlace {
    /// The number of the partition.
    pub partition: Option<u32>,
    pub position: Position,
}

impl fmt::Display for MessagePlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("@")?;
        if let Some(partition) = self.partition {
            write!(f, "{partition}.")?;
        }
        write!(f, "{:x}", self.position.0)
    }
}

impl MessagePlace {
    pub(super) fn of_row(id: &str) -> Result<MessagePlace, ControlError> {
        let text = || format!("\"{id}\" is not the id of a row");
        MessagePlace::parse(id).ok_or_else(|| ControlError::Invalid(text()))
    }

    /// `None` for the first place of a queue or partition.
    pub(super) fn previous(self) -> Option<MessagePlace> {
        let position = Position(self.position.0.checked_sub(1)?);
        Some(MessagePlace { position, ..self })
    }

    pub fn parse(id: &str) -> Option<MessagePlace> {
        let id = id.strip_prefix('@')?;
        let (partition, position) = match id.split_once('.') {
            Some((partition, position)) => (Some(partition.parse().ok()?), position),
            None => (None, id),
        };
        let position = Position(u64::from_str_radix(position, 16).ok()?);
        Some(MessagePlace {
            partition,
            position,
        })
    }
}

impl MessageFilter {
    pub fn new(
        handle: &ControlHandle,
        selection: &MessageSelection,
    ) -> Result<MessageFilter, ControlError> {
        let selector = selection.selector.as_deref().unwrap_or_default();
        let selector = parse_selector(handle, selector)?;
        let after = selection.after.as_deref().map(MessagePlace::of_row);
        let rows = selection.rows.as_ref();
        let rows = rows.map(|ids| ids.iter().map(|id| MessagePlace::of_row(id)).collect());
        let rows: Option<BTreeSet<MessagePlace>> = rows.transpose()?;
        let before_rows = rows.as_ref().and_then(|rows| rows.first()?.previous());
        let ends = selection.as_of.as_deref().map(|text| {
            let invalid = || format!("\"{text}\" is not the as_of of a count");
            StoreEnds::parse(text).ok_or_else(|| ControlError::Invalid(invalid()))
        });
        Ok(MessageFilter {
            queue: None,
            selection: selection.clone(),
            selector,
            place: selection.id.as_deref().and_then(MessagePlace::parse),
            after: after.transpose()?.max(before_rows),
            rows,
            ends: ends.transpose()?,
            reason: selection.reason.map(death_reason),
            trace_id: selection.anywhere.as_deref().and_then(trace_id),
        })
    }

    /// For the messages of one queue.
    pub fn within(self, queue: &str) -> MessageFilter {
        let queue = Some(queue.into());
        MessageFilter { queue, ..self }
    }

    /// No message up to this one matches.
    pub fn after(&self) -> Option<MessagePlace> {
        self.after
    }

    /// Whether neither this message nor a later one matches.
    pub fn ends_before(&self, place: MessagePlace) -> bool {
        let is_behind_rows = |rows: &BTreeSet<MessagePlace>| rows.last() < Some(&place);
        let is_behind_ends = |it: &StoreEnds| it.ends.last() <= Some(&place);
        self.rows.as_ref().is_some_and(is_behind_rows)
            || self.ends.as_ref().is_some_and(is_behind_ends)
    }

    /// Refuses the bound of another queue or topic than the one with this id.
    pub fn check_owner(&self, id: u64) -> Result<(), ControlError> {
        if self.ends.as_ref().is_some_and(|ends| ends.owner != id) {
            let text = "these messages were counted in another queue or topic, or before it was declared again";
            return Err(ControlError::Refused(text.to_owned()));
        }
        Ok(())
    }

    /// Whether it searches bodies for a text.
    pub fn reads_bodies(&self) -> bool {
        self.selection.text.is_some() || self.selection.anywhere.is_some()
    }

    /// A message that is passing has no place yet.
    pub fn matches(&self, place: Option<MessagePlace>, record: &Record<'_>) -> bool {
        let MessageSelection {
            id,
            after: _,
            key,
            selector: _,
            text,
            anywhere,
            exchange,
            reason: _,
            dead_letters,
            dead_lettered_in,
            since_ms,
            until_ms,
            rows: _,
            as_of: _,
        } = &self.selection;
        let envelope = &record.envelope;
        let death = envelope.deaths.first();
        let is_wanted =
            |wanted: &Option<String>, is: &dyn Fn(&str) -> bool| wanted.as_deref().is_none_or(is);
        self.after.is_none_or(|after| place > Some(after))
            && (self.rows.as_ref()).is_none_or(|rows| place.is_some_and(|it| rows.contains(&it)))
            && (self.ends.as_ref()).is_none_or(|ends| place.is_some_and(|it| ends.contains(it)))
            && since_ms.is_none_or(|since| envelope.received.0 >= since)
            && until_ms.is_none_or(|until| envelope.received.0 < until)
            && (!dead_letters
                || death.is_some_and(|death| self.queue.as_deref() != Some(death.queue)))
            && self
                .reason
                .is_none_or(|reason| death.is_some_and(|death| death.reason == reason))
            && is_wanted(dead_lettered_in, &|queue| {
                death.is_some_and(|death| *death.queue == *queue)
            })
            && is_wanted(exchange, &|exchange| envelope.address == exchange)
            && is_wanted(id, &|id| {
                place.is_some() && self.place == place || has_id(record, id)
            })
            && is_wanted(key, &|key| has_key(record, key))
            && is_wanted(text, &|text| json_escapes::contains(record.body(), text))
            && is_wanted(anywhere, &|text| {
                has_id(record, text)
                    || has_key(record, text)
                    || self.trace_id.is_some_and(|id| has_trace(record, id))
                    || json_escapes::contains(record.body(), text)
            })
            && self
                .selector
                .as_ref()
                .is_none_or(|selector| selects(selector, record))
    }
}

/// `None` for a blank selector, which matches every message.
pub(super) fn parse_selector(
    handle: &ControlHandle,
    text: &str,
) -> Result<Option<Predicate>, ControlError> {
    let invalid = |reason: String| ControlError::Invalid(format!("selector \"{text}\": {reason}"));
    let parsed = selector::parse(text, &WorkAccount::default()).map_err(|error| {
        if let Some(limit) = error.limit() {
            handle.limit_met(limit);
        }
        invalid(error.to_string())
    })?;
    if let Some(predicate) = &parsed {
        let checked = predicate.check(FilterLimits::STORED);
        checked.map_err(|refusal| invalid(refusal.to_string()))?;
    }
    Ok(parsed)
}

pub(super) fn selects(selector: &Predicate, record: &Record<'_>) -> bool {
    let mut matches = false;
    with_properties(record, &mut |properties| {
        matches = selector.matches(properties);
    });
    matches
}

fn has_id(record: &Record<'_>, id: &str) -> bool {
    has_text(record, "JMSMessageID", id)
}

/// The id of a trace, alone or in a `traceparent`.
pub(super) fn trace_id(text: &str) -> Option<[u8; 16]> {
    let is_id = text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    match is_id {
        true => u128::from_str_radix(text, 16).ok().map(u128::to_be_bytes),
        false => TraceParent::parse(text.as_bytes()).map(|parent| parent.trace_id),
    }
}

fn has_trace(record: &Record<'_>, id: [u8; 16]) -> bool {
    context_of(record).is_some_and(|context| context.parent.trace_id == id)
}

fn has_key(record: &Record<'_>, key: &str) -> bool {
    let mut is_in_keys = false;
    with_properties(record, &mut |properties| {
        if let Some(Value::Text(keys)) = properties.property(KEYS) {
            is_in_keys = keys.split(' ').any(|one| one == key);
        }
    });
    is_in_keys || record.envelope.keys().contains(&key) || has_text(record, "JMSCorrelationID", key)
}

fn has_text(record: &Record<'_>, property: &str, text: &str) -> bool {
    let mut is_equal = false;
    with_properties(record, &mut |properties| {
        is_equal = properties.property(property) == Some(Value::Text(text));
    });
    is_equal
}

fn with_properties(record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
    formats::view::with_properties(record, look);
}

fn death_reason(reason: DeadLetterReason) -> DeathReason {
    match reason {
        DeadLetterReason::Rejected => DeathReason::Rejected,
        DeadLetterReason::Expired => DeathReason::Expired,
        DeadLetterReason::Maxlen => DeathReason::Overflow,
        DeadLetterReason::DeliveryLimit => DeathReason::AttemptsExhausted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_have_names_and_an_order() {
        let ids = ["@0", "@1f", "@0.1f", "@3.0"];
        let places = ids.map(|id| MessagePlace::parse(id).unwrap());
        assert_eq!(places.map(|place| place.to_string()), ids);
        assert!(places.is_sorted());
        for id in ["", "@", "1f", "@x", "@1.", "@.1", "@1.2.3"] {
            assert_eq!(MessagePlace::parse(id), None, "{id}");
        }
    }
}
