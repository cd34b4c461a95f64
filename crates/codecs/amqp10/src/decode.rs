//! Reads values (part 1, section 1.2).
//!
//! A value is a constructor and its data. The constructor is a format code, after any number of descriptors. The
//! high half of the code gives the width of the data or of its size, so a value is skipped without being read.

use crate::Amqp10Malformed::{self, InvalidValue, SizeMismatch, TooDeep, Truncated};
use crate::{Array, Described, Descriptor, List, Map, Value};

/// How deep lists, maps, arrays and described values may be nested.
pub const NESTING_MAX: usize = 64;

/// Array elements of zero width that an input may have, in addition to one for each of its bytes. Without a limit,
/// ten bytes could hold 2³² of them.
pub const EMPTY_ELEMENTS_MAX: usize = 1024;

/// An array's descriptor applies to each element, so its length multiplies the cost of a walk.
pub const ARRAY_CONSTRUCTOR_BYTES_MAX: usize = 128;

/// Reads consecutive values, and checks each completely.
#[derive(Clone, Debug)]
pub struct Amqp10Decoder<'a> {
    rest: &'a [u8],
    empty_elements_left: usize,
}

impl<'a> Amqp10Decoder<'a> {
    #[must_use]
    pub fn new(input: &'a [u8]) -> Self {
        Self {
            rest: input,
            empty_elements_left: EMPTY_ELEMENTS_MAX + input.len(),
        }
    }

    /// The bytes after the last value read.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub fn value(&mut self) -> Result<Value<'a>, Amqp10Malformed> {
        let value = take_value(&mut self.rest)?;
        self.check(value, 0)?;
        Ok(value)
    }

    /// Like [`Self::value`], for the fields of a composite. `None` if the value is no list.
    #[inline]
    pub(crate) fn list(&mut self) -> Result<Option<List<'a>>, Amqp10Malformed> {
        if let [code @ (0xc0 | 0xd0), ref rest @ ..] = *self.rest {
            self.rest = rest;
            let items = take_items(code, &mut self.rest)?;
            self.check_items(items, 1)?;
            return Ok(Some(List(ListForm::Encoded(items))));
        }
        match self.value()? {
            Value::List(list) => Ok(Some(list)),
            _ => Ok(None),
        }
    }

    /// Reads a descriptor. The described value is the next one.
    #[inline]
    pub fn descriptor(&mut self) -> Result<Descriptor<'a>, Amqp10Malformed> {
        let [0, 0x53, code, ref rest @ ..] = *self.rest else {
            return self.long_descriptor();
        };
        self.rest = rest;
        Ok(Descriptor::Code(code.into()))
    }

    fn long_descriptor(&mut self) -> Result<Descriptor<'a>, Amqp10Malformed> {
        let [0, rest @ ..] = self.rest else {
            return Err(Amqp10Malformed::Expected("a described value"));
        };
        self.rest = rest;
        let value = self.value()?;
        Ok(Descriptor::of(value, before(rest, self.rest)))
    }

    /// Skips a value by its size, without checking its contents, and returns its format code. That of a described
    /// value is 0.
    pub(crate) fn skip(&mut self) -> Result<u8, Amqp10Malformed> {
        let constructor = take_constructor(&mut self.rest, 0)?;
        take_data(format_code(constructor), &mut self.rest)?;
        constructor.first().copied().ok_or(Truncated)
    }

    #[inline]
    fn check(&mut self, value: Value<'a>, depth: usize) -> Result<(), Amqp10Malformed> {
        match value {
            Value::List(_) | Value::Map(_) | Value::Array(_) | Value::Described(_) => {
                self.check_nested(value, depth + 1)
            }
            _ => Ok(()),
        }
    }

    fn check_nested(&mut self, value: Value<'a>, depth: usize) -> Result<(), Amqp10Malformed> {
        if depth > NESTING_MAX {
            return Err(TooDeep);
        }
        match value {
            Value::List(List(ListForm::Encoded(items)))
            | Value::Map(Map(MapForm::Encoded(items))) => self.check_items(items, depth),
            Value::Array(Array(ArrayForm::Encoded(items))) => self.check_array(items, depth),
            Value::Described(Described(DescribedForm::Encoded {
                mut constructor,
                mut data,
            })) => {
                self.check(take_value(&mut constructor)?, depth)?;
                self.check(take_element(constructor, &mut data)?, depth)
            }
            _ => Ok(()),
        }
    }

    fn check_items(
        &mut self,
        items: EncodedItems<'a>,
        depth: usize,
    ) -> Result<(), Amqp10Malformed> {
        let mut rest = items.bytes;
        // Each item has at least one byte, so a false count ends early.
        for _ in 0..items.count {
            match skip_plain(rest, depth) {
                Some(after) => rest = after,
                None => self.check(take_value(&mut rest)?, depth)?,
            }
        }
        expect_end(rest)
    }

    fn check_array(
        &mut self,
        items: EncodedItems<'a>,
        depth: usize,
    ) -> Result<(), Amqp10Malformed> {
        let mut rest = items.bytes;
        // Some encoders omit the constructor of an empty array.
        if items.count == 0 && rest.is_empty() {
            return Ok(());
        }
        let constructor = take_constructor(&mut rest, 0)?;
        if constructor.len() > ARRAY_CONSTRUCTOR_BYTES_MAX {
            return Err(Amqp10Malformed::ArrayConstructorTooLong);
        }
        if format_code(constructor) >> 4 == 4 {
            let left = self.empty_elements_left.checked_sub(items.count as usize);
            self.empty_elements_left = left.ok_or(Amqp10Malformed::TooManyEmptyElements)?;
        }
        for _ in 0..items.count {
            self.check(take_element(constructor, &mut rest)?, depth)?;
        }
        expect_end(rest)
    }
}

