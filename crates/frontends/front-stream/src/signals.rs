//! What the shell reads of a connection, and how the connection reacts to its signals.

use std::sync::Arc;

use broker::id::NamespaceId;
use gateway::access::User;
use gateway::client_memory::{BufferedBytes, ENTRY_BYTES};
use gateway::clock::SteadyTime;
use gateway::report::ConsumerReport;
use gateway::shell::{CloseReason, Connection, Signal};

use crate::connection::{StreamConnection, StreamPhase};
use crate::input::StreamWait;
use crate::shared::StreamScope;

impl StreamConnection {
    #[inline]
    pub fn signal(&mut self, signal: Signal<'_>, scope: &mut StreamScope<'_, '_>) {
        match signal {
            Signal::ShowedLife if self.is_open() => self.last_input = scope.cx.steady_now(),
            Signal::LoginFinished(result) => self.login_finished(result, scope),
            Signal::RightsDecided => self.end_wait(&StreamWait::Rights),
            Signal::RightsChanged => self.review_rights(scope),
            Signal::Timer => self.on_timer(scope),
            Signal::BatchEnd => self.finish(scope),
            Signal::Unblocked => self.end_wait(&StreamWait::Alarm),
            Signal::Close(CloseReason::LockedOut { user, state }) => {
                self.close(&format!("user \"{user}\" is {state}"), scope);
            }
            Signal::Close(reason) => self.close(&reason.to_string(), scope),
            Signal::Closed if !self.has_ended() => self.end(scope),
            Signal::ShowedLife | Signal::Closed => {}
        }
    }
}

impl Connection for StreamConnection {
    fn namespace(&self) -> Option<NamespaceId> {
        Some(self.namespace)
    }

    fn user(&self) -> Option<&Arc<str>> {
        self.rights.user().map(User::id)
    }

    fn timer(&self) -> Option<SteadyTime> {
        self.timer
    }

    fn buffered_bytes(&self) -> BufferedBytes {
        BufferedBytes {
            unfinished: 0,
            kept: self.unfinished.as_ref().map_or(0, |it| it.held_bytes())
                + self.unconfirmed.ids.len() * size_of::<u64>(),
        }
    }

    fn state_bytes(&self) -> usize {
        let properties = self.subscriptions.values().flat_map(|it| &it.properties);
        let properties = properties.map(|(key, value)| key.len() + value.len() + ENTRY_BYTES);
        let parts = self.publishers.len() + self.subscriptions.len();
        self.terms.client_properties.len() + parts * 8 * ENTRY_BYTES + properties.sum::<usize>()
    }

    fn has_work(&self) -> bool {
        self.has_work
    }

    fn is_blocked(&self) -> bool {
        self.wait == Some(StreamWait::Alarm)
    }

    fn lingers(&self) -> bool {
        self.phase != StreamPhase::Ended
    }

    fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> {
        self.subscription_reports().map(|it| it.as_consumer())
    }
}
