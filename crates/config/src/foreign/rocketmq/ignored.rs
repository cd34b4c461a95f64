//! The keys for which there is no setting, with the reasons, and those that RocketMQ does not have.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use crate::foreign::KeyOutcome::{self, Omitted, WithoutEffect};
use crate::spelling;

/// The keys of RocketMQ 4 and 5, for brokers and name servers.
static KNOWN: LazyLock<BTreeSet<&str>> =
    LazyLock::new(|| include_str!("known_keys.txt").split_whitespace().collect());

/// A suggestion is at most this many bytes longer or shorter.
const LENGTH_DIFFERENCE_MAX: usize = 4;

/// Switches for what cannot be switched off.
const ALWAYS_ON: [&str; 10] = [
    "enablePropertyFilter",
    "traceTopicEnable",
    "traceOn",
    "timerWheelEnable",
    "recallMessageEnable",
    "messageIndexEnable",
    "longPollingEnable",
    "clusterTopicEnable",
    "brokerTopicEnable",
    "notifyConsumerIdsChangedEnable",
];

/// A key, the value that Troika has in any case, and why no other is possible.
#[rustfmt::skip]
const FIXED: [(&str, &str, &str); 11] = [
    ("msgTraceTopicName", "RMQ_SYS_TRACE_TOPIC", "create that topic as any other"),
    ("regionId", "DefaultRegion", "the region is DefaultRegion"),
    ("rejectTransactionMessage", "false", "transactions are always accepted"),
    ("defaultMessageRequestMode", "PULL", "choose POP for each group with mqadmin setConsumeMode"),
    ("enableLmq", "false", "there are no light message queues"),
    ("enableMultiDispatch", "false", "there are no light message queues"),
    ("metricsExporterType", "DISABLE", "metrics have Troika's names, and are at the port listeners.metrics"),
    ("authenticationWhitelist", "", "access.anonymous_networks names the clients that need no credentials"),
    ("authorizationWhitelist", "", "the permissions of a user apply to all requests"),
    ("migrateAuthFromV1Enabled", "false", "plain_acl.yml is not read at a start"),
    ("timerPrecisionMs", "1000", "timers have a precision of one second"),
];

/// Parts of keys in lower case, and the reason for the keys with one of them. The first match counts.
#[rustfmt::skip]
const REASONS: [(&[&str], &str); 8] = [
    (&["deletewhen"], "old messages are removed at any hour"),
    (&["diskmaxused", "diskspace", "cleanfileforcibly"],
        "no message is deleted to make room; below limits.disk_free_bytes, sends are refused"),
    (&["storepath", "storecheckpoint", "abortfile", "configpath"], "all files are in data_dir"),
    (&["mapedfile", "mappedfile"], "Troika's files have sizes of their own"),
    (&["flush"], "a message is always synced to disk before it is confirmed"),
    (&["thread", "waittimemills", "semaphore"], "there are no thread pools to tune"),
    (&["brokerip2", "halisten", "hasend", "slave", "dleger", "controller"],
        "the nodes of a cluster are set up in [cluster]"),
    (&["metrics"], "metrics are at the port listeners.metrics"),
];

pub(super) fn is_known(key: &str) -> bool {
    KNOWN.contains(key)
}

/// For a key that RocketMQ has.
pub(super) fn outcome(key: &str, value: &str) -> KeyOutcome {
    if ALWAYS_ON.contains(&key) {
        return match value.eq_ignore_ascii_case("true") {
            true => WithoutEffect("this is always on".into()),
            false => Omitted("this is always on".into()),
        };
    }
    if let Some((_, fixed, why)) = FIXED.iter().find(|(known, ..)| *known == key) {
        return match value.eq_ignore_ascii_case(fixed) {
            true => WithoutEffect("Troika has this value in any case".into()),
            false => Omitted((*why).into()),
        };
    }
    let key = key.to_lowercase();
    let mut reasons = REASONS.iter();
    let found = reasons.find(|(parts, _)| parts.iter().any(|part| key.contains(part)));
    WithoutEffect(
        found
            .map_or("Troika has no such setting", |(_, why)| why)
            .into(),
    )
}

/// The key that was most likely meant by one that RocketMQ does not have.
pub(super) fn suggestion(key: &str) -> Option<&'static str> {
    let first = key.bytes().next()?.to_ascii_lowercase();
    let candidates = KNOWN.iter().copied().filter(|known| {
        known.as_bytes()[0] == first && known.len().abs_diff(key.len()) <= LENGTH_DIFFERENCE_MAX
    });
    let plain = key.replace(['_', '-', '.'], "");
    let same = candidates
        .clone()
        .find(|it| it.eq_ignore_ascii_case(&plain));
    same.or_else(|| spelling::closest(key, candidates))
}
