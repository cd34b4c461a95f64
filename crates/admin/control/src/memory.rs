//! Names the largest holders in the [account of memory](broker::memory) of each node.

use std::collections::BTreeMap;
use std::time::Duration;

use api::advice::NextStep;
use api::answer::{
    DiskOwner, Finding, FindingCode, HeldMemory, HoldingConnection, MemoryHolders, MemoryOfNodes,
    NodeMemory,
};
use api::cluster::SilentMember;
use api::question;
use broker::id::SessionId;
use broker::memory::ConnectionMemory;
use broker::topology::{Topology, outside_user_parts};
use engine::megabytes;
use gateway::frontend::Protocol;
use server::mailbox::{ControlHandle, LoopEnded};

use crate::disk::findings::{NAMED_MAX, name_owners};
use crate::disk::owners;
use crate::queries::{ConnectionDetails, connection_at};
use crate::rabbitmq::objects::milliseconds;
use crate::rows;
use crate::service::ControlState;

const LISTED_MAX: usize = 10;
/// A member that does not answer in this time is named as silent.
const MEMBER_PATIENCE: Duration = Duration::from_secs(2);
/// A follower waits this long for the addresses of its clients. It is a part of [`MEMBER_PATIENCE`].
const ADDRESS_PATIENCE: Duration = Duration::from_millis(500);

pub(crate) struct ProcessSize {
    resident_bytes: Option<u64>,
    /// Without the pages of the program.
    pub heap_bytes: Option<u64>,
    pub limit_bytes: Option<u64>,
}

/// The size of the process, and its limit. Unlike the overview, it waits for no worker of a member that hangs.
pub(crate) fn process_size(handle: &ControlHandle) -> Result<ProcessSize, LoopEnded> {
    handle.ask_in_any_role(|view| {
        let usage = view.monitor.measure();
        ProcessSize {
            resident_bytes: usage.resident_bytes,
            heap_bytes: usage.heap_bytes,
            limit_bytes: view.monitor.limits().memory_max(),
        }
    })
}

/// The memory alarm of this node, and what ends it. `queues` are the largest that keep their messages in memory.
pub(crate) fn alarm(
    handle: &ControlHandle,
    queues: &[DiskOwner],
) -> Result<Option<Finding>, LoopEnded> {
    let (since, is_forced) = handle.ask_in_any_role(|view| {
        let monitor = &view.monitor;
        (
            monitor.raised_since().memory,
            monitor.forced_alarms().memory,
        )
    })?;
    let Some(since) = since else {
        return Ok(None);
    };
    let process = process_size(handle)?;
    let size = |bytes: Option<u64>| bytes.map_or("an unknown size".to_owned(), megabytes);
    let effect = if handle.role().serves() {
        "publishers are blocked by"
    } else {
        "this node has"
    };
    let text = format!(
        "{effect} the memory alarm: the server uses {}, limits.memory_bytes is {}",
        size(process.resident_bytes),
        size(process.limit_bytes)
    );
    let mut alarm = Finding {
        since_ms: Some(Some(milliseconds(since))),
        used_bytes: Some(process.resident_bytes),
        limit_bytes: Some(process.limit_bytes),
        ..Finding::new(FindingCode::MemoryAlarm, text)
    };
    if is_forced {
        alarm.next_steps.push(NextStep::ClearAlarm);
        return Ok(Some(alarm));
    }
    // With the limit 0, the alarm stays whatever is consumed.
    if !queues.is_empty() && process.limit_bytes != Some(0) {
        alarm.next_steps.push(NextStep::ConsumeQueues);
        name_owners(&mut alarm, queues.iter().take(NAMED_MAX).cloned().collect());
    }
    alarm.next_steps.push(NextStep::RaiseMemoryLimit);
    Ok(Some(alarm))
}

/// A connection without the report of its worker, which may be on a member that hangs.
fn find_connection(
    handle: &ControlHandle,
    session: SessionId,
) -> Result<Option<ConnectionDetails>, LoopEnded> {
    handle.ask(move |view| {
        let slot = view.event_loop.connections.find(session)?;
        connection_at(view, slot)
    })
}

