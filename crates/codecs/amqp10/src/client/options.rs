//! How a client logs in, and its limits. The types have no `Debug`, because of the password.

#[derive(Clone)]
pub enum Amqp10Credentials {
    Plain {
        user: String,
        password: String,
    },
    Anonymous,
    /// The certificate of the TLS connection.
    External,
    WithoutSasl,
}

#[derive(Clone)]
pub struct Amqp10ClientOptions {
    pub credentials: Amqp10Credentials,
    pub container_id: String,
    /// RabbitMQ reads `vhost:NAME`.
    pub hostname: Option<String>,
    pub desired_capabilities: Vec<String>,
    pub properties: Vec<(String, String)>,
    /// For both directions; at least 512.
    pub frame_bytes_max: u32,
    /// For a received message.
    pub message_bytes_max: usize,
    /// A larger message is no error, but is delivered as a part of it that is above the limit, too.
    pub truncates_messages: bool,
    /// In frames. The client renews it at half.
    pub session_window: u32,
    /// 0 asks for no heartbeats.
    pub idle_timeout_ms: u32,
}

impl Default for Amqp10ClientOptions {
    /// The user `guest`, without heartbeats.
    fn default() -> Self {
        Amqp10ClientOptions {
            credentials: Amqp10Credentials::Plain {
                user: "guest".into(),
                password: "guest".into(),
            },
            container_id: "troika".into(),
            hostname: None,
            desired_capabilities: Vec::new(),
            properties: Vec::new(),
            frame_bytes_max: 128 << 10,
            message_bytes_max: 128 << 20,
            truncates_messages: false,
            session_window: 1 << 16,
            idle_timeout_ms: 0,
        }
    }
}
