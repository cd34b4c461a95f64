//! Process ids, as Erlang prints them. Commands name connections by them.

use api::node::NodeIdentity;
use broker::id::{QueueId, SessionId};

/// The second part of all ids. It tells starts of an Erlang node apart.
const CREATION: u32 = 1;

pub fn connection(node: &NodeIdentity, session: SessionId) -> String {
    process(&node.name, session.0, 0)
}

pub fn channel(node: &NodeIdentity, session: SessionId, channel: u16) -> String {
    process(&node.name, session.0, channel)
}

pub(super) fn queue(node: &str, queue: QueueId) -> String {
    process(node, queue.0, 0)
}

fn process(node: &str, id: u64, serial: u16) -> String {
    format!("<{node}.{CREATION}.{id}.{serial}>")
}

/// The connection with this id.
pub(crate) fn parse_connection(pid: &str) -> Option<SessionId> {
    let parts = pid.strip_prefix('<')?.strip_suffix('>')?;
    let (rest, _serial) = parts.rsplit_once('.')?;
    let (_node, id) = rest.rsplit_once('.')?;
    Some(SessionId(id.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_found_by_its_process() {
        let session = SessionId(603_372);
        let pid = connection(&NodeIdentity::single(), session);
        assert_eq!(pid, "<rabbit@localhost.1.603372.0>");
        assert_eq!(parse_connection(&pid), Some(session));
        for wrong in ["", "<x>", "603372", "<rabbit@h.1.x.0>"] {
            assert_eq!(parse_connection(wrong), None, "{wrong}");
        }
    }
}
