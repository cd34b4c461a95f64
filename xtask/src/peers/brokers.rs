//! Starts and stops the compared brokers, each with an empty data directory and free ports.
//!
//! Each broker has its default settings, except for plugins and the durability of persistent messages:
//! ActiveMQ's KahaDB journal syncs before a send is answered, and RocketMQ uses `SYNC_FLUSH`.
//! RabbitMQ's classic queues confirm without their own sync, which is an advantage for RabbitMQ.

pub mod cluster;
mod conda_rabbitmq;
pub mod from_xml;
pub mod machines;
mod mosquitto;
pub mod mqtt;
pub mod nats;
pub mod proxied;
mod rabbitmq;
mod rocketmq;
pub mod rocketmq_compared;
mod stream;
mod threaded;
mod traced;

use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::rabbitmq_package::RabbitmqPackage;
use super::usage::ProcessTree;
use super::{install, paths};
pub use threaded::AmqpTransport;

/// How long a start may take.
const READY_SECONDS_MAX: u64 = 90;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ComparedBroker {
    Troika,
    /// Without plugins.
    RabbitMq,
    /// With the plugins whose features Troika has built in.
    RabbitMqWithPlugins,
    /// The oldest release that bridges are tested with.
    OldRabbitMq,
    /// Writes every message before it answers.
    ActiveMq,
    /// The same, with STOMP and the scheduler.
    ActiveMqWithFeatures,
    /// Default settings: does not write a message that a consumer has acknowledged first.
    ActiveMqShipped,
    /// With its HTTP API.
    ActiveMqDistribution,
    RocketMq,
    /// The broker runs inside the proxy, which serves gRPC.
    RocketMqWithProxy,
    /// An AMQP broker that somebody else has started.
    Given,
}

impl ComparedBroker {
    /// Where each start of it gets a directory.
    pub fn runs_dir(self) -> PathBuf {
        match self {
            // RabbitMQ runs in its own root file system.
            ComparedBroker::RabbitMq
            | ComparedBroker::RabbitMqWithPlugins
            | ComparedBroker::OldRabbitMq => self.rabbitmq_package().root().join("bench"),
            ComparedBroker::Troika
            | ComparedBroker::Given
            | ComparedBroker::ActiveMq
            | ComparedBroker::ActiveMqWithFeatures
            | ComparedBroker::ActiveMqShipped
            | ComparedBroker::ActiveMqDistribution
            | ComparedBroker::RocketMq
            | ComparedBroker::RocketMqWithProxy => paths::runs().join("run"),
        }
    }

    /// With the version; those of the jars are in `xtask/java/pom.xml`.
    pub fn name(self) -> String {
        match self {
            ComparedBroker::Troika => "Troika".into(),
            ComparedBroker::Given => "the peer".into(),
            ComparedBroker::RabbitMq
            | ComparedBroker::RabbitMqWithPlugins
            | ComparedBroker::OldRabbitMq => {
                format!("RabbitMQ {}", self.rabbitmq_package().version())
            }
            ComparedBroker::ActiveMq | ComparedBroker::ActiveMqWithFeatures => {
                "ActiveMQ 6.3.1".into()
            }
            ComparedBroker::ActiveMqShipped => "ActiveMQ 6.3.1, defaults".into(),
            ComparedBroker::ActiveMqDistribution => {
                format!("ActiveMQ {}", install::ACTIVEMQ_DISTRIBUTION)
            }
            ComparedBroker::RocketMq | ComparedBroker::RocketMqWithProxy => "RocketMQ 5.5.0".into(),
        }
    }

    pub fn is_java(self) -> bool {
        match self {
            ComparedBroker::ActiveMq
            | ComparedBroker::ActiveMqWithFeatures
            | ComparedBroker::ActiveMqShipped
            | ComparedBroker::ActiveMqDistribution
            | ComparedBroker::RocketMq
            | ComparedBroker::RocketMqWithProxy => true,
            ComparedBroker::Troika
            | ComparedBroker::RabbitMq
            | ComparedBroker::RabbitMqWithPlugins
            | ComparedBroker::OldRabbitMq
            | ComparedBroker::Given => false,
        }
    }

    /// Of a RabbitMQ.
    pub fn rabbitmq_package(self) -> RabbitmqPackage {
        match self == ComparedBroker::OldRabbitMq {
            true => RabbitmqPackage::OLDEST,
            false => RabbitmqPackage::NEWEST,
        }
    }
}

