//! Stands in for `raft` in a build without it. The type has no values, so no replica can start, and
//! the other crates need no conditional code.

use store::{EntryStamp, LogIndex, Term};

use super::FollowerProgress;
use crate::api::ReplicaError;
use crate::membership::{MemberNumber, Membership};
use crate::message::{
    AppendOutcome, AppendRequest, EntryPosition, PeerMessage, VoteAnswer, VoteRequest,
};
use crate::summary::{EntryMeaning, LogSummary};

pub(crate) enum NoConsensus {}

impl NoConsensus {
    pub fn new(
        _: MemberNumber,
        _: Term,
        _: u64,
        _: LogIndex,
        _: &Membership,
        _: LogSummary,
    ) -> Result<NoConsensus, ReplicaError> {
        Err(ReplicaError::NotBuilt)
    }

    pub fn summary(&self) -> &LogSummary {
        match *self {}
    }

    pub fn summary_mut(&mut self) -> &mut LogSummary {
        match *self {}
    }

    pub fn term(&self) -> Term {
        match *self {}
    }

    pub fn vote(&self) -> u64 {
        match *self {}
    }

    pub fn leader(&self) -> Option<MemberNumber> {
        match *self {}
    }

    pub fn is_leader(&self) -> bool {
        match *self {}
    }

    pub fn is_follower(&self) -> bool {
        match *self {}
    }

    pub fn committed(&self) -> LogIndex {
        match *self {}
    }

    pub fn synced(&self) -> LogIndex {
        match *self {}
    }

    pub fn set_synced(&mut self, _: EntryPosition) {
        match *self {}
    }

    pub fn step_down(&mut self, _: Term) {
        match *self {}
    }

    pub fn campaign(&mut self) -> Vec<(MemberNumber, PeerMessage)> {
        match *self {}
    }

    pub fn take_over(&mut self, _: MemberNumber) -> Vec<(MemberNumber, PeerMessage)> {
        match *self {}
    }

    pub fn vote_requested(
        &mut self,
        _: MemberNumber,
        _: Term,
        _: VoteRequest,
    ) -> Vec<(MemberNumber, PeerMessage)> {
        match *self {}
    }

    pub fn vote_answered(
        &mut self,
        _: MemberNumber,
        _: Term,
        _: VoteAnswer,
    ) -> Vec<(MemberNumber, PeerMessage)> {
        match *self {}
    }

    pub fn heartbeat_received(&mut self, _: MemberNumber, _: Term, _: LogIndex) {
        match *self {}
    }

    pub fn append_received(
        &mut self,
        _: MemberNumber,
        _: Term,
        _: &AppendRequest,
        _: EntryMeaning,
    ) -> (AppendOutcome, bool) {
        match *self {}
    }

    pub fn propose(&mut self, _: EntryStamp, _: EntryMeaning) {
        match *self {}
    }

    pub fn progress(&self, _: MemberNumber) -> Option<FollowerProgress> {
        match *self {}
    }

    pub fn send_entry(&mut self, _: MemberNumber) -> Option<EntryPosition> {
        match *self {}
    }

    pub fn probe_again(&mut self, _: MemberNumber) {
        match *self {}
    }

    pub fn append_answered(&mut self, _: MemberNumber, _: AppendOutcome) {
        match *self {}
    }

    pub fn change_members(&mut self, _: &Membership, _: &Membership) {
        match *self {}
    }

    pub fn members_changed_up_to(&mut self, _: LogIndex) {
        match *self {}
    }
}
