//! Recursive-descent parser with one function per grammar rule.
//!
//! It checks the size of the predicate as it grows: before it copies an operand, and whenever a chain of
//! operators adds a level.

use broker::filter::{
    Arithmetic, Comparison, FilterLimits, Literal, Operand, OperandCopies, Predicate,
    TextComparison,
};

use super::lexer::{Keyword, PositionedToken, SelectorToken};
use super::{SelectorDialect, TOO_DEEP, TOO_LARGE, Unparsable};

/// Maximum nesting of rules; each parenthesis or sign is one level.
const NESTING_MAX: usize = FilterLimits::STORED.depth / 2;

/// The result of a grammar rule.
enum Expression {
    /// A truth value.
    Condition(Predicate),
    /// A literal from the text. Some rules refuse literals that make no sense there.
    Literal(Literal),
    /// Any other operand.
    Value(Operand),
}

pub(super) fn parse(
    tokens: &[PositionedToken],
    dialect: SelectorDialect,
    texts: TextComparison,
) -> Result<Predicate, Unparsable> {
    let mut parser = SelectorParser {
        tokens,
        next: 0,
        nesting: 0,
        copies: OperandCopies::default(),
        dialect,
        texts,
    };
    let found = parser.or()?;
    match (parser.peek(), dialect) {
        (None, _) => parser.condition(found),
        (Some(SelectorToken::Invalid(reason)), _) => Err(parser.error(reason)),
        // RocketMQ ignores the rest.
        (Some(_), SelectorDialect::RocketMq) => parser.condition(found),
        (Some(_), SelectorDialect::Jms) => Err(parser.error("unexpected text after the selector")),
    }
}

struct SelectorParser<'a> {
    tokens: &'a [PositionedToken],
    next: usize,
    nesting: usize,
    copies: OperandCopies,
    dialect: SelectorDialect,
    texts: TextComparison,
}

