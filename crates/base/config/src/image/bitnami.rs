//! The variables and files of Bitnami's image of RabbitMQ, as those of the official one.

use std::path::Path;

use super::value;
use crate::foreign::rabbitmq::{BITNAMI_ACCESS, BITNAMI_PASSWORD, WEB_ACCESS};
use crate::foreign::{KeyOutcome, TranslatedKey, TranslatedSettings};

const USER: &str = "RABBITMQ_DEFAULT_USER";
const PASSWORD: &str = "RABBITMQ_DEFAULT_PASS";
const RENAMED: [(&str, &str); 6] = [
    ("RABBITMQ_USERNAME", USER),
    ("RABBITMQ_PASSWORD", PASSWORD),
    ("RABBITMQ_PASSWORD_FILE", PASSWORD),
    ("RABBITMQ_VHOST", "RABBITMQ_DEFAULT_VHOST"),
    ("RABBITMQ_NODE_PORT_NUMBER", "RABBITMQ_NODE_PORT"),
    ("RABBITMQ_CONF_FILE", "RABBITMQ_CONFIG_FILE"),
];
/// The name if only a password is set.
const DEFAULT_USER: &str = "user";
const DEFAULT_PASSWORD: &str = "bitnami";
const NODE_TYPE: &str = "RABBITMQ_NODE_TYPE";
const FIRST_NODE: &str = "RABBITMQ_CLUSTER_NODE_NAME";
/// Each is Bitnami's alone, or makes the entry point start `rabbitmq-server` without any script.
const MAY_BE_BITNAMI: [&str; 8] = [
    "RABBITMQ_USERNAME",
    WEB_ACCESS,
    NODE_TYPE,
    FIRST_NODE,
    "RABBITMQ_NODE_NAME",
    "RABBITMQ_NODENAME",
    "RABBITMQ_ERL_COOKIE",
    "RABBITMQ_ERLANG_COOKIE",
];
const FILES: [(&str, &str); 3] = [
    (
        "bitnami/rabbitmq/conf/rabbitmq.conf",
        "RABBITMQ_CONFIG_FILE",
    ),
    (
        "opt/bitnami/rabbitmq/etc/rabbitmq/rabbitmq.conf",
        "RABBITMQ_CONFIG_FILE",
    ),
    ("bitnami/rabbitmq/conf/custom.conf", "RABBITMQ_CONFIG_FILES"),
];
const DEFINITIONS: &str = "/app/load_definition.json";

/// `NAME_FILE` names a file with the value of each. That of the password is in [`RENAMED`].
const IN_FILES: [&str; 13] = [
    "RABBITMQ_CLUSTER_NODE_NAME",
    "RABBITMQ_DEFAULT_VHOST",
    "RABBITMQ_ENABLE_LDAP",
    "RABBITMQ_ERLANG_COOKIE",
    "RABBITMQ_ERL_COOKIE",
    "RABBITMQ_LOAD_DEFINITIONS",
    WEB_ACCESS,
    "RABBITMQ_NODE_NAME",
    "RABBITMQ_NODE_PORT_NUMBER",
    "RABBITMQ_NODE_TYPE",
    "RABBITMQ_USERNAME",
    "RABBITMQ_USE_LONGNAME",
    "RABBITMQ_VHOST",
];

/// In the image, replaces each `NAME_FILE` by `NAME`, which it overrides. As in Bitnami's image, a file that cannot
/// be read is no error: the result reports it.
pub(crate) fn read_variable_files(environment: &mut Vec<(String, String)>) -> TranslatedSettings {
    let mut found = TranslatedSettings::default();
    if value(environment, super::IMAGE_VARIABLE).is_none() {
        return found;
    }
    for name in IN_FILES {
        let key = format!("{name}_FILE");
        let Some(read) = value(environment, &key).map(super::read_secret) else {
            continue;
        };
        environment.retain(|(known, _)| *known != key);
        let outcome = match read {
            Ok(text) => {
                environment.retain(|(known, _)| known != name);
                environment.push((name.into(), text));
                KeyOutcome::Taken(name.into())
            }
            Err(why) => KeyOutcome::WithoutEffect(why),
        };
        found.keys.push(TranslatedKey {
            place: "environment".into(),
            key,
            outcome,
        });
    }
    found
}

