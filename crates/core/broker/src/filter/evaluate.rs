//! Evaluates a predicate on the properties of a message.

use super::arithmetic::{compute, compute_numeric, negate, to_text};
use super::compare::{compare, matches_header};
use super::like::{self, SCANNED_BYTES_PER_STEP};
use super::{Arithmetic, FilterLimits, HeaderMatch, HeaderRule, Operand, Predicate};
use crate::budget::{OutOfSteps, StepBudget};
use crate::id::Millis;
use crate::properties::{Properties, Value};

/// The usual steps of an evaluation: enough for the nodes of any filter, and some milliseconds for texts.
const STEPS: u64 = (FilterLimits::STORED.nodes * STEPS_PER_NODE) as u64 + (1 << 20);
/// Further steps for each byte of the longest value that it reads.
const STEPS_PER_BYTE: u64 = 16;
/// What each node costs, apart from its texts.
const STEPS_PER_NODE: usize = 16;
/// Reading a shorter value costs no more than a node.
const FREE_BYTES_MAX: usize = 256;

/// The steps that one evaluation may take.
#[derive(Clone, Copy, Debug)]
pub struct FilterAllowance {
    steps: u64,
    /// Further steps for each byte of the longest value that it reads.
    steps_per_byte: u64,
}

impl FilterAllowance {
    pub const FULL: FilterAllowance = FilterAllowance {
        steps: STEPS,
        steps_per_byte: STEPS_PER_BYTE,
    };
    /// Enough for a filter of a few lines, on values of a few kilobytes.
    pub const SMALL: FilterAllowance = FilterAllowance {
        steps: 2048,
        steps_per_byte: 0,
    };
}

/// A text that should be a number is not one, or the steps are used up. The message does not match.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct EvaluationFailed;

impl From<OutOfSteps> for EvaluationFailed {
    fn from(_: OutOfSteps) -> EvaluationFailed {
        EvaluationFailed
    }
}

/// One evaluation of a predicate.
struct FilterEvaluation<'a> {
    properties: &'a dyn Properties,
    allowance: FilterAllowance,
    budget: StepBudget,
    now: Option<Millis>,
}

impl<'a> FilterEvaluation<'a> {
    fn new(properties: &'a dyn Properties, allowance: FilterAllowance) -> FilterEvaluation<'a> {
        FilterEvaluation {
            properties,
            allowance,
            budget: StepBudget::new(allowance.steps),
            now: None,
        }
    }

    /// Pays for one pass over the value, which suffices to compare or convert it.
    #[inline]
    fn read(&mut self, name: &str) -> Result<Option<Value<'a>>, EvaluationFailed> {
        let value = self.properties.property(name);
        if let Some(bytes) = value.and_then(Value::as_bytes)
            && bytes.len() > FREE_BYTES_MAX
        {
            let for_bytes = self.allowance.steps_per_byte * bytes.len() as u64;
            self.budget.raise(self.allowance.steps + for_bytes);
            self.budget.spend(bytes.len() / SCANNED_BYTES_PER_STEP)?;
        }
        Ok(value)
    }
}

/// A value borrowed from the predicate or the message, or a computed text.
#[derive(Debug)]
pub(super) enum EvaluatedValue<'a> {
    Value(Value<'a>),
    Joined(String),
}

impl EvaluatedValue<'_> {
    pub(super) const UNKNOWN: Self = EvaluatedValue::Value(Value::Null);

    pub(super) fn value(&self) -> Value<'_> {
        match self {
            EvaluatedValue::Value(value) => *value,
            EvaluatedValue::Joined(text) => Value::Text(text),
        }
    }

    fn is_unknown(&self) -> bool {
        self.value() == Value::Null
    }
}

impl Predicate {
    /// Returns true only if the predicate is true. Unknown and failed evaluations do not match.
    pub fn matches(&self, properties: &dyn Properties) -> bool {
        self.try_matches(properties) == Ok(true)
    }

    /// The same, but fails if the evaluation has used up its steps.
    pub fn try_matches(&self, properties: &dyn Properties) -> Result<bool, OutOfSteps> {
        self.try_matches_at(properties, None)
    }

