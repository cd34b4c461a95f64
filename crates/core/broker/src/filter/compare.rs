//! Compares values of different types.

use std::cmp::Ordering;

use super::arithmetic::Number;
use super::evaluate::EvaluationFailed;
use super::{Comparison, Literal, TextComparison};
use crate::properties::Value;

impl Comparison {
    pub(super) fn is_equality(self) -> bool {
        match self {
            Comparison::Equal | Comparison::NotEqual => true,
            Comparison::Less
            | Comparison::LessOrEqual
            | Comparison::Greater
            | Comparison::GreaterOrEqual => false,
        }
    }

    /// `None` means that the values are not comparable.
    fn holds(self, order: Option<Ordering>) -> bool {
        match self {
            Comparison::Equal => order == Some(Ordering::Equal),
            Comparison::NotEqual => order != Some(Ordering::Equal),
            Comparison::Less => order.is_some_and(Ordering::is_lt),
            Comparison::LessOrEqual => order.is_some_and(Ordering::is_le),
            Comparison::Greater => order.is_some_and(Ordering::is_gt),
            Comparison::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
        }
    }
}

/// The result of a comparison; `None` is unknown. Ordering with an unknown value is unknown. Two
/// unknown values are equal. If only the left one is unknown, equality is unknown; if only the
/// right one is, they are not equal.
pub(super) fn compare(
    left: Value<'_>,
    how: Comparison,
    right: Value<'_>,
    texts: TextComparison,
) -> Result<Option<bool>, EvaluationFailed> {
    let order = match (left, right) {
        (Value::Null, _) | (_, Value::Null) if texts == TextComparison::Standard => {
            return Ok(None);
        }
        (Value::Bool(_), _) if texts == TextComparison::Standard && !how.is_equality() => None,
        (Value::Null, Value::Null) if how.is_equality() => Some(Ordering::Equal),
        (Value::Null, _) => return Ok(None),
        (_, Value::Null) if how.is_equality() => None,
        (_, Value::Null) => return Ok(None),
        (Value::Text(a), Value::Text(b))
            if texts == TextComparison::NumericOnly && !how.is_equality() =>
        {
            let (a, b) = (
                double(a).ok_or(EvaluationFailed)?,
                double(b).ok_or(EvaluationFailed)?,
            );
            Some(order_doubles(a, b))
        }
        (_, _) => match texts {
            TextComparison::Strict | TextComparison::Standard => order(left, right),
            TextComparison::Converted => order_converted(left, right).unwrap_or_default(),
            TextComparison::NumericOnly => order_converted(left, right).ok_or(EvaluationFailed)?,
        },
    };
    Ok(Some(how.holds(order)))
}

/// `None` if the types are not comparable.
fn order(left: Value<'_>, right: Value<'_>) -> Option<Ordering> {
    if let (Some(a), Some(b)) = (left.as_bytes(), right.as_bytes()) {
        return Some(a.cmp(b));
    }
    if let (Value::Bool(a), Value::Bool(b)) = (left, right) {
        return Some(a.cmp(&b));
    }
    Some(order_numbers(Number::of(left)?, Number::of(right)?))
}

/// The same, but a text is converted to the type of the other value. `None` if it cannot be
/// converted.
fn order_converted(left: Value<'_>, right: Value<'_>) -> Option<Option<Ordering>> {
    Some(match (left, right) {
        (Value::Text(_), Value::Text(_)) => order(left, right),
        (Value::Text(text), other) => order(read(text, other)?, other),
        (other, Value::Text(text)) => order(other, read(text, other)?),
        (_, _) => order(left, right),
    })
}

/// A whole number is rounded to a float when it is compared with a float.
fn order_numbers(left: Number, right: Number) -> Ordering {
    let single = |number: i64| f64::from(number as f32);
    match (left, right) {
        (Number::Int(a) | Number::Long(a), Number::Int(b) | Number::Long(b)) => a.cmp(&b),
        (Number::Int(a) | Number::Long(a), Number::Float(b)) => order_doubles(single(a), b),
        (Number::Int(a) | Number::Long(a), Number::Double(b)) => order_doubles(a as f64, b),
        (Number::Float(a), Number::Int(b) | Number::Long(b)) => order_doubles(a, single(b)),
        (Number::Double(a), Number::Int(b) | Number::Long(b)) => order_doubles(a, b as f64),
        (Number::Float(a) | Number::Double(a), Number::Float(b) | Number::Double(b)) => {
            order_doubles(a, b)
        }
    }
}

