//! Several nodes on one machine, as RabbitMQ's guides start, join and reset them.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::http::{GUEST, call};
use crate::waiting::{Polling, accepts};

const COOKIE: &str = "QWERTYUIOPASDFGHJKLZ";

/// Node `n` is `rabbitN`, at port 5672 + `n`.
struct GuideMachine {
    home: TempDir,
    /// A loopback address of its own, so the usual ports are free.
    address: Ipv4Addr,
    nodes: [Option<Child>; 4],
}

impl GuideMachine {
    fn new(test: u8) -> GuideMachine {
        let [_, a, b, c] = std::process::id().to_be_bytes();
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join(".erlang.cookie"), COOKIE).unwrap();
        fs::write(home.path().join("troika.toml"), "").unwrap();
        GuideMachine {
            home,
            address: Ipv4Addr::new(127, 170 + 5 * (a % 16) + test, b, c),
            nodes: Default::default(),
        }
    }

    fn name(&self, node: usize) -> String {
        format!("rabbit{node}@{}", self.address)
    }

    fn data_dir(&self, node: usize) -> PathBuf {
        self.home
            .path()
            .join(".local/state/troika")
            .join(self.name(node))
    }

    fn troika(&self, node: usize) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command
            .current_dir(&self.home)
            .env("HOME", self.home.path());
        command.env("TROIKA__RABBITMQ__FILE", self.home.path());
        command.env("RABBITMQ_NODENAME", self.name(node));
        command
    }

    fn server(&self, node: usize) -> Command {
        let (mut command, address) = (self.troika(node), self.address.to_string());
        command.arg("rabbitmq-server");
        command.env("RABBITMQ_NODE_PORT", (5672 + node).to_string());
        command.env("RABBITMQ_NODE_IP_ADDRESS", &address);
        command.env("TROIKA__CLUSTER__LISTEN", address);

        command
    }

    fn start(&mut self, node: usize, variables: &[(&str, &str)]) {
        let mut log = fs::OpenOptions::new();
        let log = log.append(true).create(true).open(self.log_file(node));
        let mut command = self.server(node);
        command
            .envs(variables.iter().copied())
            .stdout(Stdio::null());
        self.nodes[node] = Some(command.stderr(log.unwrap()).spawn().unwrap());
        self.says(node, "rabbitmqctl await_startup", 0, "");
    }

    fn kill(&mut self, node: usize) {
        if let Some(mut process) = self.nodes[node].take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    fn log_file(&self, node: usize) -> PathBuf {
        self.home.path().join(format!("{node}.log"))
    }

    fn logs(&self) -> String {
        let log = |node| fs::read_to_string(self.log_file(node)).unwrap_or_default();
        [1, 2, 3].map(log).join("\n")
    }

    /// The exit code, and both streams.
    fn run(&self, node: usize, line: &str) -> (i32, String) {
        let output = self.troika(node).args(line.split(' ')).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat());
        (output.status.code().unwrap(), text.unwrap())
    }

    #[track_caller]
    fn says(&self, node: usize, line: &str, code: i32, part: &str) -> String {
        let (found, text) = self.run(node, line);
        assert!(
            found == code && text.contains(part),
            "{line}: {found} {text}\n{}",
            self.logs()
        );
        text
    }

    /// Repeats a command, because a busy machine can cause an election at any time.
    #[track_caller]
    fn says_soon(&self, node: usize, line: &str, part: &str) {
        let polling = Polling::start();
        while !matches!(self.run(node, line), (0, text) if text.contains(part)) {
            if !polling.pause() {
                self.says(node, line, 0, part);
            }
        }
    }

    #[track_caller]
    fn ctl(&self, node: usize, verbs: &[&str]) {
        for verb in verbs {
            let line = format!("rabbitmqctl {verb}");
            // A member cannot leave during an election.
            if *verb == "reset" {
                self.says_soon(node, &line, "");
            } else {
                self.says(node, &line, 0, "");
            }
        }
    }

    /// Waits until a node has these in a list of `cluster_status`.
    #[track_caller]
    fn lists(&self, node: usize, list: &str, nodes: &[usize]) {
        let names = json!(Vec::from_iter(nodes.iter().map(|node| self.name(*node))));
        let line = "rabbitmqctl cluster_status --formatter json";
        self.says_soon(node, line, &format!("\"{list}\":{names}"));
    }

    fn status(&self, node: usize) -> Value {
        serde_json::from_str(&self.says(node, "status --json", 0, "")).unwrap()
    }

    fn is_open(&self, node: usize) -> bool {
        accepts((self.address, 5672 + node as u16))
    }

    #[track_caller]
    fn is_empty_and_single(&self, node: usize) {
        let status = self.status(node);
        assert!(
            status["cluster"].is_null() && status["queues"] == 0,
            "{status}"
        );
        assert!(self.is_open(node) && !self.data_dir(node).join("member").exists());
    }

    fn send(&self, node: usize, queue: Value) {
        let api = (self.address, 15672 + node as u16).into();
        let declared = call(api, GUEST, "PUT", "/queues/%2F/orders", &queue.to_string());
        assert_eq!(declared.status, 201);
        self.says(node, "send queue://orders --body kept", 0, "");
    }
}

