//! OpenWire in transcripts: `a: ConsumerInfo 1 queue://q 10 selector="a > 1"`.
//!
//! A client `a` is connected as `ID:a` with the client id `client-ID:a`, session 1 and producer 1.
//! `connect` takes a `user`, and an `id` in place of the name.
//! A command requests a response unless it is `async`. Received messages are named by their texts.
//! Commands separated by `; ` are sent together.

use std::borrow::Cow;

use broker::id::{Millis, SessionId};
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::*;

use crate::harness::GatewayHarness;
use crate::openwire_client::OpenwireTestClient;
use crate::openwire_client::{step, xid};
use crate::transcript::TranscriptClient;
use crate::transcript_words::{TranscriptLine, TranscriptWords, duration};

pub struct OpenwireTranscriptClient(OpenwireTestClient);

impl OpenwireTranscriptClient {
    pub fn connect(
        world: &mut GatewayHarness,
        name: &str,
        words: &mut TranscriptWords<'_>,
    ) -> OpenwireTranscriptClient {
        let id = format!("ID:{}", words.value("id").unwrap_or(name));
        OpenwireTranscriptClient(match words.value("user") {
            Some(user) => OpenwireTestClient::open_as(world, &id, user),
            None => OpenwireTestClient::open(world, &id),
        })
    }

    fn command(
        &mut self,
        words: &mut TranscriptWords<'_>,
        body: &str,
        now: Millis,
    ) -> OpenwireCommand<'static> {
        let client = &mut self.0;
        match words.word() {
            "Message" => {
                let mut message = client.text(destination(words.word()), body);
                message.persistent = !words.has("volatile");
                message.transaction_id = words
                    .numbered("transaction")
                    .and_then(|n| client.transaction(n))
                    .or(words.numbered("xid").map(xid));
                if let Some(time) = words.value("expires") {
                    message.expiration = now.plus(duration(time)).0 as i64;
                }
                message.reply_to = words.value("reply-to").map(destination);
                message.message_type = text(words, "type");
                message.group_id = text(words, "group");
                message.priority = words.numbered("priority").unwrap_or(message.priority);
                message.group_sequence = words.numbered("sequence").unwrap_or_default();
                message.marshalled_properties = properties(words);
                OpenwireCommand::Message(message)
            }
            "MessageAck" => OpenwireCommand::MessageAck(self.ack(words)),
            "ConsumerInfo" => {
                let (value, to) = (words.number(), destination(words.word()));
                let mut info = client.consumer(value, to, words.number());
                info.browser = words.has("browser");
                info.exclusive = words.has("exclusive");
                info.no_local = words.has("no-local");
                info.retroactive = words.has("retroactive");
                info.priority = words.numbered("priority").unwrap_or_default();
                info.selector = text(words, "selector");
                info.subscription_name = text(words, "subscription");
                if let Some(session) = words.numbered("session") {
                    info.consumer_id.as_mut().expect("set").session_id = session;
                }
                OpenwireCommand::ConsumerInfo(info)
            }
            "ConsumerControl" => OpenwireCommand::ConsumerControl(ConsumerControl {
                consumer_id: Some(client.consumer_id(words.number())),
                prefetch: words.number(),
                close: words.has("close"),
                ..ConsumerControl::default()
            }),
            "MessagePull" => OpenwireCommand::MessagePull(MessagePull {
                consumer_id: Some(client.consumer_id(words.number())),
                timeout: words.number(),
                ..MessagePull::default()
            }),
            "ProducerInfo" => OpenwireCommand::ProducerInfo(ProducerInfo {
                producer_id: Some(client.producer_id()),
                destination: Some(destination(words.word())),
                window_size: words.numbered("window").unwrap_or_default(),
                ..ProducerInfo::default()
            }),
            "DestinationInfo" => {
                let operation = match words.word() {
                    "add" => DestinationInfo::ADD,
                    "remove" => DestinationInfo::REMOVE,
                    other => panic!("unknown word {other:?}"),
                };
                client.temporary(destination(words.word()), operation)
            }
            "RemoveInfo" => self.remove(words),
            "RemoveSubscriptionInfo" => {
                OpenwireCommand::RemoveSubscriptionInfo(RemoveSubscriptionInfo {
                    subscription_name: Some(words.word().into()),
                    ..RemoveSubscriptionInfo::default()
                })
            }
            "TransactionInfo" => {
                let number = words.number();
                let step = match words.word() {
                    "begin" => TransactionStep::Begin,
                    "commit" => TransactionStep::CommitOnePhase,
                    "rollback" => TransactionStep::Rollback,
                    other => panic!("unknown word {other:?}"),
                };
                client.step(number, step)
            }
            "Xa" => {
                let id = xid(words.number());
                let what = match words.word() {
                    "begin" => TransactionStep::Begin,
                    "end" => TransactionStep::End,
                    "prepare" => TransactionStep::Prepare,
                    "commit" => TransactionStep::CommitTwoPhase,
                    "commit-one-phase" => TransactionStep::CommitOnePhase,
                    "rollback" => TransactionStep::Rollback,
                    "forget" => TransactionStep::Forget,
                    "recover" => TransactionStep::Recover,
                    other => panic!("unknown word {other:?}"),
                };
                step(id, what)
            }
            "SessionInfo" => client.session_info(words.number()),
            "KeepAliveInfo" => OpenwireCommand::KeepAliveInfo(KeepAliveInfo::default()),
            "ShutdownInfo" => OpenwireCommand::ShutdownInfo(ShutdownInfo::default()),
            other => panic!("unknown word {other:?}"),
        }
    }

    /// `Standard first [last]`: the range between two messages, without those of other consumers.
    /// `Standard last count=2` has no first message.
    fn ack(&self, words: &mut TranscriptWords<'_>) -> MessageAck {
        let named = words.word();
        let kind = (0..).map_while(AckType::from_wire);
        let kind = kind.into_iter().find(|kind| format!("{kind:?}") == named);
        let kind = kind.unwrap_or_else(|| panic!("unknown word {named:?}"));
        let transaction = words.numbered("transaction");
        let branch = words.numbered("xid").map(xid);
        let count = words.numbered("count");
        let first = self.received(words.word());
        let last = words.next_if_any().map(|text| self.received(text));
        let has_first = last.is_some() || count.is_none();
        let last = last.unwrap_or(first);
        let mut ack = self.0.ack(kind, first, last);
        let given = self.0.dispatched[first..=last].iter();
        let own = given.filter(|given| Some(&given.consumer) == ack.consumer_id.as_ref());
        ack.message_count = count.unwrap_or(own.count() as i32);
        ack.first_message_id = ack.first_message_id.filter(|_| has_first);
        ack.transaction_id = transaction
            .and_then(|number| self.0.transaction(number))
            .or(branch);
        ack
    }

    /// `consumer 1`, `session` or `connection`; `seen=text` is the last delivered message.
    fn remove(&self, words: &mut TranscriptWords<'_>) -> OpenwireCommand<'static> {
        let seen = words.value("seen").map(|text| {
            let id = self.0.dispatched[self.received(text)]
                .message
                .message_id
                .as_ref();
            id.expect("always set").broker_sequence_id
        });
        let last = seen.or(words.numbered("last")).unwrap_or(-1);
        match words.word() {
            "consumer" => self.0.remove(self.0.consumer_id(words.number()), last),
            "producer" => self.0.remove(self.0.producer_id(), last),
            "session" => self.0.remove(self.0.consumer_id(1).session(), last),
            "connection" => {
                let value = self.0.id.as_str().into();
                self.0.remove(ConnectionId { value }, last)
            }
            other => panic!("unknown word {other:?}"),
        }
    }

    /// The place of the last received message with this text.
    fn received(&self, text: &str) -> usize {
        let content = body::encode_text(text);
        let mut all = self.0.dispatched.iter();
        let found = all.rposition(|given| given.message.content.as_deref() == Some(&*content));
        found.unwrap_or_else(|| panic!("{text:?} was not received"))
    }
}

