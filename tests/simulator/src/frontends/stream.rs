//! A client of the stream protocol. It has a named publisher for each stream, which sends all unanswered entries again
//! in each connection. It reads from any offset, also with a filter, and stores offsets.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use gateway::frontend::Protocol;
use stream::{
    OffsetSpec, StreamBatch, StreamBody, StreamChunk, StreamClient, StreamCode, StreamCodec,
    StreamEntry, StreamFrame, StreamList, StreamLogin, StreamPublishWriter, StreamRequest,
    StreamResponse,
};

use super::super::counters::SimCounters;
use super::super::failure::{SimFailure, SimResult, ensure};
use super::super::judge::StreamJudge;
use super::super::node::{InjectedBug, SimSetup};
use super::client::{SimClient, SimContext, unexpected};
use super::harness::VHOST;
use super::message::ScenarioQueue;

const CLIENT: &str = "a stream client";
/// The scenarios that have such clients, and the front end. The odd ones have no other clients.
pub(super) const SEEDS: Range<u64> = 800..1_000;
/// In each of them.
pub(super) const CLIENTS: usize = 2;
/// The index of a stream is the id of its publisher.
const STREAMS: [&str; 2] = ["journal", "window"];
/// It keeps all messages. Readers store their offsets in it.
const JOURNAL: usize = 0;
const WINDOW_BYTES: &str = "4000";
const FILTER_VALUES: [Option<&str>; 4] = [None, None, Some("red"), Some("blue")];
const IN_FLIGHT_MAX: usize = 12;

pub(super) type SharedStreamJudges = Rc<RefCell<[StreamJudge; STREAMS.len()]>>;

#[derive(Clone, Copy, Debug)]
enum SimStreamRequest {
    /// Any refusal is a violation.
    Plain,
    Declare(usize),
    /// With the least answer.
    Sequence(usize, u64),
    /// With the number of stored offsets before it.
    Offset(usize),
    Unsubscribe,
}

#[derive(Default)]
struct SimStreamPublisher {
    is_declared: bool,
    unanswered: BTreeSet<u64>,
}

struct SimStreamSubscription {
    stream: usize,
    filter: Option<&'static str>,
    /// What it has read since the last gap.
    read: Range<u64>,
    credit: u64,
}

pub(super) struct SimStreamClient {
    index: usize,
    judges: SharedStreamJudges,
    /// A planted bug: its publishers have no names.
    is_nameless: bool,
    client: StreamClient,
    input: Vec<u8>,
    is_closed: bool,
    requests: BTreeMap<u32, SimStreamRequest>,
    publishers: [SimStreamPublisher; STREAMS.len()],
    subscription: Option<SimStreamSubscription>,
    /// What the stream may have under its name: the last answer, and all later stores.
    offsets: Vec<Option<u64>>,
    /// The steps of [`SimClient::settle_all`] in this connection.
    final_steps: usize,
    /// Found in an action, and returned by the next read.
    violation: Option<SimFailure>,
}

fn body(id: u64, at: u64) -> String {
    format!("{id} {at} {}", "x".repeat((id + at) as usize % 9))
}

fn place_in(message: &[u8]) -> Option<(u64, u64)> {
    let mut numbers = str::from_utf8(message).ok()?.split(' ').map(str::parse);
    let (id, at) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    (message == body(id, at).as_bytes()).then_some((id, at))
}

impl SimStreamClient {
    pub fn new(index: usize, judges: &SharedStreamJudges, bug: InjectedBug) -> SimStreamClient {
        SimStreamClient {
            index,
            judges: Rc::clone(judges),
            is_nameless: bug == InjectedBug::StoredDuplicates,
            client: StreamClient::connect(&StreamLogin::GUEST),
            input: Vec::new(),
            is_closed: true,
            requests: BTreeMap::new(),
            publishers: Default::default(),
            subscription: None,
            offsets: vec![None],
            final_steps: 0,
            violation: None,
        }
    }

    fn name(&self) -> String {
        format!("client-{}", self.index)
    }