/// The contents of a list, map or array, after its count.
#[derive(Clone, Copy)]
pub(crate) struct EncodedItems<'a> {
    pub count: u32,
    pub bytes: &'a [u8],
}

#[derive(Clone, Copy)]
pub(crate) enum ListForm<'a> {
    Encoded(EncodedItems<'a>),
    Built(&'a [Value<'a>]),
}

#[derive(Clone, Copy)]
pub(crate) enum MapForm<'a> {
    Encoded(EncodedItems<'a>),
    Built(&'a [(Value<'a>, Value<'a>)]),
}

#[derive(Clone, Copy)]
pub(crate) enum ArrayForm<'a> {
    Encoded(EncodedItems<'a>),
    Strings(&'a [&'a str]),
    Symbols(&'a [&'a str]),
}

#[derive(Clone, Copy)]
pub(crate) enum DescribedForm<'a> {
    /// `constructor` lacks its first byte, and `data` includes its size. In an array they are not adjacent.
    Encoded {
        constructor: &'a [u8],
        data: &'a [u8],
    },
    Built(Descriptor<'a>, &'a Value<'a>),
}

pub(crate) fn expect_end(rest: &[u8]) -> Result<(), Amqp10Malformed> {
    if rest.is_empty() {
        Ok(())
    } else {
        Err(SizeMismatch)
    }
}

/// The part of `whole` that precedes its suffix `rest`.
pub(crate) fn before<'a>(whole: &'a [u8], rest: &[u8]) -> &'a [u8] {
    whole.get(..whole.len() - rest.len()).unwrap_or_default()
}

/// Skips a common value that is valid whatever its data. `None` for any other, and for a truncated one.
#[inline]
fn skip_plain(input: &[u8], depth: usize) -> Option<&[u8]> {
    match *input {
        [0x40..=0x44, ref rest @ ..] | [0x50..=0x55, _, ref rest @ ..] => Some(rest),
        [0x70..=0x72, ref rest @ ..] => rest.get(4..),
        [0x80..=0x84, ref rest @ ..] => rest.get(8..),
        [0xa0, size, ref rest @ ..] => rest.get(size.into()..),
        // A composite without fields, such as `accepted`.
        [0, 0x53, _, 0x45, ref rest @ ..] if depth + 2 <= NESTING_MAX => Some(rest),
        _ => None,
    }
}

fn format_code(constructor: &[u8]) -> u8 {
    constructor.last().copied().unwrap_or_default()
}

#[inline]
fn take<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], Amqp10Malformed> {
    let (bytes, rest) = input.split_first_chunk().ok_or(Truncated)?;
    *input = rest;
    Ok(*bytes)
}

/// A size or count, in the width that the format code has.
#[inline]
fn take_number(code: u8, input: &mut &[u8]) -> Result<u32, Amqp10Malformed> {
    if code & 0x10 == 0 {
        take(input).map(|[number]| number.into())
    } else {
        take(input).map(u32::from_be_bytes)
    }
}

/// The data of a value, without its size.
#[inline]
fn take_data<'a>(code: u8, input: &mut &'a [u8]) -> Result<&'a [u8], Amqp10Malformed> {
    let length = match code {
        0x40..=0x45 => 0,
        0x50..=0x56 => 1,
        0x60 | 0x61 => 2,
        0x70..=0x74 => 4,
        0x80..=0x84 => 8,
        0x94 | 0x98 => 16,
        0xa0 | 0xa1 | 0xa3 | 0xb0 | 0xb1 | 0xb3 | 0xc0 | 0xc1 | 0xd0 | 0xd1 | 0xe0 | 0xf0 => {
            take_number(code, input)? as usize
        }
        _ => return Err(Amqp10Malformed::UnknownFormatCode(code)),
    };
    input.split_off(..length).ok_or(Truncated)
}

