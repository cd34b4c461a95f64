//! Networks in the notation of the configuration: `10.0.0.0/8`, or one address.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;

/// One network. IPv4-mapped IPv6 addresses are compared as IPv4.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Network(IpNet);

impl Network {
    /// The loopback networks of IPv4 and IPv6.
    pub fn loopback() -> Vec<Network> {
        ["127.0.0.0/8", "::1"]
            .map(|text| text.parse().expect("a network"))
            .into()
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }

    /// Its first address, and the number of bits that all its addresses share.
    pub fn prefix(&self) -> (IpAddr, u8) {
        (self.0.network(), self.0.prefix_len())
    }

    /// The IPv4 network, for one of IPv4-mapped addresses.
    pub fn to_canonical(self) -> Network {
        let (first, bits) = self.prefix();
        let mapped = (first.to_canonical() != first).then(|| bits.checked_sub(96));
        let mapped = mapped
            .flatten()
            .map(|bits| IpNet::new(first.to_canonical(), bits));
        mapped.and_then(Result::ok).map_or(self, Network)
    }

    /// Whether all its addresses are loopback addresses.
    pub fn is_loopback(&self) -> bool {
        Network::loopback()
            .iter()
            .any(|loopback| loopback.0.contains(&self.0))
    }
}

impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Network {
        Network(address.to_canonical().into())
    }
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Network, String> {
        let text = text.trim();
        let parsed = match text.parse::<IpAddr>() {
            Ok(address) => Ok(IpNet::from(address.to_canonical())),
            Err(_) => text.parse::<IpNet>(),
        };
        parsed
            .map(|network| Network(network.trunc()))
            .map_err(|_| format!("\"{text}\" is not a network: write 10.0.0.0/8, or one address"))
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_in_its_network_however_it_is_written() {
        for (network, address, is_in) in [
            ("10.0.0.0/8", "10.1.2.3", true),
            ("10.0.0.0/8", "::ffff:10.1.2.3", true),
            ("10.0.0.0/8", "11.0.0.1", false),
            ("10.1.2.3/8", "10.9.9.9", true),
            ("192.168.1.7", "192.168.1.7", true),
            ("192.168.1.7", "192.168.1.8", false),
            ("fd00::/8", "fd12::1", true),
            ("::1", "::1", true),
            ("0.0.0.0/0", "::1", false),
        ] {
            let parsed: Network = network.parse().unwrap();
            assert_eq!(
                parsed.contains(address.parse().unwrap()),
                is_in,
                "{address} in {network}"
            );
        }
        for text in ["", "10.0.0.0/33", "intern", "10.0.0"] {
            assert!(text.parse::<Network>().is_err(), "{text}");
        }
    }

    #[test]
    fn loopback_is_what_only_this_machine_has() {
        for (network, is_loopback) in [
            ("127.0.0.1", true),
            ("127.0.0.0/8", true),
            ("::1", true),
            ("126.0.0.0/7", false),
            ("::/0", false),
        ] {
            let parsed: Network = network.parse().unwrap();
            assert_eq!(parsed.is_loopback(), is_loopback, "{network}");
        }
    }
}
