//! The keys of DLedger and of controllers. Brokers that elect their master are a cluster, with `cluster.discovery`.
//!
//! DLedger's peers are its seeds. A controller's brokers name no peers, so they meet at the name servers. No controller
//! takes part in an election: its process is one more name server, which sends tools on to the broker.

use std::path::Path;

use toml::Value;

use super::file::BrokerConfFile;
use super::translator::{choice, number};
use crate::foreign::KeyOutcome::{self, Changed, Taken, WithoutEffect};
use crate::foreign::TranslatedSettings;
use crate::foreign::catalog::fulfilled;
use crate::rocketmq::is_host_and_port;
use crate::{BrokerConfig, NodeAddress};

const DLEDGER: &str = "enableDLegerCommitLog";
const CONTROLLER: &str = "enableControllerMode";
const CONTROLLER_PORT: u16 = 9878;
const PEERS: &str = "it must be ID-HOST:PORT, or several with ; between them";
const NO_CONTROLLER: &str =
    "the brokers meet at the name servers, and elect their master themselves";

/// How the brokers of one name elect their master.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ElectionMode {
    Dledger,
    Controller,
}

pub(super) fn mode_of(file: &BrokerConfFile) -> Option<ElectionMode> {
    let is_on = |key| file.value(key).is_some_and(|it| choice(it) == Ok(true));
    match (is_on(DLEDGER), is_on(CONTROLLER)) {
        (true, _) => Some(ElectionMode::Dledger),
        (false, true) => Some(ElectionMode::Controller),
        (false, false) => None,
    }
}

/// The id and the address of each.
fn peers(list: &str) -> Result<Vec<(&str, NodeAddress)>, String> {
    let mut found: Vec<(&str, NodeAddress)> = Vec::new();
    for entry in list.split(';').map(str::trim).filter(|it| !it.is_empty()) {
        let (id, address) = entry
            .split_once('-')
            .filter(|(_, at)| is_host_and_port(at))
            .ok_or(PEERS)?;
        let address = address.parse()?;
        if found.len() == crate::cluster::NODES_MAX {
            return Err(format!("it can have at most {} peers", found.len()));
        } else if found
            .iter()
            .any(|(known, at)| *known == id || *at == address)
        {
            return Err("it has an id or an address twice".into());
        }
        found.push((id, address));
    }
    Ok(found)
}

fn own_peer(file: &BrokerConfFile, list: &str, id: &str) -> Result<NodeAddress, String> {
    let all =
        peers(file.value(list).unwrap_or_default()).map_err(|why| format!("{list}: {why}"))?;
    let own = all
        .into_iter()
        .find(|(known, _)| Some(*known) == file.value(id));
    own.map(|(_, address)| address)
        .ok_or(format!("it needs {list}, and one of its ids in {id}"))
}

