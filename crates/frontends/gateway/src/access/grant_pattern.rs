//! The patterns of [grants](super::Grant): RabbitMQ's wildcards, and regular expressions.

use std::fmt;
use std::sync::Arc;

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use broker::topology::covers_pattern;
use patterns::budget::StepBudget;
use patterns::{NamePattern, compile_pattern, with_literal};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const EVERY_NAME: &str = ".*";

/// Matches the name of a virtual host or an object, or a key. In all but an exact one, `{vhost}` stands for the name
/// of the virtual host, and `{client_id}` for the id of an MQTT client.
#[derive(Clone, Debug)]
pub struct GrantPattern(Arc<WrittenPattern>, Option<Arc<PatternOrigin>>);

/// The pattern for keys before a backend has put names into it.
#[derive(Debug)]
struct PatternOrigin {
    template: GrantPattern,
    /// Each variable with its value.
    values: Vec<(String, String)>,
}

#[derive(Debug)]
struct WrittenPattern {
    text: Box<str>,
    form: PatternForm,
}

#[derive(Debug)]
enum PatternForm {
    Any,
    Exact,
    /// The decoded texts before, between and after the stars.
    Wildcard(Box<[Box<str>]>),
    Regex(NamePattern),
}

impl GrantPattern {
    pub fn any() -> GrantPattern {
        GrantPattern::new("*", PatternForm::Any)
    }

    pub fn exact(text: &str) -> GrantPattern {
        GrantPattern::new(text, PatternForm::Exact)
    }

    /// A star matches any text. The rest is encoded as in the query of a URL.
    ///
    /// # Errors
    /// The text is too long, or its escapes are not valid.
    pub fn wildcard(text: &str) -> Result<GrantPattern, String> {
        if text.len() > NamePattern::BYTES_MAX {
            let max = NamePattern::BYTES_MAX;
            return Err(format!("the pattern is longer than {max} bytes"));
        }
        let parts = text.split('*').map(decoded).collect::<Option<Box<[_]>>>();
        let parts = parts.ok_or("the pattern has an escape that is not valid")?;
        let is_any = parts.len() > 1 && parts.iter().all(|part| part.is_empty());
        Ok(match is_any {
            true => GrantPattern::any(),
            false => GrantPattern::new(text, PatternForm::Wildcard(parts)),
        })
    }

    /// As in a stored permission: it matches anywhere in a name, and the empty one matches only the empty name.
    ///
    /// # Errors
    /// Why the text is no regular expression.
    pub fn regex(text: &str) -> Result<GrantPattern, String> {
        if text.is_empty() {
            return Ok(GrantPattern::exact(""));
        }
        let compiled = compile_pattern(text).map_err(|error| error.to_string())?;
        Ok(match covers_pattern(text, EVERY_NAME) {
            true => GrantPattern::any(),
            false => GrantPattern::new(text, PatternForm::Regex(compiled)),
        })
    }

    /// The part of a wildcard that matches exactly this text.
    pub fn wildcard_literal(text: &str) -> String {
        utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
    }

    /// For a pattern of keys into which a backend has put these values, each in place of its variable in `template`.
    /// How a key spells a name depends on the protocol.
    ///
    /// # Errors
    /// The error of `template`.
    pub fn made_from(
        self,
        template: impl FnOnce() -> Result<GrantPattern, String>,
        values: Vec<(String, String)>,
    ) -> Result<GrantPattern, String> {
        if !values
            .iter()
            .any(|it| it.1.contains(['.', '/', '+', '*', '#']))
        {
            return Ok(self);
        }
        let template = template()?;
        Ok(GrantPattern(
            self.0,
            Some(Arc::new(PatternOrigin { template, values })),
        ))
    }

    /// The same pattern with another spelling of the values that it was [made from](GrantPattern::made_from).
    pub(super) fn respelled(&self, spell: impl Fn(&str) -> String) -> Option<GrantPattern> {
        let Some(origin) = &self.1 else {
            return Some(self.clone());
        };
        let mut values = origin.values.iter();
        values.try_fold(origin.template.clone(), |pattern, (variable, value)| {
            pattern.with_variable(variable, &spell(value))
        })
    }

