//! Filters and messages for tests, with the values at which comparisons of mixed types have their edges.

use std::sync::LazyLock;

use support::Rng;

use super::{Comparison, HeaderMatch, HeaderRule, Literal, Operand, Predicate, TextComparison};
use crate::properties::{Properties, Value};

const NAMES: [&str; 3] = ["a", "b", "c"];
const TEXT_COMPARISONS: [TextComparison; 4] = [
    TextComparison::Strict,
    TextComparison::Converted,
    TextComparison::NumericOnly,
    TextComparison::Standard,
];
const FLOAT_END: i32 = 1 << 24;
const DOUBLE_END: i64 = 1 << 53;

static LITERALS: LazyLock<Vec<Literal>> = LazyLock::new(|| {
    let texts = "x,,5,+5,-5,05, 5.0f,5.0,0,-0,0.1,true,TRUE,false,NaN,16777217,9007199254740993";
    // The first two have the same hash.
    let long = ["1", "2"].map(|middle| format!("{0}{middle}{0}", "y".repeat(300)));
    let texts = texts.split(',').map(String::from).chain(long);
    let texts = texts.chain([format!("{}5", "0".repeat(600))]);
    let mut all = Vec::from_iter(texts.map(|text| Literal::Text(text.into())));
    all.extend([0, 5, -5, FLOAT_END, FLOAT_END + 1].map(Literal::Int));
    all.extend([5, DOUBLE_END, DOUBLE_END + 1].map(Literal::Long));
    all.extend([0.0, -0.0, 0.1, 5.0, f64::NAN, -f64::NAN, DOUBLE_END as f64].map(Literal::Double));
    all.extend([Literal::Null, Literal::Bool(false), Literal::Bool(true)]);
    all.extend([b"x", b"5"].map(|bytes| Literal::Bytes((*bytes).into())));
    all.push(Literal::Structure((*b"x").into()));
    all
});

static VALUES: LazyLock<Vec<Option<Value<'static>>>> = LazyLock::new(|| {
    let floats = [0.1, 5.0, FLOAT_END as f32, DOUBLE_END as f32, f32::NAN];
    let floats = floats.map(|number| Value::Float(number.into()));
    let values = LITERALS.iter().map(Literal::value).chain(floats);
    values.map(Some).chain([Some(Value::Other), None]).collect()
});

/// The properties `a`, `b` and `c`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SampleMessage(pub [Option<Value<'static>>; 3]);

impl SampleMessage {
    pub fn random(rng: &mut Rng) -> SampleMessage {
        SampleMessage(NAMES.map(|_| pick(rng, &VALUES)))
    }

    pub fn of_each_value() -> impl Iterator<Item = SampleMessage> {
        VALUES.iter().map(|value| SampleMessage([*value; 3]))
    }
}

impl Properties for SampleMessage {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        self.0[NAMES.iter().position(|known| *known == name)?]
    }
}

fn pick<T: Clone>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.index(choices.len())].clone()
}

fn properties(name: &str) -> [Operand; 2] {
    [Operand::property(name), Operand::PropertyText(name.into())]
}

fn equal(left: Operand, right: Operand, text_comparison: TextComparison) -> Predicate {
    Predicate::Compare {
        left,
        comparison: Comparison::Equal,
        right,
        text_comparison,
    }
}

/// Every way to compare the property `a` with each literal.
pub(crate) fn equalities() -> Vec<Predicate> {
    let mut all = Vec::from(properties("a").map(Predicate::Holds));
    for literal in LITERALS.iter() {
        let written = Operand::Literal(literal.clone());
        for constant in [Operand::Negate(Box::new(written.clone())), written] {
            for property in properties("a") {
                for texts in TEXT_COMPARISONS {
                    all.push(equal(property.clone(), constant.clone(), texts));
                    all.push(equal(constant.clone(), property.clone(), texts));
                }
            }
        }
        let (name, value) = ("a".into(), Some(literal.clone()));
        let (rule, criteria) = (HeaderRule::All, vec![HeaderMatch { name, value }]);
        all.push(Predicate::Headers { rule, criteria });
    }
    all
}

pub(crate) fn random_filter(rng: &mut Rng, depth: u32) -> Predicate {
    let name = pick(rng, &NAMES);
    let property = pick(rng, &properties(name));
    let literal = Operand::Literal(pick(rng, &LITERALS));
    let count = 0..rng.below(4);
    match rng.below(if depth == 0 { 10 } else { 19 }) {
        0..5 => equal(property, literal, pick(rng, &TEXT_COMPARISONS)),
        5 => Predicate::compare(property, Comparison::Less, literal),
        6 => Predicate::Constant(pick(rng, &[None, Some(false), Some(true)])),
        7 => Predicate::In {
            operand: property,
            texts: count.map(|_| pick(rng, &["x", "5", "true"])).collect(),
        },
        8..10 => {
            let rule = pick(rng, &[HeaderRule::All, HeaderRule::Any]);
            let criterion = |_| HeaderMatch {
                name: pick(rng, &NAMES).into(),
                value: (rng.below(4) > 0).then(|| pick(rng, &LITERALS)),
            };
            let criteria = count.map(criterion).collect();
            Predicate::Headers { rule, criteria }
        }
        10..14 => Predicate::And(count.map(|_| random_filter(rng, depth - 1)).collect()),
        14..18 => Predicate::Or(count.map(|_| random_filter(rng, depth - 1)).collect()),
        _ => random_filter(rng, depth - 1).negated(),
    }
}
