//! Extracts the texts by which operators find the [timeline](broker::timeline) of a message.

use broker::properties::Value;
use broker::record::Record;
use broker::timeline::{MessageIdentity, RecordedTrace};

use crate::trace_context::{context_of, sampled};
use crate::view::with_properties;

/// The limit of W3C Trace Context for what must be passed on.
const TRACE_STATE_BYTES_MAX: usize = 512;

/// Reads no body, so its cost does not depend on one.
pub fn identity_of(record: &Record<'_>) -> MessageIdentity {
    let mut identity = MessageIdentity::default();
    with_properties(record, &mut |properties| {
        let text = |name| match properties.property(name) {
            Some(Value::Text(text)) if !text.is_empty() => Some(MessageIdentity::cut(text).into()),
            _ => None,
        };
        identity.id = text("JMSMessageID");
        identity.correlation_id = text("JMSCorrelationID");
        identity.keys = text("KEYS");
    });
    identity.trace = context_of(record).map(|context| {
        let state = context.state.filter(|it| it.len() <= TRACE_STATE_BYTES_MAX);
        RecordedTrace {
            trace_id: context.parent.trace_id,
            parent_id: context.parent.parent_id,
            flags: context.parent.flags,
            state: state.map(Box::from),
        }
    });
    identity
}

/// The id of the trace of a message, if that is sampled.
#[inline]
pub fn sampled_trace(record: &Record<'_>) -> Option<[u8; 16]> {
    sampled(record).map(|context| context.parent.trace_id)
}
