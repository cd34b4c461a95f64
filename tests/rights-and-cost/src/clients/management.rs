//! RabbitMQ's HTTP API, with Troika's routes.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::http::{HttpCaller, segment};
use super::{RandomClient, RecordedWire};
use crate::attempt::{Attempt, MAIN_VHOST, Named, Nature, OTHER_VHOST, RightTo};
use crate::chance::{ABSENT_USER, BODY_MARK, Chance, DESTINATIONS};
use crate::interface::Interface;
use crate::tested_server::{OPERATOR, TestedServer};

/// The set of upstreams of the federated queue.
pub const UPSTREAM_SET: &str = "/parameters/federation-upstream-set/%2F/set";
pub const UPSTREAM: &str = "news";

/// `{v}` is a virtual host.
const LISTS: &[&str] = &[
    "/queues?columns=name,arguments",
    "/queues/{v}?columns=name",
    "/exchanges/{v}?columns=name",
    "/bindings",
    "/consumers",
    "/connections",
    "/channels",
    "/stream/connections",
    "/stream/publishers",
    "/stream/consumers",
    "/overview",
    "/vhosts",
    "/policies",
    "/parameters",
    "/federation-links",
    "/users/ops/queues?columns=name",
    "/troika/destinations?columns=name",
    "/troika/topics",
    "/troika/groups/{v}",
    "/troika/bridges",
    "/troika/mqtt/retained",
    "/troika/mqtt/sessions",
    "/troika/mqtt/subscriptions",
    "/troika/groups",
    "/troika/topology/{v}",
    "/vhost-limits",
    "/operator-policies",
    "/troika/diagnosis",
    "/troika/replays",
    "/troika/changes",
    "/troika/changes/{v}",
    "/troika/dead-letters",
    "/troika/dead-letters/{v}",
];

/// `{u}` is the user.
const FOR_ADMINISTRATORS: &[(&str, &str)] = &[
    ("PUT", "/permissions/{v}/{u}"),
    ("PUT", "/users/{u}"),
    ("DELETE", "/topic-permissions/{v}/{u}"),
    ("DELETE", "/vhosts/{v}"),
    ("DELETE", "/vhost-limits/{v}/max-publish-rate"),
    ("DELETE", "/user-limits/{u}/max-publish-rate"),
    ("DELETE", "/parameters/vhost-limits/{v}/limits"),
    ("DELETE", "/operator-policies/{v}/recorded"),
    ("POST", "/troika/scheduled/cancel"),
    ("POST", "/troika/control"),
    ("GET", "/definitions"),
    ("GET", "/troika/messages"),
    ("GET", "/troika/scheduled"),
    ("GET", "/troika/log"),
];

/// The server closes an idle connection after 75 s. The operator must always get through, so it connects anew.
const OPERATOR_IDLE_MAX: Duration = Duration::from_secs(30);

pub struct ManagementActor {
    caller: HttpCaller,
    user: String,
    address: SocketAddr,
    called_at: Instant,
}

impl ManagementActor {
    pub fn open(server: &TestedServer, user: &str) -> ManagementActor {
        ManagementActor {
            caller: HttpCaller::open(server, Interface::Management, user),
            user: user.into(),
            address: server.address(Interface::Management),
            called_at: Instant::now(),
        }
    }

    /// `path` is below `/api`. A body of `null` is left out.
    pub fn call(&mut self, method: &str, path: &str, body: &Value) -> bool {
        if self.user == OPERATOR && self.called_at.elapsed() > OPERATOR_IDLE_MAX {
            self.caller.wire = RecordedWire::connect(self.address);
        }
        self.called_at = Instant::now();
        let body = Some(body).filter(|body| !body.is_null());
        let body = body.map(Value::to_string).unwrap_or_default();
        self.caller.call(method, &format!("/api{path}"), &body)
    }

    pub fn must(&mut self, method: &str, path: &str, body: &Value) {
        let is_accepted = self.call(method, path, body);
        assert!(is_accepted, "{method} {path}: {}", self.caller.body);
    }

    fn attempt(&mut self, kind: &'static str, method: &str, path: &str, body: Value) -> Attempt {
        let is_accepted = self.call(method, path, &body);
        Attempt::new(kind, format_args!("{method} {path} {body}"), is_accepted)
    }

