//! A member that has applied one entry wrongly, and what the digests make of it.

use std::time::Duration;

use cluster::DigestVerdict;
use store::{CrashLoss, SimDisk};

use super::cases::{cluster_on, messages, publish, run};
use super::{MEMBERS, SimCluster, T};

/// Nobody asks for digests yet. The follower that it returns lacks the last of 6 messages.
fn diverged() -> (SimCluster, usize) {
    let mut cluster = cluster_on(SimDisk::new());
    publish(&mut cluster, 5);
    run(&mut cluster).unwrap();
    cluster.await_agreement().unwrap();
    cluster.await_lead().unwrap();
    cluster.checks.ignores_digests = true;
    let wrong = (cluster.serving + 1) % MEMBERS;
    // It takes the next entry for an empty one.
    let node = cluster.machines[wrong].engine_mut().unwrap().node_mut();
    let (index, time) = (node.applied().next(), node.applied_time());
    node.replay(index, time, &mut [].into_iter(), &[]).unwrap();
    publish(&mut cluster, 1);
    assert_eq!(run(&mut cluster).unwrap(), 1);
    pass(&mut cluster, T);
    let (now, engine) = (cluster.now, cluster.machines[wrong].engine_mut().unwrap());
    assert_eq!(messages(engine), 5);
    engine.checkpoint(now);
    pass(&mut cluster, T);
    (cluster, wrong)
}

fn pass(cluster: &mut SimCluster, duration: Duration) {
    cluster.has_clients = false;
    let end = cluster.time + duration;
    while cluster.time < end {
        cluster.tick().unwrap();
    }
}

/// Restarts a machine that asks for digests, and makes it the leader.
fn lead_with_digests(cluster: &mut SimCluster, at: usize) {
    let settings = cluster.machines[at].settings.cluster.as_mut().unwrap();
    (settings.digest_interval, settings.digest_size) = (T, 16);
    cluster.kill(at, CrashLoss::Nothing);
    let name = cluster.machines[at].name.clone();
    for _ in 0..100 {
        pass(cluster, T / 4);
        if cluster.machines[at].leads() {
            return;
        }
        for engine in cluster.machines.iter_mut().filter_map(|it| it.engine_mut()) {
            engine.with_replica(|replica, _| replica.hand_over(Some(&name)));
        }
    }
    panic!("it does not lead: {}", cluster.describe());
}

fn expect_replacement(mut cluster: SimCluster, wrong: usize) {
    let numbers = |cluster: &SimCluster| {
        let machines = cluster.machines.iter();
        Vec::from_iter(machines.map(|it| it.replica().map(|it| it.number())))
    };
    let before = numbers(&cluster);
    pass(&mut cluster, T * 20);
    cluster.await_agreement().unwrap();
    for (at, after) in numbers(&cluster).into_iter().enumerate() {
        assert_eq!(after != before[at], at == wrong, "machine {at}");
        assert_eq!(messages(cluster.machines[at].engine().unwrap()), 6);
    }
}

#[test]
fn a_follower_that_differs_joins_anew() {
    let (mut cluster, wrong) = diverged();
    lead_with_digests(&mut cluster, (wrong + 1) % MEMBERS);
    expect_replacement(cluster, wrong);
}

#[test]
fn a_leader_that_differs_joins_anew() {
    let (mut cluster, wrong) = diverged();
    lead_with_digests(&mut cluster, wrong);
    expect_replacement(cluster, wrong);
}

#[test]
fn two_members_that_differ_continue_until_the_third_returns() {
    let (mut cluster, wrong) = diverged();
    let [right, absent] = [1, 2].map(|step| (wrong + step) % MEMBERS);
    cluster.kill(absent, CrashLoss::Nothing);
    cluster.machines[absent].down_until = Duration::MAX;
    lead_with_digests(&mut cluster, right);
    pass(&mut cluster, T * 12);
    for at in [right, wrong] {
        let machine = &cluster.machines[at];
        let status = machine
            .replica()
            .unwrap()
            .status(machine.boot(cluster.time));
        let verdicts = status.members.iter().map(|member| member.digest);
        let disputed = verdicts.filter(|verdict| *verdict == DigestVerdict::Disputed);
        assert_eq!(disputed.count(), 2);
    }
    assert!(cluster.machines[right].may_serve(cluster.time));
    cluster.heal();
    pass(&mut cluster, T / 4);
    expect_replacement(cluster, wrong);
}