    /// The same, with a value for [`Operand::Now`].
    pub fn try_matches_at(
        &self,
        properties: &dyn Properties,
        now: Option<Millis>,
    ) -> Result<bool, OutOfSteps> {
        self.try_matches_within(properties, now, FilterAllowance::FULL, &mut 0)
    }

    /// The same, and adds its steps to `spent`. The event loop uses only this, to know when others must get a turn.
    pub fn try_matches_within(
        &self,
        properties: &dyn Properties,
        now: Option<Millis>,
        allowance: FilterAllowance,
        spent: &mut u64,
    ) -> Result<bool, OutOfSteps> {
        let mut run = FilterEvaluation {
            now,
            ..FilterEvaluation::new(properties, allowance)
        };
        let truth = self.truth(&mut run);
        *spent += run.budget.spent();
        match truth {
            Err(EvaluationFailed) if run.budget.left() == 0 => Err(OutOfSteps),
            truth => Ok(truth == Ok(Some(true))),
        }
    }

    fn truth(&self, run: &mut FilterEvaluation<'_>) -> Result<Option<bool>, EvaluationFailed> {
        run.budget.spend(STEPS_PER_NODE)?;
        match self {
            Predicate::Constant(truth) => Ok(*truth),
            Predicate::Not(inner) => Ok(inner.truth(run)?.map(|truth| !truth)),
            Predicate::And(parts) => first_of(parts, false, run),
            Predicate::Or(parts) => first_of(parts, true, run),
            Predicate::Compare {
                left,
                comparison,
                right,
                text_comparison: texts,
            } => {
                let left = left.evaluate(run)?;
                // The right side is not evaluated, so it cannot fail.
                if left.is_unknown() && !comparison.is_equality() {
                    return Ok(None);
                }
                let right = right.evaluate(run)?;
                compare(left.value(), *comparison, right.value(), *texts)
            }
            Predicate::Holds(operand) => Ok(match operand.evaluate(run)?.value() {
                Value::Null => None,
                value => Some(value == Value::Bool(true)),
            }),
            Predicate::Like {
                operand,
                pattern,
                escape,
            } => Ok(match operand.evaluate(run)?.value() {
                Value::Null => None,
                Value::Text(text) => Some(like::matches(text, pattern, *escape, &mut run.budget)?),
                Value::Bool(_)
                | Value::Int(_)
                | Value::Long(_)
                | Value::Float(_)
                | Value::Double(_)
                | Value::Bytes(_)
                | Value::Structure(_)
                | Value::Other => Some(false),
            }),
            Predicate::In { operand, texts } => Ok(match operand.evaluate(run)?.value() {
                Value::Text(text) => {
                    run.budget.spend(texts.count())?;
                    Some(texts.iter().any(|member| *member == *text))
                }
                Value::Null
                | Value::Bool(_)
                | Value::Int(_)
                | Value::Long(_)
                | Value::Float(_)
                | Value::Double(_)
                | Value::Bytes(_)
                | Value::Structure(_)
                | Value::Other => None,
            }),
            Predicate::IsUnknown(operand) => Ok(Some(operand.evaluate(run)?.is_unknown())),
            Predicate::Headers { rule, criteria } => {
                let deciding = *rule == HeaderRule::Any;
                for one in criteria {
                    run.budget.spend(STEPS_PER_NODE)?;
                    if one.is_met(run)? == deciding {
                        return Ok(Some(deciding));
                    }
                }
                Ok(Some(!deciding))
            }
        }
    }
}

/// Evaluates the parts in order until one decides the result. If none does, the result is unknown
/// if any part is unknown.
fn first_of(
    parts: &[Predicate],
    deciding: bool,
    run: &mut FilterEvaluation<'_>,
) -> Result<Option<bool>, EvaluationFailed> {
    let mut truth = Some(!deciding);
    for part in parts {
        match part.truth(run)? {
            Some(decided) if decided == deciding => return Ok(Some(deciding)),
            Some(_) => {}
            None => truth = None,
        }
    }
    Ok(truth)
}

