//! The words of a command in a transcript.

use std::str::FromStr;

/// A command: its words, and the text after a colon.
///
/// A quoted word can contain spaces and escapes: `"\0guest"`.
pub struct TranscriptLine<'a> {
    words: Vec<String>,
    pub body: &'a str,
}

/// The words that were not used yet. Some are `name=value` pairs.
pub struct TranscriptWords<'a>(Vec<&'a str>);

impl<'a> TranscriptLine<'a> {
    pub fn of(line: &'a str) -> TranscriptLine<'a> {
        let (mut words, mut word) = (Vec::new(), String::new());
        let (mut is_quoted, mut was_quoted) = (false, false);
        let mut characters = line.char_indices();
        while let Some((at, character)) = characters.next() {
            match character {
                '"' => (is_quoted, was_quoted) = (!is_quoted, true),
                '\\' if is_quoted => word.push(escape(&mut characters)),
                ' ' if !is_quoted => {
                    if was_quoted || !word.is_empty() {
                        words.push(std::mem::take(&mut word));
                    }
                    was_quoted = false;
                }
                ':' if !is_quoted && [None, Some(' ')].contains(&line[at + 1..].chars().next()) => {
                    words.push(word);
                    let body = line[at + 1..].trim_start();
                    return TranscriptLine { words, body };
                }
                _ => word.push(character),
            }
        }
        assert!(!is_quoted, "a quote is missing");
        if was_quoted || !word.is_empty() {
            words.push(word);
        }
        TranscriptLine { words, body: "" }
    }

    pub fn words(&self) -> TranscriptWords<'_> {
        TranscriptWords(self.words.iter().map(String::as_str).collect())
    }
}

fn escape(characters: &mut std::str::CharIndices<'_>) -> char {
    match characters.next().expect("an escaped character").1 {
        '0' => '\0',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'x' => {
            let digits = [(); 2].map(|()| characters.next().expect("two digits").1);
            let number = digits.iter().collect::<String>();
            char::from(u8::from_str_radix(&number, 16).expect("hexadecimal digits"))
        }
        other => other,
    }
}

impl<'a> TranscriptWords<'a> {
    /// The next word.
    pub fn word(&mut self) -> &'a str {
        assert!(!self.0.is_empty(), "a word is missing");
        self.0.remove(0)
    }

    /// The next word, unless there is none.
    pub fn next_if_any(&mut self) -> Option<&'a str> {
        (!self.0.is_empty()).then(|| self.word())
    }

    /// All words that are left.
    pub fn rest(&mut self) -> Vec<&'a str> {
        std::mem::take(&mut self.0)
    }

    /// The next word as a number.
    pub fn number<T: FromStr>(&mut self) -> T {
        parsed(self.word())
    }

    /// Whether there is this word.
    pub fn has(&mut self, word: &str) -> bool {
        let at = self.0.iter().position(|other| *other == word);
        at.map(|at| self.0.remove(at)).is_some()
    }

    /// The value of `name=value`.
    pub fn value(&mut self, name: &str) -> Option<&'a str> {
        let of = |word: &'a str| word.strip_prefix(name)?.strip_prefix('=');
        let at = self.0.iter().position(|word| of(word).is_some())?;
        of(self.0.remove(at))
    }

    /// The value of `name=number`.
    pub fn numbered<T: FromStr>(&mut self, name: &str) -> Option<T> {
        self.value(name).map(parsed)
    }

    /// All pairs that were not used yet.
    pub fn pairs(&mut self) -> Vec<(&'a str, &'a str)> {
        let pairs = self.0.iter().filter_map(|word| word.split_once('='));
        let pairs = pairs.collect();
        self.0.retain(|word| !word.contains('='));
        pairs
    }

    /// Fails if a word was not used.
    pub fn finish(&self) {
        assert!(self.0.is_empty(), "unknown words {:?}", self.0);
    }
}

fn parsed<T: FromStr>(text: &str) -> T {
    let number = text.parse().ok();
    number.unwrap_or_else(|| panic!("{text:?} is no number"))
}

/// Parses `100ms` or `10s` to milliseconds.
pub fn duration(text: &str) -> u64 {
    match text.strip_suffix("ms") {
        Some(ms) => parsed(ms),
        None => 1000 * parsed::<u64>(text.strip_suffix('s').expect("a duration in s or ms")),
    }
}
