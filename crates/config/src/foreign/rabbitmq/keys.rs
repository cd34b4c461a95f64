//! Our setting for each key of `rabbitmq.conf`.

mod stomp;

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

use toml::{Table, Value};

use super::default_user::{self, ConfUser, GUEST, REPLACING_KEYS};
use super::ignored;
use super::sources::ConfLine;
use crate::AmqpConfig;
use crate::foreign::{KeyOutcome, TranslatedKey, TranslatedSettings, USER_ENTRY};
use crate::keys::{KEYS, mismatch, plain_value};

/// Keys whose value stays as it is. Those of our section `[amqp]` have the same name in RabbitMQ.
const RENAMED: [(&str, &str); 12] = [
    ("management.tcp.port", "listeners.management"),
    ("management.ssl.port", "listeners.management_tls"),
    ("prometheus.tcp.port", "listeners.metrics"),
    ("ssl_options.certfile", "tls.certificate"),
    ("ssl_options.keyfile", "tls.key"),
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
    /// The last line of each key.
    lines: HashMap<&'a str, &'a ConfLine>,
    user: ConfUser,
    /// The texts in each of our lists.
    listed: HashSet<(&'static str, String)>,
    translation: TranslatedSettings,
}

pub(super) fn translate(lines: &[ConfLine], is_image: bool) -> TranslatedSettings {
    let last_lines = lines.iter().map(|line| (&*line.key, line)).collect();
    let mut translator = ConfTranslator {
        user: default_user::translate(&last_lines, is_image),
        lines: last_lines,
        listed: HashSet::new(),
        translation: TranslatedSettings::default(),
    };
    for line in lines {
        let last = translator.lines[&*line.key];
        let outcome = match std::ptr::eq(line, last) || line.value.is_empty() {
            true => translator.take(line).unwrap_or_else(KeyOutcome::Refused),
            false => KeyOutcome::WithoutEffect(format!("{} sets it again", last.place)),
        };
        translator.translation.keys.push(TranslatedKey {
            place: line.place.clone(),
            key: line.key.clone(),
            outcome,
        });
    }
    translator.add_vhosts(lines);
    translator.translation.users.extend(translator.user.entry);
    translator.translation
}

fn without_effect(reason: &str) -> KeyResult {
    Ok(KeyOutcome::WithoutEffect(reason.to_owned()))
}

impl<'a> ConfTranslator<'a> {
    fn value(&self, key: &str) -> Option<&'a str> {
        self.lines.get(key).map(|line| &*line.value)
    }

    fn take(&mut self, line: &ConfLine) -> KeyResult {
        let (key, value) = (&*line.key, &*line.value);
        if REPLACING_KEYS.contains(&key) {
            self.set("access.default_users", false, line)?;
        }
        if let Some((_, ours)) = RENAMED.iter().find(|(theirs, _)| *theirs == key) {
            return self.copy(ours, line);
        }
        let parts: Vec<&str> = key.splitn(2, '.').collect();
        match parts[..] {
            ["listeners", rest] => self.take_listener(rest, line),
            ["management" | "prometheus", _] => self.take_http(line),
            ["stomp" | "web_stomp", _] => self.take_stomp(line),
            ["ssl_options", rest] => self.take_tls(rest, line),
            ["loopback_users"] if value == "none" => self.add("access.remote_users", GUEST, line),
            ["loopback_users"] => Err("write loopback_users.NAME = true, or none".into()),
            ["loopback_users", user] => match is_on(value)? {
                true => self.add("access.loopback_users", user, line),
                false => self.add("access.remote_users", user, line),
            },
            ["default_user" | "default_pass"] => Ok(self.user.outcome.clone()),
            ["default_user_tags" | "default_permissions", _] if self.user.entry.is_none() => {
                Ok(self.user.outcome.clone())
            }
            ["default_user_tags", _] => is_on(value).map(|_| KeyOutcome::Taken(USER_ENTRY.into())),
            ["default_permissions", "configure" | "read" | "write"] => match value {
                ".*" => Ok(KeyOutcome::Taken(USER_ENTRY.into())),
                _ => Err(
                    "users of the configuration have all permissions; put this one into \
                          definitions"
                        .into(),
                ),
            },
            ["default_vhost"] => Ok(KeyOutcome::Taken("an entry of [[vhosts]]".into())),
            ["default_queue_type"] => match value {
                "classic" | "quorum" | "stream" => Ok(KeyOutcome::Taken(
                    "a part of [[vhosts]], for / and default_vhost".into(),
                )),
                _ => Err("it must be classic, quorum or stream".into()),
            },
            ["anonymous_login_user"] if value == "none" => Ok(KeyOutcome::Taken(
                "no ANONYMOUS among the mechanisms".into(),
            )),
            ["auth_mechanisms", _]
                if value == "ANONYMOUS" && self.value("anonymous_login_user") == Some("none") =>
            {
                without_effect("anonymous_login_user is none")
            }
            ["auth_mechanisms", _] => self.add("amqp.auth_mechanisms", value, line),
            ["auth_backends", _]
                if ["internal", "rabbit_auth_backend_internal"].contains(&value) =>
            {
                without_effect("Troika always checks its own users")
            }
            ["definitions", "import_backend"] => match value {
                "local_filesystem" | "local" | "rabbit_definitions_import_local_filesystem" => {
                    without_effect("Troika always reads local files")
                }
                _ => Err("Troika imports definitions from local files only".into()),
            },
            ["proxy_protocol"] => self.take_proxy_protocol(line),
            ["vm_memory_high_watermark", "absolute"] => {
                self.set("limits.memory_bytes", bytes(value)?, line)
            }
            ["vm_memory_high_watermark", "relative"] => {
                self.set("limits.memory_percent", percent(value)?, line)
            }
            ["disk_free_limit", "absolute"] => {
                self.set("limits.disk_free_bytes", bytes(value)?, line)
            }
            ["log", "default.level" | "console.level"] => {
                self.set("log.level", level(value)?, line)
            }
            _ => {
                let mut ours = KEYS.into_iter().filter(|ours| *ours != "amqp.version");
                match ours.find(|ours| ours.strip_prefix("amqp.") == Some(key)) {
                    Some(_) if value == "infinity" => without_effect("Troika's default stays"),
                    Some(ours) => self.take_amqp(ours, line),
                    None => Ok(ignored::outcome(key)),
                }
            }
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

    /// A number above our maximum becomes that. For `frame_max`, 0 means no limit.
    fn take_amqp(&mut self, ours: &'static str, line: &ConfLine) -> KeyResult {
        let (Some(range), Ok(number)) = (AmqpConfig::range(&line.key), line.value.parse::<u64>())
        else {
            return self.copy(ours, line);
        };
        let (min, max) = range.into_inner();
        if number > max || (number == 0 && line.key == "frame_max") {
            self.set(ours, max as i64, line)?;
            return Ok(KeyOutcome::Changed(format!(
                "{ours} is {max}, the most that Troika allows"
            )));
        }
        match number < min {
            true => Err(format!("it must be at least {min}")),
            false => self.copy(ours, line),
        }
    }

    /// Adds a text to a list.
    fn add(&mut self, key: &'static str, text: &str, line: &ConfLine) -> KeyResult {
        let is_new = self.listed.insert((key, text.to_owned()));
        let new = is_new.then(|| text.into()).into_iter();
        self.translation.append(key, new, &line.place);
        Ok(KeyOutcome::Taken(key.to_owned()))
    }

    /// `rest` is `tcp.NAME` or `ssl.NAME`, with a port or an address.
    fn take_listener(&mut self, rest: &str, line: &ConfLine) -> KeyResult {
        let (ours, value) = match (rest.split('.').next(), &*line.value) {
            (Some("tcp"), "none") => return self.add("listeners.tls_required", "amqp", line),
            (Some("ssl"), "none") => {
                return without_effect("the port of TLS opens with a certificate");
            }
            (Some("tcp"), value) => ("listeners.amqp", value),
            (Some("ssl"), value) => ("listeners.amqps", value),
            _ => return Ok(ignored::outcome(&line.key)),
        };
        let (address, port) = match (value.parse::<SocketAddr>(), value.rsplit_once(':')) {
            (Ok(address), _) => (Some(address.ip().to_string()), address.port().to_string()),
            (Err(_), Some((host, port))) => (Some(host.to_owned()), port.to_owned()),
            (Err(_), None) => (None, value.to_owned()),
        };
        let port = plain_value(ours, &port);
        if self
            .translation
            .get(ours)
            .is_some_and(|known| *known != port)
        {
            return Err("Troika has one port for AMQP, and one for AMQP over TLS".into());
        }
        let taken = self.set(ours, port, line)?;
        match address {
            None => Ok(taken),
            Some(address) => {
                self.add("listeners.bind", &address, line)?;
                Ok(KeyOutcome::Taken(format!(
                    "{ours}, and listeners.bind for all ports"
                )))
            }
        }
    }

    /// The keys of the management plugin and of that for Prometheus.
    fn take_http(&mut self, line: &ConfLine) -> KeyResult {
        let has_tls = self.value("management.listener.ssl") == Some("true");
        let (path, name) = line.key.rsplit_once('.').unwrap_or_default();
        match (path, name) {
            ("management.listener", "port") if has_tls => {
                self.copy("listeners.management_tls", line)
            }
            ("management.listener", "port") => self.copy("listeners.management", line),
            (_, "ip")
                if !line
                    .value
                    .parse()
                    .is_ok_and(|ip: IpAddr| ip.is_unspecified()) =>
            {
                Err("all ports of Troika have the same addresses; use listeners.bind".into())
            }
            ("management.ssl" | "management.listener.ssl_opts", "certfile" | "keyfile") => {
                match (self.value("ssl_options.certfile"), name) {
                    (Some(_), _) => without_effect("all ports have the certificate of ssl_options"),
                    (None, "certfile") => self.copy("tls.certificate", line),
                    (None, _) => self.copy("tls.key", line),
                }
            }
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    fn take_tls(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        let verifies = self.value("ssl_options.verify") == Some("verify_peer");
        match (name, &*line.value) {
            ("verify", "verify_peer") if self.value("ssl_options.cacertfile").is_none() => {
                Err("it needs ssl_options.cacertfile".into())
            }
            ("verify", "verify_peer") => Ok(KeyOutcome::Taken("tls.client_ca".into())),
            ("verify", "verify_none") | ("crl_check", "false") => {
                without_effect("it is the default")
            }
            ("verify", _) => Err("it must be verify_peer or verify_none".into()),
            ("cacertfile" | "fail_if_no_peer_cert", _) if !verifies => {
                without_effect("without verify_peer, clients are not asked for a certificate")
            }
            ("cacertfile", _) => self.copy("tls.client_ca", line),
            ("fail_if_no_peer_cert", value) => {
                self.set("tls.require_client_certificate", is_on(value)?, line)
            }
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    fn take_proxy_protocol(&mut self, line: &ConfLine) -> KeyResult {
        if !is_on(&line.value)? {
            return without_effect("it is the default");
        }
        self.add("listeners.proxy_protocol", "amqp", line)?;
        let ours =
            "listeners.proxy_protocol; name the networks of the proxies in listeners.proxies";
        Ok(KeyOutcome::Taken(ours.into()))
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
            let fields = [("name", name.into())].into_iter().chain(queue_type);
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

/// Reads `50MB`. As in RabbitMQ, `MB` is a power of ten, and `M`, `Mi` and `MiB` are one of two.
fn bytes(value: &str) -> Result<i64, String> {
    let wrong = || "it must be a size, such as 2GB or 512MiB".to_owned();
    let (number, unit) = value.split_at(value.find(char::is_alphabetic).unwrap_or(value.len()));
    let unit = unit.to_ascii_lowercase();
    let (prefix, rest) = unit.split_at_checked(1).unwrap_or_default();
    let power = ["", "k", "m", "g", "t"]
        .iter()
        .position(|known| *known == prefix);
    let base: f64 = match rest {
        "b" => 1000.0,
        "" | "i" | "ib" => 1024.0,
        _ => return Err(wrong()),
    };
    match (number.trim().parse::<f64>(), power) {
        (Ok(number), Some(power)) if number >= 0.0 => Ok((number * base.powi(power as i32)) as i64),
        _ => Err(wrong()),
    }
}

fn percent(value: &str) -> Result<i64, String> {
    match value.parse::<f64>() {
        Ok(part) if (0.01..=1.0).contains(&part) => Ok((part * 100.0).round() as i64),
        _ => Err("it must be a number from 0.01 to 1".into()),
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
