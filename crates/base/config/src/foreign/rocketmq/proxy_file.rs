//! `rmq-proxy.json`, the file of RocketMQ's proxy.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::launch::name_servers;
use crate::ConfigError;
use crate::foreign::KeyOutcome::{self, Refused, Taken};
use crate::foreign::regular_file::read_regular;
use crate::foreign::{TranslatedKey, TranslatedSettings};

/// With these, Apache's proxy asks clients for credentials.
const ACCESS_KEYS: [&str; 4] = [
    "enableACL",
    "aclEnable",
    "authenticationEnabled",
    "authorizationEnabled",
];
/// A report shows this much of a key.
const SHOWN_CHARS_MAX: usize = 64;

#[derive(Default, Debug)]
pub struct ProxyFile {
    pub grpc_port: Option<u16>,
    pub remoting_port: Option<u16>,
    pub name_servers: Vec<String>,
    /// `proxyMode` is `local`: the process is a broker, too.
    pub is_local: bool,
    /// The broker's file, for the local mode.
    pub broker_file: Option<PathBuf>,
    /// The key that asks clients for credentials.
    pub access_key: Option<String>,
    pub keys: Vec<TranslatedKey>,
}

impl ProxyFile {
    /// Fails with all keys that are refused.
    pub fn read(path: &Path) -> Result<ProxyFile, ConfigError> {
        let bytes = read_regular(path).map_err(|source| ConfigError::Unreadable {
            path: path.into(),
            source,
        })?;
        let fields: Map<String, Value> = serde_json::from_slice(&bytes).map_err(|error| {
            // The error's own text could quote a password.
            let message = format!("line {}: it must be a JSON object", error.line());
            let path = path.into();
            ConfigError::Syntax { path, message }
        })?;
        let (mut file, mut found) = (ProxyFile::default(), TranslatedSettings::default());
        for (key, value) in &fields {
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), String::from);
            found.keys.push(TranslatedKey {
                place: path.display().to_string(),
                key: key.escape_debug().take(SHOWN_CHARS_MAX).collect(),
                outcome: file.take(key, &text).unwrap_or_else(Refused),
            });
        }
        found.check()?;
        file.keys = found.keys;
        Ok(file)
    }

    /// For a proxy apart from its broker, which reads no request.
    pub fn check_separate(&self, path: &Path) -> Result<(), ConfigError> {
        let mut found = TranslatedSettings::default();
        if let Some(key) = &self.access_key {
            let why =
                "the broker checks all credentials; set this key in its file, and remove it here";
            found.note(&path.display().to_string(), key, Refused(why.into()));
        }
        found.check()
    }

    fn take(&mut self, key: &str, text: &str) -> Result<KeyOutcome, String> {
        let port = || {
            text.parse()
                .map_err(|_| "it must be a port, from 0 to 65535")
        };
        let taken = match key {
            "grpcServerPort" => {
                self.grpc_port = Some(port()?);
                "listeners.grpc"
            }
            "remotingListenPort" => {
                self.remoting_port = Some(port()?);
                "the port of a separate proxy for remoting"
            }
            "namesrvAddr" => {
                self.name_servers = name_servers(text)?;
                "the name servers"
            }
            "proxyMode" => {
                self.is_local = text.eq_ignore_ascii_case("local");
                "the mode"
            }
            "brokerConfigPath" => {
                self.broker_file = Some(text.into()).filter(|_| !text.is_empty());
                "the broker's file, if the broker runs in this process"
            }
            _ if ACCESS_KEYS.contains(&key) && text != "false" => {
                self.access_key = Some(key.into());
                "a demand for the credentials of gRPC clients"
            }
            "tlsTestModeEnable" if text != "true" => {
                return Err("the broker's certificate is used; set its tls.certificate, and remove this key".into());
            }
            _ => return Ok(super::proxy_key_outcome(key, text)),
        };
        Ok(Taken(taken.into()))
    }
}

#[test]
fn ports_are_taken_and_no_safeguard_is_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let read = |text: &str| {
        let path = dir.path().join("rmq-proxy.json");
        std::fs::write(&path, text).unwrap();
        let file = ProxyFile::read(&path).and_then(|it| it.check_separate(&path).map(|()| it));
        file.map_err(|error| error.to_string())
    };
    let file =
        read(r#"{"grpcServerPort": 9081, "namesrvAddr": "a:1;b:2", "enableACL": false}"#).unwrap();
    assert_eq!((file.grpc_port, file.name_servers.len()), (Some(9081), 2));
    for (text, error) in [
        (r#"{"authenticationEnabled": true}"#, "the broker checks"),
        (r#"{"enableACL": "true"}"#, "the broker checks"),
        (r#"{"tlsTestModeEnable": false}"#, "tls.certificate"),
        (r#"{"grpcServerPort": 70000}"#, "must be a port"),
        (r#""sesame""#, "line 1: it must be a JSON object"),
    ] {
        assert!(read(text).unwrap_err().contains(error), "{text}");
    }
}
