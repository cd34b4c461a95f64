//! Reports refused changes of destinations and subscriptions.

use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::subscription_queue;
use gateway::refused_change::{ChangeKind, RefusedChange};
use openwire::{DestinationInfo, RemoveSubscriptionInfo};

use crate::connection::{OpenwireConnection, OpenwireScope};

impl OpenwireConnection {
    pub fn report_refused_destination(
        &self,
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
        self.report_refused(
            kind,
            destination.physical_name.to_str().into(),
            error,
            scope,
        );
    }

    pub fn report_refused_unsubscribe(
        &self,
        info: &RemoveSubscriptionInfo,
        error: &OpenwireError,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let client = self.client.client_id().map(|id| id.to_str());
        let name = info.subscription_name.as_ref().map(|name| name.to_str());
        let queue = subscription_queue(&client.unwrap_or_default(), &name.unwrap_or_default());
        self.report_refused(ChangeKind::DeleteQueue, queue, error, scope);
    }

    fn report_refused(
        &self,
        kind: ChangeKind,
        name: String,
        error: &OpenwireError,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let reason = error.message.clone();
        let refused = RefusedChange { kind, name, reason };
        scope.cx.connections.change_refused(self.session, refused);
    }
}
