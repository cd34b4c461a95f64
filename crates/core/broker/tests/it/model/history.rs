//! In some runs, the queues keep histories, which are replayed to a third queue. The rules:
//! - A history has each message that is settled for good, once, and none that is still in its queue.
//! - A replay that was confirmed stores exactly its part of the history, in order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::AckMode;
use broker::event::Event;
use broker::id::{ConsumerId, Position, SessionId};
use broker::queue_history::{QueueHistoryCommand, ReplayEnd, ReplayOrder};
use broker::record::Record;

use super::{BrokerModel, ModelKey, ModelMessageState, QUEUES};
use crate::queue_history::replay_order;

pub const COPIES: &str = "copies";
const SESSION: SessionId = SessionId(97);

pub fn keeps_history(seed: u64) -> bool {
    seed % 11 < 5
}

impl BrokerModel {
    pub fn start_replay(&mut self) {
        let source = self.world.queue(QUEUES[self.rng.below(2) as usize]);
        let report = self.world.node.queue_report(source).expect("declared");
        let end = report.history.map_or(0, |history| history.messages);
        let positions = Position(self.rng.below(end + 1))..Position(end);
        let start = QueueHistoryCommand::StartReplay(Arc::new(ReplayOrder {
            rate: [0, 5, 50][self.rng.below(3) as usize],
            ..replay_order(source, positions, self.world.queue(COPIES))
        }));
        self.world.ask(SESSION, |token| start.with_token(token));
    }

    pub fn check_histories(&mut self, present: &BTreeSet<ModelKey>) {
        let seed = self.seed;
        while (self.world.node.queue_replays()).any(|(replay, _)| replay.end.is_none()) {
            self.world.tick(1000);
        }
        let mut copies = self.copies();
        for (queue, name) in QUEUES.iter().enumerate() {
            let id = self.world.queue(name);
            let history = self.world.whole_history(id);
            assert!(history.is_sorted_by_key(|settled| settled.settled));
            let names = history.iter().map(|it| self.world.message_name(it.message));
            let names = Vec::from_iter(names);
            let keys = names
                .iter()
                .map(|it| (queue, it.parse().expect("a number")));
            let keys = BTreeSet::from_iter(keys);
            assert_eq!(keys.len(), names.len(), "seed {seed}: kept twice");
            assert!(keys.is_disjoint(present), "seed {seed}: kept too early");
            assert!(keys.is_subset(&self.ever_settled), "seed {seed}");
            for (key, message) in self.messages.iter().filter(|(key, _)| key.0 == queue) {
                let is_settled = [ModelMessageState::Settled, ModelMessageState::Gone];
                let is_settled = is_settled.contains(&message.state);
                assert_eq!(keys.contains(key), is_settled, "seed {seed}: {key:?}");
            }
            let replays = self.world.node.queue_replays();
            for (replay, _) in replays.filter(|(replay, _)| replay.order.source == id) {
                assert!(matches!(replay.end, Some((ReplayEnd::Finished, _))));
                let positions = &replay.order.positions;
                let expected = &names[positions.start.0 as usize..positions.end.0 as usize];
                let stored = copies.remove(&replay.number).unwrap_or_default();
                assert_eq!(stored, expected, "seed {seed}: replay {}", replay.number);
            }
        }
        assert_eq!(copies, BTreeMap::new(), "seed {seed}: copies of no replay");
    }

    /// The names of the copies of each replay.
    fn copies(&mut self) -> BTreeMap<u64, Vec<String>> {
        let (queue, browser) = (self.world.queue(COPIES), ConsumerId(u64::MAX));
        self.world.attach(SESSION, browser, queue, AckMode::Browse);
        self.world.run();
        let mut copies: BTreeMap<u64, Vec<String>> = BTreeMap::new();
        for event in std::mem::take(&mut self.world.events) {
            if let Event::Deliver(delivery) = event
                && delivery.consumer == browser
            {
                let bytes = self.world.records.any(delivery.message).expect("stored");
                let mark = Record::decode(bytes).expect("a record").envelope.replay;
                let names = copies.entry(mark.expect("a copy").number).or_default();
                names.push(self.world.message_name(delivery.message));
            }
        }
        copies
    }
}
