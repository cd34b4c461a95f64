//! What RabbitMQ accepts is accepted, and what was set is read back: what scripts, Ansible and Puppet
//! rely on.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::http::{self, GUEST, call};
use crate::rabbitmqctl::answer_of;
use crate::waiting::Polling;

fn get(api: SocketAddr, path: &str) -> Value {
    call(api, GUEST, "GET", path, "").json()
}

fn put(api: SocketAddr, path: &str, body: Value) {
    let reply = call(api, GUEST, "PUT", path, &body.to_string());
    assert!(reply.status < 300, "{path}: {}", reply.body);
}

/// To the queue `q`.
fn publish(api: SocketAddr, base64: &str, properties: Value) {
    let message = json!({
        "routing_key": "q", "properties": properties, "payload": base64, "payload_encoding": "base64",
    });
    let path = "/exchanges/%2F/amq.default/publish";
    let reply = call(api, GUEST, "POST", path, &message.to_string());
    assert_eq!(reply.json(), json!({"routed": true}));
}

#[test]
fn what_was_set_over_http_is_read_back() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = http::start(dir.path());
    for (given, is_on) in [
        (json!(false), false),
        (json!(true), true),
        (json!("false"), false),
    ] {
        put(api, "/vhosts/v", json!({ "tracing": given }));
        assert_eq!(get(api, "/vhosts/v")["tracing"], is_on);
        assert_eq!(get(api, "/vhosts")[1]["tracing"], is_on);
    }

    put(
        api,
        "/queues/%2F/q",
        json!({"durable": true, "arguments": {"void": null}}),
    );
    assert_eq!(get(api, "/queues/%2F/q")["arguments"]["void"], "undefined");
    let exported = &get(api, "/definitions")["queues"][0]["arguments"];
    assert_eq!(
        exported.get("void"),
        Some(&Value::Null),
        "an import must get it back"
    );
    publish(api, "aGVs\r\nbG8=\n", json!({"headers": {"void": null}}));
    let wanted = r#"{"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}"#;
    let message = &call(api, GUEST, "POST", "/queues/%2F/q/get", wanted).json()[0];
    assert_eq!(message["payload"], "hello");
    assert_eq!(message["properties"]["headers"]["void"], "undefined");

    let hash = "kI3GCqW5JLMJa4iX1lo7X4D6\nXbYqlLgxIs30+P6tENUV2POR\n";
    let limits = json!({"max-connections": 3});
    put(
        api,
        "/users/u",
        json!({"tags": "", "password_hash": hash, "limits": limits}),
    );
    let user = get(api, "/users/u");
    assert_eq!(user["password_hash"], hash.replace('\n', ""));
    assert_eq!(user["limits"], limits);
    put(api, "/users/u", json!({"tags": "", "password": 1234}));
    assert_eq!(
        answer_of(dir.path(), "rabbitmqctl -q authenticate_user u 1234"),
        ["| Success"]
    );

    let rule =
        json!({"pattern": "a", "apply-to": "queues", "priority": 1, "definition": {"expires": 5}});
    put(
        api,
        "/parameters/operator_policy/v/p",
        json!({ "value": rule }),
    );
    assert_eq!(get(api, "/parameters/operator_policy/v/p")["value"], rule);

    let permission = r#"{"exchange": "later", "write": ".*", "read": ".*"}"#;
    let refused = call(api, GUEST, "PUT", "/topic-permissions/v/u", permission);
    let expected = json!({"error": "bad_request", "reason": ["no_such_exchange", "later"]});
    assert_eq!((refused.status, refused.json()), (400, expected));
}

#[test]
fn lists_and_virtual_hosts_have_counts_and_samples() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = http::start(dir.path());
    put(api, "/queues/%2F/q", json!({"durable": true}));
    publish(api, "", json!({}));
    let range = "lengths_age=60&lengths_incr=5&msg_rates_age=60&msg_rates_incr=5";
    let (length, published) = ("/messages_details", "/message_stats/publish_details");
    let into_exchange = "/message_stats/publish_in_details";

    for (path, row, counters) in [
        ("/vhosts/%2F", "", &[length, published][..]),
        ("/vhosts", "/0", &[length, published]),
        ("/queues/%2F/q", "", &[length, published]),
        ("/queues", "/0", &[length, published]),
        ("/queues/detailed", "/0", &[length, published]),
        ("/users/guest/queues", "/0", &[length, published]),
        ("/exchanges", "/0", &[into_exchange]),
        ("/exchanges/%2F/amq.default", "", &[into_exchange]),
    ] {
        for counter in counters {
            let newest = format!("{row}{counter}/samples/0/sample");
            let polling = Polling::start();
            while get(api, &format!("{path}?{range}")).pointer(&newest) != Some(&json!(1)) {
                assert!(polling.pause(), "{path} has no {newest} of 1");
            }
        }
        assert!(!get(api, path).to_string().contains("samples"), "{path}");
    }
    let counts = get(
        api,
        "/vhosts/%2F?columns=messages,messages_ready,message_stats.publish",
    );
    let expected = json!({"messages": 1, "messages_ready": 1, "message_stats": {"publish": 1}});
    assert_eq!(counts, expected);
}

