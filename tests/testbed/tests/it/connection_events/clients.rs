//! One client for each protocol, with the same few abilities.
//!
//! A client logs in with heartbeats, and consumes from a durable destination that has its user's name. It
//! acknowledges nothing, and does not answer when the server closes the connection.

use amqp10::{Begin, Open, Performative};
use broker::id::SessionId;
use gateway::frontend::{Protocol, StompDialect};
use mqtt::{MqttConnect, MqttPacket};
use openwire::{KeepAliveInfo, OpenwireCommand};
use remoting::{RequestCode, ResponseCode};
use testbed::amqp10_client::{self, Amqp10Peer};
use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::mqtt_client::{self, MqttPeer};
use testbed::openwire_client::{OpenwireTestClient, queue, topic};
use testbed::rocketmq_client::{RocketmqTestClient, send_fields};
use testbed::stream_client::StreamPeer;
use testbed::transcript::TranscriptClient;
use testbed::transcript_amqp::AmqpTranscriptClient;
use testbed::transcript_stomp::StompTranscriptClient;
use testbed::transcript_words::TranscriptLine;

use super::crowds::WIDE;
use super::scene::Wire;

/// A method that returns text returns all that the client has received since the last such call.
pub trait Client {
    fn id(&self) -> SessionId;

    /// Starts to consume.
    fn consume(&mut self, world: &mut GatewayHarness, from: &str) -> String;

    /// Publishes a persistent message, and asks for a confirm.
    fn produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) -> String;

    /// Sends a request that is routed to the queues of [`WIDE`], and awaits no answer.
    fn send_wide(&mut self, world: &mut GatewayHarness);

    /// Publishes, and expects no answer yet.
    fn begin_produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) {
        self.produce(world, to, body);
    }

    fn keep_alive(&mut self, world: &mut GatewayHarness) -> String;

    /// Sends nothing.
    fn listen(&mut self, world: &mut GatewayHarness) -> String;

    /// Asks for new messages, if the server does not push them.
    fn poll(&mut self, world: &mut GatewayHarness) -> String {
        self.listen(world)
    }
}

/// The user's name is also its password.
pub fn log_in(
    world: &mut GatewayHarness,
    wire: Wire,
    user: &'static str,
    vhost: &str,
) -> Box<dyn Client> {
    log_in_as(world, wire, (user, user), vhost)
}

/// Logs in with a client id that may differ from the user's name.
pub fn log_in_as(
    world: &mut GatewayHarness,
    (protocol, dialect): Wire,
    (user, id): (&'static str, &'static str),
    vhost: &str,
) -> Box<dyn Client> {
    match protocol {
        Protocol::Amqp => Box::new(amqp(world, user, vhost)),
        Protocol::Amqp10 => Box::new(amqp10(world, user, vhost)),
        Protocol::Mqtt => Box::new(mqtt(world, user, id, vhost)),
        Protocol::Openwire => Box::new(OpenwireTestClient::open_as(world, id, user)),
        Protocol::Rocketmq => Box::new(Rocketmq {
            client: RocketmqTestClient::new(world).signing(user, SIGNING_SECRET),
            topic: String::new(),
            offset: 0,
        }),
        Protocol::Stomp => Box::new(stomp(world, dialect, user, vhost)),
        Protocol::Stream => {
            let mut peer = StreamPeer::dial(world);
            peer.say(
                world,
                &format!("login {user} {user}; tune 0 60; open {vhost}"),
            );
            Box::new(peer)
        }
    }
}

fn say(client: &mut impl TranscriptClient, world: &mut GatewayHarness, command: &str) -> String {
    client.perform(world, command);
    client.receive(world).join("; ")
}

fn amqp(world: &mut GatewayHarness, user: &str, vhost: &str) -> AmqpTranscriptClient {
    let mut client = AmqpTranscriptClient::connect(world, &mut TranscriptLine::of("raw").words());
    world.send(client.session(), &amqp::ProtocolHeader::AMQP_0_9_1);
    for command in [
        &format!("connection.start-ok PLAIN \0{user}\0{user} capabilities=connection.blocked"),
        &format!("connection.tune-ok 2047 131072 60; connection.open {vhost}"),
        "channel.open; confirm.select",
    ] {
        say(&mut client, world, command);
    }
    client
}

impl Client for AmqpTranscriptClient {
    fn id(&self) -> SessionId {
        self.session()
    }

    fn consume(&mut self, world: &mut GatewayHarness, from: &str) -> String {
        let command = format!("queue.declare {from} durable; basic.consume {from} c");
        say(self, world, &command)
    }

