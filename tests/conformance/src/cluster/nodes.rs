//! The machines of the nodes on a bridge, with one for the clients and one for a proxy; and the waits for their states.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use super::at_path;
use super::machine::{
    ELECTION_TIMEOUT, HOSTS_FILE, MachineRole, NodeMachine, ServerProgram, host_name,
};
use super::status::SeenCluster;
use crate::io_threads::IoThreads;
use crate::network::BridgedNetwork;
use crate::process;
use crate::server::ServerPorts;
use crate::stall::{STALL_LIMIT, StallClock};

/// The numbers of the machines. Further nodes follow the first three.
pub const NODES: [usize; 3] = [0, 1, 2];
pub const CLIENTS: usize = 10;
pub const PROXY: usize = 11;

pub const AMQP_PORT: u16 = ServerPorts::WELL_KNOWN.amqp;

/// The pause between two attempts doubles, so that a long wait leaves the processor to the nodes.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(25);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(400);

const SHOWN_LINES_MAX: usize = 15;

pub struct TestCluster {
    pub nodes: Vec<NodeMachine>,
    /// The nodes that [`TestCluster::start_all`] starts, and that a whole cluster has.
    pub members: Vec<usize>,
    pub network: BridgedNetwork,
    pub dir: PathBuf,
    binary: PathBuf,
    io_threads: IoThreads,
    story: File,
}

/// The two other nodes of the first three.
pub fn others(node: usize) -> [usize; 2] {
    [(node + 1) % 3, (node + 2) % 3]
}

/// `Ok` if something holds, for [`TestCluster::wait`].
pub fn expect(holds: bool, otherwise: impl ToString) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| otherwise.to_string())
}

impl TestCluster {
    pub fn new(binary: &Path, dir: &Path, io_threads: IoThreads) -> Result<TestCluster, String> {
        let mut hosts = String::from("127.0.0.1 localhost\n");
        for node in 0..CLIENTS {
            hosts += &format!("{} {}\n", BridgedNetwork::address(node), host_name(node));
        }
        fs::write(dir.join(HOSTS_FILE), hosts).map_err(at_path(dir))?;
        let mut cluster = TestCluster {
            nodes: Vec::new(),
            members: NODES.into(),
            network: BridgedNetwork::new()?,
            dir: dir.into(),
            binary: binary.into(),
            io_threads,
            story: File::create(dir.join("story")).map_err(at_path(dir))?,
        };
        cluster.network.attach(CLIENTS)?;
        cluster.network.attach(PROXY)?;
        for _ in NODES {
            cluster.add_machine()?;
        }
        cluster.configure_all("")?;
        Ok(cluster)
    }

    /// Adds a machine that is not configured and no member. Returns its number.
    pub fn add_machine(&mut self) -> Result<usize, String> {
        let number = self.nodes.len();
        self.network.attach(number)?;
        let machine = NodeMachine::new(
            &self.binary,
            &self.dir,
            &self.network,
            number,
            self.io_threads,
        )?;
        self.nodes.push(machine);
        Ok(number)
    }

    /// Removes the third machine, before anything runs.
    pub fn keep_two_machines(&mut self) {
        self.nodes.truncate(2);
        self.members.truncate(2);
    }

    /// Runs a program on the clients' machine, where it resolves the nodes' host names.
    pub fn at_clients(&self, program: &Command) -> Command {
        // The network gives it mounts of its own.
        let script = r#"mount --bind "$0" /etc/hosts && exec "$@""#;
        let hosts = self.dir.join(HOSTS_FILE).display().to_string();
        let program = process::through(&["sh", "-c", script, &hosts], program);
        self.network.at(CLIENTS, program)
    }

    /// Whether a health check of a node passes: `live`, `ready` or `leader`.
    pub fn passes(&self, node: usize, check: &str) -> bool {
        let (port, path) = (
            ServerPorts::WELL_KNOWN.management,
            format!("/health/{check}"),
        );
        self.nodes[node].is_awake() && self.network.probe(node, port, &path) == Ok(200)
    }

    /// The first member that is a learner or a witness.
    pub fn special_member(&self) -> Option<(usize, MachineRole)> {
        let mut roles = self
            .members
            .iter()
            .map(|node| (*node, self.nodes[*node].role));
        roles.find(|(_, role)| *role != MachineRole::Voter)
    }

    pub fn member_names(&self) -> Vec<&str> {
        let name = |node: &usize| self.nodes[*node].name.as_str();
        self.members.iter().map(name).collect()
    }

    /// Gives each node the list of the members, and `more` settings.
    pub fn configure_all(&self, more: &str) -> Result<(), String> {
        let names = self.member_names();
        self.nodes
            .iter()
            .try_for_each(|node| node.configure(&names, more))
    }

