//! A search, and what it finds.

use config::logins::ldap::{
    FilterOperator, LdapDn, LdapTemplate, LdapValues, SearchFilter, SearchScope,
};
use ldap3_proto::proto::{
    LdapFilter, LdapMatchingRuleAssertion, LdapSearchResultEntry, LdapSearchScope,
    LdapSubstringFilter,
};

#[derive(Clone, PartialEq, Debug)]
pub(super) struct DirectorySearch {
    pub base: LdapDn,
    pub scope: LdapSearchScope,
    pub filter: LdapFilter,
    pub attributes: Vec<String>,
}

pub(super) enum SearchOutcome {
    Found(Vec<DirectoryEntry>),
    /// The base does not exist, is hidden, or is on another server. The text is the server's.
    NoBase(String),
    /// The server has stopped at a limit of entries.
    TooMany,
}

pub(super) struct DirectoryEntry {
    pub dn: LdapDn,
    attributes: Vec<(String, Vec<String>)>,
}

impl DirectorySearch {
    /// Finds one entry, if it exists.
    pub fn of_entry(dn: LdapDn) -> DirectorySearch {
        DirectorySearch {
            base: dn,
            scope: LdapSearchScope::Base,
            filter: LdapFilter::Present("objectClass".into()),
            attributes: Vec::new(),
        }
    }

    pub fn below(base: &str, scope: SearchScope, filter: LdapFilter) -> DirectorySearch {
        DirectorySearch {
            base: LdapDn::trusted(base.to_owned()),
            scope: match scope {
                SearchScope::Subtree => LdapSearchScope::Subtree,
                SearchScope::One => LdapSearchScope::OneLevel,
            },
            filter,
            attributes: Vec::new(),
        }
    }

    pub fn reading<'a>(mut self, names: impl IntoIterator<Item = &'a str>) -> DirectorySearch {
        self.attributes.extend(names.into_iter().map(String::from));
        self
    }

    /// An empty list would ask for all of them, photos included.
    pub fn requested_attributes(&self) -> Vec<String> {
        match self.attributes.is_empty() {
            true => vec!["1.1".into()],
            false => self.attributes.clone(),
        }
    }
}

/// The filter with its variables filled in.
pub(super) fn filled(filter: &SearchFilter, values: &LdapValues<'_>) -> LdapFilter {
    let each = |inner: &[SearchFilter]| inner.iter().map(|it| filled(it, values)).collect();
    // As in `(member=uid=${username},ou=people)`, a value can be a DN.
    let text = |template: &LdapTemplate| match template.is_dn() {
        true => template.dn(values).as_str().to_owned(),
        false => template.text(values),
    };
    match filter {
        SearchFilter::All(inner) => LdapFilter::And(each(inner)),
        SearchFilter::Any(inner) => LdapFilter::Or(each(inner)),
        SearchFilter::Not(inner) => LdapFilter::Not(Box::new(filled(inner, values))),
        SearchFilter::Present(name) => LdapFilter::Present(name.clone()),
        SearchFilter::Compare(name, operator, value) => {
            let (name, value) = (name.clone(), text(value));
            match operator {
                FilterOperator::Equal => LdapFilter::Equality(name, value),
                FilterOperator::AtLeast => LdapFilter::GreaterOrEqual(name, value),
                FilterOperator::AtMost => LdapFilter::LessOrEqual(name, value),
                FilterOperator::Similar => LdapFilter::Approx(name, value),
                FilterOperator::Extensible { rule, in_dn } => {
                    LdapFilter::Extensible(LdapMatchingRuleAssertion {
                        matching_rule: rule.clone(),
                        type_: Some(name),
                        match_value: value,
                        dn_attributes: *in_dn,
                    })
                }
            }
        }
        SearchFilter::Substrings(name, parts) => {
            let mut parts = parts.iter().map(|it| (!it.is_empty()).then(|| text(it)));
            let (initial, final_) = (parts.next().flatten(), parts.next_back().flatten());
            let any = parts.flatten().collect();
            LdapFilter::Substring(
                name.clone(),
                LdapSubstringFilter {
                    initial,
                    any,
                    final_,
                },
            )
        }
    }
}

/// In the notation of RFC 4515, for the operator.
pub(super) fn filter_text(filter: &LdapFilter) -> String {
    let each = |inner: &[LdapFilter]| String::from_iter(inner.iter().map(filter_text));
    let escaped = |value: &str| {
        let letters = value.chars().map(|letter| match letter {
            '*' | '(' | ')' | '\\' | '\0' => format!("\\{:02x}", u32::from(letter)),
            _ => letter.to_string(),
        });
        String::from_iter(letters)
    };
    let item = match filter {
        LdapFilter::And(inner) => format!("&{}", each(inner)),
        LdapFilter::Or(inner) => format!("|{}", each(inner)),
        LdapFilter::Not(inner) => format!("!{}", filter_text(inner)),
        LdapFilter::Present(name) => format!("{name}=*"),
        LdapFilter::Equality(name, value) => format!("{name}={}", escaped(value)),
        LdapFilter::GreaterOrEqual(name, value) => format!("{name}>={}", escaped(value)),
        LdapFilter::LessOrEqual(name, value) => format!("{name}<={}", escaped(value)),
        LdapFilter::Approx(name, value) => format!("{name}~={}", escaped(value)),
        LdapFilter::Substring(name, parts) => {
            let [first, last] =
                [&parts.initial, &parts.final_].map(|it| it.as_deref().unwrap_or_default());
            let all = [first]
                .into_iter()
                .chain(parts.any.iter().map(String::as_str))
                .chain([last]);
            format!("{name}={}", Vec::from_iter(all.map(escaped)).join("*"))
        }
        LdapFilter::Extensible(it) => {
            let name = it.type_.as_deref().unwrap_or_default();
            let in_dn = if it.dn_attributes { ":dn" } else { "" };
            let rule = String::from_iter(it.matching_rule.iter().map(|rule| format!(":{rule}")));
            format!("{name}{in_dn}{rule}:={}", escaped(&it.match_value))
        }
    };
    format!("({item})")
}

impl From<LdapSearchResultEntry> for DirectoryEntry {
    /// Values that are not text are dropped.
    fn from(entry: LdapSearchResultEntry) -> DirectoryEntry {
        let attributes = entry.attributes.into_iter().map(|attribute| {
            let values = attribute.vals.into_iter();
            let texts = values.filter_map(|it| String::from_utf8(it).ok());
            (attribute.atype, texts.collect())
        });
        DirectoryEntry {
            dn: LdapDn::trusted(entry.dn),
            attributes: attributes.collect(),
        }
    }
}

impl DirectoryEntry {
    pub fn values(&self, name: &str) -> &[String] {
        let mut attributes = self.attributes.iter();
        let found = attributes.find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map_or(&[], |(_, values)| values)
    }

    /// Active Directory sends only the first 1,500 values of an attribute, and says so in its name.
    pub fn is_partial(&self) -> bool {
        let mut names = self.attributes.iter().map(|(name, _)| name);
        names.any(|name| name.to_ascii_lowercase().contains(";range="))
    }
}
