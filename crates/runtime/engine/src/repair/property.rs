//! Flip a bit, zero a block, cut or delete any one file. The server serves, at the latest after the repair. All that is
//! missing was in the damaged part, and the report counts it.
//!
//! `TROIKA_SIMULATION=0..100 cargo test -p engine repair::property` runs more seeds.

mod harm;
mod history;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::node::LOST_AND_FOUND;
use store::{CrashLoss, Rng, SimDisk};

use super::{RepairPlan, RepairReport, RepairSubject};
use crate::EngineError;
use crate::damage_report::DamageReport;
use harm::{Harm, HarmKind};
use history::{Contents, DELAYED, DELETED_USER, History, RANKED, SimNode, UNREAD, marker};

fn plan(disk: &SimDisk) -> Result<RepairPlan, EngineError> {
    let subject = RepairSubject::Original;
    let plan = RepairPlan::new(Arc::new(disk.clone()), subject, &mut |_, _, _| {})?;
    Ok(plan.expect("a server has run there"))
}

/// Also checks that the plan changes nothing, is what happens, and leaves no damage.
fn repair(disk: &SimDisk) -> RepairReport {
    let (steps, before) = (disk.steps(), disk.crash(CrashLoss::Nothing));
    let plan = plan(disk).unwrap();
    assert_eq!(disk.steps(), steps, "the plan has changed the disk");
    let announced = plan.report().losses.clone();
    let report = plan.apply(&mut |_, _, _| {}).unwrap();
    assert_eq!(DamageReport::read(disk).queues, announced.queues);
    let damaged = report.damage.iter().filter_map(|it| before.bytes(&it.file));
    let kept = report.kept.iter().map(|name| disk.bytes(name).unwrap());
    assert!(damaged.eq(kept), "the damaged files are not kept");
    let inspection = store::inspect(Arc::new(disk.clone())).unwrap();
    assert!(inspection.refusal.is_none(), "{:?}", inspection.refusal);
    assert_eq!((&inspection.cut_end, &inspection.notes), (&None, &vec![]));
    let left = inspection.verify().find_map(|step| step.damage);
    assert!(left.is_none(), "{left:?}");
    report
}

/// What a server offers on a directory that was damaged.
#[derive(PartialEq, Debug)]
struct Served {
    contents: Contents,
    has_deleted_user: bool,
    asks_for_repair: bool,
    report: DamageReport,
}

impl Served {
    fn by(mut node: SimNode, disk: &SimDisk) -> Served {
        let contents = node.contents();
        let has_deleted_user = node.topology().user(DELETED_USER).is_some();
        let asks_for_repair = node.asks_for_repair();
        node.stop();
        Served {
            asks_for_repair,
            contents,
            has_deleted_user,
            report: DamageReport::read(disk),
        }
    }

    fn says(&self, words: &str) -> bool {
        self.report.notes.iter().any(|note| note.contains(words))
    }

    /// The most messages that the report admits beyond its counts.
    fn uncounted_max(&self) -> u64 {
        if self.says("at its end") {
            return u64::MAX;
        }
        let mut notes = self.report.notes.iter();
        let most = notes.find_map(|it| it.split_once("with up to ")?.1.split(' ').next());
        most.map_or(0, |most| most.parse().unwrap())
    }

    /// Returns the number of missing messages. `hit` are those in the damaged part.
    fn check(&self, history: &History, hit: &BTreeSet<u64>) -> u64 {
        let is_found = |name: &&String| name.starts_with("queue-") || name.starts_with("topic-");
        let found = self.contents.iter().filter(|(name, _)| is_found(name));
        let found: BTreeSet<_> = found.flat_map(|(_, numbers)| numbers).collect();
        assert!(found.is_empty() || self.says(LOST_AND_FOUND), "{self:?}");
        let is_unsure = self.says("delivered again") || self.says("at its end");
        let is_inexact = self.says("rebuilt index pages");
        let (mut missing, mut missing_copies) = (BTreeSet::new(), 0);
        for (name, expected) in &history.expected {
            let served = self.contents.get(name).cloned().unwrap_or_default();
            let (wanted, got) = (BTreeSet::from_iter(expected), BTreeSet::from_iter(&served));
            for number in wanted.difference(&got).filter(|it| !found.contains(*it)) {
                assert!(
                    hit.contains(number),
                    "{name} lacks the intact message {number}"
                );
                missing.insert(**number);
                missing_copies += u64::from(name != UNREAD);
            }
            let has_surplus = !got.is_subset(&wanted) || got.len() < served.len();
            assert!(
                !has_surplus || is_unsure || is_inexact,
                "{name} has settled messages"
            );
            let has_own_order = [DELAYED, RANKED].contains(&&**name) || is_inexact;
            assert!(
                has_own_order || served.is_sorted(),
                "{name} is out of order"
            );
        }
        let counted = self.report.messages();
        if is_unsure {
            let admitted = counted.saturating_add(self.uncounted_max());
            assert!(
                missing.len() as u64 <= admitted,
                "{missing:?}: {:?}",
                self.report
            );
        } else {
            assert_eq!(counted, missing_copies, "{:?}", self.report);
        }
        assert!(!self.has_deleted_user || self.says("ACCESS MAY BE BACK"));
        missing_copies
    }
}

