//! One scenario for each promise about failures. The simulation checks the time limits of these promises; here the
//! times are reported. Each node has clients that dial no other, and a cluster has recovered when all of them go on.

use std::thread;
use std::time::{Duration, Instant};

use super::disk_space::fill_follower;
use super::faults::{FaultLength, FaultTarget, NodeFault, strike};
use super::load::{self, ClientWay};
use super::machine::{ELECTION_TIMEOUT, ServerProgram};
use super::nodes::{AMQP_PORT, NODES, TestCluster, expect, others};
use super::status::SeenCluster;
use super::{ClusterCase, ClusterTrial, shown_times};
use crate::case::{ProgramLanguage, ServerSetup};
use crate::program::{self, RunningProgram};

pub const SCENARIOS: &[ClusterCase] = &[
    at_all_nodes(
        "any partition, also one-way, heals without a command",
        partitions,
    ),
    at_all_nodes(
        "no node founds or serves alone, in any start order",
        start_orders,
    ),
    ClusterCase {
        setup: ServerSetup::Forgetful,
        ..at_all_nodes(
            "a power failure of all nodes loses nothing confirmed",
            power_failures,
        )
    },
    at_all_nodes(
        "a cut-off node confirms nothing, ends its clients and closes its ports",
        cut_off,
    ),
    at_all_nodes("a forgotten node stays out", forgotten),
    at_all_nodes(
        "lag has a reason and falls, and catching up does not stop traffic",
        lag,
    ),
    at_all_nodes(
        "a node serves only after applying all that is committed",
        applies_first,
    ),
    ClusterCase {
        clients: &[load::ROCKETMQ],
        ..ClusterCase::new("no node gives other routes than the leader", routes)
    },
    at_all_nodes("confirms resume after a kill of the leader", kills),
    // For the short run, which needs no Go.
    ClusterCase {
        clients: &[load::PIKA],
        ..ClusterCase::new(
            "keeps the confirmed messages of pika after kills of the leader",
            kills,
        )
    },
    at_all_nodes("one full or dead follower blocks nobody", weak_follower),
    ClusterCase {
        clients: &[],
        ..ClusterCase::new(
            "a full follower serves a new client that declares a queue",
            client_of_full_follower,
        )
    },
    at_all_nodes(
        "with all disks full there is a leader, and consumers drain it",
        all_disks_full,
    ),
    at_all_nodes(
        "membership changes are safe during faults",
        faults_while_joining,
    ),
];

const fn at_all_nodes(
    name: &'static str,
    body: fn(&mut ClusterTrial) -> Result<String, String>,
) -> ClusterCase {
    ClusterCase {
        ways: &[ClientWay::List, ClientWay::EachNode],
        ..ClusterCase::new(name, body)
    }
}

fn went_on(times: &[Duration]) -> Result<String, String> {
    Ok(format!(", clients went on after {}", shown_times(times)))
}

fn power_failures(trial: &mut ClusterTrial) -> Result<String, String> {
    for round in 0..3 {
        for node in &mut trial.cluster.nodes {
            node.start(ServerProgram::Forgetful)?;
        }
        match round {
            0 => trial.start_load()?,
            _ => trial.wait_for_recovery()?,
        }
        trial.keep_more()?;
        trial.cluster.kill_all();
    }
    trial.cluster.start_all()?;
    trial.wait_for_recovery()?;
    Ok(String::new())
}

