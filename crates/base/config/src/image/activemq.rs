//! The `activemq.xml` and the variables of ActiveMQ's images: Apache's, and those of rmohr, webcenter and symptoma.
//!
//! Invariant: where such an image asks clients for a password, so does this server. Nothing here admits a client
//! without one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use crate::activemq::{
    ACTIVEMQ_ONLY_TAG, CONSOLE_SUFFIX, CONSOLE_TAG, GROUP_TAG_PREFIX, HTTP_ONLY_TAG,
};
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Refused, Taken, WithoutEffect};
use crate::foreign::activemq::{XmlSurroundings, find, translate_console};
use crate::foreign::{TranslatedKey, TranslatedSettings};

const PREFIXES: [&str; 2] = ["ACTIVEMQ_", "ARTEMIS_"];
/// These are read with the XML, or to find the data.
const READ_ELSEWHERE: [&str; 11] = [
    crate::foreign::activemq::ARGUMENTS_VARIABLE,
    "ACTIVEMQ_BASE",
    "ACTIVEMQ_CONF",
    "ACTIVEMQ_CONFIG_DIR",
    "ACTIVEMQ_DATA",
    "ACTIVEMQ_DATA_DIR",
    "ACTIVEMQ_HOME",
    "ACTIVEMQ_OPTS",
    "ACTIVEMQ_OUT",
    "ACTIVEMQ_PIDFILE",
    "ACTIVEMQ_SSL_OPTS",
];
/// It is set if clients need a password.
pub(super) const LOGIN_KEY: &str = "access.anonymous_networks";
const USERS: &str = "a part of [[users]]";
const LOCAL_USERS: &str = "access.loopback_users";
const ADMIN: &str = "admin";
const REMOVES_ADMIN: &str = "ACTIVEMQ_REMOVE_DEFAULT_ACCOUNT";
const KEEPS_ADMIN: &str = "ACTIVEMQ_CONFIG_DEFAULTACCOUNT";
const CLOSES_CONSOLE: &str = "ACTIVEMQ_DISALLOW_WEBCONSOLE";

