//! Owned field tables, for tables that are built or changed here.

use std::fmt;

use crate::error::{SHORT_STRING_MAX, TooLong};
use crate::field::write_long;
use crate::table::AmqpValueRef;

/// Up to 255 octets. Table keys are usually UTF-8, but this is not checked.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ShortString(Box<[u8]>);

impl ShortString {
    /// Refuses more than 255 octets.
    pub fn new(octets: impl AsRef<[u8]>) -> Result<ShortString, TooLong> {
        let octets = octets.as_ref();
        if octets.len() > SHORT_STRING_MAX {
            return Err(TooLong {
                what: "short string",
                octets: octets.len(),
            });
        }
        Ok(ShortString(octets.into()))
    }

    /// A name from our source code.
    ///
    /// # Panics
    ///
    /// If it is longer than 255 octets.
    #[must_use]
    pub fn literal(text: &'static str) -> ShortString {
        assert!(
            text.len() <= SHORT_STRING_MAX,
            "literal {text:?} is no short string"
        );
        ShortString(text.as_bytes().into())
    }

    #[must_use]
    pub const fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl AsRef<[u8]> for ShortString {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for ShortString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", String::from_utf8_lossy(&self.0))
    }
}

/// An owned field table. It keeps the order and equal keys.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct Table(pub Vec<(ShortString, AmqpValue)>);

/// One owned value. The variants are those of [`AmqpValueRef`].
#[derive(Clone, Debug, PartialEq)]
pub enum AmqpValue {
    Bool(bool),
    I8(i8),
    U8(u8),
    I16(i16),
    U16(u16),
    I32(i32),
    U32(u32),
    I64(i64),
    F32(f32),
    F64(f64),
    Decimal { scale: u8, value: u32 },
    LongString(Vec<u8>),
    Bytes(Vec<u8>),
    Timestamp(u64),
    Table(Table),
    Array(Vec<AmqpValue>),
    Void,
}

impl Table {
    #[must_use]
    pub const fn new() -> Table {
        Table(Vec::new())
    }

    /// Appends an entry with a key from our source code.
    #[must_use]
    pub fn with(mut self, key: &'static str, value: impl Into<AmqpValue>) -> Table {
        self.0.push((ShortString::literal(key), value.into()));
        self
    }

    /// Appends an entry, even if the key exists.
    pub fn push(&mut self, key: ShortString, value: AmqpValue) {
        self.0.push((key, value));
    }

    /// Replaces the first value of `key` in place, or appends an entry.
    pub fn set(&mut self, key: ShortString, value: AmqpValue) {
        match self.0.iter_mut().find(|(name, _)| *name == key) {
            Some((_, old)) => *old = value,
            None => self.0.push((key, value)),
        }
    }

    /// Removes every entry of `key`. Returns whether there was one.
    pub fn remove(&mut self, key: impl AsRef<[u8]>) -> bool {
        let (key, before) = (key.as_ref(), self.0.len());
        self.0.retain(|(name, _)| name.as_bytes() != key);
        self.0.len() != before
    }

    /// The first value under `key`.
    #[must_use]
    pub fn find(&self, key: impl AsRef<[u8]>) -> Option<&AmqpValue> {
        let key = key.as_ref();
        self.0
            .iter()
            .find(|(name, _)| name.as_bytes() == key)
            .map(|(_, value)| value)
    }

    /// The nesting of tables and arrays; this table counts as 1.
    #[must_use]
    pub fn depth(&self) -> usize {
        1 + self
            .0
            .iter()
            .map(|(_, value)| value.depth())
            .max()
            .unwrap_or(0)
    }

    /// Appends the body without its length, as [`crate::TableRef::parse`] reads it.
    ///
    /// The caller keeps [`Table::depth`] within [`crate::table::TABLE_DEPTH_MAX`]: `parse` refuses
    /// a deeper table.
    pub fn encode(&self, out: &mut Vec<u8>) {
        for (key, value) in &self.0 {
            // A short string has at most 255 octets, so the cast is lossless.
            out.push(key.as_bytes().len() as u8);
            out.extend_from_slice(key.as_bytes());
            value.encode(out);
        }
    }

