//! Mistakes in the names of a cluster's nodes raise alarms.

use std::fs;

use serde_json::Value;
use tempfile::TempDir;

use crate::control::troika;
use crate::server::{OperatorServer, free_address};
use crate::waiting::Polling;

struct ListedNodes(TempDir);

impl ListedNodes {
    fn new() -> ListedNodes {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("secret"), "the secret of this test").unwrap();
        ListedNodes(root)
    }

    fn start(&self, folder: &str, nodes: &str, name: &str, listen: &str) -> OperatorServer {
        let dir = self.0.path().join(folder);
        fs::create_dir_all(&dir).unwrap();
        let flags = [
            ["--cluster-nodes", nodes],
            ["--cluster-advertise", name],
            ["--cluster-listen", listen],
            ["--cluster-secret-file", "../secret"],
        ];
        OperatorServer::start(&dir, "log", flags.as_flattened())
    }

    /// The status, once one of its fields has this text.
    fn shows(&self, folder: &str, server: &OperatorServer, field: &str, text: &str) -> Value {
        let polling = Polling::start();
        loop {
            let output = troika(&self.0.path().join(folder), "cluster status --json");
            let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            if status[field].to_string().contains(text) {
                return status;
            }
            assert!(polling.pause(), "{text}\n{status}\n{}", server.log());
        }
    }
}

#[test]
fn a_member_that_would_found_a_second_cluster_raises_an_alarm() {
    let nodes = ListedNodes::new();
    let [first, second] = [(); 2].map(|()| free_address().to_string());
    let has_alarm = |folder: &str, server: &OperatorServer, member: &str| {
        let status = nodes.shows(folder, server, "members", member);
        status["alarms"].to_string().contains("a second cluster")
    };
    let founder = nodes.start("a", &first, &first, &first);
    assert!(!has_alarm("a", &founder, &first));
    let newcomer = nodes.start("b", &first, &second, &second);
    assert!(has_alarm("a", &founder, &second));
    assert!(!has_alarm("b", &newcomer, &second));
}

#[test]
fn two_clusters_with_one_name_both_raise_an_alarm() {
    let nodes = ListedNodes::new();
    let [first, second] = [(); 2].map(|()| free_address().to_string());
    let founder = nodes.start("a", &first, &first, &first);
    let mut newcomer = nodes.start("b", &first, &second, &second);
    let before = nodes.shows("b", &newcomer, "members", &second);
    assert!(!before["alarms"].to_string().contains("two clusters"));
    newcomer.process.end();
    let other = nodes.start("c", &second, &second, &second);
    nodes.shows("a", &founder, "alarms", "there are two clusters");
    nodes.shows("c", &other, "alarms", "there are two clusters");
}

#[test]
fn a_member_with_another_name_than_it_advertises_raises_an_alarm() {
    let nodes = ListedNodes::new();
    let name = free_address().to_string();
    let mut member = nodes.start("a", &name, &name, &name);
    let before = nodes.shows("a", &member, "members", &name);
    assert!(!before["alarms"].to_string().contains("cluster.advertise"));
    member.process.end();
    let member = nodes.start("a", &name, "localhost", &name);
    nodes.shows("a", &member, "alarms", "cluster.advertise is");
}
