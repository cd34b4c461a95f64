//! Requests for `/exchanges`.

use broker::refusal::ResourceKind;
use broker::topology::{TopologyChange, UnusedCondition};
use declarations::rabbitmq::error::AmqpError;
use declarations::rabbitmq::exchange::{ExchangeDeclaration, check_deletable, deletion};
use declarations::rabbitmq::exchange_kind;
use declarations::resource::Resource;
use gateway::access::Action;

use super::request::{RequestedFields, check_name};
use super::response::{ManagementFailure, ManagementResult, ManagementStep};
use crate::scope::Amqp10Scope;

pub(super) fn declare(
    name: String,
    fields: RequestedFields,
    scope: &mut Amqp10Scope<'_, '_>,
) -> ManagementResult {
    let declaration = ExchangeDeclaration {
        name,
        kind: exchange_kind::known(&fields.kind)?,
        durable: fields.durable,
        auto_delete: fields.auto_delete,
        internal: fields.internal,
        arguments: fields.arguments,
    };
    if declaration.name.is_empty() {
        return Err(AmqpError::default_exchange().into());
    }
    scope.client.rights.check(
        Action::Configure,
        Resource::Address(&declaration.name),
        scope.cx,
    )?;
    if let Some(compared) = compare(&declaration, scope) {
        return compared;
    }
    check_name(&declaration.name)?;
    declaration.check_new()?;
    let command = scope
        .cx
        .change(TopologyChange::DeclareAddress(declaration.spec()?));
    Ok(ManagementStep::after(
        scope.request(command)?,
        move |answer, scope| match answer {
            Ok(_) => Ok(ManagementStep::no_content()),
            // Another client may have created it first.
            Err(refusal) => compare(&declaration, scope).unwrap_or_else(|| {
                Err(ManagementFailure::not_declared(
                    ResourceKind::Address,
                    &declaration.name,
                    refusal,
                ))
            }),
        },
    ))
}

/// `None` if the exchange does not exist.
fn compare(
    declaration: &ExchangeDeclaration,
    scope: &Amqp10Scope<'_, '_>,
) -> Option<ManagementResult> {
    let compared = declaration.compare(scope.cx.names)?;
    Some(
        compared
            .map(|()| ManagementStep::no_content())
            .map_err(ManagementFailure::conflict),
    )
}

/// A missing exchange is no error.
pub(super) fn delete(name: &str, scope: &mut Amqp10Scope<'_, '_>) -> ManagementResult {
    check_name(name)?;
    check_deletable(name)?;
    scope
        .client
        .rights
        .check(Action::Configure, Resource::Address(name), scope.cx)?;
    let Some(change) = deletion(scope.cx.names, name, UnusedCondition::from_flag(false))? else {
        return Ok(ManagementStep::no_content());
    };
    let command = scope.cx.change(change);
    Ok(ManagementStep::confirmed(scope.request(command)?))
}