/// The leader, and then a follower, whose clients are relayed.
fn cut_off(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let mut times = Vec::new();
    for (after_leader, body) in [(0, "never"), (1, "unanswered")] {
        trial.load.wait_for_all_nodes(&mut trial.cluster)?;
        let cluster = &mut trial.cluster;
        let node = (cluster.wait_for_leader()? + after_leader) % 3;
        cluster.separate(node, &others(node))?;
        let began = Instant::now();
        let sent = cluster.nodes[node].operate(&["send", "queue://kept", "--body", body]);
        expect(sent.is_err(), "the node has confirmed a message")?;
        let is_shut = |cluster: &TestCluster| {
            let machine = &cluster.nodes[node];
            expect(!machine.has_client(AMQP_PORT), "it has a client")?;
            expect(!machine.listens(AMQP_PORT), "it listens")?;
            expect(!cluster.passes(node, "ready"), "it is ready")
        };
        cluster.wait("the node ends its clients and closes its ports", is_shut)?;
        times.push(shown_times(&[began.elapsed()]));
        cluster.watch("the node stays shut", is_shut)?;
        trial.load.wait_for_answers_at(cluster, &others(node))?;
        trial.cluster.network.heal()?;
        trial.wait_for_recovery()?;
    }
    // The follower's request may still reach the leader when the network is back.
    let messages = trial
        .cluster
        .operate(&["queue", "peek", "kept", "--limit", "1000"])?;
    expect(
        !messages.contains("never"),
        "an entry that no majority had is in the queue",
    )?;
    Ok(format!(
        ", shut after {}",
        times.join("; a follower after ")
    ))
}

/// The scenario with all faults has the other partitions.
fn partitions(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let mut times = Vec::new();
    for (fault, target) in [
        (NodeFault::Isolated, FaultTarget::Leader),
        (NodeFault::Deaf, FaultTarget::Leader),
        (NodeFault::Mute, FaultTarget::Follower),
        (NodeFault::HalfCut, FaultTarget::Leader),
    ] {
        times.extend(strike(trial, fault, target, FaultLength::Whole)?);
    }
    // A ring in one direction: no two nodes can talk.
    for node in NODES {
        trial.cluster.network.cut(node, others(node)[0])?;
    }
    thread::sleep(4 * ELECTION_TIMEOUT);
    trial.cluster.wait("no node serves", |cluster| {
        expect(cluster.serving().is_empty(), "one does")
    })?;
    trial.cluster.network.heal()?;
    times.push(trial.wait_for_clients()?);
    trial.wait_for_recovery()?;
    went_on(&times)
}

fn start_orders(trial: &mut ClusterTrial) -> Result<String, String> {
    // Two of three could be a majority, but the third may have data.
    for node in [1, 0] {
        trial.cluster.start(node)?;
    }
    trial.cluster.watch_nobody_serving()?;
    trial.found()?;
    let founded = trial.cluster.wait_until_whole()?;
    for first in NODES {
        trial.keep_more()?;
        trial.cluster.kill_all();
        trial.cluster.start(first)?;
        trial.cluster.watch_nobody_serving()?;
        trial.cluster.start(others(first)[0])?;
        trial.check_kept()?;
        trial.cluster.start_all()?;
    }
    // The node that founds an empty cluster has lost its data. It must neither found nor vote.
    trial.cluster.wait_until_whole()?;
    trial.cluster.kill_all();
    trial.cluster.nodes[0].wipe()?;
    for node in [0, 1] {
        trial.cluster.start(node)?;
        trial.cluster.watch_nobody_serving()?;
    }
    trial.cluster.start_all()?;
    let view = trial.cluster.wait_until_whole()?;
    expect(view.id() == founded.id(), "it is another cluster")?;
    expect(
        view.voters() != founded.voters(),
        "the wiped node is the old member",
    )?;
    Ok(String::new())
}

fn forgotten(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let cluster = &mut trial.cluster;
    let [node, needed] = others(cluster.wait_for_leader()?);
    let name = cluster.nodes[node].name.clone();
    cluster.kill(node);
    cluster.wait("the leader misses the node", |cluster| {
        let view = cluster.leader_view()?;
        expect(view.member(&name)["is_connected"] == false, &view.0)
    })?;
    let refusal = cluster.at_leader(&["cluster", "forget", "--force", &cluster.nodes[needed].name]);
    expect(
        refusal.is_err(),
        "the cluster forgets a node that its majority needs",
    )?;
    let is_out = |view: SeenCluster| {
        expect(
            view.members().len() == 2 && view.member(&name).is_null(),
            &view.0,
        )
    };
    cluster.wait("the node is forgotten", |cluster| {
        let forgotten = cluster.at_leader(&["cluster", "forget", &name]);
        is_out(cluster.leader_view()?).map_err(|view| format!("{forgotten:?}, {view}"))
    })?;
    // It learns that at its first start, and must still know it when all start together.
    for _ in 0..2 {
        trial.cluster.start_all()?;
        trial
            .cluster
            .wait("the node knows that it is removed", |cluster| {
                let view = SeenCluster::by(&cluster.nodes[node])?;
                expect(view.role() == "removed", &view.0)
            })?;
        trial.cluster.watch("the node stays out", |cluster| {
            expect(!cluster.serving().contains(&node), "it serves")?;
            cluster.leader_view().map_or(Ok(()), is_out)
        })?;
        trial.wait_for_clients()?;
        trial.cluster.kill_all();
    }
    // Once an operator has emptied it, it is a new member.
    trial.cluster.nodes[node].wipe()?;
    trial.cluster.start_all()?;
    trial.wait_for_recovery()?;
    Ok(String::new())
}

