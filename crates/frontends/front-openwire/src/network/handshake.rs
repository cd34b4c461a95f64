//! Starts a bridge in both roles, and sorts the commands of a peer.

use std::sync::Arc;

use declarations::activemq::error::OpenwireError;
use declarations::activemq::object::JmsObject;
use gateway::access::{Action, User};

use openwire::{BrokerInfo, ExceptionClass, OpenwireCommand, Throwable};

use super::forwarding::Forwarder;
use super::local_demand::send_subscriptions;
use super::options::BridgeOptions;
use super::{NetworkPeer, PeerUrl, quoted};
use crate::connection::OpenwireConnection;
use crate::connection::connect::replace;
use crate::wire::ClientWire;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;

/// Bytes of a peer's name and id.
const NAME_MAX: usize = 255;

impl NetworkPeer {
    fn identify(&mut self, info: &BrokerInfo) -> Result<(), &'static str> {
        let fits = |bytes: &[u8]| (1..=NAME_MAX).contains(&bytes.len());
        match (&info.broker_id, &info.broker_name) {
            (Some(id), Some(name)) if fits(id.value.as_bytes()) && fits(name.as_bytes()) => {
                (self.id, self.name) = (id.clone(), quoted(&name.to_str()));
                let told = || PeerUrl::parse(&info.broker_url.as_ref()?.to_str());
                self.url = self.url.take().or_else(told);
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
    /// An accepted peer is registered.
    pub fn peer_registered(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let Some(peer) = &scope.wire.network else {
            return;
        };
        let remote = scope.client.peer().remote;
        let link = format!("from {} at {remote}", peer.name);
        let (networks, bridge) = (&mut scope.vhost.networks, quoted(&peer.options.name));
        networks.accept(scope.session, (&bridge, &link), remote, scope.cx);
        if peer.is_duplex {
            scope.cx.connections.core_mut().set_duplex(scope.session);
        }
        self.start_bridge(scope);
    }

    /// The dialled broker has said who it is.
    fn greet_peer(
        &mut self,
        info: &BrokerInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let Some(peer) = &mut scope.wire.network else {
            return Ok(());
        };
        peer.identify(info)
            .map_err(|_| "the peer has sent no valid id and name")?;
        let ours = &scope.shared.settings;
        if peer.id.value == *ours.broker_id {
            return Err("the peer is this broker".into());
        }
        let sessions = scope.vhost.networks.bridge_sessions().into_iter();
        let mut others = sessions.filter_map(|it| scope.others.get(it)?.wire.network.as_ref());
        if others.any(|other| other.is_same_bridge(peer)) {
            return Err(format!(
                "the connector has a bridge to broker {} already",
                peer.name
            ));
        }
        let url = scope
            .shared
            .cluster_clients
            .url_for_peer(scope.client.peer());
        let url = url.unwrap_or_default();
        let greeting = BrokerInfo {
            network_connection: true,
            duplex_connection: peer.is_duplex,
            network_properties: Some(peer.options.to_properties().into()),
            ..BrokerInfo::of(&ours.broker_id, &ours.broker_name, &url)
        };
        scope.client.register_dialled(&peer.options);
        scope.wire.codec.allow_frames_of(ours.frame_bytes_max);
        if let Some(user) = scope.client.rights().user() {
            (scope.cx.connections)
                .core_mut()
                .set_client(scope.session, user, &peer.name);
        }
        self.sessions.open_default();
        scope.wire.lifecycle.enter(OpenwirePhase::Open);
        scope.send(&OpenwireCommand::BrokerInfo(greeting));
        self.start_bridge(scope);
        Ok(())
    }

    fn start_bridge(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let Some(peer) = &scope.wire.network else {
            return;
        };
        let sessions = scope.vhost.networks.bridge_sessions().into_iter();
        let mut others = sessions.filter_map(|it| scope.others.get(it)?.wire.network.as_ref());
        // The bridge of a migration names no subscription after a broker, and sends no client to the source.
        let is_connector = !peer.is_migration_source();
        if is_connector
            && (peer.name == scope.shared.settings.broker_name
                || others.any(|it| it.name == peer.name && it.id != peer.id))
        {
            scope.jms.log(format!(
                "two brokers of the network are named {}: their bridges and durable subscriptions can collide; \
                 set activemq.broker_name",
                peer.name
            ));
        }
        scope.vhost.networks.started(scope.session, scope.cx);
        // Clients give their passwords to a listed broker, so a user with limited rights cannot list one.
        let everything = JmsObject::Queue(">");
        let is_trusted =
            || (scope.client.rights()).permits_jms(Action::Configure, &everything, scope.cx);
        if let Some(url) = &peer.url
            && is_connector
            && (peer.is_dialled || peer.is_duplex && is_trusted())
        {
            scope.shared.cluster_clients.add_peer(
                scope.session,
                scope.client.namespace,
                &peer.name,
                url,
            );
        }
        let lists_subscriptions =
            is_connector && peer.options.sync_durable_subs && (peer.is_duplex || !peer.is_dialled);
        let receives = !peer.is_dialled || peer.is_duplex;
        if peer.is_dialled || peer.is_duplex {
            self.forwarder = Some(Box::new(Forwarder::new(
                peer,
                &scope.shared.settings,
                scope.cx,
            )));
            self.with_forwarder(scope, Forwarder::start);
        }
        if receives && let Some(peer) = &mut scope.wire.network {
            scope.wire.waiting.add_barrier();
            let (user, token) = (scope.client.user(), OpenwireToken::Continue.token(0));
            peer.read_logged_keys(&user, scope.session, token, scope.cx);
        }
        if lists_subscriptions {
            send_subscriptions(scope);
        }
    }

    /// Returns whether the command was for the bridge. Others are executed like those of a client.
    pub fn handle_peer_command(
        &mut self,
        command: &OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let Some(peer) = &mut scope.wire.network else {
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
                    scope.abort(&reason);
                }
            }
            OpenwireCommand::BrokerInfo(_) => {}
            OpenwireCommand::ShutdownInfo(_) => scope.abort("the peer has shut the bridge down"),
            OpenwireCommand::ConnectionError(error) => {
                let why = describe(error.exception.as_deref());
                scope.abort(&format!("the peer reports {why}"));
            }
            OpenwireCommand::Response(response) => self.with_forwarder(scope, |it, _, scope| {
                it.confirmed(response.correlation_id, scope);
                Ok(())
            }),
            OpenwireCommand::ExceptionResponse(response) => {
                self.with_forwarder(scope, |it, _, scope| {
                    let exception = response.exception.as_deref();
                    it.refused(response.correlation_id, exception, scope)
                })
            }
            OpenwireCommand::MessageDispatch(dispatch) => {
                if let Some(advisory) = &dispatch.message {
                    self.with_forwarder(scope, |it, consumers, scope| {
                        it.advised(advisory, consumers, scope)
                    });
                }
            }
            OpenwireCommand::Message(message) if is_duplex && Forwarder::is_advisory(message) => {
                self.with_forwarder(scope, |it, consumers, scope| {
                    it.advised(message, consumers, scope)
                });
            }
            OpenwireCommand::BrokerSubscriptionInfo(list) => {
                self.with_forwarder(scope, |it, consumers, scope| {
                    it.synchronize(list, consumers, scope)
                });
            }
            // The connector's lists take the place of a login.
            OpenwireCommand::ConnectionInfo(info) if is_duplex && is_started => {
                scope.respond(info.base)
            }
            _ if is_duplex && is_started => return false,
            other => scope.abort(&format!(
                "the peer has sent a command of type {} out of turn",
                other.type_code()
            )),
        }
        true
    }
}

