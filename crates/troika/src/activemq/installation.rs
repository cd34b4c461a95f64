//! Finds the `activemq.xml` that a call of the script means.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use config::foreign::activemq;

const SCRIPT: &str = "activemq";
/// As many as the kernel follows.
const LINKS_MAX: usize = 40;

/// The tasks of ActiveMQ's script that this one lacks, each with what to do.
#[rustfmt::skip]
const OTHER_TASKS: [(&[&str], &str); 7] = [
    (&["browse"], "use `troika queue peek QUEUE`"),
    (&["purge"], "use `troika queue purge QUEUE`"),
    (&["producer", "consumer"], "it is a client: run it with ActiveMQ's own script, which works with this broker"),
    (&["encrypt", "decrypt"], "run it with ActiveMQ's own script; Troika reads such values"),
    (&["create"], "make a folder with a conf/activemq.xml, and name it in ACTIVEMQ_BASE"),
    (&["backup", "export"], "use `troika backup`"),
    (&["stop-gracefully"], "wait until `activemq dstat queues` shows no messages, and use `activemq stop`"),
];

/// Adds the command if the program has its name, and spells `-xQ` and `-?` as options.
pub fn with_usual_words(mut words: Vec<OsString>) -> Result<Vec<OsString>, String> {
    if words
        .first()
        .is_some_and(|word| Path::new(word).ends_with(SCRIPT))
    {
        words.splice(..1, ["troika".into(), SCRIPT.into()]);
    }
    if words.get(1).is_some_and(|word| word == SCRIPT) {
        let task = words.get(2).and_then(|it| it.to_str()).unwrap_or_default();
        if let Some((_, remedy)) = OTHER_TASKS.iter().find(|(names, _)| names.contains(&task)) {
            return Err(format!(
                "Troika does not have ActiveMQ's task {task}; {remedy}"
            ));
        }
        if words.iter().any(is_property) {
            return Err(run_with_properties());
        }
        for word in &mut words {
            if *word == "-?" {
                *word = "--help".into();
            }
            if let Some(query) = word.to_str().and_then(|it| it.strip_prefix("-xQ")) {
                *word = format!("--xQ={query}").into();
            }
        }
    }
    Ok(words)
}

fn is_property(word: &OsString) -> bool {
    word.as_encoded_bytes().starts_with(b"-D")
}

/// Becomes the same call with the words `-Dname=value` in a variable. So every reading of the files finds them, also
/// that of a server in the background. Returns only an error.
fn run_with_properties() -> String {
    let mut words = std::env::args_os();
    let name = words.next().unwrap_or_default();
    let (properties, others): (Vec<_>, Vec<_>) = words.partition(is_property);
    let mut value = OsString::new();
    for word in properties {
        value.push(&word);
        if !word.as_encoded_bytes().contains(&b'=') {
            value.push("=");
        }
        value.push(activemq::WORD_END);
    }
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program)
            .arg0(name)
            .args(others)
            .env(activemq::ARGUMENTS_VARIABLE, value)
            .exec(),
        Err(error) => error,
    };
    format!("cannot run the task with its properties: {error}")
}

pub(super) fn variable(name: &str) -> Option<PathBuf> {
    let value = std::env::var_os(name).filter(|it| !it.is_empty());
    value.map(PathBuf::from)
}

/// The folder whose `bin/activemq` was called, also through `PATH` or links.
fn of_program() -> Option<PathBuf> {
    let called = PathBuf::from(std::env::args_os().next()?);
    let called = match called.components().count() {
        _ if !called.ends_with(SCRIPT) => None,
        1 => std::env::split_paths(&variable("PATH")?)
            .map(|folder| folder.join(SCRIPT))
            .find(|program| program.is_file()),
        _ => Some(called),
    };
    let follow = |link: &PathBuf| Some(link.parent()?.join(link.read_link().ok()?));
    let links = std::iter::successors(called, follow).take(LINKS_MAX);
    let mut homes =
        links.filter_map(|link| Some(link.parent()?.canonicalize().ok()?.parent()?.to_owned()));
    homes.find(|home| home.join("conf/activemq.xml").is_file())
}

/// `named` is the script's argument.
pub(super) fn find_file(named: Option<&str>) -> Result<PathBuf, String> {
    let folder = ["ACTIVEMQ_CONF", "ACTIVEMQ_CONFIG_DIR", "ACTIVEMQ_BASE"]
        .into_iter()
        .find_map(variable);
    let places: Vec<PathBuf> = match (named, folder, of_program()) {
        (Some(named), ..) if named.starts_with("broker:") || named.starts_with("properties:") => {
            return Err(
                "Troika takes no broker from a URI; write its connectors in an activemq.xml".into(),
            );
        }
        (Some(named), _, home) => {
            let named = named.strip_prefix("xbean:").unwrap_or(named);
            let named = named.strip_prefix("file:").unwrap_or(named);
            let folders = [PathBuf::new()].into_iter().chain(home);
            let places = folders.map(|it| [it.join(named), it.join("conf").join(named)]);
            places.flatten().collect()
        }
        (None, Some(folder), _) | (None, None, Some(folder)) => vec![folder],
        (None, None, None) => {
            let here = std::env::current_dir().map_err(|error| error.to_string())?;
            let parent = here.parent().map(PathBuf::from);
            [Some(here), parent, variable("ACTIVEMQ_HOME")]
                .into_iter()
                .flatten()
                .collect()
        }
    };
    let mut existing = places.iter().filter(|place| place.exists());
    let found = existing.find_map(|place| activemq::find(place)).ok_or_else(|| {
        let first = places[0].display();
        format!("there is no activemq.xml at {first}; run this in ActiveMQ's folder, or name the file")
    })?;
    std::path::absolute(found).map_err(|error| error.to_string())
}