/// The leader's log has what the node has missed at first, and the second time it has not.
fn lag(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let mut times = Vec::new();
    for fillings in [1, 6] {
        let cluster = &mut trial.cluster;
        let node = others(cluster.wait_for_leader()?)[0];
        cluster.kill(node);
        for _ in 0..fillings {
            cluster.add_ballast(4)?;
            cluster.drop_ballast()?;
        }
        cluster.wait("the status explains the lag", |cluster| {
            let view = cluster.leader_view()?;
            let member = view.member(&cluster.nodes[node].name);
            expect(
                member["lag_entries"].as_u64() > Some(0) && member["lag_reason"].is_string(),
                member,
            )
        })?;
        cluster.start(node)?;
        times.push(trial.wait_for_clients()?);
        trial.wait_for_recovery()?;
    }
    went_on(&times)
}

fn applies_first(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let node = others(trial.cluster.wait_for_leader()?)[0];
    trial.cluster.kill(node);
    trial.cluster.add_ballast(4)?;
    trial.keep_more()?;
    trial.cluster.start(node)?;
    trial.cluster.make_leader(node)?;
    trial.check_kept()?;
    let messages = trial
        .cluster
        .wait("a leader answers", |cluster| cluster.messages("ballast"))?;
    expect(
        messages >= 64,
        format!("the leader has {messages} of 64 messages"),
    )?;
    Ok(String::new())
}

/// A topic gets more queues while a follower is down, and again while the leader is cut off. From then on, no name
/// server may give the old ones.
fn routes(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found()?;
    let cluster = &mut trial.cluster;
    let (set, dir) = (load::ROCKETMQ.set, &cluster.dir);
    let mut command = program::command(ProgramLanguage::Java, "cluster.Routes", set, dir)?;
    let hosts = NODES.map(|node| cluster.nodes[node].address.as_str());
    command.arg(format!("hosts={}", hosts.join(",")));
    let mut asker = RunningProgram::start(cluster.at_clients(&command), program::ends_a_step)?;
    asker.until_ready()?;
    let declare = ["topic", "declare", "routed", "--queues"];
    cluster.operate(&[&declare[..], &["2"]].concat())?;
    compare_routes(cluster, &mut asker, 2, 3)?;

    let node = others(cluster.wait_for_leader()?)[0];
    cluster.kill(node);
    cluster.operate(&[&declare[..], &["3"]].concat())?;
    cluster.add_ballast(4)?;
    cluster.start(node)?;
    compare_routes(cluster, &mut asker, 3, 3)?;

    let node = cluster.wait_for_leader()?;
    cluster.separate(node, &others(node))?;
    cluster.operate(&[&declare[..], &["4"]].concat())?;
    compare_routes(cluster, &mut asker, 4, 2)?;
    cluster.network.heal()?;
    compare_routes(cluster, &mut asker, 4, 3)?;
    Ok(String::new())
}

