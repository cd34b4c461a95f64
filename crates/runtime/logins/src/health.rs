//! The queues of one backend, and how its calls have gone. Both outlast a reload.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::AtomicUsize;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use config::logins::BackendKind;

use crate::steps::printable;

/// Of the calls of one kind that wait or are in flight. One network has at most half of it.
pub(crate) const WAITING_BYTES_MAX: usize = 32 << 20;
/// What a call counts as without its password.
pub(crate) const CALL_BYTES: usize = 2048;
/// A backend is slow if it needs this long on average, or has been asked and has been silent for as long.
pub(crate) const SLOW: Duration = Duration::from_secs(1);
/// A backend that has not been asked for this long may have recovered, so its silence begins anew.
const SILENCE_KEPT: Duration = Duration::from_secs(60);
/// Nothing is known about a backend that has not been asked for this long.
const CONDITION_KEPT: Duration = Duration::from_secs(600);
/// Between two lines of the log about one backend's failures.
const LOG_PAUSE: Duration = Duration::from_secs(10);

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackendCondition {
    Up,
    /// With the time that an answer takes, or that the backend has been silent for.
    Slow(Duration),
    /// Its last call has failed for this reason.
    Down(String),
}

/// For metrics and the diagnosis. The counts are of logins and of questions about rights, since the start.
#[derive(Clone, Debug)]
pub struct BackendReport {
    pub backend: BackendKind,
    pub condition: BackendCondition,
    pub allowed: u64,
    pub refused: u64,
    pub failed: u64,
    /// Answers from the cache, which are in none of the other counts.
    pub cached: u64,
    /// Of all calls that have ended.
    pub time: Duration,
    pub waiting: usize,
}

/// Each has its own queue and turns, because a login needs no valid password to take a place.
#[derive(Clone, Copy)]
pub(crate) enum BackendCallKind {
    Login,
    /// About a right of a user who has logged in.
    Question,
}

/// How a call has ended.
pub(crate) enum BackendOutcome<'a> {
    Allowed,
    Refused,
    Failed(&'a str),
    /// The backend has not answered, and may still hang.
    Late(&'a str),
}

pub(crate) struct BackendHealth {
    /// Threads of the server that wait for an answer.
    pub blocked_threads: AtomicUsize,
    state: Mutex<HealthState>,
}

struct HealthState {
    report: BackendReport,
    /// By [`BackendCallKind`].
    queues: [BackendQueue; 2],
    /// Of recent calls.
    average: Duration,
    failure: Option<String>,
    last_call: Option<Instant>,
    logged: Option<Instant>,
    /// The log has a failure, and no recovery after it.
    is_logged_as_down: bool,
}

#[derive(Default)]
struct BackendQueue {
    bytes: usize,
    bytes_by_network: HashMap<IpAddr, usize>,
    /// The first call since the last answer.
    silent_since: Option<Instant>,
    /// When a call has last ended.
    left: Option<Instant>,
}

/// A place in a queue, until it is dropped.
pub(crate) struct QueuePlace<'a> {
    health: &'a BackendHealth,
    kind: BackendCallKind,
    pub network: IpAddr,
    bytes: usize,
    begun: Instant,
}

impl BackendHealth {
    pub fn new(backend: BackendKind) -> BackendHealth {
        let report = BackendReport {
            backend,
            condition: BackendCondition::Up,
            allowed: 0,
            refused: 0,
            failed: 0,
            cached: 0,
            time: Duration::ZERO,
            waiting: 0,
        };
        let state = HealthState {
            report,
            queues: Default::default(),
            average: Duration::ZERO,
            failure: None,
            last_call: None,
            logged: None,
            is_logged_as_down: false,
        };
        BackendHealth {
            blocked_threads: AtomicUsize::new(0),
            state: Mutex::new(state),
        }
    }

