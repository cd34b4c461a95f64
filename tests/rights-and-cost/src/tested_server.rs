//! The parts of `troika serve` on threads of this process, with ports that the system chooses.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};
use std::{fs, thread};

use api::cluster::ClusterStatus;
use control::service::ControlState;
use gateway::event_loop::Engine;
use server::mailbox::{ControlHandle, LoopView};
use tempfile::TempDir;

use crate::interface::Interface;
use crate::shape::Shape;
use crate::tested_node::TestedNode;
use crate::threads;

const WORK_TIME_MAX: Duration = Duration::from_secs(300);
/// Of all users.
pub const PASSWORD: &str = "sesame";
pub const SECRET_KEY: &str = "a signing secret";
/// The administrator.
pub const OPERATOR: &str = "ops";

/// What is due within this time belongs to the current request.
const SOON_MS: u64 = 30;
const SYNC_WAIT: Duration = Duration::from_millis(20);

/// No half message is checked during a run.
const SETTINGS: &str = "rocketmq.transaction_timeout_ms = 3600000
limits.disk_free_bytes = 0
activemq.statistics_plugin = true
[listeners]
bind = '127.0.0.1'
amqp = 0
auto = 0
openwire = 0
nameserver = 0
remoting = 0
remoting_vip = 0
grpc = 0
stomp = 0
stomp_ws = 0
web_stomp = 0
mqtt = 0
stream = 0
management = 0
metrics = 0
activemq_api = 0
";

/// The allocator counts for the whole process, and [`TestedServer::settle`] waits for all its threads. So a server must
/// run alone.
pub fn own_process() -> MutexGuard<'static, ()> {
    static PROCESS: Mutex<()> = Mutex::new(());
    PROCESS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A node or a cluster. Stops when it is dropped.
pub struct TestedServer {
    /// That of the leader.
    pub probe: ServerProbe,
    /// Answers what `troika`'s commands ask.
    pub control: Arc<ControlState>,
    /// The leader is the first.
    pub nodes: Vec<TestedNode>,
    /// The node to which clients connect.
    entry: usize,
    _directory: TempDir,
}

/// Tells whether a server works.
#[derive(Clone)]
pub struct ServerProbe {
    mailbox: ControlHandle,
    pub shape: Shape,
}

/// A user in the configuration.
pub fn user_section(name: &str, tags: &[String]) -> String {
    let hash = config::password::fast_hash(PASSWORD.as_bytes()).unwrap();
    format!(
        "[[users]]\nname = '{name}'\npassword_hash = '{hash}'\nsecret_key = '{SECRET_KEY}'\ntags = {tags:?}\n"
    )
}

impl TestedServer {
    /// `sections` are added to the configuration, which has the [`OPERATOR`].
    pub fn start(shape: Shape, sections: &str) -> TestedServer {
        println!("{shape:?}");
        // Syncs take no time there.
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        let directory = directory.unwrap();
        let tags = ["administrator".to_owned(), format!("group:{OPERATOR}")];
        let (threads, operator) = (shape.io_threads, user_section(OPERATOR, &tags));
        let clusters = if shape.is_cluster {
            cluster_sections(directory.path())
        } else {
            vec![String::new()]
        };
        let mut nodes = Vec::from_iter(clusters.iter().enumerate().map(|(number, cluster)| {
            let data = directory.path().join(number.to_string());
            let text = format!("data_dir = {data:?}\nio_threads = {threads}\n{SETTINGS}{cluster}{operator}{sections}");
            if number == 0 {
                return TestedNode::start(text);
            }
            let unmeasured = thread::spawn(|| {
                threads::mark_descendants();
                TestedNode::start(text)
            });
            unmeasured.join().unwrap()
        }));
        assert_eq!(
            await_leader(&mut nodes),
            0,
            "the first node founds the cluster"
        );
        let (mailbox, control) = nodes[0].services();
        let probe = ServerProbe { mailbox, shape };
        let server = TestedServer {
            probe,
            control,
            nodes,
            entry: 0,
            _directory: directory,
        };
        server.settle(|| false);
        server
    }

    /// In a cluster, clients connect to a follower instead of the leader.
    pub fn through_follower(mut self) -> TestedServer {
        self.entry = self.nodes.len() - 1;
        self
    }

    /// Further clients connect to this one of [`TestedServer::nodes`].
    pub fn enter_at(&mut self, node: usize) {
        self.entry = node;
    }

    /// Stops the leader, and starts it again with its data, at other ports. In a cluster, another node then leads.
    pub fn restart(&mut self) {
        self.nodes[0].restart();
        await_leader(&mut self.nodes);
        (self.probe.mailbox, self.control) = self.nodes[0].services();
        self.settle(|| false);
    }

    pub fn address(&self, interface: Interface) -> SocketAddr {
        self.nodes[self.entry].addresses[&interface]
    }

    pub fn name_server(&self) -> SocketAddr {
        self.nodes[self.entry].name_server
    }

