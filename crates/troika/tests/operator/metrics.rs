//! The metrics for Prometheus: their format, the names that dashboards query, and the probes.
//! `tests/conformance/python/metrics.py` has the real Prometheus scrape them.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::control::{done, json};
use crate::holding_consumer::HoldingConsumer;
use crate::http::{GUEST, Reply, call, send};
use crate::server::OperatorServer;
use crate::waiting::until;

/// Names and types of the metrics of RabbitMQ 4.3.6. Those that do not exist here are left out.
const RABBITMQ: &str = include_str!("rabbitmq-4.3.6-metrics.txt");

/// What RabbitMQ's dashboards `RabbitMQ-Overview` and `RabbitMQ-Quorum-Queues-Raft` query, with the
/// labels that they select or show.
const DASHBOARDS: &[&str] = &[
    "rabbitmq_build_info rabbitmq_version erlang_version",
    "rabbitmq_channels",
    "rabbitmq_channels_closed_total",
    "rabbitmq_channels_opened_total",
    "rabbitmq_connections",
    "rabbitmq_connections_closed_total",
    "rabbitmq_connections_opened_total",
    "rabbitmq_disk_space_available_bytes",
    "rabbitmq_disk_space_available_limit_bytes",
    "rabbitmq_erlang_uptime_seconds",
    "rabbitmq_global_consumers protocol",
    "rabbitmq_global_messages_acknowledged_total protocol queue_type",
    "rabbitmq_global_messages_confirmed_total protocol",
    "rabbitmq_global_messages_delivered_consume_auto_ack_total protocol queue_type",
    "rabbitmq_global_messages_delivered_consume_manual_ack_total protocol queue_type",
    "rabbitmq_global_messages_delivered_get_auto_ack_total protocol queue_type",
    "rabbitmq_global_messages_delivered_get_manual_ack_total protocol queue_type",
    "rabbitmq_global_messages_delivered_total protocol queue_type",
    "rabbitmq_global_messages_get_empty_total protocol queue_type",
    "rabbitmq_global_messages_received_confirm_total protocol",
    "rabbitmq_global_messages_received_total protocol",
    "rabbitmq_global_messages_redelivered_total protocol queue_type",
    "rabbitmq_global_messages_routed_total protocol",
    "rabbitmq_global_messages_unroutable_dropped_total protocol",
    "rabbitmq_global_messages_unroutable_returned_total protocol",
    "rabbitmq_global_publishers protocol",
    "rabbitmq_identity_info rabbitmq_node rabbitmq_cluster rabbitmq_endpoint",
    "rabbitmq_message_size_bytes_bucket protocol le",
    "rabbitmq_message_size_bytes_count protocol",
    "rabbitmq_message_size_bytes_sum protocol",
    "rabbitmq_process_max_fds",
    "rabbitmq_process_open_fds",
    "rabbitmq_process_resident_memory_bytes",
    "rabbitmq_queue_messages_ready",
    "rabbitmq_queue_messages_unacked",
    "rabbitmq_queues",
    "rabbitmq_queues_created_total",
    "rabbitmq_queues_declared_total",
    "rabbitmq_queues_deleted_total",
    "rabbitmq_raft_commit_index",
    "rabbitmq_raft_commit_latency_seconds",
    "rabbitmq_raft_last_written_index",
    "rabbitmq_raft_snapshot_index",
    "rabbitmq_raft_term",
    "rabbitmq_resident_memory_limit_bytes",
];

/// Counters after [`publish`], as series.
const COUNTED: &[(&str, f64)] = &[
    ("rabbitmq_queues", 2.0),
    ("rabbitmq_queue_messages_ready", 3.0),
    ("rabbitmq_queue_messages_published_total", 4.0),
    (
        r#"rabbitmq_global_messages_received_total{protocol="amqp091"}"#,
        5.0,
    ),
    (
        r#"rabbitmq_global_messages_routed_total{protocol="amqp091"}"#,
        4.0,
    ),
    (
        r#"rabbitmq_global_messages_delivered_total{protocol="amqp091",queue_type="rabbit_classic_queue"}"#,
        1.0,
    ),
    (
        r#"rabbitmq_global_messages_received_total{protocol="openwire"}"#,
        0.0,
    ),
    (
        r#"rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="100.0"}"#,
        4.0,
    ),
    (
        r#"rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="1000.0"}"#,
        5.0,
    ),
    (
        r#"rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="+Inf"}"#,
        5.0,
    ),
    (
        r#"rabbitmq_message_size_bytes_sum{protocol="amqp091"}"#,
        504.0,
    ),
    ("rabbitmq_alarms_memory_used_watermark", 0.0),
];

