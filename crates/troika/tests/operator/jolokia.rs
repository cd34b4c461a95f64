//! Jolokia's requests as its clients write them, their limits, and the operations of the broker.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::control::done;
use crate::holding_consumer::HoldingConsumer;
use crate::http::{send, start_at};
use crate::jms_producer::send_scheduled;
use crate::server::OperatorServer;
use crate::users::done_with_password;
use crate::waiting::dial;

const BROKER: &str = "org.apache.activemq:type=Broker,brokerName=localhost";
const ADMIN: &str = "admin:admin";

fn post(api: SocketAddr, login: &str, query: &str, request: &Value) -> Value {
    let (login, body) = (BASE64.encode(login), request.to_string());
    let request = format!(
        "POST /api/jolokia{query} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nOrigin: http://localhost\r\n\
         Authorization: Basic {login}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    send(api, request.as_bytes()).json()
}

fn queue(name: &str) -> String {
    format!("{BROKER},destinationType=Queue,destinationName={name}")
}

fn exec(operation: &str, name: &str) -> Value {
    json!({ "type": "exec", "mbean": BROKER, "operation": operation, "arguments": [name] })
}

fn declare(dir: &Path, count: usize) {
    let queues = (0..count).map(|number| json!({ "vhost": "/", "name": format!("q{number}") }));
    let definitions = json!({ "queues": queues.collect::<Value>() });
    fs::write(dir.join("file"), definitions.to_string()).unwrap();
    done(dir, "definitions import file");
}

#[test]
fn a_type_has_any_case_and_errors_can_be_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    declare(dir.path(), 1);
    let read = |query, attribute: Value, config: Value| {
        let request = json!({ "type": "READ", "mbean": queue("q0"), "attribute": attribute, "config": config });
        post(api, ADMIN, query, &request)
    };
    let one = read("", json!("QueueSize"), Value::Null);
    assert_eq!(
        (&one["value"], &one["request"]["type"]),
        (&json!(0), &json!("read"))
    );
    let both = || json!(["QueueSize", "Colour"]);
    let error =
        "ERROR: No such attribute: Colour (class javax.management.AttributeNotFoundException)";
    let ignored = json!({ "QueueSize": 0, "Colour": error });
    for (query, config, is_ignored) in [
        ("", json!({}), false),
        ("", json!({ "ignoreErrors": "true" }), true),
        ("", json!({ "ignoreErrors": true }), true),
        ("?ignoreErrors=1", json!({}), true),
        (
            "?ignoreErrors=true",
            json!({ "ignoreErrors": false }),
            false,
        ),
    ] {
        let answer = read(query, both(), config);
        match is_ignored {
            true => assert_eq!(answer["value"], ignored, "{query}"),
            false => assert_eq!(answer["status"], 404, "{query}"),
        }
    }
    assert_eq!(
        read("?ignoreErrors=true", json!("Colour"), Value::Null)["status"],
        404,
        "a single one"
    );
}

#[test]
fn a_list_has_its_path_and_depth() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    declare(dir.path(), 2);
    let list = |path: &str, depth: Value| {
        let request = json!({ "type": "list", "path": path, "config": { "maxDepth": depth } });
        post(api, ADMIN, "", &request)["value"].take()
    };
    let (domain, name) = (
        "org.apache.activemq",
        "brokerName=localhost,destinationName=q1,destinationType=Queue,type=Broker",
    );
    let all = list("", Value::Null);
    assert_eq!(all[domain][name]["attr"]["QueueSize"]["type"], "long");
    assert_eq!(list("", json!(0)), all);
    assert_eq!(list("", json!("1")), json!({ domain: "1" }));
    assert_eq!(list("", json!(2))[domain][name], "1");
    assert_eq!(list(domain, json!(2))[name]["attr"], "1");
    assert_eq!(list(domain, Value::Null), all[domain]);
    assert_eq!(
        list(&format!("{domain}/{name}/op"), Value::Null),
        all[domain][name]["op"]
    );
    assert_eq!(list(&format!("{domain}/a=b"), Value::Null), json!({}));
}

#[test]
fn work_and_answers_of_one_post_are_limited() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    declare(dir.path(), 500);
    let errors = |request: Value, count| -> Vec<String> {
        let answers = post(api, ADMIN, "", &vec![request; count].into());
        let answers = answers.as_array().unwrap().iter();
        answers
            .map(|answer| answer["error"].as_str().unwrap_or_default().to_owned())
            .collect()
    };
    let stars = format!("*:none={},*", "*".repeat(4000));
    let searched = errors(json!({ "type": "search", "mbean": stars }), 20);
    assert!(
        searched[0].is_empty() && searched[19].contains("too many MBeans"),
        "{searched:?}"
    );
    let read = errors(
        json!({ "type": "read", "mbean": BROKER, "attribute": "BrokerName" }),
        1000,
    );
    assert!(read.iter().all(String::is_empty));
}

