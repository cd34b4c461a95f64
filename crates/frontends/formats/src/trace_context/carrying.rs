//! Takes a trace context through a conversion. Instrumentations look for texts among the application's properties, so
//! a context in another place or type becomes that. It comes first, since writers drop the last properties that do not
//! fit.

use std::borrow::Cow;
use std::sync::LazyLock;

use amqp::AmqpValueRef;
use amqp10::Message;
use broker::record::Record;
use memchr::memmem::Finder;

use super::{BAGGAGE, ROCKETMQ_CONTEXT, TRACEPARENT, TRACESTATE, TraceContext, TraceParent};
use crate::convert::PortableValue;

const NAMES: [&str; 3] = [TRACEPARENT, TRACESTATE, BAGGAGE];

static PARENT_NAME: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(TRACEPARENT));

type PortableProperties<'a> = Vec<(Cow<'a, str>, PortableValue<'a>)>;

pub(crate) fn fields<'a>(
    context: &TraceContext<'a>,
) -> impl DoubleEndedIterator<Item = (&'static str, &'a str)> + use<'a> {
    let texts = [Some(context.parent_text), context.state, context.baggage];
    let named = NAMES.into_iter().zip(texts);
    named.filter_map(|(name, text)| Some((name, text?)))
}

pub(crate) fn has_field(context: &TraceContext<'_>, name: &str) -> bool {
    fields(context).any(|(own, _)| own == name)
}

/// The context of an AMQP 1.0 message. A search of the bytes spares most messages the lookups.
#[inline]
pub(crate) fn of_scanned<'a>(
    message: &Message<'a>,
    record: &Record<'_>,
) -> Option<TraceContext<'a>> {
    let head = record.native.get(..record.envelope.body.start as usize)?;
    if head.len() <= TraceParent::TEXT_BYTES {
        return None;
    }
    PARENT_NAME.find(head)?;
    super::of_amqp10(message)
}

pub(crate) fn replace<'a>(context: &TraceContext<'a>, properties: &mut PortableProperties<'a>) {
    properties.retain(|(name, _)| !has_field(context, name));
    for (name, text) in fields(context).rev() {
        properties.insert(0, (name.into(), PortableValue::Text(text.into())));
    }
}

#[inline]
pub(crate) fn put_first(properties: &mut PortableProperties<'_>) {
    if position(properties, TRACEPARENT).is_none() {
        return;
    }
    for name in NAMES.into_iter().rev() {
        let Some(at) = position(properties, name) else {
            continue;
        };
        properties[..=at].rotate_right(1);
        if let PortableValue::Bytes(bytes) = &properties[0].1
            && let Ok(text) = str::from_utf8(bytes)
        {
            properties[0].1 = PortableValue::Text(text.to_owned().into());
        }
    }
}

#[inline]
pub(crate) fn add_of_rocketmq(properties: &mut PortableProperties<'_>) {
    if let Some(at) = position(properties, ROCKETMQ_CONTEXT)
        && let value @ PortableValue::Text(text) = &properties[at].1
        && TraceParent::parse(text.as_bytes()).is_some()
        && position(properties, TRACEPARENT).is_none()
    {
        properties.push((TRACEPARENT.into(), value.clone()));
    }
}

#[inline]
pub(crate) fn header_as_text<'a>(name: &str, value: AmqpValueRef<'a>) -> AmqpValueRef<'a> {
    match value {
        AmqpValueRef::Bytes(octets) if NAMES.contains(&name) => AmqpValueRef::LongString(octets),
        _ => value,
    }
}

#[inline]
fn position(properties: &PortableProperties<'_>, name: &str) -> Option<usize> {
    properties.iter().position(|(own, _)| own == name)
}
