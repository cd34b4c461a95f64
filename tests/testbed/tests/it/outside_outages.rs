//! An outside backend that fails or hangs under clients that have logged in. No answer is not a refusal.

use amqp::Method;
use broker::id::SessionId;
use gateway::access::{AskedRight, BACKEND_SILENT, Grants, RightsDecision};
use gateway::guard::{LAPSED, UNDECIDED};
use mqtt::{MqttConnect, MqttNotice, MqttPacket, MqttReason, MqttWill, Qos};
use openwire::{ConnectionInfo, OpenwireCommand};

use testbed::amqp_client::{AmqpTestClient, PLAIN, bind, declare};
use testbed::harness::GatewayHarness;
use testbed::harness_backend::{BackendPace, HarnessBackend, TTL_MS};
use testbed::mqtt_client::{self, MqttPeer, clean, message, properties};
use testbed::openwire_client::{OpenwireTestClient, queue, topic};
use testbed::stream_client::{self, StreamPeer};
use testbed::transcript::harness;

const GRACE_S: u64 = 300;
const TTL_S: u64 = TTL_MS / 1000;

/// Sends a message with a key, or nothing. Returns what the client has received meanwhile.
type Publisher = Box<dyn FnMut(&mut GatewayHarness, Option<&str>) -> String>;
type Decide = fn(&AskedRight) -> RightsDecision;

const ALLOWS: Decide = |_| RightsDecision::allow(TTL_MS).with_grace(GRACE_S * 1000);
const FAILS: Decide = |_| RightsDecision::FAILED;

/// A node, and a publisher whose messages reach the queue `q`.
struct Outage {
    world: GatewayHarness,
    session: SessionId,
    publisher: Publisher,
    received: String,
    /// Its protocol sets an undecided message aside, so no wait closes the connection.
    defers: bool,
}

impl Outage {
    /// One for each protocol and way in which a backend answers. The first message has been sent.
    fn all() -> impl Iterator<Item = Outage> {
        let paces = [BackendPace::Late, BackendPace::AtOnce];
        let protocols = ["amqp", "mqtt", "openwire"].into_iter();
        protocols.flat_map(move |protocol| paces.map(|pace| Outage::new(protocol, pace)))
    }

    fn new(protocol: &str, pace: BackendPace) -> Outage {
        let mut world = match protocol {
            "mqtt" => mqtt_client::harness(),
            _ => harness(),
        };
        let mut owner = AmqpTestClient::open(&mut world);
        owner.call(&mut world, 1, &[declare("q"), bind("q", "amq.topic", "#")]);
        world.set_backend(Some(HarnessBackend::asked(pace)));
        world.backend().decide = ALLOWS;
        let (session, publisher) = publisher(protocol, &mut world);
        let mut outage = Outage {
            world,
            session,
            publisher,
            received: String::new(),
            defers: protocol == "mqtt",
        };
        outage.publish("known");
        assert_eq!(outage.stored(), 1, "{protocol}");
        outage.world.backend().asked.take();
        outage
    }

    fn publish(&mut self, key: &str) {
        self.received += &(self.publisher)(&mut self.world, Some(key));
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.world.advance_time(1000);
            self.received += &(self.publisher)(&mut self.world, None);
        }
    }

    fn publish_for(&mut self, seconds: u64) {
        for _ in 0..seconds / 5 {
            self.wait(5);
            self.publish("known");
        }
    }

    fn stored(&self) -> u64 {
        self.world.queue_status("q").unwrap().ready
    }

    fn is_refused(&self) -> bool {
        let received = self.received.to_lowercase();
        ["403", "not authorized", "0x87"]
            .iter()
            .any(|it| received.contains(it))
    }

    fn is_closed(&self) -> bool {
        self.received.contains(UNDECIDED) || self.world.closing(self.session).is_some()
    }
}

/// It may be silent for any time.
fn patient(world: &mut GatewayHarness, id: &str) -> OpenwireTestClient {
    let mut options = OpenwireTestClient::plain();
    options.max_inactivity_duration = 0;
    let mut client = OpenwireTestClient::negotiate(world, id, &options);
    let info = ConnectionInfo {
        user_name: Some("guest".into()),
        password: Some("guest".into()),
        ..client.connection_info()
    };
    assert_eq!(
        client.request(world, OpenwireCommand::ConnectionInfo(info)),
        ["Response 1"]
    );
    client.send_commands(world, [client.session_info(1)]);
    client
}