#[test]
fn a_stream_has_the_arrival_of_its_oldest_message() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = http::start(dir.path());
    let stream = json!({"durable": true, "arguments": {"x-queue-type": "stream"}});
    put(api, "/queues/%2F/q", stream);
    assert_eq!(get(api, "/queues/%2F/q").get("first_timestamp"), None);
    publish(api, "", json!({"timestamp": 5}));
    let first = get(api, "/queues/%2F/q")["first_timestamp"].clone();
    let arrival = UNIX_EPOCH + Duration::from_millis(first.as_u64().unwrap());
    let distance = arrival.elapsed().unwrap_or_else(|ahead| ahead.duration());
    assert!(distance < Duration::from_secs(3600), "{first}");
    publish(api, "", json!({}));
    let listed = &get(api, "/queues")[0];
    assert_eq!(listed["first_timestamp"], first);
    assert_eq!(listed.get("oldest_age_seconds"), None);
}

#[test]
fn the_samples_of_a_reply_are_limited() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = http::start(dir.path());
    let vhosts = (0..170).map(|number| json!({"name": format!("v{number:03}")}));
    let definitions = json!({"vhosts": Vec::from_iter(vhosts)}).to_string();
    assert_eq!(
        call(api, GUEST, "POST", "/definitions", &definitions).status,
        204
    );
    let path =
        "/vhosts?lengths_age=500&lengths_incr=1&msg_rates_age=500&msg_rates_incr=1&sort=messages";
    let reply = call(api, GUEST, "GET", path, "");
    assert!(reply.header("warning").unwrap().contains("1000000 samples"));
    let has_samples = |at: usize| reply.json()[at]["messages_details"]["samples"].is_array();
    assert_eq!([0, 160, 170].map(has_samples), [true, true, false]);
}

#[test]
fn a_protocol_is_checked_by_any_of_its_names() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = http::start(dir.path());
    for (name, is_served) in [
        ("amqp091", true),
        ("amqp0-9-1", true),
        ("AMQP", true),
        ("management", true),
        ("http_api", true),
        ("amqps", false),
        ("amqp10", true),
    ] {
        let path = format!("/health/checks/protocol-listener/{name}");
        let status = call(api, GUEST, "GET", &path, "").status;
        assert_eq!(status, if is_served { 200 } else { 503 }, "{name}");
        let lines = answer_of(
            dir.path(),
            &format!("rabbitmq-diagnostics check_protocol_listener {name}"),
        );
        assert_eq!(lines.last().unwrap() != "exit 69", is_served, "{lines:?}");
    }
}

