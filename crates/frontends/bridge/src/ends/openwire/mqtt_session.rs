//! Makes a subscription of an MQTT session from a durable subscription of ActiveMQ, whose name has QoS and filter.

use broker::topology::{BindingTarget, BindingTargetName, TopologyChange, TopologyScope};
use declarations::activemq::names::TOPICS;
use declarations::mqtt_queues::session_queue;
use declarations::mqtt_sessions::{NEVER_EXPIRES, StoredSubscription, durable_session};
use formats::mqtt::topics::TopicMapping;
use mqtt::{MqttSubscriptionOptions, Qos};

/// `None` unless ActiveMQ's MQTT connector gives such a name.
pub(crate) fn mqtt_subscription(name: &str) -> Option<StoredSubscription> {
    let (qos, filter) = name.split_once(':')?;
    let qos = match qos {
        "AT_LEAST_ONCE" => Qos::AtLeastOnce,
        "EXACTLY_ONCE" => Qos::ExactlyOnce,
        _ => return None,
    };
    mqtt::check_filter(filter).ok()?;
    (!filter.starts_with("$share/")).then(|| StoredSubscription {
        filter: filter.into(),
        options: MqttSubscriptionOptions::new(qos),
        id: None,
    })
}

/// `None` if the session exists. As in ActiveMQ, it does not expire.
pub(crate) fn session_declaration(
    client_id: &str,
    names: TopologyScope<'_>,
) -> Option<TopologyChange> {
    let is_new = names.queue(&session_queue(client_id)).is_none();
    is_new.then(|| TopologyChange::DeclareQueue(durable_session(client_id, NEVER_EXPIRES)))
}

/// A subscription that the client has here stays as it is, and so does a clean session.
pub(super) fn session_changes(
    client_id: &str,
    subscription: &StoredSubscription,
    names: TopologyScope<'_>,
) -> Vec<TopologyChange> {
    let queue = session_queue(client_id);
    let key = TopicMapping::Swap.binding_key(&subscription.filter);
    if let Some(found) = names.queue(&queue) {
        let bound = names.topology().bindings_to(BindingTarget::Queue(found.id));
        if found.spec.owner.is_some() || bound.iter().any(|it| *it.spec.key == *key) {
            return Vec::new();
        }
    }
    let binding = TopologyChange::Bind {
        source: TOPICS.into(),
        target: BindingTargetName::Queue(queue.into()),
        arguments: subscription.arguments(&key),
        key: key.into(),
        filter: None,
    };
    let declaration = session_declaration(client_id, names);
    declaration.into_iter().chain([binding]).collect()
}
