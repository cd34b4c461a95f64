//! Plays a script, and compares what the client sees with what it has sent and acknowledged.

use std::time::{Duration, Instant};

use serde_json::json;

use super::script::{Claim, Ending, Round, Script, SocketEnd};
use super::{Entry, LIMITED_USER, USER};
use crate::clients::management::ManagementActor;
use crate::clients::{RandomClient, amqp, amqp10, grpc, mqtt, openwire, remoting, stomp, stream};
use crate::interface::Interface;
use crate::tested_server::{OPERATOR, TestedServer};

/// Each body begins with this and a number, so that no protocol needs a parser for it.
const MARK: &str = "m@rk";
const DIGITS: usize = 4;
/// The number of an MQTT client's will.
pub const WILL: usize = 9999;
const END_TIME_MAX: Duration = Duration::from_secs(60);

/// What a client keeps from one connection to the next.
pub struct Identity {
    pub user: &'static str,
    /// Its client id, and the name of its queue, topic or stream.
    pub name: String,
    pub claim: Claim,
    /// Counts the logins.
    pub connections: usize,
    /// The same without those that take over.
    pub sessions: usize,
    /// The messages that it has sent.
    pub sent: usize,
}

/// A client that sends to itself. The methods without a result do not wait for the server.
pub trait Speaker: RandomClient {
    /// Makes its claim, and subscribes. `false`: the server has refused one of these.
    fn begin(&mut self, me: &Identity) -> bool;

    fn post(&mut self, me: &Identity, body: &str);

    /// Waits for more deliveries, or asks for them.
    fn fetch(&mut self, _me: &Identity) {
        let bytes = self.wire().read_next();
        self.digest(&bytes);
    }

    /// The complete deliveries since [`Speaker::begin`].
    fn deliveries(&self) -> usize;

    /// Whether the server still has what it has claimed.
    fn has_claim(&mut self, _me: &Identity) -> bool {
        true
    }

    /// Acknowledges all deliveries.
    fn acknowledge(&mut self, me: &Identity);

    /// Closes its channel, session or link.
    fn end_channel(&mut self) {}

    /// Waits for the answer to [`Speaker::end_channel`].
    fn has_ended_channel(&mut self) -> bool {
        unreachable!("its script closes no channel")
    }

    /// Sends the last frames of an orderly close.
    fn take_leave(&mut self) {}
}

pub fn marked(number: usize, bytes: usize) -> String {
    format!("{MARK}{number:0DIGITS$}{}", ".".repeat(bytes))
}

fn marks(bytes: &[u8]) -> Vec<usize> {
    let text = String::from_utf8_lossy(bytes);
    let number = |rest: &str| rest.get(..DIGITS)?.parse().ok();
    text.split(MARK).skip(1).filter_map(number).collect()
}

pub struct Conversation<'a> {
    server: &'a mut TestedServer,
    entry: Entry,
    script: &'a Script,
    me: Identity,
    /// The number of the current round.
    round: usize,
    /// The messages that were sent and not acknowledged.
    queue: Vec<usize>,
    pub slowest_login: Duration,
}

