//! SIGHUP: which settings change while the server runs, and certificates from `troika certificates`.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use rustix::process::Signal;

use crate::control::json;
use crate::server::{OperatorServer, command, refusal};
use crate::waiting::dial;

const USER: &str = "[[users]]\nname = \"ann\"\npassword = \"sesame\"\n";

/// Chosen by the system.
pub const ANY_PORTS: [&str; 3] = [
    "--amqps-port=0",
    "--openwires-port=0",
    "--management-tls-port=0",
];

pub fn configure(dir: &Path, text: &str) {
    fs::write(dir.join("troika.toml"), text).unwrap();
}

pub fn hang_up(server: &OperatorServer) {
    server.process.signal(Signal::HUP);
}

#[test]
fn a_signal_applies_changed_settings() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    configure(dir, USER);
    let mut server = OperatorServer::start(dir, "log", &[]);
    let address = server.ready();
    configure(dir, "lisstener = 1");
    hang_up(&server);
    server.says("the configuration stays as it is: unknown key \"lisstener\"");
    // A password without its quotes.
    configure(dir, &USER.replace("\"sesame\"", "sesame"));
    hang_up(&server);
    server.says("the configuration stays as it is: troika.toml: line 3, ");
    assert!(!server.log().contains("sesame"), "{}", server.log());
    let changed = format!(
        "{}\n[[vhosts]]\nname = \"billing\"\n[limits]\noutbox_bytes = 5\ndisk_free_bytes = 1000000\n\
         [log]\nlevel = \"debug\"\n",
        USER.replace("ann", "bob")
    );
    configure(dir, &changed);
    hang_up(&server);
    server.says("changes in limits need a restart");
    server.says("configuration loaded");
    assert_eq!(json(dir, "status")["disk_free_limit_bytes"], 1_000_000);
    let users = json(dir, "list users");
    assert_eq!(users[0]["name"], "bob", "{users}");
    assert!(!server.log().contains("AMQP connection accepted"));
    let _client = dial(address);
    server.says("AMQP connection accepted");
    server.process.end();
}

#[test]
fn certificates_for_a_trial_are_ready_to_use() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let issued = String::from_utf8(certificates(dir, "ann").stdout).unwrap();
    configure(dir, &issued);
    let mut server = OperatorServer::start(dir, "log", &ANY_PORTS);
    let line = server.line();
    assert!(
        line.contains(" amqps=127.0.0.1:") && line.contains(" openwires=127.0.0.1:"),
        "{line}"
    );
    server.process.end();
    let added = String::from_utf8(certificates(dir, "bob").stdout).unwrap();
    assert_eq!(added, "# tls/bob.pem\n");
    let refused = String::from_utf8(certificates(dir, "ann").stderr).unwrap();
    assert!(refused.contains("tls/ann.pem: File exists"), "{refused}");
    fs::remove_file(dir.join("tls/server-key.pem")).unwrap();
    let mut broken = command(dir);
    broken.args(ANY_PORTS);
    let error = refusal(broken);
    assert!(
        error.contains("tls.key: tls/server-key.pem: No such file"),
        "{error}"
    );
}

pub fn certificates(dir: &Path, client: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    let command = command
        .current_dir(dir)
        .args(["certificates", "--client", client]);
    command.output().unwrap()
}
