//! A front end for tests with one command per line. It tests the reactor with real sockets,
//! independent of the real protocols.
//!
//! ```text
//! PUB q text     store text in q, created durable, or volatile if q begins with v → STORED
//! SUB q          deliver q without a limit, settled automatically → OK, MSG text …
//! HOLD q         deliver q and do not settle → OK, MSG text …
//! COUNT q        number of messages in q → COUNT n
//! FILL n         → n times x
//! PING           → PONG
//! SLOW           wait for a barrier before the next command → OK
//! WATCH          report the alarms, now and after each change → ALARM none, memory, disk, both
//! PEER           → address of the client and of the server
//! CERTIFICATE    → who the client is according to its TLS certificate
//! CLOSE how      now, sent, peer, grace, each after writing BYE
//! BOTH a, b      two commands at once
//! ```
//!
//! During an alarm, a session is blocked after its first publish, as in AMQP.

use std::collections::HashMap;
use std::io::BufRead;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, Destination, Exclusivity, IfDeleted, PublishCommand,
    StreamStart,
};
use broker::event::{self, Delivery, Event};
use broker::id::{Durability, Millis, NamespaceId, QueueId, SessionId, Token};
use broker::record::{Envelope, Record};
use broker::topology::{QueueSpec, TopologyChange, TopologyFact};
use declarations::activemq::object::JmsObject;
use formats::language::StoredLanguage;
use gateway::clock::Clocks;
use gateway::frontend::{Alarms, CloseMode, Context, Frontend, FrontendHooks, Peer};
use gateway::guard::{Rights, SessionCommand};
use gateway::operated::OperatedFrontend;

/// With more unsent bytes, commands are not executed.
const BACKPRESSURE_BYTES: usize = 256 << 10;

/// Counters for the tests.
#[derive(Clone, Default)]
pub struct FrontendProbe {
    pub unsent_max: Arc<AtomicUsize>,
    /// Largest number of bytes in one call of `received`.
    pub offered_max: Arc<AtomicUsize>,
    pub opened: Arc<AtomicUsize>,
    pub closed: Arc<AtomicUsize>,
}

#[derive(Default)]
pub struct LineFrontend {
    sessions: HashMap<SessionId, LineSession>,
    probe: FrontendProbe,
    alarms: Alarms,
}

#[derive(Default)]
struct LineSession {
    peer: Option<Peer>,
    next_token: u64,
    /// The next command waits for this answer.
    pending_reply: Option<(Token, LineReply)>,
    discards: bool,
    watches: bool,
    publishing_paused: bool,
}

/// What to send when the answer arrives.
enum LineReply {
    Ok,
    /// Nothing: the command is repeated.
    Again,
    /// The number of messages.
    Count,
}

impl LineFrontend {
    pub fn new(probe: FrontendProbe) -> LineFrontend {
        LineFrontend {
            probe,
            ..LineFrontend::default()
        }
    }

