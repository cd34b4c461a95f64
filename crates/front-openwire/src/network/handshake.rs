//! Starts a bridge in both roles, and sorts the commands of a peer.

use std::sync::Arc;

use declarations::activemq::error::OpenwireError;
use gateway::access::User;
use openwire::{BrokerInfo, ExceptionClass, OpenwireCommand, Throwable};

use super::forwarding::Forwarder;
use super::options::BridgeOptions;
use super::{NetworkPeer, quoted};
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::wire::lifecycle::OpenwirePhase;

/// Bytes of a peer's name and id.
const NAME_MAX: usize = 255;

impl NetworkPeer {
    fn identify(&mut self, info: &BrokerInfo) -> Result<(), &'static str> {
        let fits = |bytes: &[u8]| (1..=NAME_MAX).contains(&bytes.len());
        match (&info.broker_id, &info.broker_name) {
            (Some(id), Some(name)) if fits(id.value.as_bytes()) && fits(name.as_bytes()) => {
                (self.id, self.name) = (id.clone(), quoted(&name.to_str()));
                Ok(())
            }
            _ => Err("A broker needs an id and a name of 1 to 255 bytes"),
        }
    }

    fn is_same_bridge(&self, other: &NetworkPeer) -> bool {
        self.id == other.id
            && self.is_dialled == other.is_dialled
            && self.options.name == other.options.name
    }
}

impl OpenwireConnection {
    pub fn is_dialled(&self) -> bool {
        self.network.as_ref().is_some_and(|peer| peer.is_dialled)
    }

    /// A peer says that it is a broker. Its login follows.
    pub fn accept_peer(&mut self, info: &BrokerInfo) -> Result<(), OpenwireError> {
        if info.slave_broker {
            return Err(OpenwireError::jms("Slave brokers are not supported"));
        }
        if self.network.is_some() || self.lifecycle.phase() != OpenwirePhase::Connecting {
            return Err(OpenwireError::illegal_state(
                "A bridge sends one BrokerInfo, before its ConnectionInfo",
            ));
        }
        let mut peer = NetworkPeer {
            is_duplex: info.duplex_connection,
            properties: info.network_properties.clone(),
            ..NetworkPeer::default()
        };
        peer.identify(info).map_err(OpenwireError::jms)?;
        self.network = Some(Box::new(peer));
        Ok(())
    }

    /// The peer's password is right: reads its properties, and closes an older connection of its bridge.
    pub fn admit_peer(
        &mut self,
        user: &User,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let Some(peer) = &mut self.network else {
            return Ok(());
        };
        let text = peer.properties.take().unwrap_or_default().to_string();
        let (options, ignored) = BridgeOptions::from_properties(&text)
            .map_err(|why| OpenwireError::new(ExceptionClass::Io, why))?;
        if peer.is_duplex && !ignored.is_empty() {
            let (name, ignored) = (&peer.name, ignored.join(", "));
            scope.jms.log(format!(
                "the duplex bridge of broker {name} asks for what has no effect here: {ignored}"
            ));
        }
        peer.options = Arc::new(options);
        let is_older = |session: &_| {
            scope.others.get(*session).is_some_and(|other| {
                other.client.is_user(&user.name)
                    && other
                        .network
                        .as_ref()
                        .is_some_and(|it| it.is_same_bridge(peer))
            })
        };
        if let Some(old) = scope
            .shared
            .networks
            .bridge_sessions()
            .into_iter()
            .find(is_older)
        {
            self.replace(old, scope);
        }
        Ok(())
    }

    /// An accepted peer is registered.
    pub fn peer_registered(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let Some(peer) = &self.network else { return };
        let remote = self.client.peer().remote;
        let link = format!("from {} at {remote}", peer.name);
        scope.shared.networks.accept(
            self.session,
            (&quoted(&peer.options.name), &link),
            remote,
            scope.cx,
        );
        if peer.is_duplex {
            scope.cx.connections.set_duplex(self.session);
        }
        self.start_bridge(scope);
    }

    /// The dialled broker has said who it is.
    fn greet_peer(
        &mut self,
        info: &BrokerInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let Some(peer) = &mut self.network else {
            return Ok(());
        };
        peer.identify(info)
            .map_err(|_| "the peer has sent no valid id and name")?;
        let ours = &scope.shared.settings;
        if peer.id.value == *ours.broker_id {
            return Err("the peer is this broker".into());
        }
        let sessions = scope.shared.networks.bridge_sessions().into_iter();
        let mut others = sessions.filter_map(|it| scope.others.get(it)?.network.as_ref());
        if others.any(|other| other.is_same_bridge(peer)) {
            return Err(format!(
                "the connector has a bridge to broker {} already",
                peer.name
            ));
        }
        let url = ours.url_for(self.client.peer());
        let greeting = BrokerInfo {
            network_connection: true,
            duplex_connection: peer.is_duplex,
            network_properties: Some(peer.options.to_properties().into()),
            ..BrokerInfo::of(&ours.broker_id, &ours.broker_name, &url)
        };
        self.client.register_dialled(self.session, &peer.options);
        self.codec.allow_frames_of(ours.frame_bytes_max);
        let user = self.client.user();
        scope
            .cx
            .connections
            .set_client(self.session, &user, &peer.name);
        self.sessions.open_default();
        self.lifecycle.enter(OpenwirePhase::Open);
        self.send(&OpenwireCommand::BrokerInfo(greeting), scope);
        self.start_bridge(scope);
        Ok(())
    }

