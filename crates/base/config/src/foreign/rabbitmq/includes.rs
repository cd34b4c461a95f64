//! The lines of a `rabbitmq.conf` that name other files: `include PATTERN`, and the value `$(<FILE)`.
//!
//! As in RabbitMQ, a path is relative to the file that has it, `*` works in its last part only, matching files are read
//! in the order of their names at the place of the line, and a pattern need not match any. `?` works like `*`, for one
//! character; RabbitMQ does not start with it.

use std::fs;
use std::path::{Path, PathBuf};

use super::sources::{ConfLine, LineSyntax, parse_conf};
use crate::foreign::KeyOutcome;
use crate::foreign::reasons::NO_MATCH;
use crate::foreign::regular_file::read_regular;
use crate::{ConfigError, text_file};

/// Files that include each other, with the first.
const DEPTH_MAX: usize = 16;
/// All reads that one file causes.
const FILES_MAX: usize = 256;
const WILDCARDS: [char; 2] = ['*', '?'];

#[derive(Default)]
struct Includes {
    /// The files that are being read, by their canonical paths.
    open: Vec<PathBuf>,
    files: usize,
    lines: Vec<ConfLine>,
}

/// The pattern of a line that is an include. `include = x` is a key.
pub(super) fn pattern_in(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("include")?.strip_prefix([' ', '\t'])?;
    let pattern = rest.split('#').next()?.trim();
    (!pattern.is_empty() && !pattern.contains(|it: char| it == '=' || it.is_whitespace()))
        .then_some(pattern)
}

/// The lines of the file at `path`, with all that they name.
pub(super) fn resolve(path: &Path, lines: Vec<ConfLine>) -> Result<Vec<ConfLine>, ConfigError> {
    let mut includes = Includes::default();
    includes.add(path, lines)?;
    Ok(includes.lines)
}

impl Includes {
    fn add(&mut self, path: &Path, lines: Vec<ConfLine>) -> Result<(), ConfigError> {
        self.open.push(canonical(path));
        for mut line in lines {
            match line.syntax {
                LineSyntax::Include { .. } => {
                    let (files, place) = (
                        matching(&path.with_file_name(&line.value)),
                        line.place.clone(),
                    );
                    line.syntax = LineSyntax::Include { files: files.len() };
                    self.lines.push(line);
                    files
                        .iter()
                        .try_for_each(|file| self.include(file, &place))?;
                }
                LineSyntax::ValueInFile if !path.with_file_name(&line.value).exists() => {
                    line.outcome = Some(KeyOutcome::Refused(format!("{}: {NO_MATCH}", line.value)));
                    self.lines.push(line);
                }
                LineSyntax::ValueInFile => {
                    let text = self.read(&path.with_file_name(&line.value), &line.place)?;
                    let text = text.strip_suffix('\n').unwrap_or(&text);
                    line.value = text.strip_suffix('\r').unwrap_or(text).into();
                    line.syntax = LineSyntax::Conf;
                    self.lines.push(line);
                }
                LineSyntax::Conf | LineSyntax::Erlang { .. } => self.lines.push(line),
            }
        }
        self.open.pop();
        Ok(())
    }

    fn include(&mut self, file: &Path, place: &str) -> Result<(), ConfigError> {
        if self.open.contains(&canonical(file)) {
            return Err(fault(
                place,
                file,
                "it includes itself, directly or through other files",
            ));
        }
        if self.open.len() >= DEPTH_MAX {
            return Err(fault(
                place,
                file,
                &format!("includes may be nested {DEPTH_MAX} files deep"),
            ));
        }
        let lines = parse_conf(file, &self.read(file, place)?, |name| {
            std::env::var(name).ok()
        })?;
        self.add(file, lines)
    }

    fn read(&mut self, file: &Path, place: &str) -> Result<String, ConfigError> {
        self.files += 1;
        if self.files > FILES_MAX {
            return Err(fault(
                place,
                file,
                &format!("a configuration may include {FILES_MAX} files"),
            ));
        }
        let text = read_regular(file).and_then(|bytes| text_file::decode(&bytes));
        text.map_err(|error| fault(place, file, &error.to_string()))
    }
}

fn fault(place: &str, file: &Path, cause: &str) -> ConfigError {
    ConfigError::Value(format!(
        "{place}: cannot include {}: {cause}",
        file.display()
    ))
}

fn canonical(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.into())
}

