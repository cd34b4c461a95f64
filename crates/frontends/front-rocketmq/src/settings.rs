//! Settings of the RocketMQ front end.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use broker::id::BrokerGroup;
use broker::topology::PartitionsSpec;
use declarations::rocketmq::topic;
use gateway::dial::EndpointTls;
use gateway::frontend::Peer;
use remoting::Version;
use settings::networks::Network;
use settings::rocketmq::{PULL_BYTES, PULL_MESSAGES};
use settings::{NameServerTls, RocketmqConfig};

/// Settings of the [`RocketmqFrontend`](crate::RocketmqFrontend). The defaults are those of
/// RocketMQ, for local clients only.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RocketmqSettings {
    pub rocketmq: RocketmqConfig,
    /// The name of the first broker group.
    pub broker: Box<str>,
    /// The names of the other broker groups.
    pub further_brokers: Vec<Box<str>>,
    pub cluster: Box<str>,
    /// The broker address in routes and offset message ids. Without it, each client gets the
    /// address that it connected to.
    pub advertised_ip: Option<IpAddr>,
    /// What the broker registers instead of a loopback address, if it listens there.
    pub machine_ip: Option<IpAddr>,
    /// The broker also listens at 127.0.0.1. Clients that connect to `::1` get this address: the
    /// Node.js client cannot parse IPv6 addresses, but may resolve `localhost` to one.
    pub has_ipv4_loopback: bool,
    pub broker_port: u16,
    /// The proxies that are believed when they name their client's address.
    pub proxies: Vec<Network>,
    /// The file of this process's proxy demands that the rights of its clients are checked.
    pub proxy_needs_permissions: bool,
    /// The release that this broker reports.
    pub version: Version,
    /// How long topics keep their messages; `None` is forever. The node removes them.
    pub retention_hours: Option<u64>,
    /// The use of this node's disk above which the oldest messages are deleted. It is only shown.
    pub disk_cleaning_percent: Option<u64>,
    pub removal: RemovalOccasions,
    pub slave_reads: SlaveReads,
    pub pull: PullLimits,
    /// For a group whose backlog is large, as [`SlaveReads`] defines that.
    pub backlog_pull: PullLimits,
    /// The port of RocketMQ's metrics. Without one, nothing is counted for them.
    pub metrics_port: Option<u16>,
    /// The gRPC port of a broker with `--enable-proxy`. Its slaves send their gRPC clients there.
    pub proxy_port: Option<u16>,
    /// A name server without a broker tells its routes to every peer. Not so at a port that only trust has opened.
    pub has_public_lists: bool,
    /// How to open the broker's port to other machines, if trust would do that.
    pub remedy_for_port: Option<Box<str>>,
}

/// The limits for the response of one pull, whatever it asks for. The first message always fits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PullLimits {
    pub messages_max: u32,
    pub bytes_max: u32,
}

impl Default for PullLimits {
    fn default() -> PullLimits {
        PullLimits {
            messages_max: PULL_MESSAGES,
            bytes_max: PULL_BYTES,
        }
    }
}

/// Whether the settings of a group choose the broker from which it pulls.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SlaveReads {
    pub is_enabled: bool,
    /// A group is slow if its backlog in a topic exceeds this percentage of `memory_bytes`.
    pub backlog_percent: u64,
    pub memory_bytes: u64,
}

/// When tools want expired messages to be removed at the latest. Every value is met: the node removes them at any
/// hour and any use of the disk, which the default says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemovalOccasions {
    pub hours: BTreeSet<u64>,
    pub disk_used_percent: u64,
}

impl Default for RemovalOccasions {
    fn default() -> RemovalOccasions {
        RemovalOccasions {
            hours: (0..24).collect(),
            disk_used_percent: 0,
        }
    }
}

impl Default for RocketmqSettings {
    fn default() -> RocketmqSettings {
        RocketmqSettings {
            rocketmq: RocketmqConfig::default(),
            broker: "broker-a".into(),
            further_brokers: Vec::new(),
            cluster: "DefaultCluster".into(),
            advertised_ip: None,
            machine_ip: None,
            has_ipv4_loopback: true,
            broker_port: 10_911,
            proxies: Network::loopback(),
            proxy_needs_permissions: false,
            version: Version::V5_3_3,
            retention_hours: Some(72),
            disk_cleaning_percent: None,
            removal: RemovalOccasions::default(),
            slave_reads: SlaveReads {
                is_enabled: false,
                backlog_percent: 40,
                memory_bytes: 1 << 30,
            },
            pull: PullLimits::default(),
            backlog_pull: PullLimits::default(),
            metrics_port: None,
            proxy_port: None,
            has_public_lists: true,
            remedy_for_port: None,
        }
    }
}

impl RocketmqSettings {
    /// Empty for a group that is not configured.
    pub fn broker_name(&self, group: BrokerGroup) -> &str {
        let name = self.broker_names().nth(group.index());
        name.unwrap_or_default()
    }

    pub fn broker_names(&self) -> impl Iterator<Item = &str> {
        let all = [&self.broker].into_iter().chain(&self.further_brokers);
        all.map(|name| &**name)
    }

    /// The queues of a topic as clients and name servers see them. The stored template never changes: it has
    /// `rocketmq.default_queues` here, and is absent while sends create no topics.
    pub fn routed_partitions<'p>(
        &self,
        name: &str,
        stored: &'p PartitionsSpec,
    ) -> Option<Cow<'p, PartitionsSpec>> {
        if name != topic::TEMPLATE {
            return Some(Cow::Borrowed(stored));
        }
        self.rocketmq.auto_create_topics.then(|| {
            Cow::Owned(PartitionsSpec {
                read: self.rocketmq.default_queues,
                write: self.rocketmq.default_queues,
                ..stored.clone()
            })
        })
    }

    /// Whether a broker at this address may register.
    pub fn allows_broker(&self, ip: IpAddr) -> bool {
        let mut networks = self.rocketmq.allowed_brokers.iter();
        networks.any(|network| network.contains(ip))
    }

    /// The TLS of the connections to name servers.
    pub fn name_server_tls(&self) -> Option<EndpointTls> {
        self.rocketmq.name_server_tls.map(|tls| EndpointTls {
            skips_verification: tls == NameServerTls::Unverified,
            ..EndpointTls::default()
        })
    }

    /// The address at which a client can reach the broker again.
    pub fn ip_for(&self, peer: &Peer) -> IpAddr {
        match self.advertised_ip {
            Some(ip) => ip,
            None if self.has_ipv4_loopback && peer.reached_ip().is_loopback() => {
                Ipv4Addr::LOCALHOST.into()
            }
            None => peer.reached_ip(),
        }
    }

    /// The broker's address independent of a client; constant for a configuration.
    pub fn own_host(&self) -> SocketAddr {
        let ip = self.advertised_ip.unwrap_or(Ipv4Addr::LOCALHOST.into());
        SocketAddr::new(ip, self.broker_port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_brokers_in_an_allowed_network_may_register() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let settings = RocketmqSettings {
            rocketmq: RocketmqConfig {
                allowed_brokers: vec!["10.0.0.0/8".parse().unwrap(), "::1".parse().unwrap()],
                ..RocketmqConfig::default()
            },
            ..RocketmqSettings::default()
        };
        for (address, is_allowed) in [
            ("10.255.0.1", true),
            ("::ffff:10.0.0.1", true),
            ("::1", true),
            ("11.0.0.1", false),
            ("::", false),
        ] {
            assert_eq!(settings.allows_broker(ip(address)), is_allowed, "{address}");
            assert!(!RocketmqSettings::default().allows_broker(ip(address)));
        }
    }
}
