//! Reads encoded field tables: checked once, then iterated without an allocation.
//!
//! A table body is a sequence of (short string key, tagged value). It keeps the sender's order. If
//! keys are equal, the first one counts.

use std::fmt;

use crate::error::FieldError;
use crate::field::write_long;
use crate::reader::AmqpReader;
use crate::value::{AmqpValue, ShortString, Table};

/// Maximum nesting of tables and arrays; the outermost counts as 1. RabbitMQ has no limit; its own
/// deepest table (`x-death`) needs 4.
pub const TABLE_DEPTH_MAX: usize = 64;

/// A checked field table: its body without the length prefix.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct TableRef<'a> {
    body: &'a [u8],
}

/// A checked array of field values: its body without the length prefix.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct ArrayRef<'a> {
    body: &'a [u8],
}

/// One value of a table or an array. The variants are RabbitMQ's types, not those of the 0-9-1
/// text.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AmqpValueRef<'a> {
    /// `t`; any octet except 0 is true.
    Bool(bool),
    /// `b`
    I8(i8),
    /// `B`
    U8(u8),
    /// `s`
    I16(i16),
    /// `u`
    U16(u16),
    /// `I`
    I32(i32),
    /// `i`
    U32(u32),
    /// `l`, and `L`, which RabbitMQ reads in the same way.
    I64(i64),
    /// `f`
    F32(f32),
    /// `d`
    F64(f64),
    /// `D`: `value` with `scale` decimal places.
    Decimal { scale: u8, value: u32 },
    /// `S`: usually text, but any octets are allowed.
    LongString(&'a [u8]),
    /// `x`
    Bytes(&'a [u8]),
    /// `T`: seconds since 1970.
    Timestamp(u64),
    /// `F`
    Table(TableRef<'a>),
    /// `A`
    Array(ArrayRef<'a>),
    /// `V`
    Void,
}

impl<'a> TableRef<'a> {
    /// The table without entries.
    pub const EMPTY: TableRef<'static> = TableRef { body: &[] };

    /// Checks all octets of a table body (without its length).
    pub fn parse(body: &'a [u8]) -> Result<TableRef<'a>, FieldError> {
        check_table(body, 1)?;
        Ok(TableRef { body })
    }

    /// The body, without its length.
    #[must_use]
    pub const fn as_bytes(&self) -> &'a [u8] {
        self.body
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.body.is_empty()
    }

    /// Keys and values in the sender's order.
    #[must_use]
    pub fn entries(&self) -> Entries<'a> {
        Entries {
            reader: AmqpReader::new(self.body),
        }
    }

    /// The first value under `key`.
    #[must_use]
    pub fn find(&self, key: impl AsRef<[u8]>) -> Option<AmqpValueRef<'a>> {
        let key = key.as_ref();
        self.entries()
            .find(|(name, _)| *name == key)
            .map(|(_, value)| value)
    }

    /// An owned copy.
    #[must_use]
    pub fn to_table(&self) -> Table {
        let own = |(key, value): (&[u8], AmqpValueRef<'_>)| {
            // A key from the wire has at most 255 octets.
            ShortString::new(key)
                .ok()
                .map(|key| (key, value.to_value()))
        };
        Table(self.entries().filter_map(own).collect())
    }

    pub(crate) const fn assume_checked(body: &'a [u8]) -> TableRef<'a> {
        TableRef { body }
    }
}

impl fmt::Debug for TableRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let readable = |(key, value)| (String::from_utf8_lossy(key), value);
        f.debug_map().entries(self.entries().map(readable)).finish()
    }
}

impl<'a> ArrayRef<'a> {
    /// The values in the sender's order.
    #[must_use]
    pub fn values(&self) -> ArrayValues<'a> {
        ArrayValues {
            reader: AmqpReader::new(self.body),
        }
    }

    /// The body, without its length.
    #[must_use]
    pub const fn as_bytes(&self) -> &'a [u8] {
        self.body
    }
}

impl<'a> ArrayRef<'a> {
    pub(crate) const fn assume_checked(body: &'a [u8]) -> ArrayRef<'a> {
        ArrayRef { body }
    }
}

impl fmt::Debug for ArrayRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values()).finish()
    }
}

impl<'a> AmqpValueRef<'a> {
    /// The number, for all integer types; `None` for other types, timestamps included.
    #[must_use]
    pub fn as_int(&self) -> Option<i64> {
        match *self {
            AmqpValueRef::I8(value) => Some(value.into()),
            AmqpValueRef::U8(value) => Some(value.into()),
            AmqpValueRef::I16(value) => Some(value.into()),
            AmqpValueRef::U16(value) => Some(value.into()),
            AmqpValueRef::I32(value) => Some(value.into()),
            AmqpValueRef::U32(value) => Some(value.into()),
            AmqpValueRef::I64(value) => Some(value),
            AmqpValueRef::Bool(_)
            | AmqpValueRef::F32(_)
            | AmqpValueRef::F64(_)
            | AmqpValueRef::Decimal { .. }
            | AmqpValueRef::LongString(_)
            | AmqpValueRef::Bytes(_)
            | AmqpValueRef::Timestamp(_)
            | AmqpValueRef::Table(_)
            | AmqpValueRef::Array(_)
            | AmqpValueRef::Void => None,
        }
    }

