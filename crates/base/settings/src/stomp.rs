//! `[stomp]`: RabbitMQ's dialect of STOMP. The keys are those of RabbitMQ's plugins.

use crate::{StorePassword, section};

section! {
    pub struct StompConfig {
        /// A client whose CONNECT has no `host` enters this virtual host, unless its user has a home.
        default_vhost: Option<String>, unset("`listeners.openwire_vhost`");
        /// A client whose CONNECT has no `login` logs in as this user. The default is `guest` if the server is set up
        /// like RabbitMQ, without `access.anonymous_networks`.
        default_user: Option<String>;
        /// The default user logs in with this password, which is `guest` where that user defaults to `guest`.
        default_password: Option<StorePassword>;
        /// A client may begin without a CONNECT frame.
        implicit_connect: bool;
        /// A client without `login` is the user of its certificate. The default is `false` if the server is set up like
        /// RabbitMQ.
        ssl_cert_login: bool = true;
        /// A client logs in with the credentials of its WebSocket's HTTP request, instead of those of CONNECT.
        use_http_auth: bool;
        /// A client over WebSocket gets only binary messages. Otherwise a frame that is UTF-8 is a text message.
        binary_websocket: bool;
        /// The destinations below `/topic/` use this exchange.
        default_topic_exchange: String = "amq.topic".into();
        /// A NACK without the header `requeue` returns the message to its queue.
        default_nack_requeue: bool = true;
        /// The CONNECTED frame has no header `server`.
        hide_server_info: bool;
        /// A client may send frames up to this size.
        max_frame_size: usize = StompConfig::FRAME_BYTES_MAX, range(1024..=StompConfig::FRAME_BYTES_MAX as u64),
            unit("bytes");
        /// A subscription may ask for a prefetch up to this one.
        max_prefetch_count: u16 = 65_535, range(1..=65_535);
        /// A client must log in within this time.
        login_timeout: u64 = 10_000, range(1..), unit("milliseconds");
    }
}

impl StompConfig {
    pub const FRAME_BYTES_MAX: usize = 100 << 20;

    /// The name and the password for a client that sends none.
    pub fn default_login(&self) -> Option<(&str, &str)> {
        Some((
            self.default_user.as_deref()?,
            self.default_password.as_ref()?.0.as_str(),
        ))
    }

    /// Checks what types and ranges cannot express. The error names the key.
    pub fn check(&self) -> Result<(), String> {
        let wrong = |text: &str| Err(format!("stomp.{text}"));
        if self.default_user.is_some() != self.default_password.is_some() {
            return wrong("default_user and stomp.default_password need each other");
        }
        if self.default_vhost.as_deref() == Some("") {
            return wrong("default_vhost must not be empty");
        }
        if !(1..=255).contains(&self.default_topic_exchange.len()) {
            return wrong("default_topic_exchange must have 1 to 255 bytes");
        }
        Ok(())
    }
}
