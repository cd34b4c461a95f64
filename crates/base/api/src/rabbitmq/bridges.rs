//! The status of shovels and federation links. RabbitMQ has fewer states: a link that waits for its next attempt,
//! has stopped or is paused is `terminated` as a shovel, and `error` or `shutdown` in federation.

use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;

use crate::bridge::{BridgeKind, BridgeRow, BridgeState, LinkEndReport, LinkRow};

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitShovel {
    pub node: String,
    pub name: String,
    pub vhost: String,
    /// `dynamic`, or `static` for one that is a setting.
    pub r#type: &'static str,
    /// `starting`, `running` or `terminated`.
    pub state: &'static str,
    /// When the state began, in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// RabbitMQ has these fields only while a shovel runs.
    #[serde(flatten)]
    pub link: Option<ShovelLink>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShovelLink {
    /// `running` or `blocked`.
    pub blocked_status: &'static str,
    /// Messages that are taken, but not confirmed.
    pub pending: u64,
    pub forwarded: u64,
    /// Messages that it has yet to take before it deletes itself.
    pub remaining: RemainingMessages,
    /// The same, with those that are not confirmed.
    pub remaining_unacked: RemainingMessages,
    pub src_protocol: String,
    pub src_uri: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub src_queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub src_exchange: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub src_exchange_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub src_topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub src_address: Option<String>,
    pub dest_protocol: String,
    pub dest_uri: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dest_queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dest_exchange: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dest_exchange_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dest_topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dest_address: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum RemainingMessages {
    Count(u64),
    /// `unlimited`
    Word(&'static str),
}

impl RabbitShovel {
    /// `None` for another kind of bridge.
    pub fn of(bridge: &BridgeRow, node: &str) -> Option<RabbitShovel> {
        let link = bridge.links.first();
        (bridge.kind == BridgeKind::Shovel).then(|| RabbitShovel {
            node: node.to_owned(),
            name: bridge.name.clone(),
            vhost: bridge.vhost.clone(),
            r#type: if link.is_some_and(|it| !it.name.is_empty()) {
                "static"
            } else {
                "dynamic"
            },
            state: RabbitShovel::state(bridge.state),
            timestamp: link.map(timestamp),
            reason: reason(bridge.state, &bridge.reason),
            link: link.map(ShovelLink::of),
        })
    }

    pub const fn state(state: BridgeState) -> &'static str {
        match state {
            BridgeState::Idle | BridgeState::Starting => "starting",
            BridgeState::Running | BridgeState::Blocked => "running",
            BridgeState::Paused | BridgeState::Retrying | BridgeState::Stopped => "terminated",
        }
    }
}

impl ShovelLink {
    fn of(link: &LinkRow) -> ShovelLink {
        let remaining = |taken: u64| match link.remaining {
            Some(count) => RemainingMessages::Count(count.saturating_sub(taken)),
            None => RemainingMessages::Word("unlimited"),
        };
        let (source, target) = (link.source.clone(), link.target.clone());
        ShovelLink {
            blocked_status: match link.state == BridgeState::Blocked {
                true => "blocked",
                false => "running",
            },
            pending: link.unconfirmed,
            forwarded: link.forwarded,
            remaining: remaining(link.unconfirmed),
            remaining_unacked: remaining(0),
            src_uri: uri(&source),
            src_protocol: source.protocol,
            src_queue: source.queue,
            src_exchange: source.exchange,
            src_exchange_key: source.routing_key,
            src_topic: source.topic,
            src_address: source.address,
            dest_uri: uri(&target),
            dest_protocol: target.protocol,
            dest_queue: target.queue,
            dest_exchange: target.exchange,
            dest_exchange_key: target.routing_key,
            dest_topic: target.topic,
            dest_address: target.address,
        }
    }
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitFederationLink {
    pub node: String,
    pub vhost: String,
    pub upstream: String,
    pub id: String,
    /// `exchange` or `queue`.
    pub r#type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exchange: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upstream_exchange: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upstream_queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer_tag: Option<String>,
    /// `starting`, `running`, `error` or `shutdown`.
    pub status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    pub uri: String,
    /// When the status began, in UTC.
    pub timestamp: String,
}

impl RabbitFederationLink {
    /// None for another kind of bridge.
    pub fn all_of(bridge: &BridgeRow, node: &str) -> Vec<RabbitFederationLink> {
        let of_link = |link: &LinkRow| {
            let is_queue = link.kind == "federated-queue";
            let of_queue = |name: Option<&String>| name.filter(|_| is_queue).cloned();
            let of_exchange = |name: Option<&String>| name.filter(|_| !is_queue).cloned();
            RabbitFederationLink {
                node: node.to_owned(),
                vhost: bridge.vhost.clone(),
                upstream: bridge.name.clone(),
                id: link.id.clone(),
                r#type: if is_queue { "queue" } else { "exchange" },
                exchange: of_exchange(link.target.exchange.as_ref()),
                upstream_exchange: of_exchange(link.source.exchange.as_ref()),
                queue: of_queue(link.target.queue.as_ref()),
                upstream_queue: of_queue(link.source.queue.as_ref()),
                consumer_tag: of_queue(link.source.consumer_tag.as_ref()),
                status: RabbitFederationLink::status(link.state),
                error: reason(link.state, &link.reason),
                uri: uri(&link.source),
                timestamp: timestamp(link),
            }
        };
        match bridge.kind == BridgeKind::FederationUpstream {
            true => bridge.links.iter().map(of_link).collect(),
            false => Vec::new(),
        }
    }

    pub const fn status(state: BridgeState) -> &'static str {
        match state {
            BridgeState::Idle | BridgeState::Starting => "starting",
            BridgeState::Running | BridgeState::Blocked => "running",
            BridgeState::Retrying | BridgeState::Stopped => "error",
            BridgeState::Paused => "shutdown",
        }
    }

    pub fn is_down(&self) -> bool {
        !["running", "starting"].contains(&self.status)
    }
}

fn reason(state: BridgeState, reason: &Option<String>) -> Option<String> {
    let paused = (state == BridgeState::Paused).then(|| state.name().to_owned());
    reason.clone().or(paused)
}

fn uri(end: &LinkEndReport) -> String {
    end.uri.clone().unwrap_or_else(|| "amqp://".to_owned())
}

/// `2026-01-31 23:59:59`
fn timestamp(link: &LinkRow) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(link.since_ms);
    let text = humantime::format_rfc3339_seconds(time).to_string();
    text.trim_end_matches('Z').replace('T', " ")
}
