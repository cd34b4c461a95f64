//! Settings that are given as options of the command.

use toml::Value;

use super::ConfigError;

/// A key that is set by an option.
#[derive(Clone, PartialEq, Debug)]
pub struct ConfigOverride {
    /// Dotted, as `listeners.amqp`.
    pub key: &'static str,
    pub value: Value,
}

impl ConfigOverride {
    /// The option, as the operator types it.
    pub fn option(&self) -> String {
        match self.key.strip_prefix("listeners.") {
            Some("bind") => "--bind".to_owned(),
            None if self.key == super::TRUST_KEY => "--trust".to_owned(),
            None if self.key == "rocketmq.name_servers" => "-n".to_owned(),
            None if self.key == "rocketmq.allowed_brokers" => "--allowed-brokers".to_owned(),
            Some(listener) => format!("--{}-port", listener.replace('_', "-")),
            None => format!("--{}", self.key.replace(['.', '_'], "-")),
        }
    }
}

impl ConfigError {
    /// Names the options instead of their keys, which the operator has written nowhere.
    pub(super) fn with_options(self, flags: &[ConfigOverride]) -> ConfigError {
        let ConfigError::Value(mut text) = self else {
            return self;
        };
        for flag in flags {
            text = replace_key(&text, flag.key, &flag.option());
        }
        ConfigError::Value(text)
    }
}

/// Replaces a key where it is not the beginning of a longer one.
fn replace_key(text: &str, key: &str, option: &str) -> String {
    let mut parts = text.split(key);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let goes_on = part.starts_with(|c: char| c.is_alphanumeric() || c == '_');
        replaced += if goes_on { key } else { option };
        replaced += part;
    }
    replaced
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::ServerConfig;

    #[test]
    fn errors_name_the_options_that_were_given() {
        let error = |text: &str, flags: &[(&'static str, i64)]| {
            let flags = flags.iter().map(|(key, port)| ConfigOverride {
                key,
                value: Value::Integer(*port),
            });
            let parsed = ServerConfig::parse(Path::new("troika.toml"), text, [], flags);
            parsed.unwrap_err().to_string()
        };
        assert_eq!(
            error("", &[("listeners.amqps", 7)]),
            "--amqps-port needs tls.certificate"
        );
        assert_eq!(
            error("listeners.amqps = 7", &[("listeners.amqp", 8)]),
            "listeners.amqps needs tls.certificate"
        );
        assert_eq!(
            error("listeners.openwire = 7", &[("listeners.amqp", 7)]),
            "--amqp-port and listeners.openwire have the same port, 7"
        );
    }
}
