//! Extracts the keys by which RocketMQ's tools search a topic: the words of `KEYS`, the unique key,
//! and the tag. The key index is built when a log segment is complete, never while a message is
//! published.
//!
//! Messages of other protocols have the keys that a RocketMQ consumer sees, except the unique key:
//! it encodes the message reference ([`crate::convert::to_rocketmq::unique_key`]), so it needs no
//! index.

use std::borrow::Cow;

use broker::command_batch::MessageHead;
use broker::id::AddressId;
use broker::record::Record;
use remoting::message::RemotingRecord as Stored;
use remoting::message::properties::{RemotingProperties, name};

use crate::convert::portable;
use crate::language::StoredLanguage;

/// Increase this with every change to the output of [`for_each_key`].
pub const VERSION: u32 = 1;
/// Only this many words of `KEYS` are indexed.
const WORDS_MAX: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SearchKeyKind {
    /// A word of `KEYS`, or the unique key.
    Key,
    Tag,
}

/// The scope of one kind of key in a topic.
pub fn scope(topic: AddressId, kind: SearchKeyKind) -> u64 {
    let kind = match kind {
        SearchKeyKind::Key => 0,
        SearchKeyKind::Tag => 1,
    };
    topic.0 << 1 | kind
}

/// Whether a message is in a topic; `meta` was written by [`MessageHead::encode_meta`].
pub fn has_any(meta: &[u8]) -> bool {
    MessageHead::partitions(meta).next().is_some()
}

/// Calls `see` with the scope and the text of each key of a stored message.
pub fn for_each_key(meta: &[u8], record: &[u8], see: &mut (dyn FnMut(u64, &[u8]) + '_)) {
    let Ok(record) = Record::decode(record) else {
        return;
    };
    let words = SearchKeys::of(&record);
    for partition in MessageHead::partitions(meta) {
        let topic = partition.address;
        for word in words.keys() {
            see(scope(topic, SearchKeyKind::Key), word.as_bytes());
        }
        if !words.tag.is_empty() {
            see(scope(topic, SearchKeyKind::Tag), words.tag.as_bytes());
        }
    }
}

/// The searchable keys of a message.
struct SearchKeys<'a> {
    keys: Cow<'a, str>,
    unique: &'a str,
    tag: &'a str,
}

impl<'a> SearchKeys<'a> {
    fn of(record: &Record<'a>) -> SearchKeys<'a> {
        let tag = record.envelope.key;
        let (keys, unique) = match StoredLanguage::of(record) {
            StoredLanguage::Rocketmq => {
                let stored = Stored::decode(record.native);
                let text = stored.map_or("", |(stored, _)| stored.properties);
                let names = [name::KEYS, name::UNIQ_KEY];
                let [keys, unique] = RemotingProperties::new(text).values(names);
                (keys.into(), unique)
            }
            StoredLanguage::Note
            | StoredLanguage::Amqp
            | StoredLanguage::Amqp10
            | StoredLanguage::Mqtt
            | StoredLanguage::Openwire => (portable(record).keys.unwrap_or_default(), ""),
        };
        SearchKeys { keys, unique, tag }
    }

    fn keys(&self) -> impl Iterator<Item = &str> {
        let words = self.keys.split(' ').filter(|word| !word.is_empty());
        let unique = Some(self.unique).filter(|unique| !unique.is_empty());
        words.take(WORDS_MAX).chain(unique)
    }
}
