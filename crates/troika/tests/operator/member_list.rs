//! A cluster that grows from a list of one node.

use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::control::troika;
use crate::server::{DEADLINE, OperatorServer, free_address};

#[test]
fn a_member_that_would_found_a_second_cluster_raises_an_alarm() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("secret"), "the secret of this test").unwrap();
    let [first, second] = [(); 2].map(|()| free_address().to_string());
    let start = |folder: &str, name: &str| {
        let dir = root.path().join(folder);
        fs::create_dir(&dir).unwrap();
        let flags = [
            ["--cluster-nodes", &first],
            ["--cluster-advertise", name],
            ["--cluster-listen", name],
            ["--cluster-secret-file", "../secret"],
        ];
        OperatorServer::start(&dir, "log", flags.as_flattened())
    };
    let has_alarm = |folder: &str, server: &OperatorServer, member: &str| {
        let limit = Instant::now() + DEADLINE;
        loop {
            let output = troika(&root.path().join(folder), "cluster status --json");
            let status: serde_json::Value =
                serde_json::from_slice(&output.stdout).unwrap_or_default();
            if status["members"].to_string().contains(member) {
                return status["alarms"].to_string().contains("a second cluster");
            }
            assert!(Instant::now() < limit, "{}", server.log());
            thread::sleep(Duration::from_millis(50));
        }
    };
    let founder = start("a", &first);
    assert!(!has_alarm("a", &founder, &first));
    let newcomer = start("b", &second);
    assert!(has_alarm("a", &founder, &second));
    assert!(!has_alarm("b", &newcomer, &second));
}
