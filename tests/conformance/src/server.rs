//! The server under test: a `troika` process, or a peer that is already running.

mod follower;

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use rustix::process::Signal;

use crate::network::NamespacePair;
use crate::paths;
use crate::process::{self, ChildProcess};
use crate::stall::{STALL_LIMIT, StallClock};

/// The ports of a server, one per listener.
#[derive(Clone, Copy)]
pub struct ServerPorts {
    pub amqp: u16,
    pub openwire: u16,
    pub nameserver: u16,
    pub remoting: u16,
    /// The second RocketMQ port; clients derive it as `remoting - 2`.
    pub remoting_vip: u16,
    pub grpc: u16,
    pub management: u16,
    pub metrics: u16,
    pub activemq_api: u16,
    pub stomp: u16,
    pub stomp_ws: u16,
    pub web_stomp: u16,
    pub mqtt: u16,
    pub web_mqtt: u16,
    pub stream: u16,
    pub auto: u16,
    /// Only open if the server has a certificate.
    pub amqps: u16,
    pub openwires: u16,
    pub stomps: u16,
    pub stomp_wss: u16,
    pub mqtts: u16,
    pub streams: u16,
    pub auto_tls: u16,
}

/// The first port to try. It is below the range for outgoing connections, so that the ports are
/// still free for a restart.
static NEXT_PORT: AtomicU16 = AtomicU16::new(20_000);
/// The claims on the ports of the latest servers. Older servers have ended.
static CLAIMS: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());
const CLAIMS_MAX: usize = 128;
const PORTS_PER_SERVER: u16 = 23;

impl ServerPorts {
    pub const WELL_KNOWN: ServerPorts = ServerPorts {
        amqp: 5672,
        openwire: 61616,
        nameserver: 9876,
        remoting: 10911,
        remoting_vip: 10909,
        grpc: 8081,
        management: 15672,
        metrics: 15692,
        activemq_api: 8161,
        amqps: 5671,
        openwires: 61617,
        stomp: 61613,
        stomps: 61612,
        stomp_ws: 61614,
        web_stomp: 15674,
        auto: 61618,
        stomp_wss: 61619,
        auto_tls: 61620,
        mqtt: 1883,
        mqtts: 8883,
        web_mqtt: 15675,
        stream: 5552,
        streams: 5551,
    };

    /// Free ports. Parallel runs get different ones: each claims the first port for UDP.
    pub fn free() -> ServerPorts {
        static START: std::sync::Once = std::sync::Once::new();
        START.call_once(|| {
            let offset = (std::process::id() % 550) as u16 * PORTS_PER_SERVER;
            NEXT_PORT.store(20_000 + offset, Ordering::Relaxed);
        });
        loop {
            let base = NEXT_PORT.fetch_add(PORTS_PER_SERVER, Ordering::Relaxed);
            if base > 32_700 {
                NEXT_PORT.store(20_000, Ordering::Relaxed);
                continue;
            }
            let Ok(claim) = UdpSocket::bind((Ipv4Addr::LOCALHOST, base)) else {
                continue;
            };
            let block: Vec<u16> = (base..base + PORTS_PER_SERVER).collect();
            if block
                .iter()
                .all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok())
            {
                let mut claims = CLAIMS.lock().expect("nothing panics under it");
                claims.push_front(claim);
                claims.truncate(CLAIMS_MAX);
                return ServerPorts {
                    amqp: base,
                    openwire: base + 1,
                    nameserver: base + 2,
                    remoting_vip: base + 3,
                    management: base + 4,
                    remoting: base + 5,
                    amqps: base + 6,
                    openwires: base + 7,
                    metrics: base + 8,
                    activemq_api: base + 9,
                    stomp: base + 11,
                    stomps: base + 12,
                    stomp_ws: base + 13,
                    web_stomp: base + 14,
                    auto: base + 15,
                    stomp_wss: base + 16,
                    auto_tls: base + 17,
                    grpc: base + 18,
                    mqtt: base + 19,
                    mqtts: base + 20,
                    web_mqtt: base + 21,
                    stream: base + 10,
                    streams: base + 22,
                };
            }
        }
    }
}

