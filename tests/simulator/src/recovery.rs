//! Lists all queues and partitions after a crash, for the judge.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::{AckMode, Command, ConsumerOptions, Credit, Exclusivity, StreamStart};
use broker::event::Event;
use broker::id::{Millis, QueueId};

use super::deliveries::number_in;
use super::failure::{SimFailure, SimResult, ensure};
use super::judge::{AtomicGroup, AtomicGroupState, ExpectedState, PartitionListing};
use super::node::InjectedBug;
use super::queues::{QUEUES, SimQueue};
use super::scenario::{SCENARIO_SESSION, SENDER, SimCopy, SimMessageKey, SimRequest, SimScenario};

/// A delayed message may arrive this much later.
const TIMER_SLACK_MS: u64 = 1_000;

/// The messages in all queues, and their positions.
type QueueListing = BTreeMap<SimMessageKey, u64>;

impl SimScenario {
    /// Forgets everything that does not survive the process.
    pub fn forget_volatile_state(&mut self) {
        self.recovering = true;
        self.is_spill_damaged = false;
        self.consumers.clear();
        self.paused.clear();
        for copy in self.copies.values_mut() {
            copy.holder = None;
            copy.returning = false;
            copy.attempts.0 = copy.attempts.2.min(copy.attempts.0);
        }
        self.report_emptied(SimQueue::Volatile);
        self.ids.set(SimQueue::Volatile, None);
        self.partitions.judge.crashed();
    }

    /// Lists all queues and partitions, and lets the judge compare.
    pub fn check_recovery(&mut self) -> SimResult {
        // The listing shows one moment: nothing may expire or be due meanwhile.
        self.node.is_time_stopped = true;
        // The node first finishes the work that starts by itself. There are no clients for its
        // events.
        self.node.run_until_idle()?;
        self.node.events.clear();
        let mut found = QueueListing::new();
        for queue in QUEUES {
            let topology = self.node.engine().topology();
            let id = topology
                .scope(queue.namespace())
                .queue(queue.name())
                .map(|queue| queue.id);
            let known = self.ids.id(queue);
            let may_differ = match queue {
                SimQueue::Volatile => id.is_none(),
                // Its deletion or declaration was not answered.
                SimQueue::Temporary => id.is_none() && self.deleting || known.is_none(),
                _ => known.is_none(),
            };
            ensure(id == known || may_differ, || {
                format!("{queue:?} was {known:?} and is {id:?}")
            })?;
            if let Some(id) = id {
                self.browse(queue, id, &mut found)?;
            } else {
                self.report_emptied(queue);
                self.ids.set(queue, None);
            }
        }
        if self.node.bug == InjectedBug::LostTransactions {
            self.lose_transaction(&mut found);
        }
        let listings = self.list_partitions()?;
        self.node
            .batch()
            .push(SCENARIO_SESSION, Command::End { token: None });
        self.node.run_until_idle()?;
        self.node.events.clear();

        self.check_prefix(&found, &listings)?;
        self.check_queues(&found)?;
        self.partitions.judge.listed(&listings)?;
        self.count_transactions();
        self.deleting = false;
        self.pending.clear();
        self.declare_queues()?;
        self.check_cursors()?;
        self.recovering = false;
        self.node.is_time_stopped = false;
        self.resend_unconfirmed();
        Ok(())
    }

    /// Removes the messages of a confirmed transaction.
    fn lose_transaction(&self, found: &mut QueueListing) {
        let is_there = |group: &&AtomicGroup<SimQueue>| {
            let mut adds = group.adds.iter();
            group.state == AtomicGroupState::Applied
                && adds.any(|key| found.contains_key(key) && !group.moves(key.1))
        };
        if let Some(group) = self.queues.groups.iter().find(is_there) {
            found.retain(|key, _| !group.adds.contains(key));
        }
    }

