//! MQTT's sessions as queues, and its subscriptions as bindings.
//!
//! The arguments of a binding are RabbitMQ's, so that the sessions of its definitions need no conversion. A member of a
//! shared subscription has a binding with a [membership key](crate::mqtt_queues::membership_key).

use std::sync::Arc;

use amqp::{AmqpValue, Table, TableRef};
use broker::id::{Durability, SessionId};
use broker::topology::{BindingSpec, QueueSpec, TopologyChange};
use formats::mqtt::topics::TopicMapping;
use mqtt::{MqttSubscriptionOptions, Qos, RetainHandling};

use crate::mqtt_queues::{MqttQueue, client_id_of, session_queue};

/// The session expiry interval of a session that never expires.
pub const NEVER_EXPIRES: u32 = u32::MAX;
/// The largest subscription identifier.
const ID_MAX: u32 = 268_435_455;

/// Only a queue whose name is shortened has it.
const CLIENT_ID: &str = "x-mqtt-client-id";
const OPTIONS: &str = "x-mqtt-subscription-opts";
/// Only a binding whose key does not show its filter has it.
const FILTER: &str = "x-mqtt-filter";

/// The queue of a session that outlasts its connection.
pub fn durable_session(client_id: &str, expiry_s: u32) -> QueueSpec {
    let mut spec = session_spec(client_id, Durability::Durable);
    spec.options.idle_ms = idle_ms_of(expiry_s);
    spec
}

/// The queue of a session that ends with its connection. Beyond `pending_max`, it drops messages with QoS 0.
pub fn volatile_session(client_id: &str, owner: SessionId, pending_max: Option<u64>) -> QueueSpec {
    let mut spec = session_spec(client_id, Durability::Volatile);
    spec.owner = Some(owner);
    spec.options.pending_max = pending_max;
    spec.options.pending_keeps_persistent = pending_max.is_some();
    spec
}

/// The queue of a shared subscription.
pub fn shared_spec(name: impl Into<Arc<str>>) -> QueueSpec {
    QueueSpec::new(name, Durability::Durable)
}

/// A durable session that was resumed with the interval 0 is deleted when its connection ends. After a crash, it
/// expires in a second.
pub fn idle_ms_of(expiry_s: u32) -> Option<u64> {
    (expiry_s != NEVER_EXPIRES).then(|| u64::from(expiry_s.max(1)) * 1000)
}

/// The expiry of a durable session. It is never 0.
pub fn expiry_s_of(spec: &QueueSpec) -> u32 {
    let seconds = spec.options.idle_ms.map(|ms| ms.div_ceil(1000).max(1));
    (seconds.and_then(|it| it.try_into().ok())).unwrap_or(NEVER_EXPIRES)
}

/// Gives a durable session another expiry.
pub fn expiry_change(spec: &QueueSpec, expiry_s: u32) -> TopologyChange {
    let mut spec = spec.clone();
    spec.options.idle_ms = idle_ms_of(expiry_s);
    TopologyChange::ConfigureQueue(spec)
}

/// `None` unless the queue is a session.
pub fn session_client_id(spec: &QueueSpec) -> Option<&str> {
    MqttQueue::of(&spec.name).filter(|kind| *kind == MqttQueue::Session)?;
    client_id_of(&spec.name).or_else(|| text_in(TableRef::parse(&spec.arguments).ok()?, CLIENT_ID))
}

fn session_spec(client_id: &str, durability: Durability) -> QueueSpec {
    let mut spec = QueueSpec::new(session_queue(client_id), durability);
    if client_id_of(&spec.name).is_none() {
        spec.arguments = Table::new().with(CLIENT_ID, client_id).to_bytes().into();
    }
    spec
}

fn text_in<'a>(table: TableRef<'a>, name: &str) -> Option<&'a str> {
    str::from_utf8(table.find(name)?.as_long_string()?).ok()
}

/// A subscription as its binding describes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredSubscription {
    /// That of a shared subscription begins with `$share/`.
    pub filter: Box<str>,
    pub options: MqttSubscriptionOptions,
    pub id: Option<u32>,
}

/// A subscription without its filter, which can be long.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SubscriptionTerms {
    pub options: MqttSubscriptionOptions,
    pub id: Option<u32>,
}

