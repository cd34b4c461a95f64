//! The clients of the stream protocol, their groups, and what they have stored in a stream.

use api::request::ChangeRequest;
use api::streams::{
    StreamAction, StreamChange, StreamConsumerRow, StreamTrackingRow, TrackingChange, TrackingType,
};
use serde_json::Value;

use super::call::Call;
use super::failure::{AskError, CtlError, ExitStatus, UsageError};
use super::lists::{self, check_known, chosen_columns};
use super::options::SwitchKind::{Flag, Text};
use super::options::{Switch, switch};
use super::output::{Answer, Cell, Format};
use super::verbs::{CtlVerb, verb};

const VERBOSE: Switch = switch("verbose", Flag).or('V');
const STREAM: Switch = switch("stream", Text);
const REFERENCE: Switch = switch("reference", Text);
const MEMBER_COLUMNS: [&str; 3] = ["subscription_id", "connection_name", "state"];

const fn listing(name: &'static str, usage: &'static str, banner: &'static str) -> CtlVerb {
    lists::listing(name, usage)
        .switches(&[VERBOSE])
        .formatted(Format::PrettyTable)
        .banner(banner)
}

/// Also commands of `rabbitmqctl`.
pub(super) static SHARED: [CtlVerb; 6] = [
    listing(
        "list_stream_connections",
        "[<column> ...]",
        "Listing stream connections ...",
    ),
    listing(
        "list_stream_publishers",
        "[--vhost <vhost>] [<column> ...]",
        "Listing stream publishers ...",
    ),
    listing(
        "list_stream_consumers",
        "[--vhost <vhost>] [<column> ...]",
        "Listing stream consumers ...",
    ),
    listing(
        "list_stream_consumer_groups",
        "[--vhost <vhost>] [<column> ...]",
        "Listing stream consumer groups ...",
    ),
    verb(
        "list_stream_group_consumers",
        "--stream <stream> --reference <reference> [--vhost <vhost>] [<column> ...]",
        list_members,
    )
    .switches(&[VERBOSE, STREAM, REFERENCE])
    .checked(|call| check_names(call).and_then(|()| check_known(call, &MEMBER_COLUMNS)))
    .formatted(Format::PrettyTable)
    .banner("Listing group consumers ..."),
    // A group has an active member, or a handover that ends by itself.
    verb(
        "activate_stream_consumer",
        "--stream <stream> --reference <reference> [--vhost <vhost>]",
        |call| members(call).map(|_| Answer::Text("OK".into())),
    )
    .switches(&[STREAM, REFERENCE])
    .checked(check_only_names)
    .banner("Activating a consumer in the group ..."),
];

pub(super) static TRACKING: [CtlVerb; 2] = [
    verb(
        "list_stream_tracking",
        "<stream> [--all | --offset | --writer] [--vhost <vhost>]",
        list_tracking,
    )
    .switches(&[
        switch("all", Flag),
        switch("offset", Flag),
        switch("writer", Flag),
    ])
    .checked(|call| {
        call.check_count(1, 1)?;
        match ["all", "offset", "writer"]
            .into_iter()
            .filter(|it| call.options.has(it))
            .count()
        {
            0 | 1 => Ok(()),
            _ => Err("Specify only one of --all, --offset, --writer."
                .to_owned()
                .into()),
        }
    })
    .formatted(Format::PrettyTable)
    .banner("Listing tracking information for stream {0} ..."),
    verb(
        "reset_offset",
        "--stream <stream> --reference <reference> [--vhost <vhost>]",
        reset_offset,
    )
    .switches(&[STREAM, REFERENCE])
    .checked(check_only_names)
    .banner("Resetting stored offset ..."),
];

fn check_names(call: &Call) -> Result<(), UsageError> {
    match call.options.has("stream") && call.options.has("reference") {
        true => Ok(()),
        false => Err("not enough arguments.".to_owned().into()),
    }
}

fn check_only_names(call: &Call) -> Result<(), UsageError> {
    match call.options.arguments.is_empty() {
        true => check_names(call),
        false => Err("too many arguments.".to_owned().into()),
    }
}

fn names(call: &Call) -> [&str; 2] {
    ["stream", "reference"].map(|it| call.options.text(it).unwrap_or_default())
}

