//! `troika list`: tables for people, JSON for scripts.

use api::answer::{
    BindingRow, CertificateRow, ChannelRow, ConnectionRow, ConsumerRow, ExchangeRow, GroupRow,
    QueueRow, SettingRow, SharedTableRow, TopicRow, TransactionRow, UserRow, VhostRow,
};
use api::bridge::BridgeRow;
use api::json::to_json;
use api::mqtt::{MqttSessionRow, MqttSubscriptionRow, RetainedRow};
use api::names::DEFAULT_VHOST;
use api::question::{self, ListTotal};
use api::rabbitmq::{RabbitParameter, RabbitPermission, RabbitPolicy, RabbitTopicPermission};
use api::request::{ControlRequest, FieldNames, ListRequest, ListedObjects, ShownObject};
use api::streams::{StreamClientFields, StreamConsumerRow, StreamGroupRow, StreamPublisherRow};
use api::{field, fields};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use serde::Serialize;
use serde_json::Value;
use terminal::say::{complain, say};
use terminal::table::{table, table_below};

use super::ServerOptions;
use super::cluster::note_one_node;
use super::mqtt::mqtt_vhost;
use super::output::{OutputFormat, WatchOption, print_json, shown, shown_text};
use super::rates::{measure, with_growth};
use super::show::all_columns;
use crate::failure::CommandFailure;

const POLICY_COLUMNS: &[&str] = &[
    field!(RabbitPolicy, name),
    field!(RabbitPolicy, pattern),
    RabbitPolicy::APPLY_TO,
    field!(RabbitPolicy, definition),
    field!(RabbitPolicy, priority),
];

/// List queues, connections and other objects of a running server
#[derive(Args)]
pub struct ListOptions {
    /// What to list
    #[arg(value_name = "OBJECTS", value_parser = kinds())]
    kind: &'static ListKind,
    #[command(flatten)]
    filter: ListFilter,
    #[command(flatten)]
    server: ServerOptions,
}

/// Which objects are listed, and how.
#[derive(Args)]
pub struct ListFilter {
    /// Only objects of this virtual host [default: /, or mqtt.vhost for MQTT; all when listing clients,
    /// permissions or bridges]
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
    /// Only objects whose name contains this text
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// Sort by a field of the JSON output; --sort=-FIELD sorts in descending order
    #[arg(long, value_name = "FIELD", allow_hyphen_values = true)]
    sort: Option<String>,
    /// Skip this many rows
    #[arg(long, value_name = "ROWS", default_value_t = 0)]
    offset: usize,
    /// Print at most this many rows
    #[arg(long, value_name = "ROWS")]
    limit: Option<usize>,
    /// Measure for a second, and print counters per second instead of totals
    #[arg(long)]
    rates: bool,
    #[command(flatten)]
    watch: WatchOption,
}

/// A kind of list, and the fields that its table shows.
struct ListKind {
    name: &'static str,
    objects: ListedObjects,
    columns: &'static [&'static str],
}

impl ListKind {
    /// The name for this number of objects.
    fn counted(&self, number: u64) -> String {
        match (number, self.name.strip_suffix("ies")) {
            (1, Some(start)) => format!("{start}y"),
            (1, None) => self.name.trim_end_matches('s').to_owned(),
            _ => self.name.to_owned(),
        }
    }
}

