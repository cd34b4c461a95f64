//! Arguments of declarations: which are supported, refused or ignored.
//!
//! Like RabbitMQ, this module checks the arguments that it knows, refuses those of other queue
//! types, and stores unknown ones unchecked.

use std::borrow::Cow;
use std::sync::Arc;

use amqp::{AmqpValueRef, TableRef};
use broker::topology::{
    DeadLetter, DeadLetterStrategy, DelayedReturns, Overflow, QueueOptions, QueueType, RetryDelay,
    ReturnOptions,
};

use super::error::{self, AmqpError};
use super::queue_history::{self, HISTORY, HISTORY_BYTES};
use super::{deduplication, older_behaviour, queue_type, stream};
use crate::predeclared::{GENERATED_PREFIX, is_reserved_name};

/// Ten years, in milliseconds.
const DURATION_MS_MAX: i64 = 315_360_000_000;

const SINGLE_ACTIVE: &str = "x-single-active-consumer";
pub const ALTERNATE: &str = "alternate-exchange";
pub const PLACEMENT_TAG: &str = "x-member-placement-tag";
const NAME_PREFIX: &str = "x-name-prefix";
const NAME_PREFIX_BYTES_MAX: usize = 64;
const DEAD_LETTER_ADDRESS: &str = "x-dead-letter-exchange";
const DEAD_LETTER_KEY: &str = "x-dead-letter-routing-key";

/// The priorities of messages in quorum queues.
const QUORUM_PRIORITY_MAX: u8 = 31;
const QUORUM_PRIORITY_DEFAULT: u8 = 4;

/// How the value of an argument is checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ArgumentRule {
    /// An integer of any width, from 1 ms to ten years.
    Expiry,
    /// Like `Expiry`, but 0 is allowed.
    Ttl,
    NotNegative,
    Positive,
    UpTo255,
    Text,
    /// A text; requires a dead-letter exchange.
    DeadLetterKey,
    OneOf {
        texts: &'static [&'static str],
        detail: &'static str,
    },
    /// The error text quotes the value, as in RabbitMQ.
    Version,
    /// A positive number with a unit: Y, M, D, h, m or s.
    Age,
    /// The same for a history.
    HistoryAge,
    Bool,
    Any,
}

/// The arguments of queues, in the order in which RabbitMQ checks them. Each
/// [type](queue_type::arguments) has some of them.
const QUEUE_ARGUMENTS: &[(&str, ArgumentRule)] = &[
    ("x-expires", ArgumentRule::Expiry),
    ("x-message-ttl", ArgumentRule::Ttl),
    (DEAD_LETTER_ADDRESS, ArgumentRule::Text),
    (DEAD_LETTER_KEY, ArgumentRule::DeadLetterKey),
    (
        "x-dead-letter-strategy",
        ArgumentRule::OneOf {
            texts: &["at-most-once", "at-least-once"],
            detail: "invalid_dlx_strategy",
        },
    ),
    ("x-max-length", ArgumentRule::NotNegative),
    ("x-max-length-bytes", ArgumentRule::NotNegative),
    ("x-max-in-memory-length", ArgumentRule::NotNegative),
    ("x-max-in-memory-bytes", ArgumentRule::NotNegative),
    ("x-max-priority", ArgumentRule::UpTo255),
    (
        "x-overflow",
        ArgumentRule::OneOf {
            texts: &["drop-head", "reject-publish", "reject-publish-dlx"],
            detail: "invalid_overflow",
        },
    ),
    ("x-queue-mode", ArgumentRule::Any),
    ("x-queue-version", ArgumentRule::Version),
    (SINGLE_ACTIVE, ArgumentRule::Bool),
    ("x-consumer-timeout", ArgumentRule::NotNegative),
    ("x-consumer-disconnected-timeout", ArgumentRule::NotNegative),
    ("x-quorum-initial-group-size", ArgumentRule::Positive),
    ("x-max-age", ArgumentRule::Age),
    ("x-stream-max-segment-size-bytes", ArgumentRule::NotNegative),
    ("x-stream-filter-size-bytes", ArgumentRule::NotNegative),
    (stream::INITIAL_OFFSET, ArgumentRule::NotNegative),
    ("x-initial-cluster-size", ArgumentRule::Positive),
    (PLACEMENT_TAG, ArgumentRule::Text),
    (
        "x-queue-leader-locator",
        ArgumentRule::OneOf {
            texts: &["client-local", "balanced", "random", "least-leaders"],
            detail: "invalid_queue_locator_arg",
        },
    ),
    ("x-queue-master-locator", ArgumentRule::Any),
    ("x-delivery-limit", ArgumentRule::Any),
    ("x-delayed-retry-type", ArgumentRule::Any),
    ("x-delayed-retry-min", ArgumentRule::Any),
    ("x-delayed-retry-max", ArgumentRule::Any),
    (HISTORY, ArgumentRule::HistoryAge),
    (HISTORY_BYTES, ArgumentRule::Positive),
];