    /// Runs a function between two turns of the event loop.
    pub fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&mut LoopView<'_>) -> T + Send + 'static,
    ) -> T {
        inspect(&self.probe.mailbox, look)
    }

    /// Stops the event loop during `work`, so that its next turn finds all input at once.
    pub fn pause(&self, work: impl FnOnce()) {
        let (step, steps) = mpsc::sync_channel(0);
        let wait = move |_: &mut LoopView<'_>| steps.iter().for_each(|()| {});
        self.probe.mailbox.tell(wait).unwrap();
        step.send(()).unwrap();
        work();
    }

    /// Waits until the server has no work left. `read` reads for all clients, and says whether anything has arrived.
    pub fn settle(&self, read: impl FnMut() -> bool) {
        self.settle_within(usize::MAX, read);
    }

    /// As [`TestedServer::settle`], but it asks the server only so often. For work that may have no end.
    pub fn settle_within(&self, polls_max: usize, mut read: impl FnMut() -> bool) {
        let start = Instant::now();
        for _ in 0..polls_max {
            if !self.probe.is_busy() && !read() {
                return;
            }
            assert!(
                start.elapsed() < WORK_TIME_MAX,
                "the server's work never ends"
            );
        }
    }

    /// Waits for messages with a delay of a few milliseconds.
    pub fn await_due_messages(&self) {
        while self.inspect(|view| {
            let (due, now) = (
                view.event_loop.engine.node().deadline(),
                view.event_loop.now,
            );
            due.is_some_and(|due| due <= now.plus(SOON_MS))
        }) {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

impl Drop for TestedServer {
    fn drop(&mut self) {
        self.nodes.iter().rev().for_each(TestedNode::begin_stop);
    }
}

/// The section `[cluster]` for each of three nodes.
fn cluster_sections(directory: &Path) -> Vec<String> {
    let secret = directory.join("secret");
    fs::write(&secret, "the same text on all nodes").unwrap();
    // No other process has these addresses, so their ports stay free.
    let [.., high, low] = std::process::id().to_be_bytes();
    let names = [101, 102, 103].map(|node| {
        let free = TcpListener::bind(SocketAddr::from(([127, node, high, low], 0)));
        free.unwrap().local_addr().unwrap().to_string()
    });
    // A paused or starved leader must cause no election.
    let section = |name| {
        format!(
            "[cluster]\nnodes = {names:?}\nadvertise = {name:?}\nlisten = {name:?}\nsecret_file = {secret:?}\n\
             election_timeout_ms = 30000\n"
        )
    };
    names.iter().map(section).collect()
}

/// Waits until all nodes vote and take clients. Moves the leader to the front, and returns where it was.
fn await_leader(nodes: &mut [TestedNode]) -> usize {
    let is_ready = |node: &TestedNode| {
        let status = node.services().1.ask(&ClusterStatus::question());
        status.is_ok_and(|it| it.result.members.iter().filter(|it| it.is_voter).count() == 3)
            && TcpStream::connect(node.addresses[&Interface::Amqp]).is_ok()
    };
    let start = Instant::now();
    loop {
        if (nodes.len() == 1 || nodes.iter().all(is_ready))
            && let Some(leader) = nodes.iter().position(|it| it.services().0.role().serves())
        {
            nodes.swap(0, leader);
            return leader;
        }
        assert!(start.elapsed() < WORK_TIME_MAX, "the cluster never serves");
        thread::sleep(Duration::from_millis(50));
    }
}

impl ServerProbe {
    /// Whether the server has work that needs no further input.
    pub fn is_busy(&self) -> bool {
        // The first answer may precede the turn that reads a client's last bytes.
        has_work(&self.mailbox)
            || (self.shape != Shape::PLAIN && !falls_asleep())
            || has_work(&self.mailbox)
    }
}

/// The event loop has just answered, and needs a moment to end its turn.
fn falls_asleep() -> bool {
    [100, 400, 2_000].into_iter().any(|pause_us| {
        thread::sleep(Duration::from_micros(pause_us));
        threads::all_others_sleep()
    })
}

fn has_work(mailbox: &ControlHandle) -> bool {
    let (is_working, is_logging) = inspect(mailbox, |view| {
        let (event_loop, log) = (&*view.event_loop, view.event_loop.engine.log_progress());
        let sockets = &event_loop.connections;
        let has_input =
            sockets.has_ready() || sockets.has_resumed() || !event_loop.commands.is_empty();
        // A replay may wait for the disk.
        let mut replays = event_loop.engine.node().queue_replays();
        let is_replaying = replays.any(|(it, wait)| it.end.is_none() && wait.is_none());
        (
            has_input
                || is_replaying
                || event_loop.engine.node().is_loading()
                || event_loop.engine.has_work()
                || event_loop.awaits_decisions(),
            log.applied < log.written,
        )
    });
    if is_logging && !is_working {
        // An entry that no client waits for is synced within milliseconds.
        inspect(mailbox, |view| {
            view.event_loop.engine.await_completion(SYNC_WAIT)
        });
    }
    is_working || is_logging
}

fn inspect<T: Send + 'static>(
    mailbox: &ControlHandle,
    look: impl FnOnce(&mut LoopView<'_>) -> T + Send + 'static,
) -> T {
    mailbox.ask(look).expect("the server runs")
}
