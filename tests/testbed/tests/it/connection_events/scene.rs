//! A node with two clients of one protocol: the subject of an event, and a bystander with another user.

use broker::id::{NamespaceId, SessionId};
use broker::topology::{PermissionSpec, TopologyChange, UserSpec};
use front_amqp::AmqpFrontend;
use front_amqp10::Amqp10Frontend;
use front_mqtt::MqttFrontend;
use front_openwire::OpenwireFrontend;
use gateway::frontend::{CloseMode, Frontend, Protocol, StompDialect};
use jms::SharedJms;
use testbed::harness::GatewayHarness;
use testbed::{openwire_client, rocketmq_client, stream_client};

use super::clients::{Client, log_in};

pub const SUBJECT: &str = "account";
pub const BYSTANDER: &str = "admin";
/// The body of the message that each client holds without acknowledging it.
const HELD: &str = "held";
/// Longer than every time-out.
const WAIT_S_MAX: u64 = 300;
/// How the test clients show heartbeats and the end of the socket.
const NOISE: [&str; 5] = ["", "heartbeat", "KeepAliveInfo", "pingresp", "closed"];

/// The dialect matters only for STOMP.
pub type Wire = (Protocol, StompDialect);

pub struct Scene {
    pub world: GatewayHarness,
    pub subject: Box<dyn Client>,
    pub bystander: Box<dyn Client>,
    wire: Wire,
    /// The [`load`] before the subject has connected.
    bystander_load: (u32, u64),
}

impl Scene {
    /// The subject is a stored user with all permissions.
    pub fn new(wire: Wire) -> Scene {
        Scene::prepared(wire, "/", admit_subject)
    }

    /// `prepare` runs between the logins of the bystander and of the subject, which enters `vhost`.
    pub fn prepared(wire: Wire, vhost: &str, prepare: impl FnOnce(&mut GatewayHarness)) -> Scene {
        let mut world = GatewayHarness::new(frontends());
        world.enable_signing();
        world.advance_time(1_000);
        let bystander = holder(&mut world, wire, BYSTANDER, "/");
        let bystander_load = load(&world);
        prepare(&mut world);
        let subject = holder(&mut world, wire, SUBJECT, vhost);
        Scene {
            world,
            subject,
            bystander,
            wire,
            bystander_load,
        }
    }

    /// A connection that sends nothing.
    pub fn dial(&mut self) -> SessionId {
        match self.wire {
            (Protocol::Stomp, dialect) => self.world.connect_stomp(dialect),
            (protocol, _) => self.world.connect(protocol),
        }
    }

    /// The seconds until the server closes a socket. Meanwhile, only the bystander sends heartbeats.
    pub fn seconds_until_closed(&mut self, session: SessionId) -> u64 {
        for seconds in 0..WAIT_S_MAX {
            if self.world.closing(session).is_some() {
                return seconds;
            }
            assert_eq!(
                without_noise(&self.bystander.keep_alive(&mut self.world)),
                ""
            );
            self.world.advance_time(1_000);
        }
        panic!("the connection stays open");
    }

    /// What the subject has received, apart from heartbeats.
    pub fn seen(&mut self) -> String {
        without_noise(&self.subject.listen(&mut self.world))
    }

    /// Ends a socket. The front end must forget its connection.
    pub fn hang_up(&mut self, session: SessionId) {
        assert!(self.world.connection_report(session).is_some());
        self.world.disconnect(session);
        assert!(self.world.connection_report(session).is_none());
    }

    /// Asserts that the subject has got `notice` and is being closed, and that only the bystander remains.
    #[track_caller]
    pub fn assert_closed(&mut self, notice: &str, mode: CloseMode) {
        let closing = self.world.closing(self.subject.id());
        assert_eq!((self.seen().as_str(), closing), (notice, Some(mode)));
        // The manual promises it for a client that never answers.
        let ends_in_time = matches!(
            mode,
            CloseMode::Now | CloseMode::AfterFlush | CloseMode::Grace { limit_ms: ..=3_000 }
        );
        assert!(ends_in_time, "{mode:?}");
        self.assert_leaves_nothing();
    }

