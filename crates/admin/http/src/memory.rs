//! Charges the bodies of requests and the unread answers to their user, in the [account of memory](broker::memory).
//!
//! A request waits for memory:
//!
//! - It does not begin while its user may not grow and has answers that are not read.
//! - Its body is not read further while its user may not grow. One such request at a time has the *pass*, and goes on.
//!
//! A long answer is also charged while it is built: see [`answer_writer`](super::answer_writer).
//!
//! Caveat: a follower charges nothing for what it forwards.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::http::Response;
use broker::id::NamespaceId;
use broker::limits_met::{Limit, LimitedParty, LimitsMet};
use broker::memory::{MemoryCharge, MemoryHolder, MemoryKind};
use broker::topology::Topology;
use broker::user_shares::UserShares;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::service::acquire;

pub(super) const ANSWER_MEMORY: Limit =
    Limit::set_by("memory for an HTTP answer", "limits.memory_bytes");
const HTTP_MEMORY: Limit = Limit::set_by("HTTP bodies in memory", "limits.memory_bytes");
/// A request can always have this much, and a user this much of unread answers.
const FREE_BYTES: usize = 256 << 10;
/// A socket takes a smaller answer at once.
const CHARGED_ANSWER_BYTES_MIN: u64 = 16 << 10;
/// An answer that is being built can always have this part of the limit.
const FREE_ANSWER_DIVISOR: u64 = 64;
/// Answers that are streamed at the same time. Each keeps a thread while its client reads.
const STREAMS_MAX: usize = 3;
/// A waiting request asks the account again after this time.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// What all requests share. A clone is the same.
#[derive(Clone)]
pub(super) struct HttpMemory {
    pass: Arc<Semaphore>,
    unread_bytes: Arc<Mutex<UserShares>>,
    /// The users who have a streamed answer.
    streaming: Arc<Mutex<BTreeSet<Arc<str>>>>,
}

/// Permits one streamed answer, until it is dropped.
pub(super) struct StreamPlace {
    user: Arc<str>,
    shared: HttpMemory,
}

/// The charge of one request. It ends when this is dropped.
pub(super) struct RequestMemory {
    shared: HttpMemory,
    holder: MemoryHolder,
    limits_met: LimitsMet,
    own: Mutex<RequestCharge>,
}

struct RequestCharge {
    charge: MemoryCharge,
    /// Of an answer that is being built.
    answer: MemoryCharge,
    pass: Option<OwnedSemaphorePermit>,
}

/// Lives until the socket has taken the answer, or is closed.
struct UnreadAnswer {
    bytes: Bytes,
    charge: MemoryCharge,
    shared: HttpMemory,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Default for HttpMemory {
    fn default() -> HttpMemory {
        HttpMemory {
            pass: Arc::new(Semaphore::new(1)),
            unread_bytes: Arc::default(),
            streaming: Arc::default(),
        }
    }
}

impl HttpMemory {
    /// `user` is an id.
    pub fn of_request(&self, user: &str, topology: &Topology) -> Arc<RequestMemory> {
        let holder = topology.memory().holder(user, NamespaceId::DEFAULT);
        let charge = holder.charge(MemoryKind::Uploads, 0);
        let answer = holder.charge(MemoryKind::Output, 0);
        Arc::new(RequestMemory {
            shared: self.clone(),
            holder,
            limits_met: topology.limits_met().clone(),
            own: Mutex::new(RequestCharge {
                charge,
                answer,
                pass: None,
            }),
        })
    }
}

impl RequestMemory {
    /// Whether the user must read its answers before it gets further ones.
    pub fn has_unread_answers(&self) -> bool {
        let unread = lock(&self.shared.unread_bytes).held_by(self.holder.user());
        unread > FREE_BYTES && self.holder.admits(MemoryKind::Uploads, 0).is_err()
    }

    pub async fn await_read_answers(&self) {
        if self.has_unread_answers() {
            self.note_wait();
            while self.has_unread_answers() {
                sleep(CHECK_INTERVAL).await;
            }
        }
    }

    fn note_wait(&self) {
        let party = LimitedParty::user(self.holder.user());
        self.limits_met.note(HTTP_MEMORY, party);
    }

    /// Charges `bytes` more if the account admits them.
    pub fn try_grow(&self, bytes: usize) -> bool {
        let is_admitted = self
            .holder
            .admits(MemoryKind::Uploads, bytes as u64)
            .is_ok();
        if is_admitted {
            self.add(bytes);
        }
        is_admitted
    }

    fn add(&self, bytes: usize) {
        let charge = &mut lock(&self.own).charge;
        charge.set(charge.bytes() + bytes as u64);
    }

    /// Charges `bytes` more, when the account admits them or the request has the pass.
    pub async fn grow(&self, bytes: usize) {
        let is_free = {
            let own = lock(&self.own);
            own.pass.is_some() || own.charge.bytes() as usize + bytes <= FREE_BYTES
        };
        if is_free {
            return self.add(bytes);
        }
        if self.try_grow(bytes) {
            return;
        }
        self.note_wait();
        // The same future keeps its place in the line.
        let mut next_pass = Box::pin(acquire(&self.shared.pass));
        while !self.try_grow(bytes) {
            let Ok(pass) = timeout(CHECK_INTERVAL, &mut next_pass).await else {
                continue;
            };
            if !self.has_unread_answers() {
                lock(&self.own).pass = Some(pass);
                return self.add(bytes);
            }
            drop(pass);
            self.await_read_answers().await;
            next_pass = Box::pin(acquire(&self.shared.pass));
        }
    }