    fn ask(&mut self, request: StreamRequest<'_>, kind: SimStreamRequest) {
        self.requests.insert(self.client.request(request), kind);
    }

    pub fn create_streams(&mut self, context: &mut SimContext<'_>) {
        let limits = [&[][..], &[("max-length-bytes", WINDOW_BYTES)]];
        for (stream, arguments) in STREAMS.into_iter().zip(limits.map(StreamList::of)) {
            let create = StreamRequest::Create { stream, arguments };
            self.ask(create, SimStreamRequest::Plain);
        }
        context.out.append(self.client.output());
    }

    fn declare(&mut self, stream: usize) {
        let name = self.name();
        let request = StreamRequest::DeclarePublisher {
            publisher: stream as u8,
            name: if self.is_nameless { "" } else { &name },
            stream: STREAMS[stream],
        };
        self.ask(request, SimStreamRequest::Declare(stream));
    }

    fn publish(&mut self, stream: usize, context: &mut SimContext<'_>) {
        let mut ids = Vec::new();
        for _ in 0..=context.rng.below(4) {
            let messages = match context.rng.below(30) {
                0 => 400 + context.rng.below(300),
                1..10 => 2 + context.rng.below(30),
                _ => 1,
            };
            let value = context.pick(&FILTER_VALUES).flatten();
            ids.push(self.judges.borrow_mut()[stream].sent(self.index, messages, value));
        }
        self.publishers[stream].unanswered.extend(&ids);
        self.send_entries(stream, &ids, context);
    }

    fn send_entries(&mut self, stream: usize, ids: &[u64], context: &mut SimContext<'_>) {
        let (out, mut buffer) = (self.client.output(), Vec::new());
        let mut writer = StreamPublishWriter::begin(out, stream as u8, true);
        for &id in ids {
            let judges = self.judges.borrow();
            let entry = judges[stream].entry(id);
            let bodies = Vec::from_iter((0..entry.messages).map(|at| body(id, at)));
            // The other codecs are slow without optimization.
            let codec = [StreamCodec::None, StreamCodec::Gzip][usize::from(context.once_in(3))];
            let body = match &bodies[..] {
                [one] => StreamBody::Message(one.as_bytes()),
                all => {
                    let messages = all.iter().map(String::as_bytes);
                    StreamBody::Batch(StreamBatch::pack(codec, messages, &mut buffer))
                }
            };
            let filter = entry.filter_value.map(str::as_bytes);
            writer.push(out, &StreamEntry { id, filter, body });
        }
        writer.finish(out);
    }

    fn subscribe(&mut self, subscription: SimStreamSubscription) {
        let properties = subscription.filter.map(|value| ("filter.0", value));
        let request = StreamRequest::Subscribe {
            subscription: 0,
            stream: STREAMS[subscription.stream],
            start: match subscription.read.start {
                0 => OffsetSpec::First,
                offset => OffsetSpec::Offset(offset),
            },
            credit: subscription.credit as u16,
            properties: StreamList::of(properties.as_slice()),
        };
        self.ask(request, SimStreamRequest::Plain);
        self.subscription = Some(subscription);
    }

    fn subscribe_anywhere(&mut self, stream: usize, context: &mut SimContext<'_>) {
        let end = self.judges.borrow()[stream].known_end();
        let start = match context.rng.below(8) {
            0 => 0,
            1 | 2 => context.rng.below(end + 1),
            _ => end - context.rng.below(end.min(40) + 1),
        };
        let filter = context.pick(&FILTER_VALUES).flatten();
        self.subscribe(SimStreamSubscription {
            stream,
            filter: filter.filter(|_| stream == JOURNAL),
            read: start..start,
            credit: context.rng.below(4),
        });
    }

    fn unsubscribe(&mut self) {
        let request = StreamRequest::Unsubscribe { subscription: 0 };
        self.ask(request, SimStreamRequest::Unsubscribe);
    }

