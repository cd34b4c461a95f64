//! Handles message batches (request 320). Each item is stored as a message of its own.
//!
//! A batch is checked as a whole. A large one is encoded and routed in slices of one turn each, which are *staged*.
//!
//! Invariant: the broker gets all messages of a batch in one turn, with no command between them. So their offsets are
//! consecutive, whatever else sends to the queue.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;

use broker::command_batch::MessageCopies;
use broker::id::{MessageRef, Millis, PartitionId, Position, Token};
use broker::limits_met::Limit;
use broker::memory::{MemoryCharge, MemoryKind};
use broker::work::{TURN, cost};
use declarations::rocketmq::error::RocketmqError;
use gateway::guard::{SendPermit, StagedCommands};
use remoting::ResponseCode;
use remoting::header::send::{SendMessage, SendMessageResponse};
use remoting::message::properties::{RemotingProperties, append};
use remoting::message::{BatchItems, OffsetMessageId, sys_flag};

use super::message::{DeliveryTime, SystemProperties};
use super::send::check_size;
use super::storing::{MessageDraft, REGION, broker_properties};
use super::unique::InlineKey;
use super::{RocketmqProducer, storing};
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::RequestContinuation;
use crate::coordinator::token_map;
use crate::coordinator::token_map::PARTS_MAX;

/// The work of one slice, which is about 1,000 small messages.
const SLICE: u64 = 2 * TURN;
/// What an encoded item has besides its body and its properties.
const ITEM_HEADER_BYTES: usize = 22;
/// What a [`PendingBatch`] keeps for a message: its place, and its id with an IPv6 address.
const PENDING_BYTES: usize = size_of::<Option<MessageRef>>() + 57;

/// A batch with messages that are not stored yet.
#[derive(Debug)]
pub struct PendingBatch {
    queue_id: i32,
    unique: InlineKey,
    skips_slave: bool,
    host: SocketAddr,
    messages: Vec<Option<MessageRef>>,
    /// The ids of the first `listed` messages. Writing all at the end would make a long turn.
    ids: String,
    listed: usize,
    first: Position,
    began: Millis,
    _charge: Option<MemoryCharge>,
}

impl PendingBatch {
    pub fn len(&self) -> usize {
        self.messages.len()
    }

    /// Records a stored message; returns whether it was the last one.
    pub fn is_complete_with(
        &mut self,
        part: usize,
        message: MessageRef,
        at: Option<(PartitionId, Position)>,
    ) -> bool {
        if let Some(place @ None) = self.messages.get_mut(part) {
            *place = Some(message);
            if part == 0 {
                self.first = at.map(|(_, position)| position).unwrap_or_default();
            }
        }
        while let Some(Some(next)) = self.messages.get(self.listed) {
            let id = OffsetMessageId {
                host: self.host,
                physical_offset: next.as_u64() as i64,
            };
            let comma = if self.listed == 0 { "" } else { "," };
            let _ = write!(self.ids, "{comma}{id}");
            self.listed += 1;
        }
        self.listed == self.messages.len()
    }
}

/// A valid batch with items that the broker has not got yet.
pub(super) struct UnfinishedBatch<'a> {
    pub responder: Responder,
    pub partition: PartitionId,
    token: Option<Token>,
    permit: SendPermit,
    sys_flag: i32,
    born_timestamp: i64,
    reconsume_times: i32,
    topic: Cow<'a, str>,
    /// Each message gets these, too.
    properties: Cow<'a, str>,
    items: Cow<'a, [u8]>,
    /// The number of the next item, and where it begins.
    part: usize,
    at: usize,
    /// The items before `at`. `None` for a batch that needs only one slice.
    staged: Option<StagedCommands>,
}

impl UnfinishedBatch<'_> {
    pub fn held_bytes(&self) -> usize {
        let staged = self.staged.as_ref().map_or(0, StagedCommands::memory_bytes);
        self.items.len() + self.properties.len() + staged
    }

    fn swap_staged(&mut self, scope: &mut RocketmqScope<'_, '_>) {
        if let Some(staged) = &mut self.staged {
            scope.cx.commands.swap_staged(staged);
        }
    }

    fn into_owned(self) -> UnfinishedBatch<'static> {
        UnfinishedBatch {
            responder: self.responder,
            partition: self.partition,
            token: self.token,
            permit: self.permit,
            sys_flag: self.sys_flag,
            born_timestamp: self.born_timestamp,
            reconsume_times: self.reconsume_times,
            topic: self.topic.into_owned().into(),
            properties: self.properties.into_owned().into(),
            items: self.items[self.at..].to_vec().into(),
            part: self.part,
            at: 0,
            staged: self.staged,
        }
    }
}

