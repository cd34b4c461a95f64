//! Single cases of a member's life, each with one queue.

use std::sync::Arc;
use std::time::Duration;

use broker::command_batch::{Command, Destination, IfDeleted, PublishCommand};
use broker::event::Event;
use broker::id::{Durability, Index, Millis, NamespaceId, QueueId, SessionId, Token};
use broker::record::{Envelope, Language};
use broker::topology::{QueueSpec, TopologyChange};
use engine::backup::make_single;
use engine::clock::Clock;
use engine::offline::{self, OfflineDataDir};
use engine::{BrokerEngine, EngineError, EngineRole, EngineSettings, SHARD};
use gateway::frontend::Alarms;
use gateway::frontends::Frontends;
use store::{CheckedStore, CrashLoss, SimDisk};

use super::super::failure::{SimFailure, SimResult};
use super::super::node::{InjectedBug, START};
use super::joining::copy;
use super::{MEMBERS, SimCluster, T};

const SESSION: SessionId = SessionId(1);

/// Founds a cluster on this disk, and declares the queue. Its log has no digest entries.
pub(super) fn cluster_on(disk: SimDisk) -> SimCluster {
    let no_frontends = |_| Frontends::default();
    let mut cluster = SimCluster::founded(
        super::ALL_DATA,
        1,
        disk,
        InjectedBug::NoBug,
        no_frontends,
        START,
        false,
    )
    .unwrap();
    cluster.has_no_faults = true;
    let change = TopologyChange::DeclareQueue(QueueSpec::new("q", Durability::Durable));
    let declare = Command::change(Token(0), NamespaceId::DEFAULT, change);
    cluster.event_loop().commands.push(SESSION, declare);
    run(&mut cluster).unwrap();
    cluster
}

/// Runs until the clients' lead is idle, and returns the number of its confirms.
pub(super) fn run(cluster: &mut SimCluster) -> SimResult<usize> {
    while cluster.turn(Alarms::NONE)? {}
    Ok(take_confirms(cluster))
}

fn take_confirms(cluster: &mut SimCluster) -> usize {
    let events = cluster.event_loop().internal_events.drain(..);
    let is_confirm = |event: &Event| matches!(event, Event::Stored { .. });
    events.filter(|seen| is_confirm(&seen.event)).count()
}

pub(super) fn queue(engine: &BrokerEngine) -> QueueId {
    let scope = engine.topology().scope(NamespaceId::DEFAULT);
    scope.queue("q").expect("declared").id
}

pub(super) fn messages(engine: &BrokerEngine) -> u64 {
    let report = engine.node().queue_report(queue(engine));
    report.expect("declared").status.ready
}

