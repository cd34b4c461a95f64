//! Checks that a connection that stays open has missed nothing.
//!
//! A client at a node that is cut off does not know at once that it has lost its messages. So what is wrong only if
//! certain connections are open is a *suspicion*, until the calm shows whether they are.

use std::collections::{BTreeMap, BTreeSet};

use store::Rng;

use super::client::Subscription;
use crate::counters::SimCounters;
use crate::failure::{SimResult, ensure};

/// The shared queues.
pub(super) const WORK: usize = 0;
pub(super) const SINGLE: usize = 1;
pub(super) const LIMITED: usize = 2;
pub(super) const STREAM: usize = 3;
/// Stands for all exclusive queues, which are bound to one exchange.
pub(super) const FANOUT: usize = 4;

/// They ascend in the order of sending.
pub(super) type MessageId = usize;
type ClientNumber = usize;

/// Whether a message must arrive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Promise {
    /// It may, until its confirm or its commit is answered.
    Awaited,
    /// It has no confirm.
    WhileOpen,
    Given,
    /// It must not.
    Refused,
}

pub(super) struct JudgedQueue {
    pub name: String,
    pub exchange: &'static str,
    subscriber: Option<(ClientNumber, Subscription)>,
    last_receiver: Option<ClientNumber>,
}

struct JudgedMessage {
    queue: usize,
    publisher: ClientNumber,
    promise: Promise,
    /// The other message of its transaction.
    partner: Option<MessageId>,
    receivers: BTreeSet<ClientNumber>,
    /// Those that hold it, or have acknowledged it.
    keepers: BTreeSet<ClientNumber>,
}

#[derive(Default)]
pub(super) struct ServedJudge {
    pub counters: SimCounters,
    pub queues: Vec<JudgedQueue>,
    messages: Vec<JudgedMessage>,
    /// The messages before it were judged in earlier rounds.
    first_of_round: MessageId,
    open: BTreeSet<ClientNumber>,
    /// The consumers of the stream and of the fan-out, each with the first message that it must get.
    readers: BTreeMap<(usize, ClientNumber), MessageId>,
    /// By receiver and publisher.
    last_received: BTreeMap<(ClientNumber, ClientNumber), MessageId>,
    suspicions: Vec<([ClientNumber; 2], String)>,
}

impl JudgedQueue {
    fn new(name: &str, exchange: &'static str) -> JudgedQueue {
        JudgedQueue {
            name: name.into(),
            exchange,
            subscriber: None,
            last_receiver: None,
        }
    }
}

impl ServedJudge {
    pub fn new() -> ServedJudge {
        let shared = ["work", "single", "limited", "stream"];
        let mut queues = Vec::from(shared.map(|name| JudgedQueue::new(name, "")));
        queues.push(JudgedQueue::new("fan-out", "amq.fanout"));
        ServedJudge {
            queues,
            ..ServedJudge::default()
        }
    }

    pub fn connected(&mut self, client: ClientNumber) {
        self.open.insert(client);
    }

    pub fn disconnected(&mut self, client: ClientNumber) {
        self.open.remove(&client);
    }

    pub fn subscribed(&mut self, client: ClientNumber, kind: Subscription, name: &str) {
        let exchange = match kind {
            Subscription::Stream => {
                self.readers.insert((STREAM, client), self.messages.len());
                return;
            }
            Subscription::Exclusive => {
                self.readers.insert((FANOUT, client), self.messages.len());
                "amq.direct"
            }
            // An earlier consumer may have taken its messages, or may end it.
            Subscription::Volatile if self.queues.iter().any(|it| it.name == name) => return,
            Subscription::DirectReplies => "",
            _ => "amq.direct",
        };
        self.queues.push(JudgedQueue {
            subscriber: Some((client, kind)),
            ..JudgedQueue::new(name, exchange)
        });
    }

    /// Prefers the newest subscription, whose binding some node may not have applied yet.
    pub fn choose_queue(&self, rng: &mut Rng) -> usize {
        let is_open = |queue: &usize| {
            let subscriber = self.queues[*queue].subscriber;
            subscriber.is_none_or(|(client, _)| self.open.contains(&client))
        };
        let open = Vec::from_iter((0..self.queues.len()).filter(is_open));
        let place = rng.below(open.len() as u64 + 2) as usize;
        open[place.min(open.len() - 1)]
    }

    /// Whether an auto-delete queue has lost its consumer.
    pub fn is_abandoned(&self, name: &str) -> bool {
        self.queues.iter().any(|queue| {
            matches!(queue.subscriber, Some((client, Subscription::AutoDelete)) if !self.open.contains(&client))
                && queue.name == name
        })
    }

    /// Whether an open connection consumes its own queue of this name.
    pub fn is_subscribed(&self, name: &str) -> bool {
        self.queues.iter().any(|queue| {
            matches!(queue.subscriber, Some((client, Subscription::Exclusive)) if self.open.contains(&client))
                && queue.name == name
        })
    }

