//! `[logins.ldap]`: a directory, how users and their groups are found in it, and what they may do.
//!
//! The rights come either from `groups`, or from RabbitMQ's queries.

mod filter;
mod query;
mod server;
mod template;
#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::LoginTlsConfig;
use crate::keys::ConfigValueKind::{self, Choice, Number, Tables, Text, Words};
use crate::{ConfigError, StorePassword, list};
pub use filter::{FilterOperator, SearchFilter, unescaped};
pub use query::{LdapQuery, QueryOperand, TagQueries};
pub use server::LdapServer;
pub use template::{LdapDn, LdapTemplate, LdapValues, LdapVariable};

/// As the name of a group or of a virtual host: all of them.
pub const EVERYONE: &str = "*";
/// In the patterns of a permission.
pub const USERNAME_PLACEHOLDER: &str = "{username}";
/// No more logins are in progress at once.
pub(crate) const CONNECTIONS_MAX: usize = 64;

pub(super) const KEYS: &[(&str, ConfigValueKind)] = &[
    ("logins.ldap.servers", Words),
    ("logins.ldap.start_tls", Choice),
    ("logins.ldap.connections", Number),
    ("logins.ldap.timeout_ms", Number),
    ("logins.ldap.idle_ms", Number),
    ("logins.ldap.user_dn", Text),
    ("logins.ldap.user_bind", Text),
    ("logins.ldap.user_base", Text),
    ("logins.ldap.user_filter", Text),
    ("logins.ldap.user_scope", Text),
    ("logins.ldap.search_dn", Text),
    ("logins.ldap.search_password", Text),
    ("logins.ldap.query_as", Text),
    ("logins.ldap.query_dn", Text),
    ("logins.ldap.query_password", Text),
    ("logins.ldap.group_base", Text),
    ("logins.ldap.group_filter", Text),
    ("logins.ldap.group_scope", Text),
    ("logins.ldap.group_name_attribute", Text),
    ("logins.ldap.member_of_attribute", Text),
    ("logins.ldap.role_attribute", Text),
    ("logins.ldap.nested_groups", Choice),
    ("logins.ldap.nested_filter", Text),
    ("logins.ldap.groups", Tables),
    ("logins.ldap.vhost_query", Text),
    ("logins.ldap.resource_query", Text),
    ("logins.ldap.topic_query", Text),
    ("logins.ldap.tag_queries", Text),
];

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct LdapConfig {
    /// Tried in this order.
    #[serde(deserialize_with = "list::one_or_more")]
    pub servers: Vec<AsWritten<LdapServer>>,
    /// For the servers with `ldap://`.
    pub start_tls: bool,
    pub tls: LoginTlsConfig,
    pub connections: usize,
    /// For one connection or request. Then the next server is tried.
    pub timeout_ms: u64,
    /// An older connection is not used again.
    pub idle_ms: u64,
    /// The DN of a user that is not searched, or not found.
    pub user_dn: Option<AsWritten<LdapTemplate>>,
    /// The name with which a user binds before its entry is known. It then searches that itself.
    pub user_bind: Option<AsWritten<LdapTemplate>>,
    pub user_base: Option<String>,
    pub user_filter: AsWritten<SearchFilter>,
    pub user_scope: SearchScope,
    /// Who searches users. Default: nobody.
    pub search_dn: Option<String>,
    pub search_password: Option<StorePassword>,
    /// Who reads groups and evaluates queries: see [`LdapConfig::query_account`].
    pub query_as: Option<QueryAccount>,
    /// Default: `search_dn`.
    pub query_dn: Option<String>,
    pub query_password: Option<StorePassword>,
    pub group_base: Option<String>,
    /// Finds the groups that list a user.
    pub group_filter: AsWritten<SearchFilter>,
    pub group_scope: SearchScope,
    pub group_name_attribute: String,
    /// An attribute with the DNs of the groups of a user or a group, in place of the filters.
    pub member_of_attribute: Option<String>,
    /// An attribute of a user with the names of further groups.
    pub role_attribute: Option<String>,
    pub nested_groups: bool,
    /// Finds the groups that list a group.
    pub nested_filter: AsWritten<SearchFilter>,
    pub groups: Vec<LdapGroupConfig>,
    /// If one of the four is set, a missing one of the first three allows everything, as in RabbitMQ.
    pub vhost_query: Option<AsWritten<LdapQuery>>,
    pub resource_query: Option<AsWritten<LdapQuery>>,
    pub topic_query: Option<AsWritten<LdapQuery>>,
    pub tag_queries: Option<AsWritten<TagQueries>>,
}

