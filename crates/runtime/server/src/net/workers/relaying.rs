//! How the reactor of a follower gives its clients to the workers.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use broker::id::SessionId;
use links::RelayLink;

use super::{ResumeTracking, WorkerOrder, WorkerPlace, Workers};
use crate::net::connection::Connection;
use crate::net::trunk::frame::CarriedId;
use crate::net::trunk::link::TrunkLink;
use crate::nodes::relay::{ClusterTimeouts, RelayAccount};

/// Of one follower. The leader begins their logins in one turn.
const OFFERS_MAX: usize = 24;

/// A held client that the leader is asked to take.
pub(crate) struct Offer {
    session: SessionId,
    id: CarriedId,
    worker: usize,
    place: WorkerPlace,
}

/// Where the leader expects the bytes of a client that it has taken.
pub(crate) enum LeaderWay {
    Trunk(Offer),
    Link(Box<RelayLink>),
}

pub(crate) struct RelayedClient {
    /// Its socket is in no poll.
    pub connection: Connection,
    /// `None` if it uses the trunk.
    pub link: Option<Box<RelayLink>>,
    pub tracking: Option<ResumeTracking>,
    pub account: RelayAccount,
}

impl Workers {
    pub(super) fn order(&self, worker: usize, order: WorkerOrder) {
        self.workers[worker].end.state().order(order);
    }

    /// `None` if the worker has no trunk.
    pub(super) fn is_trunk_silent(&self, worker: usize) -> Option<bool> {
        let is_silent = self.workers[worker].leader_trunk.upgrade()?;
        Some(is_silent.load(Ordering::Relaxed))
    }

    /// A silent one does not count.
    pub fn has_trunk(&self, worker: usize) -> bool {
        self.is_trunk_silent(worker) == Some(false)
    }

    pub fn add_trunk(&mut self, worker: usize, link: TrunkLink, timeouts: ClusterTimeouts) {
        let flag = Arc::default();
        self.workers[worker].leader_trunk = Arc::downgrade(&flag);
        self.order(worker, WorkerOrder::Trunk(Box::new(link), timeouts, flag));
    }

    pub fn may_offer(&self) -> bool {
        self.offers.len() < OFFERS_MAX
    }

    /// An answer follows, at the latest when the trunk ends.
    pub fn offer(&mut self, worker: usize, session: SessionId, header: Vec<u8>) {
        let (id, place) = (self.next_id(), Arc::clone(&self.workers[worker].place));
        let offer = Offer {
            session,
            id,
            worker,
            place,
        };
        self.offers.insert(id, offer);
        self.order(worker, WorkerOrder::Offer(id, header));
    }

    /// `None` if the offer was withdrawn.
    pub fn answered(&mut self, id: CarriedId) -> Option<(SessionId, LeaderWay)> {
        let offer = self.offers.remove(&id)?;
        Some((offer.session, LeaderWay::Trunk(offer)))
    }

    /// The offers that a worker has forgotten.
    pub fn offers_of(&self, worker: usize) -> Vec<CarriedId> {
        let own = self.offers.values().filter(|it| it.worker == worker);
        own.map(|it| it.id).collect()
    }

    /// No client will come this way.
    pub fn withdraw(&self, way: LeaderWay) {
        if let LeaderWay::Trunk(offer) = way {
            self.order(offer.worker, WorkerOrder::Withdraw(offer.id));
        }
    }

    pub fn withdraw_all(&mut self) {
        for offer in std::mem::take(&mut self.offers).into_values() {
            self.withdraw(LeaderWay::Trunk(offer));
        }
    }

    /// The client's socket must be in no poll.
    pub fn relay(
        &mut self,
        connection: Connection,
        way: LeaderWay,
        tracking: Option<ResumeTracking>,
        account: RelayAccount,
    ) {
        let (id, worker, place, link) = match way {
            LeaderWay::Trunk(offer) => (offer.id, offer.worker, offer.place, None),
            LeaderWay::Link(link) => {
                let (id, worker) = (self.next_id(), self.least_busy());
                let place = Arc::clone(&self.workers[worker].place);
                (id, worker, place, Some(link))
            }
        };
        let client = RelayedClient {
            connection,
            link,
            tracking,
            account,
        };
        self.order(worker, WorkerOrder::Relay(id, Box::new(client), place));
    }

    /// Ends the relayed clients at that time. They still get what has arrived, as far as their sockets take it.
    pub fn end_relayed_at(&self, time: Instant) {
        (self.numbers()).for_each(|worker| self.order(worker, WorkerOrder::EndAt(time)));
    }

    /// The lead of another node has ended. It was silent from this time since the boot.
    pub fn end_lead(&mut self, silent_since: Duration) {
        for worker in self.numbers() {
            self.workers[worker].leader_trunk = Weak::new();
            self.order(worker, WorkerOrder::LeadEnded(silent_since));
        }
    }
}
