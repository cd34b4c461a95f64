//! The files of masters and slaves.

use super::*;
use crate::ReplicationRole::{AsyncMaster, Slave, SyncMaster};

const SLAVE: &str = "brokerRole=SLAVE\nbrokerId=2\nlistenPort=11011\nnamesrvAddr=a:9876";

#[test]
fn every_key_of_a_role_arrives() {
    let keys = "haListenPort=7000\nhaMasterAddress=m:7001\nsyncFlushTimeout=1\nslaveTimeout=9000";
    let slave = load(format!("{SLAVE}\n{keys}"), "replication.secret_file = 's'").unwrap();
    let table = &slave.replication;
    assert_eq!((table.role, table.file_id()), (Some(Slave), 2));
    assert_eq!(
        (table.master.as_deref(), table.timeout_ms),
        (Some("m:7001"), 9000)
    );
    let links = slave.replication_links(None).unwrap();
    assert_eq!(
        (links.listen_port(), links.election_timeout_ms),
        (7000, 4500)
    );
    assert_eq!(links.secret_source(), "s");
    for (line, role) in [("sync_master ", SyncMaster), ("ASYNC_MASTER", AsyncMaster)] {
        let master = load(format!("brokerRole = {line}\ninSyncReplicas=2"), "").unwrap();
        assert_eq!(master.replication.role, Some(role));
        assert_eq!(
            master.replication_links(None).unwrap().listen_port(),
            10_912
        );
        assert!(master.cluster_section().is_none());
    }
}

#[test]
fn a_sync_master_that_rocketmq_5_runs_alone_is_a_difference() {
    for (conf, differs) in [
        ("brokerRole=SYNC_MASTER", true),
        ("brokerRole=SYNC_MASTER\ninSyncReplicas=1", true),
        ("brokerRole=SYNC_MASTER\ninSyncReplicas=2", false),
        ("brokerRole=ASYNC_MASTER", false),
        (SLAVE, false),
    ] {
        let found = translate_bytes(Path::new("f"), conf.as_bytes()).unwrap();
        let mut differences = found.differences.iter();
        let is_named = differences.any(|it| it.contains("SLAVE_NOT_AVAILABLE"));
        assert_eq!(is_named, differs, "{conf}");
    }
}

#[test]
fn a_role_that_cannot_work_is_refused() {
    let sync = "brokerRole=SYNC_MASTER";
    for (conf, own, error) in [
        ("brokerRole=SLAVE", "", "a slave cannot find its master"),
        ("brokerRole=SLAVE\nbrokerId=0", "", "brokerId is refused"),
        (&format!("{SLAVE}\nhaMasterAddress=m"), "", "HOST:PORT"),
        (&format!("{sync}\ninSyncReplicas=3"), "", "one slave"),
        (&format!("{sync}\nhaListenPort=9876"), "", "both 9876"),
        (&format!("{sync}\nlistenPort=0"), "", "a fixed port"),
        (&format!("{sync}\naclEnable=true"), "", "SECRET_FILE"),
        (
            SLAVE,
            "users = [{ name = 'a', secret_key = 'b' }]",
            "SECRET_FILE",
        ),
        (sync, "standby = true", "no second copy"),
        ("enableSlaveActingMaster=true", "", "no slave acts"),
        ("", "replication.id = 1", "above 0 for a slave"),
        ("", "replication.port = 1", "need replication.role"),
    ] {
        let said = load(conf, own).unwrap_err();
        assert!(said.contains(error), "{conf}: {said}");
    }
}

#[test]
fn trust_admits_a_slave_only_where_clients_need_no_credentials() {
    let (master, near) = ("brokerRole=ASYNC_MASTER", "10.0.0.7".parse().unwrap());
    let refusal = load(master, "").unwrap().admit_partner(near).unwrap_err();
    assert!(refusal.ends_with("set TROIKA_TRUST=10.0.0.7"), "{refusal}");
    let trust = "access.trust = '10.0.0.0/24'";
    let trusting = load(master, trust).unwrap();
    assert!(trusting.admit_partner(near).is_ok());
    assert!(trusting.admit_partner("10.0.1.7".parse().unwrap()).is_err());
    let guarded = load(format!("{master}\naclEnable=true"), trust).unwrap();
    assert!(guarded.replication_links(None).is_err());
}

#[test]
fn brokers_with_one_store_keep_their_own_folders() {
    let dir = tempfile::tempdir().unwrap();
    let (root, path) = (dir.path().join("store"), dir.path().join("broker.conf"));
    let folder = |name: &str, port: u16, role: &str| {
        let text = format!(
            "brokerName={name}\nlistenPort={port}\nbrokerRole={role}\nnamesrvAddr=a:1\nstorePathRootDir={}",
            root.display()
        );
        fs::write(&path, text).unwrap();
        let config = ServerConfig::load(Some(&path), [], []).unwrap();
        claim_store(&config);
        fs::create_dir_all(&config.data_dir.0).unwrap();
        let name = config.data_dir.0.strip_prefix(&root).unwrap();
        name.display().to_string()
    };
    assert_eq!(folder("b", 11_011, "SLAVE"), "troika-11011");
    assert_eq!(folder("a", 10_911, "SYNC_MASTER"), "troika");
    assert_eq!(folder("c", 10_921, "ASYNC_MASTER"), "troika-10921");
    // Other roles, another name, another port.
    assert_eq!(folder("b", 11_011, "SYNC_MASTER"), "troika-11011");
    assert_eq!(folder("a", 10_911, "SLAVE"), "troika");
    assert_eq!(folder("z", 10_911, "SYNC_MASTER"), "troika");
    assert_eq!(folder("a", 10_941, "SYNC_MASTER"), "troika");
}
