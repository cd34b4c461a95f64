mod mqtt;
mod reference;
mod rocketmq;
mod stream;
mod tls;

use super::keys::{KEYS, all_keys};
use super::*;

fn parse(
    text: &str,
    env: &[(&str, &str)],
    flags: &[ConfigOverride],
) -> Result<ServerConfig, String> {
    let env = env.iter().map(|(k, v)| (k.to_string(), v.to_string()));
    ServerConfig::parse(Path::new("troika.toml"), text, env, flags.iter().cloned())
        .map_err(|e| e.to_string())
}

#[test]
fn nothing_is_needed() {
    assert_eq!(parse("", &[], &[]).unwrap(), ServerConfig::default());
}

#[test]
fn flags_win_over_the_environment_and_that_over_the_file() {
    let text = "data_dir = \"a\"\n[listeners]\namqp = 1\nopenwire = 1\nremoting = 1\n\
                [broker]\nname = \"x\"\n[[users]]\nname = \"u\"\npassword = \"p\"\n";
    let env = [
        ("TROIKA__LISTENERS__AMQP", "2"),
        ("TROIKA__LISTENERS__OPENWIRE", "2"),
        ("TROIKA__BROKER__NAME", "7"),
        ("TROIKA__DATA_DIR", "b"),
        ("PATH", "/"),
    ];
    let flags = [ConfigOverride {
        key: "listeners.amqp",
        value: Value::Integer(3),
    }];
    let config = parse(text, &env, &flags).unwrap();
    let ports = [
        config.listeners.amqp,
        config.listeners.openwire,
        config.listeners.remoting,
    ];
    assert_eq!(ports, [3, 2, 1]);
    assert_eq!(
        (config.broker.name.as_str(), config.data_dir.0.to_str()),
        ("7", Some("b"))
    );
    assert_eq!(config.users, [UserConfig::new("u", "p")]);
}

/// Containers have no configuration file with users.
#[test]
fn two_variables_name_an_administrator_for_all_protocols() {
    let text = "[[users]]\nname = \"ops\"\npassword = \"old\"\n";
    let given = [("TROIKA_USER", "ops"), ("TROIKA_PASSWORD", "new")];
    let users = parse(text, &given, &[]).unwrap().users;
    let [user] = &users[..] else {
        panic!("{users:?}");
    };
    assert_eq!(user.password, Some(PasswordConfig::Clear("new".into())));
    assert_eq!(user.secret_key, None);
    for (key, expected) in [("key", Some(SecretKey("key".into()))), ("", None)] {
        let all = [given[0], given[1], ("TROIKA_SECRET_KEY", key)];
        assert_eq!(parse("", &all, &[]).unwrap().users[0].secret_key, expected);
    }
    let alone = parse("", &[("TROIKA_SECRET_KEY", "key")], &[]).unwrap_err();
    assert_eq!(alone, "TROIKA_SECRET_KEY is set without TROIKA_USER");
    assert_eq!(user.tags, ["administrator"]);
    let half = parse("", &given[..1], &[]).unwrap_err();
    assert_eq!(half, "TROIKA_USER is set without TROIKA_PASSWORD");
    let half = parse("", &given[1..], &[]).unwrap_err();
    assert_eq!(half, "TROIKA_PASSWORD is set without TROIKA_USER");
    let empty = parse("", &[given[0], ("TROIKA_PASSWORD", "")], &[]).unwrap_err();
    assert_eq!(empty, "user \"ops\" has a blank password");
}

