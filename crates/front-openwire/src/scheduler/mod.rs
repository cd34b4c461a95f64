//! ActiveMQ's scheduler. A message with `AMQ_SCHEDULED_*` properties becomes a [job](broker::schedule) of
//! the broker: it is stored as it was sent, and routed when it is due.
//!
//! [`job`] makes a job of the properties, [`formats::openwire::job_copies`] makes the messages that consumers
//! get, and [`management`] browses and removes jobs. [`occurrences`] applies destination policies to due
//! messages.
//!
//! Caveat: the front end sees a due message only if a policy needs it. So a topic counts a job once, when
//! it is sent, and does not retain its message.

mod job;
mod management;
mod occurrences;

pub(super) use job::ScheduledJob;
pub(super) use management::is_management;

use declarations::activemq::error::OpenwireError;
use openwire::ExceptionClass;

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

fn malformed(text: impl Into<String>) -> OpenwireError {
    OpenwireError::new(ExceptionClass::MessageFormat, text)
}
