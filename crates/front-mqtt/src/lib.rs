//! The front end of MQTT.
//!
//! # Caveats
//!
//! It serves no version of the protocol: each client gets the CONNACK that says so.

pub mod login;
mod settings;

use broker::event::Event;
use broker::id::{Millis, SessionId};
use broker::topology::TopologyFact;
use gateway::frontend::{CloseMode, Context, Frontend, Peer};
use gateway::operated::OperatedFrontend;
use jms::SharedJms;

pub use settings::{MqttLoginSettings, MqttSettings};

/// CONNACK with "unacceptable protocol version".
const REFUSAL: &[u8] = b"\x20\x02\x00\x01";

/// All MQTT connections.
pub struct MqttFrontend;

impl MqttFrontend {
    pub fn new(_settings: MqttSettings, _jms: SharedJms) -> MqttFrontend {
        MqttFrontend
    }
}

impl OperatedFrontend for MqttFrontend {}

impl Frontend for MqttFrontend {
    fn opened(&mut self, session: SessionId, _peer: Peer, cx: &mut Context<'_>) {
        cx.connections.out(session).extend_from_slice(REFUSAL);
        cx.connections
            .set_end_reason(session, "no version of MQTT is served");
        cx.connections.close(session, CloseMode::AwaitPeer);
    }

    fn received(&mut self, _session: SessionId, bytes: &[u8], _cx: &mut Context<'_>) -> usize {
        bytes.len()
    }

    fn event(&mut self, _event: Event, _cx: &mut Context<'_>) {}

    fn topology_changed(&mut self, _fact: &TopologyFact, _cx: &mut Context<'_>) {}

    fn closed(&mut self, _session: SessionId, _cx: &mut Context<'_>) {}

    fn tick(&mut self, _cx: &mut Context<'_>) {}

    fn deadline(&self) -> Option<Millis> {
        None
    }

    fn finish(&mut self, _cx: &mut Context<'_>) {}
}