impl Drop for GuideMachine {
    fn drop(&mut self) {
        (0..self.nodes.len()).for_each(|node| self.kill(node));
    }
}

#[test]
fn the_pid_file_names_the_server_for_as_long_as_it_runs() {
    let mut machine = GuideMachine::new(4);
    let file = machine.home.path().join("new/folder/pid");
    let variables = [
        ("RABBITMQ_PID_FILE", file.to_str().unwrap()),
        ("RABBITMQ_KEEP_PID_FILE_ON_EXIT", "no"),
    ];
    machine.start(1, &variables);
    let second = machine.server(1).envs(variables).output().unwrap();
    assert!(!second.status.success());
    let first = machine.nodes[1].as_ref().unwrap().id();
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("{first}\n"));
    machine.ctl(1, &["stop"]);
    machine.nodes[1].take().unwrap().wait().unwrap();
    assert!(!file.exists());
}

#[test]
fn nodes_join_through_any_member_and_leave_one_by_one() {
    let mut machine = GuideMachine::new(0);
    machine.start(1, &[]);
    machine.start(2, &[("RABBITMQ_ERLANG_COOKIE", &format!("{COOKIE}\n"))]);
    machine.start(3, &[]);
    machine.send(1, json!({"durable": true}));
    machine.ctl(1, &["set_disk_free_limit 12345678"]);
    let ports = |machine: &GuideMachine| {
        let listeners = machine.status(1)["listeners"].as_array().unwrap().clone();
        Vec::from_iter(listeners.iter().map(|listener| listener["port"].clone()))
    };
    let ports_before = ports(&machine);

    machine.ctl(1, &["-n rabbit2 stop_app", "-n rabbit2 reset"]);
    let join = format!(
        "rabbitmqctl -n rabbit2 join_cluster --ram {}",
        machine.name(1)
    );
    machine.says(1, &join, 0, "a failover needs a third node or a witness");
    assert!(!machine.is_open(2));
    machine.says(1, &join, 0, "The node is already a member of this cluster");
    machine.says(
        2,
        "rabbitmqctl change_cluster_node_type disc",
        0,
        "already disc",
    );
    machine.lists(1, "running_nodes", &[1]);
    machine.ctl(2, &["start_app"]);
    assert!(machine.is_open(2));
    assert_eq!(ports(&machine), ports_before);
    assert_eq!(machine.status(1)["disk_free_limit_bytes"], 12345678);

    // An empty node need not be stopped.
    let said = machine.says(
        3,
        "rabbitmqctl join_cluster rabbit2",
        0,
        "Clustering node rabbit3@",
    );
    assert!(!said.contains("failover"), "{said}");
    machine.lists(3, "running_nodes", &[1, 2, 3]);
    machine.says(
        3,
        "rabbitmqctl cluster_status --formatter erlang",
        0,
        "[{nodes,[{disc,['rabbit1@",
    );
    machine.says_soon(3, "cluster status", "any one node can fail");

    // A member stays one, and a node that has lost its disk is claimed.
    machine.kill(2);
    machine.start(2, &[]);
    machine.lists(2, "running_nodes", &[1, 2, 3]);
    machine.kill(3);
    fs::remove_dir_all(machine.data_dir(3)).unwrap();
    machine.start(3, &[]);
    machine.says_soon(3, "cluster status", "any one node can fail");

    machine.ctl(3, &["stop_app"]);
    let forget = "rabbitmqctl forget_cluster_node rabbit3";
    machine.says_soon(2, forget, "a failover needs a third node");
    machine.ctl(3, &["force_reset", "start_app", "join_cluster rabbit2"]);
    machine.says_soon(3, "cluster status", "any one node can fail");

    machine.says(
        1,
        "rabbitmqctl reset",
        64,
        "requires the 'rabbit' app to be stopped",
    );
    for (node, rest) in [(1, &[2, 3][..]), (3, &[2]), (2, &[])] {
        if rest.is_empty() {
            machine.says_soon(2, "queue peek orders", "kept");
        }
        machine.ctl(node, &["stop_app"]);
        machine.says_soon(node, "rabbitmqctl reset", "");
        assert!(!machine.is_open(node));
        machine.ctl(node, &["start_app"]);
        machine.is_empty_and_single(node);
        rest.iter()
            .for_each(|other| machine.lists(*other, "disk_nodes", rest));
    }
}

