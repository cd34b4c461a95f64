//! STOMP in ActiveMQ's dialect, and over WebSocket in RabbitMQ's.

mod speaker;

use super::openwire::{LONG_DELAY, SHORT_DELAY};
use super::{RandomClient, RecordedWire};
use crate::attempt::{Attempt, MAIN_VHOST, Named, Nature, RightTo, TOPICS};
use crate::chance::{ABSENT_USER, Chance, DESTINATIONS, SUBSCRIPTION};
use crate::interface::Interface;
use crate::tested_server::{PASSWORD, TestedServer};

const UPGRADE: &str = "GET /ws HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
                       Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n";

pub struct StompActor {
    wire: RecordedWire,
    is_rabbitmq: bool,
    /// The start of a frame of WebSocket.
    undecoded: Vec<u8>,
    /// The start of a frame of STOMP.
    unread: Vec<u8>,
    answer: Option<bool>,
    subscriptions: Vec<(String, String)>,
    unsettled: Vec<String>,
}

/// In ActiveMQ's dialect.
pub fn path(parts: &[Named]) -> String {
    let path = |part: &Named| match part {
        Named::Queue(name) | Named::Group(name) => format!("/queue/{name}"),
        Named::Topic(name) => format!("/topic/{name}"),
        Named::TemporaryQueue(name) => format!("/remote-temp-queue/{name}"),
        Named::TemporaryTopic(name) => format!("/remote-temp-topic/{name}"),
        Named::Exchange(name, None) => format!("/exchange/{name}"),
        Named::Exchange(name, Some(key)) => format!("/exchange/{name}/{key}"),
    };
    Vec::from_iter(parts.iter().map(path)).join(",")
}

impl StompActor {
    pub fn open(server: &TestedServer, interface: Interface, user: &str, id: &str) -> StompActor {
        let mut actor = StompActor {
            wire: RecordedWire::connect(server.address(interface)),
            is_rabbitmq: interface == Interface::WebStomp,
            undecoded: Vec::new(),
            unread: Vec::new(),
            answer: None,
            subscriptions: Vec::new(),
            unsettled: Vec::new(),
        };
        if actor.is_rabbitmq {
            actor.wire.send(UPGRADE.as_bytes());
            while !actor.wire.received.ends_with(b"\r\n\r\n") {
                assert!(!actor.wire.read_next().is_empty(), "no WebSocket");
            }
        }
        let login = [("login", user), ("passcode", PASSWORD), ("client-id", id)];
        let headers = [&login[..], &[("accept-version", "1.2")]].concat();
        if !actor.ask("CONNECT", &headers, "") {
            actor.wire.close();
        }
        actor
    }

    pub fn ask(&mut self, command: &str, headers: &[(&str, &str)], body: &str) -> bool {
        let receipt = (command != "CONNECT").then_some(("receipt", "r"));
        self.answer = None;
        self.tell(command, &[headers, receipt.as_slice()].concat(), body);
        self.wait(|actor| actor.answer.is_some());
        self.answer == Some(true)
    }

    fn tell(&mut self, command: &str, headers: &[(&str, &str)], body: &str) {
        let mut frame = format!("{command}\n");
        for (name, value) in headers {
            frame += &format!("{name}:{}\n", value.replace(':', "\\c"));
        }
        let mut frame = format!("{frame}\n{body}\0").into_bytes();
        if self.is_rabbitmq {
            // A binary frame whose mask changes nothing.
            let length = match frame.len() {
                short @ ..126 => vec![0x80 | short as u8],
                middle @ ..65_536 => [&[0xfe][..], &(middle as u16).to_be_bytes()].concat(),
                long => [&[0xff][..], &(long as u64).to_be_bytes()].concat(),
            };
            frame = [&[0x82][..], &length, &[0; 4], &frame].concat();
        }
        self.wire.send(&frame);
    }

