//! Settings of the RocketMQ front end.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use broker::id::BrokerGroup;
use broker::topology::PartitionsSpec;
use declarations::rocketmq::reserved_topics::TEMPLATE_QUEUES;
use declarations::rocketmq::topic;
use gateway::dial::EndpointTls;
use gateway::frontend::Peer;
use remoting::Version;
use remoting::message::BODY_BYTES_MAX;

/// Settings of the [`RocketmqFrontend`](crate::RocketmqFrontend). The defaults are those of
/// RocketMQ, for local clients only.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RocketmqSettings {
    /// The name of the first broker group.
    pub broker: Box<str>,
    /// The names of the other broker groups.
    pub further_brokers: Vec<Box<str>>,
    pub cluster: Box<str>,
    /// The broker address in routes and offset message ids. Without it, each client gets the
    /// address that it connected to.
    pub advertised_ip: Option<IpAddr>,
    /// The broker also listens at 127.0.0.1. Clients that connect to `::1` get this address: the
    /// Node.js client cannot parse IPv6 addresses, but may resolve `localhost` to one.
    pub has_ipv4_loopback: bool,
    pub broker_port: u16,
    /// The release that this broker reports.
    pub version: Version,
    /// Create topics on the first send.
    pub auto_create_topics: bool,
    /// Create groups on the first use.
    pub auto_create_groups: bool,
    /// Maximum number of read and write queues of an automatically created topic; clients request
    /// fewer.
    pub template_queues: u32,
    /// The limit for the body of a new message.
    pub message_bytes_max: usize,
    /// How far ahead a timed message may be due.
    pub timer_delay_ms_max: u64,
    /// The delays of `DELAY` levels 1, 2, … in milliseconds.
    pub delay_levels_ms: Vec<u64>,
    /// How long topics keep their messages; `None` is forever. The node removes them.
    pub retention_hours: Option<u64>,
    /// The use of this node's disk above which the oldest messages are deleted. It is only shown.
    pub disk_cleaning_percent: Option<u64>,
    pub removal: RemovalOccasions,
    /// The settings that tools may not change, by Apache's names.
    pub fixed_settings: Vec<String>,
    /// The name server answers request 206.
    pub has_all_topic_list: bool,
    /// It answers the other requests that list topics.
    pub has_topic_list: bool,
    /// For the connections to `name_servers`.
    pub name_server_tls: Option<EndpointTls>,
    pub transactions: TransactionSettings,
    /// Routes contain the order configuration of their topic.
    pub order_messages: bool,
    /// The name servers with which this broker registers, as `HOST:PORT`.
    pub name_servers: Vec<Box<str>>,
    /// The networks from which brokers may register: first address, and length of the prefix.
    pub allowed_brokers: Vec<(IpAddr, u8)>,
    /// A name server without a broker tells its routes to every peer. Not so at a port that only trust has opened.
    pub has_public_lists: bool,
    /// How to open the broker's port to other machines, if trust would do that.
    pub remedy_for_port: Option<Box<str>>,
    /// Routes contain only the brokers that have registered.
    pub name_server_only: bool,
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

/// How undecided half messages are checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TransactionSettings {
    /// Age of an undecided message before its producer is checked.
    pub timeout_ms: u64,
    /// Interval between check rounds.
    pub check_interval_ms: u64,
    /// Number of checks before the message is moved to the checked-out topic.
    pub checks_max: u32,
}

impl Default for RocketmqSettings {
    fn default() -> RocketmqSettings {
        const SECOND: u64 = 1_000;
        const MINUTE: u64 = 60 * SECOND;
        let minutes = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 20, 30, 60, 120].map(|m| m * MINUTE);
        let seconds = [SECOND, 5 * SECOND, 10 * SECOND, 30 * SECOND];
        RocketmqSettings {
            broker: "broker-a".into(),
            further_brokers: Vec::new(),
            cluster: "DefaultCluster".into(),
            advertised_ip: None,
            has_ipv4_loopback: true,
            broker_port: 10_911,
            version: Version::V5_3_3,
            auto_create_topics: true,
            auto_create_groups: true,
            template_queues: TEMPLATE_QUEUES,
            message_bytes_max: BODY_BYTES_MAX,
            timer_delay_ms_max: 3 * 24 * 60 * MINUTE,
            delay_levels_ms: seconds.into_iter().chain(minutes).collect(),
            retention_hours: Some(72),
            disk_cleaning_percent: None,
            removal: RemovalOccasions::default(),
            fixed_settings: Vec::new(),
            has_all_topic_list: true,
            has_topic_list: true,
            name_server_tls: None,
            transactions: TransactionSettings::default(),
            order_messages: false,
            name_servers: Vec::new(),
            allowed_brokers: Vec::new(),
            has_public_lists: true,
            remedy_for_port: None,
            name_server_only: false,
        }
    }
}

impl Default for TransactionSettings {
    fn default() -> TransactionSettings {
        TransactionSettings {
            timeout_ms: 6_000,
            check_interval_ms: 30_000,
            checks_max: 15,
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
    /// [`RocketmqSettings::template_queues`] here, and is absent while sends create no topics.
    pub fn routed_partitions<'p>(
        &self,
        name: &str,
        stored: &'p PartitionsSpec,
    ) -> Option<Cow<'p, PartitionsSpec>> {
        if name != topic::TEMPLATE {
            return Some(Cow::Borrowed(stored));
        }
        self.auto_create_topics.then(|| {
            Cow::Owned(PartitionsSpec {
                read: self.template_queues,
                write: self.template_queues,
                ..stored.clone()
            })
        })
    }

    /// Whether a broker at this address may register.
    pub fn allows_broker(&self, ip: IpAddr) -> bool {
        self.allowed_brokers.iter().any(|(network, length)| {
            let equal_bits = match (network, ip.to_canonical()) {
                (IpAddr::V4(one), IpAddr::V4(other)) => {
                    (one.to_bits() ^ other.to_bits()).leading_zeros()
                }
                (IpAddr::V6(one), IpAddr::V6(other)) => {
                    (one.to_bits() ^ other.to_bits()).leading_zeros()
                }
                _ => return false,
            };
            equal_bits >= u32::from(*length)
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
            allowed_brokers: vec![(ip("10.0.0.0"), 8), (ip("::1"), 128)],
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