/// A running original broker.
#[derive(Clone)]
pub struct PeerBroker {
    pub ports: ServerPorts,
    /// A shell command that kills the broker with SIGKILL, starts it again, and returns when it
    /// listens.
    pub restart: Option<String>,
}

impl PeerBroker {
    pub fn new(ports: ServerPorts) -> PeerBroker {
        PeerBroker {
            ports,
            restart: None,
        }
    }
}

/// The server of one scenario; ends on drop.
pub enum ServerUnderTest {
    Troika(TroikaProcess),
    /// Two servers with one data directory: the second one is the standby.
    Pair([TroikaProcess; 2]),
    Peer(PeerBroker),
}

impl ServerUnderTest {
    pub fn ports(&self) -> ServerPorts {
        match self {
            ServerUnderTest::Troika(troika) => troika.ports,
            ServerUnderTest::Pair([running, _]) => running.ports,
            ServerUnderTest::Peer(peer) => peer.ports,
        }
    }

    /// `None` if clients use the loopback address.
    pub fn network(&self) -> Option<&NamespacePair> {
        match self {
            ServerUnderTest::Troika(troika) => troika.network.as_deref(),
            ServerUnderTest::Pair(_) | ServerUnderTest::Peer(_) => None,
        }
    }

    /// The ports of the standby.
    pub fn standby_ports(&self) -> Option<ServerPorts> {
        match self {
            ServerUnderTest::Pair([_, standby]) => Some(standby.ports),
            ServerUnderTest::Troika(_) | ServerUnderTest::Peer(_) => None,
        }
    }

    /// The output of `troika list OBJECTS --json`, on one line.
    pub fn list(&self, objects: &str) -> Result<String, String> {
        let rows = self.operate(&["list", objects, "--json"])?;
        Ok(rows.replace('\n', " "))
    }

    /// Runs `troika` with these words for this server, and returns its output.
    pub fn operate(&self, words: &[&str]) -> Result<String, String> {
        let ServerUnderTest::Troika(troika) = self else {
            return Err("only a single Troika server can be asked".into());
        };
        troika.operate(words)
    }

    /// The absolute path of the program `troika`.
    pub fn binary(&self) -> Result<PathBuf, String> {
        let ServerUnderTest::Troika(troika) = self else {
            return Err("only a single Troika server has a known program".into());
        };
        std::path::absolute(&troika.binary).map_err(|error| error.to_string())
    }

