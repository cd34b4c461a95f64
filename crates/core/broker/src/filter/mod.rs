//! Filters: one predicate tree for all filter languages, evaluated on the
//! [`Properties`](crate::properties::Properties) of a message.
//!
//! Front ends parse their filter language into a [`Predicate`]; only routing and dispatch evaluate
//! it. Logic has three values. A missing or null property makes most operations *unknown*, and so
//! does arithmetic on values that are not numbers. A message matches only if the result is *true*.
//! If a text must be a number ([`TextComparison::NumericOnly`]) and is not, the whole evaluation
//! fails, and the message does not match, even below a negation.
//!
//! Invariants: evaluation allocates only to build texts. It recurses at most
//! [`FilterLimits::depth`] levels; a predicate from a client must first pass [`Predicate::check`].
//! Every later version must be able to decode a stored predicate.
//!
//! An evaluation has a budget of steps, in proportion to the longest value that it reads. If it needs
//! more, it fails, too.
//!
//! Where a message meets many filters, an [`index`] finds the few that must be evaluated.
//!
//! Caveat: texts are ordered by code point, not by UTF-16 unit.

mod arithmetic;
mod compare;
mod consumer_filter;
mod encode;
mod evaluate;
mod index;
mod keys;
mod like;
mod limits;
mod memory;
#[cfg(test)]
pub(crate) mod samples;
mod text_list;

use crate::properties::Value;

pub(crate) use consumer_filter::ConsumerFilter;
pub use evaluate::FilterAllowance;
pub(crate) use index::FilterIndex;
pub(crate) use keys::{FilterKeys, Probe, ValueHash};
pub use limits::{FilterLimits, OperandCopies};
pub use text_list::TextList;

/// A condition on the properties of a message.
#[derive(Clone, PartialEq, Debug)]
pub enum Predicate {
    /// `None` is unknown: it never matches, not even negated.
    Constant(Option<bool>),
    Not(Box<Predicate>),
    /// True if there are no parts.
    And(Vec<Predicate>),
    /// False if there are no parts.
    Or(Vec<Predicate>),
    Compare {
        left: Operand,
        comparison: Comparison,
        right: Operand,
        text_comparison: TextComparison,
    },
    /// Whether the operand is true; false if it is not a boolean, unknown if it is unknown.
    Holds(Operand),
    /// `%` matches any sequence of characters, `_` one character. `escape` makes these characters
    /// and itself literal. False if the operand is not a text.
    Like {
        operand: Operand,
        pattern: Box<str>,
        escape: Option<char>,
    },
    /// Whether the operand is one of the texts; unknown if it is not a text.
    In {
        operand: Operand,
        texts: TextList,
    },
    /// Whether the operand is unknown; always true or false.
    IsUnknown(Operand),
    /// Compares headers by value; a whole number never equals a fraction. Always true or false.
    Headers {
        rule: HeaderRule,
        criteria: Vec<HeaderMatch>,
    },
}

/// An expression with a value.
#[derive(Clone, PartialEq, Debug)]
pub enum Operand {
    Literal(Literal),
    Property(Box<str>),
    /// The property converted to text, for protocols whose properties are all texts.
    PropertyText(Box<str>),
    /// The result of a predicate as a value.
    Truth(Box<Predicate>),
    /// The negated number; unknown if the operand is not a number.
    Negate(Box<Operand>),
    Arithmetic {
        left: Box<Operand>,
        operator: Arithmetic,
        right: Box<Operand>,
    },
    /// Arithmetic only on numbers, in which whole numbers do not wrap. A division by zero is unknown, and so is the
    /// remainder of fractions.
    Numeric {
        left: Box<Operand>,
        operator: Arithmetic,
        right: Box<Operand>,
    },
    /// The operand if it is a text, or bytes in UTF-8; else unknown.
    OnlyText(Box<Operand>),
    /// The time of the evaluation, in milliseconds since 1970. Only the filter of a consumer knows it.
    Now,
}

/// A constant in a predicate.
#[derive(Clone, PartialEq, Debug)]
pub enum Literal {
    Null,
    Bool(bool),
    Int(i32),
    Long(i64),
    Double(f64),
    Text(Box<str>),
    Bytes(Box<[u8]>),
    /// A table or list in the encoding of its message format.
    Structure(Box<[u8]>),
}

/// How two values are compared. Values that are not comparable are unequal and have no order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// How a text is compared with a value of another type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TextComparison {
    /// The two are not comparable.
    Strict,
    /// The text is converted to the other type; if this fails, the two are not comparable.
    Converted,
    /// The same, but a failed conversion makes the whole evaluation fail. Two texts are ordered as
    /// numbers, but tested for equality as texts.
    NumericOnly,
    /// As `Strict`, with the rules of standard SQL: the result is unknown if either value is, and booleans have no
    /// order.
    Standard,
}

