//! A node under a random load, with a clock, a slow disk and the disk alarm. It gets a turn only when a client, the
//! disk or one of its deadlines asks for it. The live bytes come from the clients' own model.

use std::time::Duration;

use broker::node::PublisherPace;
use gateway::event_loop::Engine;
use store::{Disk, Rng};

use super::*;

pub const TICKS_PER_SECOND: u64 = 20;
const STEPS_PER_TICK: u64 = 5;
const STEP_MS: u64 = 1000 / TICKS_PER_SECOND / STEPS_PER_TICK;
pub const GARBAGE_BYTES: u64 = 16 * SEGMENT_BYTES;
/// The active segment, three spares, and the copy that compaction writes.
const RESERVE_BYTES: u64 = 5 * SEGMENT_BYTES;
const PUBLISHER: SessionId = SessionId(2);
const PARKED_QUEUES: usize = 12;
/// The envelope, the head, and the header of an entry.
const MESSAGE_BYTES: u64 = 160;

/// How clients use the node. Shares are in percent.
#[derive(Clone, Copy, Debug)]
pub struct DrawnLoad {
    pub bytes_per_tick: u64,
    pub body_bytes_max: u64,
    /// Messages for the queue with a consumer, which acknowledges them late, and in any order.
    pub late_share: u64,
    /// Messages that expire in a queue without a consumer.
    pub expiring_share: u64,
    /// Messages that wait in `fan_out` queues until these are purged.
    pub parked_share: u64,
    pub fan_out: usize,
    pub lifetime_ms: u64,
}

impl DrawnLoad {
    pub fn draw(rng: &mut Rng) -> DrawnLoad {
        let mut one_of = |values: &[u64]| values[rng.below(values.len() as u64) as usize];
        DrawnLoad {
            bytes_per_tick: SEGMENT_BYTES / one_of(&[1, 2, 4]),
            body_bytes_max: one_of(&[2000, 6000, 40_000]),
            late_share: one_of(&[0, 2, 30]),
            expiring_share: one_of(&[0, 2, 10]),
            parked_share: one_of(&[1, 3, 10]),
            fan_out: one_of(&[1, 2, 12]) as usize,
            lifetime_ms: one_of(&[500, 3000]),
        }
    }
}

struct ModelledMessage {
    bytes: u64,
    filling: u8,
    /// `None`: it is parked.
    ends: Option<Millis>,
    expires: bool,
    delivered: Option<Position>,
}

pub struct SpaceWorld {
    pub node: CompactionHarness,
    pub rng: Rng,
    pub load: DrawnLoad,
    /// With 0, only a failed allocation stops publishers.
    pub alarm_bytes: u64,
    pub confirmed_bytes: u64,
    pub held_steps: u64,
    consumed: QueueId,
    expiring: QueueId,
    parked: Vec<QueueId>,
    sent: BTreeMap<u64, ModelledMessage>,
    live: BTreeMap<MessageRef, ModelledMessage>,
}

impl SpaceWorld {
    pub fn new(seed: u64) -> SpaceWorld {
        let mut node = SpaceWorld::open(&SimDisk::new());
        let (consumed, expiring) = (node.declare("consumed"), node.declare("expiring"));
        let parked = (0..PARKED_QUEUES)
            .map(|n| node.declare(&format!("parked-{n}")))
            .collect();
        let oldest = node.declare("oldest");
        node.store(Destination::Queue(oldest), 0).unwrap();
        node.attach(consumed, u32::MAX / 2);
        node.events.clear();
        let mut rng = Rng(seed);
        SpaceWorld {
            node,
            load: DrawnLoad::draw(&mut rng),
            rng,
            alarm_bytes: 0,
            confirmed_bytes: 0,
            held_steps: 0,
            consumed,
            expiring,
            parked,
            sent: BTreeMap::new(),
            live: BTreeMap::new(),
        }
    }

    /// The defaults, each a 1024th.
    fn open(disk: &SimDisk) -> CompactionHarness {
        let mut node = CompactionHarness::open_with(disk, GARBAGE_BYTES, |options| {
            options.checkpoint_bytes = 2 * SEGMENT_BYTES;
            options.compaction_bytes_per_second = SEGMENT_BYTES / 2;
        });
        node.event_loop.engine.set_waits_for_space(true);
        node
    }

    pub fn crash(&mut self) {
        self.wait_ticks(1);
        let (now, next_token) = (self.now(), self.node.next_token);
        self.node = SpaceWorld::open(&self.node.disk.crash(CrashLoss::Some(self.rng.next_u64())));
        (self.node.event_loop.now, self.node.next_token) = (now, next_token);
        self.live.values_mut().for_each(|it| it.delivered = None);
        self.node.attach(self.consumed, u32::MAX / 2);
    }

    fn now(&self) -> Millis {
        self.node.event_loop.now
    }

    pub fn has_alarm(&self) -> bool {
        self.node.event_loop.engine.disk_full()
            || self
                .node
                .disk
                .free_bytes()
                .is_some_and(|free| free < self.alarm_bytes)
    }

    pub fn live_bytes(&self) -> u64 {
        self.live.values().map(|it| it.bytes).sum()
    }

    /// What the manual allows the data directory to take.
    pub fn promised_bytes(&self) -> u64 {
        // Two checkpoints, or a page and the free slots beside it.
        let index_bytes = SEGMENT_BYTES + 2 * 16 * (self.live.len() * self.load.fan_out) as u64;
        2 * self.live_bytes() + GARBAGE_BYTES + RESERVE_BYTES + index_bytes
    }

