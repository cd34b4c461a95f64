//! What an operator can set. The configuration has checked all values.

/// The settings of the MQTT front end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MqttSettings {
    /// For traces.
    pub node_name: String,
    /// The address that has the topics as keys. A virtual host may lack it.
    pub exchange: String,
    /// A dot in a topic separates levels for routing, as in RabbitMQ.
    pub dots_separate: bool,
    /// Unacknowledged deliveries of a session.
    pub prefetch: u16,
    /// Also the expiry of a session of 3.x. `u32::MAX`: never.
    pub session_expiry_s_max: u32,
    /// After the login.
    pub packet_bytes_max: usize,
    /// Before the login.
    pub connect_bytes_max: usize,
    pub login_limit_ms: u64,
    pub topic_aliases_max: u16,
    /// Unfinished messages with QoS 2, in each direction.
    pub receive_max: u16,
    /// Of one session.
    pub subscriptions_max: usize,
    /// Waiting messages with QoS 0 of a session without expiry. 0: no limit.
    pub pending_max: u32,
    /// For a client that asks for none. 0: none.
    pub default_keep_alive_s: u16,
    pub retain_available: bool,
    /// A forbidden subscription or publish closes the connection, also where the protocol has an answer for it.
    pub disconnect_on_unauthorized: bool,
    pub login: MqttLoginSettings,
}

/// Who a client is, and in which virtual host it works.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MqttLoginSettings {
    /// For a client that neither its user name nor a parameter places elsewhere.
    pub vhost: String,
    /// That of JMS clients.
    pub jms_vhost: String,
    /// Otherwise a client needs a password or a certificate, wherever it is.
    pub allow_anonymous: bool,
    /// The name and password for a client that sends none.
    pub default_user: Option<(String, String)>,
    /// A client without credentials is the user of its certificate.
    pub cert_login: bool,
    /// A user name is never `vhost:user`.
    pub ignores_colons: bool,
}

impl Default for MqttSettings {
    fn default() -> MqttSettings {
        MqttSettings {
            node_name: "rabbit@localhost".into(),
            exchange: "amq.topic".into(),
            dots_separate: false,
            prefetch: 128,
            session_expiry_s_max: u32::MAX,
            packet_bytes_max: 16 << 20,
            connect_bytes_max: 64 << 10,
            login_limit_ms: 10_000,
            topic_aliases_max: 16,
            receive_max: 1024,
            subscriptions_max: 1024,
            pending_max: 1000,
            default_keep_alive_s: 0,
            retain_available: true,
            disconnect_on_unauthorized: false,
            login: MqttLoginSettings {
                vhost: "/".into(),
                jms_vhost: "/".into(),
                allow_anonymous: true,
                default_user: None,
                cert_login: true,
                ignores_colons: false,
            },
        }
    }
}
