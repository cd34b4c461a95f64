//! Checks the annotations of `modified`. A delivery has none of another message. It has the last ones that the same
//! connection has written, and after a crash the last ones whose link has ended in order.

use std::collections::BTreeMap;

use amqp10::client::Amqp10LinkId;
use amqp10::{Map, Value};

use super::super::super::failure::{SimResult, ensure};
use super::super::client::SimContext;
use super::super::message::MessageKey;

const NUMBER: &str = "x-number";
const SERIAL: &str = "x-serial";

struct WrittenAnnotations {
    serial: u64,
    /// `None` if they are durable.
    link: Option<Amqp10LinkId>,
}

#[derive(Default)]
pub(super) struct SimAnnotations {
    last_serial: u64,
    /// Those that the next delivery must have.
    expected: BTreeMap<MessageKey, WrittenAnnotations>,
}

impl SimAnnotations {
    pub fn write(
        &mut self,
        key: MessageKey,
        link: Amqp10LinkId,
    ) -> [(Value<'static>, Value<'static>); 2] {
        self.last_serial += 1;
        let serial = self.last_serial;
        self.expected.insert(
            key,
            WrittenAnnotations {
                serial,
                link: Some(link),
            },
        );
        [(NUMBER, key.1), (SERIAL, serial)]
            .map(|(name, value)| (Value::Symbol(name), Value::Ulong(value)))
    }

    /// The server has answered the end of this link.
    pub fn link_ended(&mut self, link: Amqp10LinkId, context: &mut SimContext<'_>) {
        for (key, written) in &mut self.expected {
            written
                .link
                .take_if(|of| *of == link && !context.queues.copy(*key).is_sent_transient);
        }
    }

    pub fn disconnected(&mut self) {
        self.expected.retain(|_, written| written.link.is_none());
    }

    pub fn check(
        &self,
        key: MessageKey,
        delivered: Map<'_>,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let [number, serial] =
            [NUMBER, SERIAL].map(|name| delivered.get(name).and_then(Value::as_integer::<u64>));
        ensure(number.is_none_or(|number| number == key.1), || {
            format!("{key:?} has the annotations of {number:?}")
        })?;
        let Some(written) = self.expected.get(&key) else {
            return Ok(());
        };
        context.counters.count(match written.link {
            Some(_) => "AMQP 1.0 annotations",
            None => "AMQP 1.0 durable annotations",
        });
        ensure(serial == Some(written.serial), || {
            format!(
                "{key:?} has the annotations {serial:?}, not {}",
                written.serial
            )
        })
    }
}
