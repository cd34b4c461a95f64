//! Random commands of clients, except publishing (see `publishers`).

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeleteCondition, DeliveryOutcome, Exclusivity,
    ForwardOptions, PartitionRead, Positions, StreamStart,
};
use broker::id::{ConsumerId, Position, QueueId, SessionId};
use formats::partition::tag_hash;

use super::judge::{ExpectedState, HolderId};
use super::message::parity_filter;
use super::partitions::PARTITIONS;
use super::queues::SimQueue;
use super::scenario::{
    NOBODY, SESSIONS, SimConsumer, SimHolder, SimMessageKey, SimRequest, SimScenario,
};

/// Queues to consume from.
const SOURCES: [SimQueue; 10] = super::queues::QUEUES;
const CONSUMERS_MAX: usize = 12;

impl SimScenario {
    /// Sends some random commands.
    pub fn act(&mut self) {
        // Time is constant within a batch.
        if self.node.once_in(16) {
            self.advance_time();
        }
        for _ in 0..1 + self.node.rng.below(3) {
            match self.node.rng.below(100) {
                0..22 => self.publish_some(),
                22..27 => self.transaction(),
                27..30 => self.delay(),
                30..34 => self.publish_numbered(),
                34..42 => self.append(),
                42..50 => self.attach(),
                50..53 => self.get(),
                53..73 => self.settle_some(),
                73..78 => self.barrier(),
                78..81 => self.give_credit(),
                81..83 => self.toggle_delivery(),
                83..85 => self.detach(),
                85 => self.end_one_session(),
                86..91 => self.read(),
                91..94 => self.commit_offset(),
                94..97 => self.purge(),
                _ => self.delete_or_declare(),
            }
        }
    }

    pub fn random_session(&mut self) -> SessionId {
        self.sessions[self.node.rng.below(SESSIONS as u64) as usize]
    }

