//! Shows the replication of a cluster (907, 1005, 1006), and moves its lead (1002), for administrators.
//!
//! All broker groups are in one log, so the master in these answers is always the leader, whichever node is the
//! master in routes. Offsets count log entries.
//!
//! Caveat: the answer to 1002 precedes the handover, because that closes every connection.

use std::collections::BTreeMap;

use broker::id::{BrokerGroup, Millis};
use declarations::rocketmq::error::RocketmqError;
use gateway::serving::ServingNode;
use remoting::ResponseCode;
use remoting::body::{
    BrokerReplicasInfo, ElectMasterBody, HaClientInfo, HaConnectionInfo, HaRuntimeInfo,
    MemberGroup, ReplicaIdentity, ReplicasInfo, to_vec,
};
use remoting::header::Header;
use remoting::header::controller::{ControllerMetadataResponse, ElectMaster, ElectMasterResponse};

use crate::broker_groups::MASTER;
use crate::connection::{Request, RocketmqCaller, RocketmqScope};
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::RequestError;

/// Time for the answer to reach the tool before the lead is handed over.
const HANDOVER_DELAY_MS: u64 = 250;

/// A handover that an administrator has requested.
#[derive(Debug)]
pub struct WantedLeader {
    pub name: String,
    pub due: Millis,
}

/// A node as a replica of one broker group.
struct GroupReplica<'n> {
    node: &'n ServingNode,
    id: i64,
    /// The name of the node if it has no address for this client.
    address: String,
}

/// Request 907: the state of the dialled node. A client that has not dialled a node gets the leader's.
pub fn ha_status(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    scope.require_administrator()?;
    let mut replicas = replicas(scope.caller, scope.caller.broker_group, scope.shared);
    let serving = &scope.shared.groups.serving;
    let mut dialled = serving.dialled(scope.caller.identity.peer());
    dialled = dialled.filter(|at| !replicas[*at].node.is_leader);
    if let Some(role) = &serving.role {
        let partners = role.partners.iter().map(|node| GroupReplica {
            node,
            id: MASTER,
            address: node.name.clone(),
        });
        // As in Apache, a master lists only the slaves that are connected.
        let is_slave = scope.shared.is_slave();
        replicas.extend(partners.filter(|it| is_slave || it.node.is_reachable));
        // This node is the first, and counts as the leader of its own front ends.
        replicas.rotate_left(usize::from(is_slave));
        dialled = is_slave.then(|| replicas.len() - 1);
    }
    let leader = leader_of(&replicas)?;
    // The list of a single node is not renewed.
    let own_end = (replicas.len() == 1).then(|| (scope.cx.log_end)().0);
    let end = leader.node.stored_entries.max(own_end.unwrap_or(0)) as i64;
    let info = match dialled.map(|at| replicas[at].node) {
        Some(follower) => {
            let silent_ms = follower.silent_ms.max(leader.node.silent_ms);
            let heard = scope.cx.now.0.saturating_sub(silent_ms) as i64;
            let client = HaClientInfo {
                last_read_timestamp: heard,
                last_write_timestamp: heard,
                master_addr: Some(leader.address.clone()),
                master_flush_offset: end,
                max_offset: follower.stored_entries as i64,
            };
            HaRuntimeInfo {
                client,
                ..HaRuntimeInfo::default()
            }
        }
        None => {
            let followers = replicas.iter().filter(|replica| !replica.node.is_leader);
            let connections: Vec<_> = followers.map(|replica| replica.connection(end)).collect();
            HaRuntimeInfo {
                in_sync_slave_nums: connections.iter().filter(|it| it.in_sync).count() as i32,
                connections,
                master: true,
                master_commit_log_max_offset: end,
                ..HaRuntimeInfo::default()
            }
        }
    };
    request.answer(&info, scope)
}

/// Request 1005: the address for the other requests of a controller. It is the dialled one, unless this is
/// only a name server: that names the master of its one broker.
pub fn controller_metadata(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    scope.require_administrator()?;
    if scope.shared.settings.rocketmq.name_server_only {
        let remark = "the brokers elect their master themselves, and not exactly one is registered here: give -a the \
            address of the broker";
        let unknown = || RocketmqError::new(ResponseCode::ServiceNotAvailable, remark);
        let (name, master) = scope
            .shared
            .registry
            .brokers
            .only_master()
            .ok_or_else(unknown)?;
        let header = ControllerMetadataResponse {
            group: name.into(),
            controller_leader_id: name.into(),
            controller_leader_address: master.into(),
            is_leader: true,
        };
        request.responder.fields(&header, scope.cx);
        return Ok(());
    }
    let replicas = replicas(scope.caller, scope.caller.broker_group, scope.shared);
    let mut dialled = scope.caller.host;
    dialled.set_port(scope.caller.identity.peer().local.port());
    let header = ControllerMetadataResponse {
        group: (&*scope.shared.settings.cluster).into(),
        controller_leader_id: leader_of(&replicas)?.node.name.as_str().into(),
        controller_leader_address: dialled.to_string().into(),
        is_leader: true,
    };
    request.responder.fields(&header, scope.cx);
    Ok(())
}

/// Request 1006: the replicas of the named groups. Unknown names are skipped, as in Apache.
pub fn sync_state(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    scope.require_administrator()?;
    let names: Vec<String> = request.body()?;
    let shared = &*scope.shared;
    let mut replicas_info_table = BTreeMap::new();
    for group in shared.groups.all() {
        let name = shared.settings.broker_name(group);
        if names.iter().all(|wanted| wanted != name) {
            continue;
        }
        let replicas = replicas(scope.caller, group, shared);
        let leader = leader_of(&replicas)?;
        let identities = |is_in_sync: bool| {
            let found = replicas
                .iter()
                .filter(|it| it.node.is_in_sync == is_in_sync);
            found.map(|replica| replica.identity(name)).collect()
        };
        let info = ReplicasInfo {
            in_sync_replicas: identities(true),
            master_address: leader.address.clone(),
            master_broker_id: leader.id,
            master_epoch: epoch(shared),
            not_in_sync_replicas: identities(false),
            sync_state_set_epoch: epoch(shared),
        };
        replicas_info_table.insert(name.to_owned(), info);
    }
    let body = BrokerReplicasInfo {
        replicas_info_table,
    };
    request.answer(&body, scope)
}

