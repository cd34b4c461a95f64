//! A client of MQTT 5 with a durable session. It publishes and receives with QoS 1 and 2, and resumes both after
//! each end of its connection.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;

use gateway::frontend::Protocol;
use mqtt::{
    MqttClient, MqttConnect, MqttDecoder, MqttNotice, MqttPacket, MqttProperties, MqttProperty,
    MqttPublish, MqttReason, MqttSubscriptionOptions, MqttVersion, Qos,
};

use super::super::counters::SimCounters;
use super::super::failure::{SimFailure, SimResult, ensure};
use super::super::judge::ExactlyOnceJudge;
use super::super::node::{InjectedBug, SimSetup};
use super::client::{SimClient, SimContext, unexpected};
use super::harness::VHOST;
use super::message::{ScenarioQueue, body, check_body};

const CLIENT: &str = "an MQTT client";
/// The scenarios that have such clients, and the front end.
pub(super) const SEEDS: Range<u64> = 300..700;
/// In each of them.
pub(super) const CLIENTS: usize = 2;
const IN_FLIGHT_MAX: usize = 6;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SimMqttPhase {
    Connecting,
    Open,
    Closed,
}

/// The application gets its message when the client acknowledges it.
struct SimMqttDelivery {
    id: u16,
    number: u64,
    qos: Qos,
    dup: bool,
    is_repeated: bool,
}

pub(super) struct SimMqttClient {
    index: usize,
    judge: Rc<RefCell<ExactlyOnceJudge>>,
    client: Option<MqttClient>,
    input: Vec<u8>,
    phase: SimMqttPhase,
    has_session: bool,
    is_subscribing: bool,
    window: u16,
    /// The numbers of its messages that have no PUBACK or PUBREC.
    unanswered: BTreeMap<u16, u64>,
    unacknowledged: VecDeque<SimMqttDelivery>,
    /// Found in an action, and returned by the next read.
    violation: Option<SimFailure>,
}

impl SimMqttClient {
    pub fn new(index: usize, judge: &Rc<RefCell<ExactlyOnceJudge>>) -> SimMqttClient {
        SimMqttClient {
            index,
            judge: Rc::clone(judge),
            client: None,
            input: Vec::new(),
            phase: SimMqttPhase::Closed,
            has_session: false,
            is_subscribing: false,
            window: 0,
            unanswered: BTreeMap::new(),
            unacknowledged: VecDeque::new(),
            violation: None,
        }
    }

    fn client(&mut self) -> &mut MqttClient {
        self.client.as_mut().expect("it has connected")
    }

    pub fn subscribe(&mut self, context: &mut SimContext<'_>) {
        let filter = ("meters/#", MqttSubscriptionOptions::new(Qos::ExactlyOnce));
        self.client().subscribe(&[filter], MqttProperties::EMPTY);
        self.is_subscribing = true;
        context.out.append(self.client().output());
    }

    fn publish(&mut self, context: &mut SimContext<'_>) {
        let qos = match context.once_in(3) {
            true => Qos::AtLeastOnce,
            false => Qos::ExactlyOnce,
        };
        let number = self.judge.borrow_mut().sent(self.index, qos);
        let (topic, body) = (format!("meters/{}", self.index), body(number));
        let plain = MqttPublish::new(&topic, body.as_bytes());
        let id = self.client().publish(MqttPublish { qos, ..plain });
        self.unanswered.insert(id.expect("it has room"), number);
    }

    /// Acknowledges the oldest deliveries.
    fn acknowledge(&mut self, count: usize, context: &mut SimContext<'_>) {
        for delivery in Vec::from_iter(self.unacknowledged.drain(..count)) {
            let SimMqttDelivery {
                id,
                number,
                qos,
                dup,
                ..
            } = delivery;
            self.client().acknowledge(qos, id);
            context.counters.count(match (qos, dup) {
                _ if delivery.is_repeated => "MQTT repetition of QoS 2 ignored",
                (Qos::ExactlyOnce, _) => "MQTT delivery with QoS 2",
                (_, true) => "MQTT redelivery with QoS 1",
                (_, false) => "MQTT delivery with QoS 1",
            });
            if !delivery.is_repeated {
                let judged = self
                    .judge
                    .borrow_mut()
                    .received(self.index, number, qos, dup);
                self.violation = self.violation.take().or(judged.err());
            }
        }
    }

