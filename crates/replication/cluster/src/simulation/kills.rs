//! Elections after the end of the leader's process, and after wrong reports of it.

use std::panic::catch_unwind;
use std::time::Duration;

use store::CrashLoss;

use super::T;
use super::node::LinkInput;
use super::world::ReplicaWorld;
use crate::ElectionReason;

/// With fast disks, some time after the last start.
fn settled(seed: u64, machines: usize) -> ReplicaWorld {
    let mut world = ReplicaWorld::formed(seed, machines);
    for machine in &mut world.machines {
        machine.disk_delay = T / 1000;
    }
    let time = T * 6 / 5 + world.up_to(T / 6);
    world.run(time);
    world
}

fn soon(world: &mut ReplicaWorld, _: usize) -> Option<Duration> {
    Some(world.up_to(T / 100))
}

fn has_leader(world: &ReplicaWorld) -> bool {
    world.leader().is_some()
}

#[test]
fn a_killed_leader_is_replaced_within_a_fifteenth_of_t_and_one_term() {
    for seed in 0..40 {
        let mut world = settled(seed, 3);
        let term = world.replica(0).term().0;
        // The followers' logs may differ, and end with lazy entries.
        for bytes in [200, 0, 200, 0].into_iter().take(seed as usize % 5) {
            world.request(0, bytes);
            world.run(T / 2000);
        }
        world.kill(0, soon);
        world.within(T / 16, "an election", has_leader);
        let status = world.status(world.leader().unwrap());
        let reason = status.leader_changes.last().unwrap().reason;
        assert_eq!(
            (status.term.0, reason),
            (term + 1, ElectionReason::LeaderGone)
        );
        world.confirms_within(T / 6);
    }
}

#[test]
fn five_members_replace_a_killed_leader_even_if_one_never_finds_out() {
    for seed in 0..8 {
        let mut world = settled(seed, 5);
        world.kill(0, |world, peer| soon(world, peer).filter(|_| peer != 2));
        world.within(T / 6, "an election", has_leader);
    }
}

#[test]
fn a_follower_that_does_not_find_out_keeps_its_promise() {
    for ignorant in [1, 2] {
        let mut world = settled(1, 3);
        world.kill(0, |world, peer| {
            soon(world, peer).filter(|_| peer != ignorant)
        });
        assert!(world.within(T * 2, "an election", has_leader) > T * 3 / 4);
    }
}

#[test]
fn the_quiet_time_after_a_start_outlasts_a_killed_leader() {
    let mut world = settled(2, 3);
    world.crash(1, CrashLoss::Nothing);
    world.start(1);
    world.run(T / 4);
    assert!(world.replica(1).leader().is_some());
    world.kill(0, soon);
    assert!(world.within(T * 2, "an election", has_leader) > T * 2 / 3);
}

#[test]
fn a_killed_follower_changes_nothing() {
    let mut world = settled(3, 3);
    world.kill(1, soon);
    for _ in 0..100 {
        world.run(T / 100);
        assert_eq!(world.leader(), Some(0));
    }
}

#[test]
fn worse_candidates_wait_a_little_longer_after_a_kill() {
    for (short, leaders) in [(0b010, 2..=2), (0b100, 1..=1), (0b110, 1..=2)] {
        let mut world = settled(4, 3);
        for (place, machine) in world.machines.iter_mut().enumerate() {
            machine.report.is_disk_short = short >> place & 1 == 1;
        }
        world.converge(T);
        world.kill(0, soon);
        world.within(T / 6, "an election", has_leader);
        assert!(leaders.contains(&world.leader().unwrap()));
        assert_eq!(world.judge.leads(), 2);
    }
}

/// The followers take the leader for gone.
fn end_proxy(does_leader_notice: bool) {
    let mut world = settled(5, 3);
    let number = world.replica(0).number();
    world.isolate(0);
    if does_leader_notice {
        world.reset_wires(0);
    }
    (1..3).for_each(|place| world.input(place, LinkInput::Gone(number)));
    world.within(T / 6, "an election", |world| world.leader() > Some(0));
    world.heal();
    world.converge(T * 6);
}

#[test]
fn a_leader_behind_a_dead_proxy_loses_its_lease_when_its_connections_end() {
    end_proxy(true);
    let panic = catch_unwind(|| end_proxy(false)).unwrap_err();
    let text = panic.downcast_ref::<String>().unwrap();
    assert!(text.contains("two leases at once"), "{text}");
}

#[test]
fn only_a_heartbeat_after_the_end_of_a_connection_renews_the_lease() {
    let mut world = settled(6, 3);
    world.crash(2, CrashLoss::Nothing);
    world.run(T / 6);
    let (follower, term) = (world.replica(1).number(), world.replica(0).term());
    let sent = world.machines[0].clock(world.now) - T / 100;
    world.input(0, LinkInput::Ended(follower));
    let timeout = T;
    let late = crate::message::PeerMessage::HeartbeatAnswer {
        term,
        sent,
        timeout,
    };
    world.inject(follower, 0, late);
    world.turn(0);
    assert!(!world.has_lease(0));
    world.within(T / 48, "a new lease", |world| world.has_lease(0));
    assert_eq!(world.judge.leads(), 1);
}
