//! Presents stored records of any protocol as named properties, for filters.

use broker::properties::{Properties, Value};
use broker::record::{Envelope, Record};

use crate::language::StoredLanguage;

/// The time that the sender set, if it set one. `JMSTimestamp` is else the time of arrival. Selectors
/// cannot contain this identifier.
pub const TIMESTAMP: &str = "@timestamp";

/// The header or annotation with the time before which a message must not be delivered, in milliseconds since 1970.
pub const DELIVERY_TIME: &str = "x-opt-delivery-time";

/// See [`Properties::due_in_ms`].
pub(crate) fn due_in_ms(time: Value<'_>, envelope: &Envelope<'_>) -> Option<u64> {
    let ms = time.as_delay_ms()?.checked_sub(envelope.received.0)?;
    (ms > 0).then_some(ms)
}

/// A dead letter has the headers that AMQP clients see, so that bindings can match them.
struct DeadLetterView<'a> {
    headers: [(&'static str, &'a str); 6],
    own: &'a dyn Properties,
}

impl Properties for DeadLetterView<'_> {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        let header = self.headers.iter().find(|(key, _)| *key == name);
        header
            .map(|(_, value)| Value::Text(value))
            .or_else(|| self.own.property(name))
    }

    fn due_in_ms(&self) -> Option<u64> {
        self.own.due_in_ms()
    }
}

/// Calls `look` with the properties of a record.
pub fn with_properties(record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
    match crate::amqp::rendering::death_headers(&record.envelope.deaths) {
        None => with_own_properties(record, look),
        Some(headers) => {
            with_own_properties(record, &mut |own| look(&DeadLetterView { headers, own }))
        }
    }
}

fn with_own_properties(record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
    let with_own = match StoredLanguage::of(record) {
        StoredLanguage::Amqp => crate::amqp::view::with_properties,
        StoredLanguage::Openwire => crate::openwire::view::with_properties,
        StoredLanguage::Rocketmq => crate::rocketmq::view::with_properties,
        StoredLanguage::Amqp10 => return crate::amqp10::view::with_properties(record, look),
        StoredLanguage::Mqtt => crate::mqtt::view::with_properties,
        StoredLanguage::Note => return look(&()),
    };
    with_own(record, &mut |own| {
        crate::amqp10::view::with_sections(record, own, look)
    });
}
