//! A running node meets damage. Each message has its number in its body, and that number as its position.

use std::ops::Range;
use std::time::Duration;

use broker::command_batch::{
    LeaseAnswer, LeaseCommand, LeaseSource, LeaseStart, LeaseTake, OffsetBoundary, PartitionRead,
    TakeMode, TakeOrder, TakePreference,
};
use broker::streams::{
    AppendedEntry, AppendedMessages, StreamAppend, StreamCommand, StreamSubscription,
};
use broker::topology::QueueType;
use store::{Disk, Rng, ScrubPace};

use super::*;
use crate::volatile::VolatileLimits;

const MESSAGES: u64 = 300;
const IN_AN_ENTRY: u64 = 5;
/// More than an entry takes.
const ENTRY_BYTES: usize = IN_AN_ENTRY as usize * (BODY_BYTES + 200);
const PAGE_SLOTS_AT: usize = 4096;
const PAGE_SLOT_BYTES: usize = 8224;

fn body(number: u64) -> Vec<u8> {
    let mut body = format!("<{number:06}>").into_bytes();
    body.resize(BODY_BYTES, b'.');
    body
}

fn all_but(numbers: Range<u64>, lost: &[u64]) -> Vec<u64> {
    numbers.filter(|it| !lost.contains(it)).collect()
}

impl CompactionHarness {
    /// The messages arrive at the second of their number. A dead letter or a due message goes to the queue `next`.
    fn send(&mut self, numbers: Range<u64>, destinations: &[Destination]) {
        for number in numbers {
            let received = NOW.plus(number * 1000);
            let mut envelope = Envelope::new(StoredLanguage::Amqp.id(), "", "next", received);
            envelope.persistent = true;
            envelope.body = 2..2 + BODY_BYTES as u32;
            let publish = PublishCommand {
                token: None,
                envelope: &envelope,
                destinations,
                tag_hash: 0,
                producer: None,
                if_deleted: IfDeleted::Notify,
            };
            let commands = &mut self.event_loop.commands;
            commands.publish(SESSION, publish, &[&[0, 0], &body(number)]);
            if (number + 1) % IN_AN_ENTRY == 0 {
                self.run_until_idle();
            }
        }
        self.run_until_idle();
    }

    /// No start replays what was sent, and no cache has it.
    fn restarted(mut self) -> CompactionHarness {
        self.checkpoint();
        self.checkpoint();
        self.crash()
    }

    fn topic(&mut self) -> (PartitionId, ConsumerGroupId) {
        let partitions = PartitionsSpec {
            read: 1,
            write: 1,
            permissions: 6,
            ordered: false,
            system: false,
            attributes: [].into(),
        };
        let topic = TopologyChange::SetPartitions(AddressSpec {
            partitions: Some(partitions),
            ..AddressSpec::new("topic", Router::Partitioned, Durability::Durable)
        });
        for change in [
            topic,
            TopologyChange::SetGroup(ConsumerGroupSpec::new("g", [])),
        ] {
            let change = |token| Command::change(token, NamespaceId::DEFAULT, change);
            self.request(change).unwrap();
        }
        let scope = self
            .event_loop
            .engine
            .topology()
            .scope(NamespaceId::DEFAULT);
        let address = scope.address("topic").unwrap().id;
        (
            PartitionId { address, number: 0 },
            scope.group("g").unwrap().id,
        )
    }

    /// The file and the offset of a body.
    fn place(&self, number: u64) -> Option<(String, usize)> {
        let mark = &body(number)[..8];
        let is_segment = |name: &String| name.ends_with(".log") || name.ends_with(".cold");
        let mut segments = self.disk.names().into_iter().filter(is_segment);
        segments.find_map(|name| {
            let bytes = self.disk.bytes(&name)?;
            let at = bytes
                .windows(mark.len())
                .position(|it| it[0] == b'<' && it == mark)?;
            Some((name, at))
        })
    }

    fn flip(&self, number: u64) -> String {
        let (file, at) = self.place(number).unwrap();
        self.disk.flip(&file, at + 40, 0);
        file
    }

    /// Keeps the handles of the file valid.
    fn overwrite(&self, file: &str, at: usize, bytes: &[u8]) {
        let parts = &mut [std::io::IoSlice::new(bytes)];
        let file = self.disk.open(file).unwrap();
        file.write_vectored_at(parts, at as u64).unwrap();
    }

