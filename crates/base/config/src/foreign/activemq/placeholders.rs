//! Replaces `${name}` and `${name:default}`, as Spring does.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;

use super::files::{ActivemqFolders, XmlSurroundings};
use super::jasypt::{JasyptEncryptor, encrypted_part};
use crate::foreign::java_options::{JavaProperty, script_variable, system_properties};
use crate::foreign::reasons::{NO_PLACEHOLDER, NO_SECRET};

/// Placeholders in the name or value of a placeholder.
const NESTING_MAX: usize = 16;
/// The bytes that all replacements of a file may look at.
const WORK_BYTES_MAX: usize = 8 << 20;
/// The sum over the keys of all values in `ENC(…)`. Each takes 1,000 by default.
const ITERATIONS_MAX: u32 = 10_000_000;

/// That of a configurer, or why it cannot be used. The error counts only for a value that needs it.
pub(super) type SharedEncryptor = Rc<Result<JasyptEncryptor, String>>;

/// The first source that has a name counts: property files, Java's system properties, the environment.
pub(super) struct Placeholders<'a> {
    of_files: BTreeMap<String, (String, Option<SharedEncryptor>)>,
    pub of_system: BTreeMap<String, JavaProperty>,
    /// The place where a script makes `ACTIVEMQ_DATA` from a variable that is not set.
    pub unknown_data: Option<String>,
    /// For system properties and variables.
    first_encryptor: Option<SharedEncryptor>,
    scripts: Vec<PathBuf>,
    surroundings: XmlSurroundings<'a>,
    work_bytes: Cell<usize>,
    iterations: Cell<u32>,
    /// No source has had a name that was looked up.
    pub has_missed: Cell<bool>,
}

