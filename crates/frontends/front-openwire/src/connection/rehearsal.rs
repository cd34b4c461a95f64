//! The [rehearsals](Rehearsal) of commands.

use std::sync::Arc;

use broker::topology::{TopologyChange, UnusedCondition};
use declarations::activemq::destination::{DestinationName, split_composite};
use declarations::activemq::names::{MANAGEMENT, subscription_queue};
use declarations::activemq::object::JmsObject;
use gateway::access::Action;
use gateway::guard::Rehearsal;
use jms::{is_management, rehearse_consumer, rehearse_send, rehearse_subscription};
use openwire::{
    Destination, DestinationInfo, DestinationKind, JavaString, Message, OpenwireCommand,
};

use super::OpenwireConnection;
use crate::wire::scope::OpenwireScope;

impl OpenwireScope<'_, '_> {
    /// Whether a command with these checks must return `Retry`. It is then executed again when they are decided.
    #[inline]
    pub fn must_wait<R>(
        &mut self,
        checks: impl FnOnce(&OpenwireScope<'_, '_>, &Rehearsal<'_, '_>) -> R,
    ) -> bool {
        let must_wait = (self.client.rights()).must_wait(self.cx, |it| checks(self, it));
        if must_wait {
            self.wire.waiting.await_rights();
        }
        must_wait
    }
}

impl OpenwireConnection {
    pub fn rights_decided(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        self.consumers.continue_undecided(scope);
        for (token, branches) in self.transactions.take_undecided_branches() {
            if (self.transactions).branches_listed(token, &branches, &mut self.consumers, scope) {
                self.barrier_removed(scope);
            }
        }
        if scope.wire.waiting.take_rights_wait() {
            scope.client.awaits_login = false;
            self.barrier_removed(scope);
        }
    }

    #[inline(never)]
    pub(super) fn rehearse(
        &self,
        command: &OpenwireCommand<'_>,
        scope: &OpenwireScope<'_, '_>,
        rehearsal: &Rehearsal<'_, '_>,
    ) {
        let subscription = |name: &Option<JavaString>| {
            if let Some(name) = name {
                let queue = subscription_queue(&scope.client.client_id_text(), &name.to_str());
                rehearse_subscription(&queue, rehearsal);
            }
        };
        match command {
            OpenwireCommand::Message(message) => self.rehearse_message(message, scope, rehearsal),
            OpenwireCommand::ProducerInfo(info) => {
                rehearse_send(&places(&info.destination), rehearsal);
            }
            OpenwireCommand::ConsumerInfo(info) => {
                rehearse_consumer(&places(&info.destination), rehearsal);
                subscription(&info.subscription_name);
            }
            OpenwireCommand::RemoveSubscriptionInfo(info) => subscription(&info.subscription_name),
            OpenwireCommand::DestinationInfo(info) => {
                for place in places(&info.destination) {
                    rehearsal.needs_jms(Action::Configure, &place.object());
                    if info.operation_type == DestinationInfo::REMOVE {
                        rehearse_deletion(&place, rehearsal);
                    }
                }
            }
            // The others name no destination.
            _ => {}
        }
    }

    fn rehearse_message(
        &self,
        message: &Message<'_>,
        scope: &OpenwireScope<'_, '_>,
        rehearsal: &Rehearsal<'_, '_>,
    ) {
        let recent = (message.destination.as_ref()).and_then(|it| self.sessions.recent.find(it));
        let parsed;
        let targets = match recent {
            Some(place) => std::slice::from_ref(place),
            None => {
                parsed = places(&message.destination);
                &parsed
            }
        };
        rehearse_send(targets, rehearsal);
        let [place] = targets else {
            return;
        };
        let is_service = if is_management(place) {
            // Whatever name the client has used.
            let topic = JmsObject::Topic(MANAGEMENT);
            rehearsal.needs_jms(Action::Write, &topic)
                && rehearsal.needs_jms(Action::Configure, &topic)
        } else {
            scope.jms.settings.plugins.statistics
                && (self.sessions).rehearse_statistics(place, message, &self.consumers, scope)
        };
        if is_service {
            rehearse_send(&places(&message.reply_to), rehearsal);
        }
    }
}

/// The name of a temporary destination can be that of a queue or an exchange with other rules.
fn rehearse_deletion(place: &DestinationName, rehearsal: &Rehearsal<'_, '_>) {
    let (names, name) = (rehearsal.cx.names, Arc::clone(&place.name));
    let deletion = match place.kind {
        DestinationKind::Queue | DestinationKind::TempQueue if names.queue(&name).is_some() => {
            TopologyChange::DeleteQueue { name }
        }
        DestinationKind::TempTopic if names.address(&name).is_some() => {
            let condition = UnusedCondition::Required;
            TopologyChange::DeleteAddress { name, condition }
        }
        _ => return,
    };
    rehearsal.needs_change(&deletion);
}

/// A destination that cannot be read is refused without a right.
fn places(destination: &Option<Destination>) -> Vec<DestinationName> {
    let parts = destination.as_ref().and_then(|it| split_composite(it).ok());
    parts.map(|(places, _)| places).unwrap_or_default()
}
