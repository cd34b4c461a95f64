//! The node of the [harness](crate::harness), with its log in memory.

use std::collections::HashMap;
use std::convert::Infallible;

use broker::command_batch::{CommandBatch, record_ranges};
use broker::event::{Effects, Event, Load, Records, ShardEntry};
use broker::id::{Index, MessageRef, Millis, NamespaceId, SessionId, ShardId};
use broker::node::{Node, NodeConfig, PublisherPace};
use broker::properties::Properties;
use broker::record::Record;
use broker::schedule::{CronRule, JobCopy, RewrittenMessage, Schedule};
use broker::timeline::{MessageIdentity, TimelineRecorder};
use broker::topology::{RoutingRules, Topology};
use gateway::event_loop::Engine;

/// A node whose log is in memory.
pub(crate) struct HarnessEngine {
    pub node: Node,
    pub config: NodeConfig,
    pub rules: RoutingRules,
    pub log: HarnessLog,
    pub effects: Effects,
    pub log_speed: LogSpeed,
    /// The last entry appended to the log and not yet synced.
    pub unsynced: Option<Index>,
}

/// When log entries become durable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogSpeed {
    AtOnce,
    /// One step later.
    Slow,
    /// Not before the log continues.
    Stopped,
}

/// The log entries and the readable records.
#[derive(Default)]
pub struct HarnessLog {
    pub entries: Vec<ShardEntry>,
    pub records: HashMap<MessageRef, Vec<u8>>,
    /// Searches report that they have skipped a part of the log.
    pub(crate) is_partly_indexed: bool,
}

impl HarnessEngine {
    /// Replays the log with a new node.
    pub fn restart(&mut self, now: Millis) {
        let is_replicated = self.node.topology().is_replicated();
        self.node = Node::new(self.config.clone());
        if is_replicated {
            self.node.set_replicated();
        }
        self.effects = Effects::default();
        self.unsynced = None;
        self.log
            .records
            .retain(|message, _| message.shard() == ShardId::LOG);
        for entry in &self.log.entries {
            let metas: Vec<_> = entry
                .heads
                .iter()
                .map(|head| {
                    let mut meta = Vec::new();
                    head.encode_meta(&mut meta);
                    (head.size, meta)
                })
                .collect();
            let mut metas = metas.iter().map(|(size, meta)| (*size, meta.as_slice()));
            self.node
                .replay(entry.index, entry.time, &mut metas, &entry.facts)
                .expect("what was logged can be replayed");
        }
        self.node.begin_lead(now);
        self.use_rules();
    }

    pub fn use_rules(&mut self) {
        let rules = self.rules.clone();
        self.node.set_routing_rules(NamespaceId::DEFAULT, rules);
    }

    /// All records are in memory, so a requested one was deleted or never existed.
    fn fail_load(&mut self, load: Load) {
        let messages = match load {
            Load::Records(messages) => messages,
            Load::Candidates { number, query } => {
                if self.log.is_partly_indexed {
                    self.node.candidates_skipped(number);
                }
                let found = self.log.candidates(&query);
                return self.node.candidates(number, Ok(&found));
            }
            Load::Page(_) => panic!("no page was ever written, and {load:?} is asked for"),
        };
        for message in messages {
            assert!(
                self.log.record(message).is_none(),
                "{message:?} is in memory"
            );
            self.node.record_gone(message);
        }
    }
}

impl Engine for HarnessEngine {
    type Error = Infallible;

    fn topology(&self) -> &Topology {
        self.node.topology()
    }

    fn queue_report(&self, queue: broker::id::QueueId) -> Option<broker::counters::QueueReport> {
        self.node.queue_report(queue)
    }

    fn queue_sizes(&self, queue: broker::id::QueueId) -> Option<broker::counters::QueueSizes> {
        self.node.queue_sizes(queue)
    }

    fn records(&self) -> &dyn Records {
        &self.log
    }

    fn complete(&mut self) -> Result<bool, Infallible> {
        Ok(false)
    }

    fn has_work(&self) -> bool {
        let can_sync = self.log_speed != LogSpeed::Stopped;
        self.node.has_work() || self.unsynced.is_some() && can_sync
    }

    fn deadline(&self) -> Option<Millis> {
        self.node.deadline()
    }

