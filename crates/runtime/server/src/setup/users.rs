//! Creates, changes and removes users at start, as the configuration requires.
//!
//! Users are part of the topology, one set for all protocols. The default users, and those that an entry of the
//! configuration owns, are marked by their origin. A start deletes only these. A default user with a new password
//! counts as created at run time.
//!
//! Invariant: only an administrator enters a virtual host without a stored permission. See [`confinement`].
//!
//! [`user_entries`] applies the entries, and [`default_logins`](super::default_logins) has what ends with `guest`.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::{
    NamespaceAccess, PermissionSpec, SigningSecret, Topology, TopologyChange, UserOrigin, UserSpec,
};
use config::activemq::{ACTIVEMQ_ONLY_TAG, CONSOLE_TAG, GROUP_TAG_PREFIX};
use config::networks::Network;
use config::password::PasswordHashing;
use config::trust::TrustedNetwork;
use config::{
    PasswordConfig, PasswordRule, PermissionConfig, ServerConfig, UserConfig, WEB_ACCESS, password,
};
use declarations::rocketmq::acl_decision::{ADMINISTRATOR, has_tag};

use crate::auth::access::{ActivemqAnonymous, Anonymous};
use crate::error::ServerError;
use crate::mailbox::{ControlHandle, LoopEnded};
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::default_logins::{ADMIN, DefaultLogins, GUEST, SECURED, TAKEN, is_secured};
use crate::setup::node_config::in_default;
use crate::setup::user_entries::{self, UserEntries, UserHistory};

/// Users that a new server has if the configuration has none. The password is the name, and they are
/// restricted to loopback. The guides of RabbitMQ and ActiveMQ use them.
pub(crate) const DEFAULT_USERS: [&str; 2] = [GUEST, ADMIN];
/// The tags that let a user do more than watch.
const ACTING_TAGS: [&str; 5] = [
    ADMINISTRATOR,
    "policymaker",
    "impersonator",
    CONSOLE_TAG,
    ACTIVEMQ_ONLY_TAG,
];

/// The changes that make the users match the configuration.
#[derive(Default)]
pub struct UserChanges {
    /// These set and delete users.
    pub users: Vec<TopologyChange>,
    /// With the name of the user. Only a topology with their virtual hosts can turn them into changes.
    permissions: Vec<(String, PermissionConfig)>,
    revocations: Vec<(NamespaceId, TopologyChange)>,
    /// These follow from the others, so an interrupted start repeats all.
    notes: Vec<TopologyChange>,
    warnings: Vec<String>,
}

/// The users of the definitions that RabbitMQ's settings load. The file is read at the first question.
pub(super) struct DefinedUsers<'a> {
    config: &'a ServerConfig,
    names: OnceCell<HashSet<String>>,
}

impl UserChanges {
    /// Logs the warnings, and returns all changes. The topology must have the virtual hosts of the configuration.
    pub(crate) fn in_order(self, topology: &Topology) -> Vec<(NamespaceId, TopologyChange)> {
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
        let grants = self.permissions.iter().filter_map(|(user, listed)| {
            let spec = listed_permission(topology, user, listed)?;
            let names = topology.scope(spec.namespace);
            let (spec, access) = (names.with_kept_rules(spec), names.access(user));
            let is_set = matches!(access, NamespaceAccess::Limited(known) if known.spec == spec);
            (!is_set).then_some((spec.namespace, TopologyChange::SetPermission(spec)))
        });
        let (users, notes) = (in_default(self.users), in_default(self.notes));
        let mut changes = [users, self.revocations, grants.collect(), notes].concat();
        let after = changed(topology, changes.clone());
        changes.extend(confinement(&after, after.users()));
        changes
    }

    pub(super) fn set(&mut self, known: Option<&UserSpec>, user: UserSpec) {
        if known != Some(&user) {
            self.users.push(TopologyChange::SetUser(user));
        }
    }

    pub(super) fn sets(&self, name: &str) -> bool {
        let mut users = self.users.iter();
        users.any(|it| matches!(it, TopologyChange::SetUser(user) if *user.name == *name))
    }

