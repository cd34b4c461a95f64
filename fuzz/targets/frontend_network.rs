//! Sends the bytes of another broker to the OpenWire front end of a whole node that has messages to forward: on a
//! duplex bridge that the node has dialled, or on one that it has accepted.

use std::sync::Arc;

use front_openwire::{BridgeOptions, ConnectorPeers, NetworkConnector};
use gateway::dial::Endpoint;
use gateway::frontend::Protocol;
use openwire::{BrokerInfo, OpenwireCommand};

use super::frontends::converse;
use testbed::openwire_client::{self, OpenwireTestClient, queue};

/// An accepted peer's properties end at the first zero byte.
pub fn run(data: &[u8]) {
    let Some(([plan, pieces], mut bytes)) = data.split_first_chunk::<2>() else {
        return;
    };
    let (mut world, session);
    if plan % 2 == 0 {
        let mut settings = openwire_client::settings();
        settings.networks.connectors = vec![NetworkConnector {
            peers: ConnectorPeers::Listed(vec![vec![Endpoint::new(Protocol::Openwire, "b", 1)]]),
            first_delay_ms: 1_000_000,
            delay_ms_max: 1_000_000,
            options: Arc::new(BridgeOptions {
                duplex: true,
                sync_durable_subs: true,
                ..BridgeOptions::default()
            }),
        }];
        let peer;
        (world, peer) = openwire_client::dialled_peer(settings);
        session = peer.session;
    } else {
        let mut parts = bytes.splitn(2, |byte| *byte == 0);
        let properties = String::from_utf8_lossy(parts.next().unwrap_or_default());
        bytes = parts.next().unwrap_or_default();
        world = openwire_client::harness();
        let mut peer = OpenwireTestClient::negotiate(&mut world, "b", &OpenwireTestClient::plain());
        let info = BrokerInfo {
            network_connection: true,
            duplex_connection: true,
            network_properties: Some(properties.as_ref().into()),
            ..BrokerInfo::of("ID:b", "b", "")
        };
        peer.send_frame(&mut world, &OpenwireCommand::BrokerInfo(info));
        peer.connect(&mut world);
        session = peer.session;
    }
    OpenwireTestClient::open(&mut world, "c").send(&mut world, queue("q"), "waiting");
    converse(&mut world, session, *pieces, bytes);
}
