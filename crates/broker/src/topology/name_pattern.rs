//! The regular expressions of policies and permissions, in the syntax of PCRE.

use std::fmt;

use fancy_regex::{Regex, RegexBuilder};

/// Why a text is not a pattern.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InvalidPattern(Box<str>);

impl fmt::Display for InvalidPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The maximum length of a pattern.
const PATTERN_BYTES_MAX: usize = 4096;
/// The maximum size of a compiled pattern.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// How often the search for a match may go back. Patterns that need more match nothing.
const BACKTRACKS_MAX: usize = 10_000;

/// Compiles a regular expression with bounds on time and memory.
pub fn compile_pattern(pattern: &str) -> Result<Regex, InvalidPattern> {
    if pattern.len() > PATTERN_BYTES_MAX {
        let text = format!("longer than {PATTERN_BYTES_MAX} bytes");
        return Err(InvalidPattern(text.into()));
    }
    RegexBuilder::new(&from_pcre(pattern))
        .backtrack_limit(BACKTRACKS_MAX)
        .delegate_size_limit(COMPILED_BYTES_MAX)
        .build()
        .map_err(|error| InvalidPattern(error.to_string().into()))
}

/// Replaces the escapes that PCRE reads differently. Its classes contain only ASCII, so that a permission
/// does not cover more names than its author has meant.
fn from_pcre(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some((before, escaped)) = rest.split_once('\\') {
        out.push_str(before);
        let letter_bytes = escaped.chars().next().map_or(0, char::len_utf8);
        let (letter, after) = escaped.split_at(letter_bytes);
        rest = after;
        match letter {
            "Q" => {
                let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
                for character in quoted.chars() {
                    out.push_str(&format!(r"\x{{{:x}}}", u32::from(character)));
                }
                rest = after;
            }
            "E" => {}
            "w" => out.push_str("[[:word:]]"),
            "W" => out.push_str("[[:^word:]]"),
            "d" => out.push_str("[[:digit:]]"),
            "D" => out.push_str("[[:^digit:]]"),
            "s" => out.push_str("[[:space:]]"),
            "S" => out.push_str("[[:^space:]]"),
            "h" => out.push_str("[[:blank:]]"),
            "H" => out.push_str("[[:^blank:]]"),
            "<" | ">" => out.push_str(letter),
            _ => out.extend(["\\", letter]),
        }
    }
    out + rest
}

/// Replaces a placeholder in a pattern by what matches exactly this text.
pub(super) fn with_literal(pattern: &str, placeholder: &str, text: &str) -> String {
    let escaped = fancy_regex::escape(text);
    let mut parts = pattern.split(placeholder);
    let mut out = parts.next().unwrap_or_default().to_owned();
    let mut written = out.clone();
    for part in parts {
        // Between `\Q` and `\E`, a backslash is an ordinary character.
        match written.rfind(r"\Q") > written.rfind(r"\E") {
            true => out.extend([r"\E", &escaped, r"\Q", part]),
            false => out.extend([&escaped, part]),
        }
        written.push_str(part);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_mean_what_they_do_in_pcre() {
        for (pattern, matching, other) in [
            (r"^\w+$", "a_1", "ä1"),
            (r"^\w{200}$", &*"a".repeat(200), "a"),
            (r"^[\w-.]+$", "a-b.c", "a,b"),
            (r"^[.\w-]+$", "a-b.c", "a/b"),
            (r"^[^\d\s]+$", "ab", "a 1"),
            (r"^\W\D\S$", "äää", "a1 "),
            (r"^\d$", "7", "٧"),
            (r"^\Qa.b[\E.+", "a.b[c", "axb[c"),
            (r"^[\Q^-]\E]+$", "^-]", "a"),
            (r"\Qa\w", r"a\w", "ab"),
            (r"^a\\w\E$", r"a\w", r"a\b"),
            (r"^\h\H$", " a", "aa"),
            (r"\<a\>", "<a>", "a"),
            (r"^(?!sys\.)\w", "system", "sys.x"),
        ] {
            let compiled = compile_pattern(pattern).unwrap();
            let matches = |name| compiled.is_match(name).unwrap();
            assert!(matches(matching) && !matches(other), "{pattern}");
        }
        assert!(compile_pattern("a\\").is_err());
    }

    #[test]
    fn a_placeholder_becomes_a_literal_also_in_a_quote() {
        for pattern in [r"^{user}\.x$", r"^\Q{user}.\Ex$", r"^\Q\E{user}\Q.x\E$"] {
            for user in ["a.b", r"a\E|\Qb"] {
                let compiled = compile_pattern(&with_literal(pattern, "{user}", user)).unwrap();
                let matches = |name: &str| compiled.is_match(name).unwrap();
                assert!(
                    matches(&format!("{user}.x")) && !matches("axb.x"),
                    "{pattern}"
                );
            }
        }
    }
}
