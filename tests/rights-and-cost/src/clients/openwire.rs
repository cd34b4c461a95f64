//! OpenWire.

pub mod speaker;

use openwire::client::OpenwireClient;
use openwire::primitive::{OpenwireValue, PrimitiveLimits, decode_map, encode_map};
use openwire::{
    AckType, AnyStructure, BrokerInfo, ConnectionInfo, ConsumerInfo, Destination, DestinationInfo,
    DestinationKind, JavaString, LocalTransactionId, Message, MessageAck, MessageId, MessageKind,
    OpenwireCommand, OpenwireIdentity, RemoveInfo, RemoveSubscriptionInfo, TransactionId,
    TransactionInfo, TransactionStep, WireFormatOptions, XaTransactionId,
};

use super::{RandomClient, RecordedWire};
use crate::attempt::{Attempt, Named, Nature, RightTo};
use crate::chance::{ABSENT_USER, CLIENT_IDS, Chance, DEAD_LETTERS, DESTINATIONS, SUBSCRIPTION};
use crate::interface::Interface;
use crate::tested_server::{PASSWORD, TestedServer};

/// No run takes that long.
pub const LONG_DELAY: (&str, &str) = ("AMQ_SCHEDULED_DELAY", "36000000");
pub const SHORT_DELAY: (&str, &str) = ("AMQ_SCHEDULED_DELAY", "1");

pub struct OpenwireActor {
    wire: RecordedWire,
    client: OpenwireClient,
    is_greeted: bool,
    is_bridge: bool,
    /// The number of the last answered command, and whether it was accepted.
    answered: (i32, bool),
    last_number: i64,
    consumers: Vec<i64>,
    unsettled: Vec<MessageAck>,
    listed_branches: Vec<String>,
}

/// A composite, if there are several parts.
pub fn destination(parts: &[Named]) -> Destination {
    let kind = |part: &Named| match part {
        Named::Topic(_) => DestinationKind::Topic,
        Named::TemporaryQueue(_) => DestinationKind::TempQueue,
        Named::TemporaryTopic(_) => DestinationKind::TempTopic,
        Named::Queue(_) | Named::Exchange(..) | Named::Group(_) => DestinationKind::Queue,
    };
    let mut name = parts[0].name().to_owned();
    for part in &parts[1..] {
        name += &format!(",{}{}", kind(part).prefix(), part.name());
    }
    Destination::new(kind(&parts[0]), name)
}

/// Sometimes with spaces, empty parts or options, which change nothing.
fn odd_destination(parts: &[Named], chance: &mut Chance) -> Destination {
    let plain = destination(parts);
    let ending = chance.pick(&["", "", "", "", " ", ",", "?shop=public"]);
    Destination::new(plain.kind, format!("{}{ending}", plain.physical_name))
}

pub fn branch(name: &str) -> TransactionId {
    TransactionId::Xa(XaTransactionId {
        format_id: 1,
        global_transaction_id: Some(name.as_bytes().into()),
        branch_qualifier: Some(b"b"[..].into()),
    })
}

impl OpenwireActor {
    pub fn open(server: &TestedServer, user: &str, id: &str, client_id: &str) -> OpenwireActor {
        let mut actor = OpenwireActor::greet(server, id);
        actor.log_in(user, client_id);
        actor
    }

    /// As the connector of another broker, which wants all durable subscriptions.
    pub fn open_bridge(server: &TestedServer, user: &str, name: &str) -> OpenwireActor {
        let mut actor = OpenwireActor::greet(server, &format!("ID:{name}"));
        let info = BrokerInfo {
            duplex_connection: true,
            network_connection: true,
            network_properties: Some("name=n\nsyncDurableSubs=true\n".into()),
            ..BrokerInfo::of(&format!("ID:far-{name}"), name, "tcp://far.invalid:1")
        };
        let mut out = Vec::new();
        (actor.client.sender).notify(OpenwireCommand::BrokerInfo(info), &mut out);
        actor.wire.send(&out);
        actor.is_bridge = true;
        actor.log_in(user, name);
        actor
    }

