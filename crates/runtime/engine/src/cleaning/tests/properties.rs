//! Space finally follows the messages. No test here asks for a checkpoint: in its last phase, only time passes.
//!
//! `TROIKA_SIMULATION=0..200 cargo test -p engine cleaning` runs more seeds.

use super::world::{DrawnLoad, GARBAGE_BYTES, SpaceWorld, TICKS_PER_SECOND};
use super::*;

fn for_seeds(count: u64, check: impl Fn(SpaceWorld)) {
    for seed in support::tiered_seeds(0..count) {
        let world = SpaceWorld::new(seed);
        eprintln!("seed {seed}: {:?}", world.load);
        check(world);
    }
}

fn check_quiet_minute(world: &mut SpaceWorld) {
    world.wait_ticks(60 * TICKS_PER_SECOND);
    let (disk, space) = (
        world.node.disk.clone(),
        world.node.event_loop.engine.space(),
    );
    world.check_messages();
    let (used, promised) = (disk.used_bytes(), world.promised_bytes());
    assert!(
        used <= promised && !world.has_alarm(),
        "{used} of {promised} bytes: {space:?}"
    );
    assert!(
        space.debt_bytes <= GARBAGE_BYTES / 3 && !space.slows_publishers,
        "{space:?}"
    );
    let shown = space.live_bytes + space.garbage_bytes + space.reserve_bytes + space.index_bytes;
    assert!(
        shown.abs_diff(used) <= 2 * SEGMENT_BYTES + used / 16,
        "{used} bytes: {space:?}"
    );
    let work = (disk.steps(), disk.read_bytes());
    world.wait_ticks(20 * TICKS_PER_SECOND);
    assert_eq!(
        (disk.steps(), disk.read_bytes()),
        work,
        "the disk never rests"
    );
}

#[test]
fn after_a_quiet_minute_the_disk_follows_the_live_bytes_and_rests() {
    for_seeds(10, |mut world| {
        let fan_out = world.load.fan_out;
        for _ in 0..3 {
            (0..3 * TICKS_PER_SECOND).for_each(|_| world.loaded_tick());
            world.load = DrawnLoad {
                fan_out,
                ..DrawnLoad::draw(&mut world.rng)
            };
            world.load.parked_share *= 1 + world.rng.below(6);
            if world.rng.below(3) == 0 {
                world.crash();
            }
        }
        check_quiet_minute(&mut world);
        world.purge();
        check_quiet_minute(&mut world);
        assert_eq!(world.node.event_loop.engine.upkeep_deadline(), None);
    });
}

/// Parked messages pile up meanwhile, so each segment keeps something.
#[test]
fn under_a_steady_load_a_longer_run_needs_no_more_garbage() {
    for_seeds(6, |mut world| {
        let mut promised = 0;
        for quarter in 0..4 {
            let before = world.confirmed_bytes;
            for _ in 0..6 * TICKS_PER_SECOND {
                world.loaded_tick();
                promised = world.promised_bytes().max(promised);
                let (used, space) = (
                    world.node.disk.used_bytes(),
                    world.node.event_loop.engine.space(),
                );
                assert!(
                    used <= promised,
                    "{used} of {promised} bytes in quarter {quarter}: {space:?}"
                );
            }
            assert!(
                world.confirmed_bytes - before >= GARBAGE_BYTES,
                "publishers starve"
            );
        }
        let (files, live) = (world.node.segments() as u64, world.live_bytes());
        assert!(
            files <= 40 + 8 * live / SEGMENT_BYTES,
            "{files} files for {live} bytes"
        );
    });
}

#[test]
fn publishers_wait_only_if_the_disk_cannot_keep_up() {
    for (parked_share, segments_per_tick, must_wait) in
        [(1, 0.5, false), (100, 1.0, false), (25, 3.0, true)]
    {
        let mut world = SpaceWorld::new(0);
        world.load = DrawnLoad {
            bytes_per_tick: (SEGMENT_BYTES as f64 * segments_per_tick) as u64,
            body_bytes_max: 4000,
            late_share: 0,
            expiring_share: 0,
            parked_share,
            fan_out: 1,
            lifetime_ms: 1,
        };
        (0..5 * TICKS_PER_SECOND).for_each(|_| world.loaded_tick());
        assert_eq!(world.held_steps > 0, must_wait, "{:?}", world.load);
        assert!(
            world.node.disk.used_bytes() <= world.promised_bytes(),
            "{:?}",
            world.load
        );
    }
}

