//! The settings that the members of a cluster share: those that are declared `shared`.
//!
//! Invariant: nodes store and compare the hash of `shared_text`, so its layout never changes.

use serde::Serialize;
use serde_json::{Value, json};
use settings::Key;

use super::keys::is_within;
use super::{
    AccessConfig, PasswordConfig, RetentionConfig, ServerConfig, UserConfig, VhostConfig, password,
};

impl ServerConfig {
    /// This configuration with the shared settings, the accounts and the definitions file of a new one.
    pub fn with_shared(&self, new: &ServerConfig) -> ServerConfig {
        let is_taken = |key: &Key| key.is_shared || is_within(&key.name, "definitions");
        let mut config = ServerConfig {
            trust_sources: new.trust_sources.clone(),
            plain_acl: new.plain_acl.clone(),
            ..self.with_keys(new, is_taken)
        };
        config.foreign.relaxed_checks = new.checks_relaxed_by_file().to_vec();
        config
    }

    /// A slow hash of the shared settings, salted with the id of the cluster.
    pub fn shared_hash(&self, cluster: u128) -> String {
        password::salted_hash(self.shared_text().as_bytes(), cluster)
    }

    /// The order of users and of virtual hosts does not matter. A new setting must not change the text while it
    /// has its default: else an upgrade would look like a changed file on every node.
    pub(super) fn shared_text(&self) -> String {
        let mut users: Vec<_> = self.users.iter().collect();
        users.sort_by_key(|user| &user.name);
        let mut vhosts: Vec<_> = self.vhosts.iter().collect();
        vhosts.sort_by_key(|vhost| &vhost.name);
        let AccessConfig {
            trust,
            anonymous_networks,
            default_users,
            loopback_users,
            remote_users,
            password_min_length,
            password_pattern,
            password_hashing,
            activemq_anonymous,
            activemq_anonymous_group,
        } = &self.access;
        let networks = anonymous_networks.as_ref().map(|networks| {
            let texts = networks.iter().map(ToString::to_string);
            texts.collect::<Value>()
        });
        let RetentionConfig {
            hours,
            partition_bytes,
            orders_default_hours: _,
        } = &self.retention;
        let names = [&self.broker.name, &self.broker.cluster].into_iter();
        let names: Vec<_> = names.chain(self.broker.further_groups()).collect();
        let mut values = json!([
            users.into_iter().map(user_values).collect::<Value>(),
            vhosts.into_iter().map(vhost_values).collect::<Value>(),
            [networks, default_users, loopback_users, remote_users],
            [hours, partition_bytes],
            names,
            [self.listeners.openwire_vhost, self.listeners.remoting_vhost],
        ]);
        if let Value::Array(values) = &mut values {
            if let Some(mut activemq) = without_defaults(&self.activemq) {
                remove_unset(&mut activemq);
                values.push(activemq);
            }
            if *activemq_anonymous || activemq_anonymous_group.is_some() {
                values.push(json!([activemq_anonymous, activemq_anonymous_group]));
            }
            values.extend(without_defaults(&self.rocketmq).map(|it| json!({ "rocketmq": it })));
            if !trust.is_empty() {
                values.push(json!({ "trust": self.trust_without_demand() }));
            }
            if !self.bridges.is_default() {
                values.push(json!({ "bridges": self.bridges }));
            }
            if password_min_length.is_some() || password_pattern.is_some() {
                values.push(json!({ "passwords": [password_min_length, password_pattern] }));
            }
            if !password_hashing.is_default() {
                values.push(json!({ "password_hashing": password_hashing }));
            }
            let name = self.amqp.cluster_name.as_ref();
            values.extend(name.map(|name| json!({ "cluster_name": name })));
            values.extend(self.plain_acl.shared_values());
            // Earlier data follows Troika's own settings, but not the same values from `broker.conf`.
            let relaxed = self.checks_relaxed_by_file();
            values.extend((!relaxed.is_empty()).then(|| json!({ "relaxed_by_file": relaxed })));
        }
        values.to_string()
    }
}

/// The keys of a section that differ from their defaults, if there are any.
fn without_defaults<T: Default + Serialize>(section: &T) -> Option<Value> {
    let (mut value, defaults) = (json!(section), json!(T::default()));
    let keys = value.as_object_mut()?;
    keys.retain(|key, value| defaults.get(key) != Some(&*value));
    (!keys.is_empty()).then_some(value)
}

