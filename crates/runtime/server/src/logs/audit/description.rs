//! What operators call changes and their objects.

use broker::event::{ReportedAction, ReportedChange};
use broker::topology::{
    BindingTargetName, ComponentChange, PauseTarget, Topology, TopologyChange, UserSpec,
};
use declarations::predeclared::GENERATED_PREFIX;
use declarations::rocketmq::acl_entry::entry_line;
use gateway::bridges::PAUSED_NETWORKS;
use gateway::refused_change::{ChangeKind, binding_name};
use gateway::resume::SOFT_STATE_PREFIX;
use serde_json::{Map, Value, json};

use super::AuditedAction;
use crate::setup::NOTES;
use crate::setup::stored_policy::StoredPolicy;

pub const DELETE_ADDRESS: &str = ChangeKind::DeleteAddress.name();

/// What an operator calls the change, the name of the object, and what was set. `None` for work of
/// the broker.
pub(super) fn describe(reported: &ReportedChange) -> Option<AuditedAction> {
    let change = match &reported.action {
        ReportedAction::Change(change) => change,
        ReportedAction::Purge(queue) => return Some(named(ChangeKind::PurgeQueue.name(), queue)),
        ReportedAction::Expire(queue) => return Some(named("delete expired queue", queue)),
        ReportedAction::AutoDelete(queue) => return Some(named("delete unused queue", queue)),
    };
    Some(match change {
        TopologyChange::DeclareAddress(spec) => match spec.partitions {
            Some(_) => named(ChangeKind::DeclareTopic.name(), &spec.name),
            None => named(ChangeKind::DeclareExchange.name(), &spec.name),
        },
        TopologyChange::SetPartitions(spec) | TopologyChange::EditPartitions { spec, .. } => {
            named(ChangeKind::DeclareTopic.name(), &spec.name)
        }
        TopologyChange::ConfigureAddress(spec) => named("configure exchange", &spec.name),
        TopologyChange::DeleteAddress { name, .. }
        | TopologyChange::DeleteIfEmpty(BindingTargetName::Address(name)) => {
            named(DELETE_ADDRESS, name)
        }
        TopologyChange::DeclareQueue(spec) => named(ChangeKind::DeclareQueue.name(), &spec.name),
        TopologyChange::ConfigureQueue(spec) => named("configure queue", &spec.name),
        TopologyChange::DeleteQueue { name }
        | TopologyChange::DeleteIfEmpty(BindingTargetName::Queue(name)) => {
            named(ChangeKind::DeleteQueue.name(), name)
        }
        TopologyChange::Bind {
            source,
            target,
            key,
            ..
        } => named(
            ChangeKind::Bind.name(),
            &binding_name(source, target_name(target), key),
        ),
        TopologyChange::Unbind {
            source,
            target,
            key,
            ..
        } => named(
            ChangeKind::Unbind.name(),
            &binding_name(source, target_name(target), key),
        ),
        TopologyChange::SetGroup(spec) => named(ChangeKind::SetGroup.name(), &spec.name),
        TopologyChange::DeleteGroup { name }
        | TopologyChange::RetireGroup { name }
        | TopologyChange::DeleteGroupAt { name, .. } => named(ChangeKind::DeleteGroup.name(), name),
        TopologyChange::SetPaused { target, is_paused } => match (target, is_paused) {
            (PauseTarget::Queue(name), true) => named("pause queue", name),
            (PauseTarget::Queue(name), false) => named("resume queue", name),
            (PauseTarget::Group(name), true) => named("pause group", name),
            (PauseTarget::Group(name), false) => named("resume group", name),
        },
        TopologyChange::SetUser(spec) => AuditedAction {
            value: changed_fields(spec, reported.replaced_user.as_deref()),
            ..named(ChangeKind::SetUser.name(), &spec.name)
        },
        TopologyChange::DeleteUser { name } => named(ChangeKind::DeleteUser.name(), name),
        TopologyChange::SetNamespace(spec) => named("set virtual host", &spec.name),
        TopologyChange::DeleteNamespace { name } => named("delete virtual host", name),
        TopologyChange::SetPolicy(spec) => {
            let policy = StoredPolicy::of(spec);
            AuditedAction {
                value: json!({
                    "pattern": spec.pattern.to_string(),
                    "apply-to": policy.apply_to,
                    "definition": policy.definition,
                    "priority": spec.priority,
                }),
                ..named("set policy", &spec.name)
            }
        }
        TopologyChange::DeletePolicy { name, .. } => named("delete policy", name),
        TopologyChange::SetParameter { name, .. } | TopologyChange::DeleteParameter { name }
            if name.starts_with(SOFT_STATE_PREFIX) || NOTES.contains(&&**name) =>
        {
            return None;
        }
        TopologyChange::DeleteParameter { name } if **name == *broker::hold::PARAMETER => {
            named("release hold", "")
        }
        // Its value may contain a password.
        // Those of front ends begin with a zero byte.
        TopologyChange::SetParameter { name, .. } => {
            named("set parameter", name.trim_start_matches('\0'))
        }
        TopologyChange::DeleteParameter { name } => {
            named("delete parameter", name.trim_start_matches('\0'))
        }
        TopologyChange::Component(change) => return describe_component_change(change),
        TopologyChange::SetPermission(spec) => {
            let mut value = json!({
                "configure": *spec.configure, "write": *spec.write, "read": *spec.read,
            });
            if !spec.rules.is_empty() {
                value["rocketmq_acl"] = spec.rules.iter().map(entry_line).collect();
            }
            AuditedAction {
                value,
                ..named(ChangeKind::SetPermission.name(), &spec.user)
            }
        }
        TopologyChange::DeletePermission { user } => {
            named(ChangeKind::DeletePermission.name(), user)
        }
        TopologyChange::SetTopicPermission(spec) => AuditedAction {
            value: json!({
                "exchange": *spec.address, "write": *spec.write, "read": *spec.read,
            }),
            ..named("set topic permission", &spec.user)
        },
        TopologyChange::DeleteTopicPermissions { user, .. } => {
            named("delete topic permission", user)
        }
        TopologyChange::Reserve(_)
        | TopologyChange::SetSharedSettings(_)
        | TopologyChange::EmptyNamespace { .. }
        | TopologyChange::ApplyPolicies { .. }
        | TopologyChange::EndSession { .. } => return None,
    })
}

