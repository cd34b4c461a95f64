//! RocketMQ's two masters with two slaves on two machines, as the guides set them up.
//!
//! Each machine runs a name server, the master of one broker name, and the slave of the other. Its brokers have one
//! store. Troika's only setting is `TROIKA_TRUST`. Each process has a log of its own in the machine's directory.
//!
//! Caveat: a machine's disk hides `/usr/local`, so the servers must not be built there.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use super::machine::{HOSTS_FILE, ServerProgram};
use super::nodes::{TestCluster, expect};
use super::{ClusterTrial, at_path};
use crate::process::{self, ChildProcess};
use crate::server;
use crate::stall::{STALL_LIMIT, StallClock};

pub const CLUSTER_NAME: &str = "rocketmq-cluster";
pub const NAME_SERVERS: [&str; 2] = ["rocketmq-nameserver1:9876", "rocketmq-nameserver2:9876"];
pub const BROKER_NAMES: [&str; 2] = ["broker-a", "broker-b"];

const HOST_NAMES: [&str; 2] = [
    "rocketmq-nameserver1 rocketmq-master1 rocketmq-slave2",
    "rocketmq-nameserver2 rocketmq-master2 rocketmq-slave1",
];

const COMMON_KEYS: &str = "brokerClusterName=rocketmq-cluster
namesrvAddr=rocketmq-nameserver1:9876;rocketmq-nameserver2:9876
defaultTopicQueueNums=4
autoCreateTopicEnable=true
autoCreateSubscriptionGroup=true
deleteWhen=04
fileReservedTime=120
mapedFileSizeCommitLog=1073741824
mapedFileSizeConsumeQueue=300000
diskMaxUsedSpaceRatio=88
storePathRootDir=/usr/local/rocketmq/store
storePathCommitLog=/usr/local/rocketmq/store/commitlog
maxMessageSize=65536
";

/// The packages install it under the names of RocketMQ's scripts.
const SCRIPT: &str = include_str!("../../../../deploy/rocketmq/script.sh");
const INSTALLED: &str = "/usr/bin/troika";

/// Three servers share the disk, with the default limit for its free space.
const MOUNT: &str = r#"mount -o remount,size=400m "$0"; mkdir "$0/data"; mount --bind "$0/data" /usr/local
mkdir -p /usr/local/home /usr/local/rocketmq/bin /usr/local/rocketmq/conf"#;
const EMPTY_STORE: &str =
    "rm -rf ../store; mkdir -p ../store/commitlog ../store/consumequeue ../store/index";

const SHOWN_LINES_MAX: usize = 8;

/// One process. A broker has the number of its name, and is called after the role in its file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SitePart {
    NameServer(usize),
    Master(usize),
    Slave(usize),
}

use SitePart::{Master, NameServer, Slave};

impl SitePart {
    pub const BROKERS: [SitePart; 4] = [Master(0), Slave(0), Master(1), Slave(1)];
    pub const ALL: [SitePart; 6] = [
        NameServer(0),
        NameServer(1),
        Master(0),
        Slave(1),
        Master(1),
        Slave(0),
    ];

    pub fn on(machine: usize) -> [SitePart; 3] {
        [NameServer(machine), Master(machine), Slave(1 - machine)]
    }

    pub fn machine(self) -> usize {
        match self {
            NameServer(number) | Master(number) => number,
            Slave(number) => 1 - number,
        }
    }

    /// The number of a broker's name.
    pub fn group(self) -> Option<usize> {
        match self {
            NameServer(_) => None,
            Master(number) | Slave(number) => Some(number),
        }
    }

    fn port(self) -> u16 {
        match self {
            NameServer(_) => 9876,
            Master(_) => 10911,
            Slave(_) => 11011,
        }
    }

    /// Of its file and its log.
    fn name(self) -> String {
        match self {
            NameServer(_) => "namesrv".into(),
            Master(number) => BROKER_NAMES[number].into(),
            Slave(number) => format!("{}-s", BROKER_NAMES[number]),
        }
    }

    pub fn address(self, cluster: &TestCluster) -> String {
        format!("{}:{}", cluster.nodes[self.machine()].address, self.port())
    }

