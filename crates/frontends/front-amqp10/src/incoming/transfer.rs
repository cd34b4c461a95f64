//! Joins transfer frames to messages, gives them to their nodes, and sends the outcomes (section 2.6.12).

use std::rc::Rc;
use std::sync::Arc;

use amqp10::{
    DeliveryState, Disposition, Flow, Outcome, Performative, ReceiverSettleMode, Role,
    SenderSettleMode, Transfer, condition,
};
use broker::limits_met::Limit;
use broker::padded_bytes::PaddedBytes;
use gateway::common_limits;

use super::{ArrivedMessage, IncomingLink, TransferReceipt, TransferVerdict, UnfinishedMessage};
use crate::activemq::transactions;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;
use crate::settings::UNFINISHED_BYTES_MAX;

/// The specification's limit for the id of a transaction.
const TRANSACTION_ID_BYTES_MAX: usize = 32;

/// What a frame has made of its message.
enum TransferStage {
    Whole(TransferReceipt),
    Joined(UnfinishedMessage),
    Unfinished,
    Aborted(TransferReceipt),
}

impl Amqp10Session {
    /// Whether the next frame of this link begins a message that counts for a rate.
    pub fn begins_publish(&self, handle: u32) -> bool {
        let link = self.incoming.get(&handle);
        link.is_some_and(|it| it.unfinished.is_none() && it.node.publishes())
    }

    pub fn transfer(
        &mut self,
        transfer: &Transfer<'_>,
        payload: &[u8],
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        if self.windows.count_received() {
            self.send_flow(Flow::default(), scope);
        }
        let handle = transfer.handle;
        let Some(link) = self.incoming.get_mut(&handle) else {
            return self.discard_frame_of(handle);
        };
        let node = Rc::clone(&link.node);
        if scope.shell.alarms(scope.cx).any() && !node.takes_more(scope) {
            scope.client.bytes_during_alarm += payload.len();
        }
        let (joined, upload, stamped);
        let mut message = match link.add_frame(transfer, payload, scope) {
            Ok(TransferStage::Whole(receipt)) => ArrivedMessage {
                receipt,
                transaction: transaction_of(transfer),
                payload,
            },
            Ok(TransferStage::Joined(mut message)) => {
                let (buffer, start) = std::mem::take(&mut message.payload).into_parts();
                (joined, upload) = (message, Arc::new(buffer));
                scope.cx.commands.lend_upload(&upload);
                ArrivedMessage {
                    receipt: joined.receipt,
                    transaction: joined.transaction.as_deref(),
                    payload: &upload[start..],
                }
            }
            Ok(TransferStage::Unfinished) => return Ok(()),
            Ok(TransferStage::Aborted(receipt)) => {
                self.conclude(
                    TransferReceipt {
                        is_settled: true,
                        ..receipt
                    },
                    TransferVerdict::Released,
                    scope,
                );
                return Ok(());
            }
            Err(error) => {
                self.fail_link(handle, &error, scope);
                return Ok(());
            }
        };
        if scope.cx.topology.has_publish_rates() && node.publishes() {
            (scope.cx).count_publish(scope.client.session, 1, message.payload.len());
        }
        let interceptors = &scope.shared.settings.interceptors;
        if interceptors.stamps_all() {
            stamped = interceptors.stamp_amqp10(message.payload, scope.cx.system_now());
            message.payload = stamped.as_deref().unwrap_or(message.payload);
        }
        let received = node.receive(&message, self, scope);
        if let Ok(TransferVerdict::Rejected(error)) | Err(error) = &received {
            transactions::send_failed(message.transaction, error, scope);
        }
        match received {
            Ok(TransferVerdict::Pending) => {}
            Ok(verdict) => self.conclude(message.receipt, verdict, scope),
            Err(error) => {
                self.conclude(
                    message.receipt,
                    TransferVerdict::Rejected(error.clone()),
                    scope,
                );
                self.fail_link(handle, &error, scope);
            }
        }
        Ok(())
    }

