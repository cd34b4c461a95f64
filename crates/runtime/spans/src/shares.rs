//! Decides which sampled messages get spans, so that a client that samples all its messages takes neither the event
//! loop's time nor the queue's room from others.
//!
//! In each second, a client is *light* for its first [`LIGHT_MESSAGES`]. Further ones are admitted only while the queue
//! is less than half full, and the second has had fewer than [`HEAVY_MESSAGES_MAX`].
//!
//! Caveat: a share belongs to a connection. Very many connections can use up [`MESSAGES_MAX`].

use std::collections::HashMap;

use broker::id::{Millis, SessionId};

const LIGHT_MESSAGES: u32 = 100;
const HEAVY_MESSAGES_MAX: u32 = 10_000;
const MESSAGES_MAX: u32 = 20_000;
/// Store, wait, deliver and settle.
const SPANS_PER_MESSAGE: usize = 4;
/// The spans of an admitted message are expected within this time.
const RESERVATION_MS: u64 = 10;
/// W3C makes the last seven bytes of a trace id random.
const RANDOM_VALUES: u64 = 1 << 56;

pub(crate) struct ClientShares {
    /// Traces with a lower random value get no spans, as with OpenTelemetry's probability sampler.
    threshold: u64,
    second: u64,
    /// The messages that were admitted in this second.
    clients: HashMap<Option<SessionId>, u32>,
    total: u32,
    /// Room for the spans of the latest admitted messages, and since when.
    reserved: (usize, Millis),
}

impl ClientShares {
    pub fn new(ratio: f64) -> ClientShares {
        ClientShares {
            threshold: ((1.0 - ratio) * RANDOM_VALUES as f64) as u64,
            second: 0,
            clients: HashMap::new(),
            total: 0,
            reserved: (0, Millis(0)),
        }
    }

    /// Whether the configured sampler keeps this trace. All nodes and brokers decide alike.
    pub fn samples(&self, trace_id: &[u8; 16]) -> bool {
        u128::from_be_bytes(*trace_id) as u64 % RANDOM_VALUES >= self.threshold
    }

    /// `spare` is the room in the first half of the queue.
    pub fn admits(&mut self, client: Option<SessionId>, spare: usize, now: Millis) -> bool {
        if now.0 / 1000 != self.second {
            (self.second, self.total) = (now.0 / 1000, 0);
            self.clients.clear();
        }
        if now.since(self.reserved.1) >= RESERVATION_MS {
            self.reserved = (0, now);
        }
        if self.total == MESSAGES_MAX {
            return false;
        }
        let own = self.clients.entry(client).or_default();
        let has_room = self.reserved.0 < spare && self.total < HEAVY_MESSAGES_MAX;
        if *own >= LIGHT_MESSAGES && !has_room {
            return false;
        }
        *own += 1;
        self.total += 1;
        self.reserved.0 += SPANS_PER_MESSAGE;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admitted(shares: &mut ClientShares, client: u64, spare: usize, now: u64) -> usize {
        let mut asks = || shares.admits(Some(SessionId(client)), spare, Millis(now));
        (0..50_000).filter(|_| asks()).count()
    }

    #[test]
    fn a_heavy_client_leaves_room_and_time_to_the_others() {
        let shares = &mut ClientShares::new(1.0);
        assert_eq!(admitted(shares, 1, 1024, 5000), 256);
        assert_eq!(admitted(shares, 2, 1024, 5000), 100);
        assert_eq!(admitted(shares, 1, 0, 5100), 0, "the collector is slow");
        assert_eq!(admitted(shares, 1, usize::MAX, 5200), 10_000 - 356);
        assert_eq!(admitted(shares, 3, 0, 5300), 100);
        assert_eq!(admitted(shares, 1, 0, 6000), 100, "the next second");
    }

    #[test]
    fn many_clients_are_limited_together() {
        let mut shares = ClientShares::new(1.0);
        let all = (0..50_000).filter(|n| shares.admits(Some(SessionId(*n)), 0, Millis(5000)));
        assert_eq!(all.count(), MESSAGES_MAX as usize);
        assert_eq!(shares.clients.len(), MESSAGES_MAX as usize);
    }

    #[test]
    fn the_ratio_chooses_by_the_random_part_of_the_trace_id() {
        for (ratio, kept) in [(1.0, 256), (0.25, 64), (0.0, 0)] {
            let shares = ClientShares::new(ratio);
            let ids = (0..=255).map(|n: u128| (u128::MAX << 56 | n << 48).to_be_bytes());
            assert_eq!(ids.filter(|id| shares.samples(id)).count(), kept);
        }
    }
}
