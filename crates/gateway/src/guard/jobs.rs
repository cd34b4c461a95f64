//! The rights for the jobs of ActiveMQ's scheduler. They are those for the destination of the job.

use std::sync::Arc;

use broker::record::Envelope;
use broker::schedule::{JobGuard, JobUser, Schedule};
use broker::topology::{Topology, TopologyScope};
use declarations::activemq::names::TOPICS;
use declarations::activemq::object::JmsObject;

use super::{AuthorizationEntry, Rights, StoredRights};
use crate::access::{Action, User, UserKind};

/// The logins of a [`JobUser`]. They are stored, so they must not change.
const STORED: &str = "";
/// An administrator on a connection to which ActiveMQ's authorization does not apply, as those of the HTTP API.
const OPERATOR: &str = "operator";
/// A client that was admitted without a stored user. Its tags follow, one in a line.
const ANONYMOUS: &str = "anonymous\n";

impl Rights {
    /// The user as a job stores it. `None` for a network connector, which the configuration has made.
    pub fn job_user(&self, topology: &Topology) -> Option<JobUser<Box<str>>> {
        let user = self.user()?;
        let is_administrator = user.tags.iter().any(|tag| &**tag == "administrator");
        let login = match user.kind {
            UserKind::Connector => return None,
            UserKind::Stored if topology.user(&user.name).is_some() => {
                match is_administrator && !self.has_entries() {
                    true => OPERATOR.into(),
                    false => STORED.into(),
                }
            }
            UserKind::Stored | UserKind::Anonymous => {
                format!("{ANONYMOUS}{}", user.tags.join("\n")).into()
            }
        };
        let name = Box::from(&*user.name);
        Some(JobUser { name, login })
    }
}

/// `entries` are those of ActiveMQ's authorization.
pub fn job_guard(entries: Option<Arc<[AuthorizationEntry]>>) -> JobGuard {
    JobGuard(Arc::new(move |names, user, action, job| {
        let rights = rights_of(names, user);
        let is_exempt = user.login == OPERATOR && rights.is_administrator();
        rights.permits_job(action, job, entries.as_ref().filter(|_| !is_exempt))
    }))
}

fn rights_of<'t>(names: TopologyScope<'t>, user: JobUser<&str>) -> StoredRights<'t> {
    let Some(tags) = user.login.strip_prefix(ANONYMOUS) else {
        return StoredRights::of(names, user.name);
    };
    let user = User {
        name: user.name.into(),
        tags: tags.lines().map(Box::from).collect(),
        kind: UserKind::Anonymous,
    };
    StoredRights::of_user(names, user)
}

impl StoredRights<'_> {
    /// Whether the user may do this with the destination of a job. Writing may create its queue.
    pub fn permits_job(
        &self,
        action: Action,
        job: &Envelope<'_>,
        entries: Option<&Arc<[AuthorizationEntry]>>,
    ) -> bool {
        let schedule = Schedule::of(job).unwrap_or_default();
        let object = match (job.address, schedule.is_temporary) {
            ("", true) => JmsObject::TemporaryQueue(job.key),
            ("", false) => JmsObject::Queue(job.key),
            (address, true) => JmsObject::TemporaryTopic(address),
            (TOPICS, false) => JmsObject::Topic(job.key),
            (address, false) => JmsObject::Exchange {
                name: address.into(),
                key: job.key.into(),
            },
        };
        // A temporary destination needs no permission, and the sender knows its own message.
        let is_own = schedule
            .sender
            .is_some_and(|it| it.name == self.user_name());
        if action == Action::Read && schedule.is_temporary && is_own {
            return self.is_admitted();
        }
        // A job for STOMP's name of the default exchange has the same address and key as one for a reply queue.
        let by_exchange = JmsObject::Exchange {
            name: job.address.into(),
            key: job.key.into(),
        };
        if action == Action::Write
            && matches!(object, JmsObject::Queue(_))
            && !schedule.creates_queue
            && self.permits_jms(action, &by_exchange, entries)
        {
            return true;
        }
        let is_missing = schedule.creates_queue && self.names.queue(job.key).is_none();
        let creates = action == Action::Write && is_missing;
        self.permits_jms(action, &object, entries)
            && (!creates || self.entries_permit(Action::Configure, &object, entries))
    }
}
