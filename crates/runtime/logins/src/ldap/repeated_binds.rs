//! Keeps the binds that the server repeats by itself from locking an account.
//!
//! A directory locks an account after a few wrong passwords. The server binds again and again with the password of its
//! account for searches, and with that of a connected user if queries are made as the user. Either can be changed in
//! the directory at any time. So all uses of one name and password share a [`BindGate`]:
//!
//! - One bind goes first, unless another has just succeeded. While it has no answer, one more follows.
//! - After a refusal, a user's password is not sent again until a client logs in with it.
//! - The password of a configured account is sent again after growing pauses.
//!
//! Caveats: binds that are in flight when the password changes all fail. A client's own logins are always passed on.
//! Each node of a cluster has its own gates.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::connection::BindCredentials;
use super::dn::folded;
use crate::Secret;

/// For this long after a success, binds do not wait for each other.
const TRUSTED_FOR: Duration = Duration::from_millis(250);
/// After each refusal of a configured account. Directories commonly allow five, and forget them after 30 minutes.
const PAUSES_MINUTES: [u64; 4] = [1, 4, 16, 32];
const SWEEP_MIN: usize = 64;

/// The gates that are in use.
#[derive(Default)]
pub(super) struct BindGates(Mutex<GatesByName>);

#[derive(Default)]
struct GatesByName {
    gates: HashMap<String, Vec<Weak<BindGate>>>,
    /// The number of names after the last search for unused gates.
    swept: usize,
}

pub(super) struct BindGate {
    password: Secret,
    first: Semaphore,
    second: Semaphore,
    history: Mutex<BindHistory>,
}

#[derive(Default)]
struct BindHistory {
    accepted: Option<Instant>,
    /// The last refusal, unless a success has followed it.
    refusal: Option<(Instant, String)>,
    refusals: usize,
}

/// When a password that was refused is sent again.
#[derive(Clone, Copy)]
pub(super) enum BindRetry {
    Never,
    AfterPause,
    /// An operator asks for it.
    Now,
}

impl BindGates {
    /// Gives credentials the gate of all that have their name and password, and opens it.
    pub fn guarded(&self, credentials: BindCredentials) -> BindCredentials {
        self.guarded_since(credentials, Instant::now())
    }

    /// The same for credentials that were `accepted` earlier, perhaps by another node. A later refusal still counts.
    pub fn guarded_since(
        &self,
        mut credentials: BindCredentials,
        accepted: Instant,
    ) -> BindCredentials {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_used = |gate: &Weak<BindGate>| gate.strong_count() > 0;
        if all.gates.len() >= SWEEP_MIN.max(2 * all.swept) {
            all.gates.retain(|_, gates| gates.iter().any(is_used));
            all.swept = all.gates.len();
        }
        let name = folded(credentials.name().as_str());
        let gates = all.gates.entry(name).or_default();
        gates.retain(is_used);
        let password = credentials.password();
        let mut known = gates.iter().filter_map(Weak::upgrade);
        let known = known.find(|gate| gate.password.reveal() == password.reveal());
        let gate = known.unwrap_or_else(|| {
            let gate = Arc::new(BindGate {
                password: password.clone(),
                first: Semaphore::new(1),
                second: Semaphore::new(1),
                history: Mutex::default(),
            });
            gates.push(Arc::downgrade(&gate));
            gate
        });
        let mut history = gate.history();
        if history.refusal.as_ref().is_none_or(|it| it.0 <= accepted) {
            *history = BindHistory::default();
        }
        drop(history);
        credentials.gate = Some(gate);
        credentials
    }
}

impl BindGate {
    /// The permit must be held until the result is recorded. A server that hangs must not hold up the binds at other
    /// servers, so a second bind follows after `wait_max`. Not all do: a slow server counts each of them. The error is
    /// the refusal that still counts.
    pub async fn enter(
        &self,
        retry: BindRetry,
        wait_max: Duration,
    ) -> Result<Option<SemaphorePermit<'_>>, String> {
        let begun = Instant::now();
        if self.is_trusted(begun) {
            return Ok(None);
        }
        let permit = match timeout(wait_max, self.first.acquire()).await {
            Ok(permit) => permit,
            Err(_) => self.second.acquire().await,
        };
        match self.standing_refusal(retry) {
            Some(why) => Err(why),
            None => Ok(permit.ok().filter(|_| !self.is_trusted(begun))),
        }
    }

    /// The error is the directory's reason for a refusal.
    pub fn record(&self, result: &Result<(), String>) {
        let now = Instant::now();
        let mut history = self.history();
        *history = match result {
            Ok(()) => BindHistory {
                accepted: Some(now),
                ..BindHistory::default()
            },
            Err(why) => BindHistory {
                accepted: None,
                refusal: Some((now, why.clone())),
                refusals: history.refusals + 1,
            },
        };
    }

    /// For a bind that has been due since `begun`.
    fn is_trusted(&self, begun: Instant) -> bool {
        let accepted = self.history().accepted;
        accepted.is_some_and(|at| begun < at + TRUSTED_FOR)
    }

    fn standing_refusal(&self, retry: BindRetry) -> Option<String> {
        let history = self.history();
        let (at, why) = history.refusal.as_ref()?;
        let minutes = PAUSES_MINUTES[history.refusals.min(PAUSES_MINUTES.len()) - 1];
        match retry {
            BindRetry::Never => Some(why.clone()),
            BindRetry::AfterPause => {
                let left = Duration::from_secs(60 * minutes).checked_sub(at.elapsed())?;
                Some(format!(
                    "{why}; it is tried again in {} s, at a reload, or by `troika user check`",
                    left.as_secs()
                ))
            }
            BindRetry::Now => None,
        }
    }

    fn history(&self) -> MutexGuard<'_, BindHistory> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
