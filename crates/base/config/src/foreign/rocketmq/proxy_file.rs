//! `rmq-proxy.json`, the file of RocketMQ's proxy.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::path::{Path, PathBuf};

use notations::text::Charset;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::{Map, Value};

use super::launch::{installed_file, name_servers};
use super::{ignored, lenient_json};
use crate::foreign::KeyOutcome::{self, Omitted, Refused, Taken};
use crate::foreign::regular_file::read_regular;
use crate::foreign::{TranslatedKey, TranslatedSettings};
use crate::{ConfigError, ListenHost, SecretKey};

/// With these, Apache's proxy asks clients for credentials.
const ACCESS_KEYS: [&str; 4] = [
    "enableACL",
    "aclEnable",
    "authenticationEnabled",
    "authorizationEnabled",
];
const INNER_KEY: &str = "innerClientAuthenticationCredentials";
const SIGNING_KEY: &str = "enableAclRpcHookForClusterMode";
const TEST_MODE_KEY: &str = "tlsTestModeEnable";
const CONTRADICTED: &str = "it may concern security, and is repeated with another value; keep one";
const NESTED: &str = "a key inside it may concern security, and the proxy reads only the top level; move or remove it";
/// A report shows this much of a key.
const SHOWN_CHARS_MAX: usize = 64;

#[derive(Default, Debug)]
pub struct ProxyFile {
    pub grpc_port: Option<u16>,
    pub name_servers: Vec<String>,
    /// `proxyMode` is `local`: the process is a broker, too.
    pub is_local: bool,
    /// The broker's file, for the local mode.
    pub broker_file: Option<PathBuf>,
    /// The key that asks clients for credentials.
    pub access_key: Option<String>,
    pub options: ProxyOptions,
    pub keys: Vec<TranslatedKey>,
}

/// What the file says about the proxy's own work.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct ProxyOptions {
    /// `None` if no file was read.
    pub file: Option<PathBuf>,
    pub remoting_port: Option<u16>,
    /// The host in the routes of remoting clients. `None`: the address that a client has dialled.
    pub remoting_host: Option<ListenHost>,
    /// The file demands that permissions are checked, too.
    pub needs_permissions: bool,
    pub inner: Option<InnerCredentials>,
    /// The inner credentials stand in for those that a client need not have.
    pub signs_for_clients: bool,
    /// `None` in the test mode of TLS, which is the default.
    pub certificate: Option<ProxyCertificate>,
}

/// The files with which the proxy serves TLS.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProxyCertificate {
    certificate: String,
    key: String,
    password: Option<SecretKey>,
}

impl ProxyCertificate {
    /// The files that Apache's proxy reads unless keys name others.
    fn installed() -> ProxyCertificate {
        let [certificate, key] = ["tls/rocketmq.crt", "tls/rocketmq.key"].map(|name| {
            let path = installed_file(name).unwrap_or_else(|| Path::new("conf").join(name));
            path.to_string_lossy().into_owned()
        });
        ProxyCertificate {
            certificate,
            key,
            password: None,
        }
    }

    pub fn settings(&self) -> TranslatedSettings {
        let mut found = TranslatedSettings::default();
        found.set("tls.certificate", self.certificate.as_str().into(), "");
        found.set("tls.key", self.key.as_str().into(), "");
        if let Some(SecretKey(password)) = &self.password {
            found.set("tls.key_password", password.as_str().into(), "");
        }
        found
    }
}

/// The proxy's own user at the brokers.
#[derive(Clone, PartialEq, Eq)]
pub struct InnerCredentials {
    pub access_key: String,
    pub secret_key: String,
}

impl fmt::Debug for InnerCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.access_key.fmt(f)
    }
}

/// The entries of the file. Unlike a map, it keeps those that repeat a key.
struct WrittenEntries(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for WrittenEntries {
    fn deserialize<D: Deserializer<'de>>(text: D) -> Result<WrittenEntries, D::Error> {
        text.deserialize_map(WrittenEntries(Vec::new()))
    }
}

impl<'de> Visitor<'de> for WrittenEntries {
    type Value = WrittenEntries;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<WrittenEntries, A::Error> {
        while let Some(entry) = map.next_entry()? {
            self.0.push(entry);
        }
        Ok(self)
    }
}

