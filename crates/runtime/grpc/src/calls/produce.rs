//! The calls of producers.

use remoting::header::Header;
use remoting::header::send::{RecallMessage, RecallMessageResponse};
use remoting::{RequestCode, ResponseCode};

use super::GrpcCall;
use crate::limits;
use crate::link::FrontendRequest;
use crate::proto::{self, Status, code};
use crate::session::now_ms;
use crate::translate::names;
use crate::translate::refusal::{self, internal};
use crate::translate::send::{self, OutgoingMessage};

impl GrpcCall {
    /// An invalid message refuses all. The broker accepts or refuses each of the others by itself.
    pub(super) async fn send(
        &self,
        request: proto::SendMessageRequest,
    ) -> Result<proto::SendMessageResponse, Status> {
        let messages = send::checked(&request, now_ms())?;
        let session = &self.session;
        let ask = |message: &OutgoingMessage<'_>| {
            if message.is_transactional() {
                let mut clients = session.clients.borrow_mut();
                if !clients.add_topic(&self.caller, message.topic) {
                    session.memory.limit_met(limits::SETTINGS);
                }
            }
            let turn = session.turn.replace(session.turn.get().wrapping_add(1));
            let request = FrontendRequest::new(RequestCode::SendMessageV2, &self.caller);
            let request = request.with_body(message.body);
            session
                .link
                .ask_with(request, &|writer| message.write_fields(turn, writer))
        };
        let asked: Vec<_> = messages.iter().map(ask).collect();
        let mut entries = Vec::with_capacity(messages.len());
        for (message, asked) in messages.iter().zip(asked) {
            let sent = asked
                .any()
                .await
                .and_then(|answer| message.result(&answer.command()));
            entries.push(sent.unwrap_or_else(|refusal| proto::SendResultEntry {
                status: Some(session.counted(refusal)),
                ..proto::SendResultEntry::default()
            }));
        }
        let status = refusal::common(entries.iter().flat_map(|entry| &entry.status));
        Ok(proto::SendMessageResponse { status, entries })
    }

    pub(super) async fn end_transaction(
        &self,
        request: proto::EndTransactionRequest,
    ) -> Result<(), Status> {
        let header = send::decision(&request)?;
        let request = FrontendRequest::new(RequestCode::EndTransaction, &self.caller);
        let special = [(ResponseCode::SystemError, code::INVALID_TRANSACTION_ID)];
        self.session
            .link
            .ask(request, &header)
            .success(&special)
            .await?;
        Ok(())
    }

    pub(super) async fn recall(
        &self,
        request: proto::RecallMessageRequest,
    ) -> Result<proto::RecallMessageResponse, Status> {
        let topic = names::topic(&request.topic)?;
        let broker = send::broker_in(&request.recall_handle)?;
        let broker_group = self.session.broker_group(&self.caller, &broker).await?;
        let header = RecallMessage {
            topic: topic.into(),
            recall_handle: request.recall_handle.as_str().into(),
            producer_group: None,
        };
        let request = FrontendRequest::new(RequestCode::RecallMessage, &self.caller);
        let asked = self
            .session
            .link
            .ask(request.in_group(broker_group), &header);
        let answer = asked.success(&[]).await?;
        let recalled = RecallMessageResponse::parse(&answer.command().ext).map_err(internal)?;
        Ok(proto::RecallMessageResponse {
            status: Some(Status::ok()),
            message_id: recalled.msg_id.into_owned(),
        })
    }
}
