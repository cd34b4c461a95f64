//! Splits a selector into tokens.

use super::SelectorDialect;

#[derive(Clone, PartialEq, Debug)]
pub(super) enum SelectorToken {
    Keyword(Keyword),
    Identifier(Box<str>),
    Text(Box<str>),
    /// A whole number; a sign is an operator.
    Whole(i64),
    /// A whole number beyond 63 bits.
    Huge(f64),
    Fraction(f64),
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Plus,
    Minus,
    Times,
    Divide,
    Percent,
    Open,
    Close,
    Comma,
    /// Not a token, for this reason. It is an error only if the parser gets here.
    Invalid(&'static str),
}

/// A keyword; never an identifier, in any case.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Keyword {
    And,
    Or,
    Not,
    Is,
    In,
    Between,
    Null,
    True,
    False,
    Like,
    Escape,
    Xpath,
    Xquery,
    Contains,
    StartsWith,
    EndsWith,
}

const COMMON_KEYWORDS: &[(&str, Keyword)] = &[
    ("AND", Keyword::And),
    ("OR", Keyword::Or),
    ("NOT", Keyword::Not),
    ("IS", Keyword::Is),
    ("IN", Keyword::In),
    ("BETWEEN", Keyword::Between),
    ("NULL", Keyword::Null),
    ("TRUE", Keyword::True),
    ("FALSE", Keyword::False),
];

impl SelectorDialect {
    fn own_keywords(self) -> &'static [(&'static str, Keyword)] {
        match self {
            SelectorDialect::Jms => &[
                ("LIKE", Keyword::Like),
                ("ESCAPE", Keyword::Escape),
                ("XPATH", Keyword::Xpath),
                ("XQUERY", Keyword::Xquery),
            ],
            SelectorDialect::RocketMq => &[
                ("CONTAINS", Keyword::Contains),
                ("STARTSWITH", Keyword::StartsWith),
                ("ENDSWITH", Keyword::EndsWith),
            ],
        }
    }

    /// A longer symbol stands before its own prefixes.
    fn symbols(self) -> &'static [(&'static str, SelectorToken)] {
        const SYMBOLS: &[(&str, SelectorToken)] = &[
            ("<>", SelectorToken::NotEqual),
            ("<=", SelectorToken::LessOrEqual),
            (">=", SelectorToken::GreaterOrEqual),
            ("<", SelectorToken::Less),
            (">", SelectorToken::Greater),
            ("=", SelectorToken::Equal),
            ("+", SelectorToken::Plus),
            ("-", SelectorToken::Minus),
            ("(", SelectorToken::Open),
            (")", SelectorToken::Close),
            (",", SelectorToken::Comma),
            ("*", SelectorToken::Times),
            ("/", SelectorToken::Divide),
            ("%", SelectorToken::Percent),
        ];
        match self {
            SelectorDialect::Jms => SYMBOLS,
            SelectorDialect::RocketMq => SYMBOLS.split_at(SYMBOLS.len() - 3).0,
        }
    }
}

/// The byte position of a token, and the token.
pub(super) type PositionedToken = (usize, SelectorToken);

/// The tokens up to the end, or up to the first invalid one.
pub(super) fn tokens(text: &str, dialect: SelectorDialect) -> Vec<PositionedToken> {
    let mut tokens = Vec::new();
    let mut at = 0;
    let mut unterminated = UnterminatedComments::default();
    loop {
        at += blanks(&text[at..], &mut unterminated);
        let rest = &text[at..];
        let Some(first) = rest.chars().next() else {
            return tokens;
        };
        let found = match first {
            '\'' => quoted(rest).ok_or("text has no end"),
            '0'..='9' | '.' => number(rest, dialect),
            'a'..='z' | 'A'..='Z' | '_' | '$' => Ok(word(rest, dialect)),
            _ => symbol(rest, dialect).ok_or("unexpected character"),
        };
        match found {
            Ok((length, token)) => {
                tokens.push((at, token));
                at += length;
            }
            Err(reason) => {
                tokens.push((at, SelectorToken::Invalid(reason)));
                return tokens;
            }
        }
    }
}

/// The kinds of comments for which the rest of the text has no end, so that it is searched only once.
#[derive(Default)]
struct UnterminatedComments {
    line: bool,
    block: bool,
}

