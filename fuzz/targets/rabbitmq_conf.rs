//! A `rabbitmq.conf`: it is refused with its line, or each key gets an outcome. The `troika.toml` for an
//! accepted file has only known keys. The same bytes are also read as an `advanced.config`.

use std::path::Path;

use config::foreign::TranslatedSettings;
use config::{ConfigError, ServerConfig, text_file};

pub fn run(data: &[u8]) {
    translate(data);
    translate_erlang(data);
}

/// `None` if the encoding or the syntax is wrong.
pub fn translate_erlang(data: &[u8]) -> Option<TranslatedSettings> {
    let translation = read("advanced.config", &text_file::decode(data).ok()?)?;
    check_own_file(&translation);
    Some(translation)
}

/// `None` if the encoding or the syntax is wrong.
pub fn translate(data: &[u8]) -> Option<TranslatedSettings> {
    let text = text_file::decode(data).ok()?;
    let translation = read("rabbitmq.conf", &text)?;
    let lines = text.lines().map(str::trim);
    let settings = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    assert_eq!(translation.keys.len(), settings.count());
    check_own_file(&translation);
    Some(translation)
}

fn read(name: &str, text: &str) -> Option<TranslatedSettings> {
    let variable = |name: &str| (name == "SET").then(|| "30".to_owned());
    let read = TranslatedSettings::of_text(Path::new(name), text, variable);
    let error = read.as_ref().err().map(ToString::to_string);
    assert!(
        error
            .as_ref()
            .is_none_or(|it| it.starts_with(&format!("{name}: line "))),
        "{error:?}"
    );
    read.ok()
}

fn check_own_file(translation: &TranslatedSettings) {
    if translation.check().is_ok() {
        let own = translation.to_toml();
        match ServerConfig::parse(Path::new("troika.toml"), &own, [], []) {
            // Values can contradict each other.
            Ok(_) | Err(ConfigError::Value(_)) => {}
            Err(error) => panic!("{error}\n{own}"),
        }
    }
}
