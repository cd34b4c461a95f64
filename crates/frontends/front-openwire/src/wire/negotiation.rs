//! Agrees on the wire format with a new peer, and tells it when the server stops or dismisses it.

use declarations::activemq::error::OpenwireError;
use gateway::frontend::CloseMode;
use openwire::{
    BrokerInfo, ConnectionError, OpenwireCommand, ShutdownInfo, WireFormatInfo, WireFormatOptions,
    negotiate,
};
use settings::openwire::ConnectorConfig;

use super::keep_alive::KeepAlive;
use super::lifecycle::OpenwirePhase;
use super::scope::OpenwireScope;
use crate::limits::HANDSHAKE_MS;

impl OpenwireScope<'_, '_> {
    /// The options of the port at which the peer has arrived.
    pub fn connector(&self) -> ConnectorConfig {
        if self.wire.is_dialled() {
            return ConnectorConfig::default();
        }
        let port = self.client.peer().local.port();
        self.shared.settings.openwire.connector(port)
    }

    fn own_options(&self) -> WireFormatOptions {
        let connector = self.connector();
        WireFormatOptions {
            max_inactivity_duration: connector.max_inactivity_duration.into(),
            max_inactivity_duration_initial_delay: connector
                .max_inactivity_duration_initial_delay
                .into(),
            ..self.shared.options.clone()
        }
    }

    /// Sends the server's options and limits the time of the handshake.
    pub fn open(&mut self) {
        self.shared.sequence.restart(self.cx.now);
        self.wire.liveness.check_in(HANDSHAKE_MS, self.cx);
        if self.wire.stomp.is_none() {
            let info = self.own_options().to_info();
            self.send(&OpenwireCommand::WireFormatInfo(info));
        }
    }

    /// Both sides' options are known; everything that follows is encoded accordingly.
    pub fn negotiated(&mut self, info: &WireFormatInfo) {
        if self.wire.lifecycle.phase() != OpenwirePhase::Negotiating {
            return;
        }
        let Ok(theirs) = WireFormatOptions::parse(info) else {
            self.close_connection(CloseMode::AfterFlush);
            return;
        };
        let agreed = negotiate(&self.own_options(), &theirs);
        self.wire.codec.negotiated(&agreed);
        self.wire.lifecycle.enter(OpenwirePhase::Connecting);
        let now = self.cx.steady_now();
        self.wire.keep_alive = KeepAlive::start(&agreed, &mut self.wire.liveness, now);
        // The broker that has accepted the connection speaks first.
        if self.wire.is_dialled() {
            return;
        }
        let ours = &self.shared.settings;
        let url = ours.url_for(self.client.peer());
        let info = BrokerInfo::of(&ours.broker_id, &ours.broker_name, &url);
        self.send(&OpenwireCommand::BrokerInfo(info));
    }

    /// A planned step closes the connection. A `failover:` client gets no reason: an error would reach its
    /// application, which that transport otherwise spares.
    pub fn announce_dismissal(&mut self, reason: &str) {
        if self.wire.stomp.is_some() || self.wire.lifecycle.is_closing() {
            return;
        }
        let is_bridge = self.wire.network.is_some() || self.wire.is_dialled();
        let is_open = self.wire.lifecycle.phase() == OpenwirePhase::Open;
        if is_open && !is_bridge && !self.client.info().fault_tolerant {
            let throwable = OpenwireError::jms(reason).throwable();
            let error = ConnectionError::on(self.client.connection_id(), throwable);
            self.send(&OpenwireCommand::ConnectionError(error));
        }
        self.shut_down();
    }

    /// The server stops.
    pub fn shut_down(&mut self) {
        if self.wire.lifecycle.phase() != OpenwirePhase::Negotiating {
            let info = ShutdownInfo::default();
            self.send(&OpenwireCommand::ShutdownInfo(info));
        }
    }
}
