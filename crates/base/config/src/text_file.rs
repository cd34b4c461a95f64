//! Reads text files as editors save them: in UTF-8 or UTF-16, with or without a byte order mark.
//!
//! Line ends stay as they are, because every parser accepts CRLF.

use std::borrow::Cow;
use std::io::{self, ErrorKind};
use std::path::Path;

const REMEDY: &str = "save it as UTF-8";

type ByteOrder = fn([u8; 2]) -> u16;

/// Removes a byte order mark, and converts UTF-16. Other bytes stay as they are, so that a comment in
/// another encoding does no harm.
pub fn to_utf8(bytes: &[u8]) -> io::Result<Cow<'_, [u8]>> {
    let (units, unit): (_, ByteOrder) = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => return Ok(rest.into()),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(invalid(format!("it is encoded in UTF-32; {REMEDY}")));
        }
        [0xff, 0xfe, rest @ ..] => (rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => (rest, u16::from_be_bytes),
        // Without a mark. All our formats begin with a character of ASCII.
        [1..=0x7f, 0, ..] => (bytes, u16::from_le_bytes),
        [0, 1..=0x7f, ..] => (bytes, u16::from_be_bytes),
        _ => return Ok(bytes.into()),
    };
    let (pairs, rest) = units.as_chunks();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(text.into_bytes().into()),
        _ => Err(invalid(format!(
            "it begins as UTF-16, but is damaged or has parts in another encoding; {REMEDY}"
        ))),
    }
}

/// The text of a file's bytes. The error names the line that is in another encoding.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    String::from_utf8(to_utf8(bytes)?.into_owned()).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.split(|byte| *byte == b'\n').count();
        invalid(format!(
            "line {line} is encoded neither in UTF-8 nor in UTF-16; {REMEDY}"
        ))
    })
}

/// Like [`std::fs::read_to_string`], for all encodings of [`decode`].
pub fn read(path: &Path) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// A PEM file in the plain form that parsers expect. They skip what they do not recognise, so a part that was
/// appended in another encoding, or without a line break, would be lost silently.
pub fn read_pem(path: &Path) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    if has_der(&bytes) {
        return Err(invalid(
            "it contains binary data, not only PEM; convert that with `openssl x509 -inform der`, \
             `openssl crl -inform der`, `openssl pkey -inform der` or `openssl pkcs12 -nodes`"
                .into(),
        ));
    }
    // PEM is ASCII, so this decodes any mixture of UTF-8, UTF-16 and byte order marks.
    let ascii = bytes.into_iter().filter(|byte| (1..0x80).contains(byte));
    let text: String = ascii.map(char::from).collect();
    let text = text.replace("----------BEGIN", "-----\n-----BEGIN");
    let lines: Vec<&str> = text.split(['\r', '\n']).map(str::trim).collect();
    let count = |mark: &str| lines.iter().filter(|line| line.starts_with(mark)).count();
    if count("-----BEGIN") != count("-----END") {
        return Err(invalid(
            "a BEGIN or END line is missing; copy the file again".into(),
        ));
    }
    Ok(lines.join("\n") + "\n")
}

/// Whether a certificate, key, list or container in binary form begins the file or follows a line.
fn has_der(bytes: &[u8]) -> bool {
    let is_der = |part: &[u8]| matches!(part, [0x30, 0x81..=0x83, ..] | [0x30, _, 2, 1, ..]);
    let follows_line = |part: &[u8]| matches!(part[0], b'\n' | b'\r' | b'-') && is_der(&part[1..]);
    is_der(bytes) || bytes.windows(5).any(follows_line)
}

fn invalid(text: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name = \"订单 😀\"\r\n";

    #[test]
    fn every_usual_encoding_gives_the_same_text() {
        for mark in ["", "\u{feff}"] {
            let text = format!("{mark}{TEXT}");
            let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.as_bytes(), &little, &big] {
                assert_eq!(decode(bytes).unwrap(), TEXT);
            }
        }
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn other_encodings_are_named_with_the_remedy() {
        for (bytes, cause) in [
            (&b"a\n# caf\xe9\n"[..], "line 2 is encoded neither"),
            (b"\xff\xfe\0\0a\0\0\0", "it is encoded in UTF-32"),
            (b"\xff\xfea\0b", "it begins as UTF-16"),
            (b"\xff\xfe\x00\xd8a\0", "it begins as UTF-16"),
        ] {
            let text = decode(bytes).unwrap_err().to_string();
            assert!(text.starts_with(cause) && text.ends_with(REMEDY), "{text}");
        }
    }
}
