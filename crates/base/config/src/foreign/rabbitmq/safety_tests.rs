//! A server is never less safe than RabbitMQ is with the same files.
//!
//! `keys-VERSION.txt` has the names in the schemas of that version and of all its bundled plugins. That of 4.4
//! has only those that the list of 4.3 lacks.

use std::fs;
use std::path::Path;

use super::tests::{load, load_in_image, translate};
use crate::foreign::{KeyOutcome, TranslatedSettings};
use crate::{ListenerName, PasswordRule, RabbitmqNode, ServerConfig};

const NAMES: [(&str, usize); 3] = [
    (include_str!("keys-3.10.txt"), 828),
    (include_str!("keys-4.3.txt"), 1111),
    (include_str!("keys-4.4.txt"), 30),
];

/// Each key is tried with all of these.
const VALUES: &str =
    "true false 1 none a.pem 127.0.0.1 127.0.0.1:1 verify_peer tlsv1.3 internal ANONYMOUS";

/// With one of these in its name, a key is about who may come in, encryption or durability.
const SAFETY_WORDS: &str = "auth login user pass permission credential secret anonymous restrictions origin listener \
    .ip interface max_connections connection_max ssl tls cert verify cipher versions crl hsts csp headers. trust \
    data_dir durable checksums cluster_size partition_handling disk_free enabled was_reset";

/// Why such a key is harmless all the same, and how its name begins.
#[rustfmt::skip]
const HARMLESS: [(&str, &str); 5] = [
    ("the protocol or plugin is not served", "tracing."),
    ("no log is sent anywhere", "log."),
    ("no registry of nodes is asked", "cluster_formation. distribution.listener.port_range."),
    ("it is about Erlang's processes", "credentials_obfuscation. background_gc_ num_acceptors. stomp.num_acceptors. \
        web_stomp.num_acceptors. mqtt.num_acceptors. web_mqtt.num_acceptors. stream.num_acceptors."),
    ("it sets a time or a size", "management.listener.server. stomp.max_frame_size_unauthenticated"),
];

/// The options of a port that only tune it.
const TUNING: &str = "backlog compress _timeout max_keepalive log_alert log_level bypass_pem_cache";

/// Each name with a word in place of its variables.
fn keys() -> impl Iterator<Item = String> {
    let names = NAMES.into_iter().flat_map(|(names, count)| {
        assert_eq!(names.lines().count(), count);
        names.lines()
    });
    names.map(|name| {
        let parts = name
            .split('.')
            .map(|part| if part.starts_with('$') { "x" } else { part });
        Vec::from_iter(parts).join(".")
    })
}

fn outcomes(key: &str) -> impl Iterator<Item = KeyOutcome> {
    let outcome = move |value| {
        translate(&format!("{key} = {value}"))
            .keys
            .remove(0)
            .outcome
    };
    VALUES.split(' ').map(outcome)
}

#[test]
fn no_key_of_rabbitmq_is_called_misspelt() {
    // That of an unknown key of MQTT is no refusal.
    let is_unknown = |key: &String| {
        outcomes(key).any(|outcome| format!("{outcome:?}").contains("is it misspelt?"))
    };
    assert!(
        ["chanel_max", "mqtt.vhos"]
            .map(String::from)
            .iter()
            .all(is_unknown)
    );
    assert_eq!(Vec::from_iter(keys().filter(is_unknown)), [""; 0]);
}

#[test]
fn no_safeguard_is_without_effect() {
    let is_safeguard = |key: &String| {
        let mut harmless = HARMLESS
            .iter()
            .flat_map(|(_, starts)| starts.split_whitespace());
        SAFETY_WORDS
            .split_whitespace()
            .any(|word| key.contains(word))
            && !harmless.any(|start| key.starts_with(start))
            && !TUNING.split(' ').any(|end| key.ends_with(end))
    };
    let safeguards = Vec::from_iter(keys().filter(is_safeguard));
    assert!(safeguards.len() > 600, "{}", safeguards.len());
    let is_ignored =
        |key: &&String| outcomes(key).any(|it| matches!(it, KeyOutcome::WithoutEffect(_)));
    assert_eq!(
        Vec::from_iter(safeguards.iter().filter(is_ignored)),
        [""; 0]
    );
}

