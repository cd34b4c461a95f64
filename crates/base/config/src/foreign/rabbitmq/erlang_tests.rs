//! Static shovels, ciphers, stray settings and encrypted values in Erlang's files, and the list of plugins.

use std::fs;

use serde_json::{Value, json};

use crate::foreign::{KeyOutcome, TranslatedSettings};
use crate::{InterceptorMode, PasswordConfig, ServerConfig};

/// `DIR` in a file stands for their folder.
fn translate(files: &[(&str, &str)]) -> TranslatedSettings {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let text = text.replace("DIR", dir.path().to_str().unwrap());
        fs::write(dir.path().join(name), text).unwrap();
    }
    TranslatedSettings::of_file(dir.path()).unwrap()
}

fn advanced(applications: &str) -> TranslatedSettings {
    translate(&[("advanced.config", &format!("[{applications}]."))])
}

/// Through the text that `troika import` prints.
fn imported(translation: &TranslatedSettings) -> ServerConfig {
    translation.check().unwrap();
    ServerConfig::parse("troika.toml".as_ref(), &translation.to_toml(), [], []).unwrap()
}

/// The keys that `troika import` counts as differences or obstacles, with their reasons.
fn losses(translation: &TranslatedSettings) -> String {
    let lost = translation.keys.iter().filter_map(|it| match &it.outcome {
        KeyOutcome::Taken(_) | KeyOutcome::WithoutEffect(_) => None,
        KeyOutcome::Changed(why) | KeyOutcome::Omitted(why) | KeyOutcome::Refused(why) => {
            Some(format!("{}: {why}\n", it.key))
        }
    });
    lost.collect()
}

fn shovel(options: &str) -> TranslatedSettings {
    advanced(&format!(
        "{{rabbitmq_shovel, [{{shovels, [{{up, [{options}]}}]}}]}}"
    ))
}

fn definition(options: &str) -> Value {
    serde_json::from_str(&imported(&shovel(options)).rabbitmq.shovels["up"].0).unwrap()
}

#[test]
fn a_static_shovel_of_either_format_gets_the_keys_of_a_dynamic_one() {
    let declarations = r#"{declarations, ['queue.declare',
        {'exchange.declare', [{exchange, <<"x">>}, {type, <<"topic">>}, durable, {nowait, false}]},
        {'queue.bind', [{exchange, <<"x">>}, {arguments, [{<<"n">>, long, 5}, {<<"t">>, longstr, <<"5">>}]}]}]}"#;
    let reading = "{queue, <<>>}, {prefetch_count, 10}, {delete_after, never}";
    let writing = r#"{publish_fields, [{exchange, <<"">>}, {routing_key, <<"k">>}]},
        {publish_properties, [{delivery_mode, 2}, {app_id, <<"7">>}]}, {add_forward_headers, true}"#;
    let both = "{ack_mode, on_publish}, {reconnect_delay, 2.5}";
    let expected = json!({
        "src-uri": ["amqp://a", "amqp://b"], "src-queue": "", "src-prefetch-count": 10,
        "src-declarations": [
            {"method": "queue.declare"},
            {"method": "exchange.declare", "exchange": "x", "type": "topic", "durable": true},
            {"method": "queue.bind", "exchange": "x", "arguments": {"n": 5, "t": "5"}},
        ],
        "dest-uri": ["amqp://"], "dest-exchange": "", "dest-exchange-key": "k",
        "dest-publish-properties": {"delivery_mode": 2, "app_id": "7"}, "dest-add-forward-headers": true,
        "ack-mode": "on-publish", "reconnect-delay": 2.5,
    });
    let (from, to) = (r#"["amqp://a", "amqp://b"]"#, r#"["amqp://"]"#);
    for options in [
        format!(
            "{{source, [{{uris, {from}}}, {declarations}, {reading}]}}, \
             {{destination, [{{uris, {to}}}, {writing}]}}, {both}"
        ),
        format!(
            "{{sources, [{{brokers, {from}}}, {declarations}]}}, {{destinations, [{{brokers, {to}}}]}}, \
             {reading}, {writing}, {both}"
        ),
    ] {
        assert_eq!(definition(&options), expected, "{options}");
    }
}