impl<'a> Conversation<'a> {
    pub(super) fn new(
        server: &'a mut TestedServer,
        entry: Entry,
        script: &'a Script,
        name: String,
    ) -> Conversation<'a> {
        let me = Identity {
            user: if script.is_limited {
                LIMITED_USER
            } else {
                USER
            },
            name,
            claim: script.claim,
            connections: 0,
            sessions: 1,
            sent: 0,
        };
        Conversation {
            server,
            entry,
            script,
            me,
            round: 0,
            queue: Vec::new(),
            slowest_login: Duration::ZERO,
        }
    }

    /// Describes the round that has led to a difference.
    pub fn place(&self) -> String {
        let (me, last) = (&self.me, self.round.checked_sub(1));
        let last = last.map(|it| &self.script.rounds[it]);
        format!("\n    for {} with {:?}, after {last:?}", me.user, me.claim)
    }

    /// Ends at the first difference.
    pub fn play(&mut self) -> Result<(), String> {
        self.await_no_connections()?;
        if self.script.interface.is_rocketmq() {
            self.create_topic_and_group();
        }
        let rounds = &self.script.rounds;
        let mut client = self.connect(0)?;
        for round in rounds {
            self.read_queue(&mut *client)?;
            self.round += 1;
            self.write_burst(&mut *client, round);
            let (Ending::Orderly(end) | Ending::Abrupt(end)) = round.ending else {
                expect(client.has_ended_channel(), "the channel is not closed")?;
                continue;
            };
            let _open_socket = end_socket(client, end);
            self.me.sessions += usize::from(round.ending != Ending::Abrupt(SocketEnd::Open));
            if self.me.claim == Claim::Nothing {
                self.await_no_connections()?;
            }
            client = self.connect(round.node)?;
        }
        self.read_queue(&mut *client)?;
        drop(client);
        self.await_no_connections()
    }

    fn create_topic_and_group(&self) {
        let (mut operator, name) = (ManagementActor::open(self.server, OPERATOR), &self.me.name);
        let topic = json!({"queues": 1});
        operator.must("PUT", &format!("/troika/topics/%2F/{name}"), &topic);
        operator.must("PUT", &format!("/troika/groups/%2F/{name}"), &json!({}));
    }

    fn await_no_connections(&self) -> Result<(), String> {
        let start = Instant::now();
        while self.server.inspect(|it| it.event_loop.connections.count()) > 0 {
            let is_early = start.elapsed() < END_TIME_MAX;
            expect(is_early, "the server keeps a closed connection")?;
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    fn connect(&mut self, drawn_node: usize) -> Result<Box<dyn Speaker>, String> {
        self.server.enter_at(match self.entry {
            Entry::Leader => 0,
            Entry::Follower => 1,
            Entry::AnyNode => drawn_node,
        });
        self.me.connections += 1;
        let (server, me, start) = (&*self.server, &self.me, Instant::now());
        let mut client: Box<dyn Speaker> = match self.script.interface {
            Interface::Amqp => Box::new(amqp::speaker::open(server, me)),
            Interface::Amqp10 => Box::new(amqp10::speaker::open(server, me)),
            Interface::Openwire => Box::new(openwire::speaker::open(server, me)),
            it @ (Interface::Stomp | Interface::WebStomp) => {
                Box::new(stomp::StompActor::open(server, it, me.user, &me.name))
            }
            Interface::Mqtt => Box::new(mqtt::speaker::open(server, me)),
            Interface::Stream => Box::new(stream::speaker::open(server, me)),
            Interface::Remoting => {
                Box::new(remoting::RemotingActor::open(server, me.user, &me.name))
            }
            Interface::Grpc => Box::new(grpc::GrpcActor::open(server, me.user, &me.name)),
            Interface::Management | Interface::ActivemqApi => unreachable!("it has no script"),
        };
        self.slowest_login = self.slowest_login.max(start.elapsed());
        expect(!client.wire().is_closed, "the login is refused")?;
        Ok(client)
    }

    /// Subscribes, sends one more message, and reads until that.
    fn read_queue(&mut self, client: &mut dyn Speaker) -> Result<(), String> {
        // An MQTT session may deliver with the answer to its login.
        if self.script.interface != Interface::Mqtt {
            client.wire().received.clear();
        }
        expect(client.begin(&self.me), "the claim is refused")?;
        let last = self.post(client, 0);
        let mut read = marks(&client.wire().received);
        while !read.contains(&last) || client.deliveries() < read.len() {
            expect(!client.wire().is_closed, "the server closes the connection")?;
            client.fetch(&self.me);
            read = marks(&client.wire().received);
        }
        // JMS counts a delivery as failed, so that message returns only when the log has its count.
        if self.me.claim == Claim::ClientId && self.script.interface.is_jms() {
            read.sort_unstable();
        }
        if read != self.queue {
            return Err(format!("it reads {read:?}, and not {:?}", self.queue));
        }
        expect(client.has_claim(&self.me), "its queue is deleted")
    }

    fn post(&mut self, client: &mut dyn Speaker, bytes: usize) -> usize {
        self.me.sent += 1;
        client.post(&self.me, &marked(self.me.sent, bytes));
        self.queue.push(self.me.sent);
        self.me.sent
    }

    fn write_burst(&mut self, client: &mut dyn Speaker, round: &Round) {
        // The calls of gRPC have no order, and end with their connection. So its client waits for each.
        if self.script.interface != Interface::Grpc {
            client.wire().begin_burst();
        }
        if round.acknowledges {
            client.acknowledge(&self.me);
            self.queue.clear();
        }
        for bytes in &round.burst {
            self.post(client, *bytes);
        }
        match round.ending {
            Ending::Channel => client.end_channel(),
            Ending::Orderly(_) => client.take_leave(),
            Ending::Abrupt(_) if self.script.interface == Interface::Mqtt => self.queue.push(WILL),
            Ending::Abrupt(_) => {}
        }
        client.wire().end_burst();
    }
}

/// Returns the client if its socket must outlast the next login.
fn end_socket(mut client: Box<dyn Speaker>, end: SocketEnd) -> Option<Box<dyn Speaker>> {
    let wire = client.wire();
    match end {
        SocketEnd::Awaited => {
            wire.half_close();
            while !wire.read_next().is_empty() {}
        }
        SocketEnd::HalfClosed => wire.half_close(),
        SocketEnd::Reset => wire.reset_at_drop(),
        SocketEnd::Dropped | SocketEnd::Open => {}
    }
    matches!(end, SocketEnd::HalfClosed | SocketEnd::Open).then_some(client)
}

fn expect(is_right: bool, difference: &str) -> Result<(), String> {
    is_right.then_some(()).ok_or_else(|| difference.into())
}