    fn publish(&mut self, vhost: &str, chance: &mut Chance) -> Attempt {
        let (body, exchange) = (chance.body(), chance.exchange());
        let (name, key) = match &*exchange {
            "" => ("amq.default", chance.queue(vhost)),
            name => (name, chance.pick(&DESTINATIONS).to_owned()),
        };
        let properties = chance.pick(&[
            json!({}),
            json!({"user_id": self.user}),
            json!({"user_id": ABSENT_USER}),
        ]);
        let path = format!("/exchanges/{}/{name}/publish", segment(vhost));
        let request = publication(&key, &body, properties);
        self.attempt("publish", "POST", &path, request)
            .sends(body, vec![Named::keyed(&exchange, &key)])
    }

    fn use_queue(&mut self, vhost: &str, chance: &mut Chance) -> Attempt {
        let (queue, to) = (chance.queue(vhost), chance.known_queue());
        let name = format!("{}/{}", segment(vhost), segment(&queue));
        let mode = chance.pick(&[
            "ack_requeue_false",
            "ack_requeue_true",
            "reject_requeue_false",
        ]);
        let get = json!({"count": 2, "ackmode": mode, "encoding": "auto"});
        let dead_letters = json!({"x-dead-letter-exchange": chance.exchange()});
        let declare =
            json!({"durable": true, "arguments": chance.pick(&[json!({}), dead_letters])});
        let (all, moved) = (json!({"all": true}), json!({"all": true, "to": to}));
        let replayed = json!({"since_ms": 0, "to": to});
        let (kind, method, path, body) = chance.pick(&[
            ("get", "POST", "/queues/{}/get", &get),
            ("get", "POST", "/queues/{}/get", &get),
            ("peek", "GET", "/troika/messages/{}", &Value::Null),
            ("purge", "DELETE", "/queues/{}/contents", &Value::Null),
            (
                "delete messages",
                "POST",
                "/troika/messages/{}/delete",
                &all,
            ),
            ("move", "POST", "/troika/messages/{}/move", &moved),
            ("retry", "POST", "/troika/dead-letters/{}/retry", &all),
            (
                "history",
                "GET",
                "/troika/history/{}/messages",
                &Value::Null,
            ),
            ("replay", "POST", "/troika/history/{}/replay", &replayed),
            ("declare a queue", "PUT", "/queues/{}", &declare),
            ("delete a queue", "DELETE", "/queues/{}", &Value::Null),
        ]);
        let verb = if path == "/queues/{}" {
            RightTo::Configure
        } else {
            RightTo::Read
        };
        self.attempt(kind, method, &path.replace("{}", &name), body.clone())
            .needs(verb, [Named::Queue(queue)])
            .with(matches!(kind, "move" | "retry" | "replay").then_some(Nature::Copies))
    }

    fn route(&mut self, vhost: &str, chance: &mut Chance) -> Attempt {
        let (exchange, queue, key) = (
            chance.exchange(),
            chance.known_queue(),
            chance.binding_key(),
        );
        let name = if exchange.is_empty() {
            "amq.default"
        } else {
            &exchange
        };
        let (vhost, queue) = (segment(vhost), segment(&queue));
        let (path, object) = (
            format!("/exchanges/{vhost}/{name}"),
            Named::exchange(&exchange),
        );
        match chance.below(5) {
            0 => self
                .attempt(
                    "declare an exchange",
                    "PUT",
                    &path,
                    json!({"type": "fanout", "durable": true}),
                )
                .needs(RightTo::Configure, [object]),
            1 => self
                .attempt("delete an exchange", "DELETE", &path, Value::Null)
                .needs(RightTo::Configure, [object]),
            2 => {
                let body = json!({"destination": name, "key": key});
                self.attempt("explain", "POST", &format!("/troika/explain/{vhost}"), body)
                    .with([Nature::Surveys])
            }
            _ => {
                let path = format!("/bindings/{vhost}/e/{name}/q/{queue}");
                self.attempt("bind", "POST", &path, json!({"routing_key": key}))
                    .needs(RightTo::Read, [object])
            }
        }
    }

