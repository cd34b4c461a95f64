//! Threads that read, write and run TLS for established client connections. The reactor still decides
//! everything: when input is processed, when deliveries pause, and when a connection ends.
//!
//! ```text
//!  reactor ── IoOrder ──▶ inbox ──▶ I/O thread ⇄ socket, TLS
//!     ▲  ╲                           ╱   │
//!     │   SharedSocket: input, output    │
//!     └─────────── IoReport ◀────────────┘
//! ```
//!
//! A connection is *delegated* after its login, and *recalled* before it is closed. So the PROXY header,
//! handshakes, the limits for strangers, lingering and the stop work on a socket that the reactor has itself.
//! Orders and reports only name a connection. All its bytes are in its [`SharedSocket`], so a recall
//! finds them there and waits for no answer.
//!
//! Invariants:
//! - A thread holds at most one chunk of input and two buffers of output for a connection, and none for an
//!   idle one. Further output stays with the reactor. All of it counts as unsent.
//! - A thread checks the lease before each write.
//! - After a recall, no thread uses the socket.
//!
//! Caveats: a connection stays with one thread, however busy that is. A thread reads one chunk ahead, also
//! from a connection that the reactor has paused. A recall may wait for one system call of the thread.

mod chunk;
mod inbox;
mod shared_socket;
mod stream;
mod worker;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use mio::net::TcpStream;
use mio::{Interest, Poll, Registry, Token, Waker};

use engine::clock::since_boot;

use crate::net::connection_table::ConnectionSlot;
use crate::net::tls::stream::TlsStream;
use chunk::ChunkPool;
pub(crate) use chunk::InputChunk;
use inbox::Inbox;
pub(crate) use shared_socket::{SharedSocket, SocketBuffers};
use stream::ThreadStream;
use worker::IoWorker;

/// The poll of a thread, the reactor's handle of it, and its waker.
pub(crate) const FILES_PER_THREAD: usize = 3;
/// The lease of a single node.
const ENDLESS_LEASE: u64 = u64::MAX;

enum IoOrder {
    Add(ConnectionSlot, Arc<SharedSocket>),
    /// There is output, or room for input.
    Continue(ConnectionSlot),
    Remove(ConnectionSlot),
    Stop,
}

pub(crate) enum IoReport {
    /// The buffers of this connection have changed. By now, the slot may have another.
    Changed(ConnectionSlot),
    /// An empty buffer for output.
    Spare(Vec<u8>),
}

/// What the reactor and all threads share.
struct IoCommon {
    reports: Inbox<IoReport>,
    chunks: Arc<ChunkPool>,
    /// In nanoseconds, by [`since_boot`].
    lease_end: AtomicU64,
    has_failed: AtomicBool,
}

impl IoCommon {
    fn has_lease(&self) -> bool {
        let end = self.lease_end.load(Ordering::Acquire);
        end == ENDLESS_LEASE || since_boot() < Duration::from_nanos(end)
    }
}

/// The reactor's end of the threads. Dropping it ends them.
pub(crate) struct IoThreads {
    threads: Vec<IoThread>,
    common: Arc<IoCommon>,
    /// The registry of the reactor's poll.
    registry: Registry,
}

struct IoThread {
    inbox: Arc<Inbox<IoOrder>>,
    /// Orders of this turn.
    unposted: Vec<IoOrder>,
    registry: Registry,
    connections: usize,
    handle: JoinHandle<()>,
}

/// What a recall gives back.
pub(crate) struct RecalledSocket {
    pub socket: TcpStream,
    pub tls: Option<Box<TlsStream>>,
    /// Output that the socket has not taken.
    pub unsent: Vec<u8>,
}

