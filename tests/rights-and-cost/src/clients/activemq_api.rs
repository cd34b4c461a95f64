//! ActiveMQ's HTTP API: REST messaging, and Jolokia.

use serde_json::{Value, json};

use super::http::{HttpCaller, segment};
use super::openwire::LONG_DELAY;
use super::{RandomClient, RecordedWire};
use crate::attempt::{Attempt, MAIN_VHOST, Named, Nature, RightTo};
use crate::chance::{ABSENT_USER, Chance, DESTINATIONS};
use crate::interface::Interface;
use crate::tested_server::TestedServer;

const BROKER: &str = "org.apache.activemq:type=Broker,brokerName=localhost";

pub struct ActivemqApiActor(HttpCaller);

impl ActivemqApiActor {
    pub fn open(server: &TestedServer, user: &str) -> ActivemqApiActor {
        ActivemqApiActor(HttpCaller::open(server, Interface::ActivemqApi, user))
    }

    /// Sends with POST, and consumes with GET. The parts must be all queues, or all topics.
    pub fn message(&mut self, method: &str, parts: &[Named], query: &str, body: &str) -> bool {
        let kind = if matches!(parts[0], Named::Topic(_)) {
            "topic"
        } else {
            "queue"
        };
        let name = segment(&Vec::from_iter(parts.iter().map(Named::name)).join(","));
        (self.0).call(
            method,
            &format!("/api/message/{name}?type={kind}&{query}"),
            body,
        )
    }

    fn jolokia(&mut self, kind: &'static str, request: Value) -> Attempt {
        let is_answered = self.0.call("POST", "/api/jolokia", &request.to_string());
        let answer: Value = serde_json::from_str(&self.0.body).unwrap_or_default();
        Attempt::new(
            kind,
            format_args!("{request}"),
            is_answered && answer["status"] == 200,
        )
    }

    fn execute(&mut self, of: &str, operation: &'static str, arguments: Value) -> Attempt {
        let mbean = format!("{BROKER}{of}");
        let request =
            json!({"type": "exec", "mbean": mbean, "operation": operation, "arguments": arguments});
        self.jolokia(operation, request)
    }

    fn use_destination(&mut self, chance: &mut Chance) -> Attempt {
        let drawn = chance.destination(5);
        let kind = if matches!(drawn[0], Named::Topic(_)) {
            Named::Topic
        } else {
            Named::Queue
        };
        let parts = Vec::from_iter(drawn.iter().map(|part| kind(part.name().into())));
        if chance.one_in(2) {
            let is_accepted = self.message("GET", &parts, "readTimeout=0&oneShot=true", "");
            return Attempt::new("consume", &parts, is_accepted).needs(RightTo::Read, parts);
        }
        let (name, value) = chance.pick(&[("a", "b"), ("JMSXUserID", ABSENT_USER), LONG_DELAY]);
        let body = chance.body();
        let is_accepted = self.message("POST", &parts, &format!("{name}={value}"), &body);
        Attempt::new("send", (&parts, name, &body), is_accepted).sends(body, parts)
    }

    fn use_queue(&mut self, chance: &mut Chance) -> Attempt {
        let (name, target) = (chance.queue(MAIN_VHOST), chance.known_queue());
        let queue = format!(
            ",destinationType=Queue,destinationName={}",
            name.replace(':', "_")
        );
        let (operation, arguments) = match chance.below(7) {
            0 | 1 => ("browse", json!([])),
            2 => ("purge", json!([])),
            3 => ("removeMatchingMessages", json!([""])),
            4 => ("moveMatchingMessagesTo", json!(["", target])),
            5 => ("retryMessages", json!([])),
            _ => {
                let body = chance.body();
                let attempt = self.execute(&queue, "sendTextMessage", json!([body]));
                return attempt.sends(body, vec![Named::Queue(name)]);
            }
        };
        let copies = matches!(operation, "moveMatchingMessagesTo" | "retryMessages");
        self.execute(&queue, operation, arguments)
            .needs(RightTo::Read, [Named::Queue(name)])
            .with(copies.then_some(Nature::Copies))
    }

    fn use_broker(&mut self, chance: &mut Chance) -> Attempt {
        let scheduler = ",service=JobScheduler,name=JMS";
        let (queue, topic) = (chance.known_queue(), chance.pick(&DESTINATIONS));
        let read = |of: &str, attribute| {
            let mbean = format!("{BROKER}{of}");
            json!({"type": "read", "mbean": mbean, "attribute": attribute})
        };
        let attempt = match chance.below(9) {
            0 => self.execute("", "addQueue", json!([queue])),
            1 => self.execute("", "removeQueue", json!([queue])),
            2 => self.execute("", "removeTopic", json!([topic])),
            3 if !chance.is_operator => self
                .execute(scheduler, "removeAllJobs", json!([]))
                .with([Nature::Administers]),
            3 | 4 => self.jolokia("list", read(scheduler, "AllJobs")),
            5 => self.jolokia("list", read("", "InactiveDurableTopicSubscribers")),
            6 => self.jolokia(
                "list",
                json!({"type": "search", "mbean": format!("{BROKER},*")}),
            ),
            _ => {
                let page = chance.pick(&["queues", "topics", "subscribers"]);
                let is_accepted = self.0.call("GET", &format!("/admin/xml/{page}.jsp"), "");
                Attempt::new("list", page, is_accepted)
            }
        };
        attempt.with([Nature::Surveys])
    }
}

impl RandomClient for ActivemqApiActor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.0.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        match chance.below(3) {
            0 => self.use_destination(chance),
            1 => self.use_queue(chance),
            _ => self.use_broker(chance),
        }
    }

    fn digest(&mut self, _: &[u8]) {}
}
