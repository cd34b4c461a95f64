//! Reports the broker's answers to the judge, and checks what only this simulation knows of them.

use broker::command_batch::{AckMode, Command};
use broker::event::{CommandAnswer, Event};
use broker::id::{ConsumerId, Millis, Token};
use broker::refusal::Refusal;
use gateway::internal_event::InternalEvent;

use super::declarations::KEEPING_CONSUMER;
use super::deliveries::{EXPIRY_SLACK_MS, SimDelivery};
use super::failure::{SimFailure, SimResult, ensure};
use super::judge::{ExpectedState, HolderId};
use super::queues::{QUEUES, SimQueue};
use super::scenario::{SimCopy, SimMessageKey, SimRequest, SimScenario};
use super::streams::STREAM;

impl SimScenario {
    pub fn check_event(&mut self, seen: InternalEvent) -> SimResult {
        let InternalEvent { event, records, .. } = seen;
        match event {
            Event::Stored { token, at, .. } => {
                let at = at.map(|(partition, position)| (partition.number, position.0));
                self.check_stored(token, at)
            }
            Event::Unroutable { token, .. } => self.check_unroutable(token),
            Event::Done { token, result, .. } => self.check_answer(token, result),
            Event::Deliver(delivery) => self.check_delivery(delivery, &records[0]),
            Event::Got {
                token, delivery, ..
            } => {
                let Some(SimRequest::Get { session, mode }) = self.pending.remove(&token) else {
                    return Err(SimFailure::Violation(format!(
                        "{token:?} got what it did not ask"
                    )));
                };
                let Some(delivery) = delivery else {
                    return Ok(());
                };
                ensure(delivery.session == session, || format!("{delivery:?}"))?;
                self.counters.count("got");
                let parity = None;
                let record = &records[0];
                self.check_message(&SimDelivery {
                    delivery,
                    mode,
                    parity,
                    record,
                })
            }
            Event::Read { token, result, .. } => {
                let Some(SimRequest::Read {
                    partition,
                    offset,
                    tag,
                    ..
                }) = self.pending.remove(&token)
                else {
                    return Err(SimFailure::Violation(format!(
                        "{token:?} read what it did not ask"
                    )));
                };
                self.counters.count("read");
                self.partitions
                    .read(partition, offset, tag, &result, &records)
            }
            Event::TimedOut { consumer, .. } => Err(SimFailure::Violation(format!(
                "{consumer:?} has no timeout"
            ))),
            Event::Cancelled { consumer, .. } => {
                let known = self.consumers.remove(&consumer);
                ensure(known.is_some() && self.deleting, || {
                    format!("{consumer:?} is cancelled")
                })?;
                self.counters.count("cancelled");
                Ok(())
            }
            Event::Ready { consumer, .. } | Event::BrowseEnded { consumer, .. } => {
                let known = self.consumers.contains_key(&consumer) || consumer == KEEPING_CONSUMER;
                ensure(known, || format!("{consumer:?} is told and not there"))
            }
            Event::Removed { .. } => Err(SimFailure::Violation("nobody watches removals".into())),
            Event::Annotated { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. } => Err(SimFailure::Violation(
                "nobody annotates, drains or watches".into(),
            )),
            Event::Changed(_) => Ok(()),
        }
    }

    fn check_stored(&mut self, token: Token, at: Option<(u32, u64)>) -> SimResult {
        match self.pending.remove(&token) {
            Some(SimRequest::Stored {
                copies,
                partition,
                number,
                sequence,
            }) => {
                self.counters.count("confirmed");
                let is_gone = |key: &SimMessageKey| match self.queues.copies[key].state {
                    ExpectedState::Gone | ExpectedState::Absent => true,
                    ExpectedState::Live
                    | ExpectedState::Settling(_)
                    | ExpectedState::Settled
                    | ExpectedState::Unknown => false,
                };
                // A producer with sequence numbers repeats messages that were stored and are settled
                // since.
                let may_be_gone = copies.is_empty() || sequence.is_some();
                ensure(may_be_gone || !copies.iter().all(is_gone), || {
                    format!("{number} is confirmed, and its queue was deleted before")
                })?;
                let queues: Vec<SimQueue> = copies.iter().map(|(queue, _)| *queue).collect();
                self.queues.confirmed(number, &queues)?;
                if let Some(sequence) = sequence {
                    self.unconfirmed.remove(&sequence);
                }
                let Some(partition) = partition else {
                    return ensure(at.is_none(), || format!("{number} is in {at:?}"));
                };
                match at {
                    Some((of, offset)) if of == partition => {
                        self.partitions.judge.answered(number, partition, offset)
                    }
                    None if partition == STREAM => self.partitions.judge.confirmed(number),
                    _ => Err(SimFailure::Violation(format!(
                        "{number} of partition {partition} is in {at:?}"
                    ))),
                }
            }
            Some(SimRequest::Forward(key)) => {
                self.counters.count("forwarded");
                self.queues.moved(key)
            }
            other => Err(SimFailure::Violation(format!(
                "{token:?} is stored: {other:?}"
            ))),
        }
    }

