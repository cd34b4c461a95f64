//! What the memberships of a heartbeat count in the [account of memory](broker::memory).

use std::rc::Rc;

use broker::id::SessionId;
use broker::memory::{MemoryHolder, MemoryKind};
use remoting::body::{ConsumerData, HeartbeatData, SubscriptionData};

use super::{RocketmqClient, RocketmqClients};
use crate::consume::selection::Selection;

/// The first member of a group allocates a whole node of its map.
const MEMBER_BYTES: usize = 12 * size_of::<RocketmqClient>();
/// A new filter is admitted with this many times its text.
const FILTER_FACTOR: usize = 10;
/// A filter that waits for its first pull counts this many times its text, as one of short comparisons does.
const UNCOMPILED_FACTOR: usize = 30;

pub(super) fn member_bytes(heartbeat: &HeartbeatData) -> usize {
    MEMBER_BYTES + heartbeat.client_id.len()
}

impl RocketmqClient {
    pub(super) fn charged(&self, holder: Option<&MemoryHolder>, bytes: usize) -> RocketmqClient {
        let charge = holder.map(|it| Rc::new(it.charge(MemoryKind::Connections, bytes as u64)));
        RocketmqClient {
            charge,
            ..self.clone()
        }
    }
}

impl RocketmqClients {
    pub(super) fn consumer_bytes(&self, heartbeat: &HeartbeatData, data: &ConsumerData) -> usize {
        let group = self.consumers.get(&*data.group_name);
        let one = |it: &SubscriptionData| {
            let known = group.and_then(|group| group.subscriptions.get(it.topic.as_str()));
            let known = known.filter(|known| known.data.sub_string == it.sub_string);
            let filter_bytes = match known.map(|known| known.compiled.get()) {
                None => FILTER_FACTOR * it.sub_string.len(),
                Some(None) => UNCOMPILED_FACTOR * it.sub_string.len(),
                Some(Some(None | Some(Selection::All))) => 0,
                Some(Some(Some(Selection::Tags(hashes)))) => size_of_val(&**hashes),
                Some(Some(Some(Selection::Filter(filter)))) => filter.memory_bytes() as usize,
            };
            // The record that the next lead remembers has the text again.
            it.held_bytes() + it.sub_string.len() + filter_bytes
        };
        let subscriptions: usize = match group {
            Some(group) if heartbeat.without_sub => {
                group.subscriptions.values().map(|it| one(&it.data)).sum()
            }
            Some(_) | None => data.subscription_data_set.iter().map(one).sum(),
        };
        member_bytes(heartbeat) + subscriptions
    }

    /// Must follow the registration of a member, and [`RocketmqClients::compile_filters`].
    pub(super) fn charge_consumer(
        &mut self,
        (session, holder): (SessionId, Option<&MemoryHolder>),
        heartbeat: &HeartbeatData,
        data: &ConsumerData,
    ) {
        let bytes = self.consumer_bytes(heartbeat, data);
        let group = self.consumers.get_mut(data.group_name.as_str());
        if let Some(member) = group.and_then(|it| it.members.get_mut(&session)) {
            *member = member.charged(holder, bytes);
        }
    }

    /// What a heartbeat adds to the charges of its connection. One that repeats the last adds nothing.
    pub(super) fn growth_bytes(&self, session: SessionId, heartbeat: &HeartbeatData) -> usize {
        let consumed = heartbeat.consumer_data_set.iter().map(|data| {
            let members = self.consumers.get(&*data.group_name).map(|it| &it.members);
            (members, self.consumer_bytes(heartbeat, data))
        });
        let produced = heartbeat.producer_data_set.iter();
        let produced = produced.map(|data| {
            (
                self.producers.get(&*data.group_name),
                member_bytes(heartbeat),
            )
        });
        let growths = consumed.chain(produced).map(|(members, bytes)| {
            let charge = members.and_then(|it| it.get(&session)?.charge.as_ref());
            bytes.saturating_sub(charge.map_or(0, |it| it.bytes() as usize))
        });
        growths.sum()
    }
}
