//! The scenarios of `cargo xtask test`. They use only what the README installs: Python, Java and Maven.

pub const SHORT_RUN: &[&str] = &[
    // A real client for each protocol.
    "amqp_basics",
    "amqp10.QpidJms",
    "mqtt_paho",
    "openwire.AckModes openwire-5.18",
    "rocketmq.Sending rocketmq-5.3",
    "rocketmq_grpc",
    "stomp_python",
    "stream_rstream",
    // Messages across protocols.
    "guide README.md",
    // Kills on a disk that drops unsynced data.
    "never_lose stomp_load",
    // A cluster.
    "cluster keeps the confirmed messages of pika after kills of the leader",
    "follower: amqp_basics",
];
