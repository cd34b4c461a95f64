//! The calls of consumers, which become POP requests.

use std::pin::pin;
use std::rc::Rc;

use remoting::grpc::{CANCEL_POP, GrpcCancelPop, GrpcDeadLetter};
use remoting::header::Header;
use remoting::header::pop::{
    AckMessage, ChangeInvisibleTime, ChangeInvisibleTimeResponse, LitePop, Suspension,
};
use remoting::header::send::ConsumerSendMsgBack;
use remoting::{RequestCode, ResponseCode};
use tokio::sync::oneshot;

use super::GrpcCall;
use crate::brokers::BrokerHandle;
use crate::framing::GrpcReply;
use crate::link::{AwaitedAnswer, FrontendRequest};
use crate::proto::{self, ReceiveMessageResponse, Resource, Status, Timestamp, code};
use crate::session::{Described, GrpcSession, now_ms};
use crate::translate::metadata::CallMetadata;
use crate::translate::names;
use crate::translate::receipt::PopReceipt;
use crate::translate::receive::{self, PopPlan, PoppedMessage, ReceiveDeadline};
use crate::translate::refusal::{self, internal};

/// The front end's answers to a receipt that is not valid.
pub const DEAD_RECEIPT: &[(ResponseCode, i32)] = &[
    (ResponseCode::NoMessage, code::INVALID_RECEIPT_HANDLE),
    (ResponseCode::MessageIllegal, code::INVALID_RECEIPT_HANDLE),
];
/// A message that its consumer will not process is visible again after this time.
pub const RELEASE_MS: i64 = 1000;
/// A message stays invisible for this time while it is copied to the dead letters.
const FORWARDING_MS: i64 = 30_000;
const ACK_ENTRIES_MAX: usize = 1024;

/// A client as a consumer of one topic.
pub struct LeaseHolder {
    pub caller: Rc<CallMetadata>,
    pub group: Rc<str>,
    topic: String,
}

/// The leases of messages that are on their way to a client. Dropping it releases them.
pub struct UnsentLeases {
    session: Rc<GrpcSession>,
    holder: Rc<LeaseHolder>,
    broker: BrokerHandle,
    receipts: Vec<PopReceipt>,
}

impl UnsentLeases {
    /// The messages are sent.
    pub fn keep(mut self) {
        self.receipts.clear();
    }
}

impl Drop for UnsentLeases {
    fn drop(&mut self) {
        for receipt in &self.receipts {
            self.session
                .leases
                .borrow_mut()
                .remove(&self.holder, receipt);
            self.holder.extend(&self.broker, receipt, RELEASE_MS);
        }
    }
}

impl LeaseHolder {
    /// The broker that has given a receipt.
    pub async fn broker(
        &self,
        session: &GrpcSession,
        receipt: &PopReceipt,
    ) -> Result<BrokerHandle, Status> {
        match receipt.broker_name() {
            Some(name) => session.broker(&self.caller, name).await,
            None => {
                session
                    .numbered_broker(&self.caller, receipt.broker_group)
                    .await
            }
        }
    }

    fn request(&self, code: RequestCode) -> FrontendRequest<'_> {
        FrontendRequest::new(code, &self.caller)
    }

    fn ack(&self, broker: &BrokerHandle, receipt: &PopReceipt) -> AwaitedAnswer {
        let header = AckMessage {
            consumer_group: (&*self.group).into(),
            topic: receipt.stored_topic(&self.topic, &self.group),
            queue_id: receipt.queue_id,
            extra_info: receipt.extra_info(broker.is_apache()).into(),
            offset: receipt.offset,
        };
        broker.ask(self.request(RequestCode::AckMessage), &header)
    }

    fn change_header(
        &self,
        broker: &BrokerHandle,
        receipt: &PopReceipt,
        invisible_ms: i64,
    ) -> ChangeInvisibleTime<'_> {
        ChangeInvisibleTime {
            consumer_group: (&*self.group).into(),
            topic: receipt.stored_topic(&self.topic, &self.group),
            queue_id: receipt.queue_id,
            extra_info: receipt.extra_info(broker.is_apache()).into(),
            offset: receipt.offset,
            invisible_time: invisible_ms,
            keep_handle: None,
        }
    }

    /// Moves the end of a lease. Its receipt stays valid, except at Apache's broker.
    pub fn extend(
        &self,
        broker: &BrokerHandle,
        receipt: &PopReceipt,
        invisible_ms: i64,
    ) -> AwaitedAnswer {
        let header = ChangeInvisibleTime {
            keep_handle: Some(true),
            ..self.change_header(broker, receipt, invisible_ms)
        };
        broker.ask(
            self.request(RequestCode::ChangeMessageInvisibleTime),
            &header,
        )
    }

    /// The lease ends only after the copy is stored.
    async fn dead_letter(&self, broker: &BrokerHandle, receipt: &PopReceipt) -> Result<(), Status> {
        let request = self.request(RequestCode::ConsumerSendMsgBack);
        let (group, topic) = (
            (&*self.group).into(),
            receipt.stored_topic(&self.topic, &self.group),
        );
        let asked = match receipt.origin.as_ref().filter(|_| broker.is_apache()) {
            Some(origin) => {
                let header = ConsumerSendMsgBack {
                    offset: origin.physical_offset,
                    group,
                    delay_level: -1,
                    origin_topic: Some(topic),
                    max_reconsume_times: Some(0),
                    ..ConsumerSendMsgBack::default()
                };
                broker.ask(request, &header)
            }
            None => {
                let header = GrpcDeadLetter {
                    group,
                    topic,
                    queue_id: receipt.queue_id,
                    queue_offset: receipt.offset,
                };
                broker.ask(request, &header)
            }
        };
        asked.success(DEAD_RECEIPT).await?;
        self.ack(broker, receipt).success(DEAD_RECEIPT).await?;
        Ok(())
    }
}

