//! Advisories: messages about broker events on topics of their own. They are created when an event
//! occurs and somebody subscribes to them; they are never stored.

use std::borrow::Cow;

use broker::id::Millis;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{
    AnyStructure, ConnectionId, ConnectionInfo, ConsumerId, ConsumerInfo, Destination,
    DestinationInfo, JavaString, Message, MessageId, MessageKind, OpenwireCommand,
    OpenwireIdentity, ProducerInfo, RemoveInfo, RemoveSubscriptionInfo, decode_canonical,
};

use super::destination::{ADVISORY, DestinationName, split_composite};
use super::settings::OpenwireSettings;
use crate::frontend::Peer;

pub(super) const TEMP_QUEUE: &str = "ActiveMQ.Advisory.TempQueue";
pub(super) const TEMP_TOPIC: &str = "ActiveMQ.Advisory.TempTopic";
pub(super) const QUEUE: &str = "ActiveMQ.Advisory.Queue";
pub(super) const TOPIC: &str = "ActiveMQ.Advisory.Topic";
pub(super) const CONNECTION: &str = "ActiveMQ.Advisory.Connection";

#[derive(Clone)]
pub(super) struct Advisory {
    topic: String,
    about: AdvisorySubject,
    properties: Vec<(&'static str, OpenwireValue)>,
    /// Only watchers that may read this destination get the advisory.
    source: Option<DestinationName>,
}

#[derive(Clone)]
pub(super) enum AdvisorySubject {
    Nothing,
    Structure(Box<AnyStructure<'static>>),
    /// A message in its stored form.
    Message(Vec<u8>),
    /// The same, which is sent in place of an advisory.
    Readdressed(Vec<u8>),
}

impl Advisory {
    fn new(topic: &str, about: AnyStructure<'static>) -> Advisory {
        Advisory::about(
            topic.to_owned(),
            AdvisorySubject::Structure(Box::new(about)),
        )
    }

    pub fn about(topic: String, about: AdvisorySubject) -> Advisory {
        Advisory {
            topic,
            about,
            properties: Vec::new(),
            source: None,
        }
    }

    pub fn with(mut self, property: &'static str, value: OpenwireValue) -> Advisory {
        self.properties.push((property, value));
        self
    }

    /// The advisory shows a message of this destination.
    pub fn for_readers_of(mut self, source: &DestinationName) -> Advisory {
        self.source = Some(source.clone());
        self
    }

    pub fn source(&self) -> Option<&DestinationName> {
        self.source.as_ref()
    }

    pub fn is_about_consumers(&self) -> bool {
        let what = self.topic.strip_prefix(ADVISORY);
        what.is_some_and(|what| what.starts_with("Consumer."))
    }

    pub fn is_about_new_consumer(&self) -> bool {
        let AdvisorySubject::Structure(about) = &self.about else {
            return false;
        };
        matches!(
            **about,
            AnyStructure::Command(OpenwireCommand::ConsumerInfo(_))
        )
    }

    /// About the memory that it takes.
    pub fn size(&self) -> usize {
        self.topic.len()
            + match &self.about {
                AdvisorySubject::Message(record) | AdvisorySubject::Readdressed(record) => {
                    record.len()
                }
                AdvisorySubject::Nothing | AdvisorySubject::Structure(_) => 0,
            }
    }

    /// A temporary destination was created or removed.
    pub fn of_temporary(info: DestinationInfo) -> Advisory {
        let destination = info.destination.as_ref();
        let kind = destination.map(|destination| destination.kind);
        let topic = match kind.unwrap_or_default().is_topic() {
            true => TEMP_TOPIC,
            false => TEMP_QUEUE,
        };
        Advisory::new(topic, OpenwireCommand::DestinationInfo(info).into())
    }

    /// A queue was created or removed; `operation` is that of a [`DestinationInfo`].
    pub fn of_queue(name: &str, operation: i8) -> Advisory {
        Advisory::of_destination(QUEUE, Destination::queue(name), operation, None)
    }

    /// A topic was used for the first time or removed, by this connection.
    pub fn of_topic(name: &str, operation: i8, by: Option<ConnectionId>) -> Advisory {
        Advisory::of_destination(TOPIC, Destination::topic(name), operation, by)
    }

    fn of_destination(
        topic: &str,
        destination: Destination,
        operation_type: i8,
        connection_id: Option<ConnectionId>,
    ) -> Advisory {
        let info = DestinationInfo {
            connection_id,
            destination: Some(destination),
            operation_type,
            ..DestinationInfo::default()
        };
        Advisory::new(topic, OpenwireCommand::DestinationInfo(info).into())
    }

    /// A connection was opened.
    pub fn of_connection(info: &ConnectionInfo) -> Advisory {
        let about = OpenwireCommand::ConnectionInfo(info.clone()).into();
        Advisory::new(CONNECTION, about)
    }

    pub fn of_removed_connection(id: ConnectionId) -> Advisory {
        Advisory::new(CONNECTION, removed(id.into()))
    }

    /// A consumer was opened on this destination, which now has `count`.
    pub fn of_consumer(place: &DestinationName, info: &ConsumerInfo, count: i32) -> Advisory {
        let about = OpenwireCommand::ConsumerInfo(info.clone()).into();
        Advisory::of_consumers(place, about, count)
    }

