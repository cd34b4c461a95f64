//! `<jaasAuthenticationPlugin>`: a domain of `login.config`, with its files of users and groups.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};

use super::ANONYMOUS;
use super::element::XmlElement;
use super::jasypt::{DEFAULT_ALGORITHM, JasyptEncryptor, PASSWORD_VARIABLE};
use super::ldap_module::{ENCRYPTABLE_MODULE, LDAP_MODULE};
use super::placeholders::check_clear;
use super::security::{ANONYMOUS_GROUP, XmlUsers};
use super::translator::XmlTranslator;
use crate::foreign::KeyOutcome::{Changed, Refused, Taken};
use crate::foreign::REPEATED_BYTES_MAX;
use crate::foreign::reasons::AS_IN_ACTIVEMQ;
use crate::text_file::Charset;

const PROPERTIES_MODULE: &str = "org.apache.activemq.jaas.PropertiesLoginModule";
const GUEST_MODULE: &str = "org.apache.activemq.jaas.GuestLoginModule";
const USERS: &str = "[[users]]";
const USERS_OPTION: &str = "org.apache.activemq.jaas.properties.user";
const GROUPS_OPTION: &str = "org.apache.activemq.jaas.properties.group";
const USERS_FILE: &str = "users.properties";
const GROUPS_FILE: &str = "groups.properties";
/// So begins the `login.config` of Troika's image.
const OF_IMAGE: &str = "// For an activemq.xml that is mounted with its users";

/// An entry of a domain.
#[derive(Clone)]
pub(super) struct LoginModule {
    line: usize,
    pub class: String,
    /// `required`, `requisite`, `sufficient` or `optional`.
    flag: String,
    pub options: BTreeMap<String, String>,
}

impl LoginModule {
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    pub fn is_on(&self, option: &str) -> bool {
        self.option(option)
            .is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    /// Both classes for LDAP are of one kind.
    fn kind(&self) -> &str {
        match &*self.class {
            ENCRYPTABLE_MODULE => LDAP_MODULE,
            other => other,
        }
    }

    fn is_sufficient(&self) -> bool {
        self.flag.eq_ignore_ascii_case("sufficient")
    }
}

impl XmlTranslator<'_> {
    pub(super) fn read_jaas(&mut self, plugin: &XmlElement) {
        plugin.take("[[users]] and [access]");
        let domain = self.text(plugin, "configuration", "the domain in login.config");
        let domain = domain.unwrap_or("activemq-domain".into());
        let path = self.login_config();
        let modules = self.login_modules(&path, &domain);
        let modules = modules.unwrap_or_else(|why| {
            plugin.refuse(&why);
            Vec::new()
        });
        // With `sufficient` before the last, any module lets a client in. Other stacks need several.
        let kinds = HashSet::<&str>::from_iter(modules.iter().map(LoginModule::kind));
        let are_alternatives = kinds.len() == modules.len()
            && modules.iter().rev().skip(1).all(LoginModule::is_sufficient);
        let position = |kind| modules.iter().position(|module| module.kind() == kind);
        // The users of the web console are stored ones, too.
        let backends = match (position(LDAP_MODULE), position(PROPERTIES_MODULE)) {
            (Some(ldap), Some(files)) if ldap < files => ["ldap", "internal"],
            _ => ["internal", "ldap"],
        };
        let folder = path.parent().unwrap_or(&path);
        for module in &modules {
            let outcome = match module.kind() {
                PROPERTIES_MODULE | GUEST_MODULE | LDAP_MODULE if !are_alternatives => Refused(
                    "a domain may have one module of each kind, all but the last `sufficient`: Troika cannot \
                     demand that several accept a client"
                        .into(),
                ),
                LDAP_MODULE => {
                    self.set("logins.backends", backends.to_vec(), plugin);
                    // The module demands a password, also of a client with a certificate.
                    self.set("tls.cert_login_listeners", Vec::<&str>::new(), plugin);
                    self.read_ldap_module(plugin, module)
                }
                PROPERTIES_MODULE => match self.property_users(plugin, module, folder) {
                    Ok(users) => {
                        self.add_users(users);
                        match module.is_on("reload") {
                            true => Changed("its files are read again at SIGHUP, not at each login".into()),
                            false => Taken(USERS.into()),
                        }
                    }
                    Err(why) => Refused(why),
                },
                GUEST_MODULE => {
                    let group = module.options.get("org.apache.activemq.jaas.guest.group");
                    self.set(ANONYMOUS, true, plugin);
                    self.set(ANONYMOUS_GROUP, group.map_or("guests", String::as_str), plugin);
                    Changed("only a client without credentials is a guest, named anonymous".into())
                }
                _ => Refused("Troika has only PropertiesLoginModule, LDAPLoginModule and GuestLoginModule".into()),
            };
            let place = format!("{}:{}", path.display(), module.line);
            plugin.remark(&place, module.class.clone(), outcome);
        }
    }

