//! The [rehearsals](Rehearsal) of frames and their steps.

use std::sync::Arc;

use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::MANAGEMENT;
use declarations::activemq::object::JmsObject;
use declarations::resource::Resource;
use gateway::access::Action;
use gateway::guard::Rehearsal;
use openwire::DestinationKind;
use stomp::{StompCommand, StompFrame};

use super::destination::{RabbitmqDestination, TEMP_QUEUE};
use super::send::is_jms_topic;
use super::steps::AdapterStep;
use super::subscriptions::tag_of;
use super::{CHANNEL, StompAdapter};
use crate::connection::{AmqpConnection, AmqpScope};
use crate::rehearsal::rehearse_consumer;

impl StompAdapter {
    /// The decisions for the login, the next step or the next frame are known.
    pub fn rights_decided(&mut self, conn: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        self.is_undecided = false;
        if let Some(user) = self.login.as_mut().and_then(|login| login.proven.take()) {
            self.login_finished(Ok(user), conn, scope);
        }
    }

    /// For what a frame does itself. Its steps have rehearsals of their own.
    pub(super) fn frame_must_wait(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> bool {
        conn.client.rights().must_wait(scope.cx, |rehearsal| {
            // To read a destination can need rights, too.
            if let Ok(destination) = RabbitmqDestination::of(frame, conn, scope)
                && frame.command == StompCommand::Send
            {
                let route = destination.route(&scope.shared.stomp.default_topic_exchange);
                self.rehearse_send(frame, route, rehearsal);
            }
        })
    }

    fn rehearse_send(
        &mut self,
        frame: &StompFrame<'_>,
        route: (&str, &str),
        rehearsal: &Rehearsal<'_, '_>,
    ) {
        rehearsal.needs_key(Action::Write, route.0, route.1);
        let topic = JmsObject::Topic(route.1);
        if !is_jms_topic(route)
            || !rehearsal.needs_jms(Action::Write, &topic)
            || !jms::is_management(&DestinationName::new(DestinationKind::Topic, route.1))
        {
            return;
        }
        for action in [Action::Write, Action::Configure] {
            rehearsal.needs_jms(action, &JmsObject::Topic(MANAGEMENT));
        }
        let reply = match frame.header("reply-to") {
            Some(id) if id.starts_with(TEMP_QUEUE) => {
                let subscription = self.subscriptions.tagged(&tag_of(Some(id), ""));
                subscription.map(|(_, it)| &*it.queue)
            }
            named => named.map(|name| name.strip_prefix("/queue/").unwrap_or(name)),
        };
        if let Some(queue) = reply {
            rehearsal.needs(Action::Write, Resource::Queue(queue));
        }
    }

    pub(super) fn step_must_wait(
        &mut self,
        conn: &mut AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> bool {
        let consumed = match self.steps.front() {
            Some(AdapterStep::Consume(number, _)) => {
                let subscription = self.subscriptions.get_mut(*number);
                subscription.map(|it| Arc::clone(&it.queue))
            }
            Some(AdapterStep::ConsumeReplies(_)) => conn.expanded(CHANNEL, "").ok(),
            step => {
                let method = step.and_then(AdapterStep::method);
                return method.is_some_and(|it| conn.method_must_wait(CHANNEL, &it, scope));
            }
        };
        conn.client.rights().must_wait(scope.cx, |rehearsal| {
            consumed.map(|queue| rehearse_consumer(queue, scope, rehearsal))
        })
    }
}
