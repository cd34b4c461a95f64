//! The names of another broker's settings that no code translates, each with its outcome.
//!
//! A catalog is a text of groups. A line `[class] reason` begins one, and the lines after it have its names. The reason
//! of a refusal ends with the remedy. An entry `name=value` is taken if it has that value.
//!
//! | class | meaning |
//! |---|---|
//! | `read` | code translates it; the entry only makes the name known |
//! | `fulfilled` | Troika does at least what any value asks for |
//! | `without effect` | it tunes a part that Troika lacks, and concerns neither access, encryption nor durability |
//! | `unnoticed` | like `left out`, but only operators miss it |
//! | `left out` | Troika lacks it, and is as safe without it |
//! | `refused` | the server does not start |

use std::collections::BTreeMap;

use super::KeyOutcome::{self, Omitted, Refused, Taken, WithoutEffect};
use super::reasons::UNNOTICED;

/// What a value is taken as if Troika needs no setting for it.
pub(super) const USUAL: &str = "what Troika always does";

pub(super) struct NameCatalog(BTreeMap<&'static str, CatalogEntry>);

struct CatalogEntry {
    class: &'static str,
    reason: &'static str,
    usual: Option<&'static str>,
}

/// For a setting that asks for no more than Troika does.
pub(super) fn fulfilled(how: &str) -> KeyOutcome {
    Taken(format!("fulfilled: {how}"))
}

impl NameCatalog {
    /// # Panics
    /// If the text, which is a part of the program, is malformed.
    pub fn parse(text: &'static str) -> NameCatalog {
        let (mut entries, mut group) = (BTreeMap::new(), None);
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            if let Some(head) = line.strip_prefix('[') {
                group = head.split_once("] ");
                continue;
            }
            for word in line.split_whitespace() {
                let (class, reason) = group.expect("a name follows the head of a group");
                let (name, usual) = word
                    .split_once('=')
                    .map_or((word, None), |(name, usual)| (name, Some(usual)));
                let known = entries.insert(
                    name,
                    CatalogEntry {
                        class,
                        reason,
                        usual,
                    },
                );
                assert!(known.is_none(), "{name} is listed twice");
            }
        }
        NameCatalog(entries)
    }

    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn names(&self) -> impl Iterator<Item = &'static str> + Clone {
        self.0.keys().copied()
    }

    /// `None` if the name is unknown, or code must translate it.
    pub fn outcome(&self, name: &str, value: &str) -> Option<KeyOutcome> {
        let CatalogEntry {
            class,
            reason,
            usual,
        } = *self.0.get(name)?;
        Some(match class {
            _ if usual.is_some_and(|usual| means(value, usual)) => Taken(USUAL.into()),
            "read" => return None,
            "fulfilled" => fulfilled(reason),
            "without effect" => WithoutEffect(reason.into()),
            "unnoticed" => Omitted(format!("{UNNOTICED}{reason}")),
            "left out" => Omitted(reason.into()),
            "refused" => Refused(reason.into()),
            other => panic!("{name} has the class {other}"),
        })
    }
}

/// Spring has four words for each truth value.
fn means(value: &str, usual: &str) -> bool {
    let words: &[&str] = match usual {
        "true" => &["true", "on", "yes", "1"],
        "false" => &["false", "off", "no", "0"],
        _ => &[usual],
    };
    words
        .iter()
        .any(|word| word.eq_ignore_ascii_case(value.trim()))
}

/// The groups of a list of names in `tests/names`: a line with the head, then indented lines with the names.
#[cfg(test)]
pub(super) fn listed_names(text: &str) -> Vec<(&str, Vec<&str>)> {
    let mut groups: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        match line.starts_with(' ') {
            true => groups.last_mut().unwrap().1.extend(line.split_whitespace()),
            false => groups.push((line, Vec::new())),
        }
    }
    groups
}
