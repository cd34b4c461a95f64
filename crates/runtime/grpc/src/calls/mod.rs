//! The calls of `MessagingService`. A call that fails has gRPC's status OK, and RocketMQ's status in its response.

mod consume;
mod lite;
mod produce;
mod renewal;
mod telemetry;

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::time::Instant;

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http_types::Request;
use tokio::sync::oneshot;
use tonic::{Code as CallCode, Status as CallStatus};

pub use renewal::RenewedLeases;
pub use telemetry::{TelemetryClients, pass_on};

use crate::framing::{GrpcReply, GrpcRequests, GrpcResponse};
use crate::limits;
use crate::proto::{self, HeartbeatResponse, Status, code};
use crate::session::{CloseOnPanic, GrpcSession};
use crate::translate::decode::{self, decoded};
use crate::translate::metadata::{CallMetadata, header};
use crate::translate::{names, route};

const SERVICE: &str = "/apache.rocketmq.v2.MessagingService/";
const SPARE_TASKS_MAX: usize = 128;

type AcceptedCall = (
    Rc<GrpcSession>,
    Request<RecvStream>,
    SendResponse<GrpcReply>,
);

thread_local! {
    /// Tasks that wait for another call. A new one is a large and aligned allocation, into which its state is copied.
    static SPARE_TASKS: RefCell<Vec<oneshot::Sender<AcceptedCall>>> = const { RefCell::new(Vec::new()) };
}

/// Those with one request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GrpcMethod {
    QueryRoute,
    QueryAssignment,
    Heartbeat,
    NotifyClientTermination,
    SendMessage,
    EndTransaction,
    RecallMessage,
    ReceiveMessage,
    AckMessage,
    ChangeInvisibleDuration,
    ForwardMessageToDeadLetterQueue,
    SyncLiteSubscription,
}

/// One call of an admitted client.
pub struct GrpcCall {
    session: Rc<GrpcSession>,
    caller: Rc<CallMetadata>,
    /// The client's timeout counts from here.
    began: Instant,
    /// What a receive has taken.
    unsent: Cell<Option<consume::UnsentLeases>>,
}

impl GrpcMethod {
    fn named(name: &str) -> Option<GrpcMethod> {
        Some(match name {
            "QueryRoute" => GrpcMethod::QueryRoute,
            "QueryAssignment" => GrpcMethod::QueryAssignment,
            "Heartbeat" => GrpcMethod::Heartbeat,
            "NotifyClientTermination" => GrpcMethod::NotifyClientTermination,
            "SendMessage" => GrpcMethod::SendMessage,
            "EndTransaction" => GrpcMethod::EndTransaction,
            "RecallMessage" => GrpcMethod::RecallMessage,
            "ReceiveMessage" => GrpcMethod::ReceiveMessage,
            "AckMessage" => GrpcMethod::AckMessage,
            "ChangeInvisibleDuration" => GrpcMethod::ChangeInvisibleDuration,
            "ForwardMessageToDeadLetterQueue" => GrpcMethod::ForwardMessageToDeadLetterQueue,
            "SyncLiteSubscription" => GrpcMethod::SyncLiteSubscription,
            _ => return None,
        })
    }
}

/// Gives a call a task of its own. Calls begin in this order.
pub fn start(mut call: AcceptedCall) {
    while let Some(task) = SPARE_TASKS.with_borrow_mut(Vec::pop) {
        match task.send(call) {
            Ok(()) => return,
            Err(returned) => call = returned,
        }
    }
    tokio::task::spawn_local(async move {
        loop {
            serve(call).await;
            if SPARE_TASKS.with_borrow(Vec::len) >= SPARE_TASKS_MAX {
                return;
            }
            let (task, next) = oneshot::channel();
            SPARE_TASKS.with_borrow_mut(|spare| spare.push(task));
            let Ok(next) = next.await else { return };
            call = next;
        }
    });
}

/// Ends at once if the client cancels the call.
async fn serve((session, request, mut responder): AcceptedCall) {
    let response = tokio::select! {
        biased;
        response = answer(session, request) => response,
        _ = poll_fn(|cx| responder.poll_reset(cx)) => return,
    };
    // After a failure, nobody waits for it.
    let _ = response.send(&mut responder).await;
}

async fn answer(session: Rc<GrpcSession>, request: Request<RecvStream>) -> GrpcResponse {
    let began = Instant::now();
    let (head, body) = request.into_parts();
    let name = head.uri.path().strip_prefix(SERVICE).unwrap_or_default();
    let method = GrpcMethod::named(name);
    let encoding = header(&head.headers, "grpc-encoding");
    let lacking = if method.is_none() && name != "Telemetry" {
        Some("Troika does not have this method")
    } else {
        let is_compressed = encoding.is_some_and(|name| name != "identity");
        is_compressed.then_some("Troika takes no compressed calls")
    };
    if let Some(message) = lacking {
        session.count_refusal();
        return GrpcResponse::Refused(CallStatus::unimplemented(message));
    }
    let caller = CallMetadata::of(&head.headers);
    drop(head);
    let _closer = CloseOnPanic(Rc::clone(&session));
    let slot = session.calls.take().await;
    let admitted = match caller.inspect_err(|_| session.count_refusal()) {
        Ok(caller) => session.admit(caller, &slot).await.map(Rc::new),
        Err(refusal) => Err(refusal),
    };
    let admitted = admitted.map_err(|refusal| session.counted(refusal));
    let held = session.answers.clone();
    let call = admitted.map(|caller| GrpcCall {
        session,
        caller,
        began,
        unsent: Cell::new(None),
    });
    let (replies, unsent) = match (call, method) {
        (Ok(call), Some(method)) => (
            (call.read_and_execute(method, body).await).map_err(|it| call.session.counted(it)),
            call.unsent.take(),
        ),
        (Ok(call), None) => return call.open_telemetry(body),
        (Err(refusal), Some(_)) => (Err(refusal), None),
        (Err(refusal), None) => return GrpcResponse::Refused(telemetry::call_status(refusal)),
    };
    let replies = replies.unwrap_or_else(|refusal| {
        let status = Some(refusal);
        vec![GrpcReply::new(&HeartbeatResponse { status }, &held)]
    });
    let on_end = unsent.map(|leases| Box::new(move || leases.keep()) as Box<dyn FnOnce()>);
    GrpcResponse::Complete(replies, on_end)
}

