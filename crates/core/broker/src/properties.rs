//! The properties of a message, independent of its message format. Filters and the headers router
//! read messages only through this trait; the gateway implements it for each format.

/// A value of a property. Text and bytes borrow from the record.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Value<'a> {
    /// The property exists and has no value.
    Null,
    Bool(bool),
    /// An integer of at most 32 bits.
    Int(i64),
    Long(i64),
    Float(f64),
    Double(f64),
    Text(&'a str),
    Bytes(&'a [u8]),
    /// A table or list in the encoding of its message format; equals only the same bytes.
    Structure(&'a [u8]),
    /// The property exists, but equals no other value.
    Other,
}

/// Longer delays are cut to 100 years, which limits the buckets of the timer wheel.
const DELAY_MS_MAX: i64 = 36_525 * 24 * 3600 * 1000;

impl<'a> Value<'a> {
    /// The value as a delay in milliseconds. Fractions are cut off; a text must be a whole number.
    pub fn as_delay_ms(self) -> Option<u64> {
        let ms = match self {
            Value::Int(ms) | Value::Long(ms) => ms,
            Value::Float(ms) | Value::Double(ms) => ms as i64,
            Value::Text(_) | Value::Bytes(_) => whole_number(self.as_bytes()?)?,
            Value::Null | Value::Bool(_) | Value::Structure(_) | Value::Other => {
                return None;
            }
        };
        (ms > 0).then_some(ms.min(DELAY_MS_MAX) as u64)
    }

    /// Whether it is a text, or bytes, that is no whole number.
    pub fn is_malformed_delay(self) -> bool {
        self.as_bytes()
            .is_some_and(|text| whole_number(text).is_none())
    }

    /// Text and bytes as bytes, for formats that do not distinguish them.
    pub fn as_bytes(self) -> Option<&'a [u8]> {
        match self {
            Value::Text(text) => Some(text.as_bytes()),
            Value::Bytes(bytes) => Some(bytes),
            Value::Null
            | Value::Bool(_)
            | Value::Int(_)
            | Value::Long(_)
            | Value::Float(_)
            | Value::Double(_)
            | Value::Structure(_)
            | Value::Other => None,
        }
    }
}

/// Digits with an optional sign. A number that is too large becomes the nearest one.
fn whole_number(text: &[u8]) -> Option<i64> {
    let (sign, digits) = match text {
        [b'-', digits @ ..] => (-1, digits),
        [b'+', digits @ ..] | digits => (1, digits),
    };
    let append = |number: i64, digit: &u8| {
        let digit = char::from(*digit).to_digit(10)?;
        Some(number.saturating_mul(10).saturating_add(digit.into()))
    };
    let number = digits.iter().try_fold(0, append)?;
    (!digits.is_empty()).then_some(sign * number)
}

/// The properties of one message.
pub trait Properties {
    /// The value of a property, or of a field that the message format exposes like one; `None` if
    /// absent.
    fn property(&self, name: &str) -> Option<Value<'_>>;

    /// How long an address holds the message that reads its delay from this property.
    fn delay_ms(&self, name: &str) -> Option<u64> {
        self.property(name).and_then(Value::as_delay_ms)
    }

    /// How long after its arrival a quorum queue may deliver the message. `None` if it may at once.
    fn due_in_ms(&self) -> Option<u64> {
        None
    }
}

/// The properties of a message that no address holds any more.
pub struct Released<'a>(pub &'a dyn Properties);

impl Properties for Released<'_> {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        self.0.property(name)
    }

    fn delay_ms(&self, _name: &str) -> Option<u64> {
        None
    }
}

/// A message without properties.
impl Properties for () {
    fn property(&self, _name: &str) -> Option<Value<'_>> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_are_positive_numbers_of_any_type() {
        for (value, expected) in [
            (Value::Int(5), Some(5)),
            (Value::Long(u32::MAX.into()), Some(u32::MAX.into())),
            (Value::Long(1 << 32), Some(1 << 32)),
            (Value::Long(i64::MAX), Some(DELAY_MS_MAX as u64)),
            (Value::Double(1e30), Some(DELAY_MS_MAX as u64)),
            (
                Value::Text("99999999999999999999"),
                Some(DELAY_MS_MAX as u64),
            ),
            (Value::Int(0), None),
            (Value::Int(-5), None),
            (Value::Double(1.9), Some(1)),
            (Value::Float(0.9), None),
            (Value::Text("300"), Some(300)),
            (Value::Text("+300"), Some(300)),
            (Value::Text("-300"), None),
            (Value::Bytes(b"300"), Some(300)),
            (Value::Text("5s"), None),
            (Value::Bool(true), None),
        ] {
            assert_eq!(value.as_delay_ms(), expected, "{value:?}");
        }
    }

    #[test]
    fn a_delay_in_a_text_is_a_whole_number() {
        for text in ["60000.0", "6e4", " 60000", "", "-", "99999999999999999999x"] {
            assert!(Value::Text(text).is_malformed_delay(), "{text:?}");
        }
        for text in ["0", "-5", "+5", "-99999999999999999999"] {
            assert!(!Value::Text(text).is_malformed_delay(), "{text:?}");
        }
        assert!(!Value::Bool(true).is_malformed_delay());
    }
}
