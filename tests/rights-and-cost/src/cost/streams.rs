//! Products of limits in the stream protocol. Its messages have one destination, so they differ from the others.

use stream::{
    BATCH_BYTES_MAX, StreamBatch, StreamBody, StreamCodec, StreamEntry, StreamList, StreamRequest,
};

use super::allocator::{self, CountedCost};
use super::products::excess;
use super::{CostViolations, take_traffic};
use crate::attempt::MAIN_VHOST;
use crate::clients::RandomClient;
use crate::clients::stream::{PARTITION_KEY, StreamActor};
use crate::shape::Shape;
use crate::tested_server::{OPERATOR, TestedServer};

const MB: usize = 1 << 20;
/// The names of offsets and publishers in a stream.
const NAMES_MAX: usize = 65_536;

pub fn run(shape: Shape) -> CostViolations {
    let server = TestedServer::start(shape, "");
    let mut load = StreamCostLoad {
        server: &server,
        violations: CostViolations::new(),
    };
    load.batches_on_many_connections();
    load.subscriptions_that_do_not_read("backlog", (64, 64 << 10), 1, 16 * MB);
    // The manual's bound of all output, and the room that buffers have beyond their bytes.
    load.subscriptions_that_do_not_read("large", (1, 8 * MB), 16, 2 * 256 * MB);
    load.filters_without_matches();
    for count in [100, 1_000] {
        load.super_stream(count);
        load.metadata(20 * count);
    }
    load.names_of_offsets();
    load.violations
}

struct StreamCostLoad<'l> {
    server: &'l TestedServer,
    violations: CostViolations,
}

fn entry<'e>(id: u64, filter: Option<&'e str>, body: StreamBody<'e>) -> StreamEntry<'e> {
    let filter = filter.map(str::as_bytes);
    StreamEntry { id, filter, body }
}

/// A compressed batch of equal messages.
fn batch((count, bytes): (usize, usize), buffer: &mut Vec<u8>) -> StreamBody<'_> {
    let message = vec![b'x'; bytes];
    let messages = std::iter::repeat_n(&message[..], count);
    StreamBody::Batch(StreamBatch::pack(StreamCodec::Gzip, messages, buffer))
}

