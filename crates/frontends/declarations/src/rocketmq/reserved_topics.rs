//! The topics that every broker has.

use broker::topology::{AddressSpec, PartitionsSpec};

use super::topic;

/// Stored queues of the template for automatically created topics. Clients see the configured
/// number.
pub const TEMPLATE_QUEUES: u32 = 8;

/// Topics that always exist. Their order fixes their ids, so new ones go to the end.
pub fn predeclared() -> Vec<AddressSpec> {
    let every = topic::READ | topic::WRITE | topic::INHERIT;
    let some = topic::READ | topic::WRITE;
    [
        (topic::TEMPLATE, TEMPLATE_QUEUES, every),
        ("SELF_TEST_TOPIC", 1, some),
        ("BenchmarkTest", 1024, some),
        ("OFFSET_MOVED_EVENT", 1, some),
        (topic::SCHEDULE, 18, some),
        (topic::HALF, 1, some),
        (topic::OP_HALF, 1, some),
        (topic::CHECKED_OUT, 1, some),
        (topic::TRACE, 1, some),
    ]
    .map(|(name, queues, permissions)| reserved(name, queues, permissions))
    .into()
}

/// Follows the cluster's name in that of its topic for replies.
pub const REPLY_SUFFIX: &str = "_REPLY_TOPIC";

/// Topics that have the names of the cluster and the brokers. They are part of the log, since a
/// configuration may change.
pub fn configured_topics<'a>(
    cluster: &str,
    brokers: impl IntoIterator<Item = &'a str>,
) -> Vec<AddressSpec> {
    let every = topic::READ | topic::WRITE | topic::INHERIT;
    let some = topic::READ | topic::WRITE;

    let mut specs = vec![
        reserved(cluster, 16, every),
        reserved(&format!("{cluster}{REPLY_SUFFIX}"), 1, some),
    ];
    // Cluster and broker may have the same name; the first address keeps it.
    for broker in brokers {
        if specs.iter().all(|known| *known.name != *broker) {
            specs.push(reserved(broker, 1, every));
        }
    }
    specs
}

fn reserved(name: &str, queues: u32, permissions: u32) -> AddressSpec {
    let partitions = PartitionsSpec {
        system: true,
        ..topic::plain(queues, permissions)
    };
    AddressSpec {
        reserved: true,
        partitions: Some(partitions.clone()),
        ..topic::spec(name, partitions)
    }
}
