//! The receivers of `troika receive`, which outlast their requests: a message is acknowledged by a later one.
//!
//! A client that was killed sends nothing more. So each receiver has a thread that ends it after [`IDLE_MAX`].
//! Until then, that thread keeps the queue from expiring, also while the client is blocked on its output.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

use api::json::to_json;
use api::live::{MessageSource, OpenedReceiver, ReceiveRequest};
use broker::limits_met::Limit;
use serde_json::{Value, json};
use server::mailbox::ControlHandle;

use super::receiver::MessageReceiver;
use crate::error::ControlError;
use crate::page::EmitRow;

const RECEIVERS_MAX: usize = 16;
const IDLE_MAX: Duration = Duration::from_secs(60);
/// A queue that expires sooner than this can expire in spite of its receiver.
const KEEPING_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Default)]
pub struct Receivers {
    open: Mutex<HashMap<u64, OpenReceiver>>,
}

struct OpenReceiver {
    receiver: Arc<Mutex<MessageReceiver>>,
    /// Tells its thread of each request. The thread ends when this is dropped.
    used: Sender<()>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns when the receiver is closed, or has been without a request for too long.
fn watch(receiver: &Weak<Mutex<MessageReceiver>>, uses: &Receiver<()>) {
    let (mut used, mut next_keeping) = (Instant::now(), Instant::now());
    while used.elapsed() < IDLE_MAX {
        if next_keeping <= Instant::now()
            && let Some(receiver) = receiver.upgrade()
        {
            lock(&receiver).keep_queue();
            next_keeping = Instant::now() + KEEPING_INTERVAL;
        }
        match uses.recv_timeout(next_keeping.saturating_duration_since(Instant::now())) {
            Ok(()) => used = Instant::now(),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

impl Receivers {
    pub(crate) fn answer(
        self: &Arc<Self>,
        handle: &ControlHandle,
        request: &ReceiveRequest,
        emit: EmitRow<'_>,
    ) -> Result<Value, ControlError> {
        match *request {
            ReceiveRequest::Open(ref source) => return Ok(to_json(&self.add(handle, source)?)),
            ReceiveRequest::Take { receiver, count } => {
                let found = self.find(receiver)?;
                lock(&found).take(count, emit)?;
            }
            ReceiveRequest::Acknowledge { receiver, count } => {
                let found = self.find(receiver)?;
                lock(&found).acknowledge(count)?;
            }
            ReceiveRequest::Close { receiver } => self.remove(receiver),
        }
        Ok(json!({}))
    }

    fn add(
        self: &Arc<Self>,
        handle: &ControlHandle,
        source: &MessageSource,
    ) -> Result<OpenedReceiver, ControlError> {
        let receiver = MessageReceiver::open(handle, source)?;
        let is_subscription = receiver.is_subscription();
        let receiver = Arc::new(Mutex::new(receiver));
        let watched = Arc::downgrade(&receiver);
        // After a restart or an election, an old number must not name the receiver of another client.
        let number = RandomState::new().hash_one(0u8);
        let (used, uses) = mpsc::channel();
        {
            let mut open = lock(&self.open);
            if open.len() >= RECEIVERS_MAX {
                handle.limit_met(Limit::fixed("receivers of the command line"));
                let text = format!("{RECEIVERS_MAX} commands are receiving messages already");
                return Err(ControlError::Refused(text));
            }
            open.insert(number, OpenReceiver { receiver, used });
        }
        let receivers = Arc::downgrade(self);
        let work = move || {
            watch(&watched, &uses);
            if let Some(receivers) = receivers.upgrade() {
                receivers.remove(number);
            }
        };
        if let Err(error) = thread::Builder::new()
            .name("receiver".to_owned())
            .spawn(work)
        {
            self.remove(number);
            return Err(ControlError::Unavailable(format!(
                "no thread for a receiver: {error}"
            )));
        }
        Ok(OpenedReceiver {
            receiver: number,
            is_subscription,
        })
    }

    fn find(&self, number: u64) -> Result<Arc<Mutex<MessageReceiver>>, ControlError> {
        let open = lock(&self.open);
        let found = open.get(&number).ok_or_else(|| {
            let text = "receiving has ended: the leader has changed, or the output was blocked for a minute; \
                        the last messages may be delivered again";
            ControlError::Refused(text.to_owned())
        })?;
        // Fails only if the thread is about to remove it.
        let _ = found.used.send(());
        Ok(Arc::clone(&found.receiver))
    }

    /// The end of its session returns its unacknowledged messages, and deletes its temporary queue.
    fn remove(&self, number: u64) {
        lock(&self.open).remove(&number);
    }
}