#[test]
fn a_word_that_is_no_switch_releases_a_loopback_user_with_a_warning() {
    let translation = translate(
        "default_user = guest\nloopback_users.guest = none\nloopback_users.app = app\nloopback_users.ops = true",
    );
    translation.check().unwrap();
    let changed =
        (translation.keys.iter()).filter(|it| matches!(it.outcome, KeyOutcome::Changed(_)));
    let changed = Vec::from_iter(changed.map(|it| &*it.key));
    assert_eq!(changed, ["loopback_users.guest", "loopback_users.app"]);
    let mut access = imported(&translation).access;
    access.remote_users.sort();
    assert_eq!(access.remote_users, ["app", "guest"]);
    assert_eq!(access.loopback_users, ["ops"]);
}

#[test]
fn shovels_of_amqp_1_0_have_their_own_authorities_and_certificate() {
    let translation = translate(
        "amqp_client.ssl_options.cacertfile = usual.pem\namqp10_client.ssl_options.cacertfile = ca.pem\n\
         amqp10_client.ssl_options.certfile = own.pem\namqp10_client.ssl_options.keyfile = key.pem\n\
         amqp10_client.ssl_options.crl_check = true",
    );
    translation.check().unwrap();
    let usual = imported(&translation).bridges.tls;
    assert_eq!(
        (usual.ca.as_deref(), usual.certificate.as_deref()),
        (Some("usual.pem"), None)
    );
    let own = usual.for_protocol("AMQP 1.0");
    assert_eq!(
        [own.ca, own.certificate, own.key].map(Option::unwrap),
        ["ca.pem", "own.pem", "key.pem"]
    );
}

#[test]
fn what_cannot_be_kept_stops_the_start() {
    for line in [
        "management.ssl.fail_if_no_peer_crt = true",
        "management.disable_basic_aut = true",
        "prometheus.authentication.enable = true",
        "ssl_options.verfy = verify_peer",
        "web_stomp.ssl.crl_check = true",
        "management.oauth_enabled = true",
        "http_dispatch.auth_backends.1 = my_own",
        "auth_backends.1.authn = amqp",
        "auth_backends.1 = cache\nauth_cache.cached_backend = dummy",
        "credential_validator.validation_backend = my_own",
        "default_pass = encrypted:abc",
        "amqp_client.ssl_options.versions.1 = tlsv1.3",
        "event_exchange.vhost = audit",
        "queue_types.stream.enabled = false",
        "prevent_startup_if_node_was_reset = true",
    ] {
        assert!(translate(line).check().is_err(), "{line}");
    }
}

#[test]
fn an_encrypted_value_is_not_imported_as_a_password() {
    let printed = translate("default_user = bob\ndefault_pass = encrypted:abc").to_toml();
    assert!(!printed.contains("password ="), "{printed}");
}

/// Through the text that `troika import` prints.
fn imported(translation: &TranslatedSettings) -> ServerConfig {
    translation.check().unwrap();
    ServerConfig::parse(Path::new("troika.toml"), &translation.to_toml(), [], []).unwrap()
}

fn config(text: &str) -> ServerConfig {
    imported(&translate(text))
}

/// The open listeners among `names`. `!` marks one that requires TLS, `?` one that also requires a certificate.
fn ports(config: &ServerConfig, names: &str) -> String {
    let listeners = &config.listeners;
    let described = names.split(' ').filter_map(|name| {
        let name: ListenerName = name.parse().unwrap();
        let own = config.tls.of_listeners().find(|(own, _)| *own == name);
        let tls = own.map_or(config.tls.clone(), |(_, own)| own);
        let mark = match listeners.tls_mode(name) == Some(crate::TlsMode::Required) {
            true if tls.require_client_certificate => "?",
            true => "!",
            false => "",
        };
        Some(format!(
            "{}:{}{mark}",
            listeners.hosts(name)[0],
            listeners.port(name)?
        ))
    });
    Vec::from_iter(described)
        .join(" ")
        .replace("localhost:", "")
}

