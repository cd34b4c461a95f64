//! The users of ActiveMQ's web console.
//!
//! Beside a plugin of security, ActiveMQ has two independent lists of users, in which one name can have two passwords.
//! The console's users then get names of their own, such as `admin@console`, and can use only the HTTP APIs.
//!
//! Invariant: a login that the console refuses is refused here, too. So the default users exist only while the console
//! has `admin` with the password `admin`.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use toml::{Table, Value};

use super::console::clear_password;
use super::jetty::{JettyConsole, JettyRealm};
use super::security::XmlUsers;
use super::translator::{XmlTranslator, parts};
use crate::activemq::{CONSOLE_SUFFIX, CONSOLE_TAG, HTTP_ONLY_TAG};
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Taken};
use crate::foreign::reasons::NO_REALM;
use crate::password::verify;

const REALM_FILE: &str = "jetty-realm.properties";
/// Whether the users of the broker may use the console's port.
pub(super) const BROKER_USERS: &str = "http.activemq_only_users";
const NO_LOGIN: &str = "http.activemq_login_optional";
const SHIPPED_USER: &str = "http.activemq_shipped_user";
const DEFAULT_GUEST: &str = "http.activemq_default_guest";
const ADD_USER: &str = "add an operator with `troika user add --tags administrator`";
const DEFAULT_PASSWORDS: &str =
    "a password that is its user's name works only from this machine; change it";

/// `*` and `**` stand for every role.
fn passes(roles: &[String], wanted: &BTreeSet<String>) -> bool {
    wanted.contains("*") || wanted.contains("**") || roles.iter().any(|role| wanted.contains(role))
}

/// Our text for Jetty's `MD5:…`, which has no salt.
fn md5_hash(text: &str) -> Option<String> {
    let digits = text.strip_prefix("MD5:").filter(|it| it.len() == 32)?;
    let digest = u128::from_str_radix(digits, 16).ok()?.to_be_bytes();
    Some(format!("md5$${}", STANDARD_NO_PAD.encode(digest)))
}

