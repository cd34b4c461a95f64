//! The answers of a server with objects of every kind are those that its OpenAPI description has.
//!
//! The check is stricter than JSON Schema: a field that the schema does not name is wrong, too.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde_json::{Map, Value, json};

use crate::amqp10_clients::client::{BlockingAmqp10, password};
use crate::control::done;
use crate::holding_consumer::{HoldingConsumer, listener};
use crate::http::{GUEST, call, start};
use crate::stream_objects::WITH_STREAMS;
use crate::stream_objects::client::BlockingStream;
use crate::waiting::dial;

/// They make the objects that are read afterwards: method, route, and body.
const CHANGES: &str = r#"
PUT /queues/{vhost}/{queue} {"durable":true,"arguments":{"x-queue-type":"quorum","x-dead-letter-exchange":"","x-dead-letter-routing-key":"n"}}
POST /definitions/{vhost} {"queues":[{"name":"n","durable":true},{"name":"s","durable":true,"arguments":{"x-queue-type":"stream"}}],"exchanges":[{"name":"amq.x","type":"direct"}]}
POST /troika/definitions/{vhost}/preview {"queues":[{"name":"new"}],"exchanges":[{"name":"amq.x","type":"direct"}]}
POST /troika/definitions/{vhost}/plan {"queues":[{"name":"new"}]}
POST /troika/definitions/{vhost}/apply {"queues":[{"name":"n","arguments":{"x-max-length":999}}]}
PUT /exchanges/{vhost}/{exchange} {"type":"topic"}
POST /bindings/{vhost}/e/{source}/{kind}/{destination} {"routing_key":"k"}
PUT /policies/{vhost}/{name} {"pattern":"^s","definition":{"max-age":"1D"}}
PUT /operator-policies/{vhost}/{name} {"pattern":"^q","definition":{"max-length":99,"history":"1h"}}
PUT /global-parameters/{name} {"value":[1]}
PUT /parameters/vhost-limits/{vhost}/limits {"value":{"max-queues":99}}
PUT /parameters/shovel/{vhost}/{name} {"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}}
PUT /parameters/federation-upstream/{vhost}/{name} {"value":{"uri":"amqp://","exchange":"far"}}
POST /troika/bridges/{vhost}/{kind}/{name}/test {"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}}
PUT /exchanges/{vhost}/federated {"type":"topic"}
PUT /policies/{vhost}/federated {"pattern":"^federated","definition":{"federation-upstream":"n"}}
PUT /user-limits/{user}/max-channels {"value":99}
PUT /topic-permissions/{vhost}/{user} {"exchange":"x","write":".*","read":".*"}
PUT /queues/{vhost}/mqtt-subscription-nqos1 {"durable":true}
POST /bindings/{vhost}/e/amq.topic/q/mqtt-subscription-nqos1 {"routing_key":"f"}
PUT /troika/topics/{vhost}/t {"queues":2}
PUT /troika/groups/{vhost}/{name} {"retries":2}
POST /troika/groups/{vhost}/{name}/reset {"topic":"t","start":"first"}
POST /exchanges/{vhost}/{exchange}/publish {"routing_key":"k","properties":{"headers":{"a":1}},"payload":"a","payload_encoding":"string"}
POST /exchanges/{vhost}/{exchange}/publish {"routing_key":"k","properties":{},"payload":"a","payload_encoding":"string"}
POST /exchanges/{vhost}/{exchange}/publish {"routing_key":"k","properties":{},"payload":"a","payload_encoding":"string"}
POST /queues/{vhost}/{queue}/get {"ackmode":"reject_requeue_false","count":2,"encoding":"auto"}
POST /troika/explain/{vhost} {"destination":"x","key":"k","expected":"n"}
POST /troika/explain/{vhost} {"destination":"t"}
POST /troika/history/{vhost}/{name}/preview {"since_ms":0}
POST /troika/history/{vhost}/{name}/replay {"since_ms":0,"selector":"a = 2"}
POST /troika/policies/{vhost}/preview {"name":"p","pattern":".","definition":{"max-length":1},"priority":9}
POST /troika/session {}
POST /login username=guest&password=guest
"#;

/// After everything was read.
const LAST_CHANGES: &str = r#"
POST /troika/messages/{vhost}/{name}/count {}
POST /troika/messages/{vhost}/{name}/resend/{row} {}
POST /troika/dead-letters/{vhost}/{name}/retry {"limit":1}
POST /troika/messages/{vhost}/{name}/move {"to":"q","limit":1}
POST /troika/messages/{vhost}/{name}/delete {"all":true}
POST /troika/scheduled/cancel {"all":true}
DELETE /troika/mqtt/retained/{vhost}/{topic} {}
"#;

struct DescribedApi {
    address: SocketAddr,
    description: Value,
    /// As a part of a path.
    connection: String,
    /// Operations that have answered with a body of their type.
    answered: BTreeSet<(String, String)>,
}

impl DescribedApi {
    fn named(&self, route: &str) -> String {
        let channel = format!("{}%20(1)", self.connection);
        let part = |part| match part {
            "{vhost}" => "%2F",
            "{node}" => "rabbit@localhost",
            "{kind}" if route.starts_with("/troika/bridges") => "shovel",
            "{queue}" if route.contains("/stream") => "s",
            "{kind}" | "{queue}" | "{destination}" => "q",
            "{exchange}" | "{source}" => "x",
            "{user}" | "{username}" => "guest",
            "{connection}" => &self.connection,
            "{channel}" => &channel,
            "{properties}" => "k",
            "{component}" => "operator_policy",
            "{within}" | "{port}" | "{number}" => "1",
            "{row}" => "@0",
            "{unit}" => "weeks",
            "{name}" if route.starts_with("/troika/topics") => "t",
            "{name}" if route.starts_with("/troika/history") => "q",
            part if part.starts_with('{') => "n",
            part => part,
        };
        route.split('/').map(part).collect::<Vec<_>>().join("/")
    }

    /// Makes a request, checks its answer, and returns the status.
    fn check(&mut self, method: &str, route: &str, query: &str, body: &str) -> u16 {
        let path = self.named(route) + query;
        let reply = call(self.address, GUEST, method, &path, body);
        let Some(media_type) = reply.header("content-type") else {
            return reply.status;
        };
        let operation = &self.description["paths"][route][method.to_lowercase()];
        let response = &operation["responses"][format!("{}XX", reply.status / 100)];
        let schema = &response["content"][media_type]["schema"];
        let context = format!("{method} {path}: {} {}", reply.status, reply.body);
        assert!(
            schema.is_object(),
            "{media_type} is not described: {context}"
        );
        if media_type == "application/json" {
            assert_eq!(self.validate(schema, &reply.json()), Ok(()), "{context}");
        }
        let body_schema = &operation["requestBody"]["content"]["application/json"]["schema"];
        if body_schema["$ref"].is_string() {
            let body = serde_json::from_str(body).unwrap();
            assert_eq!(self.validate(body_schema, &body), Ok(()), "{context}");
        }
        if reply.status == 200 {
            let operation = (method.to_lowercase(), route.to_owned());
            self.answered.insert(operation);
        }
        reply.status
    }

    fn change(&mut self, lines: &str) {
        for line in lines.trim().lines() {
            let [method, route, body] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                panic!("{line}");
            };
            assert!(self.check(method, route, "", body) < 300, "{line}");
        }
    }

    /// The schema with the keywords of the one that it refers to.
    fn resolved(&self, schema: &Value) -> Map<String, Value> {
        let mut own = schema.as_object().cloned().unwrap_or_default();
        let Some(Value::String(reference)) = own.remove("$ref") else {
            return own;
        };
        let target = self.description.pointer(&reference[1..]);
        let mut joined = self.resolved(target.unwrap_or_else(|| panic!("no {reference}")));
        for (keyword, value) in own {
            match (joined.entry(keyword).or_insert(Value::Null), value) {
                (Value::Object(fields), Value::Object(more)) => fields.extend(more),
                (Value::Array(items), Value::Array(more)) => items.extend(more),
                (other, value) => *other = value,
            }
        }
        joined
    }

    /// The error begins with the path of the wrong value.
    fn validate(&self, schema: &Value, value: &Value) -> Result<(), String> {
        let schema = self.resolved(schema);
        for (keyword, rule) in &schema {
            let list = rule
                .as_array()
                .map_or(std::slice::from_ref(rule), Vec::as_slice);
            let items = value.as_array().map_or(&[][..], Vec::as_slice);
            let is_valid = match keyword.as_str() {
                "type" => list.iter().any(|name| has_type(value, name)),
                "const" | "enum" => list.contains(value),
                "required" => list
                    .iter()
                    .all(|name| value.get(name.as_str().unwrap()).is_some()),
                "maxItems" => Some(items.len() as u64) <= rule.as_u64(),
                "minItems" => Some(items.len() as u64) >= rule.as_u64(),
                "anyOf" | "oneOf" => {
                    let results = list.iter().map(|choice| self.validate(choice, value));
                    let errors: Vec<_> = results.filter_map(Result::err).collect();
                    match list.len() - errors.len() {
                        0 => return Err(errors.join(", or")),
                        fitting => fitting == 1 || keyword == "anyOf",
                    }
                }
                "items" => items
                    .iter()
                    .try_for_each(|item| self.validate(rule, item))
                    .map(|()| true)?,
                "properties" | "additionalProperties" | "description" | "default" => true,
                other => panic!("no check for {other}"),
            };
            if !is_valid {
                return Err(format!(" {value} does not have {keyword} {rule}"));
            }
        }
        let named = schema.get("properties");
        for (name, field) in value.as_object().into_iter().flatten() {
            let others = schema.get("additionalProperties");
            let rule = named.and_then(|named| named.get(name));
            match rule.or(others.filter(|others| **others != false)) {
                Some(rule) => self
                    .validate(rule, field)
                    .map_err(|error| format!(".{name}{error}"))?,
                None if named.is_some() => return Err(format!(".{name} is not described")),
                None => {}
            }
        }
        Ok(())
    }

    /// The operations with this method that answer with a body.
    fn routes(&self, method: &str) -> Vec<String> {
        let paths = self.description["paths"].as_object().unwrap().iter();
        let found =
            paths.filter(|(_, item)| item[method]["responses"]["2XX"]["content"].is_object());
        found.map(|(route, _)| route.clone()).collect()
    }
}

fn has_type(value: &Value, name: &Value) -> bool {
    match name.as_str().unwrap() {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "string" => value.is_string(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        other => panic!("no type {other}"),
    }
}

#[test]
fn answers_are_as_described() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("troika.toml"), WITH_STREAMS).unwrap();
    let (_server, address) = start(dir.path());
    let mut api = DescribedApi {
        address,
        description: call(address, "", "GET", "/openapi.json", "").json(),
        connection: String::new(),
        answered: BTreeSet::new(),
    };
    api.change(CHANGES);
    done(dir.path(), "send mqtt://n --retain --body a");
    done(dir.path(), "backup copy");
    let _consumer = HoldingConsumer::hold(dir.path(), "q", 1);
    let connections = call(address, GUEST, "GET", "/connections", "").json();
    let mut connections = connections.as_array().unwrap().iter();
    let consuming = connections.find(|one| one["channels"] == 1).unwrap();
    let name = consuming["name"].as_str().unwrap();
    api.connection = name.replace(' ', "%20").replace('>', "%3E");
    // The stream of events never ends.
    for route in api
        .routes("get")
        .iter()
        .filter(|route| *route != "/troika/events")
    {
        for query in ["", "?page=1&text=a&lengths_age=10&lengths_incr=5"] {
            api.check("GET", route, query, "");
        }
    }
    assert_eq!(api.check("GET", "/troika/timelines", "?id=a", ""), 200);
    let to_hash = r#"{"password": "a password"}"#;
    assert_eq!(api.check("POST", "/auth/hash_password", "", to_hash), 200);
    let with_channels = api.connection.clone();
    let stream = dial(listener(dir.path(), "amqp"));
    let mut client = BlockingAmqp10::log_in(stream, password("guest", "guest")).unwrap();
    client.send_and_receive("of-sessions");
    let connections = call(address, GUEST, "GET", "/connections", "").json();
    let mut connections = connections.as_array().unwrap().iter();
    let with_sessions = connections
        .find(|one| one["protocol"] == "AMQP 1-0")
        .unwrap();
    let name = with_sessions["name"].as_str().unwrap();
    api.connection = name.replace(' ', "%20").replace('>', "%3E");
    for route in [
        "/connections/{connection}",
        "/connections/{connection}/sessions",
    ] {
        assert_eq!(api.check("GET", route, "", ""), 200);
    }
    let mut streaming = BlockingStream::guest(dir.path(), "c");
    streaming.publish("s", "p", 2);
    streaming.subscribe("s", &[("a", "b")]);
    streaming.store_offset("s", "n", 1);
    let connections = call(address, GUEST, "GET", "/stream/connections", "").json();
    let name = connections[0]["name"].as_str().unwrap();
    api.connection = name.replace(' ', "%20").replace('>', "%3E");
    for route in api.routes("get").iter().filter(|it| it.contains("/stream")) {
        assert_eq!(api.check("GET", route, "", ""), 200, "{route}");
    }
    api.connection = with_channels;
    api.change(LAST_CHANGES);
    done(dir.path(), "rabbitmqctl set_vm_memory_high_watermark 0");
    api.check("GET", "/health/checks/alarms", "", "");
    api.check("GET", "/troika/diagnosis", "", "");
    let mut unseen = Vec::new();
    for method in ["get", "post"] {
        let routes = api.routes(method).into_iter();
        let operations = routes.map(|route| (method.to_owned(), route));
        let operations = operations.filter(|operation| !api.answered.contains(operation));
        unseen.extend(operations.map(|(_, route)| route));
    }
    let expected = [
        // They have failed, with the same type.
        "/health/checks/port-listener/{port}",
        "/health/checks/protocol-listener/{protocols}",
        // The same operations with a virtual host have answered.
        "/all-configuration",
        "/definitions",
        "/troika/definitions/preview",
        "/troika/definitions/plan",
        "/troika/definitions/apply",
        // A single node answers 204.
        "/troika/cluster",
        // No JSON.
        "/troika/events",
        "/troika/control",
    ];
    assert_eq!(
        BTreeSet::from_iter(unseen),
        expected.map(str::to_owned).into()
    );

    let user = json!({ "$ref": "#/components/schemas/RabbitIdentity" });
    for (wrong, error) in [
        (
            json!({ "name": 1, "tags": [], "is_internal_user": true }),
            ".name 1 does not have type",
        ),
        (
            json!({ "name": "", "tags": [], "is_internal_user": true, "x": 1 }),
            ".x is not described",
        ),
        (json!({ "name": "", "tags": [] }), "does not have required"),
    ] {
        let found = api.validate(&user, &wrong).unwrap_err();
        assert!(found.contains(error), "{found}");
    }
}
