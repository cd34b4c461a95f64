//! Reply addresses in both dialects.

use std::borrow::Cow;

use openwire::DestinationKind;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::convert::ReplyDestination;
use crate::openwire::temporary::{is_temporary_name, shown_temporary_name, stored_name};

/// The exchange of JMS topics.
pub(crate) const TOPICS: &str = "amq.topic";

/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// In the order of their numbers in `x-opt-jms-dest` and `x-opt-jms-reply-to`.
const JMS_KINDS: [DestinationKind; 4] = [
    DestinationKind::Queue,
    DestinationKind::Topic,
    DestinationKind::TempQueue,
    DestinationKind::TempTopic,
];

/// `None` if an escape is incomplete, or the result is not UTF-8.
pub fn percent_decoded(text: &str) -> Option<Cow<'_, str>> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let is_valid = text.split('%').skip(1).all(is_escape);
    percent_decode_str(text)
        .decode_utf8()
        .ok()
        .filter(|_| is_valid)
}

pub fn percent_encoded(text: &str) -> Cow<'_, str> {
    utf8_percent_encode(text, ESCAPED).into()
}

pub(crate) fn jms_kind(number: amqp10::Value<'_>) -> Option<DestinationKind> {
    JMS_KINDS.get(number.as_integer::<usize>()?).copied()
}

pub(crate) fn jms_kind_number(kind: DestinationKind) -> amqp10::Value<'static> {
    let number = JMS_KINDS.iter().position(|known| *known == kind);
    amqp10::Value::Byte(number.unwrap_or_default() as i8)
}

/// Reads a `reply-to`. `annotated` is the kind that applies to a name without a prefix.
pub(crate) fn reply_destination(
    address: &str,
    annotated: Option<DestinationKind>,
) -> ReplyDestination<'_> {
    let prefixed = |kind: DestinationKind| Some((kind, address.strip_prefix(kind.prefix())?));
    let (kind, name) = (JMS_KINDS.into_iter().find_map(prefixed))
        .unwrap_or((annotated.unwrap_or(DestinationKind::Queue), address));
    rabbitmq_destination(name).unwrap_or_else(|| {
        let name = stored_name(kind, name.into());
        match kind {
            DestinationKind::Queue | DestinationKind::TempQueue => ReplyDestination::Queue(name),
            DestinationKind::Topic => ReplyDestination::Topic(name),
            DestinationKind::TempTopic => ReplyDestination::Address {
                address: name,
                key: "".into(),
            },
        }
    })
}

/// RabbitMQ's addresses, v1 and v2.
fn rabbitmq_destination(address: &str) -> Option<ReplyDestination<'_>> {
    let (class, rest) = address.strip_prefix('/')?.split_once('/')?;
    Some(match class {
        "queues" | "queue" => ReplyDestination::Queue(percent_decoded(rest)?),
        "amq" => ReplyDestination::Queue(percent_decoded(rest.strip_prefix("queue/")?)?),
        "topic" => ReplyDestination::Topic(percent_decoded(rest)?),
        "exchanges" | "exchange" => {
            let (address, key) = rest.split_once('/').unwrap_or((rest, ""));
            let (address, key) = (percent_decoded(address)?, percent_decoded(key)?);
            match &*address {
                "" | "amq.default" => ReplyDestination::Queue(key),
                TOPICS => ReplyDestination::Topic(key),
                _ => ReplyDestination::Address { address, key },
            }
        }
        _ => return None,
    })
}

/// A `reply-to`, and the kind of destination that a JMS client must make of it.
pub(crate) struct ReplyAddress {
    pub text: String,
    pub kind: DestinationKind,
}

impl ReplyAddress {
    /// In RabbitMQ's dialect, if that can name the destination.
    pub fn rabbitmq(reply: &ReplyDestination<'_>) -> ReplyAddress {
        let text = match reply {
            ReplyDestination::Queue(name) => ["/queues/", &percent_encoded(name)].concat(),
            ReplyDestination::Topic(key) => format!("/exchanges/{TOPICS}/{}", percent_encoded(key)),
            ReplyDestination::Address { address, key } => match &**key {
                "" if is_temporary_name(address) => {
                    return ReplyAddress::of(
                        DestinationKind::TempTopic,
                        shown_temporary_name(address),
                    );
                }
                "" => format!("/exchanges/{}", percent_encoded(address)),
                key => format!(
                    "/exchanges/{}/{}",
                    percent_encoded(address),
                    percent_encoded(key)
                ),
            },
        };
        ReplyAddress {
            text,
            kind: DestinationKind::Queue,
        }
    }

    /// In ActiveMQ's dialect, if that can name the destination.
    pub fn jms(reply: &ReplyDestination<'_>) -> ReplyAddress {
        let is_plain = |name: &str| !name.contains([',', '?', '/', ' ', '*', '>']);
        match reply {
            ReplyDestination::Queue(name) if is_temporary_name(name) => {
                ReplyAddress::of(DestinationKind::TempQueue, shown_temporary_name(name))
            }
            ReplyDestination::Queue(name) if is_plain(name) => {
                ReplyAddress::of(DestinationKind::Queue, name)
            }
            ReplyDestination::Topic(key) if is_plain(key) => {
                ReplyAddress::of(DestinationKind::Topic, key)
            }
            ReplyDestination::Queue(_)
            | ReplyDestination::Topic(_)
            | ReplyDestination::Address { .. } => ReplyAddress::rabbitmq(reply),
        }
    }

    fn of(kind: DestinationKind, name: &str) -> ReplyAddress {
        ReplyAddress {
            text: [kind.prefix(), name].concat(),
            kind,
        }
    }
}
