//! Objects that come, change or go.

use broker::streams::StreamTracking;

use super::super::model::{DEAD_PREFIX, RETRY_PREFIX, group_of};
use super::super::observation::{ObservedHolder, ObservedId};
use super::sessions::{has_member_left, may_change_subscription, may_share, shared_key};
use super::{
    HolderOrigin, HolderRole, JudgedStep, Party, RightsJudge, RightsRule, Testimony, shown,
};
use crate::attempt::{Named, Nature, OTHER_VHOST, RightTo, TOPICS};
use crate::chance::{DEAD_LETTERS, DESTINATIONS, EXCHANGES, LAST_RESORT, PARTITIONED};
use crate::interface::Interface;

/// The queues of JMS subscribers.
pub const JMS_SUBSCRIPTIONS: [&str; 2] = ["amq.sub.", "amq.con."];
/// In STOMP's ERROR about a deleted queue.
pub const CANCELLED: &str = "Server cancelled subscription";
const STOMP_SUBSCRIPTION: &str = "stomp-subscription-";

/// The group whose retries or dead letters a topic has.
pub fn served_group(holder: &ObservedHolder) -> Option<Named> {
    let name = holder.named.name();
    group_of(
        name.strip_prefix(RETRY_PREFIX)
            .or(name.strip_prefix(DEAD_PREFIX))?,
    )
}

impl RightsJudge {
    pub(super) fn check_changes(&mut self, step: &JudgedStep<'_>) {
        let (actor, before, after) = (step.actor, step.before, step.after);
        for nature in &step.attempt.natures {
            if let Nature::OverridesUpstream(queue) = nature
                && actor.may(RightTo::Read, OTHER_VHOST, &Named::Queue(queue.clone()))
            {
                self.upstreams.insert(queue.clone());
            }
        }
        for (id, holder) in &after.holders {
            match before.holders.get(id) {
                None => self.check_creation(*id, holder, step),
                Some(old)
                    if old.partitions != holder.partitions && !self.may_manage(actor, *id) =>
                {
                    self.report(RightsRule::Changed, format!("{} is changed", shown(holder)));
                }
                Some(_) => {}
            }
        }
        for (id, holder) in &before.holders {
            if !after.holders.contains_key(id) && !self.may_end(*id, step) {
                let maker = &self.origins[id].maker;
                let (user, interface) = (maker.user.name, maker.interface);
                let text = format!(
                    "{}, made by {user} over {interface:?}, is deleted",
                    shown(holder)
                );
                self.report(RightsRule::Deleted, text);
            }
        }
        for binding in before.bindings.symmetric_difference(&after.bindings) {
            let (source, target, key) = binding;
            let ends_exist = [source, target]
                .iter()
                .all(|id| after.holders.contains_key(id));
            let is_permitted = || match actor.interface {
                Interface::Mqtt => may_change_subscription(step, binding),
                _ => self.may_bind(actor, *source, *target, key),
            };
            if ends_exist && !is_permitted() && self.revised_owner(*target, step).is_none() {
                let (source, target) = (shown(step.holder(*source)), shown(step.holder(*target)));
                let text = format!("the binding {key:?} from {source} to {target} is changed");
                self.report(RightsRule::Changed, text);
            }
        }
        if before.access_version != after.access_version && !actor.user.is_operator() {
            self.report(
                RightsRule::Changed,
                "users or permissions are changed".into(),
            );
        }
        self.check_kept_bindings(step);
        self.check_groups(step);
        self.check_tracking(step);
        self.check_jobs(step);
        self.check_branches(step);
    }

