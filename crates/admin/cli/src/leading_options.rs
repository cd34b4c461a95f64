//! Options in front of a command: `troika --data-dir data queue list` is `troika queue list --data-dir
//! data`.

use std::ffi::OsString;

use clap::{Args, Command};

use super::ServerOptions;

/// Moves the options that choose a server behind the command, which reads them. Without a command, and
/// with other options, nothing changes.
pub fn with_options_last(mut words: Vec<OsString>) -> Vec<OsString> {
    let known = ServerOptions::augment_args(Command::new("troika"));
    let mut end = 1;
    while let Some(word) = words.get(end).and_then(|word| word.to_str())
        && word.starts_with('-')
    {
        match value_words(&known, word) {
            Some(values) => end += 1 + values,
            None => return words,
        }
    }
    if end >= words.len() {
        return words;
    }
    let mut command = words.split_off(end);
    let options = words.split_off(1);
    // Behind `--`, there are no options.
    let place = command.iter().position(|word| word == "--");
    let place = place.unwrap_or(command.len());
    command.splice(place..place, options);
    words.extend(command);
    words
}

/// How many words after this option are its values. `None` if it is unknown.
fn value_words(known: &Command, word: &str) -> Option<usize> {
    let mut arguments = known.get_arguments();
    let (option, has_value) = match word.strip_prefix("--") {
        Some(long) => {
            let (name, value) = match long.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (long, None),
            };
            let option = arguments.find(|argument| argument.get_long() == Some(name));
            (option, value.is_some())
        }
        None => {
            let short = word.chars().nth(1)?;
            let option = arguments.find(|argument| argument.get_short() == Some(short));
            (option, word.chars().count() > 2)
        }
    };
    let takes_value = option?.get_action().takes_values();
    Some(usize::from(takes_value && !has_value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_in_front_of_a_command_belong_to_it() {
        for (typed, meant) in [
            ("--data-dir d queue list", "queue list --data-dir d"),
            (
                "--data-dir=d -o wide list queues",
                "list queues --data-dir=d -o wide",
            ),
            ("-ojson --profile p status", "status -ojson --profile p"),
            ("--json send q -- --body", "send q --json -- --body"),
            ("--data-dir d", "--data-dir d"),
            ("--data-dir", "--data-dir"),
            ("--help queue", "--help queue"),
            ("queue list --json", "queue list --json"),
            ("", ""),
        ] {
            let words = format!("troika {typed}");
            let words = words.split_whitespace().map(OsString::from);
            let words = with_options_last(words.collect()).into_iter();
            let words: Vec<_> = words.map(|word| word.into_string().unwrap()).collect();
            assert_eq!(words.join(" "), format!("troika {meant}").trim_end());
        }
    }
}
