//! Runs the conversations in each front end's `tests/transcripts`.
//!
//! `== title` starts a new server. `a: command` is sent by client `a`, in the words of its protocol.
//! The client connects at its first command, with the protocol of the folder; `a: connect amqp`
//! names another one. Lines without a client control the server (see [`Conversation::control`]).
//! The indented lines below a command are what the clients received; only those of other clients
//! begin with a name.
//!
//! Each is also played with users whose rights an outside backend decides. Those of AMQP are played with
//! [workers](crate::harness_workers), too.
//!
//! `UPDATE_TRANSCRIPTS=1 cargo test transcripts` rewrites the indented lines.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::{env, fs};

use broker::id::SessionId;
use broker::topology::{
    NamespaceSpec, Overflow, PermissionSpec, PolicyLayer, PolicyOptions, PolicySpec, PolicyTargets,
    QueueType, TopicPermissionSpec, TopologyChange, UserSpec,
};
use front_amqp::{AmqpFrontend, AmqpSettings};
use front_openwire::OpenwireFrontend;
use gateway::frontend::{Alarms, CloseMode, Frontend, Protocol};
use jms::{ActivemqSettings, SharedJms};

use crate::harness::GatewayHarness;
use crate::harness_backend::{BackendPace, HarnessBackend};
use crate::stream_client::{self, StreamPeer};
use crate::transcript_amqp::{self, AmqpTranscriptClient};
use crate::transcript_openwire::OpenwireTranscriptClient;
use crate::transcript_rocketmq::RocketmqTranscriptClient;
use crate::transcript_stomp::StompTranscriptClient;
use crate::transcript_words::{TranscriptLine, TranscriptWords, duration};
use crate::{
    amqp_client, openwire_client, rocketmq_client, transcript_policies, transcript_virtual,
};

/// The comment in a conversation whose results a wait for a backend or a worker would change.
const RACE: &str = "\n# The requests race.\n";

/// A client whose commands and received lines are text.
pub trait TranscriptClient {
    fn session(&self) -> SessionId;

    fn perform(&mut self, world: &mut GatewayHarness, command: &str);

    /// What the client received since the last call.
    fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String>;
}

/// How the server of a conversation is set up.
#[derive(Clone, Copy, PartialEq)]
enum Variant {
    Plain,
    Backend(BackendPace),
    Workers,
}

/// A server and its clients.
struct Conversation {
    protocol: Protocol,
    world: GatewayHarness,
    clients: BTreeMap<String, Participant>,
    /// They take effect at the next `crash`.
    activemq: ActivemqSettings,
}

struct Participant {
    client: Box<dyn TranscriptClient>,
    closing: Option<CloseMode>,
    is_read_paused: bool,
}

fn frontends() -> Vec<(Protocol, Box<dyn Frontend>)> {
    frontends_with(AmqpSettings::default())
}

fn frontends_with(settings: AmqpSettings) -> Vec<(Protocol, Box<dyn Frontend>)> {
    let mut all = amqp_client::frontends_with(settings);
    all.extend(openwire_client::frontends());
    all.extend(rocketmq_client::frontends());
    all.push(stream_client::frontend(Default::default()));
    all
}

/// The front ends, with one state of JMS for both dialects of STOMP.
pub fn frontends_for(activemq: &ActivemqSettings) -> Vec<(Protocol, Box<dyn Frontend>)> {
    let (settings, jms) = (
        openwire_client::settings(),
        SharedJms::new(activemq.clone()),
    );
    let amqp = AmqpFrontend::new(AmqpSettings::default());
    let amqp = amqp.with_stomp(Default::default(), jms.clone());
    let mut all: Vec<(Protocol, Box<dyn Frontend>)> = vec![
        (Protocol::Amqp, Box::new(amqp)),
        (
            Protocol::Openwire,
            Box::new(OpenwireFrontend::new(settings, jms)),
        ),
    ];
    all.extend(rocketmq_client::frontends());
    all.push(stream_client::frontend(Default::default()));
    all
}