#[test]
fn a_witness_gives_two_joined_nodes_a_failover() {
    let mut machine = GuideMachine::new(3);
    machine.start(1, &[]);
    machine.start(2, &[]);
    machine.start(3, &[("TROIKA__CLUSTER__ROLE", "witness")]);
    machine.send(1, json!({"durable": true}));
    let join = "rabbitmqctl join_cluster rabbit1";
    machine.says(2, join, 0, "a failover needs a third node or a witness");
    let said = machine.says(3, join, 0, "Clustering node rabbit3@");
    assert!(!said.contains("failover"), "{said}");
    machine.says_soon(2, "cluster status", "any one node can fail");
    assert_eq!(machine.status(3)["cluster"]["is_witness"], true);
    assert!(!machine.is_open(3));
    machine.lists(2, "disk_nodes", &[1, 2]);
    machine.lists(2, "ram_nodes", &[3]);
    machine.says_soon(2, "rabbitmqctl cluster_status", "RAM Nodes");
    let quorum = "rabbitmq-diagnostics metadata_store_status --formatter json";
    machine.says_soon(2, quorum, "\"witness\"");
    let rows = machine.says(1, quorum, 0, "Machine Version");
    assert!(!rows.contains("\"Machine Version\":null"), "{rows}");
    machine.says_soon(2, "rabbitmqctl list_connections node", "");
    // The commands see the variable, too, if it is exported.
    let mut start = machine.troika(3);
    start.env("TROIKA__CLUSTER__ROLE", "witness");
    let started = start.args(["rabbitmqctl", "start_app"]).output().unwrap();
    assert!(started.status.success(), "{started:?}");

    machine.kill(1);
    machine.says_soon(2, "queue peek orders", "kept");
    machine.says_soon(2, "send queue://orders --body more", "");
}

