//! A server with a limit of memory, its greedy user, and the checks that all scenes share.

use std::thread;
use std::time::{Duration, Instant};

use broker::id::NamespaceId;
use broker::memory::{MemoryCharge, MemoryKind};
use serde_json::{Value, json};

use super::client::TopicClient;
use super::turns::LargestTurn;
use super::{GREEDY, LIMIT_BYTES, MB, Omission};
use crate::clients::RandomClient;
use crate::clients::management::ManagementActor;
use crate::cost::allocator;
use crate::interface::Interface;
use crate::shape::Shape;
use crate::tested_server::{OPERATOR, TestedServer, user_section};

/// All clients of the greedy user have this topic.
pub const TOPIC: &str = "hoard";
const BYSTANDER: &str = "bob";
/// What an idle node without workers takes.
const PLAIN_IDLE_BYTES: usize = 1_300_000;
/// What takes longer will never happen.
const WAIT_MAX: Duration = Duration::from_secs(60);

pub struct Stage {
    /// The connections of the greedy user.
    pub crowd: Vec<TopicClient>,
    pub server: TestedServer,
    pub interface: Interface,
    /// For the allocator's count.
    pub limit_bytes: usize,
    /// What its idle workers and links take. It is part of the limit, but not of a narrowed one.
    shape_bytes: usize,
    ballast: Option<MemoryCharge>,
    turn: LargestTurn,
    connections: usize,
}

impl Stage {
    pub fn new(shape: Shape, interface: Interface) -> Stage {
        let users = [GREEDY, BYSTANDER].map(|name| user_section(name, &["management".into()]));
        let server = TestedServer::start(shape, &users.concat());
        server.inspect(|view| {
            let before = view.config.clone();
            view.config.limits.memory_bytes = Some(LIMIT_BYTES as u64);
            view.monitor.ignore_process_size();
            view.monitor.reconfigure(&before, view.config);
        });
        let mut operator = ManagementActor::open(&server, OPERATOR);
        for name in [TOPIC, "Remoting", "Grpc"] {
            operator.must(
                "PUT",
                &format!("/troika/topics/%2F/{name}"),
                &json!({"queues": 1}),
            );
            operator.must("PUT", &format!("/troika/groups/%2F/{name}"), &json!({}));
        }
        operator.wire().close();
        // A member has made a slow hash of its settings.
        allocator::forget_peak();
        Stage {
            crowd: Vec::new(),
            server,
            interface,
            limit_bytes: LIMIT_BYTES,
            shape_bytes: if shape == Shape::PLAIN {
                0
            } else {
                allocator::live_bytes().saturating_sub(PLAIN_IDLE_BYTES)
            },
            ballast: None,
            turn: LargestTurn::default(),
            connections: 0,
        }
    }

    /// For requests that take long to fill the memory. A third user holds 39 of the 48 MB that can be charged, and the
    /// bound of the allocator's count falls by more than that, to `limit_bytes`.
    pub fn narrow(&mut self, limit_bytes: usize) {
        let account = self
            .server
            .inspect(|view| view.event_loop.engine.topology().memory().clone());
        let holder = account.holder("ballast", NamespaceId::DEFAULT);
        self.ballast = Some(holder.charge(MemoryKind::Stored, 39 * MB as u64));
        self.limit_bytes = limit_bytes + self.shape_bytes;
    }

    /// Turns count from now on.
    pub fn observe(&mut self, omission: Option<Omission>) {
        self.server.settle(|| false);
        self.turn = LargestTurn::observe(&self.server, omission);
    }

    /// Adds a connection to the crowd. `None` if it is refused.
    pub fn connect(&mut self) -> Option<&mut TopicClient> {
        self.connections += 1;
        let id = format!("{GREEDY}{}", self.connections);
        let mut client = TopicClient::open(&self.server, self.interface, GREEDY, &id, TOPIC);
        if client.wire().is_closed || !client.prepare() {
            return None;
        }
        self.crowd.push(client);
        self.crowd.last_mut()
    }

