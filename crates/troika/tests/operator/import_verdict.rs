//! The verdict of `troika import` for whole sets of files, and its exit codes.

use std::fs;
use std::process::Command;

/// Imports the first file. `codes` are the exit codes without and with `--strict`.
fn check(files: &[(&str, &str)], codes: [i32; 2], parts: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(dir.path().join(name), text).unwrap();
    }
    for (flag, code) in [None, Some("--strict")].into_iter().zip(codes) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command.current_dir(&dir).args(["import", files[0].0]);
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
        <persistenceAdapter><kahaDB directory='store'/></persistenceAdapter></broker></beans>";
    check(&[("activemq.xml", xml)], [0, 0], &["it works as it is."]);
    let conf = "cleanFileForciblyEnable = false\ndeleteWhen = 04\nlistenPrt = 1\n";
    check(
        &[("broker.conf", conf)],
        [0, 0],
        &["it works as it is.\n2 settings have no effect"],
    );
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
        [0, 1],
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
    check(&files, [0, 1], &["it does not work", "tls.certificate"]);
}
