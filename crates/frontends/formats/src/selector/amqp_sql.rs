//! Parses an `amqp:sql-filter` (Filter Expressions 1.0, section 6): the part that RabbitMQ has, with its results.
//!
//! Unlike in a selector, `NOT` applies to a whole comparison, comparisons do not chain, texts have an order, and `IN`
//! takes any expressions. A value that is no boolean is unknown as a condition. There is no `BETWEEN`.
//!
//! Caveat: a consumer evaluates a message once, so `UTC()` does not make a skipped message match later.

use broker::filter::{
    Arithmetic, Comparison, FilterLimits, Literal, Operand, OperandCopies, Predicate,
    TextComparison,
};

use super::amqp_lexer::{AmqpSqlToken, tokens};
use super::{TOO_DEEP, TOO_LARGE, Unparsable};

/// Each parenthesis or `NOT` is one level.
const NESTING_MAX: usize = FilterLimits::STORED.depth / 2;
const ESCAPE: char = '\\';

const COMPARISONS: [(&str, Comparison); 7] = [
    ("=", Comparison::Equal),
    ("<>", Comparison::NotEqual),
    ("!=", Comparison::NotEqual),
    ("<", Comparison::Less),
    ("<=", Comparison::LessOrEqual),
    (">", Comparison::Greater),
    (">=", Comparison::GreaterOrEqual),
];
const SIGNS: [(&str, Arithmetic); 2] = [("+", Arithmetic::Add), ("-", Arithmetic::Subtract)];
const FACTORS: [(&str, Arithmetic); 3] = [
    ("*", Arithmetic::Multiply),
    ("/", Arithmetic::Divide),
    ("%", Arithmetic::Remainder),
];

/// A condition is an [`Operand::Truth`].
type ParsedOperand = Result<Operand, Unparsable>;

pub(super) fn parse(text: &str) -> Result<Predicate, Unparsable> {
    let mut parser = AmqpSqlParser {
        tokens: &tokens(text)?,
        end: text.len(),
        nesting: 0,
        copies: OperandCopies::default(),
    };
    let found = parser.or()?;
    match parser.tokens {
        [] => parser.condition(found),
        _ => Err(parser.error("unexpected text after the filter")),
    }
}

struct AmqpSqlParser<'a> {
    /// Those that are left.
    tokens: &'a [(usize, AmqpSqlToken)],
    end: usize,
    nesting: usize,
    copies: OperandCopies,
}

