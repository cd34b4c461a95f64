//! The jobs of an operator, as requests of the HTTP API. Everything in a job grows with its size `n`.

use serde_json::{Map, Value, json};

pub struct OperatorJob {
    pub name: &'static str,
    /// The smaller `n`.
    pub size: usize,
    /// Not measured.
    pub setup: fn(usize) -> Vec<OperatorStep>,
    pub steps: fn(usize) -> Vec<OperatorStep>,
}

pub enum OperatorStep {
    Request {
        method: &'static str,
        path: String,
        body: String,
    },
    /// Declares a queue and sends messages to it.
    Fill {
        queue: &'static str,
        messages: usize,
    },
}

const fn job(
    name: &'static str,
    size: usize,
    setup: fn(usize) -> Vec<OperatorStep>,
    steps: fn(usize) -> Vec<OperatorStep>,
) -> OperatorJob {
    OperatorJob {
        name,
        size,
        setup,
        steps,
    }
}

pub const JOBS: &[OperatorJob] = &[
    job("import n queues", 2000, nothing, queues),
    job("list n queues", 2000, queues, |_| read("queues")),
    job("filter n queues with a look-ahead", 2000, queues, |_| {
        read("queues?page=1&use_regex=true&name=%5E(%3F!.*7)q")
    }),
    job("import n bindings", 2000, nothing, bindings),
    job("delete a queue with n bindings", 2000, bindings, |_| {
        delete("queues/%2F/q")
    }),
    job("delete an exchange with n bindings", 2000, bindings, |_| {
        delete("exchanges/%2F/x0")
    }),
    job(
        "delete a queue that n exchanges are bound to",
        2000,
        exchanges,
        |_| delete("queues/%2F/q"),
    ),
    job(
        "publish 50 times n headers to a binding with n criteria",
        400,
        headers_binding,
        publishes,
    ),
    job("set a policy for n queues", 2000, queues, |_| {
        vec![request("PUT", "policies/%2F/p", &policy(0, "q"))]
    }),
    job(
        "import n policies like `^q7\\.` over 10 n queues",
        30,
        |n| queues(10 * n),
        |n| import(json!({ "policies": each(n, |i| policy(i, &format!(r"^q{i}\."))) })),
    ),
    job(
        "import n policies like `q7\\.` over 10 n queues",
        30,
        |n| queues(10 * n),
        |n| import(json!({ "policies": each(n, |i| policy(i, &format!(r"q{i}\."))) })),
    ),
    job(
        "set n policies in turn over 10 n queues",
        30,
        |n| queues(10 * n),
        |n| {
            let set = |i| {
                request(
                    "PUT",
                    &format!("policies/%2F/p{i}"),
                    &policy(i, &format!(r"^q{i}\.")),
                )
            };
            (0..n).map(set).collect()
        },
    ),
    job("import n tenants", 200, nothing, tenants),
    job("export n tenants", 200, tenants, |_| read("definitions")),
    job("list the virtual hosts of n tenants", 200, tenants, |_| {
        read("vhosts")
    }),
    job("list the permissions of n tenants", 200, tenants, |_| {
        read("permissions")
    }),
    job("list the bindings of n tenants", 200, tenants, |_| {
        read("bindings")
    }),
    job(
        "list the users without permissions among n tenants",
        200,
        tenants,
        |_| read("users/without-permissions"),
    ),
    job("delete the users of n tenants", 200, tenants, |n| {
        let users = each(n, |i| format!("u{i}").into());
        vec![request(
            "POST",
            "users/bulk-delete",
            &json!({ "users": users }),
        )]
    }),
    job(
        "import n topic permissions of one user",
        1000,
        exchanges,
        |n| {
            let permission = |i| topic_permission("/", "guest", &format!("x{i}"));
            import(json!({ "topic_permissions": each(n, permission) }))
        },
    ),
    job(
        "delete a virtual host with n queues",
        2000,
        |n| {
            import(
                json!({ "vhosts": [{ "name": "v" }], "queues": each(n, |i| queue("v", &format!("q{i}"))) }),
            )
        },
        |_| delete("vhosts/v"),
    ),
    job("purge n messages", 20_000, messages, |_| {
        delete("queues/%2F/full/contents")
    }),
    job("delete a queue with n messages", 20_000, messages, |_| {
        delete("queues/%2F/full")
    }),
    job("move n messages", 5000, messages, |_| {
        vec![request(
            "POST",
            "troika/messages/%2F/full/move",
            &json!({ "to": "q0.", "all": true }),
        )]
    }),
];