    fn new(text: &str, form: PatternForm) -> GrantPattern {
        let text = text.into();
        GrantPattern(Arc::new(WrittenPattern { text, form }), None)
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        out.put_option(self.1.as_deref(), |out, origin| {
            origin.template.0.encode(out);
            out.put_number(origin.values.len() as u64);
            for (variable, value) in &origin.values {
                out.put_str(variable);
                out.put_str(value);
            }
        });
    }

    pub(super) fn decode(reader: &mut ByteReader<'_>) -> Result<GrantPattern, Undecodable> {
        let written = WrittenPattern::decode(reader)?;
        let origin = reader.option(|it| {
            let template = WrittenPattern::decode(it)?;
            let values = (0..it.count()?).map(|_| Ok((it.str()?.into(), it.str()?.into())));
            let values = values.collect::<Result<_, Undecodable>>()?;
            Ok(Arc::new(PatternOrigin { template, values }))
        })?;
        Ok(GrantPattern(written.0, origin))
    }

    /// The only name that it matches, if it is written as one.
    pub(super) fn literal(&self) -> Option<&str> {
        match &self.0.form {
            PatternForm::Exact => Some(&*self.0.text),
            PatternForm::Wildcard(parts) if parts.len() == 1 => Some(&*parts[0]),
            PatternForm::Any | PatternForm::Wildcard(_) | PatternForm::Regex(_) => None,
        }
    }

    pub(super) fn is_any(&self) -> bool {
        matches!(self.0.form, PatternForm::Any)
    }

    /// The same pattern with a text in place of a variable. `None` if that is too long for a pattern.
    pub(super) fn with_variable(&self, variable: &str, value: &str) -> Option<GrantPattern> {
        let text = &*self.0.text;
        match self.0.form {
            PatternForm::Wildcard(_) if text.contains(variable) => {
                let value = GrantPattern::wildcard_literal(value);
                let fits = text.matches(variable).count() * value.len() <= NamePattern::BYTES_MAX;
                GrantPattern::wildcard(&fits.then(|| text.replace(variable, &value))?).ok()
            }
            PatternForm::Regex(_) if text.contains(variable) => {
                GrantPattern::regex(&with_literal(text, variable, value)).ok()
            }
            PatternForm::Any
            | PatternForm::Exact
            | PatternForm::Wildcard(_)
            | PatternForm::Regex(_) => Some(self.clone()),
        }
    }

    /// Its variables are not replaced.
    pub fn is_match(&self, name: &str) -> bool {
        self.matches(name, &mut StepBudget::new(NamePattern::STEPS_MAX))
    }

    /// Matches nothing when the budget is used up.
    pub(super) fn matches(&self, name: &str, budget: &mut StepBudget) -> bool {
        match &self.0.form {
            PatternForm::Any => true,
            PatternForm::Exact => *self.0.text == *name,
            PatternForm::Wildcard(parts) => wildcard_matches(parts, name).is_some(),
            PatternForm::Regex(pattern) => pattern.search(name, budget).unwrap_or(false),
        }
    }

    /// Whether it matches every name that a regular expression matches, as far as [`covers_pattern`] can tell.
    pub(super) fn covers(&self, regex: &str) -> bool {
        let escaped = |text: &str| with_literal("{}", "{}", text);
        let own = match &self.0.form {
            PatternForm::Any => return true,
            PatternForm::Exact => format!("^{}$", escaped(&self.0.text)),
            PatternForm::Wildcard(parts) => {
                let parts = Vec::from_iter(parts.iter().map(|part| escaped(part)));
                let whole = format!("^{}$", parts.join(EVERY_NAME));
                whole.strip_suffix(".*$").unwrap_or(&whole).to_owned()
            }
            PatternForm::Regex(_) => self.0.text.to_string(),
        };
        covers_pattern(&own, regex)
    }
}

