//! ActiveMQ's scheduler. A message with `AMQ_SCHEDULED_*` properties becomes a [job](broker::schedule) of
//! the broker: it is stored as it was sent, and routed when it is due.
//!
//! [`job`] reads the properties, [`cron`] computes times, [`copies`] makes the messages that consumers
//! get, and [`management`] browses and removes jobs. [`occurrences`] applies destination policies to due
//! messages.
//!
//! Caveat: the front end sees a due message only if a policy needs it. So a topic counts a job once, when
//! it is sent, and does not retain its message.

mod copies;
mod cron;
mod job;
mod management;
mod occurrences;

pub use copies::copy_of_job;
pub use cron::{is_time_zone, local_time, next_cron_time, parse_local_time};
pub(super) use job::ScheduledJob;
pub use job::has_delay;
pub(crate) use management::MANAGEMENT;
pub(super) use management::is_management;

use openwire::primitive::{OpenwireValue, PrimitiveLimits, decode_map};
use openwire::{ExceptionClass, JavaString, Message};

use super::error::OpenwireError;

const DELAY: &str = "AMQ_SCHEDULED_DELAY";
const PERIOD: &str = "AMQ_SCHEDULED_PERIOD";
const REPEAT: &str = "AMQ_SCHEDULED_REPEAT";
const CRON: &str = "AMQ_SCHEDULED_CRON";
const JOB_ID: &str = "scheduledJobId";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SchedulerSettings {
    /// If false, the properties have no effect. Stored jobs still fire.
    pub is_on: bool,
    pub repeats_max: u32,
    /// For cron expressions: a name of the IANA database, or a POSIX rule. Each job keeps its own.
    pub time_zone: String,
}

impl Default for SchedulerSettings {
    fn default() -> SchedulerSettings {
        SchedulerSettings {
            is_on: true,
            repeats_max: 1000,
            time_zone: "UTC".to_owned(),
        }
    }
}

/// The decoded properties of a message.
struct SchedulerProperties(Vec<(JavaString, OpenwireValue)>);

impl SchedulerProperties {
    fn of(message: &Message<'_>) -> Result<SchedulerProperties, OpenwireError> {
        let Some(bytes) = message.marshalled_properties.as_deref() else {
            return Ok(SchedulerProperties(Vec::new()));
        };
        let properties = decode_map(bytes, PrimitiveLimits::default());
        let unreadable = |error| malformed(format!("The properties cannot be read: {error}"));
        properties.map(SchedulerProperties).map_err(unreadable)
    }

    /// Null counts as absent.
    fn value(&self, name: &str) -> Option<&OpenwireValue> {
        let (_, value) = self.0.iter().find(|(key, _)| *key == *name)?;
        (*value != OpenwireValue::Null).then_some(value)
    }

    fn text(&self, name: &str) -> Result<Option<String>, OpenwireError> {
        match self.value(name) {
            None => Ok(None),
            Some(OpenwireValue::String(text)) => Ok(Some(text.to_str().into_owned())),
            Some(_) => Err(malformed(format!("{name} must be a string"))),
        }
    }

    /// An integer of any size, or its digits.
    fn number(&self, name: &str) -> Result<Option<i64>, OpenwireError> {
        let number = match self.value(name) {
            None => return Ok(None),
            Some(OpenwireValue::Byte(number)) => Some(i64::from(*number)),
            Some(OpenwireValue::Short(number)) => Some(i64::from(*number)),
            Some(OpenwireValue::Int(number)) => Some(i64::from(*number)),
            Some(OpenwireValue::Long(number)) => Some(*number),
            Some(OpenwireValue::String(text)) => text.to_str().parse().ok(),
            Some(_) => None,
        };
        let number = number.ok_or_else(|| malformed(format!("{name} must be a whole number")))?;
        Ok(Some(number))
    }
}

fn malformed(text: impl Into<String>) -> OpenwireError {
    OpenwireError::new(ExceptionClass::MessageFormat, text)
}
