//! Starts, commands and upgrades of a server with configured users.

use std::fs;

use broker::id::NamespaceId;
use broker::node::Node;
use broker::topology::{NamespaceSpec, PermissionSpec, TopologyChange};
use serde_json::json;

use super::*;
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::default_logins::is_secured;
use crate::setup::node_config::try_out;
use crate::setup::vhosts;

const APP: &str = "default_user = app\ndefault_pass = one\n";
const DEFINED: &str = "management.load_definitions = DIR/users.json\n";
const PASSWORDS: [&str; 5] = ["guest", "admin", "one", "two", "own"];

struct Installation {
    dir: tempfile::TempDir,
    topology: Topology,
    audited: Vec<AuditRow>,
}

impl Installation {
    /// `defined` is the only user of the definitions.
    fn new(defined: &str) -> Installation {
        let dir = tempfile::tempdir().unwrap();
        let users = json!({ "users": [{ "name": defined }] });
        fs::write(dir.path().join("users.json"), users.to_string()).unwrap();
        let topology = Node::new(engine::node_config()).topology().clone();
        Installation {
            dir,
            topology,
            audited: Vec::new(),
        }
    }

    /// An empty text stands for no file of RabbitMQ.
    fn config(&self, conf: &str) -> ServerConfig {
        let (dir, file) = (self.dir.path(), self.dir.path().join("rabbitmq.conf"));
        fs::write(&file, conf.replace("DIR", dir.to_str().unwrap())).unwrap();
        let mut text = "access.password_hashing = 'sha256'\n".to_owned();
        text.extend((!conf.is_empty()).then(|| format!("rabbitmq.file = {file:?}")));
        ServerConfig::parse("troika.toml".as_ref(), &text, [], []).unwrap()
    }

    fn apply(&mut self, changes: UserChanges) -> String {
        let changes = changes.in_order(&self.topology);
        let Ok(results) = ApplyChanges::apply(&mut self.topology, changes);
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        self.logins()
    }

    fn start_with(&mut self, config: &ServerConfig) -> String {
        let vhosts = vhosts::changes(&self.topology, config);
        try_out(&mut self.topology, vhosts).unwrap();
        let history = UserHistory::Audited(&self.audited);
        let logins = self.apply(users::changes(&self.topology, config, history).unwrap());
        let again = users::changes(&self.topology, config, UserHistory::NONE).unwrap();
        assert_eq!(
            again.in_order(&self.topology),
            [],
            "the next start changes nothing"
        );
        logins
    }

    fn start(&mut self, conf: &str) -> String {
        self.start_with(&self.config(conf))
    }

    /// As release 0.5.0, which has reset the default user like any other, and kept `guest` beside definitions.
    fn start_earlier(&mut self, conf: &str) {
        let mut config = ServerConfig::default();
        let configured = self.config(conf);
        (config.users, config.access) = (configured.users, configured.access);
        config
            .users
            .iter_mut()
            .for_each(|user| user.initial = false);
        self.start_without_record(&config);
    }

    /// As the releases that have reset each user at a start, and let it enter all virtual hosts.
    fn start_without_record(&mut self, config: &ServerConfig) {
        self.start_with(config);
        let forget = TopologyChange::DeleteParameter {
            name: OWNED_RECORD.into(),
        };
        try_out(&mut self.topology, vec![forget]).unwrap();
        for user in &config.users {
            if user.permissions.is_none() {
                let revoke = TopologyChange::DeletePermission {
                    user: user.name.as_str().into(),
                };
                let mut spec = UserSpec::clone(self.topology.user(&user.name).unwrap());
                if std::mem::take(&mut spec.needs_permissions) {
                    try_out(
                        &mut self.topology,
                        vec![revoke, TopologyChange::SetUser(spec)],
                    )
                    .unwrap();
                }
            }
            self.audit(
                "set user",
                &user.name,
                json!({ "password": "set", "tags": [] }),
            );
        }
    }

    /// As a new leader of a cluster whose files are unchanged.
    fn lead(&mut self, conf: &str) -> String {
        self.lead_with(&self.config(conf))
    }

