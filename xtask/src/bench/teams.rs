//! Measures what two teams notice while a third floods, with the programs of the scenario "keeps three teams apart".
//!
//! Caveats: the nodes have their disks in memory, and share the cores with the three clients. Each p99 is from one run
//! of 1,000 messages, so it needs a quiet machine.

use std::fs;

use super::{BenchPlan, report};
use crate::peers::brokers::troika_binary;
use crate::peers::paths;

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let troika = troika_binary(plan.troika.as_deref())?;
    let dir = paths::runs().join(format!("teams-{}", std::process::id()));
    let at_dir = |error| format!("{}: {error}", dir.display());
    fs::create_dir_all(&dir).map_err(at_dir)?;
    let table = conformance::cluster::teams::measure(&troika, &dir)
        .map_err(|reason| format!("{reason}\nfiles in {}", dir.display()))?;
    println!("Three nodes, on {}.\n{table}", report::machine());
    fs::remove_dir_all(&dir).map_err(at_dir)
}
