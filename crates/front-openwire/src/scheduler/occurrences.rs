//! Gives the message of a due job the effects that a send has by its destination's policy: it is kept for
//! retroactive consumers, is advised, and counts for the memory limit.

use broker::command_batch::Command;
use broker::schedule::JobOccurrence;
use declarations::activemq::destination::DestinationName;
use gateway::guard::{Exception, SendPermit, job_guard};
use openwire::decode_canonical;

use crate::connection::OpenwireScope;
use crate::destination::retained_messages::RetainAction;
use crate::policy::housekeeping::{HOUSEKEEPING_SESSION, HousekeepingToken};
use crate::produce::send::PreparedMessage;

impl OpenwireScope<'_, '_> {
    /// Must be called when a lead begins, before overdue jobs fire.
    pub(crate) fn watch_jobs(&mut self) {
        let guard = job_guard(self.shared.settings.activemq.authorization.clone());
        let guard = Exception::Housekeeping.permit(Command::GuardJobs(guard));
        self.cx.commands.push(HOUSEKEEPING_SESSION, guard);
        if self.shared.policy_steps.publishing {
            let watch = Command::WatchJobs {
                token: HousekeepingToken::Nothing.token(),
                namespace: self.cx.names.namespace(),
            };
            self.cx
                .commands
                .push(HOUSEKEEPING_SESSION, Exception::Housekeeping.permit(watch));
        }
    }

    /// All jobs have one share of the recovery buffers.
    pub(crate) fn job_occurred(&mut self, occurrence: JobOccurrence) {
        let is_routed = occurrence.is_routed;
        let Some(sent) = sent_message(occurrence) else {
            return;
        };
        for advisory in
            self.apply_sent_policy(&sent, &sent.destination, Some(&"".into()), is_routed)
        {
            self.advise(&advisory);
        }
    }
}

fn sent_message(occurrence: JobOccurrence) -> Option<PreparedMessage> {
    let message = decode_canonical(&occurrence.message.native).ok()?;
    // A temporary topic is an address.
    let name = match &*occurrence.key {
        "" => &*occurrence.address,
        key => key,
    };
    let destination = DestinationName::new(message.destination.as_ref()?.kind, name);
    let (persistent, priority) = (message.persistent, message.priority.clamp(0, 9) as u8);
    drop(message);
    let body = occurrence.message.body;
    Some(PreparedMessage {
        destination,
        permit: SendPermit::NOWHERE,
        further_parts: Vec::new(),
        record: occurrence.message.native,
        body: body.start as usize..body.end as usize,
        persistent,
        priority,
        expires: occurrence.expires,
        producer: None,
        group: None,
        message_group: None,
        retain: RetainAction::Nothing,
        job: None,
    })
}
