//! The ways of messages through a virtual host, from publishers to consumers. Rates are per second.

use serde::Serialize;

use crate::bridge::{BridgeKind, BridgeState};

/// It has the busiest objects, and one node for each family of the others.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FlowGraph {
    pub nodes: Vec<FlowNode>,
    pub edges: Vec<FlowEdge>,
    /// The quietest edges, which are left out.
    pub more_edges: usize,
    /// Publishers are found only while somebody asks. The next answer has them.
    pub is_measuring: bool,
    /// The rates of publishers come from a sample of their messages.
    pub is_estimate: bool,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FlowNode {
    /// For edges, and for the parameter `focus`.
    pub id: String,
    pub kind: FlowNodeKind,
    /// 0: where messages come from. 1: exchanges and topics. 2: queues and groups. 3: where they go.
    pub column: u8,
    /// Ends with `*` for clients with numbered names. Empty for the clients that the user may not see, or that have
    /// left. For a folded node, how its names begin; empty for the rest of a column.
    pub name: String,
    /// The number of objects that it stands for, if it is folded.
    pub folded: Option<usize>,
    /// The type of an exchange or queue, the protocol of a client or topic, or the peer of a bridge.
    pub detail: Option<String>,
    /// Published or forwarded messages; for a consumer, delivered ones.
    pub rate: f64,
    /// The messages of a queue, or the lag of a group.
    pub backlog: Option<u64>,
    /// Of a node of clients.
    pub connections: Option<usize>,
    /// Of a bridge, like `state`.
    pub bridge_kind: Option<BridgeKind>,
    pub state: Option<BridgeState>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FlowNodeKind {
    Publisher,
    Exchange,
    Topic,
    Queue,
    Stream,
    Subscription,
    Group,
    Consumer,
    Bridge,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FlowEdge {
    pub from: String,
    pub to: String,
    /// The way of dead letters.
    pub is_dead_letter: bool,
    /// The way to an alternate exchange, for the messages that match no binding.
    pub is_alternate: bool,
    /// `null` if it is not counted.
    pub rate: Option<f64>,
    /// The first keys of its bindings.
    pub keys: Vec<String>,
}