    /// The octets of a long string (`S`); `None` for other types.
    #[must_use]
    pub fn as_long_string(&self) -> Option<&'a [u8]> {
        if let AmqpValueRef::LongString(octets) = *self {
            Some(octets)
        } else {
            None
        }
    }

    #[must_use]
    pub fn as_bool(&self) -> Option<bool> {
        if let AmqpValueRef::Bool(value) = *self {
            Some(value)
        } else {
            None
        }
    }

    #[must_use]
    pub fn as_table(&self) -> Option<TableRef<'a>> {
        if let AmqpValueRef::Table(table) = *self {
            Some(table)
        } else {
            None
        }
    }

    #[must_use]
    pub fn as_array(&self) -> Option<ArrayRef<'a>> {
        if let AmqpValueRef::Array(array) = *self {
            Some(array)
        } else {
            None
        }
    }

    /// RabbitMQ's name of the type, as in its error texts.
    #[must_use]
    pub const fn type_name(&self) -> &'static str {
        match self {
            AmqpValueRef::Bool(_) => "bool",
            AmqpValueRef::I8(_) => "byte",
            AmqpValueRef::U8(_) => "unsignedbyte",
            AmqpValueRef::I16(_) => "short",
            AmqpValueRef::U16(_) => "unsignedshort",
            AmqpValueRef::I32(_) => "signedint",
            AmqpValueRef::U32(_) => "unsignedint",
            AmqpValueRef::I64(_) => "long",
            AmqpValueRef::F32(_) => "float",
            AmqpValueRef::F64(_) => "double",
            AmqpValueRef::Decimal { .. } => "decimal",
            AmqpValueRef::LongString(_) => "longstr",
            AmqpValueRef::Bytes(_) => "binary",
            AmqpValueRef::Timestamp(_) => "timestamp",
            AmqpValueRef::Table(_) => "table",
            AmqpValueRef::Array(_) => "array",
            AmqpValueRef::Void => "void",
        }
    }

    /// An owned copy.
    #[must_use]
    pub fn to_value(&self) -> AmqpValue {
        match *self {
            AmqpValueRef::Bool(value) => AmqpValue::Bool(value),
            AmqpValueRef::I8(value) => AmqpValue::I8(value),
            AmqpValueRef::U8(value) => AmqpValue::U8(value),
            AmqpValueRef::I16(value) => AmqpValue::I16(value),
            AmqpValueRef::U16(value) => AmqpValue::U16(value),
            AmqpValueRef::I32(value) => AmqpValue::I32(value),
            AmqpValueRef::U32(value) => AmqpValue::U32(value),
            AmqpValueRef::I64(value) => AmqpValue::I64(value),
            AmqpValueRef::F32(value) => AmqpValue::F32(value),
            AmqpValueRef::F64(value) => AmqpValue::F64(value),
            AmqpValueRef::Decimal { scale, value } => AmqpValue::Decimal { scale, value },
            AmqpValueRef::LongString(octets) => AmqpValue::LongString(octets.to_vec()),
            AmqpValueRef::Bytes(octets) => AmqpValue::Bytes(octets.to_vec()),
            AmqpValueRef::Timestamp(seconds) => AmqpValue::Timestamp(seconds),
            AmqpValueRef::Table(table) => AmqpValue::Table(table.to_table()),
            AmqpValueRef::Array(array) => {
                AmqpValue::Array(array.values().map(|value| value.to_value()).collect())
            }
            AmqpValueRef::Void => AmqpValue::Void,
        }
    }

    /// Appends tag and value. `I64` is written as `l`, even if it was read from `L`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match *self {
            AmqpValueRef::Bool(value) => tagged(out, b't', &[u8::from(value)]),
            AmqpValueRef::I8(value) => tagged(out, b'b', &value.to_be_bytes()),
            AmqpValueRef::U8(value) => tagged(out, b'B', &value.to_be_bytes()),
            AmqpValueRef::I16(value) => tagged(out, b's', &value.to_be_bytes()),
            AmqpValueRef::U16(value) => tagged(out, b'u', &value.to_be_bytes()),
            AmqpValueRef::I32(value) => tagged(out, b'I', &value.to_be_bytes()),
            AmqpValueRef::U32(value) => tagged(out, b'i', &value.to_be_bytes()),
            AmqpValueRef::I64(value) => tagged(out, b'l', &value.to_be_bytes()),
            AmqpValueRef::F32(value) => tagged(out, b'f', &value.to_be_bytes()),
            AmqpValueRef::F64(value) => tagged(out, b'd', &value.to_be_bytes()),
            AmqpValueRef::Decimal { scale, value } => {
                tagged(out, b'D', &[scale]);
                out.extend_from_slice(&value.to_be_bytes());
            }
            AmqpValueRef::LongString(octets) => long(out, b'S', octets),
            AmqpValueRef::Bytes(octets) => long(out, b'x', octets),
            AmqpValueRef::Timestamp(seconds) => tagged(out, b'T', &seconds.to_be_bytes()),
            AmqpValueRef::Table(table) => long(out, b'F', table.body),
            AmqpValueRef::Array(array) => long(out, b'A', array.body),
            AmqpValueRef::Void => out.push(b'V'),
        }
    }
}

