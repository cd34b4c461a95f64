//! Checks what an AMQP client receives on a channel.

use amqp::Method;

use super::super::failure::{SimResult, ensure};
use super::super::judge::{JudgedDelivery, ReceivedMessage};
use super::amqp::{
    CLIENT, SimAmqpChannel, SimAmqpConsumer, SimAmqpDelivery, SimAmqpPending, SimAmqpRequest,
    SimChannelPhase,
};
use super::client::{SimContext, unexpected};
use super::message::{ScenarioQueue, check_body};

impl SimAmqpChannel {
    pub fn on_confirm(
        &mut self,
        tag: u64,
        multiple: bool,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let confirms = self
            .confirms
            .as_mut()
            .ok_or_else(|| unexpected(CLIENT, tag))?;
        let first = if multiple { 0 } else { tag };
        let told: Vec<u64> = confirms
            .waiting
            .range(first..=tag)
            .map(|(tag, _)| *tag)
            .collect();
        ensure(told.last() == Some(&tag), || {
            format!("{CLIENT} is told that {tag} is confirmed, again or before it was published")
        })?;
        for tag in told {
            let (number, target) = confirms.waiting.remove(&tag).expect("just found");
            context.counters.count("AMQP confirm");
            context.queues.confirmed(number, &target.queues())?;
            if target.partition().is_some() {
                context.partitions.confirmed(number)?;
            }
        }
        Ok(())
    }

    pub fn on_nack(&mut self, tag: u64, context: &mut SimContext<'_>) -> SimResult {
        let confirms = self
            .confirms
            .as_mut()
            .ok_or_else(|| unexpected(CLIENT, tag))?;
        let Some((number, target)) = confirms.waiting.remove(&tag) else {
            return Err(unexpected(CLIENT, ("a nack", tag)));
        };
        context.counters.count("AMQP refusal");
        if target.partition().is_some() {
            context.partitions.refused(number)?;
        }
        context.queues.refused(number)
    }

    /// Handles an answer. `true`: the channel is closed.
    pub fn on_reply(
        &mut self,
        method: &Method<'_>,
        context: &mut SimContext<'_>,
    ) -> SimResult<bool> {
        let Some(SimAmqpPending {
            request: what,
            settled,
        }) = self.pending.pop_front()
        else {
            return Err(unexpected(CLIENT, method));
        };
        match (&what, method) {
            (SimAmqpRequest::Open, Method::ChannelOpenOk) => {
                if self.phase == SimChannelPhase::Opening {
                    self.phase = SimChannelPhase::Open;
                }
            }
            (SimAmqpRequest::Qos(prefetch), Method::BasicQosOk) => {
                self.prefetch = *prefetch;
                self.window = 0;
            }
            (SimAmqpRequest::Window(window), Method::BasicQosOk) => self.window = *window,
            (SimAmqpRequest::Cancel(tag), Method::BasicCancelOk { consumer_tag })
                if tag == consumer_tag =>
            {
                if let Some(consumer) = self.consumers.remove(tag) {
                    context
                        .queues
                        .detached(consumer.receiver, &[consumer.queue]);
                }
            }
            (SimAmqpRequest::Consume(tag), Method::BasicConsumeOk { consumer_tag })
                if tag == consumer_tag => {}
            (SimAmqpRequest::Declare, Method::QueueDeclareOk { .. })
            | (SimAmqpRequest::DeclareExchange, Method::ExchangeDeclareOk)
            | (SimAmqpRequest::Bind, Method::QueueBindOk)
            | (SimAmqpRequest::Select, Method::ConfirmSelectOk)
            | (SimAmqpRequest::Count, Method::QueueDeclareOk { .. })
            | (SimAmqpRequest::Recover, Method::BasicRecoverOk)
            | (SimAmqpRequest::SelectTransactions, Method::TxSelectOk)
            | (SimAmqpRequest::RollBack, Method::TxRollbackOk)
            | (SimAmqpRequest::Get(_), Method::BasicGetOk { .. } | Method::BasicGetEmpty) => {}
            (SimAmqpRequest::Commit(group), Method::TxCommitOk) => {
                context.counters.count("AMQP commit");
                context.queues.group_applied(*group)?;
            }
            (SimAmqpRequest::Close, Method::ChannelCloseOk) => {
                context.counters.count("AMQP channel closed");
                context.queues.settled_durably(&self.settled)?;
                context.queues.holder_closed(self.holder);
                context.queues.detached(self.getter, &self.queues);
                return Ok(true);
            }
            _ => return Err(unexpected(CLIENT, (what, method))),
        }
        context.queues.settled(&self.settled[..settled]);
        Ok(false)
    }

    pub fn on_delivery(
        &mut self,
        consumer: Option<&str>,
        tag: u64,
        redelivered: bool,
        body: &[u8],
        context: &mut SimContext<'_>,
    ) -> SimResult {
        ensure(tag == self.last_tag + 1, || {
            format!("{CLIENT} gets the tag {tag} behind {}", self.last_tag)
        })?;
        self.last_tag = tag;
        if self.phase == SimChannelPhase::Closing {
            // After sending channel.close, a client ignores everything but the answer.
            return Ok(());
        }
        let (queue, receiver) = match consumer {
            None => match self.pending.front() {
                Some(SimAmqpPending {
                    request: SimAmqpRequest::Get(queue),
                    ..
                }) => (*queue, self.getter),
                _ => return Err(unexpected(CLIENT, "what it has not fetched")),
            },
            Some(name) => {
                let Some(known) = self.consumers.get_mut(name) else {
                    return Err(unexpected(CLIENT, ("a delivery to", name)));
                };
                known.unsettled += 1;
                ensure(
                    known.prefetch == 0 || known.unsettled <= known.prefetch,
                    || format!("{CLIENT} gets {} of {}", known.unsettled, known.prefetch),
                )?;
                let (queue, receiver) = (known.queue, known.receiver);
                let given = self.unsettled_count();
                ensure(self.window == 0 || given < usize::from(self.window), || {
                    format!("{CLIENT} holds {given} and gets more than {}", self.window)
                })?;
                (queue, receiver)
            }
        };
        if redelivered {
            context.counters.count("AMQP redelivery");
        }
        let got = context.queues.delivered(&JudgedDelivery {
            key: (queue, check_body(body)?),
            redelivered,
            receiver,
            holder: self.holder,
            position: None,
        })?;
        let consumer = consumer.map(str::to_owned);
        self.unsettled.insert(
            tag,
            SimAmqpDelivery {
                message: got,
                consumer,
            },
        );
        Ok(())
    }

    /// Number of unsettled deliveries to consumers.
    fn unsettled_count(&self) -> usize {
        let given = self.unsettled.values();
        given.filter(|one| one.consumer.is_some()).count()
    }

    pub fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        let has_room =
            |known: &&SimAmqpConsumer| known.prefetch == 0 || known.unsettled < known.prefetch;
        match self.window == 0 || self.unsettled_count() < usize::from(self.window) {
            true => self
                .consumers
                .values()
                .filter(has_room)
                .map(|known| known.queue)
                .collect(),
            false => Vec::new(),
        }
    }

    /// Removes a delivery and updates the counter of its consumer.
    pub fn remove_delivery(&mut self, tag: u64) -> Option<ReceivedMessage<ScenarioQueue>> {
        let SimAmqpDelivery {
            message: got,
            consumer,
        } = self.unsettled.remove(&tag)?;
        if let Some(known) = consumer.and_then(|name| self.consumers.get_mut(&name)) {
            known.unsettled -= 1;
        }
        Some(got)
    }
}
