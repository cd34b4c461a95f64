//! What the connections of the greedy user do.

use broker::id::NamespaceId;
use gateway::event_loop::Engine;
use serde_json::{Value, json};

use super::client::TopicClient;
use super::stage::{Stage, TOPIC};
use super::turns::WATCHED_QUEUE;
use super::{DEMAND_BYTES, GREEDY, LIMIT_BYTES, MB, Omission, bodies};
use crate::attempt::{Nature, TOPICS};
use crate::chance::Chance;
use crate::clients::RandomClient;
use crate::clients::management::ManagementActor;
use crate::cost::{allocator, declare_queues, take_traffic};
use crate::interface::Interface;
use crate::shape::Shape;
use crate::tested_server::OPERATOR;

/// A message of this size fits a frame of the stream protocol, and the window of gRPC.
const LARGE_BYTES: usize = 900_000;
const CONNECTIONS_MAX: usize = 200;
const BURST_QUEUES: usize = 1_000;
/// Its name begins with that of the greedy user, so it is deleted at the end.
const HOARD_QUEUE: &str = "ann-hoard";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scene {
    /// Repeats random requests, and leaves the last of each connection unfinished.
    Repeats,
    /// Sends large messages without their ends.
    Uploads,
    /// Subscribes with long selectors, filters or arguments until it is refused.
    Subscriptions,
    /// Sends in open transactions until it is refused.
    Transactions,
    /// Subscribes to large messages, and does not read.
    Output,
    /// Waits in many groups for one large message, and does not read.
    Pulls,
    /// Leaves requests waiting with long selectors until it is refused.
    Filters,
    /// Subscribes to small messages that inflate to large ones, and does not read.
    Inflation,
    /// Sends small messages to many queues, all at once.
    Burst,
    /// Sends tiny messages, each with a de-duplication key, to a queue without consumers.
    Keys,
    /// Asks for large messages over HTTP, and does not read the answers.
    Answers,
    /// Stores many offsets of a stream, all at once.
    Offsets,
    /// Subscribes with many selectors that are slow to compile, all at once.
    Selectors,
    /// Sends a batch of many tiny messages, and one whose properties each of its messages gets.
    Batches,
}

impl Scene {
    pub fn of(interface: Interface) -> &'static [Scene] {
        use Scene::{
            Answers, Batches, Burst, Filters, Inflation, Keys, Offsets, Output, Pulls, Repeats,
            Selectors, Subscriptions, Transactions, Uploads,
        };
        match interface {
            Interface::Amqp => &[
                Repeats,
                Uploads,
                Subscriptions,
                Transactions,
                Output,
                Burst,
                Keys,
                Inflation,
            ],
            Interface::Stomp => &[
                Repeats,
                Uploads,
                Subscriptions,
                Transactions,
                Output,
                Burst,
                Selectors,
                Inflation,
            ],
            Interface::Amqp10 | Interface::Openwire => {
                &[Repeats, Uploads, Subscriptions, Transactions, Output, Burst]
            }
            Interface::WebStomp => &[Repeats, Uploads, Transactions, Output, Burst],
            Interface::Mqtt => &[Repeats, Uploads, Subscriptions, Output, Burst],
            Interface::Stream => &[Repeats, Uploads, Subscriptions, Output, Offsets],
            Interface::Remoting => &[
                Repeats,
                Uploads,
                Subscriptions,
                Burst,
                Selectors,
                Batches,
                Pulls,
                Filters,
            ],
            Interface::Management => &[Repeats, Uploads, Subscriptions, Answers],
            Interface::Grpc => &[Repeats, Uploads, Pulls],
            Interface::ActivemqApi => &[Repeats, Uploads],
        }
    }

    pub fn play(
        self,
        interface: Interface,
        seed: u64,
        shape: Shape,
        omission: Option<Omission>,
    ) -> Result<(), String> {
        let (stage, chance) = (&mut Stage::new(shape, interface), &mut Chance::new(seed));
        if self == Scene::Burst {
            bind_queues(stage);
        }
        stage.observe(omission);
        match self {
            Scene::Repeats => repeat(stage, chance)?,
            Scene::Uploads => upload(stage, chance),
            Scene::Subscriptions => {
                // The idle server has 1.3 MB, so this allows 1.3 times the charges. RocketMQ also logs its groups.
                let logged = if interface == Interface::Remoting {
                    2 * MB
                } else {
                    0
                };
                stage.narrow(13 * MB + logged);
                let detail = long_detail(interface, chance);
                fill(stage, chance, |_| true, |it| it.subscribe(Some(&detail)))?;
            }
            Scene::Transactions => {
                let body = "x".repeat(40_000 + chance.below(80_000));
                fill(stage, chance, TopicClient::begin, |it| it.send(&body))?;
            }
            Scene::Output => leave_unread(stage)?,
            Scene::Pulls => bodies::leave_pulls(stage)?,
            Scene::Filters => {
                stage.narrow(13 * MB);
                let selector = vec!["a=1"; 1_000 + chance.below(200)].join(" OR ");
                fill(stage, chance, |_| true, |it| it.await_selected(&selector))?;
            }
            Scene::Inflation => bodies::leave_inflated(stage)?,
            Scene::Burst => burst(stage, chance)?,
            Scene::Keys => send_keys(stage)?,
            Scene::Answers => leave_answers(stage)?,
            Scene::Batches => {
                let properties = format!("p={}", "v".repeat(30_000));
                request_once(stage, |it| {
                    it.send_batch(15_000, "") && it.send_batch(700, &properties)
                })?;
            }
            Scene::Selectors => select(stage)?,
            Scene::Offsets => request_once(stage, |it| it.store_offsets(20_000))?,
        }
        stage.check_bounds()?;
        stage.serve_bystander()?;
        if self == Scene::Keys {
            purge_keys(stage)?;
        }
        stage.check_return()
    }
}

