//! The consumers of a connection: one for the queue of its session, and one for each shared subscription.
//!
//! Their credit is the free part of the window. Credit and settlements are given once, when the batch ends.
//!
//! A session without expiry drops messages with QoS 0 that wait beyond its credit. So that a burst loses none, its
//! credit is unlimited while the client reads. If messages with a higher QoS exceed the window, they are returned to
//! the queue, and the credit follows the window until the client has caught up.

use std::sync::Arc;

use broker::command_batch::{
    AckMode, ConsumerOptions, Credit, DeliveryOutcome, Exclusivity, Positions, StreamStart,
};
use broker::counters::DeliveryCounters;
use broker::id::{ConsumerId, Position, QueueId, SessionId};
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use gateway::guard::SessionCommand;
use mqtt::MqttSubscriptionOptions;

use crate::connection::MqttConnection;
use crate::declined::RecentDeclines;
use crate::fault::MqttFault;
use crate::limits::{PACE_CHECK_MS, STALL_BYTES};
use crate::shared::MqttScope;
use crate::token::MqttToken;

const UNLIMITED: u32 = u32::MAX;

#[derive(Default)]
pub(crate) struct MqttFeeds {
    /// Sorted by queue.
    all: Vec<MqttFeed>,
    /// Until the next check of the pace.
    pub declined: Option<Box<RecentDeclines>>,
    /// The keys of a resumed session's shared subscriptions that have no consumer yet.
    pub postponed: Vec<Arc<str>>,
    /// When to check whether the client keeps up.
    pub pace_check: Option<SteadyTime>,
    /// Deliveries have exceeded the window.
    needs_window: bool,
    /// The client does not read its output.
    is_stalled: bool,
}

pub(crate) struct MqttFeed {
    pub queue: QueueId,
    pub consumer: ConsumerId,
    /// `None` for the queue of the session.
    pub share: Option<Box<ShareTerms>>,

    pub counters: DeliveryCounters,
    /// What the broker has left.
    credit: u32,
    accepted: Option<Positions>,
    returned: Option<Positions>,
}

/// How a member gets the messages of a shared subscription.
pub(crate) struct ShareTerms {
    /// The binding key of the filter.
    pub key: Arc<str>,
    pub options: MqttSubscriptionOptions,
    pub id: Option<u32>,
}

impl MqttFeed {
    #[inline]
    pub fn use_credit(&mut self) {
        if self.credit != UNLIMITED {
            self.credit = self.credit.saturating_sub(1);
        }
    }

    #[inline]
    pub fn is_unlimited(&self) -> bool {
        self.credit == UNLIMITED
    }

    /// After one delivery is returned, the others of the batch must follow, to keep their order.
    #[inline]
    pub fn is_returning(&self) -> bool {
        self.returned.is_some()
    }

    #[inline]
    pub fn accept(&mut self, position: Position) {
        add(&mut self.accepted, position);
    }

    pub fn give_back(&mut self, position: Position) {
        add(&mut self.returned, position);
    }

    fn settle(&mut self, session: SessionId, cx: &mut Context<'_>) {
        if let Some(positions) = self.accepted.take() {
            cx.settle(session, self.queue, positions, DeliveryOutcome::Accept);
        }
        if let Some(positions) = self.returned.take() {
            cx.settle(
                session,
                self.queue,
                positions,
                DeliveryOutcome::ReleaseUntouched,
            );
        }
    }
}

/// A single position needs no allocation.
#[inline]
fn add(positions: &mut Option<Positions>, position: Position) {
    match positions {
        None => *positions = Some(Positions::One(position)),
        Some(Positions::One(first)) => {
            let mut many = Vec::with_capacity(32);
            many.extend([*first, position]);
            *positions = Some(Positions::Many(many));
        }
        Some(Positions::Many(many)) => many.push(position),
    }
}

impl MqttFeeds {
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &MqttFeed> {
        self.all.iter()
    }

    /// `None` unless this is the queue of a shared subscription.
    pub fn share(&self, queue: QueueId) -> Option<&ShareTerms> {
        let index = self.all.binary_search_by_key(&queue, |it| it.queue).ok()?;
        self.all[index].share.as_deref()
    }

    pub fn has(&self, consumer: ConsumerId) -> bool {
        self.all.iter().any(|feed| feed.consumer == consumer)
    }

    #[inline]
    pub fn of(&mut self, queue: QueueId) -> Option<&mut MqttFeed> {
        let index = self.all.binary_search_by_key(&queue, |it| it.queue).ok()?;
        self.all.get_mut(index)
    }

    pub fn settle(&mut self, session: SessionId, cx: &mut Context<'_>) {
        for feed in &mut self.all {
            self.needs_window |= feed.is_returning();
            feed.settle(session, cx);
        }
    }
}

