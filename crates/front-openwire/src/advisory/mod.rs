//! Advisories: messages about broker events on topics of their own. They are created when an event
//! occurs and somebody subscribes to them; they are never stored.

pub(crate) mod advising;
pub(crate) mod messages;
pub(crate) mod watchers;

use std::borrow::Cow;
use std::sync::Arc;

use broker::id::Millis;
use declarations::activemq::destination::{ADVISORY, DestinationName, split_composite};
use gateway::access::Action;
use gateway::frontend::{Context, Peer};
use gateway::guard::Rights;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{
    AnyStructure, ConnectionId, ConsumerId, ConsumerInfo, Destination, DestinationInfo,
    DestinationKind, JavaString, Message, MessageId, MessageKind, OpenwireCommand,
    OpenwireIdentity, ProducerInfo, RemoveInfo, RemoveSubscriptionInfo, decode_canonical,
};

use crate::connection::client::OpenwireClientInfo;
use crate::settings::OpenwireSettings;

pub(crate) const TEMP_QUEUE: &str = "ActiveMQ.Advisory.TempQueue";
pub(crate) const TEMP_TOPIC: &str = "ActiveMQ.Advisory.TempTopic";
pub(crate) const QUEUE: &str = "ActiveMQ.Advisory.Queue";
pub(crate) const TOPIC: &str = "ActiveMQ.Advisory.Topic";
pub(crate) const CONNECTION: &str = "ActiveMQ.Advisory.Connection";

#[derive(Clone)]
pub(crate) struct Advisory {
    topic: String,
    about: AdvisorySubject,
    properties: Vec<(&'static str, OpenwireValue)>,
    readers: AdvisoryReaders,
}

/// The watchers that may get an advisory.
#[derive(Clone)]
enum AdvisoryReaders {
    /// Java clients send only to temporary destinations that were announced to them.
    All,
    /// Those who may read this destination.
    Of(DestinationName),
    /// Those who may see the connections of this user.
    OfUser(Arc<str>),
}

#[derive(Clone)]
pub(crate) enum AdvisorySubject {
    Nothing,
    Structure(Box<AnyStructure<'static>>),
    /// A message in its stored form.
    Message(Vec<u8>),
    /// The same, which is sent in place of an advisory.
    Readdressed(Vec<u8>),
}

impl Advisory {
    fn new(topic: &str, readers: AdvisoryReaders, about: AnyStructure<'static>) -> Advisory {
        Advisory {
            topic: topic.to_owned(),
            about: AdvisorySubject::Structure(Box::new(about)),
            properties: Vec::new(),
            readers,
        }
    }

    /// For the watchers that may read `place`.
    pub fn about(topic: String, place: &DestinationName, about: AdvisorySubject) -> Advisory {
        Advisory {
            topic,
            about,
            properties: Vec::new(),
            readers: AdvisoryReaders::Of(place.clone()),
        }
    }

    pub fn with(mut self, property: &'static str, value: OpenwireValue) -> Advisory {
        self.properties.push((property, value));
        self
    }

    /// The advisory as a watcher may see it. `None` if it may not. Of a composite destination, it sees only the part
    /// that the advisory is about, unless it may see all.
    pub fn shown_to(
        &self,
        rights: &Rights,
        is_broker: bool,
        cx: &Context<'_>,
    ) -> Option<Cow<'_, Advisory>> {
        let place = match &self.readers {
            _ if rights.is_unrestricted(cx) => return Some(Cow::Borrowed(self)),
            AdvisoryReaders::All => return Some(Cow::Borrowed(self)),
            AdvisoryReaders::OfUser(user) => {
                return rights
                    .may_see_clients_of(user, cx)
                    .then_some(Cow::Borrowed(self));
            }
            AdvisoryReaders::Of(place) => place,
        };
        let may_see = |place: &DestinationName| match is_broker && self.is_about_consumers() {
            true => rights.may_learn_demand(&place.object(), cx),
            false => rights.permits_jms(Action::Read, &place.object(), cx),
        };
        if !may_see(place) {
            return None;
        }
        if !matches!(self.about, AdvisorySubject::Structure(_)) {
            return Some(Cow::Borrowed(self));
        }
        let mut shown = self.clone();
        if let Some(named) = shown
            .named_destination()
            .filter(|named| !announced(Some(named)).iter().all(may_see))
        {
            *named = place.destination();
        }
        Some(Cow::Owned(shown))
    }