impl GrpcCall {
    async fn read_and_execute(
        &self,
        method: GrpcMethod,
        body: RecvStream,
    ) -> Result<Vec<GrpcReply>, Status> {
        let (what, bytes_max, too_large) = match method == GrpcMethod::SendMessage {
            true => (
                "message body",
                decode::SEND_BYTES_MAX,
                code::MESSAGE_BODY_TOO_LARGE,
            ),
            false => (
                "a request",
                decode::REQUEST_BYTES_MAX,
                code::PAYLOAD_TOO_LARGE,
            ),
        };
        let unreadable = |error: CallStatus| match error.code() {
            CallCode::OutOfRange => {
                let message = format!("{what} cannot exceed the max {bytes_max}");
                Status::new(too_large, message).at(limits::REQUEST_SIZE)
            }
            CallCode::ResourceExhausted => Status::new(code::TOO_MANY_REQUESTS, error.message()),
            _ => Status::new(code::BAD_REQUEST, error.message()),
        };
        // It holds the request's share of the budget until the answer.
        let mut requests = GrpcRequests::new(body, bytes_max, &self.session.requests);
        let request = requests.message().await.map_err(unreadable)?;
        match (request, requests.message().await.map_err(unreadable)?) {
            (Some(request), None) => self.execute(method, request).await,
            _ => Err(Status::new(
                code::BAD_REQUEST,
                "this call takes exactly one message",
            )),
        }
    }

    /// Rare calls are boxed, so that the tasks of the frequent ones are small.
    async fn execute(&self, method: GrpcMethod, bytes: Bytes) -> Result<Vec<GrpcReply>, Status> {
        let done = |()| {
            let status = Some(Status::ok());
            self.reply(&HeartbeatResponse { status })
        };
        let reply = match method {
            GrpcMethod::SendMessage => self.reply(&self.send(decode::send(bytes)?).await?),
            GrpcMethod::AckMessage => self.reply(&self.ack(decoded(bytes)?).await?),
            GrpcMethod::ReceiveMessage => return Box::pin(self.receive(decoded(bytes)?)).await,
            GrpcMethod::QueryRoute => self.reply(&Box::pin(self.route(decoded(bytes)?)).await?),
            GrpcMethod::QueryAssignment => {
                self.reply(&Box::pin(self.assignment(decoded(bytes)?)).await?)
            }
            GrpcMethod::Heartbeat => done(Box::pin(self.heartbeat(bytes)).await?),
            GrpcMethod::NotifyClientTermination => done(Box::pin(self.terminate(bytes)).await?),
            GrpcMethod::EndTransaction => {
                done(Box::pin(self.end_transaction(decoded(bytes)?)).await?)
            }
            GrpcMethod::RecallMessage => self.reply(&Box::pin(self.recall(decoded(bytes)?)).await?),
            GrpcMethod::ChangeInvisibleDuration => {
                self.reply(&Box::pin(self.change_invisible(decoded(bytes)?)).await?)
            }
            GrpcMethod::SyncLiteSubscription => {
                done(Box::pin(self.subscribe_lite(decoded(bytes)?)).await?)
            }
            GrpcMethod::ForwardMessageToDeadLetterQueue => {
                done(Box::pin(self.forward_dead_letter(decoded(bytes)?)).await?)
            }
        };
        Ok(vec![reply])
    }

    fn reply(&self, message: &impl prost::Message) -> GrpcReply {
        GrpcReply::new(message, &self.session.answers)
    }

    async fn route(
        &self,
        request: proto::QueryRouteRequest,
    ) -> Result<proto::QueryRouteResponse, Status> {
        let topic = names::topic(&request.topic)?;
        let endpoints = route::endpoints(request.endpoints, self.session.local)?;
        let description = self
            .session
            .describe(&self.caller, Some(topic), None)
            .await?;
        let endpoints = self.session.proxy_of_master().await.unwrap_or(endpoints);
        self.check_backlog()?;
        route::route(&request.topic, &endpoints, &description)
    }

    async fn assignment(
        &self,
        request: proto::QueryAssignmentRequest,
    ) -> Result<proto::QueryAssignmentResponse, Status> {
        let (topic, group) = (names::topic(&request.topic)?, names::group(&request.group)?);
        let endpoints = route::endpoints(request.endpoints, self.session.local)?;
        let described = self
            .session
            .describe(&self.caller, Some(topic), Some(group));
        let description = described.await?;
        let endpoints = self.session.proxy_of_master().await.unwrap_or(endpoints);
        self.check_backlog()?;
        route::assignment(&request.topic, &endpoints, &description)
    }

    /// Must precede an answer that can be large.
    fn check_backlog(&self) -> Result<(), Status> {
        let message = "this connection has too many answers that it has not read";
        match self.session.has_backlog() {
            true => Err(Status::new(code::TOO_MANY_REQUESTS, message).at(limits::UNREAD_ANSWERS)),
            false => Ok(()),
        }
    }
}
