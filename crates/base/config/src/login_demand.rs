//! A setting that demands logins closes every door that is open only by default, in all protocols.
//!
//! Invariant: the demand changes no value of `[access]`, because the members of a cluster compare those with the
//! values of earlier releases.

use toml::{Table, Value};

use crate::activemq::CONSOLE_TAG;
use crate::keys::value_of;
use crate::trust::Trust;
use crate::{ServerConfig, UserConfig};

/// The keys of `[access]` that are written with their default values.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct WrittenAccess {
    refuses_anonymous: bool,
    keeps_default_users: bool,
}

impl WrittenAccess {
    pub fn of(table: &Table) -> WrittenAccess {
        let is = |key, value| value_of(table, key) == Some(&Value::Boolean(value));
        WrittenAccess {
            refuses_anonymous: is("access.activemq_anonymous", false),
            keeps_default_users: is("access.default_users", true),
        }
    }
}

impl ServerConfig {
    /// The table `[mqtt]` needs a restart. Its demand for logins must not wait for that, so it joins the reloaded ones.
    pub(crate) fn note_demand_of_mqtt(&mut self) {
        self.trust_sources.written_access.refuses_anonymous |= !self.mqtt.allow_anonymous;
    }

    /// Whether a setting, also one of another broker, ends the logins without credentials that no setting names.
    pub fn demands_logins(&self) -> bool {
        let access = &self.access;
        let networks = access.anonymous_networks.as_ref();
        !access.activemq_anonymous
            && (self.trust_sources.written_access.refuses_anonymous
                || networks.is_some_and(Vec::is_empty)
                || (!access.default_users && !self.trust_sources.has_only_console_users)
                || !self.mqtt.allow_anonymous)
    }

    /// Whether the demand for logins ends `guest` or `admin` with its default password. RabbitMQ keeps its `guest`.
    pub fn ends_default_user(&self, name: &str) -> bool {
        let sources = &self.trust_sources;
        let is_rabbitmqs = name == "guest" && (sources.has_rabbitmq || sources.is_like_rabbitmq);
        let is_named = sources.written_access.keeps_default_users
            || self.access.remote_users.iter().any(|it| it == name);
        self.demands_logins() && !is_rabbitmqs && !is_named
    }

    /// Whether the demand also ends the anonymous networks: the default, or those that a `broker.conf` implies.
    pub fn ends_anonymous_networks(&self) -> bool {
        self.demands_logins() && !self.names_anonymous_networks()
    }

    /// The trust that a cluster has stored, after this node's demand. The shared settings do not show each demand.
    pub fn trust_after_demand(&self, stored: Trust) -> Trust {
        if stored == self.trust_without_demand() {
            self.trust()
        } else {
            stored
        }
    }

    /// Whether all users belong to ActiveMQ's web console, beside which its broker ignores credentials.
    pub fn has_only_console_users(&self) -> bool {
        let is_of_console = |user: &UserConfig| user.tags.iter().any(|tag| tag == CONSOLE_TAG);
        self.users.iter().all(is_of_console)
            || (self.access.activemq_anonymous && self.trust_sources.has_only_console_users)
    }

    /// The users whom the variables of ActiveMQ's images give only to the console, while clients need a login.
    pub fn console_users_of_image(&self) -> &[String] {
        &self.foreign.console_users
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn parse(name: &str, text: &str) -> ServerConfig {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(Path::new(name));
        std::fs::write(&path, text).unwrap();
        ServerConfig::parse(&path, text, [], []).unwrap()
    }

    #[test]
    fn each_demand_ends_the_default_users_that_nothing_names() {
        const OWN: &str = "troika.toml";
        for (name, text, ended) in [
            (OWN, "", ""),
            (OWN, "access.activemq_anonymous = false", "guest admin"),
            (OWN, "access.anonymous_networks = []", "guest admin"),
            (OWN, "mqtt.allow_anonymous = false", "guest admin"),
            (
                OWN,
                "access = { anonymous_networks = [], remote_users = 'admin' }",
                "guest",
            ),
            (
                OWN,
                "access = { anonymous_networks = [], default_users = true }",
                "",
            ),
            (
                OWN,
                "access = { anonymous_networks = [], activemq_anonymous = true }",
                "",
            ),
            ("rabbitmq.conf", "heartbeat = 30", ""),
            ("rabbitmq.conf", "anonymous_login_user = none", "admin"),
            ("rabbitmq.conf", "mqtt.allow_anonymous = false", "admin"),
            ("broker.conf", "authenticationEnabled=true", "guest admin"),
        ] {
            let config = parse(name, text);
            let names = ["guest", "admin"].into_iter();
            let found = Vec::from_iter(names.filter(|it| config.ends_default_user(it)));
            assert_eq!(found.join(" "), ended, "{text}");
        }
    }

    #[test]
    fn a_demand_ends_what_trust_would_admit_and_keeps_the_shared_text() {
        let open = parse("troika.toml", "access.trust = 'private'");
        let closed = parse(
            "troika.toml",
            "access = { trust = 'private', activemq_anonymous = false }",
        );
        assert!(open.trust().admits_anybody() && !closed.trust().admits_anybody());
        assert_eq!(open.shared_text(), closed.shared_text());
        assert_eq!(closed.trust_after_demand(open.trust()), closed.trust());
    }
}
