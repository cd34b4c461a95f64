//! Subscriptions to ActiveMQ's advisory topics. They are ordinary subscriptions to a topic, to which the front end of
//! JMS clients also writes the advisories. Those are in no queue, so an ACK or NACK for one has no effect.

use broker::limits_met::Limit;
use broker::topology::Pattern;
use declarations::activemq::destination::{ADVISORY, DestinationName};
use declarations::activemq::names::TOPICS;
use jms::ForeignWatcher;
use openwire::DestinationKind;
use stomp::{StompVersion, StompWriter};

use super::StompAdapter;
use super::acknowledge::DeliveryName;
use super::destination::RouteAsDestination;
use super::error::{AdapterError, AdapterResult};
use super::jms_client::jms_rights;
use super::subscriptions::{AdapterSubscription, SettledScope};
use crate::connection::{AmqpConnection, AmqpScope};

/// The delivery tags of advisories begin here. No channel gets that far.
pub(super) const ADVISORY_TAGS: u64 = 1 << 62;
/// The subscriptions of one connection to advisory topics.
const WATCHERS_MAX: usize = 256;

impl StompAdapter {
    /// What a new subscription needs to get advisories. `None` if its route is no advisory topic.
    pub(super) fn watcher(
        &self,
        subscription: &AdapterSubscription,
        (exchange, key): (&str, &str),
        conn: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> AdapterResult<Option<Box<ForeignWatcher>>> {
        if exchange != TOPICS || !key.starts_with(ADVISORY) {
            return Ok(None);
        }
        // An outside backend would have to be asked about each destination first.
        if conn.client.rights().is_asked() {
            let detail = "Advisories need ActiveMQ's dialect: see listeners.stomp_dialect";
            return Err(AdapterError::frame("Invalid destination", detail));
        }
        if self.subscriptions.watchers() >= WATCHERS_MAX {
            let detail = format!("The connection has {WATCHERS_MAX} subscriptions to advisories");
            let limit = Limit::fixed("advisory subscriptions of a connection");
            return Err(AdapterError::frame("Invalid destination", detail).at(limit));
        }
        let rights = jms_rights(conn, scope);
        let name = match key.split('.').position(|word| word == Pattern::MANY) {
            Some(at) => Vec::from_iter(key.split('.').take(at).chain([">"])).join("."),
            None => key.to_owned(),
        };
        let place = DestinationName::new(DestinationKind::Topic, &name);
        let authorized = (scope.shared.jms.state(scope.cx.names)).authorize_consumer(
            &[place],
            &rights,
            scope.cx,
        );
        authorized.map_err(|error| AdapterError::frame("access_refused", error.message))?;

        let (version, session) = (self.decoder.version, self.session_name.clone());
        let (tag, id) = (
            subscription.tag.clone(),
            subscription.id().map(str::to_owned),
        );
        let has_ack =
            version == StompVersion::V1_2 && subscription.settled_scope != SettledScope::Automatic;
        let write_names = move |topic: &str, number: u64, frame: &mut StompWriter<'_>| {
            let name = DeliveryName {
                consumer_tag: &tag,
                session: &session,
                delivery_tag: ADVISORY_TAGS + number,
            };
            frame.header("destination", RouteAsDestination(TOPICS, topic));
            frame.optional("subscription", id.as_deref());
            frame.header("message-id", &name);
            frame.header("redelivered", false);
            frame.optional("ack", has_ack.then_some(&name));
        };
        Ok(Some(Box::new(ForeignWatcher {
            key: key.into(),
            rights,
            peer: *conn.client.peer(),
            version,
            form: subscription.form,
            write_names: Box::new(write_names),
        })))
    }
}
