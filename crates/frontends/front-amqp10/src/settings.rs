//! Settings of the AMQP 1.0 front end, and its limits.

use gateway::Interceptors;
use settings::AmqpConfig;

/// A user's share of the links of all connections.
pub(crate) const USER_LINKS_MAX: usize = 1_000_000;
/// The longest container id, link name and address.
pub(crate) const NAME_BYTES_MAX: usize = 4096;
/// The longest routing key, as in AMQP 0-9-1.
pub(crate) const KEY_BYTES_MAX: usize = 255;
/// A link with this many unsettled deliveries gets no more, whatever its credit.
pub(crate) const UNSETTLED_PER_LINK_MAX: u32 = 1_000_000;
/// The unfinished messages of a connection, unless a single message may be larger.
pub(crate) const UNFINISHED_BYTES_MAX: usize = 64 << 20;
/// While the deliveries that wait for session windows exceed this, no link of the connection gets more.
pub(crate) const BACKLOG_BYTES_MAX: usize = 16 << 20;
/// A connection that sends more than this during an alarm is not read until the alarm ends. Credit cannot be taken
/// back: go-amqp computes an unlimited one if messages are in flight.
pub(crate) const ALARM_BYTES_MAX: usize = 4 << 20;
/// The shortest idle time-out that a client may ask for.
pub(crate) const IDLE_TIMEOUT_MS_MIN: u32 = 100;
/// How long the peer has to answer the server's close, or to read a refusal.
pub(crate) const CLOSE_GRACE_MS: u64 = 3_000;

#[derive(Clone, PartialEq, Debug)]
pub struct Amqp10Settings {
    pub amqp: AmqpConfig,
    /// Also the server's container id.
    pub node_name: String,
    pub interceptors: Interceptors,
    /// Ports, each with the number of connections that it may have at one address.
    pub port_limits: Vec<(u16, usize)>,
    /// Links per connection.
    pub links_max: usize,
    /// A user's share of the unfinished messages of all connections, unless a single message may be larger.
    pub user_unfinished_bytes_max: usize,
}

impl Default for Amqp10Settings {
    fn default() -> Amqp10Settings {
        Amqp10Settings {
            amqp: AmqpConfig::default(),
            node_name: "rabbit@localhost".into(),
            interceptors: Interceptors::default(),
            port_limits: Vec::new(),
            links_max: 65_536,
            user_unfinished_bytes_max: 1 << 30,
        }
    }
}

impl Amqp10Settings {
    /// A connection is closed after this much silence; 0 for never.
    pub(crate) fn idle_timeout_ms(&self) -> u32 {
        u32::from(self.amqp.heartbeat) * 1000
    }

    /// Sessions per connection; 0 for the protocol's limit.
    pub(crate) fn sessions_max(&self) -> u16 {
        match self.amqp.session_max_per_connection {
            0 => self.amqp.channel_max,
            chosen => chosen,
        }
    }

    pub(crate) fn highest_channel(&self) -> u16 {
        self.sessions_max().wrapping_sub(1)
    }

    pub(crate) fn unfinished_share(&self) -> usize {
        self.user_unfinished_bytes_max
            .max(self.amqp.max_message_size as usize)
    }

    pub(crate) fn highest_handle(&self) -> u32 {
        let links_max = self.links_max.min(self.amqp.link_max_per_session);
        u32::try_from(links_max.saturating_sub(1)).unwrap_or(u32::MAX)
    }
}
