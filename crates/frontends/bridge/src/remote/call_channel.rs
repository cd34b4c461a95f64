//! Sends the calls of a plan to the peer, several at a time. After an error the peer ignores the later ones, so
//! they are sent again on a new channel.

use amqp::{Method, encode};
use broker::event::Event;
use broker::id::SessionId;

use super::CALLS;
use super::client::unexpected;
use crate::calls::{CallError, EndCall};
use crate::end::EndResult;
use crate::end_context::{CALL_TOKEN, EndContext};

const UNANSWERED_MAX: usize = 64;

#[derive(Default)]
pub(super) struct CallChannel {
    is_open: bool,
    /// This many of the oldest calls are with the peer.
    sent: usize,
    /// For changes of this broker's topology.
    local: Option<SessionId>,
    is_changing: bool,
}

impl CallChannel {
    pub fn send(&mut self, session: SessionId, cx: &mut EndContext<'_, '_>) {
        while self.sent < UNANSWERED_MAX
            && let Some(EndCall::Method(payload)) = cx.attempt.calls.waiting.get(self.sent)
        {
            let out = cx.cx.connections.out(session);
            if !std::mem::replace(&mut self.is_open, true) {
                encode::method(out, CALLS, &Method::ChannelOpen);
            }
            let method = Method::decode(payload).expect("encoded by `Calls`");
            encode::method(out, CALLS, &method);
            self.sent += 1;
        }
        if !self.is_changing
            && let Some(command) = cx.called_change()
        {
            let local = *self.local.get_or_insert_with(|| cx.open_session());
            cx.command(local, command);
            self.is_changing = true;
        }
    }

    pub fn answered(&mut self, method: Method<'_>, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.sent = self
            .sent
            .checked_sub(1)
            .ok_or_else(|| unexpected(&method))?;
        cx.answer_call(Ok(Some(method)))
    }

    /// The peer has closed the channel or the connection.
    pub fn closed(&mut self, error: &CallError, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.is_open = false;
        match std::mem::take(&mut self.sent) {
            0 => Ok(()),
            _ => cx.answer_call(Err(error.clone())),
        }
    }

    pub fn event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        let Event::Done {
            token: CALL_TOKEN,
            result,
            ..
        } = event
        else {
            return Ok(());
        };
        self.is_changing = false;
        cx.answer_call(result.map(|_| None).map_err(|refusal| CallError {
            code: amqp::ReplyCode::PreconditionFailed.code(),
            text: refusal.to_string(),
        }))
    }
}