    /// Whether the condition comes true.
    pub fn until(&mut self, mut is_done: impl FnMut(&mut Stage) -> bool) -> bool {
        let start = Instant::now();
        while !is_done(self) {
            if start.elapsed() > WAIT_MAX {
                return false;
            }
            thread::sleep(Duration::from_millis(5));
            self.server.settle(|| false);
        }
        true
    }

    pub fn charged_bytes(&self) -> usize {
        self.server
            .inspect(|view| view.event_loop.engine.topology().memory().charged_bytes() as usize)
    }

    pub fn check_bounds(&self) -> Result<(), String> {
        self.server.settle(|| false);
        let (peak, live, charged) = (
            allocator::so_far().peak_bytes,
            allocator::live_bytes(),
            self.charged_bytes(),
        );
        println!(
            "  {} connections; KB: peak {}, live {}, charged {}; {:?}",
            self.crowd.len(),
            peak >> 10,
            live >> 10,
            charged >> 10,
            self.turn.figures()
        );
        let limit = self.limit_bytes;
        if peak > limit {
            return Err(format!(
                "{peak} peak bytes; the limit is {limit}, and {charged} are charged"
            ));
        }
        self.turn.check()
    }

    /// In each interface, a second user logs in, subscribes, sends, and gets its message.
    pub fn serve_bystander(&mut self) -> Result<(), String> {
        const MARK: &str = "the end";
        let body = "x".repeat(6_000) + MARK;
        for interface in Interface::all() {
            let name = format!("{interface:?}");
            let mut client = TopicClient::open(&self.server, interface, BYSTANDER, &name, &name);
            let is_sent = client.prepare() && client.subscribe(None) && client.send(&body);
            let has_message = |_: &mut Stage| {
                client.fetch();
                String::from_utf8_lossy(&client.wire().received).contains(MARK)
            };
            if !(is_sent && self.until(has_message)) {
                let received = &client.wire().received;
                let last = received[received.len().saturating_sub(300)..].escape_ascii();
                let memory = (self.server)
                    .inspect(|view| view.event_loop.engine.topology().memory().report(4));
                return Err(format!(
                    "the second user is not served by {name}: {last}; {memory:?}"
                ));
            }
        }
        Ok(())
    }

    /// The crowd drops its connections, and an operator deletes its queues. Then the memory must be free.
    pub fn check_return(&mut self) -> Result<(), String> {
        self.crowd.clear();
        let has_left = self.until(|stage| {
            let report = stage.server.inspect(|view| {
                view.event_loop
                    .engine
                    .topology()
                    .memory()
                    .report(usize::MAX)
            });
            report.connections.iter().all(|it| &*it.user != GREEDY)
        });
        if !has_left {
            return Err("a closed connection is still charged".into());
        }
        let queues = self.server.inspect(|view| {
            let queues = view
                .event_loop
                .engine
                .topology()
                .scope(NamespaceId::DEFAULT)
                .queues();
            let names = queues.map(|queue| queue.spec.name.to_string());
            Vec::from_iter(names.filter(|name| name.starts_with(GREEDY)))
        });
        let mut operator = ManagementActor::open(&self.server, OPERATOR);
        for name in queues {
            operator.must("DELETE", &format!("/queues/%2F/{name}"), &Value::Null);
        }
        // The idle server, its caches, and tables that have grown are left.
        let left_max = self.shape_bytes + (self.limit_bytes - self.shape_bytes) / 3;
        let is_free = self.until(|_| allocator::live_bytes() <= left_max);
        self.check_bounds()?;
        let left = allocator::live_bytes();
        is_free
            .then_some(())
            .ok_or_else(|| format!("{left} bytes are not given back"))
    }
}

impl Drop for Stage {
    /// A planted refund must end before the charges that it cancels.
    fn drop(&mut self) {
        if !thread::panicking() {
            self.server.inspect(|view| *view.turn_observer = None);
        }
    }
}
