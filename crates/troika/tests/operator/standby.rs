//! A standby server that waits for the first one to end.

use std::net::TcpListener;

use crate::server::{OperatorServer, command, free_address, refusal};
use crate::users::done_with_password;
use crate::waiting::accepts;

#[test]
fn a_standby_takes_over_and_has_closed_ports_until_then() {
    let dir = tempfile::tempdir().unwrap();
    let mut running = OperatorServer::start(dir.path(), "a", &["--standby"]);
    assert!(running.line().is_empty(), "it begins no data directory");
    assert!(running.log().contains("a standby does not create one"));
    let mut running = OperatorServer::start(dir.path(), "a", &[]);
    running.ready();
    // A free port for the standby, which must not accept connections yet.
    let address = free_address();
    let port = address.port().to_string();
    let mut standby = OperatorServer::start(dir.path(), "b", &["--standby", "--amqp-port", &port]);
    assert_eq!(standby.line(), "troika standby\n");
    assert!(!accepts(address));
    running.process.kill();
    assert_eq!(standby.ready(), address);
    assert!(accepts(address));
    // A standby that is stopped ends at once.
    let mut third = OperatorServer::start(dir.path(), "c", &["--standby"]);
    assert_eq!(third.line(), "troika standby\n");
    third.process.end();
    assert!(third.log().contains("stopping on SIGTERM"));
    standby.process.end();
}

#[test]
fn a_standby_finds_at_its_start_what_would_keep_it_from_taking_over() {
    let dir = tempfile::tempdir().unwrap();
    let mut running = OperatorServer::start(dir.path(), "a", &[]);
    running.ready();
    let mut open = command(dir.path());
    open.args(["--standby", "--bind", "0.0.0.0"]);
    let said = refusal(open);
    assert!(said.contains("nobody may log in from there"), "{said}");
    let address = free_address();
    let taken = TcpListener::bind(address).unwrap();
    let port = address.port().to_string();
    let mut standby = OperatorServer::start(dir.path(), "b", &["--standby", "--amqp-port", &port]);
    assert_eq!(standby.line(), "troika standby\n");
    standby.says(&format!("it cannot take over: {address} for amqp"));
    // The port becomes free later than the data directory.
    running.process.kill();
    standby.says("; trying for up to ");
    drop(taken);
    assert_eq!(standby.ready(), address);
}

#[test]
fn users_that_were_added_at_run_time_count_for_a_standby() {
    let dir = tempfile::tempdir().unwrap();
    let mut running = OperatorServer::start(dir.path(), "a", &[]);
    running.ready();
    done_with_password(dir.path(), "user add ann", "secret\n");
    let waits = |name| {
        let mut standby =
            OperatorServer::start(dir.path(), name, &["--standby", "--bind", "0.0.0.0"]);
        assert_eq!(standby.line(), "troika standby\n", "{}", standby.log());
        standby.process.end();
        standby.log()
    };
    assert!(!waits("b").contains("cannot be asked"));
    // As on another machine.
    std::fs::remove_file(dir.path().join("data/control.sock")).unwrap();
    assert!(waits("c").contains("cannot be asked for its users"));
}
