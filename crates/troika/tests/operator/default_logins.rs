//! What secures RabbitMQ secures a server in its place, also after a restart.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::default_passwords::troika;
use crate::http::call;
use crate::mq_scripts::send;
use crate::server::{OperatorServer, command};

const LOGINS: [&str; 5] = [
    "guest:guest",
    "admin:admin",
    "app:first",
    "app:own",
    "guest:own",
];

struct RunningServer {
    server: OperatorServer,
    api: SocketAddr,
    remoting: SocketAddr,
}

/// With this `rabbitmq.conf`, if it is not empty.
fn start(dir: &Path, conf: &str, variables: &[(&str, &str)]) -> RunningServer {
    let mut command = command(dir);
    command.envs(variables.iter().copied());
    if !conf.is_empty() {
        fs::write(dir.join("rabbitmq.conf"), conf).unwrap();
        command.args(["--config", "rabbitmq.conf"]);
    }
    let mut server = OperatorServer::of(command, dir.join("log"));
    let line = server.line();
    let [api, remoting] = ["management=", "remoting="].map(|name| {
        let address = line.split_whitespace().find_map(|it| it.strip_prefix(name));
        address
            .unwrap_or_else(|| panic!("{}", server.log()))
            .parse()
            .unwrap()
    });
    RunningServer {
        server,
        api,
        remoting,
    }
}

impl RunningServer {
    /// Who gets in.
    fn logins(&self) -> String {
        let works = |login: &&str| {
            call(self.api, &BASE64.encode(login), "GET", "/whoami", "").status == 200
        };
        let mut logins = Vec::from_iter(LOGINS.into_iter().filter(works));
        logins.extend((send(self.remoting) == Some(0)).then_some("anonymous"));
        logins.join(" ")
    }

    fn last_logins(mut self) -> String {
        let logins = self.logins();
        self.server.process.end();
        logins
    }
}

#[test]
fn the_default_user_keeps_a_new_password_and_outlasts_its_variables() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let variables = [
        ("RABBITMQ_DEFAULT_USER", "app"),
        ("RABBITMQ_DEFAULT_PASS", "first"),
    ];
    let running = start(dir, "", &variables);
    assert_eq!(running.logins(), "app:first");
    troika(dir, "rabbitmqctl change_password app own");
    assert_eq!(running.last_logins(), "app:own");
    assert_eq!(start(dir, "", &variables).last_logins(), "app:own");
    assert_eq!(start(dir, "", &[]).last_logins(), "app:own");
}

#[test]
fn admin_and_anonymous_clients_end_with_guest() {
    const CONF: &str = "heartbeat = 30";
    for (conf, hardening, expected) in [
        (CONF, "rabbitmqctl delete_user guest", ""),
        (CONF, "rabbitmqctl change_password guest own", "guest:own"),
        (CONF, "definitions import guest.json", "guest:own"),
        // Without RabbitMQ's settings, the operator may be one of ActiveMQ or RocketMQ.
        ("", "rabbitmqctl delete_user guest", "admin:admin anonymous"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let guest = r#"{"users": [{"name": "guest", "password": "own", "tags": "management"}]}"#;
        fs::write(dir.join("guest.json"), guest).unwrap();
        let running = start(dir, conf, &[]);
        troika(dir, "rabbitmqctl add_user ann sesame");
        assert_eq!(running.logins(), "guest:guest admin:admin anonymous");
        troika(dir, hardening);
        assert_eq!(running.last_logins(), expected, "{hardening}");
        assert_eq!(start(dir, "", &[]).last_logins(), expected, "{hardening}");
    }
}

#[test]
fn only_the_users_of_the_definitions_exist() {
    let dir = tempfile::tempdir().unwrap();
    let users = r#"{"users": [{"name": "app", "password": "own", "tags": "administrator"}]}"#;
    fs::write(dir.path().join("users.json"), users).unwrap();
    let conf = "loopback_users.guest = false\nmanagement.load_definitions = users.json";
    assert_eq!(start(dir.path(), conf, &[]).last_logins(), "app:own");
}
