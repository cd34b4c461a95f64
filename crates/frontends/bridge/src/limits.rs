//! The limits that a bridge can meet in more than one kind of end, or by its definition.

use broker::limits_met::Limit;
use gateway::bridges::BridgeUri;
use serde_json::Value;

use crate::federation::UPSTREAMS_MAX;
use crate::uris::URIS_MAX;

pub const UNREAD: Limit = Limit::fixed("bytes that the peer of a bridge has not read");
pub const QUEUES: Limit = Limit::fixed("queues of a topic in a bridge");
pub const BROKERS: Limit = Limit::fixed("brokers of a topic in a bridge");

/// The limit for which the check of a definition fails, if any.
pub fn exceeded_by_definition(definition: &Value) -> Option<Limit> {
    if definition
        .as_array()
        .is_some_and(|set| set.len() > UPSTREAMS_MAX)
    {
        return Some(Limit::fixed("upstreams of a set"));
    }
    let is_long = |uri: &Value| {
        uri.as_str()
            .is_some_and(|it| it.len() > BridgeUri::BYTES_MAX)
    };
    let exceeds = |uris: &Value| match uris {
        Value::Array(uris) => uris.len() > URIS_MAX || uris.iter().any(is_long),
        uri => is_long(uri),
    };
    let mut fields = definition.as_object()?.iter();
    let is_exceeded = fields.any(|(key, value)| key.ends_with("uri") && exceeds(value));
    is_exceeded.then_some(Limit::fixed("size or number of the URIs of a bridge"))
}
