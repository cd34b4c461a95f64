//! A prefetch window shared by the consumers of a channel (basic.qos with `global`).
//!
//! The queues do not know the free space of the window, so its consumers have no credit. A queue
//! reports that it has messages, and the channel requests one message at a time while the window
//! has space. Every get is answered, so the number of gets in flight is exact. After an empty
//! answer the channel asks for a new report.

use std::collections::VecDeque;

use broker::command_batch::{AckMode, Command};
use broker::event::Delivery;
use broker::id::ConsumerId;
use declarations::rabbitmq::error::AmqpError;
use gateway::guard::{Exception, SessionCommand};

use crate::connection::{AmqpConnection, AmqpScope};
use crate::token::AmqpToken;

/// The shared window; see the module documentation.
#[derive(Debug)]
pub(crate) struct ChannelWindow {
    limit: u16,
    /// Unsettled deliveries of its consumers.
    unsettled: u32,
    /// Consumers of unanswered gets; one entry for each get.
    gets_in_flight: Vec<ConsumerId>,
    /// Consumers whose queues have messages, in round-robin order.
    ready: VecDeque<ConsumerId>,
}

impl ChannelWindow {
    fn new(limit: u16, unsettled: u32) -> ChannelWindow {
        ChannelWindow {
            limit,
            unsettled,
            gets_in_flight: Vec::new(),
            ready: VecDeque::new(),
        }
    }

    pub fn limit(&self) -> u16 {
        self.limit
    }

    fn has_room(&self) -> bool {
        self.unsettled as usize + self.gets_in_flight.len() < usize::from(self.limit)
    }

    pub fn count_delivery(&mut self) {
        self.unsettled += 1;
    }

    /// The delivery's consumer may be gone.
    pub fn count_settled(&mut self) {
        self.unsettled = self.unsettled.saturating_sub(1);
    }

    fn set_ready(&mut self, consumer: ConsumerId) {
        if !self.ready.contains(&consumer) {
            self.ready.push_back(consumer);
        }
    }

    /// Removes an answered get.
    fn get_answered(&mut self, consumer: ConsumerId) {
        if let Some(at) = self
            .gets_in_flight
            .iter()
            .position(|other| *other == consumer)
        {
            self.gets_in_flight.swap_remove(at);
        }
    }

    /// The consumer's queue is empty.
    fn set_empty(&mut self, consumer: ConsumerId) {
        self.ready.retain(|other| *other != consumer);
    }

    /// Removes a consumer. Messages of its gets in flight are released when they arrive.
    pub fn forget(&mut self, consumer: ConsumerId) {
        self.set_empty(consumer);
        self.gets_in_flight.retain(|other| *other != consumer);
    }
}

impl AmqpConnection {
    /// Sets the shared window, or removes it with 0. Existing consumers switch over at once.
    pub fn set_window(
        &mut self,
        number: u16,
        limit: u16,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let channel = self.channels.get(number)?;
        if limit == 0 && channel.window.is_none() {
            return Ok(());
        }
        if let Some(window) = &mut channel.window
            && limit > 0
        {
            window.limit = limit;
            self.collected.window(number);
            return Ok(());
        }
        let unsettled = channel.delivered();
        channel.window = (limit > 0).then(|| ChannelWindow::new(limit, unsettled));
        let consumers: Vec<_> = channel.consumers().collect();
        for id in consumers {
            if let Some(consumer) = self.channels.consumer(id)
                && consumer.shares_window()
            {
                let credit = consumer.reset_credit(limit > 0);
                let consumer = id;
                self.command(SessionCommand::Credit { consumer, credit }, scope);
            }
        }
        Ok(())
    }

    /// The broker reports messages for a consumer without credit.
    pub fn ready(&mut self, id: ConsumerId) {
        if let Some((consumer, channel)) = self.channels.consumer_and_channel(id)
            && let Some(window) = &mut channel.window
        {
            window.set_ready(id);
            self.collected.window(consumer.channel);
        }
    }

    /// Requests as many messages as the shared window allows, round robin over the consumers.
    pub fn fill_window(&mut self, number: u16, scope: &mut AmqpScope<'_, '_>) {
        let mut full = 0;
        while let Some(window) = self.channels.window(number)
            && window.has_room()
            && full < window.ready.len()
            && let Some(id) = window.ready.pop_front()
        {
            let Some((consumer, channel)) = self.channels.consumer_and_channel(id) else {
                continue;
            };
            let Some(window) = &mut channel.window else {
                return;
            };
            window.ready.push_back(id);
            if !consumer.reserve() {
                full += 1;
                continue;
            }
            window.gets_in_flight.push(id);
            full = 0;
            let get = Command::Get {
                token: AmqpToken::window(id),
                queue: consumer.queue,
                holder: id,
                ack_mode: AckMode::Manual,
                ack_timeout_ms: consumer.ack_timeout_ms,
            };
            scope
                .cx
                .commands
                .push(self.session, Exception::HeldDelivery.permit(get));
        }
    }

    /// Handles the answer to a get for the shared window.
    pub fn window_answered(
        &mut self,
        id: ConsumerId,
        delivery: Option<Delivery>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if let Some((consumer, channel)) = self.channels.consumer_and_channel(id) {
            consumer.end_reservation();
            if let Some(window) = &mut channel.window {
                window.get_answered(id);
                if delivery.is_none() {
                    window.set_empty(id);
                    // Asks the broker for a notice when the queue has messages again.
                    let fetch = SessionCommand::Fetch {
                        consumer: id,
                        count: 0,
                    };
                    scope.cx.commands.push(self.session, fetch);
                }
                self.collected.window(consumer.channel);
            }
        }
        if let Some(delivery) = delivery {
            self.deliver(&delivery, scope);
        }
    }

    /// The queue was deleted during a get.
    pub fn window_refused(&mut self, id: ConsumerId) {
        if let Some((_, channel)) = self.channels.consumer_and_channel(id)
            && let Some(window) = &mut channel.window
        {
            window.get_answered(id);
            window.set_empty(id);
        }
    }
}
