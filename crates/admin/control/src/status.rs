//! What a server is, and what it has counted. The totals are those of all virtual hosts, and count the
//! objects that the lists have.

use std::net::SocketAddr;
use std::path::Path;

use api::answer::{CertificateExpiry, ListenerStatus, ProtocolRow, ServerStatus};
use broker::counters::ClientCounters;
use broker::topology::Topology;
use config::ListenerName;
use gateway::frontend::Protocol;
use server::mailbox::{ControlHandle, LoopEnded};
use server::system::usage::usable_memory_bytes;

use super::kinds::is_exchange;
use super::service::ControlState;
use super::{lists, rabbitmq};
use crate::{disk, queries};

pub(super) fn status(state: &ControlState) -> Result<ServerStatus, LoopEnded> {
    let cluster = state.handle.cluster_status()?;
    let overview = state.handle.ask_in_any_role(queries::overview)?;
    let topology = state.handle.topology_in_any_role()?;
    let (limits, usage) = (overview.limits, overview.usage);
    let listener = |(name, address): &(ListenerName, SocketAddr)| ListenerStatus {
        name: name.to_string(),
        address: address.ip(),
        port: address.port(),
        is_open: overview.ports.is_open(*name, address.port()),
        stomp_dialect: (state.dialects.iter())
            .find_map(|(known, dialect)| (known == name).then(|| dialect.name().to_owned())),
    };
    let mut status = ServerStatus {
        node: format!("{:032x}", overview.identity),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        rabbitmq_version: state.rabbitmq_version.clone(),
        cluster_name: rabbitmq::parameters::cluster_name(&topology),
        process: std::process::id(),
        data_dir: state.data_dir.to_string_lossy().into_owned(),
        seconds: state.started.elapsed().as_secs(),
        memory_alarm: overview.own_alarms().memory,
        disk_alarm: overview.own_alarms().disk,
        memory_bytes: usage.resident_bytes,
        memory_limit_bytes: limits.memory_max(),
        usable_memory_bytes: usable_memory_bytes(),
        disk_free_bytes: usage.disk.map(|disk| disk.free_bytes),
        disk_free_limit_bytes: limits.disk_free_bytes,
        disk: disk::measure(&state.handle)?,
        is_suspended: overview.ports.is_suspended,
        hold: crate::hold::status(&topology),
        lacks_totals: true,
        connections: overview.connections,
        vhosts: 0,
        queues: 0,
        exchanges: 0,
        topics: 0,
        bindings: 0,
        groups: 0,
        users: 0,
        protocols: overview.protocols.iter().map(protocol).collect(),
        listeners: state.listeners.iter().map(listener).collect(),
        certificate: state.certificate.as_deref().map(certificate),
        environment: state.environment.clone(),
        cluster,
        last_backup: super::last_backup::read(&state.handle)?,
        rates: state.rates.get(),
        last_alarms: queries::last_alarms(&state.handle)?,
    };
    match count_objects(&state.handle, &topology, &mut status) {
        Ok(())
        | Err(LoopEnded::NotLeading(_) | LoopEnded::LeadEnded { .. } | LoopEnded::CausedPanic) => {
            Ok(status)
        }
        Err(LoopEnded::Stopping) => Err(LoopEnded::Stopping),
    }
}

/// Changes nothing without a lead.
fn count_objects(
    handle: &ControlHandle,
    topology: &Topology,
    status: &mut ServerStatus,
) -> Result<(), LoopEnded> {
    (status.topics, status.groups) = (topics(handle, topology)?, groups(handle, topology)?);
    let exchanges = topology.all_addresses();
    status.exchanges = exchanges.filter(|address| is_exchange(address)).count();
    status.vhosts = topology.namespace_count();
    status.queues = topology.queue_count();
    status.bindings = topology.binding_count();
    status.users = topology.user_count();
    status.lacks_totals = false;
    Ok(())
}

fn protocol((protocol, counters): &(Protocol, ClientCounters)) -> ProtocolRow {
    ProtocolRow {
        name: protocol.name().to_owned(),
        published: counters.published,
        published_bytes: counters.published_bytes,
        confirmed: counters.confirmed,
        returned: counters.returned,
        dropped: counters.dropped,
        delivered: counters.deliveries.delivered,
        redelivered: counters.deliveries.redelivered,
        acknowledged: counters.deliveries.acknowledged,
    }
}

fn certificate(file: &Path) -> CertificateExpiry {
    let expiry = rabbitmq::tls::expiry(file);
    CertificateExpiry {
        file: file.to_string_lossy().into_owned(),
        expires: expiry.map(|expiry| expiry.to_string()),
        expires_s: expiry.map(|expiry| expiry.to_unix_duration().as_secs()),
    }
}

fn topics(handle: &ControlHandle, topology: &Topology) -> Result<usize, LoopEnded> {
    let stored = topology.all_addresses();
    let mut count = stored.filter(|address| lists::is_topic(address)).count();
    for namespace in queries::jms_namespaces(handle)? {
        count += lists::jms_topics(handle, namespace)?.len();
    }
    Ok(count)
}

fn groups(handle: &ControlHandle, topology: &Topology) -> Result<usize, LoopEnded> {
    let connected = lists::connected_groups_in(handle, None)?;
    let unknown = connected.iter();
    let unknown =
        unknown.filter(|group| topology.scope(group.namespace).group(&group.name).is_none());
    let scopes = topology.namespaces().map(|one| topology.scope(one.id));
    Ok(scopes.flat_map(lists::stored_groups).count() + unknown.count())
}
