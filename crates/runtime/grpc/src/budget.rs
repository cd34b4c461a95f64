//! Counts the bytes that a connection holds, and charges them to the server's account of memory.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use server::net::grpc_clients::{GrpcMemory, MemoryCharge, MemoryHolder, MemoryKind};

/// A request is also in memory as it is decoded, and as it is translated.
const REQUEST_COPIES: usize = 3;
/// A connection may always have this much, so that its acknowledgements arrive.
pub const FREE_BYTES: usize = 16 << 10;

/// Atomic because the event loop reads the total of the answers.
#[derive(Clone, Default)]
pub struct HeldBytes(Arc<HeldTotal>);

#[derive(Default)]
struct HeldTotal {
    bytes: Arc<AtomicUsize>,
    /// `None` if the front end charges these bytes.
    memory: Option<(GrpcMemory, MemoryKind)>,
    holder: OnceLock<MemoryHolder>,
    /// A total that includes this one.
    whole: Option<HeldBytes>,
}

/// Counts until it is dropped.
pub struct HeldShare {
    total: HeldBytes,
    bytes: usize,
    charge: Option<MemoryCharge>,
}

impl HeldBytes {
    pub fn charged(memory: &GrpcMemory, kind: MemoryKind) -> HeldBytes {
        HeldBytes(Arc::new(HeldTotal {
            memory: Some((memory.clone(), kind)),
            ..HeldTotal::default()
        }))
    }

    /// For answers, whose total the event loop reads.
    pub fn output(memory: &GrpcMemory, whole: &HeldBytes) -> HeldBytes {
        HeldBytes(Arc::new(HeldTotal {
            bytes: Arc::clone(&memory.output_bytes),
            memory: Some((memory.clone(), MemoryKind::Output)),
            holder: OnceLock::new(),
            whole: Some(whole.clone()),
        }))
    }

    /// A total whose bytes also count for this one.
    pub fn part(&self) -> HeldBytes {
        HeldBytes(Arc::new(HeldTotal {
            whole: Some(self.clone()),
            ..HeldTotal::default()
        }))
    }

    fn and_wholes(&self) -> impl Iterator<Item = &HeldBytes> {
        std::iter::successors(Some(self), |it| it.0.whole.as_ref())
    }

    fn add(&self, bytes: usize) {
        for total in self.and_wholes() {
            total.0.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    /// Like [`HeldBytes::hold`], but small sizes are not worth counting.
    pub fn hold_large(&self, bytes: usize) -> Option<HeldShare> {
        (bytes > FREE_BYTES).then(|| self.hold(bytes))
    }

    pub fn total(&self) -> usize {
        self.0.bytes.load(Ordering::Relaxed)
    }

    pub fn hold(&self, bytes: usize) -> HeldShare {
        self.add(bytes);
        HeldShare {
            total: self.clone(),
            bytes,
            charge: self.and_wholes().find_map(|it| it.charge(bytes)),
        }
    }

    fn charge(&self, bytes: usize) -> Option<MemoryCharge> {
        let (memory, kind) = self.0.memory.as_ref()?;
        if self.0.holder.get().is_none() {
            self.0.holder.set(memory.holder()?).ok()?;
        }
        Some(self.0.holder.get()?.charge(*kind, bytes as u64))
    }
}

impl HeldShare {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether the share has at least `bytes` now. The total does not grow beyond `total_max`, nor beyond what
    /// the account admits.
    pub fn grow_to(&mut self, bytes: usize, total_max: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        if more == 0 {
            return true;
        }
        let total = self.total.total() + more;
        let memory = self.total.0.memory.as_ref().map(|(memory, _)| memory);
        if total > total_max {
            if let Some(memory) = memory {
                memory.limit_met("bytes of unanswered gRPC requests");
            }
            return false;
        }
        if let Some(charge) = &mut self.charge {
            let (holder, more) = (charge.holder(), (REQUEST_COPIES * more) as u64);
            // One large request at a time is possible under any limit.
            let is_alone = || holder.account().bytes_of(MemoryKind::Uploads) < more;
            if total > FREE_BYTES
                && holder.admits(MemoryKind::Uploads, more).is_err()
                && !is_alone()
            {
                if let Some(memory) = memory {
                    memory.memory_limit_met();
                }
                return false;
            }
            charge.set(charge.bytes() + more);
        }
        self.total.add(more);
        self.bytes += more;
        true
    }
}

impl Drop for HeldShare {
    fn drop(&mut self) {
        for total in self.total.and_wholes() {
            total.0.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}
