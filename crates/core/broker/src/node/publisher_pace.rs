//! Decides how fast the owner of a session may pass on new messages, so that publishers do not starve
//! consumers, or outrun compaction or the disk.

use std::collections::{BTreeMap, BTreeSet};

use super::Node;
use super::unsynced_publishers::UnsyncedPublishers;
use crate::command_batch::{Command, CommandBatch, Destination};
use crate::dispatch::LeadTarget;
use crate::id::{Millis, QueueId, SessionId, ShardId};
use crate::map::IdMap;
use crate::streams::StreamCommand;

/// How fast a session may publish.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PublisherPace {
    Free,
    /// Consumers are working through a backlog. They need turns, so batches should be small.
    Shared,
    /// It has flooded a queue or partition, and is ahead of consumers that have no room. It should wait for
    /// them unless they are slow. Otherwise its pace is `Shared` or `Free`.
    Ahead {
        is_shared: bool,
    },
    /// The session has published to a queue whose consumers wait for the broker and have fallen behind, or to a
    /// log that waits for free space, or it has more than its share of too many unsynced bytes.
    Held,
}

/// The paces of all sessions at one time, for another thread.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PublisherPaces {
    pub is_shared: bool,
    /// Those that are ahead or held.
    pub slowed: BTreeMap<SessionId, PublisherPace>,
}

impl PublisherPaces {
    pub fn of(&self, session: SessionId) -> PublisherPace {
        match self.slowed.get(&session) {
            Some(pace) => *pace,
            None if self.is_shared => PublisherPace::Shared,
            None => PublisherPace::Free,
        }
    }
}

/// The sessions whose consumers have fallen behind.
#[derive(Default)]
pub(super) struct PacedSessions {
    /// Have published to a congested queue; each with one of these queues.
    congesting: IdMap<SessionId, QueueId>,
    /// Have flooded a target where floods are ahead; each with one of these targets.
    leading: IdMap<SessionId, LeadTarget>,
    /// While the log waits for free space: the sessions that have published to it since.
    filling: Option<BTreeSet<SessionId>>,
    pub unsynced: UnsyncedPublishers,
}

impl Node {
    pub fn publisher_pace(&self, session: SessionId, now: Millis) -> PublisherPace {
        let queue = self.paced.congesting.get(&session);
        let is_filling = self
            .paced
            .filling
            .as_ref()
            .is_some_and(|it| it.contains(&session));
        if is_filling
            || self.paced.unsynced.is_held(session)
            || queue.is_some_and(|queue| self.is_congested(*queue))
        {
            return PublisherPace::Held;
        }
        let lag = |shard: ShardId| &self.shards[shard].dispatch.lag;
        let mut shards = self.shards.values();
        let is_shared = shards.any(|shard| shard.dispatch.lag.serves_backlog(now));
        let target = self.paced.leading.get(&session);
        match target.filter(|target| self.is_ahead(**target)) {
            Some(LeadTarget::Queue(queue)) if lag(queue.shard()).is_lagging(*queue) => {
                PublisherPace::Held
            }
            Some(_) => PublisherPace::Ahead { is_shared },
            None if is_shared => PublisherPace::Shared,
            None => PublisherPace::Free,
        }
    }

    pub fn publisher_paces(&self, now: Millis) -> PublisherPaces {
        let paced = &self.paced;
        let known = paced.congesting.keys().chain(paced.leading.keys());
        let known = known.chain(paced.filling.iter().flatten());
        let known = known.chain(paced.unsynced.sessions());
        let paces = known.map(|session| (*session, self.publisher_pace(*session, now)));
        let is_slowed = |pace| matches!(pace, PublisherPace::Ahead { .. } | PublisherPace::Held);
        let mut shards = self.shards.values();
        PublisherPaces {
            is_shared: shards.any(|shard| shard.dispatch.lag.serves_backlog(now)),
            slowed: paces.filter(|(_, pace)| is_slowed(*pace)).collect(),
        }
    }

    /// While it is set, each session is held once it has published to the log. Returns whether this releases one.
    pub fn set_awaits_space(&mut self, awaits_space: bool) -> bool {
        if awaits_space {
            self.paced.filling.get_or_insert_default();
            return false;
        }
        self.paced
            .filling
            .take()
            .is_some_and(|held| !held.is_empty())
    }

    /// Notes the sessions that publish to a log which waits for free space.
    pub(super) fn note_filling(&mut self, batch: &CommandBatch) {
        let Some(filling) = &mut self.paced.filling else {
            return;
        };
        for (session, command) in &batch.commands {
            if matches!(command, Command::Publish { copies, .. } if copies[ShardId::LOG].is_some())
                || matches!(command, Command::Stream(it) if matches!(**it, StreamCommand::Append(_)))
            {
                filling.insert(*session);
            }
        }
    }

    fn is_congested(&self, queue: QueueId) -> bool {
        self.shards[queue.shard()].dispatch.lag.is_congested(queue)
    }

    fn is_ahead(&self, target: LeadTarget) -> bool {
        let mut shards = self.shards.values();
        shards.any(|shard| shard.dispatch.leads.is_ahead(target))
    }

    /// Notes the sessions that publish to congested queues.
    pub(super) fn note_congesting(&mut self, batch: &CommandBatch) {
        let mut shards = self.shards.values();
        if !shards.any(|shard| shard.dispatch.lag.has_congested()) {
            return self.paced.congesting.clear();
        }
        for (session, command) in &batch.commands {
            let Command::Publish { copies, .. } = command else {
                continue;
            };
            for shard in ShardId::ALL {
                let Some(copy) = copies[shard] else { continue };
                let head = batch.head(shard, copy);
                for destination in head.destinations.as_slice() {
                    if let Destination::Queue(queue) = *destination
                        && self.is_congested(queue)
                    {
                        self.paced.congesting.insert(*session, queue);
                    }
                }
            }
        }
    }

    /// Adds the messages of floods to the leads, and notes the sessions that are ahead.
    pub(super) fn note_floods(&mut self, batch: &CommandBatch) {
        let mut shards = self.shards.values();
        if batch.floods.is_empty() || shards.all(|shard| shard.dispatch.leads.is_empty()) {
            return;
        }
        let floods = batch.floods.iter();
        for flood in floods.filter_map(|range| batch.commands.get(range.clone())) {
            let mut ahead = None;
            for (session, command) in flood {
                let Command::Publish { copies, .. } = command else {
                    continue;
                };
                for shard in ShardId::ALL {
                    let Some(copy) = copies[shard] else { continue };
                    let head = batch.head(shard, copy);
                    let leads = &mut self.shards[shard].dispatch.leads;
                    for destination in head.destinations.as_slice() {
                        if let Some(target) = leads.flooded(*destination, head.size) {
                            ahead = Some((*session, target));
                        }
                    }
                }
            }
            self.paced.leading.extend(ahead);
        }
    }
}

impl PacedSessions {
    pub fn ended(&mut self, session: SessionId) {
        self.congesting.remove(&session);
        self.leading.remove(&session);
        if let Some(filling) = &mut self.filling {
            filling.remove(&session);
        }
    }
}
