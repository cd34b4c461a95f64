//! Search filters (RFC 4515) with variables.
//!
//! Invariant: a filter is parsed before its variables are filled in, and is sent as a tree. So no value is ever
//! read as the syntax of a filter.

use std::str::FromStr;

use super::template::LdapTemplate;

/// Of filters inside each other.
const DEPTH_MAX: usize = 16;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SearchFilter {
    All(Vec<SearchFilter>),
    Any(Vec<SearchFilter>),
    Not(Box<SearchFilter>),
    Present(String),
    Compare(String, FilterOperator, LdapTemplate),
    /// The parts between its stars, at least two. The first and the last may be empty.
    Substrings(String, Vec<LdapTemplate>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FilterOperator {
    Equal,
    AtLeast,
    AtMost,
    Similar,
    /// As in `member:1.2.840.113556.1.4.1941:=`, with which Active Directory finds nested groups.
    Extensible {
        rule: Option<String>,
        in_dn: bool,
    },
}

impl FromStr for SearchFilter {
    type Err = String;

    /// As in Java, the outer brackets may be missing.
    fn from_str(text: &str) -> Result<SearchFilter, String> {
        let text = match text.trim() {
            text if text.starts_with('(') => text.to_owned(),
            text => format!("({text})"),
        };
        let mut rest = &*text;
        let filter = parse(&mut rest, 0)?;
        match rest.is_empty() {
            true => Ok(filter),
            false => Err("a filter must end with its last bracket".into()),
        }
    }
}

impl SearchFilter {
    /// The attributes and values that it demands or permits to be equal, in its order.
    pub fn equalities(&self) -> Vec<(&str, &LdapTemplate)> {
        match self {
            SearchFilter::All(inner) | SearchFilter::Any(inner) => {
                inner.iter().flat_map(SearchFilter::equalities).collect()
            }
            SearchFilter::Compare(name, FilterOperator::Equal, value) => vec![(name, value)],
            SearchFilter::Not(_)
            | SearchFilter::Present(_)
            | SearchFilter::Compare(..)
            | SearchFilter::Substrings(..) => Vec::new(),
        }
    }

    pub(super) fn templates(&self) -> Vec<&LdapTemplate> {
        match self {
            SearchFilter::All(inner) | SearchFilter::Any(inner) => {
                inner.iter().flat_map(SearchFilter::templates).collect()
            }
            SearchFilter::Not(inner) => inner.templates(),
            SearchFilter::Present(_) => Vec::new(),
            SearchFilter::Compare(.., value) => vec![value],
            SearchFilter::Substrings(_, parts) => parts.iter().collect(),
        }
    }
}

fn take(rest: &mut &str, sign: char) -> bool {
    let after = rest.trim_start().strip_prefix(sign);
    after.inspect(|after| *rest = after).is_some()
}

fn parse(rest: &mut &str, depth: usize) -> Result<SearchFilter, String> {
    const BRACKETS: &str = "the brackets of the filter do not match";
    if depth > DEPTH_MAX {
        return Err(format!("filters are nested more than {DEPTH_MAX} deep"));
    }
    if !take(rest, '(') {
        return Err(BRACKETS.into());
    }
    let list = |rest: &mut &str| {
        let mut list = vec![parse(rest, depth + 1)?];
        while rest.trim_start().starts_with('(') {
            list.push(parse(rest, depth + 1)?);
        }
        Ok::<_, String>(list)
    };
    let filter = if take(rest, '&') {
        SearchFilter::All(list(rest)?)
    } else if take(rest, '|') {
        SearchFilter::Any(list(rest)?)
    } else if take(rest, '!') {
        SearchFilter::Not(Box::new(parse(rest, depth + 1)?))
    } else {
        let (item, after) = rest.split_at(rest.find(['(', ')']).ok_or(BRACKETS)?);
        *rest = after;
        parse_item(item)?
    };
    take(rest, ')').then_some(filter).ok_or(BRACKETS.into())
}

fn parse_item(item: &str) -> Result<SearchFilter, String> {
    let (left, value) = item.split_once('=').ok_or("a filter needs a =")?;
    let template = |text| LdapTemplate::parse(text, unescape);
    let left = left.trim();
    let (name, operator) = match left.char_indices().next_back() {
        Some((at, '>')) => (&left[..at], FilterOperator::AtLeast),
        Some((at, '<')) => (&left[..at], FilterOperator::AtMost),
        Some((at, '~')) => (&left[..at], FilterOperator::Similar),
        Some((at, ':')) => {
            let mut parts = left[..at].split(':').peekable();
            let name = parts.next().unwrap_or_default();
            let in_dn = parts.next_if(|it| it.eq_ignore_ascii_case("dn")).is_some();
            let rule = parts.next().map(attribute_name).transpose()?;
            if parts.next().is_some() {
                return Err("a filter can have one matching rule".into());
            }
            (name, FilterOperator::Extensible { rule, in_dn })
        }
        Some(_) | None => (left, FilterOperator::Equal),
    };
    let name = attribute_name(name)?;
    Ok(match operator {
        FilterOperator::Equal if value == "*" => SearchFilter::Present(name),
        FilterOperator::Equal if value.contains('*') => {
            let parts = value.split('*').map(template);
            SearchFilter::Substrings(name, parts.collect::<Result<_, _>>()?)
        }
        operator => SearchFilter::Compare(name, operator, template(value)?),
    })
}

/// A name or an object identifier, with options after `;`.
pub(super) fn attribute_name(text: &str) -> Result<String, String> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-._;".contains(c);
    match !text.is_empty() && text.chars().all(is_valid) {
        true => Ok(text.to_owned()),
        false => Err(format!("{text:?} is not the name of an attribute")),
    }
}

/// `\2a` is a star. As in LDAP version 2, `\,` is a comma.
fn unescape(text: &str) -> Result<String, String> {
    String::from_utf8(unescaped(text)).map_err(|_| "the values of a filter must be UTF-8".into())
}

/// The bytes that a value in a filter or in a DN stands for.
pub fn unescaped(text: &str) -> Vec<u8> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16).map(|digit| digit as u8);
    let (mut rest, mut bytes) = (text.as_bytes(), Vec::new());
    loop {
        let pair = rest.get(1).and_then(digit).zip(rest.get(2).and_then(digit));
        let (byte, after) = match (rest, pair) {
            ([], _) => return bytes,
            ([b'\\', _, _, after @ ..], Some((high, low))) => (high << 4 | low, after),
            ([b'\\', byte, after @ ..] | [byte, after @ ..], _) => (*byte, after),
        };
        bytes.push(byte);
        rest = after;
    }
}