#[derive(Clone, Copy, PartialEq, Eq)]
enum AccountRole {
    /// With this account, all clients must log in.
    Login,
    /// Of the web console, with this tag and this group.
    Console(&'static str, &'static str),
    /// Of this group.
    Member(&'static str),
}

const ADMINISTRATOR: AccountRole = AccountRole::Console("administrator", "admins");

/// The variables for name and password. If two have the same name, the first has the password.
#[rustfmt::skip]
const ACCOUNTS: [(&str, &str, AccountRole); 11] = [
    ("ACTIVEMQ_CONNECTION_USER", "ACTIVEMQ_CONNECTION_PASSWORD", AccountRole::Login),
    ("ACTIVEMQ_USERNAME", "ACTIVEMQ_PASSWORD", AccountRole::Login),
    ("ARTEMIS_USER", "ARTEMIS_PASSWORD", AccountRole::Login),
    ("ARTEMIS_USERNAME", "ARTEMIS_PASSWORD", AccountRole::Login),
    ("ACTIVEMQ_ADMIN_LOGIN", "ACTIVEMQ_ADMIN_PASSWORD", ADMINISTRATOR),
    ("ACTIVEMQ_WEB_USER", "ACTIVEMQ_WEB_PASSWORD", ADMINISTRATOR),
    ("ACTIVEMQ_WEBADMIN_USERNAME", "ACTIVEMQ_WEBADMIN_PASSWORD", ADMINISTRATOR),
    ("ACTIVEMQ_USER_LOGIN", "ACTIVEMQ_USER_PASSWORD", AccountRole::Member("reads")),
    ("ACTIVEMQ_OWNER_LOGIN", "ACTIVEMQ_OWNER_PASSWORD", AccountRole::Member("owners")),
    ("ACTIVEMQ_WRITE_LOGIN", "ACTIVEMQ_WRITE_PASSWORD", AccountRole::Member("writes")),
    ("ACTIVEMQ_READ_LOGIN", "ACTIVEMQ_READ_PASSWORD", AccountRole::Member("reads")),
];

pub(super) fn is_variable(name: &str) -> bool {
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a variable replaces, removes or restricts the user `admin` of the web console.
pub(crate) fn changes_activemq_realm(variable: &dyn Fn(&str) -> Option<String>) -> bool {
    let accounts = ACCOUNTS.iter().filter(|(.., role)| *role == ADMINISTRATOR);
    let names = accounts.flat_map(|(name, password, _)| [*name, *password]);
    let mut names = names.chain([REMOVES_ADMIN, KEEPS_ADMIN, CLOSES_CONSOLE]);
    let is_set = |name: &str| variable(name).is_some_and(|it| !it.is_empty());
    names.any(|name| is_set(name) || is_set(&format!("{name}_FILE")))
}

/// Beside a file's plugin of security, the console's accounts get names of their own, as those of Jetty's realm do.
pub(super) fn set_console_apart(found: &mut TranslatedSettings, names: &[String]) {
    let is_local = found.get(LOCAL_USERS).is_some();
    for name in names {
        let apart = Value::from(format!("{name}{CONSOLE_SUFFIX}"));
        let is_named = |user: &&mut Table| user["name"].as_str() == Some(name.as_str());
        if let Some(user) = found.users.iter_mut().find(is_named) {
            user.insert("name".into(), apart.clone());
            if let Some(Value::Array(tags)) = user.get_mut("tags") {
                tags.push(HTTP_ONLY_TAG.into());
            }
        }
        if is_local {
            found.append(LOCAL_USERS, [apart].into_iter(), "environment");
        }
    }
}

/// Gives a user of Jetty's realm the password that the variables have for its name, as ActiveMQ's images edit that
/// file. Returns whether the user stays. `of_console` are the accounts that no client uses, and `all` the users of the
/// files.
pub(super) fn edit_realm_user(
    found: &mut TranslatedSettings,
    of_console: &[String],
    all: &[Value],
    user: &mut Value,
) -> bool {
    let is_of_realm = |it: &&mut Table| {
        it.get("tags").and_then(|tags| tags.get(0)?.as_str()) == Some(CONSOLE_TAG)
    };
    let Some(user) = user.as_table_mut().filter(is_of_realm) else {
        return true;
    };
    let stored = user.get("name").and_then(Value::as_str).unwrap_or_default();
    let is_apart = stored.ends_with(CONSOLE_SUFFIX);
    let name = stored.trim_end_matches(CONSOLE_SUFFIX).to_owned();
    let is_named = |it: &Table| it["name"].as_str() == Some(name.as_str());
    let Some(at) = found.users.iter().position(is_named) else {
        return true;
    };
    let account = found.users[at].clone();
    let mut tags = account["tags"].as_array().into_iter().flatten();
    if of_console.contains(&name) {
        found.users.remove(at);
    } else if !is_apart || tags.any(|it| it.as_str() == Some(ACTIVEMQ_ONLY_TAG)) {
        // A client's account takes the place of a user with the same stored name.
        return is_apart;
    }
    user.remove("password_hash");
    user.extend(["password", "loopback_only"].map(|key| (key.to_owned(), account[key].clone())));
    // The tags behind this one are those of the broker's user with the same name and password.
    if let Some(Value::Array(tags)) = user.get_mut("tags")
        && let Some(at) = tags
            .iter()
            .position(|it| it.as_str() == Some(HTTP_ONLY_TAG))
    {
        tags.truncate(at + 1);
        let is_twin = |it: &&Value| {
            ["name", "password"]
                .iter()
                .all(|key| it.get(key) == account.get(*key))
        };
        let twin = all
            .iter()
            .find(is_twin)
            .and_then(|it| it.get("tags")?.as_array());
        tags.extend(twin.into_iter().flatten().cloned());
    }
    true
}

/// What the variables restrict of the web console. Jetty's files may restrict it, too, and each holds for the users of
/// both.
#[derive(Default)]
pub(super) struct ConsoleRestrictions {
    /// The accounts of the variables that no client uses.
    accounts: Vec<String>,
    /// Not empty if the console is closed.
    local_users: Vec<Value>,
}

impl ConsoleRestrictions {
    pub fn of(found: &TranslatedSettings) -> ConsoleRestrictions {
        let local_users = found.get(LOCAL_USERS).and_then(Value::as_array);
        ConsoleRestrictions {
            accounts: found.console_users.clone(),
            local_users: local_users.cloned().unwrap_or_default(),
        }
    }

    /// Must follow the variables and the files.
    pub fn apply(&self, table: &mut Table) {
        let has_networks = crate::keys::is_set(table, "http.activemq_networks");
        let (tag, mut local_users) = (Value::from(CONSOLE_TAG), self.local_users.clone());
        let users = table.get_mut("users").and_then(Value::as_array_mut);
        for user in users.into_iter().flatten() {
            let name = user
                .get("name")
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned();
            let Some(Value::Array(tags)) = user.get_mut("tags") else {
                continue;
            };
            let is_account = self
                .accounts
                .iter()
                .any(|it| it == name.trim_end_matches(CONSOLE_SUFFIX));
            let is_of_broker = tags.contains(&ACTIVEMQ_ONLY_TAG.into());
            if tags.contains(&tag) {
                local_users.push(name.into());
            } else if has_networks && is_account && !is_of_broker {
                tags.push(tag.clone());
            }
        }
        let listed = table
            .get_mut("access")
            .and_then(|it| it.get_mut("loopback_users"));
        if let Some(Value::Array(listed)) = listed.filter(|_| !self.local_users.is_empty()) {
            for name in local_users {
                if !listed.contains(&name) {
                    listed.push(name);
                }
            }
        }
    }
}

/// The file that a container has mounted. Paths are below `root`.
pub(super) fn find_file(environment: &[(String, String)], root: &Path) -> Option<PathBuf> {
    let folders = folders(environment, root);
    folders.iter().find_map(|folder| find(folder))
}

/// What the files of the web console say, if they are mounted without an `activemq.xml`.
pub(super) fn find_console(
    environment: &[(String, String)],
    root: &Path,
) -> Option<TranslatedSettings> {
    let folders = folders(environment, root).into_iter();
    let mut folders = folders.flat_map(|folder| [folder.join("conf"), folder]);
    folders.find_map(|conf| translate_console(&conf, XmlSurroundings::REAL))
}

/// Each is ActiveMQ's folder, or its `conf`.
fn folders(environment: &[(String, String)], root: &Path) -> Vec<PathBuf> {
    let named = [
        "ACTIVEMQ_CONF",
        "ACTIVEMQ_CONFIG_DIR",
        "ACTIVEMQ_BASE",
        "ACTIVEMQ_HOME",
    ]
    .into_iter();
    let named = named.filter_map(|name| super::value(environment, name).map(PathBuf::from));
    let parents = ["opt", "usr/local", ""].map(|parent| root.join(parent));
    let entries = parents
        .iter()
        .flat_map(|it| it.read_dir().into_iter().flatten().flatten());
    let homes = entries.filter(|it| it.file_name().to_string_lossy().contains("activemq"));
    let mut homes = Vec::from_iter(homes.map(|entry| entry.path()));
    homes.sort();
    named
        .chain(homes)
        .filter(|folder| folder.is_dir())
        .collect()
}

#[derive(Default)]
struct ImageAccount {
    password: String,
    tags: BTreeSet<String>,
    is_console: bool,
    /// The image also gives it to the broker.
    is_client: bool,
    is_local: bool,
}

struct ActivemqVariables<'a> {
    all: BTreeMap<&'a str, &'a str>,
    outcomes: BTreeMap<String, KeyOutcome>,
    accounts: BTreeMap<String, ImageAccount>,
    found: TranslatedSettings,
}

/// `has_file`: an `activemq.xml` or a realm is read, which may define its own `admin`.
pub(super) fn translate(environment: &[(String, String)], has_file: bool) -> TranslatedSettings {
    let all = environment.iter().map(|(name, value)| (&**name, &**value));
    let mut variables = ActivemqVariables {
        all: all
            .filter(|(name, value)| is_variable(name) && !value.is_empty())
            .collect(),
        outcomes: BTreeMap::new(),
        accounts: BTreeMap::new(),
        found: TranslatedSettings::default(),
    };
    variables.read_accounts();
    variables.read_groups();
    variables.read_access(has_file);
    variables.read_broker();
    variables.finish()
}

impl<'a> ActivemqVariables<'a> {
    fn note(&mut self, name: &str, outcome: KeyOutcome) {
        self.outcomes.insert(name.into(), outcome);
    }

