//! A subscription as a member of a [group](crate::group): it sends the updates, and reads when the group says so.

use std::sync::Arc;

use broker::command_batch::Credit;
use broker::id::QueueId;
use broker::topology::Queue;
use declarations::rabbitmq::super_stream::partition_index;
use gateway::clock::SteadyTime;
use gateway::guard::SessionCommand;
use stream::{OffsetSpec, StreamCode, StreamFrame, StreamRequest};

use crate::connection::StreamConnection;
use crate::group::{ActiveGroup, GroupStep, Seat};
use crate::limits::UPDATE_ANSWER_MS;
use crate::shared::{StreamScope, StreamShared, SubscriptionAddress};
use crate::subscriptions::ClientSubscription;
use crate::token::StreamToken;

pub(crate) struct ActiveMembership {
    pub group: Arc<str>,
    seat: Seat,
    /// Its place among the members of all groups.
    pub arrival: u64,
    /// As in its last update.
    pub is_active: bool,
    /// The correlation id of the update that it has not answered, and the end of its time.
    update: Option<(u32, SteadyTime)>,
    /// Where it wants to read, from its last answer.
    start: Option<OffsetSpec>,
}

impl ActiveMembership {
    /// `None` for a subscription without a group. All members must agree on the stream's index in its super stream.
    pub fn join(
        subscription: &ClientSubscription,
        address: SubscriptionAddress,
        stream: &Queue,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<Option<ActiveMembership>, StreamCode> {
        let Some(name) = subscription
            .property("name")
            .filter(|_| subscription.wants_group())
        else {
            return Ok(None);
        };
        let super_stream = subscription.property("super-stream");
        let partition = super_stream.and_then(|it| partition_index(scope.cx.names, it, stream));
        let (shared, name) = (&mut *scope.shared, Arc::<str>::from(name));
        let groups = &mut shared.streams.entry(stream.id).or_default().groups;
        let group = groups
            .entry(Arc::clone(&name))
            .or_insert_with(|| ActiveGroup::new(partition));
        if group.partition != partition {
            return Err(StreamCode::PRECONDITION_FAILED);
        }
        let (seat, step) = group.join(address);
        shared.group_steps.extend(step);
        shared.arrivals += 1;
        Ok(Some(ActiveMembership {
            group: name,
            seat,
            arrival: shared.arrivals,
            is_active: false,
            update: None,
            start: None,
        }))
    }

    /// The groups of a deleted stream are gone already.
    pub fn leave(&self, stream: QueueId, shared: &mut StreamShared) {
        if let Some(clients) = shared.streams.get_mut(&stream)
            && let Some(group) = clients.groups.get_mut(&self.group)
        {
            shared.group_steps.extend(group.leave(self.seat));
            if group.is_empty() {
                clients.groups.remove(&self.group);
            }
        }
    }
}

impl StreamConnection {
    /// The member may have left since the group has decided.
    pub fn take_step(&mut self, id: u8, step: GroupStep, scope: &mut StreamScope<'_, '_>) {
        match step {
            GroupStep::Activate => self.send_update(id, true, scope),
            GroupStep::Read => self.begin_reading(id, scope),
            GroupStep::Deactivate => self.send_update(id, false, scope),
        }
    }

    fn send_update(&mut self, id: u8, is_active: bool, scope: &mut StreamScope<'_, '_>) {
        let Some(subscription) = self.subscriptions.get_mut(&id) else {
            return;
        };
        if std::mem::take(&mut subscription.is_reading) {
            let (consumer, credit) = (subscription.consumer, Credit::Set(0));
            scope
                .cx
                .commands
                .push(self.session, SessionCommand::Credit { consumer, credit });
        }
        subscription.next_offset = None;
        let correlation = self.next_correlation;
        self.next_correlation = correlation.wrapping_add(1);
        if let Some(membership) = &mut subscription.membership {
            membership.is_active = is_active;
            membership.update = Some((correlation, scope.cx.steady_now().plus(UPDATE_ANSWER_MS)));
        }
        let update = StreamRequest::ConsumerUpdate {
            subscription: id,
            is_active,
        };
        self.send(&StreamFrame::Request(correlation, update), scope);
        self.set_timer(scope);
    }

    /// As in RabbitMQ, the code of the answer does not count, and an answer of a former member is no error.
    pub fn update_answered(
        &mut self,
        correlation: u32,
        start: Option<OffsetSpec>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        for subscription in self.subscriptions.values_mut() {
            if let Some(membership) = &mut subscription.membership
                && membership
                    .update
                    .take_if(|(open, _)| *open == correlation)
                    .is_some()
            {
                membership.start = start;
                let clients = scope.shared.streams.get_mut(&subscription.stream);
                let group = clients.and_then(|it| it.groups.get_mut(&membership.group));
                let step = group.and_then(|group| group.answered(membership.seat));
                return scope.shared.group_steps.extend(step);
            }
        }
    }

    /// When the oldest open update must be answered.
    pub fn update_limit(&self) -> Option<SteadyTime> {
        let updates = self
            .subscriptions
            .values()
            .filter_map(|it| it.membership.as_ref()?.update);
        updates.map(|(_, limit)| limit).min()
    }

    fn begin_reading(&mut self, id: u8, scope: &mut StreamScope<'_, '_>) {
        let Some(subscription) = self.subscriptions.get_mut(&id) else {
            return;
        };
        let former = std::mem::replace(&mut subscription.consumer, scope.cx.new_consumer());
        subscription.is_reading = true;
        let asked = subscription.membership.as_ref().and_then(|it| it.start);
        let (start, token) = (
            asked.unwrap_or(subscription.start),
            StreamToken::Activation(id),
        );
        let command = subscription.attachment(token, start, self.terms.frame_bytes_max, scope.cx);
        self.consumers.insert(subscription.consumer, id);
        self.detach(former, scope);
        if self.command(command, scope).is_err() {
            self.lose_subscription(id, scope);
        }
    }
}