impl Operand {
    fn evaluate<'a, 'p: 'a>(
        &'a self,
        run: &mut FilterEvaluation<'p>,
    ) -> Result<EvaluatedValue<'a>, EvaluationFailed> {
        run.budget.spend(STEPS_PER_NODE)?;
        match self {
            Operand::Literal(literal) => Ok(EvaluatedValue::Value(literal.value())),
            Operand::Property(name) => Ok(EvaluatedValue::Value(
                run.read(name)?.unwrap_or(Value::Null),
            )),
            Operand::PropertyText(name) => Ok(match run.read(name)? {
                None | Some(Value::Null) => EvaluatedValue::UNKNOWN,
                Some(Value::Text(text)) => EvaluatedValue::Value(Value::Text(text)),
                Some(other) => match to_text(other) {
                    Some(text) => EvaluatedValue::Joined(text.into_owned()),
                    None => EvaluatedValue::Value(Value::Other),
                },
            }),
            Operand::Truth(predicate) => Ok(EvaluatedValue::Value(
                predicate.truth(run)?.map_or(Value::Null, Value::Bool),
            )),
            Operand::Negate(inner) => {
                Ok(EvaluatedValue::Value(negate(inner.evaluate(run)?.value())))
            }
            Operand::Arithmetic {
                left,
                operator,
                right,
            } => {
                let (left, right) = (left.evaluate(run)?, right.evaluate(run)?);
                if left.is_unknown() || right.is_unknown() {
                    return Ok(EvaluatedValue::UNKNOWN);
                }
                if let (Value::Text(text), Arithmetic::Add) = (left.value(), operator) {
                    // A step for each byte, so that the budget also limits the memory.
                    let appended = right.value().as_bytes().map_or(0, <[u8]>::len);
                    run.budget.spend(text.len() + appended)?;
                }
                Ok(compute(left, *operator, &right))
            }
            Operand::Numeric {
                left,
                operator,
                right,
            } => {
                let (left, right) = (left.evaluate(run)?, right.evaluate(run)?);
                let result = compute_numeric(left.value(), *operator, right.value());
                Ok(result.map_or(EvaluatedValue::UNKNOWN, EvaluatedValue::Value))
            }
            Operand::OnlyText(inner) => Ok(match inner.evaluate(run)? {
                EvaluatedValue::Value(Value::Bytes(bytes)) => {
                    EvaluatedValue::Value(str::from_utf8(bytes).map_or(Value::Null, Value::Text))
                }
                text @ (EvaluatedValue::Value(Value::Text(_)) | EvaluatedValue::Joined(_)) => text,
                EvaluatedValue::Value(_) => EvaluatedValue::UNKNOWN,
            }),
            Operand::Now => {
                let now = run.now.and_then(|now| i64::try_from(now.0).ok());
                Ok(EvaluatedValue::Value(now.map_or(Value::Null, Value::Long)))
            }
        }
    }
}

