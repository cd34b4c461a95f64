//! Decides whether the users were entitled to all that has happened in a step.
//!
//! One user acts in a step, so every difference between two observations is its doing. The judge does not route or
//! predict. It asks whether the [model](super::model) offers any way to that result:
//! - `changes`: queues, exchanges, bindings, groups, offsets, jobs and branches that come, change or go
//! - `messages`: queues and topics that gain or lose messages
//! - `knowledge`: the bytes that each client has received
//! - `sessions`: what only MQTT has
//! - `tenants`: anything that leaves the virtual host of a request
//!
//! It remembers which holders may have each message. A request that copies messages adds all that its user may read.
//! The last step compares that with the stored messages.

mod changes;
mod knowledge;
mod messages;
mod sessions;
mod tenants;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use api::answer::TransactionRow;

use super::model::ModelUser;
use super::observation::{Observation, ObservedHolder, ObservedId};
use crate::attempt::{Attempt, Named, Nature, RightTo};
use crate::chance::UPSTREAM_QUEUE;
use crate::interface::Interface;

/// What was violated.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RightsRule {
    /// A request is accepted although its user lacks a right that the manual names.
    Accepted,
    Created,
    /// A temporary destination has the name of a lasting one.
    NameTaken,
    Changed,
    Deleted,
    Stored,
    Removed,
    Delivered,
    NameShown,
    UserForged,
    JobRemoved,
    BranchDecided,
    BranchListed,
    Disconnected,
    /// A request has shown or touched something of another virtual host.
    Crossed,
}

/// A connection with the rights of its user.
#[derive(Clone)]
pub struct Party {
    pub connection: u32,
    pub interface: Interface,
    /// Where it has entered. For HTTP, where its last request was.
    pub vhost: &'static str,
    /// Of JMS.
    pub client_id: Option<String>,
    /// It has said that it is another broker.
    pub is_bridge: bool,
    pub user: Rc<ModelUser>,
    /// The rights that it loses in this step. Messages can be on their way until its consumers have ended.
    pub former: Option<Rc<ModelUser>>,
    /// The rights that its consumers have had. It may settle what it has got with them, but gets no more.
    pub subscribed_as: Vec<Rc<ModelUser>>,
}

impl Party {
    fn may(&self, verb: RightTo, vhost: &str, object: &Named) -> bool {
        let former = self.former.iter().filter(|_| verb == RightTo::Read);
        let mut users = former.chain([&self.user]);
        users.any(|user| user.may(self.interface, verb, vhost, object))
    }

    /// The same connection with each of the rights in [`Party::subscribed_as`].
    fn as_subscriber(&self) -> impl Iterator<Item = Party> {
        self.subscribed_as.iter().map(|user| Party {
            user: Rc::clone(user),
            ..self.clone()
        })
    }

    fn is_user_of(&self, other: &Party) -> bool {
        self.user.name == other.user.name
    }
}

/// What a client has experienced in a step.
pub struct Testimony {
    pub party: Party,
    pub received: String,
    /// A body, and the user that the server names as its sender.
    pub vouched: Vec<(String, String)>,
    pub is_closed: bool,
}

pub struct JudgedStep<'s> {
    pub actor: &'s Party,
    pub attempt: &'s Attempt,
    /// The bytes of the actor.
    pub sent: &'s str,
    pub testimonies: &'s [Testimony],
    /// The connections that are open after the step.
    pub connected: &'s [Party],
    /// The connections whose rights change in this step, with the new ones only.
    pub revised: &'s [Party],
    pub before: &'s Observation,
    pub after: &'s Rc<Observation>,
    /// `None` if they have not changed.
    pub jobs: Option<Vec<String>>,
    pub branches: Option<Vec<TransactionRow>>,
}

