//! Charges what a reattaching host has on its way to the log to the [transit](broker::memory::WorkerTransit).
//!
//! Input that waits for the topology, and the frames of a batch, count until the core answers a question that follows
//! them. The link's journal is a further copy, which counts until the commit.

use std::collections::VecDeque;

use broker::memory::TransitCharge;
use reattach::WorkerLink;

/// Fewer bytes are not worth an answer, and count only with later ones.
const ASKED_BYTES_MIN: usize = 32 << 10;

pub(super) struct LinkTransit {
    charge: TransitCharge,
    /// Oldest first: a question, and the bytes before it.
    asked: VecDeque<(u64, usize)>,
    asked_bytes: usize,
    unasked_bytes: usize,
}

impl LinkTransit {
    pub fn new(charge: TransitCharge) -> LinkTransit {
        LinkTransit {
            charge,
            asked: VecDeque::new(),
            asked_bytes: 0,
            unasked_bytes: 0,
        }
    }

    pub fn add(&mut self, bytes: usize) {
        self.unasked_bytes += bytes;
        self.charge.set(self.charge.bytes() + bytes);
    }

    /// Must be called before the sockets are read, and after the batches are submitted.
    pub fn follow(&mut self, link: &mut WorkerLink) {
        if self.unasked_bytes >= ASKED_BYTES_MIN {
            let bytes = std::mem::take(&mut self.unasked_bytes);
            self.asked.push_back((link.ask(), bytes));
            self.asked_bytes += bytes;
        }
        while let Some((_, bytes)) = self.asked.pop_front_if(|it| link.may_parse(it.0)) {
            self.asked_bytes -= bytes;
        }
        self.charge.set(self.asked_bytes + link.kept_bytes());
    }
}
