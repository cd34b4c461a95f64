//! An OpenWire client for transcripts: it sends commands and formats what it receives as lines.

use broker::id::SessionId;
use front_openwire::{OpenwireFrontend, OpenwireSettings};
use gateway::frontend::{Frontend, Protocol};
use openwire::client::OpenwireClient;
use openwire::*;

use crate::harness::GatewayHarness;

pub struct OpenwireTestClient {
    pub session: SessionId,
    pub id: String,
    pub client: OpenwireClient,
    next_message: i64,
    /// Everything dispatched so far.
    pub dispatched: Vec<DispatchedMessage>,
}

#[derive(Clone, Debug)]
pub struct DispatchedMessage {
    pub consumer: ConsumerId,
    pub destination: Destination,
    pub message: Message<'static>,
}

pub fn settings() -> OpenwireSettings {
    OpenwireSettings {
        broker_name: "localhost".to_owned(),
        broker_id: "ID:troika-1".to_owned(),
        advertised_ip: None,
        frame_bytes_max: OpenwireSettings::FRAME_BYTES_MAX,
        provider_version: "5.18.3".to_owned(),
        openwire: Default::default(),
        networks: Default::default(),
    }
}

pub fn frontends() -> Vec<(Protocol, Box<dyn Frontend>)> {
    vec![(
        Protocol::Openwire,
        Box::new(OpenwireFrontend::new(settings(), Default::default())),
    )]
}

pub fn harness() -> GatewayHarness {
    GatewayHarness::new(frontends())
}

/// A node with one network connector, and the broker that it has dialled.
pub fn dialled_peer(settings: OpenwireSettings) -> (GatewayHarness, OpenwireTestClient) {
    let mut world = GatewayHarness::new(vec![(
        Protocol::Openwire,
        Box::new(OpenwireFrontend::new(settings, Default::default())),
    )]);
    world.run();
    let (session, endpoint) = world.take_dials().remove(0);
    world.end_dial(session, &endpoint, true);
    let mut out = Vec::new();
    let client = OpenwireClient::connect("ID:peer", OpenwireTestClient::plain(), &mut out);
    let mut peer = OpenwireTestClient {
        session,
        id: "ID:peer".into(),
        client,
        next_message: 0,
        dispatched: Vec::new(),
    };
    peer.receive(&mut world);
    world.send(session, &out);
    peer.send_frame(
        &mut world,
        &OpenwireCommand::BrokerInfo(BrokerInfo::of("ID:b", "b", "")),
    );
    (world, peer)
}

pub fn queue(name: &str) -> Destination {
    Destination::queue(name)
}

pub fn topic(name: &str) -> Destination {
    Destination::topic(name)
}

impl OpenwireTestClient {
    /// A socket with these options negotiated.
    pub fn negotiate(
        world: &mut GatewayHarness,
        id: &str,
        options: &WireFormatOptions,
    ) -> OpenwireTestClient {
        let session = world.connect(Protocol::Openwire);
        OpenwireTestClient::negotiate_on(world, session, id, options)
    }

    pub fn negotiate_on(
        world: &mut GatewayHarness,
        session: broker::id::SessionId,
        id: &str,
        options: &WireFormatOptions,
    ) -> OpenwireTestClient {
        let mut out = Vec::new();
        let mut client = OpenwireTestClient {
            session,
            id: id.to_owned(),
            client: OpenwireClient::connect(id, options.clone(), &mut out),
            next_message: 0,
            dispatched: Vec::new(),
        };
        assert_eq!(client.receive(world), ["WireFormatInfo 12"]);
        world.send(session, &out);
        assert_eq!(
            client.receive(world),
            [format!("BrokerInfo {}", world.broker_name())]
        );
        client
    }

    /// Options for loose encoding without cache.
    pub fn plain() -> WireFormatOptions {
        WireFormatOptions {
            tight_encoding_enabled: false,
            cache_enabled: false,
            stack_trace_enabled: false,
            ..WireFormatOptions::broker("5.18.3", "test", 104_857_600)
        }
    }

    /// A registered connection with session 1 and producer 1; the client id is derived from `id`.
    pub fn open(world: &mut GatewayHarness, id: &str) -> OpenwireTestClient {
        let mut client = OpenwireTestClient::negotiate(world, id, &OpenwireTestClient::plain());
        assert_eq!(client.connect(world), ["Response 1"]);
        client.send_commands(world, [client.session_info(1)]);
        assert_eq!(client.receive(world), Vec::<String>::new());
        client
    }