#[test]
fn every_listed_key_is_read() {
    // Other keys of this section need these.
    let files = [
        "tls.certificate",
        "tls.client_ca",
        "bridges.tls.certificate",
        "stomp.default_user",
        "stomp.default_password",
        "mqtt.default_user",
        "mqtt.default_password",
    ]
    .map(|key| ConfigOverride {
        key,
        value: Value::String("file.pem".into()),
    });
    let updates = "openwire.update_cluster_clients = true";
    let plain = parse(updates, &[], &files).unwrap();
    // The keys of `[cluster]`, `[replication]` and `[logins]` need each other, and have tests of their own.
    let sections = ["cluster", "replication", "logins"];
    let stands_alone = |key: &&str| !sections.iter().any(|it| keys::is_within(key, it));
    let defaults = plain.effective_settings();
    for key in all_keys().filter(stands_alone) {
        let declared = keys::find(key).unwrap();
        let default = &defaults.iter().find(|it| it.key == key).unwrap().value;
        let value = match key {
            "listeners.bind" | "broker.advertised_host" | "listeners.proxies" => {
                Value::String("::1".into())
            }
            "access.anonymous_networks" | "access.trust" => Value::String("10.0.0.0/8, ::1".into()),
            "listeners.proxy_protocol" | "listeners.tls_required" | "tls.cert_login_listeners" => {
                Value::String("amqp,remoting".into())
            }
            "listeners.stomp_dialect" => Value::String("rabbitmq".into()),
            "listeners.web_origins" | "listeners.allowed_origins" | "mqtt.allowed_origins" => {
                Value::String("https://shop.example".into())
            }
            "interceptors.timestamp" | "interceptors.routing_node" => Value::String("add".into()),
            "tls.versions" => Value::String("1.3".into()),
            "tls.ciphers" => Value::String("TLS_AES_256_GCM_SHA384".into()),
            "http.disabled" => Value::String("api_reference".into()),
            "tls.cert_login_from" | "mqtt.ssl_cert_client_id_from" => {
                Value::String("common_name".into())
            }
            "tls.cert_login_san_type" | "mqtt.ssl_cert_login_san_type" => {
                Value::String("email".into())
            }
            "rabbitmq.file" => Value::String(env!("CARGO_MANIFEST_DIR").into()),
            "activemq.file" => Value::String(format!(
                "{}/tests/samples/activemq.xml",
                env!("CARGO_MANIFEST_DIR")
            )),
            "activemq.discovery_uri" => Value::String("multicast://default".into()),
            "activemq.scheduler_time_zone" => Value::String("Asia/Shanghai".into()),
            "rocketmq.file" => Value::String(format!(
                "{}/tests/samples/broker.conf",
                env!("CARGO_MANIFEST_DIR")
            )),
            "rocketmq.name_server_tls" => Value::String("verified".into()),
            "limits.disk_cleaning_percent" => Value::Integer(85),
            "amqp.frame_max_min" => Value::Integer(8192),
            "http.cors_origins" => Value::String("*".into()),
            "rabbitmq.default_queue_type" => Value::String("quorum".into()),
            "jolokia.commands" => Value::String("read".into()),
            "jolokia.methods" => Value::String("post".into()),
            "jolokia.networks" | "http.activemq_networks" => Value::String("10.0.0.0/8".into()),
            "rocketmq.delay_levels" => Value::String("1s".into()),
            "rocketmq.name_servers" => Value::String("ns1:9876".into()),
            "rocketmq.allowed_brokers" | "bridges.allow" | "bridges.tls.unverified" => {
                Value::String("10.0.0.0/8".into())
            }
            "access.password_hashing" => Value::String("sha256".into()),
            "log.format" => Value::String("json".into()),
            "log.level" => Value::String("warn".into()),
            "amqp.auth_mechanisms" => Value::String("PLAIN,ANONYMOUS".into()),
            "broker.groups" => Value::String("broker-a,broker-b".into()),
            "openwire.update_cluster_filter" => Value::String("east.*".into()),
            _ if plain_value(key, "true").is_bool() => {
                Value::Boolean(default.as_bool() != Some(true))
            }
            _ if plain_value(key, "1").is_integer() => {
                let low = declared.min.unwrap_or(0).max(1) as i64;
                Value::Integer(low + i64::from(*default == low))
            }
            _ => Value::String("1".into()),
        };
        let mut flags = files.to_vec();
        flags.push(ConfigOverride { key, value });
        let changed = parse(updates, &[], &flags).unwrap();
        assert_ne!(changed, plain, "{key}");
        // Another broker's file sets further keys.
        if !key.ends_with(".file") {
            let is_compared = changed.shared_text() != plain.shared_text();
            assert_eq!(is_compared, declared.is_shared, "{key}");
            let pinned = plain.with_changeable(&changed).differing_sections(&changed);
            // Trust also opens ports, which needs a restart.
            assert!(
                pinned.is_empty() == declared.is_reloaded || key == TRUST_KEY,
                "{key}"
            );
        }
    }
}

#[test]
fn every_range_fits_its_type_and_its_default_and_is_enforced() {
    let config = ServerConfig {
        cluster: Some(ClusterConfig::default()),
        ..ServerConfig::default()
    };
    let defaults = config.effective_settings();
    for key in KEYS.iter() {
        let (Kind::Number(of_type), Some((min, max))) = (key.kind, key.bounds()) else {
            continue;
        };
        let name = key.name.as_str();
        let default = &defaults.iter().find(|it| it.key == name).unwrap().value;
        let default = default.as_u64().unwrap_or(min);
        assert!(max <= of_type && (min..=max).contains(&default), "{name}");
        for number in [Some(min as i64 - 1), (max as i64).checked_add(1)]
            .into_iter()
            .flatten()
        {
            let error = parse(&format!("{name} = {number}"), &[], &[]).unwrap_err();
            assert!(
                error.starts_with(name) && error.contains(" must "),
                "{error}"
            );
        }
    }
}

