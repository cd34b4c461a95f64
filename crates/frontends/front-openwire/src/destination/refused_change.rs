//! Reports refused changes of destinations and subscriptions.

use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::subscription_queue;
use gateway::refused_change::{ChangeKind, RefusedChange};
use openwire::{DestinationInfo, RemoveSubscriptionInfo};

use crate::wire::scope::OpenwireScope;

pub(crate) fn report_refused_destination(
    info: &DestinationInfo,
    error: &OpenwireError,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let Some(destination) = &info.destination else {
        return;
    };
    let kind = match (info.operation_type, destination.kind.is_topic()) {
        (DestinationInfo::REMOVE, false) => ChangeKind::DeleteQueue,
        (DestinationInfo::REMOVE, true) => ChangeKind::DeleteAddress,
        (_, false) => ChangeKind::DeclareQueue,
        (_, true) => ChangeKind::DeclareTopic,
    };
    let name = destination.physical_name.to_str().into();
    report_refused(kind, name, error, scope);
}

pub(crate) fn report_refused_unsubscribe(
    info: &RemoveSubscriptionInfo,
    error: &OpenwireError,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let name = info.subscription_name.as_ref().map(|name| name.to_str());
    let queue = subscription_queue(&scope.client.client_id_text(), &name.unwrap_or_default());
    report_refused(ChangeKind::DeleteQueue, queue, error, scope);
}

fn report_refused(
    kind: ChangeKind,
    name: String,
    error: &OpenwireError,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let reason = error.message.clone();
    let refused = RefusedChange { kind, name, reason };
    scope.cx.connections.change_refused(scope.session, refused);
}
