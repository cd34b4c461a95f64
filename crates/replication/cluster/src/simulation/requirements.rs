//! Failures of other brokers, each as a requirement.

use std::time::Duration;

use store::CrashLoss;

use super::T;
use super::world::ReplicaWorld;
use crate::{LagReason, Lane, Standing};

#[test]
fn a_power_failure_of_all_nodes_loses_nothing_confirmed() {
    let mut world = ReplicaWorld::formed(1, 3);
    world.load = 3;
    for round in 0..6 {
        let pause = world.up_to(T / 2);
        world.run(pause);
        let loss = [CrashLoss::Everything, CrashLoss::Some(round)][round as usize % 2];
        (0..3).for_each(|place| world.crash(place, loss));
        (0..3).for_each(|place| world.start(place));
        world.confirms_within(T * 4);
    }
    world.converge(T * 4);
}

#[test]
fn a_cut_off_node_confirms_nothing_and_ends_its_clients_within_2t() {
    let mut world = ReplicaWorld::formed(2, 3);
    world.isolate(0);
    let cut = world.now;
    world.run(T / 12);
    let applied = world.process(0).applied;
    world.within(T * 4 / 5, "the pause", |world| !world.has_lease(0));
    world.within(T * 2, "the end of the lead", |world| {
        world.standing(0) == Some(Standing::Follows { leader: None })
    });
    assert!(world.now - cut < T * 2);
    world.run(T * 4);
    assert_eq!(world.process(0).applied, applied);
    assert_eq!(world.status(0).failures_tolerated, None);
}

#[test]
fn any_partition_also_one_way_heals_within_4t_without_a_command() {
    // Each bit cuts one direction between two of the three nodes. The leader is node 0, so the
    // patterns that differ only in the order of its followers are left out.
    const DIRECTIONS: [(usize, usize); 6] = [(0, 1), (1, 0), (1, 2), (0, 2), (2, 0), (2, 1)];
    for pattern in (1..64).filter(|pattern| pattern & 7 >= pattern >> 3) {
        let mut world = ReplicaWorld::formed(pattern, 3);
        let is_cut = |at: usize| pattern >> at & 1 == 1;
        for (_, (from, to)) in DIRECTIONS.iter().enumerate().filter(|(at, _)| is_cut(*at)) {
            world.cut(*from, *to);
        }
        world.run(T * 4);
        // Two nodes that reach each other are a majority.
        if [(0, 1), (3, 4), (2, 5)]
            .iter()
            .any(|pair| !is_cut(pair.0) && !is_cut(pair.1))
        {
            world.confirms_within(T / 4);
        }
        world.heal();
        world.within(
            T * 4,
            &format!("healing {pattern:06b}"),
            ReplicaWorld::is_whole,
        );
        world.confirms_within(T / 4);
    }
}

#[test]
fn no_node_serves_alone_in_any_start_order() {
    for order in [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ] {
        let mut world = ReplicaWorld::formed(3, 3);
        (0..3).for_each(|place| world.crash(place, CrashLoss::Everything));
        world.start(order[0]);
        world.confirms_nothing(T * 4);
        assert!(!world.has_lease(order[0]));
        world.start(order[1]);
        world.confirms_within(T * 4);
        world.start(order[2]);
        world.converge(T * 4);
    }
}

#[test]
fn a_forgotten_node_stays_out() {
    let mut world = ReplicaWorld::formed(4, 3);
    world.crash(2, CrashLoss::Nothing);
    world.operate(0, |replica| replica.forget("c:1")).unwrap();
    world.within(T, "forgetting", |world| {
        world.replica(0).is_forgotten("c:1")
    });
    world.run(T * 3);
    assert_eq!(world.replica(0).peers().len(), 1);
    for _ in 0..2 {
        world.start(2);
        world.within(T, "the notice", |world| {
            world.standing(2) == Some(Standing::Removed)
        });
        world.run(T * 2);
        world.crash(2, CrashLoss::Nothing);
    }
    assert_eq!((world.judge.leads(), world.status(0).members.len()), (1, 2));
}

#[test]
fn lag_falls_or_raises_an_alarm_with_its_reason() {
    type LagCause = fn(&mut ReplicaWorld);
    let causes: [(LagReason, LagCause); 5] = [
        (LagReason::Disconnected, |world| world.isolate(2)),
        (LagReason::DiskFull, |world| {
            // Its checkpoints would free the space again.
            world.machines[2].disk.set_capacity(Some(0));
        }),
        (LagReason::DiskStalled, |world| {
            world.machines[2].is_disk_stalled = true
        }),
        (LagReason::TooSlow, |world| {
            world.machines[2].disk_delay = T / 2
        }),
        (LagReason::LinkStalled, |world| {
            let wire = world.wire(0, 2, Lane::Entries);
            world.wires[wire].is_cut = true;
        }),
    ];
    for (reason, cause) in causes {
        let mut world = ReplicaWorld::formed(5, 3);
        world.load = 4;
        cause(&mut world);
        world.within(T * 8, &format!("{reason:?}"), |world| {
            world.seen(0, 2).lag == Some(reason)
        });
        assert!(reason.is_alarm());
        world.confirms_within(T / 4);
        world.heal();
        let machine = &mut world.machines[2];
        machine.disk.set_capacity(None);
        (machine.is_disk_stalled, machine.disk_delay) = (false, T / 100);
        world.converge(T * 6);
        assert_eq!(world.judge.leads(), 1);
    }
}

