//! The verdict of `troika import` for whole sets of files, and its exit codes.

use std::fs;
use std::process::Command;

/// Imports the first file. `codes` are the exit codes with and without `--partial`.
fn check(files: &[(&str, &str)], codes: [i32; 2], parts: &[&str]) {
    check_path(files[0].0, files, codes, parts);
}

/// Imports `path` in a folder with these files.
fn check_path(path: &str, files: &[(&str, &str)], codes: [i32; 2], parts: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(dir.path().join(name), text).unwrap();
    }
    for (flag, code) in [Some("--partial"), None].into_iter().zip(codes) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command.current_dir(&dir).args(["import", path]);
        let output = command.args(flag).output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        let (_, verdict) = said.split_once("Verdict: ").expect(&said);
        assert!(parts.iter().all(|part| verdict.contains(part)), "{said}");
        assert_eq!(output.status.code(), Some(code), "{said}");
    }
}

#[test]
fn a_store_and_keys_without_effect_are_no_differences() {
    let xml = "<beans><broker xmlns='http://activemq.apache.org/schema/core'>\
        <persistenceAdapter><kahaDB directory='store'/></persistenceAdapter>\
        <transportConnectors><transportConnector uri='tcp://0.0.0.0:1'/></transportConnectors></broker></beans>";
    check(&[("activemq.xml", xml)], [0, 0], &["it works as it is."]);
    let used = [
        ("activemq.xml", &*xml.replace("'store'", "'.'")),
        ("db.data", ""),
    ];
    check(
        &used,
        [0, 0],
        &["the first start is refused", "TROIKA__START_EMPTY"],
    );
    let conf = "cleanFileForciblyEnable = false\ndeleteWhen = 04\nlistenPrt = 1\n";
    check(
        &[("broker.conf", conf)],
        [0, 0],
        &["it works as it is.\n2 settings have no effect"],
    );
}

#[test]
fn a_database_needs_a_cluster_and_an_embedded_broker_cannot_switch() {
    let xml = "<broker><persistenceAdapter><jdbcPersistenceAdapter dataSource='#db'><locker>\
        <lease-database-locker/></locker></jdbcPersistenceAdapter></persistenceAdapter>\
        <transportConnectors><transportConnector uri='tcp://0.0.0.0:1'/></transportConnectors></broker>";
    let with = |own| [("activemq.xml", xml), ("troika.toml", own)];
    let advice = "cluster.advertise, cluster.secret_file and two nodes in cluster.nodes";
    check(&with("")[..1], [1, 1], &[advice]);
    check(&with("[cluster]"), [1, 1], &["needs cluster.advertise"]);
    let whole = "cluster = { nodes = ['a', 'b'], advertise = 'a', secret_file = 's' }";
    check(&with(whole), [0, 4], &["it is unused", "s is missing"]);
    for uris in [&[][..], &["vm://a"], &["vm://a", "http://0.0.0.0:1"]] {
        let connectors = String::from_iter(
            uris.iter()
                .map(|it| format!("<transportConnector uri='{it}'/>")),
        );
        let xml =
            format!("<broker><transportConnectors>{connectors}</transportConnectors></broker>");
        check(
            &[("activemq.xml", &xml)],
            [0, 1],
            &["it cannot switch", "vm://"],
        );
    }
}

#[test]
fn a_slave_without_name_servers_and_the_file_of_a_proxy_work() {
    let slave = "brokerRole=SLAVE\nbrokerId=1\ncleanFileForciblyEnable=false";
    let parts = ["it works as it is", "-n or NAMESRV_ADDR"];
    check(&[("slave.conf", slave)], [0, 0], &parts);
    for (text, codes, part) in [
        ("{grpcServerPort: 9081}", [0, 0], "it works as it is."),
        ("{tlsTestModeEnable: false}", [0, 4], "rocketmq.crt"),
        ("{enableACL: 'on'}", [1, 1], "it does not work"),
    ] {
        check(&[("rmq-proxy.json", text)], codes, &[part]);
    }
}

