//! The files from which RabbitMQ takes settings, as one list of keys and values.

use std::fs;
use std::path::{Path, PathBuf};

use super::variables::RabbitmqVariables;
use super::{ConfSurroundings, erlang, includes};
use crate::foreign::KeyOutcome;
use crate::foreign::reasons::NO_VARIABLE;
use crate::{ConfigError, text_file};

const LONG_QUOTE: &str = "'''";

/// A key of `rabbitmq.conf` with its value.
pub(super) struct ConfLine {
    /// A file with its line, or an environment variable.
    pub place: String,
    pub key: String,
    pub value: String,
    pub syntax: LineSyntax,
    /// Set if the value could not be read.
    pub outcome: Option<KeyOutcome>,
}

#[derive(PartialEq, Eq)]
pub(super) enum LineSyntax {
    Conf,
    /// The value is the pattern, which matches this many files. Their lines follow.
    Include {
        files: usize,
    },
    /// The value names the file that has the real one, which is not read yet.
    ValueInFile,
    Erlang {
        /// At the first line of a setting: the keys below which earlier lines do not count.
        replaces: Vec<String>,
        /// A `rabbitmq.conf` could have such a value. Otherwise the value is empty.
        is_plain: bool,
    },
}

/// The lines of the files that exist.
#[derive(Default)]
pub(super) struct ConfFiles {
    pub first: Option<PathBuf>,
    pub lines: Vec<ConfLine>,
}

impl ConfLine {
    pub fn new(place: impl ToString, key: &str, value: &str) -> ConfLine {
        ConfLine {
            place: place.to_string(),
            key: key.to_owned(),
            value: value.to_owned(),
            syntax: LineSyntax::Conf,
            outcome: None,
        }
    }
}

/// Whether a configuration file is RabbitMQ's. Ours may have any name, so the text decides, too.
pub(crate) fn is_conf(path: &Path, text: &str) -> bool {
    let is_ours = || {
        let has_section = text.lines().any(|line| line.trim_start().starts_with('['));
        has_section || toml::from_str(text).is_ok_and(|table| crate::keys::has_ours(&table))
    };
    match erlang::is_erlang(path) {
        true => erlang::is_list(text),
        false => path.extension().is_some_and(|ending| ending == "conf") && !is_ours(),
    }
}

/// Reads a file, or those of a folder: `rabbitmq.conf`, `conf.d/*.conf` by their names, then those in Erlang's syntax.
pub(super) fn read(
    path: &Path,
    variables: &mut RabbitmqVariables,
    around: ConfSurroundings,
) -> Result<ConfFiles, ConfigError> {
    let read = match path.is_dir() {
        true => read_folder(path, variables, around)?,
        false => read_files(with_neighbours(path))?,
    };
    Ok(with_listener(read, variables))
}

/// Adds the listener of the variables. As in RabbitMQ, one in a file comes first.
fn with_listener(mut read: ConfFiles, variables: &mut RabbitmqVariables) -> ConfFiles {
    let is_listener = |line: &ConfLine| line.key.starts_with("listeners.tcp");
    if !read.lines.iter().any(is_listener) {
        read.lines.extend(variables.take_listener());
    }
    read
}

/// For a node without a folder of settings: the files that variables name. As in RabbitMQ, they need not exist.
pub(super) fn read_named(variables: &mut RabbitmqVariables) -> Result<ConfFiles, ConfigError> {
    read_env_file(None, variables)?;
    let existing = files(None, variables)
        .into_iter()
        .filter(|file| file.exists());
    Ok(with_listener(read_files(existing)?, variables))
}

/// A `rabbitmq.conf` has the files beside it that RabbitMQ would read, too. Other programs also have a `conf.d`.
fn with_neighbours(file: &Path) -> Vec<PathBuf> {
    let mut files = vec![file.to_owned()];
    if file.ends_with("rabbitmq/rabbitmq.conf") {
        files.extend(conf_files(&file.with_file_name("conf.d")));
    }
    let advanced = file.with_file_name("advanced.config");
    if file.ends_with("rabbitmq.conf") && advanced.exists() {
        files.push(advanced);
    }
    files
}

fn read_folder(
    path: &Path,
    variables: &mut RabbitmqVariables,
    around: ConfSurroundings,
) -> Result<ConfFiles, ConfigError> {
    let mut lines = Vec::new();
    read_env_file(Some(path), variables)?;
    if around.is_trial {
        lines.extend(variables.look_for_files_in(path));
    }
    let files = files(Some(path), variables);
    lines.extend(hidden_by_old_format(&files));
    let read = read_files(files)?;
    lines.extend(read.lines);
    // RabbitMQ's image has loaded this file by itself.
    let (definitions, key) = (path.join("definitions.json"), "management.load_definitions");
    if definitions.is_file() && lines.iter().all(|line| line.key != key) {
        let name = definitions.to_string_lossy();
        lines.insert(0, ConfLine::new(&name, key, &name));
    }
    Ok(ConfFiles { lines, ..read })
}