impl IoThreads {
    /// `registry` and `waker` are the reactor's.
    pub fn start(count: usize, registry: &Registry, waker: Arc<Waker>) -> io::Result<IoThreads> {
        let mut started = IoThreads {
            threads: Vec::new(),
            common: Arc::new(IoCommon {
                reports: Inbox::new(waker),
                chunks: Arc::new(ChunkPool::for_threads(count)),
                lease_end: AtomicU64::new(ENDLESS_LEASE),
                has_failed: AtomicBool::new(false),
            }),
            registry: registry.try_clone()?,
        };
        for number in 0..count {
            let poll = Poll::new()?;
            let registry = poll.registry().try_clone()?;
            let waker = Waker::new(&registry, worker::ORDERS)?;
            let inbox = Arc::new(Inbox::new(Arc::new(waker)));
            let worker = IoWorker::new(poll, Arc::clone(&inbox), Arc::clone(&started.common));
            let named = thread::Builder::new().name(format!("io-{number}"));
            started.threads.push(IoThread {
                inbox,
                unposted: Vec::new(),
                registry,
                connections: 0,
                handle: named.spawn(move || worker.run())?,
            });
        }
        Ok(started)
    }

    /// `None`: this is a single node, which needs no lease.
    pub fn set_lease_end(&self, end: Option<Duration>) {
        let nanos = end.map_or(ENDLESS_LEASE, |end| end.as_nanos() as u64);
        self.common.lease_end.store(nanos, Ordering::Release);
    }

    /// Moves a socket from the reactor's poll to the thread with the fewest connections.
    pub fn delegate(
        &mut self,
        slot: ConnectionSlot,
        mut socket: TcpStream,
        tls: Option<Box<TlsStream>>,
    ) -> Arc<SharedSocket> {
        // Fails only if it is not registered.
        let _ = self.registry.deregister(&mut socket);
        let threads = self.threads.iter_mut().enumerate();
        let (number, thread) = threads
            .min_by_key(|(_, thread)| thread.connections)
            .expect("there is a thread");
        let shared = Arc::new(SharedSocket::new(number, ThreadStream::new(socket, tls)));
        thread.connections += 1;
        thread
            .unposted
            .push(IoOrder::Add(slot, Arc::clone(&shared)));
        shared
    }

    /// Moves a socket back to the reactor's poll. Input that the thread has read ahead is lost.
    pub fn recall(&mut self, slot: ConnectionSlot, shared: &SharedSocket) -> RecalledSocket {
        let thread = &mut self.threads[shared.thread];
        let stream = shared.stream().take().expect("it is recalled once");
        let mut recalled = stream.release(&thread.registry);
        let mut buffers = shared.buffers();
        let splices = buffers.splices.take().unwrap_or_default();
        let frames = std::mem::take(&mut buffers.output);
        splices.copy_rest(&frames, 0, &mut recalled.unsent);
        thread.connections -= 1;
        thread.unposted.push(IoOrder::Remove(slot));
        let both = Interest::READABLE | Interest::WRITABLE;
        // If this fails, the socket is closed at its deadline.
        let _ = self
            .registry
            .register(&mut recalled.socket, Token(slot.0 as usize), both);
        recalled
    }

    /// The thread will look at the buffers of this connection after [`IoThreads::post`].
    pub fn continue_with(&mut self, slot: ConnectionSlot, shared: &SharedSocket) {
        let thread = &mut self.threads[shared.thread];
        thread.unposted.push(IoOrder::Continue(slot));
    }

    /// Gives each thread its orders, with at most one wake-up.
    pub fn post(&mut self) {
        for thread in &mut self.threads {
            if !thread.unposted.is_empty() {
                thread.inbox.post_and_wake(&mut thread.unposted);
            }
        }
    }

    /// `reports` must be empty.
    pub fn take_reports(&self, reports: &mut Vec<IoReport>) {
        self.common.reports.take(reports);
        let has_failed = self.common.has_failed.load(Ordering::Acquire);
        assert!(!has_failed, "an I/O thread has panicked");
    }
}

impl Drop for IoThreads {
    fn drop(&mut self) {
        for thread in self.threads.drain(..) {
            thread.inbox.post_and_wake(&mut vec![IoOrder::Stop]);
            // A panic has been printed already.
            let _ = thread.handle.join();
        }
    }
}

/// A panic of a thread ends the reactor in its next turn.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
