//! The exchange types: their names, the arguments of their exchanges, and the rules for their
//! bindings. All types of RabbitMQ's plugins are built in.

use std::sync::Arc;

use amqp::{AmqpValueRef, TableRef};
use broker::filter::Predicate;
use broker::limits_met::Limit;
use broker::topology::{
    Address, AddressSpec, BindingTargetName, HistorySpec, QueueType, Router, TopologyScope,
};
use formats::amqp::rendering::DELAY;
use formats::view::TIMESTAMP;

use super::equivalence::erlang;
use super::error::AmqpError;
use super::federation::{self, UPSTREAM_TYPE};
use super::{deduplication, header_match, jms_selector, queue_type};

/// The exchange type reported for a RocketMQ topic.
pub const PARTITIONED_TYPE: &str = "x-rocketmq-topic";

const HISTORY_LENGTH: &str = "x-recent-history-length";
/// The header of messages that are not kept.
const HISTORY_SKIP: &str = "x-recent-history-no-store";
/// The number of messages that an exchange keeps if it has no argument.
const HISTORY_MESSAGES: u64 = 20;
const HASH_HEADER: &str = "hash-header";
const HASH_PROPERTY: &str = "hash-property";
/// The maximum weight of a binding to a consistent hash exchange.
const WEIGHT_MAX: i128 = 10_000;

const NAMES: &[(Router, &str)] = &[
    (Router::Direct, "direct"),
    (Router::Fanout, "fanout"),
    (Router::Pattern, "topic"),
    (Router::Headers, "headers"),
    (Router::ConsistentHash, "x-consistent-hash"),
    (Router::ModulusHash, "x-modulus-hash"),
    (Router::Random, "x-random"),
    (Router::LocalRandom, "x-local-random"),
    (Router::Selector, "x-jms-topic"),
    (Router::RecentHistory, "x-recent-history"),
    (Router::Deduplicating, "x-message-deduplication"),
    (Router::HopLimited, UPSTREAM_TYPE),
    (Router::Partitioned, PARTITIONED_TYPE),
];

/// Holds messages, then routes them like the exchange type in the argument [`DELAYED_TYPE`].
const DELAYED: &str = "x-delayed-message";
const DELAYED_TYPE: &str = "x-delayed-type";
/// The name of a known exchange type.
pub fn known(name: &str) -> Result<&'static str, AmqpError> {
    let mut names = NAMES.iter().map(|(_, known)| *known).chain([DELAYED]);
    names
        .find(|known| *known == name)
        .ok_or_else(|| AmqpError::precondition(format!("unknown exchange type '{name}'")))
}

/// The types that applications declare.
pub fn exchange_type_names() -> impl Iterator<Item = &'static str> {
    let names = NAMES.iter().map(|(_, name)| *name).chain([DELAYED]);
    names.filter(|name| ![PARTITIONED_TYPE, UPSTREAM_TYPE].contains(name))
}

/// The type of an exchange.
pub fn exchange_type(spec: &AddressSpec) -> &'static str {
    if spec.delay_property.is_some() {
        return DELAYED;
    }
    let known = NAMES.iter().find(|(router, _)| *router == spec.router);
    known.map_or("", |(_, name)| name)
}

/// The router of a new exchange.
pub(super) fn router_of(kind: &str, table: TableRef<'_>) -> Result<Router, AmqpError> {
    let kind = match kind {
        DELAYED => known(delayed_type(table)?)?,
        other => other,
    };
    let router = NAMES.iter().find(|(_, name)| *name == kind);
    router
        .map(|(router, _)| *router)
        .filter(|router| *router != Router::Partitioned)
        .ok_or_else(|| {
            AmqpError::precondition(format!(
                "an exchange of type '{kind}' is created by a RocketMQ client only"
            ))
        })
}

fn delayed_type(table: TableRef<'_>) -> Result<&str, AmqpError> {
    let name = table
        .find(DELAYED_TYPE)
        .and_then(|value| value.as_long_string())
        .and_then(|octets| str::from_utf8(octets).ok());
    match name {
        Some(DELAYED) => Err(AmqpError::precondition(format!(
            "Invalid argument, '{DELAYED}' can't be used for '{DELAYED_TYPE}'"
        ))),
        Some(name) => Ok(name),
        None => Err(AmqpError::precondition(format!(
            "Invalid argument, '{DELAYED_TYPE}' must be an existing exchange type"
        ))),
    }
}

/// The name as RabbitMQ quotes it in refusals: as an Erlang atom in quotes.
pub(super) fn quoted(name: &str) -> String {
    match name.contains('-') {
        true => format!("''{name}''"),
        false => format!("'{name}'"),
    }
}

/// Checks the arguments of a new exchange that only its type has, and adds them to the
/// specification.
pub(super) fn read_arguments(
    kind: &str,
    spec: &mut AddressSpec,
    table: TableRef<'_>,
) -> Result<(), AmqpError> {
    spec.delay_property = (kind == DELAYED).then(|| DELAY.into());
    match spec.router {
        Router::ConsistentHash => spec.hash_property = hash_property(table)?,
        Router::RecentHistory => spec.history = Some(history(table)?),
        Router::HopLimited => _ = federation::max_hops(table)?,
        Router::Direct
        | Router::Fanout
        | Router::Pattern
        | Router::Headers
        | Router::Partitioned
        | Router::Selector
        | Router::ModulusHash
        | Router::Random
        | Router::LocalRandom
        | Router::Deduplicating => {}
    }
    spec.deduplication = deduplication::of_exchange(&spec.name, spec.router, table)?;
    Ok(())
}

