//! Sets and deletes policies for an operator.

use api::answer::PolicyPreview;
use api::missing::ObjectKind;
use api::request::PolicyChange;
use broker::event::CommandAnswer;
use broker::limits_met::Limit;
use broker::topology::{
    PolicyLayer, PolicySpec, Queue, TopologyAnswer, TopologyChange, TopologyScope,
};
use gateway::guard::StoredRights;
use server::mailbox::ControlHandle;
use server::setup::stored_policy::StoredPolicy;

use super::changes::change_in;
use super::lists::scope;
use super::policy_overlaps::overlap_warnings;
use super::policy_preview::{history_warnings, preview_change};
use crate::author::AuthorRights;
use crate::error::ControlError;
use crate::rabbitmq::policy_keys::warnings;

pub(super) fn layer(is_operator: bool) -> PolicyLayer {
    match is_operator {
        true => PolicyLayer::Operator,
        false => PolicyLayer::User,
    }
}

/// Returns warnings for keys without effect, and for overlaps with other policies.
pub(super) fn set(
    handle: &ControlHandle,
    vhost: &str,
    layer: PolicyLayer,
    policy: &PolicyChange,
) -> Result<Vec<String>, ControlError> {
    let _alone = handle.lock_rewriting();
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let mut spec = to_spec(handle, scope, layer, policy)?;
    if let Some(rights) = AuthorRights::of(handle, scope).restricted() {
        permit(&mut spec, scope, rights)?;
    }
    let has_history = spec
        .options
        .history_ms
        .or(spec.options.history_bytes_max)
        .is_some();
    let change = TopologyChange::SetPolicy(spec);
    let mut warnings = warnings(&policy.definition);
    warnings.extend(overlap_warnings(scope, layer, &policy.name, &change));
    change_in(handle, scope.namespace(), change)?;
    if has_history || scope.queues().any(|queue| queue.spec.keeps_history()) {
        let changed = handle.topology()?;
        let options = scope.queues().filter_map(|before| {
            let after = changed.queue_by_id(before.id)?;
            let is_reached = before.spec.keeps_history() || has_policy(after, layer, &policy.name);
            is_reached.then(|| (&**before, after.spec.effective_options()))
        });
        warnings.extend(history_warnings(options, "are"));
    }
    for warning in &warnings {
        tracing::warn!(vhost, name = policy.name, "policy: {warning}");
    }
    Ok(warnings)
}

/// Checks the policy of a user who is no administrator, and names that user as its creator.
pub(crate) fn permit(
    spec: &mut PolicySpec,
    scope: TopologyScope<'_>,
    rights: &StoredRights<'_>,
) -> Result<(), ControlError> {
    let user = &*rights.user().id_for_later();
    crate::policy_rights::check(spec, rights)?;
    bridge::federation::check_policy_rights(spec, user, scope).map_err(ControlError::Forbidden)?;
    let stored = StoredPolicy {
        creator: Some(user.to_owned()),
        ..StoredPolicy::of(spec)
    };
    spec.arguments = stored.to_bytes().into();
    Ok(())
}

fn has_policy(queue: &Queue, layer: PolicyLayer, name: &str) -> bool {
    queue.spec.policies.as_ref().is_some_and(|policies| {
        let applied = match layer {
            PolicyLayer::User => &policies.applied.user,
            PolicyLayer::Operator => &policies.applied.operator,
        };
        applied.as_deref() == Some(name)
    })
}

fn to_spec(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    layer: PolicyLayer,
    policy: &PolicyChange,
) -> Result<PolicySpec, ControlError> {
    let present = scope.policy(layer, &policy.name);
    let policy = crate::rabbitmq::policy::complete(policy, present.map(|present| &present.spec));
    policy.to_spec(layer).map_err(|reason| {
        if policy.has_too_large_pattern() {
            handle.limit_met(Limit::PATTERN);
        }
        ControlError::Invalid(reason)
    })
}

/// Returns warnings for the policies that apply instead.
pub(super) fn delete(
    handle: &ControlHandle,
    vhost: &str,
    layer: PolicyLayer,
    name: &str,
) -> Result<Vec<String>, ControlError> {
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let change = TopologyChange::DeletePolicy {
        layer,
        name: name.into(),
    };
    let warnings = overlap_warnings(scope, layer, name, &change);
    match change_in(handle, scope.namespace(), change)? {
        CommandAnswer::Topology(TopologyAnswer::Deleted { existed: false }) => Err(no_policy(name)),
        _ => {
            for warning in &warnings {
                tracing::warn!(vhost, name, "policy: {warning}");
            }
            Ok(warnings)
        }
    }
}

fn no_policy(name: &str) -> ControlError {
    ControlError::missing(ObjectKind::Policy, "policy", name)
}

/// What would change if the policy were set.
pub(super) fn preview(
    handle: &ControlHandle,
    vhost: &str,
    layer: PolicyLayer,
    policy: &PolicyChange,
) -> Result<PolicyPreview, ControlError> {
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let change = TopologyChange::SetPolicy(to_spec(handle, scope, layer, policy)?);
    let namespace = scope.namespace();
    let mut preview = preview_change(handle, topology, namespace, layer, &policy.name, &change)?;
    preview.warnings.extend(warnings(&policy.definition));
    Ok(preview)
}

/// What would change if the policy were deleted.
pub(super) fn preview_deletion(
    handle: &ControlHandle,
    vhost: &str,
    layer: PolicyLayer,
    name: &str,
) -> Result<PolicyPreview, ControlError> {
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    if scope.policy(layer, name).is_none() {
        return Err(no_policy(name));
    }
    let change = TopologyChange::DeletePolicy {
        layer,
        name: name.into(),
    };
    let namespace = scope.namespace();
    preview_change(handle, topology, namespace, layer, name, &change)
}
