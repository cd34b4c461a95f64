//! Parses the Erlang terms that RabbitMQ's JMS client writes. Errors have RabbitMQ's texts.
//!
//! The parser recurses once per level of nesting, at most [`DEPTH_MAX`] times.

/// The maximum nesting of tuples and lists, as in RabbitMQ.
const DEPTH_MAX: usize = 16;
pub(super) const TOO_DEEP: &str = "max_depth_exceeded";

#[derive(Clone, PartialEq, Debug)]
pub(super) enum ErlangTerm {
    Atom(&'static str),
    Integer(i64),
    Float(f64),
    Binary(Vec<u8>),
    Tuple(Vec<ErlangTerm>),
    /// Also a string, whose characters are not needed.
    List(Vec<ErlangTerm>),
}

/// The atoms of selectors; others are refused.
const ATOMS: &[&str] = &[
    "ident",
    "not",
    "and",
    "or",
    "is_null",
    "not_null",
    "like",
    "not_like",
    "between",
    "not_between",
    "range",
    "=",
    "<>",
    ">",
    "<",
    ">=",
    "<=",
    "in",
    "not_in",
    "+",
    "-",
    "*",
    "/",
    "true",
    "false",
    "no_escape",
    "regex",
];

/// Parses one term. A full stop may follow.
pub(super) fn parse(text: &[u8]) -> Result<ErlangTerm, String> {
    let mut parser = TermParser { rest: text };
    parser.skip_blanks();
    let term = parser.term(0)?;
    parser.skip_blanks();
    if parser.take(b".") {
        parser.skip_blanks();
    }
    match parser.rest {
        [] => Ok(term),
        _ => Err("trailing_characters".into()),
    }
}

struct TermParser<'a> {
    rest: &'a [u8],
}

impl<'a> TermParser<'a> {
    fn skip_blanks(&mut self) {
        while let [b' ' | b'\t' | b'\n' | b'\r', rest @ ..] = self.rest {
            self.rest = rest;
        }
    }

    fn take(&mut self, expected: &[u8]) -> bool {
        let rest = self.rest.strip_prefix(expected);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn term(&mut self, depth: usize) -> Result<ErlangTerm, String> {
        if depth > DEPTH_MAX {
            return Err(TOO_DEEP.into());
        }
        if self.take(b"{") {
            let error = "expected_comma_or_closing_brace";
            return self.sequence(b"}", error, depth).map(ErlangTerm::Tuple);
        }
        if self.take(b"[") {
            let error = "expected_comma_or_closing_bracket";
            return self.sequence(b"]", error, depth).map(ErlangTerm::List);
        }
        if self.take(b"<<") {
            return self.binary();
        }
        if self.take(b"\"") {
            self.quoted(b'"', "unterminated_string")?;
            return Ok(ErlangTerm::List(Vec::new()));
        }
        if self.take(b"'") {
            let name = self.quoted(b'\'', "unterminated_quoted_atom")?;
            return atom(&name);
        }
        match self.rest {
            [] => Err("unexpected_end".into()),
            [b'0'..=b'9' | b'+' | b'-', ..] => self.number(),
            [b'a'..=b'z', ..] => {
                let is_name = |octet: &u8| octet.is_ascii_alphanumeric() || b"_@".contains(octet);
                let name = self.take_while(is_name);
                atom(name)
            }
            _ => Err("unexpected_character".into()),
        }
    }

    /// The elements up to the closing bracket.
    fn sequence(
        &mut self,
        end: &[u8],
        error: &str,
        depth: usize,
    ) -> Result<Vec<ErlangTerm>, String> {
        let mut elements = Vec::new();
        self.skip_blanks();
        while !self.take(end) {
            elements.push(self.term(depth + 1)?);
            self.skip_blanks();
            if self.take(b",") {
                self.skip_blanks();
            } else if !self.rest.starts_with(end) {
                return Err(error.into());
            }
        }
        Ok(elements)
    }

    fn binary(&mut self) -> Result<ErlangTerm, String> {
        self.skip_blanks();
        if self.take(b">>") {
            return Ok(ErlangTerm::Binary(Vec::new()));
        }
        if !self.take(b"\"") {
            return Err("invalid_binary".into());
        }
        let octets = self.quoted(b'"', "unterminated_string")?;
        self.skip_blanks();
        match self.take(b">>") {
            true => Ok(ErlangTerm::Binary(octets)),
            false => Err("expected_closing_binary".into()),
        }
    }

    /// The octets up to the closing quote.
    fn quoted(&mut self, quote: u8, error: &str) -> Result<Vec<u8>, String> {
        let mut octets = Vec::new();
        loop {
            let (octet, rest) = match self.rest {
                [] => return Err(error.into()),
                [first, rest @ ..] if *first == quote => {
                    self.rest = rest;
                    return Ok(octets);
                }
                [b'\\', b'n', rest @ ..] => (b'\n', rest),
                [b'\\', b't', rest @ ..] => (b'\t', rest),
                [b'\\', b'r', rest @ ..] => (b'\r', rest),
                [b'\\', escaped, rest @ ..] => (*escaped, rest),
                [octet, rest @ ..] => (*octet, rest),
            };
            octets.push(octet);
            self.rest = rest;
        }
    }

    fn number(&mut self) -> Result<ErlangTerm, String> {
        let sign = if self.take(b"-") { "-" } else { "" };
        self.take(b"+");
        self.skip_blanks();
        let mut text = format!("{sign}{}", self.digits());
        if text == sign {
            return Err("unexpected_character".into());
        }
        let mut is_whole = true;
        if let [b'.', b'0'..=b'9', ..] = self.rest {
            is_whole = false;
            self.take(b".");
            text = format!("{text}.{}", self.digits());
            if self.take(b"e") || self.take(b"E") {
                let sign = if self.take(b"-") { "-" } else { "" };
                self.take(b"+");
                text = format!("{text}e{sign}{}", self.digits());
            }
        }
        if is_whole && let Ok(number) = text.parse() {
            return Ok(ErlangTerm::Integer(number));
        }
        let number = text.parse().map_err(|_| "invalid_term".to_owned());
        number.map(ErlangTerm::Float)
    }

    fn digits(&mut self) -> &'a str {
        str::from_utf8(self.take_while(u8::is_ascii_digit)).unwrap_or_default()
    }