    fn lead_with(&mut self, config: &ServerConfig) -> String {
        assert!(users::need_amendments(&self.topology, config));
        let logins = self.apply(users::amendments(&self.topology, config).unwrap());
        assert!(!users::need_amendments(&self.topology, config));
        logins
    }

    fn audit(&mut self, action: &str, name: &str, value: serde_json::Value) {
        let row = json!({ "time": "", "way": "operator", "action": action, "name": name, "value": value });
        self.audited.push(serde_json::from_value(row).unwrap());
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut UserSpec)) {
        let known = self.topology.user(name);
        let mut user = known.map_or(UserSpec::created(name), |it| UserSpec::clone(it));
        change(&mut user);
        try_out(&mut self.topology, vec![TopologyChange::SetUser(user)]).unwrap();
        self.audit("set user", name, json!({}));
    }

    /// Gives a user the password `own`, and creates it if necessary.
    fn set_password(&mut self, name: &str) {
        let hash = password::fast_hash(b"own").unwrap();
        self.change(name, |user| user.password_hash = hash.into());
        self.audit("set user", name, json!({ "password": "set" }));
    }

    fn add_vhost(&mut self, name: &str) {
        let change = TopologyChange::SetNamespace(NamespaceSpec::new(name));
        try_out(&mut self.topology, vec![change]).unwrap();
    }

    /// Lets a user read these names in `/`, and do nothing else there.
    fn limit(&mut self, name: &str, read: &str) {
        let (read, none) = (read.into(), PermissionSpec::new(name));
        let change = TopologyChange::SetPermission(PermissionSpec { read, ..none });
        try_out(&mut self.topology, vec![change]).unwrap();
        self.audit("set permission", name, json!({}));
    }

    /// What a user may read in each virtual host that it may enter.
    fn reads(&self, name: &str) -> String {
        let read = self.topology.namespaces().filter_map(|namespace| {
            let pattern = match self.topology.scope(namespace.id).access(name) {
                NamespaceAccess::Refused => return None,
                NamespaceAccess::Limited(permission) => &*permission.spec.read,
                NamespaceAccess::Full => "all",
            };
            Some(format!("{}={pattern}", namespace.spec.name))
        });
        Vec::from_iter(read).join(" ")
    }

    fn delete(&mut self, name: &str) {
        let change = TopologyChange::DeleteUser { name: name.into() };
        try_out(&mut self.topology, vec![change]).unwrap();
        self.audit("delete user", name, json!(null));
    }

    /// With `anonymous` unless the server is secured.
    fn logins(&self) -> String {
        let login = |user: &std::sync::Arc<UserSpec>| {
            let is_right = |it: &&str| password::verify(it.as_bytes(), &user.password_hash);
            format!(
                "{}:{}",
                user.name,
                PASSWORDS.into_iter().find(is_right).unwrap()
            )
        };
        let mut logins = Vec::from_iter(self.topology.users().map(login));
        logins.extend((!is_secured(&self.topology)).then(|| "anonymous".into()));
        logins.join(" ")
    }
}

#[test]
fn a_first_value_undoes_no_command_and_a_changed_one_applies() {
    let mut server = Installation::new("");
    assert_eq!(server.start(APP), "app:one");
    server.set_password("app");
    server.change("app", |user| user.tags.clear());
    assert_eq!(server.start(APP), "app:own");
    assert_eq!(server.start(""), "app:own");
    assert_eq!(server.start(APP), "app:own");
    assert_eq!(server.start(&APP.replace("one", "two")), "app:two");
    assert!(server.topology.user("app").unwrap().tags.is_empty());
    server.delete("app");
    assert_eq!(server.start(&APP.replace("one", "two")), "");
    assert_eq!(server.start(APP), "");
    assert_eq!(server.start(""), "");
    assert_eq!(server.start(&APP.replace("one", "two")), "app:two");
}