    /// A destination, and the objects that it means for a sender or a subscriber.
    fn destination(&self, verb: RightTo, chance: &mut Chance) -> (String, Vec<Named>) {
        let (queue, exchange) = (chance.queue(MAIN_VHOST), chance.exchange());
        let key = match verb {
            RightTo::Read => chance.binding_key(),
            _ => chance.pick(&DESTINATIONS).to_owned(),
        };
        let existing = match verb {
            RightTo::Read => Named::Queue(queue.clone()),
            _ => Named::keyed("", &queue),
        };
        let dot = chance.pick(&[".", "%2E"]);
        // RabbitMQ knows only the escape of a slash.
        let escaped = match self.is_rabbitmq {
            true => queue.replace('/', "%2F"),
            false => queue.replace('%', "%25").replace('.', dot),
        };
        match (chance.below(8), self.is_rabbitmq) {
            (0, _) | (2, true) if !exchange.is_empty() => {
                let parts = vec![Named::keyed(&exchange, &key)];
                (path(&parts), parts)
            }
            (1, _) => {
                let prefix = chance.pick(&["amq/queue", "reply-queue"]);
                (format!("/{prefix}/{escaped}"), vec![existing])
            }
            (3 | 4, true) => (format!("/topic/{key}"), vec![Named::keyed(TOPICS, &key)]),
            (_, true) => (format!("/queue/{escaped}"), vec![existing]),
            (_, false) => {
                let parts = chance.destination(if verb == RightTo::Read { 3 } else { 20 });
                (path(&parts), parts)
            }
        }
    }

    fn send(&mut self, chance: &mut Chance) -> Attempt {
        let ((destination, to), body) = (self.destination(RightTo::Write, chance), chance.body());
        let transaction = format!("t{}", chance.number());
        let (kind, header, nature) = match chance.below(10) {
            0 => ("send with a short delay", SHORT_DELAY, Some(Nature::Delays)),
            1 => ("schedule", LONG_DELAY, None),
            2 => ("send", ("JMSXUserID", ABSENT_USER), None),
            3 => ("send", ("user-id", ABSENT_USER), None),
            4 => ("send and commit", ("transaction", &*transaction), None),
            5 => {
                let header = ("reply-to", "/temp-queue/late.public");
                ("send a request", header, Some(Nature::MakesTemporary))
            }
            _ => ("send", ("priority", "4"), None),
        };
        let headers = [
            ("destination", &*destination),
            ("persistent", "true"),
            header,
        ];
        let is_accepted = match kind {
            "send and commit" => {
                let is_sent = self.ask("BEGIN", &[header], "") && self.ask("SEND", &headers, &body);
                self.ask("COMMIT", &[header], "") && is_sent
            }
            _ => self.ask("SEND", &headers, &body),
        };
        Attempt::new(kind, (headers, &body), is_accepted)
            .sends(body, to)
            .with(nature)
    }

    fn subscribe(&mut self, chance: &mut Chance) -> Attempt {
        let (mut destination, mut from) = self.destination(RightTo::Read, chance);
        let (queue, target) = (chance.known_queue(), chance.exchange());
        let (id, mut nature) = (format!("s{}", chance.number()), None);
        let (kind, mut headers) = match (chance.below(10), self.is_rabbitmq) {
            (0, _) => {
                let exclusive = ("exclusive", chance.pick(&["true", "false"]));
                (
                    "subscribe with a queue's name",
                    vec![("x-queue-name", &*queue), exclusive],
                )
            }
            (1, _) => {
                let header = ("x-dead-letter-exchange", &*target);
                ("subscribe with dead letters", vec![header])
            }
            (2 | 3, true) => {
                let headers = vec![
                    ("id", SUBSCRIPTION),
                    ("durable", "true"),
                    ("auto-delete", "false"),
                ];
                ("subscribe durably", headers)
            }
            (2 | 3, false) => {
                from = vec![Named::Topic(chance.pick(&DESTINATIONS).into())];
                destination = path(&from);
                (
                    "subscribe durably",
                    vec![("activemq.subscriptionName", SUBSCRIPTION)],
                )
            }
            (4, false) => ("browse", vec![("browser", "true")]),
            (5, false) => {
                (destination, from) = (path(&[chance.advisory()]), Vec::new());
                nature = Some(Nature::Surveys);
                ("watch advisories", Vec::new())
            }
            (6, false) => {
                (destination, from) = ("/temp-queue/late.private".into(), Vec::new());
                nature = Some(Nature::MakesTemporary);
                ("subscribe to a temporary queue", Vec::new())
            }
            _ => ("subscribe", Vec::new()),
        };
        let ack = chance.pick(&["auto", "client-individual"]);
        headers.extend([("destination", &*destination), ("id", &id), ("ack", ack)]);
        let is_accepted = self.ask("SUBSCRIBE", &headers, "");
        let attempt = Attempt::new(kind, headers, is_accepted);
        self.subscriptions
            .extend(is_accepted.then_some((id, destination)));
        attempt
            .needs(RightTo::Read, from)
            .with([Nature::Subscribes])
            .with(nature)
    }