/// They are those of an ActiveMQ client of the user, not those of an AMQP client or an operator.
#[test]
fn destinations_are_added_and_removed_with_the_rights_and_refusals_of_a_client() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start_at(dir, "activemq_api");
    done_with_password(dir, "user add ann --tags=management", "secret\n");
    done(dir, "permission set ann ^own .* .*");
    let run = |request: Value| post(api, "ann:secret", "", &request);
    let error = |operation, name| run(exec(operation, name))["error"].take();
    let size = json!({ "type": "read", "mbean": queue("own"), "attribute": "QueueSize" });
    let answers = run(json!([size, exec("addQueue", "own"), size]));
    assert_eq!([0, 1, 2].map(|at| &answers[at]["status"]), [404, 200, 200]);
    let refused = "java.lang.SecurityException : User ann is not authorized to";
    assert_eq!(
        error("addQueue", "other"),
        format!("{refused} create: queue://other")
    );
    assert_eq!(
        error("removeTopic", "news"),
        format!("{refused} remove: topic://news")
    );
    done(dir, "send queue://own --body held");
    let consumer = HoldingConsumer::hold(dir, "own", 1);
    assert_eq!(
        error("removeQueue", "own"),
        "javax.jms.JMSException : Destination: queue://own still has an active subscription"
    );
    drop(consumer);
    assert_eq!(error("addQueue", "own2"), Value::Null);
    assert_eq!(error("removeQueue", "own2,own3"), Value::Null);
    assert!(!done(dir, "list queues").contains("own2"));
}

#[test]
fn the_scheduler_shows_and_removes_only_jobs() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (server, at) = start_at(dir, "openwire");
    let repeating = [
        ("AMQ_SCHEDULED_PERIOD", "3600000"),
        ("AMQ_SCHEDULED_REPEAT", "3"),
    ];
    send_scheduled(at.port(), "reports", &repeating, 3, 10);
    drop(server);
    let (_server, api) = start_at(dir, "activemq_api");
    done_with_password(dir, "user add ann --tags=management", "secret\n");
    done(dir, "permission set ann .* .* .*");
    done(
        dir,
        "exchange declare later --type x-delayed-message --argument x-delayed-type=direct",
    );
    done(dir, "send later k --body x -H x-delay=60000");
    let read = |mbean: &Value| {
        let request = json!({ "type": "read", "mbean": mbean });
        post(api, ADMIN, "", &request)["value"].take()
    };
    let name = read(&json!(BROKER))["JMSJobScheduler"]["objectName"].take();
    let run = |login, operation: &str, arguments: Value| {
        let request = json!({ "type": "exec", "mbean": name, "operation": operation, "arguments": arguments });
        post(api, login, "", &request)
    };
    let (bean, first) = (read(&name), "ID:jobs-1:1:1:1");
    let (job, next) = (&bean["AllJobs"][first], &bean["NextScheduleTime"]);
    let expected = json!({
        "jobId": first, "cronEntry": "", "start": job["start"], "next": next,
        "delay": 0, "period": 3_600_000, "repeat": 3,
    });
    assert_eq!(
        (job, &bean["NextScheduleJobs"][first]),
        (&expected, &expected)
    );
    assert_eq!(bean["DelayedMessageCount"], 0);
    let listed = run("ann:secret", "getAllJobs", json!([next, next]));
    assert_eq!(listed["value"], bean["NextScheduleJobs"]);
    done(dir, "permission set ann .* .* ^other$");
    let listed = run("ann:secret", "getAllJobs", json!([next, next]));
    assert_eq!(listed["value"], json!({}));
    assert_eq!(run(ADMIN, "getExecutionCount", json!([first]))["value"], 0);

    let past = json!(["2001-01-01 00:00:00", "2002-01-01 00:00:00"]);
    for (login, operation, arguments, status, left) in [
        ("ann:secret", "removeAllJobs", json!([]), 403, 3),
        (ADMIN, "removeAllJobs", json!(["now", "later"]), 400, 3),
        (ADMIN, "removeAllJobs", past, 200, 3),
        (ADMIN, "removeJob", json!([""]), 200, 3),
        (ADMIN, "removeJob", json!(["ID:jobs-1:1:1:3"]), 200, 2),
    ] {
        assert_eq!(run(login, operation, arguments)["status"], status);
        assert_eq!(read(&name)["ScheduledMessageCount"], left, "{operation}");
    }
    run(ADMIN, "removeAllJobsAtScheduledTime", json!([next]));
    assert_eq!(read(&name)["AllJobs"][first], Value::Null);
    run(ADMIN, "removeAllJobs()", json!([]));
    assert_eq!(read(&name)["AllJobs"], json!({}));
    assert!(done(dir, "scheduled list").contains("later"));
    assert!(done(dir, "changes").contains("cancel scheduled messages"));
}

