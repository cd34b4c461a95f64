//! `add_super_stream` and `delete_super_stream`.

use std::collections::BTreeMap;

use api::request::ChangeRequest;
use api::streams::{StreamAction, StreamChange, SuperStreamPartitions};

use super::call::Call;
use super::failure::{AskError, CtlError, ExitStatus, UsageError};
use super::options::SwitchKind::{Number, Text};
use super::options::switch;
use super::output::Answer;
use super::resources::bytes;
use super::verbs::{CtlVerb, verb};

const PARTITIONS: i64 = 3;
const LOCATORS: [&str; 4] = ["client-local", "balanced", "random", "least-leaders"];

pub(super) static VERBS: [CtlVerb; 2] = [
    verb(
        "add_super_stream",
        "<name> [--vhost <vhost>] [--partitions <partitions>] [--binding-keys <binding-keys>] \
         [--max-length-bytes <size>] [--max-age <duration>]",
        |call| match addition(call) {
            Ok(action) => run(call, action, "created"),
            Err(_) => unreachable!("the options are checked"),
        },
    )
    .switches(&[
        switch("partitions", Number),
        switch("binding_keys", Text),
        switch("routing_keys", Text),
        switch("max_length_bytes", Text),
        switch("max_age", Text),
        switch("stream_max_segment_size_bytes", Text),
        switch("leader_locator", Text),
        switch("initial_cluster_size", Number),
    ])
    .checked(|call| {
        call.check_count(1, 1)
            .and_then(|()| addition(call).map(drop))
    })
    .banner("Adding a super stream..."),
    verb("delete_super_stream", "<name> [--vhost <vhost>]", |call| {
        run(call, StreamAction::DeleteSuperStream, "deleted")
    })
    .arguments(1, 1)
    .banner("Deleting a super stream..."),
];

fn run(call: &Call, action: StreamAction, done: &str) -> Result<Answer, CtlError> {
    let (vhost, name) = (call.vhost().to_owned(), call.argument(0).to_owned());
    let text = format!("Super stream {name} has been {done}");
    match call.try_change(ChangeRequest::Stream(StreamChange {
        vhost,
        name,
        action,
    })) {
        Ok(_) => Ok(Answer::Text(text)),
        Err(
            AskError::Missing(text)
            | AskError::Exists(text)
            | AskError::Refused(text)
            | AskError::Invalid(text),
        ) => Err(CtlError::new(ExitStatus::Software, &text)),
        Err(error) => Err(call.failure(error)),
    }
}

fn addition(call: &Call) -> Result<StreamAction, UsageError> {
    let (options, wrong) = (&call.options, |text: &str| {
        UsageError::from(text.to_owned())
    });
    let keys = ["binding_keys", "routing_keys"].map(|it| options.text(it));
    let partitions = match (options.number("partitions"), keys) {
        (_, [Some(_), Some(_)]) => return Err(wrong("Specify --binding-keys only.")),
        (None, [Some(keys), _] | [_, Some(keys)]) => {
            SuperStreamPartitions::BindingKeys(keys.into())
        }
        (count, [None, None]) => match count.unwrap_or(PARTITIONS) {
            ..1 => return Err(wrong("The partition number must be greater than 0")),
            count => SuperStreamPartitions::Count(count as u64),
        },
        (Some(_), _) => return Err(wrong("Specify --partitions or --binding-keys, not both.")),
    };
    let mut arguments = BTreeMap::new();
    for name in ["max_length_bytes", "stream_max_segment_size_bytes"] {
        if let Some(size) = options.text(name) {
            let name = name.replace('_', "-");
            let invalid = format!("Invalid value for --{name}: it must be a size, such as 100gb");
            let size = bytes(size, "").map_err(|_| wrong(&invalid))?;
            arguments.insert(name, size.to_string());
        }
    }
    if let Some(age) = options.text("max_age") {
        let invalid =
            "Invalid value for --max-age: it must be a duration of ISO 8601, such as P5DT8H";
        let age = seconds(age).ok_or_else(|| wrong(invalid))?;
        arguments.insert("max-age".into(), format!("{age}s"));
    }
    if let Some(locator) = options.text("leader_locator") {
        if !LOCATORS.contains(&locator) {
            return Err(wrong(
                "Invalid value for --leader-locator: it must be client-local or balanced",
            ));
        }
        arguments.insert("queue-leader-locator".into(), locator.into());
    }
    if let Some(size) = options.number("initial_cluster_size") {
        if size < 1 {
            return Err(wrong(
                "Invalid value for --initial-cluster-size: it must be positive",
            ));
        }
        arguments.insert("initial-cluster-size".into(), size.to_string());
    }
    Ok(StreamAction::AddSuperStream {
        partitions,
        arguments,
    })
}

/// A duration of ISO 8601. As in RabbitMQ, a year has 365 days and a month 30.
fn seconds(duration: &str) -> Option<u64> {
    const DAY: u64 = 86_400;
    let duration = duration.strip_prefix('P')?;
    let (date, time) = duration.split_once('T').unwrap_or((duration, ""));
    let mut sum = None;
    for (mut rest, units) in [
        (date, [('Y', 365 * DAY), ('M', 30 * DAY), ('D', DAY)]),
        (time, [('H', 3600), ('M', 60), ('S', 1)]),
    ] {
        for (letter, unit) in units {
            if let Some((number, after)) = rest.split_once(letter) {
                let part = number.parse::<u64>().ok()?.checked_mul(unit)?;
                (sum, rest) = (Some(part.checked_add(sum.unwrap_or(0))?), after);
            }
        }
        if !rest.is_empty() {
            return None;
        }
    }
    sum
}
