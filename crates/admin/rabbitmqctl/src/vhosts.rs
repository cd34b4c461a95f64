//! Commands for virtual hosts and their limits.

use api::json::to_json;
use api::rabbitmq::RabbitVhost;
use api::request::{ChangeRequest, VhostChange};
use serde_json::{Map, Value};

use super::call::Call;
use super::failure::{AskError, CtlError, ExitStatus, UsageError};
use super::options::{Switch, SwitchKind, switch};
use super::output::{Answer, Cell};
use super::verbs::{CtlVerb, verb};

const METADATA: [Switch; 4] = [
    switch("description", SwitchKind::Text).or('d'),
    switch("tags", SwitchKind::Text),
    switch("default_queue_type", SwitchKind::Text),
    switch("protected_from_deletion", SwitchKind::Flag),
];

pub(super) static VERBS: [CtlVerb; 11] = [
    verb(
        "add_vhost",
        "<vhost> [--description <description> --tags \"<tag1>,<tag2>,<...>\" \
         --default-queue-type <quorum|classic|stream>]",
        add,
    )
    .checked(|call| call.check_count(1, 1).and_then(|()| check_queue_type(call)))
    .switches(&METADATA)
    .banner("Adding vhost \"{0}\" ..."),
    verb("set_vhost_tags", "<vhost> <tag> [...]", |call| {
        let change = VhostChange {
            name: call.argument(0).to_owned(),
            tags: Some(tags(call).to_vec()),
            ..VhostChange::default()
        };
        update(call, change).map_err(|error| match error.status {
            ExitStatus::Data => {
                let text = format!("Virtual host \"{}\" does not exist", call.argument(0));
                CtlError::new(ExitStatus::Data, &text)
            }
            _ => error,
        })
    })
    .arguments(1, usize::MAX)
    .banner_from(|call| {
        let (vhost, tags) = (call.argument(0), tags(call).join(", "));
        format!("Setting tags for virtual host \"{vhost}\" to [{tags}] ...")
    }),
    verb("delete_vhost", "<vhost>", delete)
        .arguments(1, 1)
        .banner("Deleting vhost \"{0}\" ..."),
    verb(
        "update_vhost_metadata",
        "<vhost> [--description=<description>] [--tags=\"<tag1>,<tag2>,<...>\"] \
         [--default-queue-type=<quorum|classic|stream>] [--protected-from-deletion=<true|false>]",
        |call| update(call, metadata(call)?),
    )
    .checked(check_metadata)
    .switches(&METADATA)
    .banner("Updating metadata of vhost \"{0}\" ..."),
    verb("enable_vhost_deletion_protection", "<vhost>", |call| {
        protect(call, true)
    })
    .arguments(1, 1)
    .banner("Protecting virtual host \"{0}\" from removal by updating its metadata..."),
    verb("disable_vhost_deletion_protection", "<vhost>", |call| {
        protect(call, false)
    })
    .arguments(1, 1)
    .banner("Removing deletion protection from virtual host \"{0}\" by updating its metadata..."),
    verb(
        "set_vhost_limits",
        "[--vhost <vhost>] <definition>",
        |call| {
            let limits = call.json_argument(0)?;
            set_limits(call, limits)
        },
    )
    .arguments(1, 1)
    .banner("Setting vhost limits to \"{0}\" for vhost \"{vhost}\" ..."),
    verb("clear_vhost_limits", "[--vhost <vhost>]", |call| {
        set_limits(call, Map::new())
    })
    .banner("Clearing vhost \"{vhost}\" limits ..."),
    verb(
        "list_vhost_limits",
        "[--vhost <vhost>] [--global] [--no-table-headers]",
        list_limits,
    )
    .switches(&[switch("global", SwitchKind::Flag)])
    .banner_from(|call| match call.options.is_set("global") {
        true => "Listing limits for all vhosts ...".to_owned(),
        false => format!("Listing limits for vhost \"{}\" ...", call.vhost()),
    }),
    verb("trace_on", "[--vhost <vhost>]", |call| trace(call, true))
        .banner("Starting tracing for vhost \"{vhost}\" ..."),
    verb("trace_off", "[--vhost <vhost>]", |call| trace(call, false))
        .banner("Stopping tracing for vhost \"{vhost}\" ..."),
];

fn tags(call: &Call) -> &[String] {
    call.options.arguments.get(1..).unwrap_or_default()
}

