//! RabbitMQ's stream protocol. All users have the same names for their publishers, offsets and groups.

pub mod speaker;

use std::collections::BTreeMap;

use stream::{
    OffsetSpec, StreamBatch, StreamBody, StreamClient, StreamCode, StreamCodec, StreamEntry,
    StreamFrame, StreamList, StreamLogin, StreamPublishWriter, StreamRequest, StreamResponse,
};

use super::{RandomClient, RecordedWire};
use crate::attempt::{Attempt, MAIN_VHOST, Named, Nature, RightTo};
use crate::chance::{CLIENT_IDS, Chance, EXCHANGES, SECRET_STREAM, STREAMS, SUPER_STREAMS};
use crate::interface::Interface;
use crate::tested_server::{PASSWORD, TestedServer};

/// Of all partitions.
pub const PARTITION_KEY: &str = "key";

pub struct StreamActor {
    wire: RecordedWire,
    client: StreamClient,
    vhost: &'static str,
    answer: Option<StreamCode>,
    /// The correlation ids of a request that must be answered, and of the last response.
    awaited: u32,
    answered: u32,
    /// The last sequence or offset that was queried.
    number: u64,
    /// Some may have ended with their streams.
    publishers: BTreeMap<u8, String>,
    subscriptions: Vec<u8>,
    pub delivered: usize,
}

impl StreamActor {
    pub fn open(server: &TestedServer, user: &str, vhost: &'static str) -> StreamActor {
        let mut actor = StreamActor {
            wire: RecordedWire::connect(server.address(Interface::Stream)),
            client: StreamClient::connect(&StreamLogin {
                user,
                password: PASSWORD,
                vhost,
                ..StreamLogin::GUEST
            }),
            vhost,
            answer: None,
            awaited: 0,
            answered: 0,
            number: 0,
            publishers: BTreeMap::new(),
            subscriptions: Vec::new(),
            delivered: 0,
        };
        actor.flush();
        actor.wait(|it| it.client.is_open() || it.client.refusal().is_some());
        if !actor.client.is_open() {
            actor.wire.close();
        }
        actor
    }

    pub fn flush(&mut self) {
        let bytes = std::mem::take(self.client.output());
        if !bytes.is_empty() {
            self.wire.send(&bytes);
        }
    }

    /// Sends the output, and waits for the next response, confirm or refusal.
    pub fn await_answer(&mut self) -> bool {
        self.flush();
        self.wait(|actor| actor.answer.is_some());
        // The user may know that a name has no offset.
        let answer = self.answer.take();
        matches!(answer, Some(StreamCode::OK | StreamCode::NO_OFFSET))
    }

    pub fn ask(&mut self, request: StreamRequest<'_>) -> bool {
        self.client.request(request);
        self.await_answer()
    }

    pub fn create(&mut self, stream: &str) -> bool {
        let arguments = StreamList::EMPTY;
        self.ask(StreamRequest::Create { stream, arguments })
    }

    pub fn create_super_stream(&mut self, super_stream: &str, partitions: &[&str]) -> bool {
        self.ask(StreamRequest::CreateSuperStream {
            super_stream,
            partitions: StreamList::of(partitions),
            keys: StreamList::of(&vec![PARTITION_KEY; partitions.len()]),
            arguments: StreamList::EMPTY,
        })
    }

    pub fn declare(&mut self, publisher: u8, name: &str, stream: &str) -> bool {
        self.ask(StreamRequest::DeclarePublisher {
            publisher,
            name,
            stream,
        })
    }

    /// Adds a Publish to the output.
    pub fn write_entry(&mut self, publisher: u8, entry: &StreamEntry<'_>) {
        let out = self.client.output();
        let mut writer = StreamPublishWriter::begin(out, publisher, entry.filter.is_some());
        writer.push(out, entry);
        writer.finish(out);
    }

    /// Adds a Subscribe from the first message to the output.
    pub fn write_subscribe(&mut self, id: u8, stream: &str, properties: &[(&str, &str)]) {
        self.client.request(StreamRequest::Subscribe {
            subscription: id,
            stream,
            start: OffsetSpec::First,
            credit: u16::MAX,
            properties: StreamList::of(properties),
        });
    }

