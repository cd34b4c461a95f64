//! The OpenWire form of [`Advisory`]s: messages that carry a command, which describes their subject.

pub(crate) mod advising;
pub(crate) mod foreign_clients;
mod foreign_watchers;
pub(crate) mod messages;
pub(crate) mod replay;

use declarations::activemq::destination::{DestinationName, split_composite};
use gateway::frontend::{Context, Peer};
use gateway::guard::Rights;
use jms::{Advisory, AdvisorySubject, AdvisoryValue};
use openwire::primitive::OpenwireValue;
use openwire::{
    ConnectionId, ConsumerId, ConsumerInfo, Destination, DestinationInfo, JavaString, Message,
    MessageId, MessageKind, OpenwireCommand, OpenwireIdentity, ProducerInfo, RemoveInfo,
    RemoveSubscriptionInfo, decode_canonical,
};

use crate::connection::client::OpenwireClientInfo;
use crate::connection::memory::consumer_bytes;
use crate::settings::OpenwireSettings;
use crate::wire::codec::encoded_map;

#[derive(Clone)]
pub(crate) struct OpenwireAdvisory {
    pub advisory: Advisory,
    command: Option<Box<OpenwireCommand<'static>>>,
}

impl From<Advisory> for OpenwireAdvisory {
    fn from(advisory: Advisory) -> OpenwireAdvisory {
        OpenwireAdvisory::caused_by(advisory, None)
    }
}

impl OpenwireAdvisory {
    fn new(advisory: Advisory, command: OpenwireCommand<'static>) -> OpenwireAdvisory {
        let command = Some(Box::new(command));
        OpenwireAdvisory { advisory, command }
    }

    /// An advisory about a queue or topic names the connection that has added or removed it.
    pub fn caused_by(advisory: Advisory, connection_id: Option<ConnectionId>) -> OpenwireAdvisory {
        let (place, operation_type) = match &advisory.subject {
            AdvisorySubject::Added(place) => (place, DestinationInfo::ADD),
            AdvisorySubject::Removed(place) => (place, DestinationInfo::REMOVE),
            _ => {
                let command = None;
                return OpenwireAdvisory { advisory, command };
            }
        };
        let info = DestinationInfo {
            connection_id,
            destination: Some(place.destination()),
            operation_type,
            ..DestinationInfo::default()
        };
        OpenwireAdvisory::new(advisory, OpenwireCommand::DestinationInfo(info))
    }

    /// A temporary destination was created or removed.
    pub fn of_temporary(info: &DestinationInfo) -> OpenwireAdvisory {
        let kind = info.destination.as_ref().map(|it| it.kind);
        let advisory = Advisory::of_temporary(kind.unwrap_or_default());
        OpenwireAdvisory::new(advisory, OpenwireCommand::DestinationInfo(info.clone()))
    }

    pub fn of_connection(client: &OpenwireClientInfo) -> OpenwireAdvisory {
        let info = OpenwireCommand::ConnectionInfo(client.info().clone());
        OpenwireAdvisory::new(Advisory::of_connection(client.user()), info)
    }

    pub fn of_consumer(advisory: Advisory, info: &ConsumerInfo) -> OpenwireAdvisory {
        OpenwireAdvisory::new(advisory, OpenwireCommand::ConsumerInfo(info.clone()))
    }

    pub fn of_producer(advisory: Advisory, info: &ProducerInfo) -> OpenwireAdvisory {
        OpenwireAdvisory::new(advisory, OpenwireCommand::ProducerInfo(info.clone()))
    }

    /// A connection, consumer or producer was closed.
    pub fn of_removal(advisory: Advisory, id: impl Into<OpenwireIdentity>) -> OpenwireAdvisory {
        let info = RemoveInfo {
            object_id: Some(id.into()),
            ..RemoveInfo::default()
        };
        OpenwireAdvisory::new(advisory, OpenwireCommand::RemoveInfo(info))
    }

    /// A durable subscription of this topic has ended.
    pub fn of_removed_subscription(
        topic: &DestinationName,
        client: &str,
        name: &str,
    ) -> OpenwireAdvisory {
        let info = OpenwireCommand::RemoveSubscriptionInfo(RemoveSubscriptionInfo {
            client_id: Some(client.into()),
            subscription_name: Some(name.into()),
            ..RemoveSubscriptionInfo::default()
        });
        OpenwireAdvisory::new(Advisory::of_subscription(topic), info)
    }

