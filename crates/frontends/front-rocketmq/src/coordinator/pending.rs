//! Requests that wait for the broker or for other clients. The node owns them, not the connection:
//! a response from another connection may complete a request, and a transaction outlives its own.

use std::sync::Arc;

use broker::command_batch::LeaseSource;
use broker::event::CommandAnswer;
use broker::id::{MessageRef, Millis, PartitionId, Position, SessionId, Token};
use broker::map::IdMap;
use broker::refusal::Refusal;
use broker::shared_table::TableUsage;
use declarations::rocketmq::error::RocketmqError;

use super::request_shares::RequestShares;
use super::token_map;
use super::token_map::TokenMap;
use crate::admin::{lookup, query, queue_survey};
use crate::clients::calls::{CallOutcome, CallPurpose};
use crate::clients::consumer_info;
use crate::connection::Responder;
use crate::consume::pop::PopContinuation;
use crate::consume::{offset, pull, reset};
use crate::produce::{batch, blocking, retry, send};
use crate::tools::ToolRequest;
use crate::transaction::{TRANSACTION_SESSION, TransactionTask};

/// Maximum number of a connection's requests that wait for the broker.
pub const IN_FLIGHT_MAX: usize = 16_384;
/// While fewer requests are pending, a request counts for no user, which is cheaper.
const UNCOUNTED_MAX: usize = 65_536;
/// A user's share of the other requests. As many as [`UNCOUNTED_MAX`] remain for the broker's own.
const COUNTED_MAX: usize = token_map::SLOTS_MAX / 2 - UNCOUNTED_MAX;

#[derive(Debug)]
pub struct PendingRequest {
    pub responder: Responder,
    pub continuation: RocketmqContinuation,
}

/// How a request continues when the broker answers.
#[derive(Debug)]
pub enum RocketmqContinuation {
    Request(RequestContinuation),
    Shared(SharedContinuation),
}

/// Continues on the connection of the request.
#[derive(Debug)]
pub enum RequestContinuation {
    Send(send::PendingSend),
    Batch(Box<batch::PendingBatch>),
    Pull(Box<pull::PullRequest>),
    Pop(PopContinuation),
    Offset(offset::OffsetQuery),
    Queues(Box<queue_survey::QueueSurvey>),
    Reset(Box<reset::OffsetReset>),
    /// Offsets were moved and are being stored.
    Moved(Box<reset::StoredReset>),
    Direct(Box<consumer_info::DirectConsume>),
    SendBack(Box<retry::SendBack>),
    /// A message sent back for a retry is being stored.
    SentBack(Option<blocking::UnstoredCopy>),
    /// A dead letter of this group is being read at this position.
    DeadLetter(Box<str>, Position),
    /// The recall of the message with this unique key is being stored.
    Recall(Box<str>),
    /// The mark of a send that cancels a timed message is being stored.
    Cancellation(send::PendingSend),
    View(Box<lookup::MessageLookup>),
    Query(Box<query::MessageQuery>),
    Tool(Box<ToolRequest>),
}

/// Continues without the connection of the request.
#[derive(Debug)]
pub enum SharedContinuation {
    /// Waits for responses of clients.
    Client(CallPurpose),
    /// A message of a query is being read.
    QueryRead,
    Transaction(TransactionTask),
}

impl From<RequestContinuation> for RocketmqContinuation {
    fn from(continuation: RequestContinuation) -> RocketmqContinuation {
        RocketmqContinuation::Request(continuation)
    }
}

impl From<SharedContinuation> for RocketmqContinuation {
    fn from(continuation: SharedContinuation) -> RocketmqContinuation {
        RocketmqContinuation::Shared(continuation)
    }
}

impl RocketmqContinuation {
    /// Whether the request must continue after its connection is closed.
    fn outlives_connection(&self) -> bool {
        match self {
            RocketmqContinuation::Shared(SharedContinuation::Transaction(_)) => true,
            RocketmqContinuation::Request(RequestContinuation::Send(sent)) => sent.is_half(),
            RocketmqContinuation::Request(_) | RocketmqContinuation::Shared(_) => false,
        }
    }