    /// Notes a step, with the time as the logs have it.
    pub fn tell(&self, step: &str) {
        let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let (seconds, millis) = (since.as_secs(), since.subsec_millis());
        let (hour, minute, second) = (seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
        let _ = writeln!(
            &self.story,
            "{hour:02}:{minute:02}:{second:02}.{millis:03} {step}"
        );
    }

    pub fn start(&mut self, node: usize) -> Result<(), String> {
        let NodeMachine { name, host, .. } = &self.nodes[node];
        self.tell(&format!("start {name} on {host}"));
        self.nodes[node].start(ServerProgram::Ordinary)
    }

    /// Starts the members that do not run.
    pub fn start_all(&mut self) -> Result<(), String> {
        for node in self.members.clone() {
            if !self.nodes[node].is_awake() {
                self.start(node)?;
            }
        }
        Ok(())
    }

    pub fn kill(&mut self, node: usize) {
        self.tell(&format!("kill {}", self.nodes[node].name));
        self.nodes[node].kill();
    }

    /// At the same moment.
    pub fn kill_all(&mut self) {
        self.nodes.iter_mut().for_each(NodeMachine::pause);
        (0..self.nodes.len()).for_each(|node| self.kill(node));
    }

    /// Loses the packets in both directions.
    pub fn separate(&mut self, node: usize, machines: &[usize]) -> Result<(), String> {
        for other in machines {
            self.network.cut(node, *other)?;
            self.network.cut(*other, node)?;
        }
        Ok(())
    }

    pub fn check_alive(&mut self) -> Result<(), String> {
        for node in &mut self.nodes {
            if node.has_ended_by_itself() {
                return Err(format!("{} has ended by itself", node.name));
            }
        }
        Ok(())
    }

    /// Repeats an attempt until it succeeds. Its last error explains a failure.
    pub fn wait<T>(
        &mut self,
        what: &str,
        mut attempt: impl FnMut(&TestCluster) -> Result<T, String>,
    ) -> Result<T, String> {
        self.tell(&format!("wait: {what}"));
        let (mut clock, mut pause) = (StallClock::new(STALL_LIMIT), POLL_INTERVAL_MIN);
        loop {
            self.check_alive()?;
            match attempt(self) {
                Ok(value) => return Ok(value),
                Err(reason) if clock.has_expired() => {
                    return Err(format!(
                        "{}, and not seen: {what}: {reason}",
                        clock.complaint()
                    ));
                }
                Err(_) => thread::sleep(pause),
            }
            pause = POLL_INTERVAL_MAX.min(2 * pause);
        }
    }

    /// Checks that something holds for longer than an election takes.
    pub fn watch(
        &mut self,
        what: &str,
        check: impl Fn(&TestCluster) -> Result<(), String>,
    ) -> Result<(), String> {
        self.tell(&format!("watch: {what}"));
        let began = Instant::now();
        while began.elapsed() < 4 * ELECTION_TIMEOUT {
            thread::sleep(POLL_INTERVAL_MAX);
            self.check_alive()?;
            check(self).map_err(|reason| format!("it is not true that {what}: {reason}"))?;
        }
        Ok(())
    }

    /// Waits until the running nodes answer, and checks that none of them opens its ports.
    pub fn watch_nobody_serving(&mut self) -> Result<(), String> {
        self.wait("the nodes answer", |cluster| {
            let mut awake = cluster.nodes.iter().filter(|node| node.is_awake());
            awake.try_for_each(|node| SeenCluster::by(node).map(drop))
        })?;
        self.watch("no node serves", |cluster| {
            let serving = cluster.serving();
            expect(serving.is_empty(), format!("the machines {serving:?} do"))
        })
    }

    /// The nodes whose ports are open.
    pub fn serving(&self) -> Vec<usize> {
        let serves =
            |node: &usize| self.nodes[*node].is_awake() && self.nodes[*node].listens(AMQP_PORT);
        (0..self.nodes.len()).filter(serves).collect()
    }

    /// The only node that leads at this moment. A single node does.
    pub fn leader(&self) -> Result<usize, String> {
        let leads = |node: &usize| self.passes(*node, "leader");
        match Vec::from_iter(self.serving().into_iter().filter(leads))[..] {
            [leader] => Ok(leader),
            ref all => Err(format!("{} nodes lead", all.len())),
        }
    }

    pub fn wait_for_leader(&mut self) -> Result<usize, String> {
        self.wait("one node leads", TestCluster::leader)
    }

    /// Runs `troika` with these words on the leader's machine, once.
    pub fn at_leader(&self, words: &[&str]) -> Result<String, String> {
        self.nodes[self.leader()?].operate(words)
    }

    /// The same, until it succeeds.
    pub fn operate(&mut self, words: &[&str]) -> Result<String, String> {
        self.wait(&format!("troika {}", words.join(" ")), |cluster| {
            cluster.at_leader(words)
        })
    }

    pub fn leader_view(&self) -> Result<SeenCluster, String> {
        let view = SeenCluster::by(&self.nodes[self.leader()?])?;
        expect(view.role() == "leader", &view.0)?;
        Ok(view)
    }

    /// Waits until the cluster has exactly its `members`, with their votes, and they have applied what was committed.
    /// Returns the leader's view.
    pub fn wait_until_whole(&mut self) -> Result<SeenCluster, String> {
        let mut committed = None;
        self.wait("the cluster is whole", |cluster| {
            let leader = cluster.leader_view()?;
            committed = committed.or(leader.commit_index());
            let members = leader.members();
            let are_connected = members.iter().all(|member| member["is_connected"] == true);
            let nodes = cluster.members.iter().map(|node| &cluster.nodes[*node]);
            let have_their_votes = nodes.clone().all(|node| {
                leader.member(&node.name)["is_voter"] == (node.role != MachineRole::Learner)
            });
            expect(
                members.len() == nodes.len() && have_their_votes && are_connected,
                &leader.0,
            )?;
            // A witness gets entries only when it is needed.
            let with_data = nodes.filter(|node| node.role != MachineRole::Witness);
            for node in with_data.filter(|node| leader.0["name"] != node.name) {
                let own = SeenCluster::by(node)?;
                let follows = own.role() == "follower" && own.id() == leader.id();
                expect(
                    follows && own.voters() == leader.voters() && own.applied_index() >= committed,
                    &own.0,
                )?;
            }
            Ok(leader)
        })
    }

    /// Hands the lead over until this node leads.
    pub fn make_leader(&mut self, node: usize) -> Result<(), String> {
        let name = self.nodes[node].name.clone();
        self.wait(&format!("{name} leads"), |cluster| {
            if cluster.leader()? != node {
                cluster.at_leader(&["cluster", "lead", &name])?;
            }
            expect(cluster.leader()? == node, "another node does")
        })
    }

    /// Runs the load generator on the clients' machine, once, with the queue `ballast`.
    pub fn bench(&self, words: &[&str]) -> Result<String, String> {
        self.bench_at(self.leader()?, "ballast", words)
    }

    pub fn bench_at(&self, node: usize, queue: &str, words: &[&str]) -> Result<String, String> {
        let mut bench = Command::new(&self.binary);
        bench.args(["bench", "amqp", "--quiet", "--keep", "--queue", queue]);
        bench.args(["--user", "ann", "--password", "sesame", "--host"]);
        bench.arg(&self.nodes[node].address).args(words);
        process::output(&mut self.network.at(CLIENTS, bench))
    }

    /// Fills the queue `ballast` up to this size.
    pub fn add_ballast(&mut self, megabytes: u64) -> Result<(), String> {
        self.operate(&["queue", "declare", "ballast"])?;
        self.wait("the ballast is confirmed", |cluster| {
            let missing = (16 * megabytes).saturating_sub(cluster.messages("ballast")?);
            if missing > 0 {
                cluster.bench(&[
                    "--size",
                    "65536",
                    "--window",
                    "8",
                    "--fill",
                    &missing.to_string(),
                ])?;
            }
            Ok(())
        })
    }

    pub fn drop_ballast(&mut self) -> Result<(), String> {
        self.operate(&["queue", "purge", "ballast"]).map(drop)
    }

    /// The waiting and the unacknowledged messages in the queues whose name contains this.
    pub fn messages(&self, name: &str) -> Result<u64, String> {
        let text = self.at_leader(&["list", "queues", "--json", &format!("--name={name}")])?;
        let queues: Vec<serde_json::Value> =
            serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))?;
        let counts = queues
            .iter()
            .flat_map(|queue| [&queue["ready"], &queue["unacknowledged"]]);
        let sum: Option<u64> = counts.map(serde_json::Value::as_u64).sum();
        sum.ok_or(text)
    }

    /// Ends the nodes, saves their data, and returns the end of the story and of their logs.
    pub fn post_mortem(&mut self) -> String {
        let tail = |text: String| {
            let lines: Vec<&str> = text.lines().collect();
            lines[lines.len().saturating_sub(SHOWN_LINES_MAX)..].join("\n")
        };
        let mut text = tail(fs::read_to_string(self.dir.join("story")).unwrap_or_default());
        for node in &self.nodes {
            text += &format!("\n{} said:\n{}", node.name, tail(node.log()));
        }
        self.nodes.iter_mut().for_each(NodeMachine::save_data);
        text
    }
}