/// The metadata that was given for a virtual host.
fn metadata(call: &Call) -> Result<VhostChange, CtlError> {
    let tags = call.options.text("tags").map(|tags| {
        let tags = tags.split(',').map(str::trim);
        let tags = tags.filter(|tag| !tag.is_empty());
        tags.map(str::to_owned).collect()
    });
    Ok(VhostChange {
        name: call.argument(0).to_owned(),
        description: call.options.text("description").map(str::to_owned),
        tags,
        protected: call.options.flag("protected_from_deletion"),
        default_queue_type: call.options.text("default_queue_type").map(str::to_owned),
        ..VhostChange::default()
    })
}

fn check_queue_type(call: &Call) -> Result<(), UsageError> {
    match call.options.text("default_queue_type") {
        None | Some("quorum" | "stream" | "classic") => Ok(()),
        Some(name) => Err(UsageError::bad_argument(&format!(
            "Default queue type must be one of: quorum, stream, classic. Provided: {name}"
        ))),
    }
}

fn check_metadata(call: &Call) -> Result<(), UsageError> {
    check_queue_type(call)?;
    let is_given = METADATA.iter().any(|switch| call.options.has(switch.name));
    match call.options.arguments.len() {
        1 if is_given => Ok(()),
        0 | 1 => Err("not enough arguments.".to_owned().into()),
        _ => Err("too many arguments.".to_owned().into()),
    }
}

fn add(call: &Call) -> Result<Answer, CtlError> {
    set(call, metadata(call)?)
}

fn set(call: &Call, change: VhostChange) -> Result<Answer, CtlError> {
    call.change(ChangeRequest::SetVhost(change), &|| {
        CtlError::no_vhost(call.argument(0))
    })
}

/// Changes an existing virtual host.
fn update(call: &Call, change: VhostChange) -> Result<Answer, CtlError> {
    match call.find_vhost(&change.name)? {
        Some(_) => set(call, change),
        None => Err(CtlError::no_vhost(&change.name)),
    }
}

fn protect(call: &Call, is_protected: bool) -> Result<Answer, CtlError> {
    let change = VhostChange {
        name: call.argument(0).to_owned(),
        protected: Some(is_protected),
        ..VhostChange::default()
    };
    update(call, change)
}

fn delete(call: &Call) -> Result<Answer, CtlError> {
    let name = call.argument(0);
    let change = ChangeRequest::DeleteVhost {
        name: name.to_owned(),
    };
    let deleted = call.try_change(change);
    deleted.map_err(|error| match &error {
        AskError::Protected(_) => CtlError::new(
            ExitStatus::Data,
            "Cannot delete this virtual host: it is protected from deletion. \
             See disable_vhost_deletion_protection",
        ),
        AskError::Missing(_) => CtlError::no_vhost(name),
        _ => call.failure(error),
    })?;
    Ok(Answer::Done)
}

fn set_limits(call: &Call, limits: Map<String, Value>) -> Result<Answer, CtlError> {
    let change = ChangeRequest::SetVhostLimits {
        vhost: call.vhost().to_owned(),
        limits,
    };
    call.change(change, &|| CtlError::no_vhost(call.vhost()))
}

fn list_limits(call: &Call) -> Result<Answer, CtlError> {
    let mut limited: Vec<RabbitVhost> = call.all()?;
    limited.retain(|vhost| !vhost.limits.is_empty());
    if call.options.is_set("global") {
        let row = |vhost: &RabbitVhost| vec![Cell::of(&vhost.name), Cell::json_text(&vhost.limits)];
        return Ok(Answer::Rows {
            columns: vec!["vhost", "limits"],
            rows: limited.iter().map(row).collect(),
        });
    }
    let vhost = limited.iter().find(|vhost| vhost.name == call.vhost());
    let text = vhost.map(|vhost| to_json(&vhost.limits).to_string());
    Ok(Answer::value(call, &text.unwrap_or_default()))
}

fn trace(call: &Call, is_on: bool) -> Result<Answer, CtlError> {
    let vhost = call.vhost();
    let change = ChangeRequest::Trace {
        vhost: vhost.to_owned(),
        is_on,
    };
    call.change(change, &|| CtlError::no_vhost(vhost))?;
    let state = if is_on { "enabled" } else { "disabled" };
    Ok(Answer::value(
        call,
        &format!("Trace {state} for vhost {vhost}"),
    ))
}