/// Transient messages.
pub(super) fn publish(cluster: &mut SimCluster, count: usize) {
    let process = cluster.event_loop();
    let destinations = [Destination::Queue(queue(&process.engine))];
    for _ in 0..count {
        let publish = PublishCommand {
            token: Some(Token(1)),
            envelope: &Envelope::new(Language(1), "", "q", START),
            destinations: &destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        process.commands.publish(SESSION, publish, &[b"body"]);
    }
}

/// With 3 confirmed messages, and 2 that only the leader has synced.
fn cluster_with_cut_off_leader() -> SimCluster {
    let mut cluster = cluster_on(SimDisk::new());
    publish(&mut cluster, 3);
    assert_eq!(run(&mut cluster).unwrap(), 3);
    cluster.isolate(cluster.serving, cluster.time + 5 * T);
    publish(&mut cluster, 2);
    for _ in 0..5 {
        cluster.turn(Alarms::NONE).unwrap();
    }
    let progress = cluster.event_loop().engine.log_progress();
    assert_eq!(progress.synced, progress.applied.next());
    cluster
}

fn open(
    cluster: &SimCluster,
    disk: &SimDisk,
    settings: &EngineSettings,
) -> Result<BrokerEngine, EngineError> {
    let (disk, options) = (Arc::new(disk.clone()), cluster.machines[0].options.clone());
    let checked = CheckedStore::read_manual(disk, options)?;
    BrokerEngine::recover_checked(settings, checked, None, Duration::ZERO)
}

#[test]
fn three_members_elect_confirm_and_fail_over() {
    let mut cluster = cluster_on(SimDisk::new());
    for round in 1..=3 {
        publish(&mut cluster, 5);
        assert_eq!(run(&mut cluster).unwrap(), 5);
        let leader = cluster.serving;
        cluster.kill(leader, CrashLoss::Everything);
        cluster.machines[leader].down_until = cluster.time + 8 * T;
        cluster.await_lead().unwrap();
        assert_ne!(cluster.serving, leader);
        assert_eq!(messages(&cluster.event_loop().engine), 5 * round);
        cluster.await_agreement().unwrap();
        cluster.await_lead().unwrap();
    }
}

#[test]
fn a_cut_off_leader_confirms_nothing_and_forgets_its_entries() {
    let mut cluster = cluster_with_cut_off_leader();
    let (leader, cut) = (cluster.serving, cluster.time);
    assert!(matches!(run(&mut cluster), Err(SimFailure::LeadEnded)));
    assert!(cluster.time < cut + 2 * T);
    assert_eq!(take_confirms(&mut cluster), 0);
    cluster.await_agreement().unwrap();
    let engine = cluster.machines[leader].engine().unwrap();
    assert_eq!((messages(engine), engine.unsynced_bytes()), (3, 0));
}

#[test]
fn a_start_applies_only_what_is_known_to_be_committed() {
    let mut cluster = cluster_with_cut_off_leader();
    cluster.event_loop().engine.checkpoint(START);
    cluster.event_loop().engine.store_mut().step();
    let leader = &cluster.machines[cluster.serving];
    let disk = leader.disk.crash(CrashLoss::Everything);
    let engine = open(&cluster, &disk, &leader.settings).unwrap();
    assert_eq!((engine.role(), messages(&engine)), (EngineRole::Follows, 3));
    assert!(!engine.is_all_applied() && !engine.may_serve(Duration::ZERO));
}

#[test]
fn a_log_with_members_needs_its_identity_and_its_cluster() {
    let mut cluster = cluster_on(SimDisk::new());
    for is_in_checkpoint in [false, true] {
        if is_in_checkpoint {
            cluster.event_loop().engine.checkpoint(START);
            cluster.event_loop().engine.store_mut().step();
        }
        let leader = &cluster.machines[cluster.serving];
        let disk = leader.disk.crash(CrashLoss::Everything);
        let refusal = |settings| open(&cluster, &disk, settings).err();
        let single = EngineSettings::default();
        assert!(matches!(
            refusal(&single),
            Some(EngineError::MemberWithoutCluster)
        ));
        store::member::remove(&disk).unwrap();
        assert!(matches!(
            refusal(&single),
            Some(EngineError::MemberWithoutCluster)
        ));
        assert!(matches!(
            refusal(&leader.settings),
            Some(EngineError::MemberFileMissing)
        ));
    }
}

#[test]
fn a_backup_of_a_member_is_a_single_node_and_can_found_a_cluster() {
    let mut cluster = cluster_with_cut_off_leader();
    let engine = &mut cluster.event_loop().engine;
    let (_, files) = engine.begin_backup(START).unwrap();
    let (end, term) = (engine.backup_end().unwrap(), engine.log_progress().term);
    let disk = copy(&cluster.machines[cluster.serving].disk, &files).unwrap();
    let too_late = make_single(Arc::new(disk.clone()), Index(end.0 + 2));
    assert!(matches!(
        too_late,
        Err(EngineError::IncompleteBackup { .. })
    ));
    make_single(Arc::new(disk.clone()), end).unwrap();

    // The second start reads a checkpoint of the single node.
    for _ in 0..2 {
        let mut single = open(&cluster, &disk, &EngineSettings::default()).unwrap();
        single.begin_lead(START);
        assert_eq!((single.role(), messages(&single)), (EngineRole::Single, 3));
        assert_eq!(
            (single.log_progress().term, single.backup_end()),
            (term, None)
        );
        single.close(START).unwrap();
    }

    let mut waiting = open(&cluster, &disk, &cluster.machines[0].settings).unwrap();
    let before = waiting.log_progress();
    assert_eq!(waiting.drive(Duration::ZERO, START).unwrap(), None);
    assert!(waiting.role() == EngineRole::Waits && !waiting.may_serve(Duration::ZERO));
    assert_eq!(waiting.log_progress(), before);
    waiting.close(START).unwrap();

    let mut founded = cluster_on(disk);
    founded.await_agreement().unwrap();
    for machine in &founded.machines {
        assert_eq!(messages(machine.engine().unwrap()), 3);
    }
}

#[test]
fn a_member_is_inspected_but_not_repaired() {
    let cluster = {
        let mut cluster = cluster_with_cut_off_leader();
        cluster.event_loop().engine.checkpoint(START);
        cluster.event_loop().engine.store_mut().step();
        cluster
    };
    let (disk, directory) = (
        &cluster.machines[cluster.serving].disk,
        tempfile::tempdir().unwrap(),
    );
    for name in disk.names() {
        let path = directory.path().join(&name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, disk.bytes(&name).unwrap()).unwrap();
    }
    let (path, settings) = (directory.path(), EngineSettings::default());
    let contents = OfflineDataDir::open(path).unwrap().contents(&settings);
    assert_eq!(contents.unwrap().unwrap().queues[0].holding.messages, 5);
    for has_identity in [true, false] {
        assert_eq!(offline::is_member(path), has_identity);
        let repaired = offline::repair(path);
        assert!(matches!(repaired, Err(EngineError::RepairOnMember)));
        let _ = std::fs::remove_file(path.join(store::member::FILE));
    }
}

#[test]
fn a_follower_writes_pages_and_frees_its_log() {
    let mut cluster = cluster_on(SimDisk::new());
    let follower = (cluster.serving + 1) % MEMBERS;
    let machine = &mut cluster.machines[follower];
    machine
        .engine_mut()
        .unwrap()
        .node_mut()
        .set_cached_pages_max(1);
    let segment_bytes = machine.options.segment_bytes;
    for _ in 0..20 {
        publish(&mut cluster, 200);
        run(&mut cluster).unwrap();
    }
    let engine = cluster.machines[follower].engine().unwrap();
    assert!(messages(engine) > 3000 && engine.node().resident_pages() <= 1);

    let (token, queue) = (Token(2), queue(engine));
    for _ in 0..4 {
        let purge = Command::Purge { token, queue };
        cluster.event_loop().commands.push(SESSION, purge);
        run(&mut cluster).unwrap();
        cluster.await_agreement().unwrap();
        cluster.await_lead().unwrap();
        let engine = cluster.machines[follower].engine_mut().unwrap();
        engine.with_replica(|_, store| store.keep_whole(SHARD, store.last_index(SHARD), 0));
        engine.store_mut().step();
        gateway::event_loop::Engine::complete(engine).unwrap();
        engine.checkpoint(START);
        engine.store_mut().step();
    }
    let store = cluster.machines[follower].engine().unwrap().store();
    assert!(
        store.log_bytes() <= 2 * segment_bytes,
        "{}",
        store.log_bytes()
    );
}

/// Removes all messages.
fn purge(cluster: &mut SimCluster) {
    run(cluster).unwrap();
    let queue = queue(&cluster.event_loop().engine);
    let token = Token(2);
    let purge = Command::Purge { token, queue };
    cluster.event_loop().commands.push(SESSION, purge);
    run(cluster).unwrap();
    pass_second(cluster);
}

/// After that, checkpoints may be due.
fn pass_second(cluster: &mut SimCluster) {
    cluster.now = cluster.now.plus(1_000);
    let now = cluster.now;
    cluster.event_loop().engine.checkpoint_if_due(now);
}

#[test]
fn a_follower_below_the_floor_joins_anew() {
    let mut cluster = cluster_on(SimDisk::new());
    let (leader, follower) = (cluster.serving, (cluster.serving + 1) % MEMBERS);
    let number = cluster.machines[follower].replica().unwrap().number();
    let last = cluster.event_loop().engine.log_progress().written;
    cluster.kill(follower, CrashLoss::Nothing);
    cluster.machines[follower].down_until = Duration::MAX;
    let floor = |it: &SimCluster| it.machines[leader].engine().unwrap().store().floor(SHARD);
    for round in 0.. {
        if floor(&cluster).number() > last.0 + 1 {
            break;
        }
        assert!(round < 200, "the floor never rises");
        publish(&mut cluster, 200);
        purge(&mut cluster);
    }
    publish(&mut cluster, 7);
    assert_eq!(run(&mut cluster).unwrap(), 7);
    cluster.heal();
    cluster.await_agreement().unwrap();
    let machine = &cluster.machines[follower];
    assert!(machine.replica().unwrap().number() > number);
    assert_eq!(messages(machine.engine().unwrap()), 7);
}

#[test]
fn with_all_disks_full_there_is_a_leader_and_removing_messages_frees_them() {
    let mut cluster = cluster_on(SimDisk::new());
    publish(&mut cluster, 1_200);
    run(&mut cluster).unwrap();
    cluster.await_agreement().unwrap();
    cluster.await_lead().unwrap();
    for machine in &mut cluster.machines {
        let engine = machine.engine_mut().unwrap();
        if engine.can_close() {
            engine.checkpoint(START);
        }
        engine.store_mut().step();
        // Unwritten pages can take more than these small spare segments free, so they have their room before.
        let pages = store::Disk::open(&machine.disk, "pages").unwrap();
        pages.allocate(1 << 20).unwrap();
        let room = 256 << 10;
        machine
            .disk
            .set_capacity(Some(machine.disk.used_bytes() + room));
    }
    let is_blocked = |it: &mut SimCluster| {
        let engine = &it.event_loop().engine;
        engine.disk_full() || engine.replica().unwrap().publishers_blocked()
    };
    let pass_turn = |it: &mut SimCluster| match it.turn(Alarms::NONE) {
        // A full leader hands over.
        Err(SimFailure::LeadEnded) => it.await_lead().unwrap(),
        other => drop(other.unwrap()),
    };
    for round in 0.. {
        if is_blocked(&mut cluster) {
            break;
        }
        assert!(round < 5_000, "publishers are never blocked");
        publish(&mut cluster, 20);
        pass_turn(&mut cluster);
    }
    cluster.kill(cluster.serving, CrashLoss::Nothing);
    cluster.await_lead().unwrap();
    assert!(messages(&cluster.event_loop().engine) > 0);
    for round in 0.. {
        let mut engines = cluster.machines.iter().map(|machine| machine.engine());
        if engines.all(|it| it.is_some_and(|it| !it.disk_full() && messages(it) == 0)) {
            break;
        }
        assert!(round < 500, "a disk stays full: {}", cluster.describe());
        let (token, queue) = (Token(2), queue(&cluster.event_loop().engine));
        if messages(&cluster.event_loop().engine) > 0 && round % 20 == 0 {
            let purge = Command::Purge { token, queue };
            cluster.event_loop().commands.push(SESSION, purge);
        }
        pass_turn(&mut cluster);
        pass_second(&mut cluster);
    }
}

/// The disks of a follower, of the leader, or of all members refuse calls of every kind for some time.
#[test]
fn members_wait_for_space_and_lose_no_confirmed_message() {
    for seed in support::tiered_seeds(0..12) {
        let mut cluster = cluster_on(SimDisk::new());
        cluster.await_agreement().unwrap();
        cluster.await_lead().unwrap();
        let starts = |it: &SimCluster| Vec::from_iter(it.machines.iter().map(|it| it.starts));
        let (leader, starts_before) = (cluster.serving, starts(&cluster));
        let refusing = match seed % 3 {
            0 => vec![(leader + 1) % MEMBERS],
            1 => vec![leader],
            _ => Vec::from_iter(0..MEMBERS),
        };
        for at in refusing.iter().copied() {
            let machine = &mut cluster.machines[at];
            machine.engine_mut().unwrap().set_waits_for_space(true);
            let percent = [100, 20][(seed / 3 % 2) as usize];
            let first = machine.disk.steps() + 3 * seed;
            machine.disk.refuse_space(first..u64::MAX, percent);
        }
        let mut confirms = 0;
        for round in 0..600 {
            if round == 400 {
                let disks = cluster.machines.iter().map(|machine| &machine.disk);
                disks.for_each(|disk| disk.refuse_space(0..0, 0));
            }
            cluster.troubled = cluster.time;
            if round % 10 == 0 && cluster.machines[cluster.serving].leads() {
                publish(&mut cluster, 20);
            }
            match cluster.turn(Alarms::NONE) {
                Ok(_) => confirms += take_confirms(&mut cluster),
                Err(SimFailure::LeadEnded) => {
                    // Without a disk that works, nobody leads.
                    if refusing.len() == MEMBERS {
                        let disks = cluster.machines.iter().map(|machine| &machine.disk);
                        disks.for_each(|disk| disk.refuse_space(0..0, 0));
                    }
                    cluster.await_lead().unwrap();
                }
                Err(failure) => panic!("seed {seed}: {failure:?}"),
            }
        }
        cluster.await_agreement().unwrap();
        cluster.await_lead().unwrap();
        assert_eq!(starts(&cluster), starts_before, "seed {seed}");
        publish(&mut cluster, 1);
        assert!(run(&mut cluster).unwrap() > 0, "seed {seed}");
        cluster.await_agreement().unwrap();
        for (at, machine) in cluster.machines.iter().enumerate() {
            let engine = machine.engine().unwrap();
            assert!(
                messages(engine) > confirms as u64 && !engine.disk_full(),
                "seed {seed}"
            );
            assert_eq!(
                machine.disk.refused_steps() > 0,
                refusing.contains(&at),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_handover_confirms_what_is_decided_and_drops_what_comes_later() {
    let mut cluster = cluster_on(SimDisk::new());
    cluster.await_agreement().unwrap();
    cluster.await_lead().unwrap();
    let leader = cluster.serving;
    publish(&mut cluster, 3);
    cluster.turn(Alarms::NONE).unwrap();
    let engine = &mut cluster.event_loop().engine;
    engine.with_replica(|replica, _| replica.hand_over(None).unwrap());
    cluster.troubled = cluster.time;
    publish(&mut cluster, 2);
    assert!(matches!(run(&mut cluster), Err(SimFailure::LeadEnded)));
    assert_eq!(take_confirms(&mut cluster), 3);
    cluster.await_lead().unwrap();
    assert_ne!(cluster.serving, leader);
    assert_eq!(messages(&cluster.event_loop().engine), 3);
}

#[test]
fn one_clock_does_not_move_the_time() {
    const DAY_MS: u64 = 86_400_000;
    let mut cluster = cluster_on(SimDisk::new());
    // Far from the true time, which the clock must ignore, too.
    let mut clock = Clock::of_member(Millis(0));
    let mut days_ahead = |cluster: &mut SimCluster, at: usize| {
        cluster.machines[at % MEMBERS].clock_offset_ms = 10 * DAY_MS as i64;
        let end = cluster.time + 2 * T;
        cluster.run_until("a report", |it| it.time > end).unwrap();
        let leader = &cluster.machines[cluster.serving];
        let engine = leader.engine().unwrap();
        engine.adjust_clock(&mut clock, leader.boot(cluster.time));
        (clock.now().0 + DAY_MS / 2 - START.0) / DAY_MS
    };
    let leader = cluster.serving;
    assert_eq!(days_ahead(&mut cluster, leader), 0);
    assert_eq!(days_ahead(&mut cluster, leader + 1), 10);
}
