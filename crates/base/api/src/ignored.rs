//! Names the keys of a request or a file that have no meaning. RabbitMQ accepts them, so they are
//! reported and not refused.

use config::spelling::closest;

/// More keys of one object are only counted.
const NAMED_MAX: usize = 5;
/// A longer key is cut.
const KEY_CHARS_MAX: usize = 64;
/// An abbreviation, such as `args`, begins with so many bytes of its key.
const STEM_BYTES: usize = 3;

/// `None` if all keys are known.
pub fn unknown_keys<'a>(
    keys: impl IntoIterator<Item = &'a String>,
    known: &[&str],
) -> Option<String> {
    unknown("key", &mut keys.into_iter().map(String::as_str), known)
}

/// The same for the values of a parameter.
pub fn unknown_values<'a>(
    parameter: &str,
    mut values: impl Iterator<Item = &'a str>,
    known: &[&str],
) -> Option<String> {
    unknown("value", &mut values, known).map(|text| format!("in {parameter}: {text}"))
}

fn unknown(noun: &str, names: &mut dyn Iterator<Item = &str>, known: &[&str]) -> Option<String> {
    let mut unknown = names.filter(|name| !known.contains(name));
    let named = unknown.by_ref().take(NAMED_MAX);
    let named: Vec<String> = named.map(|key| with_suggestion(key, known)).collect();
    Some(match (&named[..], unknown.count()) {
        ([], _) => return None,
        ([one], _) => format!("unknown {noun} {one} is ignored"),
        (_, 0) => format!("unknown {noun}s {} are ignored", named.join(", ")),
        (_, more) => format!(
            "unknown {noun}s {} and {more} more are ignored",
            named.join(", ")
        ),
    })
}

/// In quotes, and cut.
pub fn quoted_key(key: &str) -> String {
    match key.char_indices().nth(KEY_CHARS_MAX) {
        Some((end, _)) => format!("\"{}...\"", &key[..end]),
        None => format!("\"{key}\""),
    }
}

fn with_suggestion(key: &str, known: &[&str]) -> String {
    let abbreviated = || {
        let stem = key.get(..STEM_BYTES)?;
        let mut longer = known.iter().filter(|known| known.len() > key.len());
        longer.find(|known| known.starts_with(stem))
    };
    match closest(key, known).or_else(abbreviated) {
        Some(meant) => format!("{} (did you mean \"{meant}\"?)", quoted_key(key)),
        None => quoted_key(key),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(keys: &[&str]) -> Option<String> {
        let keys: Vec<String> = keys.iter().map(|key| (*key).to_owned()).collect();
        unknown_keys(&keys, &["name", "arguments", "routing_key"])
    }

    #[test]
    fn unknown_keys_are_named_with_what_was_meant() {
        assert_eq!(report(&["name", "arguments"]), None);
        assert_eq!(
            report(&["name", "args"]).unwrap(),
            r#"unknown key "args" (did you mean "arguments"?) is ignored"#
        );
        assert_eq!(
            report(&["routingKey", "é"]).unwrap(),
            r#"unknown keys "routingKey" (did you mean "routing_key"?), "é" are ignored"#
        );
    }

    #[test]
    fn a_report_is_short_whatever_the_keys_are() {
        let long = "é".repeat(10_000);
        let text = report(&[&*long; 20]).unwrap();
        assert!(text.len() < 800, "{text}");
        assert!(text.ends_with("and 15 more are ignored"), "{text}");
    }
}