    fn publisher_pace(&self, session: SessionId, now: Millis) -> PublisherPace {
        self.node.publisher_pace(session, now)
    }

    fn time_skipped(&mut self, ms: u64) {
        self.node.time_skipped(ms);
    }

    fn has_room_for_job(&self, user: &str) -> bool {
        self.node.has_room_for_job(user)
    }

    fn rationed_node(&mut self) -> Option<&mut Node> {
        Some(&mut self.node)
    }

    fn timeline_recorder(&mut self) -> Option<&mut TimelineRecorder> {
        Some(self.node.recorder_mut())
    }

    fn set_alarm(&mut self, is_raised: bool) {
        self.node.set_alarm(is_raised);
    }

    fn step(&mut self, batch: CommandBatch, now: Millis) -> Result<usize, Infallible> {
        self.node.handle(batch, now, &self.log, &mut self.effects);
        let (mut synced, mut messages) = (None, 0);
        for entry in std::mem::take(&mut self.effects.entries) {
            messages += entry.heads.len();
            synced = self.log.append(entry).or(synced);
        }
        let before = std::mem::replace(&mut self.unsynced, synced);
        let synced = match self.log_speed {
            LogSpeed::AtOnce => self.unsynced.take().or(before),
            LogSpeed::Slow => before,
            LogSpeed::Stopped => {
                self.unsynced = synced.or(before);
                None
            }
        };
        if let Some(index) = synced {
            self.node.synced(index);
        }
        self.node.advance(now, &self.log, &mut self.effects);
        for load in std::mem::take(&mut self.effects.loads) {
            self.fail_load(load);
        }
        Ok(messages)
    }

    fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.effects.events)
    }

    fn events_delivered(&mut self, emptied: Vec<Event>) {
        self.effects.events = emptied;
        for message in self.effects.released.drain(..) {
            self.log.records.remove(&message);
        }
    }

    fn commit(&mut self) -> bool {
        false
    }

    fn commit_in_background(&mut self) {}
}

impl HarnessLog {
    /// Stores the records of a log entry, and the entry itself unless it is volatile.
    fn append(&mut self, mut frame: ShardEntry) -> Option<Index> {
        frame.fill_bodies();
        for (slot, range) in record_ranges(&frame.heads).enumerate() {
            let message = MessageRef::new(frame.shard, frame.index, slot as u16);
            self.records.insert(message, frame.records[range].to_vec());
        }
        if frame.shard == ShardId::VOLATILE {
            return None;
        }
        let index = frame.index;
        self.entries.push(ShardEntry {
            records: Vec::new().into(),
            ..frame
        });
        Some(index)
    }
}

impl Records for HarnessLog {
    fn record(&self, message: MessageRef) -> Option<&[u8]> {
        self.records.get(&message).map(Vec::as_slice)
    }

    fn with_properties(&self, record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
        formats::view::with_properties(record, look);
    }

    fn body_of_packed(&self, message: &[u8]) -> std::ops::Range<u32> {
        formats::amqp10::chunks::body_of(message)
    }

    fn may_inflate(&self, record: &[u8]) -> bool {
        Record::decode(record).is_ok_and(|record| formats::convert::may_inflate(&record))
    }

    fn may_exceed_partition(&self, record: &Record<'_>) -> bool {
        formats::rocketmq::body::may_exceed_topic(record)
    }

    fn body_bytes_in_partition(&self, record: &Record<'_>) -> usize {
        formats::rocketmq::body::converted_bytes(record)
    }

    fn sampled_trace(&self, record: &Record<'_>) -> Option<[u8; 16]> {
        formats::identity::sampled_trace(record)
    }

    fn identity(&self, record: &Record<'_>) -> MessageIdentity {
        formats::identity::identity_of(record)
    }

    fn copy_of_job(
        &self,
        record: &Record<'_>,
        schedule: &Schedule<'_>,
        copy: JobCopy<'_>,
    ) -> Option<RewrittenMessage> {
        formats::openwire::job_copies::copy_of_job(record, schedule, copy)
    }

    fn next_cron_time(&self, rule: CronRule<'_>, after: Millis) -> Option<Millis> {
        formats::openwire::cron::next_cron_time(rule, after)
    }
}
