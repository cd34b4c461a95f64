//! The CPU time of many features: at two sizes, with I/O threads, and at a follower. `xtask/python/widths.py` measures
//! and prints it.

use std::process::Command;

use super::{BenchPlan, report};
use crate::peers::brokers::troika_binary;
use crate::peers::{install, paths};

const COLUMNS: &str = "\
Each figure is the lowest of its rounds. Messages are persistent, have 1 KB, and are confirmed and acknowledged.
The growth is the cost at 10 n divided by that at n. The next column divides the cost at 10 n by that of the plain load.
The next two divide the costs with two I/O threads, and of three nodes with the clients at a follower, by that of one
node. The last divides the cost of one node by that of the baseline.";

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    install::python()?;
    let mut command = Command::new("unshare");
    command.args(["--net", "--pid", "--kill-child", "--mount-proc"]);
    command
        .args(["python3", "-B"])
        .arg(paths::script("widths.py"));
    // The usual place may be in memory.
    std::fs::create_dir_all(paths::runs()).map_err(|error| error.to_string())?;
    command.env("TMPDIR", paths::runs());
    command.arg(troika_binary(plan.troika.as_deref())?);
    command.args(["--rounds", &plan.rounds.to_string()]);
    if let Some(baseline) = plan.baseline.as_deref() {
        command.arg("--baseline");
        command.arg(troika_binary(Some(baseline))?);
    }
    command.args(plan.only.iter().flat_map(|names| ["--only", names]));
    println!("Measured on {}.\n{COLUMNS}\n", report::machine());
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err("a load has failed".into()),
        Err(error) => Err(format!("unshare: {error}")),
    }
}