/// NaN equals itself and is greater than all other numbers.
fn order_doubles(left: f64, right: f64) -> Ordering {
    let order = left.partial_cmp(&right);
    order.unwrap_or_else(|| left.is_nan().cmp(&right.is_nan()))
}

/// Converts a text to the type of `like`.
fn read<'a>(text: &str, like: Value<'_>) -> Option<Value<'a>> {
    match like {
        Value::Bool(_) => Some(Value::Bool(text.eq_ignore_ascii_case("true"))),
        Value::Int(_) => Some(Value::Int(text.parse::<i32>().ok()?.into())),
        Value::Long(_) => text.parse().ok().map(Value::Long),
        Value::Float(_) => double(text).map(|value| Value::Float(f64::from(value as f32))),
        Value::Double(_) => double(text).map(Value::Double),
        Value::Null | Value::Text(_) | Value::Bytes(_) | Value::Structure(_) | Value::Other => None,
    }
}

/// Parses a double like Java: surrounding blanks and a type suffix are allowed.
pub(super) fn double(text: &str) -> Option<f64> {
    let text = text.trim_matches(|letter| letter <= ' ');
    let size = text.strip_prefix(['+', '-']).unwrap_or(text);
    if size == "NaN" || size == "Infinity" {
        return text.parse().ok();
    }
    // Rust accepts more words than Java.
    if !size.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        return None;
    }
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    number.parse().ok()
}

/// Whether a header matches a criterion. Values are compared, not types: whole numbers of any width
/// can be equal, but a whole number never equals a fraction.
pub(super) fn matches_header(wanted: &Literal, found: Value<'_>) -> bool {
    match wanted {
        Literal::Null => true,
        Literal::Bool(a) => found == Value::Bool(*a),
        Literal::Int(a) => whole_of(found) == Some(i64::from(*a)),
        Literal::Long(a) => whole_of(found) == Some(*a),
        Literal::Double(a) => match Number::of(found) {
            Some(Number::Float(b) | Number::Double(b)) => *a == b,
            Some(Number::Int(_) | Number::Long(_)) | None => false,
        },
        Literal::Text(a) => found.as_bytes() == Some(a.as_bytes()),
        Literal::Bytes(a) => found.as_bytes() == Some(&**a),
        Literal::Structure(a) => found == Value::Structure(a),
    }
}

