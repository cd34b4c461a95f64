//! Declarations of queues, exchanges and bindings, alone or as a series.
//!
//! A client may send many without waiting. The first suspends the channel, and the others are parked. When it is
//! answered, those at the front of the parked frames become one [command](broker::declaration_series) with one commit:
//!
//! ```text
//! parked frames   declare  declare  bind  declare │ consume  declare
//!                 └──────── one series ─────────┘
//! ```
//!
//! Invariants:
//! - A frame stays parked until its answer shows that it was executed. So nothing behind a refusal has an effect.
//! - A declaration that fails a check ends the series before it. It is then handled alone, which reports the error.
//!
//! Caveat: a user whose rights an outside backend decides waits for one commit per declaration.

use std::sync::Arc;

use amqp::frame::{Frame, FrameKind, Split};
use amqp::{ChannelNumber, FrameMax, Method};
use broker::declaration_series::{SERIES_STEPS_MAX, SeriesOutcome};
use broker::event::CommandAnswer;
use broker::refusal::Refusal;
use broker::topology::TopologyChange;
use declarations::predeclared::{DIRECT_REPLY_TO, is_reply_queue};
use declarations::rabbitmq::error::AmqpError;
use gateway::guard::DeclarationSeries;

use crate::connection::{AmqpConnection, AmqpScope, CodecNotice, MethodRef};
use crate::pending::{AmqpContinuation, PendingMethod};
use crate::queue::ResolvedQueue;

/// The class and method ids of exchange.declare, exchange.bind, queue.declare and queue.bind, as encoded in a frame.
const DECLARATIONS: [[u8; 4]; 4] = [
    [0, 40, 0, 10],
    [0, 40, 0, 30],
    [0, 50, 0, 10],
    [0, 50, 0, 20],
];

/// What is left to do for a declaration that has passed the checks of the front end.
pub(crate) enum CheckedDeclaration {
    /// Only the answer.
    ExistingExchange {
        nowait: bool,
    },
    /// The answer needs its counts.
    ExistingQueue {
        queue: ResolvedQueue,
        nowait: bool,
    },
    Change(TopologyChange, AmqpContinuation),
}

/// A parked frame that belongs to a series.
pub(crate) struct SeriesFrame {
    at: MethodRef,
    bytes: usize,
    /// Whether it counts as a declared queue in the metrics.
    declares_queue: bool,
    /// Whether the command has a step for it.
    has_step: bool,
    continuation: AmqpContinuation,
}

/// The first frame and its size, if it is a declaration that can be part of a series.
fn first_declaration(frames: &[u8], frame_max: FrameMax) -> Option<(Method<'_>, usize)> {
    let Ok(Split::Whole { frame, consumed }) = Frame::split(frames, frame_max) else {
        return None;
    };
    let is_declaration = matches!(frame.kind(), Ok(FrameKind::Method))
        && DECLARATIONS.iter().any(|it| frame.payload.starts_with(it));
    match is_declaration.then(|| Method::decode(frame.payload).ok())?? {
        Method::QueueDeclare { queue, .. } if queue.starts_with(DIRECT_REPLY_TO) => None,
        Method::QueueBind { queue, .. } if is_reply_queue(queue) => None,
        method => Some((method, consumed)),
    }
}

impl AmqpConnection {
    /// Executes one declaration.
    pub fn declare(
        &mut self,
        at: MethodRef,
        checked: CheckedDeclaration,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        match checked {
            CheckedDeclaration::ExistingExchange { nowait } => {
                self.send_unless(nowait, at.channel, &Method::ExchangeDeclareOk, scope);
                Ok(())
            }
            CheckedDeclaration::ExistingQueue { queue, nowait } => {
                self.count_queue(at, queue, nowait, scope)
            }
            CheckedDeclaration::Change(change, continuation) => {
                let command = scope.cx.change(change);
                self.request(at, continuation, scope, command)
            }
        }
    }

    /// Sends the declarations at the front of a channel's parked frames as a series, and suspends the channel. Returns
    /// `false` if the first frame must be handled alone. No content of the channel may be incomplete.
    pub fn begin_series(
        &mut self,
        channel: u16,
        parked: &[u8],
        frame_max: FrameMax,
        scope: &mut AmqpScope<'_, '_>,
    ) -> bool {
        let has_two = first_declaration(parked, frame_max)
            .is_some_and(|(_, bytes)| first_declaration(&parked[bytes..], frame_max).is_some());
        if has_two
            && let Some(open) = self.channels.find(channel)
            && let Some(mut series) = DeclarationSeries::begin(self.client.rights(), scope.cx)
        {
            let last_queue = open.last_queue.clone();
            let frames = self.fill_series(&mut series, channel, parked, frame_max, scope);
            self.set_last_queue(channel, last_queue);
            if series.is_empty() {
                return false;
            }
            let token = self.pending.new_token(channel);
            let command = series.finish(token, self.client.rights(), scope.cx);
            self.wait(PendingMethod {
                first: token,
                unanswered: 1,
                method: frames[0].at,
                continuation: AmqpContinuation::Series(frames),
            });
            self.command(command, scope);
            return true;
        }
        false
    }