    /// Writes an executable file that runs `troika rabbitmqctl` for this server.
    pub fn rabbitmqctl(&self) -> Result<PathBuf, String> {
        let ServerUnderTest::Troika(troika) = self else {
            return Err("only a single Troika server has a rabbitmqctl".into());
        };
        let binary = self.binary()?;
        // The other tools are beside it.
        for tool in [
            "rabbitmqctl",
            "rabbitmq-diagnostics",
            "rabbitmq-plugins",
            "rabbitmq-upgrade",
        ] {
            let path = troika.dir.join(tool);
            let text = format!(
                "#!/bin/sh\nexec '{}' {tool} --data-dir '{}' \"$@\"\n",
                binary.display(),
                troika.dir.join("data").display()
            );
            fs::write(&path, text)
                .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o755)))
                .map_err(|error| format!("{}: {error}", path.display()))?;
        }
        Ok(troika.dir.join("rabbitmqctl"))
    }

    /// Kills the server with SIGKILL and starts it with the same data and ports. Of a pair, the
    /// standby takes over, and the killed server becomes the standby.
    pub fn kill_and_restart(&mut self) -> Result<(), String> {
        match self {
            ServerUnderTest::Troika(troika) => {
                troika.kill();
                troika.start()
            }
            ServerUnderTest::Pair([running, standby]) => {
                running.kill();
                standby.wait_for(READY)?;
                std::mem::swap(running, standby);
                standby.stand_by()
            }
            ServerUnderTest::Peer(peer) => {
                let command = peer
                    .restart
                    .as_ref()
                    .ok_or("this scenario needs --peer-restart COMMAND")?;
                // The broker that it starts must not inherit the pipes.
                let script = format!("exec > /dev/null 2>&1\n{command}");
                let restarted = process::output(Command::new("sh").args(["-c", &script]));
                restarted
                    .map(drop)
                    .map_err(|reason| format!("\"{command}\" failed {reason}"))
            }
        }
    }

    /// Stops the server with SIGTERM, runs `troika` with the words if there are any, and starts it with the same
    /// data directory and ports.
    pub fn stop_and_restart(&mut self, words: &[&str]) -> Result<(), String> {
        match self {
            ServerUnderTest::Troika(troika) => {
                troika.stop()?;
                if !words.is_empty() {
                    troika.operate(words)?;
                }
                troika.start()
            }
            ServerUnderTest::Pair(_) | ServerUnderTest::Peer(_) => {
                Err("only a single server is stopped".into())
            }
        }
    }

    /// The server's standard error output.
    pub fn log(&self) -> String {
        match self {
            ServerUnderTest::Troika(troika) => troika.log(),
            ServerUnderTest::Pair(pair) => pair
                .iter()
                .map(TroikaProcess::log)
                .collect::<Vec<_>>()
                .join("\n"),
            ServerUnderTest::Peer(_) => String::new(),
        }
    }

    /// Whether the server is still running; a scenario fails if it is not.
    pub fn alive(&mut self) -> bool {
        match self {
            ServerUnderTest::Troika(troika) => troika.is_alive(),
            ServerUnderTest::Pair(pair) => pair.iter_mut().all(TroikaProcess::is_alive),
            ServerUnderTest::Peer(_) => true,
        }
    }
}

/// The server's lines on standard output when it is ready, and when it is a standby.
const READY: &str = "troika ready";
const STANDBY: &str = "troika standby";

/// A `troika serve` process.
pub struct TroikaProcess {
    binary: PathBuf,
    dir: PathBuf,
    /// The name of the log file in `dir`.
    log: &'static str,
    ports: ServerPorts,
    environment: Vec<(&'static str, &'static str)>,
    network: Option<Arc<NamespacePair>>,
    /// The other nodes of its cluster, if it is a [`follower`].
    others: Vec<TroikaProcess>,
    child: Option<ChildProcess>,
    output: mpsc::Receiver<String>,
}

impl TroikaProcess {
    /// A new server in `dir`.
    pub fn fresh(
        binary: &Path,
        dir: &Path,
        environment: Vec<(&'static str, &'static str)>,
    ) -> TroikaProcess {
        TroikaProcess::new(binary, dir, environment, "stderr")
    }

    /// The id of its process, while it runs.
    pub fn id(&self) -> Option<u32> {
        self.child.as_ref().map(|it| it.child.id())
    }

    /// Starts it, and waits until all its listeners are open.
    pub fn started(mut self) -> Result<TroikaProcess, String> {
        self.start()?;
        Ok(self)
    }

    /// A new server in its own network namespace. It listens on the default ports of all
    /// addresses, with this `troika.toml`.
    pub fn remote(
        binary: &Path,
        dir: &Path,
        mut environment: Vec<(&'static str, &'static str)>,
        configuration: &str,
    ) -> Result<TroikaProcess, String> {
        let file = dir.join("troika.toml");
        fs::write(&file, configuration).map_err(|error| format!("{}: {error}", file.display()))?;
        environment.push(("TROIKA__LISTENERS__BIND", "0.0.0.0"));
        let mut troika = TroikaProcess::new(binary, dir, environment, "stderr");
        troika.ports = ServerPorts::WELL_KNOWN;
        troika.network = Some(Arc::new(NamespacePair::new()?));
        Ok(troika)
    }

