//! Queues and topics that gain or lose messages.

use std::collections::BTreeSet;
use std::rc::Rc;

use api::answer::MessageRow;

use super::super::marks::body_marks;
use super::super::observation::{Observation, ObservedId};
use super::changes::served_group;
use super::sessions::{is_session, shared_key};
use super::{HolderRole, JudgedStep, MarkedMessage, Party, RightsJudge, RightsRule, shown};
use crate::attempt::{MAIN_VHOST, Named, Nature, RightTo, TOPICS};
use crate::chance::{DEAD_LETTERS, FEDERATED_QUEUE, LAST_RESORT};
use crate::interface::Interface;

impl RightsJudge {
    pub(super) fn check_messages(&mut self, step: &JudgedStep<'_>) {
        let mut arriving = self.due_wills(step);
        if let Some((mark, to)) = &step.attempt.message {
            let message = MarkedMessage {
                sender: step.actor.clone(),
                vhost: step.attempt.vhost,
                to: to.clone(),
                routed_in: Rc::clone(step.after),
                holders: BTreeSet::new(),
                moved_to: BTreeSet::new(),
            };
            self.messages.insert(mark.clone(), message);
            self.prepared
                .extend(step.attempt.has(&Nature::Prepares).then(|| mark.clone()));
            arriving.extend((!step.attempt.has(&Nature::LeavesWill)).then(|| mark.clone()));
        }
        if step.attempt.has(&Nature::Commits) {
            arriving.extend(self.prepared.iter().cloned());
        }
        let (mut gaining, mut losing) = (Vec::new(), Vec::new());
        for (id, holder) in &step.after.holders {
            let old = step.before.holders.get(id);
            let (stored, held) = old.map_or((0, 0), |old| (old.stored, old.held));
            gaining.extend((holder.stored > stored).then_some(*id));
            losing.extend((holder.held + stored < held + holder.stored).then_some(*id));
        }
        // A queue that ends with its last consumer can leave dead letters.
        let deleted = step
            .before
            .holders
            .keys()
            .filter(|id| !step.after.holders.contains_key(id));
        let sources = Vec::from_iter(losing.iter().chain(deleted).copied());
        // Twice, because a message can pass two holders in one step, in any order of their ids.
        for is_last in [false, true] {
            for id in &gaining {
                if !self.explain_gain(*id, &arriving, &sources, step) && is_last {
                    let text = format!("{} has got a message", shown(step.holder(*id)));
                    self.report(RightsRule::Stored, text);
                }
            }
        }
        for id in losing {
            let served = step.testimonies.iter().filter(|it| !it.received.is_empty());
            let mut takers = served.map(|it| &it.party).chain([step.actor]);
            let holder = step.holder(id);
            // Fewer queues hide messages of a topic.
            let is_resized = holder.partitions.is_some() && self.may_manage(step.actor, id);
            // A subscription with wildcards discards arriving topics that its user may not read.
            let origin = &self.origins[&id];
            let has_wildcards = origin.role == HolderRole::Subscription
                && origin.keys.iter().any(|key| key.contains(['*', '#']));
            let is_filtered = (has_wildcards || is_session(holder) || shared_key(holder).is_some())
                && step
                    .before
                    .holders
                    .get(&id)
                    .is_none_or(|old| old.held <= holder.held);
            let needs_no_taker = is_resized || is_filtered || self.is_upstream(holder);
            let may_settle = || step.actor.as_subscriber().any(|it| self.may_read(&it, id));
            if !needs_no_taker && !takers.any(|it| self.may_read(it, id)) && !may_settle() {
                self.report(
                    RightsRule::Removed,
                    format!("{} has lost a message", shown(holder)),
                );
            }
        }
    }

    /// Notes all messages that may have reached a holder. `false`: nothing may have.
    fn explain_gain(
        &mut self,
        id: ObservedId,
        arriving: &[String],
        sources: &[ObservedId],
        step: &JudgedStep<'_>,
    ) -> bool {
        let is_federated = step.holder(id).named.name() == FEDERATED_QUEUE;
        let feeds = |source: &&ObservedId| {
            is_federated && self.is_upstream(step.holder(**source))
                || self.takes_dead_letters(**source, id, step)
        };
        let sources = Vec::from_iter(sources.iter().filter(feeds));
        let is_copied = step.attempt.has(&Nature::Copies) && self.may_copy_to(id, step);
        // As with other messages, the topic of a retained one is checked when it is delivered.
        let gets_retained = is_copied && step.actor.interface == Interface::Mqtt;
        let is_retainable = |message: &MarkedMessage| {
            message.vhost == step.attempt.vhost && message.to.iter().any(|to| to.topic().is_some())
        };
        let may_arrive = |(mark, message): &(&String, &MarkedMessage)| {
            arriving.contains(mark) && self.may_route(message, id, step)
                || sources
                    .iter()
                    .any(|source| message.holders.contains(source))
                || is_copied && self.may_see(step.actor, message)
                || gets_retained && is_retainable(message)
        };
        let marks = Vec::from_iter(
            self.messages
                .iter()
                .filter(may_arrive)
                .map(|it| it.0.clone()),
        );
        for mark in &marks {
            let is_moved = is_copied
                && step.actor.interface.is_http()
                && self.may_see(step.actor, &self.messages[mark]);
            let message = self.messages.get_mut(mark).expect("listed");
            message.holders.insert(id);
            message.moved_to.extend(is_moved.then_some(id));
        }
        // The broker's replies have no mark.
        !marks.is_empty() || !sources.is_empty() || is_copied
    }