    fn start_bridge(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let Some(peer) = &self.network else { return };
        let sessions = scope.shared.networks.bridge_sessions().into_iter();
        let mut others = sessions.filter_map(|it| scope.others.get(it)?.network.as_ref());
        if peer.name == scope.shared.settings.broker_name
            || others.any(|it| it.name == peer.name && it.id != peer.id)
        {
            scope.jms.log(format!(
                "two brokers of the network are named {}: their bridges and durable subscriptions can collide; \
                 set activemq.broker_name",
                peer.name
            ));
        }
        scope.shared.networks.started(self.session, scope.cx.now);
        let lists_subscriptions =
            peer.options.sync_durable_subs && (peer.is_duplex || !peer.is_dialled);
        let receives = !peer.is_dialled || peer.is_duplex;
        if peer.is_dialled || peer.is_duplex {
            self.forwarder = Some(Box::new(Forwarder::new(peer, scope)));
            self.with_forwarder(scope, Forwarder::start);
        }
        if receives {
            self.read_logged_keys(scope);
        }
        if lists_subscriptions {
            self.send_subscriptions(scope);
        }
    }

    /// Returns whether the command was for the bridge. Others are executed like those of a client.
    pub fn handle_peer_command(
        &mut self,
        command: &OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let Some(peer) = &mut self.network else {
            return false;
        };
        if matches!(command, OpenwireCommand::ConnectionInfo(_))
            && std::mem::take(&mut peer.has_logged_in_early)
        {
            return true;
        }
        let (is_dialled, is_duplex) = (peer.is_dialled, peer.is_duplex);
        let is_started = self.forwarder.is_some();
        if !is_dialled && !is_started {
            return false;
        }
        match command {
            OpenwireCommand::WireFormatInfo(_)
            | OpenwireCommand::KeepAliveInfo(_)
            | OpenwireCommand::ConnectionControl(_) => return false,
            OpenwireCommand::BrokerInfo(info) if !is_started => {
                if let Err(reason) = self.greet_peer(info, scope) {
                    self.end_bridge(&reason, scope);
                }
            }
            OpenwireCommand::BrokerInfo(_) => {}
            OpenwireCommand::ShutdownInfo(_) => {
                self.end_bridge("the peer has shut the bridge down", scope)
            }
            OpenwireCommand::ConnectionError(error) => {
                self.end_bridge(
                    &format!("the peer reports {}", describe(error.exception.as_deref())),
                    scope,
                );
            }
            OpenwireCommand::Response(response) => self.with_forwarder(scope, |it, _, scope| {
                it.confirmed(response.correlation_id, scope);
                Ok(())
            }),
            OpenwireCommand::ExceptionResponse(response) => {
                self.with_forwarder(scope, |it, _, scope| {
                    it.refused(
                        response.correlation_id,
                        response.exception.as_deref(),
                        scope,
                    )
                })
            }
            OpenwireCommand::MessageDispatch(dispatch) => {
                if let Some(advisory) = &dispatch.message {
                    self.with_forwarder(scope, |it, conn, scope| it.advised(advisory, conn, scope));
                }
            }
            OpenwireCommand::Message(message) if is_duplex && Forwarder::is_advisory(message) => {
                self.with_forwarder(scope, |it, conn, scope| it.advised(message, conn, scope));
            }
            OpenwireCommand::BrokerSubscriptionInfo(list) => {
                self.with_forwarder(scope, |it, conn, scope| it.synchronize(list, conn, scope));
            }
            // The connector's lists take the place of a login.
            OpenwireCommand::ConnectionInfo(info) if is_duplex && is_started => {
                self.respond(info.base, scope)
            }
            _ if is_duplex && is_started => return false,
            other => self.end_bridge(
                &format!(
                    "the peer has sent a command of type {} out of turn",
                    other.type_code()
                ),
                scope,
            ),
        }
        true
    }
}

pub(super) fn describe(exception: Option<&Throwable>) -> String {
    let parts = exception
        .into_iter()
        .flat_map(|it| [&it.class, &it.message])
        .flatten();
    quoted(&Vec::from_iter(parts.map(|text| text.to_str())).join(": "))
}
