//! A worker's trunk to another node, and when its batch is sent.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use links::RelayLink;
use mio::{Registry, Token};

use crate::net::trunk::BATCH_BYTES_MAX;
use crate::net::trunk::frame::{CarriedId, TrunkFrame};
use crate::net::trunk::link::TrunkLink;
use crate::net::trunk::parts::{Attempt, PartsOutput};

/// A report that nobody waits for is sent after this time, unless a batch takes it along.
const LATER: Duration = Duration::from_millis(20);
/// The leader ends a trunk after 2T. It answers each sign of life.
const SIGNS_PER_TIMEOUT: u32 = 4;
const SILENT_TIMEOUTS: u32 = 3;

pub(super) struct LeaderTrunk {
    pub link: TrunkLink,
    pub batch: LeaderBatch,
    /// T.
    timeout: Duration,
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
    pub fn new(
        link: RelayLink,
        timeout: Duration,
        lasts: Arc<()>,
        registry: &Registry,
        token: Token,
    ) -> io::Result<LeaderTrunk> {
        Ok(LeaderTrunk {
            link: TrunkLink::new(link, registry, token)?,
            batch: LeaderBatch::default(),
            timeout,
            next_sign: Instant::now(),
            _lasts: lasts,
        })
    }

    pub fn silence_max(&self) -> Duration {
        SILENT_TIMEOUTS * self.timeout
    }

    pub fn deadline(&self) -> Instant {
        (self.batch.due).map_or(self.next_sign, |due| due.min(self.next_sign))
    }

    /// Must be called at the end of each pass.
    pub fn write(&mut self, now: Instant) {
        let batch = &mut self.batch;
        if now >= self.next_sign {
            self.next_sign = now + self.timeout / SIGNS_PER_TIMEOUT;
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