/// A server with all front ends, which have completed their startup.
pub fn harness() -> GatewayHarness {
    let mut world = GatewayHarness::new(frontends());
    world.advance_time(1);
    world
}

impl Conversation {
    fn new(protocol: Protocol) -> Conversation {
        Conversation {
            protocol,
            world: harness(),
            clients: BTreeMap::new(),
            activemq: ActivemqSettings::default(),
        }
    }

    /// Performs a line and returns what the clients received.
    fn perform(&mut self, line: &str) -> Vec<String> {
        let (name, command) = match line.split_once(": ") {
            Some((name, command)) if !name.contains(' ') => (name, command),
            _ => ("", line),
        };
        if name.is_empty() {
            self.control(&mut TranscriptLine::of(line).words());
        } else if command == "disconnect" {
            let gone = self.clients.remove(name).expect("a connected client");
            self.world.disconnect(gone.client.session());
        } else if let Some(options) = format!("{command} ").strip_prefix("connect ") {
            self.connect(name, options);
        } else {
            if !self.clients.contains_key(name) {
                self.connect(name, "");
            }
            let participant = self.clients.get_mut(name).expect("connected");
            participant.client.perform(&mut self.world, command);
        }
        let (mut own, mut others) = (Vec::new(), Vec::new());
        for (receiver, participant) in &mut self.clients {
            let lines = participant.receive(&mut self.world).into_iter();
            if receiver == name {
                own = lines.collect();
            } else {
                others.extend(lines.map(|line| format!("{receiver}: {line}")));
            }
        }
        own.append(&mut others);
        own
    }

    fn connect(&mut self, name: &str, options: &str) {
        let line = TranscriptLine::of(options);
        let mut words = line.words();
        let protocols = [
            Protocol::Amqp,
            Protocol::Openwire,
            Protocol::Rocketmq,
            Protocol::Stomp,
        ];
        let named = protocols.into_iter().find(|p| words.has(folder(*p)));
        let world = &mut self.world;
        let client: Box<dyn TranscriptClient> = match named.unwrap_or(self.protocol) {
            Protocol::Amqp => Box::new(AmqpTranscriptClient::connect(world, &mut words)),
            Protocol::Openwire => {
                Box::new(OpenwireTranscriptClient::connect(world, name, &mut words))
            }
            Protocol::Rocketmq => Box::new(RocketmqTranscriptClient::connect(world)),
            Protocol::Stomp => Box::new(StompTranscriptClient::connect(world, &mut words)),
            Protocol::Amqp10 => panic!("transcripts have no client for AMQP 1.0"),
            Protocol::Mqtt => panic!("transcripts have no client for MQTT"),
            Protocol::Stream => Box::new(StreamPeer::connect(world, &mut words)),
        };
        words.finish();
        let participant = Participant {
            client,
            closing: None,
            is_read_paused: false,
        };
        self.clients.insert(name.into(), participant);
    }