#[test]
fn the_id_of_the_cluster_is_that_of_its_data() {
    let [dir, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [first, again, another] = [&dir, &dir, &other].map(|dir| {
        let (mut server, api) = http::start(dir.path());
        let id = get(api, "/global-parameters/internal_cluster_id");
        let tags = json!({"name": "cluster_tags", "value": []});
        assert_eq!(get(api, "/global-parameters"), json!([tags, id]));
        let listed = answer_of(dir.path(), "rabbitmqctl -s list_global_parameters");
        assert_eq!(listed[1], format!("| internal_cluster_id\t{}", id["value"]));
        assert_eq!(get(api, "/definitions")["global_parameters"], json!([]));
        for status in [204, 404] {
            let deleted = call(api, GUEST, "DELETE", "/global-parameters/cluster_tags", "");
            assert_eq!(deleted.status, status);
        }
        assert_eq!(get(api, "/global-parameters"), json!([id]));
        server.process.end();
        id["value"].as_str().unwrap().to_owned()
    });
    assert!(first.starts_with("rabbitmq-cluster-id-"), "{first}");
    assert!(first == again && first != another, "{again} {another}");
}

#[test]
fn the_commands_of_puppet_are_answered() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, _) = http::start(dir.path());
    let answer = |line: &str| answer_of(dir.path(), line).join("\n");
    answer(r#"rabbitmqctl add_user app 'a "b"'"#);
    for (user, password, start) in [
        ("app", r#"a \"b\""#, r#"| {ok,{user,<<"app">>,[],"#),
        ("app", r#"a\"b\""#, r#"| {refused,<<"app">>,"#),
        ("nobody", "a", r#"| {refused,<<"nobody">>,"#),
    ] {
        let login = format!(r#"list_to_binary("{user}"), list_to_binary("{password}")"#);
        let found = answer(&format!(
            "rabbitmqctl eval 'rabbit_access_control:check_user_pass_login({login}).'"
        ));
        assert!(
            found.starts_with(start) && !found.contains("\nexit"),
            "{found}"
        );
    }
    let plugins_dir = "rabbitmqctl eval 'application:get_env(rabbit, plugins_dir).'";
    assert_eq!(answer(plugins_dir), "| undefined");
    let probe = "rabbitmqctl eval 'rabbit_nodes:reached_target_cluster_size().'";
    assert_eq!(answer(probe), "| true");
    assert!(
        answer("rabbitmqctl join_cluster rabbit@other --disc")
            .contains("not started for a cluster")
    );
    assert!(answer("rabbitmqctl status --unit mib").contains(" mib\n"));
}

#[test]
fn a_disabled_plugin_is_implicitly_enabled() {
    let dir = tempfile::tempdir().unwrap();
    let answer = |words: &str| answer_of(dir.path(), &format!("rabbitmq-plugins -q {words}"));
    let succeeds = |words: &str| !answer(words).last().unwrap().starts_with("exit");
    // As while an image is built.
    assert!(!succeeds("disable --offline rabbitmq_mqtt"));
    assert!(succeeds("disable --offline rabbitmq_sharding") && succeeds("enable --offline --all"));
    let (_server, _) = http::start(dir.path());
    let disabled = answer("disable --online rabbitmq_management_agent");
    assert!(
        disabled.last().unwrap().contains("keep running"),
        "{disabled:?}"
    );
    let both = ["| rabbitmq_management", "| rabbitmq_management_agent"];
    assert_eq!(answer("list -E -m ^rabbitmq_man.*t$"), both[..1]);
    assert_eq!(answer("list -e -m ^rabbitmq_man.*t$"), both);
    // RabbitMQ's cluster operator always names these.
    assert!(succeeds(
        "set rabbitmq_peer_discovery_k8s rabbitmq_prometheus rabbitmq_management"
    ));
    assert!(succeeds("set rabbitmq_management") && succeeds("enable rabbitmq_management_agent"));
    assert_eq!(answer("list -E -m"), both);
    assert!(!succeeds("set rabbitmq_trust_store") && !succeeds("list ("));
    assert_eq!(answer("list -E -m"), both);
}

#[test]
fn a_limit_of_minus_one_is_read_back_until_it_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let ctl = |line: &str| answer_of(dir, &format!("rabbitmqctl -q {line}")).concat();
    let of_vhost = r#"{"max-connections":-1,"max-queues":-1}"#;
    let of_user = r#"{"max-channels":-1,"max-connections":-1}"#;
    let (server, api) = http::start(dir);
    put(
        api,
        "/users/guest",
        json!({"tags": "administrator", "password": "guest"}),
    );
    ctl(&format!("set_vhost_limits '{of_vhost}'"));
    ctl(&format!("set_user_limits guest '{of_user}'"));
    drop(server);
    let (_server, api) = http::start(dir);
    assert_eq!(ctl("list_vhost_limits"), format!("| {of_vhost}"));
    assert_eq!(ctl("list_user_limits"), format!("| {of_user}"));
    // It needs a connection and a channel.
    put(api, "/queues/%2F/q", json!({"durable": true}));
    for list in ["list vhosts", "list users", "changes"] {
        let shown = answer_of(dir, &format!("{list} --json")).concat();
        assert!(
            shown.contains("name") || shown.contains("max_channels"),
            "{shown}"
        );
        assert!(!shown.contains(&u64::MAX.to_string()), "{shown}");
    }
    let exported = get(api, "/definitions");
    let limits =
        || ["/vhost-limits", "/user-limits"].map(|path| get(api, path)[0]["value"].to_string());
    let null = call(
        api,
        GUEST,
        "PUT",
        "/vhost-limits/%2F/max-queues",
        r#"{"value": null}"#,
    );
    assert_eq!(null.status, 400);
    for path in [
        "/vhost-limits/%2F/max-queues",
        "/user-limits/guest/max-channels",
    ] {
        assert_eq!(call(api, GUEST, "DELETE", path, "").status, 204);
    }
    assert_eq!(limits(), [r#"{"max-connections":-1}"#; 2]);
    ctl("clear_vhost_limits");
    ctl("clear_user_limits guest all");
    assert_eq!(limits(), ["null"; 2]);
    call(api, GUEST, "POST", "/definitions", &exported.to_string());
    assert_eq!(limits(), [of_vhost, of_user]);
}
