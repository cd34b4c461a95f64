//! Writes OTLP's `ExportTraceServiceRequest` into one buffer. Generated types would allocate three times for each
//! attribute.
//!
//! ```text
//! 1 resource spans { 1 resource { 1 attribute… }  2 scope spans { 1 scope { 1 name  2 version }  2 span… } }
//! ```

use std::collections::BTreeMap;

use broker::id::Millis;
use broker::timeline::{MessageIdentity, RecordedTrace};

const VARINT: u8 = 0;
const FIXED_64: u8 = 1;
const SIZED: u8 = 2;
const FIXED_32: u8 = 5;

/// In a span's flags: its parent is in another process.
const REMOTE_PARENT: u32 = 0x300;
/// The flags that W3C defines: sampled, and random trace id.
const KNOWN_FLAGS: u8 = 0x03;
const STATUS_ERROR: u64 = 2;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SpanKind {
    Internal = 1,
    Server = 2,
    Client = 3,
}

pub(crate) struct SpanHead<'a> {
    pub trace: &'a RecordedTrace,
    /// The parts of its name, which a blank separates.
    pub operation: &'a str,
    pub destination: Option<&'a str>,
    pub kind: SpanKind,
    pub start: Millis,
    pub end: Millis,
}

/// Collects the spans of one request.
pub(crate) struct RequestWriter {
    resource: Vec<u8>,
    /// The fields of the scope spans.
    spans: Vec<u8>,
    scope_bytes: usize,
    /// The fields of the current span.
    span: SpanWriter,
    /// The state of SplitMix64, which repeats no id.
    ids: u64,
}

pub(crate) struct SpanWriter(Vec<u8>);

impl RequestWriter {
    pub fn new(attributes: &BTreeMap<String, String>, seed: u64) -> RequestWriter {
        let (mut fields, mut resource) = (Vec::new(), Vec::new());
        for (name, value) in attributes {
            put_text_attribute(1, name, value, &mut fields);
        }
        put_sized(1, &fields, &mut resource);
        let (mut scope, mut spans) = (Vec::new(), Vec::new());
        put_sized(1, b"troika", &mut scope);
        put_sized(2, env!("CARGO_PKG_VERSION").as_bytes(), &mut scope);
        put_sized(1, &scope, &mut spans);
        RequestWriter {
            resource,
            scope_bytes: spans.len(),
            spans,
            span: SpanWriter(Vec::new()),
            ids: seed,
        }
    }

    pub fn add(&mut self, head: &SpanHead<'_>, attributes: &dyn Fn(&mut SpanWriter)) {
        let id = self.next_id();
        let (out, trace) = (&mut self.span.0, head.trace);
        out.clear();
        put_sized(1, &trace.trace_id, out);
        put_sized(2, &id.to_be_bytes(), out);
        if let Some(state) = &trace.state {
            put_sized(3, whole_members(state).as_bytes(), out);
        }
        put_sized(4, &trace.parent_id, out);
        let name = match head.destination {
            Some(destination) => [head.operation, " ", destination],
            None => [head.operation, "", ""],
        };
        put_length(5, name.iter().map(|part| part.len()).sum(), out);
        (name.iter()).for_each(|part| out.extend_from_slice(part.as_bytes()));
        put_number(6, head.kind as u64, out);
        // The clocks of two leaders may differ.
        for (field, time) in [(7, head.start.min(head.end)), (8, head.end)] {
            out.push(field << 3 | FIXED_64);
            out.extend_from_slice(&time.0.saturating_mul(1_000_000).to_le_bytes());
        }
        put_varint(16 << 3 | u64::from(FIXED_32), out);
        let flags = REMOTE_PARENT | u32::from(trace.flags & KNOWN_FLAGS);
        out.extend_from_slice(&flags.to_le_bytes());
        attributes(&mut self.span);
        put_sized(2, &self.span.0, &mut self.spans);
    }

    /// Returns the request, and begins the next one.
    pub fn finish(&mut self) -> Vec<u8> {
        let length = self.resource.len() + sized_bytes(self.spans.len());
        let mut request = Vec::with_capacity(sized_bytes(length));
        put_length(1, length, &mut request);
        request.extend_from_slice(&self.resource);
        put_sized(2, &self.spans, &mut request);
        self.spans.truncate(self.scope_bytes);
        request
    }

