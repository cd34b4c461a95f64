//! Work on a thread of its own, whose result the reactor takes in a later turn.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::thread;

use mio::Waker;

/// The thread runs on if this is dropped.
pub(crate) struct BackgroundJob<T>(Receiver<T>);

/// Wakes the reactor also if the work panics.
struct WakeAtEnd(Arc<Waker>);

impl<T: Send + 'static> BackgroundJob<T> {
    pub fn start(
        name: &str,
        waker: &Arc<Waker>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<BackgroundJob<T>> {
        let (sender, result) = mpsc::channel();
        let wake = WakeAtEnd(Arc::clone(waker));
        thread::Builder::new().name(name.into()).spawn(move || {
            // Dropped in reverse order: the reactor must find the channel closed.
            let (_wake, sender) = (wake, sender);
            // Fails only if nobody waits for the result any more.
            let _ = sender.send(work());
        })?;
        Ok(BackgroundJob(result))
    }

    /// Returns the result once; the job must be dropped then.
    ///
    /// # Panics
    /// If the work has panicked.
    pub fn take_result(&self) -> Option<T> {
        match self.0.try_recv() {
            Ok(result) => Some(result),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Disconnected) => panic!("a thread of the server has panicked"),
        }
    }
}

impl Drop for WakeAtEnd {
    fn drop(&mut self) {
        // Fails only if the reactor has ended.
        let _ = self.0.wake();
    }
}
