//! With `syncDurableSubs`, ActiveMQ lists its durable subscriptions before it logs in.
//!
//! The list stays unread, among the large frames of unauthenticated connections, while the login behind it is
//! executed. Then both frames are decoded in their order, which the cache needs.

use gateway::frontend::{CloseMode, UNAUTHENTICATED_BYTES_MAX};
use openwire::{OpenwireCommand, OpenwireMalformed, SIZE_PREFIX_BYTES, split_frame};

use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::wire::lifecycle::OpenwirePhase;

/// The type of a BrokerSubscriptionInfo.
const LIST_TYPE: u8 = 92;
const LIST_BYTES_MAX: usize = 4 << 20;

impl OpenwireConnection {
    /// Whether `bytes` begin with the list of a broker that has not logged in.
    #[inline]
    pub fn is_early_list(&self, bytes: &[u8]) -> bool {
        self.network.as_ref().is_some_and(|peer| !peer.is_dialled)
            && self.lifecycle.phase() == OpenwirePhase::Connecting
            && bytes.get(SIZE_PREFIX_BYTES) == Some(&LIST_TYPE)
    }

    /// Consumes nothing. Returns `false` while the login waits for input, or for its answer.
    pub fn log_in_behind_list(
        &mut self,
        bytes: &[u8],
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<bool, OpenwireMalformed> {
        let list = split_frame(bytes, LIST_BYTES_MAX)?;
        let size = bytes.first_chunk().map_or(0, |it| u32::from_be_bytes(*it));
        let end = SIZE_PREFIX_BYTES + size as usize;
        let connections = &mut scope.cx.connections;
        connections.expect_frame(self.session, end + UNAUTHENTICATED_BYTES_MAX);
        let behind = list.and(bytes.get(end..)).unwrap_or_default();
        let Some(received) = self.codec.peek(behind)? else {
            return Ok(false);
        };
        let Some(login @ OpenwireCommand::ConnectionInfo(_)) = received.command else {
            self.end_bridge("no login follows its list of subscriptions", scope);
            return Ok(true);
        };
        let step = self.handle_command(login, scope);
        self.waiting.set_progress(step);
        if self.lifecycle.phase() == OpenwirePhase::Refused {
            self.close_connection(CloseMode::AfterFlush, scope);
        }
        if let Some(peer) = &mut self.network {
            peer.has_logged_in_early = step == CommandProgress::Done;
        }
        Ok(step == CommandProgress::Done)
    }
}
