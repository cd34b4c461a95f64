//! The `\u` escapes in the bodies of messages. Python's `json.dumps` writes all Chinese text that way, and the
//! encoders of Go and Gson write `<`, `>` and `&` so.
//!
//! A body is not parsed, because it may be cut. It is shown as JSON if it begins with `{`, `[` or `"`. Escapes that
//! JSON requires stay, so a valid document keeps its meaning.

/// About how much of a body a search copies at a time, besides the length of the text.
const WINDOW_BYTES: usize = 64 << 10;

fn is_json(body: &[u8]) -> bool {
    matches!(body.trim_ascii_start().first(), Some(b'{' | b'[' | b'"'))
}

/// The code unit of an escape at the start.
fn code_unit(bytes: &[u8]) -> Option<u16> {
    let mut digits = bytes.strip_prefix(b"\\u")?.get(..4)?.iter();
    digits.try_fold(0, |sum, digit| {
        Some(sum * 16 + char::from(*digit).to_digit(16)? as u16)
    })
}

/// The character of a needless escape at the start, and the length of that escape.
fn escaped_character(bytes: &[u8]) -> Option<(char, usize)> {
    let units = std::iter::once(code_unit(bytes)?).chain(code_unit(&bytes[6..]));
    let character = char::decode_utf16(units).next()?.ok()?;
    let is_needed = character.is_control() || matches!(character, '"' | '\\');
    (!is_needed).then_some((character, 6 * character.len_utf16()))
}

/// Appends the start of `rest` without its escapes, until `out` has at least `length` bytes. Returns what is left.
fn unescape<'a>(mut rest: &'a [u8], out: &mut Vec<u8>, length: usize) -> &'a [u8] {
    while !rest.is_empty() && out.len() < length {
        if let Some((character, escape_bytes)) = escaped_character(rest) {
            out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            rest = &rest[escape_bytes..];
        } else {
            // The second of two backslashes begins no escape.
            let first = if rest.starts_with(br"\\") { 2 } else { 1 };
            let following = &rest[first..rest.len().min(WINDOW_BYTES)];
            let run = memchr::memchr(b'\\', following).unwrap_or(following.len());
            let (plain, later) = rest.split_at(first + run);
            out.extend_from_slice(plain);
            rest = later;
        }
    }
    rest
}

/// A body for people: JSON has characters in place of its needless escapes, and other text is unchanged.
pub fn readable(body: &str) -> String {
    if !is_json(body.as_bytes()) {
        return body.to_owned();
    }
    let mut out = Vec::with_capacity(body.len());
    unescape(body.as_bytes(), &mut out, usize::MAX);
    String::from_utf8(out).expect("only whole characters were replaced")
}

/// Whether a stored body has a text, as it is or without its needless escapes. It need not begin like JSON, because
/// some protocols store a length before a text.
pub fn contains(body: &[u8], text: &str) -> bool {
    let finder = memchr::memmem::Finder::new(text);
    if finder.find(body).is_some() {
        return true;
    }
    if memchr::memmem::find(body, br"\u").is_none() {
        return false;
    }
    let (mut rest, mut window) = (body, Vec::new());
    while !rest.is_empty() {
        window.drain(..window.len().saturating_sub(text.len()));
        rest = unescape(rest, &mut window, 2 * text.len() + WINDOW_BYTES);
        if finder.find(&window).is_some() {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_needless_escapes_of_json_are_replaced() {
        for (body, shown) in [
            (r#"{"city": "\u4e0a\u6D77"}"#, r#"{"city": "上海"}"#),
            (r#" ["\ud83d\ude00 \u003cb\u003e"]"#, r#" ["😀 <b>"]"#),
            (r#""\\\u4e0a\u6d"#, r#""\\上\u6d"#),
        ] {
            assert_eq!(readable(body), shown);
        }
        for body in [
            r#"["\\u4e0a", "\u0022\u005c\u001b\u009b", "\ud83d", "\ude00", "\u+123"]"#,
            r"C:\u4e0a",
        ] {
            assert_eq!(readable(body), body);
        }
    }

    #[test]
    fn a_text_is_found_in_both_forms_and_across_windows() {
        let ends = [WINDOW_BYTES, 2 * WINDOW_BYTES];
        for padding in ends.into_iter().flat_map(|end| end - 20..end + 20) {
            let body = format!(r#"["{}\u4e0a\u6d77"]"#, "x".repeat(padding));
            for (text, is_found) in [("x上海", true), (r"\u4e0a", true), ("海上", false)] {
                assert_eq!(contains(body.as_bytes(), text), is_found, "{text}");
            }
        }
        assert!(contains(b"\0\0\0\x08\"\\u4e0a\"", "上"));
    }
}
