//! Parses subscription filters into a [`Predicate`]: JMS selectors and RocketMQ's SQL92 filters,
//! with one parser for both. The filter expressions of AMQP 1.0 share little with them, and have their own modules.
//!
//! Selectors follow ActiveMQ's parser, including its quirks: `NOT` binds tightest, so that `NOT a =
//! 1` is `(NOT a) = 1`; keywords are case-insensitive; a lone identifier is a selector, true if it
//! holds a boolean true; `--` begins a comment only if its line ends. Java clients parse with the
//! same grammar before they send, so refused selectors come mostly from other clients.
//!
//! RocketMQ has neither arithmetic nor `LIKE`, but `CONTAINS`, `STARTSWITH` and `ENDSWITH`. Each
//! property is a text, converted to a number when it is compared with one. Text after a complete
//! filter is ignored: `a = 1 + 1` is `a = 1`.
//!
//! Both agree with Apache's own classes on random filters (the scenario `filters.*` of
//! `tests/conformance`), except as listed in `docs/protocols/`.
//!
//! Compiling a text is charged to the [account of work](broker::work). Other threads pass a new account.
//!
//! Caveats: `XPATH`, `XQUERY` and the functions of ActiveMQ (`REGEX`, `REPLACE`, …) are refused.

mod amqp_lexer;
mod amqp_sql;
mod lexer;
mod parser;
mod property_filter;

use std::fmt;

use broker::filter::{FilterLimits, Predicate, TextComparison};
use broker::limits_met::Limit;
use broker::work::{WorkAccount, cost};

pub use property_filter::{application_properties_filter, properties_filter};

/// Longer selectors are refused.
pub const SELECTOR_BYTES_MAX: usize = 16 * 1024;

const TOO_LARGE: &str = "selector is too large";
const TOO_LONG: &str = "selector is too long";
const TOO_DEEP: &str = "selector is nested too deep";

/// Prefix of a selector that converts texts to numbers when it compares them with numbers.
pub const CONVERTING: &str = "convert_string_expressions:";

/// The grammar of a filter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SelectorDialect {
    Jms,
    RocketMq,
}

/// Why a text is not a valid selector.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unparsable {
    /// Byte position in the text.
    pub at: usize,
    pub reason: &'static str,
}

impl Unparsable {
    /// The limit that the selector exceeds. `None` for a wrong one.
    pub fn limit(&self) -> Option<Limit> {
        let is_large = [TOO_LARGE, TOO_LONG, TOO_DEEP].contains(&self.reason);
        is_large.then_some(Limit::SELECTOR)
    }

    /// Gives the error of a protocol its [limit](Unparsable::limit), with that protocol's function `at`.
    pub fn explain<E>(&self, error: E, at: fn(E, Limit) -> E) -> E {
        self.limit().into_iter().fold(error, at)
    }
}

impl fmt::Display for Unparsable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {}", self.reason, self.at)
    }
}

/// Parses a JMS selector. A blank one selects everything and returns `None`.
pub fn parse(text: &str, work: &WorkAccount) -> Result<Option<Predicate>, Unparsable> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    match text.strip_prefix(CONVERTING) {
        Some(text) => parse_as(SelectorDialect::Jms, text, TextComparison::Converted, work),
        None => parse_as(SelectorDialect::Jms, text, TextComparison::Strict, work),
    }
    .map(Some)
}

/// Parses a RocketMQ SQL92 filter.
pub fn parse_sql92(text: &str, work: &WorkAccount) -> Result<Predicate, Unparsable> {
    parse_as(
        SelectorDialect::RocketMq,
        text,
        TextComparison::NumericOnly,
        work,
    )
}

/// Parses an `amqp:sql-filter`.
pub fn parse_amqp_sql(text: &str, work: &WorkAccount) -> Result<Predicate, Unparsable> {
    compile(text, work, || amqp_sql::parse(text))
}

fn parse_as(
    dialect: SelectorDialect,
    text: &str,
    texts: TextComparison,
    work: &WorkAccount,
) -> Result<Predicate, Unparsable> {
    compile(text, work, || {
        parser::parse(&lexer::tokens(text, dialect), dialect, texts)
    })
}

/// A text is charged even if it is wrong, because it may be wrong only at its end.
fn compile(
    text: &str,
    work: &WorkAccount,
    parse: impl FnOnce() -> Result<Predicate, Unparsable>,
) -> Result<Predicate, Unparsable> {
    within_limits(text.len(), || {
        work.charge(text.len() as u64 * cost::FILTER_BYTE);
        parse()
    })
}

/// Parses a filter of this many bytes, unless it or its predicate is too large.
fn within_limits(
    bytes: usize,
    parse: impl FnOnce() -> Result<Predicate, Unparsable>,
) -> Result<Predicate, Unparsable> {
    if bytes > SELECTOR_BYTES_MAX {
        return Err(Unparsable {
            at: SELECTOR_BYTES_MAX,
            reason: TOO_LONG,
        });
    }
    let predicate = parse()?;
    let too_large = Unparsable {
        at: 0,
        reason: TOO_LARGE,
    };
    predicate
        .check(FilterLimits::STORED)
        .map_err(|_| too_large)?;
    Ok(predicate)
}

#[cfg(test)]
mod amqp_tests;
#[cfg(test)]
mod tests;
