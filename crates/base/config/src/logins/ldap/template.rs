//! Texts with variables such as `${username}`, and the three ways to fill them in.
//!
//! Invariant: a value stays text. It adds no part to a DN, no operator to a regular expression, and no variable.

use std::fmt::{self, Write};
use std::str::FromStr;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LdapVariable {
    Username,
    /// The two parts of a name like `CORP\ann`.
    AdDomain,
    AdUser,
    UserDn,
    GroupDn,
    Vhost,
    /// `queue`, `exchange` or `topic`.
    Resource,
    Name,
    Permission,
    RoutingKey,
    ClientId,
}

/// The first name of each variable is at its own position.
const NAMES: [(&str, LdapVariable); 14] = [
    ("username", LdapVariable::Username),
    ("ad_domain", LdapVariable::AdDomain),
    ("ad_user", LdapVariable::AdUser),
    ("user_dn", LdapVariable::UserDn),
    ("group_dn", LdapVariable::GroupDn),
    ("vhost", LdapVariable::Vhost),
    ("resource", LdapVariable::Resource),
    ("name", LdapVariable::Name),
    ("permission", LdapVariable::Permission),
    ("routing_key", LdapVariable::RoutingKey),
    ("client_id", LdapVariable::ClientId),
    ("variable_map.username", LdapVariable::Username),
    ("variable_map.vhost", LdapVariable::Vhost),
    ("variable_map.client_id", LdapVariable::ClientId),
];

/// The values of some variables. As in RabbitMQ, a variable without one stays as it is written.
#[derive(Clone, Copy, Default)]
pub struct LdapValues<'a>([Option<&'a str>; LdapVariable::ClientId as usize + 1]);

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LdapTemplate(Vec<TemplatePart>);

#[derive(Clone, PartialEq, Eq, Debug)]
enum TemplatePart {
    Text(String),
    Variable(LdapVariable),
}

/// The name of an entry, or another name with which a directory binds. A client's text gets into it only
/// through [`LdapTemplate::dn`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LdapDn(String);

impl FromStr for LdapVariable {
    type Err = String;

    fn from_str(name: &str) -> Result<LdapVariable, String> {
        let found = NAMES.iter().find(|(known, _)| *known == name);
        let unknown = || format!("there is no variable ${{{name}}}");
        found.map(|(_, variable)| *variable).ok_or_else(unknown)
    }
}

impl fmt::Display for LdapVariable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "${{{}}}", NAMES[*self as usize].0)
    }
}

impl LdapVariable {
    fn is_dn(self) -> bool {
        matches!(self, LdapVariable::UserDn | LdapVariable::GroupDn)
    }
}

impl<'a> LdapValues<'a> {
    /// Those that a name gives.
    pub fn of_user(name: &'a str) -> LdapValues<'a> {
        let values = LdapValues::default().with(LdapVariable::Username, name);
        match name.split_once('\\') {
            Some((domain, user)) if !domain.is_empty() && !user.is_empty() => values
                .with(LdapVariable::AdDomain, domain)
                .with(LdapVariable::AdUser, user),
            Some(_) | None => values,
        }
    }

    pub fn with(mut self, variable: LdapVariable, value: &'a str) -> LdapValues<'a> {
        self.0[variable as usize] = Some(value);
        self
    }

    pub fn get(&self, variable: LdapVariable) -> Option<&'a str> {
        self.0[variable as usize]
    }
}

impl FromStr for LdapTemplate {
    type Err = String;