    pub fn topic(&self) -> &str {
        &self.advisory.topic
    }

    pub fn is_about_new_consumer(&self) -> bool {
        let command = self.command.as_deref();
        matches!(command, Some(OpenwireCommand::ConsumerInfo(_)))
    }

    /// About the memory that it refers to.
    pub fn size(&self) -> usize {
        let command_bytes = match self.command.as_deref() {
            Some(command @ OpenwireCommand::ConsumerInfo(info)) => {
                size_of_val(command) + consumer_bytes(info)
            }
            command => command.map_or(0, size_of_val),
        };
        self.advisory.size() + command_bytes
    }

    /// For the destinations that it names.
    pub fn rehearse(&self, rehearsal: &gateway::guard::Rehearsal<'_, '_>) {
        let gateway::guard::Rehearsal { rights, cx } = rehearsal;
        if self.advisory.is_shown_to(rights, false, cx) {
            self.command_for(|place| self.advisory.may_name(place, rights, false, cx));
        }
    }

    /// The command as a watcher may see it. Of a composite destination, it sees only the part that the advisory is
    /// about, unless it may see all.
    fn command_for(
        &self,
        may_see: impl Fn(&DestinationName) -> bool,
    ) -> Option<OpenwireCommand<'static>> {
        let mut command = self.command.as_deref()?.clone();
        if let OpenwireCommand::ConsumerInfo(ConsumerInfo { destination, .. })
        | OpenwireCommand::ProducerInfo(ProducerInfo { destination, .. }) = &mut command
            && let Some(place) = self.advisory.place()
            && !announced(destination.as_ref()).iter().all(may_see)
        {
            *destination = Some(place.destination());
        }
        Some(command)
    }

    /// The message for one watcher. `target` is set if only this watcher gets it.
    fn message(
        &self,
        id: MessageId,
        target: Option<ConsumerId>,
        (rights, peer, is_broker): (&Rights, &Peer, bool),
        settings: &OpenwireSettings,
        cx: &Context<'_>,
    ) -> Message<'_> {
        let about = match &self.advisory.subject {
            AdvisorySubject::Message(record) => {
                decode_canonical(record).ok().map(OpenwireCommand::Message)
            }
            AdvisorySubject::Readdressed(record) => {
                let mut message = decode_canonical(record).unwrap_or_default();
                message.destination = Some(Destination::topic(self.topic()));
                let broker_sequence_id = id.broker_sequence_id;
                message.message_id.get_or_insert(id).broker_sequence_id = broker_sequence_id;
                return message;
            }
            _ => self.command_for(|it| self.advisory.may_name(it, rights, is_broker, cx)),
        };
        Message {
            kind: MessageKind::Plain,
            producer_id: id.producer_id.clone(),
            destination: Some(Destination::topic(self.topic())),
            message_id: Some(id),
            message_type: Some("Advisory".into()),
            marshalled_properties: encoded_map(&self.properties(peer, settings)),
            data_structure: about.map(|command| Box::new(command.into())),
            target_consumer_id: target,
            broker_in_time: cx.now.0.cast_signed(),
            broker_out_time: cx.now.0.cast_signed(),
            ..Message::default()
        }
    }

    fn properties(
        &self,
        peer: &Peer,
        settings: &OpenwireSettings,
    ) -> Vec<(JavaString, OpenwireValue)> {
        let text = |text: &str| OpenwireValue::String(text.into());
        let mut properties: Vec<(JavaString, OpenwireValue)> = vec![
            ("originBrokerURL".into(), text(&settings.url_for(peer))),
            ("originBrokerId".into(), text(&settings.broker_id)),
            ("originBrokerName".into(), text(&settings.broker_name)),
        ];
        for (name, value) in &self.advisory.properties {
            let value = match value {
                AdvisoryValue::Text(value) => text(value),
                AdvisoryValue::Int(value) => OpenwireValue::Int(*value),
                AdvisoryValue::Long(value) => OpenwireValue::Long(*value),
            };
            properties.push(((*name).into(), value));
        }
        properties
    }
}

/// The destinations whose use is announced: there are no advisories about advisories.
pub(crate) fn announced(destination: Option<&Destination>) -> Vec<DestinationName> {
    let found = destination.and_then(|destination| split_composite(destination).ok());
    let mut found = found.map(|(places, _)| places).unwrap_or_default();
    found.retain(|place| !place.is_advisory());
    found
}
