//! A `broker.conf`: it is refused with its name, or each key gets an outcome. The `troika.toml` for an accepted file
//! has only known keys, and valid values.

use std::path::Path;

use config::foreign::{TranslatedSettings, rocketmq};
use config::{ConfigError, ServerConfig};

pub fn run(data: &[u8]) {
    translate(data);
}

/// `None` if the encoding or the syntax is wrong.
pub fn translate(data: &[u8]) -> Option<TranslatedSettings> {
    let translation = match rocketmq::translate_bytes(Path::new("broker.conf"), data) {
        Ok(translation) => translation,
        Err(error) => {
            let error = error.to_string();
            assert!(error.starts_with("broker.conf: "), "{error}");
            return None;
        }
    };
    for key in &translation.keys {
        assert!(!key.to_string().contains(char::is_control), "{key:?}");
    }
    if translation.check().is_ok() {
        let own = translation.to_toml();
        match ServerConfig::parse(Path::new("troika.toml"), &own, [], []) {
            // A name can be too long, or two ports equal.
            Ok(_) | Err(ConfigError::Value(_)) => {}
            Err(error) => panic!("{error}\n{own}"),
        }
    }
    Some(translation)
}