    /// A new server that has a certificate. The directory `tls` in `dir` has those of its
    /// clients, and `tls/strangers` has some of an unknown authority.
    pub fn encrypted(
        binary: &Path,
        dir: &Path,
        environment: Vec<(&'static str, &'static str)>,
    ) -> Result<TroikaProcess, String> {
        let tls = dir.join("tls");
        for directory in [tls.clone(), tls.join("strangers")] {
            let mut issue = Command::new(binary);
            issue.arg("certificates").arg(&directory);
            process::output(issue.args(["--client", "ann", "--client", "eve"]))?;
        }
        let troika = TroikaProcess::new(binary, dir, environment, "stderr");
        let file = dir.join("troika.toml");
        let tls = tls.display();
        let ServerPorts {
            amqps,
            openwires,
            stomps,
            stomp_wss,
            mqtts,
            streams,
            auto_tls,
            ..
        } = troika.ports;
        let configuration = format!(
            r#"
[tls]
certificate = "{tls}/server.pem"
key = "{tls}/server-key.pem"
client_ca = "{tls}/ca.pem"

[listeners]
amqps = {amqps}
openwires = {openwires}
stomps = {stomps}
stomp_wss = {stomp_wss}
mqtts = {mqtts}
streams = {streams}
auto_tls = {auto_tls}
management_tls = 0
tls_required = ["management"]

[amqp]
auth_mechanisms = ["PLAIN", "EXTERNAL"]

[[users]]
name = "CN=ann"

[[users]]
name = "bob"
password = "sesame"
secret_key = "signing secret"
tags = ["management"]
"#
        );
        fs::write(&file, configuration).map_err(|error| format!("{}: {error}", file.display()))?;
        Ok(troika)
    }

    /// Starts two servers with one data directory; the second one is the standby.
    pub fn pair(
        binary: &Path,
        dir: &Path,
        environment: Vec<(&'static str, &'static str)>,
    ) -> Result<[TroikaProcess; 2], String> {
        let running = TroikaProcess::fresh(binary, dir, environment.clone()).started()?;
        let mut standby = TroikaProcess::new(binary, dir, environment, "stderr-2");
        standby.stand_by()?;
        Ok([running, standby])
    }

    fn new(
        binary: &Path,
        dir: &Path,
        environment: Vec<(&'static str, &'static str)>,
        log: &'static str,
    ) -> TroikaProcess {
        TroikaProcess {
            binary: binary.into(),
            dir: dir.into(),
            log,
            ports: ServerPorts::free(),
            environment,
            network: None,
            others: Vec::new(),
            child: None,
            output: mpsc::channel().1,
        }
    }

    fn start(&mut self) -> Result<(), String> {
        self.launch(&[])?;
        match self.others.is_empty() {
            true => self.wait_for(READY),
            false => self.wait_for_relay(),
        }
    }

    fn operate(&self, words: &[&str]) -> Result<String, String> {
        let mut command = Command::new(&self.binary);
        command.args(words).arg("--data-dir");
        process::output(command.arg(self.dir.join("data")))
    }

    fn stand_by(&mut self) -> Result<(), String> {
        self.launch(&["--standby"])?;
        self.wait_for(STANDBY)
    }

