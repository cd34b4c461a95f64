//! The rights for the jobs of ActiveMQ's scheduler. They are those for the destination of the job.

use std::sync::Arc;

use broker::record::Envelope;
use broker::schedule::{JobGuard, JobUser, Schedule};
use broker::topology::{Topology, TopologyScope, is_outside_user};
use declarations::activemq::names::TOPICS;
use declarations::activemq::object::JmsObject;

use super::{AuthorizationEntry, Rights, StoredRights};
use crate::access::{ADMINISTRATOR, Action, Grants, OutsideLogin, RightsSource, User, UserKind};

/// The logins of a [`JobUser`]. They are stored, so they must not change.
const STORED: &str = "";
/// An administrator on a connection to which ActiveMQ's authorization does not apply, as those of the HTTP API.
const OPERATOR: &str = "operator";
/// A client that was admitted without a stored user. Its tags follow, one in a line.
const ANONYMOUS: &str = "anonymous\n";
/// A user whose rights came from outside, and have ended with its login. Its tags follow. It has had the right to send
/// its own jobs, and has none for those of others.
const OUTSIDE: &str = "outside\n";
/// The same as [`OPERATOR`] for such a user.
const OUTSIDE_OPERATOR: &str = "outside operator\n";

impl Rights {
    /// The user as a job stores it. `None` for a network connector, which the configuration has made.
    pub fn job_user(&self, topology: &Topology) -> Option<JobUser<Box<str>>> {
        let user = self.user()?;
        let is_administrator = user.has_tag(ADMINISTRATOR);
        let login = match user.kind {
            UserKind::Connector => return None,
            _ if !user.has_stored_rights() => match is_administrator && !self.has_entries() {
                true => OUTSIDE_OPERATOR.into(),
                false => format!("{OUTSIDE}{}", user.tags.join("\n")).into(),
            },
            UserKind::Stored if topology.user(user.id()).is_some() => {
                match is_administrator && !self.has_entries() {
                    true => OPERATOR.into(),
                    false => STORED.into(),
                }
            }
            UserKind::Stored | UserKind::Anonymous | UserKind::Outside => {
                format!("{ANONYMOUS}{}", user.tags.join("\n")).into()
            }
        };
        let name = Box::from(&**user.id());
        Some(JobUser { name, login })
    }
}

/// `entries` are those of ActiveMQ's authorization.
pub fn job_guard(entries: Option<Arc<[AuthorizationEntry]>>) -> JobGuard {
    JobGuard(Arc::new(move |names, user, action, job| {
        if user.login == OUTSIDE_OPERATOR {
            return !is_locked_out(names, user.name);
        }
        let sender = || Schedule::of(job).and_then(|it| it.sender);
        let is_own = || sender().is_some_and(|it| it.name == user.name);
        if user.login.starts_with(OUTSIDE) && (!is_own() || is_locked_out(names, user.name)) {
            return false;
        }
        let rights = rights_of(names, user);
        let is_exempt = user.login == OPERATOR && rights.is_administrator();
        rights.permits_job(action, job, entries.as_ref().filter(|_| !is_exempt))
    }))
}

/// A stored user can have had its rights from outside, too.
fn is_locked_out(names: TopologyScope<'_>, id: &str) -> bool {
    !is_outside_user(id) && names.topology().user(id).is_none_or(|it| it.is_disabled)
}

fn rights_of<'t>(names: TopologyScope<'t>, user: JobUser<&str>) -> StoredRights<'t> {
    if let Some(tags) = user.login.strip_prefix(OUTSIDE) {
        let login = OutsideLogin {
            backend: Arc::default(),
            tags: tags.lines().map(Box::from).collect(),
            rights: RightsSource::Granted(Grants::everything()),
            expires: None,
        };
        return StoredRights::of_user(names, User::resumed(user.name, login));
    }
    let Some(tags) = user.login.strip_prefix(ANONYMOUS) else {
        return StoredRights::of(names, user.name);
    };
    let tags = tags.lines().map(Box::from).collect();
    let user = User::new(user.name.into(), UserKind::Anonymous, tags);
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
            .is_some_and(|it| *it.name == **self.user().id());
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
