//! Our setting for each key of `rabbitmq.conf`.

mod access;
mod formation;
mod http;
mod interceptors;
mod ldap;
mod limits;
mod listeners;
mod logins;
mod mqtt;
mod oauth;
mod plugin_ports;
mod shovels;
mod stomp;
mod stream;
mod tls;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;

use toml::{Table, Value};

use super::default_user::{self, ConfUser, GUEST, REPLACING_KEYS};
use super::encrypted::DECODER;
use super::sources::{ConfLine, LineSyntax};
use super::{ConfSurroundings, ignored};
use crate::foreign::reasons::TEMPLATE;
use crate::foreign::{KeyOutcome, TranslatedKey, TranslatedSettings};
use crate::keys::{mismatch, plain_value};
use crate::{TlsCipher, TlsVersion};
use listeners::NamedAddresses;

/// Keys whose value stays as it is. Those of our section `[amqp]` have the same name in RabbitMQ.
const RENAMED: [(&str, &str); 7] = [
    ("ssl_cert_login_from", "tls.cert_login_from"),
    ("ssl_cert_login_san_type", "tls.cert_login_san_type"),
    ("ssl_cert_login_san_index", "tls.cert_login_san_index"),
    ("load_definitions", "definitions.file"),
    ("management.load_definitions", "definitions.file"),
    ("definitions.local.path", "definitions.file"),
    (
        "definitions.skip_if_unchanged",
        "definitions.skip_if_unchanged",
    ),
];

/// The error is the reason for a refusal.
type KeyResult = Result<KeyOutcome, String>;

struct ConfTranslator<'a> {
    /// The line that counts for each key.
    lines: BTreeMap<&'a str, &'a ConfLine>,
    around: ConfSurroundings,
    user: ConfUser,
    /// The texts in each of our lists.
    listed: HashSet<(&'static str, String)>,
    /// The keys of the listeners that have a single address.
    bound: HashSet<&'static str>,
    /// Of the listeners of AMQP without and with TLS.
    plain: NamedAddresses<'a>,
    secure: NamedAddresses<'a>,
    /// By the prefix of a port's options.
    versions: HashMap<&'static str, Vec<TlsVersion>>,
    ciphers: HashMap<&'static str, Vec<TlsCipher>>,
    allows_client_tls_1_2: bool,
    /// The keys of the ports that stay closed whatever other lines say, each with a line that is the reason.
    closed_ports: BTreeMap<&'static str, &'a ConfLine>,
    chains: logins::ConfChains,
    translation: TranslatedSettings,
}

pub(super) fn translate(lines: &[ConfLine], around: ConfSurroundings) -> TranslatedSettings {
    let successors = successors(lines);
    let counting = lines
        .iter()
        .zip(&successors)
        .filter(|(_, later)| later.is_none());
    let counting = counting.map(|(line, _)| (&*line.key, line)).collect();
    let mut translator = ConfTranslator {
        user: default_user::translate(&counting, around.is_image),
        lines: counting,
        around,
        listed: HashSet::new(),
        bound: HashSet::new(),
        plain: NamedAddresses::default(),
        secure: NamedAddresses::default(),
        versions: HashMap::new(),
        ciphers: HashMap::new(),
        allows_client_tls_1_2: false,
        closed_ports: BTreeMap::new(),
        chains: logins::ConfChains::default(),
        translation: TranslatedSettings::default(),
    };
    translator.read_chains();
    let allows = translator
        .values("amqp_client.ssl_options.versions.")
        .any(|it| it == "tlsv1.2");
    translator.allows_client_tls_1_2 = allows;
    for (line, successor) in lines.iter().zip(successors) {
        let outcome = match successor {
            None => {
                let outcome = translator.outcome(line);
                translator.soften_for_plugin(outcome, line)
            }
            Some(later) => KeyOutcome::WithoutEffect(format!("{} sets it again", later.place)),
        };
        translator.translation.keys.push(TranslatedKey {
            place: line.place.clone(),
            key: line.key.clone(),
            outcome,
        });
    }
    translator.add_anonymous_mechanism();
    translator.add_addresses();
    translator.restrict_other_stomp_ports();
    translator.finish_mqtt();
    translator.finish_streams();
    translator.finish_oauth();
    translator.close_ports();
    translator.add_http_ports();
    translator.add_vhosts(lines);
    translator.translation.users.extend(translator.user.entry);
    translator.translation
}