    /// Performs a line without a client.
    fn control(&mut self, words: &mut TranscriptWords<'_>) {
        let world = &mut self.world;
        match words.word() {
            "advance" => world.advance_time(duration(words.word())),
            "alarms" => world.alarm(Alarms {
                memory: words.has("memory"),
                disk: words.has("disk"),
            }),
            "no-alarm" => world.alarm(Alarms::NONE),
            "trace" => world.trace(words.has("on")),
            "disk-full" => world.disk_full(true),
            "disk-free" => world.disk_full(false),
            "cluster" => world.replicate(),
            "slow-log" => world.slow_log(),
            "stop-log" => world.stop_log(),
            "continue-log" => world.continue_log(),
            "hold-logins" => world.hold_logins(),
            "finish-logins" => world.finish_logins(),
            "vhost" => {
                let name = words.word();
                if words.has("deleted") {
                    world.change(TopologyChange::DeleteNamespace { name: name.into() });
                } else {
                    world.change(TopologyChange::SetNamespace(NamespaceSpec {
                        connections_max: words.value("connections").map(number),
                        queues_max: words.value("queues").map(number),
                        queue_type: words
                            .value("queue-type")
                            .map_or_else(QueueType::default, |name| {
                                QueueType::from_name(name).expect("a queue type")
                            }),
                        ..NamespaceSpec::new(name)
                    }));
                }
                for protocol in [Protocol::Openwire, Protocol::Rocketmq] {
                    if words.has(folder(protocol)) {
                        world.place(protocol, name);
                    }
                }
            }
            "team" => world.add_team(words.word(), &words.rest()),
            "no-home" => world.change(TopologyChange::SetUser(UserSpec::created(words.word()))),
            "machine-version" => world.set_machine_version(words.number()),
            "policy" => world.change(policy_change(words)),
            "permission" => {
                world.change(TopologyChange::SetUser(UserSpec::created(USER)));
                world.change(permission_change(words));
            }
            "topic-permission" => {
                world.change(TopologyChange::SetTopicPermission(TopicPermissionSpec {
                    read: words.value("read").unwrap_or_default().into(),
                    ..TopicPermissionSpec::new(USER, "amq.topic")
                }))
            }
            "stop" => world.stop(),
            "dismiss" => world.dismiss(self.clients[words.word()].client.session()),
            // Must precede the first client.
            "amqp-settings" => {
                *world = GatewayHarness::new(frontends_with(transcript_amqp::settings(words)));
                world.advance_time(1);
            }
            "destinations" => transcript_policies::add(&mut self.activemq, words),
            "rights" => transcript_policies::grant(&mut self.activemq, words),
            "virtual" => world.change_rules(|rules| transcript_virtual::add_rule(rules, words)),
            // Must precede the first client.
            "plugin" => {
                self.activemq.plugins = transcript_virtual::plugins(words);
                *world = GatewayHarness::new(frontends_for(&self.activemq));
                world.advance_time(1);
            }
            "crash" => {
                world.crash(frontends_for(&self.activemq));
                self.clients.clear();
            }
            other => panic!("unknown word {other:?}"),
        }
        words.finish();
    }
}

/// `policy NAME max-length=5` limits all queues, `policy NAME deleted` ends it. `policy NAME shards=2 key=k`
/// shards the exchanges whose names begin with NAME.
fn policy_change(words: &mut TranscriptWords<'_>) -> TopologyChange {
    let name = words.word();
    if words.has("deleted") {
        return TopologyChange::DeletePolicy {
            layer: PolicyLayer::User,
            name: name.into(),
        };
    }
    if let Some(count) = words.value("shards").map(number) {
        let key = words.value("key").unwrap_or_default();
        return TopologyChange::SetPolicy(PolicySpec {
            targets: PolicyTargets {
                queues: false,
                addresses: true,
            },
            options: PolicyOptions {
                subqueues: Some(declarations::rabbitmq::sharding::sharded_queues(count, key)),
                ..PolicyOptions::default()
            },
            ..PolicySpec::new(name, PolicyLayer::User, &format!("^{name}"))
        });
    }
    let limit = words.value("max-length").map(number).expect("a limit");
    let shown = format!(r#"{{"apply-to":"queues","definition":{{"max-length":{limit}}}}}"#);
    TopologyChange::SetPolicy(PolicySpec {
        targets: PolicyTargets {
            queues: true,
            addresses: false,
        },
        options: PolicyOptions {
            messages_max: Some(limit),
            overflow: (words.has("reject-publish-dlx")).then_some(Overflow::RefuseAndDeadLetter),
            ..PolicyOptions::default()
        },
        arguments: shown.as_bytes().into(),
        ..PolicySpec::new(name, PolicyLayer::User, ".*")
    })
}

/// The user of all clients.
const USER: &str = "guest";

/// `permission read=^q` replaces the permissions of the user, `permission deleted` takes them all.
fn permission_change(words: &mut TranscriptWords<'_>) -> TopologyChange {
    if words.has("deleted") {
        return TopologyChange::DeletePermission { user: USER.into() };
    }
    let mut pattern = |action| words.value(action).unwrap_or_default().into();
    TopologyChange::SetPermission(PermissionSpec {
        configure: pattern("configure"),
        write: pattern("write"),
        read: pattern("read"),
        ..PermissionSpec::new(USER)
    })
}

fn number(text: &str) -> u64 {
    text.parse().expect("a number")
}

impl Participant {
    /// What the client received, and whether the server closes its connection or pauses reading.
    fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        let mut lines = self.client.receive(world);
        let session = self.client.session();
        let closing = world.closing(session);
        if self.closing != closing {
            self.closing = closing;
            lines.extend(closing.map(|mode| format!("(closing: {mode:?})")));
        }
        let is_read_paused = world.is_read_paused(session);
        if self.is_read_paused != is_read_paused {
            self.is_read_paused = is_read_paused;
            let state = if is_read_paused { "paused" } else { "resumed" };
            lines.push(format!("(reading {state})"));
        }
        lines
    }
}

