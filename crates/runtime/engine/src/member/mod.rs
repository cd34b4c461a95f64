//! The engine as a member of a cluster: it follows, or leads with entries that wait for their commit.
//!
//! A turn of a member, in any role:
//! 1. [`BrokerEngine::adjust_clock`], and [`BrokerEngine::receive`] for each message of a peer
//! 2. [`BrokerEngine::drive`]
//! 3. while [`BrokerEngine::may_serve`]: the turn of the event loop, then `drive` again
//! 4. [`BrokerEngine::take_outgoing`] and [`BrokerEngine::checkpoint_if_due`]
//!
//! The next turn is due at [`BrokerEngine::drive_deadline`]. The work and the deadline of the event loop
//! count only while it may serve.
//!
//! Invariants:
//! - The node applies only entries that are committed and synced here.
//! - The node and the replica agree on the next index whenever the node decides.
//! - A member never syncs on the caller's thread.
//!
//! Caveat: during a handover the leader still confirms, but it drops new commands. For their clients that is
//! the beginning of a crash: the lead then delivers nothing more, and ends even if the handover fails.

mod digests;
mod following;
mod leading;
mod reading;

use std::borrow::Cow;
use std::time::Duration;

use broker::id::Millis;
use cluster::{BadPeerMessage, ElectionReason, MemberNumber, Outgoing, Replica, Standing};
use gateway::event_loop::Engine;
use store::Store;

use crate::clock::{Clock, ClusterTimes};
use crate::{BrokerEngine, EngineError, SHARD};

/// What the engine does now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EngineRole {
    /// There is no cluster, and it leads from its start.
    Single,
    /// A cluster is configured, but the data directory belongs to none yet. It decides nothing.
    Waits,
    Follows,
    /// From [`LeadChange::Begun`] to [`LeadChange::Ceased`].
    Leads,
    /// See [`Standing::Removed`].
    Removed,
    /// See [`Standing::MustJoinAnew`].
    MustJoinAnew,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LeadChange {
    /// The caller creates its front ends.
    Begun,
    /// The caller drops its front ends and connections.
    Ceased,
}

/// The part of the engine that only a member has.
pub(crate) struct EngineMember {
    pub replica: Replica,
    /// The time since the boot at the last [`BrokerEngine::drive`].
    boot: Duration,
    leads: bool,
    /// This lead has dropped commands, so it must not decide again.
    is_ending: bool,
    /// The next [`BrokerEngine::drive`] has work as a follower, or the next step as a leader.
    pub has_work: bool,
    /// A follower that serves reads has something for its next step.
    pub has_loaded: bool,
}

impl EngineMember {
    pub fn new(replica: Replica, boot: Duration) -> EngineMember {
        EngineMember {
            replica,
            boot,
            leads: false,
            is_ending: false,
            has_work: false,
            has_loaded: false,
        }
    }
}

impl BrokerEngine {
    /// As of the last [`BrokerEngine::drive`].
    pub fn role(&self) -> EngineRole {
        match &self.member {
            None if self.waits => EngineRole::Waits,
            None => EngineRole::Single,
            Some(member) if member.leads => EngineRole::Leads,
            Some(member) => match member.replica.standing(member.boot) {
                Standing::Removed => EngineRole::Removed,
                Standing::MustJoinAnew(_) => EngineRole::MustJoinAnew,
                Standing::Follows { .. }
                | Standing::MayBegin
                | Standing::Leads { .. }
                | Standing::MustCease => EngineRole::Follows,
            },
        }
    }

    /// A witness follows, but its log and its node stay empty.
    pub fn is_witness(&self) -> bool {
        self.replica().is_some_and(Replica::is_witness)
    }

    /// `None` unless it is a member.
    pub fn replica(&self) -> Option<&Replica> {
        self.member.as_ref().map(|member| &member.replica)
    }

    /// For links, reports and requests of operators. The engine itself advances the replica, appends,
    /// applies, and begins and ends leads.
    pub fn with_replica<R>(
        &mut self,
        act: impl FnOnce(&mut Replica, &mut Store) -> R,
    ) -> Option<R> {
        let member = self.member.as_mut()?;
        Some(act(&mut member.replica, &mut self.records.store))
    }

