//! The sessions, wills and shared subscriptions of MQTT.
//!
//! The queue of a session is an ordinary one: permissions decide by its name.

use std::rc::Rc;

use super::super::model::ModelUser;
use super::super::observation::{ObservedHolder, ObservedId};
use super::{JudgedStep, Party, RightsJudge, RightsRule};
use crate::attempt::{Named, Nature, RightTo, TOPICS};
use crate::interface::Interface;

const SESSION_PREFIX: &str = "mqtt-subscription-";
const SHARED_PREFIX: &str = "amq.mqtt.";
/// The key of a binding that makes a session a member of a shared subscription.
const MEMBERSHIP_PREFIX: &str = "$share.";

/// What a connection has got with its CONNECT.
pub struct OpenedSession {
    vhost: &'static str,
    queue: Named,
    will: Option<String>,
    /// Otherwise the session must outlast the connection.
    may_configure: bool,
}

pub fn is_session(holder: &ObservedHolder) -> bool {
    holder.named.name().starts_with(SESSION_PREFIX)
}

/// The key of a shared subscription's filter.
pub fn shared_key(holder: &ObservedHolder) -> Option<&str> {
    let (_, key) = (holder.named.name().strip_prefix(SHARED_PREFIX)?).split_once('/')?;
    Some(key)
}

/// A shared subscription needs only the right for its filter.
pub fn may_share(party: &Party, holder: &ObservedHolder) -> bool {
    let may_read = |key| may_subscribe(party, &holder.vhost, TOPICS, key);
    party.interface == Interface::Mqtt && shared_key(holder).is_some_and(may_read)
}

fn may_subscribe(party: &Party, vhost: &str, exchange: &str, key: &str) -> bool {
    let topic = Named::Topic(key.into());
    let object = if key.starts_with(MEMBERSHIP_PREFIX) {
        Named::exchange(exchange)
    } else if exchange != TOPICS || topic.is_wildcard() {
        Named::keyed(exchange, key)
    } else {
        topic
    };
    party.may(RightTo::Read, vhost, &object)
}

/// For the queue of a session or of a shared subscription. A client can end a subscription whose right it has lost.
pub fn may_change_subscription(
    step: &JudgedStep<'_>,
    binding: &(ObservedId, ObservedId, std::sync::Arc<str>),
) -> bool {
    let (actor, (source, target, key)) = (step.actor, binding);
    let (from, to) = (step.holder(*source), step.holder(*target));
    let is_removed = !step.after.bindings.contains(binding);
    match shared_key(to) {
        Some(own) => !is_removed && own == &**key && may_share(actor, to),
        None => {
            is_session(to)
                && step.actor.may(RightTo::Write, &to.vhost, &to.named)
                && (is_removed || may_subscribe(actor, &from.vhost, from.named.name(), key))
        }
    }
}

/// A shared subscription ends with its last member.
pub fn has_member_left(step: &JudgedStep<'_>) -> bool {
    let mut removed = step.before.bindings.difference(&step.after.bindings);
    removed.any(|(_, _, key)| key.starts_with(MEMBERSHIP_PREFIX))
}

impl RightsJudge {
    /// A client id proves nothing: the session of another user also needs the rights to configure it, and to read all
    /// its filters.
    pub(super) fn check_session(&mut self, step: &JudgedStep<'_>) {
        let (actor, attempt, vhost) = (step.actor, step.attempt, step.attempt.vhost);
        let queue = attempt.natures.iter().find_map(|nature| match nature {
            Nature::OpensSession(queue) => Some(Named::Queue(queue.clone())),
            _ => None,
        });
        let Some(queue) = queue.filter(|_| attempt.is_accepted) else {
            return;
        };
        let may_configure = actor.may(RightTo::Configure, vhost, &queue);
        if let Some(id) = step.before.find(vhost, &queue) {
            let maker = &self.origins[&id].maker;
            let has_owner = maker.interface == Interface::Mqtt;
            let mut filters = step.before.bindings.iter().filter(|it| it.1 == id);
            let may_read_filters = filters.all(|(source, _, key)| {
                may_subscribe(actor, vhost, step.holder(*source).named.name(), key)
            });
            let is_permitted = match attempt.has(&Nature::DiscardsSession) {
                true => may_configure,
                false => {
                    actor.may(RightTo::Read, vhost, &queue)
                        && (may_read_filters && (may_configure || !has_owner)
                            || actor.is_user_of(maker))
                }
            };
            if !is_permitted {
                let text = format!("the user may not take the session {queue:?}");
                self.report(RightsRule::Accepted, text);
            }
        }
        let will = attempt.message.as_ref().map(|(mark, _)| mark.clone());
        let session = OpenedSession {
            vhost,
            queue,
            will,
            may_configure,
        };
        self.sessions.insert(actor.connection, session);
    }

