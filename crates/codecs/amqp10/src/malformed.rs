//! Why bytes are not AMQP 1.0.

use std::fmt;

use crate::{Symbol, condition};

/// No text quotes bytes of the peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Amqp10Malformed {
    Truncated,
    UnknownFormatCode(u8),
    /// With the name of the type.
    InvalidValue(&'static str),
    SizeMismatch,
    TooDeep,
    TooManyEmptyElements,
    ArrayConstructorTooLong,
    /// With the name of what was expected.
    Expected(&'static str),
    /// With the names of the type and the field.
    MissingField(&'static str, &'static str),
    InvalidField(&'static str, &'static str),
    SectionOrder,
    FrameHeader,
    FrameTooLarge {
        bytes: u32,
        bytes_max: u32,
    },
}

impl Amqp10Malformed {
    /// The condition of the error that answers it.
    #[must_use]
    pub fn condition(self) -> Symbol<'static> {
        match self {
            Self::FrameHeader | Self::FrameTooLarge { .. } => condition::FRAMING_ERROR,
            Self::MissingField(..) | Self::InvalidField(..) => condition::INVALID_FIELD,
            Self::Truncated
            | Self::UnknownFormatCode(_)
            | Self::InvalidValue(_)
            | Self::SizeMismatch
            | Self::TooDeep
            | Self::TooManyEmptyElements
            | Self::ArrayConstructorTooLong
            | Self::Expected(_)
            | Self::SectionOrder => condition::DECODE_ERROR,
        }
    }
}

impl fmt::Display for Amqp10Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Truncated => write!(f, "a value is truncated"),
            Self::UnknownFormatCode(code) => write!(f, "unknown format code {code:#04x}"),
            Self::InvalidValue(name) => write!(f, "invalid value of type {name}"),
            Self::SizeMismatch => write!(f, "the size of a value does not match its contents"),
            Self::TooDeep => write!(f, "values are nested more than {} deep", crate::NESTING_MAX),
            Self::TooManyEmptyElements => write!(f, "too many array elements of zero width"),
            Self::ArrayConstructorTooLong => write!(f, "the descriptor of an array is too long"),
            Self::Expected(name) => write!(f, "expected {name}"),
            Self::MissingField(name, field) => {
                write!(f, "{name} lacks the field {}", spelled(field))
            }
            Self::InvalidField(name, field) => {
                write!(f, "invalid field {} in {name}", spelled(field))
            }
            Self::SectionOrder => write!(f, "a message section is repeated or out of order"),
            Self::FrameHeader => write!(f, "invalid frame header"),
            Self::FrameTooLarge { bytes, bytes_max } => {
                write!(
                    f,
                    "frame size ({bytes} bytes) > maximum frame size ({bytes_max} bytes)"
                )
            }
        }
    }
}

/// A field's name as the specification spells it.
fn spelled(field: &str) -> String {
    field.replace('_', "-")
}

impl std::error::Error for Amqp10Malformed {}
