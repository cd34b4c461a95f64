//! Closes the connections that have lost their rights, a share of them in each turn.
//!
//! The others lose their rights at once: the broker stops their deliveries, and the shell closes each before it would
//! pass on any input, event or signal.

use std::sync::Arc;

use broker::id::SessionId;
use broker::work::cost;

use super::{CloseReason, Connection, Service, Signal};
use crate::frontend::Context;
use crate::guard::SessionCommand;

/// The [`CloseReason`]s that can concern thousands of connections at once.
#[derive(Clone)]
pub(super) enum Eviction {
    LockedOut(Arc<str>, &'static str),
    VhostDeleted,
    Expired,
}

impl Eviction {
    pub fn begin(self, service: &mut impl Service, all: &[SessionId], cx: &mut Context<'_>) {
        for &session in all {
            if !cx.is_turn_over() {
                self.close(service, session, cx);
                continue;
            }
            let connection = service.shell().get(session);
            if connection.is_some_and(|it| it.consumer_reports().next().is_some()) {
                cx.commands.push(session, SessionCommand::Pause);
            }
            service
                .shell_mut()
                .indexes
                .evicted
                .insert(session, self.clone());
        }
        service.follow_up(cx);
    }

    fn close(&self, service: &mut impl Service, session: SessionId, cx: &mut Context<'_>) {
        let reason = match self {
            Eviction::LockedOut(user, state) => CloseReason::LockedOut { user, state },
            Eviction::VhostDeleted => CloseReason::VhostDeleted,
            Eviction::Expired => CloseReason::Expired,
        };
        cx.topology.work().charge(cost::WRITE);
        service.on_signal(session, Signal::Close(reason), cx);
    }
}

/// Closes the next share of the evicted connections. The follow-up must come next.
pub(super) fn close_some(service: &mut impl Service, cx: &mut Context<'_>) {
    let work = cx.topology.work();
    let share = work.share();
    while !work.has_used(share)
        && let Some((session, eviction)) = service.shell_mut().indexes.evicted.pop_first()
    {
        eviction.close(service, session, cx);
    }
}

/// Must precede each call of a connection.
#[inline]
pub(super) fn close_if_evicted(service: &mut impl Service, id: SessionId, cx: &mut Context<'_>) {
    if !service.shell().indexes.evicted.is_empty() {
        close_early(service, id, cx);
    }
}

#[cold]
fn close_early(service: &mut impl Service, session: SessionId, cx: &mut Context<'_>) {
    if let Some(eviction) = service.shell_mut().indexes.evicted.remove(&session) {
        eviction.close(service, session, cx);
    }
}
