//! Users and their permissions, in definitions and in lists.

use std::sync::Arc;

use api::rabbitmq::{RabbitLimits, RabbitPermission, RabbitTopicPermission, RabbitUser};
use broker::topology::{
    NamespaceAccess, PublishRate, TopicPermissionSpec, Topology, TopologyScope, UserOrigin,
    UserSpec,
};
use config::{PasswordRule, password};
use declarations::rocketmq::acl_entry::entry_line;
use gateway::access::shown_topic_pattern;
use serde::Deserialize;
use serde_json::{Map, Value};
use server::setup::users::{origin_after_change, secret_after_change};

use super::limits::{shown, stored};
use crate::restricting_tags;

/// RabbitMQ restricts this user to loopback, whatever its password is.
pub(crate) const LOOPBACK_USER: &str = "guest";

#[derive(Deserialize)]
pub(super) struct UserDefinition {
    pub name: String,
    /// In clear, in files that people write. It comes before the hash.
    password: Option<String>,
    #[serde(default)]
    password_hash: String,
    hashing_algorithm: Option<String>,
    /// For RocketMQ's clients. No export has it.
    secret_key: Option<String>,
    #[serde(default)]
    tags: Tags,
    #[serde(default)]
    limits: Map<String, Value>,
    disabled: Option<bool>,
    /// RabbitMQ's definitions lack it, so only an empty name removes a home.
    home: Option<String>,
}

/// Some clients, and RabbitMQ 3.8, separate them by commas.
#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum Tags {
    List(Vec<String>),
    Text(String),
}

impl Tags {
    pub fn names(&self) -> Vec<Arc<str>> {
        match self {
            Tags::List(tags) => tags.iter().map(|tag| tag.as_str().into()).collect(),
            Tags::Text(text) => {
                let tags = text.split(',').map(str::trim);
                tags.filter(|tag| !tag.is_empty()).map(Into::into).collect()
            }
        }
    }
}

impl Default for Tags {
    fn default() -> Tags {
        Tags::List(Vec::new())
    }
}

impl UserDefinition {
    /// Removes a hash that RabbitMQ stores, although no password matches it. Returns whether there was one.
    pub fn take_useless_hash(&mut self) -> bool {
        let algorithm = self.hashing_algorithm.as_deref().unwrap_or_default();
        let is_useless =
            self.password.is_none() && password::has_wrong_length(&self.password_hash, algorithm);
        if is_useless {
            self.password_hash.clear();
        }
        is_useless
    }

    pub fn to_spec(
        &self,
        known: Option<&UserSpec>,
        rule: &PasswordRule,
    ) -> Result<UserSpec, String> {
        let algorithm = self.hashing_algorithm.as_deref();
        // A blank password admits nobody, so it is none.
        let given = self.password.as_ref().filter(|it| !it.is_empty());
        let hash = match (given, &*self.password_hash) {
            (Some(password), _) => {
                let known = known.map(|known| &*known.password_hash);
                match known.filter(|hash| password::verify(password.as_bytes(), hash)) {
                    Some(hash) if password::is_slow(hash) && !rule.hashing.is_used_by(hash) => {
                        let hashed = rule.hashing.hash(password.as_bytes());
                        hashed.map_err(|error| error.to_string())?
                    }
                    // Another salt would look like another password.
                    Some(hash) => hash.to_owned(),
                    None => {
                        password::check_length(password)?;
                        rule.check(password)?;
                        let hashed = rule.hashing.hash(password.as_bytes());
                        hashed.map_err(|error| error.to_string())?
                    }
                }
            }
            (None, "") => String::new(),
            (None, hash) => match algorithm {
                Some(algorithm) => password::from_rabbitmq(hash, algorithm)?,
                None => password::from_rabbitmq_of_any_kind(hash)
                    .ok_or("the password hash is of no known kind")?,
            },
        };
        let mut user = UserSpec {
            tags: self.tags_beside(known),
            connections_max: self
                .limit("max-connections")?
                .or(known.and_then(|it| it.connections_max)),
            channels_max: self
                .limit("max-channels")?
                .or(known.and_then(|it| it.channels_max)),
            publish_rate: PublishRate {
                messages: self
                    .limit(PublishRate::MESSAGES)?
                    .or(known.and_then(|it| it.publish_rate.messages)),
                bytes: self
                    .limit(PublishRate::BYTES)?
                    .or(known.and_then(|it| it.publish_rate.bytes)),
            },
            signing_secret: known.and_then(|known| secret_after_change(known, &hash)),
            origin: known.map_or(UserOrigin::Runtime, origin_after_change),
            is_disabled: self
                .disabled
                .unwrap_or(known.is_some_and(|known| known.is_disabled)),
            password_hash: hash.into(),
            home: match self.home.as_deref() {
                None => known.and_then(|known| known.home.clone()),
                Some("") => None,
                Some(home) => Some(home.into()),
            },
            ..UserSpec::created(&self.name)
        };
        if let Some(secret) = self.secret_key.as_deref().filter(|it| !it.is_empty()) {
            rule.check(secret)?;
            user.signing_secret = Some(broker::topology::SigningSecret::new(secret));
        }
        // Definitions do not say who is restricted. A restriction ends only with the default password that caused it.
        let is_restricted = known.is_some_and(|known| {
            known.loopback_only && (has_default_password(&user) || !has_default_password(known))
        });
        user.loopback_only = self.name == LOOPBACK_USER || is_restricted;
        Ok(user)
    }