    /// Of a broker, from RocketMQ's `bin`.
    pub fn data_dir(self) -> &'static str {
        match self {
            Slave(_) => "../store/troika-11011",
            Master(_) | NameServer(_) => "../store/troika",
        }
    }

    /// The output of all its processes so far.
    pub fn log(self, cluster: &TestCluster) -> String {
        let bytes = fs::read(self.log_file(cluster)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn log_file(self, cluster: &TestCluster) -> PathBuf {
        cluster.nodes[self.machine()].dir.join(self.name() + ".log")
    }
}

/// The processes that run. They are killed on drop.
pub struct MastersSite {
    processes: BTreeMap<SitePart, ChildProcess>,
}

/// Installs Troika on two machines, and runs a scenario there. A failure gets the ends of all logs.
pub fn with_site(
    trial: &mut ClusterTrial,
    scenario: fn(&mut ClusterTrial, &mut MastersSite) -> Result<String, String>,
) -> Result<String, String> {
    install(&mut trial.cluster)?;
    let mut site = MastersSite {
        processes: BTreeMap::new(),
    };
    scenario(trial, &mut site).map_err(|mut reason| {
        for part in SitePart::ALL {
            let log = part.log(&trial.cluster);
            let lines = Vec::from_iter(log.lines());
            let last = &lines[lines.len().saturating_sub(SHOWN_LINES_MAX)..];
            reason += &format!("\n{part:?} said:\n{}", last.join("\n"));
        }
        reason
    })
}

fn install(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.keep_two_machines();
    let path = cluster.dir.join(HOSTS_FILE);
    let hosts = File::options().append(true).open(&path);
    let mut hosts = hosts.map_err(at_path(&path))?;
    for (machine, names) in cluster.nodes.iter().zip(HOST_NAMES) {
        writeln!(hosts, "{} {names}", machine.address).map_err(at_path(&path))?;
        let mut mount = Command::new("sh");
        mount.args(["-ec", MOUNT]).arg(machine.dir.join("disk"));
        process::output(&mut machine.inside(&mount))?;
        let script = SCRIPT.replace(INSTALLED, &format!("'{}'", machine.binary.display()));
        for name in ["mqnamesrv", "mqbroker", "mqshutdown"] {
            let path = machine.on_disk("data/rocketmq/bin").join(name);
            fs::write(&path, &script).map_err(at_path(&path))?;
        }
    }
    Ok(())
}

/// Gives each machine an empty store and the files of its brokers. `change` edits a file.
pub fn configure(cluster: &TestCluster, change: impl Fn(String) -> String) -> Result<(), String> {
    for (number, name) in BROKER_NAMES.into_iter().enumerate() {
        typed(cluster, number, EMPTY_STORE)?;
        for (part, id, role, flush) in [
            (Master(number), 0, "SYNC_MASTER", "SYNC_FLUSH"),
            (Slave(number), 1, "SLAVE", "ASYNC_FLUSH"),
        ] {
            let text = format!(
                "{COMMON_KEYS}brokerName={name}\nbrokerId={id}\nbrokerRole={role}\nlistenPort={}\n\
                 flushDiskType={flush}\n",
                part.port()
            );
            let file = format!("data/rocketmq/conf/{}.properties", part.name());
            let path = cluster.nodes[part.machine()].on_disk(&file);
            fs::write(&path, change(text)).map_err(at_path(&path))?;
        }
    }
    Ok(())
}

/// A shell in RocketMQ's `bin`.
fn shell(cluster: &TestCluster, machine: usize, line: &str) -> Command {
    let machine = &cluster.nodes[machine];
    let programs = machine.binary.parent().unwrap_or(&machine.dir);
    let mut shell = Command::new("sh");
    let script = format!("cd /usr/local/rocketmq/bin; PATH=\"$0:$PATH\"\n{line}");
    shell.args(["-ec", &script]).arg(programs);
    shell.env("HOME", "/usr/local/home");
    shell.env("TROIKA_TRUST", "10.77.0.0/24");
    machine.inside(&shell)
}

/// Runs a line on a machine, and returns its output.
pub fn typed(cluster: &TestCluster, machine: usize, line: &str) -> Result<String, String> {
    cluster.tell(&format!("{}: {line}", cluster.nodes[machine].host));
    process::output(&mut shell(cluster, machine, line))
}

/// Starts a process that is no part of the site. It is killed when the result is dropped.
pub fn start_beside(
    cluster: &TestCluster,
    machine: usize,
    line: &str,
    log: &str,
) -> Result<ChildProcess, String> {
    cluster.tell(&format!("start {line}"));
    let mut command = shell(cluster, machine, &format!("exec {line}"));
    ChildProcess::spawn_with_log(
        command.stdin(Stdio::null()),
        &cluster.nodes[machine].dir.join(log),
    )
}

/// Runs `troika` with these words for one broker.
pub fn operate(cluster: &TestCluster, broker: SitePart, words: &str) -> Result<String, String> {
    let line = format!("troika {words} --data-dir {}", broker.data_dir());
    typed(cluster, broker.machine(), &line)
}

impl MastersSite {
    /// Does not wait for anything. A name server is never forgetful.
    pub fn start(
        &mut self,
        cluster: &TestCluster,
        part: SitePart,
        program: ServerProgram,
    ) -> Result<(), String> {
        let broker = format!("mqbroker -c ../conf/{}.properties", part.name());
        let line = match (part, program) {
            (NameServer(_), _) => "nohup sh mqnamesrv".into(),
            (Master(_) | Slave(_), ServerProgram::Ordinary) => format!("nohup sh {broker}"),
            (Master(_) | Slave(_), ServerProgram::Forgetful) => {
                // A fault then finds entries that are not synced.
                let binary = server::forgetful_binary(&cluster.nodes[part.machine()].binary)?;
                format!("env FORGETFUL_SYNC_MS=10 '{}' {broker}", binary.display())
            }
        };
        cluster.tell(&format!("start {part:?}: {line}"));
        let mut command = shell(cluster, part.machine(), &format!("exec {line}"));
        let log = part.log_file(cluster);
        let process = ChildProcess::spawn_with_log(command.stdin(Stdio::null()), &log)?;
        self.processes.insert(part, process);
        Ok(())
    }

    /// Starts those that do not run, as the guides do.
    pub fn start_all(&mut self, cluster: &TestCluster) -> Result<(), String> {
        for part in SitePart::ALL {
            if !self.runs(part) {
                self.start(cluster, part, ServerProgram::Ordinary)?;
            }
        }
        Ok(())
    }

    pub fn runs(&self, part: SitePart) -> bool {
        self.processes.contains_key(&part)
    }

    /// At the same moment.
    pub fn kill(&mut self, cluster: &TestCluster, parts: &[SitePart]) {
        cluster.tell(&format!("kill {parts:?}"));
        for part in parts {
            self.signal(*part, Signal::STOP);
        }
        self.processes.retain(|part, _| !parts.contains(part));
    }

    pub fn signal(&mut self, part: SitePart, signal: Signal) {
        if let Some(process) = self.processes.get_mut(&part) {
            process.signal(signal);
        }
    }

    /// Sends SIGTERM to a broker, if it runs, and waits for its end.
    pub fn stop(&mut self, cluster: &mut TestCluster, broker: SitePart) -> Result<(), String> {
        if !self.runs(broker) {
            return Ok(());
        }
        // One that has just been started does not handle the signal yet.
        self.wait(cluster, "the broker answers", |cluster| {
            operate(cluster, broker, "cluster status")
        })?;
        self.signal(broker, Signal::TERM);
        self.wait_for_end(broker)
    }

    /// Waits for the orderly end of a process that was told to stop.
    pub fn wait_for_end(&mut self, part: SitePart) -> Result<(), String> {
        let process = self.processes.remove(&part);
        let mut process = process.ok_or(format!("{part:?} does not run"))?;
        let mut clock = StallClock::new(STALL_LIMIT);
        match process.wait(&mut clock) {
            Some(status) => expect(status.success(), format!("{part:?} stopped with {status}")),
            None => Err(format!("{part:?} does not stop: {}", clock.complaint())),
        }
    }

    /// Kills a broker, and removes its data.
    pub fn wipe(&mut self, cluster: &TestCluster, broker: SitePart) -> Result<(), String> {
        self.kill(cluster, &[broker]);
        let line = format!("rm -r {}", broker.data_dir());
        typed(cluster, broker.machine(), &line).map(drop)
    }

    pub fn check_alive(&mut self) -> Result<(), String> {
        for (part, process) in &mut self.processes {
            expect(
                process.is_running(),
                format!("{part:?} has ended by itself"),
            )?;
        }
        Ok(())
    }

    /// As [`TestCluster::wait`], which does not know these processes.
    pub fn wait<T>(
        &mut self,
        cluster: &mut TestCluster,
        what: &str,
        mut attempt: impl FnMut(&TestCluster) -> Result<T, String>,
    ) -> Result<T, String> {
        cluster.wait(what, |cluster| match self.check_alive() {
            Ok(()) => attempt(cluster).map(Ok),
            Err(reason) => Ok(Err(reason)),
        })?
    }
}
