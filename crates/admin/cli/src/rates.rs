//! `troika list --rates`: counters per second instead of totals. The list is read twice.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use api::answer::{ChannelRow, ConnectionRow, ExchangeRow, GroupRow, QueueRow, TopicRow};
use api::field;
use api::request::{ControlRequest, ListRequest};
use serde_json::Value;

use super::ServerOptions;
use crate::failure::CommandFailure;

/// Between the two readings.
const MEASURED_TIME: Duration = Duration::from_secs(1);

/// Fields that begin at 0 when the object is created or the server starts.
const COUNTERS: [&str; 14] = [
    field!(ConnectionRow, published),
    field!(ConnectionRow, published_bytes),
    field!(ConnectionRow, confirmed),
    field!(ConnectionRow, returned),
    field!(ConnectionRow, dropped),
    field!(ConnectionRow, delivered),
    field!(ConnectionRow, redelivered),
    field!(ConnectionRow, acknowledged),
    field!(QueueRow, rejected),
    field!(QueueRow, expired),
    field!(QueueRow, dead_lettered),
    field!(ExchangeRow, unroutable),
    field!(ConnectionRow, received_bytes),
    field!(ConnectionRow, sent_bytes),
];
/// What waits in a queue, in a topic and for a group. Its change is the field [`GROWTH`].
const WAITING: [&str; 3] = [
    field!(QueueRow, ready),
    field!(TopicRow, messages),
    field!(GroupRow, lag),
];
const GROWTH: &str = "growth";

/// The columns of a table, with the growth behind what grows.
pub fn with_growth(columns: &[&'static str]) -> Vec<&'static str> {
    let mut shown = Vec::with_capacity(columns.len() + 1);
    for column in columns {
        shown.push(*column);
        if WAITING.contains(column) {
            shown.push(GROWTH);
        }
    }
    shown
}

/// Returns the rows of the page, and the number of rows on all pages.
pub fn measure(
    request: &ListRequest,
    server: &ServerOptions,
) -> Result<(Vec<Value>, u64), CommandFailure> {
    // The order of the totals is another one.
    let all = ControlRequest::List(ListRequest {
        sort: None,
        offset: 0,
        limit: None,
        ..request.clone()
    });
    let begun = Instant::now();
    let (earlier, _) = server.call(&all)?;
    sleep(MEASURED_TIME);
    let seconds = begun.elapsed().as_secs_f64();
    let (mut rows, _) = server.call(&all)?;
    let earlier: HashMap<String, &Value> = earlier.iter().map(|row| (identity(row), row)).collect();
    for row in &mut rows {
        let before = earlier.get(&identity(row)).copied();
        set_rates(row, before.unwrap_or(&Value::Null), seconds);
    }
    let total = rows.len() as u64;
    if let Some(sort) = &request.sort {
        sort_by(&mut rows, sort)?;
    }
    let page = rows.into_iter().skip(request.offset);
    let page = page.take(request.limit.unwrap_or(usize::MAX));
    Ok((page.collect(), total))
}

/// The fields that no other row of the list has.
fn identity(row: &Value) -> String {
    let fields = [
        field!(ConnectionRow, id),
        field!(ChannelRow, connection),
        field!(ChannelRow, number),
        field!(QueueRow, name),
    ];
    fields.map(|field| row[field].to_string()).join(" ")
}

/// `before` is `Null` for an object that did not exist.
fn set_rates(row: &mut Value, before: &Value, seconds: f64) {
    let change = |row: &Value, field: &str| {
        let now = row[field].as_f64()?;
        let change = now - before[field].as_f64().unwrap_or(0.0);
        Some(Value::from((change / seconds).round() as i64))
    };
    let growth = WAITING.iter().find_map(|field| change(row, field));
    for counter in COUNTERS {
        if let Some(rate) = change(row, counter) {
            row[counter] = rate;
        }
    }
    if let Some(growth) = growth {
        row[GROWTH] = growth;
    }
}

fn sort_by(rows: &mut [Value], sort: &str) -> Result<(), CommandFailure> {
    let (field, is_descending) = match sort.strip_prefix('-') {
        Some(field) => (field, true),
        None => (sort, false),
    };
    if rows.first().is_some_and(|row| row.get(field).is_none()) {
        return Err(CommandFailure {
            text: format!("no field \"{field}\" to sort by; --json shows all"),
            exit_code: 2,
        });
    }
    rows.sort_by(|one, other| {
        let order = compare(&one[field], &other[field]);
        if is_descending {
            order.reverse()
        } else {
            order
        }
    });
    Ok(())
}

fn compare(one: &Value, other: &Value) -> Ordering {
    match (one.as_f64(), other.as_f64()) {
        (Some(one), Some(other)) => one.total_cmp(&other),
        (None, None) => one.as_str().cmp(&other.as_str()),
        (one, other) => one.is_some().cmp(&other.is_some()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn totals_become_rates() {
        let before = json!({ "name": "a", "ready": 10, "published": 100 });
        let mut row = json!({ "name": "a", "ready": 4, "published": 300, "consumers": 2 });
        set_rates(&mut row, &before, 2.0);
        let expected =
            json!({ "name": "a", "ready": 4, "published": 100, "consumers": 2, "growth": -3 });
        assert_eq!(row, expected);
        let mut new = json!({ "name": "b", "published": 7 });
        set_rates(&mut new, &Value::Null, 1.0);
        assert_eq!(new, json!({ "name": "b", "published": 7 }));
    }

    #[test]
    fn rows_are_sorted_by_rates() {
        let mut rows = [json!({ "n": -3 }), json!({ "n": 5 }), json!({ "n": null })];
        assert!(sort_by(&mut rows, "-n").is_ok());
        assert_eq!(rows.map(|row| row["n"].as_i64()), [Some(5), Some(-3), None]);
        assert!(sort_by(&mut [json!({})], "n").is_err());
    }
}