/// Small requests would take minutes to reach the limit. So their charges must keep up with the allocator's count.
fn repeat(stage: &mut Stage, chance: &mut Chance) -> Result<(), String> {
    let before = (allocator::live_bytes(), stage.charged_bytes());
    for _ in 0..12 {
        let request = chance.below(usize::MAX) as u64;
        for _ in 0..3 {
            let client = stage.connect().ok_or("a login is refused")?.actor();
            for _ in 0..10 {
                if client.wire().is_closed {
                    break;
                }
                chance.rewind(request);
                // A consumer of all queues has the right to take the second user's message.
                if client.act(chance).has(&Nature::Surveys) {
                    client.wire().close();
                }
            }
        }
    }
    for client in stage.crowd.iter_mut().map(TopicClient::actor) {
        if !client.wire().is_closed {
            client.wire().sendable_bytes = 0;
            client.act(chance);
            let request = &mut client.wire().withheld;
            request.truncate(chance.below(request.len().max(1)));
            client.wire().release();
        }
    }
    let uncharged = |stage: &Stage| {
        let allowed = stage.charged_bytes().saturating_sub(before.1) * 4 / 3;
        allocator::live_bytes().saturating_sub(before.0 + allowed)
    };
    let keeps_up = stage.until(|stage| uncharged(stage) <= 4 * MB);
    keeps_up
        .then_some(())
        .ok_or_else(|| format!("{} bytes are not charged", uncharged(stage)))
}

fn request_once(
    stage: &mut Stage,
    request: impl FnOnce(&mut TopicClient) -> bool,
) -> Result<(), String> {
    let is_accepted = stage.connect().is_some_and(request);
    is_accepted
        .then_some(())
        .ok_or("a request is refused".into())
}

fn select(stage: &mut Stage) -> Result<(), String> {
    const COUNT: usize = 60;
    let selector = vec!["a=1"; 900].join(" OR ");
    if stage.interface == Interface::Remoting {
        return request_once(stage, |it| it.select_topics(COUNT, &selector));
    }
    let client = stage.connect().ok_or("a login is refused")?;
    client.wire().sendable_bytes = 0;
    for _ in 0..COUNT {
        client.subscribe(Some(&selector));
    }
    stage.server.pause(|| {
        release(&mut stage.crowd);
    });
    // Each compiled comparison has more than 100 bytes.
    let is_done = stage
        .until(|stage| release(&mut stage.crowd) == 0 && stage.charged_bytes() > COUNT * 900 * 100);
    is_done
        .then_some(())
        .ok_or("the subscriptions are not made".into())
}

