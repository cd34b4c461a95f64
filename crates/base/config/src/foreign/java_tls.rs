//! Java's lists of protocols and cipher suites, as `tls.versions` and `tls.ciphers`.

use toml::{Table, Value};

use super::KeyOutcome::{self, Changed, Refused, Taken};
use super::TranslatedSettings;
use super::catalog::fulfilled;

const VERSIONS: &str = "tls.versions";
const CIPHERS: &str = "tls.ciphers";
const NOTHING_LEFT: &str = "it leaves none of Troika's suites of TLS 1.2 and 1.3; \
    permit TLSv1.3 and TLS_AES_256_GCM_SHA384";
/// Ours, and Java's names.
const PROTOCOLS: [(&str, &str); 2] = [("1.2", "TLSv1.2"), ("1.3", "TLSv1.3")];
/// The names of IANA, which Java uses, and OpenSSL's.
#[rustfmt::skip]
const SUITES: [(&str, &str); 9] = [
    ("TLS_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256"),
    ("TLS_AES_256_GCM_SHA384", "TLS_AES_256_GCM_SHA384"),
    ("TLS_CHACHA20_POLY1305_SHA256", "TLS_CHACHA20_POLY1305_SHA256"),
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"),
];

/// What a port offers. Each list narrows what the earlier ones have left.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct JavaTlsOffer {
    versions: Vec<(&'static str, &'static str)>,
    suites: Vec<(&'static str, &'static str)>,
}

impl Default for JavaTlsOffer {
    fn default() -> JavaTlsOffer {
        JavaTlsOffer {
            versions: PROTOCOLS.into(),
            suites: SUITES.into(),
        }
    }
}

fn names(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty())
}

/// Jetty takes regular expressions. These have `.*`, anchors, and at most one group of alternatives.
fn matches(pattern: &str, name: &str) -> bool {
    let pattern = pattern.trim_start_matches('^').trim_end_matches('$');
    let group = pattern
        .split_once('(')
        .and_then(|(before, rest)| Some((before, rest.split_once(')')?)));
    match group {
        // A longer one has too many alternatives.
        Some(_) if pattern.len() > 255 => false,
        Some((before, (inner, after))) => inner
            .split('|')
            .any(|choice| matches_stars(&format!("{before}{choice}{after}"), name)),
        None => matches_stars(pattern, name),
    }
}

fn matches_stars(pattern: &str, name: &str) -> bool {
    let Some((first, others)) = pattern.split_once(".*") else {
        return pattern == name;
    };
    let (middle, last) = others.rsplit_once(".*").unwrap_or(("", others));
    let rest = name
        .strip_prefix(first)
        .and_then(|rest| rest.strip_suffix(last));
    let found = rest.and_then(|rest| {
        middle
            .split(".*")
            .try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))
    });
    found.is_some()
}

impl JavaTlsOffer {
    pub fn allow_protocols(&mut self, list: &str) -> KeyOutcome {
        self.narrow(
            |version| names(list).any(|it| it == version || it == "TLS"),
            |_| true,
        )
    }

    pub fn allow_suites(&mut self, list: &str) -> KeyOutcome {
        let is_named = |(iana, openssl): &&(&str, &str)| {
            names(list).any(|it| it == *openssl || matches(it, iana))
        };
        // The certificate chooses between RSA and ECDSA, and the list may have had an older suite for it.
        let plain = |iana: &str| iana.replace("_ECDSA_", "_RSA_");
        let named = Vec::from_iter(SUITES.iter().filter(is_named).map(|(iana, _)| plain(iana)));
        if !named.is_empty() {
            return self.narrow(|_| true, |suite| named.contains(&plain(suite)));
        }
        let has_long_keys = names(list).all(|it| it.contains("AES_256") || it.contains("AES256"));
        match self.narrow(|_| true, |suite| !has_long_keys || suite.contains("AES_256")) {
            refused @ Refused(_) => refused,
            _ => Changed("Troika has none of these suites, and offers its stronger ones with forward secrecy".into()),
        }
    }

    /// For a list of protocols or of suites.
    pub fn exclude(&mut self, list: &str) -> KeyOutcome {
        let stays = |name: &str| !names(list).any(|it| matches(it, name));
        self.narrow(stays, stays)
    }

    /// `None` for a property of Java that is no such list.
    pub fn take_property(&mut self, name: &str, list: &str) -> Option<KeyOutcome> {
        let list = list.trim_matches(['"', '\'']);
        // An entry names a whole suite, or some of its words. One with a blank is about the size of keys.
        let is_enabled = |name: &str| {
            let words = format!("_{name}_").to_uppercase();
            !names(list)
                .any(|it| words.contains(&format!("_{}_", it.to_uppercase().replace('-', "_"))))
        };
        Some(match name {
            "jdk.tls.server.protocols" => self.allow_protocols(list),
            "jdk.tls.server.cipherSuites" => self.allow_suites(list),
            "jdk.tls.disabledAlgorithms" => self.narrow(is_enabled, is_enabled),
            _ => return None,
        })
    }

    /// Both functions get Java's names.
    fn narrow(
        &mut self,
        keeps_version: impl Fn(&str) -> bool,
        keeps_suite: impl Fn(&str) -> bool,
    ) -> KeyOutcome {
        self.versions.retain(|(_, java)| keeps_version(java));
        self.suites.retain(|(iana, _)| keeps_suite(iana));
        let is_usable = |(suite, _): &(&str, &str)| {
            self.versions
                .contains(&PROTOCOLS[usize::from(!suite.contains("_WITH_"))])
        };
        if !self.suites.iter().any(is_usable) {
            Refused(NOTHING_LEFT.into())
        } else if !PROTOCOLS.iter().all(|(_, java)| keeps_version(java)) {
            Taken(VERSIONS.into())
        } else if !SUITES.iter().all(|(iana, _)| keeps_suite(iana)) {
            Taken(CIPHERS.into())
        } else {
            fulfilled("it permits all that Troika has")
        }
    }

    /// Our keys for the lists that lack anything.
    fn settings(&self) -> impl Iterator<Item = (&'static str, Value)> {
        let lists = [
            (VERSIONS, &self.versions, PROTOCOLS.len()),
            (CIPHERS, &self.suites, SUITES.len()),
        ];
        let narrowed = lists.into_iter().filter(|(_, kept, all)| kept.len() < *all);
        narrowed.map(|(key, kept, _)| {
            (
                key,
                Vec::from_iter(kept.iter().map(|(ours, _)| *ours)).into(),
            )
        })
    }

    /// For all ports.
    pub fn set_in(&self, found: &mut TranslatedSettings, place: &str) {
        self.settings()
            .for_each(|(key, value)| found.set(key, value, place));
    }

    /// The beginning of a section in `tls.listeners`.
    pub fn section(&self) -> Table {
        self.settings()
            .map(|(key, value)| (key.trim_start_matches("tls.").to_owned(), value))
            .collect()
    }
}
