//! Gives the message of a due job the effects that a send has by its destination's policy: it is kept for
//! retroactive consumers, is advised, and counts for the memory limit.

use std::sync::Arc;

use broker::command_batch::Command;
use broker::id::Millis;
use broker::schedule::JobOccurrence;
use declarations::activemq::destination::DestinationName;
use gateway::frontend::Context;
use gateway::guard::job_guard;
use openwire::decode_canonical;

use crate::advisory::Advisory;
use crate::advisory::messages::RoutedJmsMessage;
use crate::housekeeping::{HousekeepingToken, ask};
use crate::state::JmsState;

impl JmsState {
    /// Must be called when a lead begins, before overdue jobs fire.
    pub(crate) fn watch_jobs(&self, cx: &mut Context<'_>) {
        let guard = job_guard(self.settings.authorization.clone());
        ask(Command::GuardJobs(guard), cx);
        if self.policy_steps.publishing {
            let watch = Command::WatchJobs {
                token: HousekeepingToken::Nothing.token(cx),
            };
            ask(watch, cx);
        }
    }

    /// All jobs have one share of the recovery buffers.
    pub(crate) fn job_occurred(
        &mut self,
        job: &JobOccurrence,
        now: Millis,
    ) -> Option<Vec<Advisory>> {
        let message = decode_canonical(&job.message.native).ok()?;
        // A temporary topic is an address.
        let name = match &*job.key {
            "" => &*job.address,
            key => key,
        };
        let place = &DestinationName::new(message.destination.as_ref()?.kind, name);
        let sent = RoutedJmsMessage {
            place,
            record: &job.message.native,
            named: place,
            body_bytes: job.message.body.len(),
            persistent: message.persistent,
            expires: job.expires,
            sender: &Arc::default(),
            is_routed: job.is_routed,
        };
        Some(self.apply_sent_policy(&sent, now))
    }
}
