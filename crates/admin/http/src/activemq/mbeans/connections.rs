//! The MBeans of connectors, which are the listeners for ActiveMQ's protocols, and of their connections.
//!
//! As in the management API, a user without the tag `monitoring` sees only its own connections.

use std::collections::BTreeSet;
use std::rc::Rc;

use api::request::{ListRequest, ListedObjects};
use control::lists::connections;
use control::queries::ConnectionDetails;
use gateway::frontend::Protocol;
use gateway::report::ConnectionState;
use serde_json::Value;

use super::attribute::JavaType::{Boolean, Int, Long, Names, Text};
use super::attribute::{Attribute, attribute};
use super::operations::{MbeanOperation, operation};
use super::{JmxFailure, Mbean, MbeanServer, ObjectName};

pub(in crate::activemq) struct ConnectorMbean(&'static str);

/// A connection has one MBean for its address, and one for its client id.
#[derive(Clone)]
pub(in crate::activemq) struct ConnectionMbean {
    connector: &'static str,
    view: &'static str,
    name: String,
    pub details: Rc<ConnectionDetails>,
}

const BY_ADDRESS: &str = "remoteAddress";
const BY_CLIENT_ID: &str = "clientId";

fn name_below(connector: &str, more: &[(&str, &str)], server: &MbeanServer<'_>) -> ObjectName {
    let own = [
        ("type", "Broker"),
        ("brokerName", &*server.broker.broker_name),
        ("connector", "clientConnectors"),
        ("connectorName", connector),
    ];
    ObjectName::of_activemq(&[&own[..], more].concat())
}

impl ConnectorMbean {
    pub fn object_name(&self, server: &MbeanServer<'_>) -> ObjectName {
        name_below(self.0, &[], server)
    }
}

impl ConnectionMbean {
    pub fn object_name(&self, server: &MbeanServer<'_>) -> ObjectName {
        let more = [
            ("connectionViewType", self.view),
            ("connectionName", &*self.name),
        ];
        name_below(self.connector, &more, server)
    }
}

/// The names and ports of the listeners.
fn listeners(server: &MbeanServer<'_>) -> Vec<(&'static str, u16)> {
    let all = server.user.node.control.listeners.iter();
    let own = all.filter(|(name, _)| name.spec().activemq_scheme.is_some());
    own.map(|(name, address)| (name.as_str(), address.port()))
        .collect()
}

pub(super) fn connectors(server: &MbeanServer<'_>) -> impl Iterator<Item = Mbean> + use<> {
    let names = BTreeSet::from_iter(listeners(server).into_iter().map(|(name, _)| name));
    names
        .into_iter()
        .map(|name| Mbean::Connector(ConnectorMbean(name)))
}

fn remote_address(details: &ConnectionDetails) -> String {
    let remote = details.peer.remote;
    let remote = std::net::SocketAddr::new(remote.ip().to_canonical(), remote.port());
    format!("tcp://{remote}")
}

/// In the order of their sessions.
pub(super) fn all(server: &MbeanServer<'_>) -> Result<Vec<ConnectionMbean>, JmxFailure> {
    let (handle, login) = (&server.user.node.control.handle, &server.user.login);
    let wanted = ListRequest::all(ListedObjects::Connections);
    let mut found = connections(handle, &wanted, &server.topology)?;
    found.retain(|it| {
        let is_own = it.owner.as_ref() == Some(login.identity.id());
        it.namespace == Some(server.namespace) && (is_own || login.is_monitoring())
    });
    found.sort_by_key(|it| it.session);
    let (listeners, mut all) = (listeners(server), Vec::new());
    for details in found.into_iter().map(Rc::new) {
        let usual = match details.peer.protocol {
            Protocol::Openwire => "openwire",
            Protocol::Stomp => "stomp",
            Protocol::Mqtt => "mqtt",
            Protocol::Amqp10 => "amqp",
            Protocol::Amqp | Protocol::Rocketmq | Protocol::Stream => continue,
        };
        // Another member of a cluster may listen at other ports.
        let dialled = listeners
            .iter()
            .find(|it| it.1 == details.peer.local.port());
        let views = [
            (BY_ADDRESS, remote_address(&details)),
            (BY_CLIENT_ID, details.client.to_string()),
        ];
        let named = views.into_iter().filter(|(_, name)| !name.is_empty());
        all.extend(named.map(|(view, name)| ConnectionMbean {
            connector: dialled.map_or(usual, |it| it.0),
            view,
            name,
            details: Rc::clone(&details),
        }));
    }
    Ok(all)
}

fn options(server: &MbeanServer<'_>) -> Result<config::OpenwireConfig, JmxFailure> {
    let handle = &server.user.node.control.handle;
    Ok(handle.ask(|view| view.config.openwire.clone())?)
}

fn steals_links(mbean: &ConnectorMbean, server: &MbeanServer<'_>) -> Result<Value, JmxFailure> {
    let port = listeners(server).into_iter().find(|it| it.0 == mbean.0);
    let connector = options(server)?.connector(port.map_or(0, |it| it.1));
    // MQTT's specification demands it.
    Ok((mbean.0.starts_with("mqtt") || connector.allow_link_stealing).into())
}

pub(super) static CONNECTOR: [Attribute<ConnectorMbean>; 7] = [
    attribute("StatisticsEnabled", Boolean, "Always true", |_, _| {
        Ok(true.into())
    }),
    attribute(
        "Started",
        Boolean,
        "Always true: only open listeners have an MBean",
        |_, _| Ok(true.into()),
    ),
    attribute(
        "AllowLinkStealingEnabled",
        Boolean,
        "Whether a new connection replaces that with its client id",
        steals_links,
    ),
    attribute(
        "UpdateClusterClients",
        Boolean,
        "Whether JMS clients get the addresses of other brokers",
        |_, server| Ok(options(server)?.update_cluster_clients.into()),
    ),
    attribute(
        "UpdateClusterClientsOnRemove",
        Boolean,
        "Whether they also get them when one is removed",
        |_, server| Ok(options(server)?.update_cluster_clients_on_remove.into()),
    ),
    attribute(
        "RebalanceClusterClients",
        Boolean,
        "Whether they are asked to move",
        |_, server| Ok(options(server)?.rebalance_cluster_clients.into()),
    ),
    attribute(
        "UpdateClusterFilter",
        Text,
        "Patterns for the names of those brokers",
        |_, server| {
            let filter = options(server)?.update_cluster_filter;
            Ok(Some(filter).filter(|it| !it.is_empty()).into())
        },
    ),
];

pub(super) static CONNECTOR_OPERATIONS: [MbeanOperation; 1] = [operation(
    "connectionCount",
    &[],
    Int,
    "The open connections that the user may see",
    |call| {
        let Mbean::Connector(connector) = call.mbean else {
            unreachable!("an operation of a connector")
        };
        let all = call.server.connections()?.iter();
        let own = all.filter(|it| it.connector == connector.0 && it.view == BY_ADDRESS);
        Ok(own.count().into())
    },
)];

fn is_connected(mbean: &ConnectionMbean, _: &MbeanServer<'_>) -> Result<Value, JmxFailure> {
    Ok((mbean.details.report.state != ConnectionState::Closing).into())
}

fn consumers(mbean: &ConnectionMbean, server: &MbeanServer<'_>) -> Result<Value, JmxFailure> {
    let all = server.subscriptions()?.iter();
    let its = all.filter(|one| one.session == Some(mbean.details.session));
    Ok(its.map(|one| one.object_name(server).to_json()).collect())
}

pub(super) static CONNECTION: [Attribute<ConnectionMbean>; 8] = [
    attribute(
        "ConnectedTimestamp",
        Long,
        "When it was opened, in milliseconds since 1970",
        |mbean, _| Ok(control::rabbitmq::objects::milliseconds(mbean.details.opened_at).into()),
    ),
    attribute("Active", Boolean, "As Connected", is_connected),
    attribute(
        "ClientId",
        Text,
        "The client's name for itself",
        |mbean, _| Ok((*mbean.details.client).into()),
    ),
    attribute(
        "UserName",
        Text,
        "The user that has logged in",
        |mbean, _| Ok((*mbean.details.user).into()),
    ),
    attribute(
        "RemoteAddress",
        Text,
        "The client's address and port",
        |mbean, _| Ok(remote_address(&mbean.details).into()),
    ),
    attribute(
        "Connected",
        Boolean,
        "False while the connection closes",
        is_connected,
    ),
    attribute(
        "Blocked",
        Boolean,
        "Whether a send waits for space",
        |mbean, _| Ok((mbean.details.report.state == ConnectionState::Blocked).into()),
    ),
    attribute(
        "Consumers",
        Names,
        "The consumers of the connection",
        consumers,
    ),
];