impl<'a> Placeholders<'a> {
    pub fn new(folders: &ActivemqFolders, surroundings: XmlSurroundings<'a>) -> Placeholders<'a> {
        let named = [
            ("activemq.conf", "ACTIVEMQ_CONF", &folders.conf),
            ("activemq.base", "ACTIVEMQ_BASE", &folders.base),
            ("activemq.home", "ACTIVEMQ_HOME", &folders.home),
            ("activemq.data", "ACTIVEMQ_DATA", &folders.data),
        ];
        let variable = |name: &str| match named.iter().find(|(_, known, _)| *known == name) {
            Some((.., folder)) => Some(folder.to_string_lossy().into_owned()),
            None => (surroundings.variable)(name),
        };
        let scripts = ["bin/env", "bin/setenv"].map(|name| folders.home.join(name));
        let variables = [
            "JAVA_TOOL_OPTIONS",
            "JDK_JAVA_OPTIONS",
            "ACTIVEMQ_OPTS",
            "ACTIVEMQ_SSL_OPTS",
            super::ARGUMENTS_VARIABLE,
        ];
        // ActiveMQ's script prefers the first of these to those in `bin`. They must not move existing data.
        let in_home =
            (surroundings.variable)("HOME").map(|it| PathBuf::from(it).join(".activemqrc"));
        let mut outer = [PathBuf::from("/etc/default/activemq")]
            .into_iter()
            .chain(in_home);
        let outer = outer.find(|it| (surroundings.read)(it).is_ok());
        let with_outer = Vec::from_iter(scripts.iter().cloned().chain(outer));
        let mut of_system =
            system_properties(&with_outer, &variables, surroundings.read, &variable);
        // As in ActiveMQ's script, an assignment there overrides the environment.
        let data = script_variable(&scripts, "ACTIVEMQ_DATA", surroundings.read, &variable);
        let any_value = |name: &str| variable(name).or(Some(name.into()));
        let written = script_variable(&scripts, "ACTIVEMQ_DATA", surroundings.read, &any_value);
        let unknown_data = written.map(|it| it.place);
        let unknown_data = unknown_data.filter(|at| data.as_ref().is_none_or(|it| it.place != *at));
        let data = data.or_else(|| {
            let place = "ACTIVEMQ_DATA_DIR";
            let value = variable(place).filter(|it| !it.is_empty());
            let value = value.filter(|_| (surroundings.variable)("ACTIVEMQ_DATA").is_none())?;
            let place = place.into();
            Some(JavaProperty { value, place })
        });
        if let Some(data) = data {
            of_system.entry("activemq.data".into()).or_insert(data);
        }
        for (name, place, folder) in named {
            let (value, place) = (folder.to_string_lossy().into_owned(), place.into());
            of_system
                .entry(name.into())
                .or_insert(JavaProperty { value, place });
        }
        Placeholders {
            of_files: BTreeMap::new(),
            of_system,
            unknown_data,
            first_encryptor: None,
            scripts: with_outer,
            surroundings,
            work_bytes: Cell::new(0),
            iterations: Cell::new(0),
            has_missed: Cell::new(false),
        }
    }

    /// Adds the properties of a configurer. Of several, the first counts.
    pub fn add(&mut self, found: BTreeMap<String, String>, encryptor: Option<SharedEncryptor>) {
        for (name, value) in found {
            let entry = self.of_files.entry(name);
            entry.or_insert((value, encryptor.clone()));
        }
        self.first_encryptor = self.first_encryptor.take().or(encryptor);
    }

    /// A variable that an encryptor needs. As in ActiveMQ's script, an assignment there overrides the environment.
    pub fn needed_variable(&self, name: &str) -> Result<String, String> {
        let XmlSurroundings { read, variable } = self.surroundings;
        let assigned = script_variable(&self.scripts, name, read, variable);
        let value = assigned.map(|it| it.value).or_else(|| variable(name));
        value.ok_or(format!("{NO_SECRET}environment variable {name}"))
    }

    /// A value in clear stays as it is.
    pub fn decrypted(
        &self,
        value: &str,
        encryptor: &Result<JasyptEncryptor, String>,
    ) -> Result<String, String> {
        let Some(encoded) = encrypted_part(value) else {
            return Ok(value.to_owned());
        };
        let encryptor = encryptor.as_ref().map_err(String::clone)?;
        let sum = self.iterations.get().saturating_add(encryptor.iterations);
        self.iterations.set(sum);
        match sum > ITERATIONS_MAX {
            true => Err(format!(
                "the values in ENC(…) need more than {ITERATIONS_MAX} iterations together"
            )),
            false => encryptor.decrypt(encoded),
        }
    }

    pub fn system_property(&self, name: &str) -> Option<&str> {
        self.of_system.get(name).map(|it| &*it.value)
    }

    /// A system property, or else a variable.
    pub fn outside_files(&self, name: &str) -> Option<String> {
        let value = self.system_property(name).map(String::from);
        value.or_else(|| (self.surroundings.variable)(name))
    }

    /// Replaces each expression like `#{systemEnvironment['NAME'] ?: 'default'}`. Others stay.
    fn look_up_expressions(&self, text: &str) -> Result<String, String> {
        let (mut value, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once("#{")
            && let Some((expression, after)) = after.split_once('}')
            && let Some((source, name, default)) = parse_lookup(expression)
        {
            let found = match source {
                "systemEnvironment" => (self.surroundings.variable)(name),
                "systemProperties" => self.system_property(name).map(String::from),
                _ => break,
            };
            let found = found.or(default.map(String::from));
            let found = found.ok_or_else(|| format!("{NO_PLACEHOLDER}{source}['{name}']"))?;
            self.count_work(found.len())?;
            value.extend([before, &found]);
            rest = after;
        }
        Ok(value + rest)
    }

    fn count_work(&self, bytes: usize) -> Result<(), String> {
        self.work_bytes.set(self.work_bytes.get() + bytes + 1);
        if self.work_bytes.get() > WORK_BYTES_MAX {
            return Err(format!(
                "the placeholders of the file expand to more than {WORK_BYTES_MAX} bytes"
            ));
        }
        Ok(())
    }

    /// The value of an attribute. The error has no part of a value, only the name of a placeholder.
    pub fn resolve(&self, written: &str) -> Result<String, String> {
        checked(self.look_up_expressions(&self.expand(written, 0)?)?)
    }

    pub fn resolve_without_expressions(&self, written: &str) -> Result<String, String> {
        checked(self.expand(written, 0)?)
    }

    fn expand(&self, mut rest: &str, depth: usize) -> Result<String, String> {
        self.count_work(rest.len())?;
        if depth > NESTING_MAX {
            return Err(format!(
                "placeholders refer to each other more than {NESTING_MAX} deep, or in a circle"
            ));
        }
        let mut value = String::new();
        while let Some((before, after)) = rest.split_once("${")
            && let Some(end) = closing_brace(after)
        {
            let inner = self.expand(&after[..end], depth + 1)?;
            let (name, default) = match inner.split_once(':') {
                Some((name, default)) => (name, Some(default.to_owned())),
                None => (&*inner, None),
            };
            let missing = || format!("{NO_PLACEHOLDER}{name}");
            let found = self.find(name)?.or(default).ok_or_else(missing)?;
            check_clear(&found)?;
            value += before;
            value += &self.expand(&found, depth + 1)?;
            rest = &after[end + 1..];
        }
        Ok(value + rest)
    }

    fn find(&self, name: &str) -> Result<Option<String>, String> {
        let (value, encryptor) = match self.of_files.get(name) {
            Some((value, encryptor)) => (Some(value.clone()), encryptor),
            None => (self.outside_files(name), &self.first_encryptor),
        };
        self.has_missed.update(|missed| missed || value.is_none());
        match (value, encryptor) {
            (Some(value), Some(encryptor)) => match self.decrypted(&value, encryptor) {
                Ok(clear) => Ok(Some(clear)),
                Err(why) => Err(format!("the placeholder {name}: {why}")),
            },
            (value, _) => Ok(value),
        }
    }
}

/// Refuses a value that still needs something.
fn checked(value: String) -> Result<String, String> {
    if value.contains("#{") && value.contains('}') {
        return Err("Troika evaluates no expression of Spring; use a placeholder".into());
    }
    if value.contains(char::REPLACEMENT_CHARACTER) {
        return Err("it is not in the encoding that the file declares".into());
    }
    check_clear(&value)?;
    Ok(value)
}

/// Refuses a value that ActiveMQ would not decrypt either: its text must not become a password.
pub(super) fn check_clear(value: &str) -> Result<(), String> {
    match encrypted_part(value) {
        Some(_) => Err("ENC(…) is decrypted only in a placeholder of an EncryptablePropertyPlaceholderConfigurer, \
                        and in JAAS with decrypt=true or EncryptableLDAPLoginModule"
            .into()),
        None => Ok(()),
    }
}

/// The source, the name and the default of `source['name'] ?: 'default'`.
fn parse_lookup(expression: &str) -> Option<(&str, &str, Option<&str>)> {
    fn literal(text: &str) -> Option<&str> {
        let text = text.trim();
        let quoted = text.strip_prefix('\'').and_then(|it| it.strip_suffix('\''));
        let is_number = !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
        quoted
            .filter(|it| !it.contains('\''))
            .or(is_number.then_some(text))
    }
    let (source, rest) = expression.split_once('[')?;
    let (name, rest) = rest.split_once(']')?;
    let default = match rest.trim() {
        "" => None,
        rest => Some(literal(rest.strip_prefix("?:")?)?),
    };
    Some((source.trim(), literal(name)?, default))
}

fn closing_brace(text: &str) -> Option<usize> {
    let mut open = 1;
    text.bytes().position(|byte| {
        open += i32::from(byte == b'{') - i32::from(byte == b'}');
        open == 0
    })
}