    /// Like [`OpenwireTestClient::open`], for a user whose name is its password.
    pub fn open_as(world: &mut GatewayHarness, id: &str, user: &str) -> OpenwireTestClient {
        let mut client = OpenwireTestClient::negotiate(world, id, &OpenwireTestClient::plain());
        let info = ConnectionInfo {
            user_name: Some(user.into()),
            password: Some(user.into()),
            ..client.connection_info()
        };
        assert_eq!(
            client.request(world, OpenwireCommand::ConnectionInfo(info)),
            ["Response 1"]
        );
        client.send_commands(world, [client.session_info(1)]);
        client
    }

    pub fn connect(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        let info = self.connection_info();
        self.request(world, OpenwireCommand::ConnectionInfo(info))
    }

    pub fn connection_info(&self) -> ConnectionInfo {
        ConnectionInfo {
            client_id: Some(format!("client-{}", self.id).into()),
            ..self.client.sender.connection_info()
        }
    }

    pub fn session_info(&self, value: i64) -> OpenwireCommand<'static> {
        let connection_id = self.id.as_str().into();
        let session_id = openwire::SessionId {
            connection_id,
            value,
        };
        OpenwireCommand::SessionInfo(SessionInfo {
            session_id: Some(session_id),
            ..SessionInfo::default()
        })
    }

    pub fn consumer_id(&self, value: i64) -> ConsumerId {
        self.client.sender.consumer_id(value)
    }

    pub fn producer_id(&self) -> ProducerId {
        self.client.sender.producer_id(1)
    }

    pub fn consumer(&self, value: i64, destination: Destination, prefetch: i32) -> ConsumerInfo {
        ConsumerInfo {
            consumer_id: Some(self.consumer_id(value)),
            destination: Some(destination),
            prefetch_size: prefetch,
            ..ConsumerInfo::default()
        }
    }

    /// Opens a consumer and returns what the client receives.
    pub fn consume(
        &mut self,
        world: &mut GatewayHarness,
        value: i64,
        to: Destination,
        prefetch: i32,
    ) -> Vec<String> {
        let info = self.consumer(value, to, prefetch);
        self.request(world, OpenwireCommand::ConsumerInfo(info))
    }

    pub fn text(&mut self, destination: Destination, text: &str) -> Message<'static> {
        self.next_message += 1;
        let producer = self.producer_id();
        Message {
            kind: MessageKind::Text,
            producer_id: Some(producer.clone()),
            destination: Some(destination),
            message_id: Some(MessageId {
                producer_id: Some(producer),
                producer_sequence_id: self.next_message,
                ..MessageId::default()
            }),
            persistent: true,
            priority: 4,
            timestamp: 1,
            content: Some(body::encode_text(text).into()),
            ..Message::default()
        }
    }

    /// Sends a text message with a response and returns what the client receives.
    pub fn send(
        &mut self,
        world: &mut GatewayHarness,
        destination: Destination,
        text: &str,
    ) -> Vec<String> {
        let message = self.text(destination, text);
        self.request(world, OpenwireCommand::Message(message))
    }

    /// An acknowledgement of received messages, by their indexes in `dispatched`.
    pub fn ack(&self, kind: AckType, first: usize, last: usize) -> MessageAck {
        let (from, to) = (&self.dispatched[first], &self.dispatched[last]);
        MessageAck {
            destination: Some(to.destination.clone()),
            consumer_id: Some(to.consumer.clone()),
            ack_type: kind.to_wire(),
            first_message_id: from.message.message_id.clone(),
            last_message_id: to.message.message_id.clone(),
            message_count: (last - first + 1) as i32,
            ..MessageAck::default()
        }
    }

    pub fn transaction(&self, value: i64) -> Option<TransactionId> {
        Some(TransactionId::Local(LocalTransactionId {
            value,
            connection_id: Some(self.client.sender.connection_id()),
        }))
    }

    pub fn step(&self, value: i64, step: TransactionStep) -> OpenwireCommand<'static> {
        OpenwireCommand::TransactionInfo(TransactionInfo {
            connection_id: Some(self.client.sender.connection_id()),
            transaction_id: self.transaction(value),
            step: step.to_wire(),
            ..TransactionInfo::default()
        })
    }

    pub fn remove(
        &self,
        object: impl Into<OpenwireIdentity>,
        last_delivered: i64,
    ) -> OpenwireCommand<'static> {
        OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id: Some(object.into()),
            last_delivered_sequence_id: last_delivered,
            ..RemoveInfo::default()
        })
    }

    pub fn temporary(&self, destination: Destination, operation: i8) -> OpenwireCommand<'static> {
        OpenwireCommand::DestinationInfo(DestinationInfo {
            connection_id: Some(self.client.sender.connection_id()),
            destination: Some(destination),
            operation_type: operation,
            ..DestinationInfo::default()
        })
    }

    /// Sends a command that requests a response.
    pub fn request(
        &mut self,
        world: &mut GatewayHarness,
        command: OpenwireCommand<'_>,
    ) -> Vec<String> {
        let mut out = Vec::new();
        self.client.sender.request(command, &mut out);
        world.send(self.session, &out);
        self.receive(world)
    }

    /// Sends commands without a response.
    pub fn send_commands<'a>(
        &mut self,
        world: &mut GatewayHarness,
        commands: impl IntoIterator<Item = OpenwireCommand<'a>>,
    ) {
        for command in commands {
            let mut out = Vec::new();
            self.client.sender.notify(command, &mut out);
            world.send(self.session, &out);
        }
    }

    /// Sends one frame unchanged.
    pub fn send_frame(&mut self, world: &mut GatewayHarness, command: &OpenwireCommand<'_>) {
        self.send_frames(world, std::slice::from_ref(command));
    }

    /// Sends frames together, so that they are executed in one batch.
    pub fn send_frames(&mut self, world: &mut GatewayHarness, commands: &[OpenwireCommand<'_>]) {
        let mut out = Vec::new();
        for command in commands {
            self.client.sender.encode(command, &mut out);
        }
        world.send(self.session, &out);
    }

    /// What the client received since the last call.
    pub fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        let mut lines = Vec::new();
        let bytes = world.take(self.session);
        let mut answers = Vec::new();
        let dispatched = &mut self.dispatched;
        let read = self.client.receive(&bytes, &mut answers, |command, _, _| {
            lines.push(line(&command));
            if let OpenwireCommand::MessageDispatch(dispatch) = command
                && let Some(message) = dispatch.message
            {
                dispatched.push(DispatchedMessage {
                    consumer: dispatch.consumer_id.expect("always set"),
                    destination: dispatch.destination.expect("set with a message"),
                    message: owned(&message),
                });
            }
            Ok::<_, String>(())
        });
        read.expect("well-formed");
        lines
    }
}

