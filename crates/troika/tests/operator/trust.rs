//! `TROIKA_TRUST`. A PROXY header gives each client the address of another machine.

use std::fs;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::path::Path;

use crate::control::done;
use crate::relay::nodes::RelayingNodes;
use crate::server::{OperatorServer, command, refusal};
use crate::waiting::dial;

const PROXIED: &str = "listeners.proxy_protocol = 'stomp, remoting, nameserver'\n";
const INSIDE: &str = "10.1.2.3";
const OUTSIDE: &str = "192.0.2.7";
const LINE: &str = "to allow it, set TROIKA_TRUST=10.0.0.0/8,192.0.2.7";

/// The first answer, up to the byte `end`.
fn answer(at: SocketAddr, from: &str, request: &[u8], end: u8) -> String {
    let header = format!("PROXY TCP4 {from} 10.0.0.1 40000 {}\r\n", at.port());
    let mut socket = dial(at);
    socket
        .write_all(&[header.as_bytes(), request].concat())
        .unwrap();
    let (mut bytes, mut byte) = (Vec::new(), [0]);
    // A frame of RocketMQ begins with two lengths.
    while bytes.len() <= 8 || byte != [end] {
        socket.read_exact(&mut byte).unwrap();
        bytes.extend(byte);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn stomp(at: SocketAddr, from: &str, login: &str) -> String {
    let login = login.split_once(':');
    let login = login.map(|(name, password)| format!("login:{name}\npasscode:{password}\n"));
    let frame = format!("CONNECT\n{}\n\0", login.unwrap_or_default());
    answer(at, from, frame.as_bytes(), 0)
}

/// The header of the answer.
fn rocketmq(at: SocketAddr, from: &str, code: u16) -> String {
    let fields = r#""brokerName":"b","brokerAddr":"10.1.2.3:1","clusterName":"c","brokerId":"0""#;
    let header = format!(
        r#"{{"code":{code},"flag":0,"language":"JAVA","opaque":1,"version":433,"extFields":{{{fields}}}}}"#
    );
    let lengths = [header.len() as u32 + 4, header.len() as u32].map(u32::to_be_bytes);
    answer(
        at,
        from,
        &[&lengths.concat(), header.as_bytes()].concat(),
        b'}',
    )
}

/// Returns the addresses for STOMP and RocketMQ.
fn start(dir: &Path, settings: &str) -> (OperatorServer, [SocketAddr; 2]) {
    let settings =
        format!("listeners.bind = '127.0.0.1'\nlisteners.stomp = 0\n{PROXIED}{settings}");
    fs::write(dir.join("troika.toml"), settings).unwrap();
    let mut command = command(dir);
    command.env("TROIKA_TRUST", "10.0.0.0/8");
    let mut server = OperatorServer::of(command, dir.join("log"));
    let line = server.line();
    let at = ["stomp=", "nameserver="].map(|name| {
        let found = line.split_whitespace().find_map(|it| it.strip_prefix(name));
        found.expect("listed").parse().unwrap()
    });
    (server, at)
}

/// Requests 21 and 104 are those of a client and of a broker.
fn check_defaults([at_stomp, at_rocketmq]: [SocketAddr; 2]) {
    for login in ["", "nobody:any", "guest:guest", "admin:admin"] {
        assert!(
            stomp(at_stomp, INSIDE, login).starts_with("CONNECTED"),
            "{login}"
        );
        let refused = stomp(at_stomp, OUTSIDE, login);
        assert!(refused.contains(LINE), "{refused}");
    }
    for code in [21, 104] {
        let answered = rocketmq(at_rocketmq, INSIDE, code);
        assert!(answered.contains("\"code\":0"), "{answered}");
        let refused = rocketmq(at_rocketmq, OUTSIDE, code);
        assert!(refused.contains(LINE), "{refused}");
    }
}

#[test]
fn a_trusted_network_is_admitted_and_others_are_told_the_line() {
    let dir = tempfile::tempdir().unwrap();
    let (server, at) = start(dir.path(), "");
    check_defaults(at);
    server.says(LINE);
    server.says("trusted: 10.0.0.0/8, for ");
    assert!(done(dir.path(), "status").contains("trusted: 10.0.0.0/8, for "));
    crate::users::done_with_password(dir.path(), "user add ann", "sesame");
    for from in [INSIDE, OUTSIDE] {
        let refused = stomp(at[0], from, "ann:wrong");
        assert!(
            refused.starts_with("ERROR") && !refused.contains("TRUST"),
            "{refused}"
        );
    }
}

#[test]
fn trust_neither_lifts_a_login_nor_is_advised_for_it() {
    for settings in [
        "users = [{ name = 'ann', password = 'sesame' }]",
        "access.anonymous_networks = []\naccess.loopback_users = 'guest'",
        "rabbitmq.file = 'rabbitmq.conf'",
    ] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(
            dir.path().join("rabbitmq.conf"),
            "loopback_users.guest = true",
        )
        .unwrap();
        let (_server, [at_stomp, at_rocketmq]) = start(dir.path(), settings);
        for from in [INSIDE, OUTSIDE] {
            let logins = ["", "guest:guest"].map(|login| stomp(at_stomp, from, login));
            let requests = [21, 104].map(|code| rocketmq(at_rocketmq, from, code));
            for refused in logins.into_iter().chain(requests) {
                let is_refused = refused.starts_with("ERROR") || refused.contains("\"code\":16");
                assert!(
                    is_refused && !refused.contains("TRUST"),
                    "{settings}: {refused}"
                );
            }
        }
    }
}

#[test]
fn a_start_that_nobody_could_use_names_the_line_if_it_helps() {
    for (has_default_users, helps) in [("true", true), ("false", false)] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = command(dir.path());
        command.args(["--bind", "0.0.0.0"]);
        command.env("TROIKA__ACCESS__DEFAULT_USERS", has_default_users);
        assert_eq!(refusal(command).contains("set TROIKA_TRUST=private"), helps);
    }
}

#[test]
fn a_client_of_a_follower_is_trusted_by_its_own_address() {
    let nodes = RelayingNodes::start(&format!("{PROXIED}access.trust = '10.0.0.0/8'\n"));
    nodes.within_one_lead(|_, follower| {
        check_defaults(["stomp", "nameserver"].map(|name| nodes.at(follower, name)));
    });
}
