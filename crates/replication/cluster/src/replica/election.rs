//! When a member campaigns, and when it votes.
//!
//! A silent leader may still serve, so its followers wait for T. If its process is gone, they hurry.

use std::time::Duration;

use store::{Rng, Store, Term};

use super::lead::OwnerLead;
use super::{NEXT_TURN, Replica};
use crate::membership::MemberNumber;
use crate::message::{EntryPosition, PeerMessage, VoteAnswer, VoteKind, VoteRequest};
use crate::status::ElectionReason;

/// In a hurry, voters campaign one step apart, and repeat a pre-vote after one to two steps.
const STEPS_PER_TIMEOUT: u32 = 150;
/// In a hurry, a worse candidate waits this much longer, and so does one that has granted a pre-vote.
const YIELDED_STEPS: u32 = 10;

pub(super) struct ElectionTimer {
    timeout: Duration,
    random: Rng,
    /// From T to 5T/3, drawn anew for each term.
    wait: Duration,
    campaign_at: Duration,
    /// Until then it neither votes nor campaigns, except in a handover: a lease may rely on it.
    quiet_until: Duration,
    /// The part of `quiet_until` that covers promises from before the start, to whichever leader.
    quiet_after_start: Duration,
    /// Its leader is gone, and it has heard no other.
    hurries_until: Duration,
    /// A heartbeat was received with this time, which may have been read long before it was sent.
    /// The promise counts from the next reading of the clock.
    unconfirmed: Option<Duration>,
    /// When a heartbeat or an entry of a leader last arrived.
    heard_at: Duration,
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
            quiet_after_start: now + timeout.max(previous),
            hurries_until: Duration::ZERO,
            unconfirmed: None,
            heard_at: Duration::ZERO,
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
        self.heard_at = now;
        self.campaign_at = now + self.wait;
        self.quiet_until = self.quiet_until.max(now + self.timeout);
        self.hurries_until = Duration::ZERO;
        self.reason = ElectionReason::LeaderSilent;
    }

    /// Drops the promise to the leader. Earlier leaders lost their leases before that one was
    /// elected. `rank` voters campaign before this one.
    fn leader_gone(&mut self, rank: u32, now: Duration) {
        (self.quiet_until, self.unconfirmed) = (self.quiet_after_start, None);
        self.hurries_until = now + self.timeout;
        // Even the first gives the others a moment to find out.
        self.campaign_at = now + self.step() / 5 + self.step() * rank;
        self.reason = ElectionReason::LeaderGone;
    }

    fn step(&self) -> Duration {
        self.timeout / STEPS_PER_TIMEOUT
    }

    fn hurries(&self, now: Duration) -> bool {
        now < self.hurries_until
    }

    fn delay_of_worse(&self, now: Duration) -> Duration {
        match self.hurries(now) {
            true => self.step() * YIELDED_STEPS,
            false => self.timeout * 2 / 3,
        }
    }

    /// A pre-vote disturbs nobody, so it is repeated soon. A new term restarts the timer.
    fn campaigned(&mut self, now: Duration) {
        let (least, spread) = match self.hurries(now) {
            true => (self.step(), self.step()),
            false => (self.timeout / 6, self.timeout / 3),
        };
        self.campaign_at = now + least + self.up_to(spread);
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
    /// When this member last heard a leader. One that never campaigns keeps a silent [`Replica::leader`].
    pub fn leader_heard_at(&self) -> Duration {
        self.timer.heard_at
    }

    /// The peer's process has ended, and all of its messages have been received. A wrong report
    /// can let two members serve, until the peer's [`Replica::link_ended`] is called.
    pub fn peer_gone(&mut self, peer: MemberNumber, now: Duration, store: &mut Store) {
        self.set_time(now);
        self.partner_gone(peer);
        let follows = self.leadership.is_none() && self.consensus.leader() == Some(peer);
        if !follows || self.silence.is_some() {
            return;
        }
        tracing::warn!("the leader's process has ended");
        let before = self.members.members.iter();
        let before = before.filter(|m| m.may_lead() && m.number != peer && m.number < self.number);
        self.timer.leader_gone(before.count() as u32, self.now);
        self.consensus.step_down(self.term());
        // A candidate needs its whole log synced.
        if self.writes.unsynced_bytes > 0 {
            store.sync_soon();
        }
        self.has_news = true;
    }

    /// `None` while it cannot campaign. `raft` needs the whole log synced to become the leader.
    pub(super) fn election_deadline(&self) -> Option<Duration> {
        if !self.may_campaign() || !self.is_vote_synced() {
            return None;
        }
        let pending = self
            .consensus
            .summary()
            .memberships_after(self.members_index);
        if self.quorum().majority() == 1 && pending.is_empty() {
            // No other member can have a lease.
            return Some(Duration::ZERO);
        }
        let is_worse = self.own_handicap().is_some() || self.applied < self.durable;
        let delay = self.timer.delay_of_worse(self.now) * u32::from(is_worse);
        Some(self.timer.campaign_at.max(self.timer.quiet_until) + delay)
    }

    fn may_campaign(&self) -> bool {
        let (index, term) = (self.last().index, self.last().term);
        self.leadership.is_none()
            && self.may_elect(EntryPosition { index, term })
            && self.lead == OwnerLead::None
            && !self.is_stopping
            && self.consensus.synced() == self.last().index
            && self.may_lead()
    }

    pub(super) fn may_lead(&self) -> bool {
        self.members.is_voter(self.number) && !self.is_witness()
    }

    pub(super) fn campaign_if_due(&mut self, store: &mut Store) {
        self.forget_silent_leader(self.timer.campaign_at);
        if self.election_deadline().is_none_or(|at| at > self.now) {
            return;
        }
        self.timer.campaigned(self.now);
        self.note_campaign();
        let votes = self.consensus.campaign();
        self.send_votes(votes);
        self.settle(store);
    }

    pub(super) fn take_over(&mut self, from: MemberNumber, term: Term, reason: ElectionReason) {
        if term != self.term() || self.consensus.leader() != Some(from) {
            return;
        }
        self.note_handover();
        if self.may_campaign() {
            self.timer.reason = reason;
            self.note_campaign();
            let votes = self.consensus.take_over(from);
            self.send_votes(votes);
        }
    }

    pub(super) fn vote_requested(&mut self, from: MemberNumber, term: Term, request: VoteRequest) {
        let is_promised = self.leadership.is_some()
            || self.now < self.timer.quiet_until
            || self.timer.unconfirmed.is_some();
        if (is_promised && request.kind != VoteKind::Handover) || self.refuses_in_pair(from) {
            return;
        }
        if !self.may_elect(request.last) {
            return;
        }
        let vote = self.consensus.vote();
        let mut votes = self.consensus.vote_requested(from, term, request);
        if self.is_witness() {
            self.answer_as_witness(term, &mut votes);
        }
        if self.consensus.vote() != vote {
            self.timer.restart(self.now);
        }
        let grants = |is_pre| {
            votes.iter().any(|(_, message)| {
                matches!(message, PeerMessage::VoteAnswer(_, it) if it.is_pre == is_pre && it.is_granted)
            })
        };
        if grants(false) {
            self.vote_granted();
        }
        if grants(true) && self.timer.hurries(self.now) {
            self.make_way_for(from);
        }
        self.send_votes(votes);
    }

    /// Avoids a split vote. Of two members whose pre-votes cross, the smaller number goes on.
    fn make_way_for(&mut self, candidate: MemberNumber) {
        let later = self.now + self.timer.step() * YIELDED_STEPS;
        self.timer.campaign_at = self.timer.campaign_at.max(later);
        if candidate < self.number && !self.consensus.is_follower() {
            self.consensus.step_down(self.term());
        }
    }

    pub(super) fn vote_answered(&mut self, from: MemberNumber, term: Term, answer: VoteAnswer) {
        if self.members.is_voter(from) {
            // A refusal with a newer term says nothing about the log.
            let is_about_log = answer.is_pre && (answer.is_granted || term <= self.term());
            if is_about_log && self.members.member(from).is_some_and(|it| !it.has_data()) {
                self.awaits_newer_log = !answer.is_granted;
            }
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