    fn drain(&mut self, queue: QueueId) -> Vec<u64> {
        self.events.clear();
        self.attach(queue, u32::MAX / 2);
        self.advance_time(5);
        self.delivered().into_iter().map(|it| it.0).collect()
    }

    fn pull(&mut self, partition: PartitionId) -> Vec<u64> {
        let (mut offset, mut pulled) = (Position(0), Vec::new());
        loop {
            let read = PartitionRead {
                group: None,
                partition,
                offset,
                messages_max: 32,
                bytes_max: u32::MAX,
                tags: None,
                filter: None,
                wait_until: None,
            };
            let token = self.token();
            let result = self.answer(Command::Read { token, read }, |event| match event {
                Event::Read { result, .. } => Some(result.clone()),
                _ => None,
            });
            pulled.extend(result.messages.iter().map(|(position, _)| position.0));
            if result.next == result.bounds.next {
                return pulled;
            }
            assert!(result.next > offset, "stuck at {offset:?}");
            offset = result.next;
        }
    }

    /// Lets time pass until the command has an answer.
    fn answer<T>(&mut self, command: Command, find: impl Fn(&Event) -> Option<T>) -> T {
        self.events.clear();
        self.event_loop.commands.push(SESSION, command);
        self.run_until_idle();
        for _ in 0..20 {
            if let Some(answer) = self.events.iter().find_map(&find) {
                return answer;
            }
            self.advance_time(1);
        }
        panic!("no answer");
    }

    fn done(&mut self, command: Command) -> Result<CommandAnswer, Refusal> {
        self.answer(command, |event| match event {
            Event::Done { result, .. } => Some(result.clone()),
            _ => None,
        })
    }

    fn reported(&self) -> Vec<(&str, u64)> {
        let queues = self.event_loop.engine.damage_report().queues.iter();
        queues.map(|it| (&*it.name, it.messages)).collect()
    }

    fn has_damage_alarm(&self) -> bool {
        let engine = &self.event_loop.engine;
        !engine.damage_report().is_empty() || engine.log_progress().is_damaged
    }

    fn accept(&mut self, queue: QueueId, positions: impl Iterator<Item = u64>) {
        let settle = Command::Settle {
            queue,
            positions: Positions::Many(positions.map(Position).collect()),
            outcome: DeliveryOutcome::Accept,
        };
        self.event_loop.commands.push(SESSION, settle);
        self.run_until_idle();
    }

    fn damage_pages(&self, slots: &[usize]) {
        for slot in slots {
            let at = PAGE_SLOTS_AT + slot * PAGE_SLOT_BYTES + 100;
            self.disk.flip("pages", at, 2);
        }
    }
}

/// A queue and a topic with the same messages.
fn filled() -> (CompactionHarness, QueueId, (PartitionId, ConsumerGroupId)) {
    let mut node = CompactionHarness::open(&SimDisk::new());
    let (queue, topic) = (node.declare("orders"), node.topic());
    let both = [Destination::Queue(queue), Destination::Partition(topic.0)];
    node.send(0..MESSAGES, &both);
    (node.restarted(), queue, topic)
}

