//! MQTT's options.

use ::mqtt::{MqttVersion, Qos};
use clap::Args;

use crate::options::{BenchMode, BenchOptions};

const BACKLOG: u64 = 1000;
/// The backlog has a counter for each producer and each of its consumers.
const PAIRS_MAX: usize = 1 << 22;
const BALLAST_MAX: i64 = 10_000_000;

/// Options for MQTT only.
#[derive(Args, Clone, Debug, Default, PartialEq)]
pub struct MqttWorkload {
    /// MQTT: the QoS of messages and subscriptions [default: 1]
    #[arg(long, value_name = "0|1|2", value_parser = qos)]
    qos: Option<Qos>,
    /// MQTT: the version of the protocol: 3.1, 3.1.1 or 5 [default: 5]
    #[arg(long, value_name = "V", value_parser = version)]
    mqtt_version: Option<MqttVersion>,
    /// MQTT: messages on their way to a consumer, so that the broker drops none; 0 is no limit [default: 1000]
    #[arg(long, value_name = "N", conflicts_with_all = ["fill", "drain", "churn"])]
    backlog: Option<u32>,
    /// MQTT: topics that each producer uses in turn [default: 1]
    #[arg(long, value_name = "N", conflicts_with = "churn")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    topics: Option<u32>,
    /// MQTT: the consumers of a queue share one subscription
    #[arg(long, conflicts_with = "churn")]
    pub shared: bool,
    /// MQTT: first open N silent connections, each with a subscription
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=BALLAST_MAX))]
    pub idle: Option<u32>,
    /// MQTT: first make N subscriptions that match no message
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=BALLAST_MAX))]
    pub subscriptions: Option<u32>,
    /// MQTT: first retain messages on N topics; --churn queues then fetches one in each cycle
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=BALLAST_MAX))]
    pub retained: Option<u32>,
}

fn qos(text: &str) -> Result<Qos, String> {
    (text.parse().ok().and_then(Qos::of)).ok_or_else(|| "not 0, 1 or 2".into())
}

fn version(text: &str) -> Result<MqttVersion, String> {
    let is_named =
        |it: &MqttVersion| it.name() == text || it.name().strip_suffix(".0") == Some(text);
    (MqttVersion::ALL.into_iter().find(is_named)).ok_or_else(|| "not 3.1, 3.1.1 or 5".into())
}

impl MqttWorkload {
    /// Whether an option was given that other protocols do not have.
    pub fn is_special(&self) -> bool {
        *self != MqttWorkload::default()
    }

    pub fn qos(&self) -> Qos {
        self.qos.unwrap_or(Qos::AtLeastOnce)
    }

    pub fn version(&self) -> MqttVersion {
        self.mqtt_version.unwrap_or(MqttVersion::V5)
    }

    pub fn backlog(&self) -> u64 {
        self.backlog.map_or(BACKLOG, u64::from)
    }

    pub fn topics(&self) -> u64 {
        self.topics.map_or(1, u64::from)
    }
}

/// How many consumers get each message.
pub fn copies(options: &BenchOptions) -> usize {
    match options.mqtt.shared {
        true => options.consumers.min(1),
        false => options.consumers / options.queues,
    }
}

/// Checks the options of a run with MQTT.
pub fn check(options: &BenchOptions) -> Result<(), String> {
    let (mqtt, mode) = (&options.mqtt, options.mode());
    let (producers, consumers, queues) = (options.producers, options.consumers, options.queues);
    let is_stored = matches!(
        mode,
        BenchMode::Fill(_) | BenchMode::Drain | BenchMode::FillDrain(_)
    );
    let sends = producers > 0 && mode != BenchMode::Drain;
    let refusals = [
        (
            options.transient,
            "--transient is not for mqtt: use --qos 0",
        ),
        (options.ack_every != 1, "--ack-every is not for mqtt"),
        (
            options.window == 0 && mqtt.qos() > Qos::AtMostOnce,
            "--window 0 needs --qos 0",
        ),
        (
            options.prefetch == Some(0)
                || (options.prefetch.is_some() && mqtt.version() < MqttVersion::V5),
            "--prefetch needs MQTT 5, and must not be 0",
        ),
        (
            options.queue.is_empty() || options.queue.contains(['+', '#', '/', '.']),
            "--queue must be one level of a topic",
        ),
        (
            (sends && producers < queues) || !consumers.is_multiple_of(queues),
            "mqtt needs a producer for each queue, and equally many consumers for all",
        ),
        (
            is_stored
                && (options.volatile_queues || consumers == 0 || mqtt.qos() == Qos::AtMostOnce),
            "--fill and --drain need persistent sessions of --consumers, and --qos 1 or 2",
        ),
        (
            mqtt.backlog() > 0 && producers * copies(options) > PAIRS_MAX,
            "so many producers and consumers need --backlog 0",
        ),
    ];
    match refusals.into_iter().find(|(applies, _)| *applies) {
        Some((_, refusal)) => Err(refusal.into()),
        None => Ok(()),
    }
}