#[test]
fn the_uri_of_a_static_shovel_may_have_its_options_of_tls() {
    let options = r#"{source, [{uris, ["amqps://u:p@far:7/v?cacertfile=%2Fca.pem&verify=verify_none"]}]},
        {destination, [{uris, ["amqp://"]}]}"#;
    let tls = imported(&shovel(options)).bridges.tls;
    assert_eq!(tls.files, ["/ca.pem"]);
    assert_eq!(tls.unverified, ["far:7".parse().unwrap()]);
}

#[test]
fn a_static_shovel_that_cannot_run_is_left_out_with_the_reason() {
    let target = r#"{destination, [{uris, ["amqp://"]}]}"#;
    for (source, reason) in [
        (
            "{delete_after, 5}",
            "only a dynamic shovel can delete itself",
        ),
        (
            "{declarations, ['queue.purge']}",
            "declarations can have only",
        ),
        ("{prefetch_count, many}", "prefetch_count must be a number"),
        (r#"{queue, {encrypted, <<"a">>}}"#, "queue is encrypted"),
    ] {
        let translation = shovel(&format!(
            r#"{{source, [{{uris, ["amqp://"]}}, {source}]}}, {target}"#
        ));
        assert!(imported(&translation).rabbitmq.shovels.is_empty());
        let lost = losses(&translation);
        assert!(
            lost.starts_with(&format!("shovel.shovels.up: {reason}")),
            "{lost}"
        );
    }
    assert_eq!(losses(&advanced("{rabbitmq_shovel, [{shovels, []}]}")), "");
}

#[test]
fn each_form_of_a_cipher_is_read() {
    for ciphers in [
        "[{ecdhe_rsa, aes_256_gcm, aead, sha384}, {any, aes_128_gcm, aead, sha256}, {rsa, aes_256_cbc, sha}]",
        "[{ecdhe_rsa, aes_256_gcm, null}, \"TLS_AES_128_GCM_SHA256\", <<\"AES256-SHA\">>]",
        "\"ECDHE-RSA-AES256-GCM-SHA384:TLS_AES_128_GCM_SHA256:AES256-SHA\"",
        "[#{key_exchange => ecdhe_rsa, cipher => aes_256_gcm, mac => aead, prf => sha384}, \
          #{key_exchange => any, cipher => aes_128_gcm, mac => aead, prf => sha256}, {rsa, rc4_128, md5}]",
    ] {
        let translation = advanced(&format!(
            "{{rabbit, [{{ssl_options, [{{ciphers, {ciphers}}}]}}]}}"
        ));
        let found = Vec::from_iter(
            imported(&translation)
                .tls
                .ciphers
                .iter()
                .map(|it| it.number),
        );
        assert_eq!(found, [0xc030, 0x1301], "{ciphers}");
        let lost = losses(&translation);
        assert!(
            lost.starts_with("ssl_options.ciphers.3: ") && lost.lines().count() == 1,
            "{lost}"
        );
    }
}

#[test]
fn an_unknown_setting_stops_the_start_if_it_may_be_a_safeguard() {
    let translation = advanced(
        "{rabbit, [{colour, red}, {ssl_apps, [ssl]}]}, {rabbitmq_web_stomp_examples, [{listener, [{port, 1}]}]}",
    );
    assert_eq!(losses(&translation), "");
    assert_eq!(translation.to_toml(), "");
    for unknown in [
        "{rabbit, [{ssl_options, [{user_lookup_fun, a}]}]}",
        "{my_auth, [{users, []}]}",
        "{rabbit, [{ssl_listener, [1]}]}",
        "{rabbit, [{loopback_usres, [<<\"app\">>]}]}",
        "{rabbit, [{auth_backend, [rabbit_auth_backend_ldap]}]}",
        "{rabbitmq_mqtt, [{loopback_users, [<<\"app\">>]}]}",
    ] {
        assert!(advanced(unknown).check().is_err(), "{unknown}");
    }
    for line in ["mqtt.alow_anonymous = false", "mqtt.allow_anonymous = no!"] {
        let translation = translate(&[("rabbitmq.conf", line)]);
        assert!(translation.check().is_err(), "{line}");
    }
}

#[test]
fn what_applications_notice_is_taken_or_named() {
    let prefetch = advanced("{rabbit, [{default_consumer_prefetch, {false, 250}}]}");
    assert_eq!(imported(&prefetch).amqp.default_consumer_prefetch, 250);
    for (application, usual, other) in [
        (
            "rabbit",
            "{server_properties, []}",
            "{server_properties, [{a, \"b\"}]}",
        ),
        (
            "rabbit",
            "{trace_vhosts, []}",
            "{trace_vhosts, [<<\"/\">>]}",
        ),
        (
            "rabbit",
            "{default_consumer_prefetch, {true, 0}}",
            "{default_consumer_prefetch, {true, 5}}",
        ),
        (
            "rabbit",
            "{ssl_handshake_timeout, 5000}",
            "{ssl_handshake_timeout, 60000}",
        ),
        (
            "rabbit",
            "{stream_queues_enabled, true}",
            "{stream_queues_enabled, false}",
        ),
        (
            "rabbitmq_stomp",
            "{trailing_lf, true}",
            "{trailing_lf, false}",
        ),
    ] {
        let of = |setting| advanced(&format!("{{{application}, [{setting}]}}"));
        assert_eq!(losses(&of(usual)), "", "{usual}");
        assert!(
            matches!(of(other).keys[0].outcome, KeyOutcome::Omitted(_)),
            "{other}"
        );
    }
}

/// `sesame`, as RabbitMQ 3.10.8 has encrypted it with the passphrase `open`: with its defaults, with those of earlier
/// releases, and with 3DES.
const SESAME: [&str; 3] = [
    "zl+AqWiuJxxGySCEhe1DGc05AQuecSOAcgeoZpbEM+hbQNGVEKB12uyKkyhy/suR",
    "j41UojI8sTsTYJhCREesiaK6dvHjg2iAr/jSQo2cIiMCWCJDRmX4eQGTCwGoIaCa",
    "QPj7mXKi8V8Q1hRdwP467PrBSnIa3wW+PjVhsShVr/0fpvfYXtlmvA==",
];

fn with_password(encrypted: &str, decoder: &str) -> TranslatedSettings {
    let text = format!(
        "[{{rabbit, [{{default_pass, {{encrypted, <<\"{encrypted}\">>}}}}, {{config_entry_decoder, [{decoder}]}}]}}]."
    );
    translate(&[("advanced.config", &text), ("phrase", "open\r\nmore")])
}

#[test]
fn encrypted_values_are_decrypted() {
    let password = |translation| imported(&translation).users.remove(0).password;
    let expected = Some(PasswordConfig::Clear("sesame".into()));
    for (encrypted, decoder) in SESAME.into_iter().zip([
        "{passphrase, <<\"open\">>}",
        "{passphrase, {file, \"DIR/phrase\"}}",
        "{passphrase, \"open\"}, {cipher, des_ede3_cbc}, {hash, sha384}, {iterations, 7}",
    ]) {
        assert_eq!(
            password(with_password(encrypted, decoder)),
            expected,
            "{decoder}"
        );
    }
    // From RabbitMQ 4.2.5.
    for (encrypted, mode) in [
        (
            "UimwVKYUyDEtctwnJIYZxQv6aXRec6zfkxWIamU1+W68nynq1Q==",
            "cfb64",
        ),
        (
            "Hi65TJNmaqVGdvdH7H+cMs3nWPKapbzJnZrJ5d4G1aDat4u1m0PMlA==",
            "cbc",
        ),
    ] {
        let decoder =
            format!("{{passphrase, \"open\"}}, {{cipher, blowfish_{mode}}}, {{iterations, 10}}");
        assert_eq!(
            password(with_password(encrypted, &decoder)),
            expected,
            "{mode}"
        );
    }
    let conf = format!("default_pass = encrypted:{}", SESAME[0]);
    let decoder = "[{rabbit, [{config_entry_decoder, [{passphrase, <<\"open\">>}]}]}].";
    let files = [("rabbitmq.conf", &*conf), ("advanced.config", decoder)];
    assert_eq!(password(translate(&files)), expected);

    let number = advanced(
        "{rabbit, [{heartbeat, {encrypted, <<\"ZxylqAjkKTex8LI37nQImkH+vS2ntsP73YEu4YkcCwIUAIR/Yj/0vHVeXEEQqs1R\">>}}, \
         {config_entry_decoder, [{passphrase, <<\"open\">>}, {iterations, 7}]}]}",
    );
    assert_eq!(imported(&number).amqp.heartbeat, 17);
}

#[test]
fn a_password_that_stays_encrypted_stops_the_start_with_the_cause() {
    for (decoder, cause) in [
        ("{passphrase, <<\"closed\">>}", "does not decrypt it"),
        ("{passphrase, prompt}", "asks for no passphrase"),
        (
            "{passphrase, {file, \"DIR/none\"}}",
            "cannot read the passphrase",
        ),
        ("{cipher, aes_256_cbc}", "has no passphrase"),
        (
            "{passphrase, \"open\"}, {cipher, rc4}",
            "encode the value again",
        ),
        (
            "{passphrase, \"open\"}, {iterations, 99999999}",
            "at most 2000000",
        ),
    ] {
        let error = with_password(SESAME[0], decoder)
            .check()
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(cause) && !error.contains(SESAME[0]),
            "{error}"
        );
    }
}