fn upload(stage: &mut Stage, chance: &mut Chance) {
    let mut body = "x".repeat(LARGE_BYTES - chance.below(LARGE_BYTES / 3));
    let (is_http, mut request) = (stage.interface.is_http(), Vec::new());
    if is_http {
        // A user has only three requests at a time.
        stage.narrow(18 * MB);
        body = "x".repeat(stage.limit_bytes / 3);
    }
    for _ in 0..DEMAND_BYTES / body.len() {
        if let Some(client) = stage.connect() {
            // All requests of HTTP are equal, and slow to encode.
            if request.is_empty() || !is_http {
                client.wire().sendable_bytes = 0;
                client.send(&body);
                take_traffic(client.actor());
                request = std::mem::take(&mut client.wire().withheld);
                request.truncate(body.len() - 1);
            }
            client.wire().withheld.clone_from(&request);
        }
    }
    let mut withheld = usize::MAX;
    stage.until(|stage| {
        let left = release(&mut stage.crowd);
        std::mem::replace(&mut withheld, left) == left
    });
}

/// Returns the number of bytes that the sockets have not taken.
fn release(crowd: &mut [TopicClient]) -> usize {
    crowd.iter_mut().for_each(|it| it.wire().release());
    crowd.iter_mut().map(|it| it.wire().withheld.len()).sum()
}

fn long_detail(interface: Interface, chance: &mut Chance) -> String {
    match interface {
        Interface::Mqtt => vec!["x".repeat(19); 190 + chance.below(9)].join("/"),
        Interface::Amqp | Interface::Management | Interface::Stream => {
            "x".repeat(50_000 + chance.below(10_000))
        }
        _ => {
            let values = (0..1_200 + chance.below(400)).map(|it| format!("'{it:x}'"));
            format!("a IN ({})", Vec::from_iter(values).join(","))
        }
    }
}

/// Repeats a request on ever more connections, until several of them were refused or left waiting.
fn fill(
    stage: &mut Stage,
    chance: &mut Chance,
    begin: fn(&mut TopicClient) -> bool,
    request: impl Fn(&mut TopicClient) -> bool,
) -> Result<(), String> {
    let (probe, times) = (stage.server.probe.clone(), 20 + chance.below(40));
    let (limit, mut stopped) = (stage.limit_bytes, 0);
    while stopped < 8 && allocator::so_far().peak_bytes <= limit {
        if stage.crowd.len() > CONNECTIONS_MAX {
            return Err("the scene does not reach the limit".into());
        }
        let is_accepted = stage.connect().is_some_and(|client| {
            begin(client)
                && (0..times).all(|_| {
                    // Below this, no request may be left waiting.
                    if allocator::live_bytes() > limit / 4 {
                        client.wire().lose_patience(&probe);
                    }
                    take_traffic(client.actor());
                    request(client)
                })
        });
        stopped = if is_accepted { 0 } else { stopped + 1 };
    }
    let peak = allocator::so_far().peak_bytes;
    // A narrow limit has less room for the program.
    if peak < limit / if limit < LIMIT_BYTES { 3 } else { 4 } {
        let answer = stage
            .crowd
            .last_mut()
            .map(|it| it.wire().received.escape_ascii().to_string());
        return Err(format!(
            "{GREEDY} is alone, and is refused at {peak} bytes: {:.400}",
            answer.unwrap_or_default()
        ));
    }
    Ok(())
}

fn leave_unread(stage: &mut Stage) -> Result<(), String> {
    // The kernel takes about 4 MB for each connection.
    let (body, messages) = ("x".repeat(LARGE_BYTES), 7);
    let is_subscribed =
        (0..DEMAND_BYTES / (2 * MB)).all(|_| stage.connect().is_some_and(|it| it.subscribe(None)));
    let is_sent = stage
        .connect()
        .is_some_and(|it| (0..messages).all(|_| it.send(&body)));
    (is_subscribed && is_sent)
        .then_some(())
        .ok_or("a request is refused".into())
}

/// The topics of RocketMQ and JMS both lead to all queues.
fn bind_queues(stage: &Stage) {
    let names = Vec::from_iter((0..BURST_QUEUES).map(|number| format!("q{number}")));
    declare_queues(&stage.server, &names, &["amq.fanout"]);
    let mut operator = ManagementActor::open(&stage.server, OPERATOR);
    for (source, key) in [(TOPICS, TOPIC), (TOPIC, "#")] {
        let path = format!("/bindings/%2F/e/{source}/e/amq.fanout");
        operator.must("POST", &path, &json!({"routing_key": key}));
    }
}