/// A server, its HTTP API and its metrics.
fn start(dir: &Path) -> (OperatorServer, SocketAddr, SocketAddr) {
    let mut server = OperatorServer::start(dir, "log", &[]);
    let line = server.line();
    let address = |listener: &str| {
        let found = line
            .split_whitespace()
            .find_map(|word| word.strip_prefix(listener));
        let found = found.unwrap_or_else(|| panic!("{line:?} {}", server.log()));
        found.parse().unwrap()
    };
    let (api, metrics) = (address("management="), address("metrics="));
    (server, api, metrics)
}

/// HTTP 1.0, so that the body comes without the lengths of its pieces.
fn get(at: SocketAddr, path: &str) -> Reply {
    send(at, format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())
}

/// Publishes four short messages and a long one, one of them without a destination, and gets one.
fn publish(api: SocketAddr) {
    for queue in ["orders", "a%22b%5Cc"] {
        assert_eq!(
            call(api, GUEST, "PUT", &format!("/queues/%2F/{queue}"), "{}").status,
            201
        );
    }
    let long = "x".repeat(500);
    for (key, payload) in [
        ("orders", "a"),
        ("orders", "b"),
        ("orders", "c"),
        ("orders", &*long),
        ("nowhere", "d"),
    ] {
        let body = serde_json::json!({
            "properties": {}, "routing_key": key, "payload": payload, "payload_encoding": "string",
        });
        let path = "/exchanges/%2F/amq.default/publish";
        assert_eq!(
            call(api, GUEST, "POST", path, &body.to_string()).status,
            200
        );
    }
    let get = r#"{"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}"#;
    assert_eq!(
        call(api, GUEST, "POST", "/queues/%2F/orders/get", get).status,
        200
    );
}

/// A page with the rules of the format checked: every sample belongs to the metric before it, and
/// metrics and series are unique.
struct Samples {
    /// With their types.
    metrics: BTreeMap<String, String>,
    series: BTreeMap<String, f64>,
}

impl Samples {
    fn get(at: SocketAddr, path: &str) -> Samples {
        let page = get(at, path);
        assert_eq!(page.status, 200, "{path}: {}", page.body);
        assert!(
            page.head
                .contains("content-type: text/plain; version=0.0.4"),
            "{}",
            page.head
        );
        let mut found = Samples {
            metrics: BTreeMap::new(),
            series: BTreeMap::new(),
        };
        let mut metric = ("", "");
        for line in page.body.lines() {
            if let Some(kind) = line.strip_prefix("# TYPE ") {
                metric = kind.split_once(' ').unwrap();
            } else if let Some(help) = line.strip_prefix("# HELP ") {
                let (name, help) = help.split_once(' ').unwrap();
                assert_eq!(name, metric.0, "{path}");
                assert!(!help.is_empty(), "{path}: {name}");
                let earlier = found.metrics.insert(name.to_owned(), metric.1.to_owned());
                assert_eq!(earlier, None, "{path}: {name}");
            } else {
                let (series, value) = line.rsplit_once(' ').unwrap();
                let name = series.split('{').next().unwrap();
                let suffix = name.strip_prefix(metric.0);
                let is_part = match metric.1 {
                    "histogram" => ["_bucket", "_sum", "_count"].contains(&suffix.unwrap_or("")),
                    _ => suffix == Some(""),
                };
                assert!(is_part, "{path}: {line} after {}", metric.0);
                let value: f64 = value.parse().unwrap();
                assert!(value >= 0.0, "{path}: {line}");
                assert_eq!(
                    found.series.insert(series.to_owned(), value),
                    None,
                    "{path}: {line}"
                );
            }
        }
        found
    }

    fn has(&self, name: &str, labels: &[&str]) -> bool {
        self.series.keys().any(|series| {
            let (found, given) = series.split_once('{').unwrap_or((series, ""));
            let has_label = |label: &&str| given.contains(&format!("{label}=\""));
            found == name && labels.iter().all(has_label)
        })
    }
}