    /// Whether it is a step of one of the [`surveys`](crate::admin::surveys), or of another request of a tool.
    fn is_survey(&self) -> bool {
        use RequestContinuation::{Moved, Queues, Reset, Tool};
        matches!(
            self,
            RocketmqContinuation::Request(Queues(_) | Reset(_) | Moved(_) | Tool(_))
        )
    }

    /// Records a stored message; returns whether it was the last answer.
    fn is_complete_with_message(
        &mut self,
        part: usize,
        message: MessageRef,
        at: Option<(PartitionId, Position)>,
    ) -> bool {
        match self {
            RocketmqContinuation::Request(RequestContinuation::Batch(batch)) => {
                batch.is_complete_with(part, message, at)
            }
            RocketmqContinuation::Shared(SharedContinuation::Client(CallPurpose::Reply(reply))) => {
                reply.is_complete_with_message(message, at)
            }
            RocketmqContinuation::Request(_) | RocketmqContinuation::Shared(_) => true,
        }
    }

    /// Records the result of a command; returns whether it was the last answer.
    fn is_complete_with_result(
        &mut self,
        part: usize,
        result: &Result<CommandAnswer, Refusal>,
    ) -> bool {
        match self {
            RocketmqContinuation::Request(RequestContinuation::Queues(survey)) => {
                survey.is_complete_with(part, result)
            }
            RocketmqContinuation::Request(RequestContinuation::Reset(reset)) => {
                reset.is_complete_with(part, result)
            }
            RocketmqContinuation::Request(RequestContinuation::Tool(tool)) => {
                tool.is_complete_with(part, result)
            }
            RocketmqContinuation::Shared(SharedContinuation::Client(CallPurpose::Reply(reply))) => {
                reply.is_complete_unstored()
            }
            RocketmqContinuation::Request(_) | RocketmqContinuation::Shared(_) => true,
        }
    }
}

/// The pending requests of all connections, by token.
#[derive(Debug, Default)]
pub struct PendingRequests {
    requests: TokenMap<PendingRequest>,
    /// The number of requests of each open connection that has any.
    in_flight: IdMap<SessionId, usize>,
    /// The same for surveys.
    surveys: IdMap<SessionId, usize>,
    /// The users of the open connections.
    users: IdMap<SessionId, Arc<str>>,
    counted: RequestShares,
}

impl PendingRequests {
    /// # Errors
    /// Busy, if the connection, its user or the node has too many pending requests.
    pub fn add(
        &mut self,
        responder: Responder,
        continuation: impl Into<RocketmqContinuation>,
    ) -> Result<Token, RocketmqError> {
        let session = responder.session;
        let in_flight = self.in_flight.get(&session).copied().unwrap_or(0);
        if in_flight >= IN_FLIGHT_MAX && session != TRANSACTION_SESSION {
            return Err(RocketmqError::busy("requests of this connection"));
        }
        let user = match self.count() < UNCOUNTED_MAX {
            true => None,
            false => self.user_with_room(session)?,
        };
        let request = PendingRequest {
            responder,
            continuation: continuation.into(),
        };
        let is_survey = request.continuation.is_survey();
        let token = self.requests.insert(request);
        let token = token.ok_or_else(|| RocketmqError::busy("requests"))?;
        self.in_flight.insert(session, in_flight + 1);
        if is_survey {
            *self.surveys.entry(session).or_default() += 1;
        }
        if let Some(user) = user {
            self.counted.take(token, session, user);
        }
        Ok(token)
    }

    /// `None` for a session without a user.
    #[cold]
    fn user_with_room(&self, session: SessionId) -> Result<Option<Arc<str>>, RocketmqError> {
        match self.users.get(&session) {
            Some(user) if !self.counted.has_room(user, COUNTED_MAX) => {
                Err(RocketmqError::busy("requests of this user"))
            }
            user => Ok(user.cloned()),
        }
    }

    pub fn set_user(&mut self, session: SessionId, user: &Arc<str>) {
        self.users.insert(session, Arc::clone(user));
    }

    pub fn usage(&self) -> TableUsage {
        self.counted.usage(COUNTED_MAX)
    }

    pub fn has_survey(&self, session: SessionId) -> bool {
        self.surveys.contains_key(&session)
    }