impl WrittenEntries {
    /// The keys for security that have two values, in any spelling.
    fn contradicted_safeguards(&self) -> HashSet<String> {
        let mut values = HashMap::new();
        let mut keys = HashSet::new();
        for (written, value) in &self.0 {
            let key = ignored::proxy_key(written);
            if values
                .insert(key, value)
                .is_some_and(|other| other != value)
            {
                keys.insert(key.to_owned());
            }
        }
        keys.retain(|key| ignored::may_be_safeguard(key));
        keys
    }
}

/// The parser has limited the depth.
fn has_nested_safeguard(value: &Value) -> bool {
    let mut fields = value.as_object().into_iter().flatten();
    let mut items = value.as_array().into_iter().flatten();
    fields.any(|(key, inner)| ignored::may_be_safeguard(key) || has_nested_safeguard(inner))
        || items.any(has_nested_safeguard)
}

impl ProxyFile {
    /// Fails with all keys that are refused.
    pub fn read(path: &Path) -> Result<ProxyFile, ConfigError> {
        let bytes = read_regular(path).map_err(|source| ConfigError::Unreadable {
            path: path.into(),
            source,
        })?;
        let (text, _) = Charset::Utf8.decode_lossy(&bytes);
        let json = lenient_json::standard(&text);
        let entries: WrittenEntries = serde_json::from_str(&json).map_err(|error| {
            // The error's own text could quote a password.
            let message = format!("line {}: it must be a JSON object", error.line());
            let path = path.into();
            ConfigError::Syntax { path, message }
        })?;
        let (mut file, mut found) = (ProxyFile::default(), TranslatedSettings::default());
        file.options.file = Some(path.into());
        let contradicted = entries.contradicted_safeguards();
        let fields = Map::from_iter(entries.0);
        let fields = fields
            .iter()
            .map(|(written, value)| (written, ignored::proxy_key(written), value));
        // The meaning of the files of TLS depends on the test mode, and that of signing on the credentials.
        let mut fields = Vec::from_iter(fields);
        fields.sort_by_key(|it| (it.1 != TEST_MODE_KEY, it.1 == SIGNING_KEY));
        for (written, key, value) in fields {
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), String::from);
            // A null may stand where a template has failed to fill in a switch for security.
            let outcome = if value.is_null() && !ignored::may_be_safeguard(key) {
                Omitted("it is null".into())
            } else {
                file.take(key, &text).unwrap_or_else(Refused)
            };
            let outcome = match outcome {
                _ if contradicted.contains(key) => Refused(CONTRADICTED.into()),
                Taken(meaning) => Taken(meaning),
                _ if has_nested_safeguard(value) => Refused(NESTED.into()),
                other => other,
            };
            found.keys.push(TranslatedKey {
                place: path.display().to_string(),
                key: written.escape_debug().take(SHOWN_CHARS_MAX).collect(),
                outcome,
            });
        }
        found.check()?;
        file.keys = found.keys;
        Ok(file)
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
                self.options.remoting_port = Some(port()?);
                "the proxy's second port"
            }
            "remotingAccessAddr" => {
                let host = Some(text).filter(|it| !it.is_empty()).map(str::parse);
                self.options.remoting_host = host.transpose()?;
                "the proxy's host in the routes of remoting clients"
            }
            INNER_KEY if !text.is_empty() => {
                let [access_key, secret_key] =
                    lenient_json::credentials(text, ["accessKey", "secretKey"])?;
                self.options.inner = Some(InnerCredentials {
                    access_key,
                    secret_key,
                });
                "the proxy's own user at the brokers"
            }
            SIGNING_KEY if is_on(text)? && self.options.inner.is_none() => {
                return Ok(Omitted(format!("it needs {INNER_KEY}")));
            }
            SIGNING_KEY if is_on(text)? => {
                self.options.signs_for_clients = true;
                "the user for trusted clients without credentials"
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
            _ if ACCESS_KEYS.contains(&key) && is_on(text)? => {
                self.access_key = Some(key.into());
                self.options.needs_permissions |= key != "authenticationEnabled";
                "a demand for the credentials of the proxy's clients"
            }
            TEST_MODE_KEY if !is_on(text)? => {
                self.options.certificate = Some(ProxyCertificate::installed());
                "the switch for the certificate of tlsCertPath"
            }
            "tlsCertPath" | "tlsKeyPath" | "tlsKeyPassword" => {
                let Some(files) = &mut self.options.certificate else {
                    let why = format!("as in RocketMQ, it needs {TEST_MODE_KEY}=false");
                    return Ok(Omitted(why));
                };
                match key {
                    "tlsCertPath" => {
                        files.certificate = text.into();
                        "tls.certificate"
                    }
                    "tlsKeyPath" => {
                        files.key = text.into();
                        "tls.key"
                    }
                    _ => {
                        files.password = (!text.trim().is_empty()).then(|| SecretKey(text.into()));
                        "tls.key_password"
                    }
                }
            }
            _ if ACCESS_KEYS.contains(&key) || [SIGNING_KEY, TEST_MODE_KEY].contains(&key) => {
                "the default, which needs no setting"
            }
            _ => return Ok(super::proxy_key_outcome(key, text)),
        };
        Ok(Taken(taken.into()))
    }
}