/// The ports of a running broker; only those of its own protocol are used.
#[derive(Clone, Copy)]
pub struct BrokerPorts {
    base: u16,
}

impl BrokerPorts {
    /// Thirteen consecutive free ports, below the range for outgoing connections.
    fn free() -> BrokerPorts {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let start = 24_000 + (std::process::id() % 400) as u16 * 10;
        loop {
            let base = start + NEXT.fetch_add(13, Ordering::Relaxed) % 4_000;
            let is_free = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
            if (base..base + 13).all(is_free) {
                return BrokerPorts { base };
            }
        }
    }

    pub fn amqp(self) -> u16 {
        self.base
    }

    pub fn openwire(self) -> u16 {
        self.base + 1
    }

    pub fn nameserver(self) -> u16 {
        self.base + 2
    }

    /// RocketMQ's clients derive it as `remoting - 2`.
    pub fn remoting_vip(self) -> u16 {
        self.base + 3
    }

    /// The original broker uses the next port for its replicas.
    pub fn remoting(self) -> u16 {
        self.base + 5
    }

    /// Of Troika and RabbitMQ.
    pub fn management(self) -> u16 {
        self.base + 4
    }

    /// Of Troika.
    fn metrics(self) -> u16 {
        self.base + 6
    }

    /// Of Troika and ActiveMQ.
    pub fn activemq_api(self) -> u16 {
        self.base + 7
    }

    /// Of Troika and ActiveMQ.
    pub fn stomp(self) -> u16 {
        self.base + 9
    }

    /// Of Troika and RocketMQ's proxy.
    pub fn grpc(self) -> u16 {
        self.base + 10
    }

    /// Of an [`MqttBroker`](mqtt::MqttBroker).
    pub fn mqtt(self) -> u16 {
        self.base + 11
    }

    /// Of a broker [with streams](RunningBroker::with_streams).
    pub fn stream(self) -> u16 {
        self.base + 12
    }

    /// Where the other nodes of a cluster of Troika connect.
    fn troika_name(self) -> String {
        format!("127.0.0.1:{}", self.base + 8)
    }

    fn erlang(self) -> u16 {
        self.base + 1
    }

    fn epmd(self) -> u16 {
        self.base + 2
    }

    fn rabbitmq_name(self) -> String {
        format!("bench{}@localhost", self.base)
    }
}

/// A running broker. On drop, the process is killed and its data deleted.
pub struct RunningBroker {
    pub broker: ComparedBroker,
    pub host: IpAddr,
    pub ports: BrokerPorts,
    pub tree: ProcessTree,
    children: Vec<Child>,
    dir: PathBuf,
    /// Of all nodes of its cluster; empty for a single broker.
    nodes: Vec<BrokerPorts>,
    /// Of Troika.
    variables: Vec<(&'static str, String)>,
    /// Further flags of Troika.
    flags: Vec<String>,
}

impl RunningBroker {
    /// A Troika that is set up by a variable of RabbitMQ's, and so speaks its dialect of STOMP.
    pub fn troika_as_rabbitmq(binary: &Path) -> Result<RunningBroker, String> {
        let mut running = RunningBroker::new(ComparedBroker::Troika, BrokerPorts::free())?;
        running.variables = vec![("RABBITMQ_DEFAULT_VHOST", "/".into())];
        running.troika(binary)?;
        Ok(running)
    }

    /// Starts a broker with an empty data directory. `troika` is the path of the release build.
    pub fn start(broker: ComparedBroker, troika: &Path) -> Result<RunningBroker, String> {
        let mut running = RunningBroker::new(broker, BrokerPorts::free())?;
        let ports = running.ports;
        match broker {
            ComparedBroker::Troika => running.troika(troika)?,
            ComparedBroker::RabbitMq | ComparedBroker::OldRabbitMq => running.rabbitmq(&[])?,
            ComparedBroker::RabbitMqWithPlugins => running.rabbitmq(&rabbitmq::PLUGINS)?,
            ComparedBroker::ActiveMq => running.activemq(&["write"])?,
            ComparedBroker::ActiveMqWithFeatures => {
                running.activemq(&["write", &ports.stomp().to_string()])?;
                running.wait_for(&[ports.stomp()])?;
            }
            ComparedBroker::ActiveMqShipped => running.activemq(&["shipped"])?,
            ComparedBroker::ActiveMqDistribution => running.activemq_distribution()?,
            ComparedBroker::RocketMq | ComparedBroker::RocketMqWithProxy => running.rocketmq()?,
            ComparedBroker::Given => return Err("the peer must be running already".into()),
        }
        let roots = running.children.iter().map(Child::id).collect();
        running.tree = ProcessTree::new(roots, &running.dir);
        Ok(running)
    }