/// Whether the start needed a repair, and the missing messages.
fn check_start(history: &History, harm: &Harm) -> (bool, u64) {
    let disk = harm.done_to(&history.disk);
    match SimNode::start(&disk, history.end) {
        Ok(node) => {
            let served = Served::by(node, &disk);
            // A running server rebuilds only the pages whose positions the log still shows.
            if served.asks_for_repair && harm.file == "pages" {
                return (true, check_repair(history, harm));
            }
            (
                false,
                served.check(history, &harm.messages(&history.disk, true)),
            )
        }
        Err(refusal) => {
            let words = refusal.to_string();
            assert!(words.contains("`troika inspect DIR --repair`"), "{words}");
            let is_segment = harm.file.starts_with("log/");
            let is_flip = matches!(harm.kind, HarmKind::Flip { .. });
            assert!(!(history.was_stopped && is_segment && is_flip), "{words}");
            (true, check_repair(history, harm))
        }
    }
}

fn check_repair(history: &History, harm: &Harm) -> u64 {
    let disk = harm.done_to(&history.disk);
    repair(&disk);
    let disk = disk.crash(CrashLoss::Everything);
    let served = Served::by(SimNode::start(&disk, history.end).unwrap(), &disk);
    // A repair corrects one wrong bit, except in a record.
    let whole_entries = !matches!(harm.kind, HarmKind::Flip { .. });
    served.check(history, &harm.messages(&history.disk, whole_entries))
}

#[test]
fn damage_to_any_one_file_costs_only_what_it_hits() {
    damage_each_file(support::tiered_seeds(0..16), History::draw);
}

#[test]
fn damage_beside_omitted_records_costs_only_what_it_hits() {
    damage_each_file(support::tiered_seeds(0..8), |seed| {
        let history = History::with_omissions(seed);
        // The 480 transient messages have 2 MB.
        assert!(history.log_bytes < 1 << 20, "{}", history.log_bytes);
        history
    });
}

fn damage_each_file(seeds: Range<u64>, draw: fn(u64) -> History) {
    let (mut refusals, mut starts, mut losses) = (0, 0, 0);
    for seed in seeds {
        let (history, mut rng) = (draw(seed), Rng(seed));
        let intact = history.disk.crash(CrashLoss::Nothing);
        let served = Served::by(SimNode::start(&intact, history.end).unwrap(), &intact);
        served.check(&history, &BTreeSet::new());
        assert!(served.report.is_empty(), "{:?}", served.report);
        for file in history.disk.names() {
            for harm in Harm::each_kind(&history.disk, &file, &mut rng) {
                eprintln!("seed {seed}: {harm:?}");
                let (was_refused, missing) = check_start(&history, &harm);
                if was_refused {
                    refusals += 1;
                } else {
                    starts += 1;
                    // An operator can also repair what a start would pass over.
                    check_repair(&history, &harm);
                }
                losses += missing;
            }
        }
    }
    assert!(
        refusals > 0 && starts > 0 && losses > 0,
        "the seeds prove too little"
    );
}

#[test]
fn read_errors_that_pass_cost_nothing() {
    for seed in support::tiered_seeds(0..16) {
        let history = History::draw(seed);
        let disk = history.disk.crash(CrashLoss::Nothing);
        disk.fail_reads("", 60, std::time::Duration::MAX);
        assert!(!plan(&disk).unwrap().has_damage(), "seed {seed}");
        let (node, before) = (SimNode::start(&disk, history.end), disk.failed_reads());
        let served = Served::by(node.unwrap().with_read_errors(&disk), &disk);
        assert_eq!(served.check(&history, &BTreeSet::new()), 0, "seed {seed}");
        assert!(served.report.is_empty(), "seed {seed}: {:?}", served.report);
        assert!(disk.failed_reads() > before, "seed {seed}");
    }
}

#[test]
fn a_repair_can_be_killed_at_any_step_and_repeated() {
    let history = History::draw(2);
    let harm = Harm::of_entry_with(&history.disk, DELETED_USER.as_bytes());
    let damaged = harm.done_to(&history.disk);
    damaged.flip("pages", 4096 + 100, 1);
    damaged.flip("node", 20, 1);
    let damaged = damaged.crash(CrashLoss::Nothing);
    let whole = damaged.crash(CrashLoss::Nothing);
    repair(&whole);
    let steps = damaged.steps() + 1..=whole.steps();
    let expected = Served::by(SimNode::start(&whole, history.end).unwrap(), &whole);
    for step in steps {
        let disk = damaged.crash(CrashLoss::Nothing);
        disk.cut_power_at(step);
        drop(plan(&disk).unwrap().apply(&mut |_, _, _| {}));
        let loss = [
            CrashLoss::Nothing,
            CrashLoss::Everything,
            CrashLoss::Some(step),
        ];
        let disk = disk.crash(loss[step as usize % 3]);
        // The operator tries the start first, or the repair.
        let started = (step % 2 == 0).then(|| SimNode::start(&disk, history.end).ok());
        let node = started.flatten().unwrap_or_else(|| {
            plan(&disk).unwrap().apply(&mut |_, _, _| {}).unwrap();
            SimNode::start(&disk, history.end).unwrap()
        });
        assert!(Served::by(node, &disk) == expected, "step {step}");
    }
}