    /// Browses a queue, and adds its messages to the listing.
    fn browse(&mut self, queue: SimQueue, id: QueueId, found: &mut QueueListing) -> SimResult {
        let consumer = self.consumer();
        let token = self.node.token();
        let options = ConsumerOptions {
            ack_mode: AckMode::Browse,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Unlimited,
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let attach = Command::Attach {
            token,
            consumer,
            queue: id,
            options,
        };
        self.node.batch().push(SCENARIO_SESSION, attach);
        self.node.run_until_idle()?;
        let mut ended = false;
        for seen in std::mem::take(&mut self.node.events) {
            match seen.event {
                Event::Deliver(delivery) if delivery.consumer == consumer => {
                    let (number, _) = number_in(&seen.records[0])?;
                    let other = found.insert((queue, number), delivery.position.0);
                    ensure(other.is_none(), || {
                        format!("{number} is twice in {queue:?}")
                    })?;
                }
                Event::BrowseEnded { consumer: of, .. } => ended |= of == consumer,
                Event::Done { token: of, .. } if of == token => {}
                Event::Changed(_) => {}
                other => return Err(SimFailure::Violation(format!("nobody asked for {other:?}"))),
            }
        }
        ensure(ended, || format!("browsing {queue:?} does not end"))
    }

    /// Unconfirmed messages survive only up to one point of the log: no later one may be there.
    fn check_prefix(&self, found: &QueueListing, listings: &[PartitionListing]) -> SimResult {
        let mut survived: Vec<(u64, bool)> = Vec::new();
        for (key, copy) in &self.copies {
            let judged = &self.queues.copies[key];
            let is_plain = judged.sender == SENDER
                && judged.state == ExpectedState::Live
                && copy.due.is_none()
                && copy.expires.is_none();
            if is_plain {
                survived.push((key.1, found.contains_key(key)));
            }
        }
        survived.extend(self.partitions.surviving(listings));
        survived.sort_by_key(|(number, there)| (*number, !there));
        let lost = survived.iter().find(|(_, there)| !there);
        let last = survived.iter().rev().find(|(_, there)| *there);
        match (lost, last) {
            (Some((lost, _)), Some((last, _))) => ensure(last < lost, || {
                let told = |number| {
                    let copies = self.queues.copies.iter();
                    let copies = copies.filter(|((_, n), _)| *n == number);
                    format!("{:?}", copies.collect::<Vec<_>>())
                };
                let (lost_copies, last_copies) = (told(*lost), told(*last));
                format!(
                    "{lost} is lost, and {last}, which came later, is there: {lost_copies} and {last_copies}"
                )
            }),
            _ => Ok(()),
        }
    }

    /// Lets the judge compare all queues.
    fn check_queues(&mut self, found: &QueueListing) -> SimResult {
        for (queue, number) in found.keys() {
            self.report_expiry(*queue, *number);
        }
        let now = self.node.now;
        let is_delayed = |copy: &SimCopy| {
            let is_due = |due: Millis| now >= due.plus(TIMER_SLACK_MS);
            !copy.has_arrived && copy.due.is_some_and(|due| !is_due(due))
        };
        let mut on_their_way = BTreeSet::new();
        for (key, copy) in &self.copies {
            // A crash may delay a transient message again.
            if !copy.has_arrived && copy.due.is_some() {
                self.queues.may_come_anew(*key);
            }
            if is_delayed(copy) || self.has_expired(copy) {
                on_their_way.insert(*key);
            }
        }
        self.queues
            .listed(found, |key| on_their_way.contains(&key))?;
        for key in found.keys() {
            self.copies.get_mut(key).expect("judged").has_arrived = true;
        }
        Ok(())
    }

    /// Counts the transactions without an answer.
    fn count_transactions(&mut self) {
        for ask in self.pending.values() {
            if let SimRequest::Commit { group, .. } = ask {
                let is_kept = self.queues.groups[*group].state == AtomicGroupState::Applied;
                self.counters.count(match is_kept {
                    true => "transaction kept",
                    false => "transaction lost",
                });
            }
        }
    }

    /// A producer resends unconfirmed messages with the same sequence numbers.
    fn resend_unconfirmed(&mut self) {
        for (sequence, number) in std::mem::take(&mut self.unconfirmed) {
            self.counters.count("resent");
            let key = (SimQueue::Plain, number);
            // The broker detects a duplicate, even if the message was settled.
            if self.queues.copies[&key].state == ExpectedState::Absent {
                let sender = self.queues.sender();
                self.add_copy(key, SimCopy::new(true), sender);
            }
            self.send_numbered(sequence, number);
        }
    }
}
