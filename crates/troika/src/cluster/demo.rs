//! `troika cluster demo`: three nodes on this machine, whose leader the user can kill. With `--sites`, three
//! more are a second site.
//!
//! From a pipe, a line is read only while the cluster is complete, so a script can write all its lines at once.

use std::fs::{self, DirBuilder};
use std::io::{self, IsTerminal};
use std::net::Ipv4Addr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{env, thread};

use api::answer::ServerStatus;
use api::cluster::{ClusterRole, ClusterStatus};
use clap::Args;
use cli::running_demo::DEMO_DIRECTORY_PREFIX;
use config::{ListenerName, ListenersConfig};
use server::error::ServerError;
use terminal::say::say;
use terminal::table::table_below;

use super::demo_node::{DemoNode, PORT_SHIFTS, SECRET_FILE};
use super::demo_sites::DemoSites;
use super::demo_traffic::{DemoTraffic, QUEUE};

/// Of one site.
const NODES: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// While nothing is expected to change.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// How long the others serve alone before a node is started again.
const RESTART_DELAY: Duration = Duration::from_secs(2);
const KEYS: &str = "Enter kills the leader, s shows the status, q quits";
const SITE_KEYS: &str = "p moves the votes to the other site, d destroys the site that has them";

/// Start three nodes on this machine, and watch them survive the loss of their leader
///
/// A client sends numbered messages through them, and counts those that arrive.
///
/// Their data is in a temporary directory, which is removed at the end. Each line of standard input is a command:
/// an empty one or `k` kills the leader, `s` shows the status, `q` or the end of the input quits.
#[derive(Args)]
pub struct DemoOptions {
    /// The loopback address to listen on
    #[arg(long, value_name = "ADDRESS", default_value_t = Ipv4Addr::LOCALHOST)]
    bind: Ipv4Addr,
    /// Add three learners as a second site: `p` then plays a planned take-over, and `d` a disaster
    #[arg(long)]
    sites: bool,
}

/// Removed when it is dropped.
struct DemoDirectory(PathBuf);

struct Demo {
    nodes: Vec<DemoNode>,
    /// The index of the node that serves clients.
    leader: Option<usize>,
    /// When the leader was killed, until another serves.
    killed: Option<Instant>,
    /// When the nodes that do not run are started.
    restart_at: Option<Instant>,
    /// As the leader sees it.
    status: Option<ClusterStatus>,
    /// All nodes but the learners vote, and all are connected and keep up.
    is_complete: bool,
    was_complete: bool,
    traffic: DemoTraffic,
    /// The messages that were confirmed before the last kill, until all of them have had their turn.
    awaited: Option<u64>,
}

pub(super) fn run(options: &DemoOptions) -> Result<(), String> {
    if !engine::has_clusters() {
        return Err(ServerError::SingleNodeOnly("the demo").to_string());
    }
    if !options.bind.is_loopback() {
        return Err(format!(
            "--bind {} is no loopback address: the demo is for this machine",
            options.bind
        ));
    }
    let failed = |error: io::Error| {
        format!(
            "cannot start the demo in {}: {error}",
            env::temp_dir().display()
        )
    };
    let directory = DemoDirectory::create().map_err(failed)?;
    let count = if options.sites { 2 * NODES } else { NODES };
    let nodes = choose_ports(&directory.0, options.bind, count)?;
    let addresses = nodes.iter().map(|it| (it.address, it.ports.amqp).into());
    let mut demo = Demo {
        traffic: DemoTraffic::start(addresses.collect()),
        awaited: None,
        nodes,
        leader: None,
        killed: None,
        restart_at: None,
        status: None,
        is_complete: false,
        was_complete: false,
    };
    let names: Vec<_> = demo.nodes.iter().map(DemoNode::name).collect();
    for (index, node) in demo.nodes.iter_mut().enumerate() {
        node.write_config(&names, if index < NODES { "voter" } else { "learner" })
            .and_then(|()| node.start())
            .map_err(failed)?;
    }
    say!(
        "{} nodes are starting. Their files and logs are in {}",
        if options.sites { "Six" } else { "Three" },
        directory.0.display()
    );
    print_addresses(&demo.nodes);
    demo.follow(&read_lines())?;
    demo.print_counts();
    Ok(())
}