#[test]
fn an_http_port_is_as_closed_as_in_rabbitmq() {
    let of = |prefix: &str| {
        format!(
            "{prefix}.certfile = a.pem\n{prefix}.cacertfile = ca.pem\n{prefix}.verify = verify_peer\n"
        )
    };
    let (secure, old) = (of("management.ssl"), of("management.listener.ssl_opts"));
    for (text, expected) in [
        (String::new(), "15672 8161 15692"),
        (secure.clone(), "15671? 15692"),
        (
            format!("{secure}management.ssl.fail_if_no_peer_cert = false\nmanagement.ssl.port = 7"),
            "7! 15692",
        ),
        (
            format!("{secure}management.tcp.port = 7\nmanagement.ssl.ip = ::1"),
            "7 8161 ::1:15671? 15692",
        ),
        (
            format!("{old}management.listener.ssl = true"),
            "15672? 15692",
        ),
        (format!("{old}management.listener.port = 7"), "7 8161 15692"),
        (
            format!(
                "{}management.ssl.port = 7\nmanagement.ssl.certfile = b.pem",
                of("ssl_options")
            ),
            "7! 15692",
        ),
        (
            format!("{}management.tcp.ip = ::1", of("ssl_options")),
            "::1:15672 ::1:8161 ::1:15671? 15692",
        ),
        (of("prometheus.ssl"), "15672 8161 15691?"),
        (
            format!("{}prometheus.tcp.port = 7", of("prometheus.ssl")),
            "15672 8161 7 15691?",
        ),
        (
            "prometheus.tcp.listener = none\nprometheus.tcp.port = 7".into(),
            "15672 8161",
        ),
        (
            "management.disable_basic_auth = true\nmanagement.tcp.port = 7".into(),
            "15692",
        ),
    ] {
        let found = ports(
            &config(&text),
            "management activemq_api management_tls metrics metrics_tls",
        );
        assert_eq!(found, expected, "{text}");
    }
}

#[test]
fn other_protocols_are_no_way_around_a_restriction_of_amqp() {
    let certificate = "ssl_options.certfile = a.pem\n";
    let verified =
        format!("{certificate}ssl_options.cacertfile = ca.pem\nssl_options.verify = verify_peer\n");
    let all = "amqp openwire remoting stomp amqps openwires";
    for (text, expected) in [
        (
            format!("{verified}listeners.tcp = none"),
            "*5672? *61616? *10911? *61613? *5671? *61617?",
        ),
        (
            format!("{verified}auth_mechanisms.1 = EXTERNAL"),
            "*5672 *10911 *5671?",
        ),
        (
            format!("{certificate}listeners.tcp.a = ::1:5672\nlisteners.ssl.a = 5671"),
            "::1:5672 ::1:61616 ::1:10911 ::1:61613 *5671! *61617!",
        ),
        (
            format!("{certificate}listeners.tcp.a = ::1:5672"),
            "::1:5672 ::1:61616 ::1:10911 ::1:61613 ::1:5671! ::1:61617!",
        ),
    ] {
        let found = ports(&load_in_image(&text, &[]).unwrap(), all);
        assert_eq!(found.replace("0.0.0.0:", "*"), expected, "{text}");
    }
    let mixed = config(&format!(
        "{certificate}listeners.tcp.a = ::1:5672\nlisteners.ssl.a = 0.0.0.0:5671"
    ));
    assert_eq!(
        ports(&mixed, "amqp openwire amqps"),
        "::1:5672 ::1:61616 0.0.0.0:5671!"
    );
    let no_plain = config(&format!("{certificate}stomp.listeners.tcp = none"));
    assert_eq!(
        ports(&no_plain, "stomp stomp_ws web_stomp stomps"),
        "61612!"
    );
    let bound = load_in_image(&format!("{certificate}listeners.tcp.a = ::1:5672"), &[]).unwrap();
    assert_eq!(
        ports(&bound, "mqtt mqtts web_mqtt stream streams"),
        "::1:1883 ::1:8883! ::1:15675 ::1:5552 ::1:5551!"
    );
    let local = load_in_image("", &[("RABBITMQ_NODE_IP_ADDRESS", "::1")]).unwrap();
    assert_eq!(ports(&local, "amqp"), "::1:5672");
    assert_eq!(config(&verified).tls.cert_login_listeners, Some(Vec::new()));
    assert_eq!(
        config("load_definitions = a").access.anonymous_networks,
        Some(Vec::new())
    );
}

#[test]
fn an_own_entry_for_one_listener_keeps_those_of_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let (conf, own) = (dir.path().join("my.conf"), dir.path().join("troika.toml"));
    fs::write(&conf, "management.tcp.ip = ::1").unwrap();
    fs::write(
        &own,
        format!("rabbitmq.file = {conf:?}\nlisteners.bind_of.amqp = '0.0.0.0'"),
    )
    .unwrap();
    assert_eq!(
        ports(&load(&own, &[]).unwrap(), "amqp management"),
        "0.0.0.0:5672 ::1:15672"
    );
}

/// The tags of the only user, and its permissions.
fn rights(config: &ServerConfig) -> String {
    let user = &config.users[0];
    let permissions = user.permissions.iter().flatten();
    let permissions =
        permissions.map(|it| format!(" {}={},{},{}", it.vhost, it.configure, it.write, it.read));
    format!(
        "{} [{}]{}",
        user.name,
        user.tags.join(","),
        String::from_iter(permissions)
    )
}