    fn state(&self) -> MutexGuard<'_, HealthState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `None` if the queue is full for this client. That counts as a failed call.
    pub fn enter(
        &self,
        kind: BackendCallKind,
        client: IpAddr,
        password_bytes: usize,
    ) -> Option<QueuePlace<'_>> {
        let (network, bytes) = (network(client), CALL_BYTES + password_bytes);
        let mut state = self.state();
        let queue = &mut state.queues[kind as usize];
        let own = queue.bytes_by_network.get(&network).copied().unwrap_or(0);
        if queue.bytes + bytes > WAITING_BYTES_MAX || own + bytes > WAITING_BYTES_MAX / 2 {
            state.report.failed += 1;
            return None;
        }
        let begun = Instant::now();
        if queue.bytes == 0 && queue.left.is_some_and(|at| at.elapsed() >= SILENCE_KEPT) {
            queue.silent_since = None;
        }
        queue.silent_since.get_or_insert(begun);
        queue.bytes_by_network.insert(network, own + bytes);
        queue.bytes += bytes;
        state.report.waiting += 1;
        state.last_call = Some(begun);
        Some(QueuePlace {
            health: self,
            kind,
            network,
            bytes,
            begun,
        })
    }

    /// How long recent answers have taken.
    pub fn average(&self) -> Duration {
        self.state().average
    }

    pub fn count_cached(&self) {
        self.state().report.cached += 1;
    }

    /// For how long the backend has had calls of this kind, and has answered none.
    pub fn silence(&self, kind: BackendCallKind) -> Duration {
        let since = self.state().queues[kind as usize].silent_since;
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub fn report(&self) -> BackendReport {
        let time = self.silence(BackendCallKind::Login);
        let time = time.max(self.silence(BackendCallKind::Question));
        let state = self.state();
        let time = time.max(state.average);
        let is_recent = (state.last_call).is_some_and(|at| at.elapsed() < CONDITION_KEPT);
        let condition = match &state.failure {
            Some(failure) if is_recent => BackendCondition::Down(failure.clone()),
            None if is_recent && time >= SLOW => BackendCondition::Slow(time),
            Some(_) | None => BackendCondition::Up,
        };
        BackendReport {
            condition,
            ..state.report
        }
    }
}

impl QueuePlace<'_> {
    pub fn finish(self, outcome: BackendOutcome<'_>) {
        let time = self.begun.elapsed();
        let mut state = self.health.state();
        state.report.time += time;
        if !matches!(outcome, BackendOutcome::Late(_)) {
            let queue = &mut state.queues[self.kind as usize];
            queue.silent_since = (queue.bytes > self.bytes).then(Instant::now);
            // The other kind may not be asked again for long.
            let idle = state.queues.iter_mut().filter(|queue| queue.bytes == 0);
            idle.for_each(|queue| queue.silent_since = None);
        }
        match outcome {
            BackendOutcome::Allowed => state.report.allowed += 1,
            BackendOutcome::Refused => state.report.refused += 1,
            BackendOutcome::Failed(reason) | BackendOutcome::Late(reason) => {
                return state.fail(reason);
            }
        }
        state.average = (state.average + time) / 2;
        state.failure = None;
        if std::mem::take(&mut state.is_logged_as_down) {
            tracing::info!("the login backend {} answers again", state.report.backend);
        }
    }
}

impl Drop for QueuePlace<'_> {
    fn drop(&mut self) {
        let mut state = self.health.state();
        state.report.waiting -= 1;
        let queue = &mut state.queues[self.kind as usize];
        queue.bytes -= self.bytes;
        queue.left = Some(Instant::now());
        let own = queue.bytes_by_network.remove(&self.network).unwrap_or(0);
        if own > self.bytes {
            (queue.bytes_by_network).insert(self.network, own - self.bytes);
        }
    }
}

impl HealthState {
    fn fail(&mut self, reason: &str) {
        let reason = printable(reason);
        self.report.failed += 1;
        if self.logged.is_none_or(|at| at.elapsed() >= LOG_PAUSE) {
            (self.logged, self.is_logged_as_down) = (Some(Instant::now()), true);
            tracing::error!("the login backend {} fails: {reason}", self.report.backend);
        }
        self.failure = Some(reason);
    }
}

/// A machine with IPv6 can use any address of its /64.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(own) => Ipv6Addr::from_bits(own.to_bits() & (u128::MAX << 64)).into(),
        whole @ IpAddr::V4(_) => whole,
    }
}
