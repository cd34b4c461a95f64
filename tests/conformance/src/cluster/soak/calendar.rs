//! The incidents of a soak, and their days.
//!
//! A restart would hide a leak, so all restarts lie in the first third. Bursts occur in each third.

use support::Rng;

use super::{SoakLayout, SoakPlan};

/// Each incident occurs once in this many days, and at least once.
const ROUND_DAYS: u32 = 180;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SoakIncident {
    /// SIGKILL while clients send, in a cluster to the leader.
    Kill,
    /// A member is killed, and returns after some days.
    Absence,
    /// A member returns with an empty disk.
    Wipe,
    /// One publisher fills the disk.
    Burst(BurstRemoval),
    /// The same, and a node is killed and started while the disk is full.
    BurstAndKill(BurstRemoval),
}

/// How the messages of a burst leave.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BurstRemoval {
    Consumer,
    Purge,
    Retention,
}

/// The incidents in their order, each with its earliest day.
pub fn draw(plan: &SoakPlan, random: &mut Rng) -> Vec<(u32, SoakIncident)> {
    use SoakIncident::*;
    let mut removals = [
        BurstRemoval::Consumer,
        BurstRemoval::Purge,
        BurstRemoval::Retention,
    ];
    removals.rotate_left(random.between(0, 3) as usize);
    let (third, mut all) = (plan.days / 3, Vec::new());
    for _ in 0..(plan.days / ROUND_DAYS).max(1) {
        removals.rotate_left(1);
        let mut round = vec![
            (0, Kill),
            (0, BurstAndKill(removals[0])),
            (third, Burst(removals[1])),
            (2 * third, Burst(removals[2])),
        ];
        if plan.layout == SoakLayout::Cluster {
            round.extend([(0, Absence), (0, Wipe)]);
        }
        for (first_day, incident) in round {
            all.push((first_day + random.between(2, third.into()) as u32, incident));
        }
    }
    all.sort_by_key(|(day, _)| *day);
    all
}