/// Request 1002: hands the lead to the node that has this id in the named group.
pub fn elect_master(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    scope.require_administrator()?;
    let header = ElectMaster::parse(&request.command.ext)?;
    let shared = &*scope.shared;
    let group = shared.groups.named(&header.broker_name, &shared.settings);
    let Some(group) = group.filter(|_| *header.cluster_name == *shared.settings.cluster) else {
        let remark = format!(
            "cluster {} has no broker {}",
            header.cluster_name, header.broker_name
        );
        return Err(
            RocketmqError::new(ResponseCode::ControllerBrokerNeedToBeRegistered, remark).into(),
        );
    };
    let replicas = replicas(scope.caller, group, shared);
    let chosen = successor(&replicas, header.broker_id, shared)?;
    let members = replicas.iter().map(|it| (it.id, it.address.clone()));
    let in_sync = replicas.iter().filter(|it| it.node.is_in_sync);
    let body = to_vec(&ElectMasterBody {
        broker_member_group: MemberGroup {
            broker_addrs: members.collect(),
            broker_name: header.broker_name.to_string(),
            cluster: header.cluster_name.to_string(),
        },
        sync_state_set: in_sync.map(|it| it.id).collect(),
    });
    let response = ElectMasterResponse {
        master_broker_id: chosen.id,
        master_address: chosen.address.as_str().into(),
        master_epoch: epoch(shared).saturating_add(1),
        sync_state_set_epoch: epoch(shared).saturating_add(1),
    };
    request
        .responder
        .fields_and_bytes(&response, &body, scope.cx);
    let (name, user) = (chosen.node.name.clone(), scope.caller.identity.user_name());
    let line = format!("user \"{user}\" hands the lead to {name} with electMaster");
    scope.shared.add_log_line(line);
    let due = scope.cx.now.plus(HANDOVER_DELAY_MS);
    scope.shared.wanted_leader = Some(WantedLeader { name, due });
    Ok(())
}

/// In the order of the nodes.
fn replicas<'n>(
    caller: &RocketmqCaller,
    group: BrokerGroup,
    shared: &'n RocketmqCoordinator,
) -> Vec<GroupReplica<'n>> {
    let (groups, peer) = (&shared.groups, caller.identity.peer());
    let nodes = &groups.serving.nodes;
    let only = groups
        .host_for(group, peer, &shared.settings)
        .filter(|_| nodes.len() == 1 && groups.name_for(peer).is_none());
    let replica = |(at, node): (usize, &'n ServingNode)| {
        let address = only.map(|found| found.to_string());
        let address = address.or_else(|| groups.routed_address(group, at, peer));
        GroupReplica {
            node,
            id: groups.broker_id(group, at),
            address: address.unwrap_or_else(|| node.name.clone()),
        }
    };
    nodes.iter().enumerate().map(replica).collect()
}

impl GroupReplica<'_> {
    fn connection(&self, leader_end: i64) -> HaConnectionInfo {
        let stored = self.node.stored_entries as i64;
        HaConnectionInfo {
            addr: self.address.clone(),
            diff: (leader_end - stored).max(0),
            in_sync: self.node.is_in_sync,
            slave_ack_offset: stored,
            transfer_from_where: stored,
        }
    }

    fn identity(&self, broker: &str) -> ReplicaIdentity {
        ReplicaIdentity {
            alive: self.node.is_reachable,
            broker_address: self.address.clone(),
            broker_id: self.id,
            broker_name: broker.to_owned(),
        }
    }
}

fn epoch(shared: &RocketmqCoordinator) -> i32 {
    i32::try_from(shared.groups.serving.epoch).unwrap_or(i32::MAX)
}

fn leader_of<'r, 'n>(
    replicas: &'r [GroupReplica<'n>],
) -> Result<&'r GroupReplica<'n>, RocketmqError> {
    let leader = replicas.iter().find(|replica| replica.node.is_leader);
    leader.ok_or_else(|| {
        RocketmqError::new(ResponseCode::ServiceNotAvailable, "the lead is changing")
    })
}

/// The replica with this id, if it can take over now.
fn successor<'r, 'n>(
    replicas: &'r [GroupReplica<'n>],
    id: i64,
    shared: &RocketmqCoordinator,
) -> Result<&'r GroupReplica<'n>, RocketmqError> {
    let obstacle = match replicas.iter().find(|replica| replica.id == id) {
        None => "does not exist: getSyncStateSet shows the ids",
        Some(_) if shared.wanted_leader.is_some() => "must wait: the lead is being handed over",
        Some(found) if found.node.is_leader => {
            let remark = format!("broker id {id} is the master already");
            let code = ResponseCode::ControllerMasterStillExist;
            return Err(RocketmqError::new(code, remark));
        }
        Some(found) if !found.node.may_lead => "has no vote",
        Some(found) if !found.node.is_reachable => "takes no clients",
        Some(found) if !found.node.is_in_sync => "is not in sync",
        Some(found) => return Ok(found),
    };
    let remark = format!("no master was elected: broker id {id} {obstacle}");
    let code = ResponseCode::ControllerElectMasterFailed;
    Err(RocketmqError::new(code, remark))
}
