//! An entry of `access.trust`.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use crate::networks::Network;

const PRIVATE: &str = "private";
const PRIVATE_RANGES: &str = "10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, fc00::/7";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TrustedNetwork {
    /// The ranges of RFC 1918 and RFC 4193.
    Private,
    One(Network),
}

impl TrustedNetwork {
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        match (self, address) {
            (TrustedNetwork::Private, IpAddr::V4(address)) => address.is_private(),
            (TrustedNetwork::Private, IpAddr::V6(address)) => address.is_unique_local(),
            (TrustedNetwork::One(network), _) => network.contains(address),
        }
    }

    pub(super) fn is_loopback(&self) -> bool {
        matches!(self, TrustedNetwork::One(network) if network.is_loopback())
    }

    pub(super) fn explained(&self) -> String {
        match self {
            TrustedNetwork::Private => format!("{PRIVATE} ({PRIVATE_RANGES})"),
            TrustedNetwork::One(_) => self.to_string(),
        }
    }
}

impl From<IpAddr> for TrustedNetwork {
    fn from(address: IpAddr) -> TrustedNetwork {
        TrustedNetwork::One(address.into())
    }
}

impl FromStr for TrustedNetwork {
    type Err = String;

    fn from_str(text: &str) -> Result<TrustedNetwork, String> {
        if text.trim().eq_ignore_ascii_case(PRIVATE) {
            return Ok(TrustedNetwork::Private);
        }
        let network = text.parse::<Network>();
        let network = network.map_err(|why| format!("{why}, or {PRIVATE}"))?;
        Ok(TrustedNetwork::One(network.to_canonical()))
    }
}

/// One address has no length.
impl fmt::Display for TrustedNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TrustedNetwork::Private => f.write_str(PRIVATE),
            TrustedNetwork::One(network) => match network.prefix() {
                (address @ IpAddr::V4(_), 32) | (address, 128) => address.fmt(f),
                _ => network.fmt(f),
            },
        }
    }
}
