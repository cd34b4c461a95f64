//! The calls that a backend works on at once, and the share of one user and one network in them.
//!
//! A call takes its shares first. So a call that waits for its user's share holds nothing that other users need.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// Of logins, and as many of questions.
pub(crate) const IN_FLIGHT_MAX: usize = 64;
const NEVER_CLOSED: &str = "the semaphore is never closed";

pub(crate) struct Turns {
    all: Semaphore,
    by_name: TurnShares<String>,
    by_network: TurnShares<IpAddr>,
}

/// Lasts until it is dropped.
pub(crate) struct Turn<'a> {
    _permit: SemaphorePermit<'a>,
    _network: TurnShare<'a, IpAddr>,
    _name: TurnShare<'a, String>,
}

struct TurnShares<K> {
    turns_max: usize,
    /// Only keys with calls, and the number of those.
    by_key: Mutex<HashMap<K, (usize, Arc<Semaphore>)>>,
}

struct TurnShare<'a, K: Hash + Eq> {
    shares: &'a TurnShares<K>,
    key: K,
    permit: Option<OwnedSemaphorePermit>,
}

impl Turns {
    /// One name gets half of them, and one network three quarters.
    pub fn new(count: usize) -> Turns {
        Turns {
            all: Semaphore::new(count),
            by_name: TurnShares::new(count.div_ceil(2)),
            by_network: TurnShares::new(count - count / 4),
        }
    }

    pub async fn take(&self, name: &str, network: IpAddr) -> Turn<'_> {
        // A directory takes a name in any case.
        let name = self.by_name.take(name.trim().to_lowercase()).await;
        let network = self.by_network.take(network).await;
        Turn {
            _permit: self.all.acquire().await.expect(NEVER_CLOSED),
            _network: network,
            _name: name,
        }
    }
}

impl<K> TurnShares<K> {
    fn new(turns_max: usize) -> TurnShares<K> {
        let by_key = Mutex::default();
        TurnShares { turns_max, by_key }
    }

    fn locked(&self) -> MutexGuard<'_, HashMap<K, (usize, Arc<Semaphore>)>> {
        self.by_key.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Hash + Eq + Clone> TurnShares<K> {
    async fn take(&self, key: K) -> TurnShare<'_, K> {
        let turns = {
            let mut by_key = self.locked();
            let new = || (0, Arc::new(Semaphore::new(self.turns_max)));
            let (calls, turns) = by_key.entry(key.clone()).or_insert_with(new);
            *calls += 1;
            Arc::clone(turns)
        };
        // It exists before the wait, so that a call that is given up is counted out.
        let mut share = TurnShare {
            shares: self,
            key,
            permit: None,
        };
        share.permit = Some(turns.acquire_owned().await.expect(NEVER_CLOSED));
        share
    }
}

impl<K: Hash + Eq> Drop for TurnShare<'_, K> {
    fn drop(&mut self) {
        drop(self.permit.take());
        let mut by_key = self.shares.locked();
        match by_key.get_mut(&self.key) {
            Some((calls, _)) if *calls > 1 => *calls -= 1,
            Some(_) | None => _ = by_key.remove(&self.key),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn no_name_and_no_network_takes_all_turns() {
        let (turns, mut held) = (Turns::new(8), Vec::new());
        let rows = [("a", 1), ("A ", 2), ("b", 1), ("c", 1), ("c", 2), ("d", 3)];
        let counts = rows.map(|(name, host)| {
            let before = held.len();
            let cx = &mut Context::from_waker(Waker::noop());
            while let Poll::Ready(turn) = pin!(turns.take(name, [10, 0, 0, host].into())).poll(cx) {
                held.push(turn);
            }
            held.len() - before
        });
        assert_eq!(counts, [4, 0, 2, 0, 2, 0]);
        drop(held);
        assert!(turns.by_name.locked().is_empty() && turns.by_network.locked().is_empty());
    }
}
