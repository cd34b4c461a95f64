//! When a member campaigns, and when it votes.

use std::time::Duration;

use store::{Rng, Store, Term};

use super::lead::OwnerLead;
use super::{NEXT_TURN, Replica};
use crate::membership::MemberNumber;
use crate::message::{PeerMessage, VoteAnswer, VoteKind, VoteRequest};
use crate::status::ElectionReason;

pub(super) struct ElectionTimer {
    timeout: Duration,
    random: Rng,
    /// From T to 5T/3, drawn anew for each term.
    wait: Duration,
    campaign_at: Duration,
    /// Until then it neither votes nor campaigns, except in a handover: a lease may rely on it.
    quiet_until: Duration,
    /// A heartbeat was received with this time, which may have been read long before it was sent.
    /// The promise counts from the next reading of the clock.
    unconfirmed: Option<Duration>,
    /// The term for which `wait` was drawn.
    term: Term,
    /// Why it would campaign now.
    pub reason: ElectionReason,
}

impl ElectionTimer {
    pub fn new(timeout: Duration, previous: Duration, random: Rng, now: Duration) -> ElectionTimer {
        let mut timer = ElectionTimer {
            timeout,
            random,
            wait: timeout,
            campaign_at: now,
            quiet_until: now + timeout.max(previous),
            unconfirmed: None,
            term: Term(0),
            reason: ElectionReason::Start,
        };
        timer.restart(now + previous.saturating_sub(timeout));
        timer
    }

    fn up_to(&mut self, limit: Duration) -> Duration {
        Duration::from_micros(self.random.below(limit.as_micros() as u64))
    }

    pub fn restart(&mut self, now: Duration) {
        self.wait = self.timeout + self.up_to(self.timeout * 2 / 3);
        self.campaign_at = now + self.wait;
    }

    /// Returns whether the term is new.
    pub fn note_term(&mut self, term: Term, now: Duration) -> bool {
        let old = std::mem::replace(&mut self.term, term);
        let is_new = old != term && old != Term(0);
        if is_new {
            self.restart(now);
        }
        is_new
    }

    pub fn leader_heard(&mut self, now: Duration) {
        self.campaign_at = now + self.wait;
        self.quiet_until = self.quiet_until.max(now + self.timeout);
        self.reason = ElectionReason::LeaderSilent;
    }

    pub fn heartbeat_heard(&mut self, now: Duration) {
        self.leader_heard(now);
        self.unconfirmed = Some(now);
    }

    pub fn next_turn(&self) -> Option<Duration> {
        self.unconfirmed.map(|heard| heard + NEXT_TURN)
    }

    pub fn time_passed(&mut self, before: Duration, now: Duration) {
        if self.unconfirmed.take().is_some() {
            self.campaign_at = now + self.wait;
            self.quiet_until = self.quiet_until.max(now + self.timeout);
        }
        // After a stall, the leader's heartbeats may wait unread.
        if now - before > self.timeout / 2 {
            self.campaign_at = self.campaign_at.max(now + self.timeout / 3);
        }
    }
}

impl Replica {
    /// `None` while it cannot campaign. `raft` needs the whole log synced to become the leader.
    pub(super) fn election_deadline(&self) -> Option<Duration> {
        if !self.may_campaign() || !self.is_vote_synced() {
            return None;
        }
        let pending = self
            .consensus
            .summary()
            .memberships_after(self.members_index);
        if self.members.majority() == 1 && pending.is_empty() {
            // No other member can have a lease.
            return Some(Duration::ZERO);
        }
        let is_worse = self.own_handicap().is_some() || self.applied < self.durable;
        let delay = self.timeout() * 2 / 3 * u32::from(is_worse);
        Some(self.timer.campaign_at.max(self.timer.quiet_until) + delay)
    }

    fn may_campaign(&self) -> bool {
        self.leadership.is_none()
            && self.lead == OwnerLead::None
            && !self.is_stopping
            && self.consensus.synced() == self.last().index
            && self.members.is_voter(self.number)
    }

    pub(super) fn campaign_if_due(&mut self, store: &mut Store) {
        if self.election_deadline().is_none_or(|at| at > self.now) {
            return;
        }
        // A pre-vote disturbs nobody, so it is repeated soon. A new term restarts the timer.
        let timeout = self.timeout();
        self.timer.campaign_at = self.now + timeout / 6 + self.timer.up_to(timeout / 3);
        let votes = self.consensus.campaign();
        self.send_votes(votes);
        self.settle(store);
    }

    pub(super) fn take_over(&mut self, from: MemberNumber, term: Term, reason: ElectionReason) {
        if term == self.term() && self.consensus.leader() == Some(from) && self.may_campaign() {
            self.timer.reason = reason;
            let votes = self.consensus.take_over(from);
            self.send_votes(votes);
        }
    }

    pub(super) fn vote_requested(&mut self, from: MemberNumber, term: Term, request: VoteRequest) {
        let is_promised = self.leadership.is_some()
            || self.now < self.timer.quiet_until
            || self.timer.unconfirmed.is_some();
        if is_promised && request.kind != VoteKind::Handover {
            return;
        }
        let vote = self.consensus.vote();
        let votes = self.consensus.vote_requested(from, term, request);
        if self.consensus.vote() != vote {
            self.timer.restart(self.now);
        }
        self.send_votes(votes);
    }

    pub(super) fn vote_answered(&mut self, from: MemberNumber, term: Term, answer: VoteAnswer) {
        if self.members.is_voter(from) {
            let votes = self.consensus.vote_answered(from, term, answer);
            self.send_votes(votes);
        }
    }

    fn send_votes(&mut self, votes: Vec<(MemberNumber, PeerMessage)>) {
        for (to, message) in votes {
            self.send(to, message);
        }
    }
}