/// A wildcard matches no directory, such as those that Kubernetes puts beside mounted files. A place that cannot be
/// searched is returned itself, so that reading it reports the cause.
fn matching(pattern: &Path) -> Vec<PathBuf> {
    let name = pattern.file_name().unwrap_or_default().to_string_lossy();
    if !name.contains(WILDCARDS) {
        let is_missing = pattern.try_exists().is_ok_and(|exists| !exists);
        return Vec::from_iter((!is_missing).then(|| pattern.into()));
    }
    let entries = match fs::read_dir(Path::new(".").join(pattern.with_file_name(""))) {
        Ok(entries) => entries.flatten(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Vec::new(),
        Err(_) => return vec![pattern.into()],
    };
    let names = entries.map(|entry| entry.file_name());
    let names = names.filter(|found| matches(&name, &found.to_string_lossy()));
    let mut files = Vec::from_iter(names.map(|found| pattern.with_file_name(found)));
    files.retain(|file| !file.is_dir());
    files.sort();
    files
}

fn matches(pattern: &str, name: &str) -> bool {
    let name = Vec::from_iter(name.chars());
    // For each length, whether the pattern so far matches that much of the name.
    let mut reached = Vec::from_iter((0..=name.len()).map(|length| length == 0));
    for wanted in pattern.chars() {
        let mut next = vec![wanted == '*' && reached[0]];
        for (at, found) in name.iter().enumerate() {
            next.push(match wanted {
                '*' => next[at] || reached[at + 1],
                '?' => reached[at],
                _ => reached[at] && wanted == *found,
            });
        }
        reached = next;
    }
    reached[name.len()]
}

/// Why a pattern has found no file.
pub(super) fn reason_for_none(pattern: &str) -> &'static str {
    let (folder, _) = pattern.rsplit_once('/').unwrap_or_default();
    if folder.contains(WILDCARDS) {
        "as in RabbitMQ, a wildcard works only in the last part of the path"
    } else if pattern.contains(['[', '{']) {
        "no file has this name, and only * and ? are wildcards"
    } else if pattern.starts_with('/') {
        NO_MATCH
    } else {
        "no file matches it"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServerConfig;

    /// The first file is the configuration. An error lacks the name of the folder.
    fn load(files: &[(&str, &str)]) -> Result<ServerConfig, String> {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let loaded = crate::foreign::rabbitmq::tests::load(&folder.path().join(files[0].0), &[]);
        loaded.map_err(|error| error.replace(&format!("{}/", folder.path().display()), ""))
    }

    #[test]
    fn included_lines_take_the_place_of_their_include() {
        let main =
            "heartbeat = 1\ninclude parts/*-*.conf # all\nchannel_max = 4\ninclude missing.conf";
        let config = load(&[
            ("rabbitmq.conf", main),
            (
                "parts/20-b.conf",
                "heartbeat = 3\nchannel_max = 3\n  include\t../more/one.config",
            ),
            ("parts/10-a.conf", "heartbeat = 2"),
            ("parts/30-folder.conf/x", "heartbeat = 9"),
            ("parts/40.conf", "heartbeat = 9"),
            ("more/one.config", "cluster_name = $(< name )"),
            ("more/name", "a#b\n"),
        ]);
        let config = config.unwrap();
        assert_eq!((config.amqp.heartbeat, config.amqp.channel_max), (3, 4));
        assert_eq!(config.amqp.cluster_name.as_deref(), Some("a#b"));
        let told = Vec::from_iter(config.foreign.keys.iter().map(ToString::to_string)).join("\n");
        for expected in [
            "rabbitmq.conf:2: include parts/*-*.conf is taken as the lines of 2 files",
            "parts/20-b.conf:1: heartbeat is taken",
            "rabbitmq.conf:4: include missing.conf is without effect: no file matches it",
        ] {
            assert!(told.contains(expected), "{told}");
        }
    }

    #[test]
    fn a_pattern_without_files_has_its_true_reason() {
        for (pattern, expected) in [
            ("parts/?.conf", "is taken as the lines of 1 file"),
            ("*/a.conf", "a wildcard works only in the last part"),
            ("parts/[ab].conf", "only * and ? are wildcards"),
        ] {
            let main = format!("include {pattern}");
            let config = load(&[("rabbitmq.conf", &*main), ("parts/a.conf", "heartbeat = 2")]);
            let told = Vec::from_iter(config.unwrap().foreign.keys.iter().map(ToString::to_string));
            assert!(told.iter().any(|it| it.contains(expected)), "{told:?}");
        }
    }

    #[test]
    fn a_fault_is_named_with_its_line() {
        for (main, other, expected) in [
            (
                "include a",
                "include rabbitmq.conf",
                "a:1: cannot include rabbitmq.conf: it includes itself",
            ),
            (
                "\ninclude *",
                "",
                "rabbitmq.conf:2: cannot include rabbitmq.conf: it includes itself",
            ),
            (
                "include a",
                "\nheartbeat",
                "a: line 2: a line must be key = value",
            ),
            ("include a", "hartbeat = 1", "a:1: hartbeat is refused"),
            ("include = a", "", "include is refused"),
            (
                "default_pass = $(<b)",
                "",
                "rabbitmq.conf:1: default_pass is refused: b: no file",
            ),
            (
                &"include a\n".repeat(257),
                "",
                "rabbitmq.conf:257: cannot include a: a configuration may include 256",
            ),
        ] {
            let error = load(&[("rabbitmq.conf", main), ("a", other)]).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        let chain = Vec::from_iter(
            (0..17).map(|n| (format!("{n}.conf"), format!("include {}.conf", n + 1))),
        );
        let chain = Vec::from_iter(chain.iter().map(|(name, text)| (&**name, &**text)));
        assert!(load(&chain[1..]).is_ok());
        assert!(
            load(&chain)
                .unwrap_err()
                .contains("15.conf:1: cannot include 16.conf: includes may be nested")
        );
    }

    #[test]
    fn a_star_matches_any_part_of_a_name() {
        for (pattern, name, expected) in [
            ("*", "", true),
            ("a*a", "a", false),
            ("a*b*b", "abb", true),
            ("*b*a*", "ab", false),
            ("*.conf", "a.conf.bak", false),
            ("?.conf", "é.conf", true),
            ("?.conf", "ab.conf", false),
            ("*?", "", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