/// An operation on two numbers. `Add` also appends any value to a text on its left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    /// The result is always a double.
    Divide,
    /// The result is always a double.
    Remainder,
}

/// How many criteria must match.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HeaderRule {
    /// All criteria; matches every message if there are none.
    All,
    /// At least one; matches no message if there are none.
    Any,
}

/// A header that a message must have.
#[derive(Clone, PartialEq, Debug)]
pub struct HeaderMatch {
    pub name: Box<str>,
    /// With `None` or [`Literal::Null`], the header only has to exist.
    pub value: Option<Literal>,
}

impl Predicate {
    /// True if both are true. A chain of `and` stays flat, so it does not grow in depth.
    pub fn and(self, other: Predicate) -> Predicate {
        match self {
            Predicate::And(mut parts) => {
                parts.push(other);
                Predicate::And(parts)
            }
            first => Predicate::And(vec![first, other]),
        }
    }

    /// True if at least one is true. A chain of `or` stays flat.
    pub fn or(self, other: Predicate) -> Predicate {
        match self {
            Predicate::Or(mut parts) => {
                parts.push(other);
                Predicate::Or(parts)
            }
            first => Predicate::Or(vec![first, other]),
        }
    }

    /// The negation; unknown stays unknown.
    pub fn negated(self) -> Predicate {
        Predicate::Not(Box::new(self))
    }

    /// A comparison without text conversion.
    pub fn compare(left: Operand, comparison: Comparison, right: Operand) -> Predicate {
        Predicate::Compare {
            left,
            comparison,
            right,
            text_comparison: TextComparison::Strict,
        }
    }

    /// True if the property has another value or is missing. Subscribers use it to exclude their
    /// own messages.
    pub fn differs(name: &str, value: Literal) -> Predicate {
        let criteria = vec![HeaderMatch {
            name: name.into(),
            value: Some(value),
        }];
        Predicate::Headers {
            rule: HeaderRule::All,
            criteria,
        }
        .negated()
    }
}

impl Operand {
    pub fn property(name: &str) -> Operand {
        Operand::Property(name.into())
    }

    pub fn text(text: &str) -> Operand {
        Operand::Literal(Literal::Text(text.into()))
    }

    pub fn arithmetic(left: Operand, operator: Arithmetic, right: Operand) -> Operand {
        Operand::Arithmetic {
            left: Box::new(left),
            operator,
            right: Box::new(right),
        }
    }
}

impl Literal {
    pub fn value(&self) -> Value<'_> {
        match self {
            Literal::Null => Value::Null,
            Literal::Bool(value) => Value::Bool(*value),
            Literal::Int(value) => Value::Int(i64::from(*value)),
            Literal::Long(value) => Value::Long(*value),
            Literal::Double(value) => Value::Double(*value),
            Literal::Text(value) => Value::Text(value),
            Literal::Bytes(value) => Value::Bytes(value),
            Literal::Structure(value) => Value::Structure(value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::refusal::Refusal;

    #[test]
    fn oversized_predicates_are_refused() {
        let limits = FilterLimits { nodes: 8, depth: 4 };
        let leaf = || Predicate::Constant(Some(true));
        let refused = |limit| Err(Refusal::LimitReached { limit, max: 8 });
        assert_eq!(
            Predicate::And((0..7).map(|_| leaf()).collect()).check(limits),
            Ok(())
        );
        let wide = Predicate::And((0..8).map(|_| leaf()).collect());
        assert_eq!(wide.check(limits), refused("nodes in a filter"));
        let set = Predicate::In {
            operand: Operand::property("a"),
            texts: (0..7).map(|_| "x").collect(),
        };
        assert_eq!(set.check(limits), refused("nodes in a filter"));
        assert_eq!(leaf().negated().negated().negated().check(limits), Ok(()));
        let deep = leaf().negated().negated().negated().negated();
        assert_eq!(
            deep.check(limits),
            Err(Refusal::LimitReached {
                limit: "levels in a filter",
                max: 4
            })
        );
    }

    #[test]
    fn chains_stay_flat() {
        let chain = (0..1000)
            .map(|_| Predicate::Constant(None))
            .reduce(Predicate::and)
            .expect("a thousand parts");
        assert_eq!(
            chain.check(FilterLimits {
                nodes: 1001,
                depth: 2
            }),
            Ok(())
        );
    }
}
