//! Finds messages by key (request 12). The broker returns the matching messages and their
//! positions. Their records are then read one by one, for one query at a time, so that many queries
//! need no more memory than one.

use std::sync::Arc;

use broker::command_batch::{Command, KeySearch};
use broker::event::{CommandAnswer, FoundMessage};
use broker::id::{AddressId, BrokerGroup, MessageRef, Millis, SessionId};
use broker::refusal::Refusal;
use broker::shared_table::TableUsage;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup as Topic};
use formats::convert::to_rocketmq::{RocketmqLocation, message_of_key};
use formats::keys::{self, SearchKeyKind};
use gateway::access::Action;
use gateway::frontend::Context;
use gateway::guard::Exception;
use remoting::ResponseCode;
use remoting::header::Header;
use remoting::header::pull::{QueryMessage, QueryMessageResponse, index_type};
use remoting::message::{RemotingRecord as Stored, UniqueKey};

use crate::connection::{Request, Responder, RocketmqScope, admit_output};
use crate::consume::delivery;
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::{RequestContinuation, SharedContinuation};
use crate::coordinator::user_turns::UserTurns;

/// Maximum number of messages in one response.
const MESSAGES_MAX: i32 = 64;
/// The same for a unique key, for which clients expect one message.
const UNIQUE_MESSAGES_MAX: i32 = 32;
/// Maximum body size, so that the response fits a frame; the newest messages have priority.
const BYTES_MAX: usize = 15 << 20;
/// A user's share of the queries that wait for their messages to be read.
const READERS_MAX: usize = 16_384;
/// The remark of a response whose search has skipped a part of the log.
const PARTIAL_REMARK: &str =
    "the key index is incomplete, so messages may be missing: try a shorter time range, or later";

/// A query for a key.
#[derive(Clone, Debug)]
pub struct MessageQuery {
    topic: AddressId,
    /// Tools ask every broker group, and each answers with its own messages.
    broker_group: BrokerGroup,
    kind: SearchKeyKind,
    word: Arc<str>,
    /// The message reference encoded in the unique key, for messages from other protocols; they are
    /// not indexed by unique key.
    named: Option<MessageRef>,
    /// The search has skipped a part of the log.
    is_partial: bool,
}

/// A query whose messages are being read.
#[derive(Debug)]
struct QueryReader {
    responder: Responder,
    query: MessageQuery,
    topic: Arc<str>,
    /// Messages to read, the newest last.
    unread: Vec<FoundMessage>,
    body: Vec<u8>,
    /// The end of each message in the body, the newest first.
    ends: Vec<usize>,
}

/// Queries with known results; the messages of the first one are being read.
#[derive(Debug, Default)]
pub struct QueryReaders(UserTurns<QueryReader>);

impl QueryReaders {
    pub fn usage(&self) -> TableUsage {
        self.0.usage(READERS_MAX)
    }
}

/// Request 12: find messages by key.
pub fn query(request: &Request<'_>, scope: &mut RocketmqScope<'_, '_>) -> Result<(), RequestError> {
    let responder = request.responder;
    let header = QueryMessage::parse(&request.command.ext)?;
    scope.authorize(Action::Read, Resource::Address(&header.topic))?;
    let Topic::Topic(address, _) = topic::find(scope.cx.names, &header.topic) else {
        answer_no_match(responder, None, scope.cx);
        return Ok(());
    };
    let is_unique = header.unique_key_query == Some(true);
    let kind = match header.index_type.as_deref() {
        Some(index_type::TAG) if !is_unique => SearchKeyKind::Tag,
        Some(_) | None => SearchKeyKind::Key,
    };
    let messages_max = match is_unique {
        true => UNIQUE_MESSAGES_MAX,
        false => header.max_num.clamp(0, MESSAGES_MAX),
    };
    let millis = |at: i64| Millis(u64::try_from(at).unwrap_or(0));
    let search = KeySearch {
        address: address.id,
        scope: keys::scope(address.id, kind),
        word: header.key.as_bytes().into(),
        stored: millis(header.begin_timestamp)..=millis(header.end_timestamp),
        messages_max: messages_max as u32,
    };
    let named = header.key.parse().ok();
    let query = MessageQuery {
        topic: address.id,
        broker_group: scope.caller.broker_group,
        kind,
        word: (&*header.key).into(),
        named: named.and_then(|key: UniqueKey| message_of_key(&key)),
        is_partial: false,
    };
    let continuation = RequestContinuation::Query(Box::new(query));
    let command = |token| Command::Search { token, search };
    scope.search_log(None, responder, continuation, command)?;
    Ok(())
}

/// Handles the broker's search result.
pub fn queried(
    responder: Responder,
    mut query: MessageQuery,
    result: Result<CommandAnswer, Refusal>,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let mut rest = match result {
        Ok(CommandAnswer::Found(found)) => found,
        Ok(CommandAnswer::FoundPartly(found)) => {
            query.is_partial = true;
            found
        }
        Ok(_) => Vec::new(),
        Err(refusal) => return responder.refuse(&(&refusal).into(), scope.cx),
    };
    let asked = (query.topic, query.broker_group);
    rest.retain(|found| (found.partition.address, found.partition.broker_group()) == asked);
    if rest.is_empty()
        && let Some(message) = query.named.take()
    {
        let continuation = RequestContinuation::Query(Box::new(query));
        let asked = scope.locate(message, responder, continuation);
        responder.refuse_if_failed(asked, scope.cx);
        return;
    }
    let Some(address) = scope.cx.topology.address_by_id(query.topic) else {
        return answer_no_match(responder, None, scope.cx);
    };
    let user = scope.shared.connections.user(responder.session);
    if !scope.shared.queries.0.has_room(&user, READERS_MAX) {
        return responder.refuse(&RocketmqError::busy("searches"), scope.cx);
    }
    let reader = QueryReader {
        responder,
        query,
        topic: Arc::clone(&address.spec.name),
        unread: rest,
        body: Vec::new(),
        ends: Vec::new(),
    };
    if scope.shared.queries.0.push(user, reader) {
        scope.shared.read_next(scope.cx);
    }
}