#[test]
fn a_refused_key_or_a_broken_file_does_not_work() {
    check(
        &[("rabbitmq.conf", "auth_backends.1 = amqp")],
        [1, 1],
        &["it does not work", "- auth_backends.1 (rabbitmq.conf:1): "],
    );
    check(
        &[("activemq.xml", "<beans><broker></beans>")],
        [1, 1],
        &["it does not work", "- activemq.xml: "],
    );
}

#[test]
fn the_definitions_count_also_from_beside_the_configuration() {
    let conf = ("rabbitmq.conf", "load_definitions = /nowhere/all.json");
    let exchange =
        |kind| format!(r#"{{"exchanges": [{{"vhost": "/", "name": "x", "type": "{kind}"}}]}}"#);
    check(
        &[conf, ("all.json", &exchange("topic"))],
        [0, 0],
        &["it works as it is."],
    );
    check(
        &[conf, ("all.json", &exchange("x-of-a-plugin"))],
        [0, 4],
        &[
            "with these differences",
            r#"- "x" of the exchanges in "/": left out"#,
        ],
    );
    check(
        &[conf, ("all.json", "{")],
        [1, 1],
        &["it does not work", "- all.json: "],
    );
    check(&[conf], [0, 4], &["not checked", "/nowhere/all.json"]);
}

#[test]
fn what_this_machine_lacks_is_not_checked() {
    let broker = |uri: &str, rest: &str| {
        format!(
            "<broker>{rest}<transportConnectors><transportConnector uri='{uri}'/></transportConnectors></broker>"
        )
    };
    let store = "<sslContext><sslContext keyStore='broker.ks'/></sslContext>";
    for (xml, code, part) in [
        (
            broker("tcp://0.0.0.0:${NO_SUCH_PORT}", ""),
            1,
            "defines NO_SUCH_PORT",
        ),
        (broker("ssl://0.0.0.0:1", ""), 1, "javax.net.ssl.keyStore"),
        (broker("ssl://0.0.0.0:1", store), 0, "broker.ks"),
        (broker("tcp://192.0.2.1:1", ""), 0, "the host 192.0.2.1"),
    ] {
        let parts = [
            "as far as this machine can tell.\nThis was not checked:",
            part,
        ];
        check(&[("activemq.xml", &xml)], [code, 4], &parts);
    }
    let files = [
        ("activemq.xml", &*broker("ssl://0.0.0.0:1", store)),
        ("broker.ks", "no key"),
    ];
    check(&files, [1, 1], &["it does not work", "tls.certificate"]);
}

#[test]
fn what_rabbitmq_ignores_in_definitions_is_no_difference() {
    let conf = ("rabbitmq.conf", "load_definitions = all.json");
    let all = r#"{"comment": "a",
        "users": [{"name": "app", "password": "sesame", "tags": ""},
                  {"name": "old", "password_hash": "admin123", "tags": "",
                   "hashing_algorithm": "rabbit_password_hashing_sha256"}],
        "permissions": [{"vhost": "/", "user": "old", "configure": "", "write": "", "read": ""},
                        {"vhost": "/", "user": "gone", "configure": "", "write": "", "read": ""}],
        "policies": [{"vhost": "/", "name": "ha", "pattern": "", "definition": {"ha-mode": "all"}}],
        "queues": [{"vhost": "/", "name": "q", "description": "a"}],
        "bindings": [{"vhost": "/", "source": "amq.topic", "destination": "gone", "destination_type": "queue"}]}"#;
    let expected = "it works as it is.\n6 settings have no effect";
    check(&[conf, ("all.json", all)], [0, 0], &[expected]);
    let log = all.replace("amq.topic", "amq.rabbitmq.log");
    let log = log.replace(r#""destination": "gone""#, r#""destination": "q""#);
    let expected = "differences:\n- \"amq.rabbitmq.log\" of the bindings";
    check(&[conf, ("all.json", &log)], [0, 4], &[expected]);
}

#[test]
fn what_this_machine_lacks_of_rabbitmqs_is_not_checked() {
    let encrypted = r#"[{rabbit, [{default_pass, {encrypted, <<"abcd">>}},
        {config_entry_decoder, [{passphrase, {file, "/nowhere/phrase"}}]}]}]."#;
    for (name, text, code) in [
        ("rabbitmq.conf", "default_pass = $(NOT_SET_HERE)", 1),
        ("rabbitmq.conf", "default_pass = $(</nowhere/secret)", 1),
        ("rabbitmq.conf", "heartbeat = {{ seconds }}", 1),
        ("rabbitmq.conf", "include /nowhere/*.conf", 0),
        (
            "rabbitmq.conf",
            "amqp_client.ssl_options.cacertfile = /nowhere/ca.pem",
            0,
        ),
        ("rabbitmq-env.conf", "CONFIG_FILE=/nowhere/own", 1),
        ("advanced.config", encrypted, 1),
        ("definitions.json", "{}", 0),
        ("rabbitmq.conf.j2", "heartbeat = 1", 0),
    ] {
        check_path(
            ".",
            &[(name, text)],
            [code, 4],
            &["it works as it is", "not checked"],
        );
    }
    let env = (
        "rabbitmq-env.conf",
        "CONFIG_FILE=/nowhere/own\nMNESIA_BASE=/nowhere",
    );
    check_path(
        ".",
        &[env, ("own.config", "[].")],
        [0, 0],
        &["it works as it is."],
    );
    check_path(
        ".",
        &[env, ("own.conf", "hartbeat = 1")],
        [1, 1],
        &["does not work"],
    );
}