    /// Its process is only measured: a drop does not end it.
    pub fn given(address: SocketAddr, pid: u32) -> Result<RunningBroker, String> {
        if !Path::new(&format!("/proc/{pid}")).exists() {
            return Err(format!("there is no process {pid}"));
        }
        let base = address.port();
        let mut running = RunningBroker::new(ComparedBroker::Given, BrokerPorts { base })?;
        running.host = address.ip();
        running.tree = ProcessTree::new(vec![pid], &running.dir);
        Ok(running)
    }

    /// Makes its directory, and starts nothing.
    fn new(broker: ComparedBroker, ports: BrokerPorts) -> Result<RunningBroker, String> {
        let runs = broker.runs_dir();
        let dir = runs.join(format!("{}-{}", std::process::id(), ports.base));
        fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        Ok(RunningBroker {
            broker,
            host: Ipv4Addr::LOCALHOST.into(),
            ports,
            tree: ProcessTree::new(Vec::new(), &dir),
            children: Vec::new(),
            dir,
            nodes: Vec::new(),
            variables: Vec::new(),
            flags: Vec::new(),
        })
    }

    fn troika(&mut self, binary: &Path) -> Result<(), String> {
        let ports = self.ports;
        self.spawn_troika(binary)?;
        self.wait_for(&[ports.amqp(), ports.openwire(), ports.remoting()])
    }

    fn spawn_troika(&mut self, binary: &Path) -> Result<(), String> {
        let mut command = guarded(binary);
        command
            .arg("serve")
            .arg("--data-dir")
            .arg(self.dir.join("data"));
        for (flag, port) in [
            ("--amqp-port", self.ports.amqp()),
            ("--openwire-port", self.ports.openwire()),
            ("--stomp-port", self.ports.stomp()),
            ("--nameserver-port", self.ports.nameserver()),
            ("--remoting-port", self.ports.remoting()),
            ("--remoting-vip-port", self.ports.remoting_vip()),
            ("--grpc-port", self.ports.grpc()),
            ("--management-port", self.ports.management()),
            ("--metrics-port", self.ports.metrics()),
            ("--activemq-api-port", self.ports.activemq_api()),
        ] {
            command.args([flag, &port.to_string()]);
        }
        command.args(self.troika_cluster_flags()).args(&self.flags);
        command.envs(self.variables.iter().cloned());
        self.spawn(command, "troika")?;
        let text = format!(
            "#!/bin/sh\nexec '{}' rabbitmqctl --data-dir '{}' \"$@\"\n",
            binary.display(),
            self.dir.join("data").display()
        );
        self.script("rabbitmqctl", &text).map(drop)
    }

    /// Ends a Troika with SIGTERM.
    pub fn stop(mut self) -> Result<(), String> {
        cluster::output(Command::new("kill").arg(self.process_id().to_string()))?;
        match self.children.remove(0).wait() {
            Ok(status) if status.success() => Ok(()),
            ended => Err(format!(
                "Troika has not stopped: {ended:?}{}",
                self.output()
            )),
        }
    }

    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// An executable file that runs `rabbitmqctl` for this broker, which is RabbitMQ or Troika.
    pub fn rabbitmqctl(&self) -> PathBuf {
        self.dir.join("rabbitmqctl")
    }