const KINDS: [ListKind; 26] = [
    ListKind {
        name: "queues",
        objects: ListedObjects::Queues,
        columns: &fields!(QueueRow:
            name, ready, unacknowledged, consumers, published, delivered, acknowledged,
            dead_lettered, durable, paused, oldest_age_seconds,
        ),
    },
    ListKind {
        name: "exchanges",
        objects: ListedObjects::Exchanges,
        columns: &fields!(ExchangeRow: name, r#type, bindings, published, unroutable, durable),
    },
    ListKind {
        name: "bindings",
        objects: ListedObjects::Bindings,
        columns: &fields!(BindingRow: source, target_type, target, key),
    },
    ListKind {
        name: "topics",
        objects: ListedObjects::Topics,
        columns: &fields!(TopicRow: name, protocol, queues, messages, published),
    },
    ListKind {
        name: "groups",
        objects: ListedObjects::Groups,
        columns: &fields!(GroupRow: name, members, lag, topics, paused, oldest_age_seconds),
    },
    ListKind {
        name: "connections",
        objects: ListedObjects::Connections,
        columns: &fields!(ConnectionRow:
            id, protocol, address, vhost, user, client, state, channels, consumers, published,
            delivered,
        ),
    },
    ListKind {
        name: "channels",
        objects: ListedObjects::Channels,
        columns: &fields!(ChannelRow:
            connection, number, client, consumers, prefetch, unacknowledged, published, confirmed,
            delivered, acknowledged,
        ),
    },
    ListKind {
        name: "consumers",
        objects: ListedObjects::Consumers,
        columns: &fields!(ConsumerRow:
            name, connection, queues, group, prefetch, unacknowledged, delivered, acknowledged,
        ),
    },
    ListKind {
        name: "stream-publishers",
        objects: ListedObjects::StreamPublishers,
        columns: &[
            field!(StreamClientFields, stream),
            field!(StreamClientFields, client),
            field!(StreamPublisherRow, reference),
            field!(StreamPublisherRow, published),
            field!(StreamPublisherRow, confirmed),
            field!(StreamPublisherRow, errored),
        ],
    },
    ListKind {
        name: "stream-consumers",
        objects: ListedObjects::StreamConsumers,
        columns: &[
            field!(StreamClientFields, stream),
            field!(StreamClientFields, client),
            field!(StreamConsumerRow, group),
            field!(StreamConsumerRow, active),
            field!(StreamConsumerRow, offset),
            field!(StreamConsumerRow, offset_lag),
            field!(StreamConsumerRow, credits),
            field!(StreamConsumerRow, consumed),
        ],
    },
    ListKind {
        name: "stream-groups",
        objects: ListedObjects::StreamGroups,
        columns: &fields!(StreamGroupRow: stream, reference, consumers, active, offset_lag),
    },
    ListKind {
        name: "mqtt-sessions",
        objects: ListedObjects::MqttSessions,
        columns: &fields!(MqttSessionRow:
            client_id, user, connected, version, expiry_s, subscriptions, ready, unacknowledged,
            dropped,
        ),
    },
    ListKind {
        name: "mqtt-subscriptions",
        objects: ListedObjects::MqttSubscriptions,
        columns: &fields!(MqttSubscriptionRow:
            client_id, filter, qos, no_local, retain_as_published, id,
        ),
    },
    ListKind {
        name: "retained-messages",
        objects: ListedObjects::RetainedMessages,
        columns: &fields!(RetainedRow: topic, stored_bytes, user, expires_in_s),
    },
    ListKind {
        name: "vhosts",
        objects: ListedObjects::Vhosts,
        columns: &fields!(VhostRow:
            name, description, queues, max_queues, max_connections, protected, max_stored_bytes,
            max_publish_rate, max_publish_bytes_rate,
        ),
    },
    ListKind {
        name: "policies",
        objects: ListedObjects::Policies,
        columns: POLICY_COLUMNS,
    },
    ListKind {
        name: "operator-policies",
        objects: ListedObjects::OperatorPolicies,
        columns: POLICY_COLUMNS,
    },
    ListKind {
        name: "users",
        objects: ListedObjects::Users,
        columns: &fields!(UserRow:
            name, tags, home, has_password, has_secret_key, loopback_only, max_connections, max_channels,
            max_publish_rate, max_publish_bytes_rate,
        ),
    },
    ListKind {
        name: "permissions",
        objects: ListedObjects::Permissions,
        columns: &fields!(RabbitPermission: vhost, user, configure, write, read),
    },
    ListKind {
        name: "topic-permissions",
        objects: ListedObjects::TopicPermissions,
        columns: &fields!(RabbitTopicPermission: vhost, user, exchange, write, read),
    },
    ListKind {
        name: "parameters",
        objects: ListedObjects::Parameters,
        columns: &fields!(RabbitParameter: name, value),
    },
    ListKind {
        name: "bridges",
        objects: ListedObjects::Bridges,
        columns: &fields!(BridgeRow: name, vhost, kind, state, forwarded, unconfirmed, reason),
    },
    ListKind {
        name: "transactions",
        objects: ListedObjects::Transactions,
        columns: &fields!(TransactionRow: xid, vhost, user, age_s, sends, acknowledgements, queues),
    },
    ListKind {
        name: "tables",
        objects: ListedObjects::Tables,
        columns: &fields!(SharedTableRow: name, used, limit, unit, counted_by, holder, held),
    },
    ListKind {
        name: "settings",
        objects: ListedObjects::Settings,
        columns: &fields!(SettingRow: key, value, source, place),
    },
    ListKind {
        name: "certificates",
        objects: ListedObjects::Certificates,
        columns: &fields!(CertificateRow: subject, issuer, expires, file, error),
    },
];

fn kinds() -> impl TypedValueParser<Value = &'static ListKind> {
    let names = KINDS.iter().map(|kind| kind.name);
    PossibleValuesParser::new(names).map(|name| {
        let kind = KINDS.iter().find(|kind| kind.name == name);
        kind.expect("clap accepts only these")
    })
}

pub fn list(options: &ListOptions) -> Result<(), CommandFailure> {
    print_list(options.kind, &options.filter, &options.server)
}

/// `name` is one of those that `troika list` accepts.
pub(super) fn list_objects(
    name: &str,
    filter: &ListFilter,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    let kind = KINDS.iter().find(|kind| kind.name == name);
    print_list(kind.expect("a list with this name"), filter, server)
}