fn whole_of(value: Value<'_>) -> Option<i64> {
    match Number::of(value)? {
        Number::Int(number) | Number::Long(number) => Some(number),
        Number::Float(_) | Number::Double(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_compare_after_widening() {
        use Comparison::*;
        let big = (1 << 24) + 1;
        for (left, how, right, truth) in [
            (Value::Int(1), Equal, Value::Long(1), Some(true)),
            (Value::Long(1), Equal, Value::Double(1.0), Some(true)),
            (
                Value::Int(big),
                Equal,
                Value::Float((1 << 24) as f64),
                Some(true),
            ),
            (
                Value::Int(big),
                Equal,
                Value::Double((1 << 24) as f64),
                Some(false),
            ),
            (Value::Float(1.5), Less, Value::Int(2), Some(true)),
            (Value::Double(1.5), Equal, Value::Float(1.5), Some(true)),
            (Value::Int(0), Equal, Value::Double(-0.0), Some(true)),
            (Value::Text("1"), Equal, Value::Int(1), Some(false)),
            (Value::Text("1"), NotEqual, Value::Int(1), Some(true)),
            (Value::Text("1"), Less, Value::Int(2), Some(false)),
            (Value::Text("1"), Greater, Value::Int(0), Some(false)),
            (Value::Text("a"), Less, Value::Text("b"), Some(true)),
            (Value::Text("a"), Equal, Value::Bytes(b"a"), Some(true)),
            (Value::Bool(true), Equal, Value::Bool(true), Some(true)),
            (Value::Bool(true), Equal, Value::Text("true"), Some(false)),
            (Value::Null, Equal, Value::Int(1), None),
            (Value::Null, NotEqual, Value::Int(1), None),
            (Value::Null, Equal, Value::Null, Some(true)),
            (Value::Null, NotEqual, Value::Null, Some(false)),
            (Value::Null, LessOrEqual, Value::Null, None),
            (Value::Int(1), Equal, Value::Null, Some(false)),
            (Value::Int(1), NotEqual, Value::Null, Some(true)),
            (Value::Int(1), Less, Value::Null, None),
            (Value::Null, GreaterOrEqual, Value::Int(1), None),
            (Value::Other, Equal, Value::Other, Some(false)),
            (
                Value::Double(f64::NAN),
                Equal,
                Value::Double(f64::NAN),
                Some(true),
            ),
            (
                Value::Double(f64::NAN),
                Greater,
                Value::Double(f64::INFINITY),
                Some(true),
            ),
            (Value::Int(2), GreaterOrEqual, Value::Int(2), Some(true)),
            (Value::Int(2), Greater, Value::Int(2), Some(false)),
        ] {
            assert_eq!(
                compare(left, how, right, TextComparison::Strict),
                Ok(truth),
                "{left:?} {how:?} {right:?}"
            );
        }
    }

    #[test]
    fn texts_are_converted_to_the_other_type() {
        use Comparison::*;
        for (left, how, right, converted, numbers) in [
            ("5", Equal, Value::Int(5), Ok(true), Ok(true)),
            ("+5", Equal, Value::Long(5), Ok(true), Ok(true)),
            (
                "5.0",
                Equal,
                Value::Int(5),
                Ok(false),
                Err(EvaluationFailed),
            ),
            (
                "5000000000",
                Greater,
                Value::Int(5),
                Ok(false),
                Err(EvaluationFailed),
            ),
            ("5000000000", Greater, Value::Long(5), Ok(true), Ok(true)),
            (" 1.5f", Less, Value::Double(2.0), Ok(true), Ok(true)),
            (
                "inf",
                Greater,
                Value::Double(2.0),
                Ok(false),
                Err(EvaluationFailed),
            ),
            ("Infinity", Greater, Value::Double(2.0), Ok(true), Ok(true)),
            ("TRUE", Equal, Value::Bool(true), Ok(true), Ok(true)),
            ("yes", Equal, Value::Bool(false), Ok(true), Ok(true)),
            ("10", Greater, Value::Text("9"), Ok(false), Ok(true)),
            ("a", Less, Value::Text("b"), Ok(true), Err(EvaluationFailed)),
            ("1.0", Equal, Value::Text("1"), Ok(false), Ok(false)),
        ] {
            for (texts, truth) in [
                (TextComparison::Converted, converted),
                (TextComparison::NumericOnly, numbers),
            ] {
                assert_eq!(
                    compare(Value::Text(left), how, right, texts),
                    truth.map(Some),
                    "{left} {how:?} {right:?} {texts:?}"
                );
            }
        }
        let reversed = compare(
            Value::Int(5),
            Less,
            Value::Text("7"),
            TextComparison::NumericOnly,
        );
        assert_eq!(reversed, Ok(Some(true)));
    }

    #[test]
    fn headers_are_compared_by_value() {
        for (wanted, found, truth) in [
            (Literal::Int(1), Value::Long(1), true),
            (Literal::Long(1), Value::Int(1), true),
            (Literal::Int(1), Value::Double(1.0), false),
            (Literal::Double(1.0), Value::Float(1.0), true),
            (Literal::Double(1.0), Value::Int(1), false),
            (Literal::Text("a".into()), Value::Bytes(b"a"), true),
            (Literal::Bytes((*b"a").into()), Value::Text("b"), false),
            (Literal::Bool(true), Value::Bool(true), true),
            (Literal::Bool(true), Value::Int(1), false),
            (
                Literal::Structure((*b"a").into()),
                Value::Structure(b"a"),
                true,
            ),
            (
                Literal::Structure((*b"a").into()),
                Value::Structure(b"b"),
                false,
            ),
            (Literal::Structure((*b"a").into()), Value::Text("a"), false),
            (Literal::Text("a".into()), Value::Structure(b"a"), false),
            (Literal::Null, Value::Other, true),
            (Literal::Text("a".into()), Value::Other, false),
        ] {
            assert_eq!(
                matches_header(&wanted, found),
                truth,
                "{wanted:?} {found:?}"
            );
        }
    }
}