#[test]
fn the_verdict_says_who_cannot_log_in_from_other_machines() {
    let conf = |text| [("rabbitmq.conf", text)];
    check(
        &conf("heartbeat = 1"),
        [0, 0],
        &["environment:\n- the files let nobody"],
    );
    let cluster = "cluster_formation.classic_config.nodes.1 = rabbit@a";
    check(&conf(cluster), [0, 0], &["RABBITMQ_ERLANG_COOKIE"]);
    let admin = (
        "all.json",
        r#"{"users": [{"name": "admin", "password": "admin", "tags": ""}]}"#,
    );
    let local = ("rabbitmq.conf", "load_definitions = all.json");
    check(&[local, admin], [0, 4], &["differences:\n- the user admin"]);
    let released = (
        "rabbitmq.conf",
        "load_definitions = all.json\nloopback_users.admin = false",
    );
    check(&[released, admin], [0, 0], &["it works as it is."]);
    let both = [
        ("rabbitmq.conf", "heartbeat = 1"),
        ("rabbitmq.config", "[]."),
    ];
    check_path(".", &both, [0, 4], &["which RabbitMQ ignores"]);
}

#[test]
fn rabbitmqs_variables_count_for_the_verdict_and_are_not_printed() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("rabbitmq.conf"), "default_user = app").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(&dir).args(["import", "--strict", "."]);
    assert_eq!(command.output().unwrap().status.code(), Some(4));
    let output = command
        .env("RABBITMQ_DEFAULT_PASS", "sesame")
        .output()
        .unwrap();
    assert!(output.stderr.ends_with(b"Verdict: it works as it is.\n"));
    assert!(!String::from_utf8(output.stdout).unwrap().contains("sesame"));
}

#[test]
fn definitions_that_a_key_names_by_their_own_path_are_checked() {
    let conf = ("rabbitmq.conf", "load_definitions = ./definitions.json");
    let files = [conf, ("definitions.json", "{}")];
    check_path(".", &files, [0, 0], &["it works as it is."]);
}

#[test]
fn a_port_that_rabbitmq_leaves_closed_is_free_for_another_listener() {
    let conf = "management.tcp.port = 5672\n";
    check(&[("rabbitmq.conf", conf)], [1, 1], &["the same port"]);
    let conf = "listeners.tcp.default = 61616";
    check(&[("rabbitmq.conf", conf)], [0, 0], &["it works as it is."]);
    let conf =
        "listeners.tcp = none\nlisteners.ssl.default = 5672\nssl_options.certfile = absent.pem";
    check(&[("rabbitmq.conf", conf)], [0, 4], &["it works as it is,"]);
}

#[test]
fn a_short_consumer_timeout_is_named() {
    let short = ("rabbitmq.conf", "consumer_timeout = 5000");
    check(&[short], [0, 4], &["only consumers of quorum queues"]);
    let long = ("rabbitmq.conf", "consumer_timeout = 3600000");
    let plugins = ("enabled_plugins", "[rabbitmq_management].");
    check(&[long, plugins], [0, 0], &["it works as it is"]);
}
