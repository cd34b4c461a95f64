//! Debian's HAProxy on a machine of its own, with the configuration that users get.

use std::fs;
use std::process::{Command, Stdio};

use super::at_path;
use super::nodes::{PROXY, TestCluster};
use crate::paths;
use crate::process::ChildProcess;
use crate::toolchain::ScenarioNeed;

const CONFIGURATION: &str = "deploy/cluster/haproxy.cfg";

/// The names of the nodes in it.
const HOSTS: [&str; 3] = ["node-a", "node-b", "node-c"];

pub fn start(cluster: &TestCluster) -> Result<ChildProcess, String> {
    let source = paths::root().join(CONFIGURATION);
    let mut text = fs::read_to_string(&source).map_err(at_path(&source))?;
    for (host, node) in HOSTS.iter().zip(&cluster.nodes) {
        text = text.replace(&format!(" {host}:"), &format!(" {}:", node.address));
    }
    let file = cluster.dir.join("haproxy.cfg");
    fs::write(&file, text).map_err(at_path(&file))?;
    let files = ScenarioNeed::Haproxy.installed()?;
    let mut haproxy = Command::new(files.join("usr/sbin/haproxy"));
    haproxy.env("LD_LIBRARY_PATH", files.join("libraries"));
    haproxy.args(["-db", "-f"]).arg(file);
    let mut haproxy = cluster.network.at(PROXY, haproxy);
    let log = cluster.dir.join("haproxy.log");
    ChildProcess::spawn_with_log(haproxy.stdin(Stdio::null()), &log)
}
