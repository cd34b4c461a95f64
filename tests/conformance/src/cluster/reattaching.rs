//! AMQP 0-9-1 connections stay open while other nodes lead, fail and restart.
//!
//! pika, the Java client and Spring AMQP have publishers, consumers, and requests with replies at each node, without
//! automatic recovery. A program ends at the first closed connection, and at the first message that is missing, out of
//! order or there twice. Only the clients of a node that is about to end are given up.

use std::fs;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::disk_space::fill_follower;
use super::java_recipes::DrivenProgram;
use super::load::{LoadClient, PIKA};
use super::machine::ELECTION_TIMEOUT;
use super::nodes::{NODES, TestCluster, expect, others};
use super::{ClusterCase, ClusterTrial, at_path, shown_times};

const CLIENTS: &[LoadClient] = &[
    LoadClient::driven("cluster.Reattaching", "amqp-spring"),
    PIKA.with_program("cluster_reattaching"),
];

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        clients: CLIENTS,
        // A worker that is starved for T/3 during an election loses its clients.
        ..ClusterCase::new("keeps AMQP connections", |trial| {
            rounds(trial, Duration::from_secs(9), 1)
        })
    },
    ClusterCase {
        clients: CLIENTS,
        is_long: true,
        ..ClusterCase::new("keeps AMQP connections through many elections", |trial| {
            let count = trial.rounds.unwrap_or(100);
            rounds(trial, Duration::from_millis(1500), count)
        })
    },
    ClusterCase {
        clients: CLIENTS,
        ..ClusterCase::new("keeps AMQP connections at a full disk", full_disk)
    },
    ClusterCase {
        clients: CLIENTS,
        ..ClusterCase::new("keeps AMQP connections when links die", dead_links)
    },
];

struct Clients {
    programs: Vec<DrivenProgram>,
}

impl Clients {
    fn of(cluster: &mut TestCluster) -> Result<Clients, String> {
        let programs = CLIENTS.iter().map(|it| DrivenProgram::start(cluster, it));
        let programs = programs.collect::<Result<_, _>>()?;
        Ok(Clients { programs })
    }

    fn tell(&mut self, cluster: &TestCluster, line: &str) -> Result<Vec<String>, String> {
        let programs = self.programs.iter_mut();
        programs.map(|it| it.step(cluster, line)).collect()
    }

    fn start_at(&mut self, cluster: &mut TestCluster, node: usize) -> Result<(), String> {
        cluster.wait("the node takes clients", |cluster| {
            expect(cluster.passes(node, "ready"), "it is not ready")
        })?;
        let line = format!("start {}", cluster.nodes[node].host);
        self.tell(cluster, &line).map(drop)
    }

    fn give_up_at(&mut self, cluster: &TestCluster, node: usize) -> Result<(), String> {
        let line = format!("forget {}", cluster.nodes[node].host);
        self.tell(cluster, &line).map(drop)
    }

    /// Waits until all have gone on. Returns the longest wait for a confirm since the last call.
    fn pause(&mut self, cluster: &TestCluster) -> Result<Duration, String> {
        let printed = self.tell(cluster, "flows")?;
        let ms = |text: &String| text.trim().parse().map_err(|_| format!("no time: {text}"));
        let all: Result<Vec<u64>, String> = printed.iter().map(ms).collect();
        Ok(Duration::from_millis(all?.into_iter().max().unwrap_or(0)))
    }
}

/// The leader must list the clients of all nodes, with what only their workers know.
fn listed_ids(cluster: &TestCluster) -> Result<Vec<String>, String> {
    let listed = cluster.at_leader(&["list", "connections", "--json"])?;
    let rows: Vec<Value> = serde_json::from_str(&listed).map_err(|error| error.to_string())?;
    let is_whole = |row: &Value| row["outlasts_elections"] == true && row["channels"] != 0;
    let has_node = |node: usize| rows.iter().any(|it| it["node"] == cluster.nodes[node].name);
    expect(
        rows.iter().all(is_whole) && NODES.into_iter().all(has_node),
        &listed,
    )?;
    let mut ids = Vec::from_iter(rows.iter().map(|it| it["id"].to_string()));
    ids.sort();
    Ok(ids)
}

fn set_timeout(cluster: &TestCluster, timeout: Duration) -> Result<(), String> {
    let line = |time: Duration| format!("election_timeout_ms = {}\n", time.as_millis());
    for node in &cluster.nodes {
        let path = node.dir.join("troika.toml");
        let text = fs::read_to_string(&path).map_err(at_path(&path))?;
        let text = text.replace(&line(ELECTION_TIMEOUT), &line(timeout));
        fs::write(&path, text).map_err(at_path(&path))?;
    }
    Ok(())
}