    /// With the restricting tags of the known user that the definition does not name.
    fn tags_beside(&self, known: Option<&UserSpec>) -> Vec<Arc<str>> {
        let (known, tags) = (known.map_or(&[][..], |it| &it.tags), self.tags.names());
        let kept = Vec::from_iter(restricting_tags::dropped(known, &tags).cloned());
        [restricting_tags::without_endings(tags), kept].concat()
    }

    /// A negative number is no limit.
    fn limit(&self, name: &str) -> Result<Option<u64>, String> {
        let Some(limit) = self.limits.get(name) else {
            return Ok(None);
        };
        let max = limit
            .as_i64()
            .ok_or_else(|| format!("{name} should be a number"))?;
        Ok(Some(stored(max)))
    }
}

/// Whether the server created this user because there was no other. Such users have a fast hash.
pub(super) fn is_default(user: &UserSpec) -> bool {
    user.origin == UserOrigin::Configuration
        && user.loopback_only
        && !password::is_slow(&user.password_hash)
        && has_default_password(user)
}

/// The password of a default user is its name.
pub(crate) fn has_default_password(user: &UserSpec) -> bool {
    password::verify(user.name.as_bytes(), &user.password_hash)
}

/// Only those that are set.
pub fn limits(user: &UserSpec) -> RabbitLimits {
    let limits = [
        ("max-connections", user.connections_max),
        ("max-channels", user.channels_max),
        (PublishRate::MESSAGES, user.publish_rate.messages),
        (PublishRate::BYTES, user.publish_rate.bytes),
    ];
    let set = limits.into_iter();
    set.filter_map(|(name, limit)| Some((name.to_owned(), shown(limit?))))
        .collect()
}

/// In definitions and in the HTTP API.
pub fn definition(user: &UserSpec) -> RabbitUser {
    let (password_hash, hashing_algorithm) = password::to_rabbitmq(&user.password_hash);
    RabbitUser {
        name: user.name.to_string(),
        password_hash,
        hashing_algorithm: hashing_algorithm.to_owned(),
        tags: user.tags.iter().map(|tag| tag.to_string()).collect(),
        limits: limits(user),
        disabled: user.is_disabled.then_some(true),
        home: user.home.as_deref().map(str::to_owned),
    }
}

/// `None` if the user may not enter the virtual host.
pub fn permission(scope: TopologyScope<'_>, user: &UserSpec) -> Option<RabbitPermission> {
    let (configure, write, read) = match scope.access(&user.name) {
        NamespaceAccess::Refused => return None,
        NamespaceAccess::Limited(permission) => {
            let spec = &permission.spec;
            (&*spec.configure, &*spec.write, &*spec.read)
        }
        NamespaceAccess::Full => (".*", ".*", ".*"),
    };
    let rules = scope.access(&user.name).rules();
    Some(RabbitPermission {
        vhost: scope.topology().namespace_name(scope.namespace()).into(),
        user: user.name.to_string(),
        configure: configure.to_owned(),
        write: write.to_owned(),
        read: read.to_owned(),
        rocketmq_acl: (!rules.is_empty()).then(|| rules.iter().map(entry_line).collect()),
    })
}

pub fn topic_permission(topology: &Topology, spec: &TopicPermissionSpec) -> RabbitTopicPermission {
    RabbitTopicPermission {
        vhost: topology.namespace_name(spec.namespace).to_owned(),
        user: spec.user.to_string(),
        exchange: spec.address.to_string(),
        write: shown_topic_pattern(&spec.write),
        read: shown_topic_pattern(&spec.read),
    }
}
