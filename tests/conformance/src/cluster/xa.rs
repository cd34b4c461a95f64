//! XA branches across a change of the leader. The programs are those for a single server: when one asks for a kill,
//! the leader dies.

use super::load::LoadClient;
use super::nodes::NODES;
use super::{ClusterCase, ClusterTrial};
use crate::program::{self, ProgramEvent, RunningProgram};

const MANAGED: LoadClient = LoadClient::driven("xa.Managed", "openwire-boot-xa");
const RESOURCE: LoadClient = LoadClient::driven("openwire.Xa", "openwire-5.18");

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        clients: &[MANAGED],
        ..ClusterCase::new("keeps the XA branches of Spring Boot", |trial| {
            run(trial, &MANAGED)
        })
    },
    // An election at another moment would roll one of its branches back.
    ClusterCase {
        clients: &[RESOURCE],
        is_long: true,
        ..ClusterCase::new("keeps the XA branches of a client", |trial| {
            run(trial, &RESOURCE)
        })
    },
];

fn run(trial: &mut ClusterTrial, client: &LoadClient) -> Result<String, String> {
    trial.found()?;
    let cluster = &mut trial.cluster;
    let urls = NODES.map(|node| format!("tcp://{}:61616", cluster.nodes[node].address));
    let mut command = program::command(client.language, client.program, client.set, &cluster.dir)?;
    command.arg(format!(
        "url=failover:({})?maxReconnectDelay=200",
        urls.join(",")
    ));
    command.args(["user=ann", "password=sesame"]);
    let mut java = RunningProgram::start(cluster.at_clients(&command), program::ends_a_step)?;
    loop {
        match java.next_event() {
            ProgramEvent::Line(line) if line == "KILL ME" => {
                let leader = cluster.wait_for_leader()?;
                cluster.kill(leader);
                cluster.wait_for_leader()?;
                cluster.start(leader)?;
                cluster.wait_until_whole()?;
                java.send_line("RESTARTED");
            }
            ProgramEvent::Line(line) => cluster.tell(&line),
            ProgramEvent::Ended { passed: true } => return Ok(String::new()),
            ProgramEvent::Ended { passed: false } => return Err(java.tail()),
        }
    }
}
