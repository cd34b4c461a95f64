//! A record that was read from the log.

use std::fmt;
use std::ops::{Deref, Range};
use std::sync::Arc;

use crate::error::LoadError;
use crate::ids::RecordId;

/// The answer to a load, in the requested order: each record, or why it is missing.
pub type LoadedRecords = Vec<(RecordId, Result<LoadedRecord, LoadError>)>;

/// Memory with one or more records.
pub type RecordBuffer = Arc<dyn AsRef<[u8]> + Send + Sync>;

/// The bytes of a record. Neighbours in the log that were read together share one buffer, of at most 64 KB.
/// A clone copies nothing, and keeps the whole buffer in memory.
#[derive(Clone)]
pub struct LoadedRecord {
    buffer: Arc<Vec<u8>>,
    range: Range<usize>,
}

impl LoadedRecord {
    pub(crate) fn new(buffer: Arc<Vec<u8>>, range: Range<usize>) -> LoadedRecord {
        LoadedRecord { buffer, range }
    }

    pub fn buffer(&self) -> RecordBuffer {
        self.buffer.clone()
    }

    /// The size of the buffer that this record keeps in memory.
    pub(crate) fn buffer_bytes(&self) -> usize {
        self.buffer.len()
    }

    pub(crate) fn shares_buffer_with(&self, other: &LoadedRecord) -> bool {
        Arc::ptr_eq(&self.buffer, &other.buffer)
    }
}

impl From<&[u8]> for LoadedRecord {
    fn from(bytes: &[u8]) -> LoadedRecord {
        LoadedRecord::new(Arc::new(bytes.to_vec()), 0..bytes.len())
    }
}

impl Deref for LoadedRecord {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.buffer[self.range.clone()]
    }
}

impl fmt::Debug for LoadedRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a record of {} bytes", self.len())
    }
}
