//! The default ports of STOMP and MQTT must not keep other servers on the machine from starting.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Command;

use crate::http::{GUEST, call};
use crate::server::{OperatorServer, refusal};
use crate::waiting::try_dial;

/// As in the guides of RabbitMQ and ActiveMQ for several brokers on one machine.
const SECOND: &str = "amqp = 5674\nopenwire = 61614\nmanagement = 15674\nnameserver = 0\nremoting = 0\n\
                      metrics = 0\nactivemq_api = 0";

/// An address of this process and test alone.
fn own_address(test: u8) -> Ipv4Addr {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, 10 + 5 * (high % 16) + test, middle, low)
}

fn serve(dir: &Path, address: Ipv4Addr, listeners: &str) -> Command {
    fs::create_dir_all(dir).unwrap();
    let settings = format!("[listeners]\nbind = '{address}'\n{listeners}");
    fs::write(dir.join("troika.toml"), settings).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(dir).arg("serve");
    command
}

/// The server, and the names of its open listeners for STOMP.
fn start(dir: &Path, address: Ipv4Addr, listeners: &str) -> (OperatorServer, String) {
    let mut server = OperatorServer::of(serve(dir, address, listeners), dir.join("log"));
    let line = server.line();
    assert!(line.starts_with("troika ready "), "{}", server.log());
    let names = line.split([' ', '=']).filter(|word| word.contains("stomp"));
    (server, Vec::from_iter(names).join(" "))
}

#[test]
fn a_second_server_gets_the_ports_that_it_names() {
    let (root, address) = (tempfile::tempdir().unwrap(), own_address(0));
    let (first, open) = start(&root.path().join("first"), address, "");
    assert_eq!(open, "stomp stomp_ws web_stomp");

    let thief = "amqp = 0\nopenwire = 0\nmanagement = 0\nnameserver = 0\nremoting = 0\nmetrics = 0\n\
                 activemq_api = 0\nstomp = 61613";
    let error = refusal(serve(&root.path().join("third"), address, thief));
    assert!(error.contains(":61613 for stomp"), "{error}");

    let (_second, open) = start(&root.path().join("second"), address, SECOND);
    assert_eq!(open, "");
    let overview = call((address, 15674).into(), GUEST, "GET", "/overview", "");
    assert_eq!(overview.status, 200);
    first.says(":15674, the port of listeners.web_stomp, is closed");
    let _client = try_dial((address, 61613)).unwrap();
    for (port, expected) in [(15674, 503), (61614, 503), (61613, 200), (5672, 200)] {
        let path = format!("/health/checks/port-listener/{port}");
        let check = call((address, 15672).into(), GUEST, "GET", &path, "");
        assert_eq!(check.status, expected, "{port}");
    }
}

#[test]
fn the_first_server_may_start_last() {
    let (root, address) = (tempfile::tempdir().unwrap(), own_address(1));
    let (second, _) = start(&root.path().join("second"), address, SECOND);
    second.says("the default ports of STOMP, gRPC, MQTT and streams stay closed");
    drop(TcpListener::bind((address, 61613)).unwrap());
    let (first, open) = start(&root.path().join("first"), address, "");
    assert_eq!(open, "stomp");
    first.says(":15674, the port of listeners.web_stomp, is skipped");
}

#[test]
fn a_port_that_is_set_is_kept() {
    let (root, address) = (tempfile::tempdir().unwrap(), own_address(2));
    let _first = start(&root.path().join("first"), address, "web_stomp = 15674");
    let error = refusal(serve(&root.path().join("second"), address, SECOND));
    assert!(error.contains(":15674 for management"), "{error}");
}

#[test]
fn another_broker_keeps_the_port_of_mqtt_unless_our_own_settings_name_it() {
    let (root, address) = (tempfile::tempdir().unwrap(), own_address(3));
    let _other = TcpListener::bind((address, 1883)).unwrap();
    let conf = root.path().join("rabbitmq.conf");
    fs::write(&conf, "mqtt.listeners.tcp.default = 1883").unwrap();
    for (name, settings) in [
        ("usual", String::new()),
        ("foreign", format!("[rabbitmq]\nfile = {conf:?}")),
    ] {
        let (server, _) = start(&root.path().join(name), address, &settings);
        server.says(":1883, the port of listeners.mqtt, is skipped");
    }
    let error = refusal(serve(&root.path().join("own"), address, "mqtt = 1883"));
    assert!(error.contains(":1883 for mqtt"), "{error}");
}

#[test]
fn a_taken_port_stops_the_start_only_if_the_original_would_listen_there() {
    let (dir, address) = (tempfile::tempdir().unwrap(), own_address(4));
    let conf = format!("listeners.tcp.1 = {address}:5672");
    fs::write(dir.path().join("rabbitmq.conf"), conf).unwrap();
    let serve = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command
            .current_dir(&dir)
            .args(["serve", "--config", "rabbitmq.conf"]);
        command
    };
    let _others =
        [61616, 9876, 10911, 8161].map(|port| TcpListener::bind((address, port)).unwrap());
    let mut server = OperatorServer::of(serve(), dir.path().join("log"));
    let line = server.line();
    assert!(
        line.contains(" amqp=") && !line.contains(" openwire="),
        "{}",
        server.log()
    );
    server.says(":61616, the port of listeners.openwire, is skipped");
    server.process.end();
    let _rabbitmq = TcpListener::bind((address, 5672)).unwrap();
    assert!(refusal(serve()).contains(":5672 for amqp"));
}
