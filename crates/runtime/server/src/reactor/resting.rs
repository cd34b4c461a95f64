//! Sleeps between turns, so that the next one finds a larger batch.

use std::thread;
use std::time::{Duration, Instant};

use super::{Reactor, TurnWork};
use crate::reactor::turn_pacer::TurnStats;

/// A turn that has read this many bytes had a batch already.
const BATCH_BYTES: usize = 16 << 10;

impl Reactor {
    /// Must be called after each turn.
    pub(super) fn rest(&mut self, start: Instant, end: Instant, work: TurnWork) {
        let turn = TurnStats {
            commands: work.messages.max(work.reads),
            read_bytes: work.read_bytes,
        };
        let paced = self.pacer.pause(start, end, turn);
        let (engine, connections) = (&self.event_loop.engine, &self.event_loop.connections);
        let limit = Duration::from_micros(self.lead.config.limits.sync_pause_us);
        // A member must answer its peers meanwhile.
        let may_rest = self.cluster.is_none()
            && !limit.is_zero()
            && !self.event_loop.has_work()
            && !connections.has_resumed();
        let wants_more = may_rest && work.read_bytes < BATCH_BYTES;
        let is_quiet = wants_more && work.reads > 0 && !work.has_output;
        let streamed = self.stream_rest.pause(start, end, is_quiet);
        if connections.has_ready() || self.event_loop.has_waiting_input() {
            return;
        }
        let sync_due = || engine.sync_pause_end().filter(|_| may_rest);
        if let Some(pause) = streamed {
            engine.await_completion(pause.min(limit));
            self.stream_rest.rested(Instant::now());
        } else if wants_more && self.sync_rest.may_await_sync(end) && engine.is_syncing_awaited() {
            engine.await_completion(limit);
        } else if let Some(pause) = paced.or_else(|| self.sync_rest.pause(end, sync_due)) {
            thread::sleep(pause);
        }
    }
}