impl GrpcCall {
    fn holder(
        &self,
        topic: &Option<Resource>,
        group: &Option<Resource>,
    ) -> Result<LeaseHolder, Status> {
        Ok(LeaseHolder {
            caller: Rc::clone(&self.caller),
            topic: names::topic(topic)?.to_owned(),
            group: names::group(group)?.into(),
        })
    }

    /// A receipt that the client is done with, as its broker knows it. It is not renewed from now on.
    async fn returned(
        &self,
        holder: &LeaseHolder,
        handle: &str,
    ) -> Result<(BrokerHandle, PopReceipt), Status> {
        let (session, receipt) = (&self.session, PopReceipt::parse(handle, now_ms())?);
        while session.leases.borrow().is_being_replaced(holder, &receipt) {
            session.renewed.notified().await;
        }
        let renewed = session.leases.borrow_mut().remove(holder, &receipt);
        let receipt = renewed.unwrap_or(receipt);
        Ok((holder.broker(session, &receipt).await?, receipt))
    }

    pub(super) async fn receive(
        &self,
        mut request: proto::ReceiveMessageRequest,
    ) -> Result<Vec<GrpcReply>, Status> {
        let queue = request.message_queue.take().unwrap_or_default();
        let holder = Rc::new(self.holder(&queue.topic, &request.group)?);
        let (session, caller) = (&self.session, &*self.caller);
        let broker = queue.broker.unwrap_or_default().name;
        let broker = session.broker(caller, &broker).await?;
        let group = Described::Group(holder.group.to_string());
        let config = &session.description(&broker, caller, group).await?.group;
        let topic = queue.topic.unwrap_or_default();
        let deadline = caller.timeout_ms.map(|ms| ReceiveDeadline {
            left_ms: ms - self.began.elapsed().as_millis() as i64,
            request_timeout_ms: session.clients.borrow_mut().request_timeout_ms(caller),
        });
        let mut plan = PopPlan::new(request, topic, broker.broker_group, config, deadline)?;
        plan.broker_name = broker.name.clone();
        plan.apache_time = broker.is_apache().then(now_ms);
        self.check_backlog()?;
        session.leases.borrow().check_room()?;
        let renews = plan.renews;

        // A call that the client cancels must not keep its messages invisible, so the request has its own task.
        let (mut sender, popped) = oneshot::channel();
        let slot = caller
            .slot
            .hold()
            .filter(|_| broker.link.broker_name().is_none());
        let mut leases = UnsentLeases {
            session: Rc::clone(session),
            holder,
            broker,
            receipts: Vec::new(),
        };
        tokio::task::spawn_local(async move {
            let _slot = slot;
            let result = pop(&mut leases, &plan, sender.closed()).await;
            let _ = sender.send(result.map(|messages| (messages, leases)));
        });
        let (messages, leases) = popped.await.map_err(internal)??;

        let status = match messages.is_empty() {
            true => Status::new(code::MESSAGE_NOT_FOUND, "no new message"),
            false => Status::ok(),
        };
        let mut replies = vec![self.reply(&proto::HeartbeatResponse {
            status: Some(status),
        })];
        replies.extend(messages);
        if renews {
            for receipt in &leases.receipts {
                super::renewal::renew(session, &leases.holder, &leases.broker, receipt);
            }
        }
        self.unsent.set(Some(leases));
        replies.push(self.reply(&ReceiveMessageResponse {
            delivery_timestamp: Some(Timestamp::of_millis(now_ms())),
            ..ReceiveMessageResponse::default()
        }));
        Ok(replies)
    }

