//! Which upstreams a policy selects.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::limits_met::{Limit, LimitedParty};
use broker::topology::{
    ComponentParameter, ListMatcher, PolicyLayer, PolicySpec, TopologyScope, compile_pattern,
};
use gateway::bridges::{UPSTREAM, UPSTREAM_SET};
use serde_json::{Map, Value};

use super::upstream::{ALL, ENTRY_NAME, UPSTREAMS_MAX, Upstream};

/// The key of a policy for a regular expression. The other two keys have the names of the components.
const PATTERN: &str = "federation-upstream-pattern";
/// A policy has at most one of them.
pub const POLICY_KEYS: [&str; 3] = [UPSTREAM, PATTERN, UPSTREAM_SET];

#[derive(Debug)]
pub(super) struct SelectedUpstream {
    pub upstream: Arc<Upstream>,
    /// Without the overrides.
    pub plain: Upstream,
    pub is_paused: bool,
    pub set_creator: Option<Arc<str>>,
    pub policy_creator: Option<Arc<str>>,
    /// The entry of a set, or empty.
    pub overrides: Map<String, Value>,
}

#[derive(Clone, Debug)]
pub(super) enum UpstreamChoice {
    /// The policy is deleted, and the broker has yet to choose another for its objects.
    Undecided,
    NotFederated,
    Federated(Arc<[SelectedUpstream]>),
}

/// The selections of the policies that were asked for.
#[derive(Default)]
pub(super) struct UpstreamChoices(BTreeMap<NamespaceId, BTreeMap<Arc<str>, UpstreamChoice>>);

impl UpstreamChoices {
    /// A policy, an upstream or a set has changed. Returns whether a selection was known.
    pub fn forget(&mut self, namespace: NamespaceId) -> bool {
        self.0.remove(&namespace).is_some()
    }

    /// `log` gets what an operator should know about a new selection.
    pub fn of(
        &mut self,
        scope: TopologyScope<'_>,
        policy: &Arc<str>,
        log: &mut Vec<String>,
    ) -> UpstreamChoice {
        let known = self.0.entry(scope.namespace()).or_default();
        let selection = known.entry(Arc::clone(policy)).or_insert_with(|| {
            let Some(found) = scope.policy(PolicyLayer::User, policy) else {
                return UpstreamChoice::Undecided;
            };
            let Some((key, value)) = federation_key(&found.spec) else {
                return UpstreamChoice::NotFederated;
            };
            let vhost = scope.topology().namespace_name(scope.namespace());
            let mut warn = |text| log.push(format!("policy {policy:?} in vhost {vhost:?} {text}"));
            let mut selected = select(scope, key, &value, &mut warn);
            let creator = creator(&found.spec);
            (selected.iter_mut()).for_each(|it| it.policy_creator.clone_from(&creator));
            UpstreamChoice::Federated(selected.into())
        });
        selection.clone()
    }
}

/// The user who has set a policy, unless that was an administrator, an operator or an earlier release.
fn creator(policy: &PolicySpec) -> Option<Arc<str>> {
    let stored: Value = serde_json::from_slice(&policy.arguments).ok()?;
    stored["creator"].as_str().map(Arc::from)
}

/// One of [`POLICY_KEYS`], and its value.
pub(super) fn federation_key(policy: &PolicySpec) -> Option<(&'static str, String)> {
    let stored: Value = serde_json::from_slice(&policy.arguments).ok()?;
    let value = |key| Some((key, stored["definition"][key].as_str()?.to_owned()));
    POLICY_KEYS.into_iter().find_map(value)
}

