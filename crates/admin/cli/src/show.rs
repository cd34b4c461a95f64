//! `troika queue show` and others: one object with everything that belongs to it.

use api::answer::{
    AmqpLinkRow, GroupQueueRow, ShownConnection, ShownExchange, ShownGroup, ShownQueue, ShownTopic,
};
use api::field;
use api::request::{ControlRequest, ShownObject};
use clap::Args;
use serde_json::{Map, Value};
use terminal::say::say;
use terminal::table::table;

use super::output::{OutputFormat, WatchOption, print_json, shown};
use super::vhost::VhostOption;
use super::{ServerOptions, list};
use crate::failure::CommandFailure;

const OFFSET_COLUMNS: [&str; 8] = [
    field!(GroupQueueRow, topic),
    field!(GroupQueueRow, broker),
    field!(GroupQueueRow, queue),
    field!(GroupQueueRow, broker_offset),
    field!(GroupQueueRow, consumer_offset),
    field!(GroupQueueRow, lag),
    field!(GroupQueueRow, in_flight),
    field!(GroupQueueRow, member),
];

const LINK_COLUMNS: [&str; 7] = [
    field!(AmqpLinkRow, channel),
    field!(AmqpLinkRow, role),
    field!(AmqpLinkRow, address),
    field!(AmqpLinkRow, queue),
    field!(AmqpLinkRow, credit),
    field!(AmqpLinkRow, delivery_count),
    field!(AmqpLinkRow, name),
];

#[derive(Args)]
pub struct ShowOptions {
    name: String,
    #[command(flatten)]
    place: VhostOption,
    #[command(flatten)]
    watch: WatchOption,
}

pub fn show(
    object: ShownObject,
    options: ShowOptions,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    let ShowOptions {
        name,
        place: VhostOption { vhost },
        watch,
    } = options;
    let request = ControlRequest::Show {
        object,
        vhost,
        name,
    };
    watch.run(|| {
        let (_, details) = server.call(&request)?;
        match server.format() {
            OutputFormat::Json => print_json(&details),
            format => print_details(object, &details, format),
        }
        Ok(())
    })
}

fn print_details(object: ShownObject, details: &Value, format: OutputFormat) {
    let empty = Map::new();
    let key = match object {
        ShownObject::Queue => field!(ShownQueue, queue),
        ShownObject::Exchange => field!(ShownExchange, exchange),
        ShownObject::Topic => field!(ShownTopic, topic),
        ShownObject::Group => field!(ShownGroup, group),
        ShownObject::Connection => field!(ShownConnection, connection),
    };
    let fields = details[key].as_object().unwrap_or(&empty);
    for (field, value) in main_fields(object, fields).chain(other_fields(object, fields, format)) {
        say!("{}: {}", field.replace('_', " "), shown(value));
    }
    for (name, rows) in details.as_object().into_iter().flatten() {
        let rows = rows.as_array().map_or(&[][..], Vec::as_slice);
        if let Some(Value::Object(first)) = rows.first() {
            say!("\n{name}: {}", rows.len());
            let columns = match format {
                OutputFormat::Wide => all_columns(first),
                OutputFormat::Table | OutputFormat::Json => columns(name, first),
            };
            table(&list::lines(&columns, rows));
        }
    }
}

/// Those that lists show, in their order.
fn main_fields(
    object: ShownObject,
    fields: &Map<String, Value>,
) -> impl Iterator<Item = (&str, &Value)> {
    let listed = list::columns_of(object).iter();
    listed.filter_map(|name| Some((*name, fields.get(*name)?)))
}

/// The others. Those that are not set are left out, unless everything is wanted.
fn other_fields(
    object: ShownObject,
    fields: &Map<String, Value>,
    format: OutputFormat,
) -> impl Iterator<Item = (&str, &Value)> {
    let is_set = |value: &Value| !value.is_null() && *value != false && *value != 0;
    fields.iter().filter_map(move |(name, value)| {
        let is_main = list::columns_of(object).contains(&name.as_str());
        let is_wanted = format == OutputFormat::Wide || is_set(value);
        (is_wanted && !is_main).then_some((name.as_str(), value))
    })
}

/// Those of the list with this name. Rows with other fields have all of them.
fn columns<'a>(name: &str, row: &'a Map<String, Value>) -> Vec<&'a str> {
    let listed = match name {
        _ if name == field!(ShownGroup, offsets) => &OFFSET_COLUMNS[..],
        _ if name == field!(ShownConnection, links) => &LINK_COLUMNS[..],
        _ => list::columns(name),
    };
    let listed = listed.iter();
    let found: Option<Vec<_>> = listed
        .map(|column| Some(row.get_key_value(*column)?.0.as_str()))
        .collect();
    found
        .filter(|columns| !columns.is_empty())
        .unwrap_or_else(|| all_columns(row))
}

/// The name first.
pub fn all_columns(row: &Map<String, Value>) -> Vec<&str> {
    let mut columns: Vec<_> = row.keys().map(String::as_str).collect();
    columns.sort_by_key(|column| *column != "name");
    columns
}