#[test]
fn temporary_topics_absent_subscribers_and_dead_letter_queues_have_their_values() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = OperatorServer::start(dir.path(), "log", &["--stomp-port", "0"]);
    let ready = server.line();
    let [stomp, api] = ["stomp=", "activemq_api="].map(|name| {
        let address = ready
            .split_whitespace()
            .find_map(|it| it.strip_prefix(name));
        address.unwrap().parse::<SocketAddr>().unwrap()
    });
    let mut client = BufReader::new(dial(stomp));
    for frame in [
        "CONNECT\naccept-version:1.1\nclient-id:c\n\n",
        "SUBSCRIBE\ndestination:/temp-topic/mine\nid:1\nreceipt:1\n\n",
        "SUBSCRIBE\ndestination:/topic/t\nid:2\nactivemq.subscriptionName:d\nselector:n = '1'\nreceipt:2\n\n",
        "UNSUBSCRIBE\nid:2\nreceipt:3\n\n",
        "SEND\ndestination:/topic/t\npersistent:true\nn:1\nreceipt:4\n\nx",
        "SEND\ndestination:/temp-topic/mine\n\nx",
    ] {
        write!(client.get_mut(), "{frame}\0").unwrap();
        let mut answer = Vec::new();
        client.read_until(0, &mut answer).unwrap();
        assert!(
            !String::from_utf8_lossy(&answer).contains("ERROR"),
            "{frame}"
        );
    }
    let read = |mbean: &str, attributes: &[&str]| {
        let request = json!({ "type": "read", "mbean": mbean, "attribute": attributes });
        let values = post(api, ADMIN, "", &request)["value"].take();
        Value::from_iter(attributes.iter().map(|name| values[name].clone()))
    };
    let only = |list: &str| {
        let names = read(BROKER, &[list])[0].take();
        assert_eq!(names.as_array().map(Vec::len), Some(1), "{list}: {names}");
        names[0]["objectName"].as_str().unwrap().to_owned()
    };
    let (topic, subscriber) = (only("TemporaryTopics"), only("TemporaryTopicSubscribers"));
    assert_eq!(
        read(&topic, &["EnqueueCount", "Subscriptions"]),
        json!([1, [{ "objectName": subscriber }]])
    );
    assert_eq!(
        read(
            &subscriber,
            &[
                "DestinationTopic",
                "DestinationQueue",
                "DestinationTemporary"
            ]
        ),
        json!([true, false, true])
    );
    assert_eq!(
        read(BROKER, &["TopicSubscribers", "TotalEnqueueCount"]),
        json!([[], 2])
    );
    assert_eq!(
        read(
            &only("InactiveDurableTopicSubscribers"),
            &["Selector", "EnqueueCounter", "DispatchedCounter"]
        ),
        json!(["convert_string_expressions:n = '1'", 1, 0])
    );

    // Only a user with the tag `monitoring` sees the connections of others.
    done_with_password(dir.path(), "user add ann --tags=management", "secret\n");
    done(dir.path(), "permission set ann .* .* .*");
    let search = json!({ "type": "search", "mbean": format!("{BROKER},connectionName=c,*") });
    let found = |login| {
        post(api, login, "", &search)["value"]
            .as_array()
            .map(Vec::len)
    };
    assert_eq!([ADMIN, "ann:secret"].map(found), [Some(1), Some(0)]);

    let arguments = json!({ "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed" });
    let queues = json!([
        { "vhost": "/", "name": "failed" },
        { "vhost": "/", "name": "work", "arguments": arguments },
    ]);
    fs::write(
        dir.path().join("file"),
        json!({ "queues": queues }).to_string(),
    )
    .unwrap();
    done(dir.path(), "definitions import file");
    assert_eq!(
        ["failed", "work"].map(|name| read(&queue(name), &["DLQ"])),
        [json!([true]), json!([false])]
    );
}
