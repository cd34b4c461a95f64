use std::fs;
use std::path::Path;

use super::{ConfSurroundings, keys, sources};
use crate::foreign::{KeyOutcome, TranslatedSettings};
use crate::{DefaultQueueType, PasswordConfig, ServerConfig};

const USUAL: &str = "\
# A comment
loopback_users.guest = false
listeners.tcp.default = 5673
listeners.ssl.default=5671   # and another
management.tcp.port = 15673
management.load_definitions = /etc/rabbitmq/definitions.json
default_user = app
default_pass = 'se#same'
default_vhost = shop
default_queue_type = quorum
default_permissions.read = .*
ssl_options.certfile = server.pem
ssl_options.cacertfile = ca.pem
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = true
auth_mechanisms.1 = PLAIN
auth_mechanisms.2 = EXTERNAL
vm_memory_high_watermark.relative = 0.45
disk_free_limit.absolute = 1.5GB
heartbeat = $(HEARTBEAT)
log.console.level = warning
hipe_compile = false
";

pub(super) fn translate(text: &str) -> TranslatedSettings {
    let variable = |name: &str| (name == "HEARTBEAT").then(|| "30".to_owned());
    keys::translate(
        &sources::parse(Path::new("rabbitmq.conf"), text, variable).unwrap(),
        ConfSurroundings::default(),
    )
}

pub(super) fn load(file: &Path, environment: &[(&str, &str)]) -> Result<ServerConfig, String> {
    let environment = environment
        .iter()
        .map(|(name, value)| (name.to_string(), value.to_string()));
    ServerConfig::load(Some(file), environment, []).map_err(|error| error.to_string())
}

#[test]
fn named_definitions_in_the_folder_are_not_called_without_effect() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("definitions.json");
    fs::write(&file, "{}").unwrap();
    let text = format!("management.load_definitions = {}", file.display());
    fs::write(folder.path().join("rabbitmq.conf"), text).unwrap();
    let found = super::translate(Some(folder.path()), &[], ConfSurroundings::default()).unwrap();
    let outcomes = Vec::from_iter(found.keys.iter().map(|it| &it.outcome));
    assert!(
        matches!(outcomes[..], [KeyOutcome::Taken(_)]),
        "{outcomes:?}"
    );
}

#[test]
fn a_usual_file_becomes_an_equivalent_configuration() {
    let translation = translate(USUAL);
    translation.check().unwrap();
    assert_eq!(translation.keys.len(), USUAL.lines().count() - 1);
    let config =
        ServerConfig::parse(Path::new("troika.toml"), &translation.to_toml(), [], []).unwrap();
    let listeners = &config.listeners;
    assert_eq!(
        (listeners.amqp, listeners.amqps, listeners.management),
        (5673, Some(5671), 15673)
    );
    assert_eq!(config.access.remote_users, ["guest"]);
    assert_eq!(
        config.definitions.file,
        Some("/etc/rabbitmq/definitions.json".into())
    );
    let user = &config.users[0];
    assert_eq!((&*user.name, &*user.tags[0]), ("app", "administrator"));
    assert_eq!(user.password, Some(PasswordConfig::Clear("se#same".into())));
    let vhosts: Vec<_> = config
        .vhosts
        .iter()
        .map(|one| (&*one.name, one.default_queue_type))
        .collect();
    assert_eq!(
        vhosts,
        [
            ("shop", DefaultQueueType::Quorum),
            ("/", DefaultQueueType::Quorum)
        ]
    );
    assert!(config.tls.require_client_certificate && config.tls.client_ca.is_some());
    assert_eq!(
        (config.amqp.auth_mechanisms.len(), config.amqp.heartbeat),
        (2, 30)
    );
    assert_eq!(
        (config.limits.memory_percent, config.limits.disk_free_bytes),
        (45, 1_500_000_000)
    );
    assert_eq!(config.log.level, "warn");
    assert_eq!(config.amqp.default_vhost.as_deref(), Some("shop"));
}