#[test]
fn ranges_hold_in_entries_but_not_for_overridden_values() {
    let error = parse(
        "logins.oauth.more = [{ key_refresh_seconds = 0 }]",
        &[],
        &[],
    )
    .unwrap_err();
    assert!(error.starts_with("logins.oauth.more, entry 1: key_refresh_seconds must be from 1"));
    assert!(
        parse(
            "mqtt.prefetch = 70000",
            &[("TROIKA__MQTT__PREFETCH", "1")],
            &[]
        )
        .is_ok()
    );
}

#[test]
fn every_password_is_a_secret_that_a_file_can_give() {
    for key in all_keys().filter(|key| key.ends_with("password") || key.ends_with("secret")) {
        let error = parse(&format!("{key}_file = 'missing'"), &[], &[]).unwrap_err();
        assert!(
            error.starts_with(&format!("{key}_file: missing: ")),
            "{error}"
        );
    }
}

#[test]
fn a_virtual_host_has_a_default_queue_type() {
    let text = "[[vhosts]]\nname = \"a\"\ndefault_queue_type = \"quorum\"";
    let vhosts = parse(text, &[], &[]).unwrap().vhosts;
    assert_eq!(vhosts[0].default_queue_type, DefaultQueueType::Quorum);
}

#[test]
fn what_cannot_be_used_is_named() {
    for (text, env, message) in [
        (
            "activemq.scheduler_time_zone = 'Mars/Olympus'",
            ("X", ""),
            "activemq.scheduler_time_zone: \"Mars/Olympus\" is no time zone, such as Europe/Berlin",
        ),
        (
            "[listeners]\namq = 1",
            ("X", ""),
            "unknown key \"listeners.amq\" in troika.toml; did you mean \"listeners.amqp\"?",
        ),
        (
            "[listener]\namqp = 1",
            ("X", ""),
            "unknown key \"listener\" in troika.toml; did you mean \"listeners\"?",
        ),
        (
            "openwire = 1",
            ("X", ""),
            "unknown key \"openwire\" in troika.toml; did you mean \"listeners.openwire\"?",
        ),
        (
            "[[users]]\nname = \"a\"\npasword = \"b\"",
            ("X", ""),
            "unknown key \"pasword\" in troika.toml; did you mean \"password\"?",
        ),
        (
            "",
            ("TROIKA__LIMITS__CONECTIONS", "1"),
            "unknown key \"limits.conections\" in the environment variable \
             TROIKA__LIMITS__CONECTIONS; did you mean \"limits.connections\"?",
        ),
        ("zzz = 1", ("X", ""), "unknown key \"zzz\" in troika.toml"),
        (
            "[[users]]\nname = \"a\"\npassword = \"\"",
            ("X", ""),
            "user \"a\" has a blank password",
        ),
        (
            "[limits]\nconnections = \"many\"",
            ("X", ""),
            "limits.connections in troika.toml must be a whole number, not \"many\"",
        ),
        (
            "",
            ("TROIKA__LISTENERS__AMQP", "70000"),
            "listeners.amqp in the environment variable TROIKA__LISTENERS__AMQP must be a port, \
             from 0 to 65535, not 70000",
        ),
        (
            "standby = 1",
            ("X", ""),
            "standby in troika.toml must be true or false, not 1",
        ),
        (
            "[amqp]\nheartbeat = 70000",
            ("X", ""),
            "amqp.heartbeat must be from 0 to 65535, not 70000",
        ),
        (
            "[amqp]\nframe_max = 100",
            ("X", ""),
            "amqp.frame_max must be from 4096 to 16777216, not 100",
        ),
        (
            "[limits]\nconnections = 0",
            ("X", ""),
            "limits.connections must not be 0",
        ),
        (
            "[limits]\nsync_pause_us = 10001",
            ("X", ""),
            "limits.sync_pause_us must be at most 10000",
        ),
        (
            "[users]\nname = \"a\"",
            ("X", ""),
            "users in troika.toml must be written as [[users]], with two brackets, once for each user",
        ),
        (
            "listeners = 5",
            ("X", ""),
            "listeners in troika.toml must be a section, [listeners], with keys of its own",
        ),
        (
            "listeners.proxy_protocol = true",
            ("X", ""),
            "listeners.proxy_protocol in troika.toml must be a list of listeners, such as \
             [\"amqp\", \"openwire\"], not true",
        ),
        (
            "[[users]]\nname = \"a\"\npassword = \"b\"\n[[users]]\nname = \"a\"\npassword = \"c\"",
            ("X", ""),
            "user \"a\" is defined twice",
        ),
        (
            "[[vhosts]]\nname = \"\"",
            ("X", ""),
            "a virtual host needs a name",
        ),
    ] {
        assert_eq!(parse(text, &[env], &[]).unwrap_err(), message);
    }
    for text in [
        "[listeners]\namqp = 70000",
        "[listeners]\nbind = \"every where\"",
        "[listeners]\nbind = \"127.0.0.256\"",
        "[listeners]\nbind = []",
        "[listeners]\nproxy_protocol = [\"http\"]",
        "[listeners]\nproxy_protocol = [\"management\"]",
        "[access]\nanonymous_networks = \"10.0.0.0/33\"",
        "[[users]]\nname = \"a\"\nsecret_key = \"\"",
        "[[users]]\nname = \"a\"",
        "[[users]]\nname = \"a\"\npassword_hash = \"x\"",
        "users = 1",
        "data_dir",
        "data_dir = \"\"",
        "broker.advertised_host = \"0.0.0.0\"",
        "broker.advertised_host = \"\"",
        "broker.name = \"\"",
        "broker.cluster = \"a b\"",
        "log.level = \"\"",
        "listeners.bind = [5]",
        "limits.unread_bytes = 0",
    ] {
        assert!(parse(text, &[], &[]).is_err(), "{text}");
    }
}

