//! The changes of queues and exchanges that exist. An argument changes if a policy could set it, or if it has no
//! effect. Any other difference needs a new object, and so would lose messages or bindings.

use broker::node::MACHINE_VERSION_SEVENTH;
use broker::topology::{QueueType, TopologyChange, TopologyScope};
use declarations::rabbitmq::arguments::queue_argument_names;
use declarations::rabbitmq::definition::{DefinedExchange, DefinedQueue};
use declarations::rabbitmq::older_behaviour;
use declarations::rabbitmq::queue::GRANTED_DURABLE;
use declarations::rabbitmq::queue_type::{QUEUE_TYPE, default_of};
use serde_json::Value;

use crate::rabbitmq::arguments;
use crate::rabbitmq::definitions::declared::{ExchangeDefinition, QueueDefinition, differing};
use crate::rabbitmq::definitions::export;
use crate::rabbitmq::definitions::plan::read;
use crate::rabbitmq::policy_keys::has_key_for;

/// What a change in place means for clients.
pub(super) const OLD_DECLARATIONS: &str = "a client that declares it with the old arguments gets 406 \
    PRECONDITION_FAILED: give it the new ones, or let it declare passively";

/// Refuses the fields whose old and new values differ.
fn check_same(fields: Vec<(&str, Value, Value)>) -> Result<(), String> {
    let different = fields.into_iter().filter(|(_, old, new)| old != new);
    let different =
        Vec::from_iter(different.map(|(name, old, new)| format!("{name} from {old} to {new}")));
    if different.is_empty() {
        return Ok(());
    }
    Err(format!(
        "no policy could change {}, so that is not possible in place; use a new name, or delete the object first",
        different.join(" or ")
    ))
}

pub(super) fn queue(
    scope: TopologyScope<'_>,
    vhost: &str,
    object: &Value,
) -> Result<TopologyChange, String> {
    let QueueDefinition {
        name,
        kind,
        durable,
        auto_delete,
        arguments: mut wanted,
        ..
    } = read(object)?;
    let known = scope.queue(&name).expect("it differs");
    let old = export::queue(known, None);
    // A file need not repeat what the broker has added.
    for added in older_behaviour::ARGUMENTS
        .into_iter()
        .chain([GRANTED_DURABLE])
    {
        if let Some(value) = old.arguments.get(added) {
            wanted.entry(added).or_insert_with(|| value.clone());
        }
    }
    if known.spec.queue_type != default_of(scope, durable && !auto_delete) {
        wanted
            .entry(QUEUE_TYPE)
            .or_insert_with(|| old.r#type.into());
    }
    let table = arguments::to_table(&wanted)?.to_bytes();
    let defined = DefinedQueue {
        name: &name,
        durable,
        auto_delete,
        arguments: &table,
    };
    let named = [wanted.get(QUEUE_TYPE), Some(&kind)].into_iter().flatten();
    let mut named = named.filter_map(|it| QueueType::from_name(it.as_str()?));
    let other_type = named.find(|it| *it != known.spec.queue_type);
    let mut fixed: Vec<(&str, Value, Value)> = vec![
        (
            "type",
            old.r#type.into(),
            other_type.map_or(old.r#type, QueueType::name).into(),
        ),
        ("durable", old.durable.into(), durable.into()),
        ("auto_delete", old.auto_delete.into(), auto_delete.into()),
    ];
    // A queue that a JMS client has created by using it takes the arguments of its first declaration.
    let is_fixed = |name: &&String| {
        !known.spec.implicit
            && *name != QUEUE_TYPE
            && !has_key_for(name)
            && queue_argument_names().any(|it| it == *name)
    };
    for name in differing(&old.arguments, &wanted).filter(is_fixed) {
        let [old, new] =
            [&old.arguments, &wanted].map(|it| it.get(name).cloned().unwrap_or_default());
        fixed.push((name.as_str(), old, new));
    }
    check_same(fixed)?;
    match defined.to_change(scope, vhost)? {
        TopologyChange::DeclareQueue(spec) if !known.spec.implicit => {
            if spec.options.needs_seventh_version() {
                let checked = scope
                    .topology()
                    .require_version(MACHINE_VERSION_SEVENTH, "an argument of this queue");
                checked.map_err(|refusal| refusal.to_string())?;
            }
            Ok(TopologyChange::ConfigureQueue(spec))
        }
        declaration => Ok(declaration),
    }
}

pub(super) fn exchange(
    scope: TopologyScope<'_>,
    vhost: &str,
    object: &Value,
) -> Result<TopologyChange, String> {
    let ExchangeDefinition {
        name,
        kind,
        durable,
        auto_delete,
        internal,
        arguments: wanted,
        ..
    } = read(object)?;
    let old = export::exchange(scope.address(&name).expect("it differs"), None);
    let mut fixed: Vec<(&str, Value, Value)> = vec![
        ("type", old.r#type.as_str().into(), kind.as_str().into()),
        ("durable", old.durable.into(), durable.into()),
        ("auto_delete", old.auto_delete.into(), auto_delete.into()),
        ("internal", old.internal.into(), internal.into()),
    ];
    let is_fixed = |name: &&String| *name != declarations::rabbitmq::arguments::ALTERNATE;
    for name in differing(&old.arguments, &wanted).filter(is_fixed) {
        let [old, new] =
            [&old.arguments, &wanted].map(|it| it.get(name).cloned().unwrap_or_default());
        fixed.push((name.as_str(), old, new));
    }
    check_same(fixed)?;
    let table = arguments::to_table(&wanted)?.to_bytes();
    let defined = DefinedExchange {
        name: &name,
        kind: &kind,
        durable,
        auto_delete,
        internal,
        arguments: &table,
    };
    Ok(match defined.to_change(vhost)? {
        TopologyChange::DeclareAddress(spec) => TopologyChange::ConfigureAddress(spec),
        other => other,
    })
}
