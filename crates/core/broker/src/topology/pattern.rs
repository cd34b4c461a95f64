//! Topic patterns, in the syntax that the broker uses internally.
//!
//! Words are separated by `.`. The word `*` matches exactly one word, `#` matches zero or more
//! words, at any place. The empty text has no words; a separator at either end makes an empty word.
//! Each front end translates its own syntax into this one.

use std::sync::Arc;

/// A pattern in the internal syntax. Every text is a valid pattern.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Pattern(Arc<str>);

/// One part of a pattern.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum PatternPart<'a> {
    Word(&'a str),
    One,
    Many,
}

impl<'a> PatternPart<'a> {
    pub fn of(word: &'a str) -> PatternPart<'a> {
        match word {
            Pattern::ONE => PatternPart::One,
            Pattern::MANY => PatternPart::Many,
            other => PatternPart::Word(other),
        }
    }

    pub fn text(self) -> &'a str {
        match self {
            PatternPart::One => Pattern::ONE,
            PatternPart::Many => Pattern::MANY,
            PatternPart::Word(word) => word,
        }
    }
}

impl Pattern {
    pub const SEPARATOR: char = '.';
    pub const ONE: &'static str = "*";
    pub const MANY: &'static str = "#";

    pub fn new(text: impl Into<Arc<str>>) -> Pattern {
        Pattern(text.into())
    }

    /// The text with a replacement character for each word that would be a wildcard.
    pub fn without_wildcards(text: &str) -> String {
        let words = text.split(Pattern::SEPARATOR);
        let words = words.map(|word| match PatternPart::of(word) {
            PatternPart::Word(word) => word,
            PatternPart::One | PatternPart::Many => "\u{fffd}",
        });
        Vec::from_iter(words).join(".")
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the pattern matches only one key.
    pub fn is_exact(&self) -> bool {
        parts(&self.0).all(|part| match part {
            PatternPart::Word(_) => true,
            PatternPart::One | PatternPart::Many => false,
        })
    }

    /// Whether a key matches. Use it for single patterns; an address matches all of its patterns at
    /// once with an index. Does not allocate, and takes at most pattern words times key words
    /// steps.
    pub fn matches(&self, key: &str) -> bool {
        let (mut pattern, mut rest) = (words(&self.0), words(key));
        // Backtracking to the last `#` is enough, because an earlier one cannot help.
        let mut retry: Option<(Option<&str>, Option<&str>)> = None;
        loop {
            let advanced = match pattern.map(first_word) {
                Some((Pattern::MANY, after)) => {
                    retry = Some((after, rest));
                    Some((after, rest))
                }
                Some((wanted, after)) => rest.map(first_word).and_then(|(word, others)| {
                    (wanted == Pattern::ONE || wanted == word).then_some((after, others))
                }),
                None if rest.is_none() => return true,
                None => None,
            };
            (pattern, rest) = match advanced {
                Some(next) => next,
                None => match retry {
                    Some((after, Some(from))) => {
                        let next = (after, first_word(from).1);
                        retry = Some(next);
                        next
                    }
                    Some((_, None)) | None => return false,
                },
            };
        }
    }
}

/// The words of a text; `None` if it has none.
pub(super) fn words(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

/// The first word, and the remaining ones.
pub(super) fn first_word(text: &str) -> (&str, Option<&str>) {
    match text.split_once(Pattern::SEPARATOR) {
        Some((word, rest)) => (word, Some(rest)),
        None => (text, None),
    }
}

/// The parts of a pattern. Consecutive `#` are merged, because they mean the same as one.
pub(super) fn parts(pattern: &str) -> impl Iterator<Item = PatternPart<'_>> {
    let mut rest = words(pattern);
    let mut after_many = false;
    std::iter::from_fn(move || {
        loop {
            let (word, after) = first_word(rest?);
            rest = after;
            let part = PatternPart::of(word);
            let repeated = after_many && part == PatternPart::Many;
            after_many = part == PatternPart::Many;
            if !repeated {
                return Some(part);
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_and_wildcards_match() {
        for (pattern, key, truth) in [
            ("", "", true),
            ("", "a", false),
            ("a", "a", true),
            ("a", "a.b", false),
            ("*", "", false),
            ("*", "a", true),
            ("*", "a.b", false),
            ("#", "", true),
            ("#", "a.b", true),
            ("a.#", "a", true),
            ("a.#", "a.b.c", true),
            ("a.#", "ab", false),
            ("#.c", "c", true),
            ("#.c", "a.b.c", true),
            ("#.c", "a.c.b", false),
            ("a.*.c", "a.b.c", true),
            ("a.*.c", "a..c", true),
            ("a.*.c", "a.c", false),
            ("#.a.#.b", "x.a.y.a.b", true),
            ("#.a.#.b", "x.y.b", false),
            ("*.#", "", false),
            ("*.#", "a", true),
            ("#.*", "a", true),
            ("#.#", "", true),
            ("a.", "a.", true),
            ("a.*", "a.", true),
            ("a", "a.", false),
            ("a*", "ab", false),
        ] {
            assert_eq!(
                Pattern::new(pattern).matches(key),
                truth,
                "{pattern} on {key}"
            );
        }
    }

    #[test]
    fn consecutive_multi_wildcards_are_merged() {
        use PatternPart::*;
        let found: Vec<PatternPart> = parts("#.#.a.#.*.#.#").collect();
        assert_eq!(found, [Many, Word("a"), Many, One, Many]);
        assert_eq!(parts("").count(), 0);
        assert!(Pattern::new("a.b").is_exact() && !Pattern::new("a.*").is_exact());
    }
}
