//! Handles message batches (request 320). Each item is stored as a message of its own.

use std::collections::HashSet;
use std::fmt::Write;
use std::sync::Arc;

use broker::command_batch::MessageCopies;
use broker::id::{MessageRef, PartitionId, Position};
use broker::limits_met::Limit;
use broker::topology::Address;
use declarations::rocketmq::error::RocketmqError;
use gateway::guard::SendPermit;
use remoting::ResponseCode;
use remoting::header::send::{SendMessage, SendMessageResponse};
use remoting::message::properties::{RemotingProperties, append};
use remoting::message::{BatchItems, sys_flag};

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

/// A batch with messages that are not stored yet.
#[derive(Debug)]
pub struct PendingBatch {
    queue_id: i32,
    unique: InlineKey,
    skips_slave: bool,
    messages: Vec<Option<MessageRef>>,
    unstored: usize,
    first: Position,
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
            self.unstored -= 1;
            if part == 0 {
                self.first = at.map(|(_, position)| position).unwrap_or_default();
            }
        }
        self.unstored == 0
    }
}

impl RocketmqProducer {
    pub fn send_batch(
        &mut self,
        request: &Request<'_>,
        header: &SendMessage<'_>,
        (address, permit): (&Address, SendPermit),
        partition: PartitionId,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let outer = header.properties.as_deref().unwrap_or_default();
        check_size(request.command.body, outer, &scope.shared.settings)?;
        // An invalid batch is refused as a whole, so all items are checked before any is stored.
        let mut count = 0;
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
        let responder = request.responder;
        let token = if responder.oneway {
            None
        } else {
            let system = SystemProperties::of(outer);
            let batch = PendingBatch {
                queue_id: partition.within_group() as i32,
                unique: InlineKey::new(system.unique.unwrap_or_default()),
                skips_slave: system.skips_slave,
                messages: vec![None; count],
                unstored: count,
                first: Position(0),
            };
            let continuation = RequestContinuation::Batch(batch);
            Some(scope.shared.pending.add(responder, continuation)?)
        };
        let settings = Arc::clone(&scope.shared.settings);
        let mut native = std::mem::take(&mut scope.shared.buffers.record);
        for (part, item) in BatchItems::new(request.command.body).flatten().enumerate() {
            let properties = joined(item.properties, outer);
            let system = SystemProperties::of(&properties);
            let draft = MessageDraft {
                responder,
                permit,
                address,
                topic: &header.topic,
                partition,
                flag: item.flag,
                sys_flag: sys_flag::with_transaction(header.sys_flag, 0),
                born_timestamp: header.born_timestamp,
                reconsume_times: storing::reconsume_times(scope.caller, header),
                body: item.body,
                properties: &properties,
                system_properties: system,
            };
            let unique = scope.shared.unique_of(&system, scope.cx);
            let added = broker_properties(&settings, &system, &unique);
            if let Err(refused) = storing::encode(
                scope.caller,
                &draft,
                added.as_slice(),
                scope.cx.now,
                &mut native,
            ) {
                // Items already stored remain, as after a crash within a batch.
                scope.shared.buffers.record = native;
                if let Some(token) = token {
                    scope.shared.pending.take(token);
                }
                return Err(refused.into());
            }
            let token = token.map(|token| token_map::with_part(token, part));
            self.store(
                &draft.store_target(DeliveryTime::Now),
                token,
                &native,
                scope,
            );
        }
        scope.shared.buffers.record = native;
        Ok(())
    }
}

pub fn sent_batch(
    responder: Responder,
    batch: &PendingBatch,
    last: MessageRef,
    scope: &mut RocketmqScope<'_, '_>,
) {
    scope.shared.buffers.message_id.clear();
    for (at, message) in batch.messages.iter().flatten().enumerate() {
        let comma = if at == 0 { "" } else { "," };
        let id = scope.caller.offset_id(*message);
        let _ = write!(scope.shared.buffers.message_id, "{comma}{id}");
    }
    let header = SendMessageResponse {
        msg_id: scope.shared.buffers.message_id.as_str().into(),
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
