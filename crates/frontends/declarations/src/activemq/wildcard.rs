//! ActiveMQ's wildcards in settings: `*` is one word, and `>` is the rest, which may be empty.

pub fn is_wildcard(name: &str) -> bool {
    name.split('.').any(|word| word == "*" || word == ">")
}

/// Whether the pattern matches the name. Does not allocate.
pub fn matches(pattern: &str, name: &str) -> bool {
    let mut words = name.split('.');
    for wanted in pattern.split('.') {
        if wanted == ">" {
            return true;
        }
        let word = words.next();
        if !word.is_some_and(|word| wanted == "*" || wanted == word) {
            return false;
        }
    }
    words.next().is_none()
}

/// Of the entries whose pattern matches the name, the one that ActiveMQ chooses: the name itself, else a pattern
/// that the others match as if it was a name, else the first in alphabetical order. Of equal patterns, the first.
pub fn closest<'a, T>(entries: impl IntoIterator<Item = (&'a str, T)>, name: &str) -> Option<T> {
    let matching = entries.into_iter();
    let matching = matching.filter(|(pattern, _)| matches(pattern, name));
    let chosen = matching.reduce(|best, next| match is_closer(next.0, best.0, name) {
        true => next,
        false => best,
    });
    chosen.map(|(_, entry)| entry)
}

fn is_closer(pattern: &str, other: &str, name: &str) -> bool {
    if other == name || pattern == name {
        return other != name;
    }
    match (matches(other, pattern), matches(pattern, other)) {
        (true, false) => true,
        (false, true) => false,
        // `*` is before `>`, so `a.*` wins against `a.>`.
        (true, true) | (false, false) => pattern < other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_by_words() {
        for (pattern, name, expected) in [
            (">", "a", true),
            ("a.>", "a", true),
            ("a.>", "a.b.c", true),
            ("a.>", "ab", false),
            ("a.*", "a", false),
            ("a.*", "a.b", true),
            ("a.*", "a.b.c", false),
            ("a.#", "a.b", false),
            ("a>", "ab", false),
            ("a.>.c", "a.b.d", true),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }

    #[test]
    fn the_closest_pattern_wins_in_any_order() {
        for (patterns, expected) in [
            (&[">", "a.>", "a.b.>", "a.b.c"][..], Some("a.b.c")),
            (&[">", "a.>", "a.b.>", "x"], Some("a.b.>")),
            (&["a.b.>", "a.b.*"], Some("a.b.*")),
            (&["a.*.*", "a.b.*"], Some("a.b.*")),
            (&["a.b.*", "*.b.c"], Some("*.b.c")),
            (&["a.b", "b.>"], None),
        ] {
            let entries = || patterns.iter().map(|pattern| (*pattern, *pattern));
            assert_eq!(closest(entries(), "a.b.c"), expected);
            assert_eq!(closest(entries().rev(), "a.b.c"), expected);
        }
    }
}
