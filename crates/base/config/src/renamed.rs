//! Keys that an earlier release had under another name. They keep working, with a warning.

use toml::{Table, Value};

use super::keys::set;
use super::{ConfigError, ConfigOrigin};

/// The earlier name of a key, and its present one.
const RENAMED: [(&str, &str); 3] = [
    ("limits.strangers", "limits.unauthenticated_connections"),
    ("limits.garbage_bytes", "compaction.garbage_bytes_min"),
    (
        "limits.merge_bytes_per_second",
        "compaction.bytes_per_second",
    ),
];

/// The present name of a key, if this is an earlier one.
pub(super) fn present_name(key: &str) -> Option<&'static str> {
    let found = RENAMED.iter().find(|(earlier, _)| *earlier == key);
    found.map(|(_, present)| *present)
}

pub(super) fn warning(earlier: &str, present: &str, origin: &ConfigOrigin) -> String {
    format!(
        "{earlier}{} is an earlier name of {present}; it still works, but please use the new name",
        origin.suffix()
    )
}

/// The error for one source with both names.
pub(super) fn both_names(earlier: &str, present: &str, origin: &ConfigOrigin) -> ConfigError {
    ConfigError::Value(format!(
        "{earlier}{} is an earlier name of {present}, which is set, too; keep only that one",
        origin.suffix()
    ))
}

/// Gives the keys of a file their present names, and returns a warning for each.
pub(super) fn rename(table: &mut Table, origin: &ConfigOrigin) -> Result<Vec<String>, ConfigError> {
    let mut warnings = Vec::new();
    for (earlier, present) in RENAMED {
        let Some(value) = take(table, earlier) else {
            continue;
        };
        if take(table, present).is_some() {
            return Err(both_names(earlier, present, origin));
        }
        set(table, present, value, origin)?;
        warnings.push(warning(earlier, present, origin));
    }
    Ok(warnings)
}

fn take(table: &mut Table, key: &str) -> Option<Value> {
    let (section, name) = key.split_once('.')?;
    table.get_mut(section)?.as_table_mut()?.remove(name)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::ServerConfig;

    fn parse(text: &str, variables: &[(&str, &str)]) -> Result<ServerConfig, ConfigError> {
        let variables = variables.iter();
        let variables = variables.map(|(name, value)| (name.to_string(), value.to_string()));
        ServerConfig::parse(Path::new("troika.toml"), text, variables, [])
    }

    fn variable(key: &str) -> String {
        format!("TROIKA__{}", key.to_uppercase().replace('.', "__"))
    }

    #[test]
    fn an_earlier_name_works_like_the_present_one_and_names_it() {
        for (earlier, present) in RENAMED {
            let expected = parse(&format!("{present} = 77"), &[]).unwrap();
            assert!(expected.warnings.is_empty() && expected != ServerConfig::default());
            let (old, new) = (variable(earlier), variable(present));
            for (text, variables) in [
                (format!("{earlier} = 77"), &[][..]),
                (format!("{present} = 5"), &[(&*old, "77")]),
                (format!("{earlier} = 5"), &[(&*new, "77")]),
            ] {
                let mut found = parse(&text, variables).unwrap();
                let warnings = std::mem::take(&mut found.warnings);
                assert_eq!(found, expected, "{text}");
                assert_eq!(warnings.len(), 1);
                assert!(warnings[0].starts_with(earlier) && warnings[0].contains(present));
            }
            for both in [
                parse(&format!("{earlier} = 1\n{present} = 2"), &[]),
                parse("", &[(&old, "1"), (&new, "2")]),
            ] {
                assert!(both.unwrap_err().to_string().contains("keep only that one"));
            }
        }
    }
}