    /// The value of a variable, or the content of the file that it names with the ending `_FILE`.
    fn secret(&mut self, name: &str) -> Option<String> {
        if let Some(text) = self.all.get(name).copied() {
            self.note(name, Taken(USERS.into()));
            return Some(text.into());
        }
        let name = format!("{name}_FILE");
        let read = super::read_secret(self.all.get(&*name)?);
        let outcome = read.clone().map_or_else(Refused, |_| Taken(USERS.into()));
        self.note(&name, outcome);
        read.ok()
    }

    /// The variables that begin so, each with the rest of its name and its value.
    fn with_prefix(&self, prefix: &str) -> Vec<(&'a str, &'a str, &'a str)> {
        let all = self.all.iter();
        all.filter_map(|(&name, &value)| Some((name, name.strip_prefix(prefix)?, value)))
            .collect()
    }

    /// The first of these variables that is set.
    fn choice(&mut self, names: &[&str], ours: &str) -> Option<bool> {
        let (name, text) = names.iter().find_map(|it| Some((it, *self.all.get(it)?)))?;
        let choice = text.to_ascii_lowercase().parse().ok();
        let wrong = || Refused("it must be true or false".into());
        self.note(name, choice.map_or_else(wrong, |_| Taken(ours.into())));
        choice
    }