/// The names of the arguments that queues have.
pub fn queue_argument_names() -> impl Iterator<Item = &'static str> {
    let checked = QUEUE_ARGUMENTS.iter().map(|(name, _)| *name);
    checked
        .chain([queue_type::QUEUE_TYPE, NAME_PREFIX])
        .chain(deduplication::ARGUMENTS)
        .chain(older_behaviour::ARGUMENTS)
}

/// How the name begins that the server chooses for a queue with these arguments.
pub fn name_prefix(table: TableRef<'_>) -> Result<Cow<'static, str>, AmqpError> {
    let asked = table.find(NAME_PREFIX).and_then(|it| it.as_long_string());
    let Some(asked) = asked.filter(|it| !it.is_empty()) else {
        return Ok(GENERATED_PREFIX.into());
    };
    if asked.len() > NAME_PREFIX_BYTES_MAX {
        let text = format!("{NAME_PREFIX} must not be longer than {NAME_PREFIX_BYTES_MAX} bytes");
        return Err(AmqpError::precondition(text));
    }
    let prefix = String::from_utf8_lossy(asked).replace(['\r', '\n'], "") + "-";
    if is_reserved_name(&prefix) && prefix != GENERATED_PREFIX {
        return Err(AmqpError::reserved_prefix("queue", &prefix));
    }
    Ok(prefix.into())
}

/// Checks the arguments of a new queue.
pub(super) fn queue_options(
    name: &str,
    queue_type: QueueType,
    table: TableRef<'_>,
) -> Result<QueueOptions, AmqpError> {
    let thing = error::queue(name);
    check_queue_arguments(&thing, queue_type, table)?;
    let integer = |key: &str| table.find(key).and_then(|value| value.as_int());
    let number = |key: &str| integer(key).map(|number| number as u64);
    let positive = |key: &str| integer(key).and_then(|number| u64::try_from(number).ok());
    let text = |key: &str| -> Option<Arc<str>> {
        let octets = table.find(key)?.as_long_string()?;
        Some(String::from_utf8_lossy(octets).into())
    };
    let is_quorum = queue_type == QueueType::Quorum;
    // RabbitMQ sorts by the priorities 0 and 1 if the highest is 0.
    let priority_max = number("x-max-priority").map(|max| max.clamp(1, 255) as u8);
    let mut options = QueueOptions {
        message_ttl_ms: number("x-message-ttl"),
        priority_max: match is_quorum {
            true => Some(QUORUM_PRIORITY_MAX),
            false => priority_max,
        },
        priority_default: match is_quorum {
            true => QUORUM_PRIORITY_DEFAULT,
            false => 0,
        },
        priority_min: 0,
        returns: ReturnOptions {
            first: is_quorum,
            attempts_max: integer("x-delivery-limit"),
            attempts_default: None,
            all_fail: false,
            delay: RetryDelay {
                returns: text("x-delayed-retry-type").and_then(|name| delayed_returns(&name)),
                min_ms: positive("x-delayed-retry-min"),
                max_ms: positive("x-delayed-retry-max"),
            },
        }
        .into(),
        idle_ms: number("x-expires"),
        dead_letter: text(DEAD_LETTER_ADDRESS).map(|address| DeadLetter {
            address,
            key: text(DEAD_LETTER_KEY),
            persistent_only: false,
            create_queue: false,
        }),
        single_active_consumer: has_single_active(table),
        group_by: None,
        messages_max: number("x-max-length"),
        body_bytes_max: number("x-max-length-bytes"),
        pending_max: None,
        pending_keeps_persistent: false,
        dead_letter_strategy: text("x-dead-letter-strategy")
            .map(|name| dead_letter_strategy(&name)),
        ack_timeout_ms: number("x-consumer-timeout"),
        ack_timeout_is_error: false,
        removal: None,
        history_ms: queue_history::declared_ms(table),
        history_bytes_max: number(HISTORY_BYTES),
        delivery_rate: None,
        dispatch_start: None,
        overflow: text("x-overflow").as_deref().map(|name| match name {
            "reject-publish" => Overflow::Refuse,
            "reject-publish-dlx" if !is_quorum => Overflow::RefuseAndDeadLetter,
            _ => Overflow::DropHead,
        }),
        age_ms_max: text(stream::MAX_AGE).and_then(|age| stream::age_ms(age.as_bytes())),
        deduplication: deduplication::of_queue(name, queue_type, table)?,
    };
    older_behaviour::apply(&mut options, &thing, queue_type, table)?;
    Ok(options)
}

/// Whether the stored arguments of a queue ask for a single active consumer.
pub fn is_single_active(arguments: &[u8]) -> bool {
    TableRef::parse(arguments).is_ok_and(has_single_active)
}

fn has_single_active(table: TableRef<'_>) -> bool {
    table.find(SINGLE_ACTIVE).and_then(|value| value.as_bool()) == Some(true)
}

/// RabbitMQ ignores other names.
pub fn delayed_returns(name: &str) -> Option<DelayedReturns> {
    match name {
        "disabled" => Some(DelayedReturns::Never),
        "all" => Some(DelayedReturns::All),
        "failed" => Some(DelayedReturns::Failed),
        "returned" => Some(DelayedReturns::NotFailed),
        _ => None,
    }
}

/// `name` is one of two: see [`QUEUE_ARGUMENTS`].
pub fn dead_letter_strategy(name: &str) -> DeadLetterStrategy {
    match name {
        "at-least-once" => DeadLetterStrategy::AtLeastOnce,
        _ => DeadLetterStrategy::AtMostOnce,
    }
}

/// Refuses invalid arguments and those of other queue types.
fn check_queue_arguments(
    thing: &str,
    queue_type: QueueType,
    table: TableRef<'_>,
) -> Result<(), AmqpError> {
    let is_accepted = |key: &str| {
        queue_type::arguments(queue_type).contains(&key)
            || older_behaviour::is_older_timeout(key, table)
    };
    for (key, rule) in QUEUE_ARGUMENTS {
        if let Some(value) = table.find(key)
            && is_accepted(key)
        {
            check(*rule, key, value, thing, table)?;
        }
    }
    let is_foreign = |key: &&str| !is_accepted(key) && table.find(key).is_some();
    let mut known = QUEUE_ARGUMENTS.iter().map(|(key, _)| *key);
    match known.find(is_foreign) {
        None => Ok(()),
        Some(key) => Err(not_of_type(key, thing, queue_type)),
    }
}

fn check(
    rule: ArgumentRule,
    key: &str,
    value: AmqpValueRef<'_>,
    thing: &str,
    table: TableRef<'_>,
) -> Result<(), AmqpError> {
    let detail = match rule {
        ArgumentRule::Expiry => number_error(value, 1, Some(DURATION_MS_MAX)),
        ArgumentRule::Ttl => number_error(value, 0, Some(DURATION_MS_MAX)),
        ArgumentRule::NotNegative => number_error(value, 0, None),
        ArgumentRule::Positive => number_error(value, 1, None),
        ArgumentRule::UpTo255 => match value.as_int() {
            Some(number) if number > 255 => Some(format!("{{max_value_exceeded,{number}}}")),
            Some(_) | None => number_error(value, 0, None),
        },
        ArgumentRule::Text | ArgumentRule::DeadLetterKey if value.as_long_string().is_none() => {
            if key == DEAD_LETTER_ADDRESS {
                return Err(wrong_type(key, value, thing));
            }
            Some(unacceptable(value))
        }
        ArgumentRule::DeadLetterKey if table.find(DEAD_LETTER_ADDRESS).is_none() => {
            Some("routing_key_but_no_dlx_defined".into())
        }
        ArgumentRule::Text | ArgumentRule::DeadLetterKey | ArgumentRule::Any => None,
        ArgumentRule::OneOf { texts, detail } => match value {
            AmqpValueRef::LongString(text)
                if texts.iter().any(|known| known.as_bytes() == text) =>
            {
                None
            }
            AmqpValueRef::LongString(_) => Some(detail.into()),
            other => Some(unacceptable(other)),
        },
        ArgumentRule::Version => match value.as_int() {
            Some(1 | 2) => None,
            Some(version) => Some(format!("\"unsupported queue version '{version}'\"")),
            None => number_error(value, 1, None),
        },
        ArgumentRule::Age => match value {
            AmqpValueRef::LongString(age) if stream::age_ms(age).is_some() => None,
            AmqpValueRef::LongString(_) => Some("invalid_max_age".into()),
            other => Some(unacceptable(other)),
        },
        ArgumentRule::HistoryAge => (queue_history::declared_ms(table).is_none())
            .then(|| "\"expected a text such as 1h, with the unit s, m, h or d\"".into()),
        ArgumentRule::Bool => match value.as_bool() {
            Some(_) => None,
            None => Some(unacceptable(value)),
        },
    };
    match detail {
        None => Ok(()),
        Some(detail) => Err(AmqpError::invalid_argument(key, thing, &detail)),
    }
}

pub(super) fn number_error(
    value: AmqpValueRef<'_>,
    least: i64,
    most: Option<i64>,
) -> Option<String> {
    let Some(number) = value.as_int() else {
        return Some(not_integer(value));
    };
    if number == 0 && least > 0 {
        Some("{value_zero,0}".into())
    } else if number < 0 {
        Some(format!("{{value_negative,{number}}}"))
    } else if most.is_some_and(|most| number > most) {
        Some(format!("{{value_too_large,{number}}}"))
    } else {
        None
    }
}

pub(super) fn not_integer(value: AmqpValueRef<'_>) -> String {
    format!("\"expected integer, got {}\"", value.type_name())
}

pub(super) fn not_of_type(key: &str, thing: &str, queue_type: QueueType) -> AmqpError {
    let module = queue_type::module_name(queue_type);
    AmqpError::precondition(format!(
        "invalid arg '{key}' for {thing} of queue type {module}"
    ))
}

pub(super) fn unacceptable(value: AmqpValueRef<'_>) -> String {
    format!("{{unacceptable_type,{}}}", value.type_name())
}

/// The error for a name argument that is not a text.
fn wrong_type(key: &str, value: AmqpValueRef<'_>, thing: &str) -> AmqpError {
    let kind = value.type_name();
    AmqpError::precondition(format!("invalid type '{kind}' for arg '{key}' in {thing}"))
}

/// The alternate exchange of a new exchange.
pub fn alternate(name: &str, table: TableRef<'_>) -> Result<Option<Arc<str>>, AmqpError> {
    match table.find(ALTERNATE) {
        None => Ok(None),
        Some(AmqpValueRef::LongString(octets)) => Ok(Some(String::from_utf8_lossy(octets).into())),
        Some(other) => Err(wrong_type(ALTERNATE, other, &error::exchange(name))),
    }
}

/// The arguments of a binding, sorted by key: they are part of its identity.
pub(super) fn sorted(table: TableRef<'_>) -> Arc<[u8]> {
    if table.is_empty() {
        return [].into();
    }
    let mut owned = table.to_table();
    owned.0.sort_by(|(a, _), (b, _)| a.cmp(b));
    owned.to_bytes().into()
}

#[cfg(test)]
mod tests {
    use amqp::{AmqpValue, Table};

    use super::*;

    fn options(table: &Table) -> Result<QueueOptions, String> {
        let bytes = table.to_bytes();
        let table = TableRef::parse(&bytes).unwrap();
        let queue_type = queue_type::declared(&error::queue("q"), table, QueueType::Classic);
        let options = queue_type.and_then(|queue_type| queue_options("q", queue_type, table));
        options.map_err(|error| error.text("/"))
    }

    #[test]
    fn supported_arguments_are_read() {
        let table = Table::new()
            .with("x-expires", 1000)
            .with("x-message-ttl", AmqpValue::U8(0))
            .with("x-dead-letter-exchange", "")
            .with("x-dead-letter-routing-key", "dead")
            .with("x-queue-mode", "lazy")
            .with("x-queue-version", 2)
            .with("x-single-active-consumer", true)
            .with("x-queue-type", "classic")
            .with("mine", AmqpValue::Void);
        let found = options(&table).unwrap();
        assert_eq!((found.idle_ms, found.message_ttl_ms), (Some(1000), Some(0)));
        let dead_letter = found.dead_letter.unwrap();
        assert_eq!(
            (&*dead_letter.address, dead_letter.key.as_deref()),
            ("", Some("dead"))
        );
    }

    #[test]
    fn invalid_arguments_are_refused_as_in_rabbitmq() {
        for (key, value, detail) in [
            ("x-expires", AmqpValue::I32(0), "{value_zero,0}"),
            ("x-expires", AmqpValue::I32(-1), "{value_negative,-1}"),
            (
                "x-expires",
                AmqpValue::I64(1 << 40),
                "{value_too_large,1099511627776}",
            ),
            (
                "x-expires",
                "10".into(),
                "\"expected integer, got longstr\"",
            ),
            ("x-message-ttl", AmqpValue::I32(-1), "{value_negative,-1}"),
            ("x-max-length", AmqpValue::I32(-1), "{value_negative,-1}"),
            ("x-max-priority", AmqpValue::I32(-1), "{value_negative,-1}"),
            (
                "x-max-priority",
                AmqpValue::I32(256),
                "{max_value_exceeded,256}",
            ),
            ("x-overflow", "spill".into(), "invalid_overflow"),
            (
                "x-overflow",
                AmqpValue::Bool(true),
                "{unacceptable_type,bool}",
            ),
            (
                "x-dead-letter-routing-key",
                "k".into(),
                "routing_key_but_no_dlx_defined",
            ),
            (
                "x-single-active-consumer",
                "true".into(),
                "{unacceptable_type,longstr}",
            ),
            ("x-queue-type", "z".into(), "\"unsupported queue type 'z'\""),
            (
                "x-queue-leader-locator",
                "z".into(),
                "invalid_queue_locator_arg",
            ),
        ] {
            let mut table = Table::new();
            table.push(amqp::ShortString::literal(key), value);
            let expected = format!("invalid arg '{key}' for queue 'q' in vhost '/': {detail}");
            assert_eq!(options(&table), Err(expected));
        }
        for (queue_type, key) in [
            ("classic", "x-max-age"),
            ("classic", "x-consumer-timeout"),
            ("quorum", "x-max-priority"),
            ("quorum", "x-queue-mode"),
        ] {
            let refused = format!(
                "invalid arg '{key}' for queue 'q' in vhost '/' of queue type \
                 rabbit_{queue_type}_queue"
            );
            let table = Table::new().with("x-queue-type", queue_type).with(key, 1);
            assert_eq!(options(&table), Err(refused));
        }
        assert_eq!(
            options(&Table::new().with("x-dead-letter-exchange", 1)),
            Err(
                "invalid type 'signedint' for arg 'x-dead-letter-exchange' in queue 'q' in vhost \
                 '/'"
                .into()
            )
        );
    }
}
