//! A `rabbitmq.conf`: it is refused with its line, or each key gets an outcome. The `troika.toml` for an
//! accepted file has only known keys.

use std::path::Path;

use config::foreign::TranslatedSettings;
use config::{ConfigError, ServerConfig, text_file};

pub fn run(data: &[u8]) {
    translate(data);
}

/// `None` if the encoding or the syntax is wrong.
pub fn translate(data: &[u8]) -> Option<TranslatedSettings> {
    let text = text_file::decode(data).ok()?;
    let variable = |name: &str| (name == "SET").then(|| "30".to_owned());
    let read = TranslatedSettings::of_text(Path::new("rabbitmq.conf"), &text, variable);
    let translation = match read {
        Ok(translation) => translation,
        Err(error) => {
            let error = error.to_string();
            assert!(error.starts_with("rabbitmq.conf: line "), "{error}");
            return None;
        }
    };
    let lines = text.lines().map(str::trim);
    let settings = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    assert_eq!(translation.keys.len(), settings.count());
    if translation.check().is_ok() {
        let own = translation.to_toml();
        match ServerConfig::parse(Path::new("troika.toml"), &own, [], []) {
            // Values can contradict each other.
            Ok(_) | Err(ConfigError::Value(_)) => {}
            Err(error) => panic!("{error}\n{own}"),
        }
    }
    Some(translation)
}