pub(crate) fn take_constructor<'a>(
    input: &mut &'a [u8],
    mut depth: usize,
) -> Result<&'a [u8], Amqp10Malformed> {
    let start = *input;
    while take(input)? == [0] {
        depth += 1;
        if depth > NESTING_MAX {
            return Err(TooDeep);
        }
        let descriptor = take_constructor(input, depth)?;
        take_data(format_code(descriptor), input)?;
    }
    Ok(before(start, input))
}

/// The next value. What it contains is not checked.
#[inline]
pub(crate) fn take_value<'a>(input: &mut &'a [u8]) -> Result<Value<'a>, Amqp10Malformed> {
    match **input {
        [code @ 1..=0xff, ref rest @ ..] => {
            *input = rest;
            take_undescribed(code, input)
        }
        _ => take_element(take_constructor(input, 0)?, input),
    }
}

/// The next value, whose constructor has been read. What it contains is not checked.
pub(crate) fn take_element<'a>(
    constructor: &'a [u8],
    input: &mut &'a [u8],
) -> Result<Value<'a>, Amqp10Malformed> {
    let code = format_code(constructor);
    let [0, constructor @ ..] = constructor else {
        return take_undescribed(code, input);
    };
    let start = *input;
    take_data(code, input)?;
    let data = before(start, input);
    Ok(Value::Described(Described(DescribedForm::Encoded {
        constructor,
        data,
    })))
}

fn take_undescribed<'a>(code: u8, input: &mut &'a [u8]) -> Result<Value<'a>, Amqp10Malformed> {
    let text = |bytes, name| str::from_utf8(bytes).map_err(|_| InvalidValue(name));
    Ok(match code {
        0x40 => Value::Null,
        0x41 => Value::Bool(true),
        0x42 => Value::Bool(false),
        0x43 => Value::Uint(0),
        0x44 => Value::Ulong(0),
        0x45 => Value::List(List::default()),
        0x50 => Value::Ubyte(u8::from_be_bytes(take(input)?)),
        0x51 => Value::Byte(i8::from_be_bytes(take(input)?)),
        0x52 => Value::Uint(u8::from_be_bytes(take(input)?).into()),
        0x53 => Value::Ulong(u8::from_be_bytes(take(input)?).into()),
        0x54 => Value::Int(i8::from_be_bytes(take(input)?).into()),
        0x55 => Value::Long(i8::from_be_bytes(take(input)?).into()),
        0x56 => match take(input)? {
            [0] => Value::Bool(false),
            [1] => Value::Bool(true),
            _ => return Err(InvalidValue("boolean")),
        },
        0x60 => Value::Ushort(u16::from_be_bytes(take(input)?)),
        0x61 => Value::Short(i16::from_be_bytes(take(input)?)),
        0x70 => Value::Uint(u32::from_be_bytes(take(input)?)),
        0x71 => Value::Int(i32::from_be_bytes(take(input)?)),
        0x72 => Value::Float(f32::from_be_bytes(take(input)?)),
        0x73 => Value::Char(
            char::from_u32(u32::from_be_bytes(take(input)?)).ok_or(InvalidValue("char"))?,
        ),
        0x74 => Value::Decimal32(take(input)?),
        0x80 => Value::Ulong(u64::from_be_bytes(take(input)?)),
        0x81 => Value::Long(i64::from_be_bytes(take(input)?)),
        0x82 => Value::Double(f64::from_be_bytes(take(input)?)),
        0x83 => Value::Timestamp(i64::from_be_bytes(take(input)?)),
        0x84 => Value::Decimal64(take(input)?),
        0x94 => Value::Decimal128(take(input)?),
        0x98 => Value::Uuid(take(input)?),
        0xa0 | 0xb0 => Value::Binary(take_data(code, input)?),
        0xa1 | 0xb1 => Value::String(text(take_data(code, input)?, "string")?),
        0xa3 | 0xb3 => Value::Symbol(text(take_data(code, input)?, "symbol")?),
        0xc0 | 0xd0 => Value::List(List(ListForm::Encoded(take_items(code, input)?))),
        0xc1 | 0xd1 => match take_items(code, input)? {
            items if items.count % 2 == 0 => Value::Map(Map(MapForm::Encoded(items))),
            _ => return Err(InvalidValue("map")),
        },
        0xe0 | 0xf0 => Value::Array(Array(ArrayForm::Encoded(take_items(code, input)?))),
        _ => return Err(Amqp10Malformed::UnknownFormatCode(code)),
    })
}

#[inline]
fn take_items<'a>(code: u8, input: &mut &'a [u8]) -> Result<EncodedItems<'a>, Amqp10Malformed> {
    let mut bytes = take_data(code, input)?;
    let count = take_number(code, &mut bytes)?;
    Ok(EncodedItems { count, bytes })
}