/// Without the value, which may contain passwords. Reserved components have the state of links.
fn describe_component_change(change: &ComponentChange) -> Option<AuditedAction> {
    let (action, component, name) = match change {
        ComponentChange::Set(set) => (ChangeKind::SetParameter.name(), &set.component, &set.name),
        ComponentChange::SetPaused {
            component,
            name,
            paused,
        } => (pause_action(*paused), component, name),
        ComponentChange::SetIntake { .. } | ComponentChange::EndBacklog { .. } => return None,
        ComponentChange::Delete { component, name } => {
            (ChangeKind::DeleteParameter.name(), component, name)
        }
    };
    if &**component == PAUSED_NETWORKS {
        let is_paused = matches!(change, ComponentChange::Set(_));
        return Some(named(pause_action(is_paused), &format!("network {name}")));
    }
    let is_shown = !Topology::is_reserved_parameter(component);
    is_shown.then(|| named(action, &format!("{component} {name}")))
}

fn pause_action(is_paused: bool) -> &'static str {
    if is_paused {
        "pause bridge"
    } else {
        "resume bridge"
    }
}

/// The fields of a user that were set. Of secrets, only that they were.
fn changed_fields(user: &UserSpec, before: Option<&UserSpec>) -> Value {
    let secret = |is_set| Value::from(if is_set { "set" } else { "removed" });
    let tags = |user: &UserSpec| user.tags.iter().map(|tag| &**tag).collect::<Value>();
    let nobody = UserSpec::created(&user.name);
    let known = before.unwrap_or(&nobody);
    let fields = [
        (
            "password",
            user.password_hash != known.password_hash,
            secret(!user.password_hash.is_empty()),
        ),
        (
            "secret_key",
            user.signing_secret != known.signing_secret,
            secret(user.signing_secret.is_some()),
        ),
        (
            "tags",
            before.is_none() || user.tags != known.tags,
            tags(user),
        ),
        (
            "loopback_only",
            user.loopback_only != known.loopback_only,
            user.loopback_only.into(),
        ),
        (
            "disabled",
            user.is_disabled != known.is_disabled,
            user.is_disabled.into(),
        ),
        ("home", user.home != known.home, user.home.as_deref().into()),
        (
            "max_connections",
            user.connections_max != known.connections_max,
            user.connections_max.map(u64::cast_signed).into(),
        ),
        (
            "max_channels",
            user.channels_max != known.channels_max,
            user.channels_max.map(u64::cast_signed).into(),
        ),
        (
            "max_publish_rate",
            user.publish_rate.messages != known.publish_rate.messages,
            user.publish_rate.messages.map(u64::cast_signed).into(),
        ),
        (
            "max_publish_bytes_rate",
            user.publish_rate.bytes != known.publish_rate.bytes,
            user.publish_rate.bytes.map(u64::cast_signed).into(),
        ),
    ];
    let changed = fields.into_iter().filter(|(_, is_changed, _)| *is_changed);
    let changed = changed.map(|(name, _, value)| (name.to_owned(), value));
    match changed.collect::<Map<_, _>>() {
        fields if fields.is_empty() => Value::Null,
        fields => fields.into(),
    }
}

