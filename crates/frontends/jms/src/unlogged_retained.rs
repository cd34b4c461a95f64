//! The retained messages of a cluster that cannot log them yet. As in the release before, they end with the lead.
//!
//! Invariant: a logged message of the same topic is newer.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::RetainChange;
use broker::id::Millis;
use broker::topology::Topology;
use broker::user_shares::UserShares;
use declarations::activemq::error::OpenwireError;

use crate::can_retain;

/// The share of a user.
const BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub struct UnloggedRetained {
    by_topic: BTreeMap<Box<str>, UnloggedRecord>,
    shares: UserShares,
}

struct UnloggedRecord {
    bytes: Box<[u8]>,
    sender: Arc<str>,
    expires: Option<Millis>,
}

/// A message that changes the retained message of its topic.
#[derive(Clone, Copy)]
pub struct RetainingMessage<'a> {
    pub change: RetainChange,
    pub topic: &'a str,
    pub record: &'a [u8],
    pub sender: &'a Arc<str>,
    pub expires: Option<Millis>,
}

impl UnloggedRetained {
    /// Refuses a message that would exceed its sender's share.
    pub fn check(
        &self,
        message: RetainingMessage<'_>,
        topology: &Topology,
    ) -> Result<(), OpenwireError> {
        match message.change == RetainChange::Clear
            || can_retain(topology)
            || self.has_room(message)
        {
            true => Ok(()),
            false => Err(OpenwireError::limit("openwire-retained-bytes", BYTES_MAX)),
        }
    }

    /// Returns the change if it is for the log. A message is not kept if the share was filled since its check.
    pub fn apply(
        &mut self,
        message: RetainingMessage<'_>,
        topology: &Topology,
    ) -> Option<RetainChange> {
        if let Some(earlier) = self.by_topic.remove(message.topic) {
            self.shares.release(&earlier.sender, earlier.bytes.len());
        }
        if can_retain(topology) {
            return Some(message.change);
        }
        if message.change == RetainChange::Keep && self.has_room(message) {
            self.shares.take(message.sender, message.record.len());
            let record = UnloggedRecord {
                bytes: message.record.into(),
                sender: Arc::clone(message.sender),
                expires: message.expires,
            };
            self.by_topic.insert(message.topic.into(), record);
        }
        None
    }

    /// Each topic with its record.
    pub fn unexpired(&self, now: Millis) -> impl Iterator<Item = (&str, &[u8])> {
        let all = self.by_topic.iter();
        let left = all.filter(move |(_, it)| it.expires.is_none_or(|at| at > now));
        left.map(|(topic, it)| (&**topic, &*it.bytes))
    }

    fn has_room(&self, message: RetainingMessage<'_>) -> bool {
        let earlier = self.by_topic.get(message.topic);
        let own = earlier.filter(|it| it.sender == *message.sender);
        let freed = own.map_or(0, |it| it.bytes.len());
        let added = message.record.len().saturating_sub(freed);
        self.shares.has_room(message.sender, added, BYTES_MAX)
    }
}