    fn produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) -> String {
        let command = format!("basic.publish \"\" {to} persistent: {body}");
        say(self, world, &command)
    }

    fn send_wide(&mut self, world: &mut GatewayHarness) {
        self.perform(
            world,
            &format!("basic.publish amq.topic {WIDE} persistent: x"),
        );
    }

    fn keep_alive(&mut self, world: &mut GatewayHarness) -> String {
        say(self, world, "heartbeat")
    }

    fn listen(&mut self, world: &mut GatewayHarness) -> String {
        self.receive(world).join("; ")
    }
}

fn amqp10(world: &mut GatewayHarness, user: &str, vhost: &str) -> Amqp10Peer {
    let (mut peer, hostname) = (Amqp10Peer::connect(world), format!("vhost:{vhost}"));
    let open = Open {
        hostname: Some(&hostname),
        ..Open::default()
    };
    peer.log_in(world, user, user, open);
    peer.send(world, Performative::Begin(Begin::default()));
    peer.attach(world, amqp10_client::sender(0, ""));
    peer
}

impl Client for Amqp10Peer {
    fn id(&self) -> SessionId {
        self.session
    }

    fn consume(&mut self, world: &mut GatewayHarness, from: &str) -> String {
        let address = format!("/queue/{from}");
        let mut attach = amqp10_client::receiver(1, &address);
        attach.source.as_mut().unwrap().durable = amqp10::TerminusDurability::UnsettledState;
        self.attach(world, attach);
        self.flow(world, amqp10_client::credit(1, 0, 10))
    }

    fn produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) -> String {
        let (address, transfer) = (format!("/queues/{to}"), self.new_transfer(0));
        let properties = amqp10::Properties {
            to: Some(&address),
            ..Default::default()
        };
        let message = amqp10_client::message_with(&properties, body);
        self.transfer(world, transfer, &message)
    }

    fn send_wide(&mut self, world: &mut GatewayHarness) {
        let (address, transfer) = (format!("/exchanges/amq.topic/{WIDE}"), self.new_transfer(0));
        let properties = amqp10::Properties {
            to: Some(&address),
            ..Default::default()
        };
        self.transfer(
            world,
            transfer,
            &amqp10_client::message_with(&properties, "x"),
        );
    }

    fn keep_alive(&mut self, world: &mut GatewayHarness) -> String {
        const EMPTY_FRAME: [u8; 8] = [0, 0, 0, 8, 2, 0, 0, 0];
        self.send_bytes(world, &EMPTY_FRAME)
    }

    fn listen(&mut self, world: &mut GatewayHarness) -> String {
        self.read(world)
    }
}

fn mqtt(world: &mut GatewayHarness, user: &str, id: &str, vhost: &str) -> MqttPeer {
    let name = format!("{vhost}:{user}");
    let connect = MqttConnect {
        user: Some(&name),
        password: Some(user.as_bytes()),
        keep_alive_s: 60,
        ..mqtt_client::lasting(id)
    };
    // The answer stays unread, because a resumed session delivers at once.
    let (peer, mut bytes) = (MqttPeer::dial(world, connect.version), Vec::new());
    MqttPacket::Connect(connect).encode(peer.version, &mut bytes);
    world.send(peer.session, &bytes);
    peer
}

impl Client for MqttPeer {
    fn id(&self) -> SessionId {
        self.session
    }

    fn consume(&mut self, world: &mut GatewayHarness, from: &str) -> String {
        self.subscribe(world, from, 1)
    }

    fn produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) -> String {
        self.publish(world, to, body, 1)
    }

    fn send_wide(&mut self, world: &mut GatewayHarness) {
        self.publish(world, WIDE, "x", 1);
    }

    fn keep_alive(&mut self, world: &mut GatewayHarness) -> String {
        self.send(world, MqttPacket::PingReq)
    }

    fn listen(&mut self, world: &mut GatewayHarness) -> String {
        self.read(world)
    }
}

impl Client for OpenwireTestClient {
    fn id(&self) -> SessionId {
        self.session
    }

    fn consume(&mut self, world: &mut GatewayHarness, from: &str) -> String {
        OpenwireTestClient::consume(self, world, 1, queue(from), 10).join("; ")
    }

