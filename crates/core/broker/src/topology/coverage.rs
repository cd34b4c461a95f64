//! Whether a permission covers all names that a pattern matches, also those of objects that do not exist yet.
//!
//! Caveat: only the usual forms are compared. For any other, the answer is no.

use patterns::NamePattern;

use crate::budget::StepBudget;

/// The patterns that are known to match every name.
const EVERY_NAME: [&str; 4] = [".*", "^.*", ".*$", "^.*$"];
/// With these, whether a text matches can depend on what follows it.
const LOOKING_AHEAD: [&str; 13] = [
    "$", "(?", "(*", r"\b", r"\B", r"\z", r"\Z", r"\R", r"\X", "*+", "++", "?+", "}+",
];

/// Whether the pattern of a permission matches every name that `pattern` matches.
pub fn covers_pattern(permitted: &str, pattern: &str) -> bool {
    // The empty permission matches only the empty name.
    let is_covered = |part: &String| {
        let mut parts = alternatives(permitted).into_iter();
        parts.any(|permitted| covers_part(&permitted, part))
    };
    !permitted.is_empty() && (permitted == pattern || alternatives(pattern).iter().all(is_covered))
}

/// `a|b`, `^(a|b)` and `^(a|b)$` as one pattern for each alternative.
fn alternatives(pattern: &str) -> Vec<String> {
    let grouped = |end: &'static str, after| {
        let inner = pattern.strip_prefix("^(")?.strip_suffix(end)?;
        Some(("^", inner, after))
    };
    let found = grouped(")$", "$").or_else(|| grouped(")", ""));
    let (before, inner, after) = found.unwrap_or(("", pattern, ""));
    match inner.contains(['(', ')', '[']) || inner.contains(r"\|") || inner.contains(r"\Q") {
        true => vec![pattern.to_owned()],
        false => Vec::from_iter(inner.split('|').map(|it| format!("{before}{it}{after}"))),
    }
}

fn covers_part(permitted: &str, pattern: &str) -> bool {
    if permitted == pattern || EVERY_NAME.contains(&permitted) {
        return true;
    }
    let Some(prefix) = NamePattern::stored(pattern).map(|pattern| pattern.prefix()) else {
        return false;
    };
    let matches_prefix = |permitted| {
        let mut budget = StepBudget::new(NamePattern::STEPS_MAX);
        NamePattern::stored(permitted).is_some_and(|it| it.search(&prefix, &mut budget) == Ok(true))
    };
    let escaped = prefix.replace('.', r"\.");
    let is_plain = |it: char| it.is_alphanumeric() || "._-:/ ".contains(it);
    if prefix.chars().all(is_plain) && pattern == format!("^{escaped}$") {
        return matches_prefix(permitted);
    }
    let open = (permitted.strip_suffix(".*$")).filter(|open| !open.ends_with('\\'));
    let open = open.unwrap_or(permitted);
    !LOOKING_AHEAD.iter().any(|it| open.contains(it)) && matches_prefix(open)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_permission_covers_only_what_it_matches_entirely() {
        for (permitted, pattern, expected) in [
            (".*", "", true),
            ("^app", "^app$", true),
            ("^app", r"^app\..*", true),
            (r"^(app\..*|amq\.default)$", r"^app\.orders", true),
            ("^(a|b)$", "^(b|a)$", true),
            ("^a|^b", "^(a1|b2)", true),
            (r"\.public$", r"\.public$", true),
            (r"\.public$", r"^a\.public$", true),
            ("", "", false),
            ("^app", ".*", false),
            ("^app", "app", false),
            ("^app", "^app|secret", false),
            ("^app", "^(app|secret)$", false),
            ("^app", "^app?", false),
            ("^app", "(?i)^app", false),
            ("^app$", "^app", false),
            ("^app$", "^app.$", false),
            (r"^app\.*$", "^app", false),
            ("^(?!secret)", "^s", false),
            (r"^app\b", "^app", false),
        ] {
            let found = covers_pattern(permitted, pattern);
            assert_eq!(found, expected, "{permitted} {pattern}");
        }
    }
}