/// For each line, a later one that replaces it.
fn successors(lines: &[ConfLine]) -> Vec<Option<&ConfLine>> {
    /// Of the name of a setting in Erlang's syntax.
    const PARTS_MAX: usize = 3;
    let (mut keys, mut settings) = (HashMap::new(), HashMap::new());
    let mut found = Vec::new();
    for line in lines.iter().rev() {
        let key = &*line.key;
        let groups = key
            .match_indices('.')
            .take(PARTS_MAX)
            .map(|(at, _)| &key[..at]);
        let replacing = groups.chain([key]).find_map(|name| settings.get(name));
        found.push(replacing.or(keys.get(key)).copied());
        keys.entry(key).or_insert(line);
        if let LineSyntax::Erlang { replaces, .. } = &line.syntax {
            for name in replaces {
                settings.entry(&**name).or_insert(line);
            }
        }
    }
    found.reverse();
    found
}

fn refusal(line: &ConfLine, mut why: String) -> KeyOutcome {
    if ["${", "{{", "<%"].iter().any(|it| line.value.contains(it)) {
        why = format!("{why}; {TEMPLATE}");
    }
    KeyOutcome::Refused(why)
}

fn without_effect(reason: &str) -> KeyResult {
    Ok(KeyOutcome::WithoutEffect(reason.to_owned()))
}

fn as_it_is(how: &str) -> KeyResult {
    Ok(ignored::fulfilled(how))
}

/// For the key of a list, which can only say that the list is empty.
fn nothing(value: &str, meaning: &str) -> KeyResult {
    match value {
        "none" => as_it_is(meaning),
        _ => Err("it must be none; an entry has a key of its own below this one".into()),
    }
}

fn omitted(reason: &str) -> KeyResult {
    Ok(KeyOutcome::Omitted(reason.to_owned()))
}

