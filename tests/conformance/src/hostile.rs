//! Runs `hostile.py`: a normal client must be served to the end beside clients that want more than their share.
//!
//! The program starts its own servers. They get a network of their own, since the hostile clients use
//! thousands of ports.

use std::path::Path;
use std::process::Command;

use crate::io_threads::IoThreads;
use crate::network::NamespacePair;
use crate::paths;
use crate::program::RunningProgram;

/// Without `--long`, all kinds of hostile clients run together, and not also each kind alone.
pub const SHORT: &[&str] = &["--together", "--seconds=2"];
pub const LONG: &[&str] = &["--seconds=10"];

pub fn run(
    binary: &Path,
    dir: &Path,
    extent: &[&str],
    io_threads: IoThreads,
) -> Result<String, String> {
    let network = NamespacePair::new()?;
    let mut python = Command::new("python3");
    python
        .arg(paths::crate_dir().join("hostile.py"))
        .arg(binary);
    // At a low priority, they would not run at all on a busy machine.
    python.args(extent).args(["--nice=0", "--home"]).arg(dir);
    python.envs(io_threads.variable());
    let is_row = |line: &str| line.starts_with('|');
    let mut running = RunningProgram::start(network.at_server(python), is_row)?;
    match running.finish() {
        true => Ok(String::new()),
        false => Err(running.tail()),
    }
}