#[test]
fn the_default_user_has_the_rights_that_rabbitmq_gives_it() {
    let app = "default_user = app\ndefault_pass = x\n";
    let patterns = "default_permissions.configure = ^c\ndefault_permissions.write = ^w\ndefault_permissions.read = ^r";
    for (text, expected) in [
        (app.to_owned(), "app [administrator]"),
        (
            format!("{app}default_user_tags.management = true\ndefault_vhost = a"),
            "app [management] a=.*,.*,.*",
        ),
        (
            "default_user_tags.administrator = false".to_owned(),
            "guest [] /=.*,.*,.*",
        ),
        // As RabbitMQ 4.2.5 lists them.
        (format!("{app}{patterns}"), "app [administrator] /=^c,^r,^w"),
    ] {
        assert_eq!(rights(&config(&text)), expected, "{text}");
    }
    assert_eq!(config("default_user_tags.administrator = true").users, []);
    let anonymous = format!(
        "{app}auth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = ANONYMOUS\nanonymous_login_user = app\n"
    );
    for (password, mechanisms) in [
        ("", 1),
        ("anonymous_login_pass = y", 1),
        ("anonymous_login_pass = x", 2),
    ] {
        assert_eq!(
            config(&format!("{anonymous}{password}"))
                .amqp
                .auth_mechanisms
                .len(),
            mechanisms
        );
    }
}

#[test]
fn an_anonymous_client_needs_the_password_of_its_user_to_be_right() {
    let text = "load_definitions = a\nauth_mechanisms.1 = ANONYMOUS\nanonymous_login_user = app\n";
    for (line, password) in [("", "guest"), ("anonymous_login_pass = x", "x")] {
        let found = config(&format!("{text}{line}")).amqp.anonymous_login();
        assert_eq!(found, ("app".into(), Some(password.into())));
    }
}

#[test]
fn only_the_chosen_validator_applies() {
    let both = "credential_validator.regexp = ^[a-z]+$\n\
        credential_validator.validation_backend = rabbit_credential_validator_";
    for (backend, accepted) in [
        ("min_password_length", [false, true]),
        ("password_regexp", [true, false]),
        ("accept_everything", [true, true]),
    ] {
        let rule = PasswordRule::of(&config(&format!("{both}{backend}")).access);
        assert_eq!(
            ["abcd", "12345"].map(|it| rule.check(it).is_ok()),
            accepted,
            "{backend}"
        );
    }
}

#[test]
fn the_hashing_module_chooses_the_hash() {
    for (module, beginning) in [
        ("sha256", "sha256$"),
        ("sha512", "sha512$"),
        ("md5", "md5$"),
        ("pbkdf2_sha256", "pbkdf2$"),
        ("bcrypt", "$argon2id$"),
    ] {
        let line = format!("password_hashing_module = rabbit_password_hashing_{module}");
        let hashing = config(&line).access.password_hashing;
        let hash = hashing.hash(b"sesame").unwrap();
        assert!(hash.starts_with(beginning) && hashing.is_used_by(&hash));
        assert!(crate::password::verify(b"sesame", &hash));
    }
}

#[test]
fn limits_are_taken() {
    let found = config(
        "max_connections = 1\nmax_channels_per_connection = 2\nranch_connection_max = 3\n\
         web_stomp.max_connections = 4\n\
         total_memory_available_override_value = 1GB\ndisk_free_limit.relative = 1.5",
    );
    assert_eq!((found.amqp.connection_max, found.amqp.channel_max), (1, 2));
    let listeners = [ListenerName::Amqps, ListenerName::WebStomp];
    assert_eq!(
        listeners.map(|it| found.listeners.connections_max(it)),
        [Some(3), Some(4)]
    );
    assert_eq!(
        (found.limits.memory_bytes, found.limits.disk_free_bytes),
        (Some(600_000_000), 1_500_000_000)
    );
}

fn erlang(text: &str) -> TranslatedSettings {
    TranslatedSettings::of_text(Path::new("advanced.config"), text, |_| None).unwrap()
}