/// Replaces Bitnami's variables. One of the official image comes first. Files are below `root`. `is_node`: the
/// command is `rabbitmq-server`.
pub(super) fn rename(
    environment: &mut Vec<(String, String)>,
    root: &Path,
    is_node: bool,
) -> TranslatedSettings {
    let mut found = TranslatedSettings::default();
    let has_any = |names: &[&str]| names.iter().any(|it| value(environment, it).is_some());
    // Start scripts for the official image add the user of this variable, with `RABBITMQ_PASSWORD`.
    let is_of_script = is_node && has_any(&["RABBITMQ_USER"]) && !has_any(&MAY_BE_BITNAMI);
    let is_official = is_of_script || has_any(&[USER, PASSWORD]);
    let mut note = |key: &str, outcome| {
        let (place, key) = ("environment".into(), key.into());
        found.keys.push(TranslatedKey {
            place,
            key,
            outcome,
        });
    };
    for (name, official) in RENAMED {
        let is_set = value(environment, official).is_some()
            || is_official && [USER, PASSWORD].contains(&official);
        let Some(text) = value(environment, name).filter(|_| !is_set) else {
            continue;
        };
        let text = match name.ends_with("PASSWORD_FILE") {
            true => super::read_secret(text),
            false => Ok(text.to_owned()),
        };
        environment.retain(|(known, _)| known != name && known != official);
        match text {
            Ok(text) => {
                environment.push((official.into(), text));
                note(name, KeyOutcome::Taken(official.into()));
            }
            Err(why) => note(name, KeyOutcome::Refused(why)),
        }
    }
    let is_on = |name| matches!(value(environment, name), Some("yes" | "true" | "1"));
    if is_on("RABBITMQ_ENABLE_LDAP") {
        let why = "Troika reads no LDAP settings from Bitnami's variables; write auth_ldap.* in rabbitmq.conf".into();
        note("RABBITMQ_ENABLE_LDAP", KeyOutcome::Refused(why));
    }
    if is_on("RABBITMQ_LOAD_DEFINITIONS") {
        let (name, key) = ("RABBITMQ_LOAD_DEFINITIONS", "definitions.file");
        note(name, KeyOutcome::Taken(key.into()));
        let file = value(environment, "RABBITMQ_DEFINITIONS_FILE").unwrap_or(DEFINITIONS);
        found.set(key, file.into(), name);
        environment.retain(|(known, _)| known != name && known != "RABBITMQ_DEFINITIONS_FILE");
    }
    let mut add = |name: &str, text: &str| {
        if value(environment, name).is_none() {
            environment.retain(|(known, _)| known != name);
            environment.push((name.into(), text.into()));
        }
    };
    let mut renamed = found.keys.iter();
    let has_password = renamed.any(|it| it.key.starts_with("RABBITMQ_PASSWORD"));
    if has_password {
        add(USER, DEFAULT_USER);
    }
    for (file, name) in FILES.map(|(file, name)| (root.join(file), name)) {
        if file.is_file() {
            add(name, &file.to_string_lossy());
        }
    }
    // Bitnami's image restricts its user in the file that it writes if there is none.
    if has_password && value(environment, "RABBITMQ_CONFIG_FILE").is_none() {
        let access = value(environment, WEB_ACCESS).map(str::to_ascii_lowercase);
        match access.as_deref() {
            None => environment.push((BITNAMI_ACCESS.into(), "false".into())),
            Some("yes" | "true" | "1") => {
                environment.retain(|(known, _)| known != WEB_ACCESS);
                found.keys.push(TranslatedKey {
                    place: "environment".into(),
                    key: WEB_ACCESS.into(),
                    outcome: KeyOutcome::Taken("no entry in access.loopback_users".into()),
                });
            }
            Some(_) => {}
        }
    }
    take_cluster(environment, &mut found);
    found
}

/// A node joins the one that it names. Only these variables tell the image, so its default user depends on them.
fn take_cluster(environment: &mut Vec<(String, String)>, found: &mut TranslatedSettings) {
    let mut take = |name: &str| {
        let text = value(environment, name)?.to_owned();
        environment.retain(|(known, _)| known != name);
        Some(text)
    };
    let (node_type, first) = (take(NODE_TYPE), take(FIRST_NODE));
    let mut outcomes = Vec::new();
    if let Some(first) = &first {
        found.set("cluster.discovery", "list".into(), FIRST_NODE);
        found.set("cluster.seeds", vec![first.as_str()].into(), FIRST_NODE);
        outcomes.push((FIRST_NODE, KeyOutcome::Taken("cluster.seeds".into())));
    }
    if node_type.is_some() {
        let why = "every member stores everything on disk".into();
        outcomes.push((NODE_TYPE, KeyOutcome::WithoutEffect(why)));
    }
    let sources = [
        PASSWORD,
        "RABBITMQ_CONFIG_FILE",
        "RABBITMQ_CONFIG_FILES",
        "TROIKA_USER",
    ];
    if !outcomes.is_empty() && sources.iter().all(|it| value(environment, it).is_none()) {
        if value(environment, USER).is_none() {
            environment.push((USER.into(), DEFAULT_USER.into()));
        }
        environment.push((BITNAMI_PASSWORD.into(), DEFAULT_PASSWORD.into()));
    }
    let keys = outcomes.into_iter().map(|(key, outcome)| TranslatedKey {
        place: "environment".into(),
        key: key.into(),
        outcome,
    });
    found.keys.extend(keys);
}
