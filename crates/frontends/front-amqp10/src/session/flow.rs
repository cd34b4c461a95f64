//! Flow frames, and the credit of both kinds of links (section 2.6.7).

use amqp10::{Flow, Performative};
use broker::id::Token;

use super::Amqp10Session;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;

/// With this property, a client of RabbitMQ asks for certain messages that it has returned with a delay.
const DEFERRAL_TOKENS: &str = "rabbitmq:deferral-tokens";

impl Amqp10Session {
    pub(super) fn flow(
        &mut self,
        flow: &Flow<'_>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        self.windows.update(flow);
        self.send_backlog(scope);
        let Some(handle) = flow.handle else {
            if flow.echo {
                self.send_flow(Flow::default(), scope);
            }
            return Ok(());
        };
        if flow.properties.get(DEFERRAL_TOKENS).is_some() {
            self.fail_link(
                handle,
                &Amqp10Error::not_implemented(DEFERRAL_TOKENS),
                scope,
            );
            return Ok(());
        }
        if let Some(link) = self.outgoing.get_mut(&handle) {
            link.credit.update(flow);
            if link.credit.mark_stale() {
                self.stale_credit.push(handle);
            }
            // The end of a drain answers the echo, too.
            if flow.echo && !flow.drain {
                self.send_link_state(handle, scope);
            }
        } else if let Some(link) = self.incoming.get(&handle) {
            if flow.echo {
                self.send_flow(link.credit.flow(handle), scope);
            }
        } else {
            return self.discard_frame_of(handle);
        }
        Ok(())
    }

    /// Sends a flow at once, with the state of the session.
    pub fn send_flow(&mut self, link: Flow<'_>, scope: &mut Amqp10Scope<'_, '_>) {
        scope.send(
            self.channel,
            &Performative::Flow(self.windows.announce(link)),
        );
    }

    /// Lets each incoming link ask its node again whether it gets credit.
    pub fn review_credit(&mut self) {
        if std::mem::take(&mut self.withholds_credit) {
            self.stale_credit.extend(self.incoming.keys());
        }
    }

    /// Grants credit to the client's senders, and passes that of its receivers on to the broker.
    pub(super) fn send_credit(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        let is_stalled = self.is_congested || !self.backlog.is_empty();
        if std::mem::replace(&mut self.is_stalled, is_stalled) != is_stalled {
            self.stale_credit.extend(self.outgoing.keys());
        }
        while let Some(handle) = self.stale_credit.pop() {
            if let Some(link) = self.outgoing.get_mut(&handle) {
                if link.pass_credit_on(is_stalled, scope) {
                    self.send_link_state(handle, scope);
                }
            } else if let Some(link) = self.incoming.get_mut(&handle)
                && link.credit.is_low()
            {
                if link.node.takes_more(scope) {
                    link.credit.renew();
                    let flow = link.credit.flow(handle);
                    self.send_flow(flow, scope);
                } else {
                    self.withholds_credit = true;
                }
            }
        }
    }

    /// The broker has delivered what it had for a drain.
    pub fn drained(&mut self, handle: u32, token: Token, scope: &mut Amqp10Scope<'_, '_>) {
        if self
            .outgoing
            .get_mut(&handle)
            .is_some_and(|link| link.credit.drained(token))
        {
            self.send_link_state(handle, scope);
        }
    }
}