impl SubscriptionTerms {
    /// Reads the arguments of a binding. One without options has QoS 1, like those of RabbitMQ's clients of MQTT 3.
    pub fn of(arguments: &[u8]) -> SubscriptionTerms {
        let arguments = TableRef::parse(arguments).ok();
        let options = arguments.and_then(|it| it.find(OPTIONS)?.as_table());
        let number = |name: &str| u32::try_from(options?.find(name)?.as_int()?).ok();
        let flag = |name: &str| options.and_then(|it| it.find(name)?.as_bool()) == Some(true);
        SubscriptionTerms {
            options: MqttSubscriptionOptions {
                qos: match number("qos") {
                    Some(0) => Qos::AtMostOnce,
                    Some(2) => Qos::ExactlyOnce,
                    Some(_) | None => Qos::AtLeastOnce,
                },
                no_local: flag("no-local"),
                retain_as_published: flag("retain-as-published"),
                retain_handling: match number("retain-handling") {
                    Some(1) => RetainHandling::IfNew,
                    Some(2) => RetainHandling::Never,
                    Some(_) | None => RetainHandling::Always,
                },
            },
            id: number("id").filter(|id| (1..=ID_MAX).contains(id)),
        }
    }
}

/// The filter in the arguments of a binding whose key does not show it, such as that of a shared subscription.
pub fn filter_in(arguments: &[u8]) -> Option<&str> {
    text_in(TableRef::parse(arguments).ok()?, FILTER)
}

impl StoredSubscription {
    pub fn of(binding: &BindingSpec) -> StoredSubscription {
        let SubscriptionTerms { options, id } = SubscriptionTerms::of(&binding.arguments);
        let filter = filter_in(&binding.arguments);
        StoredSubscription {
            filter: filter.map_or_else(|| filter_of(&binding.key).into(), Box::from),
            options,
            id,
        }
    }

    /// The arguments of its binding with this key.
    pub fn arguments(&self, key: &str) -> Arc<[u8]> {
        let handling = match self.options.retain_handling {
            RetainHandling::Always => 0,
            RetainHandling::IfNew => 1,
            RetainHandling::Never => 2,
        };
        let mut options = Table::new()
            .with("qos", AmqpValue::U8(self.options.qos.number()))
            .with("no-local", self.options.no_local)
            .with("retain-as-published", self.options.retain_as_published)
            .with("retain-handling", AmqpValue::U8(handling));
        if let Some(id) = self.id {
            options = options.with("id", AmqpValue::U32(id));
        }
        let mut arguments = Table::new();
        if *self.filter != filter_of(key) {
            arguments = arguments.with(FILTER, &*self.filter);
        }
        arguments.with(OPTIONS, options).to_bytes().into()
    }
}

fn filter_of(key: &str) -> String {
    TopicMapping::Swap.filter(key)
}

#[cfg(test)]
mod tests {
    use broker::id::AddressId;
    use broker::topology::BindingTarget;

    use super::*;

    #[test]
    fn a_binding_gives_its_subscription_back() {
        let binding = |key: &str, arguments| BindingSpec {
            arguments,
            ..BindingSpec::new(AddressId(1), BindingTarget::Address(AddressId(2)), key)
        };
        let plain = StoredSubscription::of(&binding("a.*", Arc::default()));
        assert_eq!((&*plain.filter, plain.id), ("a/+", None));
        assert_eq!(
            plain.options,
            MqttSubscriptionOptions::new(Qos::AtLeastOnce)
        );

        for (filter, key) in [("a/+", "a.*"), ("v1.0/#", "v1.0.#")] {
            let stored = StoredSubscription {
                filter: filter.into(),
                options: MqttSubscriptionOptions::from_byte(0b10_1110).unwrap(),
                id: Some(ID_MAX),
            };
            let read = StoredSubscription::of(&binding(key, stored.arguments(key)));
            assert_eq!(read, stored);
        }
    }

    #[test]
    fn a_queue_gives_its_client_id_back() {
        for client_id in ["a".to_owned(), "é".repeat(500)] {
            let spec = durable_session(&client_id, 1);
            assert_eq!(session_client_id(&spec), Some(&*client_id));
        }
        assert_eq!(session_client_id(&shared_spec("amq.mqtt.g/a")), None);
    }
}
