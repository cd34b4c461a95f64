//! Upgrades with faults. What an upgraded directory contains is checked by `simulator`, in `fixture/releases.rs`.

use broker::bytes::ByteReader;
use broker::id::{ConsumerGroupId, NamespaceId, PartitionId, Position, ShardId};
use broker::shard_state::{ShardState, TransactionDecision};
use store::{CrashLoss, LockedDisk, NodeId, REWRITE_DRAFT, REWRITE_MARK, SimDisk};
use support::data_directories::{DirectoryFiles, released};

use super::*;

fn on_simulated_disk(files: &DirectoryFiles) -> SimDisk {
    let disk = SimDisk::new();
    files.iter().for_each(|(name, bytes)| disk.put(name, bytes));
    disk
}

fn files(disk: &SimDisk) -> DirectoryFiles {
    let with_bytes = |name: String| (name.clone(), disk.bytes(&name).unwrap());
    disk.names().into_iter().map(with_bytes).collect()
}

fn held(disk: &SimDisk) -> Arc<dyn Disk> {
    Arc::new(LockedDisk::hold(Arc::new(disk.clone())).unwrap())
}

/// A start, up to the point where the node is restored.
fn start(disk: &SimDisk) -> Result<(), EngineError> {
    let options = StoreOptions::new(NodeId(1), Arc::new(|| {}));
    read(held(disk), options, &EngineSettings::default(), None).map(drop)
}

#[test]
fn an_upgrade_survives_a_crash_at_every_step() {
    let old = released("f290469/data");
    let reference = on_simulated_disk(&old);
    start(&reference).unwrap();
    let (new, steps) = (files(&reference), reference.steps());
    assert!(new.keys().all(|name| old.contains_key(name)));
    assert_eq!(files(&reference.crash(CrashLoss::Everything)), new);
    start(&reference).unwrap();
    assert_eq!(reference.steps(), steps, "the second start changes nothing");

    let (mut before_commit, mut after_commit) = (0, 0);
    for step in 1..=steps {
        let disk = on_simulated_disk(&old);
        disk.cut_power_at(step);
        start(&disk).unwrap_err();
        let losses = [
            CrashLoss::Nothing,
            CrashLoss::Everything,
            CrashLoss::Some(step),
        ];
        for (number, loss) in (0..).zip(losses) {
            let mut crashed = disk.crash(loss);
            let found = files(&crashed);
            if found.contains_key(REWRITE_MARK) {
                after_commit += 1;
                // The next start crashes, too.
                crashed.cut_power_at(crashed.steps() + 1 + (step + number) % 7);
                start(&crashed).unwrap_err();
                crashed = crashed.crash(CrashLoss::Some(step + number));
            } else if found != new {
                before_commit += 1;
                let is_intact = |name: &String| found.get(name) == old.get(name);
                assert!(new.keys().all(is_intact), "step {step}, {loss:?}");
                // These starts repeat the whole upgrade, so each step gets one of them.
                if number != step % 3 {
                    continue;
                }
            }
            start(&crashed).unwrap_or_else(|error| panic!("step {step}, {loss:?}: {error}"));
            assert!(files(&crashed) == new, "step {step}, {loss:?}");
        }
    }
    assert!(before_commit > 50 && after_commit > 20);
}

#[test]
fn an_upgrade_without_space_or_with_a_failed_sync_changes_nothing() {
    let old = released("f290469/data");
    let disk = on_simulated_disk(&old);
    let used = disk.used_bytes();
    for free in [0, 5000, used / 2, used / 4 * 3] {
        disk.set_capacity(Some(used + free));
        let refusal = start(&disk).unwrap_err().to_string();
        assert!(refusal.contains("needs as much free space"), "{refusal}");
        assert!(files(&disk) == old, "with {free} bytes");
    }
    disk.set_capacity(None);
    for sync in 1.. {
        disk.fail_sync_at(disk.syncs() + sync);
        if start(&disk).is_ok() {
            assert!(sync > 5);
            break;
        }
        assert!(files(&disk) == old, "sync {sync}");
    }
}

/// Damages a file of the draft after it was written.
struct DamagingUpgrade<'a>(FormatUpgrade<'a>, &'a SimDisk, &'a str);

impl Translation for DamagingUpgrade<'_> {
    type Error = UpgradeError;

    fn message(&self, meta: &[u8], record: &[u8]) -> Result<TranslatedMessage, UpgradeError> {
        self.0.message(meta, record)
    }

    fn facts(&self, index: LogIndex, facts: &[u8]) -> Result<Vec<u8>, UpgradeError> {
        self.0.facts(index, facts)
    }

    fn state(&self, state: &[u8], write_page: &mut WritePage<'_>) -> Result<Vec<u8>, UpgradeError> {
        let mut state = self.0.state(state, write_page)?;
        match self.2 {
            "state" => state.truncate(state.len() / 2),
            file => self
                .1
                .flip(&format!("{REWRITE_DRAFT}/{file}"), 4096 + 110, 0),
        }
        Ok(state)
    }

    fn verify(&self, draft: &Inspection) -> Result<(), UpgradeError> {
        self.0.verify(draft)
    }

    fn progress(&self, _: u64, _: u64) {}
}

