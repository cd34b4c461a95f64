//! The options of the stream protocol.

use clap::Args;

use super::message::MARK_BYTES;
use crate::options::{BenchMode, BenchOptions};

/// As in RabbitMQ's Java client.
const BATCH: u16 = 100;
/// The backlog has a counter for each producer and each of its consumers.
const PAIRS_MAX: usize = 1 << 22;

/// Options for the stream protocol only.
#[derive(Args, Clone, Debug, Default, PartialEq)]
pub struct StreamWorkload {
    /// Stream: pack up to N messages into each entry of a batch, without compression
    #[arg(long, value_name = "N", conflicts_with = "churn")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub sub_entries: Option<u16>,
    /// Stream: create the streams with this retention
    #[arg(long, value_name = "N")]
    pub max_length_bytes: Option<u64>,
}

impl StreamWorkload {
    /// Whether an option was given that other protocols do not have.
    pub fn is_special(&self) -> bool {
        *self != StreamWorkload::default()
    }
}

/// The most entries in a frame.
pub fn batch(options: &BenchOptions) -> usize {
    options.batch.unwrap_or(BATCH).into()
}

/// How many consumers get each message.
pub fn copies(options: &BenchOptions) -> usize {
    options.consumers / options.queues
}

/// Checks the options of a run with the stream protocol.
pub fn check(options: &BenchOptions) -> Result<(), String> {
    let (producers, consumers, queues) = (options.producers, options.consumers, options.queues);
    let sends = producers > 0 && options.mode() != BenchMode::Drain;
    if options.size < MARK_BYTES {
        return Err(format!("stream needs a --size of at least {MARK_BYTES}"));
    }
    let refusals = [
        (
            options.transient || options.ack_every != 1,
            "--transient and --ack-every are not for stream",
        ),
        (
            options.window == 0,
            "stream needs a --window: every message is confirmed",
        ),
        (
            !(1..=i16::MAX as u16).contains(&options.prefetch()),
            "stream needs a --prefetch from 1 to 32767",
        ),
        (
            (sends && producers < queues) || !consumers.is_multiple_of(queues),
            "stream needs a producer for each queue, and equally many consumers for all",
        ),
        (
            producers * copies(options) > PAIRS_MAX,
            "stream cannot follow so many producers and consumers",
        ),
    ];
    match refusals.into_iter().find(|(applies, _)| *applies) {
        Some((_, refusal)) => Err(refusal.into()),
        None => Ok(()),
    }
}
