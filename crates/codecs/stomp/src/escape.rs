//! Escapes in the names and values of headers.

use std::borrow::Cow;

use crate::{StompCommand, StompVersion};

/// The version whose escapes a frame has. The frames of the negotiation have none.
pub(crate) fn version_of(command: StompCommand, agreed: StompVersion) -> StompVersion {
    match command {
        StompCommand::Connect | StompCommand::Stomp | StompCommand::Connected => StompVersion::V1_0,
        _ => agreed,
    }
}

/// In 1.0, spaces around a text are dropped.
pub(crate) fn unescape(bytes: &[u8], version: StompVersion) -> Cow<'_, str> {
    if version == StompVersion::V1_0 {
        return String::from_utf8_lossy(bytes.trim_ascii());
    }
    // For valid text, `from_utf8` is several times faster.
    let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
    if !bytes.contains(&b'\\') {
        return text;
    }
    let mut plain = String::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        if character != '\\' {
            plain.push(character);
            continue;
        }
        match characters.next() {
            Some('n') => plain.push('\n'),
            Some('c') => plain.push(':'),
            Some('r') if version == StompVersion::V1_2 => plain.push('\r'),
            Some('\\') | None => plain.push('\\'),
            Some(other) => plain.extend(['\\', other]),
        }
    }
    Cow::Owned(plain)
}

/// A side of a header's colon.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StompHeaderPart {
    Name,
    Value,
}

/// By byte: whether some version escapes or replaces it.
static IS_SPECIAL: [bool; 256] = {
    let mut table = [false; 256];
    table[0] = true;
    table[b'\n' as usize] = true;
    table[b'\r' as usize] = true;
    table[b':' as usize] = true;
    table[b'\\' as usize] = true;
    table
};

pub(crate) fn escape(text: &str, part: StompHeaderPart, version: StompVersion, out: &mut Vec<u8>) {
    let has_escapes = version != StompVersion::V1_0;
    let is_special = |byte: &u8| IS_SPECIAL[usize::from(*byte)];
    if !text.as_bytes().iter().any(is_special) {
        return out.extend_from_slice(text.as_bytes());
    }
    for run in text.as_bytes().split_inclusive(is_special) {
        let Some((last, plain)) = run.split_last() else {
            continue;
        };
        out.extend_from_slice(plain);
        out.extend_from_slice(match last {
            b'\n' => b"\\n",
            b'\r' if version != StompVersion::V1_1 => b"\\r",
            b':' if has_escapes || part == StompHeaderPart::Name => b"\\c",
            b'\\' if has_escapes => b"\\\\",
            0 => "\u{FFFD}".as_bytes(),
            _ => std::slice::from_ref(last),
        });
    }
}