/// What a consistent hash exchange hashes instead of the routing key: a header, or a field under
/// its name in selectors.
fn hash_property(table: TableRef<'_>) -> Result<Option<Arc<str>>, AmqpError> {
    let text = |key: &str| match table.find(key) {
        None => Ok(None),
        Some(AmqpValueRef::LongString(octets)) => Ok(Some(String::from_utf8_lossy(octets))),
        Some(other) => Err(AmqpError::precondition(format!(
            "invalid argument '{key}': expected longstr, got {}",
            other.type_name()
        ))),
    };
    match (text(HASH_HEADER)?, text(HASH_PROPERTY)?) {
        (Some(_), Some(_)) => Err(AmqpError::precondition(
            "hash-header and hash-property are mutually exclusive",
        )),
        (Some(header), None) => Ok(Some(header.into())),
        (None, Some(property)) => Ok(Some(field_property(&property)?.into())),
        (None, None) => Ok(None),
    }
}

/// The name under which the properties of a message contain one of its fields.
pub(super) fn field_property(field: &str) -> Result<&'static str, AmqpError> {
    match field {
        "correlation_id" => Ok("JMSCorrelationID"),
        "message_id" => Ok("JMSMessageID"),
        "timestamp" => Ok(TIMESTAMP),
        other => Err(AmqpError::precondition(format!(
            "Unsupported property: {other}"
        ))),
    }
}

fn history(table: TableRef<'_>) -> Result<HistorySpec, AmqpError> {
    let messages_max = match table.find(HISTORY_LENGTH) {
        None => HISTORY_MESSAGES,
        Some(value) => match value.as_int() {
            Some(length @ 1..) => length as u64,
            Some(_) | None => {
                let shown = match value {
                    AmqpValueRef::LongString(_) => format!("<<\"{}\">>", erlang(value)),
                    other => erlang(other),
                };
                return Err(AmqpError::precondition(format!(
                    "Invalid argument {shown}, '{HISTORY_LENGTH}' must be a positive integer"
                )));
            }
        },
    };
    Ok(HistorySpec {
        messages_max,
        skip_property: HISTORY_SKIP.into(),
    })
}

/// Checks a new binding. Returns its filter, if the exchange type has one.
pub(super) fn check_binding(
    source: &Address,
    target: &BindingTargetName,
    key: &str,
    table: TableRef<'_>,
    names: TopologyScope<'_>,
) -> Result<Option<Arc<Predicate>>, AmqpError> {
    match source.spec.router {
        Router::Headers => header_match::predicate(table).map(Some),
        Router::Selector => jms_selector::predicate(table, names.topology().work()).map(Some),
        Router::HopLimited => {
            let arguments = TableRef::parse(&source.spec.arguments).unwrap_or_default();
            federation::path_filter(arguments).map(Some)
        }
        Router::ConsistentHash => check_weight(key).map(|()| None),
        Router::LocalRandom => check_local(target, key, names).map(|()| None),
        Router::Direct
        | Router::Fanout
        | Router::Pattern
        | Router::Partitioned
        | Router::ModulusHash
        | Router::Random
        | Router::RecentHistory
        | Router::Deduplicating => Ok(None),
    }
}

fn check_weight(key: &str) -> Result<(), AmqpError> {
    let refuse = |text: String| Err(AmqpError::precondition(text));
    let digits = key.strip_prefix(['+', '-']).unwrap_or(key);
    if digits.is_empty() || !digits.bytes().all(|octet| octet.is_ascii_digit()) {
        let shown = match key {
            "" => "<<>>".into(),
            key => format!("<<\"{key}\">>"),
        };
        return refuse(format!("The binding key must be an integer: {shown}"));
    }
    // Only more digits than a key can have would not fit.
    match key.parse().unwrap_or(i128::MAX) {
        ..1 => refuse("The binding key must be greater than 0".into()),
        1..=WEIGHT_MAX => Ok(()),
        _ => refuse(format!("The binding key must not exceed {WEIGHT_MAX}"))
            .map_err(|error: AmqpError| error.at(Limit::fixed("weight of a binding"))),
    }
}

/// Only classic queues can be bound to a local random exchange, with an empty key.
fn check_local(
    target: &BindingTargetName,
    key: &str,
    names: TopologyScope<'_>,
) -> Result<(), AmqpError> {
    if !key.is_empty() {
        return Err(AmqpError::precondition(format!(
            "Non empty binding '{key}' key not permitted"
        )));
    }
    let queue = match target {
        BindingTargetName::Queue(name) => names.queue(name),
        BindingTargetName::Address(_) => None,
    };
    let queue = queue.ok_or_else(|| AmqpError::precondition("Destination not found"))?;
    match queue.spec.queue_type {
        QueueType::Classic => Ok(()),
        other => Err(AmqpError::precondition(format!(
            "Queue type {} not valid for this exchange type",
            queue_type::module_name(other)
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_weight_is_an_integer_from_1_to_10000() {
        for (key, expected) in [
            ("1", None),
            ("+3", None),
            ("010000", None),
            ("10001", Some("The binding key must not exceed 10000")),
            ("0", Some("The binding key must be greater than 0")),
            ("-5", Some("The binding key must be greater than 0")),
            ("", Some("The binding key must be an integer: <<>>")),
            (
                "1.5",
                Some("The binding key must be an integer: <<\"1.5\">>"),
            ),
            (" 3", Some("The binding key must be an integer: <<\" 3\">>")),
        ] {
            let found = check_weight(key).err().map(|error| error.text("/"));
            assert_eq!(found.as_deref(), expected, "{key:?}");
        }
    }
}