    fn store_offset(&mut self, offset: u64) {
        let (name, stream) = (&self.name(), STREAMS[JOURNAL]);
        self.client.send(&StreamFrame::StoreOffset {
            name,
            stream,
            offset,
        });
        self.offsets.push(Some(offset));
    }

    fn query_offset(&mut self) {
        let (name, stream) = (&self.name(), STREAMS[JOURNAL]);
        let kind = SimStreamRequest::Offset(self.offsets.len());
        self.ask(StreamRequest::QueryOffset { name, stream }, kind);
    }

    fn query_sequence(&mut self, number: usize) {
        let (name, stream) = (&self.name(), STREAMS[number]);
        let least = self.judges.borrow()[number].last_stored(self.index);
        let request = StreamRequest::QueryPublisherSequence { name, stream };
        self.ask(request, SimStreamRequest::Sequence(number, least));
    }

    fn on_frame(&mut self, frame: StreamFrame<'_>, context: &mut SimContext<'_>) -> SimResult {
        let was_open = self.client.is_open();
        self.client.handle(&frame);
        match frame {
            _ if !was_open && self.client.refusal().is_none() => {}
            StreamFrame::Response(id, response) => {
                let request = self.requests.remove(&id);
                let request = request.ok_or_else(|| unexpected(CLIENT, response))?;
                self.on_response(request, response, context)?;
            }
            StreamFrame::PublishConfirm { publisher, ids } => {
                context.counters.count("stream confirm");
                (ids.iter()).try_for_each(|id| self.answered(publisher.into(), id, true))?;
            }
            StreamFrame::PublishError { publisher, errors } => {
                context.counters.count("stream refusal");
                // The publisher is dropped. The next connection may send the refused entries again.
                self.is_closed = true;
                let gives_up = context.once_in(2);
                for (id, code) in errors {
                    let is_full = code == StreamCode::INTERNAL_ERROR;
                    ensure(is_full, || format!("{CLIENT} is told {code}"))?;
                    if gives_up {
                        self.answered(publisher.into(), id, false)?;
                    }
                }
            }
            StreamFrame::Deliver { chunk, .. } => self.on_chunk(chunk, context)?,
            _ => return Err(unexpected(CLIENT, frame)),
        }
        Ok(())
    }

    fn answered(&mut self, stream: usize, id: u64, is_confirmed: bool) -> SimResult {
        let oldest = self.publishers[stream].unanswered.pop_first();
        ensure(oldest == Some(id), || {
            format!("the stream entry {id} is answered in the place of {oldest:?}")
        })?;
        self.judges.borrow_mut()[stream].answered(id, is_confirmed)
    }

