//! Rights as the manual describes them. This file uses no code of the server, not even for patterns.

use std::collections::BTreeMap;

use crate::attempt::{MAIN_VHOST, Named, OTHER_VHOST, RightTo, TOPICS};
use crate::chance::{Chance, GROUPS, PARTITIONED, SECRET_GROUP};
use crate::interface::Interface;
use crate::tested_server::OPERATOR;

pub const VERBS: [RightTo; 3] = [RightTo::Configure, RightTo::Write, RightTo::Read];
pub const DEAD_PREFIX: &str = "%DLQ%";
pub const RETRY_PREFIX: &str = "%RETRY%";

/// A regular expression for the server, and its meaning for the judge.
#[derive(Clone, Copy)]
pub struct KnownPattern(pub &'static str, fn(&str) -> bool);

impl KnownPattern {
    pub fn covers(self, name: &str) -> bool {
        self.1(name)
    }
}

pub const EVERYTHING: KnownPattern = KnownPattern(".*", |_| true);
const NOTHING: KnownPattern = KnownPattern("", |_| false);
const SHOP: KnownPattern = KnownPattern("^shop", |name| name.starts_with("shop"));
const PUBLIC: KnownPattern = KnownPattern("public$", |name| name.ends_with("public"));
const NO_BANK: KnownPattern = KnownPattern("^(?!bank)", |name| !name.starts_with("bank"));
const PATTERNS: [KnownPattern; 8] = [
    EVERYTHING,
    NOTHING,
    SHOP,
    PUBLIC,
    NO_BANK,
    KnownPattern(r"shop|^amq\.topic$", |name| {
        name.contains("shop") || name == TOPICS
    }),
    KnownPattern(r"public$|^amq\.topic$", |name| {
        name.ends_with("public") || name == TOPICS
    }),
    KnownPattern(r"public$|^amq\.|^stomp", |name| {
        name.ends_with("public") || name.starts_with("amq.") || name.starts_with("stomp")
    }),
];

/// The destinations of an entry of ActiveMQ's authorization.
const ENTRIES: [KnownPattern; 4] = [
    KnownPattern(">", |_| true),
    KnownPattern(">", |_| true),
    KnownPattern("shop.>", |name| name == "shop" || name.starts_with("shop.")),
    KnownPattern("*.public", |name| {
        name.split_once('.').is_some_and(|it| it.1 == "public")
    }),
];

/// By [`VERBS`].
pub type VerbPatterns = [KnownPattern; 3];

/// An entry of RocketMQ's ACL for all actions on one name.
#[derive(Clone)]
pub struct ModelAclEntry {
    pub object: Named,
    pub allows: bool,
}

#[derive(Clone)]
pub struct ModelUser {
    pub name: &'static str,
    pub tag: &'static str,
    pub home: Option<&'static str>,
    /// By virtual host. A user cannot enter the others.
    pub permissions: BTreeMap<&'static str, VerbPatterns>,
    /// The keys of [`TOPICS`] in the main virtual host. The pattern to configure is unused.
    pub topic_permission: Option<VerbPatterns>,
    /// For queues and for topics. `None` if the server has no authorization entries.
    pub entries: Option<[VerbPatterns; 2]>,
    pub acl: Vec<ModelAclEntry>,
}

impl ModelUser {
    pub fn operator() -> ModelUser {
        let permissions = [MAIN_VHOST, OTHER_VHOST].map(|vhost| (vhost, [EVERYTHING; 3]));
        ModelUser {
            name: OPERATOR,
            tag: "administrator",
            home: None,
            permissions: permissions.into(),
            topic_permission: None,
            entries: None,
            acl: Vec::new(),
        }
    }

    /// It may enter the main virtual host, and nothing else.
    pub fn without_rights(name: &'static str) -> ModelUser {
        ModelUser {
            name,
            tag: "management",
            permissions: [(MAIN_VHOST, [NOTHING; 3])].into(),
            ..ModelUser::operator()
        }
    }

    /// The same user with this home and all permissions there. It may enter no other virtual host.
    pub fn as_tenant(&self, home: &'static str) -> ModelUser {
        ModelUser {
            name: self.name,
            tag: "policymaker",
            home: Some(home),
            permissions: [(home, [EVERYTHING; 3])].into(),
            entries: self.entries,
            ..ModelUser::operator()
        }
    }

    /// The same user with the rights to read and write everything, and to configure nothing.
    pub fn without_configuring(&self) -> ModelUser {
        let patterns = [NOTHING, EVERYTHING, EVERYTHING];
        ModelUser {
            name: self.name,
            tag: self.tag,
            permissions: [MAIN_VHOST, OTHER_VHOST]
                .map(|vhost| (vhost, patterns))
                .into(),
            ..ModelUser::operator()
        }
    }

    /// The same user with all permissions, and all topics but those of the bank.
    pub fn without_bank_topics(&self) -> ModelUser {
        ModelUser {
            name: self.name,
            tag: self.tag,
            topic_permission: Some([NO_BANK; 3]),
            entries: self.entries,
            ..ModelUser::operator()
        }
    }

    pub fn random(name: &'static str, has_entries: bool, chance: &mut Chance) -> ModelUser {
        let mut entries = || [(); 3].map(|()| chance.pick(&ENTRIES));
        let mut user = ModelUser {
            entries: has_entries.then(|| [entries(), entries()]),
            tag: chance.pick(&["", "management", "monitoring", "policymaker", "policymaker"]),
            ..ModelUser::without_rights(name)
        };
        user.draw_permissions(chance);
        user
    }

    /// The same user without what an outside backend cannot say: it has no ACL, and whoever may use a wildcard may
    /// use all its keys.
    pub fn for_backends(mut self) -> ModelUser {
        self.acl.clear();
        // One that is asked cannot say which is the user's only virtual host.
        self.home = Some(self.entered_vhost()).filter(|it| *it != MAIN_VHOST);
        // Nor can it say "every name", which some foreign XA branches need.
        let configured = self
            .permissions
            .values_mut()
            .map(|[configure, ..]| configure);
        (configured.filter(|it| it.0 == EVERYTHING.0)).for_each(|it| it.0 = ".");
        let keys = self.topic_permission.iter_mut().flatten();
        keys.filter(|it| it.0 == NO_BANK.0)
            .for_each(|it| *it = SHOP);
        // Nor can it limit the keys of an exchange that the user may not read.
        let main = self.permissions.get(MAIN_VHOST);
        if let Some([_, _, keys]) = &mut self.topic_permission
            && main.is_none_or(|[_, _, read]| !read.covers(TOPICS))
        {
            *keys = EVERYTHING;
        }
        self
    }

    /// Replaces all that can change while the server runs.
    pub fn draw_permissions(&mut self, chance: &mut Chance) {
        let patterns = |all: &[KnownPattern], chance: &mut Chance| match chance.one_in(2) {
            true => [chance.pick(all); 3],
            false => [(); 3].map(|()| chance.pick(all)),
        };
        self.permissions.clear();
        for (vhost, closed_times) in [(MAIN_VHOST, 16), (OTHER_VHOST, 2)] {
            if !chance.one_in(closed_times) {
                self.permissions.insert(vhost, patterns(&PATTERNS, chance));
            }
        }
        if let Some(home) = self.home {
            self.permissions = [(home, patterns(&PATTERNS, chance))].into();
        }
        let keys = patterns(&[SHOP, PUBLIC, NO_BANK], chance);
        self.topic_permission = chance.one_in(2).then_some(keys);
        self.acl.clear();
        if self.permissions.contains_key(MAIN_VHOST) && chance.one_in(2) {
            let topic = Named::exchange(chance.pick(&PARTITIONED));
            for object in [topic, Named::Group(chance.pick(&GROUPS).into())] {
                let allows = chance.one_in(2);
                self.acl.push(ModelAclEntry { object, allows });
            }
        }
    }

    pub fn is_operator(&self) -> bool {
        self.name == OPERATOR
    }

    pub fn enters(&self, vhost: &str) -> bool {
        self.permissions.contains_key(vhost)
    }

    /// Where its clients are if they name no virtual host.
    pub fn entered_vhost(&self) -> &'static str {
        let is_only_other = self.enters(OTHER_VHOST) && !self.enters(MAIN_VHOST);
        let usual = if is_only_other {
            OTHER_VHOST
        } else {
            MAIN_VHOST
        };
        self.home.unwrap_or(usual)
    }

    /// Whether the HTTP APIs show it the names in a virtual host, as RabbitMQ's does.
    pub fn sees_names_over_http(&self, vhost: &str) -> bool {
        self.tag == "monitoring" || !self.tag.is_empty() && self.enters(vhost)
    }

    /// Whether its topic permission, if it has one, lets it read this key.
    pub fn may_read_key(&self, vhost: &str, key: &str) -> bool {
        let keys = self.topic_permission.filter(|_| vhost == MAIN_VHOST);
        keys.is_none_or(|[_, _, read]| read.covers(key))
    }

    pub fn may(&self, interface: Interface, verb: RightTo, vhost: &str, object: &Named) -> bool {
        let Some(patterns) = self.permissions.get(vhost) else {
            return false;
        };
        let matches = |patterns: &VerbPatterns, name: &str| patterns[verb as usize].covers(name);
        let entry_permits = |kind: usize, name| {
            let applies = interface.is_jms() || interface == Interface::Mqtt && kind == 1;
            let entries = self.entries.as_ref().filter(|_| applies);
            entries.is_none_or(|entries| matches(&entries[kind], name))
        };
        let key_is_permitted = |key| {
            let applies = vhost == MAIN_VHOST && verb != RightTo::Configure;
            let keys = self.topic_permission.as_ref().filter(|_| applies);
            keys.is_none_or(|keys| matches(keys, key))
        };
        // Entries that allow are for RocketMQ's clients only.
        let ruled = || {
            let mut entries = self.acl.iter().filter(|_| vhost == MAIN_VHOST);
            let entry = entries.find(|entry| entry.object.name() == object.name());
            let allows = entry.map(|entry| entry.allows);
            allows.filter(|allows| !allows || interface.is_rocketmq())
        };
        match object {
            Named::Queue(name) => matches(patterns, name) && entry_permits(0, name),
            Named::Topic(name) => {
                matches(patterns, TOPICS) && key_is_permitted(name) && entry_permits(1, name)
            }
            Named::Exchange(name, _)
                if interface.is_rocketmq() && name.starts_with(RETRY_PREFIX) =>
            {
                // A retry topic is a part of its group, whose consumers fill it.
                let verb = if verb == RightTo::Write {
                    RightTo::Read
                } else {
                    verb
                };
                let group = group_of(&name[RETRY_PREFIX.len()..]);
                group.is_some_and(|group| self.may(interface, verb, vhost, &group))
            }
            Named::Exchange(name, _)
                if interface.is_rocketmq() && name.starts_with(DEAD_PREFIX) =>
            {
                // For patterns, the same holds for its dead letters. For the ACL, they are a topic.
                let verb = if verb == RightTo::Write {
                    RightTo::Read
                } else {
                    verb
                };
                patterns[verb as usize].covers(&name[DEAD_PREFIX.len()..])
            }
            // ActiveMQ's authorization knows no exchanges, so the queue's rights count for RabbitMQ's addresses of it.
            Named::Exchange(name, Some(queue))
                if name.is_empty()
                    && interface == Interface::Amqp10
                    && verb == RightTo::Write
                    && self.entries.is_some() =>
            {
                matches(patterns, queue) && entry_permits(0, queue)
            }
            Named::Exchange(name, key) => {
                let shown = if name.is_empty() { "amq.default" } else { name };
                let mut key = key.iter().filter(|_| name == TOPICS);
                ruled().unwrap_or(matches(patterns, shown)) && key.all(|key| key_is_permitted(key))
            }
            Named::Group(name) => ruled().unwrap_or(matches(patterns, name)),
            Named::TemporaryQueue(_) | Named::TemporaryTopic(_) => false,
        }
    }
}