    fn script(&self, name: &str, text: &str) -> Result<PathBuf, String> {
        let path = self.dir.join(name);
        fs::write(&path, text)
            .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o755)))
            .map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(path)
    }

    fn activemq(&mut self, settings: &[&str]) -> Result<(), String> {
        let mut command = guarded(Path::new("java"));
        // The memory sizes of the distribution.
        command
            .args(["-Xms64M", "-Xmx1G", "-cp"])
            .arg(paths::class_path(
                Some(&paths::classes()),
                install::ACTIVEMQ,
            ))
            .arg("troika.bench.Broker")
            .arg(self.dir.join("data"))
            .arg(self.ports.openwire().to_string())
            .args(settings);
        self.spawn(command, "activemq")?;
        self.wait_for(&[self.ports.openwire()])
    }

    /// The settings for web server and logins are those of the distribution.
    fn activemq_distribution(&mut self) -> Result<(), String> {
        let home = paths::activemq_home(install::ACTIVEMQ_DISTRIBUTION);
        let conf = home.join("conf");
        let settings = self.dir.join("activemq.xml");
        let text = include_str!("activemq.xml")
            .replace("OPENWIRE", &self.ports.openwire().to_string())
            .replace("STOMP", &self.ports.stomp().to_string())
            .replace("DATA", &self.dir.join("data").display().to_string());
        fs::write(&settings, text).map_err(|error| error.to_string())?;
        let mut command = guarded(Path::new("java"));
        for (name, value) in [
            ("jetty.host", "127.0.0.1".into()),
            ("jetty.port", self.ports.activemq_api().to_string()),
            ("activemq.home", home.display().to_string()),
            ("activemq.conf", conf.display().to_string()),
            (
                "jolokia.conf",
                format!("file:{}", conf.join("jolokia-access.xml").display()),
            ),
            (
                "java.security.auth.login.config",
                conf.join("login.config").display().to_string(),
            ),
        ] {
            command.arg(format!("-D{name}={value}"));
        }
        command
            .args(["-Xms64M", "-Xmx1G", "-jar"])
            .arg(home.join("bin/activemq.jar"))
            .arg("start")
            .arg(format!("xbean:file:{}", settings.display()));
        self.spawn(command, "activemq")?;
        self.wait_for(&[self.ports.openwire(), self.ports.activemq_api()])
    }

    fn spawn(&mut self, mut command: Command, name: &str) -> Result<(), String> {
        let file = |ending: &str| {
            let path = self.dir.join(format!("{name}.{ending}"));
            File::create(&path).map_err(|error| format!("{}: {error}", path.display()))
        };
        let child = command
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .stdout(file("out")?)
            .stderr(file("err")?)
            .spawn()
            .map_err(|error| format!("{name}: {error}"))?;
        self.children.push(child);
        Ok(())
    }

    /// Waits until all these ports accept connections.
    fn wait_for(&mut self, ports: &[u16]) -> Result<(), String> {
        let deadline = Instant::now() + Duration::from_secs(READY_SECONDS_MAX);
        for port in ports {
            let at = SocketAddr::from((Ipv4Addr::LOCALHOST, *port));
            while TcpStream::connect_timeout(&at, Duration::from_secs(1)).is_err() {
                let name = self.broker.name();
                for child in &mut self.children {
                    if let Ok(Some(status)) = child.try_wait() {
                        return Err(format!(
                            "{name} ended with {status} before it was ready{}",
                            self.output()
                        ));
                    }
                }
                if Instant::now() > deadline {
                    let said = self.output();
                    return Err(format!(
                        "{name} is not ready after {READY_SECONDS_MAX} s{said}"
                    ));
                }
                thread::sleep(Duration::from_millis(50));
            }
        }
        Ok(())
    }

    /// The last lines of the processes' output.
    fn output(&self) -> String {
        let mut all = String::new();
        for entry in fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            let path = entry.path();
            if path
                .extension()
                .is_some_and(|ending| ending == "out" || ending == "err")
            {
                all += &fs::read_to_string(&path).unwrap_or_default();
            }
        }
        let skipped = all.lines().count().saturating_sub(20);
        let last: Vec<&str> = all.lines().skip(skipped).collect();
        format!(":\n{}", last.join("\n"))
    }
}

impl Drop for RunningBroker {
    fn drop(&mut self) {
        kill(&mut self.children, &self.dir);
        let _ = fs::remove_dir_all(&self.dir);
    }
}

/// Sends SIGKILL to these processes and their descendants, and waits for them.
fn kill(children: &mut [Child], dir: &Path) {
    let processes = ProcessTree::new(children.iter().map(Child::id).collect(), dir).processes();
    if !processes.is_empty() {
        let _ = Command::new("kill")
            .arg("-KILL")
            .args(processes.iter().map(u32::to_string))
            .stderr(Stdio::null())
            .status();
    }
    for child in children {
        let _ = child.wait();
    }
}

/// The given binary, or a new release build.
pub fn troika_binary(given: Option<&Path>) -> Result<PathBuf, String> {
    match given {
        Some(path) if path.is_file() => {
            std::path::absolute(path).map_err(|error| error.to_string())
        }
        Some(path) => Err(format!("there is no troika binary at {}", path.display())),
        None => {
            crate::cargo(&["build", "--quiet", "--release", "--package", "troika"])?;
            Ok(crate::target().join("release").join("troika"))
        }
    }
}

/// A command whose process is killed when this process ends for any reason.
pub fn guarded(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    command
}
