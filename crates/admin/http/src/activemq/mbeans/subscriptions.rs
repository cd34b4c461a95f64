//! Consumers of queues and topics, and durable subscriptions whose consumer is away.

use std::collections::HashMap;
use std::sync::Arc;

use api::request::{ListRequest, ListedObjects};
use broker::id::{QueueId, SessionId};
use broker::topology::{BindingTarget, Queue};
use control::lists::{attached_consumers, connections};
use declarations::activemq::names::SubscriptionQueue;
use gateway::report::ConsumerReport;

use super::failure::JmxFailure;
use super::object_name::ObjectName;
use super::{JmsDestinationType, MbeanServer};

#[derive(Clone)]
pub(in crate::activemq) struct SubscriptionMbean {
    pub kind: JmsDestinationType,
    /// Several names if the consumer has several destinations.
    pub destination: String,
    pub client: String,
    /// The name of a durable subscription.
    pub durable: Option<String>,
    /// `None` while it is away.
    pub consumer: Option<ConsumerReport>,
    pub session: Option<SessionId>,
    pub user: Option<String>,
    /// The queue with the messages of this subscription alone.
    pub own_queue: Option<QueueId>,
}

impl SubscriptionMbean {
    pub fn object_name(&self, server: &MbeanServer<'_>) -> ObjectName {
        let consumer = match (&self.durable, &self.consumer) {
            (Some(name), _) => format!("Durable({}:{name})", self.client),
            (None, consumer) => consumer.as_ref().map_or("", |one| &*one.name).to_owned(),
        };
        ObjectName::of_activemq(&[
            ("type", "Broker"),
            ("brokerName", &server.broker.broker_name),
            ("destinationType", self.kind.name()),
            ("destinationName", &self.destination),
            ("endpoint", "Consumer"),
            ("clientId", &self.client),
            ("consumerId", &consumer),
        ])
    }
}

pub(super) fn all(server: &MbeanServer<'_>) -> Result<Vec<SubscriptionMbean>, JmxFailure> {
    let handle = &server.user.node.control.handle;
    let wanted = ListRequest::all(ListedObjects::Connections);
    let connections = connections(handle, &wanted, &server.topology)?;
    let connections: HashMap<_, _> = connections.iter().map(|one| (one.session, one)).collect();
    let mut active = HashMap::new();
    let mut all = Vec::new();
    for (session, consumer) in attached_consumers(handle)? {
        let queues = consumer.queues.iter();
        let queues: Vec<_> = queues
            .filter_map(|id| server.topology.queue_by_id(*id))
            .filter(|queue| queue.spec.namespace == server.namespace)
            .collect();
        let Some(first) = queues.first() else {
            continue;
        };
        let connection = connections.get(&session);
        let user = connection.map(|connection| connection.user.to_string());
        let client = match connection {
            Some(connection) => connection.client.to_string(),
            // The server itself acts for a client of its HTTP API.
            None => connection_id(&consumer.name).to_owned(),
        };
        match SubscriptionQueue::of(&first.spec.name) {
            Some(SubscriptionQueue::Durable { .. }) => {
                active.insert(first.id, (consumer, (session, user)));
            }
            of_topic => {
                let (kind, destination) = match (&of_topic, first.spec.owner) {
                    (Some(_), _) => subscribed_topics(first.id, server),
                    (None, Some(_)) => (JmsDestinationType::TempQueue, queue_names(&queues)),
                    (None, None) => (JmsDestinationType::Queue, queue_names(&queues)),
                };
                all.push(SubscriptionMbean {
                    kind,
                    destination,
                    client,
                    durable: None,
                    own_queue: of_topic.map(|_| first.id),
                    consumer: Some(consumer),
                    session: Some(session),
                    user,
                });
            }
        }
    }
    let durable = server.scope().queues().filter_map(|queue| {
        let SubscriptionQueue::Durable { client, name } = SubscriptionQueue::of(&queue.spec.name)?
        else {
            return None;
        };
        let (consumer, login) = active.remove(&queue.id).unzip();
        let (session, user) = login.unzip();
        Some(SubscriptionMbean {
            kind: JmsDestinationType::Topic,
            destination: server.topics_of(queue.id).join(","),
            client,
            durable: Some(name),
            consumer,
            session,
            user: user.flatten(),
            own_queue: Some(queue.id),
        })
    });
    all.extend(durable);
    Ok(all)
}

/// The kind and the names of the topics that a subscription's queue is bound to.
fn subscribed_topics(queue: QueueId, server: &MbeanServer<'_>) -> (JmsDestinationType, String) {
    let bindings = server.topology.bindings_to(BindingTarget::Queue(queue));
    let sources = (bindings.iter()).filter_map(|it| server.topology.address_by_id(it.spec.source));
    let temporary = sources.filter(|it| it.spec.owner.is_some());
    let mut names = server.topics_of(queue);
    let lasting = names.len();
    names.extend(temporary.map(|it| it.spec.name.to_string()));
    match lasting == 0 && !names.is_empty() {
        true => (JmsDestinationType::TempTopic, names.join(",")),
        false => (JmsDestinationType::Topic, names.join(",")),
    }
}

/// The connection in the id of a JMS consumer, which ends with its session and its number.
fn connection_id(consumer: &str) -> &str {
    consumer.rsplitn(3, ':').last().unwrap_or(consumer)
}

fn queue_names(queues: &[&Arc<Queue>]) -> String {
    let names: Vec<&str> = queues.iter().map(|queue| &*queue.spec.name).collect();
    names.join(",")
}
