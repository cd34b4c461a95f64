//! The destination `ActiveMQ.Scheduler.Management`: a message to it browses or removes jobs.
//!
//! A request takes effect at once, also in a transaction. The next commands of its connection wait for it.

use broker::command_batch::Command;
use broker::id::Millis;
use broker::schedule::{DelayedAction, DelayedSelection, JobListing};
use declarations::activemq::destination::{DestinationName, single};
use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::MANAGEMENT;
use formats::openwire::job_properties::{JOB_ID, SchedulerProperties};
use gateway::access::Action;
use openwire::{DestinationKind, Message, encode_canonical};

use super::malformed;
use crate::produce::sessions::OpenwireSessions;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::{CommandProgress, CommandResult};

const ACTION: &str = "AMQ_SCHEDULER_ACTION";
const START_TIME: &str = "ACTION_START_TIME";
const END_TIME: &str = "ACTION_END_TIME";

/// As in ActiveMQ, any name that begins with it counts, in any case.
#[inline]
pub(crate) fn is_management(place: &DestinationName) -> bool {
    let start = place.shown_name().as_bytes().get(..MANAGEMENT.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(MANAGEMENT.as_bytes()))
}

impl OpenwireSessions {
    /// A request needs the permissions to write to and to configure the topic itself, whatever name the client has
    /// used. The broker then selects only the jobs for which the user has a right.
    pub(crate) fn manage_jobs(
        &mut self,
        message: &Message<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let place = &DestinationName::new(DestinationKind::Topic, MANAGEMENT);
        scope.client.check_send(place, scope.cx)?;
        scope
            .client
            .authorize(Action::Configure, place, "manage", scope.cx)?;
        let properties = SchedulerProperties::of(message)?;
        let mut selection = DelayedSelection {
            only_jobs: true,
            namespace: Some(scope.cx.names.namespace()),
            user: scope.client.rights().job_user(scope.cx.topology),
            ..DelayedSelection::default()
        };
        let action = properties.text(ACTION)?;
        let action = match action.as_deref().unwrap_or_default() {
            "BROWSE" => {
                let reply_to = message
                    .reply_to
                    .as_ref()
                    .ok_or_else(|| OpenwireError::invalid_destination("BROWSE needs JMSReplyTo"))?;
                let reply = single(reply_to)?;
                scope.client.check_send(&reply, scope.cx)?;
                scope.authorize_first_use(&reply)?;
                if let Some(name) = reply.missing_queue(scope.cx.names) {
                    return scope.create_queue(&name);
                }
                DelayedAction::List(listing(&reply, (scope.cx.entropy)())?)
            }
            "REMOVE" => {
                let job = properties.text(JOB_ID)?;
                let job = job.ok_or_else(|| malformed(format!("REMOVE needs {JOB_ID}")))?;
                selection.job = Some(job.into());
                DelayedAction::Cancel
            }
            "REMOVEALL" => DelayedAction::Cancel,
            _ => {
                return Err(malformed(format!(
                    "{ACTION} must be BROWSE, REMOVE or REMOVEALL"
                )));
            }
        };
        let (start, end) = (properties.number(START_TIME)?, properties.number(END_TIME)?);
        if selection.job.is_none() && (start.is_some() || end.is_some()) {
            let time = |ms: i64| Millis(ms.max(0).cast_unsigned()).plus(scope.cx.ahead_ms);
            selection.due = Some(start.map_or(Millis(0), time)..=time(end.unwrap_or(i64::MAX)));
        }
        let number = OpenwireToken::number_of(message.base);
        let command = |token| Command::ScanDelayed {
            token,
            selection: Box::new(selection),
            action: Box::new(action),
        };
        scope.ask_and_wait((OpenwireToken::Jobs, number), command)?;
        self.acknowledge_window(message, scope);
        Ok(CommandProgress::Done)
    }
}

/// The request of a listing is a message with the destination of the copies, and the beginning of their ids.
fn listing(reply: &DestinationName, random: u64) -> Result<JobListing, OpenwireError> {
    let message = Message {
        reply_to: Some(reply.destination()),
        correlation_id: Some(format!("ID:jobs-{random:016x}").into()),
        ..Message::default()
    };
    let mut request = Vec::new();
    encode_canonical(&message, &mut request).map_err(|error| malformed(error.to_string()))?;
    let object = reply.object();
    let (address, key) = object.route();
    Ok(JobListing {
        address: address.into(),
        key: key.into(),
        request: request.into(),
    })
}
