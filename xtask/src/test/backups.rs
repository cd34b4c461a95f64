//! Runs the programs in `xtask/tests/backups`. Each has a network with only a loopback device, and its processes end
//! with it.

use std::path::{Path, PathBuf};

use crate::peers::brokers::guarded;
use crate::peers::install::conda_programs;

const NAMESPACES: [&str; 5] = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
const START: &str = r#"ip link set lo up; exec python3 -B "$0" "$@""#;

/// The manual's recipes for object storage.
pub fn in_s3(troika: &Path) -> Result<(), String> {
    let rclone = conda_programs("rclone", "1.73.3")?;
    let seaweedfs = conda_programs("seaweedfs", "4.18")?;
    run("s3.py", troika, &[rclone, seaweedfs])
}

/// Both commands, killed before each of their changes.
pub fn killed(troika: &Path) -> Result<(), String> {
    run("killed.py", troika, &[])
}

fn run(program: &str, troika: &Path, tools: &[PathBuf]) -> Result<(), String> {
    let mut command = guarded(Path::new("unshare"));
    command.args(NAMESPACES).args(["sh", "-ec", START]);
    command.arg(crate::root().join("xtask/tests/backups").join(program));
    match command.arg(troika).args(tools).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err(format!("failed: {program}, see above")),
        Err(error) => Err(format!("setpriv: {error}")),
    }
}
