//! A client for each interface. Each can make a random request, and say what it has asked for.

pub mod activemq_api;
pub mod amqp;
pub mod amqp10;
pub mod grpc;
mod http;
pub mod management;
pub mod mqtt;
pub mod openwire;
pub mod remoting;
pub mod stomp;
pub mod stream;
mod wire;

use crate::attempt::{Attempt, Nature};
use crate::chance::{CLIENT_IDS, Chance};
use crate::interface::Interface;
use crate::tested_server::TestedServer;
pub use wire::RecordedWire;

pub const CONNECT_BRIDGE: &str = "connect as a bridge";

pub trait RandomClient {
    fn wire(&mut self) -> &mut RecordedWire;

    /// Makes a random request, and waits for its answer.
    fn act(&mut self, chance: &mut Chance) -> Attempt;

    /// Handles bytes of the server.
    fn digest(&mut self, bytes: &[u8]);

    /// Handles what has arrived unasked. `false`: nothing.
    fn poll(&mut self) -> bool {
        let bytes = self.wire().read_arrived();
        if !bytes.is_empty() {
            self.digest(&bytes);
        }
        !bytes.is_empty()
    }

    /// Reads until the condition holds. `false`: the connection has ended before.
    fn wait(&mut self, is_done: impl Fn(&Self) -> bool) -> bool
    where
        Self: Sized,
    {
        while !is_done(self) && !self.wire().is_closed {
            let bytes = self.wire().read_next();
            self.digest(&bytes);
        }
        is_done(self)
    }
}

/// Logs in with random options. The connection is closed if that is refused.
pub fn connect(
    server: &TestedServer,
    interface: Interface,
    user: &str,
    chance: &mut Chance,
) -> (Box<dyn RandomClient>, Attempt) {
    let own = chance.client_id();
    let shared = chance.pick(&CLIENT_IDS);
    let id = chance.pick(&[&own, shared, shared]).to_owned();
    let (mut vhost, mut kind) = (chance.home, "connect");
    let mut claims_id = matches!(interface, Interface::Amqp10 | Interface::Stomp);
    let mut client: Box<dyn RandomClient> = match interface {
        Interface::Amqp => {
            vhost = chance.vhost();
            Box::new(amqp::AmqpActor::open(server, user, vhost))
        }
        Interface::Amqp10 => {
            vhost = chance.vhost();
            let named = chance.naming(vhost);
            Box::new(amqp10::Amqp10Actor::open_naming(
                server,
                user,
                (vhost, named),
                &id,
                &[],
            ))
        }
        Interface::Openwire if chance.one_in(6) && chance.has_bridges => {
            kind = CONNECT_BRIDGE;
            Box::new(openwire::OpenwireActor::open_bridge(server, user, &own))
        }
        Interface::Openwire => {
            let foreign = chance.recent(|ids| &ids.connections);
            let connection = foreign.filter(|_| chance.one_in(6));
            claims_id = connection.is_none();
            let connection = connection.unwrap_or(format!("ID:{own}"));
            chance.ids.connections.push(connection.clone());
            Box::new(openwire::OpenwireActor::open(
                server,
                user,
                &connection,
                &id,
            ))
        }
        Interface::Stomp | Interface::WebStomp => {
            Box::new(stomp::StompActor::open(server, interface, user, &id))
        }
        Interface::Mqtt => {
            let (client, attempt) = mqtt::MqttActor::open_randomly(server, user, &id, chance);
            return (Box::new(client), attempt);
        }
        Interface::Stream => {
            vhost = chance.vhost();
            Box::new(stream::StreamActor::open(server, user, vhost))
        }
        Interface::Remoting => Box::new(remoting::RemotingActor::open(server, user, &id)),
        Interface::Grpc => Box::new(grpc::GrpcActor::open(server, user, &id)),
        Interface::Management => Box::new(management::ManagementActor::open(server, user)),
        Interface::ActivemqApi => Box::new(activemq_api::ActivemqApiActor::open(server, user)),
    };
    let attempt = Attempt::new(kind, (vhost, &id), !client.wire().is_closed);
    let surveys = (kind != "connect").then_some(Nature::Surveys);
    let claim = claims_id.then_some(Nature::ClaimsId(id));
    (client, attempt.within(vhost).with(surveys).with(claim))
}