    fn fill_series(
        &mut self,
        series: &mut DeclarationSeries,
        channel: u16,
        mut parked: &[u8],
        frame_max: FrameMax,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Vec<SeriesFrame> {
        let mut frames = Vec::new();
        while frames.len() < SERIES_STEPS_MAX
            && !scope.cx.is_turn_over()
            && let Some((method, bytes)) = first_declaration(parked, frame_max)
        {
            let ids = method.ids();
            let at = MethodRef { channel, ids };
            let mut draft = AmqpScope {
                cx: &mut series.context(scope.cx),
                shared: scope.shared,
                shell: scope.shell,
            };
            let Ok(checked) = self.check_declaration(at, &method, &mut draft) else {
                break;
            };
            let has_step = !matches!(checked, CheckedDeclaration::ExistingExchange { .. });
            let Some(continuation) = self.add_to_series(series, at, checked, scope) else {
                break;
            };
            frames.push(SeriesFrame {
                at,
                bytes,
                declares_queue: matches!(method, Method::QueueDeclare { passive: false, .. }),
                has_step,
                continuation,
            });
            parked = &parked[bytes..];
        }
        frames
    }

    fn check_declaration(
        &mut self,
        at: MethodRef,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<CheckedDeclaration, AmqpError> {
        match method {
            Method::QueueDeclare { passive: false, .. } => {
                let asked = self.authorize_queue(method, scope)?;
                self.check_queue(asked, scope)
            }
            Method::QueueDeclare { .. } | Method::QueueBind { .. } => {
                self.check_queue_use(at, method, scope)
            }
            _ => self.check_exchange_method(method, scope),
        }
    }

    /// `None` if the declaration must wait for the answer to the series.
    fn add_to_series(
        &mut self,
        series: &mut DeclarationSeries,
        at: MethodRef,
        checked: CheckedDeclaration,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Option<AmqpContinuation> {
        let rights = self.client.rights();
        let continuation = match checked {
            CheckedDeclaration::ExistingExchange { nowait } => {
                let answer = Method::ExchangeDeclareOk;
                (!series.is_empty()).then_some(AmqpContinuation::Answer { answer, nowait })
            }
            CheckedDeclaration::ExistingQueue { queue, nowait } => {
                // The counts must include what the client has published.
                let is_added = self.publishes.needs_barrier().is_none()
                    && series.add_status(queue.id, rights, scope.cx);
                let name = queue.name;
                is_added.then_some(AmqpContinuation::CountQueue { name, nowait })
            }
            CheckedDeclaration::Change(change, continuation) => {
                let adopts = matches!(&change, TopologyChange::DeclareQueue(spec)
                    if scope.cx.names.queue(&spec.name).is_some());
                let is_added = (!adopts || self.publishes.needs_barrier().is_none())
                    && series.add_change(change, rights, scope.cx);
                is_added.then_some(continuation)
            }
        }?;
        if let Some(name) = continuation.declared_queue() {
            self.set_last_queue(at.channel, Some(Arc::clone(name)));
        }
        Some(continuation)
    }

    /// Answers the executed declarations in their order, and then the refused one.
    pub fn series_answered(
        &mut self,
        frames: Vec<SeriesFrame>,
        result: Result<CommandAnswer, Refusal>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let SeriesOutcome { executed, refusal } = match result {
            Ok(CommandAnswer::Series(outcome)) => *outcome,
            Ok(other) => unreachable!("a series is answered with {other:?}"),
            Err(refusal) => SeriesOutcome {
                executed: Vec::new(),
                refusal: Some(refusal),
            },
        };
        let executed = executed.into_iter().map(CommandAnswer::Status);
        let mut results = executed.map(Ok).chain(refusal.map(Err));
        for frame in frames {
            let result = if frame.has_step {
                results.next().expect("only a refusal ends a series")
            } else {
                Ok(CommandAnswer::Done)
            };
            let (at, is_refused) = (frame.at, result.is_err());
            self.notify(CodecNotice::Executed(
                ChannelNumber(at.channel),
                frame.bytes,
            ));
            if frame.declares_queue {
                scope.shared.counts.count_declared_queue();
            }
            if let Err(error) = self.complete(at, frame.continuation, result, scope) {
                return self.fail(at.channel, at.ids, error, scope);
            }
            // Another client has declared the same first. The other frames are still parked.
            if is_refused {
                return;
            }
        }
    }
}