    fn on_packet(&mut self, packet: MqttPacket<'_>, context: &mut SimContext<'_>) -> SimResult {
        let is_full = |properties: MqttProperties<'_>| {
            properties
                .reason_string()
                .is_some_and(|it| it.contains("is full"))
        };
        let ends = |reason, properties| {
            let stops = [
                MqttReason::SERVER_SHUTTING_DOWN,
                MqttReason::SERVER_UNAVAILABLE,
            ];
            stops.contains(&reason) || is_full(properties)
        };
        self.client().handle(&packet);
        match packet {
            MqttPacket::ConnAck(it) if ends(it.reason, it.properties) => {
                self.phase = SimMqttPhase::Closed
            }
            MqttPacket::Disconnect(it) if ends(it.reason, it.properties) => {
                self.phase = SimMqttPhase::Closed
            }
            MqttPacket::ConnAck(it) if !it.reason.is_error() => {
                ensure(it.session_present == self.has_session, || {
                    format!("the session of {CLIENT} is lost")
                })?;
                (self.phase, self.has_session) = (SimMqttPhase::Open, true);
                for number in self.unanswered.values() {
                    context.counters.count("MQTT sent again");
                    self.judge.borrow_mut().resent(*number);
                }
            }
            MqttPacket::SubAck(it) if it.reasons == [2] => self.is_subscribing = false,
            MqttPacket::PubAck(it) | MqttPacket::PubRec(it)
                if it.reason == MqttReason::SUCCESS || is_full(it.properties) =>
            {
                let number = self.unanswered.remove(&it.id);
                let number = number.ok_or_else(|| unexpected(CLIENT, packet))?;
                let is_confirmed = !it.reason.is_error();
                context.counters.count(match is_confirmed {
                    true => "MQTT confirm",
                    false => "MQTT refusal",
                });
                self.judge.borrow_mut().answered(number, is_confirmed)?;
            }
            MqttPacket::Publish(it) => {
                let is_repeated = self.client().is_repeated(&it);
                ensure(it.dup || !is_repeated, || {
                    format!(
                        "{CLIENT} gets the unreleased identifier {} without DUP",
                        it.id
                    )
                })?;
                self.unacknowledged.push_back(SimMqttDelivery {
                    id: it.id,
                    number: check_body(it.payload)?,
                    qos: it.qos,
                    dup: it.dup,
                    is_repeated,
                });
                ensure(self.unacknowledged.len() <= self.window.into(), || {
                    format!("{CLIENT} gets more than {}", self.window)
                })?;
            }
            MqttPacket::PubRel(_) | MqttPacket::PubComp(_) => {}
            _ => return Err(unexpected(CLIENT, packet)),
        }
        Ok(())
    }
}

impl SimClient for SimMqttClient {
    fn wire(&self) -> Protocol {
        Protocol::Mqtt
    }

    fn connected(&mut self, context: &mut SimContext<'_>) {
        self.window = 1 + context.rng.below(12) as u16;
        let properties = [
            MqttProperty::SessionExpiry(u32::MAX),
            MqttProperty::ReceiveMaximum(self.window),
        ];
        let (id, user) = (format!("meter-{}", self.index), format!("{VHOST}:guest"));
        let mut buffer = Vec::new();
        let connect = MqttConnect {
            clean_start: false,
            user: Some(&user),
            password: Some(b"guest"),
            properties: MqttProperties::write(properties, &mut buffer),
            ..MqttConnect::new(MqttVersion::V5, &id)
        };
        match &mut self.client {
            Some(client) => client.reconnect(&connect),
            None => self.client = Some(MqttClient::connect(&connect)),
        }
        self.phase = SimMqttPhase::Connecting;
        context.out.append(self.client().output());
    }

