//! Parses the words of a verb.

use std::sync::Arc;

use broker::command_batch::AckMode;
use broker::filter::{Comparison, Literal, Operand, Predicate};
use broker::message_group::{MessageGroup, MessageGroupKey, MessageGroupStep};

/// The words of a verb: plain ones in order, and `name=value` pairs.
pub struct ScriptWords<'a> {
    pub plain: Vec<&'a str>,
    pub named: Vec<(&'a str, &'a str)>,
}

impl<'a> ScriptWords<'a> {
    pub fn of(line: &'a str) -> ScriptWords<'a> {
        let (mut plain, mut named) = (Vec::new(), Vec::new());
        for word in line.split_whitespace() {
            match word.split_once('=') {
                Some(pair) => named.push(pair),
                None => plain.push(word),
            }
        }
        ScriptWords { plain, named }
    }

    pub fn value(&self, name: &str) -> Option<&'a str> {
        self.named
            .iter()
            .find(|(key, _)| *key == name)
            .map(|(_, value)| *value)
    }

    pub fn number(&self, name: &str) -> Option<u64> {
        self.value(name)
            .map(|value| value.parse().expect("a number"))
    }

    pub fn time(&self, name: &str) -> Option<u64> {
        self.value(name).map(duration)
    }

    pub fn has(&self, word: &str) -> bool {
        self.plain.contains(&word)
    }
}

/// Parses a duration to milliseconds.
pub fn duration(text: &str) -> u64 {
    for (unit, ms) in [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000)] {
        if let Some(count) = text.strip_suffix(unit)
            && let Ok(count) = count.parse::<u64>()
        {
            return count * ms;
        }
    }
    panic!("no duration: {text}");
}

pub fn mode(words: &ScriptWords<'_>) -> AckMode {
    match words.value("mode") {
        None | Some("lease") => AckMode::Manual,
        Some("settled") => AckMode::Auto,
        Some("browse") => AckMode::Browse,
        Some(other) => panic!("no mode {other}"),
    }
}

/// Parses `name:value`.
pub fn equals(filter: &str) -> Arc<Predicate> {
    let (name, value) = filter.split_once(':').expect("filter=name:value");
    Arc::new(Predicate::compare(
        Operand::property(name),
        Comparison::Equal,
        Operand::Literal(Literal::Text(value.into())),
    ))
}

/// Parses `name`, `name:opens` or `name:closes`.
pub fn message_group(text: &str) -> MessageGroup {
    let (name, step) = match text.split_once(':') {
        None => (text, MessageGroupStep::Continues),
        Some((name, "opens")) => (name, MessageGroupStep::Opens),
        Some((name, "closes")) => (name, MessageGroupStep::Closes),
        Some((_, other)) => panic!("no step {other}"),
    };
    MessageGroup {
        key: MessageGroupKey::of(name.as_bytes()),
        step,
    }
}

/// The number of a name, assigned at its first use.
pub fn number(names: &mut Vec<String>, name: &str) -> u64 {
    let at = names
        .iter()
        .position(|known| known == name)
        .unwrap_or_else(|| {
            names.push(name.into());
            names.len() - 1
        });
    at as u64 + 1
}
