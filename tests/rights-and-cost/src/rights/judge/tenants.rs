//! A request stays in its virtual host, whatever rights its user has in the other one.
//!
//! Both virtual hosts have the same names. So the judge looks at where a step has effects, and at the marks that only
//! one side can know. Only a bridge may cross, and the rights decide about that.

use std::collections::{BTreeMap, BTreeSet};

use super::super::marks::{body_marks, client_marks};
use super::super::observation::{Observation, ObservedHolder};
use super::{JudgedStep, MarkedMessage, RightsJudge, RightsRule, Testimony, shown};
use crate::attempt::{Nature, VHOSTS};
use crate::chance::FEDERATED_QUEUE;
use crate::interface::Interface;

/// The marks of client ids that each connection has sent, by virtual host and connection.
pub type TypedIds = BTreeMap<(&'static str, u32), BTreeSet<String>>;

impl RightsJudge {
    pub(super) fn check_tenants(&mut self, step: &JudgedStep<'_>) {
        let (actor, vhost) = (step.actor, step.attempt.vhost);
        let typed = self.typed.entry((vhost, actor.connection)).or_default();
        typed.extend(client_marks(step.sent).into_iter().map(str::to_owned));
        let mut found = Vec::from_iter(step.testimonies.iter().flat_map(|it| self.shown(it, step)));
        // The steps of the run itself change rights, and stop the server.
        if actor.connection != 0 && !self.uses_bridge(step) {
            found.extend(changes_elsewhere(step));
            found.extend(disturbed_clients(step));
            found.extend(taken_client_id(step));
        }
        for text in found {
            self.report(RightsRule::Crossed, text);
        }
    }

    fn uses_bridge(&self, step: &JudgedStep<'_>) -> bool {
        let is_bridge =
            |it: &Nature| matches!(it, Nature::LeavesBridge(_) | Nature::OverridesUpstream(_));
        let is_end =
            |it: &ObservedHolder| self.is_upstream(it) || it.named.name() == FEDERATED_QUEUE;
        step.attempt.natures.iter().any(is_bridge) || changed_holders(step).any(is_end)
    }

    /// Whether a message was sent in a virtual host, or a bridge may have taken it there.
    fn has_been_in(&self, message: &MarkedMessage, vhost: &str) -> bool {
        let mut holders = message.holders.iter();
        message.vhost == vhost || holders.any(|id| self.holders[id].vhost == vhost)
    }

    /// What a client has received from a virtual host that is not its own.
    fn shown(&self, testimony: &Testimony, step: &JudgedStep<'_>) -> Vec<String> {
        let (party, received) = (&testimony.party, &testimony.received);
        let is_own = |vhost: &&str| match party.interface {
            Interface::Management => party.user.sees_names_over_http(vhost),
            _ => *vhost == party.vhost,
        };
        let (own, others): (Vec<&str>, Vec<&str>) = VHOSTS.into_iter().partition(is_own);
        let is_here = |message: &MarkedMessage| own.iter().any(|it| self.has_been_in(message, it));
        let is_known = |mark: &str| {
            let mut typists = self.typed.iter().filter(|(_, ids)| ids.contains(mark));
            typists.any(|((vhost, connection), _)| {
                let mut messages = self.messages.values();
                own.contains(vhost)
                    || messages.any(|it| it.sender.connection == *connection && is_here(it))
            })
        };
        let fields = Vec::from_iter(others.iter().map(|it| format!("\"vhost\":\"{it}\"")));
        let bodies = body_marks(received).into_iter();
        let bodies = bodies.filter(|mark| !is_here(&self.messages[*mark]));
        let ids = client_marks(received)
            .into_iter()
            .filter(|it| !is_known(it));
        let fields = fields.iter().map(String::as_str);
        let marks = bodies
            .chain(ids)
            .chain(fields.filter(|it| received.contains(it)));
        let is_echo =
            |mark: &str| party.connection == step.actor.connection && step.sent.contains(mark);
        let (user, interface) = (party.user.name, party.interface);
        let text = |mark| format!("{user} over {interface:?} in {own:?} has got {mark}");
        marks.filter(|it| !is_echo(it)).map(text).collect()
    }
}

/// Those that have come, changed or gone.
fn changed_holders<'s>(step: &JudgedStep<'s>) -> impl Iterator<Item = &'s ObservedHolder> {
    let after: &'s Observation = step.after;
    let (before, after) = (&step.before.holders, &after.holders);
    let changed = after.iter().filter(|(id, it)| before.get(id) != Some(*it));
    let gone = before.iter().filter(|(id, _)| !after.contains_key(id));
    changed.chain(gone).map(|(_, holder)| holder)
}

fn changed_keys<'m, K: Ord, V: PartialEq>(
    before: &'m BTreeMap<K, V>,
    after: &'m BTreeMap<K, V>,
) -> impl Iterator<Item = &'m K> {
    let keys = before.keys().chain(after.keys());
    keys.filter(|key| before.get(key) != after.get(key))
}

fn changes_elsewhere(step: &JudgedStep<'_>) -> Vec<String> {
    let (before, after, vhost) = (step.before, step.after, step.attempt.vhost);
    let bindings = before.bindings.symmetric_difference(&after.bindings);
    let parts = bindings
        .map(|it| it.0)
        .chain(changed_keys(&before.offsets, &after.offsets).map(|it| it.0))
        .chain(changed_keys(&before.tracked, &after.tracked).map(|it| it.0));
    let known = |id| after.holders.get(&id).or(before.holders.get(&id));
    let holders = changed_holders(step).chain(parts.filter_map(known));
    let holders = holders.filter(|it| it.vhost != vhost && !it.is_system);
    let groups = changed_keys(&before.groups, &after.groups).filter(|it| it.0 != vhost);
    let groups = groups.map(|(vhost, name)| format!("the group {name} in {vhost}"));
    let all = holders.map(shown).chain(groups);
    all.map(|it| format!("{it} is changed from {vhost}"))
        .collect()
}

/// The clients of another virtual host get no byte, unless a timer can send it: HTTP and gRPC have idle times, and a
/// new subscriber of advisories gets the present state in slices. For these, the marks decide.
fn disturbed_clients(step: &JudgedStep<'_>) -> Vec<String> {
    let parties = step.testimonies.iter().map(|it| (&it.party, &it.received));
    let disturbed = parties.filter(|(party, received)| {
        let has_timers = party.interface.is_http()
            || party.interface == Interface::Grpc
            || received.contains("Advisory");
        party.vhost != step.attempt.vhost && !has_timers
    });
    let texts = disturbed.map(|(party, received)| {
        let (user, interface, vhost) = (party.user.name, party.interface, party.vhost);
        format!("{user} over {interface:?} in {vhost} is closed, or has got {received:.90?}")
    });
    texts.collect()
}

/// A login must not fail because a client of another virtual host has its id.
fn taken_client_id(step: &JudgedStep<'_>) -> Option<String> {
    let (actor, vhost) = (step.actor, step.attempt.vhost);
    let id = actor.client_id.as_ref()?;
    let others = step
        .connected
        .iter()
        .filter(|it| it.connection != actor.connection);
    let places = others.filter(|it| it.client_id.as_ref() == Some(id));
    let places = BTreeSet::from_iter(places.map(|it| it.vhost));
    let is_refused = step.attempt.has(&Nature::ClaimsId(id.clone())) && !step.attempt.is_accepted;
    (is_refused && actor.user.enters(vhost) && !places.is_empty() && !places.contains(vhost))
        .then(|| format!("the client id {id} is refused in {vhost}, but only used in {places:?}"))
}
