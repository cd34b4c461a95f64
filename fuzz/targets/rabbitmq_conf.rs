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
    assert_eq!(translation.keys.len(), count_settings(&text));
    check_own_file(&translation);
    Some(translation)
}

/// A value in three quotes can have several lines.
fn count_settings(text: &str) -> usize {
    let (mut lines, mut count) = (text.lines().map(str::trim), 0);
    while let Some(line) = lines.find(|line| !line.is_empty() && !line.starts_with('#')) {
        count += 1;
        let value = line.split_once('=').map_or("", |(_, value)| value.trim());
        let long = value.strip_prefix("'''");
        if long.is_some_and(|start| !start.contains("'''")) {
            lines.find(|line| line.contains("'''"));
        }
    }
    count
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