/// Plays a transcript and returns it with the lines that were received. A failure names the line.
fn play(protocol: Protocol, text: &str, variant: Variant) -> Result<String, String> {
    let backend = match variant {
        Variant::Backend(pace) => Some(pace),
        Variant::Plain | Variant::Workers => None,
    };
    let mut conversation = None;
    let mut played = Vec::new();
    for (at, line) in text.lines().enumerate() {
        if line.starts_with("  ") {
            continue;
        }
        played.push(line.to_owned());
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if line.starts_with("== ") {
            conversation = Some(Conversation::new(protocol));
            continue;
        }
        let received = catch_unwind(AssertUnwindSafe(|| {
            let conversation = conversation.as_mut().expect("== title");
            if let Some(pace) = backend.filter(|_| !conversation.world.has_backend()) {
                conversation
                    .world
                    .set_backend(Some(HarnessBackend::asked(pace)));
            }
            if variant == Variant::Workers {
                conversation.world.use_workers();
            }
            let mut received = conversation.perform(line);
            let missed = conversation.world.take_unrehearsed();
            let missed = missed.filter(|_| backend == Some(BackendPace::Late));
            received.extend(missed.map(|it| format!("no rehearsal asks {:?}", it.about)));
            received
        }));
        let received = received.map_err(|panic| {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            let message = message.or_else(|| panic.downcast_ref::<&str>().copied());
            format!("{}: {}", at + 1, message.unwrap_or("panics"))
        })?;
        played.extend(received.iter().map(|line| format!("  {line}")));
    }
    Ok(played.join("\n") + "\n")
}

/// The first difference between a transcript and what was played.
fn check(protocol: Protocol, text: &str) -> Result<(), String> {
    compare(text, &play(protocol, text, Variant::Plain)?)
}

/// Users whose rights are asked have a conversation of their own, with the same lines if each request has to wait.
fn check_waiting(protocol: Protocol, text: &str) -> Result<(), String> {
    for conversation in format!("\n{text}").split("\n== ").skip(1) {
        if conversation.contains(RACE) {
            continue;
        }
        let text = format!("== {conversation}");
        let [at_once, late] = [BackendPace::AtOnce, BackendPace::Late].map(|pace| {
            // One that depends on stored rights may end early.
            let played = play(protocol, &text, Variant::Backend(pace)).unwrap_or_else(|end| end);
            // A wait changes the order of lines that do not depend on each other, and with it their numbers.
            let without_numbers = played.replace(|it: char| it.is_ascii_digit(), "");
            let mut lines = Vec::from_iter(without_numbers.lines());
            lines.sort_unstable();
            lines.join("\n")
        });
        let title = conversation.lines().next().unwrap_or_default();
        compare(&at_once, &late).map_err(|it| format!(" {title:?} with a slow backend: {it}"))?;
    }
    Ok(())
}

