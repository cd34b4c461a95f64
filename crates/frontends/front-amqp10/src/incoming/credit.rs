//! The credit of a client's sender. It is renewed at half, by what has its verdict.

use amqp10::Flow;
use gateway::report::IncomingLinkReport;

pub(crate) struct SenderCredit {
    delivery_count: u32,
    credit: u32,
    /// Messages that have used credit, and have no verdict yet.
    pending: u32,
    max: u32,
}

impl SenderCredit {
    pub fn new(delivery_count: u32, max: u32) -> SenderCredit {
        SenderCredit {
            delivery_count,
            credit: 0,
            pending: 0,
            max,
        }
    }

    /// Counts a new message. `false` if the sender has no credit for it.
    pub fn spend(&mut self) -> bool {
        let Some(left) = self.credit.checked_sub(1) else {
            return false;
        };
        self.credit = left;
        self.pending += 1;
        self.delivery_count = self.delivery_count.wrapping_add(1);
        true
    }

    /// Counts a verdict. Returns whether the credit has become low by it.
    pub fn conclude(&mut self) -> bool {
        let was_low = self.is_low();
        self.pending = self.pending.saturating_sub(1);
        !was_low && self.is_low()
    }

    pub fn is_low(&self) -> bool {
        self.credit + self.pending <= self.max / 2
    }

    pub fn renew(&mut self) {
        self.credit = self.max - self.pending;
    }

    pub fn flow(&self, handle: u32) -> Flow<'static> {
        Flow {
            handle: Some(handle),
            delivery_count: Some(self.delivery_count),
            link_credit: Some(self.credit),
            ..Flow::default()
        }
    }

    pub fn report(&self) -> IncomingLinkReport {
        IncomingLinkReport {
            delivery_count: self.delivery_count,
            credit: self.credit,
            unconfirmed: self.pending as usize,
            ..IncomingLinkReport::default()
        }
    }
}