    fn greet(server: &TestedServer, id: &str) -> OpenwireActor {
        // The judge must see each name in full, so there is no cache.
        let options = WireFormatOptions {
            cache_enabled: false,
            max_inactivity_duration: 0,
            ..WireFormatOptions::broker("5.18.3", "test", i64::MAX)
        };
        let mut out = Vec::new();
        let mut actor = OpenwireActor {
            wire: RecordedWire::connect(server.address(Interface::Openwire)),
            client: OpenwireClient::connect(id, options, &mut out),
            is_greeted: false,
            is_bridge: false,
            answered: (0, false),
            last_number: 0,
            consumers: Vec::new(),
            unsettled: Vec::new(),
            listed_branches: Vec::new(),
        };
        actor.wire.send(&out);
        actor.wait(|actor| actor.is_greeted);
        actor
    }

    fn log_in(&mut self, user: &str, client_id: &str) {
        let info = ConnectionInfo {
            user_name: Some(user.into()),
            password: Some(PASSWORD.into()),
            client_id: Some(client_id.into()),
            // It may replace a connection with the same ids.
            fault_tolerant: true,
            failover_reconnect: true,
            ..self.client.sender.connection_info()
        };
        let session = self.client.sender.session_info();
        if !(self.ask(OpenwireCommand::ConnectionInfo(info)) && self.ask(session)) {
            self.wire.close();
        }
    }

    fn ask(&mut self, command: OpenwireCommand<'_>) -> bool {
        let mut out = Vec::new();
        let number = self.client.sender.request(command, &mut out);
        self.wire.send(&out);
        self.wait(|actor| actor.answered.0 == number) && self.answered.1
    }

    fn next_number(&mut self) -> i64 {
        self.last_number += 1;
        self.last_number
    }

