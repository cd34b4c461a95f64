//! The records of a test node that can be read.
//!
//! The body of a message is its name, followed by its properties, so that tests can identify it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use broker::event::Records;
use broker::id::{Index, MessageRef, Millis};
use broker::properties::{Properties, Value};
use broker::record::Record;
use broker::schedule::CronRule;
use broker::timeline::MessageIdentity;

use super::script_words::duration;
use super::test_node::START;

#[derive(Default)]
pub struct TestRecords {
    pub log: BTreeMap<MessageRef, Vec<u8>>,
    pub volatile: BTreeMap<MessageRef, Vec<u8>>,
    /// Records released in the last step, which its events may still refer to.
    pub just_released: BTreeMap<MessageRef, Vec<u8>>,
    /// If set, only these records are in memory, and those of the last log entries.
    pub resident: Option<BTreeSet<MessageRef>>,
    /// The last log entries begin behind this one.
    pub cold_until: Option<Index>,
    /// How often a filter has read a message.
    pub filter_reads: Cell<u64>,
    /// Otherwise only messages with the property `trace` are sampled.
    pub samples_all: bool,
}

struct BodyProperties<'a>(&'a str);

impl Properties for BodyProperties<'_> {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        let mut pairs = self
            .0
            .split(' ')
            .skip(1)
            .filter_map(|pair| pair.split_once('='));
        pairs
            .find(|(key, _)| *key == name)
            .map(|(_, value)| Value::Text(value))
    }
}

impl TestRecords {
    pub fn any(&self, message: MessageRef) -> Option<&[u8]> {
        let departed = || self.just_released.get(&message);
        let found = self
            .log
            .get(&message)
            .or_else(|| self.volatile.get(&message));
        found.or_else(departed).map(Vec::as_slice)
    }
}

impl Records for TestRecords {
    fn record(&self, message: MessageRef) -> Option<&[u8]> {
        let is_recent = self.cold_until.is_some_and(|last| message.index() > last);
        if let Some(resident) = &self.resident
            && !resident.contains(&message)
            && !is_recent
        {
            return None;
        }
        self.log
            .get(&message)
            .or_else(|| self.volatile.get(&message))
            .map(Vec::as_slice)
    }

    fn with_properties(&self, record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
        self.filter_reads.set(self.filter_reads.get() + 1);
        look(&BodyProperties(
            std::str::from_utf8(record.native).expect("names are text"),
        ));
    }

    fn sampled_trace(&self, record: &Record<'_>) -> Option<[u8; 16]> {
        let has_trace = record.native.windows(7).any(|part| part == b" trace=");
        (self.samples_all || has_trace).then_some([1; 16])
    }

    fn identity(&self, record: &Record<'_>) -> MessageIdentity {
        MessageIdentity {
            id: Some(name_of(record.native).into()),
            ..MessageIdentity::default()
        }
    }

    /// The expression is a duration, and the times are its multiples.
    fn next_cron_time(&self, rule: CronRule<'_>, after: Millis) -> Option<Millis> {
        let ms = duration(rule.expression);
        Some(START.plus((after.since(START) / ms + 1) * ms))
    }
}

/// The name of a message.
pub fn name_of(native: &[u8]) -> String {
    let text = std::str::from_utf8(native).expect("names are text");
    text.split(' ').next().unwrap_or_default().into()
}
