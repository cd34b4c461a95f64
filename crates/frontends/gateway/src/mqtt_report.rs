//! What operators ask of the MQTT front end alone. Sessions and their subscriptions are in the topology: see
//! [`declarations::mqtt_sessions`].

use std::sync::Arc;

use broker::id::{NamespaceId, QueueId, SessionId};

/// No method walks the connections.
pub trait OperatedMqtt {
    /// `None` unless the client has its session.
    fn client_report(&self, session: SessionId) -> Option<MqttClientReport>;

    fn connection_of(&self, namespace: NamespaceId, client_id: &str) -> Option<SessionId>;

    fn mqtt_counters(&self) -> MqttCounters;
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MqttClientReport {
    pub client_id: Arc<str>,
    /// `3.1`, `3.1.1` or `5.0`.
    pub version: &'static str,
    /// 0: none.
    pub keep_alive_s: u16,
    /// 0: the session ends with the connection. `u32::MAX`: never.
    pub session_expiry_s: u32,
    pub clean_start: bool,
    /// A session without expiry has none before its first SUBSCRIBE.
    pub queue: Option<QueueId>,
    pub subscriptions: usize,
    /// How many deliveries may be unacknowledged.
    pub window: u16,
    /// Deliveries whose acknowledgement is not complete.
    pub unacknowledged: usize,
    /// Messages of the client with QoS 2 that wait for their PUBREL.
    pub unreleased: usize,
    pub will_topic: Option<Box<str>>,
}

/// Events are counted since the lead began.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MqttCounters {
    /// The connected clients of 3.1, 3.1.1 and 5.
    pub connections: [u64; 3],
    /// Their subscriptions.
    pub subscriptions: u64,
    /// Wills that wait for their delay, or for their clients to return to a new lead.
    pub waiting_wills: u64,
    pub published_wills: u64,
    pub takeovers: u64,
    pub keep_alive_timeouts: u64,
    pub malformed_packets: u64,
    /// Messages of clients that were refused, for any reason.
    pub refused_publishes: u64,
    /// Deliveries above the Maximum Packet Size of their client.
    pub oversized_deliveries: u64,
    /// Deliveries that no-local, the rule for `$` or a missing right has excluded.
    pub excluded_deliveries: u64,
}