    /// Gives a message of this session its verdict, unless its link has ended.
    pub fn conclude(
        &mut self,
        receipt: TransferReceipt,
        verdict: TransferVerdict,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let Some(place) = scope.client.links.find(receipt.link) else {
            return;
        };
        match verdict {
            TransferVerdict::Pending => {}
            _ if !receipt.is_settled => {
                self.conclude_unsettled(place.handle, receipt.delivery_id, verdict, scope)
            }
            TransferVerdict::Rejected(error) => self.fail_link(place.handle, &error, scope),
            TransferVerdict::Accepted | TransferVerdict::Released => {
                self.count_verdict(place.handle, receipt.delivery_id);
            }
        }
    }

    #[inline]
    pub fn conclude_unsettled(
        &mut self,
        handle: u32,
        id: u32,
        verdict: TransferVerdict,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        match verdict {
            TransferVerdict::Pending => {}
            TransferVerdict::Accepted => {
                match self.count_verdict(handle, id) {
                    ReceiverSettleMode::First => self.confirms.add(id),
                    mode @ ReceiverSettleMode::Second => {
                        scope.send(self.channel, &answer(id, mode, DeliveryState::ACCEPTED));
                    }
                }
                scope.client.counters.confirmed += 1;
                scope.shared.traffic.published.confirmed += 1;
            }
            TransferVerdict::Released => {
                let mode = self.count_verdict(handle, id);
                scope.send(self.channel, &answer(id, mode, DeliveryState::RELEASED));
            }
            TransferVerdict::Rejected(error) => {
                let mode = self.count_verdict(handle, id);
                scope.send_error(self.channel, &error, |error| {
                    answer(id, mode, Outcome::rejected(error).into())
                });
            }
        }
    }

    /// Like [`Amqp10Session::conclude`], with any state: `declared`, or one in a transaction.
    pub fn conclude_with(
        &mut self,
        receipt: TransferReceipt,
        state: DeliveryState<'_>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let Some(place) = scope.client.links.find(receipt.link) else {
            return;
        };
        let mode = self.count_verdict(place.handle, receipt.delivery_id);
        if !receipt.is_settled {
            scope.send(self.channel, &answer(receipt.delivery_id, mode, state));
        }
    }

    /// Returns when the server settles this delivery.
    #[inline]
    fn count_verdict(&mut self, handle: u32, id: u32) -> ReceiverSettleMode {
        let Some(link) = self.incoming.get_mut(&handle) else {
            return ReceiverSettleMode::First;
        };
        if link.credit.conclude() {
            self.stale_credit.push(handle);
        }
        match link
            .settled_second
            .as_mut()
            .is_some_and(|it| it.remove(&id))
        {
            true => ReceiverSettleMode::Second,
            false => ReceiverSettleMode::First,
        }
    }
}