pub(super) fn describe(exception: Option<&Throwable>) -> String {
    let parts = exception.into_iter();
    let parts = parts.flat_map(|it| it.class.iter().chain(&it.message));
    quoted(&Vec::from_iter(parts.map(|text| text.to_str())).join(": "))
}

/// A peer says that it is a broker. Its login follows.
pub(crate) fn accept_peer(info: &BrokerInfo, wire: &mut ClientWire) -> Result<(), OpenwireError> {
    if info.slave_broker {
        return Err(OpenwireError::jms("Slave brokers are not supported"));
    }
    if wire.network.is_some() || wire.lifecycle.phase() != OpenwirePhase::Connecting {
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
    wire.network = Some(Box::new(peer));
    Ok(())
}

/// The peer's password is right: reads its properties, and closes an older connection of its bridge.
pub(crate) fn admit_peer(
    user: &User,
    scope: &mut OpenwireScope<'_, '_>,
) -> Result<(), OpenwireError> {
    let Some(peer) = &mut scope.wire.network else {
        return Ok(());
    };
    // Its demand comes and goes without a request that could wait.
    if let gateway::access::RightsSource::Asked(_) = user.rights() {
        let text = "A network bridge needs a user whose rights are stored, or come with its login";
        return Err(OpenwireError::new(ExceptionClass::Security, text));
    }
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
        let other = scope.others.get(*session);
        let other = other.filter(|it| it.client.is_user(user.id()));
        (other.and_then(|it| it.wire.network.as_ref())).is_some_and(|it| it.is_same_bridge(peer))
    };
    let mut sessions = scope.vhost.networks.bridge_sessions().into_iter();
    if let Some(old) = sessions.find(is_older) {
        replace(old, scope);
    }
    Ok(())
}
