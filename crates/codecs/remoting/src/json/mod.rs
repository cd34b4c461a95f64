//! Reads and writes JSON in the dialect of fastjson 1.2.
//!
//! Java peers rely on its differences from the standard: numeric map keys have no quotes
//! (`{0:"a"}`), keys may be objects (`{{"topic":"t"}:6}`), and a repeated object is written as a
//! reference (`{"$ref":"$.a[0]"}`). [`JsonValue::parse`] accepts all of this, and also single
//! quotes, bare keys, comments, extra commas and numbers as text. [`JsonWriter`] writes the
//! dialect, or standard JSON for routes if the client requests it. References are resolved when
//! read and never written.

mod lexer;
mod search;
mod typed;
mod value;
mod writer;

pub(crate) use lexer::JsonLexer;
pub use typed::{Json, JsonKey, from_slice, to_standard_vec, to_vec};
pub(crate) use typed::{are_sorted, body, names};
pub use value::{JsonLimits, JsonValue};
pub(crate) use writer::append_quoted;
pub use writer::{JsonDialect, JsonWriter};

use std::fmt;

/// Why a text cannot be read. Positions are byte offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonError {
    NotUtf8,
    /// The text ends inside a value.
    Cut,
    Unexpected {
        byte: u8,
        at: usize,
    },
    BadEscape {
        at: usize,
    },
    Trailing {
        at: usize,
    },
    TooDeep {
        depth_max: usize,
    },
    TooManyValues {
        values_max: usize,
    },
    NotANumber(&'static str),
    /// The value has another type than this one.
    Expected(&'static str),
}

impl JsonError {
    /// Whether a limit refuses the text, and not its syntax.
    pub fn is_too_large(&self) -> bool {
        matches!(self, Self::TooDeep { .. } | Self::TooManyValues { .. })
    }
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotUtf8 => f.write_str("text is not utf-8"),
            Self::Cut => f.write_str("text ends inside a value"),
            Self::Unexpected { byte, at } => {
                write!(f, "unexpected \"{}\" at {at}", byte.escape_ascii())
            }
            Self::BadEscape { at } => write!(f, "bad escape at {at}"),
            Self::Trailing { at } => write!(f, "unexpected text after the value at {at}"),
            Self::TooDeep { depth_max } => write!(f, "nesting exceeds {depth_max} levels"),
            Self::TooManyValues { values_max } => write!(f, "more than {values_max} values"),
            Self::NotANumber(field) => write!(f, "\"{field}\" is not a number"),
            Self::Expected(kind) => write!(f, "expected {kind}"),
        }
    }
}

impl std::error::Error for JsonError {}