/// For the file of a broker. `None` for any other key. The error says what the value must be.
pub(super) fn outcome(
    (key, value): (&str, &str),
    (mode, file): (ElectionMode, &BrokerConfFile),
    found: &mut TranslatedSettings,
    place: &str,
) -> Result<Option<KeyOutcome>, String> {
    use ElectionMode::{Controller, Dledger};
    let mut take = |ours: &'static str, value: Value| {
        found.set(ours, value, place);
        Taken(ours.into())
    };
    let usual = BrokerConfig::default();
    let cluster = file.value("brokerClusterName").unwrap_or(&usual.cluster);
    let name = file.value("brokerName").unwrap_or(&usual.name);
    Ok(Some(match (key, mode) {
        _ if value.is_empty() => return Ok(None),
        (CONTROLLER, Dledger) if choice(value)? => return Err(format!("as in RocketMQ, it excludes {DLEDGER}")),
        (DLEDGER, Dledger) => {
            let own = own_peer(file, "dLegerPeers", "dLegerSelfId")?;
            let group = file.value("dLegerGroup").unwrap_or_default();
            take("cluster.group", format!("{cluster}/{name}/{group}").into());
            take("cluster.advertise", own.to_string().into());
            if own.host.is_loopback() {
                take("cluster.listen", own.to_string().into());
            }
            take("cluster.discovery", "list".into())
        }
        ("dLegerPeers", Dledger) => {
            let addresses = peers(value)?.into_iter().map(|(_, at)| at.to_string());
            take("cluster.seeds", Vec::from_iter(addresses).into())
        }
        ("dLegerSelfId", Dledger) => Taken("cluster.advertise".into()),
        ("dLegerGroup", Dledger) => Taken("a part of cluster.group".into()),
        (CONTROLLER, Controller) => {
            take("cluster.group", format!("{cluster}/{name}").into());
            take("cluster.discovery", "name_servers".into())
        }
        ("controllerAddr" | "fetchControllerAddrByDnsLookup", Controller) => WithoutEffect(NO_CONTROLLER.into()),
        ("haListenPort", Controller) if number(value, i64::MIN..=65_535)? > 0 => {
            let host = file.value("bindAddress").filter(|it| !it.contains(':')).unwrap_or("0.0.0.0");
            take("cluster.listen", format!("{host}:{value}").into())
        }
        ("brokerRole" | "brokerId" | "haMasterAddress", _) => {
            WithoutEffect("as in RocketMQ, the election decides".into())
        }
        ("allAckInSyncStateSet", _) if choice(value)? => {
            Changed("a confirm waits for a majority of the brokers, or for both of two while they are in step".into())
        }
        ("inSyncReplicas" | "minInSyncReplicas", Controller) if number(value, i64::MIN..=i64::MAX)? > 1 => {
            if key == "minInSyncReplicas" {
                let count = number(value, 2..=8)?;
                take("cluster.expected_nodes", (2 * count - 1).into());
                return Ok(Some(Changed(format!(
                    "the cluster begins with {} brokers, so that every confirm has {count} copies",
                    2 * count - 1
                ))));
            }
            Changed("a confirm waits for a majority of the brokers; one of two goes on alone".into())
        }
        ("totalReplicas" | "inSyncReplicas" | "minInSyncReplicas" | "enableSlaveActingMaster", _) => {
            fulfilled("every broker has all messages, and one that has every confirmed message is elected")
        }
        _ => return Ok(None),
    }))
}

/// For the file of a name server or a controller.
pub(super) fn controller_outcome(
    (key, value): (&str, &str),
    file: &BrokerConfFile,
    found: &mut TranslatedSettings,
    place: &str,
) -> Result<Option<KeyOutcome>, String> {
    Ok(Some(match key {
        _ if value.is_empty() => return Ok(None),
        "enableControllerInNamesrv" if choice(value)? => {
            found.set(
                "listeners.remoting",
                i64::from(port_in(file)?).into(),
                place,
            );
            Changed(format!(
                "listeners.remoting is the controller's port, for mqadmin; {NO_CONTROLLER}"
            ))
        }
        "controllerDLegerPeers"
        | "controllerDLegerSelfId"
        | "jRaftControllerRPCAddr"
        | "jRaftServerId" => Changed(format!(
            "it only gives this controller its port: {NO_CONTROLLER}"
        )),
        _ => return Ok(None),
    }))
}

fn port_in(file: &BrokerConfFile) -> Result<u16, String> {
    if file
        .value("controllerType")
        .is_some_and(|it| it.eq_ignore_ascii_case("jRaft"))
    {
        let list = |key| {
            file.value(key)
                .unwrap_or_default()
                .split(',')
                .map(str::trim)
        };
        let mut pairs = list("jRaftInitConf").zip(list("jRaftControllerRPCAddr"));
        let own = pairs.find(|(id, _)| Some(*id) == file.value("jRaftServerId"));
        let own = own.ok_or("it needs jRaftServerId, jRaftInitConf and jRaftControllerRPCAddr")?;
        return Ok(own.1.parse::<NodeAddress>()?.port);
    }
    match file.value("controllerDLegerPeers") {
        Some(_) => Ok(own_peer(file, "controllerDLegerPeers", "controllerDLegerSelfId")?.port),
        None => Ok(CONTROLLER_PORT),
    }
}

/// The port of `mqcontroller` with this file.
pub fn controller_port(path: Option<&Path>) -> Result<u16, String> {
    let Some(path) = path else {
        return Ok(CONTROLLER_PORT);
    };
    let file = BrokerConfFile::read(path).map_err(|error| error.to_string())?;
    port_in(&file).map_err(|why| format!("{} is refused: {why}", path.display()))
}
