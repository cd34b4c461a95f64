//! Secrets in files of their own, as containers mount them: `tls.key_password_file` sets `tls.key_password`.
//!
//! Every key that is declared with the type of a secret has such a sibling.

use std::path::Path;

use toml::{Table, Value};

use super::ConfigError;
use super::foreign::regular_file::read_regular;
use super::keys::is_secret;

const SUFFIX: &str = "_file";

/// The key that `key` sets, if it names the file of a secret.
pub(super) fn secret_of(key: &str) -> Option<&str> {
    key.strip_suffix(SUFFIX).filter(|secret| is_secret(secret))
}

/// Replaces the name of each such file by its content. `prefix` is that of the keys in `table`.
pub(super) fn read(table: &mut Table, prefix: &str) -> Result<(), ConfigError> {
    for name in Vec::from_iter(table.keys().cloned()) {
        let key = format!("{prefix}{name}");
        if let Some(Value::Table(section)) = table.get_mut(&name) {
            read(section, &format!("{key}."))?;
        } else if let Some(secret) = secret_of(&key) {
            let wrong = |why: String| ConfigError::Value(format!("{key}: {why}"));
            let Some(Value::String(path)) = table.remove(&name) else {
                return Err(wrong("it must be a path in quotes".into()));
            };
            let content = content(Path::new(&path));
            let content = content.map_err(|why| wrong(format!("{path}: {why}")))?;
            let own_name = secret[prefix.len()..].to_owned();
            if table.insert(own_name, content.into()).is_some() {
                return Err(wrong(format!("{secret} is set, too; remove one of them")));
            }
        }
    }
    Ok(())
}

/// Without the line break that an editor or `echo` adds.
fn content(path: &Path) -> Result<String, String> {
    let text = read_regular(path).and_then(|bytes| crate::text_file::decode(&bytes));
    let text = text.map_err(|error| error.to_string())?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err("the file is empty".into()),
        secret => Ok(secret.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServerConfig;

    #[test]
    fn a_file_gives_a_secret_without_its_line_break() {
        let folder = tempfile::tempdir().unwrap();
        let (file, empty) = (folder.path().join("secret"), folder.path().join("empty"));
        std::fs::write(&file, "\u{feff} sesame \r\n").unwrap();
        std::fs::write(&empty, "\n").unwrap();
        let parse = |text: &str| {
            let name = "TROIKA__BRIDGES__TLS__KEY_PASSWORD_FILE".to_owned();
            let variables = [(name, file.display().to_string())];
            let parsed = ServerConfig::parse(Path::new("troika.toml"), text, variables, []);
            parsed.map_err(|error| error.to_string())
        };
        let text = format!(
            "[tls]\ncertificate = 'a'\nkey_password_file = {file:?}\n\
             [tls.listeners.amqps]\ncertificate = 'b'\nkey_store_password_file = {file:?}"
        );
        let config = parse(&text).unwrap();
        let (_, own) = config.tls.of_listeners().next().unwrap();
        assert_eq!(own.key_store_password.unwrap().0, " sesame ");
        assert_eq!(config.tls.key_password.unwrap().0, " sesame ");
        assert_eq!(config.bridges.tls.key_password.unwrap().0, " sesame ");
        for (text, expected) in [
            (format!("tls.key_password_file = {empty:?}"), "is empty"),
            ("tls.key_password_file = 'no'".into(), "_file: no: "),
            ("bridges.tls.key_password = 'a'".into(), "remove one"),
            ("tls.key_file = 'a'".into(), "unknown"),
        ] {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