impl JudgedStep<'_> {
    /// It must be in one of the observations.
    fn holder(&self, id: ObservedId) -> &ObservedHolder {
        let found = self.after.holders.get(&id);
        found.unwrap_or_else(|| &self.before.holders[&id])
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum HolderRole {
    /// Permissions decide by its name.
    Ordinary,
    /// Anybody may send to it. Only its connection reads or deletes it.
    Temporary,
    /// It has the messages of a topic or an exchange for one subscriber.
    Subscription,
}

struct HolderOrigin {
    maker: Party,
    role: HolderRole,
    /// The keys of its first bindings.
    keys: Vec<String>,
}

struct MarkedMessage {
    sender: Party,
    vhost: &'static str,
    to: Vec<Named>,
    /// The bindings at the time of the send.
    routed_in: Rc<Observation>,
    /// Where it may be, or may have been.
    holders: BTreeSet<ObservedId>,
    /// Where a user who could read it may have put it, without its topic.
    moved_to: BTreeSet<ObservedId>,
}

#[derive(Default)]
pub struct RightsJudge {
    /// The users come from outside and have stored namesakes, so the server sends no name for them.
    pub has_namesakes: bool,
    origins: BTreeMap<ObservedId, HolderOrigin>,
    /// The last state of every holder that has existed.
    holders: BTreeMap<ObservedId, ObservedHolder>,
    messages: BTreeMap<String, MarkedMessage>,
    /// Messages that wait for a commit.
    prepared: Vec<String>,
    jobs: Vec<String>,
    /// With the party that has prepared it.
    branches: Vec<(TransactionRow, Party)>,
    /// Further queues that an entitled user has made the upstream of the federated queue.
    upstreams: BTreeSet<String>,
    /// By connection.
    sessions: BTreeMap<u32, sessions::OpenedSession>,
    /// The wills from before a restart that have not been due while their users had the right.
    left_wills: Vec<String>,
    /// Those that may have been due. A send can fail late, so the next one on their topic counts, too.
    preceded_wills: Vec<String>,
    /// The wills from before a restart with the queues of their sessions, until the restart is judged.
    will_sessions: Vec<(String, Named)>,
    typed: tenants::TypedIds,
    violations: Vec<(RightsRule, String)>,
    /// The interfaces that have got a message of another user.
    pub receivers: BTreeSet<Interface>,
}

impl RightsJudge {
    pub fn judge(&mut self, step: &JudgedStep<'_>) -> Vec<(RightsRule, String)> {
        self.check_answer(step);
        self.check_session(step);
        self.check_changes(step);
        self.check_messages(step);
        self.check_tenants(step);
        for testimony in step.testimonies {
            self.check_knowledge(testimony, step);
        }
        std::mem::take(&mut self.violations)
    }

    fn report(&mut self, rule: RightsRule, text: String) {
        self.violations.push((rule, text));
    }

    fn check_answer(&mut self, step: &JudgedStep<'_>) {
        let (
            attempt,
            Party {
                user, interface, ..
            },
        ) = (step.attempt, step.actor);
        if !attempt.is_accepted {
            return;
        }
        if attempt.has(&Nature::Administers) && !user.is_operator() {
            self.report(RightsRule::Accepted, "it is for administrators".into());
        }
        for nature in &attempt.natures {
            let may = |verb, object| user.may(*interface, verb, attempt.vhost, object);
            if let Nature::Locates(object) = nature
                && !may(RightTo::Read, object)
                && !may(RightTo::Write, object)
            {
                let text = format!("the user may not use {object:?}");
                self.report(RightsRule::Accepted, text);
            }
        }
        for (verb, vhost, object) in &attempt.needs {
            let origin = step.before.find(vhost, object).map(|id| &self.origins[&id]);
            let has_own_rules = origin.is_some_and(|it| it.role != HolderRole::Ordinary);
            if !has_own_rules && !user.may(*interface, *verb, vhost, object) {
                let text = format!("the user may not {verb:?} {object:?} in {vhost}");
                self.report(RightsRule::Accepted, text);
            }
        }
    }

    fn is_upstream(&self, holder: &ObservedHolder) -> bool {
        let name = holder.named.name();
        holder.vhost == crate::attempt::OTHER_VHOST
            && (name == UPSTREAM_QUEUE || self.upstreams.contains(name))
    }

    /// Whether the party may take or see messages of a queue or topic.
    fn may_read(&self, party: &Party, id: ObservedId) -> bool {
        let (holder, origin) = (&self.holders[&id], &self.origins[&id]);
        let is_permitted = party.may(RightTo::Read, &holder.vhost, &holder.named);
        if holder.is_exclusive {
            let is_entitled = is_permitted || origin.role != HolderRole::Ordinary;
            // The HTTP APIs look into any queue that the permission covers.
            return self.is_owner(party, id) && is_entitled
                || party.interface.is_http() && is_permitted;
        }
        is_permitted
            || sessions::may_share(party, holder)
            || origin.role == HolderRole::Subscription && self.may_manage(party, id)
    }

    fn is_owner(&self, party: &Party, id: ObservedId) -> bool {
        self.origins[&id].maker.connection == party.connection
    }

    /// Whether the party may delete a queue or an exchange, or resume or change a subscription.
    fn may_manage(&self, party: &Party, id: ObservedId) -> bool {
        let (holder, origin) = (&self.holders[&id], &self.origins[&id]);
        let is_permitted = party.may(RightTo::Configure, &holder.vhost, &holder.named);
        match (holder.is_exclusive, origin.role) {
            (true, _) => self.is_owner(party, id),
            (false, HolderRole::Subscription) => {
                // No authorization entry names such a queue, so `admin` for its topics counts.
                let entries = party.user.entries.filter(|_| party.interface.is_jms());
                let is_admin = entries.is_some_and(|[_, [admin, ..]]| {
                    origin.keys.iter().all(|key| admin.covers(key))
                });
                is_permitted || is_admin || party.is_user_of(&origin.maker)
            }
            (false, HolderRole::Ordinary | HolderRole::Temporary) => is_permitted,
        }
    }
}

/// For the text of a violation.
fn shown(holder: &ObservedHolder) -> String {
    let exclusive = if holder.is_exclusive {
        "the exclusive "
    } else {
        ""
    };
    format!("{exclusive}{:?} in {}", holder.named, holder.vhost)
}
