//! Elections, leases and handovers, and what a leader sends.

use std::time::Duration;

use store::CrashLoss;

use super::T;
use super::node::WINDOW_BYTES;
use super::world::ReplicaWorld;
use crate::{ElectionReason, Lane, MemberRefusal, Standing};

fn last_reason(world: &ReplicaWorld, place: usize) -> ElectionReason {
    world.status(place).leader_changes.last().unwrap().reason
}

#[test]
fn a_handover_pauses_confirms_for_less_than_a_third_of_t() {
    let mut world = ReplicaWorld::formed(1, 3);
    for (from, to) in [(0, 2), (2, 1), (1, 0)] {
        let name = world.machines[to].name.clone();
        world
            .operate(from, |replica| replica.hand_over(Some(&name)))
            .unwrap();
        let gap = world.within(T / 3, "the handover", |world| world.leader() == Some(to));
        world.confirms_within(T / 3 - gap);
        world.run(T / 2);
        assert_eq!(last_reason(&world, from), ElectionReason::Requested);
    }
    let refusal = world.operate(1, |replica| replica.hand_over(None));
    assert_eq!(refusal, Err(MemberRefusal::NotLeader(Some("a:1".into()))));
}

#[test]
fn a_leader_continues_if_its_successor_does_not_catch_up() {
    let mut world = ReplicaWorld::formed(2, 3);
    world.machines[1].is_disk_stalled = true;
    world.request(0, 10);
    world.run(Duration::from_millis(1));
    world
        .operate(0, |replica| replica.hand_over(Some("b:1")))
        .unwrap();
    world.within(T * 6 / 5, "giving up", |world| world.leader() == Some(0));
    world.confirms_within(T / 4);
    assert_eq!(world.judge.leads(), 1);
    let refusal = world.operate(0, |replica| replica.hand_over(Some("b:1")));
    assert_eq!(
        refusal,
        Err(MemberRefusal::CannotLead(
            "b:1".into(),
            "it has not caught up"
        ))
    );
}

#[test]
fn a_leader_hands_over_before_an_orderly_stop() {
    let mut world = ReplicaWorld::formed(3, 3);
    world.operate(0, |replica| replica.begin_stop());
    assert!(!world.replica(0).may_stop());
    world.within(T / 6, "the stop", |world| world.replica(0).may_stop());
    world.crash(0, CrashLoss::Nothing);
    world.confirms_within(T / 6);
    assert_eq!(last_reason(&world, 1), ElectionReason::Stopping);
    // The last leader has no successor.
    let leader = world.leader().unwrap();
    world.crash(3 - leader, CrashLoss::Nothing);
    world.run(T / 12);
    world.operate(leader, |replica| replica.begin_stop());
    assert!(world.replica(leader).may_stop());
}

#[test]
fn a_leader_hands_over_when_it_is_short_of_disk_suspended_or_stalled() {
    use ElectionReason::{DiskShort, LogStalled, Suspended};
    for reason in [DiskShort, Suspended, LogStalled] {
        let mut world = ReplicaWorld::formed(4, 3);
        world.machines[1].report.is_disk_short = true;
        world.run(T / 3);
        let machine = &mut world.machines[0];
        machine.report.is_disk_short = reason == DiskShort;
        machine.report.is_suspended = reason == Suspended;
        machine.is_disk_stalled = reason == LogStalled;
        world.within(T * 2, "the handover", |world| world.leader() == Some(2));
        assert_eq!(last_reason(&world, 2), reason);
        world.confirms_within(T / 4);
    }
}

/// A sync takes this long on average, and never T/2.
const SLOW_SYNC: Duration = Duration::from_millis(480);

#[test]
fn a_leader_with_a_slow_disk_hands_over_and_its_successor_waits_longer() {
    let mut world = ReplicaWorld::formed(12, 3);
    let fast = std::mem::replace(&mut world.machines[0].disk_delay, SLOW_SYNC);
    world.run(T * 2);
    assert_eq!(world.leader(), Some(0), "a few slow syncs move no lead");
    world.within(T * 8, "the handover", |world| world.leader() > Some(0));
    let next = world.leader().unwrap();
    assert_eq!(last_reason(&world, next), ElectionReason::LogStalled);
    world.confirms_within(T / 4);

    (
        world.machines[0].disk_delay,
        world.machines[next].disk_delay,
    ) = (fast, SLOW_SYNC);
    world.run(T * 20);
    assert_eq!(world.leader(), Some(next));
    world.within(T * 60, "the next handover", |world| {
        world.leader().is_some_and(|it| it != next)
    });
}

