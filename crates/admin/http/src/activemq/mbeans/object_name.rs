//! The names of MBeans, and patterns of them.
//!
//! ```text
//! org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=orders
//! org.apache.activemq:destinationType=Queue,destinationName=orders.*,*
//! ```

use std::fmt;

use broker::limits_met::Limit;

use super::failure::JmxFailure;

/// Of all MBeans.
pub(in crate::activemq) const DOMAIN: &str = "org.apache.activemq";
/// More properties are refused. No MBean has as many.
const PROPERTIES_MAX: usize = 32;
/// A pattern is compared with the name of each MBean.
const NAME_BYTES_MAX: usize = 4096;

/// A name, or a pattern that matches several.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::activemq) struct ObjectName {
    domain: String,
    /// In the order in which they were written.
    properties: Vec<(String, String)>,
    /// The pattern ends with `*`: names may have other properties, too.
    has_more: bool,
}

impl ObjectName {
    pub fn parse(text: &str) -> Result<ObjectName, JmxFailure> {
        let malformed = |reason: &str| JmxFailure::malformed_name(reason);
        if text.len() > NAME_BYTES_MAX {
            return Err(
                malformed(&format!("the name is longer than {NAME_BYTES_MAX} bytes"))
                    .at(Limit::NAME),
            );
        }
        let parts = text.split_once(':').filter(|(_, list)| !list.is_empty());
        let (domain, list) = parts.ok_or_else(|| malformed("Key properties cannot be empty"))?;
        let mut name = ObjectName {
            domain: domain.to_owned(),
            properties: Vec::new(),
            has_more: false,
        };
        for part in split_properties(list) {
            if part == "*" && !name.has_more {
                name.has_more = true;
                continue;
            }
            let property = part.split_once('=').filter(|(key, _)| !key.is_empty());
            let (key, value) =
                property.ok_or_else(|| malformed("Unterminated key property part"))?;
            if name.property(key).is_some() || name.properties.len() == PROPERTIES_MAX {
                return Err(malformed(&format!("key `{key}' already defined")));
            }
            name.properties.push((key.to_owned(), value.to_owned()));
        }
        Ok(name)
    }

    /// The name of one of ActiveMQ's MBeans.
    pub fn of_activemq(properties: &[(&str, &str)]) -> ObjectName {
        let encoded = properties
            .iter()
            .map(|(key, value)| (key.to_string(), encode_value(value)));
        ObjectName {
            domain: DOMAIN.to_owned(),
            properties: encoded.collect(),
            has_more: false,
        }
    }

    /// As the value of an attribute. Jolokia sorts the keys, and scripts take the parts by their places.
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!({ "objectName": self.canonical() })
    }

    pub fn property(&self, key: &str) -> Option<&str> {
        let mut properties = self.properties.iter();
        let found = properties.find(|(known, _)| known == key)?;
        Some(&found.1)
    }

    /// The keys and values, as written.
    pub fn into_properties(self) -> Vec<(String, String)> {
        self.properties
    }

    pub fn is_pattern(&self) -> bool {
        let has_wildcard = |text: &str| text.contains(['*', '?']);
        let mut values = self.properties.iter().map(|(_, value)| value);
        self.has_more || has_wildcard(&self.domain) || values.any(|value| has_wildcard(value))
    }

    /// Whether this pattern matches a name.
    pub fn matches(&self, name: &ObjectName) -> bool {
        let is_complete = self.has_more || self.properties.len() == name.properties.len();
        let has = |(key, pattern): &(String, String)| {
            name.property(key)
                .is_some_and(|value| is_match(pattern, value))
        };
        is_complete && is_match(&self.domain, &name.domain) && self.properties.iter().all(has)
    }

    /// An estimate of the work to match one name. A star can begin anywhere in its value.
    pub(super) fn matching_steps(&self) -> usize {
        let values = self.properties.iter().map(|(_, value)| value);
        let steps = |text: &String| text.len() * if text.contains('*') { 16 } else { 1 };
        values.chain([&self.domain]).map(steps).sum()
    }

    /// The properties as written.
    pub fn property_list(&self) -> String {
        joined(self.properties.iter(), self.has_more)
    }

    /// The properties sorted by key.
    pub fn canonical_property_list(&self) -> String {
        let mut sorted: Vec<_> = self.properties.iter().collect();
        sorted.sort();
        joined(sorted.into_iter(), self.has_more)
    }

    /// The name with its properties sorted by key.
    pub fn canonical(&self) -> String {
        format!("{}:{}", self.domain, self.canonical_property_list())
    }
}