    pub(super) fn login_config(&self) -> PathBuf {
        let named = self
            .placeholders
            .system_property("java.security.auth.login.config");
        // A script may name it with a variable of its own.
        let named = named
            .filter(|it| !it.contains('$'))
            .map(|it| it.trim_start_matches('='));
        named.map_or_else(|| self.folders.conf.join("login.config"), Into::into)
    }

    pub(super) fn login_modules(
        &self,
        path: &Path,
        domain: &str,
    ) -> Result<Vec<LoginModule>, String> {
        let bytes = self.read_file(path)?;
        let text = Charset::Western.decode(&bytes).map_err(|it| it.to_string());
        let found = text.and_then(|text| modules(&text, domain));
        found.map_err(|why| format!("{}: {why}", path.display()))
    }

    /// The users of the web console in a domain. `None` if they are as shipped, because their file is missing.
    /// `lacks_jetty`: no file of Jetty names the domain.
    pub(super) fn domain_users(
        &self,
        domain: &str,
        lacks_jetty: bool,
    ) -> Result<Option<XmlUsers>, String> {
        let (path, conf) = (self.login_config(), &self.folders.conf);
        let [users, groups] = [USERS_FILE, GROUPS_FILE].map(|name| conf.join(name));
        // A container gets only the files that were changed. In a whole folder, nobody logs in without that of users.
        let is_as_shipped = || {
            let is_of_image = self
                .read_file(&path)
                .is_ok_and(|it| it.starts_with(OF_IMAGE.as_bytes()));
            let is_shipped = |module: &LoginModule| {
                let files = [USERS_OPTION, GROUPS_OPTION, "baseDir"].map(|it| module.option(it));
                module.class == PROPERTIES_MODULE
                    && files == [Some(USERS_FILE), Some(GROUPS_FILE), None]
            };
            (is_of_image || lacks_jetty)
                && path.parent() == Some(conf.as_path())
                && !self.exists(&users)
                && self
                    .login_modules(&path, domain)
                    .is_ok_and(|all| matches!(&all[..], [it] if is_shipped(it)))
        };
        if !self.exists(&path) || is_as_shipped() {
            let [passwords, groups] = [&users, &groups].map(|it| {
                self.exists(it)
                    .then(|| self.read_properties(it))
                    .transpose()
            });
            let admins = groups?
                .map_or(Some("admin".into()), |mut it| it.remove("admins"))
                .unwrap_or_default();
            let admins = HashSet::<&str>::from_iter(admins.split(','));
            let user = |(name, password): (String, String)| {
                let groups = Vec::from_iter(admins.contains(&*name).then(|| "admins".to_owned()));
                let is_usable = !password.is_empty() && check_clear(&password).is_ok();
                is_usable.then_some((name, (password, groups)))
            };
            // The shipped user is nobody without its group.
            let passwords = passwords?.or_else(|| (!admins.contains("admin")).then(BTreeMap::new));
            return Ok(passwords.map(|all| all.into_iter().filter_map(user).collect()));
        }
        match &self.login_modules(&path, domain)?[..] {
            [module] if module.class == PROPERTIES_MODULE => {
                let unreported = XmlElement::new("", String::new());
                self.property_users(&unreported, module, path.parent().unwrap_or(&path))
                    .map(Some)
            }
            _ => Err(format!(
                "the domain {domain} has other modules than one PropertiesLoginModule"
            )),
        }
    }

    fn property_users(
        &self,
        plugin: &XmlElement,
        module: &LoginModule,
        folder: &Path,
    ) -> Result<XmlUsers, String> {
        let mut folder = folder.to_owned();
        let mut files = [String::from("user"), String::from("group")];
        for (option, value) in &module.options {
            match &**option {
                USERS_OPTION => files[0] = value.clone(),
                GROUPS_OPTION => files[1] = value.clone(),
                "baseDir" => folder = self.placeholders.resolve(value)?.into(),
                "debug" | "reload" | "decrypt" | "algorithm" => {}
                "org.apache.activemq.jaas.properties.clientid" => {
                    return Err(format!(
                        "Troika does not restrict the client ids of a user; remove its option {option}"
                    ));
                }
                _ => return Err(format!("Troika does not know its option {option}")),
            }
        }
        let [passwords, groups] = files.map(|name| {
            let path = folder.join(self.placeholders.resolve(&name)?);
            self.read_properties(&path)
                .map(|read| (path.display().to_string(), read))
        });
        let ((users_file, passwords), (groups_file, groups)) = (passwords?, groups?);
        let encryptor = module.is_on("decrypt").then(|| {
            let password = self.placeholders.needed_variable(PASSWORD_VARIABLE)?;
            JasyptEncryptor::new(
                module.option("algorithm").unwrap_or(DEFAULT_ALGORITHM),
                password,
            )
        });
        let mut users = XmlUsers::new();
        for (name, password) in passwords {
            let password = match &encryptor {
                Some(encryptor) => self.placeholders.decrypted(&password, encryptor),
                None => check_clear(&password).map(|()| password),
            };
            let password = password.and_then(|it| match it.is_empty() {
                true => Err("it is empty".into()),
                false => Ok(it),
            });
            let password =
                password.map_err(|why| format!("the password of {name} in {users_file}: {why}"))?;
            users.insert(name, (password, Vec::new()));
        }
        for (group, members) in groups {
            if group.len() > REPEATED_BYTES_MAX {
                return Err(format!(
                    "a group in {groups_file} has a name of more than {REPEATED_BYTES_MAX} bytes"
                ));
            }
            // ActiveMQ does not remove blanks around a member, so neither do we give it rights.
            let mut strangers = Vec::new();
            for member in members.split(',').filter(|member| !member.is_empty()) {
                match users.get_mut(member) {
                    Some((_, groups)) if groups.last() == Some(&group) => {}
                    Some((_, groups)) => groups.push(group.clone()),
                    None => strangers.push(member),
                }
            }
            if !strangers.is_empty() {
                let why = format!(
                    "{AS_IN_ACTIVEMQ}it has names that no user has, {strangers:?}; blanks count"
                );
                plugin.remark(&groups_file, format!("the group {group}"), Changed(why));
            }
        }
        Ok(users)
    }
}

