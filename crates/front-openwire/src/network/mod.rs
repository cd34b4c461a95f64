//! ActiveMQ's networks of brokers.
//!
//! Messages flow from the broker that dials to the one that accepts; on a duplex bridge, also back. The receiving
//! side treats its peer as a client that watches advisories and sends messages. The sending side has a
//! [`Forwarder`]: it turns the peer's advisories into *demand*, consumes for it, and sends the messages on.
//!
//! - `options`: the attributes of a bridge. `links`: dialling and retries. `handshake` and `early_list`: both
//!   roles. `reports`: status.
//! - The sending side: `peer_advisories` and `relayed_subscriptions` become `demand`; `provision` and `attaching`
//!   let it consume; `forwarding` sends. `returning` and `topic_routes` decide between bridges.
//! - The receiving side: `advisory_replay` and `local_demand` tell the peer of consumers; `receiving` drops repeats.
//!
//! Invariants:
//! - A message is settled only after the peer's Response. A refused one stays in its queue.
//! - The key of a received persistent message is logged if and only if the message is.
//! - A message returns to a broker of its path only by replay.
//! - The properties of an accepted peer are used only after its login. A dialled peer can only write to, and ask
//!   for, what the connector's lists permit.
//!
//! Caveat: consumers of other protocols are found by a periodic sweep, so their demand starts and ends late.

mod advisory_replay;
mod attaching;
mod demand;
mod early_list;
mod forwarding;
mod handshake;
mod links;
mod local_demand;
mod options;
mod peer_advisories;
mod provision;
mod receiving;
mod recent_keys;
mod relayed_subscriptions;
mod reports;
mod returning;
mod topic_routes;

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::bookmark::BookmarkOwner;
use broker::deduplication_key::DeduplicationKey;
use gateway::frontend::CloseMode;
use openwire::{BrokerId, JavaString, Message};

use crate::connection::{OpenwireConnection, OpenwireScope};
use advisory_replay::AdvisoryReplay;

pub(super) use forwarding::Forwarder;
pub(super) use links::Networks;
pub use options::{BridgeOptions, ConnectorPeers, NetworkConnector, NetworkSettings};

/// Characters of a peer's text that a status or a log line quotes.
const QUOTED_MAX: usize = 300;

/// The broker at the other end of a connection.
#[derive(Default)]
pub(super) struct NetworkPeer {
    id: BrokerId,
    name: String,
    is_dialled: bool,
    is_duplex: bool,
    /// What an accepted peer has sent before its login.
    properties: Option<JavaString>,
    /// The next ConnectionInfo is executed already.
    has_logged_in_early: bool,
    options: Arc<BridgeOptions>,
    /// Key and body size of the received messages that are not answered yet, by command id.
    unanswered: BTreeMap<i32, (DeduplicationKey, usize)>,
    /// Who sends the received messages; `None` if none are received.
    sender: Option<BookmarkOwner>,
    /// The keys that were in the log when the bridge started, sorted.
    logged_keys: Vec<DeduplicationKey>,
    replay: Option<AdvisoryReplay>,
}

impl OpenwireConnection {
    /// Runs `work` if this side sends messages. An error ends the bridge.
    pub fn with_forwarder(
        &mut self,
        scope: &mut OpenwireScope<'_, '_>,
        work: impl FnOnce(
            &mut Forwarder,
            &mut OpenwireConnection,
            &mut OpenwireScope<'_, '_>,
        ) -> Result<(), String>,
    ) {
        let Some(mut forwarder) = self.forwarder.take() else {
            return;
        };
        let done = work(&mut forwarder, self, scope);
        self.forwarder = Some(forwarder);
        if let Err(reason) = done {
            self.end_bridge(&reason, scope);
        }
    }

    /// Closes the connection. The broker that has dialled it tries again.
    fn end_bridge(&mut self, reason: &str, scope: &mut OpenwireScope<'_, '_>) {
        scope.shared.networks.note_failure(self.session, reason);
        scope.cx.connections.set_end_reason(self.session, reason);
        self.close_connection(CloseMode::Now, scope);
    }

    /// The resources of the connection are released.
    pub fn leave_network(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if let Some(mut forwarder) = self.forwarder.take() {
            forwarder.withdraw_all(self, scope);
            forwarder.release_window(scope);
        }
        if self.network.take().is_some() && !self.lifecycle.is_closing() {
            self.close_connection(CloseMode::AfterFlush, scope);
        }
    }
}

fn body_bytes(message: &Message<'_>) -> usize {
    message.content.as_ref().map_or(0, |it| it.len())
}

/// A text of a peer, for one line of a status or log.
fn quoted(text: &str) -> String {
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    text.chars().take(QUOTED_MAX).map(printable).collect()
}
