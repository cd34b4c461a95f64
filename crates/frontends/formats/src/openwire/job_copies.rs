//! The messages that clients get of a job: one whenever it is due, and one when they browse it.

use std::borrow::Cow;

use broker::id::Millis;
use broker::record::Record;
use broker::schedule::{JobCopy, RewrittenMessage, Schedule};
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{Message, MessageId, ProducerId, decode_canonical, encode_canonical};

use super::job_properties::{CRON, DELAY, JOB_ID, PERIOD, REPEAT, SchedulerProperties};
use crate::language::StoredLanguage;

/// For [`Records::copy_of_job`](broker::event::Records::copy_of_job). Only OpenWire and AMQP 1.0 make jobs.
pub fn copy_of_job(
    record: &Record<'_>,
    schedule: &Schedule<'_>,
    copy: JobCopy<'_>,
) -> Option<RewrittenMessage> {
    match StoredLanguage::of(record) {
        StoredLanguage::Openwire => {}
        StoredLanguage::Amqp10 => return crate::amqp10::job_copies::copy_of_job(record, schedule),
        StoredLanguage::Amqp
        | StoredLanguage::Rocketmq
        | StoredLanguage::Mqtt
        | StoredLanguage::Note => return None,
    }
    let mut message = decode_canonical(record.native).ok()?;
    let SchedulerProperties(mut properties) = SchedulerProperties::of(&message).ok()?;
    message.transaction_id = None;
    message.original_transaction_id = None;
    match copy {
        JobCopy::Due(now) => {
            let is_schedule = |name: &_| {
                [DELAY, PERIOD, REPEAT, CRON]
                    .iter()
                    .any(|own| *name == **own)
            };
            properties.retain(|(name, _): &(openwire::JavaString, _)| !is_schedule(name));
            make_due(&mut message, schedule, now);
        }
        JobCopy::Listed { request, number } => {
            make_listed(&mut message, decode_canonical(request).ok()?, number);
        }
    }
    properties.retain(|(name, _)| *name != *JOB_ID);
    properties.push((JOB_ID.into(), OpenwireValue::String(schedule.job.into())));
    let mut bytes = Vec::new();
    encode_map(&properties, &mut bytes);
    message.marshalled_properties = Some(Cow::Owned(bytes));
    let mut native = Vec::with_capacity(record.native.len() + 2 * schedule.job.len());
    let body = encode_canonical(&message, &mut native).ok()?;
    let body = body.start as u32..body.end as u32;
    Some(RewrittenMessage { native, body })
}

fn make_due(message: &mut Message<'_>, schedule: &Schedule<'_>, now: Millis) {
    // Clients would discard a second message with the same id.
    if schedule.continues() || schedule.fired > 0 {
        message.message_id = Some(numbered_id(schedule.job, schedule.fired + 1));
    }
    message.broker_in_time = now.0.cast_signed();
    if let Some(ttl_ms) = schedule.ttl_ms {
        message.timestamp = now.0.cast_signed();
        message.expiration = message.timestamp.saturating_add_unsigned(ttl_ms);
    }
}

fn make_listed(message: &mut Message<'_>, request: Message<'_>, number: u64) {
    let name = request.correlation_id.unwrap_or_default();
    let id = numbered_id(&name.to_str(), number);
    message.producer_id.clone_from(&id.producer_id);
    message.message_id = Some(id);
    message.original_destination = std::mem::replace(&mut message.destination, request.reply_to);
    message.message_type = Some("Advisory".into());
    message.persistent = false;
    message.expiration = 0;
}

/// Each series of ids has a producer of its own: the clients' check for duplicates takes time in
/// proportion to the gaps between the numbers of one producer.
pub(crate) fn numbered_id(series: &str, number: u64) -> MessageId {
    MessageId {
        producer_id: Some(ProducerId {
            connection_id: series.into(),
            value: 0,
            session_id: 0,
        }),
        producer_sequence_id: number.cast_signed(),
        ..MessageId::default()
    }
}