#[test]
fn any_damage_to_a_segment_costs_what_it_hits_and_is_counted() {
    let (original, queue, (partition, _)) = filled();
    let (file, _) = original.place(100).unwrap();
    let sound = original.disk.bytes(&file).unwrap();
    let bodies = (40..160).filter_map(|number| Some((number, original.place(number)?)));
    let bodies = Vec::from_iter(
        bodies
            .filter(|(_, it)| it.0 == file)
            .map(|(n, it)| (n, it.1)),
    );
    let header = sound[..bodies[20].1]
        .windows(4)
        .rposition(|it| it == b"TrFm");
    for seed in 0..40 {
        let mut node = CompactionHarness::open(&original.disk.crash(CrashLoss::Nothing));
        let mut rng = Rng(seed);
        let at = rng.below(sound.len() as u64 - 4096) as usize;
        let flip = |at: usize| {
            node.disk.flip(&file, at, seed as u8 % 8);
            at..at + 1
        };
        let zero = |at: usize, bytes: usize| {
            node.overwrite(&file, at, &vec![0; bytes]);
            at..at + bytes
        };
        let damaged = match seed % 8 {
            0 | 1 => flip(at),
            // In the header or the heads of an entry.
            2 | 3 => flip(header.unwrap() + rng.below(200) as usize),
            4 => zero(at, 4096),
            5 => zero(header.unwrap() + rng.below(200) as usize, 32),
            6 => {
                node.disk.open(&file).unwrap().set_len(at as u64).unwrap();
                at..sound.len()
            }
            _ => {
                node.disk.remove(&file).unwrap();
                0..sound.len()
            }
        };
        let near = |margin: usize| {
            let is_near = |(_, at): &&(u64, usize)| {
                damaged.start < at + BODY_BYTES + margin && *at < damaged.end + margin
            };
            Vec::from_iter(bodies.iter().filter(is_near).map(|it| it.0))
        };
        let (first, second) = match seed % 3 {
            0 => (node.drain(queue), node.pull(partition)),
            _ => (node.pull(partition), node.drain(queue)),
        };
        let lost = all_but(0..MESSAGES, &first);
        assert_eq!(
            (&first, &second),
            (&all_but(0..MESSAGES, &lost), &first),
            "seed {seed}"
        );
        assert!(near(0).iter().all(|it| lost.contains(it)), "seed {seed}");
        let allowed = near(if damaged.len() == 1 { 150 } else { ENTRY_BYTES });
        assert!(
            lost.iter().all(|it| allowed.contains(it)),
            "seed {seed}: {lost:?}"
        );
        assert!(
            damaged.len() > 1 || lost.len() <= 1,
            "seed {seed}: {lost:?}"
        );
        let mut counts = vec![("orders", lost.len() as u64), ("topic", lost.len() as u64)];
        counts.retain(|(_, messages)| *messages > 0);
        assert_eq!(node.reported(), counts, "seed {seed}");
        assert_eq!(node.has_damage_alarm(), !lost.is_empty(), "seed {seed}");
    }
}

#[test]
fn a_loss_is_reported_once_and_until_it_is_acknowledged() {
    let (mut node, queue, (partition, _)) = filled();
    node.flip(101);
    assert_eq!(node.drain(queue), all_but(0..MESSAGES, &[101]));
    let kept = node.event_loop.engine.damage_report().files.clone();
    let mut damaged = body(101);
    damaged[40] ^= 1;
    assert!(node.disk.bytes(&kept[0]).unwrap().ends_with(&damaged));
    for counts in [&[("orders", 1), ("topic", 1)][..], &[]] {
        node = node.restarted();
        assert_eq!(node.pull(partition), all_but(0..MESSAGES, &[101]));
        assert_eq!(node.reported(), counts);
        assert_eq!(node.has_damage_alarm(), !counts.is_empty());
        node.event_loop.engine.acknowledge_damage(NOW);
        node.run_until_idle();
    }
    node.flip(102);
    node = node.restarted();
    assert_eq!(node.pull(partition), all_but(0..MESSAGES, &[101, 102]));
    assert_eq!(node.reported(), [("orders", 1), ("topic", 1)]);
}

#[test]
fn a_full_disk_delays_only_the_damaged_bytes() {
    let (mut node, _, (partition, _)) = filled();
    node.flip(101);
    node.disk.set_capacity(Some(node.disk.used_bytes()));
    assert_eq!(node.pull(partition), all_but(0..MESSAGES, &[101]));
    let after_kill = node.disk.crash(store::CrashLoss::Everything);
    assert_eq!(
        crate::damage_report::DamageReport::read(&after_kill).messages(),
        2
    );
    node.disk.set_capacity(None);
    node.advance_time(12);
    let node = node.crash();
    assert_eq!(node.reported(), [("orders", 1), ("topic", 1)]);
    assert_eq!(node.event_loop.engine.damage_report().files.len(), 1);
}

