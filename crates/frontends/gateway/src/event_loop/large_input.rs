//! Lends a large input buffer to the command batch, which may keep it as a log entry.

use std::sync::Arc;

use broker::id::SessionId;
use broker::padded_bytes::PaddedBytes;

use super::{AccessControl, ConnectionBuffers, Engine, EventLoop};

impl<E: Engine, C: ConnectionBuffers, A: AccessControl> EventLoop<E, C, A> {
    #[cold]
    pub(super) fn offer_large(&mut self, session: SessionId, unread: PaddedBytes) {
        let (buffer, start) = unread.into_parts();
        let upload = Arc::new(buffer);
        self.commands.lend_upload(&upload);
        let consumed = self.received(session, &upload[start..]);
        let (unread, consumed) = match Arc::try_unwrap(upload) {
            Ok(buffer) => (PaddedBytes::from_parts(buffer, start), consumed),
            Err(kept) => {
                let mut rest = PaddedBytes::default();
                rest.extend_from_slice(&kept[start + consumed..]);
                (rest, 0)
            }
        };
        self.connections.keep_unread(session, unread, consumed);
    }
}