    fn require_login(&mut self, place: &str) {
        let none = Value::Array(Vec::new());
        self.found.set(LOGIN_KEY, none, place);
        self.found.set("access.default_users", false.into(), place);
    }

    fn read_accounts(&mut self) {
        for (name_variable, password_variable, role) in ACCOUNTS {
            let name = self.secret(name_variable);
            if name.is_none() && role != ADMINISTRATOR {
                continue;
            }
            let Some(password) = self.secret(password_variable) else {
                let why = format!("{password_variable} is not set");
                match (name, role) {
                    (None, _) => {}
                    (Some(_), AccountRole::Login) => self.note(name_variable, Refused(why)),
                    (Some(_), _) => self.note(name_variable, Omitted(why)),
                }
                continue;
            };
            if role == AccountRole::Login {
                self.require_login(name_variable);
            }
            self.add(
                &name.unwrap_or(ADMIN.into()),
                password,
                role,
                password_variable,
            );
        }
        for (variable, name, password) in self.with_prefix("ACTIVEMQ_USERS_") {
            self.note(variable, Taken(USERS.into()));
            self.add(name, password.into(), AccountRole::Login, variable);
        }
    }

    fn add(&mut self, name: &str, password: String, role: AccountRole, variable: &str) {
        let new = || ImageAccount {
            password: password.clone(),
            ..ImageAccount::default()
        };
        let account = self.accounts.entry(name.into()).or_insert_with(new);
        if account.password != password {
            let why = "another variable gives this user another password, and a user has only one";
            return self.note(variable, Omitted(why.into()));
        }
        account.is_client |= role != ADMINISTRATOR || variable == "ACTIVEMQ_ADMIN_PASSWORD";
        if let AccountRole::Console(tag, _) = role {
            account.is_console = true;
            account.tags.insert(tag.into());
        }
        if let AccountRole::Console(_, group) | AccountRole::Member(group) = role {
            account.tags.insert(format!("{GROUP_TAG_PREFIX}{group}"));
        }
    }

    fn read_groups(&mut self) {
        for (variable, group, members) in self.with_prefix("ACTIVEMQ_GROUPS_") {
            self.note(variable, Taken(USERS.into()));
            for member in members.split(',') {
                match self.accounts.get_mut(member) {
                    Some(account) => account.tags.extend([format!("{GROUP_TAG_PREFIX}{group}")]),
                    None => self.note(variable, Changed("it has a name that no user has".into())),
                }
            }
        }
    }