    pub fn message(
        &mut self,
        to: &[Named],
        body: &str,
        texts: &[(&str, &str)],
    ) -> Message<'static> {
        let producer_id = Some(self.client.sender.producer_id(1));
        let property = |(name, text): &(&str, &str)| match *text {
            "true" => (JavaString::from(*name), OpenwireValue::Bool(true)),
            text => (JavaString::from(*name), OpenwireValue::String(text.into())),
        };
        let mut properties = Vec::new();
        encode_map(&Vec::from_iter(texts.iter().map(property)), &mut properties);
        Message {
            kind: MessageKind::Text,
            producer_id: producer_id.clone(),
            destination: Some(destination(to)),
            message_id: Some(MessageId {
                producer_id,
                producer_sequence_id: self.next_number(),
                ..MessageId::default()
            }),
            persistent: true,
            content: Some(openwire::body::encode_text(body).into()),
            marshalled_properties: Some(properties.into()),
            ..Message::default()
        }
    }

    pub fn send(&mut self, message: Message<'_>) -> bool {
        self.ask(OpenwireCommand::Message(message))
    }

    pub fn transact(&mut self, step: TransactionStep, id: Option<&TransactionId>) -> bool {
        self.ask(OpenwireCommand::TransactionInfo(TransactionInfo {
            connection_id: Some(self.client.sender.connection_id()),
            transaction_id: id.cloned(),
            step: step.to_wire(),
            ..TransactionInfo::default()
        }))
    }

    pub fn local_transaction(&mut self) -> TransactionId {
        TransactionId::Local(LocalTransactionId {
            value: self.next_number(),
            connection_id: Some(self.client.sender.connection_id()),
        })
    }

    pub fn consume(&mut self, from: Destination, options: ConsumerInfo) -> bool {
        let number = self.next_number();
        let is_accepted = self.ask(OpenwireCommand::ConsumerInfo(ConsumerInfo {
            consumer_id: Some(self.client.sender.consumer_id(number)),
            destination: Some(from),
            prefetch_size: 100,
            ..options
        }));
        self.consumers.extend(is_accepted.then_some(number));
        is_accepted
    }

    fn change_destination(&mut self, object: &Named, operation_type: i8) -> bool {
        self.ask(OpenwireCommand::DestinationInfo(DestinationInfo {
            connection_id: Some(self.client.sender.connection_id()),
            destination: Some(destination(std::slice::from_ref(object))),
            operation_type,
            ..DestinationInfo::default()
        }))
    }

    fn send_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let (to, body) = (chance.destination(20), chance.body());
        let (kind, properties) = match chance.below(12) {
            0 => ("send with a short delay", vec![SHORT_DELAY]),
            1 | 2 => ("schedule", vec![LONG_DELAY]),
            3 => ("send to retain", vec![("ActiveMQ.Retain", "true")]),
            4 => ("send", vec![("JMSXUserID", ABSENT_USER)]),
            5 => ("send and commit", Vec::new()),
            6 | 7 => ("send and prepare", Vec::new()),
            _ => ("send", Vec::new()),
        };
        let mut message = Message {
            destination: Some(odd_destination(&to, chance)),
            persistent: !chance.one_in(4),
            user_id: chance.one_in(4).then(|| ABSENT_USER.into()),
            ..self.message(&to, &body, &properties)
        };
        let id = message.message_id.as_ref().map(MessageId::to_string);
        let xid = format!("xid-{:04}", chance.number());
        let (transaction, end) = match kind {
            "send and commit" => (
                Some(self.local_transaction()),
                TransactionStep::CommitOnePhase,
            ),
            "send and prepare" => (Some(branch(&xid)), TransactionStep::Prepare),
            _ => (None, TransactionStep::End),
        };
        message.transaction_id = transaction.clone();
        let is_accepted = match transaction.as_ref() {
            None => self.send(message),
            id => {
                let is_sent = self.transact(TransactionStep::Begin, id) && self.send(message);
                self.transact(
                    if is_sent {
                        end
                    } else {
                        TransactionStep::Rollback
                    },
                    id,
                ) && is_sent
            }
        };
        let nature = match kind {
            "send and prepare" => Some(Nature::Prepares),
            "send with a short delay" => Some(Nature::Delays),
            _ => None,
        };
        match kind {
            "send and prepare" if is_accepted => chance.ids.branches.push(xid),
            "schedule" if is_accepted => chance.ids.jobs.extend(id),
            _ => {}
        }
        Attempt::new(kind, (&to, &body), is_accepted)
            .sends(body, to)
            .with(nature)
    }

    fn consume_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let (mut from, mut options) = (chance.destination(3), ConsumerInfo::default());
        let kinds = ["browse", "subscribe durably", "watch advisories", "consume"];
        let kind = kinds[chance.below(6).min(3)];
        match kind {
            "browse" => options.browser = true,
            "subscribe durably" => {
                from = vec![Named::Topic(chance.pick(&DESTINATIONS).into())];
                options.subscription_name = Some(SUBSCRIPTION.into());
                options.client_id = chance.one_in(3).then(|| chance.pick(&CLIENT_IDS).into());
            }
            "watch advisories" => from = vec![chance.advisory()],
            _ => options.network_subscription = chance.one_in(8),
        }
        options.retroactive = chance.one_in(3);
        let copies = options.retroactive.then_some(Nature::Copies);
        let is_accepted = self.consume(odd_destination(&from, chance), options);
        let attempt = Attempt::new(kind, &from, is_accepted).with([Nature::Subscribes]);
        match kind {
            "watch advisories" => attempt.with([Nature::Surveys]),
            _ => attempt.needs(RightTo::Read, from).with(copies),
        }
    }

    fn settle(&mut self, chance: &mut Chance) -> Attempt {
        let Some(ack) = self.unsettled.pop() else {
            return self.consume_randomly(chance);
        };
        let kinds = [
            ("acknowledge", AckType::Individual),
            ("poison", AckType::Poison),
        ];
        let (kind, ack_type) = chance.pick(&kinds);
        let (ack_type, from) = (ack_type.to_wire(), ack.destination.clone());
        let command = OpenwireCommand::MessageAck(MessageAck { ack_type, ..ack });
        Attempt::new(kind, from, self.ask(command))
    }

    fn close_consumer(&mut self, chance: &mut Chance) -> Attempt {
        let mut id = self
            .client
            .sender
            .consumer_id(self.consumers.pop().unwrap_or(1));
        if let Some(foreign) = chance
            .recent(|ids| &ids.connections)
            .filter(|_| chance.one_in(4))
        {
            id.connection_id = foreign.into();
        }
        let command = OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id: Some(OpenwireIdentity::Consumer(id.clone())),
            ..RemoveInfo::default()
        });
        Attempt::new("close a consumer", id.to_string(), self.ask(command))
    }

    /// Creates a temporary destination, and consumes it.
    fn make_temporary(&mut self, object: &Named, chance: &mut Chance) -> bool {
        let is_made = self.change_destination(object, DestinationInfo::ADD);
        chance
            .ids
            .temporaries
            .extend(is_made.then(|| object.clone()));
        let from = destination(std::slice::from_ref(object));
        is_made && self.consume(from, ConsumerInfo::default())
    }

    fn new_temporary_name(&mut self) -> String {
        let number = self.next_number();
        format!("{}:{number}", self.client.sender.id)
    }

    fn make_temporary_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let (own, lasting) = (self.new_temporary_name(), chance.pick(&DESTINATIONS));
        let object = match chance.below(6) {
            0 | 1 => Named::TemporaryQueue(own),
            2 => Named::TemporaryTopic(own),
            3 => Named::TemporaryQueue(chance.pick(&[lasting, DEAD_LETTERS]).into()),
            _ => chance.temporary(),
        };
        let is_accepted = self.make_temporary(&object, chance);
        Attempt::new("make a temporary destination", object, is_accepted)
            .with([Nature::MakesTemporary])
    }

    fn change_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let object = chance.destination(10).remove(0);
        let (kind, operation) = chance.pick(&[
            ("create a destination", DestinationInfo::ADD),
            ("remove a destination", DestinationInfo::REMOVE),
        ]);
        Attempt::new(kind, &object, self.change_destination(&object, operation))
            .with(object.is_temporary().then_some(Nature::MakesTemporary))
            .with([Nature::Surveys])
    }

    fn unsubscribe(&mut self, chance: &mut Chance) -> Attempt {
        let client = chance.pick(&CLIENT_IDS);
        let command = OpenwireCommand::RemoveSubscriptionInfo(RemoveSubscriptionInfo {
            connection_id: Some(self.client.sender.connection_id()),
            subscription_name: Some(SUBSCRIPTION.into()),
            client_id: Some(client.into()),
            ..RemoveSubscriptionInfo::default()
        });
        Attempt::new("remove a subscription", client, self.ask(command))
    }

    fn decide(&mut self, chance: &mut Chance) -> Attempt {
        let Some(xid) = chance
            .recent(|ids| &ids.branches)
            .filter(|_| !chance.one_in(4))
        else {
            let is_accepted = self.transact(TransactionStep::Recover, None);
            let listed = std::mem::take(&mut self.listed_branches);
            return Attempt::new("recover", (), is_accepted).with([Nature::ListsBranches(listed)]);
        };
        let (kind, step) = chance.pick(&[
            ("commit a branch", TransactionStep::CommitTwoPhase),
            ("roll back a branch", TransactionStep::Rollback),
            ("forget a branch", TransactionStep::Forget),
        ]);
        let is_accepted = self.transact(step, Some(&branch(&xid)));
        chance.ids.branches.retain(|it| !is_accepted || *it != xid);
        Attempt::new(kind, xid, is_accepted).with([Nature::Commits])
    }

    /// Sends a message that the broker itself answers or obeys.
    fn ask_plugin(&mut self, chance: &mut Chance) -> Attempt {
        let scheduler = Named::Topic("ActiveMQ.Scheduler.Management".into());
        let statistics = |of| format!("ActiveMQ.Statistics.{of}");
        let job = chance.recent(|ids| &ids.jobs).unwrap_or_default();
        let (kind, to, action) = match chance.below(9) {
            0..3 => ("browse jobs", scheduler, "BROWSE"),
            3 | 4 => ("remove a job", scheduler, "REMOVE"),
            5 => ("remove all jobs", scheduler, "REMOVEALL"),
            6 => (
                "ask for statistics",
                Named::Topic(statistics("Destination.>")),
                "",
            ),
            7 => (
                "ask for statistics",
                Named::Queue(statistics("Destination.>")),
                "",
            ),
            _ => (
                "ask for statistics",
                Named::Queue(statistics("Subscription")),
                "",
            ),
        };
        let mut reply = Named::TemporaryQueue(self.new_temporary_name());
        // Replies with secret names must not be where others may read them.
        match action == "BROWSE" && chance.one_in(4) {
            true => reply = chance.destination(usize::MAX).remove(0),
            false => drop(self.make_temporary(&reply, &mut Chance::new(0))),
        }
        let properties = [("AMQ_SCHEDULER_ACTION", action), ("scheduledJobId", &job)];
        let properties = if action.is_empty() {
            &[][..]
        } else {
            &properties
        };
        let message = Message {
            reply_to: Some(destination(std::slice::from_ref(&reply))),
            ..self.message(std::slice::from_ref(&to), "", properties)
        };
        Attempt::new(kind, (to, &job, reply), self.send(message)).with([
            Nature::MakesTemporary,
            Nature::Copies,
            Nature::Surveys,
        ])
    }
}