impl RocketmqProducer {
    pub fn send_batch(
        &mut self,
        request: &Request<'_>,
        header: &SendMessage<'_>,
        permit: SendPermit,
        partition: PartitionId,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let outer = header.properties.as_deref().unwrap_or_default();
        check_size(request.command.body, outer, &scope.shared.settings)?;
        // An invalid batch is refused as a whole, so all items are checked before any is stored.
        scope
            .cx
            .topology
            .work()
            .charge(cost::bytes(request.command.body.len()));
        let (mut count, mut body_bytes) = (0, 0);
        for item in BatchItems::new(request.command.body) {
            let illegal = |remark: String| RocketmqError::new(ResponseCode::MessageIllegal, remark);
            let item = item.map_err(|error| illegal(error.to_string()))?;
            let system = SystemProperties::of(item.properties);
            if system.is_half || system.delay_level() > 0 || system.is_timed() {
                return Err(
                    illegal("a batch takes no delayed or transactional message".into()).into(),
                );
            }
            count += 1;
            body_bytes += item.body.len();
        }
        if count == 0 || count > PARTS_MAX {
            let remark = format!("a batch of {count} messages");
            let error = RocketmqError::new(ResponseCode::MessageIllegal, remark);
            return Err(error
                .at_if(count > 0, Limit::fixed("messages in a RocketMQ batch"))
                .into());
        }
        if count * outer.len() > MessageCopies::BYTES_MAX {
            let remark = format!(
                "the properties of a batch are copied to each message, and may take {} bytes in all",
                MessageCopies::BYTES_MAX
            );
            return Err(RocketmqError::new(ResponseCode::MessageIllegal, remark)
                .at(Limit::COPIES)
                .into());
        }
        let (responder, pending_bytes) = (request.responder, count * PENDING_BYTES);
        if count as u64 * cost::BATCH_ITEM > SLICE {
            let kept = pending_bytes + request.command.body.len();
            let admitted = scope.cx.admit_memory(responder.session, kept);
            admitted.map_err(|it| RocketmqError::retry_later(&it.to_string()))?;
        }
        let token = if responder.oneway {
            None
        } else {
            let system = SystemProperties::of(outer);
            let holder = scope.cx.memory_holder(responder.session);
            let batch = PendingBatch {
                queue_id: partition.within_group() as i32,
                unique: InlineKey::new(system.unique.unwrap_or_default()),
                skips_slave: system.skips_slave,
                host: scope.caller.host,
                messages: vec![None; count],
                ids: String::new(),
                listed: 0,
                first: Position(0),
                began: scope.cx.now,
                _charge: holder.map(|it| it.charge(MemoryKind::Connections, pending_bytes as u64)),
            };
            let continuation = RequestContinuation::Batch(Box::new(batch));
            Some(scope.shared.pending.add(responder, continuation)?)
        };
        // The work of routing is unknown if the topic has bindings.
        let topology = scope.cx.topology;
        let address = topology.address_by_id(partition.address);
        let text = request.command.body.len() - body_bytes + count * outer.len();
        let is_one_slice = cost_of(count, text, body_bytes + text) <= SLICE
            && !address.is_some_and(|it| topology.is_bound(it));
        let mut batch = UnfinishedBatch {
            responder,
            partition,
            token,
            permit,
            sys_flag: sys_flag::with_transaction(header.sys_flag, 0),
            born_timestamp: header.born_timestamp,
            reconsume_times: storing::reconsume_times(scope.caller, header),
            topic: Cow::Borrowed(&*header.topic),
            properties: Cow::Borrowed(outer),
            items: Cow::Borrowed(request.command.body),
            part: 0,
            at: 0,
            staged: (!is_one_slice).then(|| scope.cx.commands.begin_staging(topology.version())),
        };
        if !self.is_done_after_slice(&mut batch, scope)? {
            self.hold_batch(batch.into_owned(), scope);
        }
        Ok(())
    }

