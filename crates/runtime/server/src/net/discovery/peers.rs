//! The brokers that announce themselves in one group.

use std::time::{Duration, Instant};

use gateway::dial::Endpoint;

use super::Announcement;

/// Ten missed announcements, as in ActiveMQ.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// Further brokers are ignored.
pub(super) const PEERS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct DiscoveredPeers {
    /// In the order of their discovery, each with the time at which it is forgotten.
    peers: Vec<(Endpoint, Instant)>,
    has_changed: bool,
}

impl DiscoveredPeers {
    /// `false` if there is no room for the broker.
    pub fn heard(
        &mut self,
        Announcement { is_alive, endpoint }: Announcement,
        now: Instant,
    ) -> bool {
        let known = self.peers.iter().position(|(it, _)| *it == endpoint);
        match (known, is_alive) {
            (Some(at), true) => self.peers[at].1 = now + SILENCE_MAX,
            (Some(at), false) => drop(self.peers.remove(at)),
            (None, true) if self.peers.len() == PEERS_MAX => return false,
            (None, true) => self.peers.push((endpoint, now + SILENCE_MAX)),
            (None, false) => {}
        }
        self.has_changed |= known.is_some() != is_alive;
        true
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.peers.iter().map(|(_, until)| *until).min()
    }

    /// Forgets the silent brokers. Returns all others if they have changed since the last call.
    pub fn take_change(&mut self, now: Instant) -> Option<Vec<Endpoint>> {
        let before = self.peers.len();
        self.peers.retain(|(_, until)| now < *until);
        let has_changed = std::mem::take(&mut self.has_changed) || self.peers.len() < before;
        has_changed.then(|| self.peers.iter().map(|(it, _)| it.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::super::announcement::announced;
    use super::*;

    fn of(port: u16, is_alive: bool) -> Announcement {
        let endpoint = announced("mq", port, None);
        Announcement { is_alive, endpoint }
    }

    #[test]
    fn a_broker_is_listed_until_it_is_dead_or_silent() {
        let (mut peers, start) = (DiscoveredPeers::default(), Instant::now());
        for (ms, heard, expected) in [
            (0, Some(of(1, true)), Some(vec![1])),
            (1_000, Some(of(2, true)), Some(vec![1, 2])),
            (2_000, Some(of(1, true)), None),
            (3_000, Some(of(3, false)), None),
            (5_999, None, None),
            (6_000, None, Some(vec![1])),
            (6_500, Some(of(1, false)), Some(vec![])),
        ] {
            let now = start + Duration::from_millis(ms);
            assert!(heard.is_none_or(|it| peers.heard(it, now)));
            let ports = |all: Vec<Endpoint>| Vec::from_iter(all.iter().map(|it| it.port));
            assert_eq!(peers.take_change(now).map(ports), expected, "{ms}");
        }
    }

    #[test]
    fn new_brokers_displace_no_known_one() {
        let (mut peers, now) = (DiscoveredPeers::default(), Instant::now());
        let taken = (1..1_000).filter(|port| peers.heard(of(*port, true), now));
        assert_eq!(taken.max(), Some(PEERS_MAX as u16));
        assert!(peers.heard(of(1, true), now));
    }
}
