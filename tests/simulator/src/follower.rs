//! A second node that replays the log entries of the simulated one, and must always have its digest.
//! It is restored from checkpoints of its own, at other indexes.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use broker::command_batch::MessageHead;
use broker::event::{PageSlot, ShardEntry};
use broker::id::{Index, ShardId};
use broker::node::Node;
use engine::{BrokerEngine, node_config};
use store::CheckedStore;

use super::counters::SimCounters;

/// The follower is restored from a checkpoint after each of this many entries.
const RESTORE_ENTRIES: usize = 37;

pub(crate) struct SimFollower {
    node: Node,
    /// All entries from index 1 on.
    log: Vec<ShardEntry>,
    applied: usize,
    channel: (Sender<ShardEntry>, Receiver<ShardEntry>),
    next_page: u64,
    pub counters: SimCounters,
}

/// The index of an entry, a slot, and the head that the log has there.
type OmittedHead = (usize, usize, MessageHead);

/// The heads without a record that a start replays.
pub(super) fn omitted_heads(store: &CheckedStore) -> Vec<OmittedHead> {
    let mut omitted = Vec::new();
    for entry in store.replay().map_while(Result::ok) {
        for head in entry.heads().filter(|head| head.record_bytes == 0) {
            let (index, slot) = (entry.index().number() as usize, head.slot.number().into());
            let head = MessageHead::decode_meta(0, head.meta).expect("written by us");
            omitted.push((index, slot, head));
        }
    }
    omitted
}

impl SimFollower {
    pub fn new() -> SimFollower {
        SimFollower {
            node: Node::new(node_config()),
            log: Vec::new(),
            applied: 0,
            channel: channel(),
            next_page: 0,
            counters: SimCounters::default(),
        }
    }

    /// Follows an engine that has just started. Its crash may have lost the end of the log, and with it the
    /// acknowledgements of `omitted` records. Only then does the follower need their heads to get the same digest.
    pub fn attach(&mut self, engine: &mut BrokerEngine, omitted: Vec<OmittedHead>) {
        engine.copy_entries_to(self.channel.0.clone());
        self.receive();
        let applied = engine.node().applied().0 as usize;
        self.log.truncate(applied);
        if self.applied > applied {
            (self.node, self.applied) = (Node::new(node_config()), 0);
        }
        if !omitted.is_empty() {
            (omitted.iter()).for_each(|_| self.counters.count("omitted record replayed"));
            self.replay_to(applied);
            if self.node.digest() != engine.node().digest() {
                self.counters
                    .count("acknowledgement of an omitted record lost");
                for (index, slot, head) in omitted {
                    Arc::make_mut(&mut self.log[index - 1].heads)[slot] = head;
                }
                (self.node, self.applied) = (Node::new(node_config()), 0);
            }
        }
        self.catch_up(engine.node());
    }

    /// Applies what the leader has applied, and compares the digests if that is anything.
    pub fn follow(&mut self, leader: &Node) {
        if leader.applied() != Index(self.applied as u64) {
            self.receive();
            self.catch_up(leader);
        }
    }

    fn receive(&mut self) {
        let entries = self.channel.1.try_iter();
        self.log
            .extend(entries.filter(|entry| entry.shard == ShardId::LOG));
    }

    fn catch_up(&mut self, leader: &Node) {
        let index = leader.applied();
        self.replay_to(index.0 as usize);
        let (own, leaders) = (self.node.digest(), leader.digest());
        assert_eq!(own, leaders, "a follower differs at log entry {index}");
    }

    fn replay_to(&mut self, index: usize) {
        while self.applied < index {
            replay(&mut self.node, &self.log[self.applied]);
            self.applied += 1;
            if self.applied.is_multiple_of(RESTORE_ENTRIES) {
                self.restore();
            }
        }
    }

    fn restore(&mut self) {
        let checkpoint = self.node.checkpoint(&mut |_| {
            self.next_page += 1;
            PageSlot(self.next_page)
        });
        self.node = Node::restore(node_config(), &checkpoint.state).expect("written by us");
    }
}

fn replay(node: &mut Node, entry: &ShardEntry) {
    let mut metas = vec![Vec::new(); entry.heads.len()];
    for (head, meta) in entry.heads.iter().zip(&mut metas) {
        head.encode_meta(meta);
    }
    let sizes = entry.heads.iter().map(|head| head.size);
    let mut metas = sizes.zip(metas.iter().map(Vec::as_slice));
    let replayed = node.replay(entry.index, entry.time, &mut metas, &entry.facts);
    replayed.expect("a follower accepts what the leader has logged");
}