    /// Encodes the next slice. With the last one, the broker gets the batch. After an error, it gets no staged item.
    pub(super) fn is_done_after_slice(
        &mut self,
        batch: &mut UnfinishedBatch<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<bool, RocketmqError> {
        let mut native = std::mem::take(&mut scope.shared.buffers.record);
        batch.swap_staged(scope);
        let stored = self.store_slice(batch, &mut native, scope);
        batch.swap_staged(scope);
        scope.shared.buffers.record = native;
        let is_done = batch.at == batch.items.len();
        let admitted = stored.and_then(|bytes| {
            if is_done {
                return Ok(());
            }
            // The account has the earlier slices already.
            let admitted = scope.cx.admit_memory(batch.responder.session, bytes);
            admitted.map_err(|it| RocketmqError::retry_later(&it.to_string()))
        });
        if let (Err(_), Some(token)) = (&admitted, batch.token) {
            scope.shared.pending.take(token);
        }
        admitted?;
        if let Some(staged) = batch.staged.take_if(|_| is_done) {
            scope.cx.commands.add_staged(staged);
        }
        Ok(is_done)
    }

    /// Returns the size of the records.
    fn store_slice(
        &mut self,
        batch: &mut UnfinishedBatch<'_>,
        native: &mut Vec<u8>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<usize, RocketmqError> {
        let (topology, settings) = (scope.cx.topology, Arc::clone(&scope.shared.settings));
        let address = topology.address_by_id(batch.partition.address);
        let address = address.ok_or_else(|| RocketmqError::no_topic(&batch.topic))?;
        let (work, mut bytes) = (topology.work(), 0);
        let slice = work.share_of(SLICE);
        for item in BatchItems::new(&batch.items[batch.at..]).flatten() {
            let properties = joined(item.properties, &batch.properties);
            let system = SystemProperties::of(&properties);
            let draft = MessageDraft {
                responder: batch.responder,
                permit: batch.permit,
                address,
                topic: &batch.topic,
                partition: batch.partition,
                flag: item.flag,
                sys_flag: batch.sys_flag,
                born_timestamp: batch.born_timestamp,
                reconsume_times: batch.reconsume_times,
                body: item.body,
                properties: &properties,
                system_properties: system,
            };
            let unique = scope.shared.unique_of(&system, scope.cx);
            let added = broker_properties(&settings, &system, &unique);
            storing::encode(scope.caller, &draft, added.as_slice(), scope.cx.now, native)?;
            let token = batch.token.map(|it| token_map::with_part(it, batch.part));
            self.store(&draft.store_target(DeliveryTime::Now), token, native, scope);
            scope.count_publish(native.len());
            batch.part += 1;
            batch.at += ITEM_HEADER_BYTES + item.body.len() + item.properties.len();
            bytes += native.len();
            let text = item.properties.len() + batch.properties.len();
            work.charge(cost_of(1, text, native.len()));
            if batch.staged.is_some() && work.has_used(slice) {
                break;
            }
        }
        Ok(bytes)
    }
}

/// The work for this many items, with this many bytes of properties and of records.
fn cost_of(items: usize, text_bytes: usize, record_bytes: usize) -> u64 {
    items as u64 * cost::BATCH_ITEM
        + text_bytes as u64 * cost::TEXT_BYTE
        + cost::bytes(record_bytes)
}

pub fn sent_batch(
    responder: Responder,
    batch: &PendingBatch,
    last: MessageRef,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let traffic = scope.shared.traffic.of_mut(scope.caller.broker_group);
    traffic.put_times.count(batch.began, scope.cx.now);
    let header = SendMessageResponse {
        msg_id: batch.ids.as_str().into(),
        queue_id: batch.queue_id,
        queue_offset: batch.first.0 as i64,
        transaction_id: Some(batch.unique.as_str().into()),
        msg_region: Some(REGION.into()),
        trace_on: Some("true".into()),
        ..SendMessageResponse::default()
    };
    let code = scope.shared.stored_code(last, !batch.skips_slave);
    responder.fields_under(code, None, &header, scope.cx);
}

/// An item's properties, plus those of the batch that the item does not set.
fn joined(own: &str, outer: &str) -> String {
    let mut text = String::with_capacity(own.len() + outer.len() + 1);
    text.push_str(own);
    // A set avoids quadratic time: both texts can have thousands of keys, and the batch thousands
    // of items.
    let mine: HashSet<&str> = RemotingProperties::new(own)
        .iter()
        .map(|(key, _)| key)
        .collect();
    for (key, value) in RemotingProperties::new(outer).iter() {
        if !mine.contains(key) {
            append(&mut text, key, value);
        }
    }
    text
}
