//! The follower of a pair. It takes over only with a proof that the leader has not gone on alone, and
//! never will: a handover, or the end of the leader's process during its promise.

use std::time::Duration;

use store::{LogIndex, Term};

use crate::membership::MemberNumber;
use crate::message::{PeerMessage, PromiseRequest};
use crate::replica::{NEXT_TURN, Replica};
use crate::status::{LastContact, PairState};

#[derive(Default)]
pub(super) struct PairFollowing {
    /// The leader of this term does not go on alone before this time of the follower's clock.
    promise: Option<(Term, Duration)>,
    proof: Option<TakeOverProof>,
    /// No proxy is between this member and its partner's port.
    is_direct: bool,
}

#[derive(Clone, Copy)]
enum TakeOverProof {
    /// The clock had this time, which may have been read long before the process ended. The next
    /// reading says whether the promise still held.
    Gone(Duration),
    /// The former leader's vote is awaited until then, so that both stay in step.
    Handover(Duration),
}

impl PairFollowing {
    pub fn drop_proof(&mut self) {
        self.proof = None;
    }

    pub fn deadline(&self) -> Option<Duration> {
        self.proof.map(|proof| match proof {
            TakeOverProof::Gone(seen) => seen + NEXT_TURN,
            TakeOverProof::Handover(until) => until,
        })
    }
}

impl Replica {
    /// Says whether the connections to the [partner](Replica::partner) reach its own port, and no
    /// proxy. Only then does [`Replica::peer_gone`] let a follower take over.
    pub fn set_partner_direct(&mut self, is_direct: bool) {
        self.pair.following.is_direct = is_direct;
    }

    /// After each heartbeat.
    pub(in crate::replica) fn request_promise(&mut self, leader: MemberNumber) {
        // Without a promise, the leader need not wait when this member has stopped.
        if self.partner() == Some(leader) && !self.is_stopping {
            let request = PromiseRequest {
                sent: self.now,
                noted: LogIndex::new(self.file.synced.applied_membership),
                is_direct: self.pair.following.is_direct,
            };
            self.send(leader, PeerMessage::PromiseRequest(self.term(), request));
        }
    }

    pub(in crate::replica) fn promise_received(
        &mut self,
        from: MemberNumber,
        term: Term,
        sent: Duration,
        timeout: Duration,
    ) {
        let is_current = term == self.term() && self.partner() == Some(from);
        if is_current && (self.pair.since_time..=self.now).contains(&sent) {
            let begin = match planted!(self, PromiseFromArrival) {
                true => self.now,
                false => sent,
            };
            let promise = Some((term, begin + timeout * 4 / 5));
            self.pair.following.promise = self.pair.following.promise.max(promise);
        }
    }

    /// The end of the promise of this term's leader.
    fn promise_end(&self) -> Option<Duration> {
        let (term, end) = self.pair.following.promise?;
        (term == self.term()).then_some(end)
    }

    pub(super) fn leader_gone(&mut self) {
        let is_proven = self.pair.following.is_direct || planted!(self, ProxyIsProof);
        let proof = &mut self.pair.following.proof;
        match proof {
            Some(TakeOverProof::Handover(until)) => *until = self.now,
            _ if is_proven => *proof = Some(TakeOverProof::Gone(self.now)),
            _ => tracing::warn!("the leader has ended, or the proxy in front of it has"),
        }
    }

    /// The leader has stepped down without the note. Its promise shows that it has noted the pair.
    pub(in crate::replica) fn note_handover(&mut self) {
        if self.promise_end().is_some() {
            let until = self.now + self.timeout() / 3;
            self.pair.following.proof = Some(TakeOverProof::Handover(until));
        }
    }

    pub(super) fn use_proof(&mut self) {
        let holds = match self.pair.following.proof {
            Some(TakeOverProof::Gone(seen))
                if self.now > seen || planted!(self, GoneByStaleClock) =>
            {
                let now = match planted!(self, GoneByStaleClock) {
                    true => seen,
                    false => self.now,
                };
                let holds = |end| now < end || planted!(self, EndlessPromise);
                self.promise_end().is_some_and(holds)
            }
            Some(TakeOverProof::Handover(until)) if self.now >= until => true,
            Some(TakeOverProof::Gone(_) | TakeOverProof::Handover(_)) | None => return,
        };
        self.pair.following.proof = None;
        if holds && self.may_act_alone() {
            tracing::warn!("this node takes over from its partner: confirms have one copy");
            self.pair.is_alone = true;
        }
    }

    /// With the [partner](Replica::partner). `None`: there is none, or it was not heard since the start.
    pub fn last_contact(&self, now: Duration) -> Option<LastContact> {
        let heard = self.peer(self.partner()?)?.heard?;
        Some(LastContact {
            ago: now.saturating_sub(heard),
            was_in_step: self.promise_end().is_some_and(|end| heard < end),
        })
    }

    /// With whether this member could prove the leader's end.
    pub(super) fn state_of_follower(
        &self,
        partner: MemberNumber,
        now: Duration,
    ) -> (PairState, bool) {
        let following = &self.pair.following;
        let is_about_to_lead =
            following.proof.is_some() || (self.pair.is_alone && self.may_act_alone());
        let state = if is_about_to_lead {
            PairState::Electing
        } else if self.consensus.leader().is_some() {
            match self.promise_end().is_some_and(|end| now < end) {
                true => PairState::InStep,
                false => PairState::CatchingUp,
            }
        } else if self.is_connected(partner) {
            PairState::Electing
        } else {
            PairState::Waiting(self.last_contact(now))
        };
        (state, following.is_direct)
    }
}
