//! RabbitMQ's variables, from the environment and from `rabbitmq-env.conf`. Each one is read, or reported.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::sources::ConfLine;
use super::{env_file, erlang};
use crate::discovery::ARGUMENT_COOKIE;
use crate::foreign::reasons::{IN_DATA_DIR, NOT_BESIDE};
use crate::foreign::{KeyOutcome, TranslatedKey, TranslatedSettings};

pub(crate) const VARIABLE_PREFIX: &str = "RABBITMQ_";
pub(super) const DEFAULT_USER: &str = "RABBITMQ_DEFAULT_USER";
/// No real variable: the image adds it, with the password that Bitnami's image has by default.
pub(crate) const BITNAMI_PASSWORD: &str = "RABBITMQ_PASSWORD (default)";
/// No real variable: the image adds it if Bitnami's image would keep its user local.
pub(crate) const BITNAMI_ACCESS: &str = "RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS (default)";
/// In the order in which Erlang gets them.
const ERLANG_ARGUMENTS: [&str; 3] = [
    "RABBITMQ_SERVER_ERL_ARGS",
    "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
    "RABBITMQ_SERVER_START_ARGS",
];
/// They say where messages are stored.
const DATA_FOLDERS: [&str; 4] = [
    "RABBITMQ_MNESIA_BASE",
    "RABBITMQ_MNESIA_DIR",
    "RABBITMQ_QUORUM_DIR",
    "RABBITMQ_STREAM_DIR",
];
/// What a node needs to form a cluster, with our key for each. `NODE_NAME` and `ERL_COOKIE` are Bitnami's.
const IDENTITY: [(&str, &str); 6] = [
    ("RABBITMQ_NODENAME", "cluster.advertise"),
    ("RABBITMQ_NODE_NAME", "cluster.advertise"),
    ("RABBITMQ_USE_LONGNAME", "cluster.advertise"),
    ("RABBITMQ_DIST_PORT", "cluster.advertise"),
    ("RABBITMQ_ERLANG_COOKIE", "the cluster's secret"),
    ("RABBITMQ_ERL_COOKIE", "the cluster's secret"),
];
/// They name files with settings, or a folder of them.
const SETTINGS_FILES: [&str; 3] = [
    "RABBITMQ_CONFIG_FILE",
    "RABBITMQ_CONFIG_FILES",
    "RABBITMQ_ADVANCED_CONFIG_FILE",
];
const ENVIRONMENT: &str = "environment";

/// Variables that stand for a key of `rabbitmq.conf`. Those for the disk are Bitnami's.
const KEYS: [(&str, &str); 6] = [
    (BITNAMI_PASSWORD, "default_pass"),
    (DEFAULT_USER, "default_user"),
    ("RABBITMQ_DEFAULT_PASS", "default_pass"),
    ("RABBITMQ_DEFAULT_VHOST", "default_vhost"),
    (
        "RABBITMQ_DISK_FREE_ABSOLUTE_LIMIT",
        "disk_free_limit.absolute",
    ),
    (
        "RABBITMQ_DISK_FREE_RELATIVE_LIMIT",
        "disk_free_limit.relative",
    ),
];
/// Unless this is on, Bitnami's image admits its user only from its own machine.
pub const WEB_ACCESS: &str = "RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS";

const WATERMARK: &str = "RABBITMQ_VM_MEMORY_HIGH_WATERMARK";
/// How the variables begin with which RabbitMQ's image does not start, and the keys that replace them.
const REMOVED: [(&str, &str); 5] = [
    ("RABBITMQ_DEFAULT_USER_FILE", "default_user"),
    ("RABBITMQ_DEFAULT_PASS_FILE", "default_pass"),
    ("RABBITMQ_SSL_", "ssl_options"),
    ("RABBITMQ_MANAGEMENT_SSL_", "management.ssl"),
    (WATERMARK, "vm_memory_high_watermark"),
];
/// The options of TLS among them. Applications have other variables that begin alike.
const TLS_OPTIONS: [&str; 6] = [
    "CACERTFILE",
    "CERTFILE",
    "DEPTH",
    "FAIL_IF_NO_PEER_CERT",
    "KEYFILE",
    "VERIFY",
];

/// Those that are not read yet, each with its value and its place.
pub(super) struct RabbitmqVariables(BTreeMap<String, (String, String)>);

impl RabbitmqVariables {
    /// An empty variable is not set: Compose passes unknown ones on like that.
    pub fn new(environment: &[(String, String)]) -> RabbitmqVariables {
        let all = environment.iter();
        let set =
            all.filter(|(name, value)| name.starts_with(VARIABLE_PREFIX) && !value.is_empty());
        let placed =
            set.map(|(name, value)| (name.clone(), (value.clone(), ENVIRONMENT.to_owned())));
        RabbitmqVariables(placed.collect())
    }

