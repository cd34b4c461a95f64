//! Requests for `/bindings`. All three need the rights to bind.

use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use amqp::TableRef;
use amqp10::{Amqp10Encoder, Value};
use broker::command_batch::Command;
use broker::id::Token;
use broker::limits_met::Limit;
use broker::topology::{Binding, BindingTarget, BindingTargetName, TopologyScope};
use declarations::predeclared::is_reply_queue;
use declarations::rabbitmq::error::AmqpError;
use declarations::rabbitmq::exchange::{BindingEnds, visible};
use declarations::rabbitmq::requester::{ChangeRequester, QueueRefusal};
use declarations::rabbitmq::{reply_queue, sharding};
use declarations::resource::Resource;
use formats::amqp10::address::percent_encoded;
use gateway::access::Action;

use super::request::{RequestedBinding, check_name};
use super::response::{
    ManagementFailure, ManagementResponse, ManagementResult, ManagementStatus, ManagementStep,
};
use crate::rabbitmq::arguments;
use crate::scope::Amqp10Scope;
use crate::settings::KEY_BYTES_MAX;

/// The arguments of the bindings in one response.
const LISTED_BYTES_MAX: usize = 1 << 20;

pub(super) fn bind(
    binding: &RequestedBinding,
    arguments: &[u8],
    scope: &mut Amqp10Scope<'_, '_>,
) -> ManagementResult {
    authorize(binding, scope)?;
    check_queue(binding, "bind", scope)?;
    if binding.key.len() > KEY_BYTES_MAX {
        let text = format!("a binding key must not be longer than {KEY_BYTES_MAX} bytes");
        return Err(ManagementFailure::bad_request(text));
    }
    let table = TableRef::parse(arguments).unwrap_or_default();
    let command = scope
        .cx
        .change(ends(binding).bind(&binding.key, table, scope.cx.names)?);
    Ok(ManagementStep::confirmed(scope.request(command)?))
}

/// A missing binding is no error.
pub(super) fn unbind(
    binding: &RequestedBinding,
    digest: &str,
    scope: &mut Amqp10Scope<'_, '_>,
) -> ManagementResult {
    authorize(binding, scope)?;
    check_queue(binding, "unbind", scope)?;
    let existing = existing(binding, scope.cx.names).unwrap_or_default();
    let Some(found) = existing
        .iter()
        .find(|it| digest_of(&it.spec.arguments) == digest)
    else {
        return Ok(ManagementStep::no_content());
    };
    let table = TableRef::parse(&found.spec.arguments).unwrap_or_default();
    let command = scope.cx.change(ends(binding).unbind(&binding.key, table));
    Ok(ManagementStep::confirmed(scope.request(command)?))
}

/// The bindings that differ only in their arguments, each with the path that deletes it.
pub(super) fn list(
    binding: &RequestedBinding,
    scope: &mut Amqp10Scope<'_, '_>,
) -> ManagementResult {
    authorize(binding, scope)?;
    let existing = existing(binding, scope.cx.names).unwrap_or_default();
    if existing
        .iter()
        .map(|it| it.spec.arguments.len())
        .sum::<usize>()
        > LISTED_BYTES_MAX
    {
        let limit = Limit::fixed("bytes of the listed bindings");
        scope.cx.topology.limit_met(scope.client.session, limit);
        let text = format!("the arguments of these bindings exceed {LISTED_BYTES_MAX} bytes");
        return Err(ManagementFailure::bad_request(text));
    }
    let (target_field, target_parameter) = match binding.target {
        BindingTargetName::Queue(_) => ("destination_queue", "dstq"),
        BindingTargetName::Address(_) => ("destination_exchange", "dste"),
    };
    let [source, target, key] =
        [&*binding.source, binding.target_name(), &*binding.key].map(percent_encoded);
    let path = format!("/bindings/src={source};{target_parameter}={target};key={key};args=");
    let mut body = Vec::new();
    Amqp10Encoder::new(&mut body).list(|list| {
        for found in &existing {
            let location = path.clone() + &digest_of(&found.spec.arguments);
            let texts = [
                ("source", &*binding.source),
                (target_field, binding.target_name()),
                ("binding_key", &*binding.key),
                ("location", &*location),
            ];
            list.map(|map| {
                for (name, text) in texts {
                    map.entry(Value::String(name), Value::String(text));
                }
                let table = TableRef::parse(&found.spec.arguments).unwrap_or_default();
                map.value(Value::String("arguments"))
                    .map(|map| arguments::write_entries(table, map));
            });
        }
    });
    Ok(ManagementStep::Done(ManagementResponse {
        status: ManagementStatus::Ok,
        body,
    }))
}

/// Precedes the search for the objects, so that a user without the rights does not learn whether they exist.
fn authorize(
    binding: &RequestedBinding,
    scope: &Amqp10Scope<'_, '_>,
) -> Result<(), ManagementFailure> {
    let target = match &binding.target {
        BindingTargetName::Queue(name) => Resource::Queue(name),
        BindingTargetName::Address(name) => Resource::Address(name),
    };
    if binding.source.is_empty() || matches!(target, Resource::Address("")) {
        return Err(AmqpError::default_exchange().into());
    }
    check_name(&binding.source)?;
    check_name(binding.target_name())?;
    // The guard waives this right for the queues of JMS subscriptions, which management does not create.
    scope.client.rights.check(Action::Write, target, scope.cx)?;
    let trial = ends(binding).unbind(&binding.key, TableRef::default());
    drop(scope.client.rights.permit(
        Command::change(Token(0), scope.client.namespace, trial),
        scope.cx,
    )?);
    Ok(())
}

/// `verb` names the request.
fn check_queue(
    binding: &RequestedBinding,
    verb: &str,
    scope: &Amqp10Scope<'_, '_>,
) -> Result<(), AmqpError> {
    let BindingTargetName::Queue(name) = &binding.target else {
        return Ok(());
    };
    if is_reply_queue(name) {
        return Err(reply_queue::not_bindable());
    }
    if let Err(QueueRefusal::Locked) =
        ChangeRequester::Client(scope.client.session).queue(scope.cx.names, name)
    {
        return Err(AmqpError::locked(name));
    }
    sharding::refuse(scope.cx.names, verb, name)
}

fn ends(binding: &RequestedBinding) -> BindingEnds {
    BindingEnds {
        source: binding.source.clone(),
        target: binding.target.clone(),
    }
}

/// `None` if an end is missing.
fn existing(binding: &RequestedBinding, names: TopologyScope<'_>) -> Option<Vec<Arc<Binding>>> {
    let source = visible(names, &binding.source)?.id;
    let target = match &binding.target {
        BindingTargetName::Queue(name) => BindingTarget::Queue(names.queue(name)?.id),
        BindingTargetName::Address(name) => BindingTarget::Address(visible(names, name)?.id),
    };
    let mut found = names.topology().bindings_to(target);
    found.retain(|it| it.spec.source == source && *it.spec.key == *binding.key);
    Some(found)
}

/// Empty without arguments: clients compose that path themselves. Other digests may change with a release.
fn digest_of(arguments: &[u8]) -> String {
    if arguments.is_empty() {
        return String::new();
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(arguments);
    format!("{:016x}", hasher.finish())
}
