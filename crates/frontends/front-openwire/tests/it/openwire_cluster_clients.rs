//! Tests of what `failover:` clients are told about a network of brokers.

use broker::topology::{PermissionSpec, TopologyChange, UserSpec};
use front_openwire::{BridgeOptions, OpenwireSettings};
use gateway::bridges::Password;
use gateway::frontend::Protocol;
use gateway::serving::{NodeAddresses, ServingNode, ServingNodes};
use openwire::{ConnectionInfo, OpenwireCommand};
use settings::OpenwireConfig;

use testbed::broker_network::{BrokerNetwork, connector, duplex};
use testbed::openwire_client::{self, OpenwireTestClient};

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

/// `a` dials `b`, and `c` in both directions. It takes clients at port 7001; the others accept at 5672.
fn network(options: OpenwireConfig) -> BrokerNetwork {
    let settings = OpenwireSettings {
        openwire: options,
        advertised_ip: Some([10, 0, 0, 1].into()),
        ..openwire_client::settings()
    };
    let as_guest = BridgeOptions {
        user_name: Some("guest".into()),
        password: Some(Password::new("guest")),
        ..duplex()
    };
    let connectors = [
        connector("b", BridgeOptions::default()),
        connector("c", as_guest),
    ];
    let mut network = BrokerNetwork::with_settings(&connectors.map(|it| (A, it)), &settings);
    let addresses = NodeAddresses {
        ip: Some([10, 0, 0, 1].into()),
        openwire_port: Some(7001),
        ..NodeAddresses::default()
    };
    network.brokers[A].set_nodes(&ServingNodes {
        nodes: vec![ServingNode::single("a", addresses)],
        ..ServingNodes::default()
    });
    dial_again(&mut network);
    network
}

fn dial_again(network: &mut BrokerNetwork) {
    network.cut(|_| true);
    network.advance_time(500);
}

fn updating() -> OpenwireConfig {
    OpenwireConfig {
        update_cluster_clients: true,
        ..OpenwireConfig::default()
    }
}

/// A client that has dialled 10.0.0.9:9, and its first list.
fn client(network: &mut BrokerNetwork, at: usize, id: &str) -> (OpenwireTestClient, String) {
    let world = &mut network.brokers[at];
    let session = world.connect_at(
        Protocol::Openwire,
        [127, 0, 0, 1].into(),
        ([10, 0, 0, 9], 9).into(),
    );
    let mut client =
        OpenwireTestClient::negotiate_on(world, session, id, &OpenwireTestClient::plain());
    let info = ConnectionInfo {
        manageable: true,
        fault_tolerant: true,
        ..client.connection_info()
    };
    let mut answers = client.request(world, OpenwireCommand::ConnectionInfo(info));
    (client, answers.remove(1))
}

const ALL: &str = "ConnectionControl tcp://10.0.0.9:9,tcp://10.0.0.2:5672,tcp://10.0.0.3:5672";
const WITHOUT_B: &str = "ConnectionControl tcp://10.0.0.9:9,tcp://10.0.0.3:5672";

#[test]
fn a_broker_lists_itself_and_the_peers_to_which_it_forwards() {
    let network = &mut network(updating());
    assert_eq!(
        [A, B, C].map(|at| client(network, at, "x").1),
        [
            ALL,
            "ConnectionControl tcp://10.0.0.9:9",
            "ConnectionControl tcp://10.0.0.9:9,tcp://10.0.0.1:7001"
        ]
    );
}

#[test]
fn without_the_option_the_list_is_empty() {
    let network = &mut network(OpenwireConfig::default());
    assert_eq!(client(network, A, "x").1, "ConnectionControl");
}

#[test]
fn clients_hear_of_a_peer_that_returns_and_on_request_of_one_that_goes() {
    for (update_on_remove, at_removal) in [(false, &[][..]), (true, &[WITHOUT_B])] {
        let network = &mut network(OpenwireConfig {
            update_cluster_clients_on_remove: update_on_remove,
            ..updating()
        });
        let (mut client, _) = client(network, A, "x");
        network.cut(|wire| wire[1].0 == B);
        assert_eq!(client.receive(&mut network.brokers[A]), at_removal);
        network.advance_time(1000);
        assert_eq!(client.receive(&mut network.brokers[A]), [ALL]);
    }
}

#[test]
fn a_filter_chooses_peers_and_rebalanced_clients_take_turns() {
    let network = &mut network(OpenwireConfig {
        rebalance_cluster_clients: true,
        update_cluster_filter: "x,[c-d]".into(),
        ..updating()
    });
    assert_eq!(
        ["x", "y"].map(|id| client(network, A, id).1),
        [
            format!("{WITHOUT_B} rebalance"),
            "ConnectionControl tcp://10.0.0.3:5672,tcp://10.0.0.9:9 rebalance".into()
        ]
    );
}

#[test]
fn a_user_with_limited_rights_cannot_list_its_broker() {
    let network = &mut network(updating());
    network.brokers[C].change(TopologyChange::SetUser(UserSpec::created("guest")));
    network.brokers[C].change(TopologyChange::SetPermission(PermissionSpec {
        configure: "^own".into(),
        write: ".*".into(),
        read: ".*".into(),
        ..PermissionSpec::new("guest")
    }));
    dial_again(network);
    assert_eq!(network.brokers[C].link_reports().len(), 1);
    assert_eq!(
        client(network, C, "x").1,
        "ConnectionControl tcp://10.0.0.9:9"
    );
}
