//! Members get their disk space back without an operator. No scenario deletes the file that has filled a disk.

use super::nodes::{NODES, TestCluster, expect, others};
use super::{ClusterCase, ClusterTrial};

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase::new(
        "disk space: a wiped member catches up under load without an alarm",
        wiped,
    ),
    ClusterCase::new(
        "disk space: each role's alarm ends when the messages are removed",
        alarms,
    ),
];

/// A quarter of a disk.
const BACKLOG_MEGABYTES: u64 = 30;
/// More than the spare segments hold.
const OVERFLOW_MEGABYTES: u64 = 10;

fn wiped(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let cluster = &mut trial.cluster;
    cluster.add_ballast(BACKLOG_MEGABYTES)?;
    let before = cluster.wait_until_whole()?.voters();
    let node = others(cluster.wait_for_leader()?)[0];
    cluster.kill(node);
    cluster.nodes[node].wipe()?;
    cluster.start(node)?;
    cluster.wait("the new member votes", |cluster| {
        cluster.bench(&[
            "--queues",
            "2",
            "--size",
            "65536",
            "--rate",
            "100",
            "--messages",
            "100",
        ])?;
        let voters = cluster.leader_view()?.voters();
        expect(
            voters.len() == before.len() && voters != before,
            format!("{voters:?} vote"),
        )
    })?;
    trial.wait_for_recovery()?;
    for node in &trial.cluster.nodes {
        expect(
            !node.log().contains("disk alarm"),
            format!("{} had an alarm", node.name),
        )?;
    }
    Ok(String::new())
}

/// A full leader hands over, and is then a full follower.
fn alarms(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    let cluster = &mut trial.cluster;
    cluster.add_ballast(BACKLOG_MEGABYTES)?;
    cluster.wait_until_whole()?;
    let node = cluster.wait_for_leader()?;
    fill(cluster, &[node])?;
    cluster.add_ballast(BACKLOG_MEGABYTES + OVERFLOW_MEGABYTES)?;
    purge_and_recover(trial)?;

    trial.cluster.add_ballast(BACKLOG_MEGABYTES / 2)?;
    trial.cluster.wait_until_whole()?;
    fill(&mut trial.cluster, &NODES)?;
    purge_and_recover(trial)?;
    Ok(String::new())
}

fn fill(cluster: &mut TestCluster, nodes: &[usize]) -> Result<(), String> {
    cluster.wait("the disks have their alarms", |cluster| {
        nodes
            .iter()
            .try_for_each(|node| cluster.nodes[*node].fill_disk())?;
        expect_alarms(cluster, nodes.len())
    })
}

/// Until it stores no further entry.
pub fn fill_follower(cluster: &mut TestCluster, full: usize) -> Result<(), String> {
    cluster.wait("the follower lags because its disk is full", |cluster| {
        cluster.nodes[full].fill_disk()?;
        cluster.bench(&["--size", "65536", "--window", "8", "--fill", "8"])?;
        let view = cluster.leader_view()?;
        let member = view.member(&cluster.nodes[full].name);
        expect(member["lag_code"] == "disk_full", &view.0)
    })
}

fn purge_and_recover(trial: &mut ClusterTrial) -> Result<(), String> {
    trial.cluster.drop_ballast()?;
    trial
        .cluster
        .wait("no disk has an alarm", |cluster| expect_alarms(cluster, 0))?;
    trial.wait_for_recovery()
}

fn expect_alarms(cluster: &TestCluster, count: usize) -> Result<(), String> {
    let view = cluster.leader_view()?;
    let alarms = view
        .members()
        .iter()
        .map(|member| member["alarms"].to_string());
    expect(
        alarms.filter(|it| it.contains("disk")).count() == count,
        &view.0,
    )
}