fn tagged(out: &mut Vec<u8>, tag: u8, octets: &[u8]) {
    out.push(tag);
    out.extend_from_slice(octets);
}

fn long(out: &mut Vec<u8>, tag: u8, octets: &[u8]) {
    out.push(tag);
    write_long(out, |out| out.extend_from_slice(octets));
}

/// Iterates over a table. See [`TableRef::entries`].
#[derive(Clone, Debug)]
pub struct Entries<'a> {
    reader: AmqpReader<'a>,
}

impl<'a> Iterator for Entries<'a> {
    type Item = (&'a [u8], AmqpValueRef<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        let key = self.reader.short().ok()?;
        let value = read_value(&mut self.reader).ok()?;
        Some((key, value))
    }
}

/// Iterates over an array. See [`ArrayRef::values`].
#[derive(Clone, Debug)]
pub struct ArrayValues<'a> {
    reader: AmqpReader<'a>,
}

impl<'a> Iterator for ArrayValues<'a> {
    type Item = AmqpValueRef<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        read_value(&mut self.reader).ok()
    }
}

/// Reads one value. Nested values are not read.
fn read_value<'a>(reader: &mut AmqpReader<'a>) -> Result<AmqpValueRef<'a>, FieldError> {
    let value = match reader.u8()? {
        b't' => AmqpValueRef::Bool(reader.u8()? != 0),
        b'b' => AmqpValueRef::I8(reader.array().map(i8::from_be_bytes)?),
        b'B' => AmqpValueRef::U8(reader.u8()?),
        b's' => AmqpValueRef::I16(reader.array().map(i16::from_be_bytes)?),
        b'u' => AmqpValueRef::U16(reader.u16()?),
        b'I' => AmqpValueRef::I32(reader.array().map(i32::from_be_bytes)?),
        b'i' => AmqpValueRef::U32(reader.u32()?),
        b'l' | b'L' => AmqpValueRef::I64(reader.array().map(i64::from_be_bytes)?),
        b'f' => AmqpValueRef::F32(reader.array().map(f32::from_be_bytes)?),
        b'd' => AmqpValueRef::F64(reader.array().map(f64::from_be_bytes)?),
        b'D' => AmqpValueRef::Decimal {
            scale: reader.u8()?,
            value: reader.u32()?,
        },
        b'S' => AmqpValueRef::LongString(reader.long()?),
        b'x' => AmqpValueRef::Bytes(reader.long()?),
        b'T' => AmqpValueRef::Timestamp(reader.u64()?),
        b'F' => AmqpValueRef::Table(TableRef {
            body: reader.long()?,
        }),
        b'A' => AmqpValueRef::Array(ArrayRef {
            body: reader.long()?,
        }),
        b'V' => AmqpValueRef::Void,
        tag => return Err(FieldError::UnknownTag(tag)),
    };
    Ok(value)
}

fn check_table(body: &[u8], depth: usize) -> Result<(), FieldError> {
    let mut reader = AmqpReader::new(body);
    while !reader.is_empty() {
        reader.short()?;
        check_value(&mut reader, depth)?;
    }
    Ok(())
}

fn check_array(body: &[u8], depth: usize) -> Result<(), FieldError> {
    let mut reader = AmqpReader::new(body);
    while !reader.is_empty() {
        check_value(&mut reader, depth)?;
    }
    Ok(())
}

/// Checks one value of a table or array at `depth`. The depth limit also bounds this recursion.
fn check_value(reader: &mut AmqpReader<'_>, depth: usize) -> Result<(), FieldError> {
    let value = read_value(reader)?;
    if let AmqpValueRef::Table(table) = value {
        check_table(table.body, deeper(depth)?)?;
    } else if let AmqpValueRef::Array(array) = value {
        check_array(array.body, deeper(depth)?)?;
    }
    Ok(())
}

fn deeper(depth: usize) -> Result<usize, FieldError> {
    if depth < TABLE_DEPTH_MAX {
        Ok(depth + 1)
    } else {
        Err(FieldError::TooDeep)
    }
}
