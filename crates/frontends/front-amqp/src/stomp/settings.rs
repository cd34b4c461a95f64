//! Settings of RabbitMQ's dialect of STOMP.

use declarations::activemq::names::TOPICS;
use stomp::StompLimits;

/// Settings of RabbitMQ's dialect of STOMP.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RabbitmqStompSettings {
    /// For a CONNECT without `host`.
    pub default_vhost: String,
    /// That of JMS clients. A client without a user enters only this one and the default one.
    pub jms_vhost: String,
    /// For a CONNECT without `login`: name and password.
    pub default_user: Option<(String, String)>,
    /// Any other frame than CONNECT logs the client in.
    pub implicit_connect: bool,
    /// A client without `login` is the user of its certificate.
    pub cert_login: bool,
    /// The credentials of a WebSocket's HTTP request replace those of CONNECT.
    pub http_login: bool,
    /// The exchange of `/topic/`.
    pub topic_exchange: String,
    /// For a NACK without `requeue`.
    pub nack_requeues: bool,
    /// CONNECTED has no header `server`.
    pub hides_server: bool,
    pub frame_bytes_max: usize,
    pub body_bytes_max: usize,
    pub login_limit_ms: u64,
}

impl Default for RabbitmqStompSettings {
    fn default() -> RabbitmqStompSettings {
        RabbitmqStompSettings {
            default_vhost: "/".into(),
            jms_vhost: "/".into(),
            default_user: None,
            implicit_connect: false,
            cert_login: true,
            http_login: false,
            topic_exchange: TOPICS.into(),
            nack_requeues: true,
            hides_server: false,
            frame_bytes_max: StompLimits::default().frame_bytes_max,
            body_bytes_max: usize::MAX,
            login_limit_ms: 10_000,
        }
    }
}
