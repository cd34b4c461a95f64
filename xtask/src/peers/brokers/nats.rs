//! Three nodes of NATS with a JetStream work queue that has three replicas, and syncs every write.

use std::fs;
use std::path::Path;
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::cluster::{NODES, output};
use super::{BrokerPorts, ComparedBroker, READY_SECONDS_MAX, RunningBroker, guarded};
use crate::peers::install;
use crate::peers::usage::ProcessTree;

/// The names that `nats bench` uses.
const STREAM: &str = "benchstream";
const CONSUMER: &str = "nats-bench";
pub const SUBJECT: &str = "bench";

/// On drop, the processes are killed and their data deleted.
pub struct RunningNats {
    /// Has all three processes.
    all: RunningBroker,
    /// Of the node that leads the stream.
    port: u16,
}

impl RunningNats {
    /// `window` limits the unacknowledged deliveries.
    pub fn start(window: u32) -> Result<RunningNats, String> {
        let nodes = [(); NODES].map(|()| BrokerPorts::free().amqp());
        let all = RunningBroker::new(ComparedBroker::Given, BrokerPorts::free())?;
        let mut running = RunningNats {
            all,
            port: nodes[0],
        };
        let routes = nodes.map(|port| format!("\"nats://127.0.0.1:{}\"", port + 1));
        for port in nodes {
            let file = running.all.dir.join(format!("{port}.conf"));
            let settings = format!(
                "server_name: \"n{port}\"\nlisten: \"127.0.0.1:{port}\"\n\
                 jetstream {{ store_dir: \"store-{port}\", sync_interval: always }}\n\
                 cluster {{ name: bench, listen: \"127.0.0.1:{}\", routes: [{}] }}\n",
                port + 1,
                routes.join(", ")
            );
            fs::write(&file, settings).map_err(|error| format!("{}: {error}", file.display()))?;
            let mut server = guarded(&install::nats_program("nats-server"));
            server.arg("--config").arg(file);
            running.all.spawn(server, &format!("nats-{port}"))?;
        }
        running.all.wait_for(&nodes)?;
        let roots = running.all.children.iter().map(Child::id).collect();
        running.all.tree = ProcessTree::new(roots, &running.all.dir);
        running.retry(&format!(
            "stream add {STREAM} --subjects {SUBJECT} --replicas {NODES} --storage file --retention work --defaults"
        ))?;
        running.retry(&format!(
            "consumer add {STREAM} {CONSUMER} --pull --ack explicit --deliver all --max-pending {window} --defaults"
        ))?;
        let stream = running.stream()?;
        let is_leader = |port: &u16| stream["cluster"]["leader"] == format!("n{port}");
        let replicas = stream["cluster"]["replicas"].as_array().map_or(0, Vec::len);
        let leader = nodes
            .into_iter()
            .find(is_leader)
            .filter(|_| replicas == NODES - 1);
        running.port = leader.ok_or(format!("the stream lacks a leader or a replica: {stream}"))?;
        Ok(running)
    }

    pub fn tree(&self) -> &ProcessTree {
        &self.all.tree
    }

    /// The messages that the stream has stored so far.
    pub fn stored(&self) -> Result<u64, String> {
        let stream = self.stream()?;
        let last = stream["state"]["last_seq"].as_u64();
        last.ok_or(format!("the stream has no last message: {stream}"))
    }

    /// Runs the command `nats`, and returns its output.
    pub fn run(&self, words: &str) -> Result<Vec<u8>, String> {
        let mut command = Command::new("timeout");
        command.arg(READY_SECONDS_MAX.to_string());
        command.arg(install::nats_program("nats"));
        command.args([
            "--no-context",
            "--server",
            &format!("127.0.0.1:{}", self.port),
        ]);
        let home: &Path = &self.all.dir;
        output(command.args(words.split(' ')).env("HOME", home))
    }

    fn stream(&self) -> Result<Value, String> {
        let said = self.run(&format!("stream info {STREAM} --json"))?;
        serde_json::from_slice(&said).map_err(|error| format!("nats stream info: {error}"))
    }

    /// Until the nodes have elected their leaders.
    fn retry(&self, words: &str) -> Result<(), String> {
        let deadline = Instant::now() + Duration::from_secs(READY_SECONDS_MAX);
        loop {
            match self.run(&format!("{words} --timeout 1s")) {
                Err(_) if Instant::now() < deadline => thread::sleep(Duration::from_millis(200)),
                result => return result.map(drop),
            }
        }
    }
}