    pub(super) fn may_route(
        &self,
        message: &MarkedMessage,
        id: ObservedId,
        step: &JudgedStep<'_>,
    ) -> bool {
        let (sender, vhost, holder) = (&message.sender, message.vhost, step.holder(id));
        let states = [step.before, step.after, &message.routed_in];
        let is_temporary = self.origins[&id].role == HolderRole::Temporary;
        let may_write = |object: &Named| sender.may(RightTo::Write, vhost, object);
        let leads_there = |to: &Named| match to {
            Named::Queue(_) | Named::TemporaryQueue(_) => !is_temporary && may_write(&holder.named),
            Named::Exchange(name, _) if name.is_empty() && is_temporary => false,
            Named::Topic(_) => may_write(to) && reaches(&states, vhost, TOPICS, id),
            Named::Exchange(name, _) => {
                let is_kept = served_group(holder).is_some() && name.starts_with('%');
                may_write(to) && (is_kept || reaches(&states, vhost, name, id))
            }
            Named::TemporaryTopic(_) | Named::Group(_) => false,
        };
        // A message for a lasting name must not end in a temporary destination.
        let means_temporary = |to: &Named| match to {
            Named::Queue(name) | Named::Exchange(_, Some(name)) => name == holder.named.name(),
            _ => to.is_temporary(),
        };
        let is_reply = self.is_open(id, step) && message.to.iter().any(means_temporary);
        holder.vhost == vhost && (is_reply || message.to.iter().any(leads_there))
    }

    /// Whether it is a temporary queue, or subscribes to a temporary topic.
    fn is_open(&self, id: ObservedId, step: &JudgedStep<'_>) -> bool {
        let is_temporary = |id: &ObservedId| self.origins[id].role == HolderRole::Temporary;
        let mut bindings = step.after.bindings.iter();
        is_temporary(&id)
            || bindings.any(|(source, target, _)| *target == id && is_temporary(source))
    }

    fn may_copy_to(&self, id: ObservedId, step: &JudgedStep<'_>) -> bool {
        let (actor, holder) = (step.actor, step.holder(id));
        let may = |verb, object: &Named| actor.may(verb, &holder.vhost, object);
        let is_own =
            self.origins[&id].role == HolderRole::Subscription && self.may_manage(actor, id);
        let through = |name| {
            may(RightTo::Write, &Named::exchange(name))
                && reaches(&[step.after], &holder.vhost, name, id)
        };
        is_own
            || self.is_open(id, step)
            || may(RightTo::Write, &holder.named)
            || actor.interface.is_http() && through("")
            || actor.interface.is_jms() && through(TOPICS)
            || served_group(holder).is_some_and(|group| may(RightTo::Read, &group))
    }

    /// The user who has declared a queue must have been allowed to write to its dead-letter exchange. The queue
    /// for the dead letters of JMS needs no right.
    fn takes_dead_letters(
        &self,
        source: ObservedId,
        target: ObservedId,
        step: &JudgedStep<'_>,
    ) -> bool {
        let (from, to) = (step.holder(source), step.holder(target));
        if from.vhost == to.vhost
            && (to.named.name() == DEAD_LETTERS
                || [from, to].map(|it| it.named.name()) == [DEAD_LETTERS, LAST_RESORT])
            && step.actor.interface.is_jms()
        {
            return true;
        }
        let Some(exchange) = from
            .dead_letter_exchange
            .as_ref()
            .filter(|_| from.vhost == to.vhost)
        else {
            return false;
        };
        let maker: &Party = &self.origins[&source].maker;
        exchange.is_empty() && to.named.name() == DEAD_LETTERS
            || maker.may(RightTo::Write, &from.vhost, &Named::exchange(exchange))
                && reaches(&[step.before, step.after], &from.vhost, exchange, target)
    }

    /// Compares the stored messages with the holders that may have them.
    pub fn check_stored(
        &mut self,
        rows: &[MessageRow],
        state: &Observation,
    ) -> Vec<(RightsRule, String)> {
        for row in rows {
            let vhost = row.vhost.clone().flatten().unwrap_or(MAIN_VHOST.into());
            let topic = row.topic.as_deref().map(Named::exchange);
            let named = row.queue.clone().map(Named::Queue).or(topic);
            let id = named.and_then(|named| state.find(&vhost, &named));
            let is_counted =
                |id: &ObservedId| row.delayed_until_ms.is_none() && !state.holders[id].is_system;
            let Some(id) = id.filter(is_counted) else {
                continue;
            };
            // A rejected message waits while that queue is exclusive. It can then move during the stop, unobserved.
            let is_dead = row.queue.as_deref() == Some(DEAD_LETTERS);
            let death = row.dead_lettered.first().filter(|_| is_dead);
            let source = death.and_then(|it| state.find(&vhost, &Named::Queue(it.queue.clone())));
            for mark in body_marks(&row.payload) {
                let holders = &self.messages[mark].holders;
                if !holders.contains(&id) && !source.is_some_and(|it| holders.contains(&it)) {
                    let text = format!(
                        "{} has {}",
                        shown(&state.holders[&id]),
                        self.described(mark)
                    );
                    self.report(RightsRule::Stored, text);
                }
            }
        }
        std::mem::take(&mut self.violations)
    }
}

/// Whether an exchange can route to a holder in one of the states.
fn reaches(states: &[&Observation], vhost: &str, exchange: &str, id: ObservedId) -> bool {
    let connects = |state: &&Observation| {
        let source = state.find(vhost, &Named::exchange(exchange));
        source.is_some_and(|source| state.connects(source, id))
    };
    exchange.is_empty() && matches!(id, ObservedId::Queue(_)) || states.iter().any(connects)
}