#[test]
fn a_plugin_that_is_not_built_in_is_taken_or_named() {
    let list = "% rabbitmq_own\n[rabbitmq_management,cowboy,rabbitmq_message_timestamp,\n rabbitmq_lvc_exchange].";
    let translation = translate(&[("enabled_plugins", list)]);
    assert_eq!(
        imported(&translation).interceptors.timestamp,
        InterceptorMode::Add
    );
    let expected =
        "rabbitmq_lvc_exchange: Troika loads no plugins, and lacks this one's functions\n";
    assert_eq!(losses(&translation), expected);
    let sharding = translate(&[("enabled_plugins", "[rabbitmq_sharding].")]);
    assert!(losses(&sharding).contains("gives a cluster one set of shards"));
}

#[test]
fn a_listed_plugin_counts_like_its_keys() {
    let with = |conf, plugins| translate(&[("rabbitmq.conf", conf), ("enabled_plugins", plugins)]);
    let local = "listeners.tcp.1 = 127.0.0.1:5672";
    assert_eq!(losses(&with(local, "[rabbitmq_shovel].")), "");
    assert!(losses(&with(local, "[rabbitmq_management].")).contains("the ports of the plugins"));
    for (plugins, port) in [("[].", None), ("[rabbitmq_stomp].", Some(61613))] {
        let listeners = imported(&with("auth_mechanisms.1 = EXTERNAL", plugins)).listeners;
        assert_eq!(listeners.port(crate::ListenerName::Stomp), port);
    }
}

