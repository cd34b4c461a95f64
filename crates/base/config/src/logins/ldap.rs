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
use settings::{Kind, Setting, list, section};

use super::LoginTlsConfig;
use crate::{ConfigError, StorePassword};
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

section! {
    pub struct LdapConfig {
        /// The server tries the directories at these URLs in order.
        #[serde(with = "list")]
        servers: Vec<AsWritten<LdapServer>>;
        /// Connections to an `ldap://` URL begin with StartTLS. They always do if another URL has `ldaps://`.
        start_tls: bool;
        /// The pool has at most this many connections.
        connections: usize = 16, range(1..=CONNECTIONS_MAX as u64);
        /// A directory has this long for one connection or request, and then the next one is tried.
        timeout_ms: u64 = 3000, range(1..), unit("milliseconds");
        /// A connection that has been idle for longer is not used again.
        idle_ms: u64 = 300_000, unit("milliseconds");
        /// This pattern gives the DN of a user that is not searched, or not found.
        user_dn: Option<AsWritten<LdapTemplate>>;
        /// This pattern gives the name with which a user binds before it searches its own entry.
        user_bind: Option<AsWritten<LdapTemplate>>;
        /// The search for a user begins at this DN.
        user_base: Option<String>;
        /// This filter finds the entry of a user.
        user_filter: AsWritten<SearchFilter> = default_filter("(uid=${username})");
        /// The search for a user covers the whole `subtree`, or `one` level.
        user_scope: SearchScope = SearchScope::Subtree;
        /// The account with this DN searches for users.
        search_dn: Option<String>, unset("anonymous");
        /// The account of `search_dn` binds with this password.
        search_password: Option<StorePassword>;
        /// This account reads groups and evaluates queries: `service`, `user` or `anonymous`.
        query_as: Option<QueryAccount>, unset("`service` if an account is set, else `user`");
        /// The account `service` has this DN.
        query_dn: Option<String>, unset("`search_dn`");
        /// The account of `query_dn` binds with this password.
        query_password: Option<StorePassword>;
        /// The search for groups begins at this DN.
        group_base: Option<String>;
        /// This filter finds the groups that list a user.
        group_filter: AsWritten<SearchFilter> =
            default_filter("(|(member=${user_dn})(uniqueMember=${user_dn})(memberUid=${username}))");
        /// The search for groups covers the whole `subtree`, or `one` level.
        group_scope: SearchScope = SearchScope::Subtree;
        /// This attribute has the name of a group.
        group_name_attribute: String = "cn".into();
        /// This attribute of a user or a group has the DNs of its groups, and takes the place of the filters.
        member_of_attribute: Option<String>;
        /// This attribute of a user has the names of further groups.
        role_attribute: Option<String>;
        /// A user also belongs to the groups that contain its groups.
        nested_groups: bool = true;
        /// This filter finds the groups that list a group.
        nested_filter: AsWritten<SearchFilter> = default_filter("(|(member=${group_dn})(uniqueMember=${group_dn}))");
        /// Each entry gives `tags` and `permissions` to the group with a `name`, which may also be a DN or `*`. A
        /// permission has a `vhost` or `*`, and patterns for `configure`, `write`, `read` and the `keys` of topics.
        groups: Vec<LdapGroupConfig>, kind(Kind::Tables);
        /// This query in RabbitMQ's syntax decides who may enter a virtual host.
        vhost_query: Option<AsWritten<LdapQuery>>;
        /// This query in RabbitMQ's syntax decides who may use a queue or an exchange.
        resource_query: Option<AsWritten<LdapQuery>>;
        /// This query in RabbitMQ's syntax decides who may use a topic.
        topic_query: Option<AsWritten<LdapQuery>>;
        /// These queries in RabbitMQ's syntax decide which tags a user has.
        tag_queries: Option<AsWritten<TagQueries>>;
        tls: LoginTlsConfig;
    }
}

fn default_filter(text: &str) -> AsWritten<SearchFilter> {
    text.parse().expect("a filter")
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

impl Setting for SearchScope {}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum QueryAccount {
    User,
    Anonymous,
    Service,
}

impl Setting for QueryAccount {}

/// A parsed setting with its text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AsWritten<T> {
    text: String,
    parsed: T,
}

impl<T: Clone> Setting for AsWritten<T> {}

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

impl LdapConfig {
    /// Whether the connections are encrypted. That holds for all servers, or for none.
    pub fn has_tls(&self) -> bool {
        self.start_tls || self.servers.iter().any(|it| it.has_tls)
    }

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
        #[rustfmt::skip]
        let rules = [
            (!self.servers.is_empty(), "servers must name a server"),
            (self.has_tls() || self.tls == LoginTlsConfig::default(), "tls needs ldaps:// or start_tls"),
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