fn publisher(protocol: &str, world: &mut GatewayHarness) -> (SessionId, Publisher) {
    match protocol {
        "amqp" => {
            let mut client = AmqpTestClient::open(world);
            let session = client.session;
            let send = move |world: &mut GatewayHarness, key: Option<&str>| match key {
                Some(key) => client
                    .publish(world, "amq.topic", key, &PLAIN, b"")
                    .concat(),
                None => client.receive(world).concat(),
            };
            (session, Box::new(send))
        }
        "mqtt" => {
            let connect = MqttConnect {
                user: Some("guest"),
                password: Some(b"guest"),
                ..clean("c")
            };
            let mut client = MqttPeer::open(world, connect);
            let session = client.session;
            let send = move |world: &mut GatewayHarness, key: Option<&str>| match key {
                Some(key) => client.publish(world, key, "", 0),
                None => client.read(world),
            };
            (session, Box::new(send))
        }
        _ => {
            let mut client = patient(world, "a");
            let session = client.session;
            let send = move |world: &mut GatewayHarness, key: Option<&str>| match key {
                Some(key) => client.send(world, topic(key), "").concat(),
                None => client.receive(world).concat(),
            };
            (session, Box::new(send))
        }
    }
}

#[test]
fn a_publisher_keeps_its_permissions_for_their_grace_and_few_questions_are_repeated() {
    for mut outage in Outage::all() {
        outage.world.backend().decide = FAILS;
        let seconds = TTL_S + GRACE_S - 10;
        outage.publish_for(seconds);
        assert_eq!(outage.stored(), 1 + seconds / 5, "{}", outage.received);
        let asked = outage.world.backend().asked.take();
        let repeats = asked.iter().filter(|it| **it == asked[0]).count();
        assert!((2..25).contains(&repeats), "{repeats}");

        outage.wait(10);
        outage.publish("known");
        outage.wait(GRACE_S + 1);
        assert_eq!(outage.stored(), 1 + seconds / 5);
        assert!(
            outage.is_closed() != outage.defers && !outage.is_refused(),
            "{}",
            outage.received
        );
    }
}

#[test]
fn a_refusal_after_an_outage_ends_a_kept_permission() {
    for mut outage in Outage::all() {
        outage.world.backend().decide = FAILS;
        outage.publish_for(2 * TTL_S);
        outage.world.backend().decide = |_| RightsDecision::deny(TTL_MS);
        outage.wait(30);
        outage.publish("known");
        let stored = outage.stored();
        outage.publish("known");
        assert_eq!(outage.stored(), stored, "{}", outage.received);
    }
}

#[test]
fn a_backend_that_hangs_delays_a_kept_permission_once() {
    for mut outage in Outage::all() {
        outage.world.backend().pace = BackendPace::Never;
        outage.wait(TTL_S);
        outage.publish("known");
        assert_eq!(outage.stored(), 1);
        outage.wait(5);
        assert_eq!(outage.stored(), 2, "{}", outage.received);
        outage.publish_for(2 * TTL_S);
        assert_eq!(outage.stored(), 2 + 2 * TTL_S / 5, "{}", outage.received);
    }
}

#[test]
fn a_new_right_waits_for_the_end_of_a_short_outage() {
    for mut outage in Outage::all() {
        outage.world.backend().decide = FAILS;
        outage.publish("new");
        outage.wait(24);
        assert_eq!(outage.stored(), 1);
        let asked = outage.world.backend().asked.take();
        assert_eq!(asked.iter().filter(|it| **it == asked[0]).count(), 8);
        outage.world.backend().decide = ALLOWS;
        outage.wait(4);
        assert_eq!(outage.stored(), 2, "{}", outage.received);
        assert!(
            !outage.is_closed() && !outage.is_refused(),
            "{}",
            outage.received
        );
    }
}

#[test]
fn a_new_right_without_an_answer_closes_the_connection_and_is_no_refusal() {
    let lapses: Decide = |_| RightsDecision::LAPSED;
    for (decide, hangs, seconds, reason) in [
        (FAILS, false, GRACE_S + 1, UNDECIDED),
        (ALLOWS, true, GRACE_S + 1, UNDECIDED),
        (lapses, false, 1, LAPSED),
    ] {
        for mut outage in Outage::all() {
            outage.world.backend().decide = decide;
            if hangs {
                outage.world.backend().pace = BackendPace::Never;
            }
            outage.publish("new");
            outage.wait(seconds);
            assert_eq!(outage.stored(), 1);
            let received = &outage.received;
            assert!(!outage.is_refused(), "{received}");
            if outage.defers {
                assert_eq!(outage.is_closed(), reason == LAPSED, "{received}");
            } else {
                assert!(received.contains(reason), "{received}");
            }
        }
    }
}

