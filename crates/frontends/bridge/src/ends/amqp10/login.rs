//! What the URI of an AMQP 1.0 end says, with the options of RabbitMQ's shovels.

use std::ops::RangeInclusive;

use amqp10::MIN_MAX_FRAME_SIZE;
use amqp10::client::{Amqp10ClientOptions, Amqp10Credentials};
use gateway::bridges::{BridgeUri, PASSWORD_MASK, UriScheme};
use gateway::dial::{Endpoint, EndpointTls};
use gateway::frontend::Protocol;

use crate::uris::endpoint;

/// Like the heartbeat of an AMQP 0-9-1 end.
const IDLE_TIMEOUT_MS: u32 = 10_000;
const IDLE_TIMEOUT_MS_MIN: u32 = 500;
/// The longest text of a peer in a status.
const TEXT_CHARS_MAX: usize = 500;

/// A broker, and how to log in there.
pub(crate) struct Amqp10Remote {
    pub endpoint: Endpoint,
    /// An empty container id is chosen anew for each connection.
    pub(super) options: Amqp10ClientOptions,
}

impl Amqp10Remote {
    /// Refuses options that are unknown or out of range. No error quotes the URI.
    pub fn of(uri: &BridgeUri, connection_name: &str) -> Result<Amqp10Remote, String> {
        if !matches!(uri.scheme(), UriScheme::Amqp | UriScheme::Amqps) {
            return Err("with amqp10 it begins with amqp:// or amqps://".into());
        }
        let host = uri.host();
        let host =
            host.ok_or("with amqp10 it has a host; the protocol for this broker is local")?;
        let vhost = uri.path().filter(|path| !path.is_empty());
        let properties = [
            ("product", "Troika"),
            ("version", env!("CARGO_PKG_VERSION")),
            ("connection_name", connection_name),
        ];
        let mut options = Amqp10ClientOptions {
            credentials: credentials(uri)?,
            container_id: String::new(),
            hostname: Some(vhost.map_or(host.into(), |vhost| format!("vhost:{vhost}"))),
            properties: properties
                .map(|(key, text)| (key.into(), text.into()))
                .into(),
            idle_timeout_ms: IDLE_TIMEOUT_MS,
            truncates_messages: true,
            ..Amqp10ClientOptions::default()
        };
        for (name, value) in uri.options() {
            let number = |range: RangeInclusive<u32>| {
                let (low, high) = (range.start(), range.end());
                let number = value.parse().ok().filter(|number| range.contains(number));
                number.ok_or_else(|| format!("the option {name} is a number from {low} to {high}"))
            };
            match name {
                "idle_time_out" if value == "0" => options.idle_timeout_ms = 0,
                "idle_time_out" => {
                    options.idle_timeout_ms = number(IDLE_TIMEOUT_MS_MIN..=u32::MAX)?
                }
                "max_frame_size" => {
                    let asked = number(MIN_MAX_FRAME_SIZE..=u32::MAX)?;
                    options.frame_bytes_max = options.frame_bytes_max.min(asked);
                }
                "hostname" if vhost.is_some() => {
                    return Err("it has either a path or the option hostname".into());
                }
                "hostname" => options.hostname = Some(value.into()),
                "container_id" => options.container_id = value.into(),
                "sasl" => {}
                _ if EndpointTls::has_option(name) => {}
                _ => return Err(format!("the option {name:?} is not supported with amqp10")),
            }
        }
        let endpoint = Endpoint {
            protocol: Protocol::Amqp10,
            ..endpoint(uri)?
        };
        Ok(Amqp10Remote { endpoint, options })
    }

    /// A text of the peer, which may repeat what it was sent.
    pub(super) fn shown(&self, text: &str) -> String {
        let masked = match &self.options.credentials {
            // Masking another password would hide the user's name, or parts of ordinary words.
            Amqp10Credentials::Plain { user, password }
                if password != user && password.len() >= 6 =>
            {
                text.replace(password, PASSWORD_MASK)
            }
            Amqp10Credentials::Plain { .. }
            | Amqp10Credentials::Anonymous
            | Amqp10Credentials::External
            | Amqp10Credentials::WithoutSasl => text.into(),
        };
        masked.chars().take(TEXT_CHARS_MAX).collect()
    }
}

fn credentials(uri: &BridgeUri) -> Result<Amqp10Credentials, String> {
    match (uri.option("sasl"), uri.user(), uri.password()) {
        (Some("anon"), ..) | (None, None, _) => Ok(Amqp10Credentials::Anonymous),
        (Some("external"), ..) => Ok(Amqp10Credentials::External),
        (Some("plain") | None, Some(user), Some(password)) => Ok(Amqp10Credentials::Plain {
            user: user.into(),
            password: password.expose().into(),
        }),
        (Some("plain") | None, ..) => Err("a plain login needs a user and a password".into()),
        (Some(_), ..) => Err("the option sasl is plain, anon or external".into()),
    }
}
