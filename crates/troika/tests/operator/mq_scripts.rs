//! `mqnamesrv`, `mqbroker` and `mqshutdown`, side by side on one machine.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::symlink;
use std::process::Command;

use remoting::client::RemotingClient;
use remoting::{RequestCode, Version};
use tempfile::TempDir;

use crate::activemq_safeguards::answered_with;
use crate::machine::{may_mount, shell_with_own_mounts};
use crate::server::{OperatorServer, refusal};
use crate::waiting::{accepts, try_dial, until};

/// A loopback address of its own for each number below 8, so the usual ports are free.
pub fn own_address(number: u8) -> Ipv4Addr {
    let [_, a, b, c] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, 234 + 8 * (a % 2) + number, b, c)
}

/// The code and the body of the answer. `None` if there is none.
pub fn ask(
    at: SocketAddr,
    code: RequestCode,
    fields: &[(&str, &str)],
    body: &[u8],
) -> Option<(i32, String)> {
    ask_field(at, code, fields, body, "").map(|(code, body, _)| (code, body))
}

/// Like [`ask`], and also returns a field of the answer's header. A missing one is empty.
pub fn ask_field(
    at: SocketAddr,
    code: RequestCode,
    fields: &[(&str, &str)],
    body: &[u8],
    name: &str,
) -> Option<(i32, String, String)> {
    let (mut client, mut out) = (RemotingClient::new(Version::V5_3_3), Vec::new());
    client.request_fields(code, fields, body, &mut out);
    let mut stream = try_dial(at).ok()?;
    stream.write_all(&out).ok()?;
    let (mut answer, mut buffer) = (None, [0; 4096]);
    while answer.is_none() {
        let count = stream.read(&mut buffer).ok().filter(|count| *count > 0)?;
        let read = client.receive(&buffer[..count], |command| {
            answer = Some((
                command.code,
                String::from_utf8_lossy(command.body).into_owned(),
                command.ext.get(name).unwrap_or_default().to_string(),
            ));
            Ok::<_, String>(())
        });
        read.unwrap();
    }
    answer
}

/// Sends a message to the topic `T`, and returns the code of the answer.
pub fn send(at: SocketAddr) -> Option<i32> {
    let fields = [
        ("a", "PG"),
        ("b", "T"),
        ("c", "TBW102"),
        ("d", "4"),
        ("e", "0"),
        ("f", "0"),
        ("g", "1"),
        ("h", "0"),
    ];
    Some(ask(at, RequestCode::SendMessageV2, &fields, b"m")?.0)
}

/// A user's home, with a link for each script.
pub struct ScriptHome(pub TempDir);

impl ScriptHome {
    pub fn new() -> ScriptHome {
        let home = tempfile::tempdir().unwrap();
        for name in ["troika", "mqnamesrv", "mqbroker", "mqshutdown"] {
            symlink(env!("CARGO_BIN_EXE_troika"), home.path().join(name)).unwrap();
        }
        ScriptHome(home)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    pub fn command(&self, line: &str) -> Command {
        let (home, mut words) = (self.0.path(), line.split(' '));
        let mut command = Command::new(home.join(words.next().unwrap()));
        command
            .args(words)
            .current_dir(home)
            .env("HOME", home)
            .env_remove("NAMESRV_ADDR");
        command
    }

    /// Returns the boot line, too.
    pub fn start(&self, command: Command, log: &str) -> (OperatorServer, String) {
        let mut server = OperatorServer::of(command, self.0.path().join(log));
        assert!(
            server.line().starts_with("troika ready "),
            "{}",
            server.log()
        );
        let boot = server.line();
        (server, boot)
    }

    /// The exit code and standard output.
    pub fn run(&self, line: &str) -> (i32, String) {
        let output = self.command(line).output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stdout).unwrap(),
        )
    }
}

