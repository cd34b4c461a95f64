//! `[bridges]`: where bridges may connect to, and which TLS options their URIs may have.

mod peer_pattern;

use serde::{Deserialize, Serialize};

use super::{ConfigError, SecretKey, list};

pub use peer_pattern::{PeerPattern, is_host_name};

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct BridgesConfig {
    /// The only peers that are dialled. Default: any that an administrator has chosen.
    #[serde(
        deserialize_with = "optional_patterns",
        serialize_with = "list::optional_texts"
    )]
    pub allow: Option<Vec<PeerPattern>>,
    pub tls: BridgesTlsConfig,
}

/// All files are in PEM format, or are key stores of Java.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct BridgesTlsConfig {
    /// The authorities to trust if a URI names none. Default: the public ones.
    pub ca: Option<String>,
    /// The certificate to present if a URI names none.
    pub certificate: Option<String>,
    /// Its key. Default: the file of the certificate.
    pub key: Option<String>,
    /// Opens `ca` if that is a key store. Older members cannot read this key and the next two.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust_store_password: Option<SecretKey>,
    /// The same for `certificate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_store_password: Option<SecretKey>,
    /// Of the key in it. Default: that of the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_password: Option<SecretKey>,
    /// The files that a URI may name.
    #[serde(deserialize_with = "list::one_or_more")]
    pub files: Vec<String>,
    /// The peers for which a URI may turn verification off.
    #[serde(deserialize_with = "list::one_or_more", serialize_with = "list::texts")]
    pub unverified: Vec<PeerPattern>,
}

impl BridgesTlsConfig {
    /// Each with the name of its key.
    pub fn passwords(&self) -> [(&'static str, Option<&SecretKey>); 3] {
        [
            ("trust_store_password", self.trust_store_password.as_ref()),
            ("key_store_password", self.key_store_password.as_ref()),
            ("key_password", self.key_password.as_ref()),
        ]
    }
}

/// A cluster stores an absent list as `null`.
fn optional_patterns<'de, D: serde::Deserializer<'de>>(
    from: D,
) -> Result<Option<Vec<PeerPattern>>, D::Error> {
    #[derive(Deserialize)]
    struct Patterns(#[serde(deserialize_with = "list::one_or_more")] Vec<PeerPattern>);
    Ok(Option::<Patterns>::deserialize(from)?.map(|patterns| patterns.0))
}

impl BridgesConfig {
    pub fn is_default(&self) -> bool {
        *self == BridgesConfig::default()
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        match self.tls.key.is_some() && self.tls.certificate.is_none() {
            true => Err(ConfigError::Value(
                "bridges.tls.key has no effect without bridges.tls.certificate".into(),
            )),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::ServerConfig;

    fn parse(text: &str, environment: &[(&str, &str)]) -> Result<BridgesConfig, String> {
        let environment = environment
            .iter()
            .map(|(a, b)| (a.to_string(), b.to_string()));
        let config = ServerConfig::parse(Path::new("troika.toml"), text, environment, []);
        config.map(|it| it.bridges).map_err(|it| it.to_string())
    }

    #[test]
    fn an_empty_list_differs_from_none_in_every_source() {
        assert_eq!(parse("", &[]).unwrap().allow, None);
        let by_file = parse("bridges.allow = []", &[]).unwrap();
        assert_eq!(by_file.allow, Some(Vec::new()));
        assert_eq!(parse("", &[("TROIKA__BRIDGES__ALLOW", "")]), Ok(by_file));
    }

    #[test]
    fn a_variable_overrides_one_key_of_the_inner_table() {
        let text = "[bridges.tls]\nca = 'a.pem'\nfiles = ['b.pem']";
        let variable = [("TROIKA__BRIDGES__TLS__FILES", "c.pem,d.pem")];
        let tls = parse(text, &variable).unwrap().tls;
        assert_eq!(tls.ca.as_deref(), Some("a.pem"));
        assert_eq!(tls.files, ["c.pem", "d.pem"]);
    }

    #[test]
    fn settings_survive_the_log_of_a_cluster() {
        for text in [
            "bridges.allow = []",
            "bridges.allow = ['10.0.0.0/8:5672', '[fd00::/8]:1-9', '*.example']",
            "bridges.tls.unverified = 'old.example'",
        ] {
            let config = parse(text, &[]).unwrap();
            let stored = serde_json::to_string(&config).unwrap();
            assert_eq!(serde_json::from_str(&stored).ok(), Some(config), "{stored}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (text, message) in [
            ("bridges.allow = 1", "a list of them"),
            ("bridges.allow = ['amqp://mq']", "\"amqp://mq\" is no peer"),
            ("bridges.tls = true", "must be a section, [bridges.tls]"),
            ("bridges.tls.file = 'a'", "bridges.tls.files"),
            ("bridges.tls.ca = 1", "bridges.tls.ca"),
            ("bridges.tls.key = 'a'", "without bridges.tls.certificate"),
        ] {
            let error = parse(text, &[]).unwrap_err();
            assert!(error.contains(message), "{text}: {error}");
        }
    }
}
