//! Names the largest holders in the [account of memory](broker::memory).

use api::answer::{HeldMemory, HoldingConnection, MemoryHolders};
use broker::topology::outside_user_parts;
use server::mailbox::{ControlHandle, LoopEnded, TakeTopology};

use crate::queries::{ReportConnection, TakeOverview};
use crate::rows;

const LISTED_MAX: usize = 10;

pub(crate) fn holders(handle: &ControlHandle) -> Result<MemoryHolders, LoopEnded> {
    let (topology, overview) = (handle.ask(TakeTopology)?, handle.ask(TakeOverview)?);
    let report = topology.memory().report(LISTED_MAX);
    let mut connections = Vec::new();
    for holder in &report.connections {
        if let Some(details) = handle.ask(ReportConnection(holder.session))? {
            let row = rows::connection(&details, &topology, None);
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
    let held = |name: &str, bytes| HeldMemory {
        name: name.to_owned(),
        bytes,
    };
    let mut kinds = Vec::from(report.kinds.map(|(kind, bytes)| held(kind.name(), bytes)));
    kinds.push(held("messages", report.message_bytes));
    let users = report.users.iter().filter(|it| it.1 > 0);
    let vhosts = report.namespaces.iter().filter(|it| it.1 > 0);
    Ok(MemoryHolders {
        process_bytes: overview.usage.resident_bytes,
        limit_bytes: overview.limits.memory_max(),
        kinds,
        users: Vec::from_iter(users.map(|(id, bytes)| held(&user_name(id), *bytes))),
        vhosts: Vec::from_iter(
            vhosts.map(|(id, bytes)| held(topology.namespace_name(*id), *bytes)),
        ),
        connections,
    })
}

/// An external user and an internal one of the same name are separate holders.
fn user_name(id: &str) -> String {
    outside_user_parts(id).map_or_else(
        || id.to_owned(),
        |(backend, name)| format!("{name} ({backend})"),
    )
}
