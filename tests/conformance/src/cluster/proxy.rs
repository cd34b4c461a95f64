//! Debian's HAProxy on a machine of its own, with the configuration that users get.

use std::fs;
use std::process::{Command, Stdio};

use super::at_path;
use super::nodes::{PROXY, TestCluster};
use crate::paths;
use crate::process::ChildProcess;
use crate::toolchain::ScenarioNeed;

const CONFIGURATION: &str = "deploy/cluster/haproxy.cfg";

/// The names of the nodes in it, and of a fourth one.
const HOSTS: [&str; 4] = ["node-a", "node-b", "node-c", "node-d"];

pub fn start(cluster: &TestCluster) -> Result<ChildProcess, String> {
    let source = paths::root().join(CONFIGURATION);
    let mut text = String::new();
    for line in fs::read_to_string(&source)
        .map_err(at_path(&source))?
        .lines()
    {
        text += &format!("{line}\n");
        if cluster.nodes.len() > 3 && line.contains(" node-c:") {
            let fourth = line.replace(" c node-c:", " d node-d:").replace("/c", "/d");
            text += &format!("{fourth}\n");
        }
    }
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
