//! Passes the replica's requests for digests to the node, and the node's answers back.

use broker::id::Index;
use broker::node::{Node, SliceDigest, StateSlice};
use cluster::DigestRequest;
use store::LogIndex;

use super::EngineMember;

impl EngineMember {
    /// A follower has just applied the entry that asks.
    pub(super) fn digest_now(&mut self, node: &Node, index: LogIndex, request: DigestRequest) {
        let SliceDigest { hash, next } = node.slice_digest(slice_of(request));
        self.replica.digest_taken(index, request, hash, next);
    }

    /// A leader's node has advanced.
    pub fn collect_digest(&mut self, node: &mut Node) {
        if let Some((Index(index), StateSlice { start, size }, digest)) = node.take_digest() {
            let (index, request) = (LogIndex::new(index), DigestRequest { start, size });
            self.replica
                .digest_taken(index, request, digest.hash, digest.next);
        }
    }
}

pub(super) fn slice_of(DigestRequest { start, size }: DigestRequest) -> StateSlice {
    StateSlice { start, size }
}