    fn from_str(text: &str) -> Result<LdapTemplate, String> {
        LdapTemplate::parse(text, |text| Ok(text.to_owned()))
    }
}

impl From<LdapVariable> for LdapTemplate {
    fn from(variable: LdapVariable) -> LdapTemplate {
        LdapTemplate(vec![TemplatePart::Variable(variable)])
    }
}

impl LdapTemplate {
    /// `unescape` gets what is between the variables.
    pub(super) fn parse(
        mut rest: &str,
        unescape: fn(&str) -> Result<String, String>,
    ) -> Result<LdapTemplate, String> {
        let mut parts = Vec::new();
        while let Some((before, after)) = rest.split_once("${")
            && let Some((name, after)) = after.split_once('}')
        {
            parts.push(TemplatePart::Text(unescape(before)?));
            parts.push(TemplatePart::Variable(name.parse()?));
            rest = after;
        }
        parts.push(TemplatePart::Text(unescape(rest)?));
        parts.retain(|part| *part != TemplatePart::Text(String::new()));
        Ok(LdapTemplate(parts))
    }

    pub fn variables(&self) -> impl Iterator<Item = LdapVariable> {
        self.0.iter().filter_map(|part| match part {
            TemplatePart::Variable(variable) => Some(*variable),
            TemplatePart::Text(_) => None,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether it is `${username}` and nothing else.
    pub fn is_username(&self) -> bool {
        self.0 == [TemplatePart::Variable(LdapVariable::Username)]
    }

    /// Whether its own text has the form of a DN.
    pub fn is_dn(&self) -> bool {
        let has_sign = |part: &_| matches!(part, TemplatePart::Text(text) if text.contains('='));
        self.0.iter().any(has_sign)
    }

    /// The texts before and after `${username}`, if that is the only variable.
    pub fn around_username(&self) -> Option<(&str, &str)> {
        use TemplatePart::{Text, Variable};
        match &self.0[..] {
            [Variable(LdapVariable::Username)] => Some(("", "")),
            [Variable(LdapVariable::Username), Text(after)] => Some(("", after)),
            [Text(before), Variable(LdapVariable::Username)] => Some((before, "")),
            [Text(before), Variable(LdapVariable::Username), Text(after)] => Some((before, after)),
            _ => None,
        }
    }

    pub fn text(&self, values: &LdapValues<'_>) -> String {
        self.fill(values, |_, value, out| out.push_str(value))
    }

    /// `${username}` alone is the whole name: a DN, `ann@corp.example` or `CORP\ann`.
    pub fn dn(&self, values: &LdapValues<'_>) -> LdapDn {
        LdapDn(self.fill(values, |variable, value, out| {
            match variable.is_dn() || self.is_username() {
                true => out.push_str(value),
                false => escape(value, out),
            }
        }))
    }

    /// A regular expression in which each value matches only itself.
    pub fn pattern(&self, values: &LdapValues<'_>) -> String {
        let mut pattern = self.text(&LdapValues::default());
        for (_, variable) in &NAMES[..values.0.len()] {
            if let Some(value) = values.get(*variable) {
                pattern = patterns::with_literal(&pattern, &variable.to_string(), value);
            }
        }
        pattern
    }

    fn fill(
        &self,
        values: &LdapValues<'_>,
        add: impl Fn(LdapVariable, &str, &mut String),
    ) -> String {
        let mut out = String::new();
        for part in &self.0 {
            match part {
                TemplatePart::Text(text) => out += text,
                TemplatePart::Variable(variable) => match values.get(*variable) {
                    Some(value) => add(*variable, value, &mut out),
                    None => out += &variable.to_string(),
                },
            }
        }
        out
    }
}

/// RFC 4514, 2.4. In hexadecimal, so that a backslash before the variable cannot undo it.
fn escape(value: &str, out: &mut String) {
    for (at, letter) in value.char_indices() {
        let is_special = match letter {
            ' ' => at == 0 || at + 1 == value.len(),
            '#' => at == 0,
            _ => letter.is_ascii_control() || "\"+,;<=>\\".contains(letter),
        };
        match is_special {
            true => drop(write!(out, "\\{:02x}", u32::from(letter))),
            false => out.push(letter),
        }
    }
}

impl LdapDn {
    /// A name that the directory has sent, or that is in the configuration.
    pub fn trusted(text: String) -> LdapDn {
        LdapDn(text)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for LdapDn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}
