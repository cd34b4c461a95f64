//! The values of the parameters `federation-upstream` and `federation-upstream-set`.

use std::sync::Arc;

use broker::topology::{Action, ComponentParameter};
use gateway::bridges::{BridgeNeeds, BridgeUri, LinkKind, LocalAccess};
use serde_json::{Map, Value};

use crate::plan::LinkAckMode;
use crate::shovel::definition::reconnect_delay_ms;
use crate::shovel::keys::Keys;
use crate::uris::amqp_uris;

/// The upstreams of one set, and of one exchange or queue.
pub(crate) const UPSTREAMS_MAX: usize = 256;
/// The key with which an entry of a set names its upstream.
pub(super) const ENTRY_NAME: &str = "upstream";
/// The set of all upstreams, which needs no definition.
pub(super) const ALL: &str = "all";

/// RabbitMQ's limit for `x-expires` and `x-message-ttl`: ten years.
const TIME_MS_MAX: u64 = 315_360_000_000;
/// Unlike a shovel, a federation link without a delay reconnects at once.
const RECONNECT_DELAY_MS_MIN: u64 = 100;

/// An upstream, with the overrides of a set.
#[derive(PartialEq, Debug)]
pub(super) struct Upstream {
    pub name: Arc<str>,
    pub creator: Option<Arc<str>>,
    /// Not empty.
    pub uris: Vec<BridgeUri>,
    pub options: UpstreamOptions,
}

/// The keys that a set can override.
#[derive(PartialEq, Debug)]
pub(super) struct UpstreamOptions {
    /// These two default to the local name.
    pub exchange: Option<String>,
    pub queue: Option<String>,
    pub consumer_tag: Option<String>,
    pub prefetch: u16,
    pub reconnect_delay_ms: u64,
    pub ack_mode: LinkAckMode,
    pub trusts_user_id: bool,
    pub max_hops: i16,
    pub buffer: BufferOptions,
    pub keeps_buffer: bool,
}

/// The options of the *buffer*: the queue in the upstream that collects the messages for a federated exchange.
#[derive(PartialEq, Debug)]
pub(super) struct BufferOptions {
    pub expires_ms: Option<u64>,
    pub message_ttl_ms: Option<u64>,
    pub queue_type: &'static str,
}

impl Upstream {
    /// `overrides` is an entry of a set.
    pub fn of(
        parameter: &ComponentParameter,
        overrides: &Map<String, Value>,
    ) -> Result<Upstream, String> {
        let mut value: Value = serde_json::from_str(parameter.value.expose()).unwrap_or_default();
        if let Some(members) = value.as_object_mut() {
            // The password of an upstream must never go to another place.
            let allowed =
                (overrides.iter()).filter(|(key, _)| ![ENTRY_NAME, "uri"].contains(&&***key));
            members.extend(allowed.map(|(key, value)| (key.clone(), value.clone())));
        }
        let (uris, options) = parse(&value)?;
        Ok(Upstream {
            name: Arc::clone(&parameter.name),
            creator: parameter.creator.clone(),
            uris,
            options,
        })
    }

    /// The exchange or queue in the upstream; `None` for the local name.
    pub fn name_for(&self, kind: LinkKind) -> Option<&str> {
        match kind == LinkKind::FederatedExchange {
            true => self.options.exchange.as_deref(),
            false => self.options.queue.as_deref(),
        }
    }
}

fn parse(value: &Value) -> Result<(Vec<BridgeUri>, UpstreamOptions), String> {
    let mut keys = Keys::of("an upstream", value)?;
    let uris = amqp_uris("uri", keys.value("uri").ok_or("Key \"uri\" not found")?)?;
    Ok((uris, UpstreamOptions::read(keys)?))
}

impl UpstreamOptions {
    /// Refuses other keys, unless they were read before.
    fn read(mut keys: Keys<'_>) -> Result<UpstreamOptions, String> {
        // A link never waits for one binding before it sends the next, and always has a channel for them.
        keys.flag("bind-nowait")?;
        keys.choice("channel-use-mode", &[("multiple", ()), ("single", ())])?;
        keys.name("ha-policy")?;
        let ack_modes = [
            ("on-confirm", LinkAckMode::OnConfirm),
            ("on-publish", LinkAckMode::OnPublish),
            ("no-ack", LinkAckMode::NoAck),
        ];
        let queue_types = [("classic", "classic"), ("quorum", "quorum")];
        let cleanup_modes = [("default", false), ("never", true)];
        let prefetch = keys.number("prefetch-count", 0, u16::MAX.into())?;
        let max_hops = keys.number("max-hops", 1, i16::MAX as u64)?;
        let options = UpstreamOptions {
            exchange: object_name(&mut keys, "exchange")?,
            queue: object_name(&mut keys, "queue")?,
            consumer_tag: keys.name("consumer-tag")?,
            prefetch: prefetch.unwrap_or(1000) as u16,
            reconnect_delay_ms: reconnect_delay_ms(&mut keys)?.max(RECONNECT_DELAY_MS_MIN),
            ack_mode: keys.choice("ack-mode", &ack_modes)?.unwrap_or_default(),
            trusts_user_id: keys.flag("trust-user-id")?,
            max_hops: max_hops.unwrap_or(1) as i16,
            buffer: BufferOptions {
                expires_ms: keys.number("expires", 0, TIME_MS_MAX)?.filter(|ms| *ms > 0),
                message_ttl_ms: keys.number("message-ttl", 0, TIME_MS_MAX)?,
                queue_type: (keys.choice("queue-type", &queue_types)?).unwrap_or("classic"),
            },
            keeps_buffer: keys.choice("resource-cleanup-mode", &cleanup_modes)? == Some(true),
        };
        keys.finish()?;
        Ok(options)
    }
}