/// RabbitMQ ignores its main file if one of the same name is in Erlang's syntax. Earlier releases have read both.
fn hidden_by_old_format(files: &[PathBuf]) -> Option<ConfLine> {
    let (main, others) = files.split_first()?;
    let old = main.with_extension("config");
    let name = main.file_name()?.to_string_lossy();
    others.contains(&old).then(|| ConfLine {
        outcome: Some(KeyOutcome::Changed(format!(
            "Troika reads this file, which RabbitMQ ignores beside {}; remove one of them",
            old.display()
        ))),
        ..ConfLine::new(main.display(), &name, "")
    })
}

fn read_env_file(
    folder: Option<&Path>,
    variables: &mut RabbitmqVariables,
) -> Result<(), ConfigError> {
    let named = variables.take("RABBITMQ_CONF_ENV_FILE").map(PathBuf::from);
    let file = named.or_else(|| Some(folder?.join("rabbitmq-env.conf")));
    if let Some(file) = file.filter(|file| file.is_file()) {
        variables.add_file(&file, &read_text(&file)?);
    }
    Ok(())
}

/// The files that variables name, or else those of the folder that exist.
fn files(folder: Option<&Path>, variables: &mut RabbitmqVariables) -> Vec<PathBuf> {
    let existing = |file: PathBuf| file.exists().then_some(file);
    let usual = |name: &str| existing(folder?.join(name));
    let (main, old) = match variables.take("RABBITMQ_CONFIG_FILE").map(PathBuf::from) {
        Some(file) if file.extension().is_some() => (Some(file), None),
        Some(file) => match existing(file.with_extension("config")) {
            None => (Some(file.with_extension("conf")), None),
            old => (existing(file.with_extension("conf")), old),
        },
        None => (usual("rabbitmq.conf"), usual("rabbitmq.config")),
    };
    let others = match variables.take("RABBITMQ_CONFIG_FILES") {
        None => folder.map_or(Vec::new(), |folder| conf_files(&folder.join("conf.d"))),
        Some(named) => match Path::new(named.strip_suffix("*.conf").unwrap_or(&named)) {
            folder if folder.is_dir() => conf_files(folder),
            _ => vec![PathBuf::from(&named)],
        },
    };
    let advanced = match variables.take("RABBITMQ_ADVANCED_CONFIG_FILE") {
        Some(named) => existing(Path::new(&named).with_extension("config")),
        None => usual("advanced.config"),
    };
    main.into_iter()
        .chain(others)
        .chain(old)
        .chain(advanced)
        .collect()
}

fn read_files(files: impl IntoIterator<Item = PathBuf>) -> Result<ConfFiles, ConfigError> {
    let mut read = ConfFiles::default();
    for file in files {
        read.lines.extend(read_file(&file)?);
        read.first.get_or_insert(file);
    }
    Ok(read)
}

/// In the order of their names.
fn conf_files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|ending| ending == "conf"));
    files.sort();
    files
}

fn read_file(path: &Path) -> Result<Vec<ConfLine>, ConfigError> {
    let lines = parse(path, &read_text(path)?, |name| std::env::var(name).ok())?;
    includes::resolve(path, lines)
}

fn read_text(path: &Path) -> Result<String, ConfigError> {
    text_file::read(path).map_err(|source| ConfigError::Unreadable {
        path: path.into(),
        source,
    })
}

/// `variable` returns the value for a `$(NAME)`. Errors do not quote the line, which may have a
/// password.
pub(super) fn parse(
    path: &Path,
    text: &str,
    variable: fn(&str) -> Option<String>,
) -> Result<Vec<ConfLine>, ConfigError> {
    if erlang::is_erlang(path) {
        // Only a comment needs its line to end.
        let comments = text
            .lines()
            .map(|line| line.split_once('%').unwrap_or_default().1);
        check_line_ends(path, comments)?;
        // Teams keep a `rabbitmq.conf` under the old name, and mount it under the new one.
        let of_conf = |error| parse_conf(path, text, variable).map_err(|_| error);
        return erlang::parse(path, text).or_else(of_conf);
    }
    parse_conf(path, text, variable)
}