/// The group at the start of a text, which follows the prefix in the name of a topic for retries or dead letters.
pub fn group_of(text: &str) -> Option<Named> {
    let mut groups = GROUPS.iter().chain([&SECRET_GROUP]);
    let group = groups.find(|group| text.starts_with(**group))?;
    Some(Named::Group((*group).into()))
}

impl std::fmt::Display for ModelUser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let texts = |patterns: &VerbPatterns| patterns.map(|pattern| pattern.0);
        write!(
            f,
            "{} [{}] may configure, write, read:",
            self.name, self.tag
        )?;
        for (vhost, patterns) in &self.permissions {
            write!(f, " in {vhost} {:?}", texts(patterns))?;
        }
        if let Some(home) = self.home {
            write!(f, ", at home in {home}")?;
        }
        if let Some(keys) = &self.topic_permission {
            write!(f, ", topic permission {:?}", &texts(keys)[1..])?;
        }
        if let Some([queues, topics]) = &self.entries {
            write!(
                f,
                ", entries for queues {:?} and topics {:?}",
                texts(queues),
                texts(topics)
            )?;
        }
        for ModelAclEntry { object, allows } in &self.acl {
            write!(
                f,
                ", ACL {} {}",
                if *allows { "allows" } else { "denies" },
                object.name()
            )?;
        }
        Ok(())
    }
}
