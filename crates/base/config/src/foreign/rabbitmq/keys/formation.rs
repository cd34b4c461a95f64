//! `cluster_formation.*`, as `cluster.discovery` and its keys.

use super::{
    ConfLine, ConfTranslator, KeyResult, as_it_is, ignored, nothing, number, omitted,
    without_effect,
};
use crate::cluster::NODES_MAX;
use crate::discovery::SUFFIX_VARIABLE;
use crate::foreign::KeyOutcome;
use crate::{DiscoveryRule, NodeAddress};

const BACKEND: &str = "cluster_formation.peer_discovery_backend";
const LISTED: &str = "cluster_formation.classic_config.nodes.";
const SEEDS: &str = "cluster.seeds";

fn rule_of(backend: &str) -> Result<DiscoveryRule, String> {
    let name = backend.trim_start_matches("rabbit_peer_discovery_");
    match name.trim_start_matches("rabbitmq_peer_discovery_") {
        "classic" | "classic_config" | "config" => Ok(DiscoveryRule::List),
        "dns" => Ok(DiscoveryRule::Dns),
        "k8s" | "kubernetes" => Ok(DiscoveryRule::Ordinal),
        _ => Err(ignored::OTHER_BACKEND.into()),
    }
}

impl ConfTranslator<'_> {
    /// `key` is what follows `cluster_formation.`.
    pub(super) fn take_formation(&mut self, key: &str, line: &ConfLine) -> KeyResult {
        use DiscoveryRule::{Dns, List, Ordinal};
        if self.around.has_nodes {
            return without_effect("Troika's own setting cluster.nodes overrides it");
        }
        let rule = self.value(BACKEND).map_or(Ok(List), rule_of);
        let (group, name) = key.split_once('.').unwrap_or((key, ""));
        match (group, name, rule.as_ref().ok()) {
            ("peer_discovery_backend", "", _) => self.take_backend_of_discovery(rule?, line),
            ("classic_config", "nodes", _) => nothing(&line.value, "the list is empty"),
            ("classic_config", _, Some(List)) if line.key.starts_with(LISTED) => {
                self.set("cluster.discovery", "list", line)?;
                self.add_seed(line)
            }
            ("dns", "hostname", Some(Dns)) | ("k8s", "seed_node", Some(Ordinal)) => {
                self.add_seed(line)
            }
            ("k8s", _, Some(Ordinal)) => self.take_kubernetes(name, line),
            ("classic_config", _, Some(Dns | Ordinal) | None)
            | ("dns", "hostname", _)
            | ("k8s", ..) => omitted(&format!("as in RabbitMQ, it needs {BACKEND} = {group}")),
            ("classic_config" | "dns", ..) => Ok(ignored::unknown()),
            ("target_cluster_size_hint", "", Some(Dns | Ordinal)) => {
                let count = number(&line.value)?.max(1);
                self.set_at_most("cluster.expected_nodes", count, NODES_MAX as i64, line)
            }
            ("target_cluster_size_hint", "", _) => {
                as_it_is("a new cluster waits for every listed node")
            }
            ("node_type", "", _) => match &*line.value {
                "disc" | "disk" => as_it_is("every member stores everything on disk"),
                "ram" => without_effect("every member stores everything on disk"),
                _ => Err("it must be disc or ram".into()),
            },
            ("node_cleanup", "only_log_warning", _) if line.value == "false" => omitted(
                "an absent member is never removed by itself; run `rabbitmqctl forget_cluster_node`",
            ),
            ("node_cleanup", ..) => as_it_is("an absent member is reported, and stays a member"),
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    pub(super) fn forms_cluster(&self) -> bool {
        let rule = self.value(BACKEND).map(rule_of);
        self.has_keys(LISTED)
            || matches!(rule, Some(Ok(DiscoveryRule::Dns | DiscoveryRule::Ordinal)))
    }

    fn take_backend_of_discovery(&mut self, rule: DiscoveryRule, line: &ConfLine) -> KeyResult {
        match rule {
            DiscoveryRule::List if self.has_keys(LISTED) => {
                self.set("cluster.discovery", "list", line)
            }
            DiscoveryRule::List => {
                as_it_is("no node is listed, so this one is single until it joins or is joined")
            }
            DiscoveryRule::Dns if self.has_keys("cluster_formation.dns.hostname") => {
                self.set("cluster.discovery", "dns", line)
            }
            DiscoveryRule::Dns => Err("it needs cluster_formation.dns.hostname".into()),
            DiscoveryRule::Ordinal => self.set("cluster.discovery", "ordinal", line),
            DiscoveryRule::NameServers => Err(ignored::OTHER_BACKEND.into()),
        }
    }

    fn add_seed(&mut self, line: &ConfLine) -> KeyResult {
        let name = line.value.trim_matches(['"', '\'']);
        if line.key.starts_with(LISTED) && !name.contains('@') {
            return Err("it must be the name of a node, such as rabbit@host".into());
        }
        name.trim_end_matches('.').parse::<NodeAddress>()?;
        self.add(SEEDS, name.trim_end_matches('.'), line)
    }

    /// RabbitMQ ignores the keys about the API of Kubernetes, too, since 4.1.
    fn take_kubernetes(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        match name.trim_start_matches("k8s_") {
            "ordinal_start" => self.set("cluster.first_ordinal", number(&line.value)?, line),
            "hostname_suffix" => {
                let suffix = (SUFFIX_VARIABLE.to_owned(), line.value.clone());
                self.translation.node_variables.push(suffix);
                Ok(KeyOutcome::Taken(
                    "the domain of this node, unless RABBITMQ_NODENAME names its host".into(),
                ))
            }
            "address_type" if line.value == "hostname" => {
                as_it_is("nodes are found by the names of their pods")
            }
            "address_type" => {
                omitted("nodes are found by the names of their pods, as in RabbitMQ 4.1")
            }
            "host" | "port" | "scheme" | "service_name" | "cert_path" | "token_path"
            | "namespace_path" => without_effect(NO_API),
            _ if name.starts_with("tls.") => without_effect(NO_API),
            _ => Ok(ignored::unknown()),
        }
    }
}

const NO_API: &str =
    "nodes are found by their ordinals, without the API of Kubernetes, as in RabbitMQ 4.1";
