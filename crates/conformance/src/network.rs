//! Simulates machines with network namespaces: two on a cable, so that clients have another address than
//! the server, or several on a bridge. None is reachable from outside.
//!
//! Needs root and `ip`. The namespaces are removed on drop.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::process;

/// The server's address for its clients.
pub const SERVER: &str = "10.77.0.1";
const CLIENT: &str = "10.77.0.2";

/// The namespace of the server and that of its clients.
pub struct NamespacePair {
    server: NetworkNamespace,
    client: NetworkNamespace,
}

impl NamespacePair {
    pub fn new() -> Result<NamespacePair, String> {
        let network = NamespacePair {
            server: NetworkNamespace::new()?,
            client: NetworkNamespace::new()?,
        };
        let (server, client) = (&network.server.name, &network.client.name);
        let cable = ["link", "add", "cable", "netns", server, "type", "veth"];
        ip(&[&cable[..], &["peer", "name", "cable", "netns", client]].concat())?;
        network.server.connect(SERVER)?;
        network.client.connect(CLIENT)?;
        Ok(network)
    }

    /// Runs a program in the server's namespace.
    pub fn at_server(&self, program: Command) -> Command {
        self.server.run(program)
    }

    /// Runs a program in the clients' namespace.
    pub fn at_client(&self, program: Command) -> Command {
        self.client.run(program)
    }
}

/// Machines on a bridge. They are numbered from 0.
pub struct BridgedNetwork {
    machines: Vec<NetworkNamespace>,
    /// Sender and receiver of the packets that are lost.
    cuts: BTreeSet<(usize, usize)>,
    _bridge: NetworkNamespace,
}

impl BridgedNetwork {
    pub fn new(machines: usize) -> Result<BridgedNetwork, String> {
        let bridge = NetworkNamespace::new()?;
        bridge.ip("link add switch up type bridge")?;
        let attach = |number| {
            let machine = NetworkNamespace::new()?;
            let cable = format!("type veth peer name cable netns {}", machine.name);
            bridge.ip(&format!("link add port{number} up master switch {cable}"))?;
            machine.connect(&BridgedNetwork::address(number))?;
            Ok(machine)
        };
        Ok(BridgedNetwork {
            machines: (0..machines).map(attach).collect::<Result<_, String>>()?,
            cuts: BTreeSet::new(),
            _bridge: bridge,
        })
    }

    pub fn address(machine: usize) -> String {
        format!("10.77.0.{}", machine + 1)
    }

    pub fn at(&self, machine: usize, program: Command) -> Command {
        self.machines[machine].run(program)
    }

    /// Loses the packets of one direction, without an error for the sender: they get a hardware address that no
    /// machine has.
    pub fn cut(&mut self, from: usize, to: usize) -> Result<(), String> {
        self.cuts.insert((from, to));
        let to = BridgedNetwork::address(to);
        self.machines[from].ip(&format!(
            "neighbour replace {to} dev cable lladdr 02:00:00:00:00:00 nud permanent"
        ))
    }

    /// Ends all cuts.
    pub fn heal(&mut self) -> Result<(), String> {
        for (from, to) in std::mem::take(&mut self.cuts) {
            let to = BridgedNetwork::address(to);
            self.machines[from].ip(&format!("neighbour delete {to} dev cable"))?;
        }
        Ok(())
    }
}

struct NetworkNamespace {
    name: String,
}

impl NetworkNamespace {
    fn new() -> Result<NetworkNamespace, String> {
        static NAMESPACES: AtomicU32 = AtomicU32::new(0);
        let number = NAMESPACES.fetch_add(1, Ordering::Relaxed);
        let name = format!("troika-{}-{number}", std::process::id());
        ip(&["netns", "add", &name])?;
        Ok(NetworkNamespace { name })
    }

    /// Gives the end of the cable its address.
    fn connect(&self, address: &str) -> Result<(), String> {
        self.ip(&format!("address add {address}/24 dev cable"))?;
        self.ip("link set lo up")?;
        self.ip("link set cable up")
    }

    fn ip(&self, words: &str) -> Result<(), String> {
        let inside = ["-n", &self.name].into_iter();
        ip(&Vec::from_iter(inside.chain(words.split(' '))))
    }

    /// `ip` replaces itself with the program, so killing the child kills the program.
    fn run(&self, program: Command) -> Command {
        process::through(&["ip", "netns", "exec", &self.name], &program)
    }
}

impl Drop for NetworkNamespace {
    fn drop(&mut self) {
        let _ = ip(&["netns", "delete", &self.name]);
    }
}

fn ip(words: &[&str]) -> Result<(), String> {
    let shown = format!("ip {}", words.join(" "));
    let output = Command::new("ip")
        .args(words)
        .output()
        .map_err(|error| format!("{shown}: {error}; it is in the package iproute2"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let said = said.trim_end();
    Err(format!(
        "{shown}: {said}; clients of another machine need network namespaces, and these need root"
    ))
}