impl SelectorParser<'_> {
    fn error(&self, reason: &'static str) -> Unparsable {
        let last = self.tokens.last().map_or(0, |(at, _)| *at);
        let at = self.tokens.get(self.next).map_or(last, |(at, _)| *at);
        Unparsable { at, reason }
    }

    fn peek(&self) -> Option<&SelectorToken> {
        self.tokens.get(self.next).map(|(_, token)| token)
    }

    fn take(&mut self, wanted: &SelectorToken) -> bool {
        let found = self.peek() == Some(wanted);
        self.next += usize::from(found);
        found
    }

    fn take_keyword(&mut self, word: Keyword) -> bool {
        self.take(&SelectorToken::Keyword(word))
    }

    /// Takes the next token if the table contains it, and returns the mapped value.
    fn take_one_of<T: Copy>(&mut self, table: &[(SelectorToken, T)]) -> Option<T> {
        let token = self.peek()?;
        let (_, found) = table.iter().find(|(wanted, _)| wanted == token)?;
        self.next += 1;
        Some(*found)
    }

    fn expect(&mut self, wanted: &SelectorToken, reason: &'static str) -> Result<(), Unparsable> {
        if self.take(wanted) {
            Ok(())
        } else {
            Err(self.error(reason))
        }
    }

    fn text(&mut self) -> Result<Box<str>, Unparsable> {
        match self.peek() {
            Some(SelectorToken::Text(text)) => {
                let text = text.clone();
                self.next += 1;
                Ok(text)
            }
            _ => Err(self.error("a text in quotes is expected")),
        }
    }

    fn nested<T>(
        &mut self,
        rule: impl FnOnce(&mut Self) -> Result<T, Unparsable>,
    ) -> Result<T, Unparsable> {
        self.nesting += 1;
        if self.nesting > NESTING_MAX {
            return Err(self.error(TOO_DEEP));
        }
        let found = rule(self)?;
        self.nesting -= 1;
        Ok(found)
    }

    fn copy(&mut self, operand: &Operand) -> Result<Operand, Unparsable> {
        let copy = self.copies.copy(operand);
        copy.map_err(|_| self.error(TOO_LARGE))
    }

    /// Takes the result of an operator, which can be the left operand of the next one.
    fn chained(&self, result: Expression) -> Result<Expression, Unparsable> {
        let checked = match &result {
            Expression::Condition(predicate) => predicate.check(FilterLimits::STORED),
            Expression::Value(operand) => operand.check(FilterLimits::STORED),
            Expression::Literal(_) => Ok(()),
        };
        checked.map(|()| result).map_err(|_| self.error(TOO_LARGE))
    }

    /// A lone identifier is true if it holds a boolean true.
    fn condition(&self, expression: Expression) -> Result<Predicate, Unparsable> {
        match expression {
            Expression::Condition(predicate) => Ok(predicate),
            Expression::Value(operand @ (Operand::Property(_) | Operand::PropertyText(_))) => {
                Ok(Predicate::Holds(operand))
            }
            Expression::Literal(Literal::Bool(truth)) => Ok(Predicate::Constant(Some(truth))),
            Expression::Literal(Literal::Null) => Ok(Predicate::Constant(None)),
            Expression::Literal(_) | Expression::Value(_) => {
                Err(self.error("a condition is expected"))
            }
        }
    }

    fn or(&mut self) -> Result<Expression, Unparsable> {
        self.nested(|parser| {
            let mut left = parser.and()?;
            while parser.take_keyword(Keyword::Or) {
                let right = parser.and()?;
                left = Expression::Condition(parser.condition(left)?.or(parser.condition(right)?));
            }
            Ok(left)
        })
    }

    fn and(&mut self) -> Result<Expression, Unparsable> {
        let mut left = self.equality()?;
        while self.take_keyword(Keyword::And) {
            let right = self.equality()?;
            left = Expression::Condition(self.condition(left)?.and(self.condition(right)?));
        }
        Ok(left)
    }

    fn equality(&mut self) -> Result<Expression, Unparsable> {
        let signs = [
            (SelectorToken::Equal, Comparison::Equal),
            (SelectorToken::NotEqual, Comparison::NotEqual),
        ];
        let mut left = self.comparison()?;
        loop {
            let found = if let Some(comparison) = self.take_one_of(&signs) {
                let right = self.comparison()?;
                self.equal(left, comparison, right)?
            } else if self.take_keyword(Keyword::Is) {
                let is_known = self.take_keyword(Keyword::Not);
                self.expect(&SelectorToken::Keyword(Keyword::Null), "NULL is expected")?;
                let unknown = Predicate::IsUnknown(operand(left));
                if is_known { unknown.negated() } else { unknown }
            } else {
                return Ok(left);
            };
            left = self.chained(Expression::Condition(found))?;
        }
    }

    fn equal(
        &self,
        left: Expression,
        comparison: Comparison,
        right: Expression,
    ) -> Result<Predicate, Unparsable> {
        match (&left, &right) {
            (Expression::Literal(Literal::Null), _) | (_, Expression::Literal(Literal::Null)) => {
                Err(self.error("a comparison with NULL is never true; use IS NULL"))
            }
            (Expression::Literal(Literal::Bool(_)), Expression::Literal(other))
                if !matches!(other, Literal::Bool(_)) =>
            {
                Err(self.error("a boolean literal cannot equal another literal"))
            }
            (_, _) => Ok(self.compared(operand(left), comparison, operand(right))),
        }
    }

    fn compared(&self, left: Operand, comparison: Comparison, right: Operand) -> Predicate {
        Predicate::Compare {
            left,
            comparison,
            right,
            text_comparison: self.texts,
        }
    }

    fn comparison(&mut self) -> Result<Expression, Unparsable> {
        let signs = [
            (SelectorToken::Less, Comparison::Less),
            (SelectorToken::LessOrEqual, Comparison::LessOrEqual),
            (SelectorToken::Greater, Comparison::Greater),
            (SelectorToken::GreaterOrEqual, Comparison::GreaterOrEqual),
        ];
        // Wildcards around the part in a `LIKE` pattern.
        let parts = [
            (SelectorToken::Keyword(Keyword::Contains), ("%", "%")),
            (SelectorToken::Keyword(Keyword::StartsWith), ("", "%")),
            (SelectorToken::Keyword(Keyword::EndsWith), ("%", "")),
        ];
        let mut left = self.sum()?;
        loop {
            let is_negated = self.take_keyword(Keyword::Not);
            let found = if self.take_keyword(Keyword::Between) {
                self.between(left, is_negated)?
            } else if self.take_keyword(Keyword::In) {
                negated_if(is_negated, self.is_in(left)?)
            } else if self.take_keyword(Keyword::Like) {
                negated_if(is_negated, self.like(left)?)
            } else if let Some(around) = self.take_one_of(&parts) {
                self.has_part(operand(left), around, is_negated)?
            } else if is_negated {
                return Err(self.error("an operator is expected after NOT"));
            } else if let Some(comparison) = self.take_one_of(&signs) {
                let right = self.sum()?;
                self.compared(self.ordered(left)?, comparison, self.ordered(right)?)
            } else {
                return Ok(left);
            };
            left = self.chained(Expression::Condition(found))?;
        }
    }

    fn like(&mut self, left: Expression) -> Result<Predicate, Unparsable> {
        let pattern = self.text()?;
        let mut escape = None;
        if self.take_keyword(Keyword::Escape) {
            let text = self.text()?;
            let mut letters = text.chars();
            escape = letters.next().filter(|letter| letter.len_utf16() == 1);
            if escape.is_none() || letters.next().is_some() {
                return Err(self.error("ESCAPE takes one character"));
            }
        }
        Ok(Predicate::Like {
            operand: operand(left),
            pattern,
            escape,
        })
    }

    /// `NOT BETWEEN` becomes `< low OR > high`, so that it is false for values without an order.
    fn between(&mut self, left: Expression, is_negated: bool) -> Result<Predicate, Unparsable> {
        let low = self.sum()?;
        self.expect(&SelectorToken::Keyword(Keyword::And), "AND is expected")?;
        let high = self.sum()?;
        let are_written = matches!(
            (&low, &high),
            (Expression::Literal(_), Expression::Literal(_))
        );
        let value = self.ordered(left)?;
        let (low, high) = (self.ordered(low)?, self.ordered(high)?);
        let copy = self.copy(&value)?;
        if is_negated {
            let below = self.compared(copy, Comparison::Less, low);
            return Ok(below.or(self.compared(value, Comparison::Greater, high)));
        }
        if are_written && self.dialect == SelectorDialect::RocketMq {
            let is_empty = Predicate::compare(high.clone(), Comparison::Less, low.clone());
            if is_empty.matches(&()) {
                return Err(self.error("the range of BETWEEN is empty"));
            }
        }
        let least = self.compared(copy, Comparison::GreaterOrEqual, low);
        Ok(least.and(self.compared(value, Comparison::LessOrEqual, high)))
    }

    /// Whether a text contains a part at a certain place. The result is never unknown: both forms are
    /// false if the property is not a text or the part is empty.
    fn has_part(
        &mut self,
        operand: Operand,
        (before, behind): (&str, &str),
        is_negated: bool,
    ) -> Result<Predicate, Unparsable> {
        const ESCAPE: char = '\\';
        let part = self.text()?;
        if part.is_empty() {
            return Ok(Predicate::Constant(Some(false)));
        }
        let like = |operand, pattern: &str| Predicate::Like {
            operand,
            pattern: pattern.into(),
            escape: Some(ESCAPE),
        };
        let mut pattern = String::from(before);
        for letter in part.chars() {
            if matches!(letter, '%' | '_' | ESCAPE) {
                pattern.push(ESCAPE);
            }
            pattern.push(letter);
        }
        pattern.push_str(behind);
        Ok(Predicate::IsUnknown(self.copy(&operand)?)
            .negated()
            .and(like(self.copy(&operand)?, "%"))
            .and(negated_if(is_negated, like(operand, &pattern))))
    }

    fn is_in(&mut self, left: Expression) -> Result<Predicate, Unparsable> {
        let Expression::Value(operand @ (Operand::Property(_) | Operand::PropertyText(_))) = left
        else {
            return Err(self.error("IN requires an identifier"));
        };
        self.expect(&SelectorToken::Open, "( is expected")?;
        let mut texts = vec![self.text()?];
        while self.take(&SelectorToken::Comma) {
            texts.push(self.text()?);
        }
        self.expect(&SelectorToken::Close, ") is expected")?;
        let texts = texts.into_iter().collect();
        Ok(Predicate::In { operand, texts })
    }

    /// Refuses operands that are known to have no order: texts and booleans.
    fn ordered(&self, expression: Expression) -> Result<Operand, Unparsable> {
        match expression {
            Expression::Condition(_)
            | Expression::Literal(Literal::Text(_) | Literal::Bool(_) | Literal::Null) => {
                Err(self.error("only numbers and identifiers can be ordered"))
            }
            Expression::Literal(_) | Expression::Value(_) => Ok(operand(expression)),
        }
    }

    fn sum(&mut self) -> Result<Expression, Unparsable> {
        let signs = [
            (SelectorToken::Plus, Arithmetic::Add),
            (SelectorToken::Minus, Arithmetic::Subtract),
        ];
        self.arithmetic(&signs, |parser| {
            let signs = [
                (SelectorToken::Times, Arithmetic::Multiply),
                (SelectorToken::Divide, Arithmetic::Divide),
                (SelectorToken::Percent, Arithmetic::Remainder),
            ];
            parser.arithmetic(&signs, Self::unary)
        })
    }

    fn arithmetic(
        &mut self,
        signs: &[(SelectorToken, Arithmetic)],
        part: impl Fn(&mut Self) -> Result<Expression, Unparsable>,
    ) -> Result<Expression, Unparsable> {
        let mut left = part(self)?;
        while self.dialect == SelectorDialect::Jms
            && let Some(operator) = self.take_one_of(signs)
        {
            let right = operand(part(self)?);
            let result = Operand::arithmetic(operand(left), operator, right);
            left = self.chained(Expression::Value(result))?;
        }
        Ok(left)
    }

    fn unary(&mut self) -> Result<Expression, Unparsable> {
        self.nested(|parser| {
            if parser.take(&SelectorToken::Plus) {
                parser.unary()
            } else if parser.take(&SelectorToken::Minus) {
                Ok(Expression::Value(negative(parser.unary()?)))
            } else if parser.take_keyword(Keyword::Not) {
                let inner = parser.unary()?;
                Ok(Expression::Condition(parser.condition(inner)?.negated()))
            } else {
                parser.primary()
            }
        })
    }

    fn primary(&mut self) -> Result<Expression, Unparsable> {
        let Some(token) = self.peek().cloned() else {
            return Err(self.error("the selector ends too early"));
        };
        self.next += 1;
        let literal = match (token, self.dialect) {
            (SelectorToken::Open, _) => {
                let inner = self.or()?;
                self.expect(&SelectorToken::Close, ") is expected")?;
                return Ok(inner);
            }
            (SelectorToken::Identifier(name), SelectorDialect::RocketMq) => {
                return Ok(Expression::Value(Operand::PropertyText(name)));
            }
            (SelectorToken::Identifier(_), SelectorDialect::Jms)
                if self.peek() == Some(&SelectorToken::Open) =>
            {
                return Err(self.error("functions are not supported"));
            }
            (SelectorToken::Identifier(name), SelectorDialect::Jms) => {
                return Ok(Expression::Value(Operand::Property(name)));
            }
            (SelectorToken::Text(text), _) => Literal::Text(text),
            (SelectorToken::Whole(value), _) => {
                i32::try_from(value).map_or(Literal::Long(value), Literal::Int)
            }
            (SelectorToken::Huge(_), SelectorDialect::RocketMq) => {
                return Err(self.error("the number is too large"));
            }
            (SelectorToken::Fraction(value), SelectorDialect::RocketMq)
                if value == 0.0 || value.is_infinite() =>
            {
                return Err(self.error("the number is zero or too large"));
            }
            (SelectorToken::Fraction(value) | SelectorToken::Huge(value), _) => {
                Literal::Double(value)
            }
            (SelectorToken::Keyword(Keyword::True), _) => Literal::Bool(true),
            (SelectorToken::Keyword(Keyword::False), _) => Literal::Bool(false),
            (SelectorToken::Keyword(Keyword::Null), _) => Literal::Null,
            (SelectorToken::Keyword(Keyword::Xpath | Keyword::Xquery), _) => {
                return Err(self.error("XPATH and XQUERY are not supported"));
            }
            (_, _) => {
                self.next -= 1;
                return Err(self.error("a value is expected"));
            }
        };
        Ok(Expression::Literal(literal))
    }
}

fn negated_if(is_negated: bool, predicate: Predicate) -> Predicate {
    if is_negated {
        predicate.negated()
    } else {
        predicate
    }
}

/// A negated number literal becomes a plain operand, not a literal.
fn negative(expression: Expression) -> Operand {
    match expression {
        Expression::Literal(Literal::Int(value)) => Operand::Literal(Literal::Int(-value)),
        Expression::Literal(Literal::Long(value)) => Operand::Literal(Literal::Long(-value)),
        Expression::Literal(Literal::Double(value)) => Operand::Literal(Literal::Double(-value)),
        other => Operand::Negate(Box::new(operand(other))),
    }
}

fn operand(expression: Expression) -> Operand {
    match expression {
        Expression::Condition(predicate) => Operand::Truth(Box::new(predicate)),
        Expression::Literal(literal) => Operand::Literal(literal),
        Expression::Value(operand) => operand,
    }
}