fn remove_unset(value: &mut Value) {
    match value {
        Value::Object(keys) => {
            keys.retain(|_, value| !value.is_null());
            keys.values_mut().for_each(remove_unset);
        }
        Value::Array(values) => values.iter_mut().for_each(remove_unset),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn user_values(user: &UserConfig) -> Value {
    let UserConfig {
        name,
        password,
        secret_key,
        tags,
        loopback_only,
        home,
        permissions,
        // The hash of release 0.6.0 leaves it out.
        initial: _,
        is_of_environment,
    } = user;
    let secret_key = match (secret_key, password) {
        // Up to release 0.6.0, `TROIKA_PASSWORD` was also the SecretKey.
        (None, Some(PasswordConfig::Clear(text))) if *is_of_environment => Some(text),
        (key, _) => key.as_ref().map(|key| &key.0),
    };
    let password = password.as_ref().map(|password| match password {
        PasswordConfig::Clear(text) => json!(["clear", text]),
        PasswordConfig::Hash(text) => json!(["hash", text]),
    });
    let mut values = json!([name, password, secret_key, tags, loopback_only]);
    if let Some(home) = home {
        values = json!([values, home]);
    }
    match permissions {
        Some(permissions) => json!([values, permissions]),
        None => values,
    }
}

fn vhost_values(vhost: &VhostConfig) -> Value {
    let VhostConfig {
        name,
        description,
        tags,
        protected,
        max_connections,
        max_queues,
        max_stored_bytes,
        max_publish_rate,
        max_publish_bytes_rate,
        default_queue_type,
        // The hash of release 0.6.0 leaves it out.
        initial: _,
    } = vhost;
    let values = json!([
        name,
        description,
        tags,
        protected,
        max_connections,
        max_queues,
        default_queue_type
    ]);
    let values = match max_stored_bytes {
        Some(max) => json!([values, max]),
        None => values,
    };
    match (max_publish_rate, max_publish_bytes_rate) {
        (None, None) => values,
        (messages, bytes) => json!([values, messages, bytes]),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;
    use crate::keys::KEYS;

    const ANN: &str = "[[users]]\nname = \"ann\"\npassword = \"one\"\n";
    const BOB: &str = "[[users]]\nname = \"bob\"\nsecret_key = \"two\"\n";
    const SHOP: &str = "[[vhosts]]\nname = \"shop\"\n";

    fn parse(text: &str) -> ServerConfig {
        ServerConfig::parse(Path::new("troika.toml"), text, [], []).unwrap()
    }

    #[test]
    fn the_user_of_the_environment_has_the_text_of_release_0_6_0() {
        let variables = [("TROIKA_USER", "ann"), ("TROIKA_PASSWORD", "one")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let config = ServerConfig::parse(Path::new("troika.toml"), "", variables, []).unwrap();
        let earlier = format!("{ANN}secret_key = 'one'\ntags = ['administrator']");
        assert_eq!(config.shared_text(), parse(&earlier).shared_text());
    }

    #[test]
    fn each_shared_setting_counts_and_no_other() {
        let mut texts = BTreeSet::new();
        for text in [
            "",
            ANN,
            &ANN.replace("one", "two"),
            SHOP,
            &format!("{SHOP}max_queues = 3"),
            &format!("{SHOP}max_stored_bytes = 3"),
            &format!("{SHOP}max_publish_rate = 3"),
            &format!("{SHOP}max_publish_bytes_rate = 3"),
            "access.anonymous_networks = []",
            "access.trust = '127.0.0.2'",
            "access.default_users = false",
            "access.password_min_length = 9",
            "access.password_pattern = 'a'",
            "access.password_hashing = 'sha256'",
            "amqp.cluster_name = 'shop'",
            &format!("{ANN}permissions = []"),
            "access.loopback_users = \"ann\"",
            "access.remote_users = \"ann\"",
            "access.activemq_anonymous = true",
            "access.activemq_anonymous_group = \"guests\"",
            "activemq.authorization = []",
            "retention.hours = 1",
            "retention.partition_bytes = 1",
            "activemq.queues = \"x\"",
            "[[activemq.policies]]",
            "[[activemq.policies]]\nproducer_flow_control = false",
            "rocketmq.default_queues = 4",
            "rocketmq.name_servers = 'ns1:9876'",
            "bridges.allow = []",
            "bridges.allow = 'mq.example'",
            "bridges.tls.files = 'ca.pem'",
            "broker.name = \"x\"",
            "broker.cluster = \"x\"",
            "broker.groups = \"broker-a,x\"",
            "listeners.openwire_vhost = \"x\"",
            "listeners.remoting_vhost = \"x\"",
        ] {
            let config = parse(text);
            assert!(texts.insert(config.shared_text()), "{text}");
            assert_eq!(parse("").with_shared(&config), config, "{text}");
        }
        let own = parse(
            "broker.advertised_host = \"10.0.0.1\"\nlisteners.amqp = 1\nlog.level = \"warn\"",
        );
        assert_eq!(own.shared_text(), parse("").shared_text());
        assert_eq!(parse("").with_shared(&own), parse(""));
    }

    /// Members of the last release refuse a key that they do not know.
    #[test]
    fn the_shared_keys_are_those_of_the_last_release() {
        let stored = json!(ServerConfig::default());
        let is_stored = |key: &&Key| {
            stored
                .pointer(&format!("/{}", key.name.replace('.', "/")))
                .is_some()
        };
        let shared = KEYS.iter().filter(|key| key.is_shared && !key.is_file_only);
        assert_eq!(
            (shared.clone().count(), shared.filter(is_stored).count()),
            (70, 45),
            "a new key must skip its default, and any other value needs `Topology::require_version`"
        );
    }

    #[test]
    fn the_hash_depends_on_values_and_cluster_alone() {
        let config = parse(&format!("{BOB}{SHOP}{ANN}"));
        let pinned = concat!(
            r#"[[["ann",["clear","one"],null,[],false],["bob",null,"two",[],false]],"#,
            r#"[["shop","",[],false,null,null,"classic"]],[null,true,[],[]],[72,0],"#,
            r#"["broker-a","DefaultCluster"],["/","/"]]"#
        );
        assert_eq!(config.shared_text(), pinned);
        let hash = config.shared_hash(1);
        assert_eq!(hash, parse(&format!("{ANN}{BOB}{SHOP}")).shared_hash(1));
        assert_ne!(hash, config.shared_hash(2));
    }

    #[test]
    fn checks_that_only_broker_conf_turns_off_differ_from_own_settings_also_after_a_reload() {
        let own = parse("rocketmq.check_rights = false");
        let mut of_file = own.clone();
        of_file.foreign.relaxed_checks = vec!["rocketmq.check_rights"];
        assert_ne!(own.shared_text(), of_file.shared_text());
        for (running, read) in [(&own, &of_file), (&of_file, &own)] {
            assert_eq!(running.with_shared(read).shared_text(), read.shared_text());
        }
    }
}