    fn produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) -> String {
        self.send(world, queue(to), body).join("; ")
    }

    fn send_wide(&mut self, world: &mut GatewayHarness) {
        let message = self.text(topic(WIDE), "x");
        self.send_frame(world, &OpenwireCommand::Message(message));
    }

    fn keep_alive(&mut self, world: &mut GatewayHarness) -> String {
        let command = OpenwireCommand::KeepAliveInfo(KeepAliveInfo::default());
        self.send_frame(world, &command);
        self.listen(world)
    }

    fn listen(&mut self, world: &mut GatewayHarness) -> String {
        self.receive(world).join("; ")
    }
}

struct Rocketmq {
    client: RocketmqTestClient,
    topic: String,
    /// Of the next pull. It is never committed.
    offset: u64,
}

impl Client for Rocketmq {
    fn id(&self) -> SessionId {
        self.client.session
    }

    fn consume(&mut self, world: &mut GatewayHarness, from: &str) -> String {
        from.clone_into(&mut self.topic);
        self.keep_alive(world);
        self.poll(world)
    }

    fn produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) -> String {
        self.client.send(world, to, 0, "", body).line()
    }

    fn begin_produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) {
        let fields = send_fields(to, "0", "");
        self.client
            .send_request(world, RequestCode::SendMessageV2, &fields, body.as_bytes());
    }

    fn send_wide(&mut self, world: &mut GatewayHarness) {
        let fields = send_fields(&self.topic, "0", "");
        self.client
            .send_request(world, RequestCode::SendMessageV2, &fields, b"x");
    }

    fn keep_alive(&mut self, world: &mut GatewayHarness) -> String {
        let name = &self.topic;
        self.client.heartbeat(world, name, name, &[name]).remark
    }

    fn listen(&mut self, world: &mut GatewayHarness) -> String {
        Vec::from_iter(self.client.take(world).iter().map(|it| it.line())).join("; ")
    }

    fn poll(&mut self, world: &mut GatewayHarness) -> String {
        let answer = self.client.pull(world, &self.topic, self.offset, "*");
        self.offset += answer.bodies().len() as u64;
        if ResponseCode::from_wire(answer.code) == Some(ResponseCode::NoPermission) {
            return "NoPermission".to_owned();
        }
        answer.bodies().join("; ")
    }
}

fn stomp(
    world: &mut GatewayHarness,
    dialect: StompDialect,
    user: &str,
    vhost: &str,
) -> StompTranscriptClient {
    let line = TranscriptLine::of(match dialect {
        StompDialect::Activemq => "raw",
        StompDialect::Rabbitmq => "raw rabbitmq",
    });
    let mut client = StompTranscriptClient::connect(world, &mut line.words());
    let login = format!("login={user} passcode={user} host={vhost}");
    let connect = format!("CONNECT accept-version=1.2 heart-beat=60000,0 {login}");
    say(&mut client, world, &connect);
    client
}

impl Client for StompTranscriptClient {
    fn id(&self) -> SessionId {
        self.session()
    }

    fn consume(&mut self, world: &mut GatewayHarness, from: &str) -> String {
        let frame = format!("SUBSCRIBE id=1 destination=/queue/{from} ack=client");
        say(self, world, &frame)
    }

    fn produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) -> String {
        let frame = format!("SEND destination=/queue/{to} persistent=true receipt=1: {body}");
        say(self, world, &frame)
    }

    fn send_wide(&mut self, world: &mut GatewayHarness) {
        self.perform(
            world,
            &format!("SEND destination=/topic/{WIDE} persistent=true: x"),
        );
    }

    fn keep_alive(&mut self, world: &mut GatewayHarness) -> String {
        world.send(self.session(), stomp::HEART_BEAT);
        self.listen(world)
    }

    fn listen(&mut self, world: &mut GatewayHarness) -> String {
        self.receive(world).join("; ")
    }
}

impl Client for StreamPeer {
    fn id(&self) -> SessionId {
        self.session
    }

    fn consume(&mut self, world: &mut GatewayHarness, from: &str) -> String {
        self.say(
            world,
            &format!("create {from}; subscribe 0 {from} first 10"),
        )
    }

    fn produce(&mut self, world: &mut GatewayHarness, to: &str, body: &str) -> String {
        self.say(world, &format!("delete-publisher 0; publisher 0 {to}"));
        self.say(world, &format!("publish 0 1={body}"))
    }

    fn send_wide(&mut self, world: &mut GatewayHarness) {
        // A message of this protocol has one destination.
        self.say(world, &format!("route amq.topic {WIDE}"));
    }

    fn keep_alive(&mut self, world: &mut GatewayHarness) -> String {
        self.say(world, "heartbeat")
    }

    fn listen(&mut self, world: &mut GatewayHarness) -> String {
        self.read(world)
    }
}