/// Asks the other members at the same time. It needs no leader.
pub(crate) fn report(state: &ControlState) -> Result<MemoryOfNodes, LoopEnded> {
    let mut report = MemoryOfNodes {
        holders: holders(state)?,
        nodes: Vec::new(),
        silent_nodes: Vec::new(),
    };
    let Some(cluster) = state.handle.cluster_status()? else {
        return Ok(report);
    };
    let leads = |name: &str| cluster.leader.as_deref() == Some(name);
    let question = question::own_memory();
    let ask = |name: &str| state.ask_member(name, &question, MEMBER_PATIENCE, &mut |_| {});
    let own = (cluster.name.clone(), Ok(report.holders.clone()));
    for (name, answer) in [own]
        .into_iter()
        .chain(ControlState::ask_others(&cluster, ask))
    {
        match answer {
            Ok(holders) => report.nodes.push(NodeMemory {
                is_leader: leads(&name),
                name,
                holders,
            }),
            Err(reason) => report.silent_nodes.push(SilentMember { name, reason }),
        }
    }
    let nodes = &mut report.nodes;
    let first = nodes.iter().position(|node| node.is_leader).unwrap_or(0);
    nodes.swap(0, first);
    nodes[1..].sort_by(|a, b| a.name.cmp(&b.name));
    report.holders = nodes[0].holders.clone();
    Ok(report)
}

/// The holders of this node, in any role.
pub(crate) fn holders(state: &ControlState) -> Result<MemoryHolders, LoopEnded> {
    let topology = state.handle.topology_in_any_role()?;
    let size = process_size(&state.handle)?;
    let report = topology.memory().report(LISTED_MAX);
    let connections = match at_leader(&state.handle, &report.connections, &topology) {
        Err(LoopEnded::NotLeading(_) | LoopEnded::LeadEnded { .. }) => {
            at_follower(state, &report.connections, &topology)
        }
        connections => connections?,
    };
    let held = |name: &str, bytes| HeldMemory {
        name: name.to_owned(),
        bytes,
    };
    let mut kinds = Vec::from(report.kinds.map(|(kind, bytes)| held(kind.name(), bytes)));
    kinds.push(held("messages", report.message_bytes));
    let users = report.users.iter().filter(|it| it.1 > 0);
    let vhosts = report.namespaces.iter().filter(|it| it.1 > 0);
    let queues = owners::largest_in_memory(&state.handle)?;
    Ok(MemoryHolders {
        process_bytes: size.resident_bytes,
        limit_bytes: size.limit_bytes,
        kinds,
        users: Vec::from_iter(users.map(|(id, bytes)| held(&user_name(id), *bytes))),
        vhosts: Vec::from_iter(
            vhosts.map(|(id, bytes)| held(topology.namespace_name(*id), *bytes)),
        ),
        connections,
        alarm: alarm(&state.handle, &queues)?.map(Box::new),
        queues,
    })
}

fn at_leader(
    handle: &ControlHandle,
    holders: &[ConnectionMemory],
    topology: &Topology,
) -> Result<Vec<HoldingConnection>, LoopEnded> {
    let mut connections = Vec::new();
    for holder in holders {
        if let Some(details) = find_connection(handle, holder.session)? {
            let row = rows::connection(&details, topology, None);
            connections.push(HoldingConnection {
                id: row.id,
                protocol: row.protocol,
                address: row.address,
                user: user_name(&holder.user),
                vhost: row.vhost,
                bytes: holder.bytes,
            });
        }
    }
    Ok(connections)
}

/// A follower serves only AMQP 0-9-1 itself, and only the leader has a list of all connections.
fn at_follower(
    state: &ControlState,
    holders: &[ConnectionMemory],
    topology: &Topology,
) -> Vec<HoldingConnection> {
    let id = |holder: &ConnectionMemory| format!("{:x}", holder.session.0);
    let question = question::client_addresses(holders.iter().map(id).collect());
    let ask = |leader| state.ask_member(leader, &question, ADDRESS_PATIENCE, &mut |_| {});
    let role = state.handle.role();
    let addresses = role.leader().and_then(|leader| ask(leader).ok());
    let mut addresses = addresses.unwrap_or_default();
    Vec::from_iter(holders.iter().map(|holder| HoldingConnection {
        id: id(holder),
        protocol: Protocol::Amqp.name().to_owned(),
        address: addresses.remove(&id(holder)).unwrap_or_default(),
        user: user_name(&holder.user),
        vhost: Some(topology.namespace_name(holder.namespace).to_owned()),
        bytes: holder.bytes,
    }))
}

/// The addresses of the first [`LISTED_MAX`] of these connections, as far as they exist.
pub(crate) fn addresses(
    handle: &ControlHandle,
    ids: &[String],
) -> Result<BTreeMap<String, String>, LoopEnded> {
    let (topology, mut addresses) = (handle.topology()?, BTreeMap::new());
    for id in ids.iter().take(LISTED_MAX) {
        if let Ok(session) = u64::from_str_radix(id, 16)
            && let Some(details) = find_connection(handle, SessionId(session))?
        {
            let row = rows::connection(&details, &topology, None);
            addresses.insert(row.id, row.address);
        }
    }
    Ok(addresses)
}

/// An external user and an internal one of the same name are separate holders.
fn user_name(id: &str) -> String {
    outside_user_parts(id).map_or_else(
        || id.to_owned(),
        |(backend, name)| format!("{name} ({backend})"),
    )
}