impl<'a> ConfTranslator<'a> {
    fn value(&self, key: &str) -> Option<&'a str> {
        self.lines.get(key).map(|line| &*line.value)
    }

    fn is_set_to_on(&self, key: &str) -> bool {
        self.value(key).map(is_on) == Some(Ok(true))
    }

    /// The lines whose keys begin with `prefix`, sorted by key.
    fn lines_under<'s>(
        &'s self,
        prefix: &'s str,
    ) -> impl Iterator<Item = &'a ConfLine> + use<'a, 's> {
        let following = self
            .lines
            .range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        following
            .map(|(_, line)| *line)
            .take_while(move |line| line.key.starts_with(prefix))
    }

    fn values<'s>(&'s self, prefix: &'s str) -> impl Iterator<Item = &'a str> + use<'a, 's> {
        self.lines_under(prefix).map(|line| &*line.value)
    }

    fn first_line(&self, prefix: &str) -> Option<&'a ConfLine> {
        self.lines_under(prefix).next()
    }

    fn has_keys(&self, prefix: &str) -> bool {
        self.first_line(prefix).is_some()
    }

    /// Whether definitions replace the default user.
    fn loads_users(&self) -> bool {
        REPLACING_KEYS
            .iter()
            .any(|key| self.lines.contains_key(key))
    }

    fn outcome(&mut self, line: &'a ConfLine) -> KeyOutcome {
        let decided = line.outcome.clone();
        if let Some(outcome) = decided.or_else(|| ignored::by_value(&line.key, &line.value)) {
            return outcome;
        }
        let taken = match line.syntax {
            LineSyntax::Conf => return self.take(line).unwrap_or_else(|why| refusal(line, why)),
            LineSyntax::Include { files: 0 } => {
                return KeyOutcome::WithoutEffect(
                    super::includes::reason_for_none(&line.value).into(),
                );
            }
            LineSyntax::Include { files: 1 } => {
                return KeyOutcome::Taken("the lines of 1 file".into());
            }
            LineSyntax::Include { files } => {
                return KeyOutcome::Taken(format!("the lines of {files} files"));
            }
            LineSyntax::ValueInFile => Err("only a file can take a value from another file".into()),
            LineSyntax::Erlang {
                is_plain: false, ..
            } => Ok(ignored::unknown()),
            LineSyntax::Erlang { is_plain: true, .. } => self.take(line),
        };
        match taken {
            Ok(outcome) if outcome == ignored::unknown() => ignored::of_erlang(&line.key),
            Ok(outcome) => outcome,
            Err(why) => KeyOutcome::Refused(why),
        }
    }

    fn take(&mut self, line: &'a ConfLine) -> KeyResult {
        let (key, value) = (&*line.key, &*line.value);
        if REPLACING_KEYS.contains(&key) {
            self.set("access.default_users", false, line)?;
            self.translation
                .append("access.anonymous_networks", [].into_iter(), &line.place);
        }
        if let Some((_, ours)) = RENAMED.iter().find(|(theirs, _)| *theirs == key) {
            return self.copy(ours, line);
        }
        let parts: Vec<&str> = key.splitn(3, '.').collect();
        match parts[..] {
            ["listeners", "startup_delay"] => {
                self.set_in_range("listeners.startup_delay", number(value)?, line)
            }
            ["policies", "max_name_length"] => {
                self.set_in_range("limits.policy_name_bytes", number(value)?, line)
            }
            ["listeners", _, ..] => self.take_listener(&key["listeners.".len()..], line),
            ["auth_oauth2", _, ..] => self.take_oauth(line),
            ["management", name, ..] if name.starts_with("oauth_") => self.take_sign_on(line),
            ["management" | "prometheus", _, ..] => self.take_http(line),
            ["stomp" | "web_stomp", _, ..] => self.take_stomp_safeguard(line),
            ["message_interceptors", _, ..] | ["mqtt", "message_interceptors", _] => {
                self.take_interceptor(line)
            }
            ["mqtt" | "web_mqtt", _, ..] => self.take_mqtt(line),
            ["stream", _, ..] => self.take_stream(line),
            ["shovel", _, ..] => self.take_shovel_setting(line),
            [DECODER, _, ..] if line.syntax != LineSyntax::Conf => {
                Ok(KeyOutcome::Taken("the key of encrypted values".into()))
            }
            ["ssl_options"] | ["amqp_client", "ssl_options"] => nothing(value, "it sets no option"),
            ["ssl_options", _, ..] => self.take_tls(tls::AMQP, line),
            ["amqp_client", "ssl_options", name] => self.take_client_tls(name, line),
            ["amqp10_client", "ssl_options", name] => self.take_amqp10_client_tls(name, line),
            ["amqp10_client", "ssl_options"] => as_it_is("it sets no option"),
            ["loopback_users", ..] => {
                self.take_loopback_users(key.strip_prefix("loopback_users."), line)
            }
            ["default_user" | "default_pass"]
            | ["default_user_tags" | "default_permissions", _] => self.user.outcome_of(line),
            ["default_vhost"] if value == "/" || self.has_keys("amqp1_0.default_vhost") => {
                Ok(KeyOutcome::Taken("an entry of [[vhosts]]".into()))
            }
            ["default_vhost"] => {
                self.set("amqp.default_vhost", value, line)?;
                Ok(KeyOutcome::Taken(
                    "an entry of [[vhosts]], and amqp.default_vhost".into(),
                ))
            }
            ["amqp1_0", "default_vhost"] => self.copy("amqp.default_vhost", line),
            ["default_queue_type"] => match value {
                "classic" | "quorum" | "stream" => {
                    self.set("rabbitmq.default_queue_type", value, line)?;
                    Ok(KeyOutcome::Taken(
                        "rabbitmq.default_queue_type, and a part of [[vhosts]]".into(),
                    ))
                }
                _ => Err("it must be classic, quorum or stream".into()),
            },
            ["anonymous_login_user"] if value == "none" => Ok(self.refuse_anonymous(line)),
            ["anonymous_login_pass"] => self.take_anonymous_password(),
            [
                "amqp1_0",
                "convert_amqp091_headers_to_app_props" | "convert_app_props_to_amqp091_headers",
            ] => {
                if is_on(value)? {
                    as_it_is("headers and application properties are always converted")
                } else {
                    omitted(
                        "as in RabbitMQ 4, headers and application properties are always converted",
                    )
                }
            }
            ["amqp1_0", name] => Self::take_amqp10_plugin(name, value),
            ["auth_mechanisms", _] => self.take_mechanism(line),
            ["auth_backends", _, ..] | ["http_dispatch", "auth_backends", _] => {
                self.take_backend(line)
            }
            ["auth_cache", _, ..] => self.take_cache(&key["auth_cache.".len()..], line),
            ["auth_http", _, ..] => self.take_http_backend(&key["auth_http.".len()..], line),
            ["auth_ldap", _, ..] => self.take_ldap(&key["auth_ldap.".len()..], line),
            ["password_hashing_module"] => self.take_password_hashing(line),
            ["credential_validator", name] => self.take_password_rule(name, line),
            ["definitions", "import_backend"] => match value {
                "local_filesystem" | "local" | "rabbit_definitions_import_local_filesystem" => {
                    as_it_is("Troika always reads local files")
                }
                _ => Err(
                    "Troika imports definitions from local files only; use load_definitions".into(),
                ),
            },
            ["cluster_formation", _, ..] => {
                self.take_formation(&key["cluster_formation.".len()..], line)
            }
            ["proxy_protocol"] => self.take_proxy_protocol(line),
            ["ranch_connection_max"] => self.take_connections_max(&["amqp", "amqps"], line),
            ["distribution", "listener", "interface"] => self.take_links_address(line),
            ["log", "default" | "console", "level"] => self.set("log.level", level(value)?, line),
            ["log", output @ ("console" | "file"), "formatter"] => {
                self.take_log_format(output, line)
            }
            ["log", "console" | "file", rest] if rest.starts_with("formatter.json.") => {
                without_effect("Troika's JSON has the fields timestamp, level and message")
            }
            _ => self.take_limit(&parts, line),
        }
    }

    /// Troika has one log. The console's format decides, and without one that of the file.
    fn take_log_format(&mut self, output: &str, line: &ConfLine) -> KeyResult {
        let is_unused = self.value("log.console.formatter").is_some()
            || matches!(self.value("log.file"), Some("false" | "off"));
        match &*line.value {
            _ if output == "file" && is_unused => {
                without_effect("Troika writes one log, in the format of the console")
            }
            "json" => self.set("log.format", "json", line),
            "plaintext" => self.set("log.format", "text", line),
            _ => without_effect("Troika knows the formatters plaintext and json"),
        }
    }

    /// The keys of STOMP that are about who may come in. `stomp` has the others.
    fn take_stomp_safeguard(&mut self, line: &ConfLine) -> KeyResult {
        let is_port = line.key.contains(".listener") || line.key.ends_with(".port");
        let other = match self.take_stomp(line) {
            // The port stays closed.
            Ok(KeyOutcome::WithoutEffect(why)) if is_port => omitted(&why),
            other => other,
        };
        match &*line.key {
            // The default ports for WebSocket would take the same logins without TLS.
            "stomp.listeners.tcp" if line.value == "none" => {
                self.set("listeners.stomp_ws", false, line)?;
                if !self.has_keys("web_stomp.") {
                    self.set("listeners.web_stomp", false, line)?;
                }
                other
            }
            "stomp.max_connections" => self.take_connections_max(&["stomp", "stomps"], line),
            "web_stomp.max_connections" => {
                self.take_connections_max(&["web_stomp", "web_stomp_tls"], line)
            }
            "web_stomp.allow_origins" => nothing(&line.value, "any page may connect"),
            key if key.starts_with("web_stomp.allow_origins.") => self.add(
                "listeners.allowed_origins",
                line.value.trim_matches('"'),
                line,
            ),
            "web_stomp.ssl.port" | "web_stomp.ssl.listener" => other,
            "web_stomp.ssl.ip" => other,
            key if key.starts_with(tls::WEB_STOMP.prefix) => self.take_tls(tls::WEB_STOMP, line),
            _ => other,
        }
    }

    fn set(&mut self, key: &'static str, value: impl Into<Value>, line: &ConfLine) -> KeyResult {
        let value = value.into();
        if let Some(wanted) = mismatch(key, &value) {
            return Err(format!("it must be {wanted}"));
        }
        self.translation.set(key, value, &line.place);
        Ok(KeyOutcome::Taken(key.to_owned()))
    }

    fn copy(&mut self, key: &'static str, line: &ConfLine) -> KeyResult {
        self.set(key, plain_value(key, line.value.trim_matches('"')), line)
    }

    /// A number above our maximum becomes that.
    fn set_at_most(
        &mut self,
        ours: &'static str,
        number: i64,
        max: i64,
        line: &ConfLine,
    ) -> KeyResult {
        let taken = self.set(ours, number.min(max), line)?;
        Ok(match number > max {
            true => KeyOutcome::Changed(format!("{ours} is {max}, the most that Troika allows")),
            false => taken,
        })
    }

    fn set_in_range(&mut self, ours: &'static str, number: i64, line: &ConfLine) -> KeyResult {
        let range = crate::keys::bounds(ours).expect("the key has a number");
        self.set_within(ours, number, range, line)
    }

    /// A number outside of our range becomes the nearest in it.
    fn set_within(
        &mut self,
        ours: &'static str,
        number: i64,
        (min, max): (u64, u64),
        line: &ConfLine,
    ) -> KeyResult {
        if number >= min as i64 {
            return self.set_at_most(ours, number, max as i64, line);
        }
        self.set(ours, min as i64, line)?;
        Ok(KeyOutcome::Changed(format!(
            "{ours} is {min}, the least that Troika allows"
        )))
    }

    /// Sets an entry of a table. `path` also has the names of the tables in between.
    fn put_entry(&mut self, key: &'static str, path: &[&str], value: Value, line: &ConfLine) {
        if self.translation.get(key).is_none() {
            self.translation.set(key, Table::new().into(), &line.place);
        }
        let mut settings = self.translation.settings.iter_mut();
        let (_, table, _) = settings
            .find(|(known, ..)| *known == key)
            .expect("just set");
        let entry = path.iter().fold(table, |outer, name| {
            let outer = outer.as_table_mut().expect("no path begins with another");
            outer.entry(*name).or_insert(Table::new().into())
        });
        *entry = value;
    }

    fn put(
        &mut self,
        key: &'static str,
        path: &[&str],
        value: Value,
        line: &ConfLine,
    ) -> KeyResult {
        self.put_entry(key, path, value, line);
        Ok(KeyOutcome::Taken(format!("{} in {key}", path.join("."))))
    }

    /// Adds a text to a list.
    fn add(&mut self, key: &'static str, text: &str, line: &ConfLine) -> KeyResult {
        let is_new = self.listed.insert((key, text.to_owned()));
        let new = is_new.then(|| text.into()).into_iter();
        self.translation.append(key, new, &line.place);
        Ok(KeyOutcome::Taken(key.to_owned()))
    }

    fn add_vhosts(&mut self, lines: &[ConfLine]) {
        let is_refused = |key: &TranslatedKey| matches!(key.outcome, KeyOutcome::Refused(_));
        let mut outcomes = lines.iter().zip(&self.translation.keys);
        let queue_type =
            outcomes.rfind(|(line, key)| line.key == "default_queue_type" && !is_refused(key));
        let queue_type = queue_type.map(|(line, _)| &*line.value);
        let named = self.value("default_vhost").filter(|name| *name != "/");
        for name in named.into_iter().chain(queue_type.map(|_| "/")) {
            let queue_type = queue_type.map(|name| ("default_queue_type", name.into()));
            let fields = [("name", name.into()), ("initial", true.into())];
            let fields = fields.into_iter().chain(queue_type);
            self.translation.vhosts.push(table(fields));
        }
    }
}