    /// All its queues were deleted before it arrived.
    fn check_unroutable(&mut self, token: Token) -> SimResult {
        self.counters.count("unroutable");
        let Some(SimRequest::Stored { copies, .. }) = self.pending.remove(&token) else {
            return Err(SimFailure::Violation(format!(
                "{token:?} has lost its route"
            )));
        };
        ensure(
            copies.iter().all(|(root, _)| *root == SimQueue::Temporary),
            || format!("{copies:?} have lost their route"),
        )?;
        copies.iter().try_for_each(|key| self.report_refused(*key))
    }

    fn check_answer(&mut self, token: Token, result: Result<CommandAnswer, Refusal>) -> SimResult {
        let Some(ask) = self.pending.remove(&token) else {
            return Err(SimFailure::Violation(format!(
                "{token:?} is answered twice: {result:?}"
            )));
        };
        if result == Err(Refusal::DiskFull) {
            return self.undo_refused(ask);
        }
        match (ask, result) {
            (SimRequest::Packed(numbers), Ok(CommandAnswer::Done)) => {
                self.counters.count("packed");
                let judge = &mut self.partitions.judge;
                numbers
                    .iter()
                    .try_for_each(|number| judge.confirmed(*number))
            }
            (SimRequest::Commit { group, .. }, Ok(CommandAnswer::Done)) => {
                self.queues.group_applied(group)
            }
            (
                SimRequest::Barrier {
                    mut settled,
                    stored,
                    counted,
                    offsets,
                },
                Ok(CommandAnswer::Done),
            ) => {
                for commit in offsets {
                    self.partitions.judge.offset_acknowledged(commit);
                }
                for (key, attempts) in counted {
                    let copy = self.copies.get_mut(&key).expect("known");
                    copy.attempts.2 = copy.attempts.2.max(attempts);
                }
                // A damaged message does not arrive in its next queue.
                let is_moved = |key: &SimMessageKey| self.queues.copies[key].removed_by.is_some();
                settled.retain(|key| !self.may_be_damaged(key.0) || !is_moved(key));
                self.queues.stored_durably(&stored);
                self.queues.settled_durably(&settled)
            }
            (SimRequest::Purge { keys, is_exact }, Ok(CommandAnswer::Purged { messages })) => {
                self.counters.count("purged");
                ensure(!is_exact || messages == keys.len() as u64, || {
                    format!("{messages} messages were purged, not {}", keys.len())
                })?;
                self.queues.settled_durably(&keys)
            }
            (SimRequest::Delete { condition, held }, Ok(CommandAnswer::Deleted(_))) => {
                self.counters.count("deleted");
                let waits = |key: &&SimMessageKey| {
                    // A message that is also in other queues may have arrived after the deletion.
                    let is_elsewhere = |queue| self.copies.contains_key(&(queue, key.1));
                    let is_only_here = QUEUES.into_iter().filter(|q| is_elsewhere(*q)).count() == 1;
                    let copy = &self.queues.copies[*key];
                    key.0 == SimQueue::Temporary
                        && is_only_here
                        && copy.confirmed
                        && copy.state == ExpectedState::Live
                        && copy.holder.is_none()
                        && !held.contains(key)
                };
                let waiting = self.copies.keys().find(waits);
                ensure(!condition.if_empty || waiting.is_none(), || {
                    format!("a queue was deleted as empty with {waiting:?}")
                })?;
                self.deleting = false;
                self.ids.set(SimQueue::Temporary, None);
                self.report_emptied(SimQueue::Temporary);
                Ok(())
            }
            (SimRequest::Delete { .. }, Err(Refusal::InUse { .. } | Refusal::NotEmpty { .. })) => {
                self.deleting = false;
                Ok(())
            }
            (SimRequest::Attach, Ok(CommandAnswer::Done)) | (SimRequest::Scenario, _) => Ok(()),
            (SimRequest::Detach(consumer), Ok(CommandAnswer::Done)) => {
                self.consumers.remove(&consumer);
                Ok(())
            }
            (SimRequest::Cursor((group, partition, place)), Ok(CommandAnswer::Offset(found))) => {
                let found = found.map(|position| position.0);
                let judge = &mut self.partitions.judge;
                judge.check_group_offset(group, partition, place..=place, found)
            }
            (ask, result) => Err(SimFailure::Violation(format!("{ask:?}: {result:?}"))),
        }
    }