#[test]
fn dashboards_of_rabbitmq_find_their_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api, metrics) = start(dir.path());
    publish(api);
    for (path, endpoint) in [
        ("/metrics", "aggregated"),
        ("/metrics/per-object", "per-object"),
    ] {
        let page = Samples::get(metrics, path);
        for wanted in DASHBOARDS {
            let mut words = wanted.split(' ');
            let name = words.next().unwrap();
            assert!(
                page.has(name, &words.collect::<Vec<_>>()),
                "{wanted} in {path}"
            );
        }
        let endpoint = format!("rabbitmq_endpoint=\"{endpoint}\"");
        assert!(
            page.series.keys().any(|series| series.contains(&endpoint)),
            "{endpoint}"
        );
    }
    let page = Samples::get(metrics, "/metrics");
    for (series, expected) in COUNTED {
        assert_eq!(page.series.get(*series), Some(expected), "{series}");
    }
    for name in [
        "process_resident_memory_bytes",
        "process_open_fds",
        "raft_commit_index",
    ] {
        assert!(page.series[&format!("rabbitmq_{name}")] > 0.0, "{name}");
    }
}

#[test]
fn metrics_have_the_names_and_types_of_rabbitmq() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, _, metrics) = start(dir.path());
    let described = RABBITMQ.lines().map(|line| line.split_once(' ').unwrap());
    let described: BTreeMap<&str, &str> = described.collect();
    let page = Samples::get(metrics, "/metrics/per-object").metrics;
    let shared = page
        .iter()
        .filter(|(name, _)| name.starts_with("rabbitmq_"));
    let shared: BTreeMap<&str, &str> = shared.map(|(name, text)| (&**name, &**text)).collect();
    assert_eq!(shared, described);
}

#[test]
fn a_request_selects_families_and_queues() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api, metrics) = start(dir.path());
    publish(api);
    let ready = r#"rabbitmq_detailed_queue_messages_ready{vhost="/",queue="orders"}"#;
    let escaped = r#"rabbitmq_detailed_queue_messages_ready{vhost="/",queue="a\"b\\c"}"#;
    let page = |query: &str| Samples::get(metrics, &format!("/metrics/detailed{query}"));
    let all = page("?family=queue_coarse_metrics&family=exchange_bindings");
    assert_eq!((all.series[ready], all.series[escaped]), (3.0, 0.0));
    assert!(all.has(
        "rabbitmq_cluster_exchange_bindings",
        &["vhost", "exchange", "type"]
    ));
    assert!(all.has(
        "rabbitmq_detailed_queue_info",
        &["queue_type", "membership"]
    ));
    assert!(!all.has("rabbitmq_detailed_queue_consumers", &[]));
    let some = page("?family=queue_coarse_metrics&queue=%5Eord&vhost=%2F");
    assert!(some.series.contains_key(ready) && !some.series.contains_key(escaped));
    let none = page("?family=queue_coarse_metrics&vhost=none");
    assert!(!none.series.contains_key(ready));
    assert_eq!(page("").metrics.len(), 2, "only what identifies the node");
    assert_eq!(get(metrics, "/metrics/detailed?queue=(").status, 400);
    assert_eq!(get(metrics, "/metrics/other").status, 404);
    let memory = Samples::get(metrics, "/metrics/memory-breakdown");
    assert!(memory.series["rabbitmq_memory_other_system_bytes"] > 0.0);
}

/// Names in `deploy` that no page has would be panels without data, and alerts that never fire.
#[test]
fn the_dashboard_and_the_alerts_use_names_that_exist() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api, metrics) = start(dir.path());
    publish(api);
    let families = "family=queue_coarse_metrics&family=queue_consumer_count&family=age_metrics";
    let pages = [
        "/metrics",
        &format!("/metrics/detailed?{families}"),
        "/metrics/rocketmq",
        "/metrics/bridges",
    ];
    let pages = pages.map(|path| Samples::get(metrics, path).metrics);
    let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy");
    let mut count = 0;
    for file in ["grafana/troika.json", "prometheus/alerts.yml"] {
        let text = fs::read_to_string(deploy.join(file)).unwrap();
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        // The scenario `cluster prometheus` checks the dashboard's row about a cluster, and this label.
        let words = words.filter(|word| {
            !word.starts_with("troika_cluster_") && *word != "rabbitmq_cluster_permanent_id"
        });
        let prefixes = ["rabbitmq_", "troika_", "rocketmq_"];
        for name in words.filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix))) {
            let name = name.strip_suffix("_bucket").unwrap_or(name);
            assert!(
                pages.iter().any(|names| names.contains_key(name)),
                "{name} in {file}"
            );
            count += 1;
        }
    }
    assert!(count > 40, "{count} names");
}

