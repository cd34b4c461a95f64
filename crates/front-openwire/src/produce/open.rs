//! Opens sessions and producers.

use declarations::activemq::destination::{single, split_composite};
use declarations::activemq::error::OpenwireError;
use gateway::access::Action;
use openwire::{ProducerInfo, SessionInfo};

use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};

impl OpenwireConnection {
    pub fn open_session(
        &mut self,
        info: &SessionInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let id = info.session_id.as_ref();
        let id = id.ok_or_else(|| OpenwireError::jms("Session ID is null"))?;
        self.sessions.open(id)?;
        self.respond(info.base, scope);
        Ok(CommandProgress::Done)
    }

    pub fn open_producer(
        &mut self,
        info: ProducerInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let id = info.producer_id.clone();
        let id = id.ok_or_else(|| OpenwireError::jms("Producer ID is null"))?;
        self.sessions.check_open(&id.session(), "producer")?;
        let base = info.base;
        if self.sessions.producer(&id).is_none() {
            self.sessions.check_producer_room()?;
            // A producer creates its queue.
            let destination = info.destination.as_ref();
            let parts = destination.and_then(|named| split_composite(named).ok());
            for place in parts.iter().flat_map(|(places, _)| places) {
                self.client
                    .check_entries(Action::Write, place, "write to")?;
                self.authorize_first_use(place, scope)?;
            }
            let place = destination.and_then(|named| single(named).ok());
            if let Some(place) = &place {
                // After a failover, a producer may be restored before its temporary destination.
                if !self.client.info().failover_reconnect {
                    self.check_send(place, scope.cx)?;
                }
                if !place.is_wildcard()
                    && let Some(name) = place.missing_queue(scope.cx.names)
                {
                    self.create_queue(&name, scope)?;
                    return Ok(CommandProgress::Retry);
                }
                self.register_topic(place, scope);
            }
            self.advise_producer(&info, 1, scope);
            let user = self.client.user_name().map_or("", |user| user);
            self.sessions.add_producer(&id, info, user);
        }
        self.respond(base, scope);
        Ok(CommandProgress::Done)
    }
}
