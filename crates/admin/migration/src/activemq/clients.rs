//! The connections, consumers and producers that have MBeans. They tell no client library.

use std::collections::{BTreeMap, BTreeSet};

use cli::failure::CommandFailure;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::inventory::BrokerInventory;
use super::jolokia::JolokiaClient;
use crate::verdict::clients::{
    ANONYMOUS, ClientConnection, ClientConsumer, ClientDetail, ClientProtocol, SourceClients,
    SourceProduct, address_in, is_migrations_own,
};

const OF_BROKER: &str = "org.apache.activemq:type=Broker,brokerName=*";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ConnectionAttributes {
    client_id: Option<String>,
    user_name: Option<String>,
    remote_address: Option<String>,
}

/// Of a consumer, or the first two of a producer.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct EndpointAttributes {
    client_id: Option<String>,
    connection_id: Option<String>,
    destination_name: String,
    selector: Option<String>,
    retroactive: bool,
}

pub(super) fn read(
    api: &JolokiaClient,
    detail: ClientDetail,
) -> Result<SourceClients, CommandFailure> {
    let broker = BrokerInventory::read(api)?;
    let mut clients = SourceClients::of(SourceProduct::Activemq);
    if broker.is_troika() {
        let reason = "Troika's Jolokia does not tell which of them produce".to_owned();
        clients.optional::<()>("connections", Err(reason));
        return Ok(clients);
    }
    let views = "connector=clientConnectors,connectionViewType=clientId";
    let names = api.search(&format!("{OF_BROKER},{views},*"))?;
    let mut connections = BTreeMap::new();
    for (connector, uri) in &broker.transport_connectors {
        // An MBean's name has no such characters.
        let part = format!(
            "connectorName={}",
            connector.replace([':', ',', '\'', '"'], "_")
        );
        let own = names.iter().filter(|it| it.split(',').any(|it| it == part));
        let own = Vec::from_iter(own.map(String::as_str));
        let attributes = ["ClientId", "UserName", "RemoteAddress"];
        for it in api.read::<ConnectionAttributes>(&own, &attributes)? {
            let user = it.user_name.filter(|it| !it.is_empty());
            let connection = ClientConnection {
                user: user.unwrap_or_else(|| ANONYMOUS.to_owned()),
                address: it.remote_address.as_deref().and_then(address_in),
                ..of_connector(uri)
            };
            connections.insert(it.client_id.unwrap_or_default(), connection);
        }
    }
    connections.retain(|id, _| !is_migrations_own(id));
    let attributes = [
        "ClientId",
        "ConnectionId",
        "DestinationName",
        "Selector",
        "Retroactive",
    ];
    for it in endpoints::<EndpointAttributes>(api, "Consumer", &attributes)? {
        let id = it.client_id.unwrap_or_default();
        // A shovel reads a durable subscription under the id of its client.
        if it.connection_id.as_deref().is_some_and(is_migrations_own) {
            connections.remove(&id);
        } else if let Some(connection) = connections.get_mut(&id)
            && !it.destination_name.starts_with("ActiveMQ.Advisory.Temp")
        {
            connection.consumers.push(ClientConsumer {
                source: it.destination_name,
                selector: it.selector,
                is_retroactive: it.retroactive,
                ..ClientConsumer::default()
            });
        }
    }
    if detail == ClientDetail::Usage {
        for kind in ["Producer", "dynamicProducer"] {
            for it in endpoints::<EndpointAttributes>(api, kind, &attributes[..2])? {
                if let Some(connection) = connections.get_mut(&it.client_id.unwrap_or_default()) {
                    connection.has_published = true;
                }
            }
        }
    }
    if !connections.is_empty() && connections.values().all(|it| it.user == ANONYMOUS) {
        let reason = "it tells them only with populateUserNameInMBeans=\"true\"".to_owned();
        clients.optional::<()>("user names", Err(reason));
    }
    clients.connections = connections.into_values().collect();
    Ok(clients)
}

/// The queues, and patterns of queues, that have a consumer other than the migration's own.
pub(super) fn consumed_queues(api: &JolokiaClient) -> Result<BTreeSet<String>, CommandFailure> {
    let attributes = ["ClientId", "ConnectionId", "DestinationName"];
    endpoints(api, "Consumer,destinationType=Queue", &attributes).map(destinations_of_clients)
}

fn destinations_of_clients(mut consumers: Vec<EndpointAttributes>) -> BTreeSet<String> {
    consumers.retain(|it| {
        let mut ids = it.client_id.iter().chain(&it.connection_id);
        !ids.any(|id| is_migrations_own(id))
    });
    consumers
        .into_iter()
        .map(|it| it.destination_name)
        .collect()
}

fn endpoints<T: DeserializeOwned>(
    api: &JolokiaClient,
    kind: &str,
    attributes: &[&str],
) -> Result<Vec<T>, CommandFailure> {
    let names = api.search(&format!("{OF_BROKER},endpoint={kind},*"))?;
    api.read(
        &Vec::from_iter(names.iter().map(String::as_str)),
        attributes,
    )
}

/// A port for several protocols does not tell which one a client speaks, so the commonest is assumed.
fn of_connector(uri: &str) -> ClientConnection {
    let scheme = uri.split("://").next().unwrap_or_default();
    let first = scheme.split('+').next().unwrap_or_default();
    ClientConnection {
        protocol: match first {
            "tcp" | "nio" | "ssl" | "auto" => ClientProtocol::Openwire,
            "amqp" => ClientProtocol::Amqp10,
            "mqtt" => ClientProtocol::Mqtt,
            "stomp" | "ws" | "wss" => ClientProtocol::Stomp,
            _ => ClientProtocol::Other(format!("OpenWire over {scheme}")),
        },
        is_websocket: first.starts_with("ws"),
        is_tls: scheme.contains("ssl") || first == "wss",
        ..ClientConnection::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_network_and_the_shovels_are_no_consumers_that_a_cutover_strands() {
        let consumers = [
            ("ID:shop-1", "ID:shop-2", "orders"),
            ("troika-migrate-activemq_a_inbound_b", "ID:b-1", "moved"),
            ("ID:other", "ID:troika-bridge-1", "idle"),
        ];
        let consumers = consumers.map(|(client, connection, queue)| EndpointAttributes {
            client_id: Some(client.into()),
            connection_id: Some(connection.into()),
            destination_name: queue.into(),
            ..EndpointAttributes::default()
        });
        let found = destinations_of_clients(consumers.into());
        assert_eq!(Vec::from_iter(found), ["orders"]);
    }
}
