//! Where a front end connects to. An endpoint has no credentials, so it may be printed.

use std::fmt;

use super::EndpointTls;
use crate::frontend::Protocol;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Endpoint {
    /// What the front end is going to speak.
    pub protocol: Protocol,
    /// A name or an IP address, without brackets.
    pub host: Box<str>,
    pub port: u16,
    /// `None` for plain TCP.
    pub tls: Option<EndpointTls>,
    /// No administrator has chosen the endpoint, so it is dialled only if an allow-list contains it.
    pub needs_allow_list: bool,
    /// The broker itself needs this peer, and its configuration names it. The rules for bridges and the limits of
    /// connections do not apply, and operators neither see nor close the connection. At a stop, the front end has a
    /// second to close it.
    pub is_internal: bool,
}

impl Endpoint {
    /// Plain TCP, chosen by an administrator. An IPv6 address may be in brackets.
    pub fn new(protocol: Protocol, host: &str, port: u16) -> Endpoint {
        let bare = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        Endpoint {
            protocol,
            host: bare.unwrap_or(host).into(),
            port,
            tls: None,
            needs_allow_list: false,
            is_internal: false,
        }
    }
}

/// `HOST:PORT`.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (host, port) = (self.host.escape_debug(), self.port);
        match self.host.contains(':') {
            true => write!(f, "[{host}]:{port}"),
            false => write!(f, "{host}:{port}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_prints_as_one_line() {
        for (host, shown) in [
            ("mq.example", "mq.example:5672"),
            ("[::1]", "[::1]:5672"),
            ("::1", "[::1]:5672"),
            ("a\nb", "a\\nb:5672"),
        ] {
            assert_eq!(Endpoint::new(Protocol::Amqp, host, 5672).to_string(), shown);
        }
    }
}
