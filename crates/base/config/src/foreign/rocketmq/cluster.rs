//! The nodes of one cluster for the files of masters and slaves.
//!
//! Each `brokerName` becomes a broker group. There are always three nodes. The third is a witness, unless the files
//! name three machines or a group has three copies.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use toml::Value;

use super::file::BrokerConfFile;
use super::promises::{ConfPromise, promise};
use super::translator::{self, BIND, address, admit_network, bind_table};
use super::{RocketmqPart, SettingsAboveConf};
use crate::foreign::KeyOutcome::{self, Changed, Refused, Taken, WithoutEffect};
use crate::foreign::TranslatedSettings;
use crate::{BrokerConfig, ConfigError, ListenHost, ListenersConfig, NodeAddress};

const NODES: usize = 3;
/// 16 groups with three copies each.
const FILES_MAX: usize = 48;
const SECRET_FILE: &str = "cluster-secret";
const NAME_SERVERS: &str = "rocketmq.name_servers";

/// A cluster that replaces several of RocketMQ's brokers.
pub struct ImportedCluster {
    /// What all nodes with data have in common, and the outcomes of all keys.
    pub shared: TranslatedSettings,
    /// The name of each node, and its `troika.toml`.
    pub nodes: Vec<(String, String)>,
}

impl ImportedCluster {
    /// `named` are the names of the three nodes. Without any, they are the files' `brokerIP1`, or `node1` to `node3`.
    pub fn of_files(paths: &[PathBuf], named: &[String]) -> Result<ImportedCluster, ConfigError> {
        if paths.len() > FILES_MAX {
            return Err(ConfigError::Value(format!(
                "at most {FILES_MAX} files can be imported together"
            )));
        }
        let files = paths.iter().map(|path| BrokerConfFile::read(path));
        ImportedCluster::of(files.collect::<Result<_, _>>()?, named).map_err(ConfigError::Value)
    }

    pub(super) fn of(
        mut files: Vec<BrokerConfFile>,
        named: &[String],
    ) -> Result<ImportedCluster, String> {
        check(&files, named)?;
        files.sort_by_key(|file| (is_slave(file), group_of(file).to_owned()));
        let machines = distinct(files.iter().filter_map(machine_of));
        let mut names = match named {
            [] => Vec::from_iter(machines.iter().take(NODES).map(|host| node_name(host))),
            named => named.to_vec(),
        };
        names.extend((names.len() + 1..=NODES).map(|number| format!("node{number}")));
        let mut groups = distinct(files.iter().map(group_of));
        groups.sort_unstable();
        let copies = |group: &&str| files.iter().filter(|it| group_of(it) == *group).count();
        let has_witness = machines.len() < NODES && groups.iter().all(|it| copies(it) < NODES);
        let (shared, data_dirs) = merge(
            &files,
            &groups,
            &names,
            &names[..NODES - usize::from(has_witness)],
        );
        let node = |(number, name): (usize, &String)| {
            let is_witness = has_witness && number == NODES - 1;
            let mut own = if is_witness {
                TranslatedSettings::default()
            } else {
                shared.clone()
            };
            let on_machine = files
                .iter()
                .position(|it| machine_of(it).is_some_and(|it| node_name(it) == *name));
            let data_dir = data_dirs
                .get(on_machine.unwrap_or(number))
                .cloned()
                .flatten();
            if let Some(data_dir) = data_dir.filter(|_| !is_witness) {
                own.set("data_dir", data_dir, "");
            }
            if !is_witness {
                own.set(BIND, bind_table(listen_host(&files, name)), "");
            }
            own.set("cluster.nodes", names.clone().into(), "");
            own.set("cluster.advertise", name.as_str().into(), "");
            own.set("cluster.secret_file", SECRET_FILE.into(), "");
            if is_witness {
                own.set("cluster.role", "witness".into(), "");
            }
            (name.clone(), own.to_toml())
        };
        let nodes = names.iter().enumerate().map(node).collect();
        Ok(ImportedCluster { shared, nodes })
    }
}