#[test]
fn permissions_are_first_values_too() {
    let limited = |pattern| format!("{APP}default_permissions.configure = {pattern}");
    let mut server = Installation::new("");
    server.start(&limited("^a"));
    let revoke = TopologyChange::DeletePermission { user: "app".into() };
    try_out(&mut server.topology, vec![revoke]).unwrap();
    for (pattern, expected) in [("^a", ""), ("^b", "/=.*")] {
        server.start(&limited(pattern));
        assert_eq!(server.reads("app"), expected);
    }
}

/// With an entry for `app`, which has these further lines.
fn entry(password: &str, more: &str) -> ServerConfig {
    let text = format!(
        "access.password_hashing = 'sha256'\n[[users]]\nname = 'app'\npassword = '{password}'\n{more}"
    );
    ServerConfig::parse("troika.toml".as_ref(), &text, [], []).unwrap()
}

/// The key `permissions`, from pairs of a virtual host and a pattern for `read`.
fn listing(permissions: &[(&str, &str)]) -> String {
    let table = |(vhost, read): &(&str, &str)| {
        format!("{{ vhost = '{vhost}', configure = '', write = '', read = '{read}' }}")
    };
    format!(
        "permissions = [{}]",
        Vec::from_iter(permissions.iter().map(table)).join(", ")
    )
}

#[test]
fn an_entry_undoes_no_command_and_takes_its_user_along() {
    let mut server = Installation::new("");
    let tagged = entry("one", "tags = ['administrator']\nsecret_key = 'key'");
    assert_eq!(server.start_with(&tagged), "app:one anonymous");
    server.set_password("app");
    server.change("app", |user| {
        (user.tags, user.signing_secret, user.is_disabled) = (Vec::new(), None, true);
    });
    assert_eq!(server.start_with(&tagged), "app:own anonymous");
    let rotated = entry("two", "tags = ['administrator']\nsecret_key = 'key'");
    assert_eq!(server.start_with(&rotated), "app:two anonymous");
    let app = server.topology.user("app").unwrap();
    assert!(app.tags.is_empty() && app.signing_secret.is_none() && app.is_disabled);
    assert_eq!(server.start(""), "");
    assert_eq!(server.start_with(&tagged), "app:one");
    server.delete("app");
    assert_eq!(server.start_with(&tagged), "");
    assert_eq!(server.start_with(&rotated), "");
}

#[test]
fn only_an_administrator_enters_later_virtual_hosts() {
    for (tags, expected) in [
        ("", "/=.*"),
        ("'management'", "/=.*"),
        ("'activemq-only', 'group:shop'", "/=.*"),
        ("'monitoring', 'console'", "/=.*"),
        ("'monitoring'", ""),
        ("'monitoring', 'management', 'prometheus'", ""),
        ("'administrator'", "/=all later=all"),
    ] {
        let (mut server, config) = (
            Installation::new(""),
            entry("one", &format!("tags = [{tags}]")),
        );
        server.start_with(&config);
        server.add_vhost("later");
        server.start_with(&config);
        assert_eq!(server.reads("app"), expected, "{tags}");
        let revoke = TopologyChange::DeletePermission { user: "app".into() };
        try_out(&mut server.topology, vec![revoke]).unwrap();
        server.start_with(&entry("two", ""));
        let is_refused = |it| matches!(it, NamespaceAccess::Refused);
        assert!(
            is_refused(server.topology.scope(NamespaceId::DEFAULT).access("app")),
            "{tags}"
        );
        server.add_vhost("last");
        assert!(!server.reads("app").contains("last"), "{tags}");
    }
}

#[test]
fn listed_permissions_replace_those_that_the_entry_gave() {
    let mut server = Installation::new("");
    server.add_vhost("a");
    server.add_vhost("b");
    let mut start = |more: &str, command: Option<&str>| {
        server.start_with(&entry("one", more));
        let found = server.reads("app");
        if let Some(read) = command {
            server.limit("app", read);
        }
        found
    };
    assert_eq!(start("", None), "/=.* a=.* b=.*");
    assert_eq!(
        start(&listing(&[("/", "x"), ("a", "x")]), Some("own")),
        "/=x a=x"
    );
    assert_eq!(
        start(&listing(&[("/", "x"), ("b", "y")]), None),
        "/=own b=y"
    );
    assert_eq!(start("", None), "/=own b=y");
}

