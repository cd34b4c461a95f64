//! Where clients reach this node. Members tell each other in a note of their reports, as JSON.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs, UdpSocket};

use config::{ListenHost, ListenerName, ListenersConfig, NodeAddress, ServerConfig, TlsMode};
use gateway::serving::NodeAddresses;
use serde::{Deserialize, Serialize};

use crate::net::listeners::ReservedPort;

/// The form of [`NodeAddresses`] in a note. A new field needs a default.
#[derive(Serialize, Deserialize)]
#[serde(remote = "NodeAddresses")]
struct NotedAddresses {
    host_name: Option<String>,
    ip: Option<IpAddr>,
    advertised_ip: Option<IpAddr>,
    #[serde(default)]
    advertised_name: Option<String>,
    nameserver_port: u16,
    broker_ports: Vec<Option<[u16; 2]>>,
    openwire_port: Option<u16>,
    openwire_tls_port: Option<u16>,
}

/// An address of this node, with the host name that leads to it.
pub(crate) type FoundHost = (IpAddr, Option<String>);

pub(crate) fn encode(addresses: &NodeAddresses) -> Vec<u8> {
    let mut json = serde_json::Serializer::new(Vec::new());
    NotedAddresses::serialize(addresses, &mut json).expect("plain data");
    json.into_inner()
}

pub(crate) fn decode(note: &[u8]) -> Option<NodeAddresses> {
    NotedAddresses::deserialize(&mut serde_json::Deserializer::from_slice(note)).ok()
}

/// The ports that this node has, without its own address.
pub(crate) fn of_ports(config: &ServerConfig, ports: &[ReservedPort]) -> NodeAddresses {
    let named = |name| ports.iter().filter(move |port| port.name == name);
    let first = |name| named(name).next().map_or(0, |port| port.at.port());
    let has = |name, number| named(name).any(|port| port.at.port() == number);
    let further = config
        .broker
        .further_ports(config.listeners.remoting)
        .map(|port| {
            let vip = Some(ListenersConfig::vip_beside(port));
            let vip = vip.filter(|vip| has(ListenerName::RemotingVip, *vip));
            has(ListenerName::Remoting, port).then_some([port, vip.unwrap_or(port)])
        });
    let first_group = [ListenerName::Remoting, ListenerName::RemotingVip].map(first);
    let advertised_ip = config.broker.advertised_host;
    let openwire = |tls: Option<TlsMode>| {
        let mut all = named(ListenerName::Openwires).chain(named(ListenerName::Openwire));
        let found = all.find(|port| port.rules.tls == tls)?;
        // Only a proxy can use a port that expects a PROXY header.
        let is_direct = !config.listeners.expects_proxy_header(found.name);
        (is_direct || advertised_ip.is_some()).then_some(found.at.port())
    };
    NodeAddresses {
        host_name: None,
        ip: None,
        advertised_ip,
        advertised_name: config.broker.advertised_name.clone(),
        nameserver_port: first(ListenerName::Nameserver),
        broker_ports: [Some(first_group)].into_iter().chain(further).collect(),
        openwire_port: openwire(None),
        openwire_tls_port: openwire(Some(TlsMode::Required)),
    }
}

/// The address of the node `own` for clients, which listens at `bound`. Resolves names, and so may block.
pub(crate) fn find_host(own: &str, members: &[String], bound: &[IpAddr]) -> Option<FoundHost> {
    let host_name = match own.parse::<NodeAddress>().ok()?.host {
        ListenHost::Name(name) => Some(name),
        ListenHost::Address(_) => None,
    };
    let peers = members.iter().filter(|name| *name != own);
    let sources = peers
        .flat_map(|name| resolve(name))
        .filter_map(source_towards);
    choose_host(host_name, &resolve(own), sources, bound)
}

/// `named` are the addresses of the node's name, `sources` those from which it reaches the other members.
fn choose_host(
    host_name: Option<String>,
    named: &[IpAddr],
    sources: impl Iterator<Item = IpAddr>,
    bound: &[IpAddr],
) -> Option<FoundHost> {
    let listens = |ip: &IpAddr| {
        let covers = |any: &IpAddr| any.is_unspecified() && (any.is_ipv6() || ip.is_ipv4());
        bound.iter().any(|own| own == ip || covers(own))
    };
    let named = || named.iter().copied().filter(listens);
    // Many systems resolve their own host name to a loopback address.
    let sources = sources.take_while(|_| host_name.is_some()).filter(listens);
    if let Some(ip) = named().chain(sources).find(|ip| !ip.is_loopback()) {
        return Some((ip, host_name));
    }
    // Clients have a network of their own.
    let mut specific = bound
        .iter()
        .filter(|ip| !ip.is_unspecified() && !ip.is_loopback());
    let specific = specific.next().map(|ip| (*ip, None));
    specific.or_else(|| Some((named().next()?, host_name)))
}