impl HeaderMatch {
    fn is_met(&self, run: &mut FilterEvaluation<'_>) -> Result<bool, EvaluationFailed> {
        Ok(match (run.read(&self.name)?, &self.value) {
            (None, _) => false,
            (Some(_), None) => true,
            (Some(found), Some(wanted)) => matches_header(wanted, found),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Comparison, Literal, TextComparison};
    use super::*;

    struct FilterTestMessage;

    impl Properties for FilterTestMessage {
        fn property(&self, name: &str) -> Option<Value<'_>> {
            match name {
                "i" => Some(Value::Int(5)),
                "s" => Some(Value::Text("blue")),
                "t" => Some(Value::Bool(true)),
                "f" => Some(Value::Bool(false)),
                "d" => Some(Value::Double(2.5)),
                "null" => Some(Value::Null),
                "table" => Some(Value::Other),
                _ => None,
            }
        }
    }

    fn p(name: &str) -> Operand {
        Operand::property(name)
    }

    fn int(number: i32) -> Operand {
        Operand::Literal(Literal::Int(number))
    }

    fn check(predicate: Predicate, truth: Result<Option<bool>, EvaluationFailed>) {
        let mut run = FilterEvaluation::new(&FilterTestMessage, FilterAllowance::FULL);
        assert_eq!(predicate.truth(&mut run), truth, "{predicate:?}");
        assert_eq!(
            predicate.matches(&FilterTestMessage),
            truth == Ok(Some(true))
        );
    }

    #[test]
    fn logic_has_three_values() {
        let all = [Some(true), Some(false), None];
        for a in all {
            check(Predicate::Constant(a).negated(), Ok(a.map(|truth| !truth)));
            for b in all {
                let and = match (a, b) {
                    (Some(false), _) | (_, Some(false)) => Some(false),
                    (Some(true), Some(true)) => Some(true),
                    (None, _) | (_, None) => None,
                };
                let or = match (a, b) {
                    (Some(true), _) | (_, Some(true)) => Some(true),
                    (Some(false), Some(false)) => Some(false),
                    (None, _) | (_, None) => None,
                };
                check(Predicate::Constant(a).and(Predicate::Constant(b)), Ok(and));
                check(Predicate::Constant(a).or(Predicate::Constant(b)), Ok(or));
            }
        }
        check(Predicate::And(vec![]), Ok(Some(true)));
        check(Predicate::Or(vec![]), Ok(Some(false)));
    }

    #[test]
    fn every_predicate_is_evaluated() {
        use Comparison::*;
        let compare = Predicate::compare;
        let like = |operand, pattern: &str| Predicate::Like {
            operand,
            pattern: pattern.into(),
            escape: None,
        };
        let within = |operand| Predicate::In {
            operand,
            texts: ["red", "blue"].into_iter().collect(),
        };
        check(compare(p("i"), Equal, int(5)), Ok(Some(true)));
        check(compare(p("none"), NotEqual, int(5)), Ok(None));
        check(compare(int(5), NotEqual, p("none")), Ok(Some(true)));
        check(compare(p("null"), Equal, int(5)), Ok(None));
        check(Predicate::Holds(p("t")), Ok(Some(true)));
        check(Predicate::Holds(p("f")), Ok(Some(false)));
        check(Predicate::Holds(p("s")), Ok(Some(false)));
        check(Predicate::Holds(p("none")), Ok(None));
        check(like(p("s"), "bl%"), Ok(Some(true)));
        check(like(p("i"), "%").negated(), Ok(Some(true)));
        check(like(p("none"), "%").negated(), Ok(None));
        check(within(p("s")), Ok(Some(true)));
        check(within(p("i")).negated(), Ok(None));
        check(within(p("none")), Ok(None));
        check(Predicate::IsUnknown(p("none")), Ok(Some(true)));
        check(Predicate::IsUnknown(p("null")), Ok(Some(true)));
        check(Predicate::IsUnknown(p("table")), Ok(Some(false)));
        check(Predicate::IsUnknown(p("i")).negated(), Ok(Some(true)));
        // "not i" is a truth value, and a truth value does not equal a number.
        let not_i = Operand::Truth(Box::new(Predicate::Holds(p("i")).negated()));
        check(compare(not_i, Equal, int(5)), Ok(Some(false)));
    }

    #[test]
    fn invalid_operations_are_unknown() {
        use Arithmetic::*;
        let equal = |left, right| Predicate::compare(left, Comparison::Equal, right);
        let sum = Operand::arithmetic;
        let minus = |operand| Operand::Negate(Box::new(operand));
        let ten = || equal(sum(p("i"), Multiply, int(2)), int(10));
        check(ten(), Ok(Some(true)));
        check(
            equal(sum(p("s"), Add, p("i")), Operand::text("blue5")),
            Ok(Some(true)),
        );
        check(equal(sum(p("none"), Add, int(1)), int(1)), Ok(None));
        check(equal(sum(int(1), Add, p("none")), int(1)), Ok(None));
        check(equal(minus(p("i")), int(-5)), Ok(Some(true)));
        check(equal(minus(p("s")), int(-5)), Ok(None));
        let product = || equal(sum(p("s"), Multiply, int(2)), int(10));
        check(product(), Ok(None));
        check(product().negated(), Ok(None));
        check(product().or(ten()), Ok(Some(true)));
    }

    #[test]
    fn a_text_that_is_not_a_number_fails_the_evaluation() {
        let above = |name: &str, texts| Predicate::Compare {
            left: Operand::PropertyText(name.into()),
            comparison: Comparison::Greater,
            right: int(1),
            text_comparison: texts,
        };
        let always = || Predicate::Constant(Some(true));
        check(above("i", TextComparison::NumericOnly), Ok(Some(true)));
        check(above("none", TextComparison::NumericOnly), Ok(None));
        check(above("s", TextComparison::Converted), Ok(Some(false)));
        check(
            above("s", TextComparison::NumericOnly),
            Err(EvaluationFailed),
        );
        check(
            above("s", TextComparison::NumericOnly).negated(),
            Err(EvaluationFailed),
        );
        check(
            above("s", TextComparison::NumericOnly).or(always()),
            Err(EvaluationFailed),
        );
        check(
            always().or(above("s", TextComparison::NumericOnly)),
            Ok(Some(true)),
        );
        let failing = Operand::Truth(Box::new(above("s", TextComparison::NumericOnly)));
        check(
            Predicate::compare(p("none"), Comparison::Less, failing),
            Ok(None),
        );
    }

    /// Each property is this text.
    struct LongTextMessage(String);

    impl Properties for LongTextMessage {
        fn property(&self, _name: &str) -> Option<Value<'_>> {
            Some(Value::Text(&self.0))
        }
    }

