//! Replays of what real clients have consumed, while the leader dies. Then a follower's disk fills.

use std::fs;

use serde_json::Value;

use super::java_recipes::DrivenProgram;
use super::load::LoadClient;
use super::nodes::{TestCluster, expect, others};
use super::{ClusterCase, ClusterTrial, at_path};
use crate::case::ProgramLanguage;

const PIKA: LoadClient = {
    let mut client = LoadClient::driven("cluster_replay", "");
    client.language = ProgramLanguage::Python;
    client
};
const JMS: LoadClient = LoadClient::driven("cluster.Replayed", "openwire-5.18");

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    clients: &[PIKA, JMS],
    ..ClusterCase::new("replays queues across an election", replays)
}];

/// Those of the two clients.
const QUEUES: [&str; 2] = ["replayed-amqp", "replayed-jms"];
const MESSAGES: u64 = 120;
const MEGABYTE: usize = 1 << 20;

fn asked(cluster: &TestCluster, words: &str) -> Result<Value, String> {
    let words = Vec::from_iter(words.split(' ').chain(["--json"]));
    let text = cluster.at_leader(&words)?;
    serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))
}

/// A number from the row of a queue.
fn figure(cluster: &TestCluster, queue: &str, name: &str) -> Result<u64, String> {
    let shown = asked(cluster, &format!("queue show {queue}"))?;
    shown["queue"][name].as_u64().ok_or(shown.to_string())
}

/// The first replay of this queue, which is started if there is none.
fn replay_of(cluster: &TestCluster, queue: &str) -> Result<Value, String> {
    let replays = asked(cluster, "queue replays")?;
    let mut replays = replays.as_array().into_iter().flatten();
    match replays.find(|replay| replay["queue"] == queue) {
        Some(replay) => Ok(replay.clone()),
        None => asked(
            cluster,
            &format!("queue replay {queue} --since 1h --rate 30 --detach"),
        ),
    }
}

fn replays(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found()?;
    let cluster = &mut trial.cluster;
    let policy = r#"{"history": "1h"}"#;
    cluster.operate(&["policy", "set", "keep", "^replayed-|^ballast$", policy])?;
    let hosts = Vec::from_iter(cluster.nodes.iter().map(|node| &*node.address)).join(" ");
    let mut clients = [
        DrivenProgram::start(cluster, &PIKA)?,
        DrivenProgram::start(cluster, &JMS)?,
    ];
    for (client, queue) in clients.iter_mut().zip(QUEUES) {
        client.step(cluster, &format!("originals {queue} {MESSAGES} {hosts}"))?;
        cluster.wait("all are settled", |cluster| {
            expect(cluster.messages(queue)? == 0, "some are in the queue")
        })?;
    }
    // On a slow machine, the replays would end before the leader does.
    let limit = r#"{"max-length": 100}"#;
    cluster.operate(&["policy", "set", "room", "^replayed-", limit, "--operator"])?;
    cluster.wait("both replays have begun", |cluster| {
        let [first, second] = QUEUES.map(|queue| replay_of(cluster, queue));
        let has_begun = |replay: Value| replay["sent"].as_u64() > Some(10);
        expect(has_begun(first?) && has_begun(second?), "not yet")
    })?;
    let leader = cluster.wait_for_leader()?;
    cluster.kill(leader);
    let after = cluster.wait("a new leader", |cluster| replay_of(cluster, QUEUES[1]))?;
    expect(after["ended_ms"].is_null(), &after)?;
    let limit = r#"{"max-length": 1000}"#;
    cluster.operate(&["policy", "set", "room", "^replayed-", limit, "--operator"])?;
    for (client, queue) in clients.iter_mut().zip(QUEUES) {
        let (replay, counts) = cluster.wait("the replay has finished", |cluster| {
            let replay = replay_of(cluster, queue)?;
            expect(replay["state"] == "finished", &replay)?;
            let kept = figure(cluster, queue, "history_messages")?;
            Ok((replay, [kept, cluster.messages(queue)?]))
        })?;
        let is_exact = counts.iter().all(|count| replay["sent"] == *count);
        expect(is_exact, format!("kept and stored: {counts:?}; {replay}"))?;
        client.step(cluster, &format!("copies {}", replay["number"]))?;
    }
    cluster.start(leader)?;
    cluster.wait_until_whole()?;
    fill_a_follower(cluster)?;
    Ok(format!(", election at {} of {MESSAGES}", after["sent"]))
}

/// Its disk has 120 MB, of which it wants a quarter free.
fn fill_a_follower(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.add_ballast(40)?;
    cluster.wait("the ballast is consumed", |cluster| {
        match cluster.messages("ballast")? {
            0 => Ok(()),
            _ => cluster.bench(&["--drain"]).and(Err("not yet".into())),
        }
    })?;
    let follower = others(cluster.wait_for_leader()?)[0];
    let path = cluster.nodes[follower].on_disk("filling");
    fs::write(&path, vec![0; 55 * MEGABYTE]).map_err(at_path(&path))?;
    cluster.wait("history makes room", |_| {
        let disk = rustix::fs::statvfs(&path).map_err(|error| error.to_string())?;
        let free = (disk.f_bavail * disk.f_frsize) as usize / MEGABYTE;
        expect(free >= 28, format!("{free} MB are free"))
    })?;
    cluster.add_ballast(1)
}
