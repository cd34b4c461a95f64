//! RabbitMQ's metrics, with its names and types, by its families. The help texts are ours.
//!
//! Caveat: metrics of things that do not exist here are left out, such as Erlang's processes.

use broker::counters::{AddressCounters, ClientCounters, QueueReport};
use control::queries::ConnectionDetails;
use gateway::report::ChannelReport;
use server::net::connection_table::TransferredBytes;

use super::family::{Metric, MetricFamily, counter, gauge};
use super::reading::{LoginAttempts, NodeReading, ProtocolReading};

const RETURNED: &str = "Messages without a route that went back to their sender";
const DROPPED: &str = "Messages without a route that were discarded";

/// The family of [`NODE`] that is about clients and queues.
pub(super) const CHURN: &str = "connection_churn_metrics";

/// Unknown values are left out.
fn known(value: Option<u64>) -> f64 {
    value.map_or(f64::NAN, |value| value as f64)
}

pub(super) static NODE: &[MetricFamily<NodeReading>] = &[
    MetricFamily {
        name: CHURN,
        metrics: &[
            counter(
                "connections_opened_total",
                "Connections that clients have opened",
                |node| node.churn[0] as f64,
            ),
            counter(
                "connections_closed_total",
                "Connections that have ended, for any reason",
                |node| node.churn[1] as f64,
            ),
            counter(
                "channels_opened_total",
                "AMQP channels that clients have opened",
                |node| node.churn[2] as f64,
            ),
            counter(
                "channels_closed_total",
                "AMQP channels that have ended",
                |node| node.churn[3] as f64,
            ),
            counter(
                "queues_declared_total",
                "Declarations of queues by AMQP clients, also of existing ones",
                |node| node.churn[4] as f64,
            ),
            counter(
                "queues_created_total",
                "Queues that did not exist before",
                |node| node.churn[5] as f64,
            ),
            counter("queues_deleted_total", "Queues that were removed", |node| {
                node.churn[6] as f64
            }),
        ],
    },
    MetricFamily {
        name: "node_coarse_metrics",
        metrics: &[
            gauge(
                "process_open_fds",
                "Files and sockets that the server has open",
                |node| node.open_files as f64,
            ),
            gauge(
                "process_resident_memory_bytes",
                "Resident memory of the server",
                |node| known(node.usage.resident_bytes),
            ),
            gauge(
                "disk_space_available_bytes",
                "Free space on the disk of the data directory",
                |node| known(node.usage.disk_free_bytes()),
            ),
        ],
    },
    MetricFamily {
        name: "node_metrics",
        metrics: &[
            gauge(
                "process_max_fds",
                "Files and sockets that the server may have open",
                |node| node.files_max as f64,
            ),
            gauge(
                "resident_memory_limit_bytes",
                "Resident memory above which publishers are blocked",
                |node| known(node.limits.memory_max()),
            ),
            gauge(
                "disk_space_available_limit_bytes",
                "Free disk space below which publishers are blocked",
                |node| node.limits.disk_free_bytes as f64,
            ),
            gauge(
                "erlang_uptime_seconds",
                "Time since the server started",
                |node| node.uptime.as_secs_f64(),
            ),
        ],
    },
];

pub(super) static LOGINS: MetricFamily<LoginAttempts> = MetricFamily {
    name: "auth_attempt_metrics",
    metrics: &[
        counter(
            "auth_attempts_total",
            "Logins, accepted or refused",
            |logins| (logins.succeeded + logins.failed) as f64,
        ),
        counter(
            "auth_attempts_succeeded_total",
            "Accepted logins",
            |logins| logins.succeeded as f64,
        ),
        counter("auth_attempts_failed_total", "Refused logins", |logins| {
            logins.failed as f64
        }),
    ],
};

const CONSUMERS: &[Metric<QueueReport>] = &[gauge(
    "queue_consumers",
    "Consumers that are attached to the queue",
    |queue| queue.status.consumers.into(),
)];

/// A part of `queue_metrics` that can be selected alone.
pub(super) static QUEUE_CONSUMERS: MetricFamily<QueueReport> = MetricFamily {
    name: "queue_consumer_count",
    metrics: CONSUMERS,
};