pub(super) fn select(
    scope: TopologyScope<'_>,
    key: &str,
    value: &str,
    warn: &mut impl FnMut(String),
) -> Vec<SelectedUpstream> {
    let mut entries = entries(scope, key, value);
    if entries.is_empty() {
        warn(format!(
            "federates nothing: {key} {value:?} has no upstream"
        ));
    } else if entries.len() > UPSTREAMS_MAX {
        entries.truncate(UPSTREAMS_MAX);
        let party = LimitedParty::in_namespace(scope.namespace()).about(value);
        (scope.topology().limits_met()).note(Limit::fixed("upstreams of a policy"), party);
        warn(format!("uses only its first {UPSTREAMS_MAX} upstreams"));
    }
    let set = scope.component_parameter(UPSTREAM_SET, value);
    let set_creator = set.and_then(|set| set.creator.clone());
    let selected = entries.into_iter().filter_map(|(parameter, overrides)| {
        let name = &parameter.name;
        let upstream = Upstream::of(parameter, &overrides)
            .map_err(|reason| warn(format!("skips upstream {name:?}: {reason:?}")));
        Some(SelectedUpstream {
            upstream: Arc::new(upstream.ok()?),
            plain: Upstream::of(parameter, &Map::new()).ok()?,
            is_paused: parameter.paused,
            set_creator: set_creator.clone(),
            policy_creator: None,
            overrides,
        })
    });
    selected.collect()
}

/// The upstreams that exist, each with its overrides. One more than the limit shows that it is exceeded.
fn entries<'t>(
    scope: TopologyScope<'t>,
    key: &str,
    value: &str,
) -> Vec<(&'t ComponentParameter, Map<String, Value>)> {
    let plain = |parameter: &'t Arc<ComponentParameter>| (&**parameter, Map::new());
    let all = scope.parameters_of(UPSTREAM);
    match (key, value) {
        (UPSTREAM, name) => Vec::from_iter(scope.component_parameter(UPSTREAM, name).map(plain)),
        (UPSTREAM_SET, ALL) => all.take(UPSTREAMS_MAX + 1).map(plain).collect(),
        (UPSTREAM_SET, name) => {
            let set = scope.component_parameter(UPSTREAM_SET, name);
            let set: Option<Vec<Map<String, Value>>> =
                set.and_then(|set| serde_json::from_str(set.value.expose()).ok());
            let existing = set.into_iter().flatten().filter_map(|entry| {
                let name = entry.get(ENTRY_NAME)?.as_str()?;
                Some((&**scope.component_parameter(UPSTREAM, name)?, entry))
            });
            existing.collect()
        }
        (_, pattern) => {
            let Ok(mut matcher) = compile_pattern(pattern).map(ListMatcher::new) else {
                return Vec::new();
            };
            let matching = all.filter(|it| matcher.matches(&it.name) == Ok(true));
            matching.take(UPSTREAMS_MAX + 1).map(plain).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::topology::{Topology, TopologyFact, TopologyLimits};

    use super::*;

    #[test]
    fn a_policy_selects_by_name_set_or_pattern() {
        let mut topology = Topology::new(&[], |_| None, TopologyLimits::default());
        let set = r#"[{"upstream":"b1","max-hops":7},{"upstream":"gone"},{"upstream":"a"}]"#;
        for (component, name, value) in [
            (UPSTREAM, "a", r#"{"uri":"amqp://a"}"#),
            (UPSTREAM, "b1", r#"{"uri":"amqp://b","max-hops":2}"#),
            (
                UPSTREAM,
                "b2",
                r#"{"uri":"amqp://b","of a later version":1}"#,
            ),
            (UPSTREAM_SET, "some", set),
        ] {
            topology.apply(&TopologyFact::ComponentParameterSet {
                namespace: NamespaceId::DEFAULT,
                parameter: ComponentParameter::new(component, name, value),
            });
        }
        for (key, value, expected, warnings) in [
            (UPSTREAM, "b1", "b1:2", 0),
            (UPSTREAM, "all", "", 1),
            (UPSTREAM_SET, "all", "a:1 b1:2", 1),
            (UPSTREAM_SET, "some", "b1:7 a:1", 0),
            (UPSTREAM_SET, "a", "", 1),
            (PATTERN, "1$", "b1:2", 0),
        ] {
            let (scope, mut log) = (topology.scope(NamespaceId::DEFAULT), Vec::new());
            let selected = select(scope, key, value, &mut |line| log.push(line));
            let shown = (selected.iter().map(|it| &it.upstream))
                .map(|it| format!("{}:{}", it.name, it.options.max_hops));
            let found = (Vec::from_iter(shown).join(" "), log.len());
            assert_eq!(found, (expected.into(), warnings), "{key} {value}");
        }
    }
}
