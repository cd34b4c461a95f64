//! An AMQP client with one channel and no recovery. It tells the judge all that it sends and receives.

use std::collections::{BTreeMap, VecDeque};

use amqp::client::{self, AmqpClient, AmqpClientOptions, PERSISTENT, PLAIN};
use amqp::{AmqpEvent, ChannelNumber, Content, DeliveryTag, Method, Table, TableRef, encode};
use broker::id::SessionId;
use server::testing::SocketPeer;
use store::Rng;

use super::judge::{FANOUT, LIMITED, MessageId, Promise, STREAM, ServedJudge, WORK};
use crate::failure::{SimResult, ensure};

const CHANNEL: ChannelNumber = ChannelNumber(1);
const UNCONFIRMED_MAX: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ClientRole {
    /// Declares the shared queues.
    Founder,
    Publisher {
        has_confirms: bool,
    },
    /// Commits two messages at a time.
    Transactor,
    Consumer {
        queue: usize,
    },
    Getter,
    /// Purges and deletes a queue of its own.
    Purger,
    /// Declares, binds, consumes and cancels, again and again.
    Declarer,
    /// Must get all that is sent to its queue after it has subscribed.
    Subscriber(Subscription),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Subscription {
    Exclusive,
    AutoDelete,
    DirectReplies,
    Stream,
    /// The queue of a client whose session ends with the lead.
    Volatile,
}

/// Its user has a limit of channels, so its front end stays at the core.
pub(super) const CARRIED_USER: &str = "carried";

#[derive(Clone, Copy, Debug)]
pub(super) struct ClientHabits {
    pub is_carried: bool,
    /// It reads in few ticks.
    pub is_slow: bool,
    /// Of its socket.
    pub buffer_bytes: usize,
    pub body_bytes_max: u64,
}

impl Default for ClientHabits {
    fn default() -> ClientHabits {
        ClientHabits {
            is_carried: false,
            is_slow: false,
            buffer_bytes: 64 << 10,
            body_bytes_max: 1,
        }
    }
}

impl ClientHabits {
    pub fn random(rng: &mut Rng) -> ClientHabits {
        ClientHabits {
            is_carried: rng.below(8) == 0,
            is_slow: rng.below(4) == 0,
            buffer_bytes: 256 << (2 * rng.below(5)),
            body_bytes_max: [1, 1, 1, 1_500][rng.below(4) as usize],
        }
    }
}

pub(super) struct ServedClient {
    pub number: usize,
    pub host: usize,
    /// As a lead has last listed it.
    pub session: Option<SessionId>,
    pub role: ClientRole,
    pub habits: ClientHabits,
    pub is_reading: bool,
    /// The messages that it has rejected without a requeue.
    pub rejected: u64,
    socket: SocketPeer,
    unsent: Vec<u8>,
    /// With the code. It is empty if the socket has just ended.
    pub closed_by_server: Option<String>,
    /// It wants no more of its connection.
    pub is_over: bool,
    /// Only taken while it reads.
    amqp: Option<AmqpClient>,
    is_connected: bool,
    is_leaving: bool,
    has_channel: bool,
    is_set_up: bool,
    is_subscribed: bool,
    /// Requests, each of which waits for the answer to the one before, with the names of their methods.
    script: VecDeque<(&'static str, Vec<u8>)>,
    awaited: Option<&'static str>,
    /// The name of its own queue.
    queue: String,
    prefetch: usize,
    acks_automatically: bool,
    published: u64,
    /// By their numbers, each with the term in which it was sent.
    unconfirmed: BTreeMap<u64, (MessageId, u64)>,
    uncommitted: Vec<MessageId>,
    /// With their tags, and the terms in which they came.
    held: Vec<(u64, MessageId, u64)>,
    /// The last lead in which it has received something.
    term: u64,
}

impl ServedClient {
    pub fn new(
        (number, host, socket): (usize, usize, SocketPeer),
        (role, habits): (ClientRole, ClientHabits),
        volatile: Option<String>,
        judge: &mut ServedJudge,
        rng: &mut Rng,
    ) -> ServedClient {
        let options = AmqpClientOptions {
            user: ["guest", CARRIED_USER][usize::from(habits.is_carried)].into(),
            keeps_heartbeat: true,
            ..AmqpClientOptions::default()
        };
        let mut unsent = Vec::new();
        let mut new = ServedClient {
            number,
            host,
            session: None,
            role,
            habits,
            is_reading: true,
            rejected: 0,
            socket,
            amqp: Some(AmqpClient::connect(options, &mut unsent)),
            unsent,
            closed_by_server: None,
            is_over: false,
            is_connected: true,
            is_leaving: false,
            has_channel: false,
            is_set_up: false,
            is_subscribed: false,
            script: VecDeque::new(),
            awaited: Some("connection.open"),
            queue: volatile.unwrap_or_else(|| format!("own-{number}")),
            prefetch: 1 + rng.below(6) as usize,
            acks_automatically: false,
            published: 0,
            unconfirmed: BTreeMap::new(),
            uncommitted: Vec::new(),
            held: Vec::new(),
            term: 0,
        };
        judge.connected(new.number);
        new.request(Method::ChannelOpen);
        new.plan_setup(judge, rng);
        new
    }

    fn request(&mut self, method: Method<'_>) {
        let mut bytes = Vec::new();
        encode::method(&mut bytes, CHANNEL, &method);
        self.script.push_back((method.name(), bytes));
    }

    pub fn declare(&mut self, queue: &str, arguments: &Table) {
        let bytes = arguments.to_bytes();
        let arguments = TableRef::parse(&bytes).expect("just encoded");
        self.request(client::declare_with(queue, arguments));
    }

    fn declare_auto_delete(&mut self, queue: &str) {
        let mut method = client::declare(queue);
        if let Method::QueueDeclare {
            durable,
            auto_delete,
            ..
        } = &mut method
        {
            (*durable, *auto_delete) = (false, true);
        }
        self.request(method);
    }

    fn consume(&mut self, queue: &str) {
        self.request(client::qos(self.prefetch as u16, false));
        let mut method = client::consume(queue, "c");
        if let Method::BasicConsume { no_ack, .. } = &mut method {
            *no_ack = self.acks_automatically;
        }
        self.request(method);
    }

    fn plan_setup(&mut self, judge: &ServedJudge, rng: &mut Rng) {
        let own = self.queue.clone();
        match self.role {
            ClientRole::Publisher { has_confirms: true } => {
                self.request(Method::ConfirmSelect { nowait: false });
            }
            ClientRole::Transactor => self.request(Method::TxSelect),
            ClientRole::Consumer { queue } => {
                if queue == WORK && rng.below(4) == 0 {
                    self.request(client::qos(self.prefetch as u16, true));
                }
                self.consume(&judge.queues[queue].name);
            }
            ClientRole::Subscriber(kind @ (Subscription::Exclusive | Subscription::AutoDelete)) => {
                match kind {
                    Subscription::Exclusive => self.request(client::exclusive(&own)),
                    _ => self.declare_auto_delete(&own),
                }
                self.acks_automatically = rng.below(2) == 0;
                self.consume(&own);
                self.request(client::bind(&own, "amq.direct", &own));
                if kind == Subscription::Exclusive {
                    self.request(client::bind(&own, "amq.fanout", ""));
                }
            }
            ClientRole::Subscriber(Subscription::DirectReplies) => {
                self.acks_automatically = true;
                self.consume("amq.rabbitmq.reply-to");
            }
            ClientRole::Subscriber(Subscription::Stream) => {
                self.consume(&judge.queues[STREAM].name)
            }
            ClientRole::Subscriber(Subscription::Volatile) => self.consume(&own),
            _ => {}
        }
    }

    pub fn is_connected(&self) -> bool {
        self.is_connected
    }

    /// Whether it has moved to a worker that reattaches.
    pub fn outlasts_leads(&self) -> bool {
        self.has_channel && self.session.is_some_and(|it| it.worker().is_some())
    }

    pub fn lacks_reply_queue(&self) -> bool {
        let is_due = self.is_set_up && !self.is_subscribed && !self.is_leaving && !self.is_over;
        is_due && self.role == ClientRole::Subscriber(Subscription::DirectReplies)
    }

    pub fn awaits(&self, method: &str) -> bool {
        self.awaited == Some(method)
    }

    pub fn awaits_doubtful(&self) -> bool {
        matches!(
            self.awaited,
            Some("tx.commit" | "queue.purge" | "queue.delete")
        )
    }

    pub fn unfinished(&self) -> Option<String> {
        let next = self.script.front().map(|(name, _)| *name);
        let confirm = (!self.unconfirmed.is_empty()).then_some("a confirm");
        let settling = (!self.held.is_empty() || !self.unsent.is_empty()).then_some("its socket");
        let what = self.awaited.or(next).or(confirm).or(settling);
        (what.filter(|_| self.is_connected)).map(|it| format!("{:?} waits for {it}", self.role))
    }

    pub fn disconnect(&mut self, judge: &mut ServedJudge) {
        self.is_connected = false;
        // The system answers further bytes with a reset.
        self.socket
            .close(!self.is_over || self.number.is_multiple_of(2));
        judge.disconnected(self.number);
    }

    pub fn act(&mut self, is_calm: bool, judge: &mut ServedJudge, rng: &mut Rng) {
        if !self.is_connected {
            return;
        }
        if !is_calm && !self.stays() && rng.below(400) == 0 {
            return self.disconnect(judge);
        }
        self.settle(is_calm, judge, rng);
        if self.awaited.is_none() && self.script.is_empty() && !is_calm && !self.is_leaving {
            self.begin_something(judge, rng);
        }
        if self.awaited.is_none()
            && let Some((name, bytes)) = self.script.pop_front()
        {
            self.awaited = Some(name);
            self.unsent.extend(bytes);
        }
    }

    fn settle(&mut self, is_calm: bool, judge: &mut ServedJudge, rng: &mut Rng) {
        let is_limited = self.role == ClientRole::Consumer { queue: LIMITED };
        let chance = if is_limited { 12 } else { 2 };
        while !self.held.is_empty() && !self.is_leaving && (is_calm || rng.below(chance) == 0) {
            // The first one is often kept for a whole election.
            let at = rng.below(2 * self.held.len() as u64) as usize;
            if at == 0 && !is_calm && rng.below(4) > 0 {
                break;
            }
            let (tag, message, term) = self.held.remove(at.min(self.held.len() - 1));
            if term < self.term {
                judge.counters.count("while held across a lead");
            }
            let is_work = matches!(
                self.role,
                ClientRole::Consumer { queue: WORK } | ClientRole::Getter
            );
            let is_exclusive = self.role == ClientRole::Subscriber(Subscription::Exclusive);
            let is_rejected = (is_work || is_exclusive) && rng.below(3) == 0;
            let requeue = !is_calm && rng.below(3) > 0;
            if is_exclusive && is_rejected && requeue {
                judge.counters.count("requeue in an exclusive queue");
            }
            self.rejected += u64::from(is_rejected && !requeue);
            let method = match is_rejected {
                true => Method::BasicReject {
                    delivery_tag: DeliveryTag(tag),
                    requeue,
                },
                false => client::ack(tag),
            };
            encode::method(&mut self.unsent, CHANNEL, &method);
            judge.settled(message, self.number, is_rejected && requeue);
        }
    }

    fn stays(&self) -> bool {
        matches!(
            self.role,
            ClientRole::Founder | ClientRole::Publisher { .. }
        )
    }

    fn begin_something(&mut self, judge: &mut ServedJudge, rng: &mut Rng) {
        let own = self.queue.clone();
        match self.role {
            _ if !self.stays() && rng.below(400) == 0 => self.leave(judge, rng),
            ClientRole::Publisher { has_confirms } => {
                while self.unconfirmed.len() < UNCONFIRMED_MAX && rng.below(3) == 0 {
                    let queue = judge.choose_queue(rng);
                    if has_confirms {
                        self.publish_confirmed(queue, judge, rng);
                    } else if queue == LIMITED {
                        // Without confirms, nobody learns of a refusal.
                        self.publish(queue, Promise::Awaited, judge, rng);
                    } else {
                        self.publish(queue, Promise::WhileOpen, judge, rng);
                    }
                }
            }
            ClientRole::Transactor if rng.below(8) == 0 => {
                let pair = [(); 2].map(|()| self.publish(WORK, Promise::Awaited, judge, rng));
                judge.join(pair);
                self.uncommitted = pair.into();
                self.request(Method::TxCommit);
            }
            ClientRole::Getter if self.held.len() < self.prefetch => {
                let mut get = client::get(&judge.queues[WORK].name);
                if let Method::BasicGet { no_ack, .. } = &mut get {
                    *no_ack = false;
                }
                self.request(get);
            }
            ClientRole::Purger if rng.below(8) == 0 => {
                self.request(client::exclusive(&own));
                let (queue, nowait) = (&*own, false);
                self.request(Method::QueuePurge { queue, nowait });
                self.request(Method::QueueDelete {
                    queue,
                    if_unused: false,
                    if_empty: false,
                    nowait,
                });
            }
            ClientRole::Declarer => {
                let name = format!("{own}-{:x}", rng.next_u64());
                self.declare_auto_delete(&name);
                self.request(client::bind(&name, "amq.direct", &name));
                self.consume(&name);
                self.cancel();
            }
            _ => {}
        }
    }

    fn cancel(&mut self) {
        self.request(Method::BasicCancel {
            consumer_tag: "c",
            nowait: false,
        });
    }

    fn leave(&mut self, judge: &mut ServedJudge, rng: &mut Rng) {
        self.is_leaving = true;
        judge.disconnected(self.number);
        if matches!(self.role, ClientRole::Subscriber(_)) && rng.below(2) == 0 {
            self.cancel();
        }
        let mut bytes = Vec::new();
        encode::method(
            &mut bytes,
            ChannelNumber::CONNECTION,
            &client::close("done"),
        );
        self.script.push_back(("connection.close", bytes));
    }

    /// Its channel must have confirms.
    pub fn publish_confirmed(&mut self, queue: usize, judge: &mut ServedJudge, rng: &mut Rng) {
        let message = self.publish(queue, Promise::Awaited, judge, rng);
        (self.unconfirmed).insert(self.published, (message, self.term));
    }

    /// The answers will find the socket closed. What that has taken must arrive all the same.
    pub fn burst_and_reset(&mut self, queue: usize, judge: &mut ServedJudge, rng: &mut Rng) {
        encode::method(&mut self.unsent, CHANNEL, &client::qos(1, false));
        while self.unsent.len() < self.habits.buffer_bytes * 7 / 8 {
            self.publish(queue, Promise::Given, judge, rng);
        }
        assert_eq!(self.socket.send(&self.unsent), self.unsent.len());
        self.socket.close(true);
        self.disconnect(judge);
    }

    fn publish(
        &mut self,
        queue: usize,
        promise: Promise,
        judge: &mut ServedJudge,
        rng: &mut Rng,
    ) -> MessageId {
        let message = judge.sent(queue, self.number, promise);
        let method = Method::BasicPublish {
            exchange: judge.queues[queue].exchange,
            routing_key: &judge.queues[queue].name,
            mandatory: queue != FANOUT,
            immediate: false,
        };
        let properties = if rng.below(2) == 0 { PERSISTENT } else { PLAIN };
        let width = rng.below(self.habits.body_bytes_max) as usize;
        let (amqp, body) = (
            self.amqp.as_ref().expect("not reading"),
            format!("{message:width$}"),
        );
        amqp.content(
            CHANNEL,
            &method,
            &properties,
            body.as_bytes(),
            &mut self.unsent,
        );
        self.published += 1;
        message
    }

    /// `term` is that of the newest lead.
    pub fn transfer(&mut self, may_read: bool, term: u64, judge: &mut ServedJudge) -> SimResult {
        if may_read && self.is_reading {
            let bytes = self.socket.receive(usize::MAX);
            if !bytes.is_empty() {
                self.receive(&bytes, term, judge)?;
            }
            if self.socket.is_ended() && !self.is_over {
                self.closed_by_server.get_or_insert_default();
            }
        }
        self.unsent.drain(..self.socket.send(&self.unsent));
        Ok(())
    }

    fn receive(&mut self, bytes: &[u8], term: u64, judge: &mut ServedJudge) -> SimResult {
        let is_new_lead = std::mem::replace(&mut self.term, term) < term;
        let (mut amqp, mut answers) = (self.amqp.take().expect("not reading"), Vec::new());
        let read = amqp.receive(bytes, &mut answers, |event, _| match event {
            AmqpEvent::Method { method, .. } => self.take_method(method, judge),
            AmqpEvent::Content(content) => self.take_content(content, judge),
            _ => Ok(()),
        });
        self.amqp = Some(amqp);
        self.unsent.extend(answers);
        if !self.is_set_up && !self.is_over && self.awaited.is_none() && self.script.is_empty() {
            self.is_set_up = true;
            self.subscribe(None, judge);
        } else if is_new_lead && self.is_set_up && self.closed_by_server.is_none() {
            judge.counters.count("outlasted a lead");
        }
        read
    }

    pub fn subscribe(&mut self, reply_queue: Option<&str>, judge: &mut ServedJudge) {
        if let ClientRole::Subscriber(kind) = self.role
            && (kind != Subscription::DirectReplies || reply_queue.is_some())
        {
            self.is_subscribed = true;
            judge.subscribed(self.number, kind, reply_queue.unwrap_or(&self.queue));
        }
    }

    fn take_method(&mut self, method: &Method<'_>, judge: &mut ServedJudge) -> SimResult {
        let is_volatile = self.role == ClientRole::Subscriber(Subscription::Volatile);
        match *method {
            Method::ConnectionStart { .. } | Method::ConnectionTune { .. } => {}
            Method::BasicAck {
                delivery_tag,
                multiple,
            } => self.confirm(delivery_tag.0, multiple, true, judge)?,
            Method::BasicNack {
                delivery_tag,
                multiple,
                ..
            } => self.confirm(delivery_tag.0, multiple, false, judge)?,
            Method::ConnectionClose {
                reply_code,
                reply_text,
                ..
            } => self.closed_by_server = Some(format!("{reply_code} {reply_text}")),
            Method::ConnectionCloseOk => self.is_over = true,
            // Its queue has ended before the consumer began.
            Method::ChannelClose { .. } if is_volatile && !self.is_set_up => self.is_over = true,
            _ => {
                let (name, awaited) = (method.name(), self.awaited.take());
                let asked = name.strip_suffix("-ok").or(name.strip_suffix("-empty"));
                ensure(asked.is_some() && asked == awaited, || {
                    format!("{:?} gets {method:?} in answer to {awaited:?}", self.role)
                })?;
                self.has_channel |= asked == Some("channel.open");
                if *method == Method::TxCommitOk {
                    judge.counters.count("commit");
                    (self.uncommitted.drain(..)).for_each(|it| judge.confirmed(it));
                }
            }
        }
        Ok(())
    }

    fn confirm(
        &mut self,
        number: u64,
        multiple: bool,
        is_stored: bool,
        judge: &mut ServedJudge,
    ) -> SimResult {
        ensure(self.unconfirmed.contains_key(&number), || {
            format!("publish {number} is confirmed twice")
        })?;
        let first = if multiple { 0 } else { number };
        for (_, (message, term)) in self.unconfirmed.extract_if(first..=number, |_, _| true) {
            if term < self.term {
                judge.counters.count("while unconfirmed across a lead");
            }
            match is_stored {
                true => judge.confirmed(message),
                false => judge.refused(message)?,
            }
        }
        Ok(())
    }

    fn take_content(&mut self, content: &Content<'_>, judge: &mut ServedJudge) -> SimResult {
        let message = String::from_utf8_lossy(content.body).trim().parse();
        let message = message.map_err(|_| "a body is damaged".to_owned())?;
        let tag = match content.method {
            Method::BasicDeliver { delivery_tag, .. } => delivery_tag.0,
            Method::BasicGetOk { delivery_tag, .. } => {
                judge.counters.count("get");
                self.awaited = None;
                delivery_tag.0
            }
            _ => return judge.returned(message),
        };
        judge.delivered(message, self.number)?;
        if self.acks_automatically {
            judge.settled(message, self.number, false);
        } else {
            self.held.push((tag, message, self.term));
        }
        ensure(self.held.len() <= self.prefetch, || {
            format!("{:?} gets more than its prefetch", self.role)
        })
    }
}
