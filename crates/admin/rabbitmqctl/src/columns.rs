//! The columns of the lists in which the user chooses them. A row is printed from its JSON; the
//! compiler checks each field against the type of the row.

use api::mqtt::MqttConnectionFields;
use api::rabbitmq::{
    ConsumedQueue, RabbitBinding, RabbitChannel, RabbitConnection, RabbitConsumer, RabbitExchange,
    RabbitQueue, RabbitVhost,
};
use api::request::ListedObjects;
use api::streams::{
    StreamClientFields, StreamConnectionDetails, StreamConsumerRow, StreamGroupRow,
    StreamPublisherRow,
};
use api::{field, fields};
use serde_json::Value;

use super::output::Cell;
use ColumnSource::{Arguments, Computed, Nodes, OfMqtt, Renamed};

/// The field that only a connection of MQTT has.
pub(super) const MQTT: &str = field!(RabbitConnection, mqtt);

/// What a command lists.
pub(super) struct List {
    pub verb: &'static str,
    pub objects: ListedObjects,
    pub scope: ListScope,
    /// Separated by blanks.
    pub default_columns: &'static str,
    /// Columns that show the field of their name.
    fields: &'static [&'static str],
    derived: &'static [(&'static str, ColumnSource)],
    /// Columns for which this server has no value, separated by blanks.
    empty: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ListScope {
    Vhost,
    Everything,
    /// The connections of MQTT, in all virtual hosts.
    MqttClients,
    /// The same of the stream protocol.
    StreamClients,
    /// Objects of a virtual host, whose rows have RabbitMQ's names everywhere.
    StreamObjects,
}