impl StreamCostLoad<'_> {
    fn connect(&self, count: usize) -> Vec<StreamActor> {
        Vec::from_iter((0..count).map(|_| StreamActor::open(self.server, OPERATOR, MAIN_VHOST)))
    }

    /// Returns the publisher, whose id is 0. Its name is that of the stream.
    fn fill(&self, stream: &str, entries: &[StreamEntry<'_>]) -> StreamActor {
        let mut client = self.connect(1).remove(0);
        assert!(client.create(stream) && client.declare(0, stream, stream));
        for entry in entries {
            client.write_entry(0, entry);
            assert!(client.await_answer());
        }
        client
    }

    fn count(&self, work: impl FnOnce()) -> CountedCost {
        self.server.settle(|| false);
        let settled = || {
            work();
            self.server.settle(|| false);
        };
        allocator::count(settled).1
    }

    fn limit_peak(&mut self, cause: &str, cost: CountedCost, bound: usize) {
        if cost.peak_bytes > bound {
            let text = format!("{} peak bytes; the bound is {bound}", cost.peak_bytes);
            self.violations.insert(cause.into(), text);
        }
    }

    /// Holds the requests of one client against the bound of all products.
    fn limit_by_traffic(
        &mut self,
        cause: &str,
        places: usize,
        client: &mut StreamActor,
        ask: impl FnOnce(&mut StreamActor) -> bool,
    ) {
        take_traffic(client);
        let cost = self.count(|| assert!(ask(client), "{cause}"));
        let text = excess(cost, take_traffic(client), places);
        (self.violations).extend(text.map(|text| (format!("{cause} × {places}"), text)));
    }

    /// They are duplicates, so they are unpacked and copied, and need no disk.
    fn batches_on_many_connections(&mut self) {
        let (stream, bytes, mut buffer) = ("batches", BATCH_BYTES_MAX as usize, Vec::new());
        self.fill(stream, &[entry(1, None, StreamBody::Message(b"first"))]);
        let largest = entry(1, None, batch((1_024, bytes / 1_024 - 4), &mut buffer));
        let mut clients = self.connect(6);
        for client in &mut clients {
            assert!(client.declare(0, stream, stream));
            client.write_entry(0, &largest);
        }
        let cost = self.count(|| {
            clients.iter_mut().for_each(StreamActor::flush);
            assert!(clients.iter_mut().all(StreamActor::await_answer));
        });
        self.limit_peak("unpacked size × connections", cost, 4 * bytes);
    }

    /// Each connection has 256 with all credit.
    fn subscriptions_that_do_not_read(
        &mut self,
        stream: &str,
        messages: (usize, usize),
        connections: usize,
        bound: usize,
    ) {
        self.fill(stream, &[entry(1, None, batch(messages, &mut Vec::new()))]);
        let mut clients = self.connect(connections);
        for client in &mut clients {
            (0..=u8::MAX).for_each(|id| client.write_subscribe(id, stream, &[]));
        }
        let cost = self.count(|| clients.iter_mut().for_each(StreamActor::flush));
        assert!(clients[0].wait(|it| it.delivered > 0));
        self.limit_peak(&format!("{stream} × subscriptions"), cost, bound);
    }

    /// The stream is larger than the bound.
    fn filters_without_matches(&mut self) {
        let (stream, subscriptions, mut buffer) = ("long", 16, Vec::new());
        let body = batch((50_000, 100), &mut buffer);
        let mut entries = Vec::from_iter((1..=4).map(|id| entry(id, Some("other"), body)));
        entries.push(entry(5, Some("last"), StreamBody::Message(b"last")));
        let mut client = self.fill(stream, &entries);
        self.limit_by_traffic("filters", subscriptions * 16, &mut client, |client| {
            (0..subscriptions as u8)
                .for_each(|id| client.write_subscribe(id, stream, &[("filter.0", "last")]));
            client.flush();
            client.wait(|it| it.delivered == subscriptions)
        });
    }

    /// A partition is a stream and a binding. Each binding repeats the name, which is as long as possible.
    fn super_stream(&mut self, count: usize) {
        let (super_stream, key) = (&*"s".repeat(255), PARTITION_KEY);
        let names = Vec::from_iter((0..count).map(|number| format!("p{number}")));
        let names = Vec::from_iter(names.iter().map(String::as_str));
        let client = &mut self.connect(1)[0];
        self.limit_by_traffic("partitions", 2 * count, client, |client| {
            client.create_super_stream(super_stream, &names)
                && client.ask(StreamRequest::Partitions { super_stream })
                && client.ask(StreamRequest::Route { key, super_stream })
                && client.ask(StreamRequest::DeleteSuperStream { super_stream })
        });
    }

    fn metadata(&mut self, count: usize) {
        let names = Vec::from_iter((0..count).map(|number| format!("m{number}")));
        let names = Vec::from_iter(names.iter().map(String::as_str));
        let (streams, client) = (StreamList::of(&names), &mut self.connect(1)[0]);
        self.limit_by_traffic("names in Metadata", count / 100, client, |client| {
            !client.ask(StreamRequest::Metadata { streams }) && !client.wire().is_closed
        });
    }

    /// Beyond the limit they take no memory.
    fn names_of_offsets(&mut self) {
        let stream = "offsets";
        let mut client = self.fill(stream, &[]);
        let cost = self.count(|| {
            for number in 0..NAMES_MAX + 1_000 {
                client.write_offset(&number.to_string(), stream, 1);
            }
            assert!(client.ask(StreamRequest::QueryOffset { name: "0", stream }));
        });
        self.limit_peak("names of offsets", cost, 512 * NAMES_MAX);
        let names = self.server.inspect(|view| {
            let node = view.event_loop.engine.node();
            let scope = node.topology().scope(broker::id::NamespaceId::DEFAULT);
            let stream = scope.queue("offsets").expect("it exists");
            node.queue_bookmarks(stream.id, None).count()
        });
        assert_eq!(names, NAMES_MAX);
    }
}
