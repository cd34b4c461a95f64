//! Handles SIGTERM and SIGINT: the first signal starts an orderly stop, the second ends the process
//! at once. SIGHUP reloads the configuration.
//!
//! The handlers are installed before anything else. During recovery the first signal already ends
//! the process: there is nothing to stop in order yet.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use mio::{Interest, Registry};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::reactor::SIGNAL;

const HANDLED: [(i32, &str); 2] = [(SIGTERM, "SIGTERM"), (SIGINT, "SIGINT")];

/// State of the signal handlers.
pub(crate) struct Signals {
    /// Set by the first signal. The reactor checks it.
    stop: Arc<AtomicBool>,
    /// Set by SIGHUP. The reactor checks it, too.
    reload: Arc<AtomicBool>,
    /// The next signal ends the process.
    exits_on_next: Arc<AtomicBool>,
    /// Number of the last signal, or 0.
    received: Arc<AtomicUsize>,
    readable: UnixStream,
}

impl Signals {
    pub fn install() -> io::Result<Signals> {
        let (readable, wake) = UnixStream::pair()?;
        readable.set_nonblocking(true)?;
        let signals = Signals {
            stop: Arc::default(),
            reload: Arc::default(),
            exits_on_next: Arc::default(),
            received: Arc::default(),
            readable,
        };
        for (signal, _) in HANDLED {
            // The order matters: the handler that ends the process must see the flag before the
            // first signal sets it.
            let exits_on_next = Arc::clone(&signals.exits_on_next);
            signal_hook::flag::register_conditional_default(signal, Arc::clone(&exits_on_next))?;
            signal_hook::flag::register(signal, exits_on_next)?;
            let received = Arc::clone(&signals.received);
            signal_hook::flag::register_usize(signal, received, signal as usize)?;
            signal_hook::flag::register(signal, Arc::clone(&signals.stop))?;
            signal_hook::low_level::pipe::register(signal, wake.try_clone()?)?;
        }
        signal_hook::flag::register(SIGHUP, Arc::clone(&signals.reload))?;
        signal_hook::low_level::pipe::register(SIGHUP, wake)?;
        Ok(signals)
    }

    /// The flag that the first signal sets.
    pub fn stop(&self) -> &Arc<AtomicBool> {
        &self.stop
    }

    /// The flag that SIGHUP sets.
    pub fn reload(&self) -> &Arc<AtomicBool> {
        &self.reload
    }

    /// Name of the last signal.
    pub fn received(&self) -> Option<&'static str> {
        let received = self.received.load(Ordering::Acquire);
        let mut taken = HANDLED.into_iter();
        let (_, name) = taken.find(|(signal, _)| *signal as usize == received)?;
        Some(name)
    }

    /// Runs `work`. A signal ends the process at once meanwhile.
    pub fn run_interruptible<T>(&self, work: impl FnOnce() -> T) -> T {
        self.exits_on_next.store(true, Ordering::Release);
        let outcome = work();
        self.exits_on_next.store(false, Ordering::Release);
        outcome
    }

    /// Makes a signal wake the poll of this registry.
    pub fn register(&self, registry: &Registry) -> io::Result<mio::net::UnixStream> {
        let mut readable = mio::net::UnixStream::from_std(self.readable.try_clone()?);
        registry.register(&mut readable, SIGNAL, Interest::READABLE)?;
        Ok(readable)
    }
}
