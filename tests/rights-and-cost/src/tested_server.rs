//! The parts of `troika serve` on threads of this process, with ports that the system chooses.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use config::ServerConfig;
use control::service::ControlState;
use gateway::event_loop::Engine;
use server::mailbox::{ControlHandle, LoopQuery, LoopView};
use server::{Server, ServerHandle};
use tempfile::TempDir;

use crate::interface::Interface;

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

/// The allocator counts for the whole process, so a measured server must run alone.
static PROCESS: RwLock<()> = RwLock::new(());

pub fn share_process() -> RwLockReadGuard<'static, ()> {
    PROCESS.read().unwrap_or_else(PoisonError::into_inner)
}

pub fn own_process() -> RwLockWriteGuard<'static, ()> {
    PROCESS.write().unwrap_or_else(PoisonError::into_inner)
}

thread_local! {
    /// `ServerParts::start_services` is a plain function, and leaves them here.
    static SERVICES: RefCell<Option<(ControlHandle, ControlState)>> = const { RefCell::new(None) };
}

/// Stops when it is dropped.
pub struct TestedServer {
    pub mailbox: ControlHandle,
    /// Answers what `troika`'s commands ask.
    pub control: ControlState,
    addresses: BTreeMap<Interface, SocketAddr>,
    handle: ServerHandle,
    reactor: Option<JoinHandle<()>>,
    /// Its file, and its data directory.
    setup: (String, Arc<TempDir>),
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
    pub fn start(sections: &str) -> TestedServer {
        // Syncs take no time there.
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        let directory = directory.unwrap();
        let tags = ["administrator".to_owned(), format!("group:{OPERATOR}")];
        let (data, operator) = (directory.path(), user_section(OPERATOR, &tags));
        // With threads, only the figures of memory mean something: `settle` does not wait for workers.
        let threads = std::env::var("TROIKA_WORKERS").unwrap_or("0".into());
        let text =
            format!("data_dir = {data:?}\nio_threads = {threads}\n{SETTINGS}{operator}{sections}");
        TestedServer::open(text, Arc::new(directory))
    }

    /// Stops the server, and starts it again with its data, at other ports.
    pub fn restart(&mut self) {
        self.stop();
        let (text, directory) = self.setup.clone();
        *self = TestedServer::open(text, directory);
    }

    fn stop(&mut self) {
        if let Some(reactor) = self.reactor.take() {
            self.handle.stop();
            let ended = reactor.join();
            assert!(thread::panicking() || ended.is_ok());
        }
    }

    fn open(text: String, directory: Arc<TempDir>) -> TestedServer {
        let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
        let (started, parts) = mpsc::channel();
        let reactor = thread::spawn(move || {
            let mut parts = troika::server_parts();
            parts.start_services = |context| {
                SERVICES.set(Some((context.handle.clone(), ControlState::new(&context))));
                (troika::server_parts().start_services)(context)
            };
            let server = Server::open(&config, parts).unwrap();
            let addresses = server.addresses();
            let addresses = addresses.filter_map(|(name, at)| Some((Interface::at(name)?, at)));
            let services = SERVICES.take().expect("they have started");
            let _ = started.send((services, addresses.collect(), server.handle()));
            server.run().expect("no request ends the server");
        });
        let ((mailbox, control), addresses, handle) = parts.recv().expect("the server starts");
        TestedServer {
            mailbox,
            control,
            addresses,
            handle,
            reactor: Some(reactor),
            setup: (text, directory),
        }
    }

    pub fn address(&self, interface: Interface) -> SocketAddr {
        self.addresses[&interface]
    }

    /// Runs a function between two turns of the event loop.
    pub fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&mut LoopView<'_>) -> T + Send + 'static,
    ) -> T {
        inspect(&self.mailbox, look)
    }

    /// Stops the event loop during `work`, so that its next turn finds all input at once.
    pub fn pause(&self, work: impl FnOnce()) {
        let (step, steps) = mpsc::sync_channel(0);
        let wait = move |_: &mut LoopView<'_>| steps.iter().for_each(|()| {});
        self.mailbox.tell(LoopInspection(wait)).unwrap();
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
            if !is_busy(&self.mailbox) && !read() {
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
        self.stop();
    }
}

/// Whether the event loop has work that needs no further input.
pub fn is_busy(mailbox: &ControlHandle) -> bool {
    // The first answer may precede the turn that reads a client's last bytes.
    has_work(mailbox) || has_work(mailbox)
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
    mailbox.ask(LoopInspection(look)).expect("the server runs")
}

struct LoopInspection<F>(F);

impl<T: Send + 'static, F: FnOnce(&mut LoopView<'_>) -> T + Send + 'static> LoopQuery
    for LoopInspection<F>
{
    type Answer = T;

    fn answer(self, view: &mut LoopView<'_>) -> T {
        (self.0)(view)
    }
}