/// The truth values of fastjson.
fn is_on(text: &str) -> Result<bool, String> {
    match &*text.to_ascii_lowercase() {
        "true" | "1" | "t" | "y" => Ok(true),
        "false" | "0" | "f" | "n" => Ok(false),
        _ => Err("it must be true or false".into()),
    }
}

#[test]
fn ports_are_taken_and_no_safeguard_is_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let read = |text: &str| {
        let path = dir.path().join("rmq-proxy.json");
        std::fs::write(&path, text).unwrap();
        ProxyFile::read(&path).map_err(|error| error.to_string())
    };
    let file =
        read(r#"{"grpcServerPort": 9081, "namesrvAddr": "a:1;b:2", "enableACL": false}"#).unwrap();
    assert_eq!((file.grpc_port, file.name_servers.len()), (Some(9081), 2));
    assert_eq!(file.access_key, None);
    let checked = r#"{"authorizationEnabled": "true", "enableAclRpcHookForClusterMode": true,
        "innerClientAuthenticationCredentials": "{\"accessKey\": \"ops\", \"secretKey\": \"sesame\"}"}"#;
    let file = read(&format!("\u{feff}{checked}")).unwrap();
    let options = &file.options;
    assert!(file.access_key.is_some() && options.needs_permissions && options.signs_for_clients);
    assert_eq!(options.inner.as_ref().unwrap().secret_key, "sesame");
    assert!(!format!("{file:?}").contains("sesame"));
    let file = read("{\n// Taken.\nGrpc_Server_Port: 9081, 'enableAcl': 'Y',\n}").unwrap();
    assert!(file.grpc_port == Some(9081) && file.options.needs_permissions);
    assert!(read("{namesrvAddr: null}").unwrap().name_servers.is_empty());
    read(r#"{"aclEnable": 0, "colour": 1, "tlsTestModeEnable": "TRUE"}"#).unwrap();
    let tls = |mode: bool| {
        let text =
            format!("{{tlsCertPath: '/c', tlsKeyPassword: 'sesame', tlsTestModeEnable: {mode}}}");
        let file = read(&text).unwrap();
        assert!(!format!("{file:?}").contains("sesame"));
        file.options.certificate.map(|it| it.settings().to_toml())
    };
    assert_eq!(tls(true), None);
    for part in [
        "certificate = \"/c\"",
        "conf/tls/rocketmq.key",
        "key_password",
    ] {
        assert!(tls(false).unwrap().contains(part), "{part}");
    }
    read(r#"{"enableACL": true, "enableACL": true, "a": 1, "a": {"colour": 2}}"#).unwrap();
    for (text, error) in [
        (
            r#"{"authenticationEnabled": true, "authenticationEnabled": false}"#,
            "is repeated",
        ),
        (r#"{"enableACL": false, "enable_acl": true}"#, "is repeated"),
        (r#"{"proxy": {"authenticationEnabled": true}}"#, "top level"),
        (r#"{"a": [{"b": {"enableACL": true}}]}"#, "top level"),
        (r#"{"enableACL": "on"}"#, "must be true or false"),
        (r#"{"authenticationEnable": true}"#, "may concern security"),
        (r#"{"autenticationEnabled": true}"#, "may concern security"),
        (r#"{"authorizationProvider": "com.shop.Rules"}"#, "no Java"),
        (r#"{"tls.server.mode": "enforcing"}"#, "JAVA_OPT_EXT"),
        (
            r#"{"innerClientAuthenticationCredentials": "ops"}"#,
            "accessKey and secretKey",
        ),
        (r#"{"remotingAccessAddr": "a,b"}"#, "nor a host name"),
        (r#"{"grpcServerPort": 70000}"#, "must be a port"),
        (r#""sesame""#, "line 1: it must be a JSON object"),
    ] {
        assert!(read(text).unwrap_err().contains(error), "{text}");
    }
}
