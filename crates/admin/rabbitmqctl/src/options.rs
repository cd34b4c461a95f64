//! The command line, with the rules of RabbitMQ's tools: options can stand anywhere, `--no-FLAG`
//! unsets a flag, and an option that the command does not know is an error.

use std::collections::BTreeMap;

use SwitchKind::{Flag, Number, Text};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SwitchKind {
    Flag,
    Text,
    Number,
}

/// An option that a command knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Switch {
    /// With underscores instead of hyphens.
    pub name: &'static str,
    pub alias: Option<char>,
    pub kind: SwitchKind,
}

pub(super) const fn switch(name: &'static str, kind: SwitchKind) -> Switch {
    Switch {
        name,
        alias: None,
        kind,
    }
}

impl Switch {
    pub const fn or(self, alias: char) -> Switch {
        Switch {
            alias: Some(alias),
            ..self
        }
    }
}

/// Every command knows them. Those that concern Erlang have no effect.
const GENERAL: [Switch; 21] = [
    switch("node", Text).or('n'),
    switch("quiet", Flag).or('q'),
    switch("silent", Flag).or('s'),
    switch("dry_run", Flag),
    switch("vhost", Text).or('p'),
    switch("timeout", Number).or('t'),
    switch("longnames", Flag).or('l'),
    switch("formatter", Text),
    switch("printer", Text),
    switch("file", Text),
    switch("script_name", Text),
    switch("rabbitmq_home", Text),
    switch("data_dir", Text),
    switch("mnesia_dir", Text),
    switch("plugins_dir", Text),
    switch("enabled_plugins_file", Text),
    switch("aliases_file", Text),
    switch("erlang_cookie", Text),
    switch("help", Flag).or('?'),
    switch("print_stacktrace", Flag),
    switch("table_headers", Flag),
];

#[derive(Clone, PartialEq, Eq, Debug)]
enum SwitchValue {
    Flag(bool),
    Text(String),
    Number(i64),
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Options {
    /// Words that are no options.
    pub arguments: Vec<String>,
    values: BTreeMap<&'static str, SwitchValue>,
}

impl Options {
    /// Returns the options, and a line for each that is invalid.
    pub fn parse(words: &[String], switches: &[Switch]) -> (Options, Vec<String>) {
        let (mut options, mut invalid) = (Options::default(), Vec::new());
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if word == "--" {
                options.arguments.extend(words.by_ref().cloned());
                break;
            }
            if !word.starts_with('-') || word == "-" || word.parse::<f64>().is_ok() {
                options.arguments.push(word.clone());
                continue;
            }
            let (name, given) = match word.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (word.as_str(), None),
            };
            let Some((switch, is_negated)) = find(name, switches) else {
                invalid.push(format!("{name} : {}", given.unwrap_or_default()));
                continue;
            };
            let text = match (given, switch.kind) {
                (None, Flag) => Some((!is_negated).to_string()),
                (None, Text | Number) => words.next().cloned(),
                (given, _) => given,
            };
            match text.as_deref().and_then(|text| read(text, switch.kind)) {
                Some(value) => drop(options.values.insert(switch.name, value)),
                None => invalid.push(format!("{name} : {}", text.unwrap_or_default())),
            }
        }
        (options, invalid)
    }

    /// Whether the option was given, with any value.
    pub fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Whether the flag was set.
    pub fn is_set(&self, name: &str) -> bool {
        self.flag(name) == Some(true)
    }

    pub fn flag(&self, name: &str) -> Option<bool> {
        match self.values.get(name) {
            Some(SwitchValue::Flag(is_set)) => Some(*is_set),
            _ => None,
        }
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        match self.values.get(name) {
            Some(SwitchValue::Text(text)) => Some(text),
            _ => None,
        }
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        match self.values.get(name) {
            Some(SwitchValue::Number(number)) => Some(*number),
            _ => None,
        }
    }
}

/// The switch, and whether `--no-` is in front of it.
fn find(word: &str, switches: &[Switch]) -> Option<(Switch, bool)> {
    let mut known = switches.iter().chain(&GENERAL).copied();
    let Some(long) = word.strip_prefix("--") else {
        let mut letters = word.chars().skip(1);
        let (letter, rest) = (letters.next()?, letters.next());
        let found = known.find(|switch| switch.alias == Some(letter) && rest.is_none());
        return found.map(|switch| (switch, false));
    };
    let is_called = |switch: &Switch, name: &str| switch.name.replace('_', "-") == name;
    if let Some(switch) = known.clone().find(|switch| is_called(switch, long)) {
        return Some((switch, false));
    }
    let negated = long.strip_prefix("no-")?;
    let found = known.find(|switch| switch.kind == Flag && is_called(switch, negated));
    found.map(|switch| (switch, true))
}

fn read(text: &str, kind: SwitchKind) -> Option<SwitchValue> {
    Some(match kind {
        Flag => SwitchValue::Flag(text.parse().ok()?),
        Text => SwitchValue::Text(text.to_owned()),
        Number => SwitchValue::Number(text.parse().ok()?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> (Options, Vec<String>) {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Options::parse(&words, &[switch("if_empty", Flag).or('e')])
    }

    #[test]
    fn options_stand_anywhere() {
        let (options, invalid) = parse("-p v delete_queue -e --timeout=5 q --no-table-headers -5");
        assert_eq!(invalid, [""; 0]);
        assert_eq!(options.arguments, ["delete_queue", "q", "-5"]);
        assert_eq!(options.text("vhost"), Some("v"));
        assert_eq!(options.number("timeout"), Some(5));
        assert_eq!(options.flag("table_headers"), Some(false));
        assert!(options.is_set("if_empty") && !options.is_set("quiet"));
        assert_eq!(
            parse("purge_queue -- -q").0.arguments,
            ["purge_queue", "-q"]
        );
    }

    #[test]
    fn unknown_options_and_values_are_invalid() {
        let (_, invalid) = parse("list --bogus -x --timeout soon --no-vhost -p");
        let expected = [
            "--bogus : ",
            "-x : ",
            "--timeout : soon",
            "--no-vhost : ",
            "-p : ",
        ];
        assert_eq!(invalid, expected);
    }
}