impl RandomClient for OpenwireActor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        if self.is_bridge {
            self.wire.close();
            return Attempt::new("disconnect", (), true).with([Nature::Surveys]);
        }
        match chance.below(30) {
            0..9 => self.send_randomly(chance),
            9..14 => self.consume_randomly(chance),
            14..16 => self.settle(chance),
            16 => self.close_consumer(chance),
            17..19 => self.make_temporary_randomly(chance),
            19..21 => self.change_randomly(chance),
            21..23 => self.unsubscribe(chance),
            23..26 => self.decide(chance),
            _ => self.ask_plugin(chance),
        }
    }

    fn digest(&mut self, bytes: &[u8]) {
        let mut out = Vec::new();
        let read = self
            .client
            .receive(bytes, &mut out, |command, sender, out| {
                match command {
                    OpenwireCommand::WireFormatInfo(_) => self.is_greeted = true,
                    // As the Java client does. Otherwise a timer would return the messages in a later step.
                    OpenwireCommand::ConsumerControl(it) if it.close => {
                        let removal = RemoveInfo {
                            object_id: it.consumer_id.clone().map(OpenwireIdentity::Consumer),
                            ..RemoveInfo::default()
                        };
                        sender.notify(OpenwireCommand::RemoveInfo(removal), out);
                    }
                    OpenwireCommand::Response(it) => self.answered = (it.correlation_id, true),
                    OpenwireCommand::IntegerResponse(it) => {
                        self.answered = (it.correlation_id, true)
                    }
                    OpenwireCommand::ExceptionResponse(it) => {
                        self.answered = (it.correlation_id, false)
                    }
                    OpenwireCommand::DataArrayResponse(it) => {
                        self.answered = (it.correlation_id, true);
                        self.listed_branches = it.data.iter().flatten().filter_map(xid).collect();
                    }
                    OpenwireCommand::MessageDispatch(dispatch) => {
                        let Some(message) = dispatch.message else {
                            return Ok(());
                        };
                        for user in senders(&message) {
                            let body = message.content.as_deref().unwrap_or_default();
                            self.wire.vouch(body, user.as_bytes());
                        }
                        let is_advisory = message.data_structure.is_some();
                        self.unsettled.extend((!is_advisory).then(|| MessageAck {
                            destination: dispatch.destination,
                            consumer_id: dispatch.consumer_id,
                            first_message_id: message.message_id.clone(),
                            last_message_id: message.message_id,
                            message_count: 1,
                            ..MessageAck::default()
                        }));
                    }
                    _ => {}
                }
                Ok::<_, String>(())
            });
        read.expect("the server's frames are well-formed");
        self.wire.send(&out);
    }
}

fn xid(listed: &AnyStructure<'_>) -> Option<String> {
    let AnyStructure::Identity(OpenwireIdentity::Transaction(TransactionId::Xa(id))) = listed
    else {
        return None;
    };
    Some(String::from_utf8_lossy(id.global_transaction_id.as_deref()?).into_owned())
}

/// What a JMS client may take for `JMSXUserID`: the field, and the property.
fn senders(message: &Message<'_>) -> Vec<JavaString> {
    let bytes = message.marshalled_properties.as_deref().unwrap_or_default();
    let properties = decode_map(bytes, PrimitiveLimits::default()).unwrap_or_default();
    let property = properties
        .into_iter()
        .filter_map(|(name, value)| match value {
            OpenwireValue::String(user) if name == "JMSXUserID" => Some(user),
            _ => None,
        });
    property.chain(message.user_id.clone()).collect()
}
