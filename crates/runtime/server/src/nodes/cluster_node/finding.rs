//! Applies the rules of `cluster.discovery`. It only resolves names; `joining` asks the nodes.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::affiliation::NodeAffiliation;
use api::client::ControlClient;
use cluster::MEMBERS_MAX;
use config::{CLUSTER_PORT, ClusterConfig, DiscoveryRule, NodeAddress, ServerConfig};
use joining::{FindPeers, FoundPeers};
use links::{Links, resolve_all};

/// Tells the name servers of this broker. Returns the others of its group, and why there may be more. It blocks for
/// seconds.
pub type MeetBrokers = fn(&ServerConfig) -> (Vec<String>, Vec<String>);

/// The search for further pods ends at this many names without an address.
const ABSENT_PODS_MAX: usize = 2;

struct PeerFinder {
    own: NodeAddress,
    cluster: ClusterConfig,
    /// `rabbitmq-server` has the data directories of a machine's nodes in one folder.
    folder: Option<PathBuf>,
}

/// `None` without `cluster.discovery`.
pub(super) fn rule(
    config: &ServerConfig,
    cluster: &ClusterConfig,
    meet: MeetBrokers,
) -> Option<FindPeers> {
    let rule = cluster.discovery?;
    let finder = PeerFinder {
        own: cluster.advertise.clone()?,
        cluster: cluster.clone(),
        folder: config.data_dir.0.parent().map(Path::to_owned),
    };
    let config = config.clone();
    Some(Arc::new(move || match rule {
        DiscoveryRule::NameServers => finder.met(meet(&config)),
        DiscoveryRule::List => finder.listed(&finder.cluster.seeds, "the list"),
        DiscoveryRule::Dns => finder.in_dns(),
        DiscoveryRule::Ordinal => finder.listed(&finder.pods(), "the StatefulSet"),
    }))
}

/// Without a secret, only trusted addresses get more than a refusal.
pub(crate) fn guard_group(config: &ServerConfig, cluster: &ClusterConfig, links: &mut Links) {
    if cluster.admits_by_trust() {
        let config = config.clone();
        links.admit_only(Arc::new(move |ip| config.admit_partner(ip)));
    }
}

impl PeerFinder {
    fn met(&self, (others, faults): (Vec<String>, Vec<String>)) -> FoundPeers {
        let (nodes, place) = (
            others.into_iter().chain([self.own.to_string()]),
            self.cluster.meeting_place(),
        );
        FoundPeers {
            nodes: nodes.map(|name| vec![name]).collect(),
            expected: self.cluster.expected_nodes.unwrap_or(0),
            source: format!(
                "the name servers (`mqadmin deleteKvConfig -s {place} -k NAME` removes a lost one)"
            ),
            faults,
        }
    }

    /// This node counts, whether or not it is listed.
    fn listed(&self, nodes: &[NodeAddress], source: &str) -> FoundPeers {
        let nodes = nodes.iter().chain([&self.own]);
        FoundPeers {
            nodes: nodes.map(|node| self.addresses(node)).collect(),
            expected: 0,
            source: source.into(),
            faults: Vec::new(),
        }
    }

    /// RabbitMQ's names have no port. A node on this machine tells its own; any other has the usual one, or the same
    /// as this node.
    fn addresses(&self, node: &NodeAddress) -> Vec<String> {
        let (label, own) = (node.label_or_usual(), &self.own);
        let at = |port: u16| {
            let address = NodeAddress {
                label: None,
                port,
                ..node.clone()
            };
            format!("{label}@{address}")
        };
        let is_like_own = node.host == own.host && label == own.label_or_usual();
        if is_like_own && [CLUSTER_PORT, own.port].contains(&node.port) {
            return vec![own.to_string()];
        } else if node.port != CLUSTER_PORT {
            return vec![at(node.port)];
        }
        let mut addresses = Vec::from_iter(self.neighbour(&format!("{label}@{}", node.host)));
        addresses.push(at(CLUSTER_PORT));
        addresses.extend((own.port != CLUSTER_PORT && node.host != own.host).then(|| at(own.port)));
        addresses
    }

    fn neighbour(&self, name: &str) -> Option<String> {
        let mut client = ControlClient::connect(&self.folder.as_ref()?.join(name)).ok()?;
        client.ask(&NodeAffiliation::question()).ok()?.result.name
    }

    fn in_dns(&self) -> FoundPeers {
        let seeds = &self.cluster.seeds;
        let addresses = seeds.iter().flat_map(|seed| {
            let port = Some(seed.port).filter(|port| *port != CLUSTER_PORT);
            // A name without addresses finds nobody, which the status shows.
            resolve_all(&format!("{}:{}", seed.host, port.unwrap_or(self.own.port)))
                .unwrap_or_default()
        });
        let names = Vec::from_iter(seeds.iter().map(|seed| seed.host.to_string()));
        FoundPeers {
            nodes: addresses.map(|address| vec![address.to_string()]).collect(),
            expected: self.cluster.expected_nodes.unwrap_or(0),
            source: format!("the DNS name {}", names.join(" and ")),
            faults: Vec::new(),
        }
    }

    /// The seed, and the expected pods. If their number is unknown, those that have an address.
    fn pods(&self) -> Vec<NodeAddress> {
        let (cluster, own) = (&self.cluster, &self.own);
        let ordinals =
            (cluster.first_ordinal..=u32::MAX).take(cluster.expected_nodes.unwrap_or(MEMBERS_MAX));
        let (mut pods, mut absent) = (cluster.seeds.clone(), 0);
        for pod in ordinals.filter_map(|ordinal| own.with_ordinal(ordinal)) {
            let is_seed = cluster.seeds.is_empty() && pod.ordinal() == Some(cluster.first_ordinal);
            let is_needed = is_seed || cluster.expected_nodes.is_some() || pod == *own;
            if is_needed || resolve_all(&pod.to_string()).is_ok() {
                pods.push(pod);
            } else if pod.ordinal() > own.ordinal() {
                absent += 1;
            }
            if absent == ABSENT_PODS_MAX {
                break;
            }
        }
        pods
    }
}
