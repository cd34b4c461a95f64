//! Several harnesses whose OpenWire front ends dial each other. The host of an endpoint is a broker's name.

use std::sync::Arc;

use broker::id::SessionId;
use front_amqp::{AmqpFrontend, AmqpSettings};
use front_openwire::{
    BridgeOptions, ConnectorPeers, NetworkConnector, OpenwireFrontend, OpenwireSettings,
};
use gateway::bridges::LinkStatus;
use gateway::dial::Endpoint;
use gateway::frontend::{Frontend, Protocol};
use jms::SharedJms;
use openwire::{AckType, Destination, OpenwireCommand, body};

use crate::harness::GatewayHarness;
use crate::network_tap::NetworkTap;
use crate::openwire_client::{self, OpenwireTestClient};

pub struct BrokerNetwork {
    pub brokers: Vec<GatewayHarness>,
    settings: Vec<OpenwireSettings>,
    /// The two ends of each connection, as broker and session. The first one has dialled.
    pub wires: Vec<[(usize, SessionId); 2]>,
    /// The output of this broker to its peers stays unsent.
    pub muted: Option<usize>,
    pub tap: NetworkTap,
    clients: usize,
}

/// A JMS client of one broker.
pub struct NetworkClient {
    pub at: usize,
    pub jms: OpenwireTestClient,
    taken: usize,
}

impl NetworkClient {
    pub fn new(at: usize, jms: OpenwireTestClient) -> NetworkClient {
        NetworkClient { at, jms, taken: 0 }
    }
}

const NAMES: [&str; 3] = ["a", "b", "c"];

/// `peers` has the names of one bridge's alternatives.
pub fn connector(peers: &str, options: BridgeOptions) -> NetworkConnector {
    let endpoints = peers
        .split(' ')
        .map(|host| Endpoint::new(Protocol::Openwire, host, 61616));
    NetworkConnector {
        peers: ConnectorPeers::Listed(vec![endpoints.collect()]),
        first_delay_ms: 100,
        delay_ms_max: 100,
        options: Arc::new(options),
    }
}

pub fn duplex() -> BridgeOptions {
    BridgeOptions {
        duplex: true,
        ..BridgeOptions::default()
    }
}

fn frontends(settings: &OpenwireSettings) -> Vec<(Protocol, Box<dyn Frontend>)> {
    let jms = SharedJms::default();
    let amqp = AmqpFrontend::new(AmqpSettings::default());
    let amqp = amqp.with_stomp(Default::default(), jms.clone());
    let openwire = OpenwireFrontend::new(settings.clone(), jms);
    vec![
        (Protocol::Amqp, Box::new(amqp)),
        (Protocol::Openwire, Box::new(openwire)),
    ]
}

impl BrokerNetwork {
    /// The brokers `a`, `b` and `c`, each with the connectors that have its number.
    pub fn new(connectors: &[(usize, NetworkConnector)]) -> BrokerNetwork {
        BrokerNetwork::with_settings(connectors, &openwire_client::settings())
    }

    /// The same, with these settings for each. If they advertise an address, the brokers have 10.0.0.1 and so on.
    pub fn with_settings(
        connectors: &[(usize, NetworkConnector)],
        common: &OpenwireSettings,
    ) -> BrokerNetwork {
        let of_broker = |(number, name): (usize, &str)| {
            let mut settings = common.clone();
            settings.advertised_ip = common
                .advertised_ip
                .map(|_| [10, 0, 0, number as u8 + 1].into());
            (settings.broker_name, settings.broker_id) = (name.into(), format!("ID:troika-{name}"));
            let own = connectors.iter().filter(|(at, _)| *at == number);
            settings.networks.connectors = own.map(|(_, it)| it.clone()).collect();
            settings
        };
        let settings = Vec::from_iter(NAMES.into_iter().enumerate().map(of_broker));
        let brokers = settings
            .iter()
            .map(|it| GatewayHarness::new(frontends(it)))
            .collect();
        let mut network = BrokerNetwork {
            brokers,
            settings,
            wires: Vec::new(),
            muted: None,
            tap: NetworkTap::default(),
            clients: 0,
        };
        network.advance_time(1);
        network
    }

