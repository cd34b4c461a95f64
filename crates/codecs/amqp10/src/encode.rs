//! Writes values, each in its shortest encoding. Decoded lists, maps and arrays are copied as they are.

use crate::decode::{ArrayForm, DescribedForm, EncodedItems, ListForm, MapForm};
use crate::{Descriptor, Value};

pub(crate) const NULL: u8 = 0x40;
const EMPTY_LIST: u8 = 0x45;
/// These codes have sizes of one byte. With `WIDE` added, they have four.
pub(crate) const BINARY: u8 = 0xa0;
const STRING: u8 = 0xa1;
const SYMBOL: u8 = 0xa3;
pub(crate) const LIST: u8 = 0xc0;
const MAP: u8 = 0xc1;
const ARRAY: u8 = 0xe0;
const WIDE: u8 = 0x10;

/// Appends values to a buffer, for lists and maps whose items are not in a slice.
pub struct Amqp10Encoder<'o> {
    out: &'o mut Vec<u8>,
    count: usize,
}

impl<'o> Amqp10Encoder<'o> {
    pub fn new(out: &'o mut Vec<u8>) -> Self {
        Self { out, count: 0 }
    }

    #[inline]
    pub fn value(&mut self, value: Value<'_>) -> &mut Self {
        self.with(|out| value.encode(out))
    }

    /// One entry of a map.
    #[inline]
    pub fn entry(&mut self, key: Value<'_>, value: Value<'_>) -> &mut Self {
        self.value(key).value(value)
    }

