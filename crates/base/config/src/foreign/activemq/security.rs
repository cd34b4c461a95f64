//! The plugins for authentication and authorization. All that is unknown in them stops the start.

use std::collections::BTreeMap;

use toml::{Table, Value};

use super::ANONYMOUS;
use super::copies::joined_if_large;
use super::element::{CONTAINER, USUAL, XmlElement};
use super::translator::{XmlTranslator, parts};
use crate::activemq::{ACTIVEMQ_ONLY_TAG, GROUP_TAG_PREFIX};
use crate::foreign::KeyOutcome::{Refused, Taken};
use crate::foreign::USER_ENTRY;

pub(super) const OPEN: &str =
    "access.activemq_anonymous: as in ActiveMQ, OpenWire, STOMP and MQTT clients need no password";
pub(super) const ANONYMOUS_GROUP: &str = "access.activemq_anonymous_group";
const AUTHORIZATION: &str = "activemq.authorization";
const GROUP_CLASS: &str = "org.apache.activemq.jaas.GroupPrincipal";

/// The password and the groups of each user. The user of a certificate has an empty password.
pub(super) type XmlUsers = BTreeMap<String, (String, Vec<String>)>;

impl XmlTranslator<'_> {
    pub(super) fn read_security(&mut self, broker: &XmlElement, plugins: &[&XmlElement]) {
        let (mut authenticates, mut authorizes) = (false, false);
        for plugin in plugins {
            let is_second = match &*plugin.name {
                "authorizationPlugin" => std::mem::replace(&mut authorizes, true),
                name if name.ends_with("AuthenticationPlugin") => {
                    std::mem::replace(&mut authenticates, true)
                }
                _ => continue,
            };
            match &*plugin.name {
                _ if is_second => plugin.refuse("there may be only one plugin of this kind"),
                "simpleAuthenticationPlugin" => self.read_simple_authentication(plugin),
                "jaasAuthenticationPlugin" => self.read_jaas(plugin),
                "jaasCertificateAuthenticationPlugin" => self.read_certificate_plugin(plugin),
                "jaasDualAuthenticationPlugin" => self.read_dual_plugin(plugin),
                "authorizationPlugin" => self.read_authorization(plugin),
                // The others are unknown, and so refused.
                _ => {}
            }
        }
        self.has_security_plugin = authenticates || authorizes;
        if self.has_security_plugin {
            self.set("access.default_users", false, broker);
            self.append("access.anonymous_networks", [""; 0], broker);
        } else {
            self.set(ANONYMOUS, true, broker);
            let key = "the lack of an authentication plugin".to_owned();
            broker.remark(&broker.place, key, Taken(OPEN.into()));
        }
    }

    fn read_simple_authentication(&mut self, plugin: &XmlElement) {
        plugin.take("[[users]] and [access]");
        if self.flag(plugin, "anonymousAccessAllowed", ANONYMOUS) == Some(true) {
            self.set(ANONYMOUS, true, plugin);
        }
        if let Some(group) = self.text(plugin, "anonymousGroup", ANONYMOUS_GROUP) {
            self.set(ANONYMOUS_GROUP, group, plugin);
        }
        if self
            .text(plugin, "anonymousUser", USUAL)
            .is_some_and(|name| name != "anonymous")
        {
            plugin.omit_attributes("anonymousUser", "such a client has the name anonymous");
        }
        let mut users = XmlUsers::new();
        for user in plugin.inside("users") {
            if user.name != "authenticationUser" {
                continue;
            }
            user.take(USER_ENTRY);
            let name = self.required(user, "username", USER_ENTRY);
            let password = self.required(user, "password", USER_ENTRY);
            let groups = self.text(user, "groups", USER_ENTRY).unwrap_or_default();
            let groups = parts(&groups).map(String::from).collect();
            if password.as_deref() == Some("") {
                user.mark_attributes("password", &Refused("it is empty".into()));
            }
            users.extend(name.zip(password.map(|password| (password, groups))));
        }
        self.add_users(users);
    }

    pub(super) fn add_users(&mut self, users: XmlUsers) {
        for (name, (password, groups)) in users {
            let groups = groups.iter().map(|it| format!("{GROUP_TAG_PREFIX}{it}"));
            let tags: Vec<String> = [ACTIVEMQ_ONLY_TAG.into()]
                .into_iter()
                .chain(groups)
                .collect();
            let mut user = Table::from_iter([
                ("name".to_owned(), Value::from(name)),
                ("tags".to_owned(), tags.into()),
            ]);
            if !password.is_empty() {
                user.insert("password".into(), password.into());
            }
            self.settings.users.push(user);
        }
    }

    fn read_authorization(&mut self, plugin: &XmlElement) {
        plugin.take(AUTHORIZATION);
        let mut entries = Vec::new();
        for (number, map) in plugin.inside("map").into_iter().enumerate() {
            if map.is_listed() {
                continue;
            } else if map.name != "authorizationMap" || number > 0 {
                map.refuse("Troika reads only one <authorizationMap>");
                continue;
            }
            map.take(CONTAINER);
            self.check_group_class(map);
            let is_entry = |element: &&XmlElement| element.name == "authorizationEntry";
            for entry in map
                .inside("authorizationEntries")
                .into_iter()
                .filter(is_entry)
            {
                let patterns = self.patterns(entry, AUTHORIZATION);
                if patterns.is_empty() {
                    self.refuse_without_patterns(entry);
                }
                let rights = self.rights(entry);
                let patterns = joined_if_large(patterns, &rights);
                entries.extend(self.for_each_pattern(entry, patterns, &rights));
            }
            for entry in map.inside("defaultEntry").into_iter().filter(is_entry) {
                entry.ignore_attributes("queue topic", "the default entry is for all destinations");
                let all = ["queue", "topic"].map(|kind| (kind, ">".to_owned()));
                entries.extend(self.for_each_pattern(entry, all.into(), &self.rights(entry)));
            }
            let temporary = "tempDestinationAuthorizationEntry";
            for entry in map.inside(temporary) {
                if entry.name == temporary {
                    let mut rights = self.rights(entry);
                    rights.insert("temporary".into(), true.into());
                    entries.push(rights);
                }
            }
        }
        // Without entries, it permits nothing.
        self.append(AUTHORIZATION, entries, plugin);
    }

    fn rights(&self, entry: &XmlElement) -> Table {
        entry.take(AUTHORIZATION);
        self.check_group_class(entry);
        let groups = |right: &str| {
            let list = self.text(entry, right, AUTHORIZATION)?;
            Some((right.to_owned(), Vec::from_iter(parts(&list)).into()))
        };
        ["read", "write", "admin"]
            .into_iter()
            .filter_map(groups)
            .collect()
    }

    fn check_group_class(&self, element: &XmlElement) {
        let class = self.text(element, "groupClass", USUAL);
        if class.is_some_and(|class| class != GROUP_CLASS) {
            let why = "rights are given to groups only".into();
            element.mark_attributes("groupClass", &Refused(why));
        }
    }
}
