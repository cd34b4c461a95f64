//! A member whose log is damaged: at its end while it is down, or anywhere while it runs.

use std::sync::Arc;
use std::time::Duration;

use store::{CrashLoss, Disk, ScrubPace, SimDisk, TailDamage};

use super::cases::{cluster_on, messages, publish, run};
use super::{MEMBERS, SimCluster, T};

impl SimCluster {
    /// Ends the process, and damages the end of its log. `false`: the log stays intact, because a start would
    /// refuse this damage, or could not notice it.
    pub(super) fn lose_end(&mut self, at: usize, loss: CrashLoss, kind: TailDamage) -> bool {
        self.kill(at, loss);
        let damaged = self.machines[at].disk.crash(CrashLoss::Nothing);
        let is_cut = damaged.damage_tail(kind, &mut self.rng)
            && store::inspect(Arc::new(damaged.clone()))
                .is_ok_and(|survey| survey.refusal.is_none() && survey.cut_end.is_some());
        if is_cut {
            (self.machines[at].disk, self.in_doubt) = (damaged, Some(at));
        }
        is_cut
    }

    /// For a machine that runs.
    pub(super) fn watch_doubt(&mut self, at: usize) {
        let disk = &self.machines[at].disk;
        self.in_doubt
            .take_if(|it| *it == at && disk.open("log/doubt").is_err());
    }

    fn pass(&mut self, duration: Duration) {
        self.has_clients = false;
        let end = self.time + duration;
        while self.time < end {
            self.tick().unwrap();
        }
    }
}

/// Two members confirm messages and crash. The follower starts with the third member, and the leader later.
/// Returns how many are lost.
fn lost_after(kind: TailDamage, plant: impl Fn(&SimDisk)) -> u64 {
    let mut cluster = cluster_on(SimDisk::new());
    // The states of members that have lost different entries cannot be compared.
    cluster.checks.ignores_digests = true;
    let [intact, damaged, behind] = [0, 1, 2].map(|later| (cluster.serving + later) % MEMBERS);
    cluster.kill(behind, CrashLoss::Nothing);
    cluster.machines[behind].down_until = Duration::MAX;
    // A checkpoint with the last entry would make the start refuse the damage.
    let mut confirmed = 0;
    while confirmed < 5 || cluster.machines[damaged].is_checkpointed() {
        publish(&mut cluster, 1);
        confirmed += run(&mut cluster).unwrap() as u64;
    }
    cluster.kill(intact, CrashLoss::Nothing);
    cluster.machines[intact].down_until = Duration::MAX;
    let is_cut = (0..200).any(|_| cluster.lose_end(damaged, CrashLoss::Nothing, kind));
    assert!(is_cut, "{kind:?}");
    plant(&cluster.machines[damaged].disk);
    cluster.machines[behind].down_until = Duration::ZERO;
    cluster.pass(8 * T);
    if !cluster.machines.iter().any(|machine| machine.leads()) {
        cluster.heal();
    }
    cluster.await_lead().unwrap();
    confirmed - messages(&cluster.event_loop().engine)
}

#[test]
fn a_damaged_end_loses_no_confirmed_message() {
    for kind in [TailDamage::Cut, TailDamage::Zeroed, TailDamage::Flipped] {
        assert_eq!(lost_after(kind, |_| {}), 0, "{kind:?}");
    }
}

#[test]
fn a_start_without_the_record_of_syncs_is_detected() {
    let forget = |disk: &SimDisk| disk.remove("log/synced").unwrap();
    assert!(lost_after(TailDamage::Zeroed, forget) > 0);
}

#[test]
fn a_follower_that_finds_damage_joins_anew_unless_it_is_needed() {
    let mut cluster = cluster_on(SimDisk::new());
    let [follower, other] = [1, 2].map(|later| (cluster.serving + later) % MEMBERS);
    publish(&mut cluster, 3);
    run(&mut cluster).unwrap();
    cluster.machines[follower].options.scrub = Some(ScrubPace {
        bytes_per_second: u64::MAX,
        pause: Duration::ZERO,
    });
    cluster.kill(follower, CrashLoss::Nothing);
    cluster.await_agreement().unwrap();
    cluster.isolate(other, Duration::MAX);
    cluster.pass(2 * T);
    let number = |cluster: &SimCluster| cluster.machines[follower].replica().map(|it| it.number());
    let (before, disk) = (number(&cluster), &cluster.machines[follower].disk);
    let segments = disk.names().into_iter().filter(|it| it.ends_with(".log"));
    segments.for_each(|name| disk.flip(&name, 9, 0));
    cluster.pass(12 * T);
    let engine = cluster.machines[follower].engine().unwrap();
    assert!(engine.log_progress().is_damaged && number(&cluster) == before);
    cluster.heal();
    cluster.pass(6 * T);
    cluster.await_agreement().unwrap();
    let engine = cluster.machines[follower].engine().unwrap();
    assert!(!engine.log_progress().is_damaged && number(&cluster) != before);
    assert_eq!(messages(engine), 3);
}