    #[test]
    fn the_work_on_a_long_text_is_in_proportion_to_it() {
        let like = |pattern: &str| Predicate::Like {
            operand: p("s"),
            pattern: pattern.into(),
            escape: None,
        };
        let doubled =
            |operand: Operand, _| Operand::arithmetic(operand.clone(), Arithmetic::Add, operand);
        let joined = |doublings| Predicate::IsUnknown((0..doublings).fold(p("s"), doubled));
        let any_of = |count, one: Predicate| Predicate::Or(vec![one; count]);
        for bytes in [20_000, 200_000] {
            let message = LongTextMessage("a".repeat(bytes));
            for (predicate, truth) in [
                (any_of(50, like("%b%")), Ok(Some(false))),
                (any_of(2000, like("%b%")), Err(EvaluationFailed)),
                (like("%a_b%"), Ok(Some(false))),
                (
                    like(&format!("%{}b%", "a_".repeat(100))),
                    Err(EvaluationFailed),
                ),
                (joined(2), Ok(Some(false))),
                (joined(10), Err(EvaluationFailed)),
            ] {
                let mut run = FilterEvaluation::new(&message, FilterAllowance::FULL);
                assert_eq!(predicate.truth(&mut run), truth);
                assert!(run.budget.spent() <= STEPS + STEPS_PER_BYTE * bytes as u64);
            }
        }
    }

    #[test]
    fn properties_are_converted_to_text() {
        let is = |name: &str, text| {
            let property = Operand::PropertyText(name.into());
            Predicate::compare(property, Comparison::Equal, Operand::text(text))
        };
        check(is("i", "5"), Ok(Some(true)));
        check(is("d", "2.5"), Ok(Some(true)));
        check(is("t", "true"), Ok(Some(true)));
        check(is("s", "blue"), Ok(Some(true)));
        check(is("null", "null"), Ok(None));
        check(is("table", "x"), Ok(Some(false)));
    }

    #[test]
    fn headers_match_all_or_any() {
        let one = |name: &str, value| HeaderMatch {
            name: name.into(),
            value,
        };
        let met = || one("i", Some(Literal::Long(5)));
        let missed = || one("i", Some(Literal::Double(5.0)));
        for (rule, criteria, truth) in [
            (HeaderRule::All, vec![], true),
            (HeaderRule::Any, vec![], false),
            (HeaderRule::All, vec![met()], true),
            (HeaderRule::All, vec![met(), missed()], false),
            (HeaderRule::Any, vec![missed(), met()], true),
            (HeaderRule::Any, vec![missed()], false),
            (
                HeaderRule::All,
                vec![one("table", None), one("null", None)],
                true,
            ),
            (HeaderRule::All, vec![one("none", None)], false),
        ] {
            check(Predicate::Headers { rule, criteria }, Ok(Some(truth)));
        }
        let text = |text: &str| Literal::Text(text.into());
        check(Predicate::differs("s", text("blue")), Ok(Some(false)));
        check(Predicate::differs("s", text("red")), Ok(Some(true)));
        check(Predicate::differs("none", text("red")), Ok(Some(true)));
    }
}