    fn next_id(&mut self) -> u64 {
        self.ids = self.ids.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let id = (self.ids ^ self.ids >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let id = (id ^ id >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (id ^ id >> 31).max(1)
    }
}

impl SpanWriter {
    /// Adds an attribute, unless it is empty.
    pub fn text(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            put_text_attribute(9, name, value, &mut self.0);
        }
    }

    pub fn number(&mut self, name: &str, value: u64) {
        self.scalar(name, 3, value);
    }

    /// Adds an attribute with the value `true`.
    pub fn mark(&mut self, name: &str) {
        self.scalar(name, 2, 1);
    }

    /// Sets the status, and the attribute that the conventions require with it.
    pub fn fail(&mut self, error_type: &str) {
        self.text("error.type", error_type);
        put_length(15, 2, &mut self.0);
        put_number(3, STATUS_ERROR, &mut self.0);
    }

    fn scalar(&mut self, name: &str, field: u8, value: u64) {
        put_attribute_head(9, name, 1 + varint_bytes(value), &mut self.0);
        put_number(field, value, &mut self.0);
    }
}

/// A long `tracestate` was cut, perhaps within a member.
fn whole_members(state: &str) -> &str {
    match state.len() < MessageIdentity::TEXT_BYTES_MAX {
        true => state,
        false => state.rsplit_once(',').map_or("", |(whole, _)| whole),
    }
}

fn put_text_attribute(field: u8, name: &str, value: &str, out: &mut Vec<u8>) {
    const FIRST: u8 = 1 << 3 | SIZED;
    const SECOND: u8 = 2 << 3 | SIZED;
    // In most attributes, each of the three inner fields has two bytes before its content.
    if let length @ ..0x80 = name.len() + value.len() + 6 {
        out.extend_from_slice(&[field << 3 | SIZED, length as u8, FIRST, name.len() as u8]);
        out.extend_from_slice(name.as_bytes());
        out.extend_from_slice(&[SECOND, value.len() as u8 + 2, FIRST, value.len() as u8]);
        return out.extend_from_slice(value.as_bytes());
    }
    put_attribute_head(field, name, sized_bytes(value.len()), out);
    put_sized(1, value.as_bytes(), out);
}

/// Writes a `KeyValue` up to the one field of its value.
fn put_attribute_head(field: u8, name: &str, value_bytes: usize, out: &mut Vec<u8>) {
    put_length(
        field,
        sized_bytes(name.len()) + sized_bytes(value_bytes),
        out,
    );
    put_sized(1, name.as_bytes(), out);
    put_length(2, value_bytes, out);
}

/// Here and below, `field` is at most 15, so that its tag has one byte.
fn put_sized(field: u8, bytes: &[u8], out: &mut Vec<u8>) {
    put_length(field, bytes.len(), out);
    out.extend_from_slice(bytes);
}

fn put_length(field: u8, length: usize, out: &mut Vec<u8>) {
    out.push(field << 3 | SIZED);
    put_varint(length as u64, out);
}

fn put_number(field: u8, value: u64, out: &mut Vec<u8>) {
    out.push(field << 3 | VARINT);
    put_varint(value, out);
}

fn put_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn varint_bytes(value: u64) -> usize {
    (value | 1).ilog2() as usize / 7 + 1
}

/// With tag and length.
fn sized_bytes(length: usize) -> usize {
    1 + varint_bytes(length as u64) + length
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[derive(Message)]
    struct OtlpResource {
        #[prost(message, optional, tag = "1")]
        attribute: Option<OtlpAttribute>,
    }

    #[derive(Message)]
    struct OtlpAttribute {
        #[prost(string, tag = "1")]
        key: String,
        /// A text, as the first field of a message.
        #[prost(message, optional, tag = "2")]
        value: Option<String>,
    }

    #[test]
    fn attributes_of_any_length_are_protobuf() {
        for length in (1..300).chain(16_370..16_390) {
            let (key, value, mut written) = ("name".to_owned(), "x".repeat(length), Vec::new());
            put_text_attribute(1, &key, &value, &mut written);
            let attribute = Some(OtlpAttribute {
                key,
                value: Some(value),
            });
            assert_eq!(written, OtlpResource { attribute }.encode_to_vec());
        }
    }
}
