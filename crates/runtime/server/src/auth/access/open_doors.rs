//! Ends the connections without credentials when the rule that has admitted them ends.
//!
//! Caveat: a client that only a white list or an invitation of web pages admits is also disconnected when these rules
//! change. It can connect again.

use broker::topology::Topology;
use config::trust::Trust;
use gateway::access::ANONYMOUS;

use super::{AccessRules, Anonymous};
use crate::reactor::ServerEventLoop;
use crate::setup::default_logins::{is_activemq_secured, is_secured};

const REASON: &str = "clients need credentials now";

/// All that decides who needs no credentials.
pub(crate) struct OpenDoors {
    anonymous: Anonymous,
    trust: Trust,
    marks: [bool; 2],
}

impl OpenDoors {
    /// Once per turn. Looks at the connections only after a change of the rules.
    pub fn keep(event_loop: &mut ServerEventLoop) {
        if !OpenDoors::have_changed(&mut event_loop.access, event_loop.engine.topology()) {
            return;
        }
        let connections = &mut event_loop.connections;
        let slots = connections.slots();
        let client = |slot| connections.at(slot).map(|it| (it.session, it.peer));
        let clients = Vec::from_iter(slots.filter_map(client));
        event_loop.for_each_frontend(|frontend, cx| {
            for (session, peer) in &clients {
                let user = frontend.user_of(*session);
                if user.is_some_and(|it| **it == *ANONYMOUS)
                    && !cx.access.admits_without_credentials(peer)
                {
                    frontend.disconnect(*session, REASON, cx);
                }
            }
        });
    }

    fn have_changed(rules: &mut AccessRules, topology: &Topology) -> bool {
        let marks = [is_secured(topology), is_activemq_secured(topology)];
        let is_same = |known: &OpenDoors| {
            known.marks == marks
                && known.anonymous == rules.anonymous
                && rules.remote.with_trust(|trust| known.trust == *trust)
        };
        if rules.open_doors.as_ref().is_some_and(is_same) {
            return false;
        }
        rules.open_doors = Some(OpenDoors {
            anonymous: rules.anonymous.clone(),
            trust: rules.remote.with_trust(Trust::clone),
            marks,
        });
        true
    }
}
