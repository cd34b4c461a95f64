//! Presents a RocketMQ message as named properties, for filters and header routers of any protocol.
//!
//! All properties are texts. `JMSTimestamp`, `JMSCorrelationID`, `JMSMessageID`, `JMSXGroupID` and
//! `JMSDeliveryMode` have the values that a JMS consumer of the message would get.

use std::cell::OnceCell;

use broker::properties::{Properties, Value};
use broker::record::Record;
use remoting::message::RemotingRecord as Stored;
use remoting::message::properties::{RemotingProperties as Pairs, name};

use crate::convert::vouched::VouchedName;
use crate::language::StoredLanguage;
use crate::property_index::PropertyIndex;
use crate::view::TIMESTAMP;

/// The properties of one message; decoded on first access.
#[derive(Debug)]
pub struct RocketmqView<'a> {
    native: &'a [u8],
    stored: OnceCell<Option<Stored<'a>>>,
    index: PropertyIndex<&'a [u8], &'a str>,
}

impl<'a> RocketmqView<'a> {
    pub fn of(native: &'a [u8]) -> RocketmqView<'a> {
        RocketmqView {
            native,
            stored: OnceCell::new(),
            index: PropertyIndex::default(),
        }
    }

    /// An unreadable message has no properties.
    fn stored(&self) -> Option<&Stored<'a>> {
        let decoded = || Stored::decode(self.native).ok().map(|(stored, _)| stored);
        self.stored.get_or_init(decoded).as_ref()
    }

    fn text(&self, key: &str) -> Option<Value<'a>> {
        let pairs = Pairs::new(self.stored()?.properties);
        // If a name is repeated, the last value counts.
        let entries = || {
            let entries = pairs.iter().map(|(name, text)| (name.as_bytes(), text));
            entries.collect::<Vec<_>>().into_iter().rev()
        };
        let text = match self.index.sorted(pairs.as_str().len(), entries) {
            Some(sorted) => sorted.find(key.as_bytes()).copied(),
            None => pairs.get(key),
        };
        text.map(Value::Text)
    }
}

impl Properties for RocketmqView<'_> {
    fn property(&self, key: &str) -> Option<Value<'_>> {
        match key {
            "JMSTimestamp" | TIMESTAMP => self
                .stored()
                .map(|stored| Value::Long(stored.born_timestamp)),
            "JMSCorrelationID" => self.text(name::CORRELATION_ID),
            "JMSMessageID" => self.text(name::UNIQ_KEY),
            "JMSXGroupID" => self.text(name::SHARDING_KEY),
            "JMSDeliveryMode" => Some(Value::Text("PERSISTENT")),
            _ if VouchedName::foreign_to(StoredLanguage::Rocketmq, key).is_some() => None,
            other => self.text(other),
        }
    }
}

/// Calls `look` with the properties of a RocketMQ record.
pub fn with_properties(record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
    look(&RocketmqView::of(record.native));
}
