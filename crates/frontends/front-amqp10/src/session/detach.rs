//! Ends links: for the client, for the server, and with their session (section 2.6.4).

use amqp10::{Detach, Performative};
use gateway::guard::SessionCommand;

use super::Amqp10Session;
use crate::error::Amqp10Error;
use crate::node::LinkEnding;
use crate::observation::events;
use crate::scope::Amqp10Scope;

impl Amqp10Session {
    /// The answer follows when the link's messages have their outcomes, and its outcomes are durable.
    pub(super) fn detach(
        &mut self,
        detach: &Detach<'_>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let Detach { handle, closed, .. } = *detach;
        if self.half_detached.remove(&handle) {
            scope.client.links.half_detached -= 1;
            return Ok(());
        }
        if !self.incoming.contains_key(&handle) && !self.outgoing.contains_key(&handle) {
            return self.discard_frame_of(handle);
        }
        let ending = if closed {
            LinkEnding::Closed
        } else {
            LinkEnding::Detached
        };
        self.send_settlements_when_durable(scope);
        if let Some(link) = self.outgoing.get_mut(&handle) {
            link.spare_prefetched(scope);
        }
        self.end_outgoing(handle, ending, scope);
        let token = scope.barrier();
        scope
            .client
            .answers
            .wait(token, self.channel, move |session, _, scope| {
                // The server may have sent its own detach meanwhile, which is the answer then.
                if session.half_detached.remove(&handle) {
                    scope.client.links.half_detached -= 1;
                    return;
                }
                session.send_dispositions(scope);
                session.end_incoming(handle, ending, scope);
                scope.send(
                    session.channel,
                    &Performative::Detach(Detach {
                        handle,
                        closed,
                        error: None,
                    }),
                );
            });
        Ok(())
    }

    /// Ends a link with an error, unless it has ended.
    pub fn fail_link(&mut self, handle: u32, error: &Amqp10Error, scope: &mut Amqp10Scope<'_, '_>) {
        if self.incoming.contains_key(&handle) || self.outgoing.contains_key(&handle) {
            self.send_dispositions(scope);
            self.end_incoming(handle, LinkEnding::Detached, scope);
            self.end_outgoing(handle, LinkEnding::Detached, scope);
            self.send_detach(handle, error, scope);
        }
    }

    pub(super) fn send_detach(
        &mut self,
        handle: u32,
        error: &Amqp10Error,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        self.half_detached.insert(handle);
        scope.client.links.half_detached += 1;
        scope.send_error(self.channel, error, |error| {
            Performative::Detach(Detach {
                handle,
                closed: true,
                error: Some(error),
            })
        });
    }

    /// The session ends. The client gets no frame for its links.
    pub fn end_links(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.end_outgoing_links(scope);
        while let Some(handle) = self.incoming.keys().next().copied() {
            self.end_incoming(handle, LinkEnding::Detached, scope);
        }
        scope.client.links.half_detached -= std::mem::take(&mut self.half_detached).len();
        scope.client.answers.forget(self.channel);
        self.settlements.clear();
    }

    /// The client has ended the session or closed the connection.
    pub fn close_outgoing_links(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.outgoing
            .values_mut()
            .for_each(|link| link.spare_prefetched(scope));
        self.end_outgoing_links(scope);
    }

    fn end_outgoing_links(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        let handles = Vec::from_iter(self.outgoing.keys().copied());
        self.end_outgoing_where(&handles, |_| true, LinkEnding::Detached, scope);
    }

    fn end_outgoing(&mut self, handle: u32, ending: LinkEnding, scope: &mut Amqp10Scope<'_, '_>) {
        if self.outgoing.contains_key(&handle) {
            self.end_outgoing_where(&[handle], |other| other == handle, ending, scope);
            self.send_backlog(scope);
        }
    }

    /// `is_ending` says whether a handle is one of `handles`.
    fn end_outgoing_where(
        &mut self,
        handles: &[u32],
        is_ending: impl Fn(u32) -> bool,
        ending: LinkEnding,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let links = handles
            .iter()
            .filter_map(|handle| self.outgoing.get(handle));
        if links.clone().any(|link| link.credit.overdue > 0) {
            self.overdue.take_where(|sent| is_ending(sent.handle));
        }
        for consumer in links.filter_map(|link| link.consumer.as_ref()) {
            scope.client.links.by_consumer.remove(&consumer.id);
            let token = scope.client.answers.new_token();
            scope.command(SessionCommand::Detach {
                token,
                consumer: consumer.id,
            });
        }
        self.discard_backlog(&is_ending, scope);
        for handle in handles {
            if self
                .outgoing
                .get(handle)
                .is_some_and(|link| link.credit.unsettled() > 0)
            {
                let deliveries = self.unsettled.take_of_link(*handle);
                self.apply_default_outcomes(deliveries, scope);
            }
        }
        for link in handles
            .iter()
            .filter_map(|handle| self.outgoing.remove(handle))
        {
            scope.client.links.remove(link.identity.number);
            events::consumer_changed("consumer.deleted", &link, scope);
            link.node.detached(ending, scope);
        }
    }

    fn end_incoming(&mut self, handle: u32, ending: LinkEnding, scope: &mut Amqp10Scope<'_, '_>) {
        let Some(mut link) = self.incoming.remove(&handle) else {
            return;
        };
        link.take_unfinished(scope);
        scope.client.links.remove(link.identity.number);
        if let Some(queue) = link.node.queue() {
            scope
                .shared
                .queue_senders
                .remove(queue, (scope.client.session, link.identity.number));
        }
        link.node.detached(ending, scope);
    }
}
