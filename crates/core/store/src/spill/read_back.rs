//! Cache of items that were read back from disk.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use crate::loaded_record::RecordBuffer;

/// `order` may have this many more keys than twice the cached items.
const HOLES_MAX: usize = 256;

/// Evicts the oldest items beyond `bytes_max`.
pub(super) struct ReadBack {
    items: HashMap<u64, Arc<[u8]>>,
    order: VecDeque<u64>,
    bytes: usize,
    bytes_max: usize,
}

impl ReadBack {
    pub fn new(bytes_max: usize) -> ReadBack {
        ReadBack {
            items: HashMap::new(),
            order: VecDeque::new(),
            bytes: 0,
            bytes_max,
        }
    }

    pub fn item(&self, key: u64) -> Option<&[u8]> {
        self.items.get(&key).map(|item| &**item)
    }

    pub fn item_buffer(&self, key: u64) -> Option<RecordBuffer> {
        Some(Arc::new(Arc::clone(self.items.get(&key)?)))
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn insert(&mut self, key: u64, item: Arc<[u8]>) {
        self.bytes += item.len();
        match self.items.insert(key, item) {
            Some(before) => self.bytes -= before.len(),
            None => self.order.push_back(key),
        }
    }

    /// Removes an item that was released.
    pub fn forget(&mut self, key: u64) {
        if let Some(item) = self.items.remove(&key) {
            self.bytes -= item.len();
        }
    }

    /// Evicts the oldest items beyond the limit, except those that `is_kept` names.
    pub fn trim(&mut self, is_kept: impl Fn(u64) -> bool) {
        let (mut kept, mut kept_bytes) = (Vec::new(), 0);
        while self.bytes > self.bytes_max.saturating_add(kept_bytes)
            && let Some(key) = self.order.pop_front()
        {
            match self.items.get(&key).filter(|_| is_kept(key)) {
                Some(item) => {
                    kept_bytes += item.len();
                    kept.push(key);
                }
                None => self.forget(key),
            }
        }
        for key in kept.into_iter().rev() {
            self.order.push_front(key);
        }
        // Removes the keys of released items.
        if self.order.len() > 2 * self.items.len() + HOLES_MAX {
            self.order.retain(|key| self.items.contains_key(key));
        }
    }
}
