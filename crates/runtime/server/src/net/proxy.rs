//! The PROXY protocol, versions 1 and 2: a proxy sends the address of its client before the first
//! byte of a connection. Without it, all clients of a proxy on this machine would look local.
//!
//! Only trusted proxies may send it, because a header can contain any address. The configuration
//! lists their networks; the default is this machine.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use gateway::frontend::Peer;
use proxy_header::{Error, ParseConfig, ProxiedAddress, ProxyHeader};

/// A header with all TLS fields that proxies add has some hundred bytes.
pub(crate) const HEADER_BYTES_MAX: usize = 4096;

/// Result of parsing the first bytes of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ProxyAnnouncement {
    /// The connection as the client sees it, and the size of the header in bytes.
    Client(Peer, usize),
    /// The header is not complete yet.
    Incomplete,
    /// No header, or one that is too long.
    Missing,
}

/// Parses the header. `direct` has the addresses of the connection to the proxy.
pub(crate) fn read(bytes: &[u8], direct: Peer) -> ProxyAnnouncement {
    match ProxyHeader::parse(bytes, ParseConfig::default()) {
        Ok((_, length)) if length > HEADER_BYTES_MAX => ProxyAnnouncement::Missing,
        Ok((header, length)) => {
            ProxyAnnouncement::Client(proxied_peer(header.proxied_address(), direct), length)
        }
        Err(Error::BufferTooShort) if bytes.len() < HEADER_BYTES_MAX => {
            ProxyAnnouncement::Incomplete
        }
        Err(_) => ProxyAnnouncement::Missing,
    }
}

fn proxied_peer(named: Option<&ProxiedAddress>, direct: Peer) -> Peer {
    let Some(named) = named else {
        // A health check, or the proxy does not know the client's address. The unspecified address
        // is used, so that no trusted network matches.
        let nowhere = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
        let remote = SocketAddr::new(nowhere, direct.remote.port());
        return Peer { remote, ..direct };
    };
    let mut remote = named.source;
    // A loopback address that another machine reports is not this machine.
    if remote.ip().to_canonical().is_loopback() && !direct.is_loopback() {
        remote.set_ip(direct.remote.ip());
    }
    let is_named = !named.destination.ip().is_unspecified();
    let local = if is_named {
        named.destination
    } else {
        direct.local
    };
    Peer {
        remote,
        local,
        ..direct
    }
}

#[cfg(test)]
mod tests {
    use gateway::frontend::Protocol;

    use super::*;

    fn direct(remote: &str) -> Peer {
        Peer {
            protocol: Protocol::Amqp,
            remote: remote.parse().unwrap(),
            local: "127.0.0.1:5672".parse().unwrap(),
        }
    }

    /// Both addresses of a header as text.
    fn ends(header: &[u8], remote: &str) -> String {
        match read(header, direct(remote)) {
            ProxyAnnouncement::Client(peer, length) => {
                assert_eq!(length, header.len());
                format!("{} to {}", peer.remote, peer.local)
            }
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn a_header_names_both_ends() {
        const HERE: &str = "127.0.0.1:40000";
        const AWAY: &str = "10.0.0.9:40000";
        let v2 = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\x0a\0\0\x01\x13\x88\x16\x28";
        let check = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";
        for (header, remote, expected) in [
            (
                &b"PROXY TCP4 192.0.2.7 10.0.0.1 5000 5672\r\n"[..],
                HERE,
                "192.0.2.7:5000 to 10.0.0.1:5672",
            ),
            (
                b"PROXY TCP6 2001:db8::7 2001:db8::1 5000 5672\r\n",
                HERE,
                "[2001:db8::7]:5000 to [2001:db8::1]:5672",
            ),
            (v2, HERE, "192.0.2.7:5000 to 10.0.0.1:5672"),
            (check, HERE, "0.0.0.0:40000 to 127.0.0.1:5672"),
            (
                b"PROXY UNKNOWN\r\n",
                HERE,
                "0.0.0.0:40000 to 127.0.0.1:5672",
            ),
            (
                b"PROXY TCP4 127.0.0.1 127.0.0.1 5000 5672\r\n",
                HERE,
                "127.0.0.1:5000 to 127.0.0.1:5672",
            ),
            (
                b"PROXY TCP4 127.0.0.1 127.0.0.1 5000 5672\r\n",
                AWAY,
                "10.0.0.9:5000 to 127.0.0.1:5672",
            ),
        ] {
            assert_eq!(ends(header, remote), expected);
            for cut in 0..header.len() {
                let cut = &header[..cut];
                assert_eq!(
                    read(cut, direct(remote)),
                    ProxyAnnouncement::Incomplete,
                    "{cut:?}"
                );
            }
        }
    }

    #[test]
    fn what_is_no_header_is_refused() {
        let mut endless = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\xff\xff".to_vec();
        endless.resize(HEADER_BYTES_MAX, 0);
        for bytes in [
            &b"AMQP\0\0\x09\x01"[..],
            b"PROXY TCP9 192.0.2.7 10.0.0.1 5000 5672\r\n",
            &[b'P'; 200],
            &endless,
        ] {
            assert_eq!(
                read(bytes, direct("127.0.0.1:1")),
                ProxyAnnouncement::Missing
            );
        }
    }
}
