//! What the leader does with the [histories of queues](crate::queue_history): it `reads` them, and runs their
//! `replays`.

mod loading;
mod reads;
mod replays;

use std::collections::VecDeque;

use super::Node;
use super::batch_context::BatchContext;
use crate::event::{Effects, Records};
use crate::id::{MessageRef, Millis, Position, QueueId, SessionId, Token};
use crate::queue_history::QueueHistoryCommand;
use reads::PendingRead;
use replays::RunningReplay;

#[derive(Default)]
pub(super) struct HistoryWork {
    reads: VecDeque<PendingRead>,
    /// In the order of their next turns.
    replays: VecDeque<RunningReplay>,
    /// That of the last replay that this lead has started.
    last_number: u64,
    /// A replay can continue without waiting for anything.
    pub needs_step: bool,
    /// When a replay that waits for time, room or the end of an alarm looks again.
    resumes: Option<Millis>,
}

impl HistoryWork {
    pub fn deadline(&self) -> Option<Millis> {
        self.resumes
    }

    /// The first message of a history that a running replay still needs.
    pub fn held_from(&self, queue: QueueId) -> Option<Position> {
        let replays = self.replays.iter();
        replays.filter_map(|replay| replay.holds(queue)).min()
    }

    /// The records that must stay in memory after their load.
    pub fn awaited(&self) -> impl Iterator<Item = MessageRef> + '_ {
        let reads = self.reads.iter().map(|read| &read.loader);
        let replays = self.replays.iter().map(|replay| &replay.loader);
        reads.chain(replays).filter_map(|loader| loader.awaited)
    }
}

impl Node {
    pub(super) fn execute_history(
        &mut self,
        requester: (SessionId, Token),
        command: QueueHistoryCommand,
        cx: &mut BatchContext<'_>,
    ) {
        let decided = match command {
            QueueHistoryCommand::Read(read) => return self.request_history(requester, read, cx),
            QueueHistoryCommand::StartReplay(order) => self.start_replay(order, cx),
            QueueHistoryCommand::CancelReplay(number) => self.cancel_replay(number, cx),
        };
        let (session, token) = requester;
        match decided {
            Ok(answer) => self.answer_when_durable(session, token, answer, cx),
            Err(refusal) => cx.answer(session, token, Err(refusal)),
        }
    }

    #[inline]
    pub(super) fn advance_histories(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        if !self.histories.reads.is_empty() {
            self.read_histories(now, records, effects);
        }
        (self.histories.needs_step, self.histories.resumes) = (false, None);
        if !self.histories.replays.is_empty() {
            self.run_replays(now, records, effects);
        }
    }

    pub(super) fn history_record_gone(&mut self, message: MessageRef) {
        let work = &mut self.histories;
        let reads = work.reads.iter_mut().map(|read| &mut read.loader);
        let replays = work.replays.iter_mut().map(|replay| &mut replay.loader);
        for loader in reads.chain(replays) {
            loader.record_gone(message);
            self.pending_loads.record_loaded(message);
        }
    }
}