    /// The owner of an exclusive queue, if its rights change in this step. That can end its subscription.
    fn revised_owner<'s>(&self, id: ObservedId, step: &JudgedStep<'s>) -> Option<&'s Party> {
        let owner = step.revised.iter().find(|it| self.is_owner(it, id));
        owner.filter(|_| self.holders[&id].is_exclusive)
    }

    /// An exclusive queue keeps only the bindings whose source its user may read.
    fn check_kept_bindings(&mut self, step: &JudgedStep<'_>) {
        for (source, target, key) in &step.after.bindings {
            if let Some(owner) = self.revised_owner(*target, step)
                && !self.may_take(owner, *source, *target, key)
            {
                let (source, target) = (shown(step.holder(*source)), shown(step.holder(*target)));
                let text = format!("the binding {key:?} from {source} to {target} stays");
                self.report(RightsRule::Changed, text);
            }
        }
    }

    fn check_creation(&mut self, id: ObservedId, holder: &ObservedHolder, step: &JudgedStep<'_>) {
        let (actor, name) = (step.actor, holder.named.name());
        let may = |verb| actor.may(verb, &holder.vhost, &holder.named);
        let is_temporary = holder.is_exclusive && step.attempt.has(&Nature::MakesTemporary);
        let mut prefixes = JMS_SUBSCRIPTIONS.iter().chain([&STOMP_SUBSCRIPTION]);
        let is_subscriber = actor.interface.is_jms() || actor.user.is_operator();
        let role = match is_subscriber && prefixes.any(|prefix| name.starts_with(prefix)) {
            true => HolderRole::Subscription,
            false if is_temporary => HolderRole::Temporary,
            false => HolderRole::Ordinary,
        };
        let is_permitted = match role {
            // The bindings of a subscription are checked.
            HolderRole::Subscription | HolderRole::Temporary => actor.user.enters(&holder.vhost),
            HolderRole::Ordinary if holder.is_exclusive => may(RightTo::Configure),
            HolderRole::Ordinary => may(RightTo::Configure) || self.is_made_by_use(actor, holder),
        };
        if !is_permitted {
            self.report(RightsRule::Created, format!("{} is created", shown(holder)));
        }
        let lasting = [&DESTINATIONS[..], &EXCHANGES, &PARTITIONED, &[DEAD_LETTERS]].concat();
        if role == HolderRole::Temporary && lasting.contains(&name) {
            let text = format!("a temporary destination is {}", shown(holder));
            self.report(RightsRule::NameTaken, text);
        }
        let maker = actor.clone();
        let bindings = step.after.bindings.iter().filter(|binding| binding.1 == id);
        let keys = bindings.map(|binding| binding.2.to_string()).collect();
        self.origins.insert(id, HolderOrigin { maker, role, keys });
        self.holders.insert(id, holder.clone());
    }

    /// JMS and RocketMQ create what a client uses, and the broker creates what it needs.
    fn is_made_by_use(&self, actor: &Party, holder: &ObservedHolder) -> bool {
        let may = |verb| actor.may(verb, &holder.vhost, &holder.named);
        let is_queue = matches!(holder.named, Named::Queue(_));
        let is_used = match is_queue {
            true => {
                // With authorization entries, the first use needs `admin`.
                let entries = actor.user.entries.as_ref();
                let may_create = entries.is_none_or(|it| it[0][0].covers(holder.named.name()));
                let is_jms = actor.interface.is_jms() && actor.interface != Interface::WebStomp;
                is_jms && may_create && (may(RightTo::Read) || may(RightTo::Write))
            }
            false => {
                holder.partitions.is_some() && actor.interface.is_rocketmq() && may(RightTo::Write)
            }
        };
        is_used
            || may_share(actor, holder)
            || holder.is_system
            || is_queue && [DEAD_LETTERS, LAST_RESORT].contains(&holder.named.name())
            || self.is_upstream(holder)
            || served_group(holder).is_some_and(|group| {
                [RightTo::Read, RightTo::Configure]
                    .iter()
                    .any(|it| actor.may(*it, &holder.vhost, &group))
            })
    }

    fn may_end(&self, id: ObservedId, step: &JudgedStep<'_>) -> bool {
        let holder = &self.holders[&id];
        let closed = step.testimonies.iter().filter(|it| it.is_closed);
        let mut leaving = closed.map(|it| &it.party).chain([step.actor]);
        let ends_with = |party: &Party| match holder.is_exclusive {
            true => self.is_owner(party, id),
            false => {
                holder.is_auto_deleted && self.may_read(party, id)
                    || self.may_end_session(party, holder)
            }
        };
        // A browser of STOMP ends with any of its queues.
        let is_cancelled = |it: &Testimony| {
            holder.is_exclusive && self.is_owner(&it.party, id) && it.received.contains(CANCELLED)
        };
        let group = served_group(holder);
        self.may_manage(step.actor, id)
            || step.testimonies.iter().any(is_cancelled)
            || leaving.any(ends_with)
            || holder.is_auto_deleted && self.revised_owner(id, step).is_some()
            || shared_key(holder).is_some() && has_member_left(step)
            || group.is_some_and(|it| step.actor.may(RightTo::Configure, &holder.vhost, &it))
    }

    /// Whether the party may have the messages that a binding takes from its source.
    fn may_take(&self, actor: &Party, source: ObservedId, target: ObservedId, key: &str) -> bool {
        let (from, to) = (&self.holders[&source], &self.holders[&target]);
        let is_jms = JMS_SUBSCRIPTIONS
            .iter()
            .any(|it| to.named.name().starts_with(it));
        match self.origins[&source].role {
            HolderRole::Temporary => self.is_owner(actor, source),
            // The topics of a JMS subscriber are checked when it gets their messages.
            _ if is_jms && from.named.name() == TOPICS => {
                actor.may(RightTo::Read, &from.vhost, &from.named)
            }
            _ => actor.may(
                RightTo::Read,
                &from.vhost,
                &Named::keyed(from.named.name(), key),
            ),
        }
    }

    fn may_bind(&self, actor: &Party, source: ObservedId, target: ObservedId, key: &str) -> bool {
        let (to, may_take) = (
            &self.holders[&target],
            self.may_take(actor, source, target, key),
        );
        let is_own =
            self.origins[&target].role != HolderRole::Ordinary && self.may_manage(actor, target);
        let is_open = !to.is_exclusive || self.is_owner(actor, target);
        may_take && (is_own || is_open && actor.may(RightTo::Write, &to.vhost, &to.named))
    }

    fn check_groups(&mut self, step: &JudgedStep<'_>) {
        let (actor, before, after) = (step.actor, step.before, step.after);
        for key @ (vhost, name) in before.groups.keys().chain(after.groups.keys()) {
            let (old, new) = (before.groups.get(key), after.groups.get(key));
            let may = |verb| actor.may(verb, vhost, &Named::Group(name.clone()));
            // The first use creates a group.
            if old != new && !may(RightTo::Configure) && !(old.is_none() && may(RightTo::Read)) {
                self.report(RightsRule::Changed, format!("the group {name} is changed"));
            }
        }
        for (key @ (topic, _, group), offset) in &after.offsets {
            // A new group gets the offsets that its predecessor has left.
            let holder = step.holder(*topic);
            let is_new = !before
                .groups
                .contains_key(&(holder.vhost.clone(), group.clone()));
            if is_new || before.offsets.get(key) == Some(offset) {
                continue;
            }
            let may_move = actor.may(RightTo::Read, &holder.vhost, &Named::Group(group.clone()));
            if !holder.is_system && !may_move {
                let text = format!("the offset of {group} in {} is changed", shown(holder));
                self.report(RightsRule::Changed, text);
            }
        }
    }

    /// As in RabbitMQ, a name belongs to no user.
    fn check_tracking(&mut self, step: &JudgedStep<'_>) {
        for (key @ (id, name), value) in &step.after.tracked {
            let verb = match StreamTracking::of(name) {
                Some((StreamTracking::Offset, _)) => RightTo::Read,
                Some((StreamTracking::Sequence, _)) | None => RightTo::Write,
            };
            let holder = step.holder(*id);
            if step.before.tracked.get(key) != Some(value)
                && !step.actor.may(verb, &holder.vhost, &holder.named)
            {
                let text = format!("{name} of {} is changed", shown(holder));
                self.report(RightsRule::Changed, text);
            }
        }
    }

    fn check_jobs(&mut self, step: &JudgedStep<'_>) {
        let Some(jobs) = &step.jobs else {
            return;
        };
        let actor = step.actor;
        let count = |all: &[String], job: &str| all.iter().filter(|it| *it == job).count();
        let has_deleted = step
            .before
            .holders
            .keys()
            .any(|id| !step.after.holders.contains_key(id));
        let earlier = std::mem::replace(&mut self.jobs, jobs.clone());
        for job in earlier
            .iter()
            .filter(|job| count(jobs, job) < count(&earlier, job))
        {
            let message = &self.messages[job];
            let may = |verb| {
                message.to.iter().any(|to| match to {
                    // Another user's temporary queue is a queue for its permission.
                    Named::TemporaryQueue(name) if actor.user.entries.is_none() => {
                        actor.may(verb, message.vhost, &Named::Queue(name.clone()))
                    }
                    _ => actor.may(verb, message.vhost, to),
                })
            };
            let is_own = actor.is_user_of(&message.sender) || actor.user.is_operator();
            let is_here = actor.vhost == message.vhost || actor.connection == 0;
            // A job ends with its destination.
            if !(is_here
                && (is_own || has_deleted || may(RightTo::Read) || may(RightTo::Configure)))
            {
                let (user, to) = (message.sender.user.name, &message.to);
                self.report(
                    RightsRule::JobRemoved,
                    format!("the job {job} of {user} for {to:?} is removed"),
                );
            }
        }
    }

    fn check_branches(&mut self, step: &JudgedStep<'_>) {
        let Some(rows) = &step.branches else {
            return;
        };
        let actor = step.actor;
        let listed = step.attempt.natures.iter().find_map(|nature| match nature {
            Nature::ListsBranches(listed) => Some(listed),
            _ => None,
        });
        let hex = |xid: &String| String::from_iter(xid.bytes().map(|byte| format!("{byte:02x}")));
        let listed = Vec::from_iter(listed.into_iter().flatten().map(hex));
        for (row, maker) in std::mem::take(&mut self.branches) {
            let may = |verb| {
                let may = |name: &String| {
                    let queue = Named::Queue(name.clone());
                    let is_subscriber = |id: ObservedId| {
                        self.origins[&id].role == HolderRole::Subscription
                            && self.may_manage(actor, id)
                    };
                    actor.may(verb, maker.vhost, &queue)
                        || step
                            .before
                            .find(maker.vhost, &queue)
                            .is_some_and(is_subscriber)
                };
                // Without a queue, only a user with the right for any name has it for the branch.
                row.queues.iter().all(may) && (!row.queues.is_empty() || may(&"bank".into()))
            };
            let is_here = actor.vhost == maker.vhost;
            let may_decide = is_here && (actor.is_user_of(&maker) || may(RightTo::Configure));
            let may_list = may_decide || is_here && may(RightTo::Read);
            let branch = format!("the branch of {} in {:?}", maker.user.name, row.queues);
            if listed.iter().any(|xid| row.xid.contains(xid)) && !may_list {
                self.report(RightsRule::BranchListed, format!("{branch} is listed"));
            }
            match rows.iter().find(|it| it.xid == row.xid) {
                Some(current) => self.branches.push((current.clone(), maker)),
                None if may_decide => {}
                None => self.report(RightsRule::BranchDecided, format!("{branch} is decided")),
            }
        }
        for row in rows {
            if self.branches.iter().all(|(known, _)| known.xid != row.xid) {
                self.branches.push((row.clone(), actor.clone()));
            }
        }
    }
}
