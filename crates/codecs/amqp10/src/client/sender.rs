//! Sending messages, and the requests of transactions.

use super::Amqp10ClientError::{self, Limit, NotOpen, Unexpected};
use super::link::{Amqp10ClientLink, Amqp10LinkPhase};
use super::session::Amqp10ClientSession;
use super::{Amqp10Client, Amqp10LinkId};
use crate::{
    CoordinatorRequest, Declare, DeliveryState, Discharge, Disposition, Flow, Role,
    TransactionalState, Transfer, TransferProgress, write_transfer,
};

/// Part 4, section 4.5.4.
const TXN_ID_BYTES_MAX: usize = 32;

/// How a message is sent. The default is unsettled, outside a transaction.
#[derive(Clone, Copy, Debug, Default)]
pub struct Amqp10Send<'a> {
    pub settled: bool,
    pub txn_id: Option<&'a [u8]>,
}

/// A copy of the message during which the peer's window closed.
pub(super) struct UnsentTransfers {
    pub handle: u32,
    settled: bool,
    txn_id: Option<Vec<u8>>,
    payload: Vec<u8>,
    offset: usize,
}

impl Amqp10Client {
    /// Whether the link is a sender with credit, and the peer's window is open.
    #[must_use]
    pub fn can_send(&self, link: Amqp10LinkId) -> bool {
        self.session(link.session).is_some_and(|session| {
            let link = session.links.get(&link.handle);
            session.peer_window > 0
                && link.is_some_and(|link| link.role == Role::Sender && link.credit > 0)
        })
    }

    /// Sends the concatenation of `parts`, and returns the delivery's id. Frames beyond the peer's window follow when
    /// that opens.
    pub fn send(
        &mut self,
        link: Amqp10LinkId,
        parts: &[&[u8]],
        how: Amqp10Send<'_>,
        out: &mut Vec<u8>,
    ) -> Result<u32, Amqp10ClientError> {
        self.session_mut(link.session)?
            .send(link.handle, parts, how, out)
    }

    /// Begins a transaction. The delivery is settled with [`crate::Outcome::Declared`].
    pub fn declare(
        &mut self,
        coordinator: Amqp10LinkId,
        out: &mut Vec<u8>,
    ) -> Result<u32, Amqp10ClientError> {
        self.request(
            coordinator,
            CoordinatorRequest::Declare(Declare::default()),
            out,
        )
    }

