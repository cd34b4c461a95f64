//! Verbs that publish, settle and read messages.

use std::fmt::Write as _;

use broker::command_batch::{
    AnnotatedOutcome, Command, DeliveryOutcome, Destination, ForwardOptions, IfDeleted,
    PartitionRead, Positions, ProducerSequence, PublishCommand,
};
use broker::event::Records as _;
use broker::id::{PartitionId, Position, SessionId};
use broker::record::{Envelope, Language, Record};
use broker::topology::{DeadLetter, Hold, Route};

use super::script_words::{ScriptWords, equals, message_group};
use super::script_world::ScriptWorld;
use super::test_node::{HeldMessage, tag_hash};

impl ScriptWorld {
    pub fn publish(&mut self, words: &ScriptWords<'_>, session: SessionId) {
        const KNOWN: [&str; 10] = [
            "session", "expires", "delay", "key", "producer", "tag", "group", "copies", "hidden",
            "priority",
        ];
        let (verb, target) = (words.plain[0], words.plain[1]);
        let mut properties = String::new();
        for (name, value) in words.named.iter().filter(|(name, _)| !KNOWN.contains(name)) {
            write!(properties, " {name}={value}").expect("a string");
        }
        let key = words
            .value("key")
            .or(words.value("tag"))
            .unwrap_or(match verb {
                "publish" => target,
                _ => "",
            });
        let now = self.world.now;
        for name in words.plain[2..]
            .iter()
            .filter(|name| !["persistent", "quiet", "creating"].contains(name))
        {
            let native = format!("{name}{properties}");
            let address = match verb {
                "publish" => "",
                "append" => target.split('/').next().expect("a topic"),
                _ if target == "default" => "",
                _ => target,
            };
            let mut envelope = Envelope::new(Language(1), address, key, now);
            envelope.namespace = self.world.namespace;
            envelope.persistent = words.has("persistent");
            envelope.priority = words.number("priority").map(|priority| priority as u8);
            let keys = |name| words.value(name).unwrap_or_default().split_terminator(',');
            envelope.copy_keys.cc = keys("copies").collect();
            envelope.copy_keys.bcc = keys("hidden").collect();
            envelope.expires = words.time("expires").map(|life| now.plus(life));
            envelope.message_group = words.value("group").map(message_group);
            envelope.body = 0..native.len() as u32;
            let mut holds = Vec::new();
            let destinations = match (words.time("delay"), verb) {
                (Some(delay), _) => vec![Destination::Timer(now.plus(delay))],
                (None, "publish") => vec![Destination::Queue(self.world.queue(target))],
                (None, "append") => vec![Destination::Partition(self.partition(target))],
                (None, _) => self.route(&envelope, &native, &mut holds),
            };
            if destinations.is_empty() && holds.is_empty() {
                let commands = &mut self.world.commands;
                commands.set_recorded(self.world.node.recorder().is_on());
                commands.note_unrouted(session, &envelope, &[native.as_bytes()]);
                continue;
            }
            let token = self.world.token();
            self.pending_commands.insert(token, (*name).into());
            let producer = words.value("producer").map(|text| {
                let (name, sequence) = text.split_once(':').expect("producer=name:number");
                ProducerSequence {
                    name,
                    sequence: sequence.parse().expect("a number"),
                }
            });
            let publish = PublishCommand {
                token: (!words.has("quiet")).then_some(token),
                envelope: &envelope,
                destinations: &destinations,
                tag_hash: tag_hash(key),
                producer,
                if_deleted: match words.has("creating") {
                    true => IfDeleted::CreateQueue,
                    false => IfDeleted::Notify,
                },
            };
            self.world
                .commands
                .publish_and_hold(session, publish, &holds, &[native.as_bytes()]);
        }
    }

    pub fn fill(&mut self, words: &ScriptWords<'_>, session: SessionId) {
        let target = words.plain[1];
        let count: u64 = words.plain[2].parse().expect("a number");
        let destination = if target.contains('/') {
            Destination::Partition(self.partition(target))
        } else {
            Destination::Queue(self.world.queue(target))
        };
        for number in 0..count {
            let native = format!("f{number}");
            let mut envelope = Envelope::new(Language(1), "", target, self.world.now);
            envelope.namespace = self.world.namespace;
            envelope.persistent = true;
            envelope.priority = words.number("priority").map(|priority| priority as u8);
            envelope.expires = words.time("expires").map(|life| self.world.now.plus(life));
            envelope.body = 0..native.len() as u32;
            let publish = PublishCommand {
                token: None,
                envelope: &envelope,
                destinations: &[destination],
                tag_hash: tag_hash(if number % 2 == 0 { "even" } else { "odd" }),
                producer: None,
                if_deleted: IfDeleted::Notify,
            };
            self.world
                .commands
                .publish(session, publish, &[native.as_bytes()]);
        }
    }

