//! The dials that wait for an attempt. Peers take turns; the dials of one peer keep their order.

use std::collections::{BTreeMap, HashMap, VecDeque};

use broker::id::SessionId;
use gateway::dial::Endpoint;

use super::DialRequest;

/// Host and port.
type PeerKey = (Box<str>, u16);

#[derive(Default)]
pub(super) struct DialQueue {
    /// The keys of `of_peers`, the next one first.
    turns: VecDeque<PeerKey>,
    /// A peer whose dials were all cancelled stays until its turn.
    of_peers: HashMap<PeerKey, BTreeMap<u64, DialRequest>>,
    places: HashMap<SessionId, (PeerKey, u64)>,
    pushed: u64,
}

impl DialQueue {
    pub fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    pub fn push(&mut self, request: DialRequest) {
        let peer = (request.endpoint.host.clone(), request.endpoint.port);
        self.pushed += 1;
        let place = (peer.clone(), self.pushed);
        self.places.insert(request.session, place);
        let of_peer = self.of_peers.entry(peer).or_insert_with_key(|peer| {
            self.turns.push_back(peer.clone());
            BTreeMap::new()
        });
        of_peer.insert(self.pushed, request);
    }

    pub fn remove(&mut self, session: SessionId) -> Option<DialRequest> {
        let (peer, number) = self.places.remove(&session)?;
        self.of_peers.get_mut(&peer)?.remove(&number)
    }

    /// The oldest dial of the next peer that has room.
    pub fn pop(&mut self, has_room: impl Fn(&Endpoint) -> bool) -> Option<DialRequest> {
        for _ in 0..self.turns.len() {
            let peer = self.turns.pop_front()?;
            let of_peer = self.of_peers.get_mut(&peer)?;
            let first = of_peer.first_entry();
            let found = first.filter(|it| has_room(&it.get().endpoint));
            let found = found.map(|it| it.remove());
            match of_peer.is_empty() {
                true => drop(self.of_peers.remove(&peer)),
                false => self.turns.push_back(peer),
            }
            if let Some(request) = found {
                self.places.remove(&request.session);
                return Some(request);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use gateway::frontend::Protocol;

    use super::*;
    use crate::net::connection_table::ConnectionSlot;

    #[test]
    fn peers_take_turns_and_a_full_one_is_passed_over() {
        let mut queue = DialQueue::default();
        for (number, host) in (0..).zip(["a", "a", "a", "b", "c", "b", "d"]) {
            queue.push(DialRequest {
                session: SessionId(number),
                slot: ConnectionSlot(0),
                endpoint: Endpoint::new(Protocol::Amqp, host, 1),
            });
        }
        assert!(queue.remove(SessionId(1)).is_some() && queue.remove(SessionId(6)).is_some());
        assert!(queue.remove(SessionId(1)).is_none());
        let mut pop_all = |full: &str| {
            let popped = std::iter::from_fn(|| queue.pop(|it| &*it.host != full));
            Vec::from_iter(popped.map(|request| request.session.0))
        };
        assert_eq!(pop_all("c"), [0, 3, 2, 5]);
        assert_eq!(pop_all(""), [4]);
        assert!(queue.is_empty() && queue.places.is_empty() && queue.of_peers.is_empty());
    }
}