fn failed(text: &str) -> CtlError {
    CtlError::new(ExitStatus::Unavailable, text)
}

fn members(call: &Call) -> Result<Vec<StreamConsumerRow>, CtlError> {
    let [stream, reference] = names(call);
    let mut found = match call.list::<StreamConsumerRow>(Some(call.vhost())) {
        Ok(found) => found,
        Err(AskError::Missing(_)) => Vec::new(),
        Err(error) => return Err(call.failure(error)),
    };
    found.retain(|it| it.place.stream == stream && it.group.as_deref() == Some(reference));
    match found.is_empty() {
        true => Err(failed("The group does not exist")),
        false => Ok(found),
    }
}

fn list_members(call: &Call) -> Result<Answer, CtlError> {
    let columns = chosen_columns(call, &MEMBER_COLUMNS).filter(|_| !call.options.is_set("verbose"));
    let columns = columns.unwrap_or_else(|| MEMBER_COLUMNS.to_vec());
    let cells = |member: &StreamConsumerRow| {
        let cell = |column: &&str| match *column {
            "subscription_id" => Cell::Value(member.subscription_id.into()),
            "connection_name" => Cell::of(&member.place.connection_details.name),
            _ if member.active => Cell::of("active (connected)"),
            _ => Cell::of("waiting (connected)"),
        };
        columns.iter().map(cell).collect()
    };
    let rows = members(call)?.iter().map(cells).collect();
    Ok(Answer::Rows { columns, rows })
}

/// `missing` is the error for a stream that does not exist.
fn tracked(call: &Call, stream: &str, missing: &str) -> Result<Vec<StreamTrackingRow>, CtlError> {
    match call.ask(&api::streams::tracking(call.vhost().into(), stream.into())) {
        Ok(answer) => Ok(answer.rows),
        Err(AskError::Missing(_)) => Err(failed(missing)),
        Err(error) => Err(call.failure(error)),
    }
}

/// `writer` is the word for the type of a sequence.
fn tracking_table(
    columns: [&'static str; 3],
    writer: &str,
    found: Vec<StreamTrackingRow>,
) -> Answer {
    let cells = |row: StreamTrackingRow| {
        let kind = match row.r#type {
            TrackingType::Offset => "offset",
            TrackingType::Writer => writer,
        };
        let values: [Value; 3] = [kind.into(), row.name.into(), row.value.into()];
        values.map(Cell::Value).into()
    };
    Answer::Rows {
        columns: columns.to_vec(),
        rows: found.into_iter().map(cells).collect(),
    }
}

fn list_tracking(call: &Call) -> Result<Answer, CtlError> {
    let mut found = tracked(call, call.argument(0), "The stream does not exist.")?;
    found.retain(|row| match row.r#type {
        TrackingType::Offset => !call.options.is_set("writer"),
        TrackingType::Writer => !call.options.is_set("offset"),
    });
    Ok(tracking_table(
        ["type", "name", "tracking_value"],
        "writer",
        found,
    ))
}

/// `stream_status --tracking`
pub(super) fn tracking_status(call: &Call) -> Result<Answer, CtlError> {
    let found = tracked(call, call.argument(0), "The stream does not exist.")?;
    Ok(tracking_table(
        ["type", "reference", "value"],
        "sequence",
        found,
    ))
}

/// As in RabbitMQ, the offset becomes 0.
fn reset_offset(call: &Call) -> Result<Answer, CtlError> {
    let [stream, reference] = names(call);
    let stored = tracked(call, stream, "The stream does not exist")?;
    if !stored
        .iter()
        .any(|it| it.r#type == TrackingType::Offset && it.name == reference)
    {
        return Err(failed(
            "There is no stored offset for this reference, no need to reset",
        ));
    }
    call.set(ChangeRequest::Stream(StreamChange {
        vhost: call.vhost().into(),
        name: stream.into(),
        action: StreamAction::Track(vec![TrackingChange {
            r#type: TrackingType::Offset,
            name: reference.into(),
            value: Some(0),
        }]),
    }))?;
    Ok(if call.is_quiet() {
        Answer::Done
    } else {
        Answer::Text("Done".into())
    })
}