    fn read_access(&mut self, has_file: bool) {
        let key = "activemq.authorization";
        let names = ["ACTIVEMQ_CONFIG_AUTHENABLED", "ACTIVEMQ_ENABLED_AUTH"];
        if self.choice(&names, key) == Some(true) {
            self.require_login("environment");
            self.found.set(key, rights(), "environment");
        }
        let key = "access.default_users";
        let is_removed = self.choice(&[REMOVES_ADMIN], key) == Some(true);
        let is_removed = self.choice(&[KEEPS_ADMIN], key) == Some(false) || is_removed;
        let needs_admin = !self.accounts.is_empty()
            && !self.accounts.contains_key(ADMIN)
            && !self.accounts.values().any(|account| account.is_console);
        if is_removed {
            self.found.set(key, false.into(), "environment");
        } else if needs_admin && !has_file {
            // Health checks use the console's default account.
            self.add(ADMIN, ADMIN.into(), ADMINISTRATOR, "");
            self.accounts.entry(ADMIN.into()).or_default().is_local = true;
        }
        if self.choice(&[CLOSES_CONSOLE], LOCAL_USERS) == Some(true) {
            let of_console = self
                .accounts
                .iter()
                .filter(|(_, account)| account.is_console);
            let names = of_console.map(|(name, _)| &**name).chain([ADMIN]);
            self.found
                .append(LOCAL_USERS, names.map(Value::from), "environment");
        }
    }

    fn read_broker(&mut self) {
        for name in ["ACTIVEMQ_NAME", "ACTIVEMQ_CONFIG_NAME"] {
            if let Some(text) = self.all.get(name).copied() {
                let fitting = text.replace(|c| !crate::activemq::fits_broker_name(c), "_");
                self.found.set("activemq.broker_name", fitting.into(), name);
                self.note(name, Taken("activemq.broker_name".into()));
            }
        }
        let names = [
            "ACTIVEMQ_CONFIG_SCHEDULERENABLED",
            "ACTIVEMQ_ENABLED_SCHEDULER",
        ];
        if let Some(is_on) = self.choice(&names, "activemq.scheduler") {
            self.found
                .set("activemq.scheduler", is_on.into(), "environment");
        }
        for (prefix, key) in [
            ("ACTIVEMQ_STATIC_QUEUES", "activemq.queues"),
            ("ACTIVEMQ_CONFIG_QUEUES_", "activemq.queues"),
            ("ACTIVEMQ_STATIC_TOPICS", "activemq.topics"),
            ("ACTIVEMQ_CONFIG_TOPICS_", "activemq.topics"),
        ] {
            for (name, _, list) in self.with_prefix(prefix) {
                let names = list.split(';').filter(|it| !it.is_empty());
                self.found.append(key, names.map(Value::from), name);
                self.note(name, Taken(key.into()));
            }
        }
    }

    fn finish(mut self) -> TranslatedSettings {
        for (name, mut account) in self.accounts {
            if !account.is_client {
                self.found.console_users.push(name.clone());
            }
            if !account.is_console {
                account.tags.insert(ACTIVEMQ_ONLY_TAG.into());
            }
            self.found.users.push(Table::from_iter([
                ("name".to_owned(), Value::from(name)),
                ("password".to_owned(), account.password.into()),
                ("tags".to_owned(), Vec::from_iter(account.tags).into()),
                ("loopback_only".to_owned(), account.is_local.into()),
            ]));
        }
        for name in self
            .all
            .into_keys()
            .filter(|it| !READ_ELSEWHERE.contains(it))
        {
            let unread = || WithoutEffect("Troika does not read this variable".into());
            self.found.keys.push(TranslatedKey {
                place: "environment".into(),
                key: name.into(),
                outcome: self.outcomes.remove(name).unwrap_or_else(unread),
            });
        }
        self.found
    }
}

/// The rights that `ACTIVEMQ_ENABLED_AUTH` gives to its groups.
fn rights() -> Value {
    let all = ["admins", "owners", "writes", "reads"];
    let entry = |(kind, pattern): (&str, Value), groups: [&[&str]; 3]| {
        let rights = ["read", "write", "admin"].into_iter().zip(groups);
        let rights = rights.map(|(right, groups)| (right.to_owned(), Value::from(groups.to_vec())));
        Value::Table(rights.chain([(kind.to_owned(), pattern)]).collect())
    };
    let usual = [&all[..], &all[..3], &all[..2]];
    Value::Array(vec![
        entry(("queue", ">".into()), usual),
        entry(("topic", ">".into()), usual),
        entry(("topic", "ActiveMQ.Advisory.>".into()), [&all[..]; 3]),
        entry(
            ("temporary", true.into()),
            [&["tempDestinationAdmins"][..]; 3],
        ),
    ])
}
