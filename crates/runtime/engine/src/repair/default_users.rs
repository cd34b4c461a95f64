//! Keeps a repair from bringing back the default users and their well-known passwords.
//!
//! A server creates them if its topology has never had a user, and the first log entries may still have them. Without
//! a checkpoint, nothing shows whether an operator has deleted them since. So the repair deletes them.

use broker::id::{Index, Millis};
use broker::node::Node;
use broker::shard_state::Fact;
use broker::topology::TopologyFact;
use store::Salvage;

use crate::EngineError;

const NAMES: [&str; 2] = ["guest", "admin"];
/// The server's note of the configured users that it has created. With it, a lost one would count as deleted.
const CONFIGURED: &str = "\0users/configured";

pub(super) const NOTE: &str = "STORED USERS MAY BE LOST, like all else that only a checkpoint had. \
    The users \"guest\" and \"admin\" are deleted, because their default passwords could be back. \
    The users of the configuration still work, and `troika user add` creates others";

/// The topology remembers that it had users, even if neither exists.
pub(super) fn delete(salvage: &mut Salvage, node: &mut Node) -> Result<(), EngineError> {
    let mut facts = Vec::new();
    for name in NAMES {
        Fact::Topology(TopologyFact::UserRemoved { name: name.into() }).encode(&mut facts);
    }
    let name = CONFIGURED.into();
    Fact::Topology(TopologyFact::ParameterRemoved { name }).encode(&mut facts);
    let stamp = salvage.take_index();
    let (index, time) = (stamp.index.number(), Millis(stamp.time.0));
    node.replay(Index(index), time, &mut std::iter::empty(), &facts)
        .map_err(|reason| EngineError::Replay { index, reason })
}
