//! Counts the bytes that a connection holds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Atomic only because tonic and `Bytes` require `Send`.
#[derive(Clone, Default)]
pub struct HeldBytes(Arc<AtomicUsize>);

/// Counts until it is dropped.
pub struct HeldShare {
    total: HeldBytes,
    bytes: usize,
}

impl HeldBytes {
    pub fn total(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub fn hold(&self, bytes: usize) -> HeldShare {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        let total = self.clone();
        HeldShare { total, bytes }
    }
}

impl HeldShare {
    /// Returns whether the share has at least `bytes` now. The total does not grow beyond `total_max`.
    pub fn grow_to(&mut self, bytes: usize, total_max: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let fits = more == 0 || self.total.total() + more <= total_max;
        if fits {
            self.total.0.fetch_add(more, Ordering::Relaxed);
            self.bytes += more;
        }
        fits
    }
}

impl Drop for HeldShare {
    fn drop(&mut self) {
        self.total.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