/// Each round has a handover and the death of a leader. A rolling restart follows the last.
fn rounds(trial: &mut ClusterTrial, timeout: Duration, count: u32) -> Result<String, String> {
    set_timeout(&trial.cluster, timeout)?;
    trial.found()?;
    let cluster = &mut trial.cluster;
    let mut clients = Clients::of(cluster)?;
    for node in NODES {
        clients.start_at(cluster, node)?;
    }
    let (mut handovers, mut kills, mut restarts) = (Vec::new(), Vec::new(), Vec::new());
    for round in 0..count as usize {
        clients.pause(cluster)?;
        let before = cluster.wait("all clients are listed", listed_ids)?;
        let next = others(cluster.wait_for_leader()?)[round % 2];
        clients.pause(cluster)?;
        cluster.make_leader(next)?;
        handovers.push(clients.pause(cluster)?);
        let after = cluster.wait("all clients are listed again", listed_ids)?;
        expect(
            before.iter().all(|id| after.contains(id)),
            "a connection has another id",
        )?;

        // A node votes at once only when it has been running for T.
        thread::sleep(timeout);
        let leader = cluster.wait_for_leader()?;
        clients.give_up_at(cluster, leader)?;
        clients.pause(cluster)?;
        cluster.kill(leader);
        kills.push(clients.pause(cluster)?);
        restart(cluster, &mut clients, leader)?;
    }
    for node in NODES {
        clients.give_up_at(cluster, node)?;
        clients.pause(cluster)?;
        cluster.nodes[node].stop()?;
        restarts.push(clients.pause(cluster)?);
        restart(cluster, &mut clients, node)?;
    }
    clients.tell(cluster, "finish")?;
    let [handovers, kills, restarts] = [handovers, kills, restarts].map(|it| shown_times(&it));
    Ok(format!(
        ", confirms waited {handovers} at a handover, {kills} at a kill, and {restarts} at a stop"
    ))
}

/// The clients connect to a follower that stores no entries, declare their queues there, and outlast a handover.
fn full_disk(trial: &mut ClusterTrial) -> Result<String, String> {
    set_timeout(&trial.cluster, Duration::from_secs(3))?;
    trial.found()?;
    let cluster = &mut trial.cluster;
    cluster.add_ballast(1)?;
    cluster.wait_until_whole()?;
    let [full, next] = others(cluster.wait_for_leader()?);
    fill_follower(cluster, full)?;
    let mut clients = Clients::of(cluster)?;
    for node in NODES {
        clients.tell(cluster, &format!("start {}", cluster.nodes[node].host))?;
    }
    clients.pause(cluster)?;
    let before = cluster.wait("all clients are listed", listed_ids)?;
    cluster.make_leader(next)?;
    let pause = shown_times(&[clients.pause(cluster)?]);
    let after = cluster.wait("all clients are listed again", listed_ids)?;
    expect(before == after, "a connection has another id")?;
    cluster.nodes[full].free_disk()?;
    cluster.wait_until_whole()?;
    clients.pause(cluster)?;
    clients.tell(cluster, "finish")?;
    Ok(format!(", confirms waited {pause} at the handover"))
}

/// A follower loses its network for a while. Later, only its existing links die, as behind a firewall.
fn dead_links(trial: &mut ClusterTrial) -> Result<String, String> {
    let timeout = Duration::from_secs(3);
    set_timeout(&trial.cluster, timeout)?;
    trial.found()?;
    let cluster = &mut trial.cluster;
    let mut clients = Clients::of(cluster)?;
    for node in NODES {
        clients.start_at(cluster, node)?;
    }
    clients.pause(cluster)?;
    let before = cluster.wait("all clients are listed", listed_ids)?;
    let [follower, _] = others(cluster.wait_for_leader()?);
    cluster.separate(follower, &others(follower))?;
    thread::sleep(2 * timeout);
    cluster.network.heal()?;
    let gap = shown_times(&[clients.pause(cluster)?]);
    cluster.wait_until_whole()?;
    cluster.network.forget_connections(follower, 25672)?;
    let after = cluster.wait("all clients are listed again", listed_ids)?;
    expect(before == after, "a connection has another id")?;
    let loss = shown_times(&[clients.pause(cluster)?]);
    clients.tell(cluster, "finish")?;
    Ok(format!(
        ", confirms waited {gap} at a gap of {:?}, and {loss} for new links",
        2 * timeout
    ))
}

fn restart(cluster: &mut TestCluster, clients: &mut Clients, node: usize) -> Result<(), String> {
    cluster.start(node)?;
    cluster.wait_until_whole()?;
    clients.start_at(cluster, node)
}