#[test]
fn a_name_server_and_two_brokers_start_in_any_order_and_are_shut_down() {
    let (home, ip) = (ScriptHome::new(), own_address(0));
    let at = |port| SocketAddr::from((ip, port));
    home.write("troika.toml", "not read");
    home.write("namesrv.conf", &format!("bindAddress={ip}"));
    home.write("a.conf", &format!("brokerIP1={ip}\nnamesrvAddr={ip}:1"));
    home.write(
        "b.conf",
        &format!("brokerIP1={ip}\nbrokerName=broker-b\nlistenPort=10921"),
    );
    let line = format!("mqbroker -n {ip}:9876 -c a.conf autoCreateTopicEnable=false");
    let mut first = OperatorServer::of(home.command(&line), home.0.path().join("a.log"));
    first.says("no name server lists this broker");
    let broker_log = home.0.path().join("logs/rocketmqlogs/broker.log");
    assert!(first.line().starts_with("troika ready ") && !broker_log.exists());
    let expected = format!(
        "The broker[broker-a, {ip}:10911] boot success. serializeType=JSON and name server is {ip}:9876\n"
    );
    first.says("autoCreateTopicEnable on the command line is without effect");
    let (mut name_server, boot) = home.start(home.command("mqnamesrv -c namesrv.conf"), "ns.log");
    assert_eq!(
        boot,
        format!("The Name Server boot success. serializeType=JSON, address {ip}:9876\n")
    );
    assert_eq!(first.line(), expected);
    let logged = fs::read_to_string(home.0.path().join("logs/rocketmqlogs/namesrv.log"));
    assert!(logged.unwrap().contains(&boot));
    let mut command = home.command("troika mqbroker -c b.conf --enable-proxy");
    command.env("NAMESRV_ADDR", at(9876).to_string());
    let (mut second, _) = home.start(command, "b.log");
    assert_eq!(second.line(), "rocketmq-proxy startup successfully\n");
    assert!(accepts(at(8081)));

    let route = || {
        ask(
            at(9876),
            RequestCode::GetRouteInfoByTopic,
            &[("topic", "T")],
            &[],
        )
        .unwrap()
    };
    for port in [10_911, 10_921] {
        assert_eq!(send(at(port)), Some(0));
        until("the route has the broker", || {
            route().1.contains(&at(port).to_string())
        });
    }
    home.write("troika.toml", "");
    let (code, topics) = home.run("troika topic list --json");
    assert!(code == 0 && topics.contains("\"T\""), "{topics}");
    if may_mount("mq_scripts::a_name_server_and_two_brokers_start_in_any_order_and_are_shut_down") {
        // The settings of an idle package hide no broker, unless they are named.
        let script = r#"set -e; rm troika.toml; mount -t tmpfs none /etc; mkdir /etc/troika
            echo "data_dir = '$HOME/package'" > /etc/troika/troika.toml
            ./troika topic list --json 2> said | grep '"T"'
            grep 'using the server in' said
            ! ./troika topic list --config /etc/troika/troika.toml"#;
        let mut shell = shell_with_own_mounts();
        shell
            .arg(script)
            .current_dir(&home.0)
            .env("HOME", home.0.path());
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    assert_eq!(
        ScriptHome::new().run("mqshutdown broker"),
        (1, "No mqbroker running.\n".into())
    );
    let (code, said) = home.run("mqshutdown proxy");
    assert!(code == 0 && said.lines().count() == 2, "{said}");
    let of_broker = home.run("mqshutdown broker");
    for (broker, name, (code, said)) in [
        (&mut first, "mqbroker", of_broker),
        (&mut second, "mqproxy", (code, said)),
    ] {
        let line = format!(
            "Send shutdown request to {name}({}) OK",
            broker.process.id()
        );
        assert!(code == 0 && said.contains(&line), "{said}");
        assert!(broker.process.wait().success());
    }
    until("the route has no broker", || route().0 != 0);
    // The file of a killed process names nobody.
    name_server.process.kill();
    assert_eq!(
        home.run("mqshutdown namesrv"),
        (1, "No mqnamesrv running.\n".into())
    );
    let (mut name_server, _) = home.start(home.command("mqnamesrv -c namesrv.conf"), "ns.log");
    assert_eq!(home.run("troika mqshutdown namesrv").0, 0);
    assert!(name_server.process.wait().success());
}

#[test]
fn settings_are_printed_and_mistakes_start_nothing() {
    let home = ScriptHome::new();
    home.write("broker.conf", "maxMessageSize=65536\nnamesrvAddr=file:9876");
    for option in ["-p", "-m"] {
        let (code, said) = home.run(&format!("mqbroker -c broker.conf -n a:1;b:2 {option}"));
        assert!(
            code == 0 && said.contains("\nmaxMessageSize=65536\n"),
            "{said}"
        );
        assert!(said.contains("\nnamesrvAddr=a:1;b:2\n"), "{said}");
    }
    assert_eq!(
        home.run("mqnamesrv -p"),
        (0, "listenPort=9876\norderMessageEnable=false\n".into())
    );
    let mut command = home.command("mqbroker -p --enable-proxy -pm local &");
    command.env("NAMESRV_ADDR", "variable:1");
    command.env("JAVA_OPT_EXT", "-Xmx1g -Drocketmq.namesrv.addr=java:1");
    let said = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert!(said.contains("\nnamesrvAddr=java:1\n"), "{said}");
    home.write("slave.conf", "brokerRole=SLAVE");
    for (words, error) in [
        ("-c slave.conf", "a slave cannot find its master"),
        (
            "-c absent.conf",
            "cannot read the configuration file absent.conf",
        ),
        ("-n localhost", "-n: it must be HOST:PORT"),
        ("broker.conf", "a file is named with -c"),
        ("-pc rmq-proxy.json", "-pc is refused without"),
    ] {
        let said = refusal(home.command(&format!("mqbroker -p {words}")));
        assert!(said.contains(error), "{said}");
    }
    assert!(!home.0.path().join(".local").exists());
}

#[test]
fn a_broker_that_its_name_server_refuses_does_not_boot() {
    let (home, ip) = (ScriptHome::new(), own_address(0));
    let line = format!("mqnamesrv --bind {ip} --nameserver-port 9877 --allowed-brokers 192.0.2.7");
    let _name_server = home.start(home.command(&line), "ns.log");
    let line = format!("mqbroker --bind {ip} --remoting-port 10951 -n {ip}:9877");
    let mut broker = OperatorServer::of(home.command(&line), home.0.path().join("log"));
    assert!(broker.line().starts_with("troika ready "));
    assert_eq!(
        (&*broker.line(), broker.process.wait().code()),
        ("", Some(1))
    );
    broker.says("no name server lists this broker");
    // The list is explicit, so trust would not help.
    let log = broker.log();
    assert!(
        log.contains("is not in rocketmq.allowed_brokers") && !log.contains("TRUST"),
        "{log}"
    );
}

#[test]
fn tls_of_javas_options_is_enforced_and_a_broker_registers_with_it() {
    let (home, ip) = (ScriptHome::new(), own_address(7));
    assert!(
        crate::reload::certificates(home.0.path(), "ann")
            .status
            .success()
    );
    home.write("a.conf", &format!("brokerIP1={ip}"));
    home.write("namesrv.conf", &format!("bindAddress={ip}"));
    home.write(
        "tls.properties",
        "tls.test.mode.enable=false\ntls.server.certPath=tls/server.pem\ntls.server.keyPath=tls/server-key.pem\n\
         tls.server.need.client.auth=require\ntls.server.authClient=true\ntls.server.trustCertPath=tls/ca.pem\n\
         tls.client.certPath=tls/ann.pem\ntls.client.keyPath=tls/ann-key.pem",
    );
    let start = |line: &str| {
        let mut command = home.command(line);
        command.env(
            "JAVA_OPT_EXT",
            "-Dtls.server.mode=enforcing -Dtls.enable=true -Dtls.config.file=tls.properties",
        );
        home.start(command, &line[..5])
    };
    let _name_server = start("mqnamesrv -c namesrv.conf");
    let (broker, boot) = start(&format!("mqbroker -c a.conf -n {ip}:9876"));
    // It is printed once a name server lists the broker.
    assert!(boot.contains("boot success"), "{}", broker.log());
    let mut request = Vec::new();
    RemotingClient::new(Version::V5_3_3).request_fields(
        RequestCode::GetBrokerClusterInfo,
        &[],
        &[],
        &mut request,
    );
    let tls = home.0.path().join("tls");
    for at in [9876, 10_911].map(|port| SocketAddr::from((ip, port))) {
        assert_eq!(ask(at, RequestCode::GetBrokerClusterInfo, &[], &[]), None);
        let answers = |identity| {
            answered_with(at, &tls, &rustls::version::TLS13, identity, &request).is_some()
        };
        assert_eq!([None, Some("ann")].map(answers), [false, true]);
    }
}