#[test]
fn new_files_that_are_wrong_replace_nothing() {
    let old = released("f290469/data");
    let compacted = old.keys().find(|name| name.ends_with(".cold")).unwrap();
    for damaged in [compacted, "pages", "state"] {
        let disk = on_simulated_disk(&old);
        let held = held(&disk);
        let source = store::inspect(Arc::clone(&held)).unwrap();
        let upgrade = FormatUpgrade::new(&EngineSettings::default(), Some(&source));
        let rewritten = store::rewrite(&held, &source, &DamagingUpgrade(upgrade, &disk, damaged));
        assert!(rewritten.is_err() && files(&disk) == old, "{damaged}");
    }
}

#[test]
fn a_damaged_checkpoint_is_set_aside_and_the_older_one_is_upgraded() {
    let old = released("f290469/data");
    let newest = old
        .keys()
        .rfind(|name| name.starts_with("checkpoint-"))
        .unwrap();
    let contents = [false, true].map(|is_damaged| {
        let disk = on_simulated_disk(&old);
        if is_damaged {
            disk.flip(newest, 200, 0);
        }
        start(&disk).unwrap();
        assert_eq!(
            disk.bytes(&format!("{newest}.damaged")).is_some(),
            is_damaged
        );
        let node = restore::inspected(&store::inspect(held(&disk)).unwrap())
            .unwrap()
            .node;
        let stored = node.stored_contents();
        let queues = stored.queues.iter().map(|(id, held)| (id.0, held.messages));
        (
            queues.collect::<Vec<_>>(),
            stored.partitions.len(),
            stored.kept,
        )
    });
    assert_eq!(contents[0], contents[1]);
}

#[test]
fn only_directories_of_f290469_are_upgraded() {
    for (fixture, is_old) in [
        ("f290469/data", true),
        ("f290469/first-run", true),
        ("b27e9dff/data", false),
        ("b27e9dff/first-run", false),
        ("e13c1b2e/data", false),
        ("e13c1b2e/first-run", false),
        ("b3e03e10/data", false),
        ("b3e03e10/first-run", false),
        ("a68551c2/data", false),
        ("a68551c2/first-run", false),
        ("7cabbc064/data", false),
        ("7cabbc064/first-run", false),
    ] {
        let disk = on_simulated_disk(&released(fixture));
        let found = store::inspect(held(&disk)).unwrap();
        let state = found.checkpoint().map(|checkpoint| checkpoint.state);
        assert_eq!(state.is_none(), fixture.ends_with("first-run"));
        assert_eq!(
            is_needed(state.as_deref(), found.replay()),
            is_old,
            "{fixture}"
        );
    }
    let mut node = Node::new(node_config());
    let state = node
        .checkpoint(&mut |_| unreachable!("it has no pages"))
        .state;
    assert!(!shard::is_old_state(&state));
}

/// No client can cause a checkpoint within a transaction, or forwarded messages. This state is the one
/// that the tests of f290469 compared with.
#[test]
fn a_state_with_undecided_transactions_is_translated() {
    let digits = include_str!("../../tests/fixtures/releases/f290469/state.hex").replace('\n', "");
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    let old: Vec<_> = (0..digits.len()).step_by(2).map(byte).collect();
    let upgrade = FormatUpgrade::new(&EngineSettings::default(), None);
    let new = upgrade.state(&old, &mut |_, _| Ok(())).unwrap();
    let node = Node::restore(node_config(), &new).unwrap();
    let names = node.topology().scope(NamespaceId::DEFAULT);
    let reader = &mut ByteReader::new(&new[2..]);
    reader.bytes().unwrap();
    let state = ShardState::decode(ShardId::LOG, reader).unwrap();
    assert_eq!(state.undecided().collect::<Vec<_>>(), [6]);
    let unfinished: Vec<_> = state.unfinished().collect();
    assert_eq!(unfinished, [(5, TransactionDecision::Commit)]);
    let jobs = state.queue(names.queue("jobs").unwrap().id).unwrap();
    assert_eq!(jobs.message_count(), 512);
    assert_eq!(jobs.release_counts(Position(12)).attempts, 3);
    let partition = PartitionId {
        address: names.address("topic").unwrap().id,
        number: 1,
    };
    assert_eq!(
        state.cursor(ConsumerGroupId(1), partition),
        Some(Position(2))
    );
    // Whatever is cut off, the result is an error.
    for end in 0..old.len() {
        assert!(upgrade.state(&old[..end], &mut |_, _| Ok(())).is_err());
    }
}
