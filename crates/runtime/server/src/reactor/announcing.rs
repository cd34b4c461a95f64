//! Tells clients why their connections end with a lead that is given up on purpose.
//!
//! This is the last act of the lead: its confirms are written, it still has its lease, and its successor has not been
//! told to campaign. So the reason reaches a follower's worker before the election does. The commands of the closing
//! sessions are dropped with the lead, so the step changes no more than a crash.
//!
//! Caveats: a client whose socket is full does not get the reason. For gRPC, another thread writes it, so a relayed
//! client can miss it.

use std::time::{Duration, Instant};

use broker::id::SessionId;

use super::Reactor;

/// Further clients are closed without a reason, so that a large fleet does not delay the next lead.
const ANNOUNCING_MAX: Duration = Duration::from_millis(250);
/// The clients that are told between two readings of the clock.
const BATCH_CLIENTS: usize = 256;

impl Reactor {
    /// The lead must end before the next step of the engine.
    pub(super) fn announce_end_of_lead(&mut self, reason: &str) {
        let end = Instant::now() + ANNOUNCING_MAX;
        for batch in self.clients_of_this_lead().chunks(BATCH_CLIENTS) {
            for session in batch {
                self.event_loop.dismiss(*session, reason);
            }
            self.flush();
            if Instant::now() >= end {
                break;
            }
        }
    }

    /// The clients of all nodes that have logged in, except those that may be [resumed](super::resuming) or
    /// [reattached](crate::net::served).
    fn clients_of_this_lead(&mut self) -> Vec<SessionId> {
        let (connections, create_tracker) =
            (&mut self.event_loop.connections, self.lead.create_tracker);
        let slots = connections.slots();
        let sessions = slots.filter_map(|slot| {
            let it = connections.at(slot)?;
            let is_client = it.local_user.is_none() && !it.is_internal();
            let is_served = it.stage.is_open() && it.authenticated && it.pending_close.is_none();
            let may_resume = it.grpc.is_none() && create_tracker(it.peer.protocol).is_some()
                || it.session.worker().is_some();
            (is_client && is_served && !may_resume).then_some(it.session)
        });
        sessions.collect()
    }
}
