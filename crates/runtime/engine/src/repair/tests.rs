//! Damaged pages are rebuilt, and a server finds every live message.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeliveryOutcome, Destination, Exclusivity,
    IfDeleted, Positions, PublishCommand, StreamStart,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{
    ConsumerId, Durability, Millis, NamespaceId, Position, QueueId, SessionId, Token,
};
use broker::record::{Envelope, Language, Record};
use broker::streams::{
    AppendedEntry, AppendedMessages, StreamAppend, StreamCommand, StreamSubscription,
    StreamTracking,
};
use broker::topology::{QueueSpec, QueueType, TopologyChange};
use gateway::frontend::Alarms;
use gateway::internal_event::InternalEvent;
use store::{CheckedStore, FileDisk, NodeId, StoreOptions};

use super::super::BrokerEngine;
use super::super::testing::event_loop::{TestEventLoop, event_loop};
use crate::offline::{OfflineDataDir, repair};
use crate::{EngineError, EngineSettings};

const SESSION: SessionId = SessionId(1);
const NOW: Millis = Millis(1_800_000_000_000);
/// Three index pages and part of a fourth.
const MESSAGES: u64 = 1_700;
/// Start and size of the slots in the page file.
const SLOTS_AT: usize = 4096;
const SLOT_BYTES: usize = 8224;

/// An engine without threads. The store works only in [`RepairHarness::run_until_idle`].
struct RepairHarness {
    event_loop: TestEventLoop,
    next_token: u64,
    events: Vec<InternalEvent>,
}

impl RepairHarness {
    fn open(data_dir: &Path) -> Result<RepairHarness, EngineError> {
        let mut options = StoreOptions::new(NodeId(7), Arc::new(|| {}));
        options.segment_bytes = 64 << 10;
        let opened = CheckedStore::read_manual(Arc::new(FileDisk::new(data_dir)), options)?;
        let engine =
            BrokerEngine::recover(&EngineSettings::default(), opened, |floor| floor.max(NOW))?;
        let mut harness = RepairHarness {
            event_loop: event_loop(engine, NOW),
            next_token: 0,
            events: Vec::new(),
        };
        harness.run_until_idle();
        Ok(harness)
    }

    fn token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token)
    }

    fn run_until_idle(&mut self) {
        loop {
            self.event_loop.engine.records.store.step();
            let worked = self.event_loop.turn(|_| Alarms::NONE).unwrap();
            self.events.append(&mut self.event_loop.internal_events);
            if !worked {
                return;
            }
        }
    }

    fn declare(&mut self) -> QueueId {
        self.declare_as(QueueSpec::new("q", Durability::Durable))
    }

    fn declare_as(&mut self, spec: QueueSpec) -> QueueId {
        let (token, change) = (self.token(), TopologyChange::DeclareQueue(spec));
        self.event_loop.commands.push(
            SESSION,
            Command::change(token, NamespaceId::DEFAULT, change),
        );
        self.run_until_idle();
        self.event_loop
            .engine
            .topology()
            .scope(NamespaceId::DEFAULT)
            .queue("q")
            .expect("declared")
            .id
    }

    fn publish(&mut self, queue: QueueId) {
        for number in 0..MESSAGES {
            let native = number.to_string();
            let mut envelope = Envelope::new(Language(1), "", "q", NOW);
            envelope.persistent = true;
            let publish = PublishCommand {
                token: None,
                envelope: &envelope,
                destinations: &[Destination::Queue(queue)],
                tag_hash: 0,
                producer: None,
                if_deleted: IfDeleted::Notify,
            };
            self.event_loop
                .commands
                .publish(SESSION, publish, &[native.as_bytes()]);
            // Several messages per log entry, so that pages and entries have different boundaries.
            if number % 7 == 0 {
                self.run_until_idle();
            }
        }
        self.run_until_idle();
    }

    fn settle(&mut self, queue: QueueId, positions: impl Iterator<Item = u64>) {
        let positions = Positions::Many(positions.map(Position).collect());
        let outcome = DeliveryOutcome::Accept;
        self.event_loop.commands.push(
            SESSION,
            Command::Settle {
                queue,
                positions,
                outcome,
            },
        );
        self.run_until_idle();
    }

    /// Browses the queue. Returns the numbers of the messages.
    fn drain(&mut self) -> Vec<u64> {
        let queue = self
            .event_loop
            .engine
            .topology()
            .scope(NamespaceId::DEFAULT)
            .queue("q")
            .expect("declared")
            .id;
        let token = self.token();
        let options = ConsumerOptions {
            ack_mode: AckMode::Browse,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Unlimited,
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        self.event_loop.commands.push(
            SESSION,
            Command::Attach {
                token,
                consumer: ConsumerId(1),
                queue,
                options,
            },
        );
        self.run_until_idle();
        let number = |record: &Vec<u8>| {
            let native = Record::decode(record).unwrap().native;
            std::str::from_utf8(native).unwrap().parse().unwrap()
        };
        let records = self.events.iter().flat_map(|told| &told.records);
        records.map(number).collect()
    }

    fn status(&mut self) -> u64 {
        let queue = self
            .event_loop
            .engine
            .topology()
            .scope(NamespaceId::DEFAULT)
            .queue("q")
            .expect("declared")
            .id;
        let token = self.token();
        self.event_loop
            .commands
            .push(SESSION, Command::Status { token, queue });
        self.run_until_idle();
        let answer = self.events.iter().find_map(|told| match &told.event {
            Event::Done {
                token: of,
                result: Ok(CommandAnswer::Status(status)),
                ..
            } if *of == token => Some(status.ready),
            _ => None,
        });
        answer.expect("it is told")
    }
}

