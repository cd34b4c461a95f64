//! Recent answers of a backend.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;

/// Of each table. The oldest entry gives way.
pub(crate) const ENTRIES_MAX: usize = 10_000;

/// A MAC of the question. Its key is random and stays in this process, so it tells nothing about a password.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct CacheKey(pub [u8; 32]);

pub(crate) struct CacheKeys(hmac::Key);

impl CacheKeys {
    pub fn new() -> Result<CacheKeys, String> {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        key.map(CacheKeys)
            .map_err(|_| "the system has no random bytes".into())
    }

    /// Different lists of parts have different keys, even if their bytes are the same.
    pub fn of(&self, parts: &[Option<&[u8]>]) -> CacheKey {
        let mut mac = hmac::Context::with_key(&self.0);
        for part in parts {
            mac.update(&part.map_or(u64::MAX, |it| it.len() as u64).to_le_bytes());
            mac.update(part.unwrap_or_default());
        }
        let mut key = [0; 32];
        key.copy_from_slice(mac.sign().as_ref());
        CacheKey(key)
    }
}

/// All entries last equally long.
pub(crate) struct CacheTable<T> {
    lifetime: Duration,
    entries: Mutex<CacheEntries<T>>,
}

struct CacheEntries<T> {
    by_key: HashMap<CacheKey, (Instant, T)>,
    /// The oldest is first.
    order: VecDeque<CacheKey>,
}

impl<T: Clone> CacheTable<T> {
    pub fn new(lifetime: Duration) -> CacheTable<T> {
        let entries = CacheEntries {
            by_key: HashMap::new(),
            order: VecDeque::new(),
        };
        CacheTable {
            lifetime,
            entries: Mutex::new(entries),
        }
    }

    /// With the time that it still lasts.
    pub fn find(&self, key: CacheKey, now: Instant) -> Option<(T, Duration)> {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.expire(now);
        let (ends, value) = entries.by_key.get(&key)?;
        Some((value.clone(), *ends - now))
    }

    /// An entry that exists keeps its end.
    pub fn insert(&self, key: CacheKey, value: T, now: Instant) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.expire(now);
        if let Some((_, known)) = entries.by_key.get_mut(&key) {
            *known = value;
            return;
        }
        if entries.order.len() == ENTRIES_MAX {
            entries.remove_oldest();
        }
        entries.by_key.insert(key, (now + self.lifetime, value));
        entries.order.push_back(key);
    }
}

impl<T> CacheEntries<T> {
    fn expire(&mut self, now: Instant) {
        while (self.order.front()).is_some_and(|oldest| self.by_key[oldest].0 <= now) {
            self.remove_oldest();
        }
    }

    fn remove_oldest(&mut self) {
        if let Some(oldest) = self.order.pop_front() {
            self.by_key.remove(&oldest);
        }
    }
}
