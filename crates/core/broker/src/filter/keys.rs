//! What a message must have to match a filter, in a form that can be looked up.
//!
//! ```text
//! kind = 'order' AND (tenant = 7 OR tenant = 8) AND price > 100
//!
//! All ─┬─ kind:   one of {hash('order')}
//!      └─ tenant: one of {hash(7), hash(8)}
//! ```
//!
//! Invariant: a message that matches a filter has its keys. The reverse does not hold, so the keys never replace an
//! evaluation. For the same reason a collision of hashes costs only time.
//!
//! Caveat: ranges, `LIKE`, negations and arithmetic give no keys.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use super::arithmetic::{negate, to_text};
use super::compare::double;
use super::memory::allocated;
use super::{Comparison, HeaderMatch, HeaderRule, Literal, Operand, Predicate, TextComparison};
use crate::properties::{Properties, Value};

/// Alternatives with more values than this give no keys.
const ALTERNATIVES_MAX: usize = 256;
/// A longer value is hashed by its length and its two ends, and is not parsed as a number.
const READ_BYTES_MAX: usize = 512;
/// From here on, several whole numbers are equal to the same float.
const EXACT_FLOAT_END: f64 = (1 << f32::MANTISSA_DIGITS) as f64;

/// The hash of a value. Values that a comparison finds equal have the same hash, or one has [`ValueHash::ANY`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct ValueHash(u32);

/// A property, and how a filter converts it before it compares.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Probe {
    name: Arc<str>,
    /// The filter reads it as [`Operand::PropertyText`].
    is_text: bool,
    conversion: Conversion,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Conversion {
    None,
    /// A text in the message becomes a number.
    ToNumber,
    /// A text in the message becomes a boolean.
    ToBool,
    /// The text in the filter gets the type of the property.
    OfLiteral,
    /// The property only has to exist.
    ToPresence,
}

/// A condition on the hashes of properties. No list in it is empty.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum FilterKeys {
    /// The hashes are sorted.
    OneOf(Probe, Box<[ValueHash]>),
    All(Box<[FilterKeys]>),
    Any(Box<[FilterKeys]>),
}

impl ValueHash {
    /// The value can be equal to any other.
    pub const ANY: ValueHash = ValueHash(0);
    /// The value is missing, or is equal to no other.
    const NONE: ValueHash = ValueHash(1);
    const FALSE: ValueHash = ValueHash(2);
    const TRUE: ValueHash = ValueHash(3);

    fn of(value: Value<'_>) -> ValueHash {
        match value {
            Value::Null | Value::Other => ValueHash::NONE,
            Value::Bool(false) => ValueHash::FALSE,
            Value::Bool(true) => ValueHash::TRUE,
            Value::Int(number) | Value::Long(number) => ValueHash::of_number(number as f64),
            Value::Float(number) if number.abs() >= EXACT_FLOAT_END => ValueHash::ANY,
            Value::Float(number) | Value::Double(number) => ValueHash::of_number(number),
            Value::Text(text) => ValueHash::of_bytes(text.as_bytes()),
            Value::Bytes(bytes) | Value::Structure(bytes) => ValueHash::of_bytes(bytes),
        }
    }

    /// The two zeros are equal, and so are all NaNs.
    fn of_number(number: f64) -> ValueHash {
        let number = if number.is_nan() {
            f64::NAN
        } else {
            number + 0.0
        };
        ValueHash::of_bytes(&number.to_le_bytes())
    }

    fn of_bytes(bytes: &[u8]) -> ValueHash {
        let mut hasher = DefaultHasher::new();
        if bytes.len() <= READ_BYTES_MAX {
            hasher.write(bytes);
        } else {
            hasher.write_usize(bytes.len());
            hasher.write(&bytes[..READ_BYTES_MAX / 2]);
            hasher.write(&bytes[bytes.len() - READ_BYTES_MAX / 2..]);
        }
        ValueHash((hasher.finish() as u32).max(ValueHash::TRUE.0))
    }
}

impl Probe {
    fn of(operand: &Operand, conversion: Conversion) -> Option<Probe> {
        let (Operand::Property(name) | Operand::PropertyText(name)) = operand else {
            return None;
        };
        Some(Probe {
            name: Arc::from(&**name),
            is_text: matches!(operand, Operand::PropertyText(_)),
            conversion,
        })
    }

    pub fn hash(&self, message: &dyn Properties) -> ValueHash {
        match message.property(&self.name) {
            None => ValueHash::NONE,
            Some(value) if self.is_text => {
                to_text(value).map_or(ValueHash::NONE, |text| self.convert(Value::Text(&text)))
            }
            Some(value) => self.convert(value),
        }
    }

    fn convert(&self, value: Value<'_>) -> ValueHash {
        match (self.conversion, value) {
            (Conversion::ToPresence, _) => ValueHash::TRUE,
            (Conversion::ToNumber, Value::Text(text)) if text.len() > READ_BYTES_MAX => {
                ValueHash::ANY
            }
            (Conversion::ToNumber, Value::Text(text)) => {
                double(text).map_or(ValueHash::NONE, ValueHash::of_number)
            }
            (Conversion::ToBool, Value::Text(text)) => {
                ValueHash::of(Value::Bool(text.eq_ignore_ascii_case("true")))
            }
            // Many texts are converted to the same boolean or float.
            (Conversion::OfLiteral, Value::Bool(_) | Value::Float(_)) => ValueHash::ANY,
            (_, value) => ValueHash::of(value),
        }
    }

    pub fn memory_bytes(&self) -> u64 {
        allocated(2 * size_of::<usize>() + self.name.len())
    }
}