pub(super) static QUEUES: &[MetricFamily<QueueReport>] = &[
    MetricFamily {
        name: "queue_coarse_metrics",
        metrics: &[
            gauge(
                "queue_messages_ready",
                "Messages that wait for a consumer",
                |queue| queue.status.ready as f64,
            ),
            gauge(
                "queue_messages_unacked",
                "Messages that consumers hold and have not settled",
                |queue| queue.status.unsettled as f64,
            ),
            gauge(
                "queue_messages",
                "Messages in the queue, also those that consumers hold",
                |queue| queue.status.messages() as f64,
            ),
        ],
    },
    MetricFamily {
        name: "queue_metrics",
        metrics: CONSUMERS,
    },
    MetricFamily {
        name: "channel_queue_exchange_metrics",
        metrics: &[counter(
            "queue_messages_published_total",
            "Messages that the queue has accepted",
            |queue| queue.counters.stored.messages as f64,
        )],
    },
    MetricFamily {
        name: "queue_delivery_metrics",
        metrics: &[
            counter(
                "queue_get_ack_total",
                "Messages that basic.get took from the queue and that need an ack",
                |queue| queue.counters.methods.fetched as f64,
            ),
            counter(
                "queue_get_total",
                "Messages that basic.get took from the queue with no-ack",
                |queue| queue.counters.methods.fetched_settled as f64,
            ),
            counter(
                "queue_messages_delivered_ack_total",
                "Deliveries from the queue that need an ack",
                |queue| {
                    let counters = &queue.counters;
                    counters.methods.unsettled(counters.deliveries.delivered) as f64
                },
            ),
            counter(
                "queue_messages_delivered_total",
                "Deliveries from the queue to no-ack consumers",
                |queue| queue.counters.methods.settled as f64,
            ),
            counter(
                "queue_messages_redelivered_total",
                "Repeated deliveries from the queue",
                |queue| queue.counters.deliveries.redelivered as f64,
            ),
            counter(
                "queue_messages_acked_total",
                "Messages that left the queue by an ack",
                |queue| queue.counters.deliveries.acknowledged as f64,
            ),
            counter(
                "queue_get_empty_total",
                "Calls of basic.get that found the queue empty",
                |queue| queue.counters.methods.fetched_nothing as f64,
            ),
        ],
    },
];

/// RabbitMQ has no such metrics. They have the prefix `troika_`.
pub(super) static REMOVALS: &[MetricFamily<QueueReport>] = &[MetricFamily {
    name: "queue_removal_metrics",
    metrics: &[
        counter(
            "queue_messages_rejected_total",
            "Messages that consumers rejected",
            |queue| queue.counters.rejected as f64,
        ),
        counter(
            "queue_messages_expired_total",
            "Messages that expired in a queue",
            |queue| queue.counters.expired as f64,
        ),
        counter(
            "queue_messages_dropped_total",
            "Messages that were purged, removed by a length limit, or duplicates",
            |queue| queue.counters.dropped as f64,
        ),
        counter(
            "queue_messages_dead_lettered_total",
            "Messages that a queue sent to its dead-letter exchange",
            |queue| queue.counters.dead_lettered as f64,
        ),
        counter(
            "queue_dead_letters_final_total",
            "Dead letters of a queue, without those that went into a retry queue or back from one",
            |queue| (queue.counters.dead_lettered - queue.counters.retried) as f64,
        ),
        counter(
            "queue_dead_letters_lost_total",
            "Dead letters of a queue that no other queue accepted",
            |queue| queue.counters.dead_letters_lost as f64,
        ),
        gauge(
            "queue_history_messages",
            "Settled messages in the history of a queue",
            |queue| queue.history.map_or(0, |it| it.messages) as f64,
        ),
        gauge(
            "queue_history_bytes",
            "The size of the records in the history of a queue",
            |queue| queue.history.map_or(0, |it| it.bytes) as f64,
        ),
        counter(
            "queue_history_dropped_total",
            "Messages that left a history early, because a disk was filling",
            |queue| queue.counters.history_shed as f64,
        ),
    ],
}];

pub(super) static EXCHANGES: &[MetricFamily<AddressCounters>] = &[MetricFamily {
    name: "exchange_metrics",
    metrics: &[counter(
        "exchange_messages_published_total",
        "Messages that clients sent to the exchange",
        |exchange| exchange.published as f64,
    )],
}];

pub(super) static CHANNELS: &[MetricFamily<ChannelReport>] = &[MetricFamily {
    name: "channel_metrics",
    metrics: &[
        gauge(
            "channel_consumers",
            "Consumers that the channel has",
            |channel| channel.consumers as f64,
        ),
        gauge(
            "channel_messages_unacked",
            "Deliveries that the channel has not settled",
            |channel| channel.unsettled as f64,
        ),
        gauge(
            "channel_messages_unconfirmed",
            "Messages of the channel that wait for their confirm",
            |channel| channel.unconfirmed as f64,
        ),
        gauge(
            "channel_messages_uncommitted",
            "Messages in the channel's open transaction",
            |channel| channel.transaction.map_or(0, |open| open.messages) as f64,
        ),
        gauge(
            "channel_acks_uncommitted",
            "Settlements in the channel's open transaction",
            |channel| channel.transaction.map_or(0, |open| open.settlements) as f64,
        ),
        gauge(
            "consumer_prefetch",
            "Prefetch count of the channel's consumers",
            |channel| channel.prefetch.into(),
        ),
    ],
}];

