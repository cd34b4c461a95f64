//! Arithmetic on values, and the types of the results. An operation on unsuitable values is
//! unknown.

use std::borrow::Cow;

use super::Arithmetic;
use super::evaluate::EvaluatedValue;
use crate::properties::Value;

/// A number with its type, which decides how it is computed and compared.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Number {
    Int(i64),
    Long(i64),
    Float(f64),
    Double(f64),
}

impl Number {
    pub(super) fn of(value: Value<'_>) -> Option<Number> {
        match value {
            Value::Int(number) => Some(Number::Int(number)),
            Value::Long(number) => Some(Number::Long(number)),
            Value::Float(number) => Some(Number::Float(number)),
            Value::Double(number) => Some(Number::Double(number)),
            Value::Null
            | Value::Bool(_)
            | Value::Text(_)
            | Value::Bytes(_)
            | Value::Structure(_)
            | Value::Other => None,
        }
    }

    fn as_f64(self) -> f64 {
        match self {
            Number::Int(number) | Number::Long(number) => number as f64,
            Number::Float(number) | Number::Double(number) => number,
        }
    }

    fn whole(self) -> Option<i64> {
        match self {
            Number::Int(number) | Number::Long(number) => Some(number),
            Number::Float(_) | Number::Double(_) => None,
        }
    }
}

/// Neither value is unknown.
pub(super) fn compute<'a>(
    left: EvaluatedValue<'a>,
    operator: Arithmetic,
    right: &EvaluatedValue<'a>,
) -> EvaluatedValue<'a> {
    if let (Value::Text(text), Arithmetic::Add) = (left.value(), operator) {
        return to_text(right.value()).map_or(EvaluatedValue::UNKNOWN, |right| {
            EvaluatedValue::Joined([text, &right].concat())
        });
    }
    let (Some(left), Some(right)) = (Number::of(left.value()), Number::of(right.value())) else {
        return EvaluatedValue::UNKNOWN;
    };
    EvaluatedValue::Value(match operator {
        Arithmetic::Add => compute_numbers(left, right, i64::wrapping_add, |a, b| a + b),
        Arithmetic::Subtract => compute_numbers(left, right, i64::wrapping_sub, |a, b| a - b),
        Arithmetic::Multiply => compute_numbers(left, right, i64::wrapping_mul, |a, b| a * b),
        Arithmetic::Divide => Value::Double(left.as_f64() / right.as_f64()),
        Arithmetic::Remainder => Value::Double(left.as_f64() % right.as_f64()),
    })
}

/// See [`Operand::Numeric`](super::Operand::Numeric). A whole number beyond 64 bits becomes a double.
pub(super) fn compute_numeric(
    left: Value<'_>,
    operator: Arithmetic,
    right: Value<'_>,
) -> Option<Value<'static>> {
    let (left, right) = (Number::of(left)?, Number::of(right)?);
    let (a, b, wholes) = (
        left.as_f64(),
        right.as_f64(),
        left.whole().zip(right.whole()),
    );
    let exact =
        |whole: fn(i64, i64) -> Option<i64>| wholes.and_then(|(a, b)| whole(a, b)).map(Value::Long);
    match operator {
        Arithmetic::Add => exact(i64::checked_add).or(Some(Value::Double(a + b))),
        Arithmetic::Subtract => exact(i64::checked_sub).or(Some(Value::Double(a - b))),
        Arithmetic::Multiply => exact(i64::checked_mul).or(Some(Value::Double(a * b))),
        Arithmetic::Divide => (b != 0.0).then(|| Value::Double(a / b)),
        Arithmetic::Remainder => exact(|a, b| (b != 0).then(|| a.wrapping_rem(b))),
    }
}

/// A fraction makes the result a double, otherwise a long makes it a long. Whole numbers wrap at
/// the width of their type.
fn compute_numbers(
    left: Number,
    right: Number,
    whole: impl Fn(i64, i64) -> i64,
    fraction: impl Fn(f64, f64) -> f64,
) -> Value<'static> {
    match (left.whole(), right.whole()) {
        (Some(a), Some(b)) => {
            let result = whole(a, b);
            if matches!(left, Number::Long(_)) || matches!(right, Number::Long(_)) {
                Value::Long(result)
            } else {
                Value::Int(i64::from(result as i32))
            }
        }
        (None, _) | (_, None) => Value::Double(fraction(left.as_f64(), right.as_f64())),
    }
}