    fn on_response(
        &mut self,
        request: SimStreamRequest,
        response: StreamResponse<'_>,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        match (request, response, response.code()) {
            (SimStreamRequest::Plain, _, StreamCode::OK) => {}
            (SimStreamRequest::Unsubscribe, _, StreamCode::OK) => self.subscription = None,
            // The disk alarm.
            (SimStreamRequest::Declare(_), _, StreamCode::PRECONDITION_FAILED) => {}
            (SimStreamRequest::Declare(stream), _, StreamCode::OK) => {
                self.publishers[stream].is_declared = true;
                let ids = Vec::from_iter(self.publishers[stream].unanswered.iter().copied());
                for id in &ids {
                    let judge = &mut self.judges.borrow_mut()[stream];
                    context
                        .counters
                        .count(match *id < judge.last_stored(self.index) {
                            true => "stored stream entry sent again",
                            false => "stream entry sent again",
                        });
                    judge.resent(*id);
                }
                if !ids.is_empty() {
                    self.send_entries(stream, &ids, context);
                }
            }
            (
                SimStreamRequest::Sequence(stream, least),
                StreamResponse::QueryPublisherSequence { sequence, .. },
                StreamCode::OK,
            ) => self.judges.borrow_mut()[stream].sequence_read(self.index, least, sequence)?,
            (
                SimStreamRequest::Offset(stores),
                StreamResponse::QueryOffset { offset, .. },
                code @ (StreamCode::OK | StreamCode::NO_OFFSET),
            ) => {
                let found = code.is_ok().then_some(offset);
                let possible = Vec::from_iter(self.offsets.splice(..stores, [found]));
                ensure(possible.contains(&found), || {
                    format!("the stored offset is {found:?}, not one of {possible:?}")
                })?;
                if found.is_some() && stores == 1 && self.final_steps == 0 {
                    context.counters.count("stream offset kept");
                }
            }
            _ => return Err(unexpected(CLIENT, response)),
        }
        Ok(())
    }

    fn on_chunk(&mut self, chunk: StreamChunk<'_>, context: &mut SimContext<'_>) -> SimResult {
        let reader = self.subscription.as_mut().filter(|it| it.credit > 0);
        let reader = reader.ok_or_else(|| unexpected(CLIENT, "a chunk without credit"))?;
        reader.credit -= 1;
        let (judge, first) = (
            &mut self.judges.borrow_mut()[reader.stream],
            chunk.first_offset,
        );
        let gap = reader.read.end..first;
        if first != reader.read.end {
            let may_skip = reader.filter.is_some() || reader.stream != JOURNAL;
            ensure(may_skip && !gap.is_empty(), || {
                format!("a chunk begins at {first}, not at {}", gap.start)
            })?;
            context.counters.count(match reader.filter {
                Some(_) => "stream filtered",
                None => "stream trimmed",
            });
            if let Some(filter) = reader.filter {
                judge.filter_skipped(filter, gap);
            }
            reader.read = first..first;
        }
        for (offset, message) in chunk.messages().map_err(|it| unexpected(CLIENT, it))? {
            let (id, at) = place_in(&message).ok_or_else(|| unexpected(CLIENT, &message))?;
            judge.message_read(offset, id, at)?;
            reader.read.end = offset + 1;
        }
        Ok(())
    }
}

impl SimClient for SimStreamClient {
    fn wire(&self) -> Protocol {
        Protocol::Stream
    }

    fn connected(&mut self, context: &mut SimContext<'_>) {
        self.client = StreamClient::connect(&StreamLogin {
            vhost: VHOST,
            ..StreamLogin::GUEST
        });
        (self.is_closed, self.final_steps) = (false, 0);
        context.out.append(self.client.output());
    }

    fn is_open(&self) -> bool {
        !self.is_closed && self.client.is_open()
    }

    /// It has one request at a time.
    fn act(&mut self, context: &mut SimContext<'_>) {
        let stream = context.rng.below(STREAMS.len() as u64) as usize;
        let (publisher, may_ask) = (&self.publishers[stream], self.requests.is_empty());
        let has_room = publisher.is_declared && publisher.unanswered.len() < IN_FLIGHT_MAX;
        match (context.rng.below(100), &mut self.subscription) {
            (0..45, _) if has_room => self.publish(stream, context),
            (0..60, _) if may_ask && !publisher.is_declared => self.declare(stream),
            (60..65, _) if may_ask && !self.is_nameless => self.query_sequence(stream),
            (65..73, _) if may_ask => self.query_offset(),
            (73..80, _) => self.store_offset(context.rng.below(1_000)),
            (80..84, Some(_)) if may_ask => self.unsubscribe(),
            (_, Some(reader)) if may_ask => {
                reader.credit += 1;
                let (subscription, credit) = (0, 1);
                self.client.send(&StreamFrame::Credit {
                    subscription,
                    credit,
                });
            }
            (_, None) if may_ask => self.subscribe_anywhere(stream, context),
            _ => {}
        }
        context.out.append(self.client.output());
    }

    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult {
        self.violation.take().map_or(Ok(()), Err)?;
        let (mut input, mut done) = (std::mem::take(&mut self.input), 0);
        input.extend_from_slice(bytes);
        while !self.is_closed
            && let Some((frame, length)) =
                StreamFrame::decode(&input[done..], 0).map_err(|it| unexpected(CLIENT, it))?
        {
            done += length;
            self.on_frame(frame, context)?;
        }
        self.input = input.split_off(done);
        context.out.append(self.client.output());
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.is_closed
    }