#[test]
fn other_exporters_names_are_on_pages_of_their_own() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api, metrics) = start(dir.path());
    publish(api);
    let page = Samples::get(metrics, "/metrics/activemq");
    let queue = r#"{brokerName="localhost",destinationType="Queue",destinationName="orders"}"#;
    for (series, expected) in [
        (format!("org_apache_activemq_Broker_QueueSize{queue}"), 3.0),
        (
            format!("org_apache_activemq_Broker_DequeueCount{queue}"),
            1.0,
        ),
        (
            r#"activemq_queue_queue_size{destination="orders"}"#.into(),
            3.0,
        ),
        (
            r#"activemq_queue_consumer_count{destination="orders"}"#.into(),
            0.0,
        ),
        ("activemq_message_total".into(), 3.0),
    ] {
        assert_eq!(page.series.get(&series), Some(&expected), "{series}");
    }
    let mut declare = Command::new(env!("CARGO_BIN_EXE_troika"));
    declare.args(["topic", "declare", "ledger", "--data-dir", "data"]);
    let declared = declare.current_dir(dir.path()).output().unwrap();
    assert!(declared.status.success(), "{declared:?}");
    let page = Samples::get(metrics, "/metrics/rocketmq");
    let place = r#"cluster="DefaultCluster",broker="broker-a""#;
    for series in [
        format!(r#"rocketmq_producer_offset{{{place},topic="ledger"}}"#),
        format!("rocketmq_broker_tps{{{place}}}"),
    ] {
        assert_eq!(page.series.get(&series), Some(&0.0), "{series}");
    }
}

#[test]
fn a_hole_is_not_consumed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, _, metrics) = start(dir);
    for words in [
        "topic declare events --queues 1",
        "group declare billing",
        "send events --body read",
        "group reset billing events --to next",
        "send events --body unread",
        "backup copy",
        "topic delete events",
        "restore copy --topic events",
    ] {
        done(dir, words);
    }
    let page = Samples::get(metrics, "/metrics/rocketmq");
    let labels = r#"{cluster="DefaultCluster",broker="broker-a",topic="events",group="billing"}"#;
    let value = |name: &str| page.series[&format!("rocketmq_consumer_{name}{labels}")];
    assert_eq!(value("offset"), 1.0);
    assert!((0.001..1000.0).contains(&value("tps")), "{}", value("tps"));
}

fn declare(api: SocketAddr, queue: &str, arguments: Value) {
    let body = json!({"durable": true, "arguments": arguments}).to_string();
    let reply = call(api, GUEST, "PUT", &format!("/queues/%2F/{queue}"), &body);
    assert_eq!(reply.status, 201, "{}", reply.body);
}

fn send_to(api: SocketAddr, queue: &str, mut properties: Value) {
    properties["delivery_mode"] = json!(2);
    let body = json!({"properties": properties, "routing_key": queue, "payload": "x", "payload_encoding": "string"});
    let reply = call(
        api,
        GUEST,
        "POST",
        "/exchanges/%2F/amq.default/publish",
        &body.to_string(),
    );
    assert_eq!(reply.json()["routed"], true);
}

