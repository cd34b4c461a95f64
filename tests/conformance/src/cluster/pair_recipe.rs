//! RabbitMQ's two nodes with mirrored queues, as `docs/operate/two-machines.md` has them, and then each failure
//! of its table under the Java client.

use super::load::LoadClient;
use super::nodes::{CLIENTS, TestCluster, expect};
use super::rabbitmq_recipe::{blocks, boot, prepare, run_blocks, step, typed};
use super::status::SeenCluster;
use super::{ClusterCase, ClusterTrial};
use crate::program::{self, RunningProgram};

const CLIENT: LoadClient = LoadClient::driven("cluster.Recovering", "amqp-5");

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    clients: &[CLIENT],
    ..ClusterCase::new("pair recipe of RabbitMQ", recipe)
}];

const PAGE: &str = "docs/operate/two-machines.md";
const START: &str = "rabbitmq-server -detached";
const STOP: &str = "rabbitmqctl shutdown";
/// A starved follower is not in step, and rightly waits for a killed leader.
const KILLS_MAX: usize = 4;

fn recipe(trial: &mut ClusterTrial) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    cluster.members = vec![0, 1];
    prepare(cluster)?;
    let blocks = blocks(PAGE, "Set up with RabbitMQ's commands")?;
    run_blocks(cluster, &blocks)?;
    let command = program::command(CLIENT.language, CLIENT.program, CLIENT.set, &cluster.dir)?;
    let mut client = RunningProgram::start(cluster.at_clients(&command), program::ends_a_step)?;
    step(cluster, &mut client, "connect node1 node2")?;
    step(cluster, &mut client, "flows")?;
    for failure in [stop_both, kill_leader, silence_follower, silence_leader] {
        failure(cluster, &mut client)?;
    }
    wait_until_in_step(cluster)?;
    step(cluster, &mut client, "flows")?;
    step(cluster, &mut client, "check")?;
    Ok(String::new())
}

/// Returns the leader and its follower.
fn wait_until_in_step(cluster: &mut TestCluster) -> Result<(usize, usize), String> {
    cluster.wait("the pair is in step", |cluster| {
        (0..2).try_for_each(|node| has_state(cluster, node, &["in-step"]).map(drop))?;
        cluster.leader().map(|leader| (leader, 1 - leader))
    })
}

fn has_state(cluster: &TestCluster, node: usize, states: &[&str]) -> Result<SeenCluster, String> {
    let seen = SeenCluster::by(&cluster.nodes[node])?;
    let has_it = states.iter().any(|it| seen.0["pair"]["state"] == *it);
    expect(has_it, &seen.0).map(|()| seen)
}

fn wait_for_words(
    cluster: &mut TestCluster,
    node: usize,
    line: &str,
    words: &str,
) -> Result<(), String> {
    cluster.wait(&format!("{line} says \"{words}\""), |cluster| {
        let said = typed(cluster, node, line)?;
        expect(said.contains(words), said)
    })
}

/// The leader is stopped first, so its follower serves last.
fn stop_both(cluster: &mut TestCluster, client: &mut RunningProgram) -> Result<(), String> {
    let (first, last) = wait_until_in_step(cluster)?;
    typed(cluster, first, STOP)?;
    step(cluster, client, "flows")?;
    typed(cluster, last, STOP)?;
    typed(cluster, first, START)?;
    wait_for_words(
        cluster,
        first,
        "rabbitmqctl cluster_status",
        "Pair: waiting for",
    )?;
    cluster.wait("the log names the command", |cluster| {
        let log = cluster.nodes[first].log();
        expect(log.contains("troika cluster take-over"), "it does not")
    })?;
    expect(cluster.serving().is_empty(), "the stale node serves")?;
    typed(cluster, first, STOP)?;
    typed(cluster, last, START)?;
    step(cluster, client, "flows")?;
    typed(cluster, first, START).map(drop)
}

fn kill_leader(cluster: &mut TestCluster, client: &mut RunningProgram) -> Result<(), String> {
    for _ in 0..KILLS_MAX {
        let (leader, follower) = wait_until_in_step(cluster)?;
        cluster.kill(leader);
        let has_taken_over = cluster.wait("the follower decides", |cluster| {
            let pair = &has_state(cluster, follower, &["alone", "waiting"])?.0["pair"];
            let is_alone = pair["state"] == "alone";
            let is_final = is_alone || pair["contact_ended_seconds_ago"].as_u64() > Some(1);
            expect(is_final, pair).map(|()| is_alone)
        })?;
        if has_taken_over {
            step(cluster, client, "flows")?;
        }
        boot(cluster, leader)?;
        typed(cluster, leader, START)?;
        if has_taken_over {
            return Ok(());
        }
    }
    Err("the follower never takes over from a killed leader".into())
}

fn silence_follower(cluster: &mut TestCluster, client: &mut RunningProgram) -> Result<(), String> {
    let (leader, follower) = wait_until_in_step(cluster)?;
    cluster.separate(follower, &[leader, CLIENTS])?;
    let alarm = "alarm: confirms have only one copy";
    wait_for_words(cluster, leader, "troika cluster status", alarm)?;
    step(cluster, client, "flows")?;
    cluster.wait("the follower waits", |cluster| {
        has_state(cluster, follower, &["waiting"])
    })?;
    cluster.network.heal()
}

fn silence_leader(cluster: &mut TestCluster, client: &mut RunningProgram) -> Result<(), String> {
    let (leader, follower) = wait_until_in_step(cluster)?;
    step(cluster, client, "flows")?;
    cluster.separate(leader, &[follower, CLIENTS])?;
    cluster.kill(leader);
    wait_for_words(
        cluster,
        follower,
        "troika cluster status",
        "when contact ended",
    )?;
    expect(
        !cluster.passes(follower, "leader"),
        "the follower leads by itself",
    )?;
    typed(cluster, follower, "troika cluster take-over --yes")?;
    step(cluster, client, "flows")?;
    cluster.network.heal()?;
    boot(cluster, leader)?;
    typed(cluster, leader, START).map(drop)
}