    pub fn sent(&mut self, queue: usize, publisher: ClientNumber, promise: Promise) -> MessageId {
        self.messages.push(JudgedMessage {
            queue,
            publisher,
            promise,
            partner: None,
            receivers: BTreeSet::new(),
            keepers: BTreeSet::new(),
        });
        self.messages.len() - 1
    }

    pub fn join(&mut self, [one, other]: [MessageId; 2]) {
        self.messages[one].partner = Some(other);
        self.messages[other].partner = Some(one);
    }

    pub fn confirmed(&mut self, id: MessageId) {
        self.counters.count("confirm");
        let promise = &mut self.messages[id].promise;
        if *promise == Promise::Awaited {
            *promise = Promise::Given;
        }
    }

    pub fn refused(&mut self, id: MessageId) -> SimResult {
        self.counters.count("negative confirm");
        let message = &mut self.messages[id];
        message.promise = Promise::Refused;
        ensure(
            message.queue == LIMITED && message.receivers.is_empty(),
            || format!("message {id} is refused without need"),
        )
    }

    pub fn returned(&mut self, id: MessageId) -> SimResult {
        let message = &mut self.messages[id];
        message.promise = Promise::Refused;
        let queue = &self.queues[message.queue];
        let words = format!("message {id} is returned for {}", queue.name);
        let Some((subscriber, _)) = queue.subscriber.filter(|_| message.receivers.is_empty())
        else {
            return Err(format!("{words}, and {:?} got it", message.receivers).into());
        };
        (self.suspicions).push(([subscriber; 2], words));
        Ok(())
    }

    pub fn delivered(&mut self, id: MessageId, client: ClientNumber) -> SimResult {
        let message = &mut self.messages[id];
        let queue = &mut self.queues[message.queue];
        ensure(message.promise != Promise::Refused, || {
            format!("message {id} is delivered after its refusal")
        })?;
        let mut suspect = |other, what: &str| {
            let words = format!("message {id} of {} {what}", queue.name);
            self.suspicions.push(([client, other], words));
        };
        let is_new = message.receivers.insert(client);
        for &keeper in &message.keepers {
            if ![STREAM, FANOUT].contains(&message.queue) || keeper == client {
                suspect(keeper, "is delivered again");
            }
        }
        message.keepers.insert(client);
        if is_new && ![WORK, LIMITED].contains(&message.queue) {
            let last = self.last_received.insert((client, message.publisher), id);
            if last.is_some_and(|last| last > id) {
                suspect(client, "is out of order");
            }
        }
        if message.queue == SINGLE
            && let Some(last) = queue.last_receiver.filter(|it| *it != client)
        {
            suspect(last, "goes to a second active consumer");
        }
        queue.last_receiver = Some(client);
        match queue.subscriber {
            Some((_, Subscription::DirectReplies)) => self.counters.count("direct reply"),
            Some((_, Subscription::Volatile)) => self.counters.count("volatile delivery"),
            None if message.queue == STREAM => self.counters.count("stream delivery"),
            None if message.queue == FANOUT => self.counters.count("fan-out"),
            _ => {}
        }
        Ok(())
    }

    pub fn settled(&mut self, id: MessageId, client: ClientNumber, is_requeued: bool) {
        if is_requeued {
            self.messages[id].keepers.remove(&client);
        }
    }

    /// A message that must still arrive.
    pub fn missing(&self) -> Option<String> {
        let mut all = self.messages.iter().enumerate().skip(self.first_of_round);
        let (id, message) = all.find(|(id, message)| self.is_missing(*id, message))?;
        let queue = &self.queues[message.queue].name;
        Some(format!(
            "message {id} of {queue} is lost: {:?}",
            message.promise
        ))
    }

    fn is_missing(&self, id: MessageId, message: &JudgedMessage) -> bool {
        let is_due = match message.promise {
            Promise::Given => true,
            Promise::WhileOpen => self.open.contains(&message.publisher),
            Promise::Awaited => {
                (message.partner).is_some_and(|it| !self.messages[it].receivers.is_empty())
            }
            Promise::Refused => false,
        };
        let lacks = |client| self.open.contains(client) && !message.keepers.contains(client);
        is_due
            && match &self.queues[message.queue].subscriber {
                Some((subscriber, _)) => lacks(subscriber) && message.keepers.is_empty(),
                None if [STREAM, FANOUT].contains(&message.queue) => {
                    let own = (message.queue, 0)..(message.queue + 1, 0);
                    (self.readers.range(own))
                        .any(|((_, reader), first)| *first <= id && lacks(reader))
                }
                None => message.receivers.is_empty(),
            }
    }

    /// Must be called in the calm, when every connection that has missed something is closed.
    pub fn verdict(&self) -> Result<(), String> {
        let are_open =
            |clients: &[ClientNumber; 2]| clients.iter().all(|it| self.open.contains(it));
        let proven = self
            .suspicions
            .iter()
            .find(|(clients, _)| are_open(clients));
        proven.map_or(Ok(()), |(clients, words)| {
            Err(format!("{words}: clients {clients:?}"))
        })
    }

    pub fn end_round(&mut self) {
        self.suspicions.clear();
        self.first_of_round = self.messages.len();
    }
}