/// The arguments of a queue whose dead letters go to another one.
fn dead_letters_to(queue: &str, ttl_ms: Option<u64>) -> Value {
    let mut arguments = json!({"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue});
    if let Some(ttl_ms) = ttl_ms {
        arguments["x-message-ttl"] = json!(ttl_ms);
    }
    arguments
}

#[test]
fn the_age_is_that_of_the_oldest_waiting_message() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api, metrics) = start(dir);
    let value = |at, series: &str| Samples::get(at, "/metrics/per-object").series[series];
    let age = |at, queue: &str| {
        value(
            at,
            &format!(r#"troika_queue_oldest_age_seconds{{vhost="/",queue="{queue}"}}"#),
        )
    };
    let longest = |at, kind: &str| {
        Samples::get(at, "/metrics").series
            [&format!(r#"troika_longest_wait_seconds{{kind="{kind}"}}"#)]
    };
    let row =
        |api, queue: &str| call(api, GUEST, "GET", &format!("/queues/%2F/{queue}"), "").json();

    declare(api, "work", dead_letters_to("retry", None));
    declare(api, "retry", dead_letters_to("work", Some(3_600_000)));
    declare(api, "events", json!({"x-queue-type": "stream"}));
    declare(api, "ranked", json!({"x-max-priority": 9}));
    declare(api, "held", json!({}));
    for queue in ["events", "held", "retry"] {
        send_to(api, queue, json!({"timestamp": 300}));
    }
    let holder = HoldingConsumer::hold(dir, "held", 1);
    for words in [
        "topic declare orders --queues 1",
        "group declare billing",
        "group reset billing orders --to next",
        "send orders --body unread",
    ] {
        done(dir, words);
    }
    until("the group's message is old", || {
        longest(metrics, "group") >= 1.0
    });
    assert!(json(dir, "list groups")[0]["oldest_age_seconds"].as_u64() >= Some(1));
    assert!(age(metrics, "retry") >= 1.0);
    assert_eq!([age(metrics, "held"), longest(metrics, "queue")], [0.0; 2]);
    assert_eq!(row(api, "held")["head_message_timestamp"], 300);
    assert_eq!(
        row(api, "work").get("head_message_timestamp"),
        Some(&Value::Null)
    );

    drop(holder);
    until("the message has returned", || {
        row(api, "held")["messages_ready"] == 1
    });
    assert!(age(metrics, "held") >= 1.0 && longest(metrics, "queue") >= 1.0);

    send_to(api, "ranked", json!({"priority": 1, "timestamp": 100}));
    until("the low priority is old", || age(metrics, "ranked") >= 1.0);
    send_to(api, "ranked", json!({"priority": 8, "timestamp": 200}));
    assert!(row(api, "ranked")["oldest_age_seconds"].as_u64() >= Some(1));
    let listed = done(dir, "rabbitmqctl list_queues name head_message_timestamp");
    assert!(
        listed.contains("ranked\t200\n") && listed.contains("work\t\n"),
        "{listed}"
    );

    server.process.end();
    let (_server, _, metrics) = start(dir);
    assert!(
        age(metrics, "ranked") >= 1.0
            && longest(metrics, "queue") >= 2.0
            && longest(metrics, "group") >= 2.0
    );
    assert!(json(dir, "queue show held")["queue"]["oldest_age_seconds"].as_u64() >= Some(2));
    assert_eq!(
        value(
            metrics,
            r#"rabbitmq_queue_head_message_timestamp{vhost="/",queue="ranked"}"#
        ),
        200.0
    );
}

#[test]
fn retries_are_no_final_dead_letters() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api, metrics) = start(dir.path());
    let hour = Some(3_600_000);
    // Each queue has its target, its TTL, and the final dead letters that it will count.
    let queues = [
        ("work", "wait", None, 0.0),
        ("wait", "work", Some(1), 0.0),
        ("failing", "dead", None, 1.0),
        ("expiring", "dead", Some(1), 1.0),
        ("unattended", "failing", Some(1), 1.0),
        ("jobs.Retry", "failing", Some(1), 0.0),
        ("polled-delay", "failing", None, 1.0),
        ("idle", "parked", Some(1), 1.0),
        ("parked", "idle", hour, 0.0),
        ("tasks", "backoff", None, 1.0),
        ("backoff", "tasks", None, 0.0),
    ];
    declare(api, "dead", json!({"x-message-ttl": hour}));
    for (queue, target, ttl_ms, _) in queues {
        declare(api, queue, dead_letters_to(target, ttl_ms));
    }
    let take = |queue: &str, mode: &str| {
        send_to(api, queue, json!({}));
        let body = json!({"count": 1, "ackmode": mode, "encoding": "auto"}).to_string();
        let reply = call(
            api,
            GUEST,
            "POST",
            &format!("/queues/%2F/{queue}/get"),
            &body,
        );
        assert_eq!(reply.status, 200);
    };
    take("polled-delay", "ack_requeue_false");
    for queue in [
        "expiring",
        "unattended",
        "jobs.Retry",
        "polled-delay",
        "idle",
        "backoff",
    ] {
        send_to(api, queue, json!({"expiration": "1"}));
    }
    for queue in ["work", "failing", "tasks"] {
        take(queue, "reject_requeue_false");
    }
    until("all are dead-lettered", || {
        Samples::get(metrics, "/metrics").series["troika_queue_messages_dead_lettered_total"]
            == 10.0
    });
    let series = Samples::get(metrics, "/metrics/per-object").series;
    for (queue, .., count) in queues {
        let name = format!(r#"troika_queue_dead_letters_final_total{{vhost="/",queue="{queue}"}}"#);
        assert_eq!(series[&name], count, "{queue}");
    }
}

#[test]
fn probes_need_no_credentials() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api, metrics) = start(dir.path());
    for port in [api, metrics] {
        for probe in ["live", "ready"] {
            let found = get(port, &format!("/health/{probe}"));
            assert_eq!(
                (found.status, &*found.body),
                (200, r#"{"status":"ok"}"#),
                "{probe}"
            );
        }
    }
    // The API is not on the port without credentials.
    assert_eq!(get(metrics, "/api/overview").status, 404);
}

#[test]
fn drops_are_counted_by_reason_and_unexpected_ones_are_logged() {
    let dir = tempfile::tempdir().unwrap();
    let (mut server, api, metrics) = start(dir.path());
    let later = r#"{"type": "x-delayed-message", "arguments": {"x-delayed-type": "direct"}}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/exchanges/%2F/later", later).status,
        201
    );
    let message = serde_json::json!({
        "properties": {"headers": {"x-delay": 100}}, "routing_key": "k", "payload": "x", "payload_encoding": "string",
    });
    // A dead letter is held without the question whether it has a route.
    let queue = r#"{"arguments": {"x-message-ttl": 0, "x-dead-letter-exchange": "later"}}"#;
    assert_eq!(call(api, GUEST, "PUT", "/queues/%2F/k", queue).status, 201);
    call(
        api,
        GUEST,
        "POST",
        "/exchanges/%2F/amq.default/publish",
        &message.to_string(),
    );
    server.says("delayed messages were dropped: they reach no queue");
    let series = Samples::get(metrics, "/metrics").series;
    let dropped = |reason| series[&format!("troika_messages_dropped_total{{reason=\"{reason}\"}}")];
    assert_eq!(
        [dropped("delayed_unroutable"), dropped("purged")],
        [1.0, 0.0]
    );
    assert_eq!(series["troika_delayed_messages_waiting"], 0.0);
    server.process.end();
}