    /// `false`: the command must be repeated after an answer.
    fn command(&mut self, session: SessionId, line: &str, cx: &mut Context<'_>) -> bool {
        let state = self.sessions.get_mut(&session).expect("opened");
        state.next_token += 1;
        let token = Token(state.next_token);
        let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
        match verb {
            "PING" => send_word(session, "PONG", cx),
            "FILL" => {
                let count: usize = rest.parse().unwrap();
                let out = cx.connections.out(session);
                out.extend_from_slice(&b"x".repeat(count));
                out.push(b'\n');
                self.probe
                    .unsent_max
                    .fetch_max(cx.connections.unsent(session), Ordering::Relaxed);
            }
            // A second line would wait until most of the first answer is sent.
            "BOTH" => {
                let (first, second) = rest.split_once(", ").unwrap();
                return self.command(session, first, cx) && self.command(session, second, cx);
            }
            "PEER" => {
                let peer = state.peer.expect("opened");
                let ends = format!("{} to {}", peer.remote, peer.local);
                send_word(session, &ends, cx);
            }
            "CERTIFICATE" => {
                let identity = format!("{:?}", cx.connections.tls_identity(session));
                send_word(session, &identity, cx);
            }
            "SLOW" => {
                cx.commands.push(session, SessionCommand::Barrier { token });
                state.pending_reply = Some((token, LineReply::Ok));
            }
            "WATCH" => {
                state.watches = true;
                send_word(session, describe_alarms(self.alarms), cx);
            }
            "CLOSE" => {
                send_word(session, "BYE", cx);
                let closing = match rest {
                    "now" => CloseMode::Now,
                    "sent" => CloseMode::AfterFlush,
                    "peer" => CloseMode::AwaitPeer,
                    "grace" => CloseMode::Grace { limit_ms: 60_000 },
                    _ => CloseMode::Grace {
                        limit_ms: rest.parse().unwrap(),
                    },
                };
                cx.connections.close(session, closing);
                state.discards = true;
            }
            "PUB" | "SUB" | "HOLD" | "COUNT" => {
                let (queue, text) = rest.split_once(' ').unwrap_or((rest, ""));
                let Some(id) = cx
                    .topology
                    .scope(NamespaceId::DEFAULT)
                    .queue(queue)
                    .map(|queue| queue.id)
                else {
                    let change = TopologyChange::DeclareQueue(spec(queue));
                    ask(
                        session,
                        Command::change(token, NamespaceId::DEFAULT, change),
                        cx,
                    );
                    state.pending_reply = Some((token, LineReply::Again));
                    return false;
                };
                match verb {
                    "PUB" => {
                        publish(session, token, id, queue, text, cx);
                        if self.alarms.any() {
                            state.publishing_paused = true;
                            cx.connections.pause_reading(session);
                        }
                    }
                    "SUB" => {
                        attach(session, token, id, AckMode::Auto, cx);
                        state.pending_reply = Some((token, LineReply::Ok));
                    }
                    "COUNT" => {
                        ask(session, Command::Status { token, queue: id }, cx);
                        state.pending_reply = Some((token, LineReply::Count));
                    }
                    _ => {
                        attach(session, token, id, AckMode::Manual, cx);
                        state.pending_reply = Some((token, LineReply::Ok));
                    }
                }
            }
            _ => send_word(session, "WHAT", cx),
        }
        true
    }

    fn deliver(&mut self, delivery: Delivery, cx: &mut Context<'_>) {
        let record = cx
            .records
            .record(delivery.message)
            .expect("a delivery's record is there");
        let record = Record::decode(record).unwrap();
        let out = cx.connections.out(delivery.session);
        out.extend_from_slice(b"MSG ");
        out.extend_from_slice(record.body());
        if delivery.redelivered {
            out.extend_from_slice(b" again");
        }
        out.push(b'\n');
        let unsent = cx.connections.unsent(delivery.session);
        self.probe.unsent_max.fetch_max(unsent, Ordering::Relaxed);
    }
}

fn describe_alarms(alarms: Alarms) -> &'static str {
    match (alarms.memory, alarms.disk) {
        (false, false) => "ALARM none",
        (true, false) => "ALARM memory",
        (false, true) => "ALARM disk",
        (true, true) => "ALARM both",
    }
}

fn send_word(session: SessionId, word: &str, cx: &mut Context<'_>) {
    let out = cx.connections.out(session);
    out.extend_from_slice(word.as_bytes());
    out.push(b'\n');
}

fn spec(name: &str) -> QueueSpec {
    let durability = if name.starts_with('v') {
        Durability::Volatile
    } else {
        Durability::Durable
    };
    QueueSpec::new(name, durability)
}

fn rights(session: SessionId) -> Rights {
    Rights::jms(gateway::access::User::anonymous(Vec::new()), session, None)
}

fn ask(session: SessionId, command: Command, cx: &mut Context<'_>) {
    let command = rights(session).permit(command, cx).unwrap();
    cx.commands.push(session, command);
}

fn publish(
    session: SessionId,
    token: Token,
    queue: QueueId,
    name: &str,
    text: &str,
    cx: &mut Context<'_>,
) {
    let mut envelope = Envelope::new(StoredLanguage::Note.id(), "", name, cx.now);
    envelope.persistent = true;
    envelope.body = 0..text.len() as u32;
    let publish = PublishCommand {
        token: Some(token),
        envelope: &envelope,
        destinations: &[Destination::Queue(queue)],
        tag_hash: 0,
        producer: None,
        if_deleted: IfDeleted::Notify,
    };
    let permit = rights(session).permit_jms_send(&JmsObject::Queue(name), cx);
    cx.commands
        .publish(session, permit.unwrap(), publish, &[text.as_bytes()]);
}

