//! Opens sessions and producers.

use declarations::activemq::destination::{single, split_composite};
use gateway::access::Action;
use gateway::client_memory::ENTRY_BYTES;
use openwire::{ProducerInfo, SessionInfo};

use super::sessions::OpenwireSessions;
use crate::connection::commands::required;
use crate::connection::memory::producer_bytes;
use crate::consume::consumers::OpenwireConsumers;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::CommandResult;

impl OpenwireSessions {
    pub fn open_session(
        &mut self,
        info: &SessionInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let id = required(&info.session_id, "Session")?;
        scope.cx.admit_memory(scope.session, ENTRY_BYTES)?;
        self.open(id);
        scope.complete(info.base)
    }

    pub fn open_producer(
        &mut self,
        info: ProducerInfo,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let id = required(&info.producer_id, "Producer")?.clone();
        self.check_open(&id.session(), "producer")?;
        let base = info.base;
        if self.producer(&id).is_none() {
            self.check_producer_room()?;
            scope
                .cx
                .admit_memory(scope.session, producer_bytes(&info))?;
            // A producer creates its queue.
            let destination = info.destination.as_ref();
            let parts = destination.and_then(|named| split_composite(named).ok());
            for place in parts.iter().flat_map(|(places, _)| places) {
                scope.client.jms_rights().check_entries(
                    Action::Write,
                    place,
                    "write to",
                    scope.cx,
                )?;
                scope.authorize_first_use(place)?;
            }
            let place = destination.and_then(|named| single(named).ok());
            if let Some(place) = &place {
                // After a failover, a producer may be restored before its temporary destination.
                if !scope.client.info().failover_reconnect {
                    scope.client.jms_rights().check_send(place, scope.cx)?;
                }
                if !place.is_wildcard()
                    && let Some(name) = place.missing_queue(scope.cx.names)
                {
                    return scope.create_queue(&name);
                }
                consumers.register_topic(place, scope);
            }
            consumers.advise_producer(&info, 1, scope);
            let user = scope.client.user_id().map_or("", |user| user);
            self.add_producer(&id, info, user);
        }
        scope.complete(base)
    }
}
