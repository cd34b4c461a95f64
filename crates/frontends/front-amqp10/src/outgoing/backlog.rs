//! Sends transfers within the client's session window. What does not fit waits in order: a large body in its
//! record, and anything else as a copy.
//!
//! The broker has no credit for the links of a session with a backlog, so that it grows by one step's deliveries at
//! most. The state of a link waits behind its transfers, because its delivery count includes them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use amqp10::{Flow, Transfer, TransferProgress, Value, begin_transfer};
use broker::command_batch::{DeliveryOutcome, Positions};
use broker::id::{Position, QueueId};
use broker::shared_bytes::SharedBytes;

use super::unsettled::SentDelivery;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

#[derive(Default)]
pub(crate) struct SessionBacklog {
    transfers: VecDeque<(OutgoingTransfer, Vec<u8>)>,
    /// The links whose state is sent when no transfer waits.
    flows: BTreeSet<u32>,
}

impl SessionBacklog {
    pub fn is_empty(&self) -> bool {
        self.transfers.is_empty()
    }
}

/// A delivery, and how much of it has been sent.
pub(crate) struct OutgoingTransfer {
    handle: u32,
    is_settled: bool,
    /// The broker waits for the outcome of this. An unsettled one moves to the session with its first frame.
    held: Option<SentDelivery>,
    /// From its first frame on.
    id: Option<u32>,
    offset: usize,
    /// The unsent part of a large body, which follows the payload.
    large_body: Option<Box<SharedBytes>>,
    /// The whole size of that body.
    large_bytes: usize,
}

impl OutgoingTransfer {
    pub fn new(handle: u32, is_settled: bool, held: Option<SentDelivery>) -> OutgoingTransfer {
        OutgoingTransfer {
            handle,
            is_settled,
            held,
            id: None,
            offset: 0,
            large_body: None,
            large_bytes: 0,
        }
    }

    pub fn set_large_body(&mut self, body: SharedBytes) {
        (self.large_bytes, self.large_body) = (body.len(), Some(Box::new(body)));
    }
}

impl Amqp10Session {
    #[inline]
    pub(super) fn send_transfer(
        &mut self,
        mut transfer: OutgoingTransfer,
        payload: [&[u8]; 2],
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        if !self.backlog.is_empty() || !self.write_frames(&mut transfer, &payload, scope) {
            let payload = payload.concat();
            scope.client.backlog_bytes += payload.len() + transfer.large_bytes;
            self.backlog.transfers.push_back((transfer, payload));
        }
    }

    /// Sends a flow with the state of an outgoing link, after the transfers that wait.
    pub fn send_link_state(&mut self, handle: u32, scope: &mut Amqp10Scope<'_, '_>) {
        if !self.backlog.is_empty() {
            self.backlog.flows.insert(handle);
        } else if let Some(link) = self.outgoing.get(&handle) {
            let (flow, properties) = (link.credit.flow(handle), link.flow_properties.clone());
            let properties = Value::decode(&properties)
                .ok()
                .and_then(Value::as_map)
                .unwrap_or_default();
            self.send_flow(Flow { properties, ..flow }, scope);
        }
    }

    /// Sends what the window allows.
    pub fn send_backlog(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        while let Some((mut transfer, payload)) = self.backlog.transfers.pop_front() {
            if !self.write_frames(&mut transfer, &[&payload], scope) {
                return self.backlog.transfers.push_front((transfer, payload));
            }
            scope.client.backlog_bytes -= payload.len() + transfer.large_bytes;
        }
        for handle in std::mem::take(&mut self.backlog.flows) {
            self.send_link_state(handle, scope);
        }
    }

    /// Returns the waiting deliveries of links that end to their queues. The client has not seen them whole.
    pub fn discard_backlog(
        &mut self,
        is_ending: impl Fn(u32) -> bool,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let mut unseen: BTreeMap<QueueId, Vec<Position>> = BTreeMap::new();
        self.backlog.flows.retain(|handle| !is_ending(*handle));
        self.backlog.transfers.retain_mut(|(transfer, payload)| {
            if !is_ending(transfer.handle) {
                return true;
            }
            scope.client.backlog_bytes -= payload.len() + transfer.large_bytes;
            if let Some(sent) = transfer
                .held
                .take()
                .or_else(|| self.unsettled.take(transfer.id?))
            {
                unseen.entry(sent.queue).or_default().push(sent.position);
            }
            false
        });
        for (queue, positions) in unseen {
            scope.settle(
                queue,
                Positions::Many(positions),
                DeliveryOutcome::ReleaseUntouched,
            );
        }
    }

    /// Returns whether the delivery is complete.
    #[inline]
    fn write_frames(
        &mut self,
        transfer: &mut OutgoingTransfer,
        payload: &[&[u8]],
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> bool {
        let bytes_max = scope
            .client
            .frame_bytes_max
            .min(scope.shared.settings.amqp.frame_max);
        while self.windows.can_send() {
            let id = *transfer.id.get_or_insert_with(|| self.unsettled.new_id());
            if let Some(sent) = transfer.held.take_if(|_| !transfer.is_settled) {
                self.unsettled.insert(id, sent);
            }
            let frame = Transfer {
                handle: transfer.handle,
                delivery_id: Some(id),
                delivery_tag: Some(&id.to_be_bytes()),
                message_format: Some(0),
                settled: Some(transfer.is_settled),
                ..Transfer::default()
            };
            self.windows.count_sent();
            let (progress, missing) = begin_transfer(
                self.channel,
                &frame,
                (payload, transfer.large_bytes),
                transfer.offset,
                bytes_max,
                scope.out(),
            );
            if let Some(body) = &mut transfer.large_body {
                scope
                    .cx
                    .connections
                    .append_shared(scope.client.session, body.take_front(missing));
            }
            match progress {
                TransferProgress::Partial(offset) => transfer.offset = offset,
                TransferProgress::Complete => {
                    if let Some(sent) = transfer.held.take() {
                        scope.client.accepted.add(sent.queue, sent.position);
                    }
                    return true;
                }
            }
        }
        false
    }
}
