//! What commands take away stays away, with all files and also after a restart.

use std::fs;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::control::json;
use crate::default_passwords::troika;
use crate::http::call;
use crate::mq_scripts::send;
use crate::server::{OperatorServer, command};
use crate::waiting::dial;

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
    stomp: SocketAddr,
}

/// With this `rabbitmq.conf`, if it is not empty.
fn start(dir: &Path, conf: &str, variables: &[(&str, &str)]) -> RunningServer {
    let mut command = command(dir);
    command.envs(variables.iter().copied());
    command.env("TROIKA__LISTENERS__STOMP", "0");
    if !conf.is_empty() {
        fs::write(dir.join("rabbitmq.conf"), conf).unwrap();
        command.args(["--config", "rabbitmq.conf"]);
    } else if dir.join("rabbitmq.conf").exists() {
        command.arg("--forget-settings");
    }
    let mut server = OperatorServer::of(command, dir.join("log"));
    let line = server.line();
    let [api, remoting, stomp] = ["management=", "remoting=", "stomp="].map(|name| {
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
        stomp,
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
        ("", "rabbitmqctl delete_user guest", ""),
        ("", "user password guest --password own", "guest:own"),
        ("", "rabbitmqctl clear_password guest", ""),
        ("", "definitions import disabled.json", ""),
        (
            "",
            "rabbitmqctl set_user_tags guest; permission delete guest",
            "",
        ),
        (
            "",
            "rabbitmqctl set_user_tags guest; permission set guest ^$ ^$ ^$",
            "",
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let guest = r#"{"users": [{"name": "guest", "password": "own", "tags": "management"}]}"#;
        fs::write(dir.join("guest.json"), guest).unwrap();
        let disabled = guest.replace(r#""own""#, r#""guest", "disabled": true"#);
        fs::write(dir.join("disabled.json"), disabled).unwrap();
        let running = start(dir, conf, &[]);
        troika(dir, "rabbitmqctl add_user ann sesame");
        assert_eq!(running.logins(), "guest:guest admin:admin anonymous");
        for words in hardening.split("; ") {
            troika(dir, words);
        }
        assert_eq!(running.last_logins(), expected, "{hardening}");
        assert_eq!(start(dir, "", &[]).last_logins(), expected, "{hardening}");
    }
}

#[test]
fn guest_takes_along_what_other_files_leave_open_but_not_what_a_setting_names() {
    const XML: &str = "<beans><broker xmlns='http://activemq.apache.org/schema/core'/></beans>";
    for (settings, expected) in [
        ("activemq.file = 'activemq.xml'", [false, false]),
        ("rocketmq.file = 'broker.conf'", [false, false]),
        ("access.activemq_anonymous = true", [true, false]),
        ("access.anonymous_networks = '127.0.0.0/8'", [true, true]),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        fs::write(dir.join("activemq.xml"), XML).unwrap();
        fs::write(dir.join("broker.conf"), "brokerName = broker-a").unwrap();
        fs::write(dir.join("troika.toml"), settings).unwrap();
        let open = |it: &RunningServer| [admits_stomp(it.stomp), send(it.remoting) == Some(0)];
        let running = start(dir, "", &[]);
        assert_eq!(open(&running), [true; 2], "{settings}");
        troika(dir, "user delete guest");
        assert_eq!(open(&running), expected, "{settings}");
        assert!(!running.last_logins().contains("admin"), "{settings}");
        assert_eq!(open(&start(dir, "", &[])), expected, "{settings}");
    }
}

fn admits_stomp(address: SocketAddr) -> bool {
    let (mut stream, mut answer) = (dial(address), [0; 5]);
    stream
        .write_all(b"CONNECT\naccept-version:1.2\n\n\0")
        .unwrap();
    stream.read_exact(&mut answer).is_ok() && answer == *b"CONNE"
}

#[test]
fn a_restart_keeps_a_new_password_wherever_the_user_is_configured() {
    let variables = [("TROIKA_USER", "app"), ("TROIKA_PASSWORD", "first")];
    for (settings, variables) in [
        (
            "[[users]]\nname = 'app'\npassword = 'first'\ntags = ['management']",
            &[][..],
        ),
        (
            "definitions.file = 'users.json'\naccess.default_users = false\naccess.anonymous_networks = []",
            &[],
        ),
        ("", &variables),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let users = r#"{"users": [{"name": "app", "password": "first", "tags": "management"}]}"#;
        fs::write(dir.join("users.json"), users).unwrap();
        fs::write(dir.join("troika.toml"), settings).unwrap();
        let running = start(dir, "", variables);
        assert_eq!(running.logins(), "app:first");
        assert_eq!(json(dir, "user list")[0]["has_secret_key"], false);
        troika(dir, "rabbitmqctl change_password app own");
        assert_eq!(running.last_logins(), "app:own");
        assert_eq!(
            start(dir, "", variables).last_logins(),
            "app:own",
            "{settings}"
        );
    }
}

#[test]
fn a_former_administrator_enters_no_later_virtual_host() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _running = start(
        dir,
        "",
        &[("TROIKA_USER", "app"), ("TROIKA_PASSWORD", "first")],
    );
    for words in [
        "add_vhost early",
        "set_user_tags app management",
        "add_vhost late",
    ] {
        troika(dir, &format!("rabbitmqctl {words}"));
    }
    let listed = troika(dir, "rabbitmqctl -s list_user_permissions app");
    assert_eq!(listed, "/\t.*\t.*\t.*\nearly\t.*\t.*\t.*\n");
}

#[test]
fn only_the_users_of_the_definitions_exist() {
    let dir = tempfile::tempdir().unwrap();
    let users = r#"{"users": [{"name": "app", "password": "own", "tags": "administrator"}]}"#;
    fs::write(dir.path().join("users.json"), users).unwrap();
    let conf = "loopback_users.guest = false\nmanagement.load_definitions = users.json";
    assert_eq!(start(dir.path(), conf, &[]).last_logins(), "app:own");
}
