//! Commands for feature flags and deprecated features.

use api::features::{DEPRECATED_FEATURES, DeprecatedFeature, FEATURE_FLAGS, TRANSIENT_QUEUES};
use api::fields;
use api::json::to_json;
use api::rabbitmq::{RabbitQueue, RabbitVhost};
use serde::Serialize;
use serde_json::Value;

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::lists::{check_known, chosen_columns};
use super::options::{SwitchKind, switch};
use super::output::{Answer, Cell, Format};
use super::verbs::{CtlVerb, verb};

/// The first two are shown by default.
const FLAG_COLUMNS: [&str; 5] = fields!(CtlFeatureFlag: name, state, desc, stability, provided_by);
/// The first three are shown by default.
const DEPRECATED_COLUMNS: [&str; 4] =
    fields!(CtlDeprecatedFeature: name, deprecation_phase, state, provided_by);
/// RabbitMQ's name for the part that has a feature.
const PROVIDER: &str = "rabbit";

pub(super) static VERBS: [CtlVerb; 4] = [
    verb(
        "list_feature_flags",
        "[<column> ...] [--timeout <timeout>]",
        |call| {
            let columns = chosen_columns(call, &FLAG_COLUMNS);
            let columns = columns.unwrap_or_else(|| FLAG_COLUMNS[..2].to_vec());
            Ok(table(
                columns,
                feature_flags().iter().map(to_json).collect(),
            ))
        },
    )
    .checked(|call| check_known(call, &FLAG_COLUMNS))
    .banner("Listing feature flags ..."),
    verb(
        "enable_feature_flag",
        "[--opt-in] <all | feature_flag>",
        enable_flag,
    )
    .arguments(1, 1)
    .switches(&[
        switch("opt_in", SwitchKind::Flag),
        switch("experimental", SwitchKind::Flag),
    ])
    .banner_from(|call| match call.argument(0) {
        "all" => "Enabling all feature flags ...".to_owned(),
        name => format!("Enabling feature flag \"{name}\" ..."),
    }),
    verb(
        "list_deprecated_features",
        "[--used] [<column> ...]",
        |call| {
            let columns = chosen_columns(call, &DEPRECATED_COLUMNS);
            let columns = columns.unwrap_or_else(|| DEPRECATED_COLUMNS[..3].to_vec());
            let features = match call.options.is_set("used") {
                true => deprecated_in_use(call)?,
                false => DEPRECATED_FEATURES.iter().collect(),
            };
            let rows = features.into_iter().map(|one| to_json(&deprecated(one)));
            Ok(table(columns, rows.collect()))
        },
    )
    .checked(|call| check_known(call, &DEPRECATED_COLUMNS))
    .switches(&[switch("used", SwitchKind::Flag)])
    .formatted(Format::PrettyTable)
    .banner_from(|call| match call.options.is_set("used") {
        true => "Listing deprecated features in use ...".to_owned(),
        false => "Listing deprecated features ...".to_owned(),
    }),
    verb(
        "check_if_any_deprecated_features_are_used",
        "[--timeout <timeout>]",
        check_deprecated,
    )
    .banner("Checking if any deprecated features are used ..."),
];

#[derive(Serialize)]
pub(super) struct CtlFeatureFlag {
    name: &'static str,
    state: &'static str,
    desc: &'static str,
    stability: &'static str,
    provided_by: &'static str,
}

#[derive(Serialize)]
struct CtlDeprecatedFeature {
    name: &'static str,
    deprecation_phase: &'static str,
    state: &'static str,
    provided_by: &'static str,
}

pub(super) fn feature_flags() -> Vec<CtlFeatureFlag> {
    let flags = FEATURE_FLAGS.iter().map(|flag| CtlFeatureFlag {
        name: flag.name,
        state: "enabled",
        desc: flag.description,
        stability: if flag.is_required {
            "required"
        } else {
            "stable"
        },
        provided_by: PROVIDER,
    });
    flags.collect()
}

fn enable_flag(call: &Call) -> Result<Answer, CtlError> {
    let name = call.argument(0);
    let mut flags = FEATURE_FLAGS.iter();
    if name != "all" && flags.all(|flag| flag.name != name) {
        let text = format!("This feature flag is not supported by node {}", call.node());
        return Err(CtlError::new(ExitStatus::Usage, &text));
    }
    call.status()?;
    Ok(Answer::Done)
}

fn deprecated(feature: &DeprecatedFeature) -> CtlDeprecatedFeature {
    CtlDeprecatedFeature {
        name: feature.name,
        deprecation_phase: feature.phase,
        state: if feature.is_permitted {
            "permitted"
        } else {
            "denied"
        },
        provided_by: PROVIDER,
    }
}

/// Only the use of transient queues can be seen.
fn deprecated_in_use(call: &Call) -> Result<Vec<&'static DeprecatedFeature>, CtlError> {
    let is_used = uses_transient_queues(call)?;
    let features = DEPRECATED_FEATURES.iter();
    let used = features.filter(|feature| is_used && feature.name == TRANSIENT_QUEUES);
    Ok(used.collect())
}

fn uses_transient_queues(call: &Call) -> Result<bool, CtlError> {
    for vhost in call.all::<RabbitVhost>()? {
        let queues = call.list::<RabbitQueue>(Some(&vhost.name));
        let queues = queues.map_err(|error| call.failure(error))?;
        let is_transient = |queue: &RabbitQueue| !queue.durable && !queue.exclusive;
        if queues.iter().any(is_transient) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn check_deprecated(call: &Call) -> Result<Answer, CtlError> {
    let used = deprecated_in_use(call)?;
    if !used.is_empty() {
        let names: Vec<_> = used.iter().map(|feature| feature.name).collect();
        let names = names.join("\n");
        let text = format!("Cluster reported deprecated features in use:\n{names}");
        return Err(CtlError::plain(ExitStatus::Unavailable, text));
    }
    Ok(Answer::ok("Cluster reported no deprecated features in use"))
}

fn table(columns: Vec<&'static str>, rows: Vec<Value>) -> Answer {
    let cells = |row: &Value| {
        let values = columns
            .iter()
            .map(|column| Cell::Value(row[*column].clone()));
        values.collect()
    };
    let rows = rows.iter().map(cells).collect();
    Answer::Rows { columns, rows }
}