    /// Adds a StoreOffset to the output.
    pub fn write_offset(&mut self, name: &str, stream: &str, offset: u64) {
        self.client.send(&StreamFrame::StoreOffset {
            name,
            stream,
            offset,
        });
    }

    fn attempt(&self, kind: &'static str, details: &str, is_accepted: bool) -> Attempt {
        Attempt::new(kind, details, is_accepted).within(self.vhost)
    }

    fn declare_randomly(&mut self, stream: &str, chance: &mut Chance) -> Attempt {
        let (publisher, name) = (chance.below(3) as u8, chance.pick(&["", CLIENT_IDS[0]]));
        self.ask(StreamRequest::DeletePublisher { publisher });
        self.publishers.remove(&publisher);
        let is_accepted = self.declare(publisher, name, stream);
        (self.publishers).extend(is_accepted.then(|| (publisher, stream.to_owned())));
        self.attempt("declare a publisher", stream, is_accepted)
            .needs(RightTo::Write, [Named::Queue(stream.into())])
    }

    /// The user may have lost its right since it has declared the publisher.
    fn publish_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let (publisher, stream) = chance.pick(&Vec::from_iter(self.publishers.clone()));
        let (text, mut buffer) = (chance.body(), Vec::new());
        let body = match chance.one_in(2) {
            true => StreamBody::Message(text.as_bytes()),
            false => {
                let codec = chance.pick(&[StreamCodec::None, StreamCodec::Gzip]);
                StreamBody::Batch(StreamBatch::pack(codec, [text.as_bytes(); 2], &mut buffer))
            }
        };
        let (id, filter) = (chance.number().into(), None);
        self.write_entry(publisher, &StreamEntry { id, filter, body });
        let is_accepted = self.await_answer();
        self.publishers
            .retain(|id, _| is_accepted || *id != publisher);
        self.attempt("publish", &stream, is_accepted)
            .sends(text, vec![Named::Queue(stream)])
    }

    /// It has no `Nature::Subscribes`: nothing is acknowledged.
    fn subscribe_randomly(&mut self, stream: &str, chance: &mut Chance) -> Attempt {
        let group = [("single-active-consumer", "true"), ("name", CLIENT_IDS[0])];
        let (kind, properties) = match chance.one_in(3) {
            true => ("join a group", &group[..]),
            false => ("subscribe", &[][..]),
        };
        let id = chance.below(256) as u8;
        self.write_subscribe(id, stream, properties);
        let is_accepted = self.await_answer();
        self.subscriptions.extend(is_accepted.then_some(id));
        self.attempt(kind, stream, is_accepted)
            .needs(RightTo::Read, [Named::Queue(stream.into())])
    }

    fn query_randomly(&mut self, stream: &str, chance: &mut Chance) -> Attempt {
        let (name, start) = (chance.pick(&CLIENT_IDS), OffsetSpec::Timestamp(0));
        let (kind, request) = match chance.below(6) {
            0 => {
                let request = StreamRequest::QueryPublisherSequence { name, stream };
                ("query a sequence", request)
            }
            1 => ("ask for statistics", StreamRequest::StreamStats { stream }),
            2 => {
                let request = StreamRequest::ResolveOffsetSpec {
                    stream,
                    start,
                    properties: StreamList::EMPTY,
                };
                ("resolve an offset", request)
            }
            _ => {
                self.write_offset(name, stream, chance.number().into());
                (
                    "store an offset",
                    StreamRequest::QueryOffset { name, stream },
                )
            }
        };
        let is_accepted = self.ask(request);
        self.attempt(kind, stream, is_accepted)
            .needs(RightTo::Read, [Named::Queue(stream.into())])
    }

    fn use_super_stream(&mut self, chance: &mut Chance) -> Attempt {
        let other = chance.pick(&EXCHANGES);
        let name = chance.pick(&[&SUPER_STREAMS[..], &SUPER_STREAMS, &[other]].concat());
        let (super_stream, key, exchange) = (name, PARTITION_KEY, [Named::exchange(name)]);
        match chance.below(7) {
            0 | 1 => {
                let prefix = chance.pick(&["shop", "bank"]);
                let names = ["public", chance.pick(&["2-public", "private"])];
                let names = names.map(|end| format!("{prefix}-p{}-{end}", chance.number()));
                let is_accepted = self.create_super_stream(name, &[&names[0], &names[1]]);
                self.attempt("create a super stream", name, is_accepted)
                    .needs(RightTo::Configure, exchange)
                    .needs(RightTo::Configure, names.map(Named::Queue))
            }
            2 => {
                let is_accepted = self.ask(StreamRequest::DeleteSuperStream { super_stream });
                self.attempt("delete a super stream", name, is_accepted)
                    .needs(RightTo::Configure, exchange)
            }
            3 | 4 => {
                let is_accepted = self.ask(StreamRequest::Route { key, super_stream });
                self.attempt("route", name, is_accepted)
                    .needs(RightTo::Write, exchange)
            }
            _ => {
                let is_accepted = self.ask(StreamRequest::Partitions { super_stream });
                self.attempt("list partitions", name, is_accepted)
                    .with(exchange.map(Nature::Locates))
            }
        }
    }
}

