//! Continues requests when the broker answers.

use broker::event::{CommandAnswer, ReadResult};
use broker::id::{MessageRef, PartitionId, Position};
use broker::refusal::Refusal;
use gateway::frontend::Context;

use super::responder::Responder;
use crate::clients::calls::CallPurpose;
use crate::connection::{RocketmqConnection, RocketmqScope};
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::pending::{RequestContinuation, SharedContinuation};
use crate::produce::recall;

impl RocketmqConnection {
    /// The message is stored, or all messages of the request.
    pub fn stored(
        &mut self,
        responder: Responder,
        continuation: RequestContinuation,
        message: MessageRef,
        at: Option<(PartitionId, Position)>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        match continuation {
            RequestContinuation::Send(sent) => {
                self.count_confirmed(1, scope);
                self.sent(responder, sent, message, at, scope);
            }
            RequestContinuation::Batch(batch) => {
                self.count_confirmed(batch.len(), scope);
                self.sent_batch(responder, &batch, scope);
            }
            RequestContinuation::SentBack => responder.done(scope.cx),
            // The others do not publish.
            RequestContinuation::Pull(_)
            | RequestContinuation::Pop(_)
            | RequestContinuation::Offset(_)
            | RequestContinuation::Stats(_)
            | RequestContinuation::Reset(_)
            | RequestContinuation::Moved(_)
            | RequestContinuation::Direct(_)
            | RequestContinuation::SendBack(_)
            | RequestContinuation::DeadLetter(..)
            | RequestContinuation::Recall(_)
            | RequestContinuation::Tool(_)
            | RequestContinuation::View(_)
            | RequestContinuation::Query(_) => {}
        }
    }

    pub fn done(
        &mut self,
        responder: Responder,
        continuation: RequestContinuation,
        result: Result<CommandAnswer, Refusal>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        match continuation {
            RequestContinuation::Send(_)
            | RequestContinuation::Batch(_)
            | RequestContinuation::SentBack
            | RequestContinuation::DeadLetter(..)
            | RequestContinuation::Pull(_) => {
                if let Err(refusal) = result {
                    responder.refuse(&(&refusal).into(), scope.cx);
                }
            }
            RequestContinuation::Recall(unique) => {
                recall::answer(responder, &unique, result, scope.cx)
            }
            RequestContinuation::Pop(pop) => self.pop_answered(responder, pop, result, scope),
            RequestContinuation::Offset(asked) => {
                self.offset_answered(responder, asked, result, scope)
            }
            RequestContinuation::Stats(stats) => self.stats_answered(responder, *stats, scope),
            RequestContinuation::Reset(reset) => self.offsets_found(responder, *reset, scope),
            RequestContinuation::Moved(moved) => self.offsets_moved(responder, &moved, scope),
            RequestContinuation::Direct(direct) => {
                self.consume_found(responder, *direct, result, scope)
            }
            RequestContinuation::SendBack(send_back) => {
                self.original_found(responder, *send_back, result, scope)
            }
            RequestContinuation::View(view) => {
                self.lookup_answered(responder, *view, result, scope)
            }
            RequestContinuation::Tool(tool) => self.tool_answered(responder, *tool, result, scope),
            RequestContinuation::Query(query) => self.queried(responder, *query, result, scope),
        }
    }

    pub fn read(
        &mut self,
        responder: Responder,
        continuation: RequestContinuation,
        result: &ReadResult,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        match continuation {
            RequestContinuation::Pull(pull) => self.pulled(responder, *pull, result, scope),
            RequestContinuation::Stats(stats) => self.stats_answered(responder, *stats, scope),
            RequestContinuation::Tool(tool) => self.tool_read(responder, *tool, result, scope),
            RequestContinuation::DeadLetter(group, position) => {
                self.dead_letter_read(responder, (group, position), result, scope)
            }
            // The others do not read.
            RequestContinuation::Send(_)
            | RequestContinuation::Batch(_)
            | RequestContinuation::Pop(_)
            | RequestContinuation::Offset(_)
            | RequestContinuation::Reset(_)
            | RequestContinuation::Moved(_)
            | RequestContinuation::Direct(_)
            | RequestContinuation::SendBack(_)
            | RequestContinuation::Recall(_)
            | RequestContinuation::SentBack
            | RequestContinuation::View(_)
            | RequestContinuation::Query(_) => {}
        }
    }
}

impl RocketmqCoordinator {
    /// The message is stored.
    pub fn stored(
        &mut self,
        responder: Responder,
        continuation: SharedContinuation,
        cx: &mut Context<'_>,
    ) {
        match continuation {
            SharedContinuation::Client(CallPurpose::Reply(reply)) => {
                self.answer_reply(responder, &reply, cx)
            }
            SharedContinuation::Transaction(task) => self.transaction_stored(responder, task, cx),
            // The others do not publish.
            SharedContinuation::Client(CallPurpose::Forward(_) | CallPurpose::Status(_))
            | SharedContinuation::QueryRead => {}
        }
    }

    pub fn done(
        &mut self,
        responder: Responder,
        continuation: SharedContinuation,
        result: Result<CommandAnswer, Refusal>,
        cx: &mut Context<'_>,
    ) {
        match continuation {
            SharedContinuation::Client(CallPurpose::Reply(reply)) => {
                self.answer_reply(responder, &reply, cx)
            }
            // These wait for clients, not for the broker.
            SharedContinuation::Client(CallPurpose::Forward(_) | CallPurpose::Status(_)) => {}
            SharedContinuation::QueryRead => self.query_read(result, cx),
            SharedContinuation::Transaction(task) => {
                self.transaction_done(responder, task, result, cx)
            }
        }
    }

    pub fn read(
        &mut self,
        continuation: SharedContinuation,
        result: &ReadResult,
        cx: &mut Context<'_>,
    ) {
        match continuation {
            SharedContinuation::Transaction(task) => self.transaction_read(task, result, cx),
            // The others do not read.
            SharedContinuation::Client(_) | SharedContinuation::QueryRead => {}
        }
    }
}
