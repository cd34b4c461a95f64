//! How much of its memory limit a destination uses, as ActiveMQ counts it: 1 KB for each message, and its body.
//!
//! A queue uses all its messages. A topic uses those that wait for its slowest non-durable subscriber beyond the
//! prefetch; what a subscriber has received does not count.
//!
//! Acknowledgements cost nothing here. Each send adds to an upper bound, and the destination is measured when that
//! reaches the limit. Sends wait meanwhile. A full destination is measured again only for a send that waits.
//!
//! Caveat: messages of other protocols count from the next measurement on.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use broker::command_batch::Command as Ask;
use broker::event::CommandAnswer;
use broker::id::{Millis, QueueId, SessionId};
use declarations::activemq::destination::DestinationName;
use gateway::frontend::Context;
use gateway::guard::SessionCommand;
use openwire::MESSAGE_WINDOW_BYTES;

use crate::housekeeping::{HOUSEKEEPING_SESSION, HousekeepingToken, ask};
use crate::state::JmsState;

/// A measurement that found a destination full is valid for this time.
pub(crate) const FULL_MS: u64 = 50;
/// With more destinations all bounds are forgotten, so that each is measured at its next send.
const DESTINATIONS_MAX: usize = 16_384;

#[derive(Default)]
pub(crate) struct MemoryUsage {
    destinations: HashMap<DestinationName, DestinationUsage>,
    measurements: BTreeMap<u32, UsageMeasurement>,
    last_measurement: u32,
}

#[derive(Default)]
struct DestinationUsage {
    /// The upper bound; `None` before the first measurement.
    bytes: Option<u64>,
    /// A moving average.
    message_bytes: u64,
    full_until: Millis,
    /// The number of the measurement that has begun.
    measurement: Option<u32>,
}

struct UsageMeasurement {
    place: DestinationName,
    waiting: BTreeSet<SessionId>,
    /// For a topic, the most messages that wait for one subscriber.
    pending_max: u64,
}

/// Whether a destination takes another message.
pub(crate) enum DestinationRoom {
    Free,
    /// The connection is woken when it is measured.
    Unknown,
    Full {
        bytes: u64,
        until: Millis,
    },
}

impl MemoryUsage {
    pub fn room(
        &mut self,
        place: &DestinationName,
        bytes_max: u64,
        session: SessionId,
        cx: &mut Context<'_>,
    ) -> DestinationRoom {
        if self.destinations.len() > DESTINATIONS_MAX + 2 * self.measurements.len() {
            self.destinations.retain(|_, it| it.measurement.is_some());
        }
        let usage = self.destinations.entry(place.clone()).or_default();
        let until = usage.full_until;
        match usage.bytes {
            Some(bytes) if bytes < bytes_max => return DestinationRoom::Free,
            Some(bytes) if cx.now < until => return DestinationRoom::Full { bytes, until },
            Some(_) | None => {}
        }
        let number = *usage.measurement.get_or_insert_with(|| {
            self.last_measurement = self.last_measurement.wrapping_add(1);
            let token = HousekeepingToken::Synced(self.last_measurement).token(cx);
            cx.commands
                .push(HOUSEKEEPING_SESSION, SessionCommand::Barrier { token });
            self.last_measurement
        });
        let measurement = self
            .measurements
            .entry(number)
            .or_insert_with(|| UsageMeasurement {
                place: place.clone(),
                waiting: BTreeSet::new(),
                pending_max: 0,
            });
        measurement.waiting.insert(session);
        DestinationRoom::Unknown
    }

    pub fn count(&mut self, place: &DestinationName, body_bytes: usize) {
        if let Some(usage) = self.destinations.get_mut(place) {
            let size = (MESSAGE_WINDOW_BYTES + body_bytes) as u64;
            usage.bytes = usage.bytes.map(|bytes| bytes + size);
            usage.message_bytes = match usage.message_bytes {
                0 => size,
                mean => (mean * 7 + size) / 8,
            };
        }
    }

    /// The queue of a subscriber has this many ready messages.
    pub fn note_pending(&mut self, number: u32, messages: u64) {
        if let Some(measurement) = self.measurements.get_mut(&number) {
            measurement.pending_max = measurement.pending_max.max(messages);
        }
    }
}

impl JmsState {
    /// The sends before a measurement are stored, so the broker is asked.
    pub(crate) fn measure(
        &self,
        number: u32,
        listeners: impl Fn(&DestinationName) -> BTreeSet<QueueId>,
        cx: &mut Context<'_>,
    ) {
        let Some(UsageMeasurement { place, .. }) = self.memory_usage.measurements.get(&number)
        else {
            return;
        };
        let token = HousekeepingToken::Measured(number).token(cx);
        if place.kind.is_topic() {
            let token = HousekeepingToken::Pending(number).token(cx);
            for queue in listeners(place) {
                ask(Ask::Status { token, queue }, cx);
            }
        }
        match cx.names.queue(&place.name).map(|queue| queue.id) {
            Some(queue) if !place.kind.is_topic() => ask(Ask::Measure { token, queue }, cx),
            Some(_) | None => {
                (cx.commands).push(HOUSEKEEPING_SESSION, SessionCommand::Barrier { token })
            }
        }
    }

    /// Ends a measurement. Returns the connections that have waited for it.
    pub(crate) fn measured(
        &mut self,
        number: u32,
        answer: Option<CommandAnswer>,
        now: Millis,
    ) -> Vec<SessionId> {
        let memory = &mut self.memory_usage;
        let Some(done) = memory.measurements.remove(&number) else {
            return Vec::new();
        };
        let place = done.place;
        let usage = memory.destinations.entry(place.clone()).or_default();
        let bytes = match answer {
            Some(CommandAnswer::Measured {
                messages,
                body_bytes,
                ..
            }) => messages * MESSAGE_WINDOW_BYTES as u64 + body_bytes,
            // A topic, or a queue that does not exist.
            _ => done.pending_max * usage.message_bytes.max(MESSAGE_WINDOW_BYTES as u64),
        };
        let policy = self.settings.policies.of(&place);
        let valid_ms = match policy.memory_limit(place.kind) {
            // A send must not fail for what was acknowledged before it.
            Some(max) if bytes >= max && policy.space_timeout_ms == Some(0) => 1,
            Some(max) if bytes >= max => FULL_MS,
            Some(_) | None => 0,
        };
        usage.bytes = Some(bytes);
        usage.full_until = now.plus(valid_ms);
        usage.measurement = None;
        done.waiting.into_iter().collect()
    }
}