impl RocketmqCoordinator {
    /// Reads the next message of the first query, and answers completed queries.
    fn read_next(&mut self, cx: &mut Context<'_>) {
        while let Some(reading) = self.queries.0.front() {
            let responder = reading.responder;
            if let Some(FoundMessage { message, .. }) = reading.unread.last().copied() {
                match self.pending.add(responder, SharedContinuation::QueryRead) {
                    Ok(token) => {
                        let find =
                            Exception::CheckedAnswer.permit(Command::Find { token, message });
                        return cx.commands.push(responder.session, find);
                    }
                    Err(refused) => responder.refuse(&refused, cx),
                }
            } else {
                self.answer_query(reading, cx);
            }
            self.queries.0.pop_front();
        }
    }

    /// Handles a message of the first query, which may have been deleted.
    pub fn query_read(&mut self, result: Result<CommandAnswer, Refusal>, cx: &mut Context<'_>) {
        let own_host = self.settings.own_host();
        if let Some(reading) = self.queries.0.iter_mut().next()
            && let Some(found) = reading.unread.pop()
            && let Ok(CommandAnswer::Message(message)) = result
            && let Some(bytes) = cx.records.record(message)
        {
            let location = RocketmqLocation {
                topic: &reading.topic,
                queue_id: topic::queue_id(found.partition.number),
                queue_offset: found.position.0 as i64,
                message,
                host: self.connections.host(reading.responder.session),
                own_host,
            };
            let start = reading.body.len();
            delivery::append(bytes, &location, &mut reading.body);
            let added = reading.body.get(start..).unwrap_or_default();
            if reading.body.len() > BYTES_MAX && start > 0 {
                reading.body.truncate(start);
                reading.unread.clear();
            } else if reading.query.matches(added) {
                reading.ends.push(reading.body.len());
            } else {
                reading.body.truncate(start);
            }
        }
        self.read_next(cx);
    }

    fn answer_query(&self, reading: &QueryReader, cx: &mut Context<'_>) {
        let remark = reading.query.is_partial.then_some(PARTIAL_REMARK);
        if reading.ends.is_empty() {
            return answer_no_match(reading.responder, remark, cx);
        }
        let bytes = reading.body.len();
        if let Err(refused) = admit_output(reading.responder.session, bytes, cx) {
            cx.count_error(reading.responder.session, refused.limit.as_deref());
            let (code, header) = (refused.code, QueryMessageResponse::default());
            return (reading.responder).fields_under(code, Some(&refused.remark), &header, cx);
        }
        // The Java client drops the remark of a success, but returns the time of the index.
        let header = if reading.query.is_partial {
            QueryMessageResponse::default()
        } else {
            QueryMessageResponse {
                index_last_update_timestamp: cx.now.0 as i64,
                index_last_update_phyoffset: self.traffic.newest().map_or(0, |m| m.as_u64() as i64),
            }
        };
        reading
            .responder
            .fields_and_body(remark, &header, bytes, cx, |out, _| {
                // Oldest first, as in Apache.
                for (at, end) in reading.ends.iter().enumerate().rev() {
                    let start = at
                        .checked_sub(1)
                        .and_then(|before| reading.ends.get(before));
                    let message = reading.body.get(start.copied().unwrap_or(0)..*end);
                    out.extend_from_slice(message.unwrap_or_default());
                }
            });
    }

    /// Removes the queries of a closed connection.
    pub fn forget_queries(&mut self, session: SessionId, cx: &mut Context<'_>) {
        let is_first = |reading: &QueryReader| reading.responder.session == session;
        let was_reading = self.queries.0.front().is_some_and(is_first);
        self.queries
            .0
            .retain(|reading| reading.responder.session != session);
        if was_reading {
            self.read_next(cx);
        }
    }
}

impl MessageQuery {
    /// Whether the encoded message really has the key: hashes may collide.
    fn matches(&self, message: &[u8]) -> bool {
        let Ok((stored, _)) = Stored::decode(message) else {
            return false;
        };
        let properties = stored.properties();
        match self.kind {
            SearchKeyKind::Tag => properties.tags() == Some(&*self.word),
            SearchKeyKind::Key => {
                properties.unique_key() == Some(&*self.word)
                    || properties.keys().any(|key| *key == *self.word)
            }
        }
    }
}

/// Clients decode the header fields before they check the code.
fn answer_no_match(responder: Responder, remark: Option<&str>, cx: &mut Context<'_>) {
    let remark = remark.unwrap_or("can not find message, maybe time range not correct");
    let header = QueryMessageResponse::default();
    responder.fields_under(ResponseCode::QueryNotFound, Some(remark), &header, cx);
}
