//! Tells a new bridge of the existing consumers, in slices, so that neither a turn nor its output grows with their
//! number.
//!
//! The consumers of one connection are listed at once, and then sent. Invariant: the peer gets each consumer once,
//! and before its removal.

use std::collections::{BTreeSet, VecDeque};

use broker::id::SessionId;
use broker::topology::Pattern;
use declarations::activemq::destination::DestinationName;
use gateway::frontend::CloseMode;
use jms::{ConsumerKey, HOUSEKEEPING_SESSION};
use openwire::ConsumerInfo;

use crate::advisory::OpenwireAdvisory;
use crate::advisory::advising::AdvisoryAudience;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::limits::ADVISORY_UNSENT_BYTES_MAX;

/// Advisories and connections in one slice.
const SLICE_MAX: usize = 1_024;
const PAUSE_MS: u64 = 2;
/// A bridge with more waiting advisories is closed.
const WAITING_MAX: usize = 250_000;

pub(super) struct AdvisoryReplay {
    watcher: ConsumerKey,
    topics: Vec<Pattern>,
    /// The connections whose consumers are not listed yet. The housekeeping session has those of other protocols.
    unlisted: BTreeSet<SessionId>,
    waiting: VecDeque<OpenwireAdvisory>,
}

impl OpenwireConnection {
    /// Whether the consumers are replayed in slices to a new watcher.
    pub fn may_slice_replay(&self) -> bool {
        self.network
            .as_ref()
            .is_some_and(|peer| peer.replay.is_none())
    }

    pub fn begin_sliced_replay(
        &mut self,
        watcher: ConsumerKey,
        topics: Vec<Pattern>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(peer) = &mut self.network else {
            return;
        };
        let others = scope.others.iter().map(|other| other.session);
        let unlisted = others.chain([self.session, HOUSEKEEPING_SESSION]).collect();
        peer.replay = Some(AdvisoryReplay {
            watcher,
            topics,
            unlisted,
            waiting: VecDeque::new(),
        });
        self.continue_sliced_replay(scope);
    }

    /// Sends a slice, and sets the timer for the next one.
    pub fn continue_sliced_replay(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let Some(mut replay) = self.network.as_mut().and_then(|peer| peer.replay.take()) else {
            return;
        };
        for _ in 0..SLICE_MAX {
            if scope.cx.connections.unsent(self.session) > ADVISORY_UNSENT_BYTES_MAX {
                break;
            }
            if let Some(advisory) = replay.waiting.pop_front() {
                self.send_advisory(
                    replay.watcher,
                    &advisory,
                    AdvisoryAudience::NewWatcher,
                    scope,
                );
                continue;
            }
            let Some(session) = replay.unlisted.pop_first() else {
                return;
            };
            let wants = |topic: &str| replay.topics.iter().any(|it| it.matches(topic));
            let mut listed = Vec::new();
            let own = (session == self.session).then_some(&*self);
            if let Some(connection) = own.or(scope.others.get(session)) {
                connection.replay_consumers(scope.jms, &wants, &mut listed);
            } else if session == HOUSEKEEPING_SESSION {
                scope.replay_other_protocols(&wants, &mut listed);
            }
            replay.waiting = listed.into();
        }
        self.keep_alive.check_at(scope.cx.now.plus(PAUSE_MS));
        if let Some(peer) = &mut self.network {
            peer.replay = Some(replay);
        }
    }

    /// Returns whether a new advisory of the connection `origin` is left to the replay.
    pub fn leaves_to_replay(
        &mut self,
        watcher: ConsumerKey,
        advisory: &OpenwireAdvisory,
        origin: SessionId,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let replay = self.network.as_mut().and_then(|peer| peer.replay.as_mut());
        let Some(replay) =
            replay.filter(|it| it.watcher == watcher && advisory.advisory.is_about_consumers())
        else {
            return false;
        };
        if advisory.is_about_new_consumer() && replay.unlisted.contains(&origin) {
            return true;
        }
        if replay.waiting.len() < WAITING_MAX {
            replay.waiting.push_back(advisory.clone());
        } else {
            scope
                .cx
                .connections
                .set_end_reason(self.session, "it does not read its advisories");
            scope.cx.connections.close(self.session, CloseMode::Now);
        }
        true
    }

    /// The advisories that announced the demand consumers of this bridge.
    pub fn replay_demand(&self, advise: &mut dyn FnMut(&DestinationName, &ConsumerInfo)) {
        let demands = self.forwarder.iter().flat_map(|it| it.demands.advised());
        demands.for_each(|(place, info)| advise(place, info));
    }
}

impl OpenwireScope<'_, '_> {
    /// The advisories that announced the consumers of other protocols.
    pub fn replay_other_protocols(
        &self,
        wants: &dyn Fn(&str) -> bool,
        out: &mut Vec<OpenwireAdvisory>,
    ) {
        let advised = self.shared.networks.local.advised.iter();
        let all = advised.map(|(place, info)| {
            OpenwireAdvisory::of_consumer(self.jms.advisory_of_consumer(place), info)
        });
        out.extend(all.filter(|advisory| wants(advisory.topic())));
    }
}