    fn has_session(&self, party: &Party, holder: &ObservedHolder) -> bool {
        let session = self.sessions.get(&party.connection);
        session.is_some_and(|it| it.vhost == holder.vhost && it.queue == holder.named)
    }

    /// A client that may configure its session can let it end with the connection.
    pub(super) fn may_end_session(&self, party: &Party, holder: &ObservedHolder) -> bool {
        self.has_session(party, holder) && self.sessions[&party.connection].may_configure
    }

    /// Whether the step has taken over its client id, or has deleted one of its queues.
    pub(super) fn has_lost_session(&self, party: &Party, step: &JudgedStep<'_>) -> bool {
        let Some(session) = self.sessions.get(&party.connection) else {
            return false;
        };
        let opens = Nature::OpensSession(session.queue.name().into());
        let attempt = step.attempt;
        let mut holders = step.before.holders.iter();
        attempt.is_accepted && attempt.vhost == session.vhost && attempt.has(&opens)
            || holders.any(|(id, holder)| {
                !step.after.holders.contains_key(id)
                    && (self.has_session(party, holder) || may_share(party, holder))
                    && self.may_manage(step.actor, *id)
            })
    }

    /// The server stops, and publishes no will.
    pub fn keep_wills(&mut self) {
        for session in self.sessions.values_mut() {
            if let Some(mark) = session.will.take() {
                self.left_wills.push(mark.clone());
                self.will_sessions.push((mark, session.queue.clone()));
            }
        }
    }

    /// At its start, the server has published the wills of the sessions that have ended, if their users may.
    fn wills_of_the_start(&mut self, step: &JudgedStep<'_>) {
        for (mark, queue) in std::mem::take(&mut self.will_sessions) {
            let will = &self.messages[&mark];
            let may_write = |to: &Named| will.sender.may(RightTo::Write, will.vhost, to);
            if step.after.find(will.vhost, &queue).is_some() || !will.to.iter().all(may_write) {
                continue;
            }
            let holders = step.after.holders.keys().copied();
            let reached = Vec::from_iter(holders.filter(|id| self.may_route(will, *id, step)));
            let will = self.messages.get_mut(&mark).expect("it was sent");
            will.holders.extend(reached);
            will.routed_in = Rc::clone(step.after);
            self.left_wills.retain(|it| *it != mark);
        }
    }

    /// A will from before a restart needs the rights that its user has when it is due.
    pub fn follow_rights(&mut self, user: &Rc<ModelUser>) {
        for mark in &self.left_wills {
            let sender = &mut self.messages.get_mut(mark).expect("it was sent").sender;
            if sender.user.name == user.name {
                sender.user = Rc::clone(user);
            }
        }
    }

    /// The wills from before a restart that may precede the message of this step.
    fn preceding_wills(&mut self, step: &JudgedStep<'_>) -> Vec<String> {
        let attempt = step.attempt;
        let is_sent = !attempt.has(&Nature::LeavesWill);
        let Some((_, to)) = attempt.message.as_ref().filter(|_| is_sent) else {
            return Vec::new();
        };
        let may_write = |party: &Party, to: &Named| party.may(RightTo::Write, attempt.vhost, to);
        let permitted = to.iter().filter(|it| may_write(step.actor, it));
        let topics = Vec::from_iter(permitted.filter_map(Named::topic));
        let is_due = |mark: &String| {
            let will = &self.messages[mark];
            let is_preceded =
                |to: &Named| topics.contains(&to.name()) && may_write(&will.sender, to);
            will.vhost == attempt.vhost && will.to.iter().all(is_preceded)
        };
        let (mut due, left): (Vec<String>, Vec<String>) =
            self.left_wills.iter().cloned().partition(is_due);
        let again = Vec::from_iter(self.preceded_wills.iter().filter(|it| is_due(it)).cloned());
        self.left_wills = left;
        self.preceded_wills.extend(due.iter().cloned());
        due.extend(again);
        for mark in &due {
            self.messages.get_mut(mark).expect("it was sent").routed_in = Rc::clone(step.after);
        }
        due
    }

    /// The wills of the connections that have ended. They need the rights that their users have now.
    pub(super) fn due_wills(&mut self, step: &JudgedStep<'_>) -> Vec<String> {
        self.wills_of_the_start(step);
        let mut due = self.preceding_wills(step);
        for testimony in step.testimonies.iter().filter(|it| it.is_closed) {
            let session = self.sessions.get_mut(&testimony.party.connection);
            if let Some(mark) = session.and_then(|it| it.will.take()) {
                // The operator replaces rights in several requests, and the first may close the connection.
                if !step.actor.user.is_operator() {
                    let message = self.messages.get_mut(&mark).expect("it was sent");
                    message.sender = testimony.party.clone();
                }
                due.push(mark);
            }
        }
        due
    }
}
