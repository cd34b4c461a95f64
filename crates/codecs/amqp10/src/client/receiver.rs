//! Granting credit, and receiving and settling messages.

use super::Amqp10ClientError::{self, Limit, NotOpen, Unexpected};
use super::link::{Amqp10ClientLink, Amqp10LinkPhase};
use super::session::Amqp10ClientSession;
use super::{Amqp10Client, Amqp10LinkId, Amqp10SessionId};
use crate::{DeliveryState, Disposition, Flow, Performative, Role, Transfer};

/// The frames of one delivery.
pub(super) struct JoinedTransfers {
    pub id: u32,
    pub settled: bool,
    /// Empty if the last frame has the whole message, which is then not copied.
    pub bytes: Vec<u8>,
}

impl Amqp10Client {
    /// Lets the peer send `credit` messages after those received so far.
    pub fn set_credit(
        &mut self,
        link: Amqp10LinkId,
        credit: u32,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        self.session_mut(link.session)?
            .grant(link.handle, credit, false, out)
    }

    /// Asks for at most `credit` messages that are available now. [`super::Amqp10ClientEvent::Drained`] follows them.
    /// A credit of 0 counts as 1, because peers do not answer it.
    pub fn drain(
        &mut self,
        link: Amqp10LinkId,
        credit: u32,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        self.session_mut(link.session)?
            .grant(link.handle, credit.max(1), true, out)
    }

    /// Settles the received deliveries from `first` to `last`, of all links of the session.
    pub fn settle(
        &mut self,
        session: Amqp10SessionId,
        first: u32,
        last: u32,
        state: DeliveryState<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        let disposition = Disposition {
            role: Role::Receiver,
            first,
            last: (last != first).then_some(last),
            settled: true,
            state: Some(state),
            batchable: false,
        };
        self.dispose(session, &disposition, out)
    }

    /// Any disposition, such as that of a receiver that settles second.
    pub fn dispose(
        &mut self,
        session: Amqp10SessionId,
        disposition: &Disposition<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        self.session_mut(session)?
            .write_checked(&Performative::Disposition(*disposition), out)
    }
}

impl Amqp10ClientLink {
    /// A sender returns credit by advancing its count. Proton's count lags during a message of several frames.
    pub fn on_sender_flow(&mut self, flow: &Flow<'_>) {
        let advance = flow
            .delivery_count
            .map_or(0, |count| count.wrapping_sub(self.delivery_count));
        if advance <= self.tolerated {
            self.use_credit(advance);
        }
    }

    fn use_credit(&mut self, amount: u32) {
        self.delivery_count = self.delivery_count.wrapping_add(amount);
        self.credit = self.credit.saturating_sub(amount);
        self.tolerated -= amount;
    }

    fn begin_delivery(
        &mut self,
        transfer: &Transfer<'_>,
    ) -> Result<JoinedTransfers, Amqp10ClientError> {
        let id = transfer
            .delivery_id
            .ok_or(Unexpected("transfer without a delivery-id"))?;
        if self.tolerated == 0 {
            return Err(Unexpected("transfer without credit"));
        }
        if transfer.resume || transfer.message_format.is_some_and(|format| format != 0) {
            return Err(Unexpected("resumed transfer or message format"));
        }
        self.use_credit(1);
        Ok(JoinedTransfers {
            id,
            settled: false,
            bytes: Vec::new(),
        })
    }
}

impl Amqp10ClientSession {
    /// Returns the delivery that the frame completes or aborts.
    pub fn on_transfer(
        &mut self,
        transfer: &Transfer<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<(Amqp10LinkId, JoinedTransfers)>, Amqp10ClientError> {
        self.count_incoming_frame(out);
        let (bytes_max, truncates) = (self.message_bytes_max, self.truncates_messages);
        let (handle, link) = self.peer_link(transfer.handle)?;
        match (link.role, link.phase) {
            (Role::Receiver, Amqp10LinkPhase::Attached) => {}
            (Role::Receiver, Amqp10LinkPhase::Detaching) => return Ok(None),
            (Role::Receiver, Amqp10LinkPhase::Attaching) | (Role::Sender, _) => {
                return Err(Unexpected("transfer"));
            }
        }
        let mut delivery = match link.incomplete.take() {
            Some(delivery) if transfer.delivery_id.is_none_or(|id| id == delivery.id) => delivery,
            Some(_) => return Err(Unexpected("delivery within another")),
            None => link.begin_delivery(transfer)?,
        };
        if !transfer.aborted {
            if delivery.bytes.len() + payload.len() > bytes_max && !truncates {
                return Err(Limit("the size of a received message"));
            }
            delivery.settled |= transfer.settled == Some(true);
            if (transfer.more || !delivery.bytes.is_empty()) && delivery.bytes.len() <= bytes_max {
                delivery.bytes.extend_from_slice(payload);
            }
            if transfer.more {
                link.incomplete = Some(delivery);
                return Ok(None);
            }
        }
        Ok(Some((self.link_id(handle), delivery)))
    }

    fn grant(
        &mut self,
        handle: u32,
        credit: u32,
        drains: bool,
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        let link = self.links.get_mut(&handle);
        let link = link
            .filter(|link| link.role == Role::Receiver && link.phase != Amqp10LinkPhase::Detaching);
        let link = link.ok_or(NotOpen)?;
        (link.credit, link.is_draining) = (credit, drains);
        link.tolerated = link.tolerated.max(credit);
        // Otherwise the flow follows the peer's attach, which has the delivery count.
        if link.phase == Amqp10LinkPhase::Attached {
            self.write_flow(Some(handle), out);
        }
        Ok(())
    }
}