#[test]
fn a_new_right_and_the_messages_behind_it_outlast_a_long_outage() {
    for mut outage in Outage::all() {
        outage.world.backend().decide = FAILS;
        outage.publish("new");
        outage.publish_for(GRACE_S - 40);
        let (asked, known) = (outage.world.backend().asked.take(), (GRACE_S - 40) / 5);
        assert!(asked.iter().filter(|it| **it == asked[0]).count() < 25);
        assert_eq!(outage.stored(), 1 + known * u64::from(outage.defers));
        outage.world.backend().decide = ALLOWS;
        outage.wait(31);
        assert_eq!(outage.stored(), 2 + known, "{}", outage.received);
        assert!(!outage.is_closed(), "{}", outage.received);
    }
}

/// A subscriber of all topics, and a device with a will that has used the topic `known` before its backend failed.
fn fleet(world: &mut GatewayHarness) -> [MqttPeer; 2] {
    let mut watcher = MqttPeer::subscriber(world, clean("w"), "#", 0);
    world.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    world.backend().decide = ALLOWS;
    let will = MqttWill {
        topic: "will",
        payload: b"offline",
        qos: Qos::AtMostOnce,
        retain: false,
        properties: properties(&[]),
    };
    let connect = MqttConnect {
        user: Some("guest"),
        password: Some(b"guest"),
        will: Some(will),
        ..clean("d")
    };
    let mut device = MqttPeer::open(world, connect);
    device.publish(world, "known", "", 0);
    assert_eq!(watcher.read(world), "publish known=");
    world.backend().decide = FAILS;
    [watcher, device]
}

#[test]
fn pings_and_decided_topics_pass_an_undecided_one_and_answers_keep_their_order() {
    for pace in [BackendPace::Late, BackendPace::AtOnce, BackendPace::Never] {
        let world = &mut mqtt_client::harness();
        let [mut watcher, mut device] = fleet(world);
        world.backend().pace = pace;
        let messages = [
            message("new", "1", 1, 1),
            message("forbidden", "2", 1, 2),
            message("known", "3", 1, 3),
            message("new", "4", 2, 4),
        ];
        assert_eq!(
            device.send_all(world, messages.map(MqttPacket::Publish)),
            ""
        );
        world.advance_time(5_000);
        assert_eq!(device.send(world, MqttPacket::PingReq), "pingresp");
        assert_eq!(watcher.read(world), "publish known=3");
        assert_eq!(device.pubrel(world, 4), "");

        world.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
        world.advance_time(31_000);
        assert_eq!(watcher.read(world), "publish new=1; publish new=4");
        let answers = "puback #1; puback #2 0x87; puback #3; pubrec #4; pubcomp #4";
        assert_eq!(device.read(world), answers, "{pace:?}");
    }
}

#[test]
fn too_many_undecided_messages_hold_the_input_and_none_is_lost() {
    let world = &mut mqtt_client::harness();
    let mut owner = AmqpTestClient::open(world);
    owner.call(world, 1, &[declare("q"), bind("q", "amq.topic", "new")]);
    let [_, mut device] = fleet(world);
    let text = "x".repeat(60_000);
    for _ in 0..20 {
        device.publish(world, "new", &text, 0);
    }
    assert!(world.is_read_paused(device.session));
    world.backend().decide = ALLOWS;
    world.advance_time(5_000);
    assert_eq!(device.send(world, MqttPacket::PingReq), "pingresp");
    assert_eq!(world.queue_status("q").unwrap().ready, 20);
}

#[test]
fn a_disconnect_waits_for_undecided_messages_and_leaves_no_will() {
    for (closes_socket, expected) in [(false, "publish new=1"), (true, "")] {
        let world = &mut mqtt_client::harness();
        let [mut watcher, mut device] = fleet(world);
        device.publish(world, "new", "1", 0);
        let notice = MqttNotice::new(MqttReason::SUCCESS);
        assert_eq!(device.send(world, MqttPacket::Disconnect(notice)), "");
        if closes_socket {
            world.disconnect(device.session);
        }
        world.backend().decide = ALLOWS;
        world.advance_time(5_000);
        assert_eq!(watcher.read(world), expected);
    }
}