/// The name as written.
impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.domain, self.property_list())
    }
}

fn joined<'a>(properties: impl Iterator<Item = &'a (String, String)>, has_more: bool) -> String {
    let mut parts: Vec<_> = properties
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    parts.extend(has_more.then(|| "*".to_owned()));
    parts.join(",")
}

/// Splits at commas outside quotes.
fn split_properties(list: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    list.split(move |c: char| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    })
}

/// ActiveMQ's encoding of texts that a name may not contain. Different texts can become the same.
pub(super) fn encode_value(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            ':' | ',' | '\'' | '"' => encoded.push('_'),
            '?' => encoded.push_str("&qe;"),
            '=' => encoded.push_str("&amp;"),
            '*' => encoded.push_str("&ast;"),
            other => encoded.push(other),
        }
    }
    encoded
}

/// `*` stands for any text, `?` for one character. Takes at most the product of both lengths.
pub(in crate::activemq) fn is_match(pattern: &str, text: &str) -> bool {
    let (pattern, text): (Vec<char>, Vec<char>) =
        (pattern.chars().collect(), text.chars().collect());
    let (mut at, mut seen) = (0, 0);
    // The last `*`, and how much of the text it does not cover yet.
    let mut star = None;
    while seen < text.len() {
        match pattern.get(at) {
            Some('*') => {
                star = Some((at, seen));
                at += 1;
            }
            Some(&c) if c == '?' || c == text[seen] => {
                at += 1;
                seen += 1;
            }
            _ => {
                let Some((star_at, covered)) = star else {
                    return false;
                };
                star = Some((star_at, covered + 1));
                at = star_at + 1;
                seen = covered + 1;
            }
        }
    }
    pattern[at..].iter().all(|c| *c == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_and_written() {
        let text = "org.apache.activemq:type=Broker,brokerName=localhost";
        let name = ObjectName::parse(text).unwrap();
        assert_eq!(name.to_string(), text);
        assert_eq!(
            name.canonical(),
            "org.apache.activemq:brokerName=localhost,type=Broker"
        );
        assert_eq!(name.property("type"), Some("Broker"));
        let quoted = ObjectName::parse("d:a=\"x,y\",b=c=d").unwrap();
        assert_eq!(quoted.property("a"), Some("\"x,y\""));
        assert_eq!(quoted.property("b"), Some("c=d"));
        for wrong in ["", "d", "d:", "d:a", "d:=b", "d:a=b,", "d:a=1,a=2", "d:*,*"] {
            assert!(ObjectName::parse(wrong).is_err(), "{wrong}");
        }
        assert!(ObjectName::parse(&format!("d:a={}", "*".repeat(NAME_BYTES_MAX))).is_err());
    }

    #[test]
    fn patterns_match_names() {
        let name = ObjectName::of_activemq(&[("type", "Broker"), ("destinationName", "a.b:c?")]);
        assert!(!name.is_pattern());
        for (pattern, is_matched) in [
            ("*:*", true),
            ("org.*:type=Broker,*", true),
            ("org.apache.activemq:type=Broker", false),
            ("*:destinationName=a.b_c&qe;,type=Broker", true),
            ("*:destinationName=a.*,type=*", true),
            ("*:destinationName=?.b*c*,type=*", true),
            ("*:destinationName=*b,type=*", false),
            ("*:destinationName=a*,service=*,*", false),
            ("java.lang:*", false),
        ] {
            let parsed = ObjectName::parse(pattern).unwrap();
            assert_eq!(parsed.matches(&name), is_matched, "{pattern}");
        }
    }
}