#[test]
fn searches_and_leases_step_over_a_hole() {
    let (mut node, _, (partition, group)) = filled();
    let take = |node: &mut CompactionHarness| {
        let take = LeaseTake {
            source: LeaseSource {
                group,
                first: partition,
                any_of: None,
                subscriber: None,
            },
            mode: TakeMode::Lease {
                duration_ms: 60_000,
                start: LeaseStart::First,
            },
            order: TakeOrder::Free,
            preference: TakePreference::Even,
            messages_max: 8,
            bytes_max: 1 << 20,
            tags: None,
            filter: None,
            wait_until: None,
            user: "ann".into(),
        };
        let token = node.token();
        match node.done(Command::Lease(Box::new(LeaseCommand::Take { token, take }))) {
            Ok(CommandAnswer::Lease(LeaseAnswer::Taken(taken))) => taken.messages,
            other => panic!("{other:?}"),
        }
    };
    let message = take(&mut node)[2].message;
    node = node.restarted();
    let lost = [2, 9, 150, 151, 225];
    lost.iter().for_each(|number| drop(node.flip(*number)));
    node.event_loop.now = NOW.plus(100_000);
    let taken = (0..4).flat_map(|_| take(&mut node));
    let mut taken = Vec::from_iter(taken.map(|it| it.position.0).filter(|it| *it < 12));
    taken.sort_unstable();
    assert_eq!(taken, all_but(0..12, &lost));
    for (second, offset) in [(149, 149), (151, 150), (153, 153), (260, 260)] {
        let search = Command::OffsetAt {
            token: node.token(),
            partition,
            time: NOW.plus(second * 1000),
            boundary: OffsetBoundary::Lower,
        };
        assert_eq!(
            node.done(search),
            Ok(CommandAnswer::Offset(Some(Position(offset))))
        );
    }
    let token = node.token();
    assert_eq!(
        node.done(Command::Find { token, message }),
        Err(Refusal::NoMessage)
    );
}

#[test]
fn a_subscription_steps_over_a_packed_record() {
    let mut node = CompactionHarness::open(&SimDisk::new());
    let stream = node.declare_as(QueueSpec {
        queue_type: QueueType::Stream,
        ..QueueSpec::new("events", Durability::Durable)
    });
    for first in (0..MESSAGES).step_by(10) {
        let bodies = Vec::from_iter((first..first + 10).map(body));
        let entries = bodies.iter().map(|body| AppendedEntry {
            publishing_id: 0,
            filter_value: None,
            messages: AppendedMessages::One(body),
        });
        let append = StreamAppend {
            token: node.token(),
            stream,
            envelope: &Envelope::new(broker::record::Language(4), "", "events", NOW),
            publisher: None,
        };
        node.event_loop.commands.append(SESSION, append, entries);
        node.run_until_idle();
    }
    node = node.restarted();
    node.flip(104);
    let subscribe = StreamCommand::Subscribe {
        token: node.token(),
        consumer: ConsumerId(2),
        stream,
        subscription: StreamSubscription {
            start: StreamStart::First,
            credit: u32::MAX,
            chunk_bytes_max: 32 << 10,
            first_chunk_messages: u16::MAX,
            filter: None,
        },
    };
    node.event_loop.commands.push(SESSION, subscribe.into());
    node.advance_time(5);
    let offsets = node.events.iter().flat_map(|event| match event {
        Event::Chunk { chunk, .. } => chunk.first.0..chunk.first.0 + u64::from(chunk.messages),
        _ => 0..0,
    });
    assert_eq!(
        Vec::from_iter(offsets),
        Vec::from_iter((0..100).chain(110..MESSAGES))
    );
    assert_eq!(node.reported(), [("events", 10)]);
}

#[test]
fn timers_and_dead_letters_go_on_behind_a_damaged_one() {
    for name in ["(delayed)", "work"] {
        let mut node = CompactionHarness::open(&SimDisk::new());
        let next = node.declare("next");
        let mut spec = QueueSpec::new("work", Durability::Durable);
        spec.options.message_ttl_ms = Some(3000);
        spec.options.dead_letter = Some(DeadLetter {
            address: "".into(),
            key: None,
            persistent_only: false,
            create_queue: false,
        });
        let destination = match name {
            "work" => Destination::Queue(node.declare_as(spec)),
            _ => Destination::Timer(NOW.plus(3000)),
        };
        node.send(0..MESSAGES, &[destination]);
        node = node.restarted();
        node.flip(101);
        node.advance_time(12);
        assert_eq!(node.status(next), (MESSAGES - 1, 0), "{name}");
        assert_eq!(node.reported(), [(name, 1)]);
    }
}