    pub fn count(&self) -> usize {
        self.requests.count()
    }

    pub fn iter(&self) -> impl Iterator<Item = (Token, &PendingRequest)> {
        self.requests.iter()
    }

    /// The pops and notifications that may wait for messages.
    pub fn pops(&self) -> impl Iterator<Item = (Token, Responder, LeaseSource)> {
        self.requests
            .iter()
            .filter_map(|(token, request)| match &request.continuation {
                RocketmqContinuation::Request(RequestContinuation::Pop(pop)) => {
                    Some((token, request.responder, pop.waiting_take()?.source))
                }
                RocketmqContinuation::Request(_) | RocketmqContinuation::Shared(_) => None,
            })
    }

    /// The pulls that wait for messages.
    pub fn held_pulls(&self) -> impl Iterator<Item = (Token, Responder, LeaseSource)> {
        self.requests
            .iter()
            .filter_map(|(token, request)| match &request.continuation {
                RocketmqContinuation::Request(RequestContinuation::Pull(pull))
                    if pull.is_held() =>
                {
                    Some((token, request.responder, pull.source()))
                }
                RocketmqContinuation::Request(_) | RocketmqContinuation::Shared(_) => None,
            })
    }

    pub fn take(&mut self, token: Token) -> Option<PendingRequest> {
        let request = self.requests.take(token)?;
        let session = request.responder.session;
        self.counted.release(token_map::with_part(token, 0));
        count_down(&mut self.in_flight, session);
        if request.continuation.is_survey() {
            count_down(&mut self.surveys, session);
        }
        Some(request)
    }

    /// Records an answer. `record` returns whether it was the last one; then the request is removed
    /// and returned.
    fn take_if(
        &mut self,
        token: Token,
        record: impl FnOnce(&mut RocketmqContinuation) -> bool,
    ) -> Option<PendingRequest> {
        let request = self.requests.get_mut(token)?;
        if record(&mut request.continuation) {
            self.take(token)
        } else {
            None
        }
    }

    /// Records a stored message. Returns the request if nothing else is missing.
    pub fn stored(
        &mut self,
        token: Token,
        message: MessageRef,
        at: Option<(PartitionId, Position)>,
    ) -> Option<PendingRequest> {
        let part = token_map::part(token);
        self.take_if(token, |continuation| {
            continuation.is_complete_with_message(part, message, at)
        })
    }

    /// Records the result of a command. Returns the request if nothing else is missing.
    pub fn done(
        &mut self,
        token: Token,
        result: &Result<CommandAnswer, Refusal>,
    ) -> Option<PendingRequest> {
        let part = token_map::part(token);
        self.take_if(token, |continuation| {
            continuation.is_complete_with_result(part, result)
        })
    }

    /// Records a read; `time` is that of the first message. Returns the request if nothing else is
    /// missing.
    pub fn read(
        &mut self,
        token: Token,
        time: impl FnOnce() -> Option<Millis>,
    ) -> Option<PendingRequest> {
        self.take_if(token, |continuation| match continuation {
            RocketmqContinuation::Request(RequestContinuation::Queues(survey)) => {
                survey.is_complete_with_time(token_map::part(token), time())
            }
            RocketmqContinuation::Request(_) | RocketmqContinuation::Shared(_) => true,
        })
    }

    /// Records the outcome of a request to the client of `session`. Returns the request that needs
    /// it if nothing else is missing.
    pub fn client_answered(
        &mut self,
        token: Token,
        session: SessionId,
        outcome: CallOutcome<'_>,
    ) -> Option<(Responder, CallPurpose)> {
        let request = self.take_if(token, |continuation| match continuation {
            RocketmqContinuation::Shared(SharedContinuation::Client(purpose)) => {
                purpose.is_complete_with(session, outcome)
            }
            RocketmqContinuation::Request(_) | RocketmqContinuation::Shared(_) => false,
        })?;
        match request.continuation {
            RocketmqContinuation::Shared(SharedContinuation::Client(purpose)) => {
                Some((request.responder, purpose))
            }
            RocketmqContinuation::Request(_) | RocketmqContinuation::Shared(_) => None,
        }
    }