/// The modules of one domain. The error does not quote the file, which may have a password.
fn modules(text: &str, domain: &str) -> Result<Vec<LoginModule>, String> {
    let words = words(text)?;
    let mut rest = &words[..];
    let mut found = None;
    while let [(_, name), (_, "{"), inner @ ..] = rest {
        let mut modules = Vec::new();
        rest = inner;
        while let [(line, class), (_, flag), after @ ..] = rest
            && *class != "}"
        {
            let mut options = BTreeMap::new();
            rest = after;
            while let [(_, option), (_, "="), (_, value), after @ ..] = rest {
                options.insert(unquoted(option), unquoted(value));
                rest = after;
            }
            let [(_, ";"), after @ ..] = rest else {
                return Err(format!("the module in line {line} must end with ;"));
            };
            rest = after;
            modules.push(LoginModule {
                line: *line,
                class: unquoted(class),
                flag: unquoted(flag),
                options,
            });
        }
        let [(_, "}"), (_, ";"), after @ ..] = rest else {
            return Err("a domain must end with };".into());
        };
        rest = after;
        if unquoted(name) == domain && found.replace(modules).is_some() {
            return Err(format!("it has the domain {domain} twice"));
        }
    }
    if let [(line, _), ..] = rest {
        return Err(format!("line {line} does not begin a domain"));
    }
    let found = found.filter(|modules| !modules.is_empty());
    found.ok_or(format!("it has no module for the domain {domain}"))
}

/// In quotes, a backslash escapes the next character.
fn unquoted(word: &str) -> String {
    let Some(inner) = word.strip_prefix('"').and_then(|it| it.strip_suffix('"')) else {
        return word.to_owned();
    };
    let mut letters = inner.chars();
    let next = || {
        letters
            .next()
            .and_then(|it| if it == '\\' { letters.next() } else { Some(it) })
    };
    std::iter::from_fn(next).collect()
}

/// The length of the quoted text with which `text` begins.
fn quoted_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    let end = text[1..].find(|letter| {
        let ends = !is_escaped && letter == '"';
        is_escaped = !is_escaped && letter == '\\';
        ends
    });
    Some(end? + 2)
}

/// Words, quoted texts and signs with their lines, without comments.
fn words(mut rest: &str) -> Result<Vec<(usize, &str)>, String> {
    let is_sign = |c: char| matches!(c, '{' | '}' | ';' | '=');
    let (mut words, mut line) = (Vec::new(), 1);
    while let Some(first) = rest.chars().next() {
        let unended = || format!("the comment or text in line {line} does not end");
        let until = |from: usize, end: &str| {
            let at = rest[from..].find(end);
            at.map(|at| from + at + end.len()).ok_or_else(unended)
        };
        let (length, counts) = match first {
            '/' if rest.starts_with("/*") => (until(2, "*/")?, false),
            '/' if rest.starts_with("//") => (until(2, "\n").unwrap_or(rest.len()), false),
            '"' => (quoted_length(rest).ok_or_else(unended)?, true),
            _ if first.is_whitespace() || is_sign(first) => (first.len_utf8(), is_sign(first)),
            _ => {
                let end = rest.find(|c: char| c.is_whitespace() || is_sign(c) || c == '"');
                (end.unwrap_or(rest.len()), true)
            }
        };
        let (word, after) = rest.split_at(length);
        words.extend(counts.then_some((line, word)));
        line += word.matches('\n').count();
        rest = after;
    }
    Ok(words)
}