    /// The body, without its length.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode(&mut out);
        out
    }
}

impl AmqpValue {
    fn depth(&self) -> usize {
        match self {
            AmqpValue::Table(table) => table.depth(),
            AmqpValue::Array(values) => 1 + values.iter().map(AmqpValue::depth).max().unwrap_or(0),
            AmqpValue::Bool(_)
            | AmqpValue::I8(_)
            | AmqpValue::U8(_)
            | AmqpValue::I16(_)
            | AmqpValue::U16(_)
            | AmqpValue::I32(_)
            | AmqpValue::U32(_)
            | AmqpValue::I64(_)
            | AmqpValue::F32(_)
            | AmqpValue::F64(_)
            | AmqpValue::Decimal { .. }
            | AmqpValue::LongString(_)
            | AmqpValue::Bytes(_)
            | AmqpValue::Timestamp(_)
            | AmqpValue::Void => 0,
        }
    }

    /// Appends tag and value.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let value = match self {
            AmqpValue::Table(table) => {
                out.push(b'F');
                return write_long(out, |out| table.encode(out));
            }
            AmqpValue::Array(values) => {
                out.push(b'A');
                return write_long(out, |out| values.iter().for_each(|value| value.encode(out)));
            }
            AmqpValue::Bool(value) => AmqpValueRef::Bool(*value),
            AmqpValue::I8(value) => AmqpValueRef::I8(*value),
            AmqpValue::U8(value) => AmqpValueRef::U8(*value),
            AmqpValue::I16(value) => AmqpValueRef::I16(*value),
            AmqpValue::U16(value) => AmqpValueRef::U16(*value),
            AmqpValue::I32(value) => AmqpValueRef::I32(*value),
            AmqpValue::U32(value) => AmqpValueRef::U32(*value),
            AmqpValue::I64(value) => AmqpValueRef::I64(*value),
            AmqpValue::F32(value) => AmqpValueRef::F32(*value),
            AmqpValue::F64(value) => AmqpValueRef::F64(*value),
            AmqpValue::Decimal { scale, value } => AmqpValueRef::Decimal {
                scale: *scale,
                value: *value,
            },
            AmqpValue::LongString(octets) => AmqpValueRef::LongString(octets),
            AmqpValue::Bytes(octets) => AmqpValueRef::Bytes(octets),
            AmqpValue::Timestamp(seconds) => AmqpValueRef::Timestamp(*seconds),
            AmqpValue::Void => AmqpValueRef::Void,
        };
        value.encode(out);
    }
}

impl From<AmqpValueRef<'_>> for AmqpValue {
    fn from(value: AmqpValueRef<'_>) -> AmqpValue {
        value.to_value()
    }
}

impl From<&str> for AmqpValue {
    fn from(text: &str) -> AmqpValue {
        AmqpValue::LongString(text.as_bytes().to_vec())
    }
}

impl From<String> for AmqpValue {
    fn from(text: String) -> AmqpValue {
        AmqpValue::LongString(text.into_bytes())
    }
}

impl From<bool> for AmqpValue {
    fn from(value: bool) -> AmqpValue {
        AmqpValue::Bool(value)
    }
}

impl From<i32> for AmqpValue {
    fn from(value: i32) -> AmqpValue {
        AmqpValue::I32(value)
    }
}

impl From<i64> for AmqpValue {
    fn from(value: i64) -> AmqpValue {
        AmqpValue::I64(value)
    }
}

impl From<Table> for AmqpValue {
    fn from(table: Table) -> AmqpValue {
        AmqpValue::Table(table)
    }
}

impl From<Vec<AmqpValue>> for AmqpValue {
    fn from(values: Vec<AmqpValue>) -> AmqpValue {
        AmqpValue::Array(values)
    }
}
