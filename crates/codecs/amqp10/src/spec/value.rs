//! The type system (part 1). Lists, maps and arrays are views: of checked bytes, or of the caller's slices.

use std::fmt;

use crate::decode::{self, ArrayForm, DescribedForm, ListForm, MapForm};
use crate::{Amqp10Decoder, Amqp10Malformed, descriptor};

#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub enum Value<'a> {
    #[default]
    Null,
    Bool(bool),
    Ubyte(u8),
    Ushort(u16),
    Uint(u32),
    Ulong(u64),
    Byte(i8),
    Short(i16),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    Decimal32([u8; 4]),
    Decimal64([u8; 8]),
    Decimal128([u8; 16]),
    Char(char),
    /// Milliseconds since 1970.
    Timestamp(i64),
    Uuid([u8; 16]),
    Binary(&'a [u8]),
    String(&'a str),
    Symbol(&'a str),
    List(List<'a>),
    Map(Map<'a>),
    Array(Array<'a>),
    Described(Described<'a>),
}

impl<'a> Value<'a> {
    /// `bytes` must be exactly one value.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Amqp10Malformed> {
        let mut decoder = Amqp10Decoder::new(bytes);
        let value = decoder.value()?;
        decode::expect_end(decoder.rest())?;
        Ok(value)
    }

    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    #[must_use]
    pub fn as_bool(self) -> Option<bool> {
        if let Value::Bool(value) = self {
            Some(value)
        } else {
            None
        }
    }

    /// A string or a symbol.
    #[must_use]
    pub fn as_str(self) -> Option<&'a str> {
        if let Value::String(text) | Value::Symbol(text) = self {
            Some(text)
        } else {
            None
        }
    }

    #[must_use]
    pub fn as_binary(self) -> Option<&'a [u8]> {
        if let Value::Binary(bytes) = self {
            Some(bytes)
        } else {
            None
        }
    }

    #[must_use]
    pub fn as_map(self) -> Option<Map<'a>> {
        if let Value::Map(map) = self {
            Some(map)
        } else {
            None
        }
    }

    /// An integer of any type, if it fits.
    #[inline]
    #[must_use]
    pub fn as_integer<T: TryFrom<i128>>(self) -> Option<T> {
        let number: i128 = match self {
            Value::Ubyte(number) => number.into(),
            Value::Ushort(number) => number.into(),
            Value::Uint(number) => number.into(),
            Value::Ulong(number) => number.into(),
            Value::Byte(number) => number.into(),
            Value::Short(number) => number.into(),
            Value::Int(number) => number.into(),
            Value::Long(number) => number.into(),
            _ => return None,
        };
        T::try_from(number).ok()
    }
}

#[derive(Clone, Copy)]
pub struct List<'a>(pub(crate) ListForm<'a>);

impl<'a> List<'a> {
    #[must_use]
    pub const fn of(items: &'a [Value<'a>]) -> Self {
        List(ListForm::Built(items))
    }

    #[inline]
    #[must_use]
    pub fn iter(&self) -> Items<'a> {
        match self.0 {
            ListForm::Encoded(items) => {
                Items::new(items.count as usize, ItemSource::Values(items.bytes))
            }
            ListForm::Built(items) => Items::new(items.len(), ItemSource::Built(items)),
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.iter().len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[derive(Clone, Copy)]
pub struct Map<'a>(pub(crate) MapForm<'a>);

impl<'a> Map<'a> {
    #[must_use]
    pub const fn of(entries: &'a [(Value<'a>, Value<'a>)]) -> Self {
        Map(MapForm::Built(entries))
    }

    #[must_use]
    pub fn iter(&self) -> Entries<'a> {
        match self.0 {
            MapForm::Encoded(items) => Entries {
                encoded: List(ListForm::Encoded(items)).iter(),
                built: &[],
            },
            MapForm::Built(built) => Entries {
                encoded: List::default().iter(),
                built,
            },
        }
    }

    /// The value of the first key that is this string or symbol. It walks the map.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Value<'a>> {
        self.iter()
            .find_map(|(name, value)| (name.as_str() == Some(key)).then_some(value))
    }

    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        match self.0 {
            MapForm::Encoded(items) => items.count as usize / 2,
            MapForm::Built(entries) => entries.len(),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[derive(Clone, Copy)]
pub struct Array<'a>(pub(crate) ArrayForm<'a>);

impl<'a> Array<'a> {
    #[must_use]
    pub const fn strings(texts: &'a [&'a str]) -> Self {
        Array(ArrayForm::Strings(texts))
    }

    #[must_use]
    pub const fn symbols(texts: &'a [&'a str]) -> Self {
        Array(ArrayForm::Symbols(texts))
    }

    #[must_use]
    pub fn iter(&self) -> Items<'a> {
        match self.0 {
            ArrayForm::Encoded(items) => {
                let mut data = items.bytes;
                let constructor = decode::take_constructor(&mut data, 0).unwrap_or_default();
                Items::new(
                    items.count as usize,
                    ItemSource::Elements { constructor, data },
                )
            }
            ArrayForm::Strings(texts) => Items::new(texts.len(), ItemSource::Strings(texts)),
            ArrayForm::Symbols(texts) => Items::new(texts.len(), ItemSource::Symbols(texts)),
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.iter().len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The items of a list or an array.
#[derive(Clone)]
pub struct Items<'a> {
    left: usize,
    source: ItemSource<'a>,
}