impl AmqpSqlParser<'_> {
    fn error(&self, reason: &'static str) -> Unparsable {
        let at = self.tokens.first().map_or(self.end, |(at, _)| *at);
        Unparsable { at, reason }
    }

    /// Takes the next token if `read` accepts it.
    fn take_if<T>(&mut self, read: impl FnOnce(&AmqpSqlToken) -> Option<T>) -> Option<T> {
        let ((_, token), rest) = self.tokens.split_first()?;
        let found = read(token)?;
        self.tokens = rest;
        Some(found)
    }

    fn take(&mut self, wanted: &'static str) -> bool {
        self.take_one_of(&[(wanted, ())]).is_some()
    }

    fn take_one_of<T: Copy>(&mut self, table: &[(&'static str, T)]) -> Option<T> {
        self.take_if(|token| {
            let found = table
                .iter()
                .find(|(text, _)| *token == AmqpSqlToken::Fixed(text));
            found.map(|(_, value)| *value)
        })
    }

    fn expect(&mut self, wanted: &'static str, reason: &'static str) -> Result<(), Unparsable> {
        self.take(wanted)
            .then_some(())
            .ok_or_else(|| self.error(reason))
    }

    fn text(&mut self) -> Result<Box<str>, Unparsable> {
        let text = self.take_if(|token| match token {
            AmqpSqlToken::Literal(Literal::Text(text)) => Some(text.clone()),
            AmqpSqlToken::Literal(_) | AmqpSqlToken::Fixed(_) | AmqpSqlToken::Name(_) => None,
        });
        text.ok_or_else(|| self.error("a text in quotes is expected"))
    }

    fn nested(&mut self, rule: fn(&mut Self) -> ParsedOperand) -> ParsedOperand {
        self.nesting += 1;
        if self.nesting > NESTING_MAX {
            return Err(self.error(TOO_DEEP));
        }
        let found = rule(self)?;
        self.nesting -= 1;
        Ok(found)
    }

    fn copy(&mut self, operand: &Operand) -> ParsedOperand {
        let copy = self.copies.copy(operand);
        copy.map_err(|_| self.error(TOO_LARGE))
    }

    fn condition(&mut self, operand: Operand) -> Result<Predicate, Unparsable> {
        if let Operand::Truth(predicate) = operand {
            return Ok(*predicate);
        }
        let boolean = |truth| Operand::Literal(Literal::Bool(truth));
        let is_true = compared(self.copy(&operand)?, Comparison::Equal, boolean(true));
        let is_not_false = compared(operand, Comparison::NotEqual, boolean(false));
        Ok(is_true.or(is_not_false.and(Predicate::Constant(None))))
    }

    fn or(&mut self) -> ParsedOperand {
        self.joined("OR", Predicate::or, |parser| {
            parser.joined("AND", Predicate::and, Self::not)
        })
    }

    fn joined(
        &mut self,
        keyword: &'static str,
        join: fn(Predicate, Predicate) -> Predicate,
        part: fn(&mut Self) -> ParsedOperand,
    ) -> ParsedOperand {
        let mut left = part(self)?;
        while self.take(keyword) {
            let right = part(self)?;
            left = truth(join(self.condition(left)?, self.condition(right)?));
        }
        Ok(left)
    }

    fn not(&mut self) -> ParsedOperand {
        if !self.take("NOT") {
            return self.comparison();
        }
        let inner = self.nested(Self::not)?;
        Ok(truth(self.condition(inner)?.negated()))
    }

    fn comparison(&mut self) -> ParsedOperand {
        let left = self.sum()?;
        if let Some(comparison) = self.take_one_of(&COMPARISONS) {
            return Ok(truth(compared(left, comparison, self.sum()?)));
        }
        let tests_null = matches!(left, Operand::Property(_)) && self.take("IS");
        let is_negated = self.take("NOT");
        let found = if tests_null {
            self.expect("NULL", "NULL is expected")?;
            Predicate::IsUnknown(left)
        } else if self.take("LIKE") {
            like(left, self.pattern()?)
        } else if self.take("IN") {
            self.is_in(&left)?
        } else if is_negated {
            return Err(self.error("LIKE or IN is expected after NOT"));
        } else {
            return Ok(left);
        };
        Ok(truth(if is_negated { found.negated() } else { found }))
    }

    /// The pattern with [`ESCAPE`] in place of its own escape character, which makes any character literal.
    fn pattern(&mut self) -> Result<String, Unparsable> {
        let written = self.text()?;
        let mut escape = None;
        if self.take("ESCAPE") {
            let letter = self.text()?.parse::<char>();
            escape = Some(letter.map_err(|_| self.error("ESCAPE takes one character"))?);
        }
        let (mut pattern, mut letters) = (String::new(), written.chars());
        while let Some(letter) = letters.next() {
            if Some(letter) == escape {
                let next = letters
                    .next()
                    .ok_or_else(|| self.error("the pattern ends with its escape character"))?;
                push_literally(&mut pattern, next);
            } else if matches!(letter, '%' | '_') {
                pattern.push(letter);
            } else {
                push_literally(&mut pattern, letter);
            }
        }
        match pattern.contains(|letter: char| letter.is_ascii_control()) {
            true => Err(self.error("control character in a pattern")),
            false => Ok(pattern),
        }
    }

    /// Unknown only if `left` is: an unknown item is unequal.
    fn is_in(&mut self, left: &Operand) -> Result<Predicate, Unparsable> {
        self.expect("(", "( is expected")?;
        let mut items = Vec::new();
        while items.is_empty() || self.take(",") {
            items.push(Predicate::compare(
                self.copy(left)?,
                Comparison::Equal,
                self.sum()?,
            ));
        }
        self.expect(")", ") is expected")?;
        // These comparisons find two unknown values equal.
        let is_known = Predicate::IsUnknown(self.copy(left)?).negated();
        let unknown = Predicate::IsUnknown(self.copy(left)?).and(Predicate::Constant(None));
        Ok(is_known.and(Predicate::Or(items)).or(unknown))
    }

    fn sum(&mut self) -> ParsedOperand {
        self.arithmetic(&SIGNS, |parser| parser.arithmetic(&FACTORS, Self::signed))
    }

    fn arithmetic(
        &mut self,
        operators: &[(&'static str, Arithmetic)],
        part: fn(&mut Self) -> ParsedOperand,
    ) -> ParsedOperand {
        let mut left = part(self)?;
        while let Some(operator) = self.take_one_of(operators) {
            left = numeric(left, operator, part(self)?);
            // Each operator adds a level.
            left.check(FilterLimits::STORED)
                .map_err(|_| self.error(TOO_LARGE))?;
        }
        Ok(left)
    }

    fn signed(&mut self) -> ParsedOperand {
        match self.take_one_of(&SIGNS) {
            Some(sign) => Ok(numeric(
                Operand::Literal(Literal::Long(0)),
                sign,
                self.primary()?,
            )),
            None => self.primary(),
        }
    }

    fn primary(&mut self) -> ParsedOperand {
        let found = if self.take("(") {
            self.nested(Self::or)?
        } else if self.take("UTC") {
            self.expect("(", "( is expected")?;
            Operand::Now
        } else {
            let value = self.take_if(|token| match token {
                AmqpSqlToken::Name(name) => Some(Operand::property(name)),
                AmqpSqlToken::Literal(literal) => Some(Operand::Literal(literal.clone())),
                AmqpSqlToken::Fixed(_) => None,
            });
            return value.ok_or_else(|| self.error("a value is expected"));
        };
        self.expect(")", ") is expected")?;
        Ok(found)
    }
}

fn truth(predicate: Predicate) -> Operand {
    Operand::Truth(Box::new(predicate))
}

fn numeric(left: Operand, operator: Arithmetic, right: Operand) -> Operand {
    let (left, right) = (Box::new(left), Box::new(right));
    Operand::Numeric {
        left,
        operator,
        right,
    }
}

pub(super) fn compared(left: Operand, comparison: Comparison, right: Operand) -> Predicate {
    let text_comparison = TextComparison::Standard;
    Predicate::Compare {
        left,
        comparison,
        right,
        text_comparison,
    }
}

/// Unknown if the operand is no text.
pub(super) fn like(operand: Operand, pattern: String) -> Predicate {
    Predicate::Like {
        operand: Operand::OnlyText(Box::new(operand)),
        pattern: pattern.into(),
        escape: Some(ESCAPE),
    }
}

/// Appends a character to a pattern for [`like`], so that it is no wildcard.
pub(super) fn push_literally(pattern: &mut String, letter: char) {
    if matches!(letter, '%' | '_' | ESCAPE) {
        pattern.push(ESCAPE);
    }
    pattern.push(letter);
}
