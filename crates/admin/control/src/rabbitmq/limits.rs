//! The limits of virtual hosts and users, as RabbitMQ names them.

use api::rabbitmq::RabbitLimits;
use broker::topology::{NamespaceSpec, PublishRate};
use serde_json::{Map, Value};

use super::terms::{JsonTerm, Pairs};

const CONNECTIONS: &str = "max-connections";
const QUEUES: &str = "max-queues";
/// RabbitMQ has no such limit.
const STORED_BYTES: &str = "max-stored-bytes";
const CHANNELS: &str = "max-channels";
pub(crate) const OF_USER: [&str; 4] = [
    CONNECTIONS,
    CHANNELS,
    PublishRate::MESSAGES,
    PublishRate::BYTES,
];

/// Stands for a negative number. It is never reached, and is read back as -1: tools compare what they
/// read with what they have set.
const UNLIMITED: u64 = u64::MAX;

/// A given limit as it is stored.
pub(crate) fn stored(max: i64) -> u64 {
    u64::try_from(max).unwrap_or(UNLIMITED)
}

/// A stored limit as RabbitMQ shows it.
pub(crate) fn shown(max: u64) -> i64 {
    i64::try_from(max).unwrap_or(-1)
}

/// A stored limit, unless it is none.
pub(crate) fn effective(max: Option<u64>) -> Option<u64> {
    max.filter(|max| *max != UNLIMITED)
}

/// Only the limits of a virtual host that are set.
pub fn of(spec: &NamespaceSpec) -> RabbitLimits {
    let limits = [
        (CONNECTIONS, spec.connections_max),
        (QUEUES, spec.queues_max),
        (STORED_BYTES, spec.stored_bytes_max),
        (PublishRate::MESSAGES, spec.publish_rate.messages),
        (PublishRate::BYTES, spec.publish_rate.bytes),
    ];
    let set = limits.into_iter();
    set.filter_map(|(name, limit)| Some((name.to_owned(), shown(limit?))))
        .collect()
}

/// RabbitMQ takes any negative number for its own limits. For this one, only -1 means none.
pub(crate) fn check_stored_bytes(max: Option<i64>) -> Result<(), String> {
    match max {
        Some(max @ ..-1) => Err(format!(
            "{STORED_BYTES} should be a number of bytes, or -1 for no limit, actually was {max}"
        )),
        Some(_) | None => Ok(()),
    }
}

/// Replaces all limits of a virtual host. A negative number is no limit.
pub fn set(spec: &mut NamespaceSpec, limits: &Map<String, Value>) -> Result<(), String> {
    let names = [
        CONNECTIONS,
        QUEUES,
        STORED_BYTES,
        PublishRate::MESSAGES,
        PublishRate::BYTES,
    ];
    let limits = read(limits, names, "limits")?;
    let [_, _, stored_bytes, ..] = limits;
    check_stored_bytes(stored_bytes)?;
    [
        spec.connections_max,
        spec.queues_max,
        spec.stored_bytes_max,
        spec.publish_rate.messages,
        spec.publish_rate.bytes,
    ] = limits.map(|max| max.map(stored));
    Ok(())
}

/// Changes the limits of a virtual host that are given. `null` removes one.
pub fn change(spec: &mut NamespaceSpec, limits: &Map<String, Value>) -> Result<(), String> {
    let known = of(spec).into_iter().map(|(name, max)| (name, max.into()));
    let mut all: Map<String, Value> = known.chain(limits.clone()).collect();
    all.retain(|_, max| !max.is_null());
    set(spec, &all)
}

/// The limits that are given for a user: of connections, channels, and messages and bytes per second.
pub fn of_user(limits: &Map<String, Value>) -> Result<[Option<i64>; 4], String> {
    read(limits, OF_USER, "user-limits")
}

/// Changes the limits of messages and of bytes that are given. A negative number removes one.
pub(crate) fn change_rate(rate: &mut PublishRate, messages: Option<i64>, bytes: Option<i64>) {
    for (limit, given) in [(&mut rate.messages, messages), (&mut rate.bytes, bytes)] {
        *limit = given.map_or(*limit, |max| u64::try_from(max).ok());
    }
}

/// Reads the limits with these names, and refuses others. `table` is RabbitMQ's name for all.
fn read<const N: usize>(
    limits: &Map<String, Value>,
    names: [&str; N],
    table: &str,
) -> Result<[Option<i64>; N], String> {
    let is_unknown = |name: &str| !names.contains(&name);
    if limits.keys().any(|name| is_unknown(name)) {
        let unknown = limits.iter().filter(|(name, _)| is_unknown(name));
        return Err(format!("Unrecognised terms {} in {table}", Pairs(unknown)));
    }
    let mut found = [None; N];
    for (name, found) in names.into_iter().zip(&mut found) {
        let Some(limit) = limits.get(name) else {
            continue;
        };
        let wrong = || {
            let term = JsonTerm(limit);
            format!("{name} should be a number, actually was {term}")
        };
        *found = Some(limit.as_i64().ok_or_else(wrong)?);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn limits_are_replaced_or_refused_as_in_rabbitmq() {
        let mut spec = NamespaceSpec::new("v");
        let mut set =
            |limits: Value| set(&mut spec, limits.as_object().unwrap()).map(|()| json!(of(&spec)));
        let shown = |limits: Value| Ok::<_, String>(limits);
        let both = json!({"max-connections": 10, "max-queues": 0});
        assert_eq!(set(both.clone()), shown(both));
        let one = json!({"max-connections": -1, "max-queues": 5});
        assert_eq!(set(one.clone()), shown(one));
        for (limits, text) in [
            (
                json!({"max-foo": 10}),
                r#"Unrecognised terms [{<<"max-foo">>,10}] in limits"#,
            ),
            (
                json!({"max-connections": "x"}),
                r#"max-connections should be a number, actually was <<"x">>"#,
            ),
        ] {
            assert_eq!(set(limits), Err(text.to_owned()));
        }
        assert_eq!(set(json!({})), shown(json!({})));
        for (limits, expected) in [
            (json!({"max-queues": 5}), json!({"max-queues": 5})),
            (
                json!({"max-connections": 1}),
                json!({"max-connections": 1, "max-queues": 5}),
            ),
            (
                json!({"max-queues": -1}),
                json!({"max-connections": 1, "max-queues": -1}),
            ),
            (json!({"max-queues": null}), json!({"max-connections": 1})),
        ] {
            change(&mut spec, limits.as_object().unwrap()).unwrap();
            assert_eq!(json!(of(&spec)), expected);
        }
    }
}
