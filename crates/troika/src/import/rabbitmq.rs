//! What a start with RabbitMQ's files does beyond their keys: variables, shovels, definitions and logins.

use std::path::Path;

use broker::topology::Topology;
use config::ServerConfig;
use config::foreign::TranslatedSettings;
use control::rabbitmq::definitions::load;
use server::auth::remote_logins::{RemoteLogins, admit_anybody};
use terminal::say::complain_plainly;

use super::verdict::{ImportVerdict, subject_of};

/// So begin the variables of RabbitMQ's server that are settings. Those that name a `rabbitmq.conf` would replace the
/// files that are asked about.
const VARIABLES: [&str; 6] = [
    "RABBITMQ_DEFAULT_",
    "RABBITMQ_DISK_FREE_",
    "RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS",
    "RABBITMQ_SERVER_",
    "RABBITMQ_NODE_",
    "RABBITMQ_ENABLED_PLUGINS",
];

const NO_REMOTE_USER: &str = "the files let nobody log in from another machine, and the container image does not \
    start like that; set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS, or TROIKA_TRUST for guest";
const LOCAL_GUEST: &str = "guest logs in from this machine only, as with RabbitMQ's packages; to admit it from others, \
    as RabbitMQ's image does, set TROIKA_TRUST, and for its WebSockets also listeners.web_origins";
const COOKIE: &str = "a new cluster waits for all its nodes; they need the same RABBITMQ_ERLANG_COOKIE or \
    .erlang.cookie, and a short one needs TROIKA_TRUST";
const LOCAL_ADMIN: &str = "the user admin has the password admin, and so logs in from this machine only; change the \
    password, or set loopback_users.admin = false";

/// Those of this process that a server with the files at `source` would read.
pub(super) fn variables(source: &Path) -> Vec<(String, String)> {
    if !TranslatedSettings::is_of_rabbitmq(source) {
        return Vec::new();
    }
    std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .filter(|(name, _)| VARIABLES.iter().any(|start| name.starts_with(start)))
        .collect()
}

/// `config` is that of a server with `translation`, which is from the file or folder at `source`.
pub(super) fn check(
    source: &Path,
    translation: &TranslatedSettings,
    config: &ServerConfig,
    verdict: &mut ImportVerdict,
) {
    check_shovels(config, verdict);
    check_files_of_clients(config, verdict);
    let mut imported = None;
    if let Some(named) = &config.definitions.file {
        // A `definitions.json` that no key names is its own place.
        if translation.place_of("definitions.file").map(Path::new) == Some(named) {
            verdict.add_unchecked(format!(
                "whether RabbitMQ loads {}, which no setting names; Troika does, as RabbitMQ's image did until 3.8",
                named.display()
            ));
        }
        imported = check_definitions(named, source, config, verdict);
        if imported.is_none() {
            return;
        }
    }
    if verdict.starts() && TranslatedSettings::is_of_rabbitmq(source) {
        check_logins(config, imported.as_ref(), verdict);
    }
}

/// The server starts without a static shovel that it cannot run.
fn check_shovels(config: &ServerConfig, verdict: &mut ImportVerdict) {
    for (name, definition) in &config.rabbitmq.shovels {
        if let Err(why) = bridge::shovel::check_static(&definition.0) {
            verdict.add_difference(format!("the static shovel {name:?} does not run: {why}"));
        }
    }
}

/// Looks for the files with which the server checks tokens, and dials bridges and login backends.
fn check_files_of_clients(config: &ServerConfig, verdict: &mut ImportVerdict) {
    let (logins, bridges) = (&config.logins, &config.bridges.tls);
    let backends = [&logins.ldap.tls, &logins.http.tls, &logins.oauth.tls].into_iter();
    let files = backends.flat_map(|tls| [&tls.ca, &tls.certificate, &tls.key]);
    let files = files.chain([&bridges.ca, &bridges.certificate, &bridges.key]);
    let keys = logins.oauth.keys.values().filter_map(|key| key.path());
    let files = files.flatten().map(Path::new).chain(keys);
    for file in files.filter(|file| !file.exists()) {
        verdict.add_unchecked(format!(
            "the file {}, which is not on this machine",
            file.display()
        ));
    }
}

/// Imports the definitions file on trial, and returns its objects. Its path is that of the server's machine, so a file
/// of the same name beside the configuration also counts.
fn check_definitions(
    named: &Path,
    source: &Path,
    config: &ServerConfig,
    verdict: &mut ImportVerdict,
) -> Option<Topology> {
    let folder = Some(source).filter(|it| it.is_dir()).or(source.parent());
    let beside = folder.zip(named.file_name());
    let beside = beside.map(|(folder, name)| folder.join(name));
    let mut places = [named.to_owned()].into_iter().chain(beside);
    let Some(file) = places.find(|path| path.exists()) else {
        verdict.add_unchecked(format!(
            "the definitions in {}, which is neither there nor beside the configuration",
            named.display()
        ));
        return None;
    };
    let (report, topology) = load::on_trial(&file, config)
        .map_err(|reason| verdict.add_obstacle(format!("{}: {reason}", file.display())))
        .ok()?;
    for note in &report.notes {
        if note.is_noticed {
            verdict.add_definition(note);
        } else {
            complain_plainly(&format!("note: {}: {}", subject_of(note), note.reason));
            verdict.add_trifle();
        }
    }
    Some(topology)
}

/// Troika restricts default passwords more than RabbitMQ's image does.
fn check_logins(config: &ServerConfig, imported: Option<&Topology>, verdict: &mut ImportVerdict) {
    let logins = RemoteLogins::new(config);
    let is_local = |name: &str| {
        let user = imported.and_then(|it| it.user(name));
        user.is_some_and(|user| logins.check_stored(user).is_err())
            && !config.access.loopback_users.iter().any(|it| it == name)
    };
    if is_local("admin") {
        verdict.add_difference(LOCAL_ADMIN.into());
    }
    if config.cluster.is_some() {
        verdict.add_condition(COOKIE);
    } else if !admit_anybody(config, imported) {
        return verdict.add_condition(NO_REMOTE_USER);
    }
    if is_local("guest") {
        verdict.add_condition(LOCAL_GUEST);
    }
}
