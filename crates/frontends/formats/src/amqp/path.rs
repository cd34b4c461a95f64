//! The path of a federated message, which is in its header `x-received-from`.

use amqp::{ArrayRef, TableRef};
use broker::properties::Value;

/// A list of tables, one for each broker that the message has left. The latest is the first.
pub const RECEIVED_FROM: &str = "x-received-from";
/// The properties that show the path to filters. Selectors cannot contain these identifiers.
pub const HOPS: &str = "@hops";
/// Followed by the length of a cluster name, a colon, that name and a virtual host. Absent unless the
/// path contains them.
pub const VISITED: &str = "@visited:";

/// Whether a list like `x-received-from` has an entry of this broker and virtual host.
pub fn has_visited(path: ArrayRef<'_>, cluster: &[u8], vhost: &[u8]) -> bool {
    let mut entries = path.values().filter_map(|entry| entry.as_table());
    entries.any(|entry| {
        let text = |key| entry.find(key).and_then(|value| value.as_long_string());
        text("cluster-name") == Some(cluster) && text("vhost") == Some(vhost)
    })
}

/// One of the properties that the filter of an upstream exchange reads.
pub(super) fn path_property(name: &str, headers: TableRef<'_>) -> Option<Value<'static>> {
    let path = || headers.find(RECEIVED_FROM)?.as_array();
    if name == HOPS {
        return Some(Value::Long(path()?.values().count() as i64));
    }
    let (length, names) = name.strip_prefix(VISITED)?.split_once(':')?;
    let (cluster, vhost) = names.as_bytes().split_at_checked(length.parse().ok()?)?;
    has_visited(path()?, cluster, vhost).then_some(Value::Bool(true))
}
