//! The files of DLedger and of controllers.

use super::{CLUSTER, RocketmqPart, launch, load};
use crate::{DiscoveryRule, ListenerName};

const DLEDGER: &str = "brokerName=east\nlistenPort=30921\nenableDLegerCommitLog=true\ndLegerGroup=east\n\
    dLegerPeers=n0-mq-0:40911;n1-mq-1:40911;n2-mq-2:40911\ndLegerSelfId=n1\nbrokerRole=SLAVE\n";
const CONTROLLER: &str = "brokerId = -1\nbrokerRole = SLAVE\nenableControllerMode = true\n\
    controllerAddr = 127.0.0.1:9878\nnamesrvAddr = 127.0.0.1:9876\nallAckInSyncStateSet=true\nlistenPort=30921\n";

#[test]
fn a_file_names_the_node_and_needs_no_secret() {
    let of = |conf: &str| load(conf, "").unwrap().cluster.unwrap();
    let cluster = of(DLEDGER);
    assert_eq!((&*cluster.name(), cluster.seeds.len()), ("mq-1:40911", 3));
    assert!(
        cluster.admits_by_trust() && cluster.cookie != of(&DLEDGER.replace("east", "west")).cookie
    );
    for (more, name) in [
        ("", "127.0.0.1:30922"),
        ("brokerIP1=192.0.2.7", "192.0.2.7:30922"),
        ("brokerIP1=192.0.2.7\nhaListenPort=7", "192.0.2.7:7"),
    ] {
        let cluster = of(&format!("{CONTROLLER}{more}"));
        assert_eq!(
            (&*cluster.name(), cluster.discovery),
            (name, Some(DiscoveryRule::NameServers))
        );
    }
    assert_eq!(
        of(&format!("{CONTROLLER}minInSyncReplicas=2")).expected_nodes,
        Some(3)
    );
}

#[test]
fn own_settings_and_credentials_count() {
    for conf in [DLEDGER, CONTROLLER] {
        assert_eq!(
            load(conf, CLUSTER).unwrap().cluster.unwrap().discovery,
            None
        );
        let alone = load(conf, &CLUSTER.replace("a,b,c", "a")).unwrap_err();
        assert!(
            alone.contains("a single node has no second copy"),
            "{alone}"
        );
        let closed = format!("{conf}aclEnable=true");
        assert!(
            load(&closed, "")
                .unwrap_err()
                .contains("TROIKA__CLUSTER__SECRET_FILE")
        );
        let cluster = load(&closed, "cluster.secret_file = 's'")
            .unwrap()
            .cluster
            .unwrap();
        assert!(!cluster.admits_by_trust() && cluster.cookie.is_none());
    }
}

#[test]
fn mistakes_are_refused() {
    for (conf, why) in [
        (
            DLEDGER.replace("SelfId=n1", "SelfId=n3"),
            "one of its ids in dLegerSelfId",
        ),
        (DLEDGER.replace("n2-mq-2:40911", "n2-mq-2"), "ID-HOST:PORT"),
        (DLEDGER.replace("n2-", "n0-"), "twice"),
        (format!("{DLEDGER}enableControllerMode=true"), "excludes"),
        ("enableDLegerCommitLog=true".into(), "it needs dLegerPeers"),
        ("enableControllerMode=true".into(), "see namesrvAddr"),
    ] {
        let error = load(&conf, "").unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn a_name_server_opens_the_port_of_its_controller() {
    let conf = "listenPort = 9886\nenableControllerInNamesrv = true\ncontrollerDLegerSelfId = n1\n\
        controllerDLegerPeers = n0-127.0.0.1:9878;n1-127.0.0.1:9868";
    let config = launch(RocketmqPart::NameServer, conf, &[]);
    let ports =
        [ListenerName::Nameserver, ListenerName::Remoting].map(|name| config.listeners.port(name));
    assert_eq!(ports, [Some(9886), Some(9868)]);
}
