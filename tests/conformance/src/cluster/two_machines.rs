//! Two nodes and a witness, and a leader with a learner: under load, and as the manual has them.

use std::fs;
use std::process::Command;
use std::time::Instant;

use super::faults::{FaultRound, FaultTarget, NodeFault};
use super::machine::{ELECTION_TIMEOUT, MachineRole, NodeMachine, SECRET, ServerProgram};
use super::nodes::{AMQP_PORT, TestCluster, expect};
use super::status::SeenCluster;
use super::{ClusterCase, ClusterTrial, at_path, shown_times};
use crate::case::ServerSetup;
use crate::process;

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        setup: ServerSetup::Forgetful,
        ..ClusterCase::new("two machines and a witness", with_witness)
    },
    ClusterCase::new("two machines with a learner", with_learner),
    ClusterCase::new("two machines as in the manual", as_in_the_manual),
];

const WITNESS: usize = 2;
const MANUAL: &str = include_str!("../../../../docs/operate/two-machines.md");
/// A server replaces the shell, so that a kill reaches it.
const PREAMBLE: &str = r#"cd "$0"; program=$1
troika() { [ "$1" != serve ] || exec "$program" "$@"; "$program" "$@"; }"#;

/// Waits until the node's status has this text.
fn wait_for_status(cluster: &mut TestCluster, node: usize, text: &str) -> Result<(), String> {
    cluster.wait(&format!("the status says \"{text}\""), |cluster| {
        let status = SeenCluster::by(&cluster.nodes[node])?.0.to_string();
        expect(status.contains(text), status)
    })
}

fn wait_for_two_copies(trial: &mut ClusterTrial) -> Result<(), String> {
    trial.wait_for_recovery()?;
    trial.cluster.wait("any one node can fail", |cluster| {
        let status = cluster.leader_view()?.0;
        expect(status["next_failure"] == "any one node can fail", status)
    })
}

/// Each kill is a power failure.
fn with_witness(trial: &mut ClusterTrial) -> Result<String, String> {
    let start = |trial: &mut ClusterTrial, node: usize| {
        trial.cluster.nodes[node].start(ServerProgram::Forgetful)
    };
    trial.cluster.nodes[WITNESS].role = MachineRole::Witness;
    trial.cluster.configure_all("")?;
    (0..3).try_for_each(|node| start(trial, node))?;
    trial.found_with_load()?;
    let mut pauses = Vec::new();
    // The leader, its follower, and the witness.
    for (leader, node) in [(0, 0), (0, 1), (1, WITNESS)] {
        trial.cluster.make_leader(leader)?;
        let witness = &trial.cluster.nodes[WITNESS];
        expect(!witness.listens(AMQP_PORT), "the witness takes clients")?;
        let began = Instant::now();
        trial.cluster.kill(node);
        trial.wait_for_clients()?;
        pauses.push(began.elapsed());
        start(trial, node)?;
        wait_for_two_copies(trial)?;
    }

    // The leader loses its link to the other node, confirms with the witness, and dies.
    let faults = [
        (NodeFault::HalfCut, FaultTarget::Leader),
        (NodeFault::Kill, FaultTarget::Same),
    ];
    let mut round = FaultRound::new(&faults);
    round.gap = 3 * ELECTION_TIMEOUT;
    round.run(trial)?;
    wait_for_two_copies(trial)?;

    trial.cluster.make_leader(0)?;
    trial.cluster.kill(1);
    trial.keep_more()?;
    trial.wait_for_clients()?;
    wait_for_status(&mut trial.cluster, 0, "confirms have only one copy")?;
    trial.cluster.kill_all();
    start(trial, 1)?;
    start(trial, WITNESS)?;
    let awaited = format!("until {} returns", trial.cluster.nodes[0].name);
    wait_for_status(&mut trial.cluster, 1, &awaited)?;
    trial.cluster.watch_nobody_serving()?;
    start(trial, 0)?;
    wait_for_two_copies(trial)?;
    trial.cluster.kill(0);
    Ok(format!("clients went on after {}; ", shown_times(&pauses)))
}