#[test]
fn each_key_is_taken_without_effect_or_refused() {
    for (line, expected) in [
        ("channel_max = 100", "taken as amqp.channel_max"),
        ("channel_max = many", "refused: it must be a whole number"),
        (
            "max_message_size = 536870912",
            "taken with a change: amqp.max_message_size is 535822336",
        ),
        (
            "frame_max = 0",
            "taken with a change: amqp.frame_max is 16777216",
        ),
        ("frame_max = 1MB", "taken as amqp.frame_max"),
        ("mqtt.prefetch = 0", "taken as mqtt.prefetch"),
        (
            "vm_memory_high_watermark.relative = 100",
            "taken as limits.memory_percent",
        ),
        ("frame_max = 100", "refused: it must be at least 4096"),
        (
            "anonymous_login_user = none\nauth_mechanisms.1 = ANONYMOUS",
            "taken as it is",
        ),
        (
            "default_user = app",
            "taken with a change: user app has the default password",
        ),
        ("chanel_max = 100", "refused: Troika does not know"),
        ("version = 1", "refused: Troika does not know"),
        (
            "stream.listeners.tcp.default = 5552",
            "taken as listeners.stream",
        ),
        (
            "mqtt.listeners.tcp.default = 1883",
            "taken as listeners.mqtt",
        ),
        ("cluster_partition_handling = autoheal", "taken as it is"),
        (
            "cluster_formation.classic_config.nodes.1 = rabbit@a",
            "taken as cluster.seeds",
        ),
        ("auth_backends.1 = internal", "taken as it is"),
        ("auth_backends.1 = amqp", "refused"),
        ("management.tcp.ip = 0.0.0.0", "taken as it is"),
        (
            "management.tcp.ip = 127.0.0.1",
            "taken as listeners.bind_of",
        ),
        (
            "listeners.tcp.1 = ::1:5672",
            "taken as listeners.amqp, and listeners.bind",
        ),
        (
            "listeners.tcp.1 = 1\nlisteners.tcp.2 = 2",
            "taken as listeners.further_of",
        ),
        (
            "management.tcp.port = 1\nlisteners.tcp.1 = ::1:5672",
            "taken with a change: the ports of the plugins have this address",
        ),
        (
            "stomp.max_connections = 1",
            "taken as listeners.connections_of",
        ),
        ("log.exchange = true", "refused, and left out"),
        ("log.exchange.level = info", "without effect"),
        ("log.console.formatter = json", "taken as log.format"),
        ("log.file.formatter = json", "taken as log.format"),
        (
            "log.file = false\nlog.file.formatter = json",
            "without effect",
        ),
        (
            "log.console.formatter = plaintext\nlog.file.formatter = json",
            "without effect",
        ),
        (
            "log.console.formatter.json.field_map = time:ts",
            "without effect: Troika's JSON has",
        ),
        ("ssl_options.password = x", "taken as tls.key_password"),
        ("ssl_options.verify = verify_peer", "refused: it needs"),
        ("default_user = a\ndefault_permissions.read = (a", "refused"),
        (
            "vm_memory_high_watermark.absolute = 2 apples",
            "refused: it must be a size",
        ),
    ] {
        let told = translate(line).keys.last().unwrap().to_string();
        assert!(told.contains(&format!(" is {expected}")), "{line}: {told}");
    }
    let twice = translate("heartbeat = 1\nheartbeat = 2");
    assert_eq!(
        twice.keys[0].outcome,
        KeyOutcome::WithoutEffect("rabbitmq.conf:2 sets it again".into())
    );
}

#[test]
fn a_user_with_an_unknown_password_is_not_printed() {
    let translation = translate("default_user = app\ndefault_pass = $(NOT_SET_HERE)");
    assert!(translation.check().is_err() && translation.users.is_empty());
}

