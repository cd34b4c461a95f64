//! The address at which a peer takes clients.

use std::net::{IpAddr, SocketAddr};

use gateway::dial::Endpoint;
use gateway::frontend::Peer;

const HOST_BYTES_MAX: usize = 255;

/// Only a host and a port: other transports and options in a URL can make a client load files and classes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PeerUrl {
    pub is_encrypted: bool,
    /// An IPv6 address has its brackets.
    host: Box<str>,
    port: u16,
}

impl PeerUrl {
    /// Reads the URL in a BrokerInfo.
    pub fn parse(url: &str) -> Option<PeerUrl> {
        let (scheme, rest) = url.split_once("://")?;
        let is_encrypted = match scheme {
            "tcp" | "nio" | "auto" | "auto+nio" => false,
            "ssl" | "nio+ssl" | "auto+ssl" | "auto+nio+ssl" => true,
            _ => return None,
        };
        let (host, port) = rest.split(['/', '?']).next()?.rsplit_once(':')?;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
        let url = PeerUrl {
            is_encrypted,
            host: host.into(),
            port: port.parse().ok()?,
        };
        ((1..=HOST_BYTES_MAX).contains(&host.len()) && host.bytes().all(is_allowed)).then_some(url)
    }

    /// The name that was dialled with TLS is the one in the peer's certificate.
    pub fn of_encrypted(endpoint: &Endpoint) -> Option<PeerUrl> {
        endpoint.tls.as_ref()?;
        PeerUrl::parse(&format!("ssl://{endpoint}"))
    }

    /// A client on another machine finds a peer on this machine at the address that it has dialled.
    pub fn shown_to(&self, client: &Peer) -> String {
        let scheme = if self.is_encrypted { "ssl" } else { "tcp" };
        let ip = self.host.trim_matches(['[', ']']).parse::<IpAddr>();
        let is_local = ip.map_or(&*self.host == "localhost", |ip| ip.is_loopback());
        match is_local && !client.reached_ip().is_loopback() {
            true => format!(
                "{scheme}://{}",
                SocketAddr::new(client.reached_ip(), self.port)
            ),
            false => format!("{scheme}://{}:{}", self.host, self.port),
        }
    }
}

#[cfg(test)]
mod tests {
    use gateway::frontend::Protocol;

    use super::*;

    #[test]
    fn only_a_host_and_a_port_reach_a_client() {
        let client = Peer {
            protocol: Protocol::Openwire,
            remote: "10.0.0.9:5000".parse().unwrap(),
            local: "10.0.0.1:61616".parse().unwrap(),
        };
        for (url, shown) in [
            (
                "nio://b.example:1?maximumConnections=9",
                Some("tcp://b.example:1"),
            ),
            (
                "auto+nio+ssl://[2001:db8::1]:2/x",
                Some("ssl://[2001:db8::1]:2"),
            ),
            ("tcp://localhost:3", Some("tcp://10.0.0.1:3")),
            ("tcp://[::1]:4", Some("tcp://10.0.0.1:4")),
            ("vm://b:1?brokerConfig=xbean:b.xml", None),
            ("tcp://a,vm:b:1", None),
            ("tcp://:1", None),
            ("tcp://b:65536", None),
            ("tcp://b", None),
        ] {
            let found = PeerUrl::parse(url).map(|url| url.shown_to(&client));
            assert_eq!(found.as_deref(), shown, "{url}");
        }
    }
}