/// IPv4 first: some clients cannot parse other addresses.
fn resolve(node: &str) -> Vec<IpAddr> {
    let mut found: Vec<IpAddr> = match node.parse::<NodeAddress>().map(|node| node.host) {
        Ok(ListenHost::Address(ip)) => vec![ip.to_canonical()],
        Ok(ListenHost::Name(name)) => {
            let found = (name.as_str(), 0).to_socket_addrs().into_iter().flatten();
            found.map(|address| address.ip().to_canonical()).collect()
        }
        Err(_) => Vec::new(),
    };
    found.sort_by_key(IpAddr::is_ipv6);
    found
}

/// Asks the routing table. No packet is sent.
pub fn source_towards(peer: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match peer {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((peer, config::CLUSTER_PORT)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::net::listeners;

    #[test]
    fn a_node_names_an_address_at_which_it_listens() {
        let ips = |text: &str| -> Vec<IpAddr> {
            text.split_whitespace()
                .map(|ip| ip.parse().unwrap())
                .collect()
        };
        for (name, named, bound, expected) in [
            (
                Some("a"),
                "10.0.0.1",
                "0.0.0.0",
                Some(("10.0.0.1", Some("a"))),
            ),
            (
                Some("a"),
                "127.0.1.1",
                "0.0.0.0",
                Some(("10.0.0.9", Some("a"))),
            ),
            (
                Some("a"),
                "10.0.0.1",
                "127.0.0.1 10.1.0.1",
                Some(("10.1.0.1", None)),
            ),
            (Some("a"), "10.0.0.1", "127.0.0.1", None),
            (Some("a"), "fd00::1", "::", Some(("fd00::1", Some("a")))),
            (None, "127.0.5.1", "0.0.0.0", Some(("127.0.5.1", None))),
        ] {
            let sources = ips("10.0.0.9").into_iter();
            let found = choose_host(name.map(String::from), &ips(named), sources, &ips(bound));
            let expected = expected.map(|(ip, name)| (ips(ip)[0], name.map(String::from)));
            assert_eq!(found, expected, "{named} at {bound}");
        }
    }

    #[test]
    fn the_largest_addresses_fit_a_note() {
        let ip = Some(Ipv6Addr::from([0xfdfd; 8]).into());
        let largest = NodeAddresses {
            host_name: Some("x".repeat(255)),
            ip,
            advertised_ip: ip,
            advertised_name: Some("x".repeat(253)),
            nameserver_port: u16::MAX,
            broker_ports: vec![Some([u16::MAX; 2]); 16],
            openwire_port: Some(u16::MAX),
            openwire_tls_port: Some(u16::MAX),
        };
        let note = encode(&largest);
        assert!(note.len() <= cluster::NOTE_BYTES_MAX);
        assert_eq!(decode(&note), Some(largest));
        assert_eq!(decode(b"{"), None);
    }

    #[test]
    fn a_broker_group_whose_port_is_taken_is_skipped() {
        // An address of this process alone, with ports below those that the system chooses.
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        let ip = IpAddr::from([127, 128 | high, middle, low]);
        let _taken = TcpListener::bind((ip, 7931)).unwrap();
        let mut config = ServerConfig::default();
        let own = &mut config.listeners;
        (own.bind, own.remoting) = (vec![ListenHost::Address(ip)], 7911);
        (own.amqp, own.openwire, own.nameserver) = (0, 0, 0);
        (own.management, own.metrics, own.activemq_api) = (0, 0, 0);
        config.broker.groups = ["broker-a", "b", "c"].map(String::from).into();
        let ports = listeners::reserve_with_groups(&config).unwrap();
        let expected = [Some([7911, 7909]), None, Some([7951, 7949])];
        assert_eq!(of_ports(&config, &ports).broker_ports, expected);
    }
}
