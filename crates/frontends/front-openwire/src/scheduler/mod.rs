//! ActiveMQ's scheduler. A message with `AMQ_SCHEDULED_*` properties becomes a [job](broker::schedule) of
//! the broker: it is stored as it was sent, and routed when it is due.
//!
//! [`jms::ScheduledJob`] makes a job of the properties, [`formats::openwire::job_copies`] makes the messages that
//! consumers get, and [`management`] browses and removes jobs. The crate `jms` applies destination policies to due
//! messages.
//!
//! Caveat: the front end sees a due message only if a policy needs it. So a topic counts a job once, when
//! it is sent, and does not retain its message.

mod job;
mod management;

pub(super) use job::job_of;

use declarations::activemq::error::OpenwireError;
use openwire::ExceptionClass;

fn malformed(text: impl Into<String>) -> OpenwireError {
    OpenwireError::new(ExceptionClass::MessageFormat, text)
}