/// What the members of a group get.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct LdapGroupConfig {
    /// Its name, its DN, or [`EVERYONE`].
    pub name: String,
    #[serde(default)]
    pub tags: Vec<String>,
    #[serde(default)]
    pub permissions: Vec<LdapPermissionConfig>,
}

/// Regular expressions for names, which may have [`USERNAME_PLACEHOLDER`]. A missing one permits nothing.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct LdapPermissionConfig {
    /// A name, or [`EVERYONE`].
    pub vhost: String,
    pub configure: Option<String>,
    pub write: Option<String>,
    pub read: Option<String>,
    /// For the keys of topic exchanges. Default: all.
    pub keys: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SearchScope {
    Subtree,
    /// The entries directly below the base.
    One,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum QueryAccount {
    User,
    Anonymous,
    Service,
}

/// A parsed setting with its text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AsWritten<T> {
    text: String,
    parsed: T,
}

impl<T: FromStr> FromStr for AsWritten<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<AsWritten<T>, T::Err> {
        let (text, parsed) = (text.to_owned(), text.parse()?);
        Ok(AsWritten { text, parsed })
    }
}

impl<T> Deref for AsWritten<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.parsed
    }
}

impl<T> fmt::Display for AsWritten<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl<T> Serialize for AsWritten<T> {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.text)
    }
}

impl<'de, T: FromStr<Err = String>> Deserialize<'de> for AsWritten<T> {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<AsWritten<T>, D::Error> {
        String::deserialize(from)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

impl Default for LdapConfig {
    fn default() -> LdapConfig {
        let filter = |text: &str| text.parse().expect("a filter");
        LdapConfig {
            servers: Vec::new(),
            start_tls: false,
            tls: LoginTlsConfig::default(),
            connections: 16,
            timeout_ms: 3000,
            idle_ms: 300_000,
            user_dn: None,
            user_bind: None,
            user_base: None,
            user_filter: filter("(uid=${username})"),
            user_scope: SearchScope::Subtree,
            search_dn: None,
            search_password: None,
            query_as: None,
            query_dn: None,
            query_password: None,
            group_base: None,
            group_filter: filter(
                "(|(member=${user_dn})(uniqueMember=${user_dn})(memberUid=${username}))",
            ),
            group_scope: SearchScope::Subtree,
            group_name_attribute: "cn".into(),
            member_of_attribute: None,
            role_attribute: None,
            nested_groups: true,
            nested_filter: filter("(|(member=${group_dn})(uniqueMember=${group_dn}))"),
            groups: Vec::new(),
            vhost_query: None,
            resource_query: None,
            topic_query: None,
            tag_queries: None,
        }
    }
}

impl LdapConfig {
    pub(super) fn is_configured(&self) -> bool {
        *self != LdapConfig::default()
    }

    /// The pattern with which a user binds before anything else; `None` if its entry is searched first.
    pub fn first_bind(&self) -> Option<&LdapTemplate> {
        let without_search = self.user_dn.as_deref().filter(|_| self.user_base.is_none());
        self.user_bind.as_deref().or(without_search)
    }

    /// By default an account of the configuration, if it has one.
    pub fn query_account(&self) -> QueryAccount {
        self.query_as.unwrap_or(match self.has_account() {
            true => QueryAccount::Service,
            false => QueryAccount::User,
        })
    }

    /// For virtual hosts, resources and topics.
    pub fn access_queries(&self) -> [Option<&LdapQuery>; 3] {
        [&self.vhost_query, &self.resource_query, &self.topic_query].map(Option::as_deref)
    }

    pub fn has_queries(&self) -> bool {
        self.access_queries().iter().any(Option::is_some) || self.tag_queries.is_some()
    }

    /// Where `in_group_nested` searches.
    pub fn nested_base(&self) -> Option<&str> {
        self.group_base.as_deref().or(self.user_base.as_deref())
    }

    fn has_account(&self) -> bool {
        self.query_dn.is_some() || self.search_dn.is_some()
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if !self.is_configured() {
            return Ok(());
        }
        self.tls.check("logins.ldap.tls")?;
        let checked = self.check_rules().and_then(|()| self.check_variables());
        let checked = checked.and_then(|()| self.check_groups());
        checked.map_err(|why| ConfigError::Value(format!("logins.ldap.{why}")))
    }

