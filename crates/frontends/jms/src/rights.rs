//! The guard's decisions about destinations, in ActiveMQ's order and with its errors.

use broker::id::QueueId;
use broker::record::Record;
use declarations::activemq::destination::{DestinationName, pattern, split_composite};
use declarations::activemq::error::OpenwireError;
use declarations::activemq::exchange_name::no_exchange;
use declarations::activemq::names::TOPICS;
use formats::openwire::temporary::is_temporary_destination;
use gateway::access::{Action, User, UserKind};
use gateway::frontend::Context;
use gateway::guard::{Rights, SendPermit};
use openwire::{Destination, DestinationKind, ExceptionClass};

use crate::state::JmsState;
use crate::temporaries::temporary_owner;
use crate::virtual_destinations::forwarding_topic;

#[derive(Clone, Copy)]
pub struct JmsRights<'a>(pub &'a Rights);

impl JmsRights<'_> {
    /// Gives ActiveMQ's error before a command is made. `what` describes the action, as in "write to".
    pub fn authorize(
        &self,
        action: Action,
        place: &DestinationName,
        what: &str,
        cx: &Context<'_>,
    ) -> Result<(), OpenwireError> {
        let is_permitted = match self.0.user().map(|user| user.kind) {
            // Such a peer gets messages only through its demand.
            Some(UserKind::Connector) if action != Action::Write => false,
            // Another connection's has an error of its own.
            _ if action != Action::Write
                && is_temporary_destination(place.kind, &place.name)
                && temporary_owner(place, cx).flatten().is_some() =>
            {
                self.0.entries_permit(action, &place.object(), cx)
            }
            _ => self.0.permits_jms(action, &place.object(), cx),
        };
        match is_permitted {
            true => Ok(()),
            false => Err(self.unauthorized(what, place)),
        }
    }

    /// What a consumer of these destinations needs as long as it runs. Each advisory has a check of its own.
    pub fn authorize_reading(
        &self,
        places: &[DestinationName],
        cx: &Context<'_>,
    ) -> Result<(), OpenwireError> {
        places.iter().try_for_each(|place| {
            if place.is_advisory() {
                self.check_entries(Action::Read, place, "read from", cx)
            } else {
                self.authorize(Action::Read, place, "read from", cx)
            }
        })
    }

    /// Like [`JmsRights::authorize`], with ActiveMQ's authorization alone.
    pub fn check_entries(
        &self,
        action: Action,
        place: &DestinationName,
        what: &str,
        cx: &Context<'_>,
    ) -> Result<(), OpenwireError> {
        match self.0.entries_permit(action, &place.object(), cx) {
            true => Ok(()),
            false => Err(self.unauthorized(what, place)),
        }
    }

    pub fn unauthorized(&self, what: &str, place: &DestinationName) -> OpenwireError {
        let user = self.0.user().map_or("", User::name);
        let place = place
            .exchange()
            .map_or_else(|| place.qualified(), |_| place.name.to_string());
        OpenwireError::unauthorized(user, what, &place)
    }

    /// # Errors
    /// The client has no write permission, or the temporary destination no longer exists.
    pub fn check_send(
        &self,
        place: &DestinationName,
        cx: &Context<'_>,
    ) -> Result<SendPermit, OpenwireError> {
        let permit = self.0.permit_jms_send(&place.object(), cx);
        let permit = permit.map_err(|_| self.unauthorized("write to", place))?;
        let exists = match place.kind {
            DestinationKind::Queue | DestinationKind::Topic => true,
            DestinationKind::TempQueue => cx.names.queue(&place.name).is_some(),
            DestinationKind::TempTopic => match place.exchange() {
                Some((exchange, _)) => return check_exchange(&exchange, cx).map(|()| permit),
                None => cx.names.address(&place.name).is_some(),
            },
        };
        if exists {
            return Ok(permit);
        }
        let class = ExceptionClass::DestinationDoesNotExist;
        Err(OpenwireError::new(class, place.qualified()))
    }

    /// Whether a subscriber of `subscribed` may get a message of `topic`.
    pub fn may_receive(&self, subscribed: &Destination, topic: &str, cx: &Context<'_>) -> bool {
        !self.0.filters_topics(cx) || {
            let places = split_composite(subscribed)
                .map(|(places, _)| places)
                .unwrap_or_default();
            let places = places.iter().filter(|it| !it.is_advisory());
            let keys = Vec::from_iter(places.map(|it| pattern(&it.name)));
            self.0.may_receive(&keys, topic, cx)
        }
    }

    /// Whether a message in the queue of a subscription has a topic that the subscriber may not read.
    pub fn is_hidden(
        &self,
        subscribed: &Destination,
        record: &Record<'_>,
        cx: &Context<'_>,
    ) -> bool {
        let forwarded = forwarding_topic(subscribed, record, cx);
        let topic = match &forwarded {
            Some(topic) => topic.physical_name.to_str(),
            None if record.envelope.address == TOPICS => record.envelope.key.into(),
            None => return false,
        };
        !self.may_receive(subscribed, &topic, cx)
    }

    /// Whether a hidden message of this subscription may be dropped. In that of another user, it must stay.
    ///
    /// # Errors
    /// The consumer must end with this error.
    pub fn check_dropping(&self, queue: QueueId, cx: &Context<'_>) -> Result<(), OpenwireError> {
        let Some(spec) = cx.topology.queue_by_id(queue).map(|it| &it.spec) else {
            return Ok(());
        };
        match (self.0.user(), &spec.declared_by) {
            (Some(user), Some(owner)) if user.id() != owner => Err(OpenwireError::unauthorized(
                user.name(),
                "read a topic of another user's subscription",
                &spec.name,
            )),
            _ => Ok(()),
        }
    }
}

impl JmsState {
    /// # Errors
    /// The destination does not exist, and the client may not create it.
    #[inline]
    pub fn authorize_first_use(
        &self,
        place: &DestinationName,
        rights: &Rights,
        cx: &Context<'_>,
    ) -> Result<(), OpenwireError> {
        match self.permits_use(place, rights, cx) {
            true => Ok(()),
            false => Err(JmsRights(rights).unauthorized("create", place)),
        }
    }
}

/// # Errors
/// Clients cannot send to this exchange.
fn check_exchange(name: &str, cx: &Context<'_>) -> Result<(), OpenwireError> {
    let address = cx.names.address(name).ok_or_else(|| no_exchange(name));
    let spec = &address?.spec;
    let is_system = spec.partitions.as_ref().is_some_and(|it| it.system);
    match spec.internal || is_system {
        true => Err(OpenwireError::jms(format!(
            "The exchange '{name}' is internal"
        ))),
        false => Ok(()),
    }
}