    pub fn of_removed_consumer(place: &DestinationName, id: ConsumerId, count: i32) -> Advisory {
        Advisory::of_consumers(place, removed(id.into()), count)
    }

    /// A durable subscription of this topic has ended.
    pub fn of_removed_subscription(topic: &DestinationName, client: &str, name: &str) -> Advisory {
        let info = RemoveSubscriptionInfo {
            client_id: Some(client.into()),
            subscription_name: Some(name.into()),
            ..RemoveSubscriptionInfo::default()
        };
        Advisory::new(
            &consumer_topic(topic),
            OpenwireCommand::RemoveSubscriptionInfo(info).into(),
        )
    }

    fn of_consumers(place: &DestinationName, about: AnyStructure<'static>, count: i32) -> Advisory {
        Advisory::new(&consumer_topic(place), about)
            .with("consumerCount", OpenwireValue::Int(count))
    }

    /// A producer was opened for this destination, which now has `count`.
    pub fn of_producer(place: &DestinationName, info: &ProducerInfo, count: i32) -> Advisory {
        let about = OpenwireCommand::ProducerInfo(info.clone()).into();
        Advisory::of_producers(place, about, count)
    }

    pub fn of_removed_producer(
        place: &DestinationName,
        info: &ProducerInfo,
        count: i32,
    ) -> Advisory {
        match &info.producer_id {
            Some(id) => Advisory::of_producers(place, removed(id.clone().into()), count),
            None => Advisory::of_producer(place, info, count),
        }
    }

    fn of_producers(place: &DestinationName, about: AnyStructure<'static>, count: i32) -> Advisory {
        Advisory::new(&producer_topic(place), about)
            .with("producerCount", OpenwireValue::Int(count))
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    pub fn is_about_temporary(&self) -> bool {
        self.topic == TEMP_QUEUE || self.topic == TEMP_TOPIC
    }

    /// The message for one watcher. `target` is set if only this watcher gets it.
    pub fn message(
        &self,
        id: MessageId,
        target: Option<ConsumerId>,
        peer: &Peer,
        settings: &OpenwireSettings,
        now: Millis,
    ) -> Message<'_> {
        let about = match &self.about {
            AdvisorySubject::Nothing => None,
            AdvisorySubject::Structure(structure) => Some(structure.clone()),
            AdvisorySubject::Message(record) => {
                let message = decode_canonical(record).ok();
                message.map(|message| Box::new(OpenwireCommand::Message(message).into()))
            }
            AdvisorySubject::Readdressed(record) => {
                let mut message = decode_canonical(record).unwrap_or_default();
                message.destination = Some(Destination::topic(self.topic.as_str()));
                let broker_sequence_id = id.broker_sequence_id;
                message.message_id.get_or_insert(id).broker_sequence_id = broker_sequence_id;
                return message;
            }
        };
        Message {
            kind: MessageKind::Plain,
            producer_id: id.producer_id.clone(),
            destination: Some(Destination::topic(self.topic.as_str())),
            message_id: Some(id),
            message_type: Some("Advisory".into()),
            marshalled_properties: Some(Cow::Owned(self.properties(peer, settings))),
            data_structure: about,
            target_consumer_id: target,
            broker_in_time: now.0.cast_signed(),
            broker_out_time: now.0.cast_signed(),
            ..Message::default()
        }
    }

    fn properties(&self, peer: &Peer, settings: &OpenwireSettings) -> Vec<u8> {
        let text = |text: &str| OpenwireValue::String(text.into());
        let mut properties: Vec<(JavaString, OpenwireValue)> = vec![
            ("originBrokerURL".into(), text(&settings.url_for(peer))),
            ("originBrokerId".into(), text(&settings.broker_id)),
            ("originBrokerName".into(), text(&settings.broker_name)),
        ];
        let own = self.properties.iter();
        properties.extend(own.map(|(name, value)| ((*name).into(), value.clone())));
        let mut bytes = Vec::new();
        encode_map(&properties, &mut bytes);
        bytes
    }
}

/// The topic for advisories of a destination's consumers.
pub(super) fn consumer_topic(place: &DestinationName) -> String {
    topic_of("Consumer", place)
}

pub(super) fn producer_topic(place: &DestinationName) -> String {
    topic_of("Producer", place)
}

/// A comma is escaped, because it would make the name a composite.
pub(super) fn topic_of(what: &str, place: &DestinationName) -> String {
    let kind = match place.kind.is_topic() {
        true => "Topic",
        false => "Queue",
    };
    let name = place.name.replace(',', "&sbquo;");
    format!("{ADVISORY}{what}.{kind}.{name}")
}

/// The destinations whose use is announced: there are no advisories about advisories.
pub(super) fn announced(destination: Option<&Destination>) -> Vec<DestinationName> {
    let found = destination.and_then(|destination| split_composite(destination).ok());
    let mut found = found.map(|(places, _)| places).unwrap_or_default();
    found.retain(|place| !place.is_advisory());
    found
}

fn removed(object: OpenwireIdentity) -> AnyStructure<'static> {
    let info = RemoveInfo {
        object_id: Some(object),
        ..RemoveInfo::default()
    };
    OpenwireCommand::RemoveInfo(info).into()
}