#[test]
fn a_file_in_erlangs_syntax_means_what_a_rabbitmq_conf_would() {
    let found = imported(&erlang(&support::corpus::text("rabbitmq_conf", "advanced")));
    assert_eq!(rights(&found), "app [management] /=^c,^w,^r");
    let expected = "127.0.0.1:5673 0.0.0.0:5671? 127.0.0.1:15671!";
    assert_eq!(
        ports(&found, "amqp amqps management management_tls"),
        expected
    );
    assert_eq!(found.tls.versions, [crate::TlsVersion::Tls13]);
    assert_eq!(
        (
            found.limits.memory_percent,
            found.limits.disk_free_memory_percent
        ),
        (40, 150)
    );
    for setting in [
        "rabbit, [{auth_backends, [{rabbit_auth_backend_internal, [rabbit_auth_backend_http, my_own]}]}]",
        "rabbit, [{auth_backends, [{rabbit_auth_backend_internal, [my_own]}]}]",
        "rabbit, [{ssl_options, [{verify_fun, {fun m:f/3, []}}]}]",
        "rabbit, [{default_pass, {encrypted, <<\"abc\">>}}]",
        "rabbitmq_trust_store, [{directory, \"a\"}]",
        "rabbitmq_auth_backend_ip_range, [{tag_masks, []}]",
    ] {
        assert!(
            erlang(&format!("[{{{setting}}}].")).check().is_err(),
            "{setting}"
        );
    }
}

#[test]
fn all_sources_of_a_folder_count_in_rabbitmqs_order() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    write("troika.toml", &format!("rabbitmq.file = {:?}", dir.path()));
    write(
        "rabbitmq.conf",
        "auth_mechanisms.a = PLAIN\nheartbeat = 1\nchannel_max = 1",
    );
    write(
        "advanced.config",
        "[{rabbit, [{auth_mechanisms, ['AMQPLAIN']}, {heartbeat, 2}, {channel_max, 2}]}].",
    );
    write(
        "rabbitmq-env.conf",
        "# NODE_PORT=1\nexport NODE_IP_ADDRESS=::1 # here\nNODE_PORT=2\nSERVER_ADDITIONAL_ERL_ARGS=\"+S 1 \\\n\
         -rabbit heartbeat 3 loopback_users [<<\\\"a\\\">>, b]\"\n",
    );
    let found = load(
        &dir.path().join("troika.toml"),
        &[("RABBITMQ_NODE_PORT", "3")],
    )
    .unwrap();
    assert_eq!(found.amqp.auth_mechanisms, [amqp::SaslMechanism::Amqplain]);
    assert_eq!((found.amqp.heartbeat, found.amqp.channel_max), (3, 2));
    assert_eq!(found.access.loopback_users, ["a", "b"]);
    assert_eq!(ports(&found, "amqp"), "::1:3");
    assert_eq!(
        load(&dir.path().join("rabbitmq.conf"), &[])
            .unwrap()
            .amqp
            .heartbeat,
        2
    );
}

#[test]
fn a_node_reads_the_file_that_its_variable_names() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(
        dir.path().join("my.conf"),
        "distribution.listener.interface = ::1",
    )
    .unwrap();
    let file = dir.path().join("my").to_str().unwrap().to_owned();
    let environment = [("RABBITMQ_CONFIG_FILE".to_owned(), file)];
    let node = RabbitmqNode::of(&environment, "a").unwrap();
    let found = ServerConfig::load_as(Some(node), None, environment, []).unwrap();
    assert_eq!(
        found.joinable.unwrap().listen.unwrap().host.to_string(),
        "::1"
    );
}

#[test]
fn a_node_has_the_address_of_its_env_file_and_the_ports_of_its_plugins() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("env.conf");
    fs::write(&file, "NODE_IP_ADDRESS=::1").unwrap();
    let environment = [
        ("RABBITMQ_CONF_ENV_FILE", file.to_str().unwrap()),
        ("RABBITMQ_ENABLED_PLUGINS", "rabbitmq_web_stomp"),
    ];
    let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let node = RabbitmqNode::of(&environment, "a").unwrap();
    let found = ServerConfig::load_as(Some(node), None, environment, []).unwrap();
    assert_eq!(
        ports(&found, "amqp web_stomp web_mqtt"),
        "::1:5672 ::1:15674"
    );
}

#[test]
fn a_further_http_port_opens_only_beside_the_first() {
    let further = |text: &str| {
        let listeners = config(text).listeners;
        let ports = listeners.further_ports();
        Vec::from_iter(ports.map(|(name, port, hosts)| format!("{name} {}:{port}", hosts[0])))
    };
    let line = "management.listeners.tcp.1 = 127.0.0.2:8080";
    assert_eq!(further(line), ["management 127.0.0.2:8080"]);
    assert_eq!(
        further(&format!("{line}\nmanagement.disable_basic_auth = true")),
        [""; 0]
    );
    assert_eq!(further("prometheus.listeners.tcp.1 = 15692"), [""; 0]);
    assert!(
        translate("listeners.tcp.1 = unix:/run/a.sock:0")
            .check()
            .is_err()
    );
}
