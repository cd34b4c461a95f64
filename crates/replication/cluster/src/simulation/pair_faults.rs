//! Each rule of a pair, with the story that needs it. The story passes, and fails without the rule.

use std::panic::catch_unwind;

use store::{CrashLoss, LogIndex};

use super::pairs::paired;
use super::world::ReplicaWorld;
use super::{PairFault, PlantedFault, T};
use crate::message::{PeerMessage, PromiseRequest};
use crate::{Lane, PairState};

/// The judge's complaints about safety.
const UNSAFE: &[&str] = &[
    "two leases at once",
    "a committed entry is lost",
    "different entries at one index",
];
const STANDSTILL: &[&str] = &["a confirm takes more"];
/// Some stories depend on the order of a few messages.
const SEEDS: u64 = 4;

#[track_caller]
fn check(fault: PairFault, layout: &str, complaints: &[&str], story: fn(&mut ReplicaWorld)) {
    let tell = |seed, planted| {
        let mut world = paired(seed, layout, None);
        world.planted = planted;
        for process in world.machines.iter_mut().flat_map(|it| &mut it.process) {
            process.replica.planted = planted;
        }
        story(&mut world);
        world.run(T * 4);
    };
    (0..SEEDS).for_each(|seed| tell(seed, None));
    let planted = Some(PlantedFault::Pair(fault));
    let panic = (0..SEEDS).find_map(|seed| catch_unwind(|| tell(seed, planted)).err());
    let panic = panic.expect("the fault is not caught");
    let text = panic.downcast_ref::<String>().unwrap();
    assert!(complaints.iter().any(|it| text.contains(it)), "{text}");
}

/// The leader has confirmed what its follower lacks.
fn confirm_alone(world: &mut ReplicaWorld) {
    world.await_alone(0);
    world.confirms_within(T);
}

fn rest(world: &mut ReplicaWorld) {
    world.load = 0;
    world.run(T);
}

/// The follower is back and has everything, but the leader's disk cannot clear the note.
fn keep_the_note(world: &mut ReplicaWorld) {
    rest(world);
    world.isolate(1);
    world.await_alone(0);
    world.machines[0].is_disk_stalled = true;
    world.heal();
    world.run(T * 2);
}

/// Three voters, of which the third will have its own removal and not learn of the commit.
fn blind_the_third(world: &mut ReplicaWorld) {
    world.machines[2].stays_out = false;
    world.within(T * 4, "three votes", ReplicaWorld::is_whole);
    rest(world);
    world.cut_lane(0, 2, Lane::Control);
    world.cut(1, 2);
}

#[test]
fn the_leader_goes_on_alone_only_after_its_note() {
    check(PairFault::AloneBeforeNote, "dd", STANDSTILL, |world| {
        world.crash(1, CrashLoss::Everything);
        world.run(T / 2);
        world.machines[0].is_disk_stalled = true;
        let before = world.judge.confirms;
        world.run(T * 2);
        let has_served_last = world.judge.confirms > before;
        world.crash(0, CrashLoss::Everything);
        world.machines[0].is_disk_stalled = false;
        world.start(0);
        if has_served_last {
            world.confirms_within(T * 4);
        }
    });
}

#[test]
fn the_leader_goes_on_alone_only_after_its_promise() {
    check(PairFault::AloneWithinPromise, "dd", UNSAFE, |world| {
        world.cut_lane(0, 1, Lane::Entries);
        confirm_alone(world);
        world.kill_visibly(0);
    });
}

#[test]
fn a_promise_ends() {
    check(PairFault::EndlessPromise, "dd", UNSAFE, |world| {
        world.cut_lane(0, 1, Lane::Entries);
        confirm_alone(world);
        world.kill_visibly(0);
    });
}

#[test]
fn a_promise_counts_from_the_followers_request() {
    check(PairFault::PromiseFromArrival, "dd", UNSAFE, |world| {
        let promise = PeerMessage::Promise {
            term: world.replica(0).term(),
            sent: world.machines[1].clock(world.now),
            timeout: T,
        };
        world.machines[1].is_paused = true;
        confirm_alone(world);
        world.inject(world.replica(0).number(), 1, promise);
        world.kill_visibly(0);
        world.run(T / 10);
        world.resume(1);
    });
}

#[test]
fn a_paused_follower_reads_its_clock_again() {
    check(PairFault::GoneByStaleClock, "dd", UNSAFE, |world| {
        world.pause_after_clock(1);
        confirm_alone(world);
        world.kill_visibly(0);
        world.run(T / 10);
        world.resume(1);
    });
}