fn with_learner(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.cluster.members = vec![0, 1];
    trial.cluster.nodes[1].role = MachineRole::Learner;
    trial.cluster.configure_all("")?;
    trial.found_with_load()?;
    trial.cluster.kill(1);
    trial.keep_more()?;
    trial.wait_for_clients()?;
    trial.cluster.start(1)?;
    trial.wait_for_recovery()?;
    // A learner may lack the last confirms, so the clients end before the leader does.
    let summary = trial.load.finish(&mut trial.cluster)?;
    trial.cluster.wait_until_whole()?;
    trial.cluster.kill(0);
    trial.cluster.nodes[0].wipe()?;
    wait_for_status(&mut trial.cluster, 1, "nothing is served")?;
    trial
        .cluster
        .watch("the learner does not lead", |cluster| {
            expect(!cluster.passes(1, "leader"), "it does")
        })?;
    trial.cluster.nodes[1].stop()?;
    trial.cluster.nodes[1].operate(&["cluster", "force-recover", "--yes"])?;
    trial.cluster.nodes[0].role = MachineRole::Learner;
    trial.cluster.nodes[1].role = MachineRole::Voter;
    trial.cluster.configure_all("")?;
    trial.found()?;
    Ok(summary)
}

/// The shell blocks of the manual's page. The first line of each names its machines.
fn recipe() -> Vec<&'static str> {
    let blocks = MANUAL.split("```sh nodes\n").skip(1);
    blocks
        .filter_map(|block| block.split("```").next())
        .collect()
}

/// A shell on the machine's disk.
fn shell(machine: &NodeMachine, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("{PREAMBLE}\n{script}")]);
    shell.arg(machine.dir.join("disk")).arg(&machine.binary);
    shell
}

/// Runs a block that ends with a server on its machines, after stopping their servers.
fn type_in(cluster: &mut TestCluster, block: &str) -> Result<(), String> {
    let machines = block.lines().next().unwrap_or_default();
    for machine in cluster
        .nodes
        .iter_mut()
        .filter(|it| machines.contains(&it.host))
    {
        machine.kill();
        let secret = machine.on_disk("cluster-secret");
        fs::write(&secret, SECRET).map_err(at_path(&secret))?;
        machine.launch(&shell(machine, block))?;
    }
    Ok(())
}

/// Repeats the commands until they succeed and print `text`.
fn wait_for_output(
    cluster: &mut TestCluster,
    node: usize,
    script: &str,
    text: &str,
) -> Result<(), String> {
    cluster.wait(&format!("{script} prints \"{text}\""), |cluster| {
        let machine = &cluster.nodes[node];
        let output = process::output(&mut machine.inside(&shell(machine, script)))?;
        expect(output.contains(text), output)
    })
}

fn as_in_the_manual(trial: &mut ClusterTrial) -> Result<String, String> {
    const SEND: &str = "troika queue declare orders; troika send queue://orders --body kept";
    const PEEK: &str = "troika queue peek orders";
    const STATUS: &str = "troika cluster status";
    let cluster = &mut trial.cluster;
    let [pair, witness] = recipe()[..] else {
        return Err("the manual's recipe has other blocks than this scenario".into());
    };
    type_in(cluster, pair)?;
    wait_for_output(cluster, 0, STATUS, "pair: in step")?;
    wait_for_output(cluster, 0, SEND, "")?;
    type_in(cluster, witness)?;
    wait_for_output(cluster, 0, STATUS, "any one node can fail")?;
    cluster.kill(0);
    wait_for_output(cluster, 1, PEEK, "kept")?;
    wait_for_output(cluster, 1, STATUS, "confirms have only one copy")?;
    Ok(String::new())
}
