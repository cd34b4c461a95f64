//! The tables of the topology. An object outlasts its creator and belongs to no user, so it counts for its virtual
//! host.

use std::convert::Infallible;
use std::sync::Arc;

use broker::shared_table::{HolderKind, SharedTable, TableRelease, TableReport, TableUsage};
use broker::topology::{Namespace, Topology};

type CountObjects = fn(&Topology) -> TableUsage;

const TABLES: &[SharedTable<CountObjects, Infallible>] = &[
    SharedTable {
        name: "queues",
        unit: "queues",
        usage: |all| {
            by_vhost(
                all,
                (all.queue_count(), all.limits().queues),
                Namespace::queue_count,
            )
        },
        release: TableRelease::Advice(
            "delete some with `troika queue delete`, or raise amqp.cluster_queue_limit",
        ),
    },
    SharedTable {
        name: "exchanges",
        unit: "exchanges and topics",
        usage: |all| {
            by_vhost(
                all,
                (all.address_count(), all.limits().addresses),
                Namespace::address_count,
            )
        },
        release: TableRelease::Advice(
            "delete some with `troika exchange delete` or `troika topic delete`, or raise amqp.cluster_exchange_limit",
        ),
    },
    SharedTable {
        name: "bindings",
        unit: "bindings",
        usage: |all| {
            by_vhost(all, (all.binding_count(), all.limits().bindings), |vhost| {
                let addresses = all.scope(vhost.id).addresses();
                addresses
                    .map(|address| all.binding_count_from(address))
                    .sum()
            })
        },
        release: TableRelease::Advice("delete some with `troika binding delete`"),
    },
    SharedTable {
        name: "groups",
        unit: "groups",
        usage: |all| {
            by_vhost(
                all,
                (all.group_count(), all.limits().groups),
                Namespace::group_count,
            )
        },
        release: TableRelease::Advice("delete some with `troika group delete`"),
    },
];

fn by_vhost(
    topology: &Topology,
    counts: (usize, usize),
    count: impl Fn(&Namespace) -> usize,
) -> TableUsage {
    let holders = topology
        .namespaces()
        .map(|vhost| (Arc::clone(&vhost.spec.name), count(vhost)));
    TableUsage::without_shares(counts, HolderKind::Namespace, holders)
}

pub(super) fn reports(topology: &Topology) -> impl Iterator<Item = TableReport> {
    TABLES
        .iter()
        .map(|table| table.report((table.usage)(topology)))
}