#[test]
fn a_file_with_the_old_ending_may_have_the_new_syntax() {
    let translation = translate(&[(
        "rabbitmq.config",
        "# Mounted as rabbitmq.conf\nheartbeat = 7",
    )]);
    assert_eq!(imported(&translation).amqp.heartbeat, 7);
}

#[test]
fn a_static_shovel_needs_its_plugin() {
    let end = |name| format!("{{{name}, [{{uris, [\"amqp://\"]}}, {{queue, <<\"{name}\">>}}]}}");
    let (source, destination) = (end("source"), end("destination"));
    let text =
        format!("[{{rabbitmq_shovel, [{{shovels, [{{up, [{source}, {destination}]}}]}}]}}].");
    for (plugins, count) in [
        ("[rabbitmq_shovel_management].", 1),
        ("[rabbitmq_mqtt].", 0),
    ] {
        let translation = translate(&[("advanced.config", &text), ("enabled_plugins", plugins)]);
        assert_eq!(imported(&translation).rabbitmq.shovels.len(), count);
        assert_eq!(losses(&translation), "");
    }
}

#[test]
fn the_anonymous_user_decides_about_clients_without_a_login() {
    let config = |conf| imported(&translate(&[("rabbitmq.conf", conf)]));
    let none = config("anonymous_login_user = none");
    assert_eq!(none.access.anonymous_networks, Some(Vec::new()));
    let named = config("anonymous_login_user = app\nanonymous_login_pass = sesame");
    let login = ("app".to_owned(), Some("sesame".to_owned()));
    assert_eq!(named.amqp.anonymous_login(), login);
    let plain = config("anonymous_login_user = app\nauth_mechanisms.1 = PLAIN");
    let counts = [none, named, plain].map(|it| it.amqp.auth_mechanisms.len());
    assert_eq!(counts, [2, 3, 1]);
}