impl XmlTranslator<'_> {
    pub(super) fn take_realm(&mut self, console: &JettyConsole) -> KeyOutcome {
        let is_apart = self.has_security_plugin;
        let usual = ["admin", "admins"].map(String::from);
        let mut constraints = console.constraints.clone();
        if constraints.is_empty() && console.realm.is_some() {
            return self.admit_without_login(console);
        } else if constraints.is_empty() {
            let others = ["user", "users"].map(String::from);
            constraints = vec![
                usual.clone().into(),
                usual.into_iter().chain(others).collect(),
            ];
        }
        let is_exposed = console.host.is_some() && !console.is_local();
        let default_users = |how: &str| {
            if is_exposed {
                return Changed(format!("{DEFAULT_PASSWORDS}, or set access.trust"));
            }
            Taken(how.into())
        };
        let users = match self.realm_users(console) {
            Ok(Some(users)) => users,
            Ok(None) if is_apart && self.has_shipped_realm() => {
                let roles = vec!["admin".into(), "admins".into()];
                XmlUsers::from([("admin".into(), ("admin".into(), roles))])
            }
            Ok(None) if is_apart => return self.omit_unknown_users(console),
            // Without Jetty's files, `login.config` may be only the broker's.
            Err(_) if is_apart && console.host.is_none() && !self.has_realm_file() => {
                return self.omit_unknown_users(console);
            }
            Ok(None) => return default_users("the default users"),
            Err(why) => {
                self.settings
                    .set("access.default_users", false.into(), &console.place);
                return Omitted(format!("{why}. The default users do not exist; {ADD_USER}"));
            }
        };
        let is_administrator =
            |roles: &[String]| constraints.iter().all(|wanted| passes(roles, wanted));
        let is_shipped = users.iter().all(|(name, (password, _))| name == password);
        if is_shipped
            && !is_apart
            && users
                .get("admin")
                .is_some_and(|(_, roles)| is_administrator(roles))
        {
            let has_role = |roles| constraints.iter().any(|wanted| passes(roles, wanted));
            let uses_jolokia = |roles| console.jolokia_roles.iter().all(|it| passes(roles, it));
            let mut known = vec!["admin"];
            for (name, key) in [("user", SHIPPED_USER), ("guest", DEFAULT_GUEST)] {
                if users
                    .get(name)
                    .is_some_and(|(_, roles)| has_role(roles) && uses_jolokia(roles))
                {
                    self.settings.set(key, true.into(), &console.place);
                    known.push(name);
                }
            }
            let others = users
                .iter()
                .filter(|(name, (_, roles))| !known.contains(&name.as_str()) && has_role(roles));
            let others = Vec::from_iter(others.map(|(name, _)| name));
            if !others.is_empty() {
                let why = format!(
                    "it has only default passwords, so the default users take its place, and {others:?} \
                     cannot log in; give them passwords of their own, or remove them"
                );
                self.settings.note(&console.place, REALM_FILE, Changed(why));
            }
            return default_users("the default users, because it has only default passwords");
        }
        let of_broker = self.users_of_broker();
        let (mut hashed, mut names, mut has_default) = (Vec::new(), Vec::new(), false);
        for (name, (password, roles)) in users {
            if !constraints.iter().any(|wanted| passes(&roles, wanted)) {
                continue;
            }
            let clear = clear_password(&password).map(|it| ("password", it));
            let Some((key, password)) =
                clear.or_else(|| Some(("password_hash", md5_hash(&password)?)))
            else {
                hashed.push(name);
                continue;
            };
            let has_password = |it: &str| {
                if key != "password" {
                    verify(it.as_bytes(), &password)
                } else {
                    it == password
                }
            };
            let mut tags = vec![Value::from(CONSOLE_TAG)];
            if is_administrator(&roles) {
                tags.push("administrator".into());
            } else if console
                .jolokia_roles
                .as_ref()
                .is_some_and(|it| passes(&roles, it))
            {
                tags.push("monitoring".into());
            }
            let (is_default, mut stored) = (has_password(&name), name.clone());
            if is_apart {
                stored += CONSOLE_SUFFIX;
                tags.push(HTTP_ONLY_TAG.into());
                // ActiveMQ's REST API logs in at the broker with the credentials of the request.
                let twin = of_broker.get(&name).filter(|(it, _)| has_password(it));
                tags.extend(twin.into_iter().flat_map(|(_, tags)| tags).cloned());
            }
            has_default |= is_default;
            self.settings.users.push(Table::from_iter([
                ("name".to_owned(), Value::from(&*stored)),
                ("loopback_only".to_owned(), is_default.into()),
                (key.to_owned(), password.into()),
                ("tags".to_owned(), tags.into()),
            ]));
            names.push(Value::from(stored));
        }
        let place = &console.place;
        self.settings
            .set("access.default_users", false.into(), place);
        if is_apart {
            self.settings.set(BROKER_USERS, false.into(), place);
        }
        if console.is_local() {
            self.settings
                .append("access.loopback_users", names.into_iter(), place);
        }
        if !hashed.is_empty() {
            Changed(format!(
                "{hashed:?} have hashes that Troika cannot check, and are left out; {ADD_USER}"
            ))
        } else if console.is_local() {
            Taken("[[users]] with the tag console, who log in from this machine only".into())
        } else if has_default && is_exposed {
            Changed(DEFAULT_PASSWORDS.into())
        } else {
            Taken("[[users]] with the tag console".into())
        }
    }

    /// For a console that needs a login only for some of its pages. Must follow the realm.
    pub(super) fn take_open_jolokia(&mut self, console: &JettyConsole) {
        if !console.has_open_jolokia || console.constraints.is_empty() {
            return;
        }
        let outcome = match self.settings.get("access.default_users") {
            None => self.admit_without_login(console),
            Some(_) => {
                Changed("it needs no login, but Troika's does on a server with users".into())
            }
        };
        self.settings
            .note(&console.place, "the API of the web console", outcome);
    }

    /// The default users stand in for the realm, but `guest` is RabbitMQ's. Must follow all that admits it.
    pub(super) fn refuse_default_guest(&mut self, place: &str) {
        let decided = [DEFAULT_GUEST, NO_LOGIN, "access.default_users"];
        if decided.iter().all(|key| self.settings.get(key).is_none()) {
            self.settings.set(DEFAULT_GUEST, false.into(), place);
        }
    }

    fn admit_without_login(&mut self, console: &JettyConsole) -> KeyOutcome {
        if self.has_security_plugin {
            return Changed(format!(
                "it needs no login, but Troika's console does; {ADD_USER}"
            ));
        }
        self.settings.set(NO_LOGIN, true.into(), &console.place);
        if console.is_local() {
            Taken(NO_LOGIN.into())
        } else {
            Changed("it needs no login, but Troika's API admits only this machine without one; set access.trust".into())
        }
    }

    /// Whether a missing file of users stands for the one in ActiveMQ's image. Outside a container, and in a mounted
    /// folder, which lacks the image's `login.config`, it may have had any password.
    fn has_shipped_realm(&self) -> bool {
        self.surroundings.is_in_image()
            && !crate::image::changes_activemq_realm(self.surroundings.variable)
            && self.exists(&self.folders.conf.join("login.config"))
    }

    fn omit_unknown_users(&mut self, console: &JettyConsole) -> KeyOutcome {
        // The image opens the port, and the broker's users are not those of the console.
        if self.surroundings.is_in_image() {
            self.settings
                .set(BROKER_USERS, false.into(), &console.place);
        }
        Omitted(format!(
            "{NO_REALM}, and a plugin of security ends the default users; {ADD_USER}"
        ))
    }

    fn has_realm_file(&self) -> bool {
        self.exists(&self.folders.conf.join(REALM_FILE))
    }

    /// The password and the tags of each user of the broker.
    fn users_of_broker(&self) -> BTreeMap<String, (String, Vec<Value>)> {
        let entry = |user: &Table| {
            let text = |key| Some(user.get(key)?.as_str()?.to_owned());
            Some((
                text("name")?,
                (text("password")?, user.get("tags")?.as_array()?.clone()),
            ))
        };
        self.settings.users.iter().filter_map(entry).collect()
    }

    /// `None` if there is no file, so that ActiveMQ would have the shipped one.
    fn realm_users(&self, console: &JettyConsole) -> Result<Option<XmlUsers>, String> {
        let conf = &self.folders.conf;
        let (file, domain) = match &console.realm {
            Some(JettyRealm::Other) => {
                return Err(
                    "Troika reads only a HashLoginService, or JAAS's property files".into(),
                );
            }
            Some(JettyRealm::File(path)) => (
                Some(self.folders.base.join(path.trim_start_matches("file:"))),
                None,
            ),
            Some(JettyRealm::Jaas(domain)) => (None, Some(&**domain)),
            // The console has used JAAS since ActiveMQ 6.
            None => (
                Some(conf.join(REALM_FILE)),
                (!self.is_before_5_17).then_some("activemq"),
            ),
        };
        if let Some(path) = file.filter(|path| self.exists(path)) {
            let user = |(name, line): (String, String)| {
                let mut words = parts(&line).map(String::from);
                Some((name, (words.next()?, words.collect())))
            };
            return Ok(Some(
                self.read_properties(&path)?
                    .into_iter()
                    .filter_map(user)
                    .collect(),
            ));
        }
        match domain {
            Some(domain) => self.domain_users(domain, console.realm.is_none()),
            None => Ok(None),
        }
    }
}
