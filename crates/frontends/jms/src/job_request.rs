//! A message to `ActiveMQ.Scheduler.Management`, which browses or removes jobs.

use broker::command_batch::Command;
use broker::id::{Millis, Token};
use broker::schedule::{DelayedAction, DelayedSelection, JobListing};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::MANAGEMENT;
use formats::openwire::job_properties::{JOB_ID, SchedulerProperties};
use gateway::frontend::Context;
use gateway::guard::Rights;
use openwire::{ExceptionClass, Message, encode_canonical};

const ACTION: &str = "AMQ_SCHEDULER_ACTION";
const START_TIME: &str = "ACTION_START_TIME";
const END_TIME: &str = "ACTION_END_TIME";

/// As in ActiveMQ, any name that begins with it counts, in any case.
#[inline]
pub fn is_management(place: &DestinationName) -> bool {
    let start = place.shown_name().as_bytes().get(..MANAGEMENT.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(MANAGEMENT.as_bytes()))
}

/// It selects only the jobs for which its user has a right.
pub struct JobRequest {
    selection: DelayedSelection,
    action: DelayedAction,
}

impl JobRequest {
    /// Whether a message asks for a listing, which needs a destination for the replies.
    pub fn is_listing(message: &Message<'_>) -> Result<bool, OpenwireError> {
        let properties = SchedulerProperties::of(message)?;
        Ok(properties.text(ACTION)?.as_deref() == Some("BROWSE"))
    }

    /// The caller has checked that `reply` exists, and that the client may send to it.
    pub fn of(
        message: &Message<'_>,
        reply: Option<&DestinationName>,
        rights: &Rights,
        cx: &mut Context<'_>,
    ) -> Result<JobRequest, OpenwireError> {
        let properties = SchedulerProperties::of(message)?;
        let mut selection = DelayedSelection {
            only_jobs: true,
            namespace: Some(cx.names.namespace()),
            user: rights.job_user(cx.topology),
            ..DelayedSelection::default()
        };
        let action = properties.text(ACTION)?;
        let action = match action.as_deref().unwrap_or_default() {
            "BROWSE" => {
                let missing = || OpenwireError::invalid_destination("BROWSE needs JMSReplyTo");
                DelayedAction::List(listing(reply.ok_or_else(missing)?, (cx.entropy)())?)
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
            let time = |ms: i64| Millis(ms.max(0).cast_unsigned()).plus(cx.ahead_ms);
            selection.due = Some(start.map_or(Millis(0), time)..=time(end.unwrap_or(i64::MAX)));
        }
        Ok(JobRequest { selection, action })
    }

    pub fn command(self, token: Token) -> Command {
        Command::ScanDelayed {
            token,
            selection: Box::new(self.selection),
            action: Box::new(self.action),
        }
    }
}

fn malformed(text: impl Into<String>) -> OpenwireError {
    OpenwireError::new(ExceptionClass::MessageFormat, text)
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
