//! POP: consumers share all queues, and acknowledge single messages.
//!
//! A pop ([`take`]) leases messages to the group, in the core. Its answer ([`response`]) has what a client needs to
//! build a receipt handle for each. With the handle, any connection can acknowledge the message or change its
//! invisible time ([`receipts`]). [`modes`] decides which push consumers are told to pop.
//!
//! The pop time in a handle is the stamp of the lease. There is no retry topic: a message whose lease has expired
//! is delivered again from its own queue.

pub(crate) mod modes;
mod receipts;
mod response;
mod take;

use broker::command_batch::LeaseAnswer;
use broker::event::CommandAnswer;
use broker::refusal::Refusal;
use remoting::RequestCode;
use remoting::header::pop::{NotificationResponse, PollingInfoResponse};

use super::RocketmqConsumer;
use crate::connection::{Request, Responder, RocketmqCaller, RocketmqScope};
use crate::coordinator::creation::RequestError;
use receipts::ReceiptRequest;
use response::PopRequest;

pub use take::illegal_queue;

/// The revive queue in the handles of ordered messages. All others get 0.
const ORDERED_REVIVE_QUEUE: i32 = 999;

/// A request that waits for the broker.
#[derive(Debug)]
pub enum PopContinuation {
    Take(Box<PopRequest>),
    Notification,
    PollingInfo,
    Receipt(ReceiptRequest),
}

impl RocketmqConsumer {
    pub fn dispatch_pop(
        &mut self,
        caller: &RocketmqCaller,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let result = match request.code {
            RequestCode::PopMessage => self.pop(caller, request, scope),
            RequestCode::PeekMessage => self.peek(caller, request, scope),
            RequestCode::AckMessage => return receipts::ack(caller, request, scope),
            RequestCode::BatchAckMessage => return receipts::batch_ack(caller, request, scope),
            RequestCode::ChangeMessageInvisibleTime => {
                receipts::change_invisible_time(caller, request, scope)
            }
            RequestCode::Notification => return self.notification(caller, request, scope),
            RequestCode::PollingInfo => return take::polling_info(caller, request, scope),
            RequestCode::SetMessageRequestMode => {
                return modes::set_consume_mode(caller, request, scope);
            }
            RequestCode::GetAllMessageRequestMode => {
                return modes::consume_modes(caller, request, scope);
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
        caller: &RocketmqCaller,
        responder: Responder,
        continuation: PopContinuation,
        result: Result<CommandAnswer, Refusal>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        self.cancellable_pops.remove(&responder.opaque.0);
        let result = result.map(|answer| match answer {
            CommandAnswer::Lease(answer) => answer,
            other => unreachable!("{other:?} answers no command about leases"),
        });
        let notified = |has_msg, is_full| NotificationResponse {
            has_msg,
            polling_full: Some(is_full),
        };
        match (continuation, result) {
            (PopContinuation::Take(pop), Ok(LeaseAnswer::Taken(taken))) => {
                self.popped(caller, responder, &pop, &taken, scope);
            }
            (PopContinuation::Notification, Ok(LeaseAnswer::Taken(taken))) => {
                responder.fields(&notified(taken.is_available, false), scope.cx);
            }
            (PopContinuation::Notification, Err(Refusal::LimitReached { .. })) => {
                responder.fields(&notified(false, true), scope.cx);
            }
            (PopContinuation::PollingInfo, Ok(LeaseAnswer::Waiting(count))) => {
                let polling_num = count as i32;
                responder.fields(&PollingInfoResponse { polling_num }, scope.cx);
            }
            (PopContinuation::Receipt(asked), Ok(LeaseAnswer::Receipt(outcome))) => {
                self.receipt_answered(caller, responder, asked, outcome, scope);
            }
            (_, Err(refusal)) => response::refuse(responder, &response::error(&refusal), scope.cx),
            (continuation, Ok(answer)) => unreachable!("{answer:?} answers no {continuation:?}"),
        }
    }
}