impl WrittenPattern {
    fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(match self.form {
            PatternForm::Any => 0,
            PatternForm::Exact => 1,
            PatternForm::Wildcard(_) => 2,
            PatternForm::Regex(_) => 3,
        });
        out.put_str(&self.text);
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<GrantPattern, Undecodable> {
        let pattern = match (reader.u8()?, reader.str()?) {
            (0, _) => Some(GrantPattern::any()),
            (1, text) => Some(GrantPattern::exact(text)),
            (2, text) => GrantPattern::wildcard(text).ok(),
            (3, text) => GrantPattern::regex(text).ok(),
            _ => None,
        };
        pattern.ok_or(Undecodable("pattern of a grant"))
    }
}

fn decoded(part: &str) -> Option<Box<str>> {
    let is_escape = |rest: &str| {
        let digits = rest.as_bytes().first_chunk::<2>();
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    let spaced = (part.split('%').skip(1).all(is_escape)).then(|| part.replace('+', " "))?;
    Some(percent_decode_str(&spaced).decode_utf8().ok()?.into())
}

fn wildcard_matches(parts: &[Box<str>], name: &str) -> Option<()> {
    let (first, others) = parts.split_first()?;
    let rest = name.strip_prefix(&**first)?;
    let Some((last, between)) = others.split_last() else {
        return rest.is_empty().then_some(());
    };
    let mut rest = rest.strip_suffix(&**last)?;
    for part in between {
        (_, rest) = rest.split_once(&**part)?;
    }
    Some(())
}

impl PartialEq for GrantPattern {
    fn eq(&self, other: &GrantPattern) -> bool {
        let kind = |it: &GrantPattern| std::mem::discriminant(&it.0.form);
        self.0.text == other.0.text && kind(self) == kind(other)
    }
}

/// A regular expression stands between slashes.
impl fmt::Display for GrantPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = &self.0.text;
        match self.0.form {
            PatternForm::Any | PatternForm::Wildcard(_) => f.write_str(text),
            PatternForm::Exact => write!(f, "{text:?}"),
            PatternForm::Regex(_) => write!(f, "/{text}/"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &GrantPattern, name: &str) -> bool {
        pattern.matches(name, &mut StepBudget::new(NamePattern::STEPS_MAX))
    }

    #[test]
    fn a_star_matches_any_text_and_an_escaped_one_itself() {
        for (pattern, name, expected) in [
            ("*", "", true),
            ("", "", true),
            ("", "a", false),
            ("a", "ab", false),
            ("a*", "a", true),
            ("a*", "ba", false),
            ("*a", "ab", false),
            ("a*a", "a", false),
            ("a*b*c", "a-c-b-c", true),
            ("a*b*c", "a-c", false),
            ("%2F", "/", true),
            ("%2A", "a", false),
            ("%2a+%C3%BC", "* ü", true),
            ("a.b", "axb", false),
        ] {
            let found = matches(&GrantPattern::wildcard(pattern).unwrap(), name);
            assert_eq!(found, expected, "{pattern} {name}");
        }
        for wrong in ["%", "%2", "%zz", "%2*F", "%ff", &"a".repeat(5_000)] {
            assert!(GrantPattern::wildcard(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_value_of_a_variable_stays_text() {
        for pattern in [
            GrantPattern::wildcard("q-{vhost}-*"),
            GrantPattern::regex("^q-{vhost}-"),
        ] {
            for value in ["*", ".*", "%2A", "a+b", "/"] {
                let expanded = pattern.clone().unwrap().with_variable("{vhost}", value);
                let expanded = expanded.unwrap();
                assert!(matches(&expanded, &format!("q-{value}-1")), "{expanded}");
                assert!(!matches(&expanded, "q-other-1"), "{expanded}");
            }
        }
    }

    #[test]
    fn a_wildcard_covers_a_regular_expression_with_its_prefix() {
        for (pattern, regex, expected) in [
            ("a.*", r"^a\.b", true),
            ("a.*", "^a", false),
            ("a.*", ".*", false),
            ("a*b", "^ab", false),
            ("ab", "^ab$", true),
            ("ab", "^ab", false),
        ] {
            let found = GrantPattern::wildcard(pattern).unwrap().covers(regex);
            assert_eq!(found, expected, "{pattern} {regex}");
        }
    }
}