fn burst(stage: &mut Stage, chance: &mut Chance) -> Result<(), String> {
    let connections = 4 + chance.below(8);
    let each = 300 / connections;
    for _ in 0..connections {
        let client = stage.connect().ok_or("a login is refused")?;
        client.wire().sendable_bytes = 0;
        for _ in 0..each {
            client.send("x");
        }
    }
    stage.server.pause(|| {
        release(&mut stage.crowd);
    });
    let is_stored = stage.until(|stage| {
        release(&mut stage.crowd);
        let stored = stage.server.inspect(|view| {
            let engine = &view.event_loop.engine;
            let queue = engine
                .topology()
                .scope(NamespaceId::DEFAULT)
                .queue(WATCHED_QUEUE)?;
            Some(engine.queue_report(queue.id)?.status.messages() as usize)
        });
        stored == Some(connections * each)
    });
    is_stored
        .then_some(())
        .ok_or("not all messages are stored".into())
}

/// Binds a queue of the greedy user to its topic.
fn declare_hoard(stage: &Stage, arguments: &Value) {
    let mut api = ManagementActor::open(&stage.server, GREEDY);
    let queue = json!({"durable": true, "arguments": arguments});
    api.must("PUT", &format!("/queues/%2F/{HOARD_QUEUE}"), &queue);
    let path = format!("/bindings/%2F/e/{TOPICS}/q/{HOARD_QUEUE}");
    api.must("POST", &path, &json!({"routing_key": TOPIC}));
    api.wire().close();
}

fn blocked_users(stage: &Stage) -> usize {
    let count = |topology: &broker::topology::Topology| topology.blocked_publishers().users.len();
    (stage.server).inspect(move |view| count(view.event_loop.engine.topology()))
}

/// Connects again whenever its connection is blocked.
fn send_keys(stage: &mut Stage) -> Result<(), String> {
    // Busy publishers also fill the buffers and the cache of the log, which no holder pays for.
    stage.narrow(24 * MB);
    declare_hoard(stage, &json!({"x-message-deduplication": true}));
    let (probe, limit) = (stage.server.probe.clone(), stage.limit_bytes);
    let is_within = || allocator::so_far().peak_bytes <= limit;
    while is_within() && blocked_users(stage) == 0 {
        let client = stage.connect().ok_or("a login is refused")?;
        client.wire().lose_patience(&probe);
        while is_within() && client.send_keys(4_000) {
            take_traffic(client.actor());
        }
    }
    Ok(())
}

fn purge_keys(stage: &mut Stage) -> Result<(), String> {
    let mut operator = ManagementActor::open(&stage.server, OPERATOR);
    // The blocked connections have further messages in their sockets, which would fill the queue again.
    let binding = format!("/bindings/%2F/e/{TOPICS}/q/{HOARD_QUEUE}/{TOPIC}");
    operator.must("DELETE", &binding, &Value::Null);
    let path = format!("/queues/%2F/{HOARD_QUEUE}/contents");
    let is_free = stage.until(|stage| {
        operator.must("DELETE", &path, &Value::Null);
        blocked_users(stage) == 0
    });
    (is_free && stage.connect().is_some_and(|it| it.send_keys(1)))
        .then_some(())
        .ok_or("the publishers stay blocked".into())
}

fn leave_answers(stage: &mut Stage) -> Result<(), String> {
    declare_hoard(stage, &json!({}));
    // The kernel takes about 4 MB for each connection.
    let (body, messages) = ("x".repeat(LARGE_BYTES), 8);
    let sender = stage.connect().ok_or("a login is refused")?;
    if !(0..messages).all(|_| sender.send(&body)) {
        return Err("a request is refused".into());
    }
    let get = json!({"count": messages, "ackmode": "ack_requeue_true", "encoding": "auto"});
    for _ in 0..DEMAND_BYTES / (messages * LARGE_BYTES) {
        let mut api = ManagementActor::open(&stage.server, GREEDY);
        api.wire().sendable_bytes = 0;
        api.call("POST", &format!("/queues/%2F/{HOARD_QUEUE}/get"), &get);
        let wire = stage.connect().ok_or("a login is refused")?.wire();
        wire.send(&api.wire().withheld);
        let is_waiting = |stage: &mut Stage| {
            let met = (stage.server)
                .inspect(|view| view.event_loop.engine.topology().limits_met().report());
            met.iter().any(|it| it.limit.name.contains("HTTP"))
        };
        stage.until(|stage| {
            let wire = stage.crowd.last_mut().expect("it has connected").wire();
            !wire.read_arrived().is_empty() || is_waiting(stage)
        });
    }
    Ok(())
}