impl DemoDirectory {
    /// With the secret in it. Only this user can read it.
    fn create() -> io::Result<DemoDirectory> {
        let name = format!("{DEMO_DIRECTORY_PREFIX}{:08x}", getrandom::u32()?);
        let path = std::path::absolute(env::temp_dir().join(name))?;
        DirBuilder::new().mode(0o700).create(&path)?;
        let directory = DemoDirectory(path);
        let secret = format!("{:016x}{:016x}", getrandom::u64()?, getrandom::u64()?);
        config::private_file::write(&directory.0.join(SECRET_FILE), secret)?;
        Ok(directory)
    }
}

impl Drop for DemoDirectory {
    fn drop(&mut self) {
        // The system empties its temporary directory, too.
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Each node gets the first ports that are free, from the usual ones on.
fn choose_ports(
    directory: &Path,
    address: Ipv4Addr,
    count: usize,
) -> Result<Vec<DemoNode>, String> {
    let mut shifts = 0..PORT_SHIFTS;
    let nodes = (1..=count)
        .map(|number| shifts.find_map(|shift| DemoNode::new(number, directory, address, shift)));
    let nodes: Option<_> = nodes.collect();
    nodes.ok_or_else(|| format!("too many ports are in use at {address}; try --bind 127.0.0.2"))
}

fn print_addresses(nodes: &[DemoNode]) {
    let list = |scheme: &str, port: fn(&ListenersConfig) -> u16, separator: &str| {
        let addresses = nodes
            .iter()
            .map(|node| format!("{scheme}{}:{}", node.address, port(&node.ports)));
        addresses.collect::<Vec<_>>().join(separator)
    };
    let jms = format!("failover:({})", list("tcp://", |ports| ports.openwire, ","));
    let lines = [
        (
            "AMQP, as guest with the password guest",
            list("", |ports| ports.amqp, ","),
        ),
        ("JMS", jms),
        (
            "RocketMQ name servers",
            list("", |ports| ports.nameserver, ";"),
        ),
    ];
    say!("every node takes clients, and passes them to the leader:");
    table_below(&lines.map(|(name, addresses)| vec![name.to_owned(), addresses]));
    say!(
        "RocketMQ clients since 5.1 try one name server per request: repeat a start or send that fails"
    );
    say!("a client of the demo sends and receives messages in the queue \"{QUEUE}\"");
    say!("");
}

/// The channel closes at the end of the input.
fn read_lines() -> Receiver<String> {
    let (sender, lines) = mpsc::sync_channel(0);
    thread::spawn(move || {
        io::stdin()
            .lines()
            .map_while(Result::ok)
            .try_for_each(|line| sender.send(line))
    });
    lines
}

/// The view of a node that leads and has opened its ports.
fn as_leader(status: ServerStatus) -> Option<ClusterStatus> {
    let mut listeners = status.listeners.iter();
    let is_open =
        listeners.any(|listener| listener.name == ListenerName::Amqp.as_str() && listener.is_open);
    status
        .cluster
        .filter(|cluster| is_open && cluster.role == ClusterRole::Leader)
}

impl Demo {
    /// Until the user quits.
    fn follow(&mut self, lines: &Receiver<String>) -> Result<(), String> {
        let is_typed = io::stdin().is_terminal();
        loop {
            self.restart_nodes()?;
            self.observe();
            if !self.is_complete && !is_typed {
                thread::sleep(POLL_INTERVAL);
                continue;
            }
            let interval = match self.is_complete {
                true => IDLE_INTERVAL,
                false => POLL_INTERVAL,
            };
            match lines.recv_timeout(interval).as_deref().map(str::trim) {
                Ok("" | "k") => self.kill_leader(),
                Ok("p") if self.has_sites() => self.change_sites(|sites| sites.drill())?,
                Ok("d") if self.has_sites() => self.change_sites(|sites| sites.disaster())?,
                Ok("s") => self.print_status(),
                Ok("q") | Err(RecvTimeoutError::Disconnected) => return Ok(()),
                Ok(_) => say!("{}", self.keys()),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }

    /// Prints what has changed.
    fn observe(&mut self) {
        let running = self
            .nodes
            .iter()
            .enumerate()
            .filter(|(_, node)| node.is_running());
        let leaders = running.filter_map(|(index, node)| Some((index, as_leader(node.status()?)?)));
        let (leader, status) = leaders.max_by_key(|(_, status)| status.term).unzip();
        if std::mem::replace(&mut self.leader, leader) != leader {
            self.print_leader();
        }
        let counts = self.traffic.counts();
        if self.leader.is_some() && self.awaited.take_if(|it| *it < counts.arrived).is_some() {
            say!("messages flow again: {counts}");
        }
        let members = status.iter().flat_map(|status| &status.members);
        let placed = members.filter(|it| it.is_voter != it.is_learner());
        let current = placed.filter(|it| it.is_connected && it.lag_reason.is_none());
        let is_complete = current.count() == self.nodes.len()
            && self.nodes.iter().all(|node| node.status().is_some());
        if is_complete && !self.is_complete {
            let count = if self.has_sites() { "six" } else { "three" };
            say!("all {count} nodes are up. {}", self.keys());
            self.was_complete = true;
        }
        (self.status, self.is_complete) = (status, is_complete);
    }

    fn has_sites(&self) -> bool {
        self.nodes.len() > NODES
    }

    fn keys(&self) -> String {
        if self.has_sites() {
            return format!("{SITE_KEYS}, {KEYS}");
        }
        KEYS.to_owned()
    }

    fn change_sites(
        &mut self,
        play: fn(&mut DemoSites<'_>) -> Result<(), String>,
    ) -> Result<(), String> {
        let Some(status) = self.status.as_ref().filter(|_| self.is_complete) else {
            say!("wait until all six nodes are up");
            return Ok(());
        };
        play(&mut DemoSites::of(&mut self.nodes, status))?;
        (self.awaited, self.is_complete) = (Some(self.traffic.counts().confirmed), false);
        Ok(())
    }

    fn print_status(&self) {
        match &self.status {
            Some(status) => cli::cluster::print_cluster(status),
            None => say!("no node leads"),
        }
        self.print_counts();
    }

    fn print_counts(&self) {
        say!("messages: {}", self.traffic.counts());
    }

    fn print_leader(&mut self) {
        let Some(node) = self.leader.map(|index| &self.nodes[index]) else {
            return say!("no node leads");
        };
        let after = self
            .killed
            .take()
            .map(|killed| format!(", {:.1} s after the kill", killed.elapsed().as_secs_f32()));
        say!(
            "node {} leads{}: console at http://{}:{}, data in {}",
            node.name(),
            after.unwrap_or_default(),
            node.address,
            node.ports.management,
            node.data_dir().display()
        );
    }

    fn kill_leader(&mut self) {
        if let Some(index) = self.leader.take() {
            let node = &mut self.nodes[index];
            node.kill();
            let counts = self.traffic.counts();
            say!(
                "killed node {} with SIGKILL; messages: {counts}",
                node.name()
            );
            self.awaited = Some(counts.confirmed);
            (self.killed, self.is_complete) = (Some(Instant::now()), false);
        }
    }

    /// Fails if a node does not get through its first start.
    fn restart_nodes(&mut self) -> Result<(), String> {
        for node in &mut self.nodes {
            match node.take_exit() {
                Some(log) if !self.was_complete => {
                    return Err(format!("node {} has ended:\n{log}", node.name()));
                }
                Some(log) => say!("node {} has ended:\n{log}", node.name()),
                None => {}
            }
        }
        let stopped = self.nodes.iter().filter(|node| !node.is_running()).count();
        // The user shall see that two nodes elect a leader.
        if stopped == 0 || (stopped == 1 && self.killed.is_some()) {
            return Ok(());
        }
        if *self
            .restart_at
            .get_or_insert_with(|| Instant::now() + RESTART_DELAY)
            <= Instant::now()
        {
            self.restart_at = None;
            for node in self.nodes.iter_mut().filter(|node| !node.is_running()) {
                say!("starting node {} again", node.name());
                node.start()
                    .map_err(|error| format!("cannot start node {}: {error}", node.name()))?;
            }
        }
        Ok(())
    }
}
