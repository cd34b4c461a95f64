//! Java's `.properties` files.

use std::collections::BTreeMap;

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// A key with its value.
#[derive(Clone)]
pub struct PropertyLine {
    /// Of the line where it begins.
    pub number: usize,
    pub key: String,
    pub value: String,
}

/// Of equal keys, the last counts.
pub fn parse(text: &str) -> Result<BTreeMap<String, String>, String> {
    let lines = lines(text)?.into_iter();
    Ok(lines.map(|line| (line.key, line.value)).collect())
}

/// The error does not quote the line.
pub fn lines(text: &str) -> Result<Vec<PropertyLine>, String> {
    let text = text.replace("\r\n", "\n");
    let mut lines = (1..).zip(text.split(['\n', '\r']));
    let mut properties = Vec::new();
    while let Some((number, line)) = lines.next() {
        let mut part = line.trim_start_matches(BLANKS);
        if part.is_empty() || part.starts_with(['#', '!']) {
            continue;
        }
        let mut line = String::new();
        while (part.len() - part.trim_end_matches('\\').len()) % 2 == 1 {
            line += &part[..part.len() - 1];
            let next = lines.next().map_or("", |(_, next)| next);
            part = next.trim_start_matches(BLANKS);
        }
        line += part;
        let (key, value) = split(&line);
        let pair = unescape(key).zip(unescape(value));
        let (key, value) = pair.ok_or(format!("line {number} has a malformed \\uXXXX"))?;
        properties.push(PropertyLine { number, key, value });
    }
    Ok(properties)
}

/// The key ends at the first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (c == '=' || c == ':' || BLANKS.contains(&c));
        is_escaped = !is_escaped && c == '\\';
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (key, value.trim_start_matches(BLANKS))
}

fn unescape(text: &str) -> Option<String> {
    let (mut units, mut chars) = (Vec::new(), text.chars());
    while let Some(c) = chars.next() {
        let meant = match (c == '\\').then(|| chars.next()).flatten() {
            Some('u') => {
                let mut digits = (0..4).map(|_| chars.next()?.to_digit(16));
                units.push(digits.try_fold(0, |unit, digit| Some(unit * 16 + digit? as u16))?);
                continue;
            }
            Some('t') => '\t',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('f') => '\u{c}',
            Some(other) => other,
            None => c,
        };
        units.extend_from_slice(meant.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_mean_what_they_mean_in_java() {
        for (text, key, value) in [
            ("a=b", "a", "b"),
            ("# x\\\r\n! y\r  a : b \r\n", "a", "b "),
            ("a b=c", "a", "b=c"),
            ("a==b", "a", "=b"),
            ("a", "a", ""),
            ("a\\ b\\==c\\\\", "a b=", "c\\"),
            ("a=b,\\\n   c\\", "a", "b,c"),
            ("a=1\na=\\u8ba2\\ud83d\\ude00\\t#", "a", "订😀\t#"),
        ] {
            let expected = BTreeMap::from([(key.to_owned(), value.to_owned())]);
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
        assert!(parse("\na=\\u12").unwrap_err().starts_with("line 2 "));
    }
}
