//! A stored message in the words of RocketMQ.

use api::answer::RocketmqFields;
use broker::id::PartitionId;
use broker::record::Record;
use formats::convert::{PortableValue, from_rocketmq};
use formats::language::StoredLanguage;

use super::selection::MessagePlace;

/// `None` unless a RocketMQ client has sent the message, or it is in a topic of RocketMQ.
pub(super) fn fields(place: Option<MessagePlace>, record: &Record<'_>) -> Option<RocketmqFields> {
    let stored = place.and_then(|place| Some((place.partition?, place.position)));
    let is_native = StoredLanguage::of(record) == StoredLanguage::Rocketmq;
    if !is_native && stored.is_none() {
        return None;
    }
    let mut fields = RocketmqFields {
        queue_id: stored.map(|(number, _)| number % PartitionId::PER_GROUP_MAX),
        queue_offset: stored.map(|(_, position)| position.0),
        tag: Some(record.envelope.key.to_owned()).filter(|tag| !tag.is_empty()),
        ..RocketmqFields::default()
    };
    if is_native {
        let message = from_rocketmq::portable(record);
        let keys = message.keys.as_deref().unwrap_or_default();
        fields.keys = keys.split_whitespace().map(str::to_owned).collect();
        fields.message_id = message.message_id.map(String::from);
        fields.message_group = message.group.map(String::from);
        fields.born_ms = message.timestamp.map(|time| time.0);
        for (name, value) in message.properties {
            match (&*name, value) {
                (from_rocketmq::TAGS, _) => {}
                (from_rocketmq::RECONSUME_TIMES, PortableValue::Int(times)) => {
                    fields.reconsume_times = times;
                }
                (_, PortableValue::Text(text)) => {
                    _ = fields.properties.insert(name.to_string(), text.into())
                }
                (_, PortableValue::Int(flag)) => {
                    _ = fields.properties.insert(name.to_string(), flag.to_string())
                }
                _ => {}
            }
        }
    }
    Some(fields)
}
