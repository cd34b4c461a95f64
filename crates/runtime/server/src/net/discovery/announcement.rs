//! The datagram by which an ActiveMQ broker announces itself:
//!
//! ```text
//! default.ActiveMQ-4.alive.%localhost%tcp://10.0.0.7:61616
//! group              or dead  unused  URI
//! ```

use std::net::IpAddr;

use config::is_host_name;
use gateway::dial::{Endpoint, EndpointTls};
use gateway::frontend::Protocol;

const KIND: &str = ".ActiveMQ-4.";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Announcement {
    /// `false` in the last one of a broker.
    pub is_alive: bool,
    /// The endpoint needs the allow-list, and has no TLS option: anybody can send a datagram.
    pub endpoint: Endpoint,
}

impl Announcement {
    /// `None` if it is malformed, of another group, or for a transport without OpenWire.
    pub fn decode(datagram: &[u8], group: &str) -> Option<Announcement> {
        let text = str::from_utf8(datagram).ok()?;
        let (state, rest) = text
            .strip_prefix(group)?
            .strip_prefix(KIND)?
            .split_once(".%")?;
        let is_alive = match state {
            "alive" => true,
            "dead" => false,
            _ => return None,
        };
        let (_, uri) = rest.split_once('%')?;
        let endpoint = endpoint_of(uri)?;
        Some(Announcement { is_alive, endpoint })
    }

    pub fn encode(&self, group: &str) -> String {
        let state = if self.is_alive { "alive" } else { "dead" };
        let scheme = self.endpoint.tls.as_ref().map_or("tcp", |_| "ssl");
        format!(
            "{group}{KIND}{state}.%localhost%{scheme}://{}",
            self.endpoint
        )
    }
}

/// The endpoint of a broker, as others decode it.
pub(super) fn announced(host: &str, port: u16, tls: Option<EndpointTls>) -> Endpoint {
    Endpoint {
        tls,
        needs_allow_list: true,
        ..Endpoint::new(Protocol::Openwire, host, port)
    }
}

/// Ignores path and options.
fn endpoint_of(uri: &str) -> Option<Endpoint> {
    let (scheme, rest) = uri.split_once("://")?;
    let tls = match scheme {
        "tcp" | "nio" | "auto" | "auto+nio" => None,
        "ssl" | "nio+ssl" | "auto+ssl" | "auto+nio+ssl" => Some(EndpointTls::default()),
        _ => return None,
    };
    let (host, port) = rest.split(['/', '?']).next()?.rsplit_once(':')?;
    let endpoint = announced(host, port.parse().ok()?, tls);
    let is_host = endpoint.host.parse::<IpAddr>().is_ok() || is_host_name(&endpoint.host);
    is_host.then_some(endpoint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recode(text: &[u8]) -> Option<String> {
        Announcement::decode(text, "g").map(|it| it.encode("g"))
    }

    #[test]
    fn only_transport_host_and_port_are_taken() {
        for (heard, meant) in [
            ("alive.%localhost%tcp://mq:1", "alive.%localhost%tcp://mq:1"),
            ("dead.%b%nio://[::1]:1/", "dead.%localhost%tcp://[::1]:1"),
            (
                "alive.%%auto+ssl://mq:1?verifyHostName=false&a=b:2",
                "alive.%localhost%ssl://mq:1",
            ),
        ] {
            let heard = format!("g.ActiveMQ-4.{heard}");
            assert_eq!(
                recode(heard.as_bytes()),
                Some(format!("g.ActiveMQ-4.{meant}"))
            );
        }
        for text in [
            "h.ActiveMQ-4.alive.%b%tcp://mq:1",
            "gg.ActiveMQ-4.alive.%b%tcp://mq:1",
            "g.ActiveMQ-4.well.%b%tcp://mq:1",
            "g.ActiveMQ-4.alive.%b%stomp://mq:1",
            "g.ActiveMQ-4.alive.%b%static:(tcp://mq:1)",
            "g.ActiveMQ-4.alive.%b%tcp://ann@mq:1",
            "g.ActiveMQ-4.alive.%b%tcp://mq",
            "g.ActiveMQ-4.alive.%b%tcp://mq:65536",
        ] {
            assert_eq!(recode(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn whatever_is_decoded_from_a_damaged_datagram_is_stable() {
        let whole = b"g.ActiveMQ-4.alive.%localhost%ssl://[fd00::1]:61617?a=b";
        for (at, byte) in (0..whole.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
            let mut damaged = whole.to_vec();
            damaged[at] = byte;
            for text in [&damaged[..], &damaged[..=at]]
                .into_iter()
                .filter_map(recode)
            {
                assert_eq!(recode(text.as_bytes()), Some(text));
            }
        }
    }
}