    /// Makes and closes connections, and passes bytes once. Returns whether anything has happened.
    pub fn step(&mut self) -> bool {
        let mut has_worked = false;
        for from in 0..self.brokers.len() {
            for (session, endpoint) in self.brokers[from].take_dials() {
                let to = NAMES.iter().position(|name| **name == *endpoint.host);
                self.brokers[from].end_dial(session, &endpoint, to.is_some());
                if let Some(to) = to {
                    let accepted = self.brokers[to].connect(Protocol::Openwire);
                    let wire = [(from, session), (to, accepted)];
                    wire.into_iter().for_each(|end| self.tap.watch(end));
                    self.wires.push(wire);
                }
                has_worked = true;
            }
        }
        for wire @ [one, other] in self.wires.clone() {
            for ((from, source), (to, target)) in [(one, other), (other, one)] {
                if self.muted != Some(from) {
                    let bytes = self.brokers[from].take(source);
                    has_worked |= !bytes.is_empty();
                    let bytes = self.tap.pass((from, source), bytes);
                    self.brokers[to].send(target, &bytes);
                }
            }
            if wire
                .iter()
                .any(|(at, session)| self.brokers[*at].closing(*session).is_some())
            {
                self.cut(|it| *it == wire);
                has_worked = true;
            }
        }
        has_worked
    }

    pub fn settle(&mut self) {
        assert!(
            (0..1_000).any(|_| !self.step()),
            "the network never becomes idle"
        );
    }

    pub fn advance_time(&mut self, ms: u64) {
        self.settle();
        for _ in 0..ms.div_ceil(50) {
            self.brokers
                .iter_mut()
                .for_each(|it| it.advance_time(ms.min(50)));
            self.settle();
        }
    }

    /// Closes connections. What they have not passed is lost.
    pub fn cut(&mut self, is_cut: impl Fn(&[(usize, SessionId); 2]) -> bool) {
        for (at, session) in self.wires.extract_if(.., |it| is_cut(it)).flatten() {
            self.brokers[at].disconnect(session);
        }
    }

    /// Restarts a broker, whose clients are lost.
    pub fn crash(&mut self, crashed: usize) {
        let ends = self
            .wires
            .extract_if(.., |wire| wire.iter().any(|(at, _)| *at == crashed));
        for (at, session) in ends.flatten().filter(|(at, _)| *at != crashed) {
            self.brokers[at].disconnect(session);
        }
        self.brokers[crashed].crash(frontends(&self.settings[crashed]));
    }

    pub fn link(&mut self, at: usize) -> LinkStatus {
        self.brokers[at].link_reports().remove(0)
    }

    pub fn client(&mut self, at: usize) -> NetworkClient {
        self.clients += 1;
        let jms = OpenwireTestClient::open(&mut self.brokers[at], &format!("ID:{}", self.clients));
        NetworkClient::new(at, jms)
    }

    /// A new client with one consumer, of which the network knows.
    pub fn consumer(&mut self, at: usize, destination: Destination) -> NetworkClient {
        let mut client = self.client(at);
        client
            .jms
            .consume(&mut self.brokers[at], 1, destination, 10_000);
        self.advance_time(1);
        client
    }

    /// Sends texts, which are separated by blanks, to one broker. It passes nothing on yet.
    pub fn send(&mut self, at: usize, destination: &Destination, texts: &str) {
        let mut client = self.client(at);
        for text in texts.split(' ') {
            let mut message = client.jms.text(destination.clone(), text);
            message.timestamp = self.brokers[at].now().0.cast_signed();
            let answers = client
                .jms
                .request(&mut self.brokers[at], OpenwireCommand::Message(message));
            assert!(answers[0].starts_with("Response"), "{answers:?}");
        }
        self.close(client);
    }

    /// The new texts of a consumer, separated by blanks. They are not acknowledged.
    pub fn received(&mut self, client: &mut NetworkClient) -> String {
        self.settle();
        self.arrived(client)
    }

    fn arrived(&mut self, client: &mut NetworkClient) -> String {
        client.jms.receive(&mut self.brokers[client.at]);
        let new = &client.jms.dispatched
            [std::mem::replace(&mut client.taken, client.jms.dispatched.len())..];
        let text = |content| body::decode_text(content).unwrap().to_string();
        let texts = new
            .iter()
            .map(|it| text(it.message.content.as_deref().unwrap()));
        Vec::from_iter(texts).join(" ")
    }

    /// The same, and acknowledges them.
    pub fn take(&mut self, client: &mut NetworkClient) -> String {
        self.settle();
        self.take_arrived(client)
    }

    /// The same, but passes nothing between the brokers.
    pub fn take_arrived(&mut self, client: &mut NetworkClient) -> String {
        let (first, texts) = (client.taken, self.arrived(client));
        if client.taken > first {
            let ack = client.jms.ack(AckType::Standard, first, client.taken - 1);
            client.jms.request(
                &mut self.brokers[client.at],
                OpenwireCommand::MessageAck(ack),
            );
        }
        texts
    }

    pub fn close(&mut self, client: NetworkClient) {
        self.brokers[client.at].disconnect(client.jms.session);
    }

    /// The ready and the unsettled messages of a queue; `None` if it does not exist.
    pub fn stored(&self, at: usize, queue: &str) -> Option<u64> {
        let status = self.brokers[at].queue_status(queue)?;
        Some(status.ready + status.unsettled)
    }
}