#[test]
fn a_repair_without_space_changes_nothing() {
    let history = History::draw(2);
    let disk = Harm::of_entry_with(&history.disk, b"late").done_to(&history.disk);
    let names = disk.names();
    disk.set_capacity(Some(disk.used_bytes() + (80 << 10)));
    let error = plan(&disk).unwrap().apply(&mut |_, _, _| {}).unwrap_err();
    assert!(error.to_string().contains("free some space"), "{error}");
    assert_eq!(disk.names(), names);
    disk.set_capacity(None);
    repair(&disk);
}

#[test]
fn a_user_whose_deletion_is_lost_is_named() {
    let history = History::draw(2);
    let harm = Harm::of_entry_with(&history.disk, DELETED_USER.as_bytes());
    let disk = harm.done_to(&history.disk);
    assert!(SimNode::start(&disk, history.end).is_err());
    assert!(repair(&disk).may_restore_access);
    let served = Served::by(SimNode::start(&disk, history.end).unwrap(), &disk);
    assert!(served.has_deleted_user && served.says("Check these users: \"former\", \"present\""));
    assert_eq!(served.check(&history, &BTreeSet::new()), 0);
}

#[test]
fn the_messages_of_a_queue_whose_declaration_is_lost_are_found() {
    let history = History::draw(2);
    let disk = Harm::of_entry_with(&history.disk, b"late").done_to(&history.disk);
    repair(&disk);
    let node = SimNode::start(&disk, history.end).unwrap();
    let topology = node.topology().clone();
    assert!(topology.scope(NamespaceId::DEFAULT).queue("late").is_none());
    let found = topology.scope(topology.namespace(LOST_AND_FOUND).unwrap().id);
    let name = &found.queues().next().unwrap().spec.name;
    let served = Served::by(node, &disk);
    assert_eq!(served.contents[&**name], history.expected["late"]);
}

#[test]
fn a_transaction_whose_commit_is_lost_is_delivered() {
    let history = History::with_transaction(5000);
    let harm = Harm::of_entry_with(&history.disk, marker(5000).as_bytes());
    let disk = harm.done_to(&history.disk);
    repair(&disk);
    let mut served = Served::by(SimNode::start(&disk, history.end).unwrap(), &disk);
    assert!(
        served.says("the commit of their transaction was not found"),
        "{:?}",
        served.report
    );
    served
        .contents
        .values_mut()
        .for_each(|numbers| numbers.sort_unstable());
    assert!(served.check(&history, &harm.messages(&history.disk, true)) < 5000);
}

#[test]
fn a_repair_does_not_count_again_what_the_server_has_set_aside() {
    let history = History::draw(1);
    let number = history.expected["stream"][0];
    let harm = Harm::of_entry_with(&history.disk, marker(number).as_bytes());
    let disk = harm.done_to(&history.disk);
    let served = Served::by(SimNode::start(&disk, history.end).unwrap(), &disk);
    assert!(!served.contents["stream"].contains(&number));
    let report = plan(&disk).unwrap().apply(&mut |_, _, _| {}).unwrap();
    assert!(
        report.reported_before > 0 && report.losses.is_empty(),
        "{report:?}"
    );
    assert_eq!(DamageReport::read(&disk).queues, served.report.queues);
}

/// Changes these bits of one byte in each checkpoint, and repairs the directory.
fn served_with_checkpoints_changed(history: &History, bits: u8) -> Served {
    let disk = history.disk.crash(CrashLoss::Nothing);
    let names = disk.names();
    for name in names.iter().filter(|it| it.starts_with("checkpoint-")) {
        let mut bytes = disk.bytes(name).unwrap();
        bytes[200] ^= bits;
        disk.put(name, &bytes);
    }
    assert!(SimNode::start(&disk, history.end).is_err());
    repair(&disk);
    let node = SimNode::start(&disk, history.end).unwrap();
    assert!(node.topology().has_had_users());
    Served::by(node, &disk)
}

#[test]
fn one_wrong_bit_in_each_checkpoint_costs_nothing() {
    let history = History::draw(0);
    let served = served_with_checkpoints_changed(&history, 1);
    assert!(served.report.is_empty(), "{:?}", served.report);
    served.check(&history, &BTreeSet::new());
}

/// A backup has only one checkpoint.
#[test]
fn without_any_checkpoint_all_messages_are_found() {
    let history = History::draw(0);
    let served = served_with_checkpoints_changed(&history, 3);
    assert!(
        served.says("STORED USERS MAY BE LOST"),
        "{:?}",
        served.report
    );
    // The queue of the delayed messages is lost with its name.
    let delayed = history.expected[DELAYED].iter().copied().collect();
    served.check(&history, &delayed);
}