#[derive(Clone, Copy)]
enum ColumnSource {
    /// The field of this name.
    Renamed(&'static str),
    /// This field has names, types and values.
    Arguments(&'static str),
    /// This list of nodes, or else the one node of the queue.
    Nodes(&'static str),
    /// This field of a connection's part for MQTT.
    OfMqtt(&'static str),
    /// The cell is made from this field.
    Computed(&'static str, fn(&Value) -> Cell),
}

pub(super) static LISTS: [List; 12] = [
    List {
        verb: "list_queues",
        objects: ListedObjects::Queues,
        scope: ListScope::Vhost,
        default_columns: "name messages",
        fields: &fields!(RabbitQueue:
            name, r#type, state, durable, auto_delete, exclusive, pid, owner_pid, policy,
            operator_policy, consumers, consumer_capacity, consumer_utilisation, memory, messages,
            messages_ready, messages_unacknowledged, messages_persistent, message_bytes,
            message_bytes_ready, message_bytes_unacknowledged, message_bytes_persistent,
            slave_pids, synchronised_slave_pids, head_message_timestamp,
        ),
        derived: &[
            ("arguments", Arguments(field!(RabbitQueue, typed_arguments))),
            (
                "effective_policy_definition",
                Computed(field!(RabbitQueue, effective_policy_definition), |keys| {
                    Cell::Pairs(keys.clone())
                }),
            ),
            ("leader", Renamed(field!(RabbitQueue, node))),
            ("members", Nodes(field!(RabbitQueue, members))),
            ("online", Nodes(field!(RabbitQueue, online))),
        ],
        empty: "disk_reads disk_writes exclusive_consumer_pid exclusive_consumer_tag \
                message_bytes_ram messages_ram messages_ready_ram messages_unacknowledged_ram",
    },
    List {
        verb: "list_exchanges",
        objects: ListedObjects::Exchanges,
        scope: ListScope::Vhost,
        default_columns: "name type",
        fields: &fields!(RabbitExchange: name, r#type, durable, auto_delete, internal, policy),
        derived: &[(
            "arguments",
            Arguments(field!(RabbitExchange, typed_arguments)),
        )],
        empty: "",
    },
    List {
        verb: "list_bindings",
        objects: ListedObjects::Bindings,
        scope: ListScope::Vhost,
        default_columns: "source_name source_kind destination_name destination_kind routing_key \
                          arguments",
        fields: &fields!(RabbitBinding: routing_key),
        derived: &[
            ("source_name", Renamed(field!(RabbitBinding, source))),
            (
                "source_kind",
                Computed(field!(RabbitBinding, source), |_| Cell::of("exchange")),
            ),
            (
                "destination_name",
                Renamed(field!(RabbitBinding, destination)),
            ),
            (
                "destination_kind",
                Renamed(field!(RabbitBinding, destination_type)),
            ),
            (
                "arguments",
                Arguments(field!(RabbitBinding, typed_arguments)),
            ),
        ],
        empty: "",
    },
    List {
        verb: "list_connections",
        objects: ListedObjects::Connections,
        scope: ListScope::Everything,
        default_columns: "user peer_host peer_port state",
        fields: &fields!(RabbitConnection:
            name, pid, node, user, vhost, state, host, port, peer_host, peer_port, connected_at,
            auth_mechanism, channels, channel_max, frame_max, timeout, recv_oct, send_oct, ssl,
            ssl_protocol, ssl_key_exchange, ssl_cipher, ssl_hash, peer_cert_issuer,
            peer_cert_serial_number, peer_cert_subject, peer_cert_validity, container_id,
        ),
        derived: &[
            (
                "client_properties",
                Arguments(field!(RabbitConnection, typed_client_properties)),
            ),
            (
                "protocol",
                Computed(field!(RabbitConnection, protocol), protocol),
            ),
        ],
        empty: "recv_cnt send_cnt send_pend",
    },
    List {
        verb: "list_mqtt_connections",
        objects: ListedObjects::Connections,
        scope: ListScope::MqttClients,
        default_columns: "client_id conn_name",
        fields: &fields!(RabbitConnection:
            user, vhost, node, host, port, peer_host, peer_port, connected_at, timeout, ssl,
            ssl_protocol, ssl_key_exchange, ssl_cipher, ssl_hash,
        ),
        derived: &[
            ("conn_name", Renamed(field!(RabbitConnection, name))),
            ("connection", Renamed(field!(RabbitConnection, pid))),
            ("connection_state", Renamed(field!(RabbitConnection, state))),
            (
                "protocol",
                Computed(field!(RabbitConnection, protocol), protocol),
            ),
            ("client_id", OfMqtt(field!(MqttConnectionFields, client_id))),
            (
                "clean_sess",
                OfMqtt(field!(MqttConnectionFields, clean_session)),
            ),
            ("prefetch", OfMqtt(field!(MqttConnectionFields, window))),
            ("will_msg", OfMqtt(field!(MqttConnectionFields, will_topic))),
            (
                "messages_unacknowledged",
                OfMqtt(field!(MqttConnectionFields, unacknowledged)),
            ),
        ],
        empty: "exchange messages_unconfirmed retainer_pid ssl_login_name",
    },
    List {
        verb: "list_stream_connections",
        objects: ListedObjects::Connections,
        scope: ListScope::StreamClients,
        default_columns: "node conn_name",
        fields: &fields!(RabbitConnection:
            pid, node, user, vhost, host, port, peer_host, peer_port, connected_at, auth_mechanism,
            frame_max, ssl, ssl_protocol, ssl_key_exchange, ssl_cipher, ssl_hash, peer_cert_issuer,
            peer_cert_serial_number, peer_cert_subject, peer_cert_validity,
        ),
        derived: &[
            ("conn_name", Renamed(field!(RabbitConnection, name))),
            ("connection_state", Renamed(field!(RabbitConnection, state))),
            ("heartbeat", Renamed(field!(RabbitConnection, timeout))),
            (
                "subscriptions",
                Renamed(field!(RabbitConnection, subscriptions)),
            ),
            (
                "client_properties",
                Arguments(field!(RabbitConnection, typed_client_properties)),
            ),
        ],
        empty: "",
    },
    List {
        verb: "list_stream_publishers",
        objects: ListedObjects::StreamPublishers,
        scope: ListScope::StreamObjects,
        default_columns: "publisher_id stream reference messages_published messages_confirmed \
                          messages_errored",
        fields: &fields!(StreamPublisherRow: publisher_id, reference),
        derived: &[
            ("stream", Renamed(field!(StreamClientFields, stream))),
            (
                "connection_pid",
                Renamed(field!(StreamClientFields, connection_pid)),
            ),
            (
                "node",
                Computed(
                    field!(StreamClientFields, connection_details),
                    node_of_client,
                ),
            ),
            (
                "messages_published",
                Renamed(field!(StreamPublisherRow, published)),
            ),
            (
                "messages_confirmed",
                Renamed(field!(StreamPublisherRow, confirmed)),
            ),
            (
                "messages_errored",
                Renamed(field!(StreamPublisherRow, errored)),
            ),
        ],
        empty: "",
    },
    List {
        verb: "list_stream_consumers",
        objects: ListedObjects::StreamConsumers,
        scope: ListScope::StreamObjects,
        default_columns: "subscription_id stream messages_consumed offset offset_lag credits active \
                          activity_status properties",
        fields: &fields!(StreamConsumerRow:
            subscription_id, offset, offset_lag, credits, active, activity_status,
        ),
        derived: &[
            ("stream", Renamed(field!(StreamClientFields, stream))),
            (
                "connection_pid",
                Renamed(field!(StreamClientFields, connection_pid)),
            ),
            (
                "node",
                Computed(
                    field!(StreamClientFields, connection_details),
                    node_of_client,
                ),
            ),
            (
                "messages_consumed",
                Renamed(field!(StreamConsumerRow, consumed)),
            ),
            (
                "properties",
                Computed(field!(StreamConsumerRow, properties), |all| {
                    Cell::Map(all.clone())
                }),
            ),
        ],
        empty: "",
    },
    List {
        verb: "list_stream_consumer_groups",
        objects: ListedObjects::StreamGroups,
        scope: ListScope::StreamObjects,
        default_columns: "stream reference partition_index consumers",
        fields: &fields!(StreamGroupRow: stream, reference, partition_index, consumers),
        derived: &[],
        empty: "",
    },
    List {
        verb: "list_channels",
        objects: ListedObjects::Channels,
        scope: ListScope::Everything,
        default_columns: "pid user consumer_count messages_unacknowledged",
        fields: &fields!(RabbitChannel:
            name, number, pid, connection, user, vhost, confirm, transactional, consumer_count,
            prefetch_count, messages_unacknowledged, messages_unconfirmed, messages_uncommitted,
            acks_uncommitted,
        ),
        derived: &[],
        empty: "",
    },
    List {
        verb: "list_consumers",
        objects: ListedObjects::Consumers,
        scope: ListScope::Vhost,
        default_columns: "queue_name channel_pid consumer_tag ack_required prefetch_count active \
                          arguments",
        fields: &fields!(RabbitConsumer:
            channel_pid, consumer_tag, ack_required, prefetch_count, active, activity_status,
        ),
        derived: &[
            (
                "queue_name",
                Computed(field!(RabbitConsumer, queue), queue_name),
            ),
            (
                "arguments",
                Arguments(field!(RabbitConsumer, typed_arguments)),
            ),
        ],
        empty: "",
    },
    List {
        verb: "list_vhosts",
        objects: ListedObjects::Vhosts,
        scope: ListScope::Everything,
        default_columns: "name",
        fields: &fields!(RabbitVhost:
            name, description, tags, default_queue_type, protected_from_deletion, tracing,
        ),
        derived: &[
            (
                "cluster_state",
                Computed(field!(RabbitVhost, cluster_state), states),
            ),
            (
                "metadata",
                Computed(field!(RabbitVhost, metadata), |metadata| {
                    Cell::Map(metadata.clone())
                }),
            ),
        ],
        empty: "",
    },
];

impl List {
    pub fn columns(&self) -> impl Iterator<Item = &'static str> {
        let derived = self.derived.iter().map(|(name, _)| *name);
        let filled = self.fields.iter().copied().chain(derived);
        filled.chain(self.empty.split_whitespace())
    }

    pub fn cell(&self, row: &Value, column: &str) -> Cell {
        match self.derived.iter().find(|(name, _)| *name == column) {
            Some(&(_, Renamed(field))) => Cell::Value(row[field].clone()),
            Some(&(_, Arguments(field))) => Cell::Arguments(row[field].clone()),
            Some(&(_, Nodes(field))) if row[field].is_array() => Cell::Value(row[field].clone()),
            Some(&(_, Nodes(_))) => only_item(&row[field!(RabbitQueue, node)]),
            Some(&(_, OfMqtt(name))) => Cell::Value(row[MQTT][name].clone()),
            Some(&(_, Computed(field, cell))) => cell(&row[field]),
            None if self.fields.contains(&column) => Cell::Value(row[column].clone()),
            None => Cell::Value(Value::Null),
        }
    }
}

fn only_item(value: &Value) -> Cell {
    Cell::Value(Value::Array(vec![value.clone()]))
}

fn protocol(name: &Value) -> Cell {
    match name.as_str() {
        Some("AMQP 0-9-1") => Cell::of("{0,9,1}"),
        Some("AMQP 1-0") => Cell::of("{1,0}"),
        Some(name) if name.contains("MQTT ") => {
            let (family, version) = name.rsplit_once(' ').unwrap_or_default();
            let version = version.replace('-', ",");
            let patch = if version == "3,1" { ",0" } else { "" };
            Cell::of(&format!("{{'{family}', {{{version}{patch}}}}}"))
        }
        _ => Cell::Value(name.clone()),
    }
}

fn node_of_client(connection: &Value) -> Cell {
    Cell::Value(connection[field!(StreamConnectionDetails, node)].clone())
}

fn queue_name(queue: &Value) -> Cell {
    Cell::Value(queue[field!(ConsumedQueue, name)].clone())
}

/// The state on each node.
fn states(by_node: &Value) -> Cell {
    let states = by_node.as_object().into_iter().flatten();
    let state = |(node, state): (&String, &Value)| {
        format!("{{{node}, {}}}", state.as_str().unwrap_or_default())
    };
    Cell::Value(states.map(state).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_default_column_is_defined_once() {
        for list in &LISTS {
            for name in list
                .default_columns
                .split_whitespace()
                .chain(list.columns())
            {
                let count = list.columns().filter(|column| *column == name).count();
                assert_eq!(count, 1, "{} {name}", list.verb);
            }
        }
    }
}