    /// Charges the bytes that building the answer needs by now, unless they exceed twice the memory that stays free.
    pub fn admits_answer(&self, bytes: usize) -> bool {
        let (answer, bytes) = (&mut lock(&self.own).answer, bytes as u64);
        let Some(more) = bytes.checked_sub(answer.bytes()) else {
            return true;
        };
        let account = self.holder.account();
        let left = account.free_bytes(MemoryKind::Uploads).saturating_sub(more);
        let is_small =
            (account.limit_bytes()).is_none_or(|limit| bytes <= limit / FREE_ANSWER_DIVISOR);
        let is_admitted = is_small || bytes / 2 <= left;
        if is_admitted {
            answer.set(bytes);
        }
        is_admitted
    }

    /// What is charged for building the answer.
    pub fn answer_bytes(&self) -> usize {
        lock(&self.own).answer.bytes() as usize
    }

    pub fn shrink_answer(&self, bytes: usize) {
        let answer = &mut lock(&self.own).answer;
        answer.set(answer.bytes().min(bytes as u64));
    }

    /// The same bytes, charged until they are sent.
    pub fn unread(&self, bytes: Bytes) -> Bytes {
        lock(&self.shared.unread_bytes).take(self.holder.user(), bytes.len());
        Bytes::from_owner(UnreadAnswer {
            charge: self.holder.charge(MemoryKind::Output, bytes.len() as u64),
            bytes,
            shared: self.shared.clone(),
        })
    }

    /// `None` if the user has a streamed answer already, or the server has [`STREAMS_MAX`].
    pub fn take_stream_place(&self) -> Option<StreamPlace> {
        let (mut users, user) = (lock(&self.shared.streaming), self.holder.user());
        (users.len() < STREAMS_MAX && users.insert(Arc::clone(user))).then(|| StreamPlace {
            user: Arc::clone(user),
            shared: self.shared.clone(),
        })
    }

    /// The same response. Its body is charged until it is sent, unless it is a stream.
    pub async fn charge_answer(&self, response: Response<Body>) -> Response<Body> {
        if response.body().size_hint().exact() < Some(CHARGED_ANSWER_BYTES_MIN) {
            return response;
        }
        let (parts, body) = response.into_parts();
        let bytes = to_bytes(body, usize::MAX).await;
        let bytes = bytes.expect("a body with an exact size is in memory");
        Response::from_parts(parts, self.unread(bytes).into())
    }
}

impl Drop for StreamPlace {
    fn drop(&mut self) {
        lock(&self.shared.streaming).remove(&self.user);
    }
}

impl AsRef<[u8]> for UnreadAnswer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for UnreadAnswer {
    fn drop(&mut self) {
        lock(&self.shared.unread_bytes).release(self.charge.holder().user(), self.bytes.len());
    }
}

#[cfg(test)]
mod tests {
    use broker::topology::TopologyLimits;
    use futures_util::FutureExt;

    use super::*;

    const MB: usize = 1 << 20;

    /// 48 MB can be charged. Futures are only polled once, but their timers need a runtime.
    fn with_requests<const N: usize>(users: [&str; N], test: impl FnOnce([Arc<RequestMemory>; N])) {
        let topology = Topology::new(&[], |_| None, TopologyLimits::default());
        topology.memory().set_limit(Some(64 << 20));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build();
        let (runtime, memory) = (runtime.unwrap(), HttpMemory::default());
        let _inside = runtime.enter();
        test(users.map(|user| memory.of_request(user, &topology)));
        assert_eq!(topology.memory().charged_bytes(), 0);
    }

    #[test]
    fn one_body_at_a_time_goes_on_without_memory() {
        with_requests(["ann", "ann", "bob"], |[first, second, small]| {
            assert!(first.grow(50 * MB).now_or_never().is_some());
            assert!(first.grow(MB).now_or_never().is_some());
            assert!(second.grow(50 * MB).now_or_never().is_none());
            assert!(small.grow(FREE_BYTES).now_or_never().is_some());
            drop(first);
            assert!(second.grow(50 * MB).now_or_never().is_some());
        });
    }

    #[test]
    fn answers_that_are_built_share_the_free_memory() {
        with_requests(["ann", "ann", "bob"], |[first, second, other]| {
            assert!(first.admits_answer(30 * MB) && !first.admits_answer(40 * MB));
            assert!(!second.admits_answer(30 * MB) && other.admits_answer(10 * MB));
            let place = first.take_stream_place();
            assert!(place.is_some() && second.take_stream_place().is_none());
            assert!(other.take_stream_place().is_some());
            drop((first, place));
            assert!(second.admits_answer(20 * MB) && second.take_stream_place().is_some());
        });
    }

    #[test]
    fn unread_answers_stop_only_their_user() {
        with_requests(["ann", "ann", "bob"], |[first, second, other]| {
            let answer = Response::new(vec![0; 40 * MB].into());
            let answer = first.charge_answer(answer).now_or_never().unwrap();
            assert_eq!(answer.body().size_hint().exact(), Some(40 << 20));
            assert!(second.has_unread_answers() && !other.has_unread_answers());
            assert!(second.grow(MB).now_or_never().is_none());
            assert!(other.grow(20 * MB).now_or_never().is_some());
            drop(answer);
            assert!(second.await_read_answers().now_or_never().is_some());
        });
    }
}
