//! The dialled side of an end, which the sources and the targets of one protocol share.
//!
//! The link drives a transport itself: it passes on the result of each dial, runs the heartbeats and time-outs, and
//! lets it log out. So an end only reads and writes messages.

use broker::id::SessionId;
use gateway::clock::SteadyTime;

use crate::end::{EndResult, LinkFault};
use crate::end_context::EndContext;

/// The connections of an end to its peer. An error ends the attempt.
pub trait Transport {
    /// Begins to connect. [`Transport::opened`] or [`Transport::lost`] follows.
    fn dial(&mut self, cx: &mut EndContext<'_, '_>);

    fn opened(&mut self, session: SessionId, cx: &mut EndContext<'_, '_>) -> EndResult;

    /// A connection was not established, or the peer has closed it.
    fn lost(&mut self, _: SessionId, fault: LinkFault, _: &mut EndContext<'_, '_>) -> EndResult {
        Err(fault)
    }

    /// The next heartbeat or time-out. The link reads it after every call.
    fn deadline(&self) -> Option<SteadyTime>;

    /// Called at [`Transport::deadline`], which must then be later.
    fn tick(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult;

    /// Logs out. The link then closes the connections.
    fn stop(&mut self, _cx: &mut EndContext<'_, '_>) {}
}