fn print_list(
    kind: &ListKind,
    options: &ListFilter,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    use ListedObjects::{MqttSessions, MqttSubscriptions, RetainedMessages};
    let vhost = options.vhost.clone();
    let request = ListRequest {
        what: kind.objects,
        vhost: match matches!(
            kind.objects,
            MqttSessions | MqttSubscriptions | RetainedMessages
        ) {
            true => Some(mqtt_vhost(vhost, server)?),
            false => vhost,
        },
        name: options.name.clone(),
        sort: options.sort.clone(),
        offset: options.offset,
        limit: options.limit,
        fields: FieldNames::Troika,
    };
    options.watch.run(|| {
        if options.rates {
            let (rows, total) = measure(&request, server)?;
            print_rows(kind, with_growth(kind.columns), rows, total, server);
        } else {
            let (rows, result) = server.call(&ControlRequest::List(request.clone()))?;
            let total = result[field!(ListTotal, total)].as_u64();
            let total = total.unwrap_or(rows.len() as u64);
            print_rows(kind, kind.columns.to_vec(), rows, total, server);
        }
        if matches!(
            kind.objects,
            ListedObjects::Settings | ListedObjects::Certificates
        ) {
            note_one_node(kind.name, server);
        }
        if options.vhost.is_none() && kind.objects.covers_one_vhost() {
            note_other_vhosts(request.vhost.as_deref().unwrap_or(DEFAULT_VHOST), server)?;
        }
        Ok(())
    })
}

/// Writes to the standard error, because scripts read the list.
fn note_other_vhosts(listed: &str, server: &ServerOptions) -> Result<(), CommandFailure> {
    let vhosts = question::list::<VhostRow>(ListRequest {
        limit: Some(0),
        ..ListRequest::all(ListedObjects::Vhosts)
    });
    let total = server.ask(&vhosts)?.result.total;
    if total > 1 {
        complain(format_args!(
            "note: this list covers only \"{}\", one of {total} virtual hosts; --vhost chooses another, and \
             `troika list vhosts` names them",
            shown_text(listed)
        ));
    }
    Ok(())
}

/// Adds the node after the address, and the backend after the user, if any row has one.
fn with_optional(mut columns: Vec<&'static str>, rows: &[Value]) -> Vec<&'static str> {
    for [before, optional] in [
        fields!(ConnectionRow: address, node),
        fields!(ConnectionRow: user, backend),
    ] {
        if let Some(at) = columns.iter().position(|column| *column == before)
            && rows.iter().any(|row| row[optional].is_string())
        {
            columns.insert(at + 1, optional);
        }
    }
    columns
}

/// `total` is the number of rows on all pages.
fn print_rows(
    kind: &ListKind,
    columns: Vec<&'static str>,
    rows: Vec<Value>,
    total: u64,
    server: &ServerOptions,
) {
    if server.format() == OutputFormat::Json {
        return print_json(&Value::Array(rows));
    }
    let columns: Vec<&str> = match rows.first() {
        Some(Value::Object(first)) if server.format() == OutputFormat::Wide => all_columns(first),
        _ => with_optional(columns, &rows),
    };
    let count = rows.len() as u64;
    table(&lines(&columns, &rows));
    if count > 0 {
        say!();
    }
    match total > count {
        true => say!("{count} of {total} {}", kind.name),
        false => say!("{total} {}", kind.counted(total)),
    }
}

/// The columns of a list; empty if there is no list with this name.
pub(super) fn columns(name: &str) -> &'static [&'static str] {
    let kind = KINDS.iter().find(|kind| kind.name == name);
    kind.map_or(&[], |kind| kind.columns)
}

pub(super) fn columns_of(object: ShownObject) -> &'static [&'static str] {
    columns(match object {
        ShownObject::Queue => "queues",
        ShownObject::Exchange => "exchanges",
        ShownObject::Topic => "topics",
        ShownObject::Group => "groups",
        ShownObject::Connection => "connections",
    })
}

/// Prints a table below other output.
pub(super) fn print_below(columns: &[&str], rows: &[impl Serialize]) {
    table_below(&lines(columns, &Vec::from_iter(rows.iter().map(to_json))));
}

/// The lines of a table, with its header.
pub(super) fn lines(columns: &[&str], rows: &[Value]) -> Vec<Vec<String>> {
    let header = columns.iter().map(|column| column.replace('_', " "));
    let rows = rows.iter().map(|row| cells(row, columns));
    [header.collect()].into_iter().chain(rows).collect()
}

pub(super) fn cells(row: &Value, columns: &[&str]) -> Vec<String> {
    columns.iter().map(|column| shown(&row[*column])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_show_their_node_only_in_a_cluster() {
        let columns = |node: Value| {
            let row = Value::from_iter([("node", node)]);
            with_optional(vec!["id", "address", "user"], &[row])
        };
        assert_eq!(columns(Value::Null), ["id", "address", "user"]);
        assert_eq!(columns("b".into()), ["id", "address", "node", "user"]);
    }
}