#[test]
fn a_folder_and_the_variables_of_a_container_are_read() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("conf.d")).unwrap();
    let own = dir.path().join("troika.toml");
    let folder = dir.path().to_str().unwrap();
    fs::write(&own, "amqp.channel_max = 9").unwrap();
    let mut environment = vec![("TROIKA__RABBITMQ__FILE", folder)];
    assert_eq!(
        load(&own, &environment).unwrap().amqp.heartbeat,
        60,
        "it may be empty"
    );
    let conf = "\u{feff}heartbeat = 1\r\nchannel_max = 1\r\ndefault_user = a\r\n";
    fs::write(dir.path().join("rabbitmq.conf"), conf).unwrap();
    fs::write(dir.path().join("conf.d/20-more.conf"), "heartbeat = 2").unwrap();
    let arguments = "+S 2 -rabbitmq_management load_definitions \"/a.json\"";
    environment.extend([
        ("RABBITMQ_DEFAULT_USER", "guest"),
        ("RABBITMQ_DEFAULT_VHOST", ""),
        ("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", arguments),
    ]);
    let config = load(&own, &environment).unwrap();
    assert_eq!((config.amqp.heartbeat, config.amqp.channel_max), (2, 9));
    assert_eq!(
        (&*config.users[0].name, config.users[0].loopback_only),
        ("guest", false)
    );
    assert_eq!(
        (config.definitions.file, config.vhosts),
        (Some("/a.json".into()), Vec::new())
    );
}

/// Loads a `rabbitmq.conf` with the variables of our container image.
pub(super) fn load_in_image(
    conf: &str,
    variables: &[(&str, &str)],
) -> Result<ServerConfig, String> {
    let dir = tempfile::tempdir().unwrap();
    let own = dir.path().join("troika.toml");
    fs::write(&own, "").unwrap();
    fs::write(dir.path().join("rabbitmq.conf"), conf).unwrap();
    let image = [
        ("TROIKA__RABBITMQ__FILE", dir.path().to_str().unwrap()),
        ("TROIKA__RABBITMQ__VOLUME", "/var/lib/rabbitmq"),
        ("TROIKA__LISTENERS__BIND", "0.0.0.0"),
    ];
    load(&own, &[&image[..], variables].concat())
}

fn report(config: &ServerConfig) -> String {
    let lines: Vec<String> = config
        .foreign
        .keys
        .iter()
        .map(ToString::to_string)
        .collect();
    lines.join("\n")
}

#[test]
fn bitnamis_variables_limit_the_disk_and_the_user() {
    for (access, local) in [("false", &["app"][..]), ("no", &["app"]), ("True", &[])] {
        let variables = [
            ("RABBITMQ_DEFAULT_USER", "app"),
            ("RABBITMQ_DEFAULT_PASS", "sesame"),
            ("RABBITMQ_DISK_FREE_ABSOLUTE_LIMIT", "2GB"),
            ("RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS", access),
        ];
        let config = load_in_image("", &variables).unwrap();
        assert_eq!(config.limits.disk_free_bytes, 2_000_000_000);
        assert_eq!(config.access.loopback_users, local, "{access}");
    }
}

#[test]
fn only_a_chosen_plugin_is_a_difference() {
    for (list, is_named) in [
        ("rabbitmq_sharding", true),
        ("rabbitmq_federation_common,rabbitmq_sharding", false),
    ] {
        let config = load_in_image("", &[("RABBITMQ_ENABLED_PLUGINS", list)]).unwrap();
        assert_eq!(report(&config).contains("rabbitmq_sharding"), is_named);
    }
}

#[test]
fn a_default_password_is_for_other_machines_only_if_it_was_chosen() {
    let (user, pass) = ("RABBITMQ_DEFAULT_USER", "RABBITMQ_DEFAULT_PASS");
    let guest = "default_user = guest\ndefault_pass = guest\n";
    let replaced = format!("{guest}loopback_users = none\nload_definitions = a");
    for (conf, variables, is_remote) in [
        ("default_user = app", &[][..], Some(false)),
        ("default_user = guest", &[], Some(false)),
        ("", &[(user, "app")], Some(false)),
        ("", &[(user, "app"), (pass, "")], Some(false)),
        ("", &[(user, "app"), (pass, "guest")], Some(true)),
        ("", &[(user, "guest")], Some(true)),
        ("", &[(pass, "sesame")], Some(true)),
        (guest, &[], Some(true)),
        (&replaced, &[], None),
        (
            "load_definitions = a",
            &[(user, "app"), (pass, "x")],
            Some(true),
        ),
    ] {
        let users = load_in_image(conf, variables).unwrap().users;
        let found = users.first().map(|user| !user.loopback_only);
        assert_eq!(found, is_remote, "{conf} {variables:?}");
    }
    let outside = translate(guest);
    assert_eq!(outside.users[0]["loopback_only"], true.into());
    assert!(
        outside.keys[0]
            .to_string()
            .ends_with("loopback_users.guest = false")
    );
}

