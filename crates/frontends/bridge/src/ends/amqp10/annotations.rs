//! The message annotations that RabbitMQ's shovels add for an AMQP 1.0 target.

use amqp10::{Amqp10Decoder, Amqp10Encoder, Amqp10Malformed, Value, descriptor};
use broker::id::Millis;

#[derive(Default)]
pub(crate) struct ShovelAnnotations {
    /// The names of the cluster and of the shovel.
    pub forwarded_by: Option<(String, String)>,
    pub has_timestamp: bool,
}

impl ShovelAnnotations {
    /// Adds them to the start of a delivery, which has a header and annotations. Earlier values are replaced.
    pub(super) fn add_to(&self, head: &mut Vec<u8>, now: Millis) -> Result<(), Amqp10Malformed> {
        let mut added = Vec::new();
        if let Some((cluster, shovel)) = &self.forwarded_by {
            added.push(("x-opt-shovelled-by", Value::String(cluster)));
            added.push(("x-opt-shovel-type", Value::String("dynamic")));
            added.push(("x-opt-shovel-name", Value::String(shovel)));
        }
        if self.has_timestamp {
            let time = Value::Long(now.0.cast_signed());
            added.push(("x-opt-shovelled-timestamp", time));
        }
        if added.is_empty() {
            return Ok(());
        }
        let old = std::mem::take(head);
        let mut decoder = Amqp10Decoder::new(&old);
        decoder.value()?;
        head.extend_from_slice(&old[..old.len() - decoder.rest().len()]);
        decoder.descriptor()?;
        let annotations = decoder.value()?.as_map().unwrap_or_default();
        let mut encoder = Amqp10Encoder::new(head);
        encoder
            .descriptor(descriptor::MESSAGE_ANNOTATIONS)
            .map(|map| {
                for (key, value) in annotations {
                    if added.iter().all(|(name, _)| key.as_str() != Some(name)) {
                        map.entry(key, value);
                    }
                }
                for (name, value) in &added {
                    map.entry(Value::Symbol(name), *value);
                }
            });
        head.extend_from_slice(decoder.rest());
        Ok(())
    }
}
