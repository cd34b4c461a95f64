//! Faults that the judge must catch. Each scenario passes without its fault.

use std::panic::{UnwindSafe, catch_unwind};

use store::{CrashLoss, TailDamage, Term};

use super::world::ReplicaWorld;
use super::{PlantedFault, SHARD, T};
use crate::message::{EntryPosition, PeerMessage, VoteKind, VoteRequest};

/// `scenario` gets whether the fault is planted.
#[track_caller]
fn check(complaint: &str, scenario: impl Fn(bool) + UnwindSafe + Copy) {
    scenario(false);
    let panic = catch_unwind(move || scenario(true)).expect_err("the fault is not caught");
    let text = panic.downcast_ref::<String>().unwrap();
    assert!(text.contains(complaint), "{text}");
}

fn formed(planted: Option<PlantedFault>) -> ReplicaWorld {
    let mut world = ReplicaWorld::empty(1, 3);
    world.planted = planted;
    world.form();
    world
}

/// A cut-off leader syncs entries that the next one replaces.
fn replace_entries(planted: Option<PlantedFault>) {
    let mut world = formed(planted);
    world.isolate(0);
    world.within(T * 4, "failover", |world| world.leader() > Some(0));
    world.run(T);
    world.heal();
    world.converge(T * 6);
}

#[test]
fn a_commit_on_the_leaders_sync_alone_is_caught() {
    check("different entries at one index", |is_planted| {
        replace_entries(is_planted.then_some(PlantedFault::CommitOnOwnSync));
    });
}

#[test]
fn an_acknowledgement_by_index_is_caught() {
    check("acknowledges the unsynced", |is_planted| {
        replace_entries(is_planted.then_some(PlantedFault::AcknowledgeByIndex));
    });
}

#[test]
fn random_faults_catch_planted_ones() {
    use PlantedFault::{AcknowledgeByIndex, CommitOnOwnSync};
    for planted in [CommitOnOwnSync, AcknowledgeByIndex] {
        let fails = |seed| catch_unwind(|| super::random::run(seed, Some(planted))).is_err();
        let mut seeds = super::random::SEEDS;
        assert!(seeds.any(fails), "{planted:?} is not caught");
    }
}

/// The leader's disk is slow, its partner is down, and then the power fails.
#[test]
fn a_witness_told_too_early_is_caught() {
    check("a confirm takes more", |is_planted| {
        let mut world = ReplicaWorld::laid_out(1, "ddw");
        world.planted = is_planted.then_some(PlantedFault::WitnessToldEarly);
        world.judge.ignores_witnessing = true;
        world.form();
        world.crash(1, CrashLoss::Everything);
        world.run(T * 2);
        world.machines[0].is_disk_stalled = true;
        world.run(T / 2);
        world.machines[0].is_disk_stalled = false;
        for place in [0, 2] {
            world.crash(place, CrashLoss::Everything);
            world.start(place);
        }
        world.confirms_within(T * 8);
    });
    let planted = Some(PlantedFault::WitnessToldEarly);
    let fails = |seed| catch_unwind(|| super::random::run_with_roles(seed, planted)).is_err();
    assert!((0..8).any(fails), "random faults do not catch it");
}

/// Two candidates of one term ask the same voter, which restarts in between. `damage` gets the
/// voter's file `member` from before its vote.
fn vote_twice(planted: Option<PlantedFault>, damage: impl Fn(&mut ReplicaWorld, Vec<u8>)) {
    let mut world = formed(planted);
    let before = world.machines[2].disk.bytes(store::member::FILE).unwrap();
    let term = Term(world.replica(2).term().0 + 1);
    // The real candidates are silent: only the judge sees the answers.
    for candidate in [0, 1] {
        world.machines[candidate].is_paused = true;
    }
    for candidate in [0, 1] {
        world.run(T * 6 / 5);
        let number = world.replica(candidate).number();
        let index = world.process(2).store.last_index(SHARD);
        let request = VoteRequest {
            kind: VoteKind::Ordinary,
            last: EntryPosition { index, term },
            committed: EntryPosition::default(),
        };
        world.operate(2, |replica| {
            replica.link_changed(number, crate::Lane::Control, true)
        });
        world.inject(number, 2, PeerMessage::VoteRequest(term, request));
        world.run(T / 6);
        assert_eq!(world.replica(2).term(), term);
        world.crash(2, CrashLoss::Everything);
        damage(&mut world, before.clone());
        world.start(2);
    }
}

#[test]
fn a_forgotten_vote_is_caught() {
    check("two votes", |is_planted| {
        vote_twice(is_planted.then_some(PlantedFault::ForgottenVote), |_, _| {});
    });
}

#[test]
fn a_vote_in_one_slot_only_is_caught() {
    check("two votes", |is_planted| {
        vote_twice(None, |world, before| {
            let disk = &world.machines[2].disk;
            let mut file = disk.bytes(store::member::FILE).unwrap();
            let second = file.len() / 2;
            if is_planted {
                file[second..].copy_from_slice(&before[second..]);
            }
            file[64] ^= 1;
            disk.put(store::member::FILE, &file);
        });
    });
}

#[test]
fn a_wiped_node_with_its_old_id_is_caught() {
    check("different entries at one index", |is_planted| {
        let mut world = formed(None);
        let old = world.machines[1].disk.crash(CrashLoss::Everything);
        world.isolate(2);
        world.run(T * 3);
        world.crash(0, CrashLoss::Nothing);
        world.wipe(1);
        if is_planted {
            (world.machines[1].disk, world.machines[1].joins_as) = (old, None);
            world.start(1);
        }
        world.heal();
        world.confirms_nothing(T * 4);
        world.start(0);
        world.converge(T * 12);
    });
}

#[test]
fn a_restart_with_old_members_is_caught() {
    check("two leases at once", |is_planted| {
        let mut world = ReplicaWorld::empty(1, 3);
        world.machines[0].checkpoint_bytes = u64::MAX;
        world.form();
        world.crash(0, CrashLoss::Nothing);
        world.isolate(0);
        world.confirms_within(T * 4);
        world.planted = is_planted.then_some(PlantedFault::OldMembersAtStart);
        world.start(0);
        world.run(T * 4);
    });
}

#[test]
fn a_vote_with_a_cut_log_is_caught() {
    check("different entries at one index", |is_planted| {
        let mut world = super::damage::restarted("ddd");
        let (loss, kind) = (CrashLoss::Nothing, TailDamage::Zeroed);
        let [intact, damaged, behind] =
            super::damage::damage_one_of_two_copies(&mut world, loss, kind);
        world.planted = is_planted.then_some(PlantedFault::NoDoubt);
        world.start(damaged);
        world.start(behind);
        world.run(T * 4);
        world.start(intact);
        world.converge(T * 8);
    });
    let planted = Some(PlantedFault::NoDoubt);
    let fails = |seed| catch_unwind(|| super::random::run_with_damage(seed, planted)).is_err();
    assert!((0..8).any(fails), "random faults do not catch it");
}