/// The same for the syntax of `rabbitmq.conf`. It reads no other file: see [`includes::resolve`].
pub(super) fn parse_conf(
    path: &Path,
    text: &str,
    variable: fn(&str) -> Option<String>,
) -> Result<Vec<ConfLine>, ConfigError> {
    check_line_ends(path, text.lines())?;
    let mut lines = Vec::new();
    let mut numbered = (1..).zip(text.lines());
    while let Some((number, line)) = numbered.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let wrong = |cause: String| ConfigError::Syntax {
            path: path.into(),
            message: format!("line {number}: {cause}"),
        };
        let place = format!("{}:{number}", path.display());
        if let Some(pattern) = includes::pattern_in(line) {
            lines.push(ConfLine {
                syntax: LineSyntax::Include { files: 0 },
                ..ConfLine::new(place, &format!("include {pattern}"), pattern)
            });
            continue;
        }
        let is_key = |key: &str| !key.is_empty() && !key.contains(char::is_whitespace);
        let pair = line.split_once('=');
        let Some((key, value)) = pair.filter(|(key, _)| is_key(key.trim_end())) else {
            return Err(wrong(match line.starts_with(['[', '{', '%']) {
                true => {
                    "this is Erlang's syntax, which needs a file name that ends in .config".into()
                }
                false => "a line must be key = value, or a comment after #".into(),
            }));
        };
        let (value, further) = (value.trim_start(), numbered.clone().map(|(_, line)| line));
        let value = match quoted(value, further) {
            Some((value, further_lines)) => {
                numbered.by_ref().take(further_lines).for_each(drop);
                value
            }
            None if value.starts_with(LONG_QUOTE) => {
                return Err(wrong(format!(
                    "its {LONG_QUOTE} is not closed at the end of a line"
                )));
            }
            None => value.split('#').next().unwrap_or("").trim_end().to_owned(),
        };
        if let Some(file) = value
            .strip_prefix("$(<")
            .and_then(|rest| rest.strip_suffix(')'))
        {
            lines.push(ConfLine {
                syntax: LineSyntax::ValueInFile,
                ..ConfLine::new(place, key.trim_end(), file.trim())
            });
            continue;
        }
        let mut line = ConfLine::new(place, key.trim_end(), &value);
        match interpolate(&value, variable) {
            Ok(value) => line.value = value,
            Err(why) => line.outcome = Some(KeyOutcome::Refused(why)),
        }
        lines.push(line);
    }
    Ok(lines)
}

/// As in RabbitMQ, a lone CR ends no line. So the settings after it would vanish in a comment or a value.
fn check_line_ends<'t>(
    path: &Path,
    mut lines: impl Iterator<Item = &'t str>,
) -> Result<(), ConfigError> {
    let Some(at) = lines.position(|line| line.trim_end().contains('\r')) else {
        return Ok(());
    };
    let number = at + 1;
    Err(ConfigError::Syntax {
        path: path.into(),
        message: format!("line {number}: it ends with CR alone; save the file with LF or CRLF"),
    })
}

/// A value in one or three single quotes, and the number of `further` lines that it takes. It keeps its spaces, but
/// three quotes drop the line breaks and quotes at both of its ends.
///
/// `None` unless only a comment follows the closing quotes. Before RabbitMQ knew quotes, they were part of the value.
fn quoted<'t>(start: &'t str, further: impl Iterator<Item = &'t str>) -> Option<(String, usize)> {
    let (quote, edges): (_, &[char]) = match start.starts_with(LONG_QUOTE) {
        true => (LONG_QUOTE, &['\'', '\n']),
        false => ("'", &[]),
    };
    let mut value = String::new();
    for (count, line) in (0..).zip([start.strip_prefix(quote)?].into_iter().chain(further)) {
        if let Some((end, after)) = line.split_once(quote) {
            let is_last = matches!(after.trim_start().chars().next(), None | Some('#'));
            return is_last.then(|| ((value + end).trim_matches(edges).to_owned(), count));
        }
        value.extend([line, "\n"]);
    }
    None
}

fn interpolate(mut rest: &str, variable: fn(&str) -> Option<String>) -> Result<String, String> {
    let mut value = String::new();
    while let Some((before, after)) = rest.split_once("$(")
        && let Some((name, after)) = after.split_once(')')
    {
        value += before;
        let missing = || format!("{NO_VARIABLE}{name} is not set");
        value += &variable(name).ok_or_else(missing)?;
        rest = after;
    }
    Ok(value + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str) -> Result<Vec<String>, ConfigError> {
        let lines = parse_conf(Path::new("f"), text, |_| None)?.into_iter();
        Ok(lines.map(|it| it.value).collect())
    }

    #[test]
    fn quotes_enclose_lines_and_spaces() {
        for (value, expected) in [
            ("'one \n# two\nc = 3' # four", "one \n# two\nc = 3"),
            ("'\n one'", "\n one"),
            ("''", ""),
            ("'''\n  it's \n two \n''' # three", "  it's \n two "),
            ("''' one '''", " one "),
            ("'''\n'one'\n'''", "one"),
            ("'one # two", "'one"),
            ("'one\n# it's two", "'one"),
            ("'one'two ", "'one'two"),
        ] {
            let found = values(&format!("a = {value}\nb = 2")).unwrap();
            assert_eq!(found, [expected, "2"], "{value}");
        }
    }

    #[test]
    fn a_fault_at_or_behind_quotes_has_its_line() {
        for (text, expected) in [
            ("a = 'one\ntwo'\nthree", "line 3: a line must be"),
            ("\na = '''one\nb = 2", "line 2: its ''' is not closed"),
            ("a = '''one''' b = 2", "line 1: its ''' is not closed"),
        ] {
            let error = values(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