#[test]
fn a_paused_leader_reads_its_clock_again() {
    check(PairFault::PromiseFromStaleClock, "dd", UNSAFE, |world| {
        world.cut(1, 0);
        world.pause_after_clock(0);
        world.run(T * 3 / 4);
        let request = PromiseRequest {
            sent: world.machines[1].clock(world.now),
            noted: LogIndex::new(world.status(1).last.number()),
            is_direct: true,
        };
        let request = PeerMessage::PromiseRequest(world.replica(0).term(), request);
        world.inject(world.replica(1).number(), 0, request);
        world.cut_lane(0, 1, Lane::Entries);
        world.resume(0);
        confirm_alone(world);
        world.run(T / 8);
        world.kill_visibly(0);
    });
}

#[test]
fn a_start_without_the_note_waits() {
    check(PairFault::AloneAtStart, "dd", UNSAFE, |world| {
        world.kill_visibly(0);
        world.await_alone(1);
        world.isolate(0);
        world.start(0);
    });
}

#[test]
fn no_promise_is_made_before_the_note_is_cleared() {
    check(PairFault::PromiseWhileNoted, "dd", UNSAFE, |world| {
        keep_the_note(world);
        world.kill_visibly(0);
        world.run(T / 2);
        world.isolate(0);
        world.machines[0].is_disk_stalled = false;
        world.start(0);
    });
}

#[test]
fn no_handover_is_made_before_the_note_is_cleared() {
    check(PairFault::HandoverWhileNoted, "dd", UNSAFE, |world| {
        keep_the_note(world);
        world.cut(1, 0);
        world.operate(0, |replica| replica.hand_over(None)).unwrap();
        world.run(T * 2 / 3);
        world.crash(0, CrashLoss::Everything);
        world.machines[0].is_disk_stalled = false;
        world.isolate(0);
        world.start(0);
    });
}

#[test]
fn no_promise_is_made_to_a_follower_that_lacks_a_commit() {
    check(PairFault::PromiseToLagging, "dd", UNSAFE, |world| {
        rest(world);
        world.cut_lane(1, 0, Lane::Control);
        world.await_alone(0);
        world.heal();
        world.cut_lane(0, 1, Lane::Entries);
        world.request(0, 200);
        world.run(T / 2);
        world.kill_visibly(0);
    });
}

#[test]
fn the_end_of_a_proxy_proves_nothing() {
    check(PairFault::ProxyIsProof, "dd", UNSAFE, |world| {
        world.machines.iter_mut().for_each(|it| it.has_proxy = true);
        world.run(T / 3);
        assert!(!world.status(0).pair.unwrap().is_direct);
        world.end_proxies();
        confirm_alone(world);
    });
}

#[test]
fn nobody_goes_on_alone_with_a_third_voter_in_its_log() {
    check(PairFault::AloneWhileGrowing, "ddd", UNSAFE, |world| {
        rest(world);
        world.machines[2].stays_out = false;
        world.within(T, "a copy", |world| world.machines[2].process.is_some());
        world.cut_lane(0, 1, Lane::Control);
        world.within(T, "three votes", |world| world.pair_state(0).is_none());
        world.cut_lane(0, 1, Lane::Entries);
        world.request(0, 200);
        world.confirms_within(T);
        world.kill_visibly(0);
    });
}

#[test]
fn a_pair_does_not_grow_while_one_is_alone() {
    check(PairFault::PromotionWhileAlone, "ddd", STANDSTILL, |world| {
        world.kill_visibly(1);
        confirm_alone(world);
        world.machines[2].stays_out = false;
        world.run(T * 2);
        world.confirms_within(T * 4);
    });
}

#[test]
fn the_leader_goes_on_alone_only_if_its_partner_knows_the_pair() {
    check(PairFault::AloneInUnknownPair, "ddd", UNSAFE, |world| {
        blind_the_third(world);
        world.cut(0, 1);
        world.operate(0, |replica| replica.forget("c:1")).unwrap();
        world.within(T, "two votes", |world| world.pair_state(0).is_some());
        world.heal();
        world.isolate(0);
        world.load = 1;
    });
}

#[test]
fn a_removed_voter_gets_no_vote() {
    check(PairFault::VoteForRemoved, "ddd", UNSAFE, |world| {
        blind_the_third(world);
        world.operate(0, |replica| replica.forget("c:1")).unwrap();
        world.within(T, "a pair", |world| {
            world.pair_state(1) == Some(PairState::InStep)
        });
        world.crash(1, CrashLoss::Nothing);
        world.heal();
        world.isolate(0);
        world.start(1);
        world.load = 1;
    });
}

#[test]
fn random_faults_catch_planted_ones() {
    use PairFault::{AloneAtStart, AloneWithinPromise, EndlessPromise, GoneByStaleClock};
    for fault in [
        AloneAtStart,
        AloneWithinPromise,
        EndlessPromise,
        GoneByStaleClock,
    ] {
        let planted = Some(PlantedFault::Pair(fault));
        let fails = |seed| catch_unwind(|| super::pairs::run(seed, planted)).is_err();
        assert!((0..48).any(fails), "{fault:?} is not caught");
    }
}
