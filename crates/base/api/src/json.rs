//! Answers as JSON, for code that prints, sorts or passes on any answer.
//!
//! All answers pass one serializer and one deserializer, those of [`Value`]. Each other one would be
//! another copy of the code of every type.

use serde::Serialize;
use serde_json::Value;

/// The keys of objects are sorted.
pub fn to_json<T: Serialize>(answer: &T) -> Value {
    serde_json::to_value(answer).expect("plain data")
}

/// The key of a field in JSON. It does not compile if the type has no such field.
///
/// ```
/// assert_eq!(api::field!(api::question::ListTotal, total), "total");
/// ```
///
/// ```compile_fail
/// api::field!(api::question::ListTotal, sum);
/// ```
#[macro_export]
macro_rules! field {
    ($answer:ty, $field:ident) => {
        const {
            let _ = ::std::mem::offset_of!($answer, $field);
            $crate::json::key(stringify!($field))
        }
    };
}

/// An array with the [`field!`] of each name.
#[macro_export]
macro_rules! fields {
    ($answer:ty: $($field:ident),+ $(,)?) => {
        [$($crate::field!($answer, $field)),+]
    };
}

/// The key of the field `r#type` is `type`.
#[doc(hidden)]
pub const fn key(identifier: &'static str) -> &'static str {
    match identifier.as_bytes() {
        [b'r', b'#', ..] => identifier.split_at(2).1,
        _ => identifier,
    }
}