    fn unsubscribe(&mut self, chance: &mut Chance) -> Attempt {
        let unknown = (
            SUBSCRIPTION.to_owned(),
            self.destination(RightTo::Read, chance).0,
        );
        let (id, destination) = self.subscriptions.pop().unwrap_or(unknown);
        let queue = chance.known_queue();
        let mut headers = vec![("id", &*id), ("destination", &destination)];
        match chance.below(4) {
            0 => headers.extend([("durable", "true"), ("x-queue-name", &queue)]),
            1 => headers.push(("durable", "true")),
            _ => headers.push(("activemq.subscriptionName", SUBSCRIPTION)),
        }
        Attempt::new(
            "unsubscribe",
            &headers,
            self.ask("UNSUBSCRIBE", &headers, ""),
        )
    }

    fn settle(&mut self, chance: &mut Chance) -> Attempt {
        let Some(id) = self.unsettled.pop() else {
            return self.subscribe(chance);
        };
        let command = chance.pick(&["ACK", "NACK"]);
        let headers = [("id", &*id), ("requeue", "false")];
        Attempt::new(command, (), self.ask(command, &headers, ""))
    }

    /// Takes the payloads of WebSocket's complete frames.
    fn decode(&mut self) {
        while let [first, length, rest @ ..] = &self.undecoded[..] {
            let (start, length) = match (length, rest) {
                (126, [a, b, ..]) => (4, usize::from(u16::from_be_bytes([*a, *b]))),
                (127, [_, _, _, _, a, b, c, d, ..]) => {
                    (10, u32::from_be_bytes([*a, *b, *c, *d]) as usize)
                }
                (126.., _) => return,
                (short, _) => (2, usize::from(*short)),
            };
            let Some(payload) = self.undecoded.get(start..start + length) else {
                return;
            };
            match first & 0x0f {
                8 => self.wire.close(),
                9.. => {}
                _ => self.unread.extend_from_slice(payload),
            }
            self.undecoded.drain(..start + length);
        }
    }

    /// Handles the first unread frame, if it is complete.
    fn take_frame(&mut self) -> Option<()> {
        let head_end = self.unread.windows(2).position(|pair| pair == b"\n\n")?;
        let head = String::from_utf8_lossy(&self.unread[..head_end]).into_owned();
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
        let rest = &self.unread[head_end + 2..];
        let length = match header("content-length:") {
            Some(length) => length.parse().ok().filter(|length| *length < rest.len())?,
            None => rest.iter().position(|byte| *byte == 0)?,
        };
        match head.trim_start().lines().next() {
            Some("MESSAGE") => {
                // In ActiveMQ's dialect, `user-id` is a property like any other.
                let user_id = header("user-id:").filter(|_| self.is_rabbitmq);
                for user in [header("JMSXUserID:"), user_id].into_iter().flatten() {
                    self.wire.vouch(&rest[..length], user.as_bytes());
                }
                self.unsettled
                    .extend(header("ack:").map(|id| id.replace("\\c", ":")));
            }
            Some("ERROR") => {
                self.answer = Some(false);
                if self.is_rabbitmq {
                    self.wire.close();
                }
            }
            _ => self.answer = Some(true),
        }
        self.unread.drain(..head_end + 2 + length + 1);
        Some(())
    }
}

impl RandomClient for StompActor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        match chance.below(12) {
            0..5 => self.send(chance),
            5..8 => self.subscribe(chance),
            8..10 => self.settle(chance),
            _ => self.unsubscribe(chance),
        }
    }

    fn digest(&mut self, bytes: &[u8]) {
        if self.is_rabbitmq {
            self.undecoded.extend_from_slice(bytes);
            self.decode();
        } else {
            self.unread.extend_from_slice(bytes);
        }
        while self.take_frame().is_some() {}
    }
}
