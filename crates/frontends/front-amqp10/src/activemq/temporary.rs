//! Dynamic nodes. They are temporary destinations that end with their link.

use amqp10::Attach;
use broker::command_batch::DeleteCondition;
use broker::topology::{TopologyChange, UnusedCondition};
use declarations::activemq::destination::DestinationName;
use gateway::access::Action;
use gateway::refused_change::ChangeKind;
use jms::{ClientNotice, JmsRights};
use openwire::{ConnectionId, DestinationInfo, DestinationKind};

use crate::error::Amqp10Error;
use crate::node::AttachStep;
use crate::scope::Amqp10Scope;

/// Continues an attach with its new destination, which it must [`remove`] if it fails.
type WithTemporary =
    fn(&Attach<'_>, DestinationName, &mut Amqp10Scope<'_, '_>) -> Result<AttachStep, Amqp10Error>;

pub(super) fn create(
    kind: DestinationKind,
    then: WithTemporary,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let kind = if kind.is_topic() {
        DestinationKind::TempTopic
    } else {
        DestinationKind::TempQueue
    };
    let name = format!(
        "{}:{}",
        scope.connection_id(),
        scope.client.jms.new_number()
    );
    let place = DestinationName::new(kind, &name);
    let (session, user) = (scope.client.session, scope.client.user_id());
    let audited = match kind.is_topic() {
        true => ChangeKind::DeclareTopic,
        false => ChangeKind::DeclareQueue,
    };
    let creation =
        prepare(&place, scope).inspect_err(|it| scope.audit_refusal(audited, &name, it))?;
    let token = match creation {
        Some(change) => scope.change_topology(change, (audited, &name), None)?,
        None => scope.barrier(),
    };
    Ok(AttachStep::after(token, move |attach, answer, scope| {
        answer?;
        scope
            .shared
            .jms
            .state(scope.cx.names)
            .temporaries
            .add(session, user, place.clone());
        announce(&place, DestinationInfo::ADD, scope);
        then(attach, place, scope)
    }))
}

/// Checks the rights and the limits.
fn prepare(
    place: &DestinationName,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<Option<TopologyChange>, Amqp10Error> {
    JmsRights(&scope.client.rights).check_entries(Action::Configure, place, "create", scope.cx)?;
    let (session, user) = (scope.client.session, scope.client.user_id());
    let temporaries = &mut scope.shared.jms.state(scope.cx.names).temporaries;
    Ok(temporaries.prepare(session, &user, place, scope.cx)?)
}

pub(super) fn remove(place: &DestinationName, scope: &mut Amqp10Scope<'_, '_>) {
    scope
        .shared
        .jms
        .state(scope.cx.names)
        .temporaries
        .remove(scope.client.session, place);
    announce(place, DestinationInfo::REMOVE, scope);
    let name = place.name.clone();
    // If the user has lost its rights, the destination ends with the connection.
    let _ = match place.kind.is_topic() {
        true => {
            let condition = UnusedCondition::NotRequired;
            let change = TopologyChange::DeleteAddress { name, condition };
            scope.change_topology(change, (ChangeKind::DeleteAddress, &place.name), None)
        }
        false => scope.delete_queue(
            name,
            DeleteCondition {
                if_unused: false,
                if_empty: false,
            },
        ),
    };
}

/// OpenWire's Java client sends only to temporary destinations that were announced to it.
fn announce(place: &DestinationName, operation_type: i8, scope: &mut Amqp10Scope<'_, '_>) {
    let info = Box::new(DestinationInfo {
        connection_id: Some(ConnectionId {
            value: (&*scope.connection_id()).into(),
        }),
        destination: Some(place.destination()),
        operation_type,
        ..DestinationInfo::default()
    });
    scope.notify_host(ClientNotice::Temporary(
        scope.client.session,
        place.clone(),
        info,
    ));
}