/// Asks all name servers until so many answer. Every answer on the way must be the same, with so many queues.
fn compare_routes(
    cluster: &mut TestCluster,
    asker: &mut RunningProgram,
    queues: usize,
    answers: usize,
) -> Result<(), String> {
    cluster.wait("the name servers answer", |_| {
        asker.output.clear();
        asker.send_line("routed");
        if let Err(reason) = asker.until_ready() {
            return Ok(Err(reason));
        }
        let lines = asker
            .output
            .iter()
            .filter(|line| line.starts_with("route "));
        let routes: Vec<&str> = lines.filter_map(|line| line.rsplit(' ').next()).collect();
        let is_right = |route: &&str| route.split(',').count() == queues && *route == routes[0];
        if !routes.iter().all(is_right) {
            return Ok(Err(format!("not {queues} queues:\n{}", asker.tail())));
        }
        expect(routes.len() == answers, asker.tail()).map(Ok)
    })?
}

fn kills(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let mut times = Vec::new();
    for _ in 0..3 {
        let leader = trial.cluster.wait_for_leader()?;
        trial.cluster.kill(leader);
        times.push(trial.wait_for_clients()?);
        trial.cluster.start(leader)?;
        trial.cluster.wait_until_whole()?;
    }
    went_on(&times)
}

fn weak_follower(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let full = strike(
        trial,
        NodeFault::FullDisk,
        FaultTarget::Follower,
        FaultLength::Whole,
    )?;
    let node = others(trial.cluster.wait_for_leader()?)[0];
    trial.cluster.kill(node);
    // More than a disk holds: the others cannot keep it for the dead node.
    for _ in 0..8 {
        trial.cluster.add_ballast(16)?;
        trial.cluster.drop_ballast()?;
    }
    let dead = trial.wait_for_clients()?;
    trial
        .load
        .wait_for_answers_at(&mut trial.cluster, &others(node))?;
    trial.cluster.start(node)?;
    trial.wait_for_recovery()?;
    went_on(&Vec::from_iter(full.into_iter().chain([dead])))
}

fn client_of_full_follower(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found()?;
    let cluster = &mut trial.cluster;
    cluster.add_ballast(1)?;
    cluster.wait_until_whole()?;
    let full = others(cluster.wait_for_leader()?)[0];
    fill_follower(cluster, full)?;
    cluster.bench_at(full, "new", &["--fill", "3"])?;
    expect(cluster.messages("new")? == 3, "messages are missing")?;
    Ok(String::new())
}

fn all_disks_full(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let cluster = &mut trial.cluster;
    cluster.add_ballast(8)?;
    cluster.wait("all disks are full", |cluster| {
        cluster.nodes.iter().try_for_each(|node| node.fill_disk())?;
        let view = cluster.leader_view()?;
        let mut alarms = view
            .members()
            .iter()
            .map(|member| member["alarms"].to_string());
        expect(alarms.all(|alarms| alarms.contains("disk")), &view.0)
    })?;
    let leader = cluster.wait_for_leader()?;
    cluster.kill(leader);
    cluster.wait_for_leader()?;
    cluster.start(leader)?;
    cluster.wait("consumers drain the queue", |cluster| {
        cluster.bench(&["--drain"])?;
        expect(cluster.messages("ballast")? == 0, "it has messages")
    })?;
    cluster.nodes.iter().try_for_each(|node| node.free_disk())?;
    trial.wait_for_recovery()?;
    Ok(String::new())
}

/// A wiped node replaces its old member. Meanwhile the leader is killed, or the node itself, or all.
fn faults_while_joining(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    for victims in [&[0][..], &[1], &[0, 1, 2]] {
        let cluster = &mut trial.cluster;
        let before = cluster.wait_until_whole()?;
        let leader = cluster.wait_for_leader()?;
        let node = others(leader)[0];
        cluster.kill(node);
        cluster.nodes[node].wipe()?;
        cluster.start(node)?;
        cluster.wait("the node is admitted", |cluster| {
            let (view, name) = (cluster.leader_view()?, &cluster.nodes[node].name);
            expect(
                view.member(name)["number"] != before.member(name)["number"],
                &view.0,
            )
        })?;
        for after_leader in victims {
            cluster.kill((leader + after_leader) % 3);
        }
        cluster.start_all()?;
        trial.wait_for_recovery()?;
        trial.keep_more()?;
    }
    Ok(String::new())
}
