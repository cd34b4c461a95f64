//! Up to three users define a link: the creators of its upstream, of a set, and of its policy. The creator of the
//! upstream lends its rights or its login. The others need their own rights for the names that they choose.
//!
//! | chosen | by | needs |
//! |---|---|---|
//! | the object here | the policy | write |
//! | the object in the upstream | a set that overrides it, else the upstream if it names one, else the policy | in this broker: configure and read there |
//!
//! Another broker knows only the login of the upstream. So a set cannot replace a name that another user's upstream
//! has, and otherwise needs the right to read its name here.

use std::sync::Arc;

use broker::topology::{Action, PolicySpec, Topology, TopologyScope, name_of_user};
use gateway::bridges::{LocalAccess, UPSTREAM};
use gateway::guard::StoredRights;
use serde_json::{Map, Value};

use super::definition::LinkDefinition;
use super::selection::{federation_key, select};
use super::upstream::{ENTRY_NAME, Upstream};

/// Who has chosen the name in the upstream.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum NameChooser {
    Policy,
    Upstream,
    Set {
        creator: Option<Arc<str>>,
        /// The upstream has another name.
        replaces: bool,
    },
}

impl NameChooser {
    /// `own` is the name that the upstream has itself, `name` that with the overrides of a set.
    pub fn of(
        own: Option<&str>,
        name: Option<&str>,
        set_creator: Option<&Arc<str>>,
    ) -> NameChooser {
        match name {
            // An empty override removes the name.
            _ if own != name => NameChooser::Set {
                creator: set_creator.cloned(),
                replaces: own.is_some(),
            },
            Some(_) => NameChooser::Upstream,
            None => NameChooser::Policy,
        }
    }
}

/// The creator of a set or a policy, unless it is an administrator.
fn restricted<'u>(user: Option<&'u str>, topology: &Topology) -> Option<&'u str> {
    let scope = topology.scope(Default::default());
    user.filter(|user| !StoredRights::of(scope, user).is_administrator())
}

fn check(
    user: &str,
    (vhost, name): (&str, &str),
    actions: &[Action],
    topology: &Topology,
) -> Result<(), String> {
    actions.iter().try_for_each(|action| {
        let need = LocalAccess {
            vhost: vhost.into(),
            action: *action,
            name: Some(name.into()),
        };
        need.check(user, topology)
    })
}

/// A link declares the object if it is missing. `vhost` has the upstream.
fn check_local_sources(
    user: &str,
    upstream: &Upstream,
    (vhost, name): (&str, &str),
    topology: &Topology,
) -> Result<(), String> {
    let mut local = upstream.uris.iter().filter(|uri| uri.host().is_none());
    local.try_for_each(|uri| {
        let place = (uri.path().unwrap_or(vhost), name);
        check(user, place, &[Action::Read, Action::Configure], topology)
    })
}

/// Checks the creator of a set for a name that it has chosen.
fn check_override(
    chooser: &NameChooser,
    upstream: &Upstream,
    place: (&str, &str),
    topology: &Topology,
) -> Result<(), String> {
    let NameChooser::Set { creator, replaces } = chooser else {
        return Ok(());
    };
    let Some(user) = restricted(creator.as_deref(), topology) else {
        return Ok(());
    };
    check_local_sources(user, upstream, place, topology)?;
    let is_remote = upstream.uris.iter().any(|uri| uri.host().is_some());
    match (is_remote && upstream.creator != *creator, replaces) {
        (false, _) => Ok(()),
        (true, false) => check(user, place, &[Action::Read], topology),
        (true, true) => Err(format!(
            "user \"{}\" may not use the login of upstream {:?} for another name",
            name_of_user(user),
            upstream.name
        )),
    }
}

impl LinkDefinition {
    pub fn check_rights(&self, topology: &Topology) -> Result<(), String> {
        let (upstream, vhost) = (&*self.upstream, &*self.vhost);
        let (here, there) = ((vhost, &*self.local_name), (vhost, &*self.remote_name));
        if let Some(user) = &upstream.creator {
            check(user, here, &[Action::Write], topology)?;
            check_local_sources(user, upstream, there, topology)?;
        }
        check_override(&self.chooser, upstream, there, topology)?;
        let Some(user) = restricted(self.policy_creator.as_deref(), topology) else {
            return Ok(());
        };
        check(user, here, &[Action::Write], topology)?;
        match upstream.name_for(self.id.kind) {
            None => check_local_sources(user, upstream, there, topology),
            Some(_) => Ok(()),
        }
    }
}

/// Checks the names in a valid set whose upstreams exist already. Its links are checked again while they run.
pub fn check_set_rights(value: &Value, user: &str, scope: TopologyScope<'_>) -> Result<(), String> {
    let (topology, user) = (scope.topology(), Arc::from(user));
    let vhost = topology.namespace_name(scope.namespace());
    let entries = value.as_array().into_iter().flatten();
    for entry in entries.filter_map(Value::as_object) {
        let name = entry.get(ENTRY_NAME).and_then(Value::as_str);
        let Some(parameter) = name.and_then(|name| scope.component_parameter(UPSTREAM, name))
        else {
            continue;
        };
        let own = Upstream::of(parameter, &Map::new())?.options;
        let upstream = Upstream::of(parameter, entry)?;
        let chosen = &upstream.options;
        for (own, name) in [(own.queue, &chosen.queue), (own.exchange, &chosen.exchange)] {
            let chooser = NameChooser::of(own.as_deref(), name.as_deref(), Some(&user));
            if let Some(name) = name {
                check_override(&chooser, &upstream, (vhost, name), topology)?;
            }
        }
    }
    Ok(())
}

/// Refuses a policy whose upstreams all leave the name to it, in virtual hosts that the user may not enter. Its links
/// are checked with their names while they run.
pub fn check_policy_rights(
    policy: &PolicySpec,
    user: &str,
    scope: TopologyScope<'_>,
) -> Result<(), String> {
    let Some((key, value)) = federation_key(policy) else {
        return Ok(());
    };
    let topology = scope.topology();
    let is_closed = |vhost: &str| {
        let namespace = topology.namespace(vhost);
        !namespace.is_some_and(|it| StoredRights::of(topology.scope(it.id), user).is_admitted())
    };
    let selected = select(scope, key, &value, &mut drop);
    let refusals = selected.iter().map(|it| &it.upstream).map(|upstream| {
        let has_name = upstream.options.queue.is_some() || upstream.options.exchange.is_some();
        let local = upstream.uris.iter().filter(|uri| uri.host().is_none());
        let mut vhosts = local.filter_map(|uri| uri.path());
        vhosts.find(|vhost| !has_name && is_closed(vhost))
    });
    match refusals.collect::<Option<Vec<_>>>().as_deref() {
        Some([vhost, ..]) => Err(format!(
            "user \"{}\" may not connect to vhost \"{vhost}\"",
            name_of_user(user)
        )),
        Some([]) | None => Ok(()),
    }
}