impl FilterKeys {
    /// `None` if a message can match without any certain value.
    pub fn of(filter: &Predicate) -> Option<FilterKeys> {
        match filter {
            Predicate::And(parts) => FilterKeys::all(parts.iter().map(FilterKeys::of)),
            Predicate::Or(parts) => FilterKeys::any(parts.iter().map(FilterKeys::of)),
            Predicate::Compare {
                left,
                comparison: Comparison::Equal,
                right,
                text_comparison,
            } => match constant(right) {
                Some(value) => FilterKeys::equal(left, value, *text_comparison),
                None => FilterKeys::equal(right, constant(left)?, *text_comparison),
            },
            Predicate::Holds(operand) => {
                FilterKeys::equal(operand, Value::Bool(true), TextComparison::Strict)
            }
            Predicate::In { operand, texts } if texts.count() <= ALTERNATIVES_MAX => {
                let hashes = texts.iter().map(|text| ValueHash::of(Value::Text(text)));
                FilterKeys::one_of(Probe::of(operand, Conversion::None)?, hashes.collect())
            }
            Predicate::Headers { rule, criteria } => {
                let parts = criteria.iter().map(FilterKeys::header);
                match rule {
                    HeaderRule::All => FilterKeys::all(parts),
                    HeaderRule::Any => FilterKeys::any(parts),
                }
            }
            Predicate::Constant(_)
            | Predicate::Not(_)
            | Predicate::Compare { .. }
            | Predicate::Like { .. }
            | Predicate::In { .. }
            | Predicate::IsUnknown(_) => None,
        }
    }

    fn equal(operand: &Operand, value: Value<'_>, texts: TextComparison) -> Option<FilterKeys> {
        let converts = match texts {
            TextComparison::Strict | TextComparison::Standard => false,
            TextComparison::Converted | TextComparison::NumericOnly => true,
        };
        let mut hashes = vec![ValueHash::of(value)];
        let conversion = match value {
            // A missing property is equal to null.
            Value::Null => return None,
            Value::Int(_) | Value::Long(_) | Value::Double(_) if converts => Conversion::ToNumber,
            Value::Bool(_) if converts => Conversion::ToBool,
            Value::Text(text) if converts && matches!(operand, Operand::Property(_)) => {
                hashes.extend(double(text).map(ValueHash::of_number));
                Conversion::OfLiteral
            }
            _ => Conversion::None,
        };
        FilterKeys::one_of(Probe::of(operand, conversion)?, hashes)
    }

    fn header(criterion: &HeaderMatch) -> Option<FilterKeys> {
        let (conversion, hash) = match &criterion.value {
            None | Some(Literal::Null) => (Conversion::ToPresence, ValueHash::TRUE),
            Some(literal) => (Conversion::None, ValueHash::of(literal.value())),
        };
        let probe = Probe {
            name: Arc::from(&*criterion.name),
            is_text: false,
            conversion,
        };
        FilterKeys::one_of(probe, vec![hash])
    }

    fn one_of(probe: Probe, mut hashes: Vec<ValueHash>) -> Option<FilterKeys> {
        hashes.sort_unstable();
        hashes.dedup();
        (!hashes.is_empty()).then(|| FilterKeys::OneOf(probe, hashes.into()))
    }

    fn all(parts: impl Iterator<Item = Option<FilterKeys>>) -> Option<FilterKeys> {
        FilterKeys::join(parts.flatten().collect(), FilterKeys::All)
    }

    /// Joins the alternatives for the same property.
    fn any(parts: impl Iterator<Item = Option<FilterKeys>>) -> Option<FilterKeys> {
        let (mut lists, mut others) = (BTreeMap::<Probe, Vec<ValueHash>>::new(), Vec::new());
        let mut width = 0;
        for part in parts {
            let part = part?;
            width += part.width();
            match part {
                _ if width > ALTERNATIVES_MAX => return None,
                FilterKeys::OneOf(probe, hashes) => lists.entry(probe).or_default().extend(hashes),
                FilterKeys::All(_) | FilterKeys::Any(_) => others.push(part),
            }
        }
        for (probe, hashes) in lists {
            others.extend(FilterKeys::one_of(probe, hashes));
        }
        FilterKeys::join(others, FilterKeys::Any)
    }

    fn join(
        mut parts: Vec<FilterKeys>,
        join: fn(Box<[FilterKeys]>) -> FilterKeys,
    ) -> Option<FilterKeys> {
        match parts.len() {
            0 | 1 => parts.pop(),
            _ => Some(join(parts.into())),
        }
    }

    /// The most keys under which an index can keep the filter.
    pub(super) fn width(&self) -> usize {
        match self {
            FilterKeys::OneOf(_, hashes) => hashes.len(),
            FilterKeys::All(parts) => parts.iter().map(FilterKeys::width).fold(0, usize::max),
            FilterKeys::Any(parts) => parts.iter().map(FilterKeys::width).sum(),
        }
    }

    /// The memory of boxed keys.
    pub(super) fn memory_bytes(&self) -> u64 {
        allocated(size_of::<FilterKeys>())
            + match self {
                FilterKeys::OneOf(probe, hashes) => {
                    probe.memory_bytes() + allocated(size_of_val(&**hashes))
                }
                FilterKeys::All(parts) | FilterKeys::Any(parts) => {
                    parts.iter().map(FilterKeys::memory_bytes).sum()
                }
            }
    }
}

/// The value of an operand that is written out.
fn constant(operand: &Operand) -> Option<Value<'_>> {
    match operand {
        Operand::Literal(literal) => Some(literal.value()),
        Operand::Negate(inner) => constant(inner).map(negate),
        _ => None,
    }
}