    fn launch(&mut self, flags: &[&str]) -> Result<(), String> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.dir.join(self.log))
            .map_err(|error| format!("{}: {error}", self.dir.display()))?;
        let mut command = Command::new(&self.binary);
        command.arg("serve");
        let file = self.dir.join("troika.toml");
        if file.exists() {
            command.arg("--config").arg(file);
        }
        if let Some(network) = &self.network {
            command = network.at_server(command);
        }
        command
            .arg("--data-dir")
            .arg(self.dir.join("data"))
            .args(["--amqp-port", &self.ports.amqp.to_string()])
            .args(["--openwire-port", &self.ports.openwire.to_string()])
            .args(["--nameserver-port", &self.ports.nameserver.to_string()])
            .args(["--remoting-port", &self.ports.remoting.to_string()])
            .args(["--remoting-vip-port", &self.ports.remoting_vip.to_string()])
            .args(["--management-port", &self.ports.management.to_string()])
            .args(["--metrics-port", &self.ports.metrics.to_string()])
            .args(["--activemq-api-port", &self.ports.activemq_api.to_string()])
            .args(["--stomp-port", &self.ports.stomp.to_string()])
            .args(["--stomp-ws-port", &self.ports.stomp_ws.to_string()])
            .args(["--web-stomp-port", &self.ports.web_stomp.to_string()])
            .args(["--mqtt-port", &self.ports.mqtt.to_string()])
            .args(["--web-mqtt-port", &self.ports.web_mqtt.to_string()])
            .args(["--stream-port", &self.ports.stream.to_string()])
            .args(["--auto-port", &self.ports.auto.to_string()])
            .args(["--grpc-port", &self.ports.grpc.to_string()])
            .args(flags)
            .envs(self.environment.iter().copied())
            // For placeholders in an `activemq.xml`.
            .env("OPENWIRES_PORT", self.ports.openwires.to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log);
        let mut child = ChildProcess::spawn(&mut command)?;
        let stdout = child
            .child
            .stdout
            .take()
            .ok_or("the server has no standard output")?;
        self.child = Some(child);
        let (lines, said) = mpsc::channel();
        self.output = said;
        // Read until the end, so that the server never blocks on a full pipe.
        thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                let _ = lines.send(line);
            }
        });
        Ok(())
    }

    /// Waits until the server prints a line with this start.
    fn wait_for(&mut self, start: &str) -> Result<(), String> {
        let mut clock = StallClock::new(STALL_LIMIT);
        loop {
            let reason = match clock.receive(&self.output) {
                Ok(line) if line.starts_with(start) => return Ok(()),
                Ok(_) => continue,
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    format!("the server does not say \"{start}\": {}", clock.complaint())
                }
                Err(mpsc::RecvTimeoutError::Disconnected) => {
                    format!("the server ended before it said \"{start}\"")
                }
            };
            self.kill();
            return Err(format!("{reason}{}", self.complaint()));
        }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.join(self.log)).unwrap_or_default()
    }

    fn is_alive(&mut self) -> bool {
        self.child.as_mut().is_some_and(ChildProcess::is_running)
            && self.others.iter_mut().all(TroikaProcess::is_alive)
    }

    fn complaint(&self) -> String {
        let text = self.log();
        if text.is_empty() {
            String::new()
        } else {
            format!(": {}", text.trim_end())
        }
    }

    /// Sends SIGTERM and waits for the end.
    fn stop(&mut self) -> Result<(), String> {
        let Some(mut child) = self.child.take() else {
            return Ok(());
        };
        child.signal(Signal::TERM);
        let mut clock = StallClock::new(STALL_LIMIT);
        match child.wait(&mut clock) {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(format!("the server stopped with {status}: {}", self.log())),
            None => Err(format!("the server does not stop: {}", clock.complaint())),
        }
    }

    /// Sends SIGKILL.
    fn kill(&mut self) {
        self.child = None;
    }
}

/// The `troika-lossy-disk` binary beside the server under test, or else beside this program.
pub fn forgetful_binary(troika: &Path) -> Result<PathBuf, String> {
    let here = std::env::current_exe().map_err(|error| format!("this program's path: {error}"))?;
    let places = [troika, &here].map(|it| it.with_file_name("troika-lossy-disk"));
    let found = places.into_iter().find(|it| it.is_file());
    found.ok_or("troika-lossy-disk is not built: cargo build -p lossy-disk".into())
}

/// The binary to test: the given one, or the newest that cargo has built.
pub fn binary(given: Option<&Path>) -> Result<PathBuf, String> {
    if let Some(path) = given {
        return if path.is_file() {
            Ok(path.into())
        } else {
            Err(format!("there is no troika binary at {}", path.display()))
        };
    }
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| paths::root().join("target"), PathBuf::from);
    ["release", "debug"]
        .iter()
        .map(|profile| target.join(profile).join("troika"))
        .filter_map(|path| Some((fs::metadata(&path).ok()?.modified().ok()?, path)))
        .max()
        .map(|(_, path)| path)
        .ok_or_else(|| "no troika binary is built: cargo build --release -p troika".into())
}