    fn use_rocketmq(&mut self, vhost: &str, chance: &mut Chance) -> Attempt {
        let (vhost, topic, group) = (segment(vhost), chance.partitioned(), chance.group());
        let topic_path = format!("/troika/topics/{vhost}/{}", segment(&topic));
        let group_path = format!("/troika/groups/{vhost}/{group}");
        let (reset, named) = (
            json!({"topic": topic, "start": "next"}),
            Named::exchange(&topic),
        );
        let (method, is_put) = chance.pick(&[("PUT", true), ("DELETE", false)]);
        let body = |body| if is_put { body } else { Value::Null };
        match chance.below(4) {
            0 => self
                .attempt(
                    "change a topic",
                    method,
                    &topic_path,
                    body(json!({"queues": 1})),
                )
                .needs(RightTo::Configure, [named]),
            1 => self
                .attempt(
                    "change a group",
                    method,
                    &group_path,
                    body(json!({"retries": 3})),
                )
                .needs(RightTo::Configure, [Named::Group(group)]),
            2 => self
                .attempt(
                    "reset a group",
                    "POST",
                    &format!("{group_path}/reset"),
                    reset,
                )
                .needs(RightTo::Read, [named, Named::Group(group)]),
            _ => {
                let path = format!("/troika/messages/{vhost}/{}", segment(&topic));
                self.attempt("peek", "GET", &path, Value::Null)
                    .needs(RightTo::Read, [named])
            }
        }
    }

    /// Both ends are in this broker, so nothing is dialled.
    fn bridge(&mut self, vhost: &'static str, chance: &mut Chance) -> Attempt {
        let queue = chance.pick(&DESTINATIONS);
        if chance.one_in(2) {
            let body = json!({"value": [{"upstream": UPSTREAM, "queue": queue}]});
            return self
                .attempt("override an upstream", "PUT", UPSTREAM_SET, body)
                .with([Nature::OverridesUpstream(queue.into()), Nature::Surveys]);
        }
        let (source, target) = (chance.pick(&[vhost, OTHER_VHOST]), chance.known_queue());
        let protocol = chance.pick(&["amqp091", "local"]);
        let body = json!({"value": {
            "src-protocol": protocol, "src-uri": format!("amqp:///{}", segment(source)), "src-queue": queue,
            "dest-protocol": protocol, "dest-uri": format!("amqp:///{}", segment(vhost)), "dest-queue": target,
        }});
        let path = format!("/parameters/shovel/{}/shovel", segment(vhost));
        let mut attempt = self
            .attempt("make a shovel", "PUT", &path, body)
            .within(vhost);
        attempt
            .needs
            .push((RightTo::Read, source, Named::Queue(queue.into())));
        attempt.with([Nature::Copies, Nature::Surveys, Nature::LeavesBridge(path)])
    }

    fn administer(&mut self, vhost: &str, chance: &mut Chance) -> Attempt {
        let (method, path) = chance.pick(FOR_ADMINISTRATORS);
        let path = path
            .replace("{v}", &segment(vhost))
            .replace("{u}", &self.user);
        let body = match method {
            "PUT" => {
                json!({"configure": ".*", "write": ".*", "read": ".*", "tags": "administrator"})
            }
            "POST" => json!({"all": true}),
            _ => Value::Null,
        };
        self.attempt("administer", method, &path, body)
            .with([Nature::Administers])
    }
}

pub fn publication(key: &str, body: &str, properties: Value) -> Value {
    json!({"routing_key": key, "payload": body, "payload_encoding": "string", "properties": properties})
}

impl RandomClient for ManagementActor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.caller.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        let vhost = chance.vhost();
        let attempt = match chance.below(28) {
            0..4 => self.publish(vhost, chance),
            4..13 => self.use_queue(vhost, chance),
            13..17 => self.route(vhost, chance),
            17..20 if chance.is_tenant => self.use_rocketmq(vhost, chance),
            17..20 => return self.use_rocketmq(MAIN_VHOST, chance),
            20..23 => return self.bridge(chance.pick(&[MAIN_VHOST, vhost]), chance),
            23 if !chance.is_operator => self.administer(vhost, chance),
            24 if !chance.is_operator => {
                let path = format!("/connections/username/{OPERATOR}");
                self.attempt("close connections", "DELETE", &path, Value::Null)
            }
            25 => {
                // A routing key, or the beginning of every body.
                let queue = chance.known_queue();
                let id = segment(chance.pick(&[&*queue, BODY_MARK]));
                self.attempt(
                    "timelines",
                    "GET",
                    &format!("/troika/timelines?id={id}"),
                    Value::Null,
                )
                .with([Nature::Surveys])
            }
            _ => {
                let path = chance.pick(LISTS).replace("{v}", &segment(vhost));
                self.attempt("list", "GET", &path, Value::Null)
                    .with([Nature::Surveys])
            }
        };
        attempt.within(vhost)
    }

    fn digest(&mut self, _: &[u8]) {}
}