#[test]
fn the_vip_channel_is_beside_the_broker() {
    let port = |text: &str| {
        let listeners = parse(text, &[], &[]).unwrap().listeners;
        listeners.port(ListenerName::RemotingVip).unwrap()
    };
    assert_eq!(port(""), 10909);
    assert_eq!(port("listeners.remoting = 20911"), 20909);
    assert_eq!(port("listeners.remoting = 0"), 0);
    assert_eq!(port("listeners.remoting_vip = 7"), 7);
}

#[test]
fn a_certificate_opens_the_ports_for_tls() {
    let ports = |text: &str| {
        let listeners = parse(text, &[], &[]).map(|config| config.listeners);
        listeners.map(|listeners| (listeners.amqps, listeners.openwires))
    };
    assert_eq!(ports(""), Ok((None, None)));
    let certificate = "tls.certificate = \"a.pem\"";
    assert_eq!(ports(certificate), Ok((Some(5671), Some(61617))));
    let chosen = format!("{certificate}\nlisteners.amqps = 7");
    assert_eq!(ports(&chosen), Ok((Some(7), Some(61617))));
    for (text, message) in [
        (
            "listeners.amqps = 7",
            "listeners.amqps needs tls.certificate",
        ),
        (
            "listeners.tls_required = [\"amqp\"]",
            "listeners.tls_required needs tls.certificate",
        ),
        (
            "tls.client_ca = \"ca.pem\"",
            "tls.client_ca needs tls.certificate",
        ),
        (
            "tls = { certificate = \"a.pem\", require_client_certificate = true }",
            "tls.require_client_certificate needs tls.client_ca",
        ),
    ] {
        assert_eq!(ports(text).unwrap_err(), message);
    }
}

#[test]
fn addresses_are_one_or_several() {
    let bind = |text: &str| {
        let bind = parse(text, &[], &[]).unwrap().listeners.bind;
        bind.iter().map(ListenHost::to_string).collect::<Vec<_>>()
    };
    assert_eq!(bind(""), ["localhost"]);
    assert_eq!(bind("listeners.bind = \"10.0.0.1\""), ["10.0.0.1"]);
    assert_eq!(
        bind("listeners.bind = \"[::1], mq.example.org\""),
        ["::1", "mq.example.org"]
    );
    assert_eq!(
        bind("listeners.bind = [\"0.0.0.0\", \"::\"]"),
        ["0.0.0.0", "::"]
    );
}

#[test]
fn a_secret_is_not_printed() {
    let text = "[[users]]\nname = \"u\"\npassword = \"open sesame\"\n\
                secret_key = \"open sesame\"\n";
    let config = parse(text, &[], &[]).unwrap();
    assert!(!format!("{config:?}").contains("sesame"));
}

/// The reason is logged when the configuration is loaded again.
#[test]
fn an_error_does_not_quote_a_secret() {
    for (line, place) in [
        ("password = sesame", "line 3, column 12: "),
        ("password = \"sesame", "line 3, column "),
        ("password = \"open\"sesame\"", "line 3, column "),
        ("password = 4711", "expected a string"),
        ("secret_key = 4711", "expected "),
        ("password = [\"sesame\"]", "expected a string"),
    ] {
        let error = parse(&format!("[[users]]\nname = \"u\"\n{line}\n"), &[], &[]).unwrap_err();
        assert!(error.contains(place), "{line}: {error}");
        assert!(
            !error.contains("sesame") && !error.contains("4711"),
            "{error}"
        );
    }
}
