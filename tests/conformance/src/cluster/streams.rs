//! RabbitMQ's stream client behind HAProxy, across a change of the leader. No node has a setting for its address.

use super::load::LoadClient;
use super::nodes::{PROXY, expect};
use super::{ClusterCase, ClusterTrial, proxy};
use crate::network::{self, BridgedNetwork};
use crate::program::{self, ProgramEvent, RunningProgram};
use crate::server::ServerPorts;
use crate::toolchain::{STREAM_CLIENTS, ScenarioNeed};

const CLIENT: LoadClient = LoadClient::driven("stream.Election", STREAM_CLIENTS);

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    clients: &[CLIENT],
    needs: &[ScenarioNeed::Haproxy],
    ..ClusterCase::new("keeps the sequences and offsets of streams", election)
}];

fn election(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found()?;
    let cluster = &mut trial.cluster;
    let proxy = proxy::start(cluster)?;
    let port = format!(":{:04X}", ServerPorts::WELL_KNOWN.stream);
    cluster.wait("HAProxy listens", |_| {
        let listens = network::has_socket(proxy.child.id(), &port, network::LISTENING);
        expect(listens, "it does not")
    })?;
    let mut command = program::command(CLIENT.language, CLIENT.program, CLIENT.set, &cluster.dir)?;
    command.args([
        &format!("host={}", BridgedNetwork::address(PROXY)),
        "user=ann",
    ]);
    let mut running = RunningProgram::start(cluster.at_clients(&command), program::ends_a_step)?;
    loop {
        match running.next_event() {
            ProgramEvent::Line(line) if line == "KILL ME" => {
                let leader = cluster.wait_for_leader()?;
                cluster.kill(leader);
                cluster.wait_for_leader()?;
                running.send_line("RESTARTED");
            }
            ProgramEvent::Line(line) => cluster.tell(&line),
            ProgramEvent::Ended { passed: true } => return Ok(String::new()),
            ProgramEvent::Ended { passed: false } => return Err(running.tail()),
        }
    }
}
