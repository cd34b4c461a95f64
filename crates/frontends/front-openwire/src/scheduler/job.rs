//! Stores a message with `AMQ_SCHEDULED_*` properties as a job.

use broker::command_batch::{Destination, IfDeleted, ProducerSequence, PublishCommand};
use broker::id::Token;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use jms::{JobSender, ScheduledJob, is_marked, set_first_time};
use openwire::Message;

use super::malformed;
use crate::produce::prepared::PreparedMessage;
use crate::wire::scope::OpenwireScope;

/// `None` for a message that is sent at once. `copy` counts the parts of a composite destination.
#[inline]
pub(crate) fn job_of(
    message: &Message<'_>,
    place: &DestinationName,
    copy: usize,
    scope: &mut OpenwireScope<'_, '_>,
) -> Result<Option<Box<ScheduledJob>>, OpenwireError> {
    let mut sender = JobSender {
        rights: scope.client.rights(),
        settings: &scope.jms.settings.scheduler,
        cx: scope.cx,
    };
    match ScheduledJob::of(message, place, copy, &mut sender)? {
        Some(_) if is_marked(message, place) => {
            Err(malformed("A scheduled message cannot be retained"))
        }
        job => Ok(job),
    }
}

impl PreparedMessage {
    /// Stores a message until it is due, for this address and key.
    pub(crate) fn publish_job(
        &self,
        job: &ScheduledJob,
        (address, key): (&str, &str),
        token: Option<Token>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let mut envelope = self.envelope((address, key), scope.cx);
        envelope.schedule = Some(&job.schedule);
        let due = set_first_time(&mut envelope).expect("it has a schedule");
        let producer = self.producer.as_ref();
        let publish = PublishCommand {
            token,
            envelope: &envelope,
            destinations: &[Destination::Timer(due)],
            tag_hash: 0,
            producer: producer.map(|(name, sequence)| ProducerSequence {
                name,
                sequence: *sequence,
            }),
            if_deleted: IfDeleted::Notify,
        };
        scope.cx.count_publish(scope.session, 1, self.record.len());
        let commands = &mut scope.cx.commands;
        commands.publish(scope.session, self.permit, publish, &[&self.record]);
    }
}