#[test]
fn users_of_an_earlier_release_keep_their_rights_and_get_no_more() {
    for upgrade in [Installation::start_with, Installation::lead_with] {
        let (mut server, config) = (Installation::new(""), entry("one", "tags = ['monitoring']"));
        server.start_without_record(&config);
        server.add_vhost("a");
        server.limit("app", "own");
        server.set_password("app");
        assert_eq!(server.reads("app"), "/=own a=all");
        assert_eq!(upgrade(&mut server, &config), "app:own anonymous");
        server.add_vhost("later");
        assert_eq!(server.start_with(&config), "app:own anonymous");
        assert_eq!(server.reads("app"), "/=own a=.*");
    }
}

#[test]
fn an_entry_that_changes_with_the_upgrade_applies_where_no_command_has() {
    let mut server = Installation::new("");
    server.start_without_record(&entry("one", &listing(&[("/", "x"), ("a", "x")])));
    server.audit("set permission", "app", json!({}));
    server.limit("app", "own");
    let edited = entry("two", &listing(&[("/", "x"), ("a", "y")]));
    assert_eq!(server.start_with(&edited), "app:two anonymous");
    assert_eq!(server.reads("app"), "/=own a=y");
}

#[test]
fn an_upgrade_removes_the_secret_key_that_was_the_password() {
    let named = |key: &str| {
        let variables = [("USER", "app"), ("PASSWORD", "one"), ("SECRET_KEY", key)];
        let variables = variables.map(|(name, value)| (format!("TROIKA_{name}"), value.to_owned()));
        let text = "access.password_hashing = 'sha256'";
        ServerConfig::parse("troika.toml".as_ref(), text, variables, []).unwrap()
    };
    let key = |server: &Installation| server.topology.user("app").unwrap().signing_secret.clone();
    for upgrade in [Installation::start_with, Installation::lead_with] {
        let mut server = Installation::new("");
        server.start_without_record(&named("one"));
        upgrade(&mut server, &named(""));
        assert_eq!(key(&server), None);
        upgrade(&mut server, &named("one"));
        assert_eq!(key(&server), Some(SigningSecret::new("one")));
    }
}

#[test]
fn an_upgrade_closes_the_doors_that_have_outlasted_guest() {
    for upgrade in [Installation::start, Installation::lead] {
        let mut server = Installation::new("");
        server.start("");
        server.set_password("ops");
        server.change("ops", |user| user.tags = vec!["administrator".into()]);
        server.delete(GUEST);
        assert_eq!(upgrade(&mut server, ""), "ops:own");
    }
}

#[test]
fn a_taken_guest_outlasts_settings_that_name_networks() {
    let mut server = Installation::new("");
    let mut open = server.config("");
    open.foreign.rocketmq_file = Some("broker.conf".into());
    server.start_with(&open);
    server.set_password("ops");
    server.change("ops", |user| user.tags = vec!["administrator".into()]);
    server.delete(GUEST);
    assert_eq!(server.start_with(&open), "ops:own");
    let mut named = server.config("");
    named.access.anonymous_networks = Some(config::networks::Network::loopback());
    assert_eq!(server.start_with(&named), "ops:own anonymous");
    assert_eq!(server.start_with(&open), "ops:own");
}

#[test]
fn a_default_user_without_its_tag_enters_no_later_virtual_host() {
    let mut server = Installation::new("");
    server.start("");
    server.change(GUEST, |user| user.tags.clear());
    assert_eq!(server.start(""), "admin:admin guest:guest anonymous");
    server.add_vhost("later");
    assert_eq!(server.reads(GUEST), "/=.*");
    assert_eq!(server.start_with(&entry("one", "")), "app:one anonymous");
}

#[test]
fn what_remains_of_removed_settings_opens_nothing() {
    for rest in [
        "default_user = app",
        "default_pass = one",
        "default_user_tags.monitoring = true",
    ] {
        let mut server = Installation::new("");
        server.start(APP);
        assert_eq!(server.start(rest), "app:one", "{rest}");
        assert!(!server.topology.user("app").unwrap().loopback_only);
    }
}