impl RandomClient for StreamActor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        let name = match chance.below(8) {
            0 => chance.known_queue(),
            1 | 2 if chance.is_operator && self.vhost == MAIN_VHOST => SECRET_STREAM.to_owned(),
            _ => chance.pick(&STREAMS).to_owned(),
        };
        let (stream, queue) = (&*name, [Named::Queue(name.clone())]);
        match chance.below(24) {
            0..5 if !self.publishers.is_empty() => self.publish_randomly(chance),
            0..7 => self.declare_randomly(stream, chance),
            7..11 => self.subscribe_randomly(stream, chance),
            11 if !self.subscriptions.is_empty() => {
                let subscription = self.subscriptions.remove(0);
                let is_accepted = self.ask(StreamRequest::Unsubscribe { subscription });
                self.attempt("unsubscribe", "", is_accepted)
            }
            11..15 => self.query_randomly(stream, chance),
            15 => {
                let names = [stream];
                let streams = StreamList::of(&names);
                let is_accepted = self.ask(StreamRequest::Metadata { streams });
                (self.attempt("locate", stream, is_accepted)).with(queue.map(Nature::Locates))
            }
            16 | 17 => {
                let is_accepted = self.create(stream);
                (self.attempt("create", stream, is_accepted)).needs(RightTo::Configure, queue)
            }
            18 => {
                let is_accepted = self.ask(StreamRequest::Delete { stream });
                (self.attempt("delete", stream, is_accepted)).needs(RightTo::Configure, queue)
            }
            _ => self.use_super_stream(chance),
        }
    }

    fn digest(&mut self, bytes: &[u8]) {
        self.client.receive(bytes);
        let mut updates = Vec::new();
        while let Some(frame) = self.client.poll().expect("the server's frames are valid") {
            match frame {
                // The handshake.
                StreamFrame::Response(0, _) => {}
                StreamFrame::Response(_, StreamResponse::Metadata { streams, .. }) => {
                    self.answer = streams.iter().next().map(|it| it.code);
                }
                StreamFrame::Response(id, response) => {
                    (self.answered, self.answer) = (id, Some(response.code()));
                    if let StreamResponse::QueryOffset { offset: number, .. }
                    | StreamResponse::QueryPublisherSequence {
                        sequence: number, ..
                    } = response
                    {
                        self.number = number;
                    }
                }
                StreamFrame::PublishConfirm { .. } => self.answer = Some(StreamCode::OK),
                StreamFrame::PublishError { errors, .. } => {
                    self.answer = errors.iter().next().map(|(_, code)| code);
                }
                StreamFrame::Deliver { chunk, .. } => self.delivered += chunk.records as usize,
                StreamFrame::Request(id, StreamRequest::ConsumerUpdate { .. }) => updates.push(id),
                _ => {}
            }
        }
        for id in updates {
            let (code, start) = (StreamCode::OK, Some(OffsetSpec::First));
            let response = StreamResponse::ConsumerUpdate { code, start };
            self.client.send(&StreamFrame::Response(id, response));
        }
        self.flush();
    }
}
