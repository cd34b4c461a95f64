//! Tells single active consumers whether they are served, if they have asked for it.

use super::Dispatch;
use super::consumers::ConsumerTable;
use super::queue::QueueDispatch;
use crate::event::{Effects, Event};
use crate::id::ConsumerId;

impl Dispatch {
    pub fn watch_active(&mut self, id: ConsumerId, effects: &mut Effects) {
        let Some(consumer) = self.consumers.get(&id).filter(|it| it.is_single_active()) else {
            return;
        };
        let queue = self.queues.get_mut(&consumer.queue);
        let queue = queue.expect("a consumer has a queue");
        // Later reports are relative to this one.
        queue.report_active(&self.consumers, effects);
        let consumer = self.consumers.get_mut(&id).expect("found above");
        consumer.watches_active = true;
        effects.events.push(Event::ActiveChanged {
            session: consumer.session,
            consumer: id,
            is_active: queue.reported_active == Some(id),
        });
    }
}

impl QueueDispatch {
    /// Reports a change since the last call. A step calls it before it delivers.
    #[inline]
    pub fn report_active(&mut self, consumers: &ConsumerTable, effects: &mut Effects) {
        let active = self.consumers.active();
        if active == self.reported_active {
            return;
        }
        let previous = std::mem::replace(&mut self.reported_active, active);
        for id in [previous, active].into_iter().flatten() {
            if let Some(consumer) = consumers.get(&id).filter(|it| it.watches_active) {
                effects.events.push(Event::ActiveChanged {
                    session: consumer.session,
                    consumer: id,
                    is_active: active == Some(id),
                });
            }
        }
    }
}
