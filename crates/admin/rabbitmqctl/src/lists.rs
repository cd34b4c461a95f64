//! Commands that list objects, with columns that the user chooses.

use api::field;
use api::rabbitmq::RabbitConnection;
use api::request::{ControlRequest, FieldNames, ListRequest};
use serde_json::Value;

use super::call::{Call, list_request};
use super::columns::{LISTS, List, ListScope, MQTT};
use super::failure::{AskError, CtlError, UsageError};
use super::options::{SwitchKind, switch};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

/// A command whose arguments are the columns of one of the [`LISTS`].
pub(super) const fn listing(name: &'static str, usage: &'static str) -> CtlVerb {
    verb(name, usage, list).checked(check_columns)
}

pub(super) static VERBS: [CtlVerb; 8] = [
    listing(
        "list_queues",
        "[--vhost <vhost>] [--online] [--offline] [--local] [--no-table-headers] [<column>, ...] \
         [--timeout <timeout>]",
    )
    .switches(&[
        switch("online", SwitchKind::Flag),
        switch("offline", SwitchKind::Flag),
        switch("local", SwitchKind::Flag),
    ])
    .banner_from(|call| {
        let seconds = call.options.number("timeout").unwrap_or(60);
        let vhost = call.vhost();
        format!("Timeout: {seconds}.0 seconds ...\nListing queues for vhost {vhost} ...")
    }),
    listing(
        "list_exchanges",
        "[--vhost <vhost>] [--no-table-headers] [<column> ...]",
    )
    .banner("Listing exchanges for vhost {vhost} ..."),
    listing(
        "list_bindings",
        "[--vhost <vhost>] [--no-table-headers] [<column> ...]",
    )
    .banner("Listing bindings for vhost {vhost}..."),
    listing("list_connections", "[--no-table-headers] [<column> ...]")
        .banner("Listing connections ..."),
    listing(
        "list_mqtt_connections",
        "[--no-table-headers] [<column> ...]",
    )
    .banner("Listing MQTT connections ..."),
    listing("list_channels", "[--no-table-headers] [<column> ...]").banner("Listing channels ..."),
    listing(
        "list_consumers",
        "[--vhost <vhost>] [--no-table-headers] [<column> ...]",
    )
    .banner("Listing consumers in vhost {vhost} ..."),
    listing("list_vhosts", "[--no-table-headers] [<column> ...]").banner("Listing vhosts ..."),
];

fn list_of(call: &Call) -> &'static List {
    let list = LISTS.iter().find(|list| list.verb == call.verb.name);
    list.expect("each of these commands has a list")
}

/// The names that were given, separated by blanks or commas.
fn given_columns(call: &Call) -> impl Iterator<Item = &str> {
    let words = call.options.arguments.iter();
    let names = words.flat_map(|word| word.split(',')).map(str::trim);
    names.filter(|name| !name.is_empty())
}

fn check_columns(call: &Call) -> Result<(), UsageError> {
    check_known(call, &list_of(call).columns().collect::<Vec<_>>())
}

/// Refuses arguments that are no columns.
pub(super) fn check_known(call: &Call, columns: &[&str]) -> Result<(), UsageError> {
    let unknown: Vec<_> = given_columns(call)
        .filter(|name| !columns.contains(name))
        .collect();
    match unknown.is_empty() {
        true => Ok(()),
        false => {
            let unknown = unknown.join(",");
            Err(format!("Info key(s) {unknown} are not supported").into())
        }
    }
}

fn list(call: &Call) -> Result<Answer, CtlError> {
    let list = list_of(call);
    let vhost = match list.scope {
        ListScope::Vhost | ListScope::StreamObjects => Some(call.vhost()),
        ListScope::Everything | ListScope::MqttClients | ListScope::StreamClients => None,
    };
    let known = Vec::from_iter(list.columns());
    let columns = match call.options.is_set("verbose") {
        true => Some(known),
        false => chosen_columns(call, &known),
    };
    let columns = columns.unwrap_or_else(|| list.default_columns.split_whitespace().collect());
    // A queue is unavailable only if its node is, and then there is no answer.
    let wants_unavailable = call.options.is_set("offline") && !call.options.is_set("online");
    let request = ControlRequest::List(ListRequest {
        fields: match list.scope {
            ListScope::StreamObjects => FieldNames::Troika,
            _ => FieldNames::Rabbitmq,
        },
        ..list_request(list.objects, vhost)
    });
    let rows = match call.relay(&request) {
        Ok(_) if wants_unavailable => Vec::new(),
        Ok((rows, _)) => rows,
        // A virtual host that does not exist has no objects.
        Err(AskError::Missing(_)) => Vec::new(),
        Err(error) => return Err(call.failure(error)),
    };
    let cells = |row: &Value| {
        columns
            .iter()
            .map(|column| list.cell(row, column))
            .collect()
    };
    let is_listed = |row: &&Value| match list.scope {
        ListScope::MqttClients => row[MQTT].is_object(),
        ListScope::StreamClients => row[field!(RabbitConnection, protocol)] == "stream",
        ListScope::Vhost | ListScope::Everything | ListScope::StreamObjects => true,
    };
    let rows = rows.iter().filter(is_listed).map(cells).collect();
    Ok(Answer::Rows { columns, rows })
}

/// The columns that are given, each once. `None` if there are none.
pub(super) fn chosen_columns(call: &Call, known: &[&'static str]) -> Option<Vec<&'static str>> {
    let mut columns: Vec<&'static str> = Vec::new();
    for name in given_columns(call) {
        let known = known.iter().find(|known| **known == name);
        columns.extend(known.filter(|known| !columns.contains(known)));
    }
    (!columns.is_empty()).then_some(columns)
}
