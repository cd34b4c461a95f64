//! Converts network connectors. The configuration has checked their URIs and lists.

use std::sync::Arc;

use config::SecretKey;
use config::activemq::{
    ActivemqConfig, BrokerAddress, MulticastUri, NetworkConnectorConfig, NetworkPeers, NetworkUri,
};
use front_openwire::{BridgeOptions, ConnectorPeers, NetworkConnector, NetworkSettings};
use gateway::bridges::Password;
use gateway::dial::{Endpoint, EndpointTls, MulticastGroup};
use gateway::frontend::Protocol;

pub fn networks(config: &ActivemqConfig) -> NetworkSettings {
    let discovery = config.discovery_uri.as_deref();
    NetworkSettings {
        connectors: config.network_connectors.iter().map(connector).collect(),
        discovery: discovery.map(|uri| group(uri.parse().expect("it was checked"))),
    }
}

fn connector(config: &NetworkConnectorConfig) -> NetworkConnector {
    let uri: NetworkUri = config.uri.parse().expect("it was checked");
    let endpoints = |list: Vec<BrokerAddress>| list.into_iter().map(endpoint).collect();
    NetworkConnector {
        peers: match uri.peers {
            NetworkPeers::Listed(lists) => {
                ConnectorPeers::Listed(lists.into_iter().map(endpoints).collect())
            }
            NetworkPeers::Multicast(uri) => ConnectorPeers::Discovered(group(uri)),
        },
        first_delay_ms: uri.first_delay_ms,
        delay_ms_max: uri.delay_ms_max,
        options: Arc::new(options(config)),
    }
}

fn group(uri: MulticastUri) -> MulticastGroup {
    MulticastGroup {
        address: uri.address,
        name: uri.group.into(),
    }
}

fn endpoint(address: BrokerAddress) -> Endpoint {
    Endpoint {
        tls: address.tls.map(|options| {
            let mut tls = EndpointTls::default();
            for (name, value) in &options.0 {
                assert_eq!(tls.set(name, value), Ok(true), "it was checked");
            }
            tls
        }),
        ..Endpoint::new(Protocol::Openwire, &address.host, address.port)
    }
}

fn options(config: &NetworkConnectorConfig) -> BridgeOptions {
    let usual = BridgeOptions::default();
    let password = |secret: &Option<SecretKey>| secret.as_ref().map(|it| Password::new(&it.0));
    let list =
        |entries: &[String]| BridgeOptions::list(&entries.join(",")).expect("it was checked");
    let remote_user = config.remote_user_name.clone();
    BridgeOptions {
        name: config.name().into(),
        user_name: config.user_name.clone(),
        password: password(&config.password),
        remote_login: remote_user.map(|user| (user, password(&config.remote_password))),
        duplex: config.duplex.unwrap_or(usual.duplex),
        dynamic_only: config.dynamic_only.unwrap_or(usual.dynamic_only),
        static_bridge: config.static_bridge.unwrap_or(usual.static_bridge),
        sync_durable_subs: config.sync_durable_subs.unwrap_or(usual.sync_durable_subs),
        conduit_subscriptions: config
            .conduit_subscriptions
            .unwrap_or(usual.conduit_subscriptions),
        suppress_duplicate_topic_subscriptions: config
            .suppress_duplicate_topic_subscriptions
            .unwrap_or(usual.suppress_duplicate_topic_subscriptions),
        bridge_temp_destinations: config
            .bridge_temp_destinations
            .unwrap_or(usual.bridge_temp_destinations),
        decrease_network_consumer_priority: config
            .decrease_network_consumer_priority
            .unwrap_or(usual.decrease_network_consumer_priority),
        consumer_priority_base: config
            .consumer_priority_base
            .map_or(usual.consumer_priority_base, i32::from),
        message_ttl: config
            .message_ttl
            .or(config.network_ttl)
            .unwrap_or(usual.message_ttl),
        consumer_ttl: config
            .consumer_ttl
            .or(config.network_ttl)
            .unwrap_or(usual.consumer_ttl),
        prefetch_size: config.prefetch_size.unwrap_or(usual.prefetch_size),
        advisory_prefetch_size: config
            .advisory_prefetch_size
            .unwrap_or(usual.advisory_prefetch_size),
        advisory_ack_percentage: config
            .advisory_ack_percentage
            .unwrap_or(usual.advisory_ack_percentage),
        dynamically_included: list(&config.dynamically_included_destinations),
        statically_included: list(&config.statically_included_destinations),
        excluded: list(&config.excluded_destinations),
        replay_when_no_consumers: config.replay_when_no_consumers,
        replay_delay_ms: config.replay_delay.map_or(usual.replay_delay_ms, u64::from),
    }
}

#[cfg(test)]
mod tests {
    use gateway::bridges::BridgeUri;

    use super::*;

    /// The configuration cannot ask the dialler, so it has its own list.
    #[test]
    fn a_connector_takes_the_tls_options_of_a_shovel() {
        let names = "cacertfile certfile keyfile server_name_indication verify verifyHostName socket.verifyHostName \
            fail_if_no_peer_cert socket.needClientAuth socket.wantClientAuth depth versions socket.enabledProtocols \
            socket.enabledCipherSuites customize_hostname_check";
        let values =
            "false verify_none 3 256 https disable TLSv1.1 TLSv1.1%2CTLSv1.2 TLS_A%2CTLS_B %2C ";
        for name in names.split(' ') {
            let taken = values.split(' ').filter_map(|value| {
                let uri = format!("ssl://mq:1?{name}={value}");
                let NetworkPeers::Listed(lists) =
                    format!("static:({uri})").parse::<NetworkUri>().ok()?.peers
                else {
                    return None;
                };
                let of_shovel = bridge::endpoint(&BridgeUri::parse(&uri).unwrap());
                assert_eq!(Ok(endpoint(lists[0][0].clone())), of_shovel, "{uri}");
                Some(())
            });
            assert_ne!(taken.count(), 0, "{name}");
        }
    }
}
