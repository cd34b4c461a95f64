//! A worker's trunk to another node, when its batch is sent, and when it needs a new link.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use engine::clock::instant;

use crate::net::socket::Watcher;
use crate::net::trunk::BATCH_BYTES_MAX;
use crate::net::trunk::frame::{CarriedId, TrunkFrame};
use crate::net::trunk::link::TrunkLink;
use crate::net::trunk::parts::{Attempt, PartsOutput};
use crate::net::trunk::progress::{ASKS_FOR_NAME, TrunkName};
use crate::nodes::relay::ClusterTimeouts;

/// A report that nobody waits for is sent after this time, unless a batch takes it along.
const LATER: Duration = Duration::from_millis(20);
/// In T. The leader answers each sign of life.
const SIGNS_PER_TIMEOUT: u32 = 4;

/// The worker holds it while its trunk lasts, and sets it while the link is silent.
pub(super) type TrunkSilence = AtomicBool;

pub(super) struct LeaderTrunk {
    pub link: TrunkLink,
    pub batch: LeaderBatch,
    /// `None` if the leader cannot resume it.
    pub name: Option<TrunkName>,
    timeouts: ClusterTimeouts,
    next_sign: Instant,
    linked_at: Instant,
    is_silent: Arc<TrunkSilence>,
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
        link: TrunkLink,
        timeouts: ClusterTimeouts,
        is_silent: Arc<TrunkSilence>,
    ) -> LeaderTrunk {
        let mut batch = LeaderBatch::default();
        batch.send(ASKS_FOR_NAME, &TrunkFrame::KeepAlive);
        LeaderTrunk {
            link,
            batch,
            name: None,
            timeouts,
            next_sign: instant(),
            linked_at: instant(),
            is_silent,
        }
    }

    /// Returns true when the link has just fallen silent. A trunk that would end with its link waits longer.
    pub fn note_silence(&mut self, now: Instant) -> bool {
        let patience = self.timeouts.election * if self.name.is_some() { 1 } else { 2 };
        let is_silent = now >= self.link.heard_at().max(self.linked_at) + patience;
        !self.is_silent.swap(is_silent, Ordering::Relaxed) && is_silent
    }

    /// Whether a new link means its end.
    pub fn is_lost(&self) -> bool {
        self.name.is_none() && self.is_silent.load(Ordering::Relaxed)
    }

    /// Without a name, it keeps the link that has come back to life. The new one must be watched.
    pub fn take_link(&mut self, new: TrunkLink, flag: Arc<TrunkSilence>, watcher: Watcher<'_>) {
        (self.linked_at, self.is_silent) = (instant(), flag);
        if let Some(name) = self.name {
            self.link.move_to(new, name, watcher);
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
        let may_wait =
            batch.out.is_empty() || !batch.is_urgent && now < *batch.due.get_or_insert(now + LATER);
        if may_wait && !self.link.has_own_output() {
            batch.is_urgent = false;
            return;
        }
        self.link.write(&mut batch.out);
        (batch.is_urgent, batch.due) = (!batch.out.is_empty(), None);
    }
}
