//! The peers of a bridge, which `[bridges]` must allow.

use gateway::dial::Endpoint;
use gateway::frontend::Dials;
use server::mailbox::{LoopQuery, LoopView};

/// Fails if the settings in effect forbid one of them. The size of a definition limits their number.
pub(super) struct CheckPeers(pub Vec<Endpoint>);

impl LoopQuery for CheckPeers {
    type Answer = Result<(), String>;

    fn answer(self, view: &mut LoopView<'_>) -> Result<(), String> {
        let check = |peer| view.event_loop.connections.check_dial(peer);
        (self.0.iter().try_for_each(check)).map_err(|failure| failure.reason)
    }
}