#[test]
fn cleaning_frees_a_damaged_segment() {
    let mut node = CompactionHarness::open(&SimDisk::new());
    let (flow, (partition, _)) = (node.declare("flow"), node.topic());
    for number in 0..30 {
        node.send(number..number + 1, &[Destination::Partition(partition)]);
        node.send(
            1000 + number * 40..1040 + number * 40,
            &[Destination::Queue(flow)],
        );
    }
    node = node.restarted();
    // Near the alarm, a single segment of garbage is worth a compaction.
    node.disk.set_capacity(Some(1 << 30));
    node.event_loop.engine.set_disk_alarm_bytes(u64::MAX);
    // The header of an entry that nobody needs lies before that of message 8.
    let (unneeded, at) = node.place(1000 + 8 * 40 - 3).unwrap();
    node.overwrite(&unneeded, at - 3000, &[0; 3100]);
    let (needed, (deleted, _)) = (node.flip(4), node.place(1000).unwrap());
    let gone = Vec::from_iter((0..3).filter(|it| node.place(*it).unwrap().0 == deleted));
    node.disk.remove(&deleted).unwrap();
    let purge = |token| Command::Purge { token, queue: flow };
    node.request(purge).unwrap();
    node.advance_time(40);
    let names = node.disk.names();
    assert!(
        !names.contains(&needed) && !names.contains(&unneeded),
        "{names:?}"
    );
    let lost = [&gone[..], &[4]].concat();
    for _ in 0..2 {
        assert_eq!(node.reported(), [("topic", lost.len() as u64)]);
        assert_eq!(node.pull(partition), all_but(0..30, &lost));
        node = node.restarted();
    }
}

#[test]
fn the_scrub_raises_an_alarm_only_for_what_is_needed() {
    let mut node = CompactionHarness::open(&SimDisk::new());
    let queue = node.declare("orders");
    node.send(0..600, &[Destination::Queue(queue)]);
    node.accept(queue, 101..102);
    let disk = node.restarted().disk.crash(CrashLoss::Nothing);
    let mut node = CompactionHarness::open_with(&disk, 4 * SEGMENT_BYTES, |options| {
        options.scrub = Some(ScrubPace {
            bytes_per_second: u64::MAX,
            pause: Duration::ZERO,
        });
    });
    node.flip(101);
    node.damage_pages(&[0]);
    node.advance_time(40);
    assert!(!node.has_damage_alarm());
    assert_eq!(node.disk.list("damaged").unwrap(), [""; 0]);
    node.flip(102);
    node.advance_time(60);
    assert_eq!(node.reported(), [("orders", 1)]);
    assert_eq!(node.drain(queue), all_but(0..600, &[101, 102]));
}

#[test]
fn damaged_pages_are_rebuilt_without_a_loss() {
    const LONG: u64 = 1700;
    let mut original = CompactionHarness::open(&SimDisk::new());
    let queue = original.declare("orders");
    original.send(0..LONG, &[Destination::Queue(queue)]);
    original.checkpoint();
    // The log loses the first entries of the first page.
    let is_settled = |number: &u64| *number < 200 || number.is_multiple_of(7);
    original.accept(queue, (0..LONG).filter(is_settled));
    original.advance_time(10);
    let original = original.restarted();
    assert_eq!(original.place(0), None);
    let live = Vec::from_iter((0..LONG).filter(|it| !is_settled(it)));
    for slots in [&[0][..], &[1], &[0, 1, 2]] {
        let mut node = CompactionHarness::open(&original.disk.crash(CrashLoss::Nothing));
        node.damage_pages(slots);
        let messages = |node: &CompactionHarness| {
            Vec::from_iter(node.events.iter().filter_map(|event| match event {
                Event::Deliver(delivery) => Some(delivery.message),
                _ => None,
            }))
        };
        assert_eq!(node.drain(queue), live, "{slots:?}");
        assert!(!node.has_damage_alarm());
        let delivered = messages(&node);
        let records = node.records(&delivered);
        assert!(
            delivered
                .iter()
                .zip(&live)
                .all(|(it, number)| records[it].ends_with(&body(*number)))
        );
        // The pages were written again.
        node = node.restarted();
        let survey = store::inspect(Arc::new(node.disk.crash(CrashLoss::Nothing))).unwrap();
        let pages = survey.checkpoint().unwrap().pages;
        assert!(pages.len() == 3 && pages.iter().all(|slot| survey.page(*slot).is_ok()));
        node.drain(queue);
        assert_eq!(messages(&node), delivered);
    }
}

