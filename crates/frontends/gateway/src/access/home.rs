//! The virtual host of a client whose protocol names none.
//!
//! It is the first of these:
//!
//! 1. The user's home: the stored one, or else the one that a login backend gives with the tag `home:VHOST`.
//! 2. The protocol's default, if the user has rights there.
//! 3. The only virtual host in which the user has rights.
//!
//! A home gives no rights. If it does not exist or the user may not enter it, the login is refused, so that no client
//! works in another team's virtual host by mistake. A connection stays where it has entered.
//!
//! # Caveats
//!
//! Step 3 needs a list of the user's virtual hosts. A backend that is asked for each right has none, and neither have
//! grants with a wildcard in place of the virtual host.

use std::collections::BTreeSet;

use broker::topology::{NamespaceAccess, Topology};

use super::{ADMINISTRATOR, Grants, RightsSource, User, UserKind};

/// Begins the tag by which a login backend gives a user a home.
const HOME_TAG: &str = "home:";

impl User {
    /// The name of the virtual host that a client enters if it names none. The caller checks the rights as for a named
    /// one, and adds [`User::home_hint`] to a refusal.
    pub fn choose_vhost<'a>(&'a self, topology: &'a Topology, default: &'a str) -> &'a str {
        if let Some(home) = self.home(topology) {
            return home;
        }
        let usual = topology.namespace(default);
        let only = match self.rights() {
            RightsSource::Stored => {
                let access = usual.map(|it| self.access(topology.scope(it.id)));
                let is_refused = access.is_none_or(|it| matches!(it, NamespaceAccess::Refused));
                let stored = topology.user(self.id()).filter(|_| is_refused);
                stored
                    .and_then(|it| single(topology.namespaces_of(it)))
                    .map(|id| topology.namespace_name(id))
            }
            RightsSource::Granted(grants) if !grants.in_vhost(default, None).admit() => {
                only_granted(grants, topology)
            }
            RightsSource::Granted(_) | RightsSource::Asked(_) => None,
        };
        only.unwrap_or(default)
    }

    /// For ActiveMQ's HTTP API, and the connections that it opens. An administrator manages the default virtual host
    /// without a permission, so only a home moves it.
    pub fn choose_api_vhost<'a>(&'a self, topology: &'a Topology, default: &'a str) -> &'a str {
        if !self.has_tag(ADMINISTRATOR) {
            return self.choose_vhost(topology, default);
        }
        // The control socket asks without a user, and is no anonymous client.
        let home = self.home(topology).filter(|_| self.is_proven());
        home.unwrap_or(default)
    }

    /// For a protocol whose clients always send a name: an empty one names no virtual host, and there is no default.
    pub fn named_or_chosen<'a>(&'a self, topology: &'a Topology, name: &'a str) -> &'a str {
        if name.is_empty() {
            self.choose_vhost(topology, name)
        } else {
            name
        }
    }

    /// The remedy for a client that may not enter the virtual host of [`User::choose_vhost`].
    pub fn home_hint(&self, topology: &Topology) -> String {
        let name = self.name();
        match self.home(topology) {
            Some(home) => format!(
                "the user's home, virtual host \"{home}\", must exist, and the user needs a permission in it"
            ),
            None if self.kind == UserKind::Outside => {
                format!(
                    "the login backend can choose the user's virtual host with the tag {HOME_TAG}VHOST"
                )
            }
            None => format!(
                "the user needs a permission, and with several also a home: `troika user set {name} --home VHOST`"
            ),
        }
    }

    fn home<'a>(&'a self, topology: &'a Topology) -> Option<&'a str> {
        let stored = topology
            .user(self.id())
            .filter(|_| self.kind != UserKind::Connector);
        let given = || self.tags.iter().find_map(|tag| tag.strip_prefix(HOME_TAG));
        let home = stored.and_then(|it| it.home.as_deref());
        home.or_else(|| self.backend().and_then(|_| given()))
    }
}

fn only_granted<'a>(grants: &'a Grants, topology: &Topology) -> Option<&'a str> {
    let names: Option<BTreeSet<_>> = grants.iter().map(|it| it.vhost.literal()).collect();
    single(
        names?
            .into_iter()
            .filter(|name| topology.namespace(name).is_some()),
    )
}

fn single<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

#[cfg(test)]
mod tests {
    use broker::id::NamespaceId;
    use broker::topology::{
        Action, NamespaceSpec, PermissionSpec, TopologyFact, TopologyLimits, UserSpec,
    };

    use super::*;
    use crate::access::{ANONYMOUS, Grant, GrantPattern, OutsideLogin};

    fn with_teams() -> Topology {
        let mut topology = Topology::new(&[], |_| None, TopologyLimits::default());
        for (id, name) in [(1, "red"), (2, "blue")] {
            let (id, spec) = (NamespaceId(id), NamespaceSpec::new(name));
            topology.apply(&TopologyFact::NamespaceSet { id, spec });
        }
        topology
    }

    #[test]
    fn a_home_precedes_the_default_and_the_only_permission() {
        for (home, permitted, expected) in [
            (None, &[][..], "/"),
            (None, &["red"], "red"),
            (None, &["red", "/"], "/"),
            (None, &["red", "blue"], "/"),
            (Some("blue"), &["red", "blue", "/"], "blue"),
            (Some("blue"), &["red"], "blue"),
            (Some("deleted"), &["/"], "deleted"),
        ] {
            let mut topology = with_teams();
            let spec = UserSpec {
                home: home.map(Into::into),
                ..UserSpec::created(ANONYMOUS)
            };
            topology.apply(&TopologyFact::UserSet(spec.clone()));
            for name in permitted {
                let id = topology.namespace(name).unwrap().id;
                topology.apply(&TopologyFact::PermissionSet(PermissionSpec::everything(
                    ANONYMOUS, id,
                )));
            }
            for user in [User::stored(&spec), User::anonymous(Vec::new())] {
                assert_eq!(
                    user.choose_vhost(&topology, "/"),
                    expected,
                    "{home:?} {permitted:?}"
                );
            }
        }
    }

    #[test]
    fn an_outside_user_has_the_home_of_its_tag_and_not_of_its_namesake() {
        let mut topology = with_teams();
        topology.apply(&TopologyFact::UserSet(UserSpec {
            home: Some("blue".into()),
            ..UserSpec::created("ann")
        }));
        for (tag, vhosts, expected) in [
            ("", &["red", "red", "absent"][..], "red"),
            ("", &["red", "%2F"], "/"),
            ("", &["red", "blue"], "/"),
            ("", &["red", "b*"], "/"),
            ("home:red", &["*"], "red"),
        ] {
            let grant = |vhost: &&str| Grant {
                vhost: GrantPattern::wildcard(vhost).unwrap(),
                action: Action::Read,
                name: GrantPattern::any(),
                key: None,
            };
            let login = OutsideLogin {
                backend: "oauth".into(),
                tags: vec![tag.into()],
                rights: RightsSource::Granted(
                    Grants::new(vhosts.iter().map(grant).collect()).unwrap(),
                ),
                expires: None,
            };
            let user = User::outside("ann", login).unwrap();
            assert_eq!(
                user.choose_vhost(&topology, "/"),
                expected,
                "{tag} {vhosts:?}"
            );
        }
    }
}