    /// Asserts that the silent subject is closed with `notice` after `seconds`, and that only the bystander remains.
    #[track_caller]
    pub fn assert_times_out(&mut self, notice: &str, seconds: u64) {
        let waited = self.seconds_until_closed(self.subject.id());
        assert_eq!((self.seen().as_str(), waited), (notice, seconds));
        self.assert_leaves_nothing();
    }

    /// Ends the subject's socket, and asserts that its consumer and its deliveries end with it.
    pub fn assert_leaves_nothing(&mut self) {
        self.hang_up(self.subject.id());
        assert_eq!(load(&self.world), self.bystander_load);
        self.assert_bystander_untouched();
    }

    pub fn assert_bystander_untouched(&mut self) {
        assert_eq!(without_noise(&self.bystander.listen(&mut self.world)), "");
        round_trip(
            &mut self.world,
            &mut *self.bystander,
            BYSTANDER,
            "untouched",
        );
    }

    /// Asserts that the subject can connect again with the same client id, and gets the message that it held.
    pub fn assert_message_returns(&mut self) {
        self.world.set_backend(None);
        admit_subject(&mut self.world);
        self.subject = log_in(&mut self.world, self.wire, SUBJECT, "/");
        let seen = self.subject.consume(&mut self.world, SUBJECT);
        assert_eq!(seen.matches(HELD).count(), 1, "{seen}");
    }
}

pub fn frontends() -> Vec<(Protocol, Box<dyn Frontend>)> {
    let jms = SharedJms::default();
    let amqp = AmqpFrontend::new(Default::default()).with_stomp(Default::default(), jms.clone());
    let amqp10 = Amqp10Frontend::new(Default::default(), jms.clone());
    let mqtt = MqttFrontend::new(Default::default(), jms.clone());
    let openwire = OpenwireFrontend::new(openwire_client::settings(), jms);
    let mut all = rocketmq_client::frontends();
    all.push((Protocol::Amqp, Box::new(amqp)));
    all.push((Protocol::Amqp10, Box::new(amqp10)));
    all.push((Protocol::Mqtt, Box::new(mqtt)));
    all.push((Protocol::Openwire, Box::new(openwire)));
    all.push(stream_client::frontend(Default::default()));
    all
}

/// Lets the subject configure and write everything, and read what matches the pattern.
pub fn permit_reading(world: &mut GatewayHarness, pattern: &str) {
    world.change(TopologyChange::SetPermission(PermissionSpec {
        configure: ".*".into(),
        write: ".*".into(),
        read: pattern.into(),
        ..PermissionSpec::new(SUBJECT)
    }));
    world.run_due();
}

fn admit_subject(world: &mut GatewayHarness) {
    world.change(TopologyChange::SetUser(UserSpec::created(SUBJECT)));
    permit_reading(world, ".*");
}

/// A consumer that holds one message.
fn holder(
    world: &mut GatewayHarness,
    wire: Wire,
    user: &'static str,
    vhost: &str,
) -> Box<dyn Client> {
    let mut client = log_in(world, wire, user, vhost);
    client.consume(world, user);
    round_trip(world, &mut *client, user, HELD);
    client
}

/// Asserts that a client is open, and receives a message that it sends to itself.
#[track_caller]
pub fn round_trip(world: &mut GatewayHarness, client: &mut dyn Client, user: &str, body: &str) {
    let seen = client.produce(world, user, body) + &client.poll(world);
    assert!(seen.contains(body), "{user} sees {seen:?}");
    assert_eq!(world.closing(client.id()), None);
}

/// The consumers and the unsettled messages of all queues in the default virtual host.
pub fn load(world: &GatewayHarness) -> (u32, u64) {
    let queues = world.topology().scope(NamespaceId::DEFAULT).queues();
    let statuses = queues.filter_map(|queue| world.queue_status(&queue.spec.name));
    statuses.fold((0, 0), |sum, it| {
        (sum.0 + it.consumers, sum.1 + it.unsettled)
    })
}

pub fn without_noise(seen: &str) -> String {
    Vec::from_iter(seen.split("; ").filter(|line| !NOISE.contains(line))).join("; ")
}