fn attach(session: SessionId, token: Token, queue: QueueId, mode: AckMode, cx: &mut Context<'_>) {
    let consumer = cx.new_consumer();
    let options = ConsumerOptions {
        ack_mode: mode,
        exclusivity: Exclusivity::Shared,
        priority: 0,
        filter: None,
        credit: Credit::Unlimited,
        start: StreamStart::Next,
        ack_timeout_ms: None,
    };
    ask(
        session,
        Command::Attach {
            token,
            consumer,
            queue,
            options,
        },
        cx,
    );
}

impl OperatedFrontend for LineFrontend {}

impl FrontendHooks for LineFrontend {}

impl Frontend for LineFrontend {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        cx.connections.core_mut().set_authenticated(session);
        assert!(peer.local.port() != 0);
        let line = LineSession {
            peer: Some(peer),
            ..LineSession::default()
        };
        assert!(self.sessions.insert(session, line).is_none());
        self.probe.opened.fetch_add(1, Ordering::SeqCst);
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        let mut consumed = 0;
        loop {
            let state = &self.sessions[&session];
            if state.discards {
                return bytes.len();
            }
            if state.publishing_paused
                || state.pending_reply.is_some()
                || cx.connections.unsent(session) > BACKPRESSURE_BYTES
            {
                return consumed;
            }
            let rest = &bytes[consumed..];
            // Unlike `position`, this search is fast in an unoptimized build.
            let length = { rest }.skip_until(b'\n').unwrap();
            let Some(line) = rest[..length].strip_suffix(b"\n") else {
                return consumed;
            };
            let line = str::from_utf8(line).unwrap();
            if !self.command(session, line, cx) {
                return consumed;
            }
            consumed += length;
        }
    }

    fn event(&mut self, event: Event, cx: &mut Context<'_>) {
        match event {
            Event::Done {
                session,
                token,
                result,
            } => {
                let Some(state) = self.sessions.get_mut(&session) else {
                    return;
                };
                let (waits_for, answer) = state.pending_reply.take().expect("one at a time");
                assert_eq!(waits_for, token);
                let result = result.expect("nothing is refused");
                match answer {
                    LineReply::Ok => send_word(session, "OK", cx),
                    LineReply::Again => {}
                    LineReply::Count => {
                        let event::CommandAnswer::Status(status) = result else {
                            panic!("unexpected {result:?}")
                        };
                        let count = status.ready + status.unsettled;
                        send_word(session, &format!("COUNT {count}"), cx);
                    }
                }
                cx.connections.resume(session);
            }
            Event::Stored { session, .. } => send_word(session, "STORED", cx),
            Event::Deliver(delivery) => self.deliver(delivery, cx),
            other => panic!("unexpected {other:?}"),
        }
    }

    fn topology_changed(&mut self, _fact: &TopologyFact, _cx: &mut Context<'_>) {}

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        assert!(
            self.sessions.remove(&session).is_some(),
            "closed is heard once"
        );
        cx.commands
            .push(session, SessionCommand::End { token: None });
        self.probe.closed.fetch_add(1, Ordering::SeqCst);
    }

    fn tick(&mut self, _cx: &mut Context<'_>) {}

    fn deadline(&self, _: Clocks) -> Option<Millis> {
        None
    }

    fn finish(&mut self, _cx: &mut Context<'_>) {}

    fn alarms_changed(&mut self, alarms: Alarms, cx: &mut Context<'_>) {
        assert_ne!(alarms, self.alarms, "only a change is told");
        self.alarms = alarms;
        for (session, state) in &mut self.sessions {
            if state.watches {
                send_word(*session, describe_alarms(alarms), cx);
            }
            if !alarms.any() && std::mem::take(&mut state.publishing_paused) {
                cx.connections.resume_reading(*session);
            }
        }
    }

    fn stopping(&mut self, cx: &mut Context<'_>) {
        for session in self.sessions.keys() {
            send_word(*session, "STOPPING", cx);
        }
    }
}