    pub(super) fn grant(&mut self, entry: &UserConfig, is_due: impl Fn(&PermissionConfig) -> bool) {
        let listed = entry.permissions.iter().flatten().filter(|it| is_due(it));
        let listed = listed.map(|it| (entry.name.clone(), it.clone()));
        self.permissions.extend(listed);
    }

    pub(super) fn revoke(&mut self, name: &str, namespace: NamespaceId) {
        let change = TopologyChange::DeletePermission { user: name.into() };
        self.revocations.push((namespace, change));
    }

    pub(super) fn delete(&mut self, name: &str) {
        self.users
            .push(TopologyChange::DeleteUser { name: name.into() });
    }

    pub(super) fn note(&mut self, change: TopologyChange) {
        self.notes.push(change);
    }

    pub(super) fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    /// Adds the entries, and then what ends with `guest`.
    fn complete(mut self, entries: &UserEntries<'_>) -> Result<UserChanges, ServerError> {
        entries.plan(&mut self)?;
        let planned = in_default([self.users.clone(), self.notes.clone()].concat());
        let after = changed(entries.topology, planned);
        let logins = DefaultLogins::of(entries.config);
        self.notes.extend(logins.changes(&after, false));
        self.warnings.extend(logins.warning(&after));
        Ok(self)
    }
}

/// A copy of the topology with these changes. The real one reports what it refuses.
fn changed(topology: &Topology, changes: Vec<(NamespaceId, TopologyChange)>) -> Topology {
    let mut copy = topology.clone();
    let Ok(_) = ApplyChanges::apply(&mut copy, changes);
    copy
}

impl DefinedUsers<'_> {
    fn of(config: &ServerConfig) -> DefinedUsers<'_> {
        let names = OnceCell::new();
        DefinedUsers { config, names }
    }

    fn names(&self) -> &HashSet<String> {
        self.names
            .get_or_init(|| self.config.users_of_rabbitmq_definitions())
    }

    pub fn is_empty(&self) -> bool {
        self.names().is_empty()
    }

    pub fn contains(&self, name: &str) -> bool {
        self.names().contains(name)
    }

    /// Whether the settings demand logins, or RabbitMQ's have users beside which it lacks this default one.
    fn displace(&self, name: &str) -> bool {
        let config = self.config;
        config.ends_default_user(name)
            || (name == ADMIN
                && config.stands_in_for_rabbitmq()
                && config.logins.has_outside_backend())
            || (!self.is_empty() && !self.contains(name))
    }
}