#[test]
fn definitions_replace_the_default_users_as_in_rabbitmq() {
    for (key, has_default_users) in [
        ("load_definitions", false),
        ("definitions.local.path", false),
        ("management.load_definitions", true),
    ] {
        let config = load_in_image(&format!("{key} = a"), &[]).unwrap();
        assert_eq!(config.access.default_users, has_default_users, "{key}");
    }
}

#[test]
fn each_variable_is_read_or_reported() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("my.conf"), "heartbeat = 7").unwrap();
    let folder = dir.path().to_str().unwrap();
    for files in [
        folder,
        &format!("{folder}/*.conf"),
        &format!("{folder}/my.conf"),
    ] {
        let variables = [
            ("RABBITMQ_CONFIG_FILES", files),
            ("RABBITMQ_NODE_PORT", "5673"),
            ("RABBITMQ_ERLANG_COOKIE", "sesame"),
        ];
        let config = load_in_image("", &variables).unwrap();
        assert_eq!((config.amqp.heartbeat, config.listeners.amqp), (7, 5673));
        let told = report(&config);
        assert!(
            told.contains("RABBITMQ_ERLANG_COOKIE is without effect") && !told.contains("sesame")
        );
    }
    let config = load_in_image("listeners.tcp.a = 1", &[("RABBITMQ_NODE_PORT", "2")]).unwrap();
    assert!(report(&config).contains("RABBITMQ_NODE_PORT is without effect"));
    for name in ["RABBITMQ_DEFAULT_PASS_FILE", "RABBITMQ_SSL_CERTFILE"] {
        let refusal = load_in_image("", &[(name, "a")]).unwrap_err();
        assert!(refusal.contains(&format!("{name} is refused")), "{refusal}");
        let outside = load(Path::new("/dev/null"), &[(name, "a")]).unwrap();
        assert!(report(&outside).contains("is without effect"));
    }
}

#[test]
fn the_image_takes_the_variables_for_tls() {
    let mut variables = vec![
        ("RABBITMQ_SSL_CERTFILE", "/cert"),
        ("RABBITMQ_SSL_KEYFILE", "/key"),
        ("RABBITMQ_SSL_CACERTFILE", "/ca"),
    ];
    let config = load_in_image("", &variables).unwrap();
    let ports = (config.listeners.amqps, config.listeners.management_tls);
    assert_eq!(ports, (Some(5671), Some(15671)));
    assert_eq!(config.tls.client_ca.as_deref(), Some(Path::new("/ca")));
    assert!(config.tls.require_client_certificate);
    variables.push(("RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT", "false"));
    let config = load_in_image("", &variables).unwrap();
    assert!(!config.tls.require_client_certificate);
    variables.push(("RABBITMQ_SSL_VERIFY", "verify_none"));
    assert!(
        load_in_image("", &variables)
            .unwrap()
            .tls
            .client_ca
            .is_none()
    );
}

#[test]
fn a_key_that_our_own_setting_overrides_is_reported() {
    let heartbeat = [("TROIKA__AMQP__HEARTBEAT", "5")];
    for (conf, expected) in [
        (
            "listeners.tcp.local = 127.0.0.1:5672",
            "taken as listeners.amqp, and listeners.bind_of",
        ),
        (
            "listeners.tcp.all = 0.0.0.0:5672",
            "taken as listeners.amqp",
        ),
        (
            "heartbeat = 6",
            "without effect: Troika's own setting amqp.heartbeat = 5 overrides it",
        ),
        ("heartbeat = 5", "taken as amqp.heartbeat"),
    ] {
        let told = report(&load_in_image(conf, &heartbeat).unwrap());
        assert!(told.contains(expected), "{told}");
    }
}

