//! Composite types (part 1, section 1.4): described lists whose items are fields.

use super::field::{Field, Misfit};
use crate::encode::{self, LIST, NULL};
use crate::{Amqp10Malformed, Items, List, Value};

/// The descriptor's code and the fields.
#[inline]
pub(crate) fn split(value: Value<'_>) -> Option<(u64, List<'_>)> {
    let Value::Described(described) = value else {
        return None;
    };
    match described.parts() {
        (descriptor, Value::List(fields)) => Some((descriptor.code()?, fields)),
        _ => None,
    }
}

/// Most fields are absent or have a usual encoding, and are read without a [`Value`].
#[inline(always)]
pub(crate) fn read_field<'a, T: Field<'a>>(
    items: &mut Items<'a>,
    default: Option<T>,
    composite: &'static str,
    field: &'static str,
) -> Result<T, Amqp10Malformed> {
    if let Some(usual) = items.next_by(T::split_usual) {
        return Ok(usual);
    }
    let split_null = |bytes: &'a [u8]| Some(((), bytes.strip_prefix(&[NULL])?));
    let value = match items.len() == 0 || items.next_by(split_null).is_some() {
        true => None,
        false => items.next(),
    };
    match value {
        None | Some(Value::Null) => default
            .or_else(T::absent)
            .ok_or(Amqp10Malformed::MissingField(composite, field)),
        Some(value) => T::read(value).map_err(|misfit| match misfit {
            Misfit::Type => Amqp10Malformed::InvalidField(composite, field),
            Misfit::Nested(malformed) => malformed,
        }),
    }
}

/// Writes null for a default, and omits trailing nulls.
pub(crate) struct FieldList<'o> {
    out: &'o mut Vec<u8>,
    start: usize,
    count: usize,
    pending_nulls: usize,
}

impl<'o> FieldList<'o> {
    #[inline]
    pub fn begin(code: u64, out: &'o mut Vec<u8>) -> Self {
        encode::put_descriptor(code, out);
        let start = encode::begin_compound(out);
        FieldList {
            out,
            start,
            count: 0,
            pending_nulls: 0,
        }
    }

    #[inline]
    pub fn field<'a, T: Field<'a> + PartialEq>(&mut self, field: &T, default: Option<T>) {
        if field.is_absent() || default.as_ref() == Some(field) {
            self.pending_nulls += 1;
            return;
        }
        for _ in 0..self.pending_nulls {
            self.out.push(NULL);
        }
        self.count += self.pending_nulls + 1;
        self.pending_nulls = 0;
        field.write(self.out);
    }

    #[inline]
    pub fn end(self) {
        encode::end_compound(LIST, self.start, self.count, self.out);
    }
}

macro_rules! optional {
    () => {
        None
    };
    ($value:expr) => {
        Some($value)
    };
}