#[test]
fn catching_up_does_not_stop_traffic() {
    let mut world = ReplicaWorld::formed(6, 3);
    world.crash(2, CrashLoss::Nothing);
    world.load = 8;
    world.run(T * 6);
    (world.load, world.machines[2].disk_delay) = (1, T / 30);
    let read = world.machines[0].disk.read_bytes();
    world.start(2);
    world.within(T, "the status", |world| {
        world.seen(0, 2).lag == Some(LagReason::CatchingUp)
    });
    while !world.is_whole() {
        world.confirms_within(T / 6);
        assert!(world.now < T * 30);
    }
    assert!(world.machines[0].disk.read_bytes() > read + (50 << 10));
}

#[test]
fn a_node_serves_only_after_applying_all_that_is_committed() {
    let mut world = ReplicaWorld::empty(7, 3);
    world
        .machines
        .iter_mut()
        .for_each(|m| m.checkpoint_bytes = u64::MAX);
    world.form();
    world.load = 8;
    world.run(T * 3);
    let committed = world.judge.applied();
    (0..3).for_each(|place| world.crash(place, CrashLoss::Everything));
    (1..3).for_each(|place| world.start(place));
    assert!(world.process(1).applied.number() + 100 < committed.number());
    world.within(T * 4, "an election", |world| world.leader().is_some());
    assert!(world.process(world.leader().unwrap()).applied > committed);
}

#[test]
fn after_a_kill_confirms_resume_within_1_5t_in_half_of_the_rounds_and_4t_in_all() {
    let mut world = ReplicaWorld::formed(8, 3);
    let mut gaps: Vec<Duration> = Vec::new();
    for _ in 0..21 {
        let leader = world.leader().unwrap();
        world.crash(leader, CrashLoss::Nothing);
        gaps.push(world.confirms_within(T * 4));
        world.start(leader);
        let pause = T + world.up_to(T / 2);
        world.run(pause);
    }
    gaps.sort();
    assert!(gaps[10] <= T * 3 / 2, "{gaps:?}");
}

#[test]
fn one_full_or_dead_follower_blocks_nobody() {
    let mut world = ReplicaWorld::formed(9, 3);
    world.load = 4;
    world.machines[2].disk.set_capacity(Some(0));
    world.within(T * 8, "filling", |world| world.seen(0, 2).is_disk_full);
    let wire = world.wire(0, 2, Lane::Entries);
    let sent = world.wires[wire].sent_bytes;
    for round in 0..24 {
        if round == 12 {
            world.crash(2, CrashLoss::Everything);
        }
        world.confirms_within(T / 6);
        world.run(T / 6);
        assert!(!world.replica(0).publishers_blocked());
    }
    assert!(world.wires[wire].sent_bytes < sent + 2000);
    assert_eq!(world.status(0).failures_tolerated, Some(0));
}

#[test]
fn with_all_disks_full_there_is_a_leader_and_consumers_drain_it() {
    let mut world = ReplicaWorld::formed(10, 3);
    world.load = 4;
    world
        .machines
        .iter()
        .for_each(|m| m.disk.set_capacity(Some(0)));
    let is_blocked = |world: &ReplicaWorld, at| world.replica(at).publishers_blocked();
    world.within(T * 8, "filling", |world| {
        (0..3).all(|at| is_blocked(world, at))
    });
    world.within(T * 2, "a lead", |world| world.leader().is_some());
    // The next leader needs the reserves for its first entry, and for settlements.
    let leader = world.leader().unwrap();
    world.isolate(leader);
    world.within(T * 4, "failover", |world| {
        world.leader().is_some_and(|new| new != leader)
    });
    assert!(is_blocked(&world, world.leader().unwrap()));
    world.confirms_within(T);
    world.heal();
    world
        .machines
        .iter()
        .for_each(|m| m.disk.set_capacity(None));
    world.within(T * 6, "space", |world| {
        (0..3).all(|at| !is_blocked(world, at))
    });
    world.converge(T * 4);
}

#[test]
fn a_full_follower_with_a_long_backlog_keeps_running_when_it_is_needed() {
    let mut world = ReplicaWorld::formed(11, 3);
    (world.load, world.machines[2].keeps_messages) = (8, true);
    world.fill_disk(2);
    world.within(T * 8, "filling", |world| world.seen(0, 2).is_disk_full);
    world.run(T * 8);
    world.crash(1, CrashLoss::Nothing);
    world.confirms_nothing(T * 4);
    assert!(world.has_lease(0) && world.replica(0).publishers_blocked());
    world.machines[2].disk.set_capacity(None);
    world.confirms_within(T * 3);
}