    fn is_open(&self) -> bool {
        self.phase == SimMqttPhase::Open
    }

    fn act(&mut self, context: &mut SimContext<'_>) {
        let has_room = self.client().has_room() && self.client().in_flight() < IN_FLIGHT_MAX;
        match context.rng.below(100) {
            0 => self.finish(context),
            1..35 if has_room => self.publish(context),
            _ => {
                let count = context.rng.below(self.unacknowledged.len() as u64 + 1);
                self.acknowledge(count as usize, context);
            }
        }
        context.out.append(self.client().output());
    }

    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult {
        self.violation.take().map_or(Ok(()), Err)?;
        let decoder = MqttDecoder::for_client(MqttVersion::V5, u32::MAX);
        let (mut input, mut done) = (std::mem::take(&mut self.input), 0);
        input.extend_from_slice(bytes);
        while self.phase != SimMqttPhase::Closed
            && let Some((packet, length)) = decoder
                .decode(&input[done..])
                .map_err(|error| unexpected(CLIENT, error))?
        {
            done += length;
            self.on_packet(packet, context)?;
        }
        self.input = input.split_off(done);
        if let Some(client) = &mut self.client {
            context.out.append(client.output());
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.phase == SimMqttPhase::Closed
    }

    fn disconnected(&mut self, _context: &mut SimContext<'_>) {
        self.phase = SimMqttPhase::Closed;
        self.input.clear();
        self.unacknowledged.clear();
    }

    fn unanswered(&self) -> Option<String> {
        let in_flight = self.client.as_ref().map_or(0, MqttClient::in_flight);
        (self.phase == SimMqttPhase::Connecting || self.is_subscribing || in_flight > 0)
            .then(|| format!("{CLIENT}, {:?}: {in_flight} in flight", self.phase))
    }

    fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        Vec::new()
    }

    /// Its session gets its messages unasked.
    fn drain_queues(&mut self, _context: &mut SimContext<'_>) {}

    fn settle_all(&mut self, context: &mut SimContext<'_>) -> bool {
        let count = self.unacknowledged.len();
        self.acknowledge(count, context);
        context.out.append(self.client().output());
        count > 0
    }

    fn finish(&mut self, context: &mut SimContext<'_>) {
        let notice = MqttNotice::new(MqttReason::SUCCESS);
        self.client().send(&MqttPacket::Disconnect(notice));
        self.phase = SimMqttPhase::Closed;
        context.out.append(self.client().output());
    }
}

/// Runs the first scenarios with MQTT, which must contain these events, too. Any change of the server shifts the
/// random choices, so up to eight times as many run while an event is missing.
pub fn run_with_mqtt(setup: SimSetup, scenarios: usize, expected: &[&'static str]) {
    let own = [
        "MQTT confirm",
        "MQTT delivery with QoS 1",
        "MQTT delivery with QoS 2",
        "MQTT redelivery with QoS 1",
        "MQTT repetition of QoS 2 ignored",
        "MQTT sent again",
    ];
    let (expected, mut counts) = ([expected, &own].concat(), SimCounters::default());
    for (done, seed) in SEEDS.take(8 * scenarios).enumerate() {
        if done >= support::seed_count(scenarios) && counts.missing(&expected).is_empty() {
            break;
        }
        let seen = super::run_on(setup, seed, InjectedBug::NoBug);
        counts.add(&seen.unwrap_or_else(|failure| panic!("seed {seed}: {failure}")));
    }
    assert_eq!(counts.missing(&expected), Vec::<&str>::new(), "{counts:?}");
}

#[test]
fn qos_2_is_exactly_once_across_crashes() {
    let expected = ["change of the lead", "crash", "fault", "orderly stop"];
    run_with_mqtt(SimSetup::Single, 8, &expected);
}
