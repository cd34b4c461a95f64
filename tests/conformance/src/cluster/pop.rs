//! POP across changes of the leader, with the load and the checks of the kill rounds.

use std::fs;

use super::load::LoadClient;
use super::nodes::NODES;
use super::{ClusterCase, ClusterTrial};
use crate::never_lose::BrokerLoad;
use crate::program::{self, RunningProgram};
use crate::progress::{LoadRecords, wait_until};

const CLIENT: LoadClient = LoadClient::driven("rocketmq5.PopLoad", "rocketmq-grpc");

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        clients: &[CLIENT],
        ..ClusterCase::new("keeps the leases of POP", |trial| run(trial, 1))
    },
    ClusterCase {
        clients: &[CLIENT],
        is_long: true,
        ..ClusterCase::new("keeps the leases of POP in ten elections", |trial| {
            run(trial, 10)
        })
    },
];

fn run(trial: &mut ClusterTrial, elections: u32) -> Result<String, String> {
    trial.found()?;
    let cluster = &mut trial.cluster;
    let records = BrokerLoad::Pop.records(&cluster.dir.join("pop"))?;
    let hosts = NODES.map(|node| format!("{}:9876", cluster.nodes[node].address));
    let launch = |mode: &str| {
        let mut command =
            program::command(CLIENT.language, CLIENT.program, CLIENT.set, &cluster.dir)?;
        command.args([
            format!("mode={mode}"),
            format!("nameservers={}", hosts.join(";")),
            format!("records={}", records.dir.display()),
        ]);
        Ok::<_, String>(cluster.at_clients(&command))
    };
    let (load, drain) = (launch("load")?, launch("drain")?);
    let mut running = [RunningProgram::start(load, program::ends_a_step)?];
    wait_for_clients(&records)?;
    for _ in 0..elections {
        let leader = cluster.wait_for_leader()?;
        cluster.kill(leader);
        cluster.wait_for_leader()?;
        cluster.start(leader)?;
        cluster.wait_until_whole()?;
        wait_for_clients(&records)?;
    }
    running[0].send_line("stop");
    records.finish(&mut running)?;
    records.finish(&mut [RunningProgram::start(drain, program::ends_a_step)?])?;
    BrokerLoad::Pop.check(&records)
}

/// Waits for more confirms and more deliveries in both flows.
fn wait_for_clients(records: &LoadRecords) -> Result<(), String> {
    records.wait_for_progress(&records.confirmed()?)?;
    for file in ["pop.consumed", "popfifo.consumed"] {
        let delivered = || {
            let text = fs::read_to_string(records.dir.join(file)).unwrap_or_default();
            text.lines().filter(|line| line.starts_with("d ")).count()
        };
        let before = delivered();
        wait_until("a consumer pops", || Ok(delivered() > before))?;
    }
    Ok(())
}