/// Workers change no line, and not their order, unless requests race.
fn check_served(text: &str) -> Result<(), String> {
    let mut failures = Vec::new();
    for conversation in format!("\n{text}").split("\n== ").skip(1) {
        let text = format!("== {conversation}");
        let played = play(Protocol::Amqp, &text, Variant::Workers)?;
        if !conversation.contains(RACE)
            && let Err(difference) = compare(text.trim_end(), played.trim_end())
        {
            let title = conversation.lines().next().unwrap_or_default();
            failures.push(format!(" {title:?} with workers: {difference}"));
        }
    }
    failures.is_empty().then_some(()).ok_or(failures.join("\n"))
}

fn compare(text: &str, played: &str) -> Result<(), String> {
    let (mut expected, mut found) = (text.lines(), played.lines());
    for number in 1.. {
        match (expected.next(), found.next()) {
            (None, None) => break,
            (a, b) if a == b => {}
            (a, b) => {
                let [a, b] = [a, b].map(|line| line.unwrap_or("the end"));
                return Err(format!("{number}: expected `{a}`, found `{b}`"));
            }
        }
    }
    Ok(())
}

fn folder(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Amqp => "amqp",
        Protocol::Openwire => "openwire",
        Protocol::Rocketmq => "rocketmq",
        Protocol::Stomp => "stomp",
        Protocol::Amqp10 => "amqp10",
        Protocol::Mqtt => "mqtt",
        Protocol::Stream => "stream",
    }
}

/// Fails unless each transcript in the folder holds.
pub fn check_folder(protocol: Protocol, path: &str) {
    let files = fs::read_dir(path).expect("a folder");
    let mut paths: Vec<PathBuf> = files.map(|file| file.expect("a file").path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "transcripts are missing");
    let mut failures = Vec::new();
    for path in paths {
        let text = fs::read_to_string(&path).expect("a transcript");
        let result = if env::var_os("UPDATE_TRANSCRIPTS").is_some() {
            let played = play(protocol, &text, Variant::Plain);
            played.map(|played| fs::write(&path, played).expect("written"))
        } else {
            check(protocol, &text).and_then(|()| match protocol {
                // Its clients send no password.
                Protocol::Rocketmq => Ok(()),
                Protocol::Amqp => check_waiting(protocol, &text).and(check_served(&text)),
                _ => check_waiting(protocol, &text),
            })
        };
        failures.extend(result.err().map(|e| format!("{}:{e}", path.display())));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn workers_serve_the_clients_of_amqp() {
    let mut conversation = Conversation::new(Protocol::Amqp);
    conversation.world.use_workers();
    conversation.perform("a: queue.declare q");
    conversation.perform("b: queue.declare q");
    assert_eq!(conversation.world.moved(), 2);
}

#[test]
fn wrong_transcripts_fail() {
    let check = |text: &str| check(Protocol::Amqp, &format!("== Canary\n{text}\n"));
    assert_eq!(
        check("a: queue.declare q\n  1 queue.declare-ok q 0 0"),
        Ok(())
    );
    for (text, expected) in [
        (
            "a: queue.declare q\n  1 queue.declare-ok q 1 0",
            "3: expected `  1 queue.declare-ok q 1 0`, found `  1 queue.declare-ok q 0 0`",
        ),
        (
            "a: queue.declare q",
            "3: expected `the end`, found `  1 queue.declare-ok q 0 0`",
        ),
        (
            "a: queue.declare q durably",
            "2: unknown words [\"durably\"]",
        ),
        ("a: queue.invent q", "2: unknown word \"queue.invent\""),
        ("wait", "2: unknown word \"wait\""),
    ] {
        assert_eq!(check(text), Err(expected.to_owned()));
    }
}