    fn take_while(&mut self, belongs: impl Fn(&u8) -> bool) -> &'a [u8] {
        let end = self.rest.iter().position(|octet| !belongs(octet));
        let (taken, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }
}

fn atom(name: &[u8]) -> Result<ErlangTerm, String> {
    let known = ATOMS.iter().find(|atom| atom.as_bytes() == name);
    let unknown = || format!("{{unknown_atom,\"{}\"}}", String::from_utf8_lossy(name));
    known.map(|atom| ErlangTerm::Atom(atom)).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_are_parsed() {
        let binary = |text: &str| ErlangTerm::Binary(text.into());
        for (text, expected) in [
            (" 12 . ", ErlangTerm::Integer(12)),
            ("- 12", ErlangTerm::Integer(-12)),
            ("+1.50e-1.", ErlangTerm::Float(0.15)),
            ("99999999999999999999", ErlangTerm::Float(1e20)),
            (r#"<< "a\"\n" >>"#, binary("a\"\n")),
            ("<<>>", binary("")),
            ("'<='", ErlangTerm::Atom("<=")),
            (
                r#"{ ident , <<"a">> }"#,
                ErlangTerm::Tuple(vec![ErlangTerm::Atom("ident"), binary("a")]),
            ),
            ("[]", ErlangTerm::List(vec![])),
            ("\"text\"", ErlangTerm::List(vec![])),
        ] {
            assert_eq!(parse(text.as_bytes()), Ok(expected), "{text}");
        }
    }

    #[test]
    fn refused_terms_have_rabbitmqs_errors() {
        let deep = "[".repeat(10_000);
        for (text, expected) in [
            ("", "unexpected_end"),
            ("{foo,1}", "{unknown_atom,\"foo\"}"),
            ("{1 2}", "expected_comma_or_closing_brace"),
            ("[1", "expected_comma_or_closing_bracket"),
            ("1 2", "trailing_characters"),
            ("1. 2", "trailing_characters"),
            ("<<5>>", "invalid_binary"),
            ("<<\"a\"", "expected_closing_binary"),
            ("\"abc", "unterminated_string"),
            ("'abc", "unterminated_quoted_atom"),
            ("-x", "unexpected_character"),
            ("X", "unexpected_character"),
            (&deep, "max_depth_exceeded"),
        ] {
            assert_eq!(parse(text.as_bytes()), Err(expected.into()), "{text:.20}");
        }
    }
}
