//! Matches texts with wildcards: `%` is any sequence of characters, `_` exactly one.

use crate::budget::{OutOfSteps, StepBudget};

/// A search for a fixed text passes so many bytes in one step.
pub(super) const SCANNED_BYTES_PER_STEP: usize = 8;

enum LikeToken {
    AnyRun,
    AnyChar,
    Char(char),
}

/// Backtracks only to the last `%`, because an earlier one cannot help. Does not allocate. Takes time in
/// proportion to the text, unless a `_` or an escape follows a `%`: then up to pattern length times text
/// length.
pub(super) fn matches(
    text: &str,
    pattern: &str,
    escape: Option<char>,
    budget: &mut StepBudget,
) -> Result<bool, OutOfSteps> {
    let (mut text, mut pattern) = (text, pattern);
    let mut retry: Option<(&str, &str)> = None;
    loop {
        budget.spend(1)?;
        let advanced = match next_token(pattern, escape) {
            Some((LikeToken::AnyRun, "")) => return Ok(true),
            Some((LikeToken::AnyRun, after)) => match plain_part(after, escape) {
                Some((part, "")) => return Ok(text.ends_with(part)),
                Some((part, rest)) => {
                    let found = text.find(part);
                    let passed = found.unwrap_or(text.len());
                    budget.spend(part.len() + passed / SCANNED_BYTES_PER_STEP)?;
                    let Some(at) = found else { return Ok(false) };
                    Some((rest, &text[at + part.len()..]))
                }
                None => {
                    retry = Some((after, text));
                    Some((after, text))
                }
            },
            Some((LikeToken::AnyChar, after)) => skip(text).map(|rest| (after, rest)),
            Some((LikeToken::Char(wanted), after)) => {
                text.strip_prefix(wanted).map(|rest| (after, rest))
            }
            None if text.is_empty() => return Ok(true),
            None => None,
        };
        (pattern, text) = match advanced {
            Some(next) => next,
            None => match retry.and_then(|(after, from)| Some((after, skip(from)?))) {
                Some(next) => {
                    retry = Some(next);
                    next
                }
                None => return Ok(false),
            },
        };
    }
}

/// Splits a pattern before its first `%` or at its end, if only ordinary characters precede that.
fn plain_part(pattern: &str, escape: Option<char>) -> Option<(&str, &str)> {
    let is_special = |letter| letter == '%' || letter == '_' || Some(letter) == escape;
    let (part, rest) = pattern.split_at(pattern.find(is_special).unwrap_or(pattern.len()));
    let is_whole = matches!(
        next_token(rest, escape),
        None | Some((LikeToken::AnyRun, _))
    );
    is_whole.then_some((part, rest))
}

/// The escape character makes a following `%`, `_` or escape character literal; elsewhere it is an
/// ordinary character.
fn next_token(pattern: &str, escape: Option<char>) -> Option<(LikeToken, &str)> {
    let mut chars = pattern.chars();
    let first = chars.next()?;
    if Some(first) == escape {
        let after = chars.as_str();
        return Some(match chars.next() {
            Some(next) if next == '%' || next == '_' || next == first => {
                (LikeToken::Char(next), chars.as_str())
            }
            Some(_) | None => (LikeToken::Char(first), after),
        });
    }
    let mark = match first {
        '%' => LikeToken::AnyRun,
        '_' => LikeToken::AnyChar,
        other => LikeToken::Char(other),
    };
    Some((mark, chars.as_str()))
}

fn skip(text: &str) -> Option<&str> {
    let mut chars = text.chars();
    chars.next().map(|_| chars.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_and_escapes() {
        for (text, pattern, escape, truth) in [
            ("", "", None, true),
            ("", "%", None, true),
            ("", "_", None, false),
            ("abc", "abc", None, true),
            ("abc", "a%", None, true),
            ("abc", "%c", None, true),
            ("abc", "a_c", None, true),
            ("abc", "a_", None, false),
            ("abc", "_%_", None, true),
            ("a", "_%_", None, false),
            ("a\nb", "a_b", None, true),
            ("é!", "_!", None, true),
            ("ababab", "%ab", None, true),
            ("ababac", "%ab", None, false),
            ("mississippi", "%iss%ip%", None, true),
            ("a.c", "a.c", None, true),
            ("abc", "a.c", None, false),
            ("a%c", r"a\%c", Some('\\'), true),
            ("abc", r"a\%c", Some('\\'), false),
            ("a_c", "a!_c", Some('!'), true),
            ("a!c", "a!!c", Some('!'), true),
            ("a!c", "a!c", Some('!'), true),
            ("a!", "a!", Some('!'), true),
            ("100%", "%%%", Some('%'), false),
            ("%%", "%%%%", Some('%'), true),
        ] {
            assert_eq!(
                matches(text, pattern, escape, &mut StepBudget::new(100)),
                Ok(truth),
                "{text:?} like {pattern:?}"
            );
        }
    }

    #[test]
    fn many_wildcards_take_bounded_time() {
        let text = "a".repeat(2000);
        let pattern = "a%".repeat(100) + "b";
        let mut budget = StepBudget::new(300);
        assert_eq!(matches(&text, &pattern, None, &mut budget), Ok(false));
    }

    #[test]
    fn only_a_part_with_wildcards_costs_more_than_the_text() {
        let text = "a".repeat(100_000);
        let check = |pattern: String| matches(&text, &pattern, None, &mut StepBudget::new(30_000));
        assert_eq!(check(format!("%{}b%", "a".repeat(8000))), Ok(false));
        assert_eq!(check(format!("%{}b", "a".repeat(8000))), Ok(false));
        assert_eq!(check(format!("%{}b%", "a_".repeat(4000))), Err(OutOfSteps));
    }

    fn by_definition(text: &str, pattern: &str, escape: Option<char>) -> bool {
        let after_one = |rest| skip(text).is_some_and(|text| by_definition(text, rest, escape));
        match next_token(pattern, escape) {
            None => text.is_empty(),
            Some((LikeToken::AnyRun, rest)) => {
                by_definition(text, rest, escape) || after_one(pattern)
            }
            Some((LikeToken::AnyChar, rest)) => after_one(rest),
            Some((LikeToken::Char(wanted), rest)) => text.starts_with(wanted) && after_one(rest),
        }
    }

    #[test]
    fn short_patterns_agree_with_the_definition_in_bounded_steps() {
        let all = |letters: &[char], length: usize| {
            (0..length).fold(vec![String::new()], |shorter, _| {
                let longer = |start| letters.iter().map(move |letter| format!("{start}{letter}"));
                let longer = shorter.iter().flat_map(longer);
                longer.chain([String::new()]).collect()
            })
        };
        let texts = all(&['a', 'é', '%'], 3);
        for pattern in all(&['a', 'é', '%', '_'], 5) {
            for text in &texts {
                for escape in [None, Some('é'), Some('%')] {
                    let mut budget =
                        StepBudget::new(((pattern.len() + 2) * (text.len() + 2)) as u64);
                    let expected = Ok(by_definition(text, &pattern, escape));
                    let found = matches(text, &pattern, escape, &mut budget);
                    assert_eq!(found, expected, "{text:?} like {pattern:?}, {escape:?}");
                }
            }
        }
    }
}