fn owned(message: &Message<'_>) -> Message<'static> {
    let mut bytes = Vec::new();
    let plain = Message {
        data_structure: None,
        ..message.clone()
    };
    encode_canonical(&plain, &mut bytes).expect("fits");
    let bytes: &'static [u8] = bytes.leak();
    decode_canonical(bytes).expect("just encoded")
}

/// The main entries of a map with statistics.
fn statistics(content: &[u8]) -> String {
    use primitive::OpenwireValue;
    let entries = primitive::decode_map(content, Default::default()).expect("a map");
    let has_limit = entries
        .iter()
        .any(|(key, value)| *key == *"memoryLimit" && *value != OpenwireValue::Long(0));
    let shown = entries.iter().filter_map(|(key, value)| match value {
        // Without a limit, the usage is the size of the broker's structures.
        _ if *key == *"memoryUsage" && !has_limit => None,
        OpenwireValue::Double(ms) if *ms >= 1000.0 => Some(format!("{key}={}s", *ms as u64 / 1000)),
        OpenwireValue::Long(number) if *number != 0 && *key != *"averageMessageSize" => {
            Some(format!("{key}={number}"))
        }
        OpenwireValue::String(text) if *key == *"destinationName" => Some(text.to_string()),
        _ => None,
    });
    format!("{{{}}}", shown.collect::<Vec<_>>().join(" "))
}

/// Formats one command of the broker.
pub fn line(command: &OpenwireCommand<'_>) -> String {
    let thrown = |exception: &Option<Box<Throwable>>| {
        let exception = exception.as_ref().expect("always set");
        let text = |text: &Option<JavaString>| text.as_ref().map(ToString::to_string);
        let class = text(&exception.class).unwrap_or_default();
        let class = class.rsplit('.').next().unwrap_or_default().to_owned();
        format!("{class}: {}", text(&exception.message).unwrap_or_default())
    };
    match command {
        OpenwireCommand::WireFormatInfo(info) => format!("WireFormatInfo {}", info.version),
        OpenwireCommand::BrokerInfo(info) => {
            format!(
                "BrokerInfo {}",
                info.broker_name.clone().unwrap_or_default()
            )
        }
        OpenwireCommand::ConsumerControl(control) => {
            let consumer = control.consumer_id.as_ref().expect("always set").value;
            let close = if control.close { " close" } else { "" };
            format!("ConsumerControl {consumer} {}{close}", control.prefetch)
        }
        OpenwireCommand::Response(response) => format!("Response {}", response.correlation_id),
        OpenwireCommand::ExceptionResponse(response) => {
            format!(
                "ExceptionResponse {} {}",
                response.correlation_id,
                thrown(&response.exception)
            )
        }
        OpenwireCommand::ConnectionError(error) => {
            format!("ConnectionError {}", thrown(&error.exception))
        }
        OpenwireCommand::ConnectionControl(control) => {
            let brokers = control.connected_brokers.clone().unwrap_or_default();
            let rebalance = if control.rebalance_connection {
                "rebalance"
            } else {
                ""
            };
            format!("ConnectionControl {brokers} {rebalance}")
                .trim_end()
                .to_owned()
        }
        OpenwireCommand::KeepAliveInfo(_) => "KeepAliveInfo".to_owned(),
        OpenwireCommand::ShutdownInfo(_) => "ShutdownInfo".to_owned(),
        OpenwireCommand::ProducerAck(ack) => format!("ProducerAck {}", ack.size),
        OpenwireCommand::IntegerResponse(vote) => {
            format!("IntegerResponse {} {}", vote.correlation_id, vote.result)
        }
        OpenwireCommand::DataArrayResponse(response) => {
            let data = response.data.as_ref().map_or(-1, |data| data.len() as i64);
            format!("DataArrayResponse {} {data}", response.correlation_id)
        }
        OpenwireCommand::MessageDispatch(dispatch) => {
            let consumer = dispatch.consumer_id.as_ref().map_or(0, |id| id.value);
            let Some(message) = &dispatch.message else {
                return format!("Dispatch {consumer} nothing");
            };
            let destination = dispatch.destination.as_ref().expect("set with a message");
            let about = match message.data_structure.as_deref() {
                Some(AnyStructure::Command(OpenwireCommand::DestinationInfo(info))) => {
                    let named = info.destination.as_ref().expect("set").to_string();
                    format!(
                        "{} {named}",
                        ["add", "remove"][info.operation_type as usize]
                    )
                }
                Some(AnyStructure::Command(OpenwireCommand::ConsumerInfo(_))) => {
                    "consumer".to_owned()
                }
                Some(AnyStructure::Command(OpenwireCommand::ProducerInfo(_))) => {
                    "producer".to_owned()
                }
                Some(AnyStructure::Command(OpenwireCommand::ConnectionInfo(_))) => {
                    "connection".to_owned()
                }
                Some(AnyStructure::Command(OpenwireCommand::RemoveInfo(_))) => "gone".to_owned(),
                Some(AnyStructure::Command(OpenwireCommand::Message(shown))) => {
                    let id = shown.message_id.as_ref().expect("set");
                    let text = shown
                        .content
                        .as_deref()
                        .map(|it| body::decode_text(it).expect("a text"));
                    let text = text.map(|text| format!(" {text}")).unwrap_or_default();
                    format!("message #{}{text}", id.producer_sequence_id)
                }
                Some(other) => format!("{other:?}"),
                None => match (
                    message.kind,
                    message.plain_content(1 << 20).expect("inflates"),
                ) {
                    (MessageKind::Text, Some(content)) => {
                        body::decode_text(&content).expect("a text").to_string()
                    }
                    (MessageKind::Map, Some(content)) => statistics(&content),
                    (kind, content) => format!("{kind:?} {content:?}"),
                },
            };
            let again = match dispatch.redelivery_counter {
                0 => String::new(),
                times => format!(" again={times}"),
            };
            format!("Dispatch {consumer} {destination} {about}{again}")
        }
        other => format!("{other:?}"),
    }
}

pub fn xid(number: u32) -> TransactionId {
    TransactionId::Xa(XaTransactionId {
        format_id: 1,
        global_transaction_id: Some(number.to_be_bytes().into()),
        branch_qualifier: Some([2].into()),
    })
}

pub fn step(id: TransactionId, step: TransactionStep) -> OpenwireCommand<'static> {
    OpenwireCommand::TransactionInfo(TransactionInfo {
        transaction_id: Some(id),
        step: step.to_wire(),
        ..TransactionInfo::default()
    })
}
