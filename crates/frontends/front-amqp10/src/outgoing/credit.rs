//! The credit of a client's receiver, and its drain. A delivery counts when the link gets it, also if it then waits
//! in the session's backlog.

use amqp10::Flow;
use broker::id::Token;

use crate::session::window::remaining;
use crate::settings::UNSETTLED_PER_LINK_MAX;

#[derive(Default)]
pub(crate) struct ReceiverCredit {
    delivery_count: u32,
    credit: u32,
    /// The flag of the client's last flow.
    drain: bool,
    /// The client waits for the end of a drain.
    is_draining: bool,
    /// The drain that the broker works on, if that is still the client's last.
    awaited_drain: Option<Token>,
    unsettled: u32,
    /// Those of them that have timed out. The broker gets no credit while there are any.
    pub overdue: u32,
    /// The broker has less credit than the link, because of [`UNSETTLED_PER_LINK_MAX`].
    is_capped: bool,
    /// The broker gets the credit again when the batch ends.
    is_stale: bool,
}

impl ReceiverCredit {
    pub fn delivery_count(&self) -> u32 {
        self.delivery_count
    }

    pub fn left(&self) -> u32 {
        self.credit
    }

    pub fn unsettled(&self) -> u32 {
        self.unsettled
    }

    pub fn update(&mut self, flow: &Flow<'_>) {
        if let Some(credit) = flow.link_credit {
            // A client that has not seen the server's attach sends no count.
            self.credit = remaining(
                credit,
                flow.delivery_count.unwrap_or(0),
                self.delivery_count,
            );
        }
        (self.drain, self.is_draining, self.awaited_drain) = (flow.drain, flow.drain, None);
    }

    /// Returns whether it was not stale before.
    pub fn mark_stale(&mut self) -> bool {
        !std::mem::replace(&mut self.is_stale, true)
    }

    /// The credit for the broker. It cancels the broker's drain.
    pub fn take_usable(&mut self) -> u32 {
        let room = UNSETTLED_PER_LINK_MAX.saturating_sub(self.unsettled);
        (self.is_capped, self.is_stale, self.awaited_drain) = (self.credit > room, false, None);
        if self.overdue > 0 {
            0
        } else {
            self.credit.min(room)
        }
    }

    /// Returns whether the credit has become stale.
    pub fn count_delivery(&mut self, is_settled: bool) -> bool {
        self.delivery_count = self.delivery_count.wrapping_add(1);
        self.credit = self.credit.saturating_sub(1);
        self.unsettled += u32::from(!is_settled);
        is_settled && self.is_capped && self.mark_stale()
    }

    /// Returns whether the credit has become stale.
    pub fn count_settled(&mut self) -> bool {
        self.unsettled -= 1;
        self.is_capped && self.mark_stale()
    }

    pub fn is_draining(&self) -> bool {
        self.is_draining
    }

    pub fn await_drain(&mut self, token: Token) {
        self.awaited_drain = Some(token);
    }

    /// Returns whether this answer of the broker has ended the client's drain.
    pub fn drained(&mut self, token: Token) -> bool {
        self.awaited_drain
            .take_if(|awaited| *awaited == token)
            .is_some()
            && self.end_drain()
    }

    /// Uses up the credit if the client waits for that. Returns whether it did.
    pub fn end_drain(&mut self) -> bool {
        if self.is_draining {
            self.delivery_count = self
                .delivery_count
                .wrapping_add(std::mem::take(&mut self.credit));
        }
        std::mem::take(&mut self.is_draining)
    }

    pub fn flow(&self, handle: u32) -> Flow<'static> {
        Flow {
            handle: Some(handle),
            delivery_count: Some(self.delivery_count),
            link_credit: Some(self.credit),
            drain: self.drain,
            ..Flow::default()
        }
    }
}
