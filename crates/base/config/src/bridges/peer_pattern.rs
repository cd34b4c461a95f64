//! An entry of a list of peers: `10.0.0.0/8:5672`, `[fd00::/8]:10909-10911`, `*.example.com`.

use std::fmt;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::networks::Network;

const NAME_BYTES_MAX: usize = 254;
const ALL_PORTS: RangeInclusive<u16> = 1..=u16::MAX;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerPattern {
    hosts: HostPattern,
    ports: RangeInclusive<u16>,
}

/// Names are in lower case, without a final dot.
#[derive(Clone, PartialEq, Eq, Debug)]
enum HostPattern {
    Network(Network),
    Name(String),
    /// All names below this one.
    Domain(String),
}

/// Whether a resolver can take this text for a name, and for nothing else.
pub fn is_host_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let mut labels = text.strip_suffix('.').unwrap_or(text).split('.');
    text.len() <= NAME_BYTES_MAX && labels.all(|it| !it.is_empty() && it.bytes().all(is_plain))
}

fn normal(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

impl PeerPattern {
    /// Its network, if it has one and covers the port.
    pub fn network_at(&self, port: u16) -> Option<Network> {
        match &self.hosts {
            HostPattern::Network(network) => self.ports.contains(&port).then_some(*network),
            HostPattern::Name(_) | HostPattern::Domain(_) => None,
        }
    }

    /// Whether it covers a host as that is written: a name by a name, an address by a network.
    pub fn covers(&self, host: &str, port: u16) -> bool {
        let covers_host = match (&self.hosts, host.parse::<IpAddr>()) {
            (HostPattern::Network(network), Ok(address)) => network.contains(address),
            (HostPattern::Name(name), Err(_)) => normal(host) == *name,
            (HostPattern::Domain(domain), Err(_)) => {
                let host = normal(host);
                let rest = host.strip_suffix(domain.as_str());
                rest.is_some_and(|rest| rest.ends_with('.'))
            }
            (HostPattern::Network(_), Err(_))
            | (HostPattern::Name(_) | HostPattern::Domain(_), Ok(_)) => false,
        };
        covers_host && self.ports.contains(&port)
    }

    fn parse(text: &str) -> Option<PeerPattern> {
        let (hosts, ports) = match text.strip_prefix('[') {
            Some(rest) => match rest.split_once(']')? {
                (hosts, "") => (hosts, None),
                (hosts, ports) => (hosts, Some(ports.strip_prefix(':')?)),
            },
            None => match text.split_once(':') {
                Some((hosts, ports)) if !ports.contains(':') => (hosts, Some(ports)),
                Some(_) | None => (text, None),
            },
        };
        Some(PeerPattern {
            hosts: parse_hosts(hosts)?,
            ports: ports.map_or(Some(ALL_PORTS), parse_ports)?,
        })
    }
}

fn parse_hosts(text: &str) -> Option<HostPattern> {
    if let Ok(network) = text.parse() {
        return Some(HostPattern::Network(network));
    }
    let domain = text.strip_prefix("*.");
    let name = normal(domain.filter(|_| text.len() > 2).unwrap_or(text));
    // A name that ends in a number is a mistyped address.
    let is_number = name
        .rsplit('.')
        .next()?
        .bytes()
        .all(|it| it.is_ascii_digit());
    (is_host_name(&name) && !name.ends_with('.') && !is_number).then_some(match domain {
        Some(_) => HostPattern::Domain(name),
        None => HostPattern::Name(name),
    })
}

fn parse_ports(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (first.parse().ok()?, last.parse().ok()?);
    (0 < first && first <= last).then_some(first..=last)
}

impl FromStr for PeerPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<PeerPattern, String> {
        PeerPattern::parse(text.trim()).ok_or_else(|| {
            format!(
                "{text:?} is no peer: write 10.0.0.0/8, mq.example.com or *.example.com, and \
                 perhaps :PORT or :FIRST-LAST"
            )
        })
    }
}

impl fmt::Display for PeerPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.hosts {
            HostPattern::Network(it) if it.prefix().0.is_ipv6() => write!(f, "[{it}]")?,
            HostPattern::Network(network) => write!(f, "{network}")?,
            HostPattern::Name(name) => f.write_str(name)?,
            HostPattern::Domain(domain) => write!(f, "*.{domain}")?,
        }
        match (self.ports.start(), self.ports.end()) {
            _ if self.ports == ALL_PORTS => Ok(()),
            (first, last) if first == last => write!(f, ":{first}"),
            (first, last) => write!(f, ":{first}-{last}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_covers_its_hosts_at_its_ports() {
        for (pattern, host, port, is_covered) in [
            ("10.0.0.0/8", "10.1.2.3", 1, true),
            ("10.0.0.0/8:5672", "::ffff:10.1.2.3", 5672, true),
            ("10.0.0.0/8:5672", "10.1.2.3", 5673, false),
            ("10.0.0.0/8", "10.1.2.3.example", 1, false),
            ("fd00::/8", "fd00::1", 1, true),
            ("[fd00::1]:5-7", "fd00::1", 7, true),
            ("[fd00::1]:5-7", "fd00::1", 8, false),
            ("MQ.example:1", "mq.Example.", 1, true),
            ("mq.example", "a.mq.example", 1, false),
            ("*.example", "a.b.example", 1, true),
            ("*.example", "example", 1, false),
            ("*.example", "badexample", 1, false),
        ] {
            let parsed: PeerPattern = pattern.parse().unwrap();
            assert_eq!(parsed.covers(host, port), is_covered, "{pattern} {host}");
            assert_eq!(parsed.to_string().parse(), Ok(parsed));
        }
    }

    #[test]
    fn malformed_patterns_are_refused() {
        let texts = "* *. a.*.b a..b a.. 10.0.0 10.0.0.0/33 *.1 a: a:0 a:65536 a:9-1 [::1 [::1]5 u@a a/b :1";
        for text in texts.split(' ').chain([""]) {
            assert!(text.parse::<PeerPattern>().is_err(), "{text}");
        }
    }
}
