//! `[stream]`: the settings of the stream protocol, under the names of RabbitMQ's plugin.

use crate::{U32_MAX, section};

/// The most for a frame, and for a batch once it is unpacked.
const BYTES_MAX: u64 = 256 << 20;
/// One change of the topology holds this many streams with their bindings.
const PARTITIONS_MAX: u64 = 2000;
const HOST_BYTES_MAX: usize = 255;

section! {
    pub struct StreamConfig {
        /// The clients of this node are told to connect to this host.
        advertised_host: Option<String>, unset("the address that the client has reached");
        /// The clients of this node are told to connect to this port.
        advertised_port: Option<u16>, range(1..=65_535), unset("the port that the client has reached");
        /// The TLS clients of this node are told to connect to this host.
        advertised_tls_host: Option<String>, unset("`stream.advertised_host`");
        /// The TLS clients of this node are told to connect to this port.
        advertised_tls_port: Option<u16>, range(1..=65_535), unset("the port that the client has reached");
        /// The server offers this maximum frame size to clients.
        frame_max: u32 = 1 << 20, range(8 << 10..=BYTES_MAX), unit("bytes");
        /// Before it opens a virtual host, a client may send frames up to this size.
        initial_frame_max: u32 = 8 << 10, range(1 << 10..=1 << 20), unit("bytes");
        /// The server suggests this heartbeat interval, or no heartbeats with 0.
        heartbeat: u16 = 60, unit("seconds");
        /// A connection with this many unconfirmed messages is blocked.
        initial_credits: usize = 50_000, range(1..=U32_MAX);
        /// A blocked connection is read again when more than this many of its messages are confirmed.
        credits_required_for_unblocking: usize = 12_500, range(0..=U32_MAX);
        /// A super stream may have this many partitions.
        max_super_stream_partitions: usize = 1000, range(0..=PARTITIONS_MAX);
        /// A sub-entry batch may have this size once it is decompressed.
        max_uncompressed_sub_entry_batch_size: u32 = 64 << 20, range(0..=BYTES_MAX), unit("bytes");
    }
}

impl StreamConfig {
    /// Whether a client could dial this.
    pub fn is_host(text: &str) -> bool {
        let is_of_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        text.parse::<std::net::IpAddr>().is_ok()
            || ((1..=HOST_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_of_name))
    }

    /// Checks what types and ranges cannot express. The error names the key.
    pub fn check(&self) -> Result<(), String> {
        for (key, host) in [
            ("advertised_host", &self.advertised_host),
            ("advertised_tls_host", &self.advertised_tls_host),
        ] {
            if !host.as_deref().is_none_or(StreamConfig::is_host) {
                return Err(format!(
                    "stream.{key} must be a host name or an IP address, without a port"
                ));
            }
        }
        Ok(())
    }
}