    /// The error of this and the next two begins with the name of a key.
    fn check_rules(&self) -> Result<(), String> {
        let of_tags = self
            .tag_queries
            .iter()
            .flat_map(|all| &all.0)
            .map(|(_, query)| query);
        let queries = self.access_queries().into_iter().flatten().chain(of_tags);
        let mut parts = queries.flat_map(LdapQuery::parts);
        let is_nested = parts.any(|it| matches!(it, LdapQuery::InNestedGroup(..)));
        let is_whole = |dn: &Option<String>, password: &Option<StorePassword>| match (dn, password)
        {
            (Some(dn), Some(password)) => !dn.trim().is_empty() && !password.0.is_empty(),
            (dn, password) => dn.is_none() && password.is_none(),
        };
        let has_source = self.group_base.is_some() || self.role_attribute.is_some();
        let has_tls = self.start_tls || self.servers.iter().any(|it| it.has_tls);
        #[rustfmt::skip]
        let rules = [
            (!self.servers.is_empty(), "servers must name a server"),
            ((1..=CONNECTIONS_MAX).contains(&self.connections), "connections must be from 1 to 64"),
            (self.timeout_ms > 0, "timeout_ms must be at least 1"),
            (has_tls || self.tls == LoginTlsConfig::default(), "tls needs ldaps:// or start_tls"),
            (self.user_base.is_some() || self.first_bind().is_some(), "user_base or user_dn must be set"),
            (is_whole(&self.search_dn, &self.search_password), "search_dn and search_password must both have a value"),
            (is_whole(&self.query_dn, &self.query_password), "query_dn and query_password must both have a value"),
            (self.query_account() != QueryAccount::Service || self.has_account(), "query_as needs query_dn"),
            (self.member_of_attribute.is_none() || self.group_base.is_some(), "member_of_attribute needs group_base"),
            (has_source || self.groups.iter().all(|it| it.name == EVERYONE), "groups needs group_base"),
            (self.groups.is_empty() || !self.has_queries(), "groups cannot be combined with queries"),
            (!is_nested || self.nested_base().is_some(), "group_base must be set for in_group_nested"),
        ];
        let broken = rules.iter().find(|(holds, _)| !holds);
        broken.map_or(Ok(()), |(_, rule)| Err((*rule).into()))
    }

    /// With a pattern that lacks the name, all names would be one entry's.
    fn check_variables(&self) -> Result<(), String> {
        use LdapVariable::{AdDomain, AdUser, GroupDn, UserDn, Username};
        let of_name = [Username, AdUser, AdDomain];
        let lists = [
            (
                "user_dn",
                Vec::from_iter(self.user_dn.as_deref()),
                &of_name[..],
            ),
            (
                "user_bind",
                Vec::from_iter(self.user_bind.as_deref()),
                &of_name,
            ),
            ("user_filter", self.user_filter.templates(), &of_name),
            (
                "group_filter",
                self.group_filter.templates(),
                &[UserDn, Username, AdUser, AdDomain],
            ),
            ("nested_filter", self.nested_filter.templates(), &[GroupDn]),
        ];
        for (key, templates, known) in lists {
            let used = Vec::from_iter(templates.iter().flat_map(|it| it.variables()));
            if let Some(other) = used.iter().find(|it| !known.contains(it)) {
                return Err(format!("{key} cannot have {other}"));
            }
            let is_set = !templates.is_empty() || key == "user_filter";
            if key.starts_with("user")
                && is_set
                && !used.contains(&Username)
                && !used.contains(&AdUser)
            {
                return Err(format!("{key} must contain {Username}"));
            }
        }
        Ok(())
    }

    fn check_groups(&self) -> Result<(), String> {
        for (key, name) in [
            ("member_of_attribute", self.member_of_attribute.as_ref()),
            ("role_attribute", self.role_attribute.as_ref()),
            ("group_name_attribute", Some(&self.group_name_attribute)),
        ] {
            let checked = name.map(|name| filter::attribute_name(name)).transpose();
            checked.map_err(|why| format!("{key}: {why}"))?;
        }
        for LdapGroupConfig {
            name, permissions, ..
        } in &self.groups
        {
            for pattern in permissions
                .iter()
                .flat_map(|it| [&it.configure, &it.write, &it.read, &it.keys])
                .flatten()
            {
                let sample = patterns::with_literal(pattern, USERNAME_PLACEHOLDER, "a");
                let compiled = patterns::compile_pattern(&sample);
                compiled.map_err(|why| {
                    format!("groups: the pattern {pattern:?} of {name} is invalid: {why}")
                })?;
            }
        }
        Ok(())
    }
}
