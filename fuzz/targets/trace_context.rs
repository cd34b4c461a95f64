//! Trace contexts: a parent that parses is written as it was read, and the quick search for a sampled context agrees
//! with the full one. A stream stores any bytes as an AMQP 1.0 message.

use broker::id::Millis;
use broker::record::{Envelope, Record};
use formats::amqp10::chunks::body_of;
use formats::language::UNCHECKED_AMQP10;
use formats::trace_context::{TraceParent, context_of, sampled};

pub fn run(data: &[u8]) {
    if let Some(parent) = TraceParent::parse(data) {
        assert_eq!(parent.to_string().as_bytes()[2..], data[2..55]);
    }
    let mut record = Record {
        envelope: Envelope::new(UNCHECKED_AMQP10, "", "", Millis(0)),
        native: data,
    };
    record.envelope.body = body_of(data);
    let full = context_of(&record).filter(|context| context.parent.is_sampled());
    assert_eq!(sampled(&record), full);
    record.envelope.is_packed = true;
    assert!(sampled(&record).is_none_or(|context| context.parent.is_sampled()));
}