    /// `write` must append exactly one value.
    #[inline]
    pub fn with(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> &mut Self {
        write(self.out);
        self.count += 1;
        self
    }

    /// Describes the next value.
    #[inline]
    pub fn descriptor(&mut self, code: u64) -> &mut Self {
        put_descriptor(code, self.out);
        self
    }

    pub fn list(&mut self, items: impl FnOnce(&mut Amqp10Encoder<'_>)) -> &mut Self {
        self.compound(LIST, items)
    }

    /// `items` writes keys and values in turn.
    pub fn map(&mut self, items: impl FnOnce(&mut Amqp10Encoder<'_>)) -> &mut Self {
        self.compound(MAP, items)
    }

    fn compound(&mut self, code: u8, items: impl FnOnce(&mut Amqp10Encoder<'_>)) -> &mut Self {
        self.with(|out| {
            let start = begin_compound(out);
            let mut inner = Amqp10Encoder::new(out);
            items(&mut inner);
            let count = inner.count;
            debug_assert!(
                code != MAP || count.is_multiple_of(2),
                "a key lacks its value"
            );
            end_compound(code, start, count, out);
        })
    }
}

impl Value<'_> {
    pub fn encode(&self, out: &mut Vec<u8>) {
        match *self {
            Value::Null => out.push(NULL),
            Value::Bool(value) => put_bool(value, out),
            Value::Ubyte(value) => put(0x50, [value], out),
            Value::Ushort(value) => put(0x60, value.to_be_bytes(), out),
            Value::Uint(value) => put_uint(value, out),
            Value::Ulong(value) => put_ulong(value, out),
            Value::Byte(value) => put(0x51, value.to_be_bytes(), out),
            Value::Short(value) => put(0x61, value.to_be_bytes(), out),
            Value::Int(value) => match i8::try_from(value) {
                Ok(small) => put(0x54, small.to_be_bytes(), out),
                Err(_) => put(0x71, value.to_be_bytes(), out),
            },
            Value::Long(value) => match i8::try_from(value) {
                Ok(small) => put(0x55, small.to_be_bytes(), out),
                Err(_) => put(0x81, value.to_be_bytes(), out),
            },
            Value::Float(value) => put(0x72, value.to_be_bytes(), out),
            Value::Double(value) => put(0x82, value.to_be_bytes(), out),
            Value::Decimal32(bytes) => put(0x74, bytes, out),
            Value::Decimal64(bytes) => put(0x84, bytes, out),
            Value::Decimal128(bytes) => put(0x94, bytes, out),
            Value::Char(value) => put(0x73, u32::from(value).to_be_bytes(), out),
            Value::Timestamp(value) => put(0x83, value.to_be_bytes(), out),
            Value::Uuid(bytes) => put(0x98, bytes, out),
            Value::Binary(bytes) => put_variable(BINARY, bytes, out),
            Value::String(text) => put_variable(STRING, text.as_bytes(), out),
            Value::Symbol(text) => put_variable(SYMBOL, text.as_bytes(), out),
            Value::List(list) => match list.0 {
                ListForm::Encoded(items) => put_items(LIST, items, out),
                ListForm::Built(items) => {
                    let start = begin_compound(out);
                    items.iter().for_each(|item| item.encode(out));
                    end_compound(LIST, start, items.len(), out);
                }
            },
            Value::Map(map) => match map.0 {
                MapForm::Encoded(items) => put_items(MAP, items, out),
                MapForm::Built(entries) => {
                    let start = begin_compound(out);
                    for (key, value) in entries {
                        key.encode(out);
                        value.encode(out);
                    }
                    end_compound(MAP, start, 2 * entries.len(), out);
                }
            },
            Value::Array(array) => match array.0 {
                ArrayForm::Encoded(items) => put_items(ARRAY, items, out),
                ArrayForm::Strings(texts) => put_texts(STRING, texts, out),
                ArrayForm::Symbols(texts) => put_texts(SYMBOL, texts, out),
            },
            Value::Described(described) => put_described(described.0, out),
        }
    }
}

#[inline]
fn put<const N: usize>(code: u8, data: [u8; N], out: &mut Vec<u8>) {
    out.push(code);
    out.extend_from_slice(&data);
}

#[inline]
pub(crate) fn put_bool(value: bool, out: &mut Vec<u8>) {
    out.push(if value { 0x41 } else { 0x42 });
}

#[inline]
pub(crate) fn put_uint(value: u32, out: &mut Vec<u8>) {
    match u8::try_from(value) {
        Ok(0) => out.push(0x43),
        Ok(small) => put(0x52, [small], out),
        Err(_) => put(0x70, value.to_be_bytes(), out),
    }
}

#[inline]
fn put_ulong(value: u64, out: &mut Vec<u8>) {
    match u8::try_from(value) {
        Ok(0) => out.push(0x44),
        Ok(small) => put(0x53, [small], out),
        Err(_) => put(0x80, value.to_be_bytes(), out),
    }
}

#[inline]
pub(crate) fn put_descriptor(code: u64, out: &mut Vec<u8>) {
    out.push(0);
    put_ulong(code, out);
}

pub(crate) fn wide(size: usize) -> [u8; 4] {
    let size = u32::try_from(size).expect("the limits of frames and messages are below 4 GB");
    size.to_be_bytes()
}

#[inline]
pub(crate) fn put_variable(code: u8, bytes: &[u8], out: &mut Vec<u8>) {
    match u8::try_from(bytes.len()) {
        Ok(small) => put(code, [small], out),
        Err(_) => put(code | WIDE, wide(bytes.len()), out),
    }
    out.extend_from_slice(bytes);
}

fn put_items(code: u8, items: EncodedItems<'_>, out: &mut Vec<u8>) {
    match (
        u8::try_from(items.bytes.len() + 1),
        u8::try_from(items.count),
    ) {
        // Some decoders refuse a count above the size, which elements of zero width can have.
        (Ok(size), Ok(count)) if count <= size => put(code, [size, count], out),
        _ => {
            put(code | WIDE, wide(items.bytes.len() + 4), out);
            out.extend_from_slice(&items.count.to_be_bytes());
        }
    }
    out.extend_from_slice(items.bytes);
}

fn put_texts(code: u8, texts: &[&str], out: &mut Vec<u8>) {
    let start = begin_compound(out);
    let is_wide = texts.iter().any(|text| text.len() > 255);
    out.push(if is_wide { code | WIDE } else { code });
    for text in texts {
        if is_wide {
            out.extend_from_slice(&wide(text.len()));
        } else {
            out.push(text.len() as u8);
        }
        out.extend_from_slice(text.as_bytes());
    }
    end_compound(ARRAY, start, texts.len(), out);
}

fn put_described(form: DescribedForm<'_>, out: &mut Vec<u8>) {
    out.push(0);
    match form {
        DescribedForm::Encoded { constructor, data } => {
            out.extend_from_slice(constructor);
            out.extend_from_slice(data);
        }
        DescribedForm::Built(descriptor, value) => {
            match descriptor {
                Descriptor::Code(code) => put_ulong(code, out),
                Descriptor::Name(name) => put_variable(SYMBOL, name.as_bytes(), out),
                Descriptor::Reserved(encoded) => out.extend_from_slice(encoded),
            }
            value.encode(out);
        }
    }
}

/// Reserves the short header, which most values need, and returns its position.
#[inline]
pub(crate) fn begin_compound(out: &mut Vec<u8>) -> usize {
    out.extend_from_slice(&[0; 3]);
    out.len() - 3
}

#[inline]
pub(crate) fn end_compound(code: u8, start: usize, count: usize, out: &mut Vec<u8>) {
    let header = start..start + 3;
    let length = out.len() - header.end;
    match (u8::try_from(length + 1), u8::try_from(count)) {
        (_, Ok(0)) if code == LIST => {
            out.truncate(start);
            out.push(EMPTY_LIST);
        }
        (Ok(size), Ok(count)) => out[header].copy_from_slice(&[code, size, count]),
        _ => {
            let ([a, b, c, d], [e, f, g, h]) = (wide(length + 4), wide(count));
            out.splice(header, [code | WIDE, a, b, c, d, e, f, g, h]);
        }
    }
}
