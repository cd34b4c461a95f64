//! A connection to each listed peer on which this node never writes.
//!
//! A socket that is closed with unread bytes sends a reset, which [proves nothing](super::departure), and a dying
//! process reads nothing for a while. A lifeline has no bytes to read, so the end of the peer's process always sends
//! a FIN on it. The acceptor sends signs of life, and has no time-out, so it sends no FIN while it runs.

use std::time::Duration;

use super::Links;
use super::peers::LinkPeer;
use crate::connection::LinkRole;
use crate::error::{LinkError, SocketSign};
use crate::greeting::LinkGreeting;
use crate::identity::LinkLane;
use crate::wire::{LinkHello, LinkPurpose};

/// Slots of connections.
#[derive(Default)]
pub(super) struct PeerLifelines {
    dialled: Option<usize>,
    accepted: Option<usize>,
    dial_at: Duration,
}

impl PeerLifelines {
    pub fn slots(&self) -> impl Iterator<Item = usize> {
        self.dialled.into_iter().chain(self.accepted)
    }
}

impl LinkPeer {
    /// A build without lifelines does not tell which port it saw, so it is never direct.
    fn needs_lifeline(&self, now: Duration) -> bool {
        let control = &self.outgoing[LinkLane::Control as usize];
        let is_due = self.lifelines.dialled.is_none() && now >= self.lifelines.dial_at;
        is_due && self.is_listed && control.is_up && control.is_direct
    }
}

impl Links {
    pub(super) fn dial_lifelines(&mut self) {
        let peers = self.peers.iter();
        let due = peers.filter(|(_, peer)| peer.needs_lifeline(self.now));
        let due = due.filter_map(|(&number, peer)| Some((number, peer.reached_at?)));
        for (number, address) in Vec::from_iter(due) {
            let hello = LinkHello::new(&self.identity, LinkPurpose::Lifeline);
            let role = LinkRole::Watching { peer: number };
            let slot = self.begin_link(address, role, LinkGreeting::of_dialler(hello));
            if let Some(peer) = self.peers.get_mut(&number) {
                peer.lifelines.dialled = slot.ok();
                peer.lifelines.dial_at = self.now + self.timeout / 4;
            }
        }
    }

    pub(super) fn admit_lifeline(
        &mut self,
        slot: usize,
        hello: &LinkHello,
    ) -> Result<(), LinkError> {
        let peer = hello.from.number;
        // The dialler has given up the earlier one.
        if let Some(earlier) = self
            .recognize(peer, hello)?
            .lifelines
            .accepted
            .replace(slot)
        {
            self.connections[earlier] = None;
        }
        let welcome = LinkHello::new(&self.identity, LinkPurpose::Lifeline);
        let connection = self.connections[slot]
            .as_mut()
            .expect("it has just greeted");
        connection.role = LinkRole::Watched { peer };
        connection.welcome(&welcome)
    }

    /// The open ones, dialled and accepted.
    #[cfg(test)]
    pub(crate) fn lifelines(&self) -> usize {
        let slots = self.peers.values().flat_map(|peer| peer.lifelines.slots());
        let connections = slots.filter_map(|slot| self.connections[slot].as_ref());
        connections.filter(|it| !it.is_greeting()).count()
    }

    /// Only a FIN on a dialled lifeline means anything. The lanes report what else is wrong with the peer.
    pub(super) fn lifeline_ended(
        &mut self,
        number: u64,
        slot: usize,
        was_open: bool,
        why: &LinkError,
    ) {
        let Some(LinkPeer { lifelines, .. }) = self.peers.get_mut(&number) else {
            return;
        };
        lifelines.accepted.take_if(|it| *it == slot);
        let was_dialled = lifelines.dialled.take_if(|it| *it == slot).is_some();
        if was_dialled && was_open && why.sign == Some(SocketSign::EndOfStream) {
            self.note_end(number, why);
        }
    }
}