pub(super) fn table(fields: impl IntoIterator<Item = (&'static str, Value)>) -> Table {
    let fields = fields.into_iter();
    fields.map(|(key, value)| (key.to_owned(), value)).collect()
}

pub(super) fn is_on(value: &str) -> Result<bool, String> {
    match value {
        "true" | "on" => Ok(true),
        "false" | "off" => Ok(false),
        _ => Err("it must be true or false".into()),
    }
}

fn number(value: &str) -> Result<i64, String> {
    let number = value.parse().ok().filter(|number| *number >= 0);
    number.ok_or_else(|| "it must be a whole number".into())
}

/// Refuses a value that is still encrypted.
pub(super) fn clear_text(value: &str) -> Result<&str, String> {
    match value.starts_with("encrypted:") {
        true => Err(format!(
            "it is encrypted, but advanced.config has no {DECODER}"
        )),
        false => Ok(value),
    }
}

fn level(value: &str) -> Result<&str, String> {
    match value {
        "debug" | "info" | "error" => Ok(value),
        "notice" => Ok("info"),
        "warning" => Ok("warn"),
        "critical" | "alert" | "emergency" => Ok("error"),
        "none" => Ok("off"),
        _ => Err("it must be debug, info, warning, error, critical or none".into()),
    }
}
