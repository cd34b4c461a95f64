//! Routing keys that are not UTF-8, such as GBK or Latin-1 from programs in C and PHP.
//!
//! RabbitMQ checks the short strings of all methods, except those with content. Here every key is a text, so a
//! character for private use stands for each stray octet: U+10FEB6 for 0xB6. ASCII stays, and so do the words of a
//! topic. The key gets its octets back when a method with content is written.
//!
//! Caveat: a valid key that equals the text of an invalid one is written as that one.

use std::borrow::Cow;

use crate::error::AmqpMalformed;
use crate::field::write_short;
use crate::method::{CLASS_BASIC, Method, leading_ids};
use crate::reader::AmqpReader;

/// An octet is added to this code point.
const ESCAPE_BASE: u32 = 0x10_FE00;
/// The first octet of every escape in UTF-8.
const ESCAPE_START: u8 = 0xF4;

fn text_of(octets: &[u8]) -> String {
    let escape = |octet: &u8| char::from_u32(ESCAPE_BASE + u32::from(*octet));
    let mut text = String::new();
    for chunk in octets.utf8_chunks() {
        for character in chunk.valid().chars() {
            match escaped_octet(character) {
                Some(_) => text.extend(character.to_string().as_bytes().iter().filter_map(escape)),
                None => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().filter_map(escape));
    }
    text
}

fn escaped_octet(character: char) -> Option<u8> {
    u8::try_from(u32::from(character).wrapping_sub(ESCAPE_BASE)).ok()
}

/// A routing key as its publisher has sent it.
#[inline]
pub fn sent_key(key: &[u8]) -> Cow<'_, [u8]> {
    if key.is_ascii() {
        return Cow::Borrowed(key);
    }
    unescaped(key).map_or(Cow::Borrowed(key), Cow::Owned)
}

#[cold]
fn unescaped(key: &[u8]) -> Option<Vec<u8>> {
    let text = key
        .contains(&ESCAPE_START)
        .then(|| str::from_utf8(key).ok())??;
    let mut octets = Vec::new();
    for character in text.chars() {
        match escaped_octet(character) {
            Some(octet) => octets.push(octet),
            None => octets.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    // Otherwise escapes could spell a valid key that a topic permission forbids.
    (str::from_utf8(&octets).is_err() && text_of(&octets) == text).then_some(octets)
}

/// Cuts the payload of a method with content into the fields before its exchange, the exchange, the routing key, and
/// the other fields.
fn split(payload: &[u8]) -> Option<[&[u8]; 4]> {
    // The octets before a short string, whether there is one, and the octets after it.
    let (before, has_string, after) = match leading_ids(payload) {
        (CLASS_BASIC, 40) => (6, false, 0),
        (CLASS_BASIC, 50) => (6, true, 0),
        (CLASS_BASIC, 60) => (4, true, 9),
        (CLASS_BASIC, 71) => (4, false, 9),
        _ => return None,
    };
    let mut reader = AmqpReader::new(payload);
    reader.take(before).ok()?;
    if has_string {
        reader.short().ok()?;
    }
    reader.take(after).ok()?;
    let head = payload.get(..payload.len() - reader.rest().len())?;
    Some([
        head,
        reader.short().ok()?,
        reader.short().ok()?,
        reader.rest(),
    ])
}

/// Appends the payload of a method with content, with the routing key as it was sent.
#[inline]
pub(crate) fn encode_as_sent(method: &Method<'_>, out: &mut Vec<u8>) {
    let start = out.len();
    method.encode(out);
    let mut method = *method;
    if let Some((_, key)) = names_of(&mut method)
        && let Cow::Owned(key) = sent_key(key.as_bytes())
    {
        let payload = out.split_off(start);
        let [head, exchange, _, tail] = split(&payload).unwrap_or_default();
        out.extend_from_slice(head);
        write_short(out, exchange);
        write_short(out, &key);
        out.extend_from_slice(tail);
    }
}

#[rustfmt::skip]
fn names_of<'m, 'a>(method: &'m mut Method<'a>) -> Option<(&'m mut &'a str, &'m mut &'a str)> {
    match method {
        Method::BasicPublish { exchange, routing_key, .. }
        | Method::BasicReturn { exchange, routing_key, .. }
        | Method::BasicDeliver { exchange, routing_key, .. }
        | Method::BasicGetOk { exchange, routing_key, .. } => Some((exchange, routing_key)),
        _ => None,
    }
}

/// A method with content whose exchange or routing key is not UTF-8.
#[derive(Debug)]
pub(crate) struct EscapedMethod {
    /// Both names are empty here, because their texts may not fit a short string.
    payload: Vec<u8>,
    exchange: String,
    key: String,
}

impl EscapedMethod {
    /// `None` for any other method.
    pub(crate) fn of(payload: &[u8]) -> Option<Box<EscapedMethod>> {
        let [head, exchange, key, tail] = split(payload)?;
        let is_valid = str::from_utf8(exchange).and(str::from_utf8(key)).is_ok();
        (!is_valid).then(|| {
            Box::new(EscapedMethod {
                payload: [head, &[0, 0], tail].concat(),
                exchange: text_of(exchange),
                key: text_of(key),
            })
        })
    }

    pub(crate) fn decode(&self) -> Result<Method<'_>, AmqpMalformed> {
        let mut method = Method::decode(&self.payload)?;
        if let Some((exchange, key)) = names_of(&mut method) {
            (*exchange, *key) = (&self.exchange, &self.key);
        }
        Ok(method)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_method_with_content_keeps_the_octets_of_its_key() {
        let tag = [1; 9];
        let methods: [(&[&[u8]], &[u8]); 4] = [
            (&[&[0, 60, 0, 40, 0, 0]], &[1]),
            (&[&[0, 60, 0, 50, 1, 56], b"\x02no"], &[]),
            (&[&[0, 60, 0, 60], b"\x03tag", &tag], &[]),
            (&[&[0, 60, 0, 71], &tag], &[0, 0, 0, 7]),
        ];
        for (head, tail) in methods {
            for key in [
                &b"order.\xb6\xa9\xb5\xa5"[..],
                b"\xf4\x8f\xba\xb6\xe9",
                &[0xff; 255],
            ] {
                let payload =
                    [&head.concat()[..], b"\x01x", &[key.len() as u8], key, tail].concat();
                let mut again = Vec::new();
                let escaped = EscapedMethod::of(&payload).unwrap();
                encode_as_sent(&escaped.decode().unwrap(), &mut again);
                assert_eq!(again, payload);
            }
        }
    }

    #[test]
    fn escapes_spell_no_valid_key() {
        for key in ["订单", "\u{10fe61}", "\u{10fec3}\u{10fea9}"] {
            assert_eq!(sent_key(key.as_bytes()), key.as_bytes());
        }
    }
}