#[test]
fn from_any_full_disk_a_purge_lets_publishers_go_on() {
    for_seeds(8, |mut world| {
        world.node.disk.set_capacity(Some(
            (32 + world.rng.below(16)) * SEGMENT_BYTES + world.rng.below(SEGMENT_BYTES),
        ));
        world.alarm_bytes = world.rng.below(3) * SEGMENT_BYTES;
        // Survivors are in every segment.
        world.load = DrawnLoad {
            late_share: 1 + world.rng.below(10),
            parked_share: 40 + world.rng.below(50),
            expiring_share: 0,
            lifetime_ms: 1 << 30,
            ..world.load
        };
        for _ in 0..2 {
            let mut blocked_ticks = 0;
            for tick in 0.. {
                assert!(tick < 10_000, "the disk never fills");
                world.loaded_tick();
                blocked_ticks = (blocked_ticks + 1) * u64::from(world.has_alarm());
                if blocked_ticks == 3 * TICKS_PER_SECOND {
                    break;
                }
            }
            let (live, used) = (world.live_bytes(), world.node.disk.used_bytes());
            assert!(
                live > used / 2,
                "publishers are blocked with {live} live bytes in {used}"
            );
            let crash = world.rng.below(3);
            if crash == 1 {
                world.crash();
            }
            world.purge();
            if crash == 2 {
                let ticks = world.rng.below(6);
                world.wait_ticks(ticks);
                world.crash();
            }
            world.wait_ticks(3 * TICKS_PER_SECOND);
            let before = world.confirmed_bytes;
            world.loaded_tick();
            assert!(
                world.confirmed_bytes > before,
                "{:?}",
                world.node.event_loop.engine.space()
            );
        }
        check_quiet_minute(&mut world);
    });
}

/// Another program takes the last block, and each change then needs a new one, as on btrfs.
#[test]
fn a_full_disk_that_copies_on_write_is_freed_by_a_purge() {
    for_seeds(8, |mut world| {
        world.load = DrawnLoad {
            body_bytes_max: 6000,
            late_share: 5,
            parked_share: 80,
            expiring_share: 0,
            fan_out: 1,
            lifetime_ms: 1 << 30,
            ..world.load
        };
        while world.live_bytes() < 16 * SEGMENT_BYTES {
            world.loaded_tick();
        }
        let disk = world.node.disk.clone();
        disk.copy_on_write();
        disk.set_capacity(Some(disk.used_bytes()));
        for tick in 0.. {
            assert!(tick < 1000, "the disk never fills");
            world.loaded_tick();
            if tick >= TICKS_PER_SECOND && world.has_alarm() {
                break;
            }
        }
        assert!(disk.refused_steps() > 0);
        world.purge();
        world.wait_seconds(10);
        check_quiet_minute(&mut world);
    });
}

#[test]
fn refusals_of_any_call_lose_nothing_and_end_by_waiting() {
    for_seeds(8, |mut world| {
        let disk = world.node.disk.clone();
        for percent in [2, 100, 30] {
            disk.refuse_space(disk.steps() + world.rng.below(200)..u64::MAX, percent);
            for _ in 0..2 {
                (0..TICKS_PER_SECOND).for_each(|_| world.loaded_tick());
                world.wait_seconds(1);
            }
            disk.refuse_space(0..0, 0);
            world.wait_seconds(2);
            assert!(!world.has_alarm(), "after {percent} %");
        }
        assert!(disk.refused_steps() > 0);
        world.crash();
        check_quiet_minute(&mut world);
    });
}

#[test]
fn the_index_pages_of_purged_messages_leave_the_disk() {
    let mut world = SpaceWorld::new(0);
    world.load = DrawnLoad {
        bytes_per_tick: SEGMENT_BYTES,
        body_bytes_max: 1,
        parked_share: 100,
        fan_out: 12,
        ..world.load
    };
    (0..2 * TICKS_PER_SECOND).for_each(|_| world.loaded_tick());
    check_quiet_minute(&mut world);
    assert!(world.node.event_loop.engine.space().index_bytes > 2 * GARBAGE_BYTES);
    world.purge();
    check_quiet_minute(&mut world);
}
