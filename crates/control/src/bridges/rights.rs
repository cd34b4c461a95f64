//! Who may create a bridge. Its local ends need the permissions of its creator, and `[bridges]` must allow its peers.

use broker::topology::{Action, NamespaceAccess, Topology};
use gateway::access::DEFAULT_EXCHANGE;
use gateway::bridges::{BridgeUri, LocalAccess};
use gateway::dial::Endpoint;
use gateway::frontend::Connections;
use server::mailbox::{LoopQuery, LoopView};

/// The patterns that are known to match every name.
const EVERY_NAME: [&str; 4] = [".*", "^.*", ".*$", "^.*$"];

pub(super) fn is_administrator(topology: &Topology, user: &str) -> bool {
    let user = topology.user(user);
    user.is_some_and(|user| user.tags.iter().any(|tag| &**tag == "administrator"))
}

pub(super) fn endpoint(uri: &BridgeUri, needs_allow_list: bool) -> Result<Endpoint, String> {
    Ok(Endpoint {
        needs_allow_list,
        ..bridge::endpoint(uri)?
    })
}

/// Fails if the settings in effect forbid one of them. The size of a definition limits their number.
pub(super) struct CheckPeers(pub Vec<Endpoint>);

impl LoopQuery for CheckPeers {
    type Answer = Result<(), String>;

    fn answer(self, view: &mut LoopView<'_>) -> Result<(), String> {
        let check = |peer| view.event_loop.connections.check_dial(peer);
        (self.0.iter().try_for_each(check)).map_err(|failure| failure.reason)
    }
}

pub(super) fn check_local(
    topology: &Topology,
    user: &str,
    need: &LocalAccess,
) -> Result<(), String> {
    let LocalAccess {
        vhost,
        action,
        name,
    } = need;
    // The same text for a virtual host that does not exist, so that it tells nothing about those of others.
    let no_access = || format!("user \"{user}\" may not connect to vhost \"{vhost}\"");
    let scope = topology.scope(topology.namespace(vhost).ok_or_else(no_access)?.id);
    let permission = match scope.access(user) {
        NamespaceAccess::Refused => return Err(no_access()),
        NamespaceAccess::Full => None,
        // Such rules can depend on the address of a client, and a link has none.
        NamespaceAccess::Limited(permission) if !permission.spec.rules.is_empty() => {
            return Err(format!(
                "user \"{user}\" has rules of an ACL in vhost \"{vhost}\", which a bridge cannot follow"
            ));
        }
        NamespaceAccess::Limited(permission) => Some(permission),
    };
    let name = name.as_deref();
    let name = name.map(|name| {
        if name.is_empty() {
            DEFAULT_EXCHANGE
        } else {
            name
        }
    });
    let is_permitted = permission.is_none_or(|permission| match (name, action) {
        (Some(name), _) => permission.permits(*action, name),
        (None, Action::Configure) => EVERY_NAME.contains(&&*permission.spec.configure),
        (None, Action::Write) => EVERY_NAME.contains(&&*permission.spec.write),
        (None, Action::Read) => EVERY_NAME.contains(&&*permission.spec.read),
    });
    if !is_permitted {
        let action = match action {
            Action::Configure => "configure",
            Action::Write => "write",
            Action::Read => "read",
        };
        let object = name.map_or("every name".to_owned(), |name| format!("\"{name}\""));
        return Err(format!(
            "user \"{user}\" lacks the {action} permission for {object} in vhost \"{vhost}\""
        ));
    }
    // The routing keys of a link's messages are not known in advance.
    let mut topics = scope
        .topic_permissions_of(user)
        .map(|permission| &permission.spec);
    let restricted = topics.find(|topic| {
        let keys = match action {
            Action::Configure => return false,
            Action::Write => &topic.write,
            Action::Read => &topic.read,
        };
        name.is_none_or(|name| *topic.address == *name) && !EVERY_NAME.contains(&&**keys)
    });
    restricted.map_or(Ok(()), |topic| {
        Err(format!(
            "user \"{user}\" may use only some routing keys with \"{}\" in vhost \"{vhost}\"",
            topic.address
        ))
    })
}

#[cfg(test)]
mod tests {
    use broker::id::{Durability, NamespaceId};
    use broker::topology::{
        AddressSpec, PermissionSpec, Router, TopicPermissionSpec, TopologyFact, TopologyLimits,
        UserSpec,
    };

    use super::*;

    #[test]
    fn a_local_end_needs_the_permissions_of_its_creator() {
        let topic = AddressSpec::new("topic", Router::Direct, Durability::Durable);
        let mut topology = Topology::new(&[topic], |_| None, TopologyLimits::default());
        for fact in [
            TopologyFact::UserSet(UserSpec::created("ann")),
            TopologyFact::PermissionSet(PermissionSpec {
                configure: "".into(),
                write: "^(own|topic|amq\\.default)$".into(),
                read: ".*".into(),
                ..PermissionSpec::new("ann")
            }),
            TopologyFact::TopicPermissionSet(TopicPermissionSpec {
                namespace: NamespaceId::DEFAULT,
                write: "^a".into(),
                read: ".*".into(),
                ..TopicPermissionSpec::new("ann", "topic")
            }),
        ] {
            topology.apply(&fact);
        }
        for (vhost, action, name, is_allowed) in [
            ("/", Action::Write, Some("own"), true),
            ("/", Action::Write, Some(""), true),
            ("/", Action::Read, None, true),
            ("/", Action::Write, Some("other"), false),
            ("/", Action::Write, Some("topic"), false),
            ("/", Action::Write, None, false),
            ("/", Action::Configure, Some("own"), false),
            ("missing", Action::Read, Some("own"), false),
        ] {
            let (vhost, name) = (vhost.to_owned(), name.map(str::to_owned));
            let need = LocalAccess {
                vhost,
                action,
                name,
            };
            let checked = check_local(&topology, "ann", &need);
            assert_eq!(checked.is_ok(), is_allowed, "{need:?}: {checked:?}");
        }
    }
}