#[test]
fn a_page_that_is_not_certain_stops_only_its_queue() {
    let mut node = CompactionHarness::open(&SimDisk::new());
    let (queue, other) = (node.declare("orders"), node.declare("other"));
    node.send(0..600, &[Destination::Queue(queue)]);
    node.send(600..605, &[Destination::Queue(other)]);
    node = node.restarted();
    let (file, at) = node.place(100).unwrap();
    node.overwrite(&file, at - 1000, &[0; 2000]);
    node.damage_pages(&[0]);
    assert!(node.drain(queue).is_empty());
    let alarms = node.event_loop.engine.damage_alarms();
    assert!(alarms[0].contains("\"orders\"") && alarms[0].contains("--repair"));
    assert_eq!(node.status(other), (5, 0));
    node.request(|token| Command::Purge { token, queue })
        .unwrap();
    node.advance_time(1);
    assert!(!node.has_damage_alarm());
}

#[test]
fn damaged_spilled_messages_are_counted() {
    let (mut node, spill) = (CompactionHarness::open(&SimDisk::new()), SimDisk::new());
    let limits = VolatileLimits::new(1 << 20);
    (node.event_loop.engine).spill_without_threads(Arc::new(spill.clone()), 7, limits);
    let queue = node.declare_as(QueueSpec::new("fleeting", Durability::Volatile));
    let run = |node: &mut CompactionHarness| {
        for _ in 0..100 {
            node.event_loop.engine.step_spill();
            node.run_until_idle();
        }
    };
    node.send(0..3000, &[Destination::Queue(queue)]);
    run(&mut node);
    for name in spill.names() {
        let bytes = spill.bytes(&name).unwrap().len();
        (5000..bytes)
            .step_by(200_000)
            .for_each(|at| spill.flip(&name, at, 0));
    }
    node.attach(queue, u32::MAX / 2);
    run(&mut node);
    let lost = 3000 - node.delivered().len() as u64;
    assert_eq!(node.reported(), [("fleeting", lost)]);
}

#[test]
fn new_messages_avoid_an_active_segment_that_is_known_to_be_deleted() {
    let (mut node, queue, _) = filled();
    let destinations = [Destination::Queue(queue)];
    node.send(MESSAGES..MESSAGES + 5, &destinations);
    let (active, _) = node.place(MESSAGES + 4).unwrap();
    node.disk.remove(&active).unwrap();
    // Any damage makes the log look for its file.
    node.flip(101);
    node.drain(queue);
    node.send(MESSAGES + 5..MESSAGES + 10, &destinations);
    for number in MESSAGES + 5..MESSAGES + 10 {
        assert!(node.place(number).is_some(), "no file has {number}");
    }
}

/// The queue has index pages on the disk.
fn long_queue() -> (CompactionHarness, QueueId) {
    let mut node = CompactionHarness::open(&SimDisk::new());
    let queue = node.declare("orders");
    node.send(0..LONG_QUEUE, &[Destination::Queue(queue)]);
    (node.restarted(), queue)
}

const LONG_QUEUE: u64 = 1200;

#[test]
fn read_errors_that_pass_lose_nothing() {
    let (original, queue) = long_queue();
    for seed in 0..8 {
        let (disk, mut rng) = (original.disk.crash(CrashLoss::Nothing), Rng(seed));
        disk.fail_reads("", 60, Duration::from_secs(seed % 2 * 20));
        let mut node = CompactionHarness::open_with(&disk, SEGMENT_BYTES, |options| {
            options.scrub = Some(ScrubPace {
                bytes_per_second: u64::MAX,
                pause: Duration::ZERO,
            });
        });
        // The page is rebuilt from a log that fails, too.
        if seed % 4 == 3 {
            node.damage_pages(&[1]);
        }
        node.accept(queue, (0..LONG_QUEUE).filter(|it| it % 3 > 0));
        for round in 0..6 {
            let files = ["", "log/", "pages", "log/0000000003"][rng.below(4) as usize];
            let (percent, seconds) = ([50, 100][rng.below(2) as usize], 1 + rng.below(25));
            disk.fail_reads(files, percent, Duration::from_secs(seconds));
            if round == seed % 3 {
                node.attach(queue, u32::MAX / 2);
            }
            node.advance_time(seconds + rng.below(2));
        }
        node.advance_time(70);
        let delivered = Vec::from_iter(node.delivered().into_iter().map(|it| it.0));
        assert!(disk.failed_reads() > 0, "seed {seed}");
        assert_eq!(
            delivered,
            Vec::from_iter((0..LONG_QUEUE).step_by(3)),
            "seed {seed}"
        );
        assert!(!node.has_damage_alarm(), "seed {seed}");
        assert_eq!(
            node.event_loop.engine.damage_alarms(),
            [""; 0],
            "seed {seed}"
        );
    }
}

