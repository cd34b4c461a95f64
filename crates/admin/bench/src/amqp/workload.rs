//! Arguments of the queues, and the way of the messages to them.

use ::amqp::{AmqpValue, ShortString, Table};
use clap::Args;

/// Options for AMQP only.
#[derive(Args, Clone, Debug)]
pub struct AmqpWorkload {
    /// AMQP: declare the queues with this argument, as in x-max-length=1000; can be repeated
    #[arg(long = "argument", value_name = "NAME=VALUE", value_parser = argument)]
    arguments: Vec<(ShortString, AmqpValue)>,
    /// AMQP: send messages with the priorities 0 to N - 1 in turn
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    priorities: Option<u16>,
    /// AMQP: send every message to all queues, through a fanout exchange
    #[arg(long)]
    pub fanout: bool,
    /// AMQP: send the messages to other queues, where they expire after this time; consumers get
    /// the dead letters
    #[arg(long, value_name = "MILLIS", conflicts_with = "fanout")]
    dead_letters: Option<u32>,
    /// AMQP: give every message a traceparent, and mark one in N as sampled
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub sampled: Option<u64>,
}

/// A queue to declare.
pub struct DeclaredQueue {
    pub name: String,
    pub arguments: Vec<u8>,
}

impl AmqpWorkload {
    /// Whether an option was given that other protocols do not have.
    pub fn is_special(&self) -> bool {
        !self.arguments.is_empty() || self.changes_clients()
    }

    /// Whether producers or consumers must do more than for a plain queue.
    pub fn changes_clients(&self) -> bool {
        self.priorities.is_some()
            || self.fanout
            || self.sampled.is_some()
            || self.dead_letters.is_some()
            || !self.consumer_arguments().is_empty()
    }

    /// The priorities of consecutive messages; `None` is no property.
    pub fn priorities(&self) -> Vec<Option<u8>> {
        match self.priorities {
            None => vec![None],
            Some(count) => (0..count).map(|number| Some(number as u8)).collect(),
        }
    }

    /// The queue to which messages for the consumers of `queue` are sent.
    pub fn entry(&self, queue: &str) -> String {
        match self.dead_letters {
            None => queue.to_owned(),
            Some(_) => format!("{queue}-expiring"),
        }
    }

    /// The consumers' queue, and the queue in which its messages expire.
    pub fn declared(&self, queue: &str) -> Vec<DeclaredQueue> {
        let table = Table(self.arguments.clone());
        let mut declared = vec![DeclaredQueue {
            name: queue.to_owned(),
            arguments: table.to_bytes(),
        }];
        if let Some(millis) = self.dead_letters {
            let table = table
                .with("x-message-ttl", i64::from(millis))
                .with("x-dead-letter-exchange", "")
                .with("x-dead-letter-routing-key", queue);
            declared.push(DeclaredQueue {
                name: self.entry(queue),
                arguments: table.to_bytes(),
            });
        }
        declared
    }

    /// The arguments of a consumer. A stream is read from its beginning, because producers do not
    /// wait for the consumers.
    pub fn consumer_arguments(&self) -> Vec<u8> {
        let stream = AmqpValue::from("stream");
        let is_stream = |(name, value): &(ShortString, AmqpValue)| {
            name.as_bytes() == b"x-queue-type" && *value == stream
        };
        let table = match self.arguments.iter().any(is_stream) {
            true => Table::new().with("x-stream-offset", "first"),
            false => Table::new(),
        };
        table.to_bytes()
    }
}

/// Numbers and booleans get their own type, everything else is a text.
fn argument(text: &str) -> Result<(ShortString, AmqpValue), String> {
    let (name, value) = text
        .split_once('=')
        .ok_or("no \"=\" between name and value")?;
    let name = ShortString::new(name).map_err(|error| error.to_string())?;
    let value = match (value.parse::<i64>(), value.parse::<bool>()) {
        (Ok(number), _) => AmqpValue::from(number),
        (_, Ok(flag)) => AmqpValue::from(flag),
        _ => AmqpValue::from(value),
    };
    Ok((name, value))
}