#[test]
fn no_message_is_dropped_unless_an_operator_says_so() {
    let mut machine = GuideMachine::new(1);
    machine.start(1, &[]);
    machine.start(2, &[]);
    machine.send(2, json!({"durable": true}));
    let join = "rabbitmqctl join_cluster rabbit1";
    machine.says(2, join, 64, "requires the 'rabbit' app to be stopped");
    machine.says(2, "cluster join rabbit1", 1, "has 1 messages");
    machine.ctl(2, &["stop_app"]);
    machine.says(
        2,
        "rabbitmq-diagnostics check_running",
        69,
        "is not running",
    );
    machine.says(2, join, 69, "has 1 messages");
    machine.ctl(2, &["start_app"]);
    machine.is_empty_and_single(1);

    machine.send(1, json!({"durable": false}));
    let forced = "cluster join rabbit1 --drop-messages";
    machine.says(2, forced, 1, "its non-durable queues have 1 messages");
    machine.says(2, "queue peek orders", 0, "kept");
    machine.says(1, "queue delete orders", 0, "");
    machine.send(1, json!({"durable": true}));
    // An election may make either node the leader.
    let joined = "a copy of the cluster's data has replaced its own";
    machine.says(2, forced, 0, joined);

    // The leader of a pair passes its cluster on.
    machine.ctl(1, &["stop_app", "reset", "start_app"]);
    machine.is_empty_and_single(1);
    machine.says_soon(2, "queue peek orders", "kept");

    // The cluster still dials a node that has not told it.
    machine.says(1, "cluster join rabbit2", 0, joined);
    let forget = "rabbitmqctl forget_cluster_node rabbit1";
    machine.says(2, forget, 69, "must be stopped with");
    machine.ctl(1, &["stop_app", "force_reset", "start_app"]);
    machine.kill(1);
    machine.start(1, &[]);
    machine.says_soon(2, "cluster status", "has no data");
    machine.is_empty_and_single(1);
    machine.says_soon(2, forget, "");
    machine.says(2, forget, 69, "not_a_cluster_node");
    machine.says_soon(
        2,
        "rabbitmqctl sync_queue orders",
        "Synchronising queue 'orders'",
    );
    machine.says(2, "rabbitmqctl cancel_sync_queue orders", 0, "not_syncing");
    machine.says(2, "rabbitmqctl sync_queue other", 65, "not_found");

    // A member loses its disk, and takes a message before the cluster dials it.
    machine.says_soon(1, "cluster join rabbit2", "");
    machine.says_soon(2, "cluster status", "pair: in step");
    machine.kill(1);
    machine.says_soon(2, "cluster status", "pair: serving without");
    machine.kill(2);
    fs::remove_dir_all(machine.data_dir(1)).unwrap();
    machine.start(1, &[]);
    machine.send(1, json!({"durable": true}));
    machine.start(2, &[]);
    machine.says_soon(1, "status --json", "`stop_app`, `reset`, `join_cluster`");
    machine.ctl(
        1,
        &["stop_app", "reset", "join_cluster rabbit2", "start_app"],
    );
    machine.lists(2, "running_nodes", &[1, 2]);
}

#[test]
fn a_node_that_cannot_join_says_why_and_serves() {
    let mut machine = GuideMachine::new(2);
    machine.start(1, &[]);
    let join = "rabbitmqctl join_cluster rabbit1";
    machine.says(1, join, 70, "cannot cluster node with itself");
    machine.says(
        1,
        "rabbitmqctl join_cluster --ram --disc a",
        65,
        "either disc or ram",
    );
    machine.says(
        1,
        "rabbitmqctl -n rabbit3 stop",
        69,
        "the node here is rabbit1@",
    );
    let silent = format!("rabbitmqctl join_cluster rabbit@{}", machine.address);
    let said = machine.says(
        1,
        &silent,
        69,
        "unable to perform an operation on node 'rabbit@",
    );
    assert!(!said.contains("secret"), "{said}");
    machine.start(2, &[]);
    let misnamed = format!("rabbitmqctl join_cluster nosuch@{}:25673", machine.address);
    machine.says(2, &misnamed, 69, "is rabbit1@");
    machine.kill(2);
    for (cookie, why) in [
        ("ANOTHERCOOKIEOF20LET", "the secrets differ"),
        ("ANOTHERCOOKIEOF20LET", "and restart this node"),
        ("secret", "needs at least 16"),
        ("secret", "to allow it, set TROIKA_TRUST=private"),
    ] {
        machine.start(2, &[("RABBITMQ_ERLANG_COOKIE", cookie)]);
        machine.says(2, join, 69, why);
        machine.is_empty_and_single(2);
        machine.kill(2);
    }
    let _taken = TcpListener::bind((machine.address, 25674)).unwrap();
    machine.start(2, &[]);
    machine.says(2, join, 69, "cannot listen at port 25674");
    assert!(machine.logs().contains("can neither join nor be joined"));
    machine.is_empty_and_single(2);

    let _taken = TcpListener::bind((machine.address, 5675)).unwrap();
    let failed = machine.server(3).arg("-detached").output().unwrap();
    let said = String::from_utf8_lossy(&failed.stderr);
    assert!(
        !failed.status.success() && said.contains("cannot listen at"),
        "{said}"
    );
}
