//! The messages that clients get of a job.

use amqp10::{Amqp10Encoder, Message, Value, descriptor};
use broker::record::Record;
use broker::schedule::{RewrittenMessage, Schedule};

use super::annotations::JOB_NOTE;

/// A client that forwards a copy with these would start another job. `x-opt-delivery-time` has passed, and stays for
/// `JMSDeliveryTime`.
const SCHEDULING: [&str; 4] = [
    "x-opt-delivery-delay",
    "x-opt-delivery-period",
    "x-opt-delivery-repeat",
    "x-opt-delivery-cron",
];

/// The same bare message, with a note of its job.
pub(crate) fn copy_of_job(
    record: &Record<'_>,
    schedule: &Schedule<'_>,
) -> Option<RewrittenMessage> {
    let message = Message::scan(record.native).ok()?;
    let mut native = Vec::with_capacity(record.native.len() + 2 * schedule.job.len());
    native.extend_from_slice(&record.native[message.bounds.header.clone()]);
    let mut encoder = Amqp10Encoder::new(&mut native);
    encoder
        .descriptor(descriptor::DELIVERY_ANNOTATIONS)
        .map(|map| {
            for (name, value) in message.delivery_annotations {
                map.entry(name, value);
            }
            map.entry(Value::Symbol(JOB_NOTE), Value::String(schedule.job));
        });
    encoder
        .descriptor(descriptor::MESSAGE_ANNOTATIONS)
        .map(|map| {
            for (name, value) in message.message_annotations {
                if !name.as_str().is_some_and(|name| SCHEDULING.contains(&name)) {
                    map.entry(name, value);
                }
            }
        });
    let (old_start, new_start) = (message.bounds.properties.start, native.len());
    native.extend_from_slice(&record.native[old_start..]);
    let moved = |offset: usize| (offset - old_start + new_start) as u32;
    let body = message.content_range();
    Some(RewrittenMessage {
        native,
        body: moved(body.start)..moved(body.end),
    })
}
