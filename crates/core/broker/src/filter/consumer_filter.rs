//! The filter of a consumer, as a key by which consumers with equal filters are kept together.

use std::cmp::Ordering;
use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::Predicate;

/// So much of the encoding of a filter is kept.
const ENCODED_BYTES_MAX: usize = 96;

/// Filters are equal if their encodings are.
#[derive(Clone, Debug)]
pub(crate) struct ConsumerFilter {
    /// The end of a long encoding is replaced by a hash.
    encoded: Arc<[u8]>,
    pub predicate: Arc<Predicate>,
}

impl ConsumerFilter {
    pub fn of(predicate: &Arc<Predicate>) -> ConsumerFilter {
        let mut encoded = Vec::new();
        predicate.encode(&mut encoded);
        if encoded.len() > ENCODED_BYTES_MAX {
            let end = encoded.split_off(ENCODED_BYTES_MAX);
            encoded.extend(Sha256::digest(end));
        }
        ConsumerFilter {
            encoded: encoded.into(),
            predicate: Arc::clone(predicate),
        }
    }
}

impl Ord for ConsumerFilter {
    fn cmp(&self, other: &ConsumerFilter) -> Ordering {
        self.encoded.cmp(&other.encoded)
    }
}

impl PartialOrd for ConsumerFilter {
    fn partial_cmp(&self, other: &ConsumerFilter) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ConsumerFilter {
    fn eq(&self, other: &ConsumerFilter) -> bool {
        self.encoded == other.encoded
    }
}

impl Eq for ConsumerFilter {}