    fn disconnected(&mut self, _context: &mut SimContext<'_>) {
        (self.is_closed, self.subscription) = (true, None);
        self.input.clear();
        self.requests.clear();
        (self.publishers.iter_mut()).for_each(|it| it.is_declared = false);
    }

    fn unanswered(&self) -> Option<String> {
        let mut declared = self.publishers.iter().filter(|it| it.is_declared);
        let is_publishing = declared.any(|it| !it.unanswered.is_empty());
        (!self.is_open() || !self.requests.is_empty() || is_publishing)
            .then(|| format!("{CLIENT}: {:?}, entries: {is_publishing}", self.requests))
    }

    fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        Vec::new()
    }

    fn drain_queues(&mut self, _context: &mut SimContext<'_>) {}

    /// Finishes its entries, reads each stream as a whole, and stores an offset that cannot be dropped.
    fn settle_all(&mut self, context: &mut SimContext<'_>) -> bool {
        let step = self.final_steps;
        self.final_steps += 1;
        if let Some(reader) = &self.subscription {
            let judged = self.judges.borrow()[reader.stream].check_end(reader.read.clone());
            self.violation = self.violation.take().or(judged.err());
            self.unsubscribe();
            (context.out).append(self.client.output());
            return true;
        }
        match step {
            0 => {
                (0..STREAMS.len()).for_each(|stream| self.declare(stream));
                self.query_offset();
            }
            1 | 3 => self.subscribe(SimStreamSubscription {
                stream: step / 2,
                filter: None,
                read: 0..0,
                credit: u16::MAX.into(),
            }),
            5 => {
                self.offsets.clear();
                self.store_offset(context.rng.below(1_000));
                self.query_offset();
            }
            _ => return false,
        }
        context.out.append(self.client.output());
        true
    }

    fn finish(&mut self, _context: &mut SimContext<'_>) {}
}

/// Runs the first scenarios with streams, which must contain these events, too. Any change of the server shifts the
/// random choices, so up to eight times as many run while an event is missing.
pub fn run_with_streams(setup: SimSetup, scenarios: usize, expected: &[&'static str]) {
    let own = [
        "stored stream entry sent again",
        "stream confirm",
        "stream entry sent again",
        "stream filtered",
        "stream offset kept",
        "stream trimmed",
        "streams with a compacted segment",
    ];
    let (expected, mut counts) = ([expected, &own].concat(), SimCounters::default());
    // A run that selects seeds for all simulations is a long one.
    let chosen = support::seeds(0..0);
    let scenarios = scenarios.max((chosen.end - chosen.start) as usize);
    for (done, seed) in SEEDS.take(8 * scenarios).enumerate() {
        if done >= support::seed_count(scenarios) && counts.missing(&expected).is_empty() {
            break;
        }
        let seen = super::run_on(setup, seed, InjectedBug::NoBug);
        counts.add(&seen.unwrap_or_else(|failure| panic!("seed {seed}: {failure}")));
    }
    assert_eq!(counts.missing(&expected), Vec::<&str>::new(), "{counts:?}");
}

#[test]
fn stream_entries_are_stored_once_across_crashes() {
    let expected = ["change of the lead", "crash", "fault", "stream refusal"];
    run_with_streams(SimSetup::Single, 6, &expected);
}

#[test]
fn lost_and_repeated_stream_entries_are_detected() {
    for (bug, text) in [
        (InjectedBug::EarlyConfirms, "stream entry"),
        (InjectedBug::StoredDuplicates, "stored twice"),
    ] {
        let mut alone = SEEDS.skip(1).step_by(2).take(16);
        let is_detected =
            alone.any(|seed| super::run(seed, bug).is_err_and(|it| it.contains(text)));
        assert!(is_detected, "{bug:?}");
    }
}