fn check(files: &[BrokerConfFile], named: &[String]) -> Result<(), String> {
    if !named.is_empty() && named.len() != NODES {
        return Err(format!(
            "--nodes needs {NODES} names, with commas between them"
        ));
    }
    if let Some(file) = files.iter().find(|it| it.value("brokerName").is_none()) {
        return Err(format!(
            "{} has no brokerName; import it alone",
            file.path.display()
        ));
    }
    let clusters = files
        .iter()
        .map(|it| it.value("brokerClusterName").unwrap_or("DefaultCluster"));
    if distinct(clusters).len() > 1 {
        return Err(
            "the files differ in brokerClusterName; import those of each cluster together".into(),
        );
    }
    let mut lines = files.iter().flat_map(|file| &file.lines);
    match lines.any(|it| promise(&it.key, &it.value) == Some(Ok(ConfPromise::Replication))) {
        true => Ok(()),
        false => Err(
            "none of these brokers has a slave, so they need no cluster; import each file alone"
                .into(),
        ),
    }
}

/// The settings of all nodes with data, and the data directory of each file. Where files differ, the first counts.
fn merge(
    files: &[BrokerConfFile],
    groups: &[&str],
    nodes: &[String],
    with_data: &[String],
) -> (TranslatedSettings, Vec<Option<Value>>) {
    let above = SettingsAboveConf {
        is_replicated: true,
        has_nodes: true,
        has_cluster_or_standby: true,
        // It is decided below.
        has_bind: true,
        ..SettingsAboveConf::default()
    };
    let (mut shared, mut data_dirs) = (TranslatedSettings::default(), Vec::new());
    let broker = BrokerConfig {
        groups: groups.iter().map(|it| it.to_string()).collect(),
        ..BrokerConfig::default()
    };
    let first_port = files[0].value("listenPort").and_then(|it| it.parse().ok());
    let first_port = first_port.unwrap_or(ListenersConfig::default().remoting);
    let ports = Vec::from_iter(
        [first_port]
            .into_iter()
            .chain(broker.further_ports(first_port)),
    );
    let hosts = Vec::from_iter(with_data.iter().map(|node| listen_host(files, node)));
    for file in files {
        let mut own = translator::translate(file.clone(), RocketmqPart::Broker, above);
        let port = groups
            .iter()
            .zip(&ports)
            .find(|(it, _)| **it == group_of(file));
        let port = port.map_or(first_port, |(_, port)| *port);
        data_dirs.push(own.get("data_dir").cloned());
        for (ours, value, place) in std::mem::take(&mut own.settings) {
            let outcome = match ours {
                "data_dir" | "broker.advertised_host" | "broker.advertised_name" => None,
                "broker.name" => Some(Taken("a name in broker.groups".into())),
                "listeners.remoting" if value == Value::from(i64::from(port)) => None,
                "listeners.remoting" => {
                    Some(Changed(format!("this group has port {port} on every node")))
                }
                NAME_SERVERS => match without_nodes(&value, nodes) {
                    Some(others) => share(&mut shared, ours, others, &place),
                    None => Some(WithoutEffect("each node is a name server".into())),
                },
                _ => share(&mut shared, ours, value, &place),
            };
            let key = own.keys.iter_mut().find(|key| key.place == place);
            if let Some((key, outcome)) = key.zip(outcome) {
                key.outcome = outcome;
            }
        }
        let is_node = machine_of(file).is_some_and(|host| nodes.contains(&node_name(host)));
        for key in own
            .keys
            .iter_mut()
            .filter(|it| !matches!(it.outcome, Refused(_)))
        {
            match key.key.as_str() {
                "brokerIP1" if is_node => key.outcome = Taken("a name in cluster.nodes".into()),
                "brokerIP1" => {
                    key.outcome = WithoutEffect("it is not among the three nodes".into())
                }
                "bindAddress" => match bound_address(file).map(ListenHost::Address) {
                    Some(host) if hosts.contains(&host) => key.outcome = Taken(BIND.into()),
                    Some(_) => {
                        let hosts = Vec::from_iter(hosts.iter().map(ToString::to_string));
                        key.outcome = Changed(format!("the nodes listen on {}", hosts.join(", ")))
                    }
                    None => {}
                },
                _ => {}
            }
        }
        shared.keys.extend(own.keys);
        shared.differences.extend(own.differences);
        shared.differences.dedup();
        own.users.retain(|user| {
            shared
                .users
                .iter()
                .all(|it| it.get("name") != user.get("name"))
        });
        shared.users.extend(own.users);
    }
    shared.set("broker.name", groups[0].into(), "");
    shared.set("broker.groups", groups.to_vec().into(), "");
    shared.set("listeners.remoting", i64::from(first_port).into(), "");
    let place = files[0].path.display().to_string();
    // Each node gets its own host later. The most open one decides whether other machines are admitted.
    let open = hosts.iter().find(|host| !host.is_loopback());
    shared.set(BIND, bind_table(open.unwrap_or(&hosts[0])), &place);
    admit_network(&mut shared);
    (shared, data_dirs)
}

