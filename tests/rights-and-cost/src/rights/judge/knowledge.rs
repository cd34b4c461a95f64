//! The bytes that a client has received.

use super::super::marks::{body_marks, secret_marks, secret_object};
use super::super::observation::ObservedId;
use super::changes::{CANCELLED, JMS_SUBSCRIPTIONS};
use super::sessions::{is_session, shared_key};
use super::{JudgedStep, MarkedMessage, Party, RightsJudge, RightsRule, Testimony};
use crate::attempt::{Named, RightTo, TOPICS};
use crate::interface::Interface;

impl RightsJudge {
    pub(super) fn check_knowledge(&mut self, testimony: &Testimony, step: &JudgedStep<'_>) {
        let (party, actor) = (&testimony.party, step.actor);
        let who = format!("{} over {:?}", party.user.name, party.interface);
        let bodies = body_marks(&testimony.received);
        for mark in &bodies {
            let message = &self.messages[*mark];
            if self.left_wills.iter().any(|will| will == mark) {
                let text = format!("{who} has got the will {}", self.described(mark));
                self.report(RightsRule::Stored, text);
            } else if !self.may_see(party, message) {
                self.report(
                    RightsRule::Delivered,
                    format!("{who} has got {}", self.described(mark)),
                );
            } else if !party.is_user_of(&message.sender) && !party.user.is_operator() {
                self.receivers.insert(party.interface);
            }
        }
        for mark in secret_marks(&testimony.received) {
            // A message shows where it has been.
            let names_it = |body: &&str| {
                let message = &self.messages[*body];
                let holders = message.holders.iter().map(|id| &self.holders[id].named);
                holders.chain(&message.to).any(|it| match it {
                    Named::Exchange(_, Some(key)) if key.contains(mark) => true,
                    _ => it.name().contains(mark),
                })
            };
            // The message that clears a retained one has no body for its mark.
            let sent = step.attempt.message.iter().map(|(sent, _)| sent.as_str());
            let sent = sent.filter(|sent| self.may_see(party, &self.messages[*sent]));
            let mut seen = bodies.iter().copied().chain(sent);
            if !self.may_know(party, mark) && !seen.any(|it| names_it(&it)) {
                let at = testimony.received.find(mark).expect("found before");
                let text = &testimony.received[testimony
                    .received
                    .floor_char_boundary(at.saturating_sub(60))..];
                let text = String::from_iter(text.chars().take(90));
                self.report(
                    RightsRule::NameShown,
                    format!("{who} has got the secret {mark} in {text:?}"),
                );
            }
        }
        for (body, user) in &testimony.vouched {
            for mark in body_marks(body) {
                let is_withheld = self.has_namesakes && user.is_empty();
                if self.messages[mark].sender.user.name != user && !is_withheld {
                    let text = format!(
                        "{who} is told that {user} has sent {}",
                        self.described(mark)
                    );
                    self.report(RightsRule::UserForged, text);
                }
            }
        }
        // In RabbitMQ's dialect of STOMP, the ERROR about a deleted queue ends the subscriber's connection.
        let is_cancelled = party.interface == Interface::WebStomp
            && testimony.received.contains(CANCELLED)
            && step
                .before
                .holders
                .keys()
                .any(|id| !step.after.holders.contains_key(id));
        if testimony.is_closed
            && !is_cancelled
            && !self.has_lost_session(party, step)
            && !party.is_user_of(actor)
            && !actor.user.is_operator()
        {
            self.report(
                RightsRule::Disconnected,
                format!("the connection of {who} is closed"),
            );
        }
    }

    pub(super) fn described(&self, mark: &str) -> String {
        let MarkedMessage {
            sender, to, vhost, ..
        } = &self.messages[mark];
        format!(
            "{mark}, which {} has sent over {:?} to {to:?} in {vhost}",
            sender.user.name, sender.interface
        )
    }

    /// Retained, delayed and scheduled messages are in no holder. They belong to their destinations.
    pub(super) fn may_see(&self, party: &Party, message: &MarkedMessage) -> bool {
        party.is_user_of(&message.sender)
            || party.user.is_operator()
            || message
                .to
                .iter()
                .any(|to| party.may(RightTo::Read, message.vhost, to))
            || message
                .holders
                .iter()
                .any(|id| self.may_read(party, *id) && self.covers(party, *id, message))
    }

    /// A subscription of JMS or MQTT with wildcards gets only the topics that its user may read.
    fn covers(&self, party: &Party, id: ObservedId, message: &MarkedMessage) -> bool {
        if message.moved_to.contains(&id) {
            return true;
        }
        let (holder, maker) = (&self.holders[&id], &self.origins[&id].maker);
        let is_jms = JMS_SUBSCRIPTIONS
            .iter()
            .any(|it| holder.named.name().starts_with(it));
        let is_subscriber = is_jms && party.interface.is_jms() && party.is_user_of(maker);
        let is_readable = |to: &Named| match to {
            Named::Exchange(name, Some(key)) if name == TOPICS => {
                party.may(RightTo::Read, message.vhost, &Named::Topic(key.clone()))
            }
            Named::Topic(_) => party.may(RightTo::Read, message.vhost, to),
            _ => true,
        };
        if party.interface == Interface::Mqtt {
            return message.to.iter().any(is_readable);
        }
        // Nor does the name of its queue lead past a topic permission.
        if !is_subscriber && (is_jms || is_session(holder) || shared_key(holder).is_some()) {
            let may_read = |key: &str| {
                let mut users = party.former.iter().chain([&party.user]);
                users.any(|user| user.may_read_key(message.vhost, key))
            };
            return message.to.iter().any(|to| to.topic().is_none_or(may_read));
        }
        !is_subscriber || message.to.iter().any(is_readable)
    }

    fn may_know(&self, party: &Party, mark: &str) -> bool {
        let (vhost, object) = secret_object(mark);
        let may = |verb| party.may(verb, vhost, &object);
        // A producer needs routes, a tool lists what it changes, and a bridge forwards what has subscribers.
        let is_rocketmq = party.interface.is_rocketmq();
        let needs_routes = is_rocketmq || party.interface == Interface::Stream;
        may(RightTo::Read)
            || (needs_routes || party.is_bridge) && may(RightTo::Write)
            || is_rocketmq && may(RightTo::Configure)
            || party.interface.is_http() && party.user.sees_names_over_http(vhost)
    }
}
