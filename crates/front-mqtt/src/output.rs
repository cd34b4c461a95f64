//! Bounds the output that waits in all connections together.
//!
//! A message is stored once, but each connection gets a copy. So a connection that holds more than
//! [`FREE_OUTPUT_BYTES`] is counted. At the bound, a delivery that would take a connection beyond that size returns to
//! its queue, and the connection waits in line without credit. While some wait, those that do not read are closed.
//!
//! Caveats: the total is updated when a batch ends, so the deliveries of one batch can exceed it. A client that reads
//! slowly keeps its part, and delays the large messages of others.

use std::collections::{BTreeMap, VecDeque};

use broker::id::{Millis, SessionId};
use gateway::frontend::{CloseMode, Context, ProcessMemory};
use mqtt::MqttReason;

use crate::MqttFrontend;
use crate::connection::MqttConnection;
use crate::fault::MqttFault;
use crate::limits::{
    FREE_OUTPUT_BYTES, LINGER_MS, OUTPUT_BYTES_DEFAULT, OUTPUT_CHECK_MS, OUTPUT_STALL_MS,
};
use crate::shared::MqttScope;

pub(crate) struct OutputBudget {
    bytes_max: usize,
    /// Of all holders.
    bytes: usize,
    holders: BTreeMap<SessionId, OutputHolder>,
    /// Each with the size of its next message. Some are closed by now.
    waiting: VecDeque<(SessionId, usize)>,
    /// How many of them, from the back, have come since the last check.
    unchecked: usize,
    /// Since when the line is not empty, and the last check. In the time of the timers.
    waiting_since: Millis,
    checked: Millis,
    /// The unsent bytes of the connections that were closed in this period, and its end.
    lingering: (usize, Millis),
}

struct OutputHolder {
    /// As last measured.
    bytes: usize,
    /// When they last fell.
    progress: Millis,
}

impl OutputBudget {
    pub fn new() -> OutputBudget {
        OutputBudget {
            bytes_max: OUTPUT_BYTES_DEFAULT,
            bytes: 0,
            holders: BTreeMap::new(),
            waiting: VecDeque::new(),
            unchecked: 0,
            waiting_since: Millis(0),
            checked: Millis(0),
            lingering: (0, Millis(0)),
        }
    }

    /// The bound is a quarter of the memory limit.
    pub fn follow(&mut self, memory: ProcessMemory) {
        let quarter = |bytes: u64| usize::try_from(bytes / 4).unwrap_or(usize::MAX).max(1);
        self.bytes_max = memory.bytes_max.map_or(OUTPUT_BYTES_DEFAULT, quarter);
    }

    #[inline]
    pub fn is_full(&self) -> bool {
        self.bytes >= self.bytes_max
    }

    pub fn next_check(&self) -> Option<Millis> {
        // A check measures all holders, so it is rarer if there are many.
        let pause_ms = OUTPUT_CHECK_MS + self.holders.len() as u64 / 256;
        (self.is_full() || !self.waiting.is_empty()).then(|| self.checked.plus(pause_ms))
    }

    pub fn forget(&mut self, session: SessionId) {
        self.bytes -= self.holders.remove(&session).map_or(0, |it| it.bytes);
    }

    fn count(&mut self, session: SessionId, bytes: usize, now: Millis) {
        if bytes <= FREE_OUTPUT_BYTES {
            return self.forget(session);
        }
        let holder = self.holders.entry(session).or_insert(OutputHolder {
            bytes: 0,
            progress: now,
        });
        if bytes < holder.bytes {
            holder.progress = now;
        }
        self.bytes = self.bytes - holder.bytes + bytes;
        holder.bytes = bytes;
    }

    /// Whether a closed connection may keep these bytes until its client has read them. At most two periods overlap.
    fn may_linger(&mut self, bytes: usize, now: Millis) -> bool {
        if now >= self.lingering.1 {
            self.lingering = (0, now.plus(LINGER_MS));
        }
        let has_room = self.lingering.0 < self.bytes_max / 2;
        self.lingering.0 += if has_room { bytes } else { 0 };
        has_room
    }
}

impl MqttConnection {
    fn held_bytes(&self, cx: &Context<'_>) -> usize {
        cx.connections.unsent(self.session) + self.outgoing.backlog_bytes()
    }