/// Defines a composite type from its descriptor, its name in errors, and its fields with their defaults.
macro_rules! composite {
    (
        $(#[$meta:meta])*
        $name:ident $(<$life:lifetime>)? ($code:ident, $text:literal) {
            $($(#[$field_meta:meta])* $field:ident: $type:ty $(= $default:expr)?,)*
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Debug)]
        pub struct $name $(<$life>)? {
            $($(#[$field_meta])* pub $field: $type,)*
        }

        impl $(<$life>)? Default for $name $(<$life>)? {
            #[inline]
            fn default() -> Self {
                Self { $($field: default_of!($($default)?),)* }
            }
        }

        impl<'a> $name $(<$life>)? {
            /// `bytes` must be exactly one value.
            pub fn decode(bytes: &'a [u8]) -> Result<Self, $crate::Amqp10Malformed> {
                Self::from_value($crate::Value::decode(bytes)?)
            }

            pub fn from_value(value: $crate::Value<'a>) -> Result<Self, $crate::Amqp10Malformed> {
                match super::composite::split(value) {
                    Some(($crate::descriptor::$code, fields)) => Self::from_fields(fields),
                    _ => Err($crate::Amqp10Malformed::Expected($text)),
                }
            }

            pub(crate) fn from_fields(fields: $crate::List<'a>) -> Result<Self, $crate::Amqp10Malformed> {
                let items = &mut fields.iter();
                Ok(Self {
                    $($field: super::composite::read_field(
                        items, optional!($($default)?), $text, stringify!($field)
                    )?,)*
                })
            }

            /// Appends the described list.
            pub fn encode(&self, out: &mut Vec<u8>) {
                let mut list = super::composite::FieldList::begin($crate::descriptor::$code, out);
                $(list.field(&self.$field, optional!($($default)?));)*
                list.end();
            }
        }

        impl<'a> super::field::Field<'a> for $name $(<$life>)? {
            fn read(value: $crate::Value<'a>) -> Result<Self, super::field::Misfit> {
                Self::from_value(value).map_err(super::field::Misfit::Nested)
            }

            fn write(&self, out: &mut Vec<u8>) {
                self.encode(out);
            }
        }
    };
}

macro_rules! default_of {
    () => {
        Default::default()
    };
    ($value:expr) => {
        $value
    };
}

/// Defines a restricted type from its source type and its choices.
macro_rules! choice {
    ($(#[$meta:meta])* $name:ident: $source:ty { $($(#[$variant_meta:meta])* $variant:ident = $value:expr,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
        pub enum $name {
            $($(#[$variant_meta])* $variant,)*
        }

        // Only some source types have a lifetime.
        #[allow(clippy::extra_unused_lifetimes)]
        impl<'a> $name {
            #[inline]
            fn of(source: $source) -> Option<Self> {
                let found = [$(($value, Self::$variant)),*].into_iter().find(|choice| choice.0 == source);
                found.map(|choice| choice.1)
            }
        }

        impl<'a> super::field::Field<'a> for $name {
            #[inline]
            fn read(value: $crate::Value<'a>) -> Result<Self, super::field::Misfit> {
                let source = <$source as super::field::Field<'a>>::read(value)?;
                Self::of(source).ok_or(super::field::Misfit::Type)
            }

            #[inline]
            fn split_usual(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
                let (source, rest) = <$source as super::field::Field<'a>>::split_usual(bytes)?;
                Some((Self::of(source)?, rest))
            }

            #[inline]
            fn write(&self, out: &mut Vec<u8>) {
                let source: $source = match self {
                    $(Self::$variant => $value,)*
                };
                super::field::Field::write(&source, out);
            }
        }
    };
}

/// Defines the bodies of one type of frame.
macro_rules! frame_bodies {
    ($(#[$meta:meta])* $name:ident($text:literal) { $($variant:ident($type:ty) = $code:ident,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Debug)]
        pub enum $name<'a> {
            $($variant($type),)*
        }

        impl<'a> $name<'a> {
            /// Also returns the bytes that follow, if `check_rest` accepts them with the descriptor's code. The
            /// result is large, so it is built in the place where the caller returns it.
            #[inline]
            fn split(
                body: &'a [u8],
                check_rest: impl FnOnce(u64, &[u8]) -> Result<(), $crate::Amqp10Malformed>,
            ) -> Result<(Self, &'a [u8]), $crate::Amqp10Malformed> {
                let mut decoder = $crate::Amqp10Decoder::new(body);
                let code = decoder.descriptor()?.code();
                let (fields, rest) = (decoder.list()?, decoder.rest());
                match (code, fields) {
                    $((Some($crate::descriptor::$code), Some(fields)) => {
                        let body = <$type>::from_fields(fields)?;
                        check_rest($crate::descriptor::$code, rest)?;
                        Ok((Self::$variant(body), rest))
                    })*
                    _ => Err($crate::Amqp10Malformed::Expected($text)),
                }
            }

            pub fn encode(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant(body) => body.encode(out),)*
                }
            }
        }
    };
}