#[test]
fn a_consumer_keeps_its_messages_during_an_outage() {
    let world = &mut harness();
    let mut sender = patient(world, "s");
    world.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    let mut consumer = patient(world, "c");
    consumer.consume(world, 1, queue("q"), 100);
    world.backend().decide = FAILS;
    for _ in 0..20 {
        world.advance_time(5000);
        sender.send(world, queue("q"), "");
        let received = consumer.receive(world).concat();
        assert!(received.contains("Dispatch"), "{received}");
    }
}

/// A sender, and a client that watches new queues and consumes `*.a`. It has sent to the queue `own`.
fn watcher(world: &mut GatewayHarness) -> [OpenwireTestClient; 2] {
    world.permit_everything();
    let sender = patient(world, "s");
    world.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    world.backend().decide = ALLOWS;
    let mut client = patient(world, "c");
    client.send(world, queue("own"), "");
    client.consume(world, 1, queue("*.a"), 100);
    client.consume(world, 2, topic("ActiveMQ.Advisory.Queue"), 100);
    [sender, client]
}

#[test]
fn advisories_and_new_queues_outlast_an_outage_and_hold_up_no_request() {
    for pace in [BackendPace::Late, BackendPace::AtOnce, BackendPace::Never] {
        let world = &mut harness();
        let [mut sender, mut client] = watcher(world);
        (world.backend().decide, world.backend().pace) = (FAILS, pace);
        for number in 0..20 {
            sender.send(world, queue(&format!("q{number}.a")), "");
        }
        client.send(world, queue("own"), "");
        assert_eq!(world.queue_status("own").unwrap().ready, 2, "{pace:?}");
        world.backend().asked.take();
        for _ in 0..600 {
            world.advance_time(1000);
        }
        assert_eq!(client.receive(world).concat(), "", "{pace:?}");
        // A question that hangs is repeated each 30 s. So is that of the consumers' review.
        let repeats_max = 20 + if pace == BackendPace::Never { 140 } else { 35 };
        let repeats = world.backend().asked.take().len();
        assert!((1..=repeats_max).contains(&repeats), "{pace:?} {repeats}");

        world.backend().pace = BackendPace::Late;
        world.backend().decide = |right| match right {
            AskedRight::Queue { name, .. } if &**name == "q7.a" => RightsDecision::deny(TTL_MS),
            _ => RightsDecision::allow(TTL_MS),
        };
        world.advance_time(30_000);
        let received = client.receive(world);
        let dispatched = received.iter().filter(|it| it.starts_with("Dispatch"));
        // A message and an advisory for each permitted queue.
        assert_eq!(dispatched.count(), 2 * 19, "{pace:?} {received:?}");
        assert_eq!(world.closing(client.session), None);
    }
}

#[test]
fn a_watcher_whose_login_has_lapsed_is_closed() {
    let world = &mut harness();
    let [mut sender, client] = watcher(world);
    world.backend().decide = |_| RightsDecision::LAPSED;
    sender.send(world, queue("q.a"), "");
    world.advance_time(1);
    assert!(world.closing(client.session).is_some());
}

#[test]
fn a_login_without_an_answer_blames_no_password() {
    let failing = || {
        let mut backend = HarnessBackend::granting(Grants::everything());
        backend.fails_logins = true;
        Some(backend)
    };
    let world = &mut harness();
    world.set_backend(failing());
    let mut client = OpenwireTestClient::negotiate(world, "a", &OpenwireTestClient::plain());
    let info = ConnectionInfo {
        user_name: Some("guest".into()),
        password: Some("guest".into()),
        ..client.connection_info()
    };
    let answer = client.request(world, OpenwireCommand::ConnectionInfo(info));
    let answer = answer.concat();
    assert!(
        answer.contains(BACKEND_SILENT) && !answer.contains("Security"),
        "{answer}"
    );

    let world = &mut GatewayHarness::new(vec![stream_client::frontend(Default::default())]);
    world.set_backend(failing());
    let answer = StreamPeer::dial(world).say(world, "login guest guest");
    assert!(answer.contains("sasl-authenticate 0x0f"), "{answer}");
}

#[test]
fn a_new_token_without_an_answer_is_not_refused() {
    let world = &mut harness();
    let mut backend = HarnessBackend::granting(Grants::everything());
    backend.expires = Some(world.now().plus(TTL_MS));
    world.set_backend(Some(backend));
    let mut client = AmqpTestClient::open(world);
    world.backend().fails_logins = true;
    let renewal = Method::ConnectionUpdateSecret {
        new_secret: b"guest",
        reason: "",
    };
    let answer = client.call(world, 0, &[renewal]).concat();
    assert!(
        answer.contains("connection.close 320") && answer.contains(BACKEND_SILENT),
        "{answer}"
    );
}
