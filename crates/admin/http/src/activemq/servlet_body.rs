//! The bodies of `/api/message`. ActiveMQ's servlet knows only texts: it damages a binary POST, and answers with an
//! empty body when it takes any other message. Here texts are treated as there, and other bodies are kept.

use formats::convert::from_openwire::plain_body;
use formats::convert::{PortableBody, json};
use openwire::body::encode_text;
use openwire::{Message, MessageKind, OpenwireMalformed};

use super::text_message::BODY_BYTES_MAX;

const FORM: &str = "application/x-www-form-urlencoded";
pub(super) const XML: &str = "application/xml;charset=utf-8";
pub(super) const JSON: &str = "application/json;charset=utf-8";
const TEXT: &str = "text/plain;charset=utf-8";
const BYTES: &str = "application/octet-stream";

/// `curl` gives the type of a form to every body, so one that cannot be a form is none.
pub(super) fn is_form(content_type: Option<&str>, body: &[u8]) -> bool {
    let has_text = || {
        body.split(|byte| *byte == b'&')
            .any(|field| field.starts_with(b"body="))
    };
    content_type.is_some_and(|kind| kind.starts_with(FORM))
        && body.contains(&b'=')
        && (str::from_utf8(body).is_ok() || has_text())
}

/// The kind and the content of the message for a POST that is no form.
pub(super) fn posted(content_type: Option<&str>, body: &[u8]) -> (MessageKind, Vec<u8>) {
    let says_text = content_type.map(|kind| {
        let kind = kind.to_ascii_lowercase();
        kind.starts_with("text/") || kind.contains("xml") || kind.contains("json")
    });
    let content = match (str::from_utf8(body), says_text) {
        (Ok(text), Some(true) | None) => encode_text(&lines(text)),
        (Ok(text), Some(false)) => encode_text(text),
        // The default of servlets, ISO 8859-1, loses no byte.
        (Err(_), Some(true)) => encode_text(&lines(&String::from_iter(
            body.iter().map(|it| char::from(*it)),
        ))),
        (Err(_), Some(false) | None) => return (MessageKind::Bytes, body.to_vec()),
    };
    (MessageKind::Text, content)
}

/// ActiveMQ 5.18 reads line by line, and ends each with a line feed.
fn lines(text: &str) -> String {
    text.lines().flat_map(|line| [line, "\n"]).collect()
}

/// The content type and the body of the answer that takes a message.
///
/// # Errors
/// The content is compressed, and cannot be inflated.
pub(super) fn taken(message: &Message<'_>) -> Result<(&'static str, Vec<u8>), OpenwireMalformed> {
    let Some(content) = message.plain_content(BODY_BYTES_MAX)? else {
        return Ok((TEXT, Vec::new()));
    };
    Ok(match plain_body(message.kind, &content) {
        PortableBody::None => (TEXT, Vec::new()),
        PortableBody::Text(text) => {
            let declared = text
                .strip_prefix("<?")
                .and_then(|rest| rest.split_once("?>"));
            let kind = if text.starts_with('<') { XML } else { TEXT };
            (kind, declared.map_or(&*text, |(_, rest)| rest).into())
        }
        PortableBody::Bytes(bytes) | PortableBody::Object(bytes) => (BYTES, bytes.into_owned()),
        PortableBody::Map(entries) => (JSON, json::of_map(&entries).into_bytes()),
        PortableBody::List(items) => (JSON, json::of_list(&items).into_bytes()),
    })
}

#[cfg(test)]
mod tests {
    use formats::convert::{PortableValue, to_openwire};

    use super::*;

    fn taken_of(kind: MessageKind, content: Option<&[u8]>) -> (&'static str, Vec<u8>) {
        let message = Message {
            kind,
            content: content.map(Into::into),
            ..Message::default()
        };
        taken(&message).unwrap()
    }

    #[test]
    fn a_posted_body_comes_back() {
        let all = Vec::from_iter(0..=255_u8);
        for (content_type, body, expected) in [
            (Some(BYTES), &all[..], (BYTES, &all[..])),
            (None, &all[..], (BYTES, &all[..])),
            (Some(BYTES), &b"a\r\n\0b"[..], (TEXT, &b"a\r\n\0b"[..])),
            (Some(FORM), &b"{}"[..], (TEXT, &b"{}"[..])),
            (Some("text/plain"), &b"a\r\nb"[..], (TEXT, &b"a\nb\n"[..])),
            (
                Some("text/plain"),
                &b"gr\xFCn"[..],
                (TEXT, "grün\n".as_bytes()),
            ),
            (Some("text/xml"), &b"<?xml?><a/>"[..], (XML, &b"<a/>\n"[..])),
        ] {
            assert!(!is_form(content_type, body));
            let (kind, content) = posted(content_type, body);
            let (shown_type, shown) = taken_of(kind, Some(&content[..]));
            assert_eq!((shown_type, &shown[..]), expected, "{content_type:?}");
        }
        assert!(is_form(Some(FORM), b"body=a") && !is_form(Some(FORM), &all));
    }

    #[test]
    fn a_map_is_taken_as_json() {
        let map = PortableBody::Map(vec![("a".into(), PortableValue::Int(1))]);
        let (kind, content) = to_openwire::content(&map);
        assert_eq!(
            taken_of(kind, content.as_deref()),
            (JSON, br#"{"a":1}"#.to_vec())
        );
    }
}
