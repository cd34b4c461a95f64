//! The scenarios of `cargo xtask test`.
//!
//! With their installation, they must stay near 150 s of processor time. They use only what the README's examples use:
//! Python, Java and Maven.

pub const SHORT_RUN: &[&str] = &[
    // Each protocol.
    "amqp_basics",
    "openwire.AckModes openwire-5.18",
    "openwire.Transactions openwire-5.18",
    "stomp_python",
    "rocketmq.Sending rocketmq-5.3",
    "rocketmq.Ordered rocketmq-5.3",
    "rocketmq_grpc",
    // Messages across protocols.
    "stomp_to_jms",
    "matrix queue pika to jms openwire-5.18",
    "matrix rocketmq-topic rocketmq to pika openwire-5.18 rocketmq-5.3",
    // Crashes on a disk that drops unsynced data.
    "never_lose stomp_load",
    // A cluster.
    "cluster keeps the confirmed messages of pika after kills of the leader",
    // A bridge.
    "amqp_federation",
    "guide README.md",
];
