//! What the clients send each day, and when its consumer is there.

use crate::cluster::load::{self, LoadClient};
use crate::toolchain::QPID_JMS;

pub const PROGRAMS: &[LoadClient] = &[
    load::SOAK,
    LoadClient::driven("amqp10.JmsSoak", QPID_JMS),
    LoadClient::driven("rocketmq5.RocketSoak", "rocketmq-grpc"),
];

/// Positions in [`PROGRAMS`].
const PYTHON: usize = 0;
const JMS: usize = 1;
pub const ROCKETMQ: usize = 2;

/// The servers' `retention.hours`.
pub const TOPIC_DAYS: u32 = 3;
/// No flow has a longer [`FlowLifetime`].
pub const LIFETIME_DAYS_MAX: u32 = 20;

const KB: u64 = 1024;
const DAY_MS: u64 = 86_400_000;

/// One destination with one publisher.
pub struct SoakFlow {
    pub name: &'static str,
    pub program: usize,
    /// Chooses the client in that program.
    pub kind: &'static str,
    pub per_day: u64,
    pub message_bytes: u64,
    pub consumer: ConsumerHabit,
    pub lifetime: FlowLifetime,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ConsumerHabit {
    Always,
    /// It connects once in this many days, takes all messages, and disconnects.
    Every(u32),
    Never,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FlowLifetime {
    UntilConsumed,
    /// A message is due after this many days, and then stays until it is consumed.
    Delayed(u32),
    /// A message stays for this many days, consumed or not.
    Retained(u32),
}

use ConsumerHabit::{Always, Every, Never};
use FlowLifetime::{Delayed, Retained, UntilConsumed};

impl FlowLifetime {
    pub fn millis(self) -> u64 {
        match self {
            UntilConsumed => 0,
            // It is then due with the clock's step to its day.
            Delayed(days) => u64::from(days) * DAY_MS - DAY_MS / 2,
            Retained(days) => u64::from(days) * DAY_MS,
        }
    }
}

pub const BUSY_QUEUE: &str = "queue-busy";
pub const BURST_QUEUE: &str = "queue-burst";
pub const BURST_TOPIC: &str = "topic-burst";
pub const BURST_MESSAGE_BYTES: u64 = 256 * KB;

/// The server's time can be a day behind when it stores a message, so a consumer comes before the last day of a
/// retention.
#[rustfmt::skip]
pub const FLOWS: &[SoakFlow] = &[
    flow(BUSY_QUEUE,        PYTHON,   "amqp",               12, 192 * KB, Always,          UntilConsumed),
    flow("queue-slow",      PYTHON,   "amqp",                6,      200, Every(30),       UntilConsumed),
    flow("queue-forgotten", PYTHON,   "amqp",                2,      200, Every(u32::MAX), UntilConsumed),
    flow("queue-expiring",  PYTHON,   "amqp-expiring",       2,  64 * KB, Never,           Retained(5)),
    flow("queue-dead",      PYTHON,   "amqp-dead-letters",   1,   4 * KB, Always,          Delayed(10)),
    flow("queue-stomp",     PYTHON,   "stomp",               2,   2 * KB, Every(3),        UntilConsumed),
    flow("session",         PYTHON,   "mqtt",                3,  16 * KB, Every(14),       UntilConsumed),
    flow("stream",          PYTHON,   "stream",              3,  32 * KB, Every(5),        Retained(7)),
    flow("queue-jms",       JMS,      "openwire",            4, 128 * KB, Always,          UntilConsumed),
    flow("queue-tomorrow",  JMS,      "openwire-scheduled",  1,      200, Always,          Delayed(1)),
    flow("queue-scheduled", JMS,      "openwire-scheduled",  1,   8 * KB, Always,          Delayed(LIFETIME_DAYS_MAX)),
    flow("subscription",    JMS,      "openwire-topic",      2,  16 * KB, Every(21),       UntilConsumed),
    flow("queue-qpid",      JMS,      "amqp10",              4,  64 * KB, Always,          UntilConsumed),
    flow("topic-busy",      ROCKETMQ, "remoting",            8, 192 * KB, Every(2),        Retained(TOPIC_DAYS)),
    flow("topic-quiet",     ROCKETMQ, "remoting",            1,      200, Never,           Retained(TOPIC_DAYS)),
    flow("topic-timers",    ROCKETMQ, "remoting-timer",      1,      200, Always,          Delayed(2)),
    flow("topic-grpc",      ROCKETMQ, "grpc",                1,  16 * KB, Always,          Retained(TOPIC_DAYS)),
    flow(BURST_QUEUE,       PYTHON,   "amqp",     0, BURST_MESSAGE_BYTES, Always,          UntilConsumed),
    flow(BURST_TOPIC,       ROCKETMQ, "remoting", 0, BURST_MESSAGE_BYTES, Never,           Retained(TOPIC_DAYS)),
];

const fn flow(
    name: &'static str,
    program: usize,
    kind: &'static str,
    per_day: u64,
    message_bytes: u64,
    consumer: ConsumerHabit,
    lifetime: FlowLifetime,
) -> SoakFlow {
    SoakFlow {
        name,
        program,
        kind,
        per_day,
        message_bytes,
        consumer,
        lifetime,
    }
}

impl SoakFlow {
    pub fn is_delayed(&self) -> bool {
        matches!(self.lifetime, Delayed(_))
    }

    pub fn is_read_on(&self, day: u32) -> bool {
        match self.consumer {
            Always => true,
            Every(days) => day.is_multiple_of(days),
            Never => false,
        }
    }
}