/// The keys of an upstream, or of an entry of a set, that ask for something and get nothing.
fn idle_keys(value: &Value) -> impl Iterator<Item = &'static str> {
    let idle = [
        (
            value.get("ha-policy").is_some(),
            "ha-policy: the upstream's own policies decide how its queues are mirrored",
        ),
        (
            value["channel-use-mode"] == "single",
            "channel-use-mode: bindings have a channel of their own",
        ),
        (
            value["expires"] == 0,
            "expires: with 0, the queue in the upstream never expires",
        ),
    ];
    idle.into_iter()
        .filter_map(|(is_idle, text)| is_idle.then_some(text))
}

/// Forms send an empty text for a field that is not filled in.
fn object_name(keys: &mut Keys<'_>, key: &str) -> Result<Option<String>, String> {
    Ok(keys.name(key)?.filter(|name| !name.is_empty()))
}

/// Checks the value of an upstream in `vhost`. An error quotes no URI.
///
/// Policies choose the exchanges and queues, so the creator needs its permissions for every name.
pub fn check_upstream(vhost: &str, value: &Value) -> Result<BridgeNeeds, String> {
    let (uris, _) = parse(value)?;
    let access = |vhost: &str, action| LocalAccess {
        vhost: vhost.into(),
        action,
        name: None,
    };
    let mut needs = BridgeNeeds::default();
    needs.local.push(access(vhost, Action::Write));
    needs.idle_keys.extend(idle_keys(value));
    for uri in uris {
        if uri.host().is_some() {
            needs.remote.push(uri);
        } else {
            let actions = [Action::Configure, Action::Write, Action::Read];
            (needs.local).extend(actions.map(|it| access(uri.path().unwrap_or(vhost), it)));
        }
    }
    Ok(needs)
}

/// Checks the value of a set of upstreams. They need not exist yet.
pub fn check_upstream_set(value: &Value) -> Result<BridgeNeeds, String> {
    let entries = value.as_array().filter(|it| it.len() <= UPSTREAMS_MAX);
    let wrong = || format!("a set should be a list of at most {UPSTREAMS_MAX} objects");
    let mut needs = BridgeNeeds::default();
    for entry in entries.ok_or_else(wrong)? {
        needs.idle_keys.extend(idle_keys(entry));
        let mut keys = Keys::of("an entry of a set", entry)?;
        let name = keys.typed(ENTRY_NAME, "a string", Value::as_str)?;
        name.ok_or("Key \"upstream\" not found")?;
        UpstreamOptions::read(keys)?;
    }
    Ok(needs)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn wrong_values_are_refused_without_their_password() {
        let uri = "amqp://ann:hunter2@host";
        for (value, text) in [
            (json!([1]), "an upstream should be an object"),
            (json!({}), "Key \"uri\" not found"),
            (json!({"uri": []}), "uri should have 1 to"),
            (json!({"uri": "tcp://a:hunter2@h"}), "begins with amqp://"),
            (json!({"uri": uri, "max-hops": 0}), "max-hops should be"),
            (json!({"uri": uri, "expires": "1"}), "expires should be"),
            (
                json!({"uri": uri, "queue-type": "stream"}),
                "one of classic",
            ),
            (json!({"uri": uri, "max_hops": 2}), "Unrecognised terms"),
        ] {
            let error = check_upstream("/", &value).unwrap_err();
            assert!(
                error.contains(text) && !error.contains("hunter2"),
                "{error}"
            );
        }
        for (value, text) in [
            (json!({"upstream": "a"}), "a set should be a list"),
            (json!([{}]), "Key \"upstream\" not found"),
            (json!([{"upstream": "a", "uri": uri}]), "Unrecognised terms"),
            (json!(vec![json!({"upstream": "a"}); 257]), "at most 256"),
        ] {
            let error = check_upstream_set(&value).unwrap_err();
            assert!(
                error.contains(text) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn an_upstream_in_this_broker_needs_all_permissions_there() {
        let value = json!({"uri": ["amqp://host/far", "amqp:///near"]});
        let needs = check_upstream("own", &value).unwrap();
        let local = Vec::from_iter(needs.local.iter().map(|it| (&*it.vhost, it.action)));
        let expected = [
            ("own", Action::Write),
            ("near", Action::Configure),
            ("near", Action::Write),
            ("near", Action::Read),
        ];
        assert_eq!((&*local, needs.remote.len()), (&expected[..], 1));
    }
}