/// The length of leading white space and comments. An unterminated comment is not a comment.
fn blanks(text: &str, unterminated: &mut UnterminatedComments) -> usize {
    let mut rest = text;
    loop {
        rest = rest.trim_start_matches([' ', '\t', '\n', '\r', '\u{c}']);
        let end = if !unterminated.line && rest.starts_with("--") {
            let end = rest.find(['\n', '\r']).map(|end| end + 1);
            unterminated.line = end.is_none();
            end
        } else if !unterminated.block
            && let Some(inner) = rest.strip_prefix("/*")
        {
            let end = inner.find("*/").map(|end| "/*".len() + end + "*/".len());
            unterminated.block = end.is_none();
            end
        } else {
            None
        };
        match end {
            Some(end) => rest = &rest[end..],
            None => return text.len() - rest.len(),
        }
    }
}

fn symbol(rest: &str, dialect: SelectorDialect) -> Option<(usize, SelectorToken)> {
    let mut symbols = dialect.symbols().iter();
    let (sign, token) = symbols.find(|(sign, _)| rest.starts_with(sign))?;
    Some((sign.len(), token.clone()))
}

/// Two quotes stand for one inside a text. If the text is not terminated after the last pair, the
/// first quote of that pair ends it.
fn quoted(rest: &str) -> Option<(usize, SelectorToken)> {
    let mut value = String::new();
    let mut at = 1;
    let mut doubled = None;
    loop {
        let Some(length) = rest[at..].find('\'') else {
            let (end, length) = doubled?;
            value.truncate(length);
            return Some((end, SelectorToken::Text(value.into())));
        };
        value.push_str(&rest[at..at + length]);
        let end = at + length + 1;
        if !rest[end..].starts_with('\'') {
            return Some((end, SelectorToken::Text(value.into())));
        }
        doubled = Some((end, value.len()));
        value.push('\'');
        at = end + 1;
    }
}

fn word(rest: &str, dialect: SelectorDialect) -> (usize, SelectorToken) {
    let part = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '$';
    let length = rest.find(|c| !part(c)).unwrap_or(rest.len());
    let name = &rest[..length];
    let known = COMMON_KEYWORDS
        .iter()
        .chain(dialect.own_keywords())
        .find(|(spelling, _)| spelling.eq_ignore_ascii_case(name));
    let token = match known {
        Some((_, word)) => SelectorToken::Keyword(*word),
        None => SelectorToken::Identifier(name.into()),
    };
    (length, token)
}

/// The number of leading digits.
fn digits(text: &str, radix: u32) -> usize {
    text.find(|c: char| !c.is_digit(radix))
        .unwrap_or(text.len())
}

/// Reads a fraction if it is longer than a whole number.
fn number(rest: &str, dialect: SelectorDialect) -> Result<(usize, SelectorToken), &'static str> {
    let bad = "invalid number";
    let fraction = fraction_length(rest);
    if fraction > 0 {
        let value = rest[..fraction].parse().map_err(|_| bad)?;
        return Ok((fraction, SelectorToken::Fraction(value)));
    }
    if !rest.starts_with('0') {
        return decimal(rest).ok_or(bad);
    }
    // Only JMS selectors have hexadecimal and octal numbers; in RocketMQ's dialect the number ends
    // here.
    let (prefix, radix) = match dialect {
        SelectorDialect::RocketMq => return Ok((1, SelectorToken::Whole(0))),
        SelectorDialect::Jms if rest.starts_with("0x") || rest.starts_with("0X") => (2, 16),
        SelectorDialect::Jms => (0, 8),
    };
    let length = digits(&rest[prefix..], radix);
    let value = i64::from_str_radix(&rest[prefix..prefix + length], radix).map_err(|_| bad)?;
    Ok((prefix + length, SelectorToken::Whole(value)))
}

/// `5.`, `.5`, `5.1E-3`, `5E10`; 0 if it is none of them.
fn fraction_length(rest: &str) -> usize {
    let whole = digits(rest, 10);
    let mut length = whole;
    if rest[length..].starts_with('.') {
        length += 1 + digits(&rest[length + 1..], 10);
        if length == 1 {
            return 0;
        }
    }
    if rest[length..].starts_with(['e', 'E']) {
        let after = &rest[length + 1..];
        let sign = usize::from(after.starts_with(['+', '-']));
        let exponent = digits(&after[sign..], 10);
        if exponent > 0 {
            length += 1 + sign + exponent;
        }
    }
    if length == whole { 0 } else { length }
}

/// `12`, `12L`.
fn decimal(rest: &str) -> Option<(usize, SelectorToken)> {
    let length = digits(rest, 10);
    let text = &rest[..length];
    let suffix = usize::from(rest[length..].starts_with(['l', 'L']));
    let token = match text.parse() {
        Ok(value) => SelectorToken::Whole(value),
        Err(_) => SelectorToken::Huge(text.parse().ok()?),
    };
    Some((length + suffix, token))
}