pub(super) fn named(action: &'static str, name: &str) -> AuditedAction {
    AuditedAction {
        action,
        name: name.to_owned(),
        ..AuditedAction::default()
    }
}

/// Whether the object belongs to no virtual host.
pub(super) fn is_global(action: &ReportedAction) -> bool {
    matches!(
        action,
        ReportedAction::Change(
            TopologyChange::SetUser(_)
                | TopologyChange::DeleteUser { .. }
                | TopologyChange::SetNamespace(_)
                | TopologyChange::DeleteNamespace { .. }
                | TopologyChange::SetParameter { .. }
                | TopologyChange::DeleteParameter { .. }
        )
    )
}

/// Whether the action is about a queue for which the server chose the name. Clients cannot find it
/// again, so it is temporary, whatever its properties are.
pub(super) fn has_generated_name(action: &ReportedAction) -> bool {
    let name = match action {
        ReportedAction::Purge(name)
        | ReportedAction::Expire(name)
        | ReportedAction::AutoDelete(name) => name,
        ReportedAction::Change(change) => match change {
            TopologyChange::DeclareQueue(spec) => &spec.name,
            TopologyChange::DeleteQueue { name } => name,
            TopologyChange::Bind { target, .. } | TopologyChange::Unbind { target, .. } => {
                target_name(target)
            }
            _ => return false,
        },
    };
    name.starts_with(GENERATED_PREFIX)
}

fn target_name(target: &BindingTargetName) -> &str {
    let (BindingTargetName::Queue(name) | BindingTargetName::Address(name)) = target;
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_password_is_told_from_new_tags() {
        let before = UserSpec::configured("ann", "a hash");
        let with_password = UserSpec::configured("ann", "another hash");
        let tagged = UserSpec {
            tags: vec!["monitoring".into()],
            ..before.clone()
        };
        let locked = UserSpec::configured("ann", "");
        for (user, known, expected) in [
            (&with_password, Some(&before), json!({ "password": "set" })),
            (&locked, Some(&before), json!({ "password": "removed" })),
            (&tagged, Some(&before), json!({ "tags": ["monitoring"] })),
            (&before, Some(&before), Value::Null),
            (&before, None, json!({ "password": "set", "tags": [] })),
        ] {
            assert_eq!(changed_fields(user, known), expected);
        }
    }
}
