//! With ActiveMQ's authorization, the first use of a queue or topic needs the right `admin`.

use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use gateway::access::Action;
use openwire::DestinationKind;

use crate::connection::{OpenwireConnection, OpenwireScope};

impl OpenwireConnection {
    /// The first use of a queue or topic creates it.
    ///
    /// # Errors
    /// The destination does not exist, and the client lacks the right `admin`.
    pub fn authorize_first_use(
        &self,
        place: &DestinationName,
        scope: &OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        if !self.client.rights().has_entries() || place.kind.is_temporary() || place.is_advisory() {
            return Ok(());
        }
        let (cx, topics) = (&*scope.cx, &scope.shared.topics);
        let exists = match place.kind {
            DestinationKind::Queue => place.missing_queue(cx.names).is_none(),
            _ => topics.contains(&place.name),
        };
        if exists {
            return Ok(());
        }
        let permitted = self
            .client
            .check_entries(Action::Configure, place, "create");
        // After a restart, only the settings and the durable subscriptions say which topics exist.
        let is_older = || {
            let mut configured = scope.shared.settings.activemq.topics.iter();
            place.kind == DestinationKind::Topic
                && (configured.any(|name| **name == *place.name)
                    || topics.all(cx.names).contains(&*place.name))
        };
        permitted.or_else(|error| is_older().then_some(()).ok_or(error))
    }
}