#[test]
fn another_name_replaces_a_user_that_still_has_its_first_password() {
    let mut server = Installation::new("");
    server.start(APP);
    assert_eq!(server.start(&APP.replace("app", "bob")), "bob:one");
    server.set_password("bob");
    assert_eq!(server.start(APP), "app:one bob:own");
    server.start("");
    assert_eq!(
        server.start(&APP.replace("app", "eve")),
        "app:one bob:own eve:one"
    );
}

#[test]
fn definitions_with_users_replace_the_default_ones() {
    for conf in ["", APP, "default_user = guest\ndefault_pass = guest\n"] {
        let mut server = Installation::new("ann");
        assert_eq!(server.start(&format!("{conf}{DEFINED}")), "", "{conf}");
        server.set_password("ann");
        assert_eq!(server.start(conf), "ann:own", "{conf}");
    }
    for (conf, expected) in [("", "admin:admin guest:guest anonymous"), (APP, "app:one")] {
        let mut server = Installation::new("");
        fs::write(server.dir.path().join("users.json"), r#"{"users": []}"#).unwrap();
        assert_eq!(server.start(&format!("{conf}{DEFINED}")), expected);
    }
}

#[test]
fn an_outside_backend_leaves_only_rabbitmqs_default_user() {
    let conf = "auth_backends.1 = internal\nauth_backends.2 = http\nauth_http.user_path = http://127.0.0.1:1/u\n\
        auth_http.vhost_path = http://127.0.0.1:1/v\nauth_http.resource_path = http://127.0.0.1:1/r\n\
        auth_http.topic_path = http://127.0.0.1:1/t";
    let mut server = Installation::new("");
    server.start(conf);
    assert_eq!(
        Vec::from_iter(server.topology.users().map(|it| &*it.name)),
        [GUEST]
    );
}

#[test]
fn an_upgrade_mends_a_single_node_and_a_cluster() {
    type Commands = fn(&mut Installation);
    let (plain, guest) = (
        "heartbeat = 5\n",
        "default_user = guest\ndefault_pass = guest\n",
    );
    let harden: Commands = |it| {
        it.set_password("ops");
        it.change("ops", |user| user.tags = vec!["administrator".into()]);
        it.delete(GUEST);
    };
    let replace: Commands = |it| {
        it.set_password("ops");
        it.delete("app");
    };
    let cases: [(&str, &str, Commands, &str); 8] = [
        (APP, "", |it| it.set_password("app"), "app:own"),
        (APP, "", replace, "ops:own"),
        (plain, "", harden, "ops:own"),
        // Without `admin`, its operators would have no administrator.
        (plain, "", |it| it.delete(GUEST), "admin:admin"),
        (DEFINED, "ann", |_| {}, ""),
        (DEFINED, GUEST, |_| {}, "guest:guest anonymous"),
        (&format!("{guest}{DEFINED}"), "ann", |_| {}, ""),
        (&format!("{APP}{DEFINED}"), "ann", |_| {}, "app:one"),
    ];
    for (conf, defined, commands, expected) in cases {
        for upgrade in [Installation::start, Installation::lead] {
            let mut server = Installation::new(defined);
            server.start_earlier(conf);
            commands(&mut server);
            assert_eq!(upgrade(&mut server, conf), expected, "{conf}");
            assert_eq!(server.start(conf), expected, "{conf}");
        }
    }
}

#[test]
fn a_password_that_changes_with_the_upgrade_applies_unless_a_command_has_set_one() {
    for (has_command, expected) in [(false, "app:two"), (true, "app:own")] {
        let mut server = Installation::new("");
        server.start_earlier(APP);
        if has_command {
            server.set_password("app");
        }
        assert_eq!(server.start(&APP.replace("one", "two")), expected);
    }
}

#[test]
fn named_networks_need_no_credentials_on_a_secured_server() {
    let mut server = Installation::new("");
    server.start(APP);
    let mut config = server.config("");
    config.access.anonymous_networks = Some(config::networks::Network::loopback());
    assert_eq!(server.start_with(&config), "app:one anonymous");
}

#[test]
fn rocketmqs_first_user_keeps_a_later_secret_and_does_not_secure_the_server() {
    let mut server = Installation::new("");
    let mut start = |secret: &str, command: Option<&str>| {
        let text = format!(
            "access.password_hashing = 'sha256'\n[[users]]\nname = 'ops'\nsecret_key = '{secret}'\ninitial = true"
        );
        let config = ServerConfig::parse("troika.toml".as_ref(), &text, [], []).unwrap();
        let changes = users::changes(&server.topology, &config, UserHistory::NONE).unwrap();
        let changes = changes.in_order(&server.topology);
        let Ok(_) = ApplyChanges::apply(&mut server.topology, changes);
        assert!(!is_secured(&server.topology));
        assert!(
            !server
                .topology
                .parameter(INITIAL_RECORD)
                .unwrap()
                .contains(secret)
        );
        let found = server.topology.user("ops").unwrap().signing_secret.clone();
        if let Some(secret) = command {
            server.change("ops", |user| {
                user.signing_secret = Some(SigningSecret::new(secret))
            });
        }
        found.unwrap().reveal().to_owned()
    };
    assert_eq!(start("first-key", Some("rotated")), "first-key");
    assert_eq!(start("first-key", None), "rotated");
    assert_eq!(start("second-key", None), "second-key");
}

#[test]
fn a_start_undoes_no_command_for_the_default_vhost() {
    use broker::topology::QueueType;

    let mut server = Installation::new("");
    let shop = |server: &Installation| {
        let namespace = server.topology.namespace("shop");
        namespace.map(|it| NamespaceSpec::clone(&it.spec))
    };
    let conf = "default_vhost = shop\ndefault_permissions.configure = ^a\ndefault_queue_type = ";
    let [quorum, stream] = ["quorum", "stream"].map(|name| format!("{conf}{name}"));
    server.start(&quorum);
    assert_eq!(shop(&server).unwrap().queue_type, QueueType::Quorum);

    let mut changed = NamespaceSpec {
        description: "by command".into(),
        queue_type: QueueType::Classic,
        ..shop(&server).unwrap()
    };
    let command = TopologyChange::SetNamespace(changed.clone());
    try_out(&mut server.topology, vec![command]).unwrap();
    server.start(&quorum);
    assert_eq!(shop(&server), Some(changed.clone()));

    server.start(&stream);
    changed.queue_type = QueueType::Stream;
    assert_eq!(shop(&server), Some(changed));

    let name = "shop".into();
    try_out(
        &mut server.topology,
        vec![TopologyChange::DeleteNamespace { name }],
    )
    .unwrap();
    server.start(&stream);
    assert_eq!(shop(&server), None);
}

#[test]
fn a_hash_that_the_cluster_cannot_take_yet_keeps_no_other_user_out() {
    let hash = format!("pbkdf2${}${}", "A".repeat(22), "A".repeat(43));
    let text = format!(
        "access.password_hashing = 'sha256'\n\
         users = [{{ name = 'new', password_hash = '{hash}' }}, {{ name = 'app', password = 'one' }}]"
    );
    let mut config = ServerConfig::parse("troika.toml".as_ref(), &text, [], []).unwrap();
    let mut server = Installation::new("");
    for (version, expected) in [(6, ""), (7, &*hash)] {
        server.topology.set_machine_version(version);
        let changes = users::changes(&server.topology, &config, UserHistory::NONE).unwrap();
        let changes = changes.in_order(&server.topology);
        let Ok(results) = ApplyChanges::apply(&mut server.topology, changes);
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert_eq!(
            &*server.topology.user("new").unwrap().password_hash,
            expected
        );
        assert!(password::verify(
            b"one",
            &server.topology.user("app").unwrap().password_hash
        ));
    }
    config.access.password_hashing = PasswordHashing::Pbkdf2;
    let mut server = Installation::new("");
    server.topology.set_machine_version(6);
    let changes = users::changes(&server.topology, &config, UserHistory::NONE).unwrap();
    try_out(&mut server.topology, changes.users).unwrap();
}
