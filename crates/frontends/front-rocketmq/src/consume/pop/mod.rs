//! POP: consumers share all queues, and acknowledge single messages.
//!
//! A pop ([`take`]) leases messages to the group, in the core. Its answer ([`response`]) has what a client needs to
//! build a receipt handle for each. With the handle, any connection can acknowledge the message or change its
//! invisible time ([`receipts`]). [`modes`] decides which push consumers are told to pop. A pop can also take
//! from the [`lite`] topics of its client.
//!
//! The pop time in a handle is the stamp of the lease. There is no retry topic: a message whose lease has expired
//! is delivered again from its own queue.

pub(crate) mod lite;
pub(crate) mod modes;
mod receipts;
mod response;
mod take;

use broker::command_batch::{LeaseAnswer, LeaseSource, LeaseTake};
use broker::event::CommandAnswer;
use broker::refusal::Refusal;
use remoting::RequestCode;
use remoting::header::pop::{NotificationResponse, PollingInfoResponse};

use super::RocketmqConsumer;
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::RequestError;
use receipts::ReceiptRequest;
use response::PopRequest;

pub use take::{current_source, illegal_queue};

/// The revive queue in the handles of ordered messages. All others get 0.
const ORDERED_REVIVE_QUEUE: i32 = 999;

/// A request that waits for the broker.
#[derive(Debug)]
pub enum PopContinuation {
    Take(Box<PopRequest>),
    Notification(Box<LeaseTake>),
    PollingInfo,
    Receipt(ReceiptRequest),
    /// With the name of the group.
    Subscription(Box<str>),
}

impl PopContinuation {
    /// `None` for a request that never waits for messages.
    pub fn waiting_take(&self) -> Option<&LeaseTake> {
        let take = match self {
            PopContinuation::Take(pop) => &pop.take,
            PopContinuation::Notification(take) => take,
            PopContinuation::PollingInfo
            | PopContinuation::Receipt(_)
            | PopContinuation::Subscription(_) => return None,
        };
        take.wait_until.map(|_| take)
    }

    /// The same request for other queues.
    fn with_source(mut self, source: LeaseSource) -> PopContinuation {
        match &mut self {
            PopContinuation::Take(pop) => pop.take.source = source,
            PopContinuation::Notification(take) => take.source = source,
            PopContinuation::PollingInfo
            | PopContinuation::Receipt(_)
            | PopContinuation::Subscription(_) => {}
        }
        self
    }
}

impl RocketmqConsumer {
    pub fn dispatch_pop(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let result = match request.code {
            RequestCode::PopMessage => self.pop(request, scope),
            RequestCode::PeekMessage => self.peek(request, scope),
            RequestCode::AckMessage => return receipts::ack(request, scope),
            RequestCode::BatchAckMessage => return receipts::batch_ack(request, scope),
            RequestCode::ChangeMessageInvisibleTime => {
                receipts::change_invisible_time(request, scope)
            }
            RequestCode::Notification => return self.notification(request, scope),
            RequestCode::LiteSubscriptionCtl => return lite::subscribe(request, scope),
            RequestCode::PollingInfo => return take::polling_info(request, scope),
            RequestCode::SetMessageRequestMode => {
                return modes::set_consume_mode(request, scope);
            }
            RequestCode::GetAllMessageRequestMode => {
                return modes::consume_modes(request, scope);
            }
            // This request moves Apache's leases from one of its two stores to the other.
            RequestCode::PopRollback => {
                return request.done(scope);
            }
            other => unreachable!("{other:?} is no request of POP"),
        };
        match result {
            Err(RequestError::Refused(refused)) => {
                response::refuse(request.responder, &refused, scope.cx);
                Ok(())
            }
            other => other,
        }
    }

    pub fn pop_answered(
        &mut self,
        responder: Responder,
        continuation: PopContinuation,
        result: Result<CommandAnswer, Refusal>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let cancellable = self.cancellable_pops.remove(&responder.opaque.0);
        let is_awaited = cancellable.is_some() || !scope.caller.identity.is_grpc;
        let result = result.map(|answer| match answer {
            CommandAnswer::Lease(answer) => answer,
            other => unreachable!("{other:?} answers no command about leases"),
        });
        // A take that ends before its time was cancelled: by its client, or after a change.
        if let Ok(LeaseAnswer::Taken(taken)) = &result
            && taken.messages.is_empty()
            && !taken.is_available
            && is_awaited
            && let Some(take) = continuation.waiting_take()
            && take.wait_until > Some(scope.cx.now)
        {
            match current_source(responder, take.source, scope) {
                Ok(source) if source == take.source => {}
                Ok(source) => {
                    let take = LeaseTake {
                        source,
                        ..take.clone()
                    };
                    let continuation = continuation.with_source(source);
                    if let Err(refused) = self.start_take(responder, continuation, take, scope) {
                        response::refuse(responder, &refused, scope.cx);
                    }
                    return;
                }
                Err(refused) => return response::refuse(responder, &refused, scope.cx),
            }
        }
        let notified = |has_msg, is_full| NotificationResponse {
            has_msg,
            polling_full: Some(is_full),
        };
        match (continuation, result) {
            (PopContinuation::Take(pop), Ok(LeaseAnswer::Taken(mut taken))) => {
                pop.skip_too_large(responder.session, &mut taken, scope);
                self.popped(responder, &pop, &taken, scope);
            }
            (PopContinuation::Notification(_), Ok(LeaseAnswer::Taken(taken))) => {
                responder.fields(&notified(taken.is_available, false), scope.cx);
            }
            (PopContinuation::Notification(_), Err(Refusal::LimitReached { .. })) => {
                responder.fields(&notified(false, true), scope.cx);
            }
            (PopContinuation::PollingInfo, Ok(LeaseAnswer::Waiting(count))) => {
                let polling_num = count as i32;
                responder.fields(&PollingInfoResponse { polling_num }, scope.cx);
            }
            (PopContinuation::Receipt(asked), Ok(LeaseAnswer::Receipt(outcome))) => {
                self.receipt_answered(responder, asked, outcome, scope);
            }
            (PopContinuation::Subscription(group), Ok(LeaseAnswer::Subscribed(lost))) => {
                lite::subscribed(responder, &group, &lost, scope);
            }
            (PopContinuation::Subscription(_), Err(refusal)) => {
                responder.refuse(&lite::subscription_error(&refusal), scope.cx);
            }
            (_, Err(refusal)) => response::refuse(responder, &response::error(&refusal), scope.cx),
            (continuation, Ok(answer)) => unreachable!("{answer:?} answers no {continuation:?}"),
        }
    }
}