    pub fn number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number - 1
    }

    fn random_source(&mut self) -> Option<QueueId> {
        let queue = SOURCES[self.node.rng.below(SOURCES.len() as u64) as usize];
        let there = queue != SimQueue::Temporary || !self.deleting;
        self.ids.id(queue).filter(|_| there)
    }

    fn attach(&mut self) {
        let Some(queue) = self.random_source() else {
            return;
        };
        if self.consumers.len() >= CONSUMERS_MAX {
            return;
        }
        if self.node.once_in(6) {
            return self.read_stream();
        }
        let mode = match self.node.rng.below(6) {
            0 => AckMode::Auto,
            1 => AckMode::Browse,
            _ => AckMode::Manual,
        };
        let parity = match self.node.rng.below(4) {
            0 => Some("even"),
            1 => Some("odd"),
            _ => None,
        };
        let credit = match self.node.rng.below(20) {
            0 => u64::MAX,
            _ => self.node.rng.below(30),
        };
        self.attach_to(queue, mode, parity, credit);
    }

    pub fn attach_to(
        &mut self,
        queue: QueueId,
        mode: AckMode,
        parity: Option<&'static str>,
        allowance: u64,
    ) {
        let (consumer, session) = (self.consumer(), self.random_session());
        let credit = match allowance {
            u64::MAX => Credit::Unlimited,
            0 => Credit::None,
            some => Credit::Set(some as u32),
        };
        let options = ConsumerOptions {
            ack_mode: mode,
            exclusivity: Exclusivity::Shared,
            priority: self.node.rng.below(2) as i32,
            filter: parity.map(parity_filter),
            credit,
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let token = self.node.token();
        let attach = Command::Attach {
            token,
            consumer,
            queue,
            options,
        };
        self.node.batch().push(session, attach);
        self.pending.insert(token, SimRequest::Attach);
        self.report_consumer(queue);
        let receiver = SimConsumer {
            session,
            queue,
            mode,
            parity,
            credit: allowance,
            next_offset: None,
        };
        self.consumers.insert(consumer, receiver);
    }

    fn report_consumer(&mut self, queue: QueueId) {
        let queue = self.ids.queue(queue).expect("it exists");
        self.queues.consumed(queue);
    }

    fn get(&mut self) {
        let Some(queue) = self.random_source() else {
            return;
        };
        let (session, token) = (self.random_session(), self.node.token());
        let mode = match self.node.once_in(3) {
            true => AckMode::Auto,
            false => AckMode::Manual,
        };
        let get = Command::Get {
            token,
            queue,
            holder: ConsumerId(session.0 << 32),
            ack_mode: mode,
            ack_timeout_ms: None,
        };
        self.node.batch().push(session, get);
        self.report_consumer(queue);
        self.pending
            .insert(token, SimRequest::Get { session, mode });
    }

    pub fn pick_delivered(
        &mut self,
        wanted: impl Fn(&SimMessageKey) -> bool,
    ) -> Option<SimMessageKey> {
        let held: Vec<_> = self
            .copies
            .iter()
            .filter(|(key, copy)| copy.holder.is_some() && wanted(key))
            .map(|(key, _)| *key)
            .collect();
        let at = self.node.rng.below(held.len().max(1) as u64) as usize;
        held.get(at).copied()
    }

    pub fn settle_some(&mut self) {
        for _ in 0..1 + self.node.rng.below(12) {
            let Some(key) = self.pick_delivered(|_| true) else {
                return;
            };
            match self.node.rng.below(12) {
                0..6 => self.acknowledge(key),
                6..9 => self.release(key),
                _ => self.dead_letter(key),
            }
        }
    }

    /// Settles a delivery.
    fn settle(&mut self, key: SimMessageKey, outcome: DeliveryOutcome) -> SimHolder {
        let holder = self.copies[&key].holder.expect("held");
        let settle = Command::Settle {
            queue: holder.queue,
            positions: Positions::One(holder.position),
            outcome,
        };
        self.node.batch().push(holder.session, settle);
        holder
    }

    pub fn acknowledge(&mut self, key: SimMessageKey) {
        self.settle(key, DeliveryOutcome::Accept);
        self.report_settled(key);
    }

    fn release(&mut self, key: SimMessageKey) {
        let (outcome, is_counted) = match self.node.rng.below(4) {
            0 => (DeliveryOutcome::Release, false),
            1 => (DeliveryOutcome::ReleaseCounted, true),
            2 => (DeliveryOutcome::ReleaseFailed, key.0.counts_returns()),
            _ => (DeliveryOutcome::ReleaseUntouched, false),
        };
        let is_unseen = outcome == DeliveryOutcome::ReleaseUntouched;
        let holder = self.settle(key, outcome);
        match is_unseen {
            true => self.queues.released_unseen(holder.received),
            false => self.queues.released(key),
        }
        let copy = self.copies.get_mut(&key).expect("held");
        copy.holder = None;
        copy.returning |= is_counted || (key.0.counts_returns() && !is_unseen);
        if is_counted {
            copy.attempts.0 = copy.attempts.0.saturating_add(1);
            copy.attempts.1 = copy.attempts.1.saturating_add(1);
        }
    }

    /// Rejects, expires or forwards, depending on the queue.
    fn dead_letter(&mut self, key: SimMessageKey) {
        let reject = DeliveryOutcome::Reject {
            fallback: None,
            cause: None,
        };
        let outcome = match key.0 {
            SimQueue::Plain => {
                let token = self.node.token();
                self.pending.insert(token, SimRequest::Forward(key));
                DeliveryOutcome::Forward(ForwardOptions {
                    address: "".into(),
                    key: SimQueue::Archive.name().into(),
                    partition: None,
                    queue: None,
                    due: None,
                    token: Some(token),
                    attempts: 0,
                })
            }
            SimQueue::Expiring if self.node.once_in(2) => DeliveryOutcome::Expired,
            _ => reject,
        };
        let holder = self.settle(key, outcome);
        let next = match key.0 {
            SimQueue::Plain => Some(SimQueue::Archive),
            queue => queue.dead_letters(),
        };
        match next {
            Some(next) => {
                self.copies.get_mut(&key).expect("held").holder = None;
                self.report_dead_letter(key, next, HolderId(holder.session.0));
            }
            None => self.report_settled(key),
        }
    }

    /// When the barrier is answered, all earlier commands are durable.
    pub fn barrier(&mut self) {
        let (mut settled, mut stored, mut counted) = (Vec::new(), Vec::new(), Vec::new());
        for (key, copy) in &self.copies {
            let judged = &self.queues.copies[key];
            match judged.state {
                ExpectedState::Settling(_) | ExpectedState::Settled => settled.push(*key),
                ExpectedState::Live => {
                    if judged.confirmed && SimScenario::is_durable(key.0) {
                        stored.push(*key);
                    }
                    if copy.attempts.0 == copy.attempts.1 {
                        counted.push((*key, copy.attempts.0));
                    }
                }
                ExpectedState::Unknown | ExpectedState::Gone | ExpectedState::Absent => {}
            }
        }
        let offsets = self.partitions.judge.current_commits();
        let (session, token) = (self.random_session(), self.node.token());
        self.node.batch().push(session, Command::Barrier { token });
        self.pending.insert(
            token,
            SimRequest::Barrier {
                settled,
                stored,
                counted,
                offsets,
            },
        );
    }

    fn give_credit(&mut self) {
        let known: Vec<_> = self.consumers.keys().copied().collect();
        for consumer in known {
            let count = self.node.rng.below(40) as u32;
            let receiver = self.consumers.get_mut(&consumer).expect("known");
            let fetches = receiver.credit == 0 && self.node.rng.below(2) == 0;
            let command = if fetches {
                Command::Fetch { consumer, count }
            } else {
                let credit = Credit::Add(count);
                Command::Credit { consumer, credit }
            };
            receiver.credit = receiver.credit.saturating_add(u64::from(count));
            self.node.batch().push(receiver.session, command);
        }
    }

    fn toggle_delivery(&mut self) {
        let session = self.random_session();
        let command = if self.paused.remove(&session) {
            Command::Resume
        } else {
            self.paused.insert(session);
            Command::Pause
        };
        self.node.batch().push(session, command);
    }

    fn detach(&mut self) {
        let known: Vec<_> = self
            .consumers
            .iter()
            .map(|(id, r)| (*id, r.session))
            .collect();
        let at = self.node.rng.below(known.len().max(1) as u64) as usize;
        let Some((consumer, session)) = known.get(at).copied() else {
            return;
        };
        let token = self.node.token();
        self.node
            .batch()
            .push(session, Command::Detach { token, consumer });
        self.pending.insert(token, SimRequest::Detach(consumer));
    }

    fn end_one_session(&mut self) {
        let session = self.random_session();
        self.end_session(session);
    }

    pub fn end_sessions(&mut self) {
        for session in self.sessions {
            self.end_session(session);
        }
    }

    /// Ends a session and starts a new one in its place.
    fn end_session(&mut self, session: SessionId) {
        self.node
            .batch()
            .push(session, Command::End { token: None });
        self.last_session += 1;
        for place in &mut self.sessions {
            if *place == session {
                *place = SessionId(self.last_session);
            }
        }
        self.consumers.retain(|_, r| r.session != session);
        self.paused.remove(&session);
        self.pending.retain(|_, ask| match ask {
            SimRequest::Get { session: of, .. } | SimRequest::Read { session: of, .. } => {
                *of != session
            }
            _ => true,
        });
        for copy in self.copies.values_mut() {
            if copy.holder.is_some_and(|holder| holder.session == session) {
                copy.holder = None;
            }
        }
        self.queues.holder_closed(HolderId(session.0));
    }

    fn read(&mut self) {
        let partition = self.node.rng.below(u64::from(PARTITIONS)) as u32;
        let offset = self
            .node
            .rng
            .below(self.partitions.judge.end(partition) + 2);
        let wanted = ["work", "home"][self.node.rng.below(2) as usize];
        let tag = self.node.once_in(2).then_some(wanted);
        let (session, token) = (self.random_session(), self.node.token());
        let wait = self.node.rng.below(3_000);
        let read = PartitionRead {
            group: None,
            partition: self.partitions.id(partition),
            offset: Position(offset),
            messages_max: 1 + self.node.rng.below(40) as u32,
            bytes_max: 1 + self.node.rng.below(60_000) as u32,
            tags: tag.map(|tag| [tag_hash(tag)].into()),
            filter: None,
            wait_until: self.node.once_in(2).then(|| self.node.now.plus(wait)),
        };
        self.node
            .batch()
            .push(session, Command::Read { token, read });
        let ask = SimRequest::Read {
            session,
            partition,
            offset,
            tag,
        };
        self.pending.insert(token, ask);
    }

    fn commit_offset(&mut self) {
        let partition = self.node.rng.below(u64::from(PARTITIONS)) as u32;
        let group = self.node.rng.below(self.partitions.groups.len() as u64) as usize;
        let (id, of) = (self.partitions.groups[group], self.partitions.id(partition));
        let session = self.random_session();
        if self.node.once_in(3) {
            let token = self.node.token();
            let judge = &self.partitions.judge;
            let place = judge.current_commit(group as u64, partition);
            let cursor = Command::Cursor {
                token,
                group: id,
                partition: of,
            };
            self.node.batch().push(session, cursor);
            let commit = (group as u64, partition, place);
            self.pending.insert(token, SimRequest::Cursor(commit));
            return;
        }
        let offset = self
            .node
            .rng
            .below(self.partitions.judge.end(partition) + 1);
        let judge = &mut self.partitions.judge;
        judge.offset_committed(group as u64, partition, offset);
        let cursor = Command::SetCursor {
            group: id,
            partition: of,
            offset: Position(offset),
        };
        self.node.batch().push(session, cursor);
    }

    fn purge(&mut self) {
        let queue = [SimQueue::Plain, SimQueue::Temporary, SimQueue::Volatile]
            [self.node.rng.below(3) as usize];
        let there = queue != SimQueue::Temporary || !self.deleting;
        let Some(id) = self.ids.id(queue).filter(|_| there) else {
            return;
        };
        let mut is_exact = !self.may_be_damaged(queue);
        let mut keys = Vec::new();
        for (key, copy) in &self.copies {
            let judged = &self.queues.copies[key];
            let is_ready = judged.state == ExpectedState::Live && judged.holder.is_none();
            if key.0 != queue || !is_ready {
                continue;
            }
            // A released message may not be back yet. A message of a volatile queue may not have
            // arrived while another part of its publish waits for the disk.
            is_exact &= !copy.returning && (judged.confirmed || SimScenario::is_durable(queue));
            if judged.confirmed {
                keys.push(*key);
            }
        }
        if !is_exact {
            return;
        }
        // It is unknown when the broker removes which of them.
        for key in &keys {
            self.queues.settle_requested(*key, NOBODY);
        }
        let (session, token) = (self.random_session(), self.node.token());
        self.node
            .batch()
            .push(session, Command::Purge { token, queue: id });
        self.pending
            .insert(token, SimRequest::Purge { keys, is_exact });
    }

    fn delete_or_declare(&mut self) {
        let session = self.random_session();
        if self.deleting || self.ids.id(SimQueue::Temporary).is_none() {
            return;
        }
        let condition = DeleteCondition {
            if_unused: self.node.once_in(3),
            if_empty: self.node.once_in(3),
        };
        let token = self.node.token();
        let delete = Command::DeleteQueue {
            token,
            namespace: SimQueue::Temporary.namespace(),
            name: SimQueue::Temporary.name().into(),
            condition,
        };
        self.node.batch().push(session, delete);
        let copies = self.copies.iter();
        let held = copies.filter(|(_, copy)| copy.holder.is_some());
        let held = held.map(|(key, _)| *key).collect();
        self.pending
            .insert(token, SimRequest::Delete { condition, held });
        self.deleting = true;
    }

    fn advance_time(&mut self) {
        let ms = match self.node.rng.below(4) {
            0 => 3_000,
            _ => self.node.rng.below(300),
        };
        self.node.now = self.node.now.plus(ms);
    }
}