#[test]
fn a_bad_sector_delays_only_its_queue_and_costs_only_its_messages() {
    let (mut node, queue, _) = filled();
    let other = node.declare("other");
    node.send(1000..1100, &[Destination::Queue(other)]);
    node = node.restarted();
    let (file, at) = node.place(102).unwrap();
    let zeroed = node.disk.crash(CrashLoss::Nothing);
    node.disk.spoil(&file, at);
    let before = node.drain(queue);
    assert!(before.len() < 103 && node.reported().is_empty());
    let alarms = node.event_loop.engine.damage_alarms();
    assert!(matches!(&alarms[..], [one] if one.contains(&file) && one.contains("wait")));
    node.attach_as(ConsumerId(2), other, u32::MAX / 2);
    node.run_until_idle();
    assert_eq!(node.status(other), (0, 100));
    node.advance_time(15);
    let mut zeroed = CompactionHarness::open(&zeroed);
    zeroed.overwrite(&file, at / 4096 * 4096, &[0; 4096]);
    let left = zeroed.drain(queue);
    assert_eq!(node.status(queue), (0, left.len() as u64));
    assert_eq!(node.reported(), zeroed.reported());
    assert_eq!(node.event_loop.engine.damage_alarms(), [""; 0]);
}

#[test]
fn pages_leave_bad_sectors_of_the_index_for_good() {
    let (mut node, queue) = long_queue();
    let all = Vec::from_iter(0..LONG_QUEUE);
    node.disk.spoil("pages", PAGE_SLOTS_AT + PAGE_SLOT_BYTES);
    node.attach(queue, u32::MAX / 2);
    node.advance_time(20);
    assert_eq!(
        Vec::from_iter(node.delivered().into_iter().map(|it| it.0)),
        all
    );
    node.accept(queue, 0..LONG_QUEUE);
    node = node.restarted().restarted();
    // No read finds this one, because its slots are free.
    node.disk
        .spoil("pages", PAGE_SLOTS_AT + 3 * PAGE_SLOT_BYTES - 1);
    let mut failed = Vec::new();
    for round in 1..3 {
        let (numbers, before) = (
            round * LONG_QUEUE..(round + 1) * LONG_QUEUE,
            node.disk.failed_reads(),
        );
        node.send(numbers.clone(), &[Destination::Queue(queue)]);
        node.checkpoint();
        failed.push(node.disk.failed_reads() > before);
        node = node.restarted();
        assert_eq!(node.drain(queue), Vec::from_iter(numbers.clone()));
        node.accept(queue, numbers);
        node = node.restarted().restarted();
    }
    assert_eq!(
        (failed, node.has_damage_alarm()),
        (vec![true, false], false)
    );
}

#[test]
fn queues_that_wait_for_the_disk_leave_their_share_of_the_loads_to_others() {
    let mut node = CompactionHarness::open(&SimDisk::new());
    let queues = Vec::from_iter((0..21).map(|it| node.declare(&format!("q{it}"))));
    for queue in &queues {
        node.send(0..260, &[Destination::Queue(*queue)]);
    }
    node = node.restarted();
    // Only the last queue lies behind the first 99 segments.
    node.disk.fail_reads("log/00000000", 100, Duration::MAX);
    for (number, queue) in (0..).zip(&queues) {
        node.attach_as(ConsumerId(number), *queue, u32::MAX / 2);
    }
    assert_eq!(node.status(queues[0]), (260, 0));
    assert_eq!(node.status(queues[20]), (0, 260));
}