/// Whether a message is live: some of the first page, all of the second, none of the end.
fn is_live(number: u64) -> bool {
    number % 3 != 1 && !(1_000..1_100).contains(&number)
}

/// Writes a data directory like a killed process, with log entries after the last checkpoint.
fn write_data_dir(data_dir: &Path) {
    let mut harness = RepairHarness::open(data_dir).unwrap();
    let queue = harness.declare();
    harness.publish(queue);
    let settled = |number: &u64| number % 3 == 1;
    harness.settle(queue, (0..MESSAGES).filter(settled));
    harness.event_loop.engine.checkpoint(NOW);
    harness.run_until_idle();
    harness.settle(queue, 1_000..1_100);
}

fn expected() -> Vec<u64> {
    (0..MESSAGES).filter(|number| is_live(*number)).collect()
}

/// Checks that each live message is there once and in order.
fn check_live_messages(data_dir: &Path) {
    let mut harness = RepairHarness::open(data_dir).unwrap();
    assert_eq!(harness.status(), expected().len() as u64);
    assert_eq!(harness.drain(), expected());
}

#[test]
fn damaged_pages_are_rebuilt() {
    for slots in [vec![0], vec![1], vec![0, 1], vec![2], vec![0, 1, 2]] {
        let dir = tempfile::tempdir().unwrap();
        write_data_dir(dir.path());
        let file = dir.path().join("pages");
        let mut bytes = fs::read(&file).unwrap();
        for slot in &slots {
            bytes[SLOTS_AT + slot * SLOT_BYTES + 100] ^= 4;
        }
        fs::write(&file, bytes).unwrap();
        let damaged_file = fs::read(&file).unwrap();
        let directory = OfflineDataDir::open(dir.path()).unwrap();
        assert_eq!(directory.damaged_pages().len(), slots.len());
        let contents = directory.contents(&EngineSettings::default()).unwrap();
        let named = [(Some("queue \"q\"".to_owned()), slots.len() as u64)];
        assert_eq!(contents.expect("it starts").damaged, named);
        drop(directory);
        let repaired = repair(dir.path()).unwrap();
        let rebuilt = repaired.pages;
        assert_eq!(
            (rebuilt.pages, rebuilt.exact, rebuilt.lost),
            (slots.len() as u64, slots.len() as u64, 0),
            "{slots:?}"
        );
        let kept = dir.path().join(&repaired.kept[0]);
        assert_eq!(fs::read(kept).unwrap(), damaged_file);
        let damaged = OfflineDataDir::open(dir.path()).unwrap().damaged_pages();
        assert!(damaged.is_empty(), "{damaged:?}");
        check_live_messages(dir.path());
    }
}

#[test]
fn the_pages_of_packed_records_are_rebuilt() {
    for slots in [vec![1], vec![0, 1, 2]] {
        let dir = tempfile::tempdir().unwrap();
        let mut harness = RepairHarness::open(dir.path()).unwrap();
        let stream = harness.declare_as(QueueSpec {
            queue_type: QueueType::Stream,
            ..QueueSpec::new("q", Durability::Durable)
        });
        let publisher = StreamTracking::Sequence.bookmark("p");
        // Each append repeats the last 30 messages of the one before.
        for first in (0..MESSAGES).step_by(100) {
            let ids = first.saturating_sub(30)..first + 100;
            let messages: Vec<_> = ids.map(|id| (id, id.to_string())).collect();
            let entries = messages.iter().map(|(id, text)| AppendedEntry {
                publishing_id: *id,
                filter_value: None,
                messages: AppendedMessages::One(text.as_bytes()),
            });
            let append = StreamAppend {
                token: harness.token(),
                stream,
                envelope: &Envelope::new(Language(4), "", "q", NOW),
                publisher: Some(&publisher),
            };
            harness.event_loop.commands.append(SESSION, append, entries);
            harness.run_until_idle();
        }
        harness.event_loop.engine.checkpoint(NOW);
        harness.run_until_idle();
        drop(harness);

        let file = dir.path().join("pages");
        let mut bytes = fs::read(&file).unwrap();
        for slot in &slots {
            bytes[SLOTS_AT + slot * SLOT_BYTES + 100] ^= 4;
        }
        fs::write(&file, bytes).unwrap();
        let rebuilt = repair(dir.path()).unwrap().pages;
        assert_eq!((rebuilt.exact, rebuilt.lost), (slots.len() as u64, 0));

        // A subscription reads all messages from the disk, then a browser does.
        let mut harness = RepairHarness::open(dir.path()).unwrap();
        let subscribe = StreamCommand::Subscribe {
            token: harness.token(),
            consumer: ConsumerId(2),
            stream,
            subscription: StreamSubscription {
                start: StreamStart::First,
                credit: u32::MAX,
                chunk_bytes_max: 4096,
                first_chunk_messages: u16::MAX,
                filter: None,
            },
        };
        harness.event_loop.commands.push(SESSION, subscribe.into());
        harness.run_until_idle();
        assert_eq!(harness.status(), MESSAGES);
        assert_eq!(
            harness.drain(),
            Vec::from_iter((0..MESSAGES).chain(0..MESSAGES))
        );
    }
}

