//! `troika send`: a message to try out exchanges and consumers.

use std::io::{IsTerminal, Read, stdin};

use api::answer::SentMessage;
use api::message_request::SendRequest;
use api::question;
use clap::Args;
use serde_json::Value;
use terminal::say::say;

use super::ServerOptions;
use super::explain::header;
use super::mqtt::DestinationVhost;
use super::output::{OutputFormat, count, shown_text};
use crate::failure::CommandFailure;

/// Send a test message
///
/// The message is persistent unless it has QoS 0, and is published as an AMQP or MQTT client would. The command shows
/// where it went, and fails if nothing keeps it. If an exchange or a topic has the name of a queue, write
/// queue://NAME for the queue.
#[derive(Args)]
pub struct SendOptions {
    /// An exchange, a RocketMQ topic, a queue, queue://NAME, topic://NAME or mqtt://TOPIC
    destination: String,
    /// The routing key, or RocketMQ's tag
    #[arg(default_value = "")]
    key: String,
    /// The body [default: standard input, unless that is a terminal or empty]
    #[arg(long, value_name = "TEXT")]
    body: Option<String>,
    /// A header or property; numbers, true and false keep their type, other values (also 1.10) are strings
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = header)]
    headers: Vec<(String, Value)>,
    /// The QoS for an MQTT topic [default: 1]
    #[arg(long, value_name = "QOS", value_parser = clap::value_parser!(u8).range(0..=2))]
    qos: Option<u8>,
    /// Keep it as the retained message of an MQTT topic; an empty body deletes that
    #[arg(long)]
    retain: bool,
    #[command(flatten)]
    place: DestinationVhost,
    #[command(flatten)]
    server: ServerOptions,
}

pub fn send(options: SendOptions) -> Result<(), CommandFailure> {
    let body = options.body.map_or_else(read_body, Ok)?;
    let message = question::send(SendRequest {
        vhost: options.place.of(&options.destination, &options.server)?,
        destination: options.destination,
        key: options.key,
        headers: options.headers.into_iter().collect(),
        body,
        qos: options.qos,
        retain: options.retain,
    });
    let sent = options.server.ask_printing_result(&message)?;
    let is_kept = match options.server.format() {
        OutputFormat::Json => destinations(&sent).next().is_some(),
        OutputFormat::Table | OutputFormat::Wide => print_destinations(&sent),
    };
    match is_kept || sent.retained.is_some() {
        true => Ok(()),
        false => Err("no queue keeps the message".to_owned().into()),
    }
}

/// Everything that keeps the message.
fn destinations(sent: &SentMessage) -> impl Iterator<Item = String> + '_ {
    let queues = sent.queues.iter().filter(|queue| queue.is_accepted);
    let queues = queues.map(|queue| format!("queue {}", shown_text(&queue.name)));
    let topics = sent.topics.iter();
    let topics = topics.map(|name| format!("topic {}", shown_text(name)));
    let holders = sent.held_by.iter().map(|hold| {
        let (exchange, ms) = (shown_text(&hold.exchange), hold.ms);
        format!("exchange {exchange}, which holds it for {ms} ms first")
    });
    queues.chain(topics).chain(holders)
}

/// Returns whether there is any.
fn print_destinations(sent: &SentMessage) -> bool {
    let mut is_kept = false;
    for destination in destinations(sent) {
        say!("sent to {destination}");
        is_kept = true;
    }
    for queue in sent.queues.iter().filter(|queue| !queue.is_accepted) {
        let notes = queue.notes.iter();
        let notes: Vec<String> = notes.map(|note| shown_text(&note.text)).collect();
        say!("queue {} {}", shown_text(&queue.name), notes.join("; "));
    }
    match sent.retained {
        Some(true) => say!("kept as the retained message of its topic"),
        Some(false) => say!("the topic has no retained message any more"),
        None => {}
    }
    let others = sent.queue_count.saturating_sub(sent.queues.len()) as u64;
    if others > 0 {
        say!("… and to {}", count(others, "other queue"));
    }
    is_kept
}

/// Cron jobs and scripts have an empty standard input: their message is not meant to be empty.
fn read_body() -> Result<String, CommandFailure> {
    let mut body = String::new();
    if !stdin().is_terminal() {
        let read = stdin().read_to_string(&mut body);
        read.map_err(|error| format!("the body cannot be read: {error}"))?;
    }
    match body.is_empty() {
        false => Ok(body),
        true => Err(CommandFailure {
            text: "no body: use --body TEXT, or a pipe such as `echo TEXT | troika send …`; --body '' \
                   sends an empty message"
                .to_owned(),
            exit_code: 2,
        }),
    }
}