    /// Sends as much as the node admits.
    pub fn loaded_tick(&mut self) {
        let mut due_bytes = 0;
        for _ in 0..STEPS_PER_TICK {
            let engine = &self.node.event_loop.engine;
            let is_held = engine.publisher_pace(PUBLISHER, self.now()) == PublisherPace::Held;
            self.held_steps += u64::from(is_held);
            if !is_held && !self.has_alarm() {
                due_bytes += (self.load.bytes_per_tick / STEPS_PER_TICK) as i64;
            }
            while due_bytes > 0 {
                due_bytes -= self.publish() as i64;
            }
            self.step();
        }
        self.end_due_messages();
    }

    pub fn wait_ticks(&mut self, ticks: u64) {
        for _ in 0..ticks {
            (0..STEPS_PER_TICK).for_each(|_| self.step());
            self.end_due_messages();
        }
    }

    /// Waits, and lets the store do its idle work once a second.
    pub fn wait_seconds(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.node.event_loop.engine.records.store.idle();
            self.wait_ticks(TICKS_PER_SECOND);
        }
    }

    pub fn purge(&mut self) {
        self.wait_ticks(1);
        for queue in self.parked.clone() {
            let token = self.node.token();
            self.node
                .event_loop
                .commands
                .push(SESSION, Command::Purge { token, queue });
        }
        self.live.retain(|_, message| message.ends.is_some());
    }

    /// Reads every live message from the disk. The node must be idle.
    pub fn check_messages(&mut self) {
        assert_eq!(self.node.status(self.expiring), (0, 0), "not expired");
        let (ready, unsettled) = self.node.status(self.consumed);
        let held = ready + unsettled + self.node.status(self.parked[0]).0;
        assert_eq!(held, self.live.len() as u64);
        let wanted: Vec<MessageRef> = self.live.keys().copied().collect();
        for (message, record) in self.node.records(&wanted) {
            let record = broker::record::Record::decode(&record).unwrap();
            assert_eq!(record.body()[0], self.live[&message].filling, "{message}");
        }
    }

    fn publish(&mut self) -> u64 {
        let (load, now, kind) = (self.load, self.now(), self.rng.below(100));
        let is_parked = kind < load.parked_share;
        let expires = !is_parked && kind < load.parked_share + load.expiring_share;
        let (queues, ends) = if is_parked {
            (self.parked[..load.fan_out].to_vec(), None)
        } else if expires {
            (vec![self.expiring], Some(now.plus(load.lifetime_ms)))
        } else {
            let is_late = kind >= 100 - load.late_share;
            let lifetime_ms = u64::from(is_late) * self.rng.below(load.lifetime_ms);
            (vec![self.consumed], Some(now.plus(lifetime_ms)))
        };
        let token = self.node.token();
        let body = vec![token.0 as u8; 1 + self.rng.below(load.body_bytes_max) as usize];
        let mut envelope = Envelope::new(StoredLanguage::Amqp.id(), "", "", now);
        envelope.persistent = true;
        envelope.body = 2..2 + body.len() as u32;
        envelope.expires = ends.filter(|_| expires);
        let destinations: Vec<_> = queues.into_iter().map(Destination::Queue).collect();
        let publish = PublishCommand {
            token: Some(token),
            envelope: &envelope,
            destinations: &destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        self.node
            .event_loop
            .commands
            .publish(PUBLISHER, publish, &[&[0, 0], &body]);
        let bytes = body.len() as u64 + MESSAGE_BYTES;
        let message = ModelledMessage {
            bytes,
            filling: body[0],
            ends,
            expires,
            delivered: None,
        };
        self.sent.insert(token.0, message);
        bytes
    }

    fn end_due_messages(&mut self) {
        let now = self.now();
        let is_due = |_: &MessageRef, it: &mut ModelledMessage| {
            it.ends.is_some_and(|at| at <= now) && (it.expires || it.delivered.is_some())
        };
        let ended = self.live.extract_if(.., is_due);
        let positions = ended.filter_map(|(_, it)| it.delivered).collect();
        self.acknowledge(positions);
    }

    fn acknowledge(&mut self, positions: Vec<Position>) {
        if !positions.is_empty() {
            let settle = Command::Settle {
                queue: self.consumed,
                positions: Positions::Many(positions),
                outcome: DeliveryOutcome::Accept,
            };
            self.node.event_loop.commands.push(SESSION, settle);
        }
    }

    /// The disk has time for one slice of compaction.
    fn step(&mut self) {
        let now = self.now().plus(STEP_MS);
        self.node.event_loop.now = now;
        let engine = &mut self.node.event_loop.engine;
        engine.set_disk_alarm_bytes(self.alarm_bytes);
        engine
            .records
            .store
            .step_after(Duration::from_millis(STEP_MS));
        for turn in 0.. {
            assert!(turn < ROUNDS_MAX, "the node never rests");
            let event_loop = &self.node.event_loop;
            let deadlines = [event_loop.deadline(), event_loop.engine.upkeep_deadline()];
            let is_due = deadlines.into_iter().flatten().any(|at| at <= now);
            if !(self.node.is_woken.swap(false, Ordering::Relaxed)
                || is_due
                || event_loop.has_work())
            {
                break;
            }
            self.node.turn();
        }
        for event in std::mem::take(&mut self.node.events) {
            match event {
                Event::Stored { token, message, .. } => {
                    let sent = self.sent.remove(&token.0).unwrap();
                    self.confirmed_bytes += sent.bytes;
                    self.live.insert(message, sent);
                }
                Event::Deliver(delivery) => match self.live.get_mut(&delivery.message) {
                    Some(message) => message.delivered = Some(delivery.position),
                    // A crash has lost its acknowledgement, or its confirm.
                    None => self.acknowledge(vec![delivery.position]),
                },
                _ => {}
            }
        }
    }
}