#[test]
fn a_lost_page_file_is_rebuilt() {
    for is_there in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        write_data_dir(dir.path());
        let file = dir.path().join("pages");
        if is_there {
            let mut bytes = fs::read(&file).unwrap();
            bytes[3] ^= 1;
            fs::write(&file, bytes).unwrap();
        } else {
            fs::remove_file(&file).unwrap();
        }
        let started = RepairHarness::open(dir.path()).map(|_| ());
        let refusal = started.unwrap_err().to_string();
        let directory = OfflineDataDir::open(dir.path()).unwrap();
        let explained = directory.survey().refusal.as_ref().expect("refused");
        assert_eq!(explained.to_string(), refusal, "the words of the start");
        assert!(refusal.starts_with("\"pages\" "), "{refusal}");
        // The contents are readable although the server does not start.
        let contents = directory.contents(&EngineSettings::default()).unwrap();
        let held = contents.expect("it is known").queues;
        assert_eq!(held[0].holding.messages, expected().len() as u64);
        drop(directory);
        let repaired = repair(dir.path()).unwrap();
        let rebuilt = repaired.pages;
        assert_eq!((rebuilt.exact, rebuilt.lost), (rebuilt.pages, 0));
        assert!(rebuilt.pages >= 3);
        assert_eq!(!repaired.kept.is_empty(), is_there);
        check_live_messages(dir.path());
    }
}

/// The usual case: the first pages of the queue are settled, so it is longer than its page file.
#[test]
fn pages_behind_settled_ones_are_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let mut harness = RepairHarness::open(dir.path()).unwrap();
    let queue = harness.declare();
    harness.publish(queue);
    harness.settle(queue, 0..600);
    harness.event_loop.engine.checkpoint(NOW);
    harness.run_until_idle();
    drop(harness);
    fs::remove_file(dir.path().join("pages")).unwrap();
    let repaired = repair(dir.path()).unwrap();
    let rebuilt = repaired.pages;
    assert_eq!((rebuilt.exact, rebuilt.incomplete, rebuilt.lost), (2, 0, 0));
    let mut harness = RepairHarness::open(dir.path()).unwrap();
    assert_eq!(harness.drain(), (600..MESSAGES).collect::<Vec<_>>());
}

/// An entry that has lost only a record still gives the positions of its messages.
#[test]
fn pages_are_rebuilt_from_a_damaged_log() {
    for (lost_bytes, exact) in [(1, 1), (600, 0)] {
        let dir = tempfile::tempdir().unwrap();
        write_data_dir(dir.path());
        let segment = dir.path().join("log/0000000001.log");
        let mut bytes = fs::read(&segment).unwrap();
        let at = bytes.windows(3).position(|it| it == b"201").unwrap();
        bytes[at..at + lost_bytes].fill(0);
        fs::write(&segment, &bytes).unwrap();
        let file = dir.path().join("pages");
        let mut bytes = fs::read(&file).unwrap();
        bytes[SLOTS_AT + 100] ^= 4;
        fs::write(&file, bytes).unwrap();
        let repaired = repair(dir.path()).unwrap();
        assert_eq!((repaired.pages.pages, repaired.pages.exact), (1, exact));
        assert_eq!(
            repaired.kept,
            ["pages.damaged", "damaged/0000000001.log.damaged"]
        );
        let found = RepairHarness::open(dir.path()).unwrap().drain();
        let missing = expected().into_iter().filter(|it| !found.contains(it));
        let missing: Vec<_> = missing.collect();
        assert!(missing[0] == 201 && missing.len() <= 14, "{missing:?}");
    }
}

#[test]
fn what_is_sound_or_in_use_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    write_data_dir(dir.path());
    let rebuilt = repair(dir.path()).unwrap();
    assert_eq!((rebuilt.pages, rebuilt.kept), Default::default());
    let _running = RepairHarness::open(dir.path()).unwrap();
    let locked = repair(dir.path()).unwrap_err();
    assert!(
        locked.to_string().contains("is in use by process "),
        "{locked}"
    );
}