    /// That of the consumer or producer which the advisory is about.
    fn named_destination(&mut self) -> Option<&mut Destination> {
        let AdvisorySubject::Structure(about) = &mut self.about else {
            return None;
        };
        match &mut **about {
            AnyStructure::Command(OpenwireCommand::ConsumerInfo(info)) => info.destination.as_mut(),
            AnyStructure::Command(OpenwireCommand::ProducerInfo(info)) => info.destination.as_mut(),
            _ => None,
        }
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
        Advisory::new(
            topic,
            AdvisoryReaders::All,
            OpenwireCommand::DestinationInfo(info).into(),
        )
    }

    /// A queue was created or removed; `operation` is that of a [`DestinationInfo`].
    pub fn of_queue(name: &str, operation: i8) -> Advisory {
        Advisory::of_destination(
            QUEUE,
            DestinationName::new(DestinationKind::Queue, name),
            operation,
            None,
        )
    }

    /// A topic was used for the first time or removed, by this connection.
    pub fn of_topic(name: &str, operation: i8, by: Option<ConnectionId>) -> Advisory {
        Advisory::of_destination(
            TOPIC,
            DestinationName::new(DestinationKind::Topic, name),
            operation,
            by,
        )
    }

    fn of_destination(
        topic: &str,
        place: DestinationName,
        operation_type: i8,
        connection_id: Option<ConnectionId>,
    ) -> Advisory {
        let info = DestinationInfo {
            connection_id,
            destination: Some(place.destination()),
            operation_type,
            ..DestinationInfo::default()
        };
        Advisory::new(
            topic,
            AdvisoryReaders::Of(place),
            OpenwireCommand::DestinationInfo(info).into(),
        )
    }

    /// A connection was opened.
    pub fn of_connection(client: &OpenwireClientInfo) -> Advisory {
        let about = OpenwireCommand::ConnectionInfo(client.info().clone());
        Advisory::of_client(client, about.into())
    }

    pub fn of_removed_connection(client: &OpenwireClientInfo) -> Advisory {
        Advisory::of_client(client, removed(client.connection_id().into()))
    }

    fn of_client(client: &OpenwireClientInfo, about: AnyStructure<'static>) -> Advisory {
        let user = client.user_name().cloned().unwrap_or_default();
        Advisory::new(CONNECTION, AdvisoryReaders::OfUser(user), about)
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
            AdvisoryReaders::Of(topic.clone()),
            OpenwireCommand::RemoveSubscriptionInfo(info).into(),
        )
    }

    fn of_consumers(place: &DestinationName, about: AnyStructure<'static>, count: i32) -> Advisory {
        Advisory::new(
            &consumer_topic(place),
            AdvisoryReaders::Of(place.clone()),
            about,
        )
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
        Advisory::new(
            &producer_topic(place),
            AdvisoryReaders::Of(place.clone()),
            about,
        )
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
pub(crate) fn consumer_topic(place: &DestinationName) -> String {
    topic_of("Consumer", place)
}

pub(crate) fn producer_topic(place: &DestinationName) -> String {
    topic_of("Producer", place)
}

/// A comma is escaped, because it would make the name a composite.
pub(crate) fn topic_of(what: &str, place: &DestinationName) -> String {
    let kind = match place.kind.is_topic() {
        true => "Topic",
        false => "Queue",
    };
    let name = place.shown_name().replace(',', "&sbquo;");
    format!("{ADVISORY}{what}.{kind}.{name}")
}

/// The destinations whose use is announced: there are no advisories about advisories.
pub(crate) fn announced(destination: Option<&Destination>) -> Vec<DestinationName> {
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