impl TranscriptClient for OpenwireTranscriptClient {
    fn session(&self) -> SessionId {
        self.0.session
    }

    fn perform(&mut self, world: &mut GatewayHarness, command: &str) {
        let mut bytes = Vec::new();
        for command in command.split("; ") {
            let line = TranscriptLine::of(command);
            let mut words = line.words();
            let is_async = words.has("async");
            let command = self.command(&mut words, line.body, world.now());
            words.finish();
            let sender = &mut self.0.client.sender;
            if is_async {
                sender.notify(command, &mut bytes);
            } else {
                sender.request(command, &mut bytes);
            }
        }
        world.send(self.0.session, &bytes);
    }

    fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        self.0.receive(world)
    }
}

/// Parses a qualified name: `queue://orders`.
fn destination(text: &str) -> Destination {
    let (kind, name) = text.split_once("://").expect("a qualified name");
    let kind = match kind {
        "queue" => DestinationKind::Queue,
        "topic" => DestinationKind::Topic,
        "temp-queue" => DestinationKind::TempQueue,
        "temp-topic" => DestinationKind::TempTopic,
        other => panic!("unknown word {other:?}"),
    };
    Destination::new(kind, name)
}

/// The remaining pairs, as text properties of a message.
fn properties(words: &mut TranscriptWords<'_>) -> Option<Cow<'static, [u8]>> {
    let pairs = words.pairs().into_iter();
    let pairs: Vec<_> = pairs
        .map(|(name, value)| (name.into(), OpenwireValue::String(value.into())))
        .collect();
    let mut bytes = Vec::new();
    encode_map(&pairs, &mut bytes);
    (!pairs.is_empty()).then(|| bytes.into())
}

fn text(words: &mut TranscriptWords<'_>, name: &str) -> Option<JavaString> {
    words.value(name).map(Into::into)
}