/// The negated number; unknown if the value is not a number.
pub(super) fn negate(value: Value<'_>) -> Value<'static> {
    match Number::of(value) {
        None => Value::Null,
        Some(Number::Int(number)) => Value::Int(i64::from((number as i32).wrapping_neg())),
        Some(Number::Long(number)) => Value::Long(number.wrapping_neg()),
        Some(Number::Float(number)) => Value::Float(-number),
        Some(Number::Double(number)) => Value::Double(-number),
    }
}

/// The value as text; `None` if it has no text form.
pub(super) fn to_text(value: Value<'_>) -> Option<Cow<'_, str>> {
    Some(match value {
        Value::Text(text) => text.into(),
        Value::Bool(value) => value.to_string().into(),
        Value::Int(number) | Value::Long(number) => number.to_string().into(),
        Value::Float(number) => {
            let single = number as f32;
            number_to_text(number, format!("{single:?}"), format!("{single:E}")).into()
        }
        Value::Double(number) => {
            number_to_text(number, format!("{number:?}"), format!("{number:E}")).into()
        }
        Value::Null | Value::Bytes(_) | Value::Structure(_) | Value::Other => return None,
    })
}

/// Formats a number like Java: plain from 10⁻³ to below 10⁷, otherwise scientific, always with a
/// fraction.
fn number_to_text(number: f64, plain: String, scientific: String) -> String {
    let size = number.abs();
    if !number.is_finite() {
        let sign = if number < 0.0 { "-" } else { "" };
        return if number.is_nan() {
            "NaN".into()
        } else {
            format!("{sign}Infinity")
        };
    }
    if size == 0.0 || (1e-3..1e7).contains(&size) || scientific.contains('.') {
        return if size == 0.0 || (1e-3..1e7).contains(&size) {
            plain
        } else {
            scientific
        };
    }
    scientific.replacen('E', ".0E", 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_like_java() {
        for (number, text) in [
            (1.0, "1.0"),
            (0.0, "0.0"),
            (-2.5, "-2.5"),
            (1e7, "1.0E7"),
            (1.25e10, "1.25E10"),
            (1e-4, "1.0E-4"),
            (0.001, "0.001"),
            (f64::INFINITY, "Infinity"),
            (f64::NEG_INFINITY, "-Infinity"),
        ] {
            assert_eq!(to_text(Value::Double(number)), Some(text.into()));
        }
        let single = Value::Float(f64::from(0.1f32));
        assert_eq!(to_text(single), Some("0.1".into()));
    }

    #[test]
    fn types_widen_and_wrap() {
        use Arithmetic::*;
        let max = i64::from(i32::MAX);
        for (left, operator, right, result) in [
            (Value::Int(1), Add, Value::Int(2), Value::Int(3)),
            (
                Value::Int(max),
                Add,
                Value::Int(1),
                Value::Int(i64::from(i32::MIN)),
            ),
            (Value::Int(max), Add, Value::Long(1), Value::Long(max + 1)),
            (
                Value::Long(i64::MAX),
                Add,
                Value::Int(1),
                Value::Long(i64::MIN),
            ),
            (
                Value::Int(1),
                Subtract,
                Value::Float(0.5),
                Value::Double(0.5),
            ),
            (Value::Int(3), Divide, Value::Int(2), Value::Double(1.5)),
            (Value::Int(7), Remainder, Value::Int(4), Value::Double(3.0)),
            (Value::Text("a"), Add, Value::Int(1), Value::Text("a1")),
            (Value::Int(1), Add, Value::Text("a"), Value::Null),
            (Value::Bool(true), Add, Value::Int(1), Value::Null),
            (Value::Text("a"), Multiply, Value::Int(1), Value::Null),
        ] {
            let held = compute(
                EvaluatedValue::Value(left),
                operator,
                &EvaluatedValue::Value(right),
            );
            assert_eq!(held.value(), result, "{left:?} {operator:?} {right:?}");
        }
    }
}