impl MqttConnection {
    pub fn attach(
        &mut self,
        queue: QueueId,
        share: Option<Box<ShareTerms>>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let permit = self.rights.permit_consumer(queue, scope.cx)?;
        let consumer = scope.cx.new_consumer();
        let options = ConsumerOptions {
            ack_mode: AckMode::Manual,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Set(0),
            ack_timeout_ms: None,
            start: StreamStart::default(),
        };
        let attach = permit.attach(MqttToken::Attach.into(), consumer, options);
        scope.cx.commands.push(self.session, attach);
        if share.is_some() {
            scope.shared.share_consumers.insert((queue, self.session));
        }
        let feed = MqttFeed {
            queue,
            consumer,
            share,

            counters: DeliveryCounters::default(),
            credit: 0,
            accepted: None,
            returned: None,
        };
        let all = &mut self.feeds.all;
        if all.is_empty() {
            all.reserve_exact(1);
        }
        all.insert(all.partition_point(|it| it.queue < queue), feed);
        self.has_work = true;
        Ok(())
    }

    /// Its unacknowledged deliveries stay with the connection.
    pub fn detach(&mut self, queue: QueueId, scope: &mut MqttScope<'_, '_>) {
        if let Ok(index) = self.feeds.all.binary_search_by_key(&queue, |it| it.queue) {
            let mut feed = self.feeds.all.remove(index);
            scope.shared.share_consumers.remove(&(queue, self.session));
            feed.settle(self.session, scope.cx);
            let (token, consumer) = (MqttToken::Ignored.into(), feed.consumer);
            scope
                .cx
                .commands
                .push(self.session, SessionCommand::Detach { token, consumer });
        }
    }

    pub fn accept_delivery(
        &mut self,
        queue: QueueId,
        position: Position,
        scope: &mut MqttScope<'_, '_>,
    ) {
        match self.feeds.of(queue) {
            Some(feed) => feed.accept(position),
            None => scope.cx.settle(
                self.session,
                queue,
                Positions::One(position),
                DeliveryOutcome::Accept,
            ),
        }
    }

    /// All deliveries of the last batch have arrived, so the credit that the broker has left is known.
    pub fn renew_credit(&mut self, scope: &mut MqttScope<'_, '_>) {
        let free = match self.outgoing.is_backlog_full() {
            true => 0,
            false => usize::from(self.terms.window).saturating_sub(self.outgoing.unacknowledged()),
        };
        let shares = self.feeds.all.len().saturating_sub(1);
        let takes_bursts = self.takes_bursts(scope);
        let holds_too_many = self.feeds.declined.as_ref().is_some_and(|it| it.is_full());
        for feed in &mut self.feeds.all {
            let wanted = match feed.share {
                None if takes_bursts => UNLIMITED,
                None => free as u32,
                Some(_) if holds_too_many => 0,
                Some(_) => free.div_ceil(shares.max(1)) as u32,
            };
            if feed.credit > wanted || feed.credit < wanted && feed.credit <= wanted / 2 {
                feed.credit = wanted;
                let credit = match wanted {
                    UNLIMITED => Credit::Unlimited,
                    count => Credit::Set(count),
                };
                let consumer = feed.consumer;
                scope
                    .cx
                    .commands
                    .push(self.session, SessionCommand::Credit { consumer, credit });
            }
        }
    }

    fn takes_bursts(&mut self, scope: &mut MqttScope<'_, '_>) -> bool {
        if self.queue.is_none() || self.durable_queue().is_some() {
            return false;
        }
        let (feeds, is_behind) = (
            &mut self.feeds,
            scope.cx.connections.unsent(self.session) > STALL_BYTES,
        );
        feeds.is_stalled &= is_behind;
        let may_change =
            is_behind && !feeds.is_stalled || feeds.needs_window && self.outgoing.is_idle();
        if may_change {
            self.check_pace_later(scope);
        }
        !self.feeds.is_stalled && !self.feeds.needs_window && !self.outgoing.has_backlog()
    }

    pub fn check_pace_later(&mut self, scope: &mut MqttScope<'_, '_>) {
        if self.feeds.pace_check.is_none() {
            self.feeds.pace_check = Some(scope.cx.steady_now().plus(PACE_CHECK_MS));
            self.set_timer(scope);
        }
    }

    pub fn check_pace(&mut self, scope: &mut MqttScope<'_, '_>) {
        self.release_held(scope);
        self.feeds.is_stalled = scope.cx.connections.unsent(self.session) > STALL_BYTES;
        self.feeds.needs_window &= !self.outgoing.is_idle();
        self.has_work = true;
    }
}
