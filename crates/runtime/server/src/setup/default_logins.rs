//! On a server that is set up like RabbitMQ, the other default logins end with `guest`.
//!
//! RabbitMQ has one default login, and its clients without a login are that user. So its operators secure a server by
//! deleting `guest` or changing its password. Troika also has ActiveMQ's `admin`, and anonymous clients on loopback.
//! It then deletes the first, and logs a mark that refuses the second. The mark outlasts RabbitMQ's files and
//! variables, and reaches all members of a cluster.
//!
//! Networks that `access.anonymous_networks` names are no default, and remove the mark.

use broker::node::MACHINE_VERSION_THIRD;
use broker::topology::{Topology, TopologyChange};
use config::{ServerConfig, password};

use crate::mailbox::{ControlHandle, LoopEnded, LoopView, WithView};
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::node_config::in_default;
use crate::setup::users::{ADMINISTRATOR, is_built_in};

pub(super) const GUEST: &str = "guest";
pub(super) const ADMIN: &str = "admin";
/// A reserved parameter.
pub(crate) const MARK: &str = "\0users/secured";

/// What the configuration says about the default logins.
#[derive(Clone, Copy)]
pub(super) struct DefaultLogins {
    end_with_guest: bool,
    has_own_networks: bool,
}

/// Whether clients need credentials where the defaults would admit them without.
pub fn is_secured(topology: &Topology) -> bool {
    topology.parameter(MARK).is_some()
}

/// Whether `guest` logs in with its default password. A slow hash is that of a password that somebody has chosen.
pub(super) fn has_open_guest(topology: &Topology) -> bool {
    topology.user(GUEST).is_some_and(|guest| {
        !guest.is_disabled
            && !password::is_slow(&guest.password_hash)
            && password::verify(GUEST.as_bytes(), &guest.password_hash)
    })
}

/// Runs a command that changes users, and then ends the default logins if it has ended `guest`.
pub fn after_command<T, E: From<LoopEnded>>(
    mut handle: &ControlHandle,
    command: impl FnOnce() -> Result<T, E>,
) -> Result<T, E> {
    let (logins, had_guest) = handle.ask(WithView(|view: &mut LoopView<'_>| {
        let topology = view.event_loop.engine.topology();
        (DefaultLogins::of(view.config), has_open_guest(topology))
    }))?;
    let result = command();
    if logins.end_with_guest {
        let changes = logins.changes(&handle.take_topology()?, had_guest);
        if !changes.is_empty() {
            for refusal in handle
                .apply(in_default(changes))?
                .into_iter()
                .filter_map(Result::err)
            {
                tracing::error!("the default logins have not ended with guest: {refusal}");
            }
        }
    }
    result
}

impl DefaultLogins {
    pub fn of(config: &ServerConfig) -> DefaultLogins {
        let mut users = config.users.iter();
        let networks = config.access.anonymous_networks.as_ref();
        DefaultLogins {
            end_with_guest: config.stands_in_for_rabbitmq()
                || users.any(|user| user.initial && user.password.is_some()),
            has_own_networks: networks.is_some_and(|networks| !networks.is_empty()),
        }
    }

    /// `had_guest`: a command has just ended `guest`. Otherwise its operators may have used `admin` ever since, so that
    /// stays while it is the only administrator.
    pub fn changes(self, topology: &Topology, had_guest: bool) -> Vec<TopologyChange> {
        let mut changes = Vec::new();
        let has_ended = self.end_with_guest && !has_open_guest(topology);
        if has_ended && has_admin(topology) && (had_guest || has_own_administrator(topology)) {
            changes.push(TopologyChange::DeleteUser { name: ADMIN.into() });
        }
        let is_new = topology
            .user(GUEST)
            .is_some_and(|it| is_built_in(it) && !it.is_disabled);
        let (name, value) = (MARK.into(), "true".into());
        let can_mark = topology.require_version(MACHINE_VERSION_THIRD, "the mark");
        if self.has_own_networks || is_new {
            changes
                .extend(is_secured(topology).then_some(TopologyChange::DeleteParameter { name }));
        } else if has_ended && !is_secured(topology) && can_mark.is_ok() {
            changes.push(TopologyChange::SetParameter { name, value });
        }
        changes
    }

    /// For a server on which `admin` has outlasted `guest`.
    pub fn warning(self, topology: &Topology) -> Option<String> {
        let stays = self.end_with_guest && !has_open_guest(topology) && has_admin(topology);
        (stays && !has_own_administrator(topology)).then(|| {
            "user admin keeps its default password until another user has the tag administrator"
                .into()
        })
    }
}

fn has_admin(topology: &Topology) -> bool {
    topology.user(ADMIN).is_some_and(|admin| is_built_in(admin))
}

fn has_own_administrator(topology: &Topology) -> bool {
    topology.users().any(|user| {
        *user.name != *ADMIN
            && !user.is_disabled
            && !user.password_hash.is_empty()
            && user.tags.iter().any(|tag| **tag == *ADMINISTRATOR)
    })
}