/// Where a node opens RocketMQ's ports: at the `bindAddress` that the files of its machine have in common.
///
/// Without such files, all files count. If each of them restricts the address, the node's name does so, too.
fn listen_host(files: &[BrokerConfFile], node: &str) -> ListenHost {
    let is_own = |file: &&BrokerConfFile| machine_of(file).is_some_and(|it| node_name(it) == node);
    let own = Vec::from_iter(files.iter().filter(is_own).map(bound_address));
    let all = Vec::from_iter(files.iter().map(bound_address));
    let common =
        |ips: &[Option<IpAddr>]| (*ips.first()?).filter(|_| ips.iter().all(|it| *it == ips[0]));
    let is_on_every_machine = |ip: &IpAddr| ip.is_loopback() || ip.is_unspecified();
    let (counted, address) = match own.is_empty() {
        false => (&own, common(&own)),
        true => (&all, common(&all).filter(is_on_every_machine)),
    };
    let is_restricted = counted
        .iter()
        .all(|ip| ip.is_some_and(|ip| !ip.is_unspecified()));
    match (address, node.parse::<NodeAddress>()) {
        (Some(ip), _) => ListenHost::Address(ip),
        (None, Ok(named)) if is_restricted => named.host,
        (None, _) => ListenHost::Address(Ipv4Addr::UNSPECIFIED.into()),
    }
}

fn bound_address(file: &BrokerConfFile) -> Option<IpAddr> {
    address(file.value("bindAddress")?)
}

/// Returns the outcome if an earlier file has another value.
fn share(
    shared: &mut TranslatedSettings,
    ours: &'static str,
    value: Value,
    place: &str,
) -> Option<KeyOutcome> {
    let Some((_, earlier, its_place)) = shared.settings.iter().find(|(key, ..)| *key == ours)
    else {
        shared.set(ours, value, place);
        return None;
    };
    (*earlier != value).then(|| {
        Changed(format!(
            "all groups share {ours}, which is set by {its_place}"
        ))
    })
}

/// The name servers on other machines than the nodes, if there are any.
fn without_nodes(name_servers: &Value, nodes: &[String]) -> Option<Value> {
    let host = |text: &str| text.parse::<NodeAddress>().ok().map(|it| it.host);
    let is_node = |own: ListenHost| {
        own.is_loopback() || nodes.iter().any(|it| host(it).as_ref() == Some(&own))
    };
    let mut others = name_servers.as_array()?.clone();
    others.retain(|entry| !entry.as_str().and_then(host).is_some_and(is_node));
    (!others.is_empty()).then_some(others.into())
}

fn group_of(file: &BrokerConfFile) -> &str {
    file.value("brokerName").unwrap_or_default()
}

fn is_slave(file: &BrokerConfFile) -> bool {
    let role = file.value("brokerRole");
    role.is_some_and(|role| role.eq_ignore_ascii_case("SLAVE"))
}

fn machine_of(file: &BrokerConfFile) -> Option<&str> {
    let host = file.value("brokerIP1");
    host.filter(|host| !address(host).is_some_and(|ip| ip.is_loopback() || ip.is_unspecified()))
}

fn node_name(host: &str) -> String {
    match address(host) {
        Some(ip) if ip.is_ipv6() => format!("[{ip}]"),
        Some(_) | None => host.into(),
    }
}

/// In the order of their first occurrences.
fn distinct<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = std::collections::HashSet::new();
    texts.filter(|text| seen.insert(*text)).collect()
}
