//! The versions and cipher suites of TLS that Troika has.

use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TlsVersion {
    Tls12,
    Tls13,
}

impl fmt::Display for TlsVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TlsVersion::Tls12 => "1.2",
            TlsVersion::Tls13 => "1.3",
        })
    }
}

impl FromStr for TlsVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<TlsVersion, String> {
        match text {
            "1.2" => Ok(TlsVersion::Tls12),
            "1.3" => Ok(TlsVersion::Tls13),
            _ => Err(format!(
                "there is no TLS version \"{text}\", only 1.2 and 1.3"
            )),
        }
    }
}

/// The number of each suite, its standard name, and that of OpenSSL.
#[rustfmt::skip]
const CIPHERS: [(u16, &str, &str); 9] = [
    (0x1302, "TLS_AES_256_GCM_SHA384", "TLS_AES_256_GCM_SHA384"),
    (0x1301, "TLS_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256"),
    (0x1303, "TLS_CHACHA20_POLY1305_SHA256", "TLS_CHACHA20_POLY1305_SHA256"),
    (0xc02c, "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"),
    (0xc02b, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"),
    (0xcca9, "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"),
    (0xc030, "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"),
    (0xc02f, "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"),
    (0xcca8, "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"),
];

/// A cipher suite.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TlsCipher {
    /// On the wire.
    pub number: u16,
    name: &'static str,
}

impl TlsCipher {
    pub(super) fn all() -> impl Iterator<Item = TlsCipher> {
        CIPHERS
            .into_iter()
            .map(|(number, name, _)| TlsCipher { number, name })
    }

    pub fn version(self) -> TlsVersion {
        match self.number >> 8 {
            0x13 => TlsVersion::Tls13,
            _ => TlsVersion::Tls12,
        }
    }
}

impl fmt::Display for TlsCipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl FromStr for TlsCipher {
    type Err = String;

    fn from_str(text: &str) -> Result<TlsCipher, String> {
        let found = CIPHERS
            .into_iter()
            .find(|(_, name, other)| [*name, *other].contains(&text));
        found
            .map(|(number, name, _)| TlsCipher { number, name })
            .ok_or_else(|| {
                let names = CIPHERS.map(|(_, _, name)| name).join(", ");
                format!("there is no cipher suite \"{text}\", only {names}")
            })
    }
}
