//! Starts, commands and upgrades of a server with RabbitMQ's settings.

use std::fs;

use broker::node::Node;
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
        self.start_with(&config);
        for user in &config.users {
            self.audit(
                "set user",
                &user.name,
                json!({ "password": "set", "tags": [] }),
            );
        }
    }

    /// As a new leader of a cluster whose files are unchanged.
    fn lead(&mut self, conf: &str) -> String {
        let config = self.config(conf);
        assert!(users::need_amendments(&self.topology, &config));
        let logins = self.apply(users::amendments(&self.topology, &config).unwrap());
        assert!(!users::need_amendments(&self.topology, &config));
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
    for (pattern, lacking) in [("^a", 1), ("^b", 0)] {
        let config = server.config(&limited(pattern));
        server.start_with(&config);
        assert_eq!(users::permissions(&server.topology, &config).len(), lacking);
    }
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
        assert!(!server.topology.parameter(RECORD).unwrap().contains(secret));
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
    use broker::topology::{NamespaceSpec, QueueType};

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