#[test]
fn matches_that_take_too_many_steps_are_counted_and_logged_once() {
    let dir = tempfile::tempdir().unwrap();
    let (mut server, api, metrics) = start(dir.path());
    let put = |path: &str, body: serde_json::Value| {
        let reply = call(api, GUEST, "PUT", path, &body.to_string());
        assert!(reply.status < 300, "{path}: {}", reply.body);
    };
    let (pattern, name) = (r"(a*)*(a*)*\1\2b", "a".repeat(40));
    let policy = serde_json::json!({"pattern": pattern, "definition": {"max-length": 9}});
    put("/policies/%2F/costly", policy);
    for last in ["1", "2"] {
        put(&format!("/queues/%2F/{name}{last}"), serde_json::json!({}));
    }
    put(
        "/permissions/%2F/guest",
        serde_json::json!({"configure": pattern, "write": "", "read": ""}),
    );
    let refused = call(api, GUEST, "PUT", &format!("/queues/%2F/{name}3"), "{}");
    assert!(refused.status >= 400, "{}", refused.body);
    server.says("a permission does not permit: its pattern takes too many steps");
    let log = server.log();
    let lines: Vec<_> = log
        .lines()
        .filter(|line| line.contains("a policy does not apply"))
        .collect();
    assert!(
        matches!(lines[..], [line] if line.contains("costly") && line.contains(&name)),
        "{log}"
    );
    let series = Samples::get(metrics, "/metrics").series;
    let count = |kind| series[&format!("troika_matches_given_up_total{{matcher=\"{kind}\"}}")];
    assert!(count("policy") >= 2.0 && count("permission") >= 1.0 && count("consumer") == 0.0);
    server.process.end();
}