    fn route(
        &mut self,
        envelope: &Envelope<'_>,
        native: &str,
        holds: &mut Vec<Hold>,
    ) -> Vec<Destination> {
        let topology = self.world.node.topology();
        let Some(address) = topology
            .scope(self.world.namespace)
            .address(envelope.address)
        else {
            return Vec::new();
        };
        let mut route = Route::default();
        let record = Record {
            envelope: envelope.clone(),
            native: native.as_bytes(),
        };
        self.world
            .records
            .with_properties(&record, &mut |properties| {
                topology.route(address, &envelope.keys(), properties, &mut route);
                if topology.has_rules() {
                    let visits = topology.explain(address, &envelope.keys(), properties);
                    let explained = visits.iter().flat_map(|visit| visit.queues());
                    let explained = std::collections::BTreeSet::from_iter(explained);
                    assert!(explained.iter().eq(&route.queues), "{explained:?}");
                    for key in [Some(envelope.key), None] {
                        let reaches =
                            |id: &_| topology.can_route_to(address, key, &mut |other| other == *id);
                        assert!(route.queues.iter().all(reaches), "{key:?}");
                    }
                }
            });
        holds.append(&mut route.holds);
        let queues = route.queues.iter().chain(&route.histories);
        let queues = queues.map(|queue| Destination::Queue(*queue));
        let partitions = route.partitioned.iter().map(|address| {
            Destination::Partition(PartitionId {
                address: *address,
                number: 0,
            })
        });
        queues.chain(partitions).collect()
    }

    pub fn settle(&mut self, words: &ScriptWords<'_>) {
        let [_, consumer, message, ..] = words.plain[..] else {
            panic!("settle consumer message outcome")
        };
        let mine =
            |(of, name): &(String, String)| of == consumer && (message == "all" || name == message);
        let keys: Vec<_> = self.held.keys().filter(|key| mine(key)).cloned().collect();
        assert!(!keys.is_empty(), "{consumer} holds no {message}");
        let outcome = match words.plain.get(3).copied() {
            Some("accept") => DeliveryOutcome::Accept,
            Some("release") => DeliveryOutcome::Release,
            Some("release-failed") => DeliveryOutcome::ReleaseFailed,
            Some("release-counted") => DeliveryOutcome::ReleaseCounted,
            Some("release-untouched") => DeliveryOutcome::ReleaseUntouched,
            Some("reject") => DeliveryOutcome::Reject {
                fallback: words.value("fallback").map(|key| DeadLetter {
                    address: "".into(),
                    key: Some(key.into()),
                    persistent_only: words.has("persistent-only"),
                    create_queue: words.has("create-queue"),
                }),
                cause: words.value("cause").map(std::sync::Arc::from),
            },
            Some("discard") => DeliveryOutcome::Discard,
            Some("expired") => DeliveryOutcome::Expired,
            Some("forward") => {
                let token = self.world.token();
                self.pending_commands
                    .insert(token, format!("forward of {message}"));
                DeliveryOutcome::Forward(ForwardOptions {
                    address: words.value("to").unwrap_or("").into(),
                    key: words.value("key").unwrap_or("").into(),
                    partition: None,
                    queue: words.value("into").map(|name| self.world.queue(name)),
                    due: words.time("delay").map(|delay| self.world.now.plus(delay)),
                    token: Some(token),
                    attempts: words.number("attempts").unwrap_or(0) as u32,
                })
            }
            other => panic!("no outcome {other:?}"),
        };
        let outcome = match words.value("annotate") {
            None => outcome,
            Some(text) => {
                let (token, annotations) = (self.world.token(), text.as_bytes().into());
                self.pending_commands
                    .insert(token, format!("annotation of {message}"));
                DeliveryOutcome::Annotated(Box::new(AnnotatedOutcome {
                    outcome,
                    annotations,
                    delay_ms: None,
                    token,
                }))
            }
        };
        for key in keys {
            let held = if words.has("again") {
                self.held.get(&key).copied()
            } else {
                self.held.remove(&key)
            };
            let HeldMessage {
                session,
                queue,
                position,
                ..
            } = held.expect("found above");
            let positions = Positions::One(position);
            let outcome = outcome.clone();
            self.world.commands.push(
                session,
                Command::Settle {
                    queue,
                    positions,
                    outcome,
                },
            );
        }
    }

    pub fn read(&mut self, words: &ScriptWords<'_>, session: SessionId) {
        let read = PartitionRead {
            group: words.value("group").map(|name| self.groups[name]),
            partition: self.partition(words.plain[1]),
            offset: Position(words.number("offset").unwrap_or(0)),
            messages_max: words.number("max").unwrap_or(32) as u32,
            bytes_max: words.number("bytes").unwrap_or(1 << 20) as u32,
            tags: words
                .value("tags")
                .map(|tags| {
                    tags.split(',')
                        .map(tag_hash)
                        .collect::<std::collections::BTreeSet<_>>()
                })
                .map(|hashes| hashes.into_iter().collect()),
            filter: words.value("filter").map(equals),
            wait_until: words.time("wait").map(|wait| self.world.now.plus(wait)),
        };
        let label = words.plain[1].to_string();
        self.ask(session, &label, |token| Command::Read { token, read });
    }
}
