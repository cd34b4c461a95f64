//! The types that fields of composite types have.

use std::fmt;

use crate::encode::{BINARY, NULL, put_bool, put_uint, put_variable};
use crate::{Amqp10Malformed, Array, Map, Value};

/// Why a value does not fit a field.
pub(crate) enum Misfit {
    Type,
    /// The value is a composite with a fault of its own.
    Nested(Amqp10Malformed),
}

pub(crate) trait Field<'a>: Sized {
    fn read(value: Value<'a>) -> Result<Self, Misfit>;

    /// A short cut for [`Field::read`]: reads a usual encoding from the start of checked bytes, and returns the rest.
    #[inline]
    fn split_usual(_bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        None
    }

    fn write(&self, out: &mut Vec<u8>);

    /// What null means. Without a meaning and a default, the field is mandatory.
    fn absent() -> Option<Self> {
        None
    }

    fn is_absent(&self) -> bool {
        false
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Symbol<'a>(pub &'a str);

impl fmt::Display for Symbol<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// Milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Timestamp(pub i64);

/// A field with multiple symbols, such as capabilities.
#[derive(Clone, Copy, Default)]
pub struct Symbols<'a> {
    single: Option<&'a str>,
    array: Array<'a>,
}

impl<'a> Symbols<'a> {
    #[must_use]
    pub const fn of(names: &'a [&'a str]) -> Self {
        Symbols {
            single: None,
            array: Array::symbols(names),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.single
            .into_iter()
            .chain(self.array.iter().filter_map(Value::as_str))
    }

    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.iter().any(|symbol| symbol == name)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.single.is_none() && self.array.is_empty()
    }
}

impl PartialEq for Symbols<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl fmt::Debug for Symbols<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<'a> Field<'a> for Symbols<'a> {
    fn read(value: Value<'a>) -> Result<Self, Misfit> {
        match value {
            Value::Array(array) if array.iter().all(|item| item.as_str().is_some()) => {
                Ok(Symbols {
                    single: None,
                    array,
                })
            }
            // An empty array of a dynamically typed client.
            Value::List(list) if list.is_empty() => Ok(Symbols::default()),
            _ => Ok(Symbols {
                single: Some(value.as_str().ok_or(Misfit::Type)?),
                array: Array::default(),
            }),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self.single {
            Some(name) => Value::Array(Array::symbols(&[name])).encode(out),
            None => Value::Array(self.array).encode(out),
        }
    }

    fn absent() -> Option<Self> {
        Some(Symbols::default())
    }

    fn is_absent(&self) -> bool {
        self.is_empty()
    }
}

impl<'a, T: Field<'a>> Field<'a> for Option<T> {
    #[inline]
    fn read(value: Value<'a>) -> Result<Self, Misfit> {
        T::read(value).map(Some)
    }

    #[inline]
    fn split_usual(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        T::split_usual(bytes).map(|(field, rest)| (Some(field), rest))
    }

    #[inline]
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Some(field) => field.write(out),
            None => out.push(NULL),
        }
    }

    fn absent() -> Option<Self> {
        Some(None)
    }

    fn is_absent(&self) -> bool {
        self.is_none()
    }
}

impl<'a> Field<'a> for Value<'a> {
    fn read(value: Value<'a>) -> Result<Self, Misfit> {
        Ok(value)
    }

    fn write(&self, out: &mut Vec<u8>) {
        self.encode(out);
    }

    fn absent() -> Option<Self> {
        Some(Value::Null)
    }

    fn is_absent(&self) -> bool {
        self.is_null()
    }
}

impl<'a> Field<'a> for Map<'a> {
    fn read(value: Value<'a>) -> Result<Self, Misfit> {
        value.as_map().ok_or(Misfit::Type)
    }

    fn write(&self, out: &mut Vec<u8>) {
        Value::Map(*self).encode(out);
    }

    fn absent() -> Option<Self> {
        Some(Map::default())
    }

    fn is_absent(&self) -> bool {
        self.is_empty()
    }
}

macro_rules! primitive {
    ($type:ty, |$value:ident| $read:expr, |$field:ident, $out:ident| $write:expr $(, $split_usual:ident)?) => {
        impl<'a> Field<'a> for $type {
            $(#[inline]
            fn split_usual(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
                $split_usual(bytes)
            })?

            #[inline]
            fn read($value: Value<'a>) -> Result<Self, Misfit> {
                $read.ok_or(Misfit::Type)
            }

            #[inline]
            fn write(&self, $out: &mut Vec<u8>) {
                let $field = *self;
                $write;
            }
        }
    };
}

primitive!(
    bool,
    |value| value.as_bool(),
    |it, out| put_bool(it, out),
    split_bool
);
primitive!(u8, |value| value.as_integer(), |it, out| Value::Ubyte(it)
    .encode(out));
primitive!(u16, |value| value.as_integer(), |it, out| Value::Ushort(it)
    .encode(out));
primitive!(
    u32,
    |value| value.as_integer(),
    |it, out| put_uint(it, out),
    split_uint
);
primitive!(u64, |value| value.as_integer(), |it, out| Value::Ulong(it)
    .encode(out));
primitive!(&'a str, |value| value.as_str(), |it, out| Value::String(it)
    .encode(out));
primitive!(
    &'a [u8],
    |value| value.as_binary(),
    |it, out| { put_variable(BINARY, it, out) },
    split_binary
);
primitive!(Symbol<'a>, |value| value.as_str().map(Symbol), |it, out| {
    Value::Symbol(it.0).encode(out)
});
primitive!(Timestamp, |value| timestamp(value), |it, out| {
    Value::Timestamp(it.0).encode(out)
});

#[inline]
fn split_bool(bytes: &[u8]) -> Option<(bool, &[u8])> {
    match *bytes {
        [code @ (0x41 | 0x42), ref rest @ ..] => Some((code == 0x41, rest)),
        _ => None,
    }
}

#[inline]
fn split_uint(bytes: &[u8]) -> Option<(u32, &[u8])> {
    match *bytes {
        [0x43, ref rest @ ..] => Some((0, rest)),
        [0x52, small, ref rest @ ..] => Some((small.into(), rest)),
        [0x70, a, b, c, d, ref rest @ ..] => Some((u32::from_be_bytes([a, b, c, d]), rest)),
        _ => None,
    }
}

#[inline]
fn split_binary(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match *bytes {
        [BINARY, size, ref rest @ ..] => rest.split_at_checked(size.into()),
        _ => None,
    }
}

fn timestamp(value: Value<'_>) -> Option<Timestamp> {
    match value {
        Value::Timestamp(millis) => Some(Timestamp(millis)),
        _ => value.as_integer().map(Timestamp),
    }
}
