//! A server that registers with foreign name servers.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::thread;

use remoting::client::RemotingClient;
use remoting::{RequestCode, Version};

use crate::control::done;
use crate::server::{OperatorServer, free_address};
use crate::waiting::{dial, until};

fn start(dir: &Path, settings: &str, nameserver: u16) -> OperatorServer {
    fs::create_dir_all(dir).unwrap();
    let ports = "amqp openwire remoting remoting_vip management metrics activemq_api".split(' ');
    let ports = String::from_iter(ports.map(|name| format!("{name} = 0\n")));
    let listeners =
        format!("[listeners]\nbind = \"127.0.0.1\"\nnameserver = {nameserver}\n{ports}");
    fs::write(dir.join("troika.toml"), format!("{settings}\n{listeners}")).unwrap();
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_troika"));
    let words = ["serve", "--data-dir", "data", "--config", "troika.toml"];
    command.current_dir(dir).args(words);
    let mut server = OperatorServer::of(command, dir.join("log"));
    server.ready();
    server
}

fn route(name_server: SocketAddr, topic: &str) -> String {
    let (mut client, mut out) = (RemotingClient::new(Version::V5_3_3), Vec::new());
    let code = RequestCode::GetRouteInfoByTopic;
    client.request_fields(code, &[("topic", topic)], &[], &mut out);
    let mut socket = dial(name_server);
    socket.write_all(&out).unwrap();
    let (mut buffer, mut found) = ([0; 4096], None);
    while found.is_none() {
        let bytes = socket.read(&mut buffer).unwrap();
        assert_ne!(bytes, 0);
        let read = client.receive(&buffer[..bytes], |answer| {
            found = Some(String::from_utf8_lossy(answer.body).into_owned());
            Ok::<_, String>(())
        });
        read.unwrap();
    }
    found.unwrap()
}

#[test]
fn bad_name_servers_show_in_the_status_and_hold_up_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let (of_broker, of_names) = (&dir.path().join("broker"), &dir.path().join("names"));
    let [silent, lying] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [at_silent, at_lying] = [&silent, &lying].map(|it| it.local_addr().unwrap());
    let (dead, good) = (free_address(), free_address());
    thread::spawn(move || {
        for mut socket in lying.incoming().flatten() {
            let _ = socket.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
            let _ = socket.read_to_end(&mut Vec::new());
        }
    });
    let settings = format!(
        "broker.name = \"west\"\nrocketmq.name_servers = [\"{at_silent}\", \"{at_lying}\", \"{dead}\", \"{good}\"]"
    );
    let settings = format!("bridges.allow = []\n{settings}");
    let mut broker = start(of_broker, &settings, 0);
    let shows = |text: String| until(&text, || done(of_broker, "status").contains(&text));
    shows(format!("name server {dead}: cannot connect"));
    shows(format!(
        "name server {at_lying}: it does not speak RocketMQ's protocol"
    ));
    broker.says(&format!("name server {good}: cannot connect"));

    let mut names = start(of_names, "", good.port());
    shows("127.0.0.1 is not in rocketmq.allowed_brokers".into());
    names.says("registration of the RocketMQ broker \"west\" refused");
    names.process.kill();
    let names = start(
        of_names,
        "rocketmq.allowed_brokers = [\"127.0.0.1\"]",
        good.port(),
    );
    let has = |topic: &str| route(good, topic).contains("west");
    until("it registers", || has("TBW102"));
    done(of_broker, "topic declare orders");
    until("a new topic", || has("orders"));
    done(of_broker, "topic delete orders");
    until("a deleted topic", || !has("orders"));
    let listed = done(of_broker, "connection list");
    assert!(!listed.contains(&good.to_string()), "{listed}");
    done(of_broker, "rabbitmqctl suspend_listeners");
    until("it withdraws", || !has("TBW102"));
    done(of_broker, "rabbitmqctl resume_listeners");
    until("it returns", || has("TBW102"));

    broker.process.end();
    until("it leaves", || !has("TBW102"));
    // It has unregistered before it closed the connection.
    assert!(
        !names.log().contains("leaves the routes"),
        "{}",
        names.log()
    );
}
