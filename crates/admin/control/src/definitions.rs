//! Exports and imports definitions for an operator.

use api::definitions::AUTHORIZATION_FIELD;
use api::definitions_plan::ApplyOptions;
use api::json::to_json;
use api::mqtt_definitions::merge_sessions;
use gateway::frontend::Protocol;
use serde_json::{Map, Value};
use server::mailbox::ControlHandle;
use server::setup::default_logins::after_command;
use server::setup::users::password_rule;

use super::changes;
use super::lists::scope;
use super::page::EmitRow;
use crate::error::ControlError;
use crate::lockout;
use crate::queries;
use crate::rabbitmq::definitions::apply;
use crate::rabbitmq::definitions::authorization;
use crate::rabbitmq::definitions::export::Export;
use crate::rabbitmq::definitions::import::Definitions;
use crate::rabbitmq::definitions::preview;
use crate::rabbitmq::definitions::rocketmq::RocketmqPlace;

/// Emits the objects as `{CATEGORY: OBJECT}`, because a document can be larger than a line. Returns
/// the document without them. `version` is the one of RabbitMQ that clients see.
pub(super) fn export(
    handle: &ControlHandle,
    vhost: Option<&str>,
    version: &str,
    emit: EmitRow<'_>,
) -> Result<Value, ControlError> {
    let topology = handle.topology()?;
    let only = match vhost {
        None => None,
        Some(vhost) => topology.namespace_by_id(scope(&topology, vhost)?.namespace()),
    };
    let mut document = Map::new();
    let export = Export::new(&topology, only, version);
    let export = export.with_authorization(authorization::in_effect(handle)?);
    for (category, value, objects) in export.fields() {
        for object in objects {
            emit(Value::Object(Map::from_iter([(category.clone(), object)])));
        }
        document.insert(category, value);
    }
    Ok(Value::Object(document))
}

/// Emits what an import would change, and the objects that would not be as defined.
pub(super) fn preview(
    handle: &ControlHandle,
    vhost: Option<&str>,
    document: &Value,
    emit: EmitRow<'_>,
) -> Result<Value, ControlError> {
    let topology = handle.topology()?;
    if let Some(vhost) = vhost {
        scope(&topology, vhost)?;
    }
    let definitions = read(handle, document, vhost)?;
    check_lockout(handle, document, vhost)?;
    let (changes, report) = preview::preview(&topology, &definitions);
    changes
        .into_iter()
        .for_each(|change| emit(to_json(&change)));
    for note in &report.notes {
        emit(to_json(note));
    }
    Ok(to_json(&report.totals()))
}

/// Emits the objects that are not as defined.
pub(super) fn import(
    mut handle: &ControlHandle,
    vhost: Option<&str>,
    document: &Value,
    emit: EmitRow<'_>,
) -> Result<Value, ControlError> {
    if let Some(vhost) = vhost {
        scope(&handle.topology()?, vhost)?;
    }
    let definitions = read(handle, document, vhost)?;
    let _alone = handle.lock_rewriting();
    check_lockout(handle, document, vhost)?;
    let report = after_command(handle, || definitions.import(&mut handle))?;
    report.log("a control request");
    for (vhost, is_on) in definitions.traced() {
        changes::trace(handle, &vhost, is_on)?;
    }
    for note in &report.notes {
        emit(to_json(note));
    }
    Ok(to_json(&report.totals()))
}

/// Emits the steps of the plan, and returns it without them.
pub(super) fn apply(
    handle: &ControlHandle,
    vhost: Option<&str>,
    document: &Value,
    options: ApplyOptions,
    emit: EmitRow<'_>,
) -> Result<Value, ControlError> {
    let mut document = document.clone();
    merge_sessions(&mut document);
    if let Some(fields) = document.as_object_mut().filter(|_| options.partial) {
        fields.remove(AUTHORIZATION_FIELD);
    }
    // Unlike an import, it takes the users of a single virtual host.
    if vhost.is_some() {
        check_authorization(handle, &document)?;
    }
    let mut plan = apply::run(handle, &read(handle, &document, vhost)?, options)?;
    plan.steps.drain(..).for_each(|step| emit(to_json(&step)));
    Ok(to_json(&plan))
}

/// Tries only the users of an import, with the virtual hosts that may be their homes.
fn check_lockout(
    handle: &ControlHandle,
    document: &Value,
    vhost: Option<&str>,
) -> Result<(), ControlError> {
    if vhost.is_some() || document["users"].is_null() {
        return Ok(());
    }
    lockout::check(handle, |mut draft| {
        let part = |name: &str| Some((name.to_owned(), document.get(name)?.clone()));
        let users = Value::Object(["vhosts", "users"].into_iter().filter_map(part).collect());
        let users = Definitions::new(&users, None).map_err(ControlError::Invalid)?;
        let Ok(_) = users
            .with_password_rule(password_rule(handle)?)
            .import(&mut draft);
        Ok(draft)
    })
}

fn check_authorization(handle: &ControlHandle, document: &Value) -> Result<(), ControlError> {
    let own = authorization::in_effect(handle)?;
    authorization::check(document, &own).map_err(ControlError::Refused)
}

/// Reads a document by the settings of this server.
fn read<'d>(
    handle: &ControlHandle,
    document: &'d Value,
    vhost: Option<&'d str>,
) -> Result<Definitions<'d>, ControlError> {
    let definitions = Definitions::new(document, vhost).map_err(ControlError::Invalid)?;
    if vhost.is_none() {
        check_authorization(handle, document)?;
    }
    let namespace = queries::namespace_of(handle, Protocol::Rocketmq)?;
    let topology = handle.topology()?;
    let definitions = definitions.with_rocketmq(RocketmqPlace {
        vhost: topology.namespace_name(namespace).to_owned(),
        broker_groups: queries::broker_group_count(handle)?.max(1),
    });
    let definitions = definitions.with_queue_type(server::setup::vhosts::new_queue_type(handle)?);
    Ok(definitions.with_password_rule(password_rule(handle)?))
}