    /// Records that a reply will not be stored. The request still waits for the producer.
    pub fn reply_not_stored(&mut self, token: Token) {
        if let Some(request) = self.requests.get_mut(token)
            && let RocketmqContinuation::Shared(SharedContinuation::Client(CallPurpose::Reply(
                reply,
            ))) = &mut request.continuation
        {
            reply.refuse_storage();
        }
    }

    /// Removes the requests of a closed connection, except those that outlive it.
    pub fn close(&mut self, session: SessionId) {
        self.users.remove(&session);
        self.counted.close(session);
        self.requests.retain(|request| {
            request.responder.session != session || request.continuation.outlives_connection()
        });
        self.in_flight.remove(&session);
        self.surveys.remove(&session);
    }

    /// An estimate of the memory of the requests of one connection.
    pub fn bytes_of(&self, session: SessionId) -> usize {
        let one = size_of::<PendingRequest>() + size_of::<pull::PullRequest>();
        self.in_flight.get(&session).map_or(0, |count| count * one)
    }
}

#[inline]
fn count_down(counts: &mut IdMap<SessionId, usize>, session: SessionId) {
    if let Some(count) = counts.get_mut(&session) {
        *count -= 1;
        if *count == 0 {
            counts.remove(&session);
        }
    }
}

#[cfg(test)]
mod tests {
    use remoting::{Language, Opaque, Serialization, Version};

    use super::*;
    use gateway::frontend::Protocol;

    fn responder(session: SessionId) -> Responder {
        Responder {
            session,
            opaque: Opaque(1),
            serialization: Serialization::Json,
            oneway: false,
            version: Version::V5_3_3,
            language: Language::Java,
            claimed_version: Version::V5_3_3,
            identity: Default::default(),
        }
    }

    #[test]
    fn a_connection_has_so_many_requests() {
        let mut pending = PendingRequests::default();
        let (one, two) = (responder(SessionId(1)), responder(SessionId(2)));
        let add = |responder, pending: &mut PendingRequests| {
            pending.add(responder, RequestContinuation::SentBack(None))
        };
        let first = add(one, &mut pending).unwrap();
        (1..IN_FLIGHT_MAX).for_each(|_| assert!(add(one, &mut pending).is_ok()));
        let full = RocketmqError::busy("requests of this connection");
        assert_eq!(add(one, &mut pending), Err(full));
        assert!(add(two, &mut pending).is_ok());
        assert!(pending.take(first).is_some());
        assert!(add(one, &mut pending).is_ok());
        pending.close(SessionId(1));
        pending.close(SessionId(2));
        assert!(pending.in_flight.is_empty());
    }

    #[test]
    fn only_transactions_outlive_their_connection() {
        let mut pending = PendingRequests::default();
        let responder = responder(SessionId(1));
        let task = TransactionTask::Decide {
            position: Position(7),
        };
        let sent = pending.add(responder, RequestContinuation::SentBack(None));
        let decided = pending.add(responder, SharedContinuation::Transaction(task));
        pending.close(SessionId(1));
        assert!(pending.take(sent.unwrap()).is_none());
        assert!(pending.take(decided.unwrap()).is_some());
    }

    #[test]
    fn the_connections_of_one_user_leave_slots_to_others() {
        let mut pending = PendingRequests::default();
        let mut fill = |number: u64, user: &str| {
            let session = Protocol::Rocketmq.session(number);
            pending.set_user(session, &user.into());
            let add = || {
                pending
                    .add(responder(session), RequestContinuation::SentBack(None))
                    .ok()
            };
            Vec::from_iter(std::iter::from_fn(add))
        };
        let taken: usize = (0..40).map(|number| fill(number, "ann").len()).sum();
        assert_eq!(taken, UNCOUNTED_MAX + COUNTED_MAX);
        let tokens = fill(40, "bob");
        assert_eq!(tokens.len(), IN_FLIGHT_MAX);
        pending.take(token_map::with_part(tokens[0], 3));
        pending.close(Protocol::Rocketmq.session(4));
        let held = ["ann", "bob"].map(|user| pending.usage().held_by(user));
        assert_eq!(held, [COUNTED_MAX - IN_FLIGHT_MAX, IN_FLIGHT_MAX - 1]);
    }
}