fn answer(id: u32, mode: ReceiverSettleMode, state: DeliveryState<'_>) -> Performative<'_> {
    Performative::Disposition(Disposition {
        role: Role::Receiver,
        first: id,
        settled: mode == ReceiverSettleMode::First,
        state: Some(state),
        ..Disposition::default()
    })
}

impl IncomingLink {
    /// The sections of the message whose last frame has this payload.
    pub fn completed_by<'p>(&self, last: &'p [u8]) -> std::borrow::Cow<'p, [u8]> {
        match &self.unfinished {
            Some(earlier) => [&earlier.payload, last].concat().into(),
            None => last.into(),
        }
    }

    /// An error ends the link.
    fn add_frame(
        &mut self,
        transfer: &Transfer<'_>,
        payload: &[u8],
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<TransferStage, Amqp10Error> {
        let earlier = self.take_unfinished(scope);
        let mut receipt = match &earlier {
            None => self.begin_message(transfer)?,
            Some(earlier)
                if transfer
                    .delivery_id
                    .is_none_or(|id| id == earlier.receipt.delivery_id) =>
            {
                earlier.receipt
            }
            Some(_) => {
                return Err(Amqp10Error::invalid_field(
                    "a delivery begins before the last one is complete",
                ));
            }
        };
        receipt.is_settled |= transfer.settled == Some(true);
        if transfer.aborted {
            return Ok(TransferStage::Aborted(receipt));
        }
        let bytes = earlier.as_ref().map_or(0, |earlier| earlier.payload.len()) + payload.len();
        check_size(bytes, scope)?;
        if earlier.is_none() && !transfer.more {
            return Ok(TransferStage::Whole(receipt));
        }

        let mut message = earlier.unwrap_or_else(|| UnfinishedMessage {
            receipt,
            user: scope.client.user_id(),
            transaction: None,
            payload: PaddedBytes::default(),
        });
        message.receipt = receipt;
        message.payload.extend_from_slice(payload);
        if let Some(id) = transaction_of(transfer) {
            if id.len() > TRANSACTION_ID_BYTES_MAX {
                return Err(Amqp10Error::new(
                    condition::TRANSACTION_UNKNOWN_ID,
                    "the transaction id is too long",
                ));
            }
            message.transaction = Some(id.into());
        }
        if !transfer.more {
            return Ok(TransferStage::Joined(message));
        }
        let bytes_max =
            UNFINISHED_BYTES_MAX.max(scope.shared.settings.amqp.max_message_size as usize);
        if scope.client.unfinished_bytes + bytes > bytes_max {
            return Err(Amqp10Error::limit(
                common_limits::UNFINISHED_BYTES,
                format!("the unfinished messages of a connection exceed {bytes_max} bytes"),
            ));
        }
        let share_max = scope.shared.settings.unfinished_share();
        let shares = &mut scope.shared.unfinished;
        if !shares.has_room(&message.user, bytes, share_max) {
            return Err(Amqp10Error::limit(
                Limit::fixed("bytes of unfinished messages of one user"),
                format!(
                    "the unfinished messages of a user exceed {} bytes",
                    shares.share_of(&message.user, share_max)
                ),
            ));
        }
        shares.take(&message.user, bytes);
        scope.client.unfinished_bytes += bytes;
        self.unfinished = Some(message);
        Ok(TransferStage::Unfinished)
    }

    fn begin_message(&mut self, transfer: &Transfer<'_>) -> Result<TransferReceipt, Amqp10Error> {
        let Some(delivery_id) = transfer.delivery_id else {
            return Err(Amqp10Error::invalid_field(
                "the first transfer of a delivery lacks delivery-id",
            ));
        };
        if transfer.resume {
            return Err(Amqp10Error::not_implemented("link recovery"));
        }
        if let Some(format @ 1..) = transfer.message_format {
            return Err(Amqp10Error::not_implemented(&format!(
                "message format {format}"
            )));
        }
        if !self.credit.spend() {
            return Err(Amqp10Error::new(
                condition::TRANSFER_LIMIT_EXCEEDED,
                "the link has no credit",
            ));
        }
        if let Some(ids) = &mut self.settled_second
            && transfer.rcv_settle_mode != Some(ReceiverSettleMode::First)
        {
            ids.insert(delivery_id);
        }
        Ok(TransferReceipt {
            link: self.identity.number,
            delivery_id,
            is_settled: transfer
                .settled
                .unwrap_or(self.settle_mode == SenderSettleMode::Settled),
        })
    }
}

fn check_size(bytes: usize, scope: &Amqp10Scope<'_, '_>) -> Result<(), Amqp10Error> {
    let bytes_max = scope.shared.settings.amqp.max_message_size;
    if bytes as u64 <= bytes_max {
        return Ok(());
    }
    let text = format!("message size ({bytes} bytes) > maximum message size ({bytes_max} bytes)");
    Err(Amqp10Error::new(condition::MESSAGE_SIZE_EXCEEDED, text).at(common_limits::MESSAGE_BYTES))
}

fn transaction_of<'a>(transfer: &Transfer<'a>) -> Option<&'a [u8]> {
    match transfer.state? {
        DeliveryState::Transactional(state) => Some(state.txn_id),
        DeliveryState::Received(_) | DeliveryState::Outcome(_) => None,
    }
}