#[derive(Clone)]
enum ItemSource<'a> {
    Values(&'a [u8]),
    Elements {
        constructor: &'a [u8],
        data: &'a [u8],
    },
    Built(&'a [Value<'a>]),
    Strings(&'a [&'a str]),
    Symbols(&'a [&'a str]),
}

impl<'a> Items<'a> {
    #[inline]
    fn new(left: usize, source: ItemSource<'a>) -> Self {
        Items { left, source }
    }

    /// Takes the next item of an encoded list, if `split` can read it.
    #[inline]
    pub(crate) fn next_by<T>(
        &mut self,
        split: impl FnOnce(&'a [u8]) -> Option<(T, &'a [u8])>,
    ) -> Option<T> {
        let (1.., ItemSource::Values(bytes)) = (self.left, &mut self.source) else {
            return None;
        };
        let (item, rest) = split(bytes)?;
        *bytes = rest;
        self.left -= 1;
        Some(item)
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Value<'a>;

    #[inline]
    fn next(&mut self) -> Option<Value<'a>> {
        self.left = self.left.checked_sub(1)?;
        match &mut self.source {
            ItemSource::Values(bytes) => decode::take_value(bytes).ok(),
            ItemSource::Elements { constructor, data } => {
                decode::take_element(constructor, data).ok()
            }
            ItemSource::Built(items) => items.split_off_first().copied(),
            ItemSource::Strings(texts) => texts.split_off_first().copied().map(Value::String),
            ItemSource::Symbols(texts) => texts.split_off_first().copied().map(Value::Symbol),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Items<'_> {}

/// The keys and values of a map.
#[derive(Clone)]
pub struct Entries<'a> {
    encoded: Items<'a>,
    built: &'a [(Value<'a>, Value<'a>)],
}

impl<'a> Iterator for Entries<'a> {
    type Item = (Value<'a>, Value<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        match self.built.split_off_first() {
            Some(entry) => Some(*entry),
            None => Some((self.encoded.next()?, self.encoded.next()?)),
        }
    }
}

/// Views are compared and shown by their items, whatever their encoding.
macro_rules! view {
    ($name:ident, $iterator:ident, $empty:ident, $debug:ident) => {
        impl Default for $name<'_> {
            fn default() -> Self {
                Self::$empty(&[])
            }
        }

        impl<'a> IntoIterator for $name<'a> {
            type Item = <$iterator<'a> as Iterator>::Item;
            type IntoIter = $iterator<'a>;

            fn into_iter(self) -> $iterator<'a> {
                self.iter()
            }
        }

        impl PartialEq for $name<'_> {
            fn eq(&self, other: &Self) -> bool {
                self.iter().eq(other.iter())
            }
        }

        impl fmt::Debug for $name<'_> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.$debug().entries(self.iter()).finish()
            }
        }
    };
}

view!(List, Items, of, debug_list);
view!(Map, Entries, of, debug_map);
view!(Array, Items, symbols, debug_list);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Descriptor<'a> {
    Code(u64),
    Name(&'a str),
    /// The encoding of a value of another type. Applications use these in bodies.
    Reserved(&'a [u8]),
}

impl<'a> Descriptor<'a> {
    pub(crate) fn of(value: Value<'a>, encoded: &'a [u8]) -> Self {
        match value {
            Value::Ulong(code) => Descriptor::Code(code),
            Value::Symbol(name) => Descriptor::Name(name),
            _ => Descriptor::Reserved(encoded),
        }
    }

    /// Also for the names in [`descriptor`].
    #[inline]
    #[must_use]
    pub fn code(self) -> Option<u64> {
        match self {
            Descriptor::Code(code) => Some(code),
            Descriptor::Name(name) => descriptor::code_of(name),
            Descriptor::Reserved(_) => None,
        }
    }
}

#[derive(Clone, Copy)]
pub struct Described<'a>(pub(crate) DescribedForm<'a>);

impl<'a> Described<'a> {
    #[must_use]
    pub const fn new(descriptor: Descriptor<'a>, value: &'a Value<'a>) -> Self {
        Described(DescribedForm::Built(descriptor, value))
    }

    #[must_use]
    pub fn parts(&self) -> (Descriptor<'a>, Value<'a>) {
        match self.0 {
            DescribedForm::Built(descriptor, value) => (descriptor, *value),
            DescribedForm::Encoded {
                constructor,
                mut data,
            } => {
                let mut rest = constructor;
                let descriptor = decode::take_value(&mut rest).unwrap_or_default();
                let value = decode::take_element(rest, &mut data).unwrap_or_default();
                (
                    Descriptor::of(descriptor, decode::before(constructor, rest)),
                    value,
                )
            }
        }
    }

    #[must_use]
    pub fn descriptor(&self) -> Descriptor<'a> {
        self.parts().0
    }

    #[must_use]
    pub fn value(&self) -> Value<'a> {
        self.parts().1
    }
}

impl PartialEq for Described<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.parts() == other.parts()
    }
}

impl fmt::Debug for Described<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts().fmt(f)
    }
}
