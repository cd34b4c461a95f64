//! Sends requests to clients and matches their responses: queries of admin tools about running
//! consumers, and replies for a waiting producer. A response is matched by connection and opaque
//! number, and continues the request in [`pending`](crate::coordinator::pending) that needs it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::{SessionId, Token};
use broker::shared_table::TableUsage;
use broker::user_shares::UserShares;
use declarations::rocketmq::error::RocketmqError;
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use remoting::header::Header;
use remoting::{CommandRef, Opaque, RequestCode};

use super::consumer_info::{ForwardedCall, MemberOffsets};
use crate::connection::{UNSENT_BYTES_MAX, admit_output};
use crate::coordinator::RocketmqCoordinator;
use crate::produce::reply::PendingReply;

/// The largest share of a user in the unanswered requests to clients.
const CALLS_MAX: usize = 4_096;
/// Time limit for a client's response; the same as Apache's.
const ANSWER_MS: u64 = 10_000;

/// The result of a request to a client.
#[derive(Clone, Copy, Debug)]
pub enum CallOutcome<'a> {
    Answered(&'a CommandRef<'a>),
    TimedOut,
    /// The connection was closed.
    Disconnected,
}

/// The request that needs the client's response.
#[derive(Debug)]
pub enum CallPurpose {
    Forward(Box<ForwardedCall>),
    Status(Box<MemberOffsets>),
    Reply(Box<PendingReply>),
}

impl CallPurpose {
    /// Records the outcome for one client; returns whether nothing else is missing.
    pub fn is_complete_with(&mut self, session: SessionId, outcome: CallOutcome<'_>) -> bool {
        match self {
            CallPurpose::Forward(_) => true,
            CallPurpose::Status(status) => status.is_complete_with(session, outcome),
            CallPurpose::Reply(reply) => reply.is_complete_with_delivery(outcome),
        }
    }
}

/// The unanswered requests to clients.
#[derive(Debug, Default)]
pub struct ClientCalls {
    pending: BTreeMap<(SessionId, Opaque), ClientCall>,
    deadlines: BTreeSet<(SteadyTime, SessionId, Opaque)>,
    shares: UserShares,
}

/// The pending request that needs a response, and its user.
#[derive(Debug)]
pub struct CallOrigin {
    pub token: Token,
    pub user: Arc<str>,
}

#[derive(Debug)]
struct ClientCall {
    deadline: SteadyTime,
    origin: CallOrigin,
}

impl ClientCalls {
    fn add(&mut self, session: SessionId, opaque: Opaque, call: ClientCall) {
        self.shares.take(&call.origin.user, 1);
        self.deadlines.insert((call.deadline, session, opaque));
        self.pending.insert((session, opaque), call);
    }

    fn take(&mut self, session: SessionId, opaque: Opaque) -> Option<Token> {
        let call = self.pending.remove(&(session, opaque))?;
        self.deadlines.remove(&(call.deadline, session, opaque));
        self.shares.release(&call.origin.user, 1);
        Some(call.origin.token)
    }

    fn take_expired(&mut self, now: SteadyTime) -> Option<(SessionId, Token)> {
        let (deadline, session, opaque) = *self.deadlines.first()?;
        if deadline > now {
            return None;
        }
        Some((session, self.take(session, opaque)?))
    }

    fn take_of(&mut self, session: SessionId) -> Option<Token> {
        let from = (session, Opaque(i32::MIN));
        let (&(owner, opaque), _) = self.pending.range(from..).next()?;
        (owner == session).then(|| self.take(session, opaque))?
    }

    pub fn usage(&self) -> TableUsage {
        self.shares.usage(CALLS_MAX)
    }

    pub fn deadline(&self) -> Option<SteadyTime> {
        self.deadlines.first().map(|(deadline, ..)| *deadline)
    }
}

impl RocketmqCoordinator {
    /// Sends a request to a client.
    pub fn call_client<'h>(
        &mut self,
        session: SessionId,
        origin: CallOrigin,
        code: RequestCode,
        header: &impl Header<'h>,
        body: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), RocketmqError> {
        if !self.calls.shares.has_room(&origin.user, 1, CALLS_MAX) {
            return Err(RocketmqError::busy("requests to clients"));
        }
        if cx.connections.unsent(session) > UNSENT_BYTES_MAX {
            return Err(RocketmqError::busy("unsent bytes to this client"));
        }
        if !body.is_empty() {
            admit_output(session, body.len(), cx)?;
        }
        let opaque = self
            .connections
            .send_request(session, code, header, body, cx)?;
        let deadline = cx.steady_now().plus(ANSWER_MS);
        self.calls
            .add(session, opaque, ClientCall { deadline, origin });
        Ok(())
    }

    /// Handles a client's response. Responses that nothing waits for are ignored.
    pub fn client_answered(
        &mut self,
        session: SessionId,
        answer: &CommandRef<'_>,
        cx: &mut Context<'_>,
    ) {
        if let Some(token) = self.calls.take(session, answer.opaque) {
            self.call_finished(session, token, CallOutcome::Answered(answer), cx);
        }
    }

    pub fn expire_calls(&mut self, cx: &mut Context<'_>) {
        while let Some((session, token)) = self.calls.take_expired(cx.steady_now()) {
            self.call_finished(session, token, CallOutcome::TimedOut, cx);
        }
    }

    pub fn fail_calls_to(&mut self, session: SessionId, cx: &mut Context<'_>) {
        while let Some(token) = self.calls.take_of(session) {
            self.call_finished(session, token, CallOutcome::Disconnected, cx);
        }
    }

    pub fn call_finished(
        &mut self,
        session: SessionId,
        token: Token,
        outcome: CallOutcome<'_>,
        cx: &mut Context<'_>,
    ) {
        let Some((responder, purpose)) = self.pending.client_answered(token, session, outcome)
        else {
            return;
        };
        match purpose {
            CallPurpose::Forward(forward) => forward.answer(responder, outcome, cx),
            CallPurpose::Status(status) => (*status).answer(responder, cx),
            CallPurpose::Reply(reply) => self.answer_reply(responder, &reply, cx),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_ends_once() {
        let mut calls = ClientCalls::default();
        let (one, two) = (SessionId(1), SessionId(2));
        for (session, opaque, deadline) in [(one, 1, 10), (one, 2, 20), (two, 1, 30), (two, 9, 5)] {
            let call = ClientCall {
                deadline: SteadyTime(deadline),
                origin: CallOrigin {
                    token: Token(deadline),
                    user: "ann".into(),
                },
            };
            calls.add(session, Opaque(opaque), call);
        }
        assert_eq!(calls.deadline(), Some(SteadyTime(5)));
        assert_eq!(calls.shares.held_by("ann"), 4);
        assert_eq!(calls.take_expired(SteadyTime(4)), None);
        assert_eq!(calls.take_expired(SteadyTime(5)), Some((two, Token(5))));
        assert_eq!(calls.take(two, Opaque(9)), None);
        assert_eq!(calls.take(one, Opaque(2)), Some(Token(20)));
        assert_eq!(calls.take_of(one), Some(Token(10)));
        assert_eq!(calls.take_of(one), None);
        assert_eq!(calls.take_of(two), Some(Token(30)));
        assert!(calls.pending.is_empty() && calls.deadlines.is_empty());
        assert_eq!(calls.shares.held_by("ann"), 0);
    }
}