    /// Takes a message of a peer. `boot` is the time of [`since_boot`](crate::clock::since_boot).
    pub fn receive(
        &mut self,
        from: MemberNumber,
        bytes: Cow<'_, [u8]>,
        boot: Duration,
    ) -> Result<(), BadPeerMessage> {
        self.with_replica(|replica, store| replica.receive_frame(from, bytes, boot, store))
            .unwrap_or(Ok(()))
    }

    pub fn take_outgoing(&mut self) -> Vec<Outgoing> {
        self.with_replica(|replica, _| replica.take_outgoing())
            .unwrap_or_default()
    }

    /// Whether it may read from clients, step, and write to clients: a member needs a lead and a lease, unless it
    /// only serves reads.
    pub fn may_serve(&self, boot: Duration) -> bool {
        match &self.member {
            None => !self.waits,
            Some(_) if self.node.is_reading() => true,
            Some(member) => {
                let standing = member.replica.standing(boot);
                member.leads && matches!(standing, Standing::Leads { has_lease, .. } if has_lease)
            }
        }
    }

    /// Whether a step would execute its commands, as of the last [`BrokerEngine::drive`].
    pub fn may_decide(&self) -> bool {
        (self.member.as_ref()).is_some_and(|it| it.leads && it.may_decide())
    }

    /// See [`Node::admit_workers`](broker::node::Node::admit_workers).
    pub fn admit_workers(&mut self) {
        self.node.admit_workers();
    }

    /// See [`Node::forget_old_changes`](broker::node::Node::forget_old_changes).
    pub fn forget_old_changes(&mut self) {
        self.node.forget_old_changes();
    }

    /// See [`Node::hold_changes`](broker::node::Node::hold_changes).
    pub fn hold_changes(&mut self, is_holding: bool) {
        if self.node.hold_changes(is_holding) {
            member_of(&mut self.member).has_work = true;
        }
    }

    /// Takes what the log has finished, advances consensus, applies some entries as a follower, and begins
    /// or ends a lead. It does nothing in a single node.
    pub fn drive(
        &mut self,
        boot: Duration,
        now: Millis,
    ) -> Result<Option<LeadChange>, EngineError> {
        if self.member.is_none() && !self.waits {
            return Ok(None);
        }
        self.advance_replica(boot)?;
        let Some(member) = &self.member else {
            return Ok(None);
        };
        let change = match member.leads {
            true => self.drive_leader(),
            false => self.drive_follower(now)?,
        };
        self.records.store.commit_in_background();
        Ok(change)
    }

    /// Advances a handover. Returns its reason if the next [`BrokerEngine::drive`] with this `boot` ends the lead.
    /// Until then the node keeps its sessions, and no peer has been told, so the lease still holds.
    pub fn advance_handover(
        &mut self,
        boot: Duration,
    ) -> Result<Option<ElectionReason>, EngineError> {
        let reason = self.replica().and_then(Replica::handover_reason);
        if reason.is_none() || self.role() != EngineRole::Leads || !self.may_serve(boot) {
            return Ok(None);
        }
        self.advance_replica(boot)?;
        Ok(reason.filter(|_| !member_of(&mut self.member).continues_lead()))
    }

    fn advance_replica(&mut self, boot: Duration) -> Result<(), EngineError> {
        let must_step = self.complete()?;
        if let Some(member) = &mut self.member {
            member.boot = boot;
            member.has_work |= must_step;
            member.has_loaded |= must_step;
            member.replica.advance(boot, &mut self.records.store);
        }
        Ok(())
    }

    /// When [`BrokerEngine::drive`] is due, as a time since the boot. Zero: at once.
    pub fn drive_deadline(&self) -> Option<Duration> {
        let member = self.member.as_ref()?;
        let has_work = !member.leads && member.has_work;
        Some(match has_work {
            true => Duration::ZERO,
            false => member.replica.deadline(),
        })
    }

    /// Gives a member's clock the newest time in the log, and the voters' clocks.
    pub fn adjust_clock(&self, clock: &mut Clock, boot: Duration) {
        let Some(replica) = self.replica() else {
            return;
        };
        let logged = self.records.store.last_time(SHARD);
        let voters = replica.majority_time(boot);
        let (reached, latest) = voters.map_or((logged, logged), |of| (of.reached, of.latest));
        clock.adjust(ClusterTimes {
            reached: Millis(reached.max(logged).0),
            latest: Millis(latest.0),
        });
    }
}

/// The member of an engine that is known to have one.
fn member_of(member: &mut Option<Box<EngineMember>>) -> &mut EngineMember {
    member.as_mut().expect("only a member follows or leads")
}