#[test]
fn a_slow_disk_keeps_the_lead_if_no_other_leader_would_be_faster() {
    // Each bit is a machine.
    for (slow, suspended) in [(0b111, 0), (0b011, 0), (0b010, 0), (0b001, 0b110)] {
        let mut world = ReplicaWorld::formed(13, 3);
        for (place, machine) in world.machines.iter_mut().enumerate() {
            machine.report.is_suspended = suspended >> place & 1 == 1;
            if slow >> place & 1 == 1 {
                machine.disk_delay = SLOW_SYNC;
            }
        }
        world.run(T * 30);
        assert_eq!(
            (world.leader(), world.judge.leads()),
            (Some(0), 1),
            "{slow:03b}"
        );
    }
}

#[test]
fn alarms_that_begin_and_end_a_moment_apart_cause_no_handover() {
    let mut world = ReplicaWorld::formed(4, 3);
    for (short, time) in [(0b001, T / 2), (0b111, T * 2), (0b001, T / 2), (0, T * 2)] {
        for (place, machine) in world.machines.iter_mut().enumerate() {
            machine.report.is_disk_short = short >> place & 1 == 1;
        }
        world.run(time);
    }
    assert_eq!((world.leader(), world.judge.leads()), (Some(0), 1));
}

#[test]
fn worse_candidates_wait_longer_but_not_for_ever() {
    for seed in 0..4 {
        let mut world = ReplicaWorld::formed(seed, 3);
        world
            .machines
            .iter_mut()
            .for_each(|m| m.report.is_disk_short = m.name == "b:1");
        world.converge(T);
        world.crash(0, CrashLoss::Nothing);
        world.within(T * 2, "an election", |world| world.leader().is_some());
        assert_eq!((world.leader(), world.judge.leads()), (Some(2), 2));

        world.start(0);
        world
            .machines
            .iter_mut()
            .for_each(|m| m.report.is_disk_short = true);
        world.run(T * 2);
        let leads = world.judge.leads();
        world.crash(world.leader().unwrap(), CrashLoss::Nothing);
        let wait = world.within(T * 3, "an election", |world| world.leader().is_some());
        world.run(T * 2);
        assert!(wait > T * 4 / 3 && world.judge.leads() == leads + 1);
    }
}

#[test]
fn a_paused_leader_has_no_lease_when_it_continues() {
    let mut world = ReplicaWorld::formed(5, 3);
    world.machines[0].is_paused = true;
    world.within(T * 2, "failover", |world| world.leader().is_some());
    let paused = Standing::Leads {
        has_lease: false,
        may_decide: false,
    };
    assert_eq!(world.standing(0), Some(paused));
    world.resume(0);
    world.converge(T * 2);
}

#[test]
fn a_lease_that_is_renewed_in_time_keeps_the_lead() {
    let mut world = ReplicaWorld::formed(6, 3);
    (1..3).for_each(|place| world.machines[place].is_paused = true);
    world.run(T * 5 / 4);
    assert!(!world.has_lease(0));
    (1..3).for_each(|place| world.resume(place));
    world.confirms_within(T / 4);
    world.run(T * 2);
    assert_eq!((world.leader(), world.judge.leads()), (Some(0), 1));
}

#[test]
fn a_member_that_restarts_with_a_smaller_timeout_keeps_its_promise() {
    let mut world = ReplicaWorld::formed(7, 3);
    for _ in 0..2 {
        for place in 1..3 {
            world.crash(place, CrashLoss::Everything);
            world.machines[place].settings.election_timeout = T / 10;
            world.start(place);
        }
        world.isolate(0);
        world.run(T / 4);
    }
    // The judge would see two leases.
    world.within(T * 2, "failover", |world| world.leader() > Some(0));
}

