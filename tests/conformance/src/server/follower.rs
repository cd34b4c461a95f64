//! A server that is a follower in a cluster of three, for the scenarios that were written for a single one.
//!
//! It has the addresses, ports and data directory that a single server would have. The other two nodes have the same
//! settings and ports, on further loopback addresses that no scenario knows. A kill or a stop hits only the follower.

use std::fs;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::{READY, ServerPorts, ServerUnderTest, TroikaProcess};
use crate::network;
use crate::stall::{STALL_LIMIT, StallClock};

/// The first one founds the cluster, and so leads. The last one is the follower.
const HOSTS: [&str; 3] = ["127.0.0.2", "127.0.0.3", "127.0.0.1"];

const BIND: &str = "TROIKA__LISTENERS__BIND";

/// An election would end all connections, so a starved node must not cause one.
const ELECTION_TIMEOUT_MS: u32 = 30_000;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl ServerUnderTest {
    /// Runs an operator's command at each node.
    pub fn operate_everywhere(&self, words: &[&str]) -> Result<(), String> {
        if let ServerUnderTest::Troika(server) = self {
            for other in &server.others {
                other.operate(words)?;
            }
        }
        self.operate(words).map(drop)
    }
}

impl TroikaProcess {
    /// Starts it as a follower, and waits until it takes clients.
    pub fn started_as_follower(mut self) -> Result<TroikaProcess, String> {
        let settings = fs::read_to_string(self.dir.join("troika.toml")).unwrap_or_default();
        let port = ServerPorts::free().amqp;
        // As on the default port: RabbitMQ's suites expect these names.
        let names = HOSTS.map(|host| format!("rabbit@{host}:{port}"));
        let configure = |node: &TroikaProcess, at: usize| {
            let (name, host, secret) = (&names[at], HOSTS[at], node.dir.join("secret"));
            let text = format!(
                "{settings}\n[cluster]\nnodes = {names:?}\nadvertise = {name:?}\nlisten = {host:?}\n\
                 secret_file = {secret:?}\nelection_timeout_ms = {ELECTION_TIMEOUT_MS}\n"
            );
            fs::create_dir_all(&node.dir)
                .and_then(|()| fs::write(&secret, "the same text on all nodes"))
                .and_then(|()| fs::write(node.dir.join("troika.toml"), text))
                .map_err(|error| format!("{}: {error}", node.dir.display()))
        };
        for (at, host) in HOSTS[..2].iter().enumerate() {
            let environment = [&self.environment[..], &[(BIND, *host)]].concat();
            let mut other =
                TroikaProcess::new(&self.binary, &self.dir.join(host), environment, "stderr");
            (other.ports, other.network) = (self.ports, self.network.clone());
            configure(&other, at)?;
            other.launch(&[])?;
            self.others.push(other);
        }
        if self.network.is_some() {
            // All addresses would include those of the others.
            self.environment.push((BIND, network::SERVER_ADDRESSES));
        }
        configure(&self, 2)?;
        self.started()
    }

    /// Waits until it relays. It has a vote by then, so the members do not change under the scenario.
    pub(super) fn wait_for_relay(&mut self) -> Result<(), String> {
        self.wait_for(READY)?;
        let mut clock = StallClock::new(STALL_LIMIT);
        loop {
            let status = self.operate(&["cluster", "status", "--json"]);
            let status: Value =
                serde_json::from_str(&status.unwrap_or_default()).unwrap_or_default();
            let members = status["members"].as_array().into_iter().flatten();
            let voters = members.filter(|member| member["is_voter"] == true).count();
            if voters == HOSTS.len() && status["role"] == "follower" && self.listens() {
                return Ok(());
            }
            if clock.has_expired() || !self.is_alive() {
                return Err(format!(
                    "the node does not relay: {status}{}",
                    self.complaint()
                ));
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// A health check would need TLS in some scenarios.
    fn listens(&self) -> bool {
        let local = format!("0100007F:{:04X}", self.ports.amqp);
        let mut server = self.child.iter();
        server.any(|server| network::has_socket(server.child.id(), &local, network::LISTENING))
    }
}