    /// The disk is full: restores the state before the request.
    fn undo_refused(&mut self, ask: SimRequest) -> SimResult {
        self.counters.count("refused");
        match ask {
            SimRequest::Stored {
                copies,
                partition,
                number,
                sequence,
            } => {
                // A message that was resent may have been stored the first time.
                let again = |ask: &SimRequest| matches!(ask, SimRequest::Stored { number: n, .. } if *n == number);
                let twice = sequence.is_some() && self.pending.values().any(again);
                if !twice {
                    copies
                        .iter()
                        .try_for_each(|key| self.report_refused(*key))?;
                }
                if partition.is_some() {
                    self.partitions.judge.refused(number)?;
                }
                if let Some(sequence) = sequence {
                    // The next message uses the sequence number again.
                    self.unconfirmed.remove(&sequence);
                }
                Ok(())
            }
            SimRequest::Packed(numbers) => {
                let judge = &mut self.partitions.judge;
                numbers.iter().try_for_each(|number| judge.refused(*number))
            }
            SimRequest::Commit { group, settled } => {
                self.queues.group_discarded(group)?;
                for (key, holder) in settled {
                    let copy = self.queues.copy(key);
                    // Its queue or the session may be gone.
                    if copy.state == ExpectedState::Live && self.sessions.contains(&holder.session)
                    {
                        copy.holder = Some(HolderId(holder.session.0));
                        self.copies.get_mut(&key).expect("known").holder = Some(holder);
                    }
                }
                Ok(())
            }
            other => Err(SimFailure::Violation(format!(
                "{other:?} is refused on a full disk"
            ))),
        }
    }

    /// The message was not added to this queue, unless it was there before.
    fn report_refused(&mut self, key: SimMessageKey) -> SimResult {
        match self.queues.copies[&key].confirmed {
            true => Ok(()),
            false => self.queues.refused_in(key),
        }
    }

    /// The queue has lost its messages, because it was deleted or is volatile.
    pub fn report_emptied(&mut self, queue: SimQueue) {
        self.queues.emptied(queue);
        for (_, copy) in self.copies.iter_mut().filter(|(key, _)| key.0 == queue) {
            copy.holder = None;
        }
    }

    /// Consumes and acknowledges all messages of all queues.
    pub fn drain(&mut self) -> SimResult {
        for _ in 0..20 {
            for queue in QUEUES {
                if let Some(id) = self.ids.id(queue) {
                    self.attach_to(id, AckMode::Manual, None, u64::MAX);
                }
            }
            self.node.run_until_idle()?;
            self.check_events()?;
            let held: Vec<_> = self
                .copies
                .iter()
                .filter(|(_, copy)| copy.holder.is_some())
                .map(|(key, _)| *key)
                .collect();
            if held.is_empty() {
                break;
            }
            for key in held {
                self.acknowledge(key);
            }
            self.barrier();
            self.node.run_until_idle()?;
            self.check_events()?;
            self.end_sessions();
        }
        Ok(())
    }

    /// Checks that no message is left.
    pub fn check_end(&mut self) -> SimResult {
        if self.is_spill_damaged {
            self.queues.damaged(SimQueue::Volatile);
        }
        self.queues.check_end()?;
        for queue in QUEUES {
            let Some(id) = self.ids.id(queue) else {
                continue;
            };
            let answer = self.request(|token| Command::Status { token, queue: id })?;
            let Ok(CommandAnswer::Status(status)) = answer else {
                return Err(SimFailure::Violation(format!("{queue:?}: {answer:?}")));
            };
            ensure((status.ready, status.unsettled) == (0, 0), || {
                format!("{queue:?} is empty and has {status:?}")
            })?;
        }
        let held = self.node.engine().held_bytes();
        ensure(held == 0, || format!("{held} bytes are held for nobody"))
    }

    pub fn has_expired(&self, copy: &SimCopy) -> bool {
        let Millis(now) = self.node.now;
        copy.expires.is_some_and(|at| now + EXPIRY_SLACK_MS >= at.0)
    }

    pub fn consumer(&mut self) -> ConsumerId {
        self.next_consumer += 1;
        ConsumerId(self.next_consumer)
    }
}