    /// Adds those of a `rabbitmq-env.conf` that the environment does not have.
    pub fn add_file(&mut self, path: &Path, text: &str) {
        for (line, short, value) in env_file::assignments(text) {
            let short = short.trim_start_matches(VARIABLE_PREFIX);
            let name = format!("{VARIABLE_PREFIX}{short}");
            match self.0.get_mut(&name) {
                Some((_, place)) if place == ENVIRONMENT => {}
                // As in `ARGS="$ARGS -more"`.
                Some((earlier, _)) if name.ends_with("_ARGS") && value.contains(short) => {
                    earlier.push(' ');
                    earlier.push_str(&value.replace('$', "-"));
                }
                Some(_) | None if value.is_empty() => drop(self.0.remove(&name)),
                Some(_) | None => drop(
                    self.0
                        .insert(name, (value, format!("{}:{line}", path.display()))),
                ),
            }
        }
    }

    pub fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name).map(|(value, _)| value)
    }

    /// Where a variable names a file that this machine lacks, takes the one with that name in `folder`. Returns a line
    /// for each file that is in neither place.
    pub fn look_for_files_in(&mut self, folder: &Path) -> Vec<ConfLine> {
        let exists = |path: &PathBuf| {
            let has_ending = |ending: &&str| path.with_extension(ending).exists();
            path.exists()
                || (path.extension().is_none() && ["conf", "config"].iter().any(has_ending))
        };
        let mut absent = Vec::new();
        for name in SETTINGS_FILES {
            let Some((value, place)) = self.0.remove(name) else {
                continue;
            };
            let named = PathBuf::from(value.strip_suffix("*.conf").unwrap_or(&value));
            let beside = named.file_name().map(|name| folder.join(name));
            if let Some(found) = [named].into_iter().chain(beside).find(exists) {
                self.0
                    .insert(name.into(), (found.to_string_lossy().into(), place));
            } else {
                let mut line = ConfLine::new(place, name, "");
                line.outcome = Some(KeyOutcome::Refused(format!("{value} {NOT_BESIDE}")));
                absent.push(line);
            }
        }
        absent
    }

    fn take_line(&mut self, name: &str, key: &str) -> Option<ConfLine> {
        Some(ConfLine::new(name, key, &self.take(name)?))
    }

    /// The address and the port of AMQP.
    pub fn take_listener(&mut self) -> Option<ConfLine> {
        const KEY: &str = "listeners.tcp.default";
        let port = self.take_line("RABBITMQ_NODE_PORT", KEY);
        let Some(mut line) = self.take_line("RABBITMQ_NODE_IP_ADDRESS", KEY) else {
            return port;
        };
        line.value = format!(
            "{}:{}",
            line.value,
            port.map_or("5672".into(), |port| port.value)
        );
        Some(line)
    }

    /// The settings that apply with or without a file.
    pub fn take_settings(&mut self) -> Vec<ConfLine> {
        let mut lines = Vec::new();
        for name in ERLANG_ARGUMENTS {
            lines.extend(erlang::of_arguments(
                name,
                &self.take(name).unwrap_or_default(),
            ));
        }
        lines.extend(self.take_web_access());
        lines.extend(
            KEYS.iter()
                .filter_map(|(name, key)| self.take_line(name, key)),
        );
        lines
    }

    /// If this is off, Bitnami's image admits its user only from its own machine, in all protocols.
    fn take_web_access(&mut self) -> Option<ConfLine> {
        let value = self.0.get(WEB_ACCESS)?.0.to_ascii_lowercase();
        if matches!(&*value, "yes" | "true" | "1") {
            return None;
        }
        let key = format!("loopback_users.{}", self.0.get(DEFAULT_USER)?.0);
        self.0.remove(WEB_ACCESS);
        Some(ConfLine::new(WEB_ACCESS, &key, "true"))
    }

    /// The same by default, unless one of these lines of the files decides it.
    pub fn take_default_access(&mut self, lines: &[ConfLine]) -> Option<ConfLine> {
        self.take(BITNAMI_ACCESS)?;
        let key = format!("loopback_users.{}", self.0.get(DEFAULT_USER)?.0);
        let decides = |line: &ConfLine| line.key == key || line.key == "loopback_users";
        (!lines.iter().any(decides)).then(|| ConfLine::new(BITNAMI_ACCESS, &key, "true"))
    }

    /// The variables for TLS that RabbitMQ's image had until 3.8, and that Testcontainers still sets. As there, they
    /// open the TLS ports of AMQP and of the management API, and only AMQP asks for a certificate.
    pub fn take_tls(&mut self) -> Vec<ConfLine> {
        const CERTIFICATE: &str = "RABBITMQ_SSL_CERTFILE";
        let has = |name: &str| self.0.contains_key(name);
        if !has(CERTIFICATE) || !has("RABBITMQ_SSL_KEYFILE") {
            return Vec::new();
        }
        let implied = |key: &str, value: &str| ConfLine::new(CERTIFICATE, key, value);
        let mut lines = vec![
            implied("listeners.ssl.default", "5671"),
            implied("management.ssl.port", "15671"),
        ];
        if !has("RABBITMQ_SSL_VERIFY") {
            lines.push(implied("ssl_options.verify", "verify_peer"));
        }
        for option in TLS_OPTIONS {
            let (name, option) = (
                format!("RABBITMQ_SSL_{option}"),
                option.to_ascii_lowercase(),
            );
            let Some(line) = self.take_line(&name, &format!("ssl_options.{option}")) else {
                continue;
            };
            if option == "certfile" || option == "keyfile" {
                lines.push(ConfLine::new(
                    &name,
                    &format!("management.ssl.{option}"),
                    &line.value,
                ));
            }
            lines.push(line);
        }
        lines
    }

    /// RabbitMQ's image has taken a share, a percentage or a size in this variable until 3.8.
    pub fn take_watermark(&mut self) -> Option<ConfLine> {
        let (value, place) = self.0.remove(WATERMARK)?;
        let percent = value
            .strip_suffix('%')
            .and_then(|it| it.parse::<f64>().ok());
        let share = percent.map(|it| it / 100.0);
        let (kind, value) = match share.or(value.parse().ok().filter(|it| *it <= 1.0)) {
            Some(share) => ("relative", share.to_string()),
            None => ("absolute", value),
        };
        let key = format!("vm_memory_high_watermark.{kind}");
        Some(ConfLine::new(place, &key, &value))
    }

    /// The value of Erlang's argument `-setcookie`, with that name.
    pub fn cookie_argument(&self) -> Option<(String, String)> {
        let arguments = ERLANG_ARGUMENTS.iter().filter_map(|name| self.0.get(*name));
        let words = arguments.flat_map(|(text, _)| text.split_whitespace());
        let cookie = words.skip_while(|word| *word != ARGUMENT_COOKIE).nth(1)?;
        Some((
            ARGUMENT_COOKIE.into(),
            cookie.trim_matches(['"', '\'']).into(),
        ))
    }

    /// For a node that forms a cluster.
    pub fn take_identity(&mut self, found: &mut TranslatedSettings) {
        for (name, ours) in IDENTITY {
            if let Some((value, place)) = self.0.remove(name) {
                found.node_variables.push((name.into(), value));
                found.note(&place, name, KeyOutcome::Taken(ours.into()));
            }
        }
    }

    /// For the image, which looks for a volume there.
    pub fn take_store_folders(&mut self, found: &mut TranslatedSettings) {
        for name in DATA_FOLDERS.into_iter().filter(|it| it.contains("MNESIA")) {
            if let Some((folder, place)) = self.0.remove(name) {
                let outcome = found.add_store_folder(name, &folder);
                found.note(&place, name, outcome);
            }
        }
    }

    /// The folders that the unread variables name for RabbitMQ's data.
    pub fn store_folders(&self) -> impl Iterator<Item = (&'static str, PathBuf)> {
        let folder = |name: &'static str| Some((name, PathBuf::from(&self.0.get(name)?.0)));
        DATA_FOLDERS.into_iter().filter_map(folder)
    }

    /// Outside the image none is refused: it may be meant for another program.
    pub fn unread(self, is_image: bool) -> impl Iterator<Item = TranslatedKey> {
        self.0.into_iter().map(move |(name, (_, place))| {
            let replacement = REMOVED.iter().find_map(|(start, key)| {
                let rest = name.strip_prefix(start)?;
                (rest.is_empty() || TLS_OPTIONS.contains(&rest)).then_some(key)
            });
            let advice = |key| {
                format!("RabbitMQ's image does not take it either; set {key} in rabbitmq.conf")
            };
            let outcome = match replacement.map(advice) {
                Some(advice) if is_image => KeyOutcome::Refused(advice),
                Some(advice) => KeyOutcome::WithoutEffect(advice),
                None if DATA_FOLDERS.contains(&&*name) => KeyOutcome::Omitted(IN_DATA_DIR.into()),
                None => KeyOutcome::WithoutEffect("Troika does not read this variable here".into()),
            };
            TranslatedKey {
                place,
                key: name,
                outcome,
            }
        })
    }
}
