//! `troika tail`: shows messages as they arrive, and consumes nothing.

use std::thread::sleep;
use std::time::Duration;

use api::live::{self, MessageSource, TailRequest};
use clap::Args;
use terminal::say::{complain, printable_json, say_plainly};

use super::ServerOptions;
use super::messages::SelectionOptions;
use super::mqtt::DestinationVhost;
use super::output::{OutputFormat, count, shown_text};
use super::trace::{SKIP_CAUSE, print_passage};
use crate::failure::CommandFailure;

/// Between two requests.
const READ_PAUSE: Duration = Duration::from_millis(200);
/// Messages in one answer.
const MESSAGES_MAX: usize = 5000;

/// Show messages as they arrive, without consuming them
///
/// It also shows messages that a consumer takes at once, but none that reach no queue or topic.
/// If they are too many or too large, it skips some and says so. --json prints one line for each message.
///
/// Examples:
///   troika tail orders
///   troika tail events 'order.*' --text 4711
///   troika tail 'mqtt://sensors/#'
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct TailOptions {
    #[command(flatten)]
    source: SourceOptions,
    /// End after this many messages [default: at Ctrl-C]
    #[arg(short = 'n', long, value_name = "MESSAGES", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Truncate bodies to this size
    #[arg(long, value_name = "BYTES", default_value_t = 1024)]
    body_bytes: usize,
    #[command(flatten)]
    server: ServerOptions,
    #[command(flatten)]
    selection: SelectionOptions,
}

/// Where messages arrive.
#[derive(Args)]
pub(super) struct SourceOptions {
    /// A queue, an exchange, a RocketMQ topic, queue://NAME, topic://NAME or mqtt://FILTER
    source: String,
    /// The binding key for an exchange, or the tag for a RocketMQ topic [default: all]
    #[arg(value_name = "KEY")]
    binding_key: Option<String>,
    #[command(flatten)]
    place: DestinationVhost,
}

impl SourceOptions {
    pub(super) fn on(self, server: &ServerOptions) -> Result<MessageSource, CommandFailure> {
        Ok(MessageSource {
            vhost: self.place.of(&self.source, server)?,
            name: self.source,
            key: self.binding_key,
        })
    }
}

pub fn tail(options: TailOptions) -> Result<(), CommandFailure> {
    config::private_file::restrict_output();
    let server = &options.server;
    let mut request = TailRequest {
        source: options.source.on(server)?,
        selection: options.selection.selection(),
        tail: None,
        limit: MESSAGES_MAX,
        body_bytes_max: options.body_bytes,
    };
    let mut left = options.count.unwrap_or(u64::MAX);
    loop {
        let question = live::tail(request.clone());
        let (rows, result) = server.call(&question.request)?;
        let progress = question.read_result(result)?;
        if request.tail.replace(progress.tail).is_none() {
            let name = shown_text(&request.source.name);
            complain(format_args!(
                "waiting for new messages at {name}; Ctrl-C ends it"
            ));
        } else if progress.is_new {
            complain(format_args!(
                "the tail was interrupted: messages may have been skipped"
            ));
        }
        if progress.skipped > 0 {
            let skipped = count(progress.skipped, "message");
            complain(format_args!("up to {skipped} skipped: {SKIP_CAUSE}"));
        }
        for row in rows {
            match server.format() {
                OutputFormat::Json => say_plainly(&printable_json(&row.to_string())),
                format => print_passage(&question.read_row(row)?, format),
            }
            left -= 1;
            if left == 0 {
                return Ok(());
            }
        }
        sleep(READ_PAUSE);
    }
}
