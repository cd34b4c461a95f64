//! Maps and lists as JSON text, for protocols that have neither. Bytes become base64; NaN and
//! infinities become null.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::{PortableValue, character};

pub fn of_map(entries: &[(Cow<'_, str>, PortableValue<'_>)]) -> String {
    let mut json = String::new();
    map(entries, &mut json);
    json
}

pub fn of_list(items: &[PortableValue<'_>]) -> String {
    let mut json = String::new();
    list(items, &mut json);
    json
}

fn map(entries: &[(Cow<'_, str>, PortableValue<'_>)], out: &mut String) {
    out.push('{');
    for (at, (name, entry)) in entries.iter().enumerate() {
        if at > 0 {
            out.push(',');
        }
        text(name, out);
        out.push(':');
        value(entry, out);
    }
    out.push('}');
}

fn list(items: &[PortableValue<'_>], out: &mut String) {
    out.push('[');
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            out.push(',');
        }
        value(item, out);
    }
    out.push(']');
}

fn value(scalar: &PortableValue<'_>, out: &mut String) {
    match scalar {
        PortableValue::Null => out.push_str("null"),
        PortableValue::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        PortableValue::Byte(value) => out.push_str(&value.to_string()),
        PortableValue::Short(value) => out.push_str(&value.to_string()),
        PortableValue::Int(value) => out.push_str(&value.to_string()),
        PortableValue::Long(value) => out.push_str(&value.to_string()),
        PortableValue::Float(value) if value.is_finite() => out.push_str(&format!("{value:?}")),
        PortableValue::Double(value) if value.is_finite() => out.push_str(&format!("{value:?}")),
        PortableValue::Float(_) | PortableValue::Double(_) => out.push_str("null"),
        PortableValue::Char(unit) => text(&character(*unit), out),
        PortableValue::Text(value) => text(value, out),
        PortableValue::Bytes(bytes) => text(&STANDARD.encode(bytes), out),
        PortableValue::Map(entries) => map(entries, out),
        PortableValue::List(items) => list(items, out),
        PortableValue::Timestamp(at) => out.push_str(&at.0.to_string()),
    }
}

fn text(text: &str, out: &mut String) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            control if control < ' ' => {
                out.push_str(&format!("\\u{:04x}", u32::from(control)));
            }
            other => out.push(other),
        }
    }
    out.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_json_cannot_hold_is_escaped() {
        let strange = "\"\\\n\0\u{1F}\u{7F}ä\u{2028}🙂\u{FFFF}";
        let json = of_map(&[(strange.into(), PortableValue::Text("🙂".into()))]);
        let escaped = "\\\"\\\\\\n\\u0000\\u001f\u{7F}ä\u{2028}🙂\u{FFFF}";
        assert_eq!(json, format!("{{\"{escaped}\":\"🙂\"}}"));
    }
}