    pub fn count_output(&self, scope: &mut MqttScope<'_, '_>) {
        let (bytes, now) = (self.held_bytes(scope.cx), scope.clock());
        scope.shared.output.count(self.session, bytes, now);
    }

    /// While the budget is full: whether a message of this size must wait. If so, the connection joins the line.
    #[cold]
    pub fn must_await_output(&mut self, bytes: usize, scope: &mut MqttScope<'_, '_>) -> bool {
        if self.held_bytes(scope.cx) + bytes <= FREE_OUTPUT_BYTES {
            return false;
        }
        if !std::mem::replace(&mut self.feeds.awaits_output, true) {
            let (now, output) = (scope.clock(), &mut scope.shared.output);
            if output.waiting.is_empty() {
                output.waiting_since = now;
            }
            output.waiting.push_back((self.session, bytes));
            output.unchecked += 1;
        }
        true
    }

    pub fn close_mode(&self, scope: &mut MqttScope<'_, '_>) -> CloseMode {
        let (unsent, now) = (scope.cx.connections.unsent(self.session), scope.clock());
        match unsent <= FREE_OUTPUT_BYTES || scope.shared.output.may_linger(unsent, now) {
            true => CloseMode::AfterFlush,
            false => CloseMode::Now,
        }
    }
}

impl MqttFrontend {
    /// The sockets may have taken bytes since they were counted.
    fn recount_output(&mut self, cx: &Context<'_>) {
        let (now, output) = (self.shared.timers.clock(cx.now), &mut self.shared.output);
        for session in Vec::from_iter(output.holders.keys().copied()) {
            let connection = self.connections.get(&session);
            output.count(session, connection.map_or(0, |it| it.held_bytes(cx)), now);
        }
    }

    /// Closes the holders that do not read, and gives the free bytes to the first in line.
    pub(crate) fn check_output(&mut self, cx: &mut Context<'_>) {
        let now = self.shared.timers.clock(cx.now);
        if self.shared.output.next_check().is_none_or(|at| at > now) {
            return;
        }
        self.recount_output(cx);
        self.close_stalled(now, cx);

        let output = &mut self.shared.output;
        output.checked = now;
        // Small messages have waited only for their own socket.
        let first_new = output.waiting.len() - std::mem::take(&mut output.unchecked);
        let mut served = Vec::new();
        for (session, bytes) in output.waiting.split_off(first_new) {
            let held = self.connections.get(&session).map(|it| it.held_bytes(cx));
            match held.is_some_and(|held| held + bytes <= FREE_OUTPUT_BYTES) {
                true => served.push(session),
                false => output.waiting.push_back((session, bytes)),
            }
        }
        let mut expected = output.bytes;
        while expected < output.bytes_max
            && let Some((session, bytes)) = output.waiting.pop_front()
        {
            if self.connections.contains_key(&session) {
                expected += bytes.max(FREE_OUTPUT_BYTES);
                served.push(session);
            }
        }
        // Slow readers can keep the line from moving while clients come and go.
        if output.waiting.len() > 2 * self.connections.len() {
            (output.waiting).retain(|(session, _)| self.connections.contains_key(session));
        }
        for session in served {
            self.with(session, cx, |connection, scope| {
                connection.feeds.awaits_output = false;
                connection.finish_later(scope);
                Ok(())
            });
        }
    }

    fn close_stalled(&mut self, now: Millis, cx: &mut Context<'_>) {
        let output = &self.shared.output;
        let is_overdue = now >= output.waiting_since.plus(OUTPUT_STALL_MS);
        if !output.is_full() || output.waiting.is_empty() || !is_overdue {
            return;
        }
        let holders = output.holders.iter();
        let stalled = holders.filter(|(_, it)| now >= it.progress.plus(OUTPUT_STALL_MS));
        for session in Vec::from_iter(stalled.map(|(session, _)| *session)) {
            self.with(session, cx, |connection, scope| {
                let text = "the client does not take its messages, and others need the memory";
                connection.fail(&MqttFault::new(MqttReason::QUOTA_EXCEEDED, text), scope);
                scope.cx.connections.close(session, CloseMode::Now);
                Ok(())
            });
        }
    }
}
