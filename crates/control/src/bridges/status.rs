//! The rows of bridges: their definitions from the topology, and their links from the front ends.

use std::collections::BTreeMap;

use api::bridge::{BridgeKind, BridgeRow, BridgeState, LinkEnd, LinkRow};
use api::request::ListRequest;
use broker::topology::{ComponentParameter, Topology};
use gateway::bridges::{BridgeUri, EndStatus, LinkId, LinkKind, LinkState, LinkStatus};
use server::mailbox::{ControlHandle, LoopEnded, LoopQuery, LoopView, TakeTopology};
use sha2::{Digest, Sha256};

use super::secrets;
use crate::error::ControlError;
use crate::lists::scope;
use crate::page::{EmitRow, emit_page};

/// One query takes at most this many links from each front end.
const LINKS_PER_QUERY: usize = 128;

/// The links that follow this one.
struct ReportLinks(Option<LinkId>);

impl LoopQuery for ReportLinks {
    type Answer = Vec<LinkStatus>;

    fn answer(self, view: &mut LoopView<'_>) -> Vec<LinkStatus> {
        let mut links = Vec::new();
        for frontend in view.event_loop.frontends.each() {
            links.extend(frontend.link_reports(self.0.as_ref(), LINKS_PER_QUERY));
        }
        links.sort_by(|one, other| one.id.cmp(&other.id));
        links.truncate(LINKS_PER_QUERY);
        links
    }
}

/// All links, sorted by id.
pub(super) fn links(handle: &ControlHandle) -> Result<Vec<LinkStatus>, LoopEnded> {
    let mut links: Vec<LinkStatus> = Vec::new();
    loop {
        let next = handle.ask(ReportLinks(links.last().map(|link| link.id.clone())))?;
        let is_last = next.len() < LINKS_PER_QUERY;
        links.extend(next);
        if is_last {
            return Ok(links);
        }
    }
}

/// Without a virtual host in the request, those of all.
pub(crate) fn list(
    handle: &ControlHandle,
    request: &ListRequest,
    emit: EmitRow<'_>,
) -> Result<usize, ControlError> {
    let topology = handle.ask(TakeTopology)?;
    let mut rows = rows(handle, &topology)?;
    if let Some(vhost) = &request.vhost {
        scope(&topology, vhost)?;
        rows.retain(|row| row.vhost == *vhost);
    }
    rows.retain(|row| request.matches(&[&row.name]));
    emit_page(request, &rows, emit, |slice| {
        Ok(slice.iter().copied().cloned().collect())
    })
}

/// All bridges, sorted by virtual host, name and kind.
pub fn rows(handle: &ControlHandle, topology: &Topology) -> Result<Vec<BridgeRow>, LoopEnded> {
    let mut rows = BTreeMap::new();
    for namespace in topology.namespaces() {
        let vhost = &*namespace.spec.name;
        for kind in BridgeKind::COMPONENTS {
            for parameter in topology.scope(namespace.id).parameters_of(kind.name()) {
                let row = defined_row(vhost, kind, parameter);
                rows.insert((vhost, parameter.name.clone(), kind), row);
            }
        }
    }
    for link in links(handle)? {
        let (vhost, kind) = (
            topology.namespace_name(link.id.namespace),
            bridge_kind(link.id.kind),
        );
        let key = (vhost, link.id.bridge.clone(), kind);
        let row = match kind {
            BridgeKind::Network => Some(
                rows.entry(key)
                    .or_insert_with(|| idle_row(vhost, kind, &link.id.bridge)),
            ),
            // The link of a deleted definition is ending.
            _ => rows.get_mut(&key),
        };
        if let Some(row) = row {
            add_link(row, link_row(topology, link));
        }
    }
    Ok(rows.into_values().collect())
}

fn idle_row(vhost: &str, kind: BridgeKind, name: &str) -> BridgeRow {
    BridgeRow {
        name: name.to_owned(),
        vhost: vhost.to_owned(),
        kind,
        state: BridgeState::Idle,
        reason: None,
        forwarded: 0,
        unconfirmed: 0,
        creator: None,
        definition: None,
        links: Vec::new(),
    }
}

fn defined_row(vhost: &str, kind: BridgeKind, parameter: &ComponentParameter) -> BridgeRow {
    let lacking = parameter
        .paused
        .then(|| secrets::lacking_password(parameter));
    BridgeRow {
        state: match parameter.paused {
            true => BridgeState::Paused,
            false => BridgeState::Idle,
        },
        reason: (lacking.flatten()).map(|uri| format!("the password of {uri} is missing")),
        creator: parameter.creator.as_deref().map(str::to_owned),
        definition: Some(secrets::masked(parameter)),
        ..idle_row(vhost, kind, &parameter.name)
    }
}

fn add_link(row: &mut BridgeRow, link: LinkRow) {
    if link.state > row.state {
        (row.state, row.reason) = (link.state, link.reason.clone());
    }
    row.forwarded += link.forwarded;
    row.unconfirmed += link.unconfirmed;
    row.links.push(link);
}

pub(super) fn bridge_kind(kind: LinkKind) -> BridgeKind {
    match kind {
        LinkKind::Shovel => BridgeKind::Shovel,
        LinkKind::FederatedExchange | LinkKind::FederatedQueue => BridgeKind::FederationUpstream,
        LinkKind::Network => BridgeKind::Network,
    }
}

/// Eight hexadecimal digits, as the ids of RabbitMQ's federation links.
pub(super) fn short_id(topology: &Topology, id: &LinkId) -> String {
    let vhost = topology.namespace_name(id.namespace);
    let hash = Sha256::digest([id.kind.name(), vhost, &id.bridge, &id.link].join("\0"));
    format!(
        "{:08x}",
        u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
    )
}

fn link_row(topology: &Topology, link: LinkStatus) -> LinkRow {
    LinkRow {
        id: short_id(topology, &link.id),
        kind: link.id.kind.name().to_owned(),
        name: link.id.link.to_string(),
        state: match link.state {
            LinkState::Starting => BridgeState::Starting,
            LinkState::Running => BridgeState::Running,
            LinkState::Blocked => BridgeState::Blocked,
            LinkState::Retrying => BridgeState::Retrying,
            LinkState::Paused => BridgeState::Paused,
            LinkState::Stopped => BridgeState::Stopped,
        },
        since_ms: link.since.0,
        reason: link.reason,
        next_attempt_ms: link.next_attempt.map(|time| time.0),
        source: end_row(&link.source),
        target: end_row(&link.target),
        forwarded: link.counters.forwarded,
        forwarded_bytes: link.counters.forwarded_bytes,
        unconfirmed: link.unconfirmed,
        oldest_unconfirmed_ms: link.oldest_unconfirmed.map(|time| time.0),
        backlog: link.backlog,
        remaining: link.remaining,
        duplicates: link.counters.duplicates,
        unroutable: link.counters.unroutable,
        reconnects: link.counters.reconnects,
        refused_message: link.refused_message,
    }
}

fn end_row(end: &EndStatus) -> LinkEnd {
    let [queue, exchange, routing_key, topic, consumer_tag] = [
        &end.queue,
        &end.exchange,
        &end.routing_key,
        &end.topic,
        &end.consumer_tag,
    ]
    .map(|name| name.as_deref().map(str::to_owned));
    LinkEnd {
        protocol: end.protocol.to_owned(),
        uri: end.uri.as_ref().map(BridgeUri::without_login),
        queue,
        exchange,
        routing_key,
        topic,
        consumer_tag,
    }
}
