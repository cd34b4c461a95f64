//! A worker's trunk to another node, and when its batch is sent.

use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::clock::instant;

use crate::net::trunk::BATCH_BYTES_MAX;
use crate::net::trunk::frame::{CarriedId, TrunkFrame};
use crate::net::trunk::link::TrunkLink;
use crate::net::trunk::parts::{Attempt, PartsOutput};
use crate::nodes::relay::ClusterTimeouts;

/// A report that nobody waits for is sent after this time, unless a batch takes it along.
const LATER: Duration = Duration::from_millis(20);
/// In T. The leader answers each sign of life.
const SIGNS_PER_TIMEOUT: u32 = 4;

pub(super) struct LeaderTrunk {
    pub link: TrunkLink,
    pub batch: LeaderBatch,
    timeouts: ClusterTimeouts,
    next_sign: Instant,
    _lasts: Arc<()>,
}

#[derive(Default)]
pub(crate) struct LeaderBatch {
    out: Vec<u8>,
    /// The leader must act on one of its frames.
    pub is_urgent: bool,
    /// When it is sent otherwise.
    due: Option<Instant>,
}

impl LeaderBatch {
    pub fn send(&mut self, id: CarriedId, frame: &TrunkFrame<'_>) {
        self.send_later(id, frame);
        self.is_urgent = true;
    }

    pub fn send_later(&mut self, id: CarriedId, frame: &TrunkFrame<'_>) {
        frame.encode(id, &mut self.out);
    }

    pub fn send_parts(&mut self, attempt: Attempt, parts: &mut PartsOutput) {
        self.is_urgent |= !parts.is_empty();
        parts.write(attempt, &mut self.out);
    }

    pub fn has_room(&self) -> bool {
        self.out.len() < BATCH_BYTES_MAX
    }
}

impl LeaderTrunk {
    pub fn new(link: TrunkLink, timeouts: ClusterTimeouts, lasts: Arc<()>) -> LeaderTrunk {
        LeaderTrunk {
            link,
            batch: LeaderBatch::default(),
            timeouts,
            next_sign: instant(),
            _lasts: lasts,
        }
    }

    pub fn silence_max(&self) -> Duration {
        self.timeouts.trunk_silence()
    }

    pub fn deadline(&self) -> Instant {
        (self.batch.due).map_or(self.next_sign, |due| due.min(self.next_sign))
    }

    /// Must be called at the end of each pass.
    pub fn write(&mut self, now: Instant) {
        let batch = &mut self.batch;
        if now >= self.next_sign {
            self.next_sign = now + self.timeouts.election / SIGNS_PER_TIMEOUT;
            batch.send(0, &TrunkFrame::KeepAlive);
        }
        if batch.out.is_empty() || !batch.is_urgent && now < *batch.due.get_or_insert(now + LATER) {
            batch.is_urgent = false;
            return;
        }
        self.link.write(&mut batch.out);
        (batch.is_urgent, batch.due) = (!batch.out.is_empty(), None);
    }
}