    pub(super) async fn ack(
        &self,
        request: proto::AckMessageRequest,
    ) -> Result<proto::AckMessageResponse, Status> {
        let holder = self.holder(&request.topic, &request.group)?;
        if !(1..=ACK_ENTRIES_MAX).contains(&request.entries.len()) {
            let message = format!("a request acknowledges 1 to {ACK_ENTRIES_MAX} messages");
            let refusal = Status::new(code::BAD_REQUEST, message);
            return Err(refusal.at_if(!request.entries.is_empty(), "acks in one batch"));
        }
        let mut asked = Vec::with_capacity(request.entries.len());
        for entry in &request.entries {
            let returned = self.returned(&holder, &entry.receipt_handle).await;
            asked.push(returned.map(|(broker, receipt)| holder.ack(&broker, &receipt)));
        }
        let mut entries = Vec::with_capacity(asked.len());
        for (entry, asked) in request.entries.into_iter().zip(asked) {
            let status = match asked {
                Ok(asked) => asked.success(DEAD_RECEIPT).await.err(),
                Err(refusal) => Some(refusal),
            };
            entries.push(proto::AckMessageResultEntry {
                message_id: entry.message_id,
                receipt_handle: entry.receipt_handle,
                status: Some(status.map_or_else(Status::ok, |it| self.session.counted(it))),
            });
        }
        let status = refusal::common(entries.iter().flat_map(|entry| &entry.status));
        Ok(proto::AckMessageResponse { status, entries })
    }

    pub(super) async fn change_invisible(
        &self,
        request: proto::ChangeInvisibleDurationRequest,
    ) -> Result<proto::ChangeInvisibleDurationResponse, Status> {
        let holder = self.holder(&request.topic, &request.group)?;
        let suspend = request.suspend;
        if suspend == Some(true) && request.lite_topic.is_none() {
            let message = "Troika suspends only the messages of lite topics";
            return Err(Status::new(code::NOT_IMPLEMENTED, message));
        }
        let invisible_ms = receive::invisible_ms(&request.invisible_duration, 0)?;
        let (broker, receipt) = self.returned(&holder, &request.receipt_handle).await?;
        let header = holder.change_header(&broker, &receipt, invisible_ms);
        let request = holder.request(RequestCode::ChangeMessageInvisibleTime);
        let asked = broker.ask_with(request, &|writer| {
            header.emit(writer);
            Suspension { suspend }.emit(writer);
        });
        let answer = asked.success(DEAD_RECEIPT).await?;
        let changed =
            ChangeInvisibleTimeResponse::parse(&answer.command().ext).map_err(internal)?;
        let receipt = receipt.changed(&changed);
        Ok(proto::ChangeInvisibleDurationResponse {
            status: Some(Status::ok()),
            receipt_handle: receipt.to_string(),
        })
    }

    pub(super) async fn forward_dead_letter(
        &self,
        request: proto::ForwardMessageToDeadLetterQueueRequest,
    ) -> Result<(), Status> {
        let holder = self.holder(&request.topic, &request.group)?;
        let (broker, receipt) = self.returned(&holder, &request.receipt_handle).await?;
        if !broker.is_apache() {
            // It proves that the client holds the lease.
            let extended = holder.extend(&broker, &receipt, FORWARDING_MS);
            extended.success(DEAD_RECEIPT).await?;
        }
        holder.dead_letter(&broker, &receipt).await
    }
}

/// Returns the messages for the client, adds their receipts to `leases`, and settles the other messages. If that
/// fails, they come back.
async fn pop(
    leases: &mut UnsentLeases,
    plan: &PopPlan,
    cancelled: impl Future<Output = ()>,
) -> Result<Vec<GrpcReply>, Status> {
    let (session, holder, receipts) = (&*leases.session, &*leases.holder, &mut leases.receipts);
    let request = FrontendRequest::new(RequestCode::PopMessage, &holder.caller);
    let header = plan.header(&holder.group);
    let client_id = plan
        .is_lite
        .then(|| holder.caller.client_id.as_str().into());
    let (lite, broker) = (LitePop { client_id }, &leases.broker);
    let asked = broker.ask_with(request, &|writer| {
        header.emit(writer);
        lite.emit(writer);
    });
    let cancel = GrpcCancelPop {
        opaque: asked.opaque()?.0,
    };
    let mut answer = pin!(asked.any());
    let answer = tokio::select! {
        biased;
        given = &mut answer => given?,
        () = cancelled, if !broker.is_apache() => {
            // Else it would take the next messages, and use up one of their attempts.
            broker.ask(FrontendRequest::private(CANCEL_POP, &holder.caller), &cancel);
            answer.await?
        }
    };
    let (mut delivered, mut exhausted) = (Vec::new(), Vec::new());
    plan.sort(
        &answer.command(),
        &answer.frame,
        |receipt, popped| match popped {
            PoppedMessage::Wanted(response) => {
                receipts.push(receipt);
                delivered.push(response);
            }
            PoppedMessage::OtherTag => drop(holder.ack(broker, &receipt)),
            PoppedMessage::Exhausted => exhausted.push(receipt),
        },
    )?;
    let replies = GrpcReply::joined(&delivered, &session.answers);
    drop(delivered);
    let forwarded = exhausted
        .iter()
        .map(|receipt| holder.dead_letter(broker, receipt));
    futures_util::future::join_all(forwarded).await;
    Ok(replies)
}