    pub fn commit(
        &mut self,
        coordinator: Amqp10LinkId,
        txn_id: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<u32, Amqp10ClientError> {
        self.request(
            coordinator,
            CoordinatorRequest::Discharge(Discharge {
                txn_id,
                fail: Some(false),
            }),
            out,
        )
    }

    pub fn roll_back(
        &mut self,
        coordinator: Amqp10LinkId,
        txn_id: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<u32, Amqp10ClientError> {
        self.request(
            coordinator,
            CoordinatorRequest::Discharge(Discharge {
                txn_id,
                fail: Some(true),
            }),
            out,
        )
    }

    fn request(
        &mut self,
        coordinator: Amqp10LinkId,
        request: CoordinatorRequest<'_>,
        out: &mut Vec<u8>,
    ) -> Result<u32, Amqp10ClientError> {
        let mut message = Vec::new();
        request.encode(&mut message);
        self.send(coordinator, &[&message], Amqp10Send::default(), out)
    }
}

impl Amqp10ClientLink {
    pub fn on_receiver_flow(&mut self, flow: &Flow<'_>) {
        if let Some(credit) = flow.link_credit {
            let in_flight = self
                .delivery_count
                .wrapping_sub(flow.delivery_count.unwrap_or(0));
            self.credit = credit.saturating_sub(in_flight);
        }
        self.is_draining = flow.drain;
    }
}

impl Amqp10ClientSession {
    /// Removes and returns the deliveries that a receiver's disposition ends.
    pub fn on_disposition(
        &mut self,
        disposition: &Disposition<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Vec<(u32, Amqp10LinkId)>, Amqp10ClientError> {
        let (first, last) = (
            disposition.first,
            disposition.last.unwrap_or(disposition.first),
        );
        // In serial arithmetic, it would end before it begins. It must not confirm anything.
        if last.wrapping_sub(first) > i32::MAX as u32 {
            return Err(Unexpected("disposition with a reversed range"));
        }
        let mut ended = Vec::new();
        if !disposition.settled
            && disposition
                .state
                .and_then(|state| state.outcome())
                .is_none()
        {
            return Ok(ended);
        }
        let ranges = if first <= last {
            [Some(first..=last), None]
        } else {
            [Some(first..=u32::MAX), Some(0..=last)]
        };
        for range in ranges.into_iter().flatten() {
            ended.extend(
                self.unsettled
                    .range(range)
                    .map(|(id, handle)| (*id, self.link_id(*handle))),
            );
        }
        for (id, _) in &ended {
            self.unsettled.remove(id);
            if !disposition.settled {
                let answer = Disposition {
                    role: Role::Sender,
                    first: *id,
                    settled: true,
                    ..Disposition::default()
                };
                answer.write_frame(self.id.0, out);
            }
        }
        Ok(ended)
    }

    /// Afterwards, nothing is unsent or the peer's window is closed.
    pub fn continue_unsent(&mut self, out: &mut Vec<u8>) {
        let Some(unsent) = self.unsent.take() else {
            return;
        };
        let how = Amqp10Send {
            settled: unsent.settled,
            txn_id: unsent.txn_id.as_deref(),
        };
        let progress = self.write_frames(
            &transfer(unsent.handle, how),
            &[&unsent.payload],
            unsent.offset,
            out,
        );
        if let TransferProgress::Partial(offset) = progress {
            self.unsent = Some(UnsentTransfers { offset, ..unsent });
        }
    }

    fn send(
        &mut self,
        handle: u32,
        parts: &[&[u8]],
        how: Amqp10Send<'_>,
        out: &mut Vec<u8>,
    ) -> Result<u32, Amqp10ClientError> {
        let link = self.links.get_mut(&handle);
        let link = link
            .filter(|link| link.role == Role::Sender && link.phase != Amqp10LinkPhase::Detaching);
        let link = link.ok_or(NotOpen)?;
        let bytes: u64 = parts.iter().map(|part| part.len() as u64).sum();
        if (1..bytes).contains(&link.peer_message_bytes_max) {
            return Err(Limit("the size of a message"));
        }
        if how.txn_id.is_some_and(|id| id.len() > TXN_ID_BYTES_MAX) {
            return Err(Limit("the id of a transaction"));
        }
        if link.credit == 0 || self.peer_window == 0 {
            return Err(Amqp10ClientError::Blocked);
        }
        link.credit -= 1;
        link.delivery_count = link.delivery_count.wrapping_add(1);
        let id = self.next_delivery_id;
        self.next_delivery_id = id.wrapping_add(1);
        if !how.settled {
            self.unsettled.insert(id, handle);
        }
        let first = Transfer {
            delivery_id: Some(id),
            delivery_tag: Some(&id.to_be_bytes()),
            message_format: Some(0),
            ..transfer(handle, how)
        };
        if let TransferProgress::Partial(offset) = self.write_frames(&first, parts, 0, out) {
            let (settled, txn_id) = (how.settled, how.txn_id.map(Vec::from));
            self.unsent = Some(UnsentTransfers {
                handle,
                settled,
                txn_id,
                payload: parts.concat(),
                offset,
            });
        }
        Ok(id)
    }

    fn write_frames(
        &mut self,
        transfer: &Transfer<'_>,
        parts: &[&[u8]],
        offset: usize,
        out: &mut Vec<u8>,
    ) -> TransferProgress {
        let mut progress = TransferProgress::Partial(offset);
        while let TransferProgress::Partial(offset) = progress
            && self.peer_window > 0
        {
            progress = write_transfer(
                self.id.0,
                transfer,
                parts,
                offset,
                self.frame_bytes_max,
                out,
            );
            self.peer_window -= 1;
            self.next_outgoing_id = self.next_outgoing_id.wrapping_add(1);
        }
        progress
    }
}

/// The fields that every frame of a delivery has.
fn transfer(handle: u32, how: Amqp10Send<'_>) -> Transfer<'_> {
    let state = how.txn_id.map(|txn_id| TransactionalState {
        txn_id,
        outcome: None,
    });
    Transfer {
        handle,
        settled: Some(how.settled),
        state: state.map(DeliveryState::Transactional),
        ..Transfer::default()
    }
}