#[test]
fn a_server_starts_with_each_number_that_is_not_refused() {
    let ours = crate::keys::all_keys()
        .filter(|key| crate::keys::bounds(key).is_some())
        .filter_map(|key| key.strip_prefix("amqp."));
    // The two limits of a frame depend on each other.
    for key in ours.filter(|key| *key != "frame_max_min") {
        for value in ["0", "1", "4096", "536870912", "9223372036854775807", "none"] {
            let translation = translate(&format!("{key} = {value}"));
            if translation.check().is_ok() {
                let text = translation.to_toml();
                ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
            }
        }
    }
    assert_eq!(
        translate("anonymous_login_user = none").to_toml(),
        "[access]\nanonymous_networks = []\n\n[mqtt]\nallow_anonymous = false\n\n"
    );
}

#[test]
fn the_option_names_a_file_of_either_kind() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("my.conf");
    let load = |text: &str| {
        fs::write(&file, text).unwrap();
        load(&file, &[]).map(|config| config.amqp.heartbeat)
    };
    assert_eq!(load("heartbeat = 5\nlisteners.tcp.default = 5672"), Ok(5));
    assert_eq!(
        load("heartbeat = 5\ndefinitions.skip_if_unchanged = true"),
        Ok(5)
    );
    assert_eq!(load("amqp.heartbeat = 6"), Ok(6));
    assert!(
        load("[amqp]\nheartbeet = 6")
            .unwrap_err()
            .contains("did you mean")
    );
    assert!(
        load("default_pass secret")
            .unwrap_err()
            .ends_with("a comment after #")
    );
    assert!(
        load("heartbeat = $(NOT_SET_HERE)")
            .unwrap_err()
            .ends_with("NOT_SET_HERE is not set")
    );
}

#[test]
fn a_lone_cr_that_would_hide_settings_is_refused() {
    let parse = |name: &str, text: &str| {
        let lines = sources::parse(Path::new(name), text, |_| None);
        lines.map(|it| it.len()).map_err(|it| it.to_string())
    };
    for (name, text, line) in [
        ("a.conf", "# a\rheartbeat = 30\r", 1),
        ("a.conf", "\ndefault_pass = a\rheartbeat = 30\n", 2),
        ("a.config", "%\r[{rabbit, [{heartbeat, 30}]}].\r", 1),
    ] {
        let error = parse(name, text).unwrap_err();
        let expected = format!("{name}: line {line}: it ends with CR alone");
        assert!(error.starts_with(&expected), "{error}");
    }
    for (name, text) in [
        ("a.conf", "# a\r\r\nheartbeat = 30\r"),
        ("a.config", "% a\r\n[{rabbit,\r[{heartbeat, 30}]}].\r"),
    ] {
        assert_eq!(parse(name, text), Ok(1), "{text:?}");
    }
}

/// Pieces of valid lines in random order. What is not refused must be valid TOML.
#[test]
fn no_file_causes_a_panic() {
    let pieces: Vec<&str> = USUAL
        .split_inclusive(['.', '=', '\n', ' '])
        .chain(["é", "\"", "$(", ":"])
        .collect();
    let mut rng = support::Rng::new(1);
    for _ in 0..3000 {
        let lines: Vec<&str> = USUAL.lines().collect();
        let start = rng.choose(&lines).split_inclusive('=').next().unwrap();
        let text: String = (0..rng.below(4)).map(|_| rng.choose(&pieces)).collect();
        if let Ok(lines) = sources::parse(Path::new("a"), &format!("{start}{text}"), |_| None) {
            toml::from_str::<toml::Table>(
                &keys::translate(&lines, ConfSurroundings::default()).to_toml(),
            )
            .unwrap();
        }
    }
}

#[test]
fn the_image_takes_the_watermark_of_its_old_variable() {
    let around = super::ConfSurroundings {
        is_image: true,
        ..Default::default()
    };
    for (value, expected) in [
        ("0.6", "memory_percent = 60"),
        ("56%", "memory_percent = 56"),
        ("1024MiB", "memory_bytes = 1073741824"),
    ] {
        let variable = ("RABBITMQ_VM_MEMORY_HIGH_WATERMARK".into(), value.into());
        let text = super::translate(None, &[variable], around)
            .unwrap()
            .to_toml();
        assert!(text.contains(expected), "{text}");
    }
}