/// Of a channel, or of all AMQP clients.
pub(super) static CHANNEL_MESSAGES: &[MetricFamily<ClientCounters>] = &[
    MetricFamily {
        name: "channel_exchange_metrics",
        metrics: &[
            counter(
                "channel_messages_published_total",
                "Messages that the channel has sent",
                |channel| channel.published as f64,
            ),
            counter(
                "channel_messages_confirmed_total",
                "Messages for which the channel got a confirm",
                |channel| channel.confirmed as f64,
            ),
            counter(
                "channel_messages_unroutable_returned_total",
                RETURNED,
                |channel| channel.returned as f64,
            ),
            counter(
                "channel_messages_unroutable_dropped_total",
                DROPPED,
                |channel| channel.dropped as f64,
            ),
        ],
    },
    MetricFamily {
        name: "channel_queue_metrics",
        metrics: &[
            counter(
                "channel_get_ack_total",
                "Messages that the channel took by basic.get and that need an ack",
                |channel| channel.methods.fetched as f64,
            ),
            counter(
                "channel_get_total",
                "Messages that the channel took by basic.get with no-ack",
                |channel| channel.methods.fetched_settled as f64,
            ),
            counter(
                "channel_messages_delivered_ack_total",
                "Deliveries to the channel that need an ack",
                |channel| channel.methods.unsettled(channel.deliveries.delivered) as f64,
            ),
            counter(
                "channel_messages_delivered_total",
                "Deliveries to the channel's no-ack consumers",
                |channel| channel.methods.settled as f64,
            ),
            counter(
                "channel_messages_redelivered_total",
                "Repeated deliveries to the channel",
                |channel| channel.deliveries.redelivered as f64,
            ),
            counter(
                "channel_messages_acked_total",
                "Deliveries that the channel has settled by an ack",
                |channel| channel.deliveries.acknowledged as f64,
            ),
            counter(
                "channel_get_empty_total",
                "The channel's calls of basic.get that found the queue empty",
                |channel| channel.methods.fetched_nothing as f64,
            ),
        ],
    },
];

pub(super) static CONNECTION_BYTES: &[MetricFamily<TransferredBytes>] = &[MetricFamily {
    name: "connection_coarse_metrics",
    metrics: &[
        counter(
            "connection_incoming_bytes_total",
            "Bytes that the client has sent",
            |bytes| bytes.received as f64,
        ),
        counter(
            "connection_outgoing_bytes_total",
            "Bytes that the server has sent to the client",
            |bytes| bytes.sent as f64,
        ),
    ],
}];

pub(super) static CONNECTIONS: &[MetricFamily<ConnectionDetails>] = &[MetricFamily {
    name: "connection_metrics",
    metrics: &[gauge(
        "connection_channels",
        "Open AMQP channels of the connection",
        |connection| connection.report.channels.len() as f64,
    )],
}];

/// Of all clients of a protocol since the start.
pub(super) static PROTOCOLS: &[MetricFamily<ProtocolReading>] = &[MetricFamily {
    name: "global",
    metrics: &[
        counter(
            "messages_received_total",
            "Messages that clients have sent",
            |protocol| protocol.clients.published as f64,
        ),
        counter(
            "messages_received_confirm_total",
            "Messages whose sender asked for a confirm",
            |protocol| protocol.traffic.producers.awaiting_confirm as f64,
        ),
        counter(
            "messages_routed_total",
            "Sent messages, counted once for each destination",
            |protocol| protocol.traffic.producers.destinations as f64,
        ),
        counter("messages_unroutable_dropped_total", DROPPED, |protocol| {
            protocol.clients.dropped as f64
        }),
        counter("messages_unroutable_returned_total", RETURNED, |protocol| {
            protocol.clients.returned as f64
        }),
        counter(
            "messages_confirmed_total",
            "Messages whose sender got a confirm",
            |protocol| protocol.clients.confirmed as f64,
        ),
        gauge(
            "publishers",
            "Clients and channels that send messages",
            |protocol| protocol.publishers as f64,
        ),
        gauge(
            "consumers",
            "Attached consumers of the protocol",
            |protocol| protocol.consumers as f64,
        ),
    ],
}];

/// Of all clients of a protocol, and of one type of queue if it is known.
pub(super) static DELIVERIES: &[MetricFamily<ClientCounters>] = &[MetricFamily {
    name: "global",
    metrics: &[
        counter(
            "messages_delivered_total",
            "Deliveries of all kinds",
            |counters| counters.deliveries.delivered as f64,
        ),
        counter(
            "messages_delivered_consume_manual_ack_total",
            "Deliveries to consumers that must send an ack",
            |counters| counters.methods.unsettled(counters.deliveries.delivered) as f64,
        ),
        counter(
            "messages_delivered_consume_auto_ack_total",
            "Deliveries to no-ack consumers",
            |counters| counters.methods.settled as f64,
        ),
        counter(
            "messages_delivered_get_manual_ack_total",
            "Messages that basic.get took and that need an ack",
            |counters| counters.methods.fetched as f64,
        ),
        counter(
            "messages_delivered_get_auto_ack_total",
            "Messages that basic.get took with no-ack",
            |counters| counters.methods.fetched_settled as f64,
        ),
        counter(
            "messages_get_empty_total",
            "Calls of basic.get that found their queue empty",
            |counters| counters.methods.fetched_nothing as f64,
        ),
        counter(
            "messages_redelivered_total",
            "Repeated deliveries",
            |counters| counters.deliveries.redelivered as f64,
        ),
        counter(
            "messages_acknowledged_total",
            "Deliveries that were settled by an ack",
            |counters| counters.deliveries.acknowledged as f64,
        ),
    ],
}];