fn request(method: &'static str, path: &str, body: &Value) -> OperatorStep {
    OperatorStep::Request {
        method,
        path: format!("/api/{path}"),
        body: match body {
            Value::Null => String::new(),
            body => body.to_string(),
        },
    }
}

fn read(path: &str) -> Vec<OperatorStep> {
    vec![request("GET", path, &Value::Null)]
}

fn delete(path: &str) -> Vec<OperatorStep> {
    vec![request("DELETE", path, &Value::Null)]
}

fn import(definitions: Value) -> Vec<OperatorStep> {
    vec![request("POST", "definitions", &definitions)]
}

fn each(count: usize, object: impl Fn(usize) -> Value) -> Value {
    (0..count).map(object).collect()
}

fn nothing(_: usize) -> Vec<OperatorStep> {
    Vec::new()
}

fn queues(count: usize) -> Vec<OperatorStep> {
    import(json!({ "queues": each(count, |i| queue("/", &format!("q{i}."))) }))
}

fn messages(messages: usize) -> Vec<OperatorStep> {
    let (mut steps, queue) = (queues(1), "full");
    steps.push(OperatorStep::Fill { queue, messages });
    steps
}

/// Bindings from one exchange to one queue.
fn bindings(count: usize) -> Vec<OperatorStep> {
    import(json!({
        "queues": [queue("/", "q")],
        "exchanges": [exchange("x0", "topic")],
        "bindings": each(count, |i| binding("/", "x0", &format!("site.{i}.*"))),
    }))
}

/// Exchanges with a binding each to one queue.
fn exchanges(count: usize) -> Vec<OperatorStep> {
    import(json!({
        "queues": [queue("/", "q")],
        "exchanges": each(count, |i| exchange(&format!("x{i}"), "topic")),
        "bindings": each(count, |i| binding("/", &format!("x{i}"), "#")),
    }))
}

/// A tenant is a virtual host with a user, its permissions, a policy, a queue and a binding.
fn tenants(count: usize) -> Vec<OperatorStep> {
    let of_each = |object: fn(&str, &str) -> Value| {
        each(count, |i| object(&format!("v{i}"), &format!("u{i}")))
    };
    import(json!({
        "vhosts": of_each(|vhost, _| json!({ "name": vhost })),
        "users": of_each(|_, user| json!({ "name": user })),
        "permissions": of_each(|vhost, user| {
            json!({ "vhost": vhost, "user": user, "configure": "^q", "write": ".*", "read": ".*" })
        }),
        "topic_permissions": of_each(|vhost, user| topic_permission(vhost, user, "amq.topic")),
        "policies": of_each(|vhost, _| {
            json!({ "vhost": vhost, "name": "p", "pattern": "q$", "definition": { "max-length": 9 } })
        }),
        "queues": of_each(|vhost, _| queue(vhost, "q")),
        "bindings": of_each(|vhost, _| binding(vhost, "amq.topic", "#")),
    }))
}

fn headers(count: usize) -> Map<String, Value> {
    (0..count).map(|i| (format!("h{i}"), true.into())).collect()
}

fn headers_binding(count: usize) -> Vec<OperatorStep> {
    let mut binding = binding("/", "x0", "");
    binding["arguments"] = headers(count).into();
    import(json!({
        "queues": [queue("/", "q")],
        "exchanges": [exchange("x0", "headers")],
        "bindings": [binding],
    }))
}

fn publishes(count: usize) -> Vec<OperatorStep> {
    let message = json!({
        "routing_key": "",
        "properties": { "headers": headers(count) },
        "payload": "",
        "payload_encoding": "string",
    });
    let publish = |_| request("POST", "exchanges/%2F/x0/publish", &message);
    (0..50).map(publish).collect()
}

fn queue(vhost: &str, name: &str) -> Value {
    json!({ "vhost": vhost, "name": name })
}

fn exchange(name: &str, kind: &str) -> Value {
    json!({ "vhost": "/", "name": name, "type": kind })
}

fn binding(vhost: &str, source: &str, key: &str) -> Value {
    json!({
        "vhost": vhost,
        "source": source,
        "destination": "q",
        "destination_type": "queue",
        "routing_key": key,
    })
}

fn policy(number: usize, pattern: &str) -> Value {
    json!({
        "vhost": "/",
        "name": format!("p{number}"),
        "pattern": pattern,
        "definition": { "max-length": 9 },
    })
}

fn topic_permission(vhost: &str, user: &str, exchange: &str) -> Value {
    json!({ "vhost": vhost, "user": user, "exchange": exchange, "write": "^a", "read": "^b" })
}
