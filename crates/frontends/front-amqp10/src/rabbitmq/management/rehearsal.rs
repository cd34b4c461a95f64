//! The [rehearsals](Rehearsal) of management requests.

use amqp::TableRef;
use broker::topology::BindingTargetName;
use declarations::rabbitmq::sharding;
use declarations::resource::Resource;
use gateway::access::Action;
use gateway::guard::Rehearsal;

use super::request::ManagementRequest;

pub(super) fn rehearse(request: ManagementRequest, rehearsal: &Rehearsal<'_, '_>) -> bool {
    match request {
        ManagementRequest::ShowQueue(name) => rehearsal.needs_any(Resource::Queue(&name)),
        ManagementRequest::DeclareQueue(name, fields) => {
            let name = sharding::declared(rehearsal.cx.names, name);
            let arguments = TableRef::parse(&fields.arguments).unwrap_or_default();
            rehearsal.needs_declared_queue(&name, arguments)
        }
        ManagementRequest::PurgeQueue(name) => {
            rehearsal.needs(Action::Read, Resource::Queue(&name))
        }
        ManagementRequest::DeleteQueue(name) => {
            rehearsal.needs(Action::Configure, Resource::Queue(&name))
        }
        ManagementRequest::DeclareExchange(name, fields) => {
            let arguments = TableRef::parse(&fields.arguments).unwrap_or_default();
            rehearsal.needs_declared_exchange(&name, arguments)
        }
        ManagementRequest::DeleteExchange(name) => {
            rehearsal.needs(Action::Configure, Resource::Address(&name))
        }
        ManagementRequest::ListBindings(binding)
        | ManagementRequest::Bind { binding, .. }
        | ManagementRequest::Unbind { binding, .. } => {
            let target = match &binding.target {
                BindingTargetName::Queue(name) => Resource::Queue(name),
                BindingTargetName::Address(name) => Resource::Address(name),
            };
            if !rehearsal.needs(Action::Write, target) {
                return false;
            }
            if let Resource::Address(name) = target {
                rehearsal.needs_every_key(name);
            }
            rehearsal.needs_binding_source(&binding.source, &binding.key)
        }
        ManagementRequest::RenewToken(_) => rehearsal.rights.is_admitted(rehearsal.cx),
    }
}