#[test]
fn small_entries_gather_for_a_moment_while_a_follower_has_much_to_sync() {
    let mut world = ReplicaWorld::formed(8, 3);
    world.converge(T);
    world.machines[1].is_disk_stalled = true;
    let wire = world.wire(0, 1, Lane::Entries);
    let mut sent_after = |bytes: Option<usize>, micros: u64| {
        let before = world.wires[wire].sent_frames;
        bytes.into_iter().for_each(|bytes| world.request(0, bytes));
        world.run(Duration::from_micros(micros));
        world.wires[wire].sent_frames - before
    };
    let much = WINDOW_BYTES / 8;
    for bytes in [10, 10, much] {
        assert_eq!(sent_after(Some(bytes), 100), 1, "little is in flight");
    }
    assert_eq!(sent_after(Some(10), 400), 0);
    assert_eq!(sent_after(Some(10), 400), 0);
    assert_eq!(sent_after(None, 400), 2, "the first has waited long enough");
    assert_eq!(sent_after(Some(10), 100), 0);
    assert_eq!(sent_after(Some(much), 100), 2, "enough has gathered");
}

#[test]
fn an_entry_costs_one_append_and_one_answer_for_each_follower() {
    let mut world = ReplicaWorld::formed(8, 3);
    world.converge(T);
    let wires = [
        world.wire(0, 1, Lane::Entries),
        world.wire(1, 0, Lane::Entries),
    ];
    let sent = |world: &ReplicaWorld| wires.map(|wire| world.wires[wire].sent_frames);
    let before = sent(&world);
    for _ in 0..20 {
        world.request(0, 10);
        world.run(T / 24);
    }
    assert_eq!(sent(&world), before.map(|frames| frames + 20));
    // Entries of one sync share their answer.
    (0..10).for_each(|_| world.request(0, 10));
    world.run(T / 24);
    assert!(sent(&world)[1] <= before[1] + 23);
    assert!(world.status(0).commit_latency_count >= 20);
}

#[test]
fn a_read_index_includes_all_that_was_confirmed() {
    let mut world = ReplicaWorld::formed(9, 3);
    for place in 0..3 {
        let confirmed = world.judge.applied();
        let ticket = world.operate(place, |replica| replica.ask_read_index());
        assert_eq!(world.replica(place).read_index(ticket), None);
        world.run(T / 24);
        assert!(world.replica(place).read_index(ticket) >= Some(confirmed));
    }
    world.isolate(2);
    let ticket = world.operate(2, |replica| replica.ask_read_index());
    world.run(T * 2);
    assert_eq!(world.replica(2).read_index(ticket), None);
}

#[test]
fn no_single_clock_moves_the_time() {
    let mut world = ReplicaWorld::formed(10, 3);
    let hour = Duration::from_secs(3600);
    let ahead = |world: &mut ReplicaWorld| {
        world.run(T / 2);
        let time = world
            .replica(0)
            .majority_time(world.machines[0].clock(world.now))?;
        let truth = (world.now + world.machines[2].wall_offset).as_millis() as u64;
        Some([time.reached, time.latest].map(|time| time.0.abs_diff(truth) / 1_000_000))
    };
    world.machines[0].wall_offset += hour;
    assert_eq!(ahead(&mut world), Some([0, 3]));
    assert!(
        world
            .seen(0, 1)
            .clock_offset_ms
            .unwrap()
            .abs_diff(-3_600_000)
            < 100
    );
    world.machines[1].wall_offset += hour;
    assert_eq!(ahead(&mut world), Some([3, 3]));
    world.isolate(0);
    world.run(T);
    assert_eq!(ahead(&mut world), None);
}

#[test]
fn publishers_are_blocked_by_the_leaders_alarm_or_those_of_a_majority() {
    let mut world = ReplicaWorld::formed(11, 3);
    for (alarms, is_blocked) in [(0b001, true), (0b010, false), (0b110, true), (0b000, false)] {
        for (place, machine) in world.machines.iter_mut().enumerate() {
            machine.report.has_alarm = alarms >> place & 1 == 1;
            machine.report.settings = vec![alarms];
        }
        world.run(T / 3);
        assert_eq!(world.replica(0).publishers_blocked(), is_blocked);
        let mut reports = world.replica(0).reports();
        assert!(reports.all(|(_, report)| report.unwrap().settings == [alarms]));
    }
}