/// The default users that must exist. They are created at the first start. Those that an operator deleted or changed
/// are left alone, and removing the users that have replaced them does not bring them back.
fn default_users(topology: &Topology, defined: &DefinedUsers<'_>) -> Vec<&'static str> {
    let is_configured = |user: &UserSpec| user.origin == UserOrigin::Configuration;
    let is_default = |user: &UserSpec| {
        is_configured(user) && user.loopback_only && DEFAULT_USERS.contains(&&*user.name)
    };
    let entries = &defined.config.users;
    let stays = |user: &UserSpec| entries.iter().any(|it| *it.name == *user.name);
    let mut users = topology.users();
    let is_new = match topology.user_count() {
        0 => !topology.has_had_users(),
        _ if is_secured(topology) || TAKEN.exists(topology) => false,
        _ => users.all(|user| is_configured(user) && !is_default(user) && stays(user)),
    };
    let exists = |name: &&str| topology.user(name).is_some_and(|user| is_default(user));
    let wanted = DEFAULT_USERS.into_iter();
    wanted
        .filter(|name| exists(name) || (is_new && defined.is_empty()))
        .filter(|name| !defined.displace(name))
        .collect()
}

/// Whether the server created this user, and it still has its default password. Its tags and limits
/// may have been changed.
pub fn is_built_in(user: &UserSpec) -> bool {
    (!user.needs_permissions || user.origin == UserOrigin::Configuration)
        && has_default_password(user)
}

/// Whether this is `guest` or `admin` with the password and the restriction of a new server.
pub(super) fn has_default_password(user: &UserSpec) -> bool {
    DEFAULT_USERS.contains(&&*user.name)
        && user.loopback_only
        && !password::is_slow(&user.password_hash)
        && password::verify(user.name.as_bytes(), &user.password_hash)
}

/// Whether the secret key of this user is a default password.
pub(crate) fn has_default_secret(user: &UserSpec) -> bool {
    let secret = user.signing_secret.as_ref();
    DEFAULT_USERS.contains(&&*user.name) && secret.is_some_and(|it| *it.reveal() == *user.name)
}

/// The origin of a user that gets a new password, or is imported. A configured one still ends with its entry.
pub fn origin_after_change(known: &UserSpec) -> UserOrigin {
    match is_built_in(known) {
        true => UserOrigin::Runtime,
        false => known.origin,
    }
}

/// The secret key of a user who gets this password hash. A key that is the old password, or a default
/// one, ends with the password: who knows that must not get in any more. May compute slow hashes.
pub fn secret_after_change(known: &UserSpec, password_hash: &str) -> Option<SigningSecret> {
    let secret = known.signing_secret.as_ref()?;
    let matches = |hash: &str| password::verify(secret.reveal().as_bytes(), hash);
    let is_outdated = *password_hash != *known.password_hash
        && (has_default_secret(known) || matches(&known.password_hash))
        && !matches(password_hash);
    (!is_outdated).then(|| secret.clone())
}

/// Which OpenWire and RocketMQ clients need no credentials, unless the server is
/// [secured](super::default_logins::is_secured).
pub fn anonymous(config: &ServerConfig) -> Anonymous {
    let has_default_users = !config.has_own_users() || config.has_only_console_users();
    let networks = match &config.access.anonymous_networks {
        _ if config.ends_anonymous_networks() => Vec::new(),
        Some(networks) => networks.clone(),
        None if has_default_users => Network::loopback(),
        None => Vec::new(),
    };
    Anonymous {
        networks,
        has_default_users,
        activemq: ActivemqAnonymous::of(&config.access),
    }
}

/// Whether the configuration alone lets any client on another machine log in.
pub(crate) fn admit_others(config: &ServerConfig) -> bool {
    let networks = config.access.anonymous_networks.iter().flatten();
    let access = &config.access;
    let is_released =
        |name: &String| DEFAULT_USERS.contains(&&**name) && access.remote_users.contains(name);
    let local: HashSet<&String> = access.loopback_users.iter().collect();
    let is_remote = |user: &UserConfig| {
        (!user.loopback_only || is_released(&user.name)) && !local.contains(&user.name)
    };
    let has_default_users = !config.has_own_users() && access.default_users;
    config.users.iter().any(is_remote)
        || !config.plain_acl.content.accounts.is_empty()
        || !config.plain_acl.white_list().is_empty()
        // Without trust, this server would start on loopback.
        || !config.listeners.opened_by_trust.is_empty()
        || (!access.trust.is_empty() && trust_would_admit(config))
        || access.activemq_anonymous
        || config.logins.has_outside_backend()
        // Routes need no credentials.
        || config.rocketmq.name_server_only
        || (has_default_users && access.remote_users.iter().any(is_released))
        || networks.into_iter().any(|network| !network.is_loopback())
}

/// Whether the configuration alone lets any client on a trusted machine log in.
fn trust_would_admit(config: &ServerConfig) -> bool {
    let trust = config.trust();
    let is_lifted = |user: &UserConfig| trust.users.contains(&user.name);
    trust.admits_anybody() || config.users.iter().any(is_lifted)
}

/// The error for a server that other machines can reach at this address, but not use.
pub(crate) fn unprotected(config: &ServerConfig, at: IpAddr) -> ServerError {
    if let Some(file) = config.plain_acl.files.last() {
        let file = file.clone();
        return ServerError::NoAccounts { at, file };
    }
    let remedy = || format!("; {}", config.trust().remedy(TrustedNetwork::Private));
    let mut remedy = trust_would_admit(config).then(remedy).unwrap_or_default();
    let mut keys = config.foreign.keys.iter();
    if keys.any(|it| it.place.starts_with(WEB_ACCESS)) {
        remedy += &format!("; as in Bitnami's newer images, its user needs {WEB_ACCESS}=true");
    }
    ServerError::UnprotectedListener { at, remedy }
}

/// Computes slow hashes, and may read the definitions.
pub fn changes(
    topology: &Topology,
    config: &ServerConfig,
    history: UserHistory<'_>,
) -> Result<UserChanges, ServerError> {
    let defined = &DefinedUsers::of(config);
    let has_default_users = !config.has_own_users() && config.access.default_users;
    let mut names: HashSet<&str> = config.users.iter().map(|user| &*user.name).collect();
    let mut defaults = default_users(topology, defined);
    defaults.retain(|name| has_default_users && !names.contains(name));
    names.extend(defaults.iter().copied());
    let is_replaced = |user: &UserSpec| {
        user.origin == UserOrigin::Configuration
            || (is_built_in(user) && (!has_default_users || defined.displace(&user.name)))
    };
    let mut changes = UserChanges::default();
    for user in topology.users() {
        if !names.contains(&*user.name) && is_replaced(user) {
            changes.delete(&user.name);
        }
    }
    for name in defaults {
        let known = topology.user(name).map(|known| &**known);
        if !known.is_some_and(is_built_in) {
            changes.set(known, default_user(name)?);
        }
    }
    if changes.sets(GUEST) && !topology.has_had_users() {
        // RabbitMQ's settings have secured it while it had no user at all.
        changes.notes.extend(SECURED.switch(topology, false));
    }
    changes.complete(&UserEntries {
        topology,
        config,
        history,
        defined,
    })
}

/// Whether [`amendments`] has anything to do. Computes no slow hash.
pub(crate) fn need_amendments(topology: &Topology, config: &ServerConfig) -> bool {
    user_entries::lack_record(topology, config)
        || !DefaultLogins::of(config)
            .changes(topology, false)
            .is_empty()
        || !displaced(topology, &DefinedUsers::of(config)).is_empty()
}

/// For a cluster that has this configuration in effect: what an earlier release has left undone when it applied it, or
/// what other definitions require. It takes each difference between a user and its entry for a command.
pub(crate) fn amendments(
    topology: &Topology,
    config: &ServerConfig,
) -> Result<UserChanges, ServerError> {
    let (defined, history) = (&DefinedUsers::of(config), UserHistory::SameSettings);
    let mut changes = UserChanges::default();
    for name in displaced(topology, defined) {
        changes.delete(name);
    }
    changes.complete(&UserEntries {
        topology,
        config,
        history,
        defined,
    })
}

fn displaced(topology: &Topology, defined: &DefinedUsers<'_>) -> Vec<&'static str> {
    let exists = |name: &str| topology.user(name).is_some_and(|user| is_built_in(user));
    let names = DEFAULT_USERS.into_iter();
    names
        .filter(|name| exists(name) && defined.displace(name))
        .collect()
}

/// Gives those of these users that need no permission, and are no administrators, stored ones for the virtual hosts
/// that they can enter now. Such a user is new, has lost the tag, or comes from release 0.6.0 or earlier.
pub fn confinement<'t>(
    topology: &'t Topology,
    users: impl Iterator<Item = &'t Arc<UserSpec>>,
) -> Vec<(NamespaceId, TopologyChange)> {
    let mut changes = Vec::new();
    for user in users {
        if user.needs_permissions || has_tag(user) {
            continue;
        }
        for id in topology.namespaces().map(|namespace| namespace.id) {
            if let NamespaceAccess::Full = topology.scope(id).access(&user.name) {
                let spec = PermissionSpec::everything(Arc::clone(&user.name), id);
                changes.push((id, TopologyChange::SetPermission(spec)));
            }
        }
        let mut confined = UserSpec::clone(user);
        confined.needs_permissions = true;
        if is_built_in(user) {
            confined.origin = UserOrigin::Configuration;
        }
        changes.push((NamespaceId::DEFAULT, TopologyChange::SetUser(confined)));
    }
    changes
}

/// The permissions that the entries give to new users in the virtual hosts of this topology.
pub(crate) fn permissions(topology: &Topology, config: &ServerConfig) -> Vec<PermissionSpec> {
    let mut given = Vec::new();
    for entry in &config.users {
        let name = &*entry.name;
        if let Some(listed) = &entry.permissions {
            given.extend(
                listed
                    .iter()
                    .filter_map(|it| listed_permission(topology, name, it)),
            );
        } else if !only_watches(entry) && !entry.tags.iter().any(|tag| tag == ADMINISTRATOR) {
            given.extend(
                topology
                    .namespaces()
                    .map(|it| PermissionSpec::everything(name, it.id)),
            );
        }
    }
    given
}

/// `None` if its virtual host does not exist.
fn listed_permission(
    topology: &Topology,
    user: &str,
    listed: &PermissionConfig,
) -> Option<PermissionSpec> {
    Some(PermissionSpec {
        namespace: topology.namespace(&listed.vhost)?.id,
        configure: listed.configure.as_str().into(),
        write: listed.write.as_str().into(),
        read: listed.read.as_str().into(),
        ..PermissionSpec::new(user)
    })
}

fn only_watches(entry: &UserConfig) -> bool {
    let acts = |tag: &String| ACTING_TAGS.contains(&&**tag) || tag.starts_with(GROUP_TAG_PREFIX);
    entry.tags.iter().any(|tag| tag == "monitoring") && !entry.tags.iter().any(acts)
}

/// The administrators in this node's own `[[users]]`. A node that has no stored users checks logins against these.
#[derive(PartialEq)]
pub struct ConfiguredAdministrators {
    entries: Vec<UserConfig>,
    hashing: PasswordHashing,
}

impl ConfiguredAdministrators {
    pub fn of_node(handle: &ControlHandle) -> Result<ConfiguredAdministrators, LoopEnded> {
        handle.ask_in_any_role(|view| {
            let entries = view.config.users.iter();
            let entries = entries.filter(|user| user.tags.iter().any(|tag| tag == ADMINISTRATOR));
            ConfiguredAdministrators {
                entries: entries.cloned().collect(),
                hashing: view.config.access.password_hashing,
            }
        })
    }

    /// Computes slow hashes. It fails only if the system has no random numbers.
    pub fn users(&self) -> Result<Vec<UserSpec>, ServerError> {
        let user = |entry| {
            Ok(spec(
                entry,
                &password_hash(entry, None, self.hashing)?,
                None,
            ))
        };
        self.entries.iter().map(user).collect()
    }
}

/// The rule for new passwords that is in effect.
pub fn password_rule(handle: &ControlHandle) -> Result<PasswordRule, LoopEnded> {
    handle.ask(|view| view.event_loop.access.password_rule.clone())
}

/// A slow hash would protect nothing, because everybody knows the password, and delay the start.
fn default_user(name: &str) -> Result<UserSpec, ServerError> {
    Ok(UserSpec {
        tags: vec![ADMINISTRATOR.into()],
        loopback_only: true,
        ..UserSpec::configured(name, &password::fast_hash(name.as_bytes())?)
    })
}

/// Keeps `known_hash` if the password is unchanged, unless it has another algorithm.
pub(super) fn password_hash(
    user: &UserConfig,
    known_hash: Option<&str>,
    hashing: PasswordHashing,
) -> Result<String, ServerError> {
    Ok(match &user.password {
        None => String::new(),
        Some(PasswordConfig::Hash(hash)) => hash.clone(),
        Some(PasswordConfig::Clear(password)) => {
            // With a fast hash, `is_built_in` would take this user for one that the server has created.
            let looks_built_in = user.loopback_only && *password == user.name;
            let hashing = if looks_built_in {
                PasswordHashing::Argon2id
            } else {
                hashing
            };
            let password = password.as_bytes();
            let is_kept =
                |hash: &&str| hashing.is_used_by(hash) && password::verify(password, hash);
            match known_hash.filter(is_kept) {
                Some(hash) => hash.into(),
                None => hashing.hash(password)?,
            }
        }
    })
}

pub(super) fn signing_secret(user: &UserConfig) -> Option<SigningSecret> {
    let secret = user.secret_key.as_ref();
    secret.map(|secret| SigningSecret::new(&secret.0))
}

pub(super) fn tags(user: &UserConfig) -> Vec<Arc<str>> {
    user.tags.iter().map(|tag| tag.as_str().into()).collect()
}

/// Converts a user for the topology. The limits and restrictions that commands have set stay.
pub(super) fn spec(user: &UserConfig, password_hash: &str, known: Option<&UserSpec>) -> UserSpec {
    UserSpec {
        signing_secret: signing_secret(user),
        tags: tags(user),
        loopback_only: user.loopback_only,
        needs_permissions: user.permissions.is_some()
            || only_watches(user)
            || known.is_some_and(|known| known.needs_permissions),
        is_disabled: known.is_some_and(|known| known.is_disabled),
        connections_max: known.and_then(|known| known.connections_max),
        channels_max: known.and_then(|known| known.channels_max),
        publish_rate: known.map(|known| known.publish_rate).unwrap_or_default(),
        home: user
            .home
            .as_deref()
            .map(Arc::from)
            .or_else(|| known?.home.clone()),
        ..UserSpec::configured(&user.name, password_hash)
    }
}

#[cfg(test)]
mod tests {
    use broker::topology::TopologyFact;

    use super::*;
    use config::SecretKey;

    fn empty() -> Topology {
        broker::node::Node::new(engine::node_config())
            .topology()
            .clone()
    }

    /// Starts with these users and returns the changes.
    fn start(topology: &mut Topology, configured: &[UserConfig]) -> Vec<String> {
        let mut told = Vec::new();
        let config = ServerConfig {
            users: configured.to_vec(),
            ..ServerConfig::default()
        };
        let planned = changes(topology, &config, UserHistory::NONE).unwrap();
        for change in &planned.users {
            match change {
                TopologyChange::SetUser(spec) => told.push(format!("+{}", spec.name)),
                TopologyChange::DeleteUser { name } => told.push(format!("-{name}")),
                other => panic!("{other:?} is not about a user"),
            }
        }
        *topology = changed(topology, planned.in_order(topology));
        told
    }

    #[test]
    fn a_server_with_a_backend_needs_no_user_and_has_no_anonymous_one() {
        let text = "logins.http.url = 'http://127.0.0.1:1'";
        let config = ServerConfig::parse("troika.toml".as_ref(), text, [], []).unwrap();
        assert!(admit_others(&config) && anonymous(&config).networks.is_empty());
        let mut topology = empty();
        start(&mut topology, &[]);
        let changes = changes(&topology, &config, UserHistory::NONE)
            .unwrap()
            .users;
        let is_deletion = |change| matches!(change, &TopologyChange::DeleteUser { .. });
        assert_eq!(Vec::from_iter(changes.iter().map(is_deletion)), [true; 2]);
    }

    #[test]
    fn the_default_users_exist_until_one_is_configured() {
        let mut topology = empty();
        assert_eq!(start(&mut topology, &[]), ["+guest", "+admin"]);
        assert_eq!(start(&mut topology, &[]), [""; 0]);
        let ann = [UserConfig::new("ann", "one")];
        assert_eq!(start(&mut topology, &ann), ["-admin", "-guest", "+ann"]);
        assert_eq!(start(&mut topology, &[]), ["-ann"]);
        // A configured user may have the name of a default one, without its restrictions.
        let mut topology = empty();
        start(&mut topology, &[]);
        let client = [UserConfig::new("guest", "sesame")];
        assert_eq!(start(&mut topology, &client), ["-admin", "+guest"]);
        assert!(!topology.user("guest").unwrap().loopback_only);
    }

    #[test]
    fn a_user_is_changed_when_it_differs() {
        let mut topology = empty();
        let one = UserConfig::new("ann", "one");
        start(&mut topology, std::slice::from_ref(&one));
        let signing = UserConfig {
            secret_key: Some(SecretKey("signing".into())),
            ..one.clone()
        };
        let tagged = UserConfig {
            tags: vec!["x".into()],
            ..one.clone()
        };
        for (user, changed) in [
            (one.clone(), &[][..]),
            (UserConfig::new("ann", "two"), &["+ann"]),
            (tagged, &["+ann"]),
            (signing.clone(), &["+ann"]),
            (signing, &[]),
            (one, &["+ann"]),
        ] {
            let users = [user];
            assert_eq!(start(&mut topology, &users), changed, "{users:?}");
        }
        assert_eq!(topology.user("ann").unwrap().signing_secret, None);
    }

    #[test]
    fn a_user_made_at_run_time_stays() {
        let mut topology = empty();
        start(&mut topology, &[]);
        topology.apply(&TopologyFact::UserSet(UserSpec {
            origin: UserOrigin::Runtime,
            ..UserSpec::configured("ops", "hash")
        }));
        assert_eq!(start(&mut topology, &[]), [""; 0]);
        let ann = [UserConfig::new("ann", "one")];
        assert_eq!(start(&mut topology, &ann), ["-admin", "-guest", "+ann"]);
        assert_eq!(start(&mut topology, &[]), ["-ann"]);
        assert!(topology.user("ops").is_some());
    }

    #[test]
    fn a_default_user_that_an_operator_changed_or_deleted_is_left_alone() {
        let mut topology = empty();
        start(&mut topology, &[]);
        let name = Arc::from("admin");
        topology.apply(&TopologyFact::UserRemoved { name });
        assert_eq!(start(&mut topology, &[]), [""; 0]);
        topology.apply(&TopologyFact::UserSet(UserSpec {
            origin: UserOrigin::Runtime,
            ..UserSpec::configured("guest", "another hash")
        }));
        assert_eq!(start(&mut topology, &[]), [""; 0]);
        let name = Arc::from("guest");
        topology.apply(&TopologyFact::UserRemoved { name });
        assert_eq!(
            start(&mut topology, &[]),
            [""; 0],
            "even if no user is left"
        );
    }

    #[test]
    fn new_tags_do_not_keep_a_default_password() {
        let mut topology = empty();
        start(&mut topology, &[]);
        topology.apply(&TopologyFact::UserSet(UserSpec {
            origin: UserOrigin::Runtime,
            tags: vec!["monitoring".into()],
            ..UserSpec::clone(topology.user("admin").unwrap())
        }));
        assert_eq!(start(&mut topology, &[]), [""; 0]);
        let ann = [UserConfig::new("ann", "one")];
        assert_eq!(start(&mut topology, &ann), ["-admin", "-guest", "+ann"]);
    }

    #[test]
    fn a_secret_key_that_is_the_password_ends_with_it() {
        let hash = |password: &str| password::fast_hash(password.as_bytes()).unwrap();
        for (name, secret, new_hash, is_kept) in [
            ("ann", "old", hash("new"), false),
            ("ann", "old", String::new(), false),
            ("ann", "old", hash("old"), true),
            ("ann", "own", hash("new"), true),
            ("ann", "ann", hash("new"), true),
            ("admin", "admin", hash("new"), false),
        ] {
            let known = UserSpec {
                signing_secret: Some(SigningSecret::new(secret)),
                ..UserSpec::configured(name, &hash("old"))
            };
            let after = secret_after_change(&known, &new_hash);
            assert_eq!(after.is_some(), is_kept, "{name} {secret}");
        }
    }

    #[test]
    fn credentials_are_needed_as_soon_as_there_is_a_user() {
        let networks = |text: &str| {
            let path = std::path::Path::new("troika.toml");
            let config = ServerConfig::parse(path, text, [], []).unwrap();
            let networks = anonymous(&config).networks;
            networks.iter().map(Network::to_string).collect::<Vec<_>>()
        };
        let user = "[[users]]\nname = \"ann\"\npassword = \"one\"\n";
        let access = "[access]\nanonymous_networks = [\"10.0.0.0/8\"]\n";
        assert_eq!(networks(""), ["127.0.0.0/8", "::1/128"]);
        assert_eq!(networks(user), [""; 0]);
        assert_eq!(networks(access), ["10.0.0.0/8"]);
        assert_eq!(networks(&format!("{access}{user}")), ["10.0.0.0/8"]);
        assert_eq!(networks("access.anonymous_networks = []"), [""; 0]);
    }
}
