//! `troika receive`: consumes messages and prints them.
//!
//! Invariant: a message is acknowledged only after all of it was written, and synced if the output is a file.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Read, Write, stdout};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use api::answer::{MessageRow, PayloadEncoding};
use api::json::to_json;
use api::live::{self, ReceiveRequest, ReceivedPart};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::Args;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use terminal::say::{complain, printable_json, say};

use super::ServerOptions;
use super::messages::print_message;
use super::output::{OutputFormat, count, shown_body, shown_text};
use super::tail::SourceOptions;
use crate::failure::CommandFailure;

/// Between two requests while no message is ready.
const IDLE_PAUSE: Duration = Duration::from_millis(100);

/// Consume messages and print them
///
/// A message is acknowledged after it was written. The command prints its body; -o wide adds
/// the properties, and --json prints one line with everything. For an exchange or a topic, it
/// subscribes while it runs, and gets copies of new messages. `troika tail` consumes nothing.
///
/// Examples:
///   troika receive orders
///   troika receive orders --all --timeout 0 --json > orders.jsonl
///   troika receive 'mqtt://sensors/#' --count 10
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct ReceiveOptions {
    #[command(flatten)]
    source: SourceOptions,
    /// End after this many messages
    #[arg(short = 'n', long, value_name = "MESSAGES", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    count: u64,
    /// Receive until Ctrl-C or the time-out
    #[arg(long, conflicts_with = "count")]
    all: bool,
    /// End when no message has arrived for this time, such as 0, 30 or 5min; without --all, that is a failure
    #[arg(long, value_name = "TIME", value_parser = duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    server: ServerOptions,
}

fn duration(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().map(Duration::from_secs);
    seconds.or_else(|_| humantime::parse_duration(text).map_err(|error| error.to_string()))
}

struct ReceivedMessage {
    row: MessageRow,
    body: Vec<u8>,
}

/// A receiver at the server. It is closed when this is dropped.
struct Receiver<'s> {
    server: &'s ServerOptions,
    number: u64,
}

pub fn receive(options: ReceiveOptions) -> Result<(), CommandFailure> {
    config::private_file::restrict_output();
    let server = &options.server;
    let source = options.source.on(server)?;
    let name = shown_text(&source.name);
    let mut output = MessageOutput::open(server.format()).map_err(unwritable)?;
    let opened = server.ask(&live::open_receiver(source))?.result;
    let receiver = Receiver {
        server,
        number: opened.receiver,
    };
    let is_stopped =
        watch_signals().map_err(|error| format!("signals cannot be handled: {error}"))?;
    let wanted = if options.all { u64::MAX } else { options.count };
    let (mut received, mut last_at, mut has_waited) = (0, Instant::now(), false);
    while received < wanted && !is_stopped.load(Ordering::Relaxed) {
        let messages = receiver.take(wanted - received)?;
        if !messages.is_empty() {
            received += messages.len() as u64;
            let (written, result) = output.write_all(messages);
            receiver.acknowledge(written)?;
            result.map_err(unwritable)?;
            last_at = Instant::now();
        } else if options
            .timeout
            .is_some_and(|timeout| last_at.elapsed() >= timeout)
        {
            break;
        } else {
            if !std::mem::replace(&mut has_waited, true) && received == 0 {
                let new = if opened.is_subscription { "new " } else { "" };
                complain(format_args!(
                    "waiting for {new}messages at {name}; Ctrl-C ends it"
                ));
            }
            sleep(IDLE_PAUSE);
        }
    }
    if options.all || received == wanted {
        return Ok(());
    }
    Err(format!("received {received} of {}", count(wanted, "message")).into())
}

fn unwritable(error: io::Error) -> CommandFailure {
    format!("cannot write the output: {error}; no unwritten message is acknowledged").into()
}

/// The first signal lets the command acknowledge what it has written. The second one ends it at once.
fn watch_signals() -> io::Result<Arc<AtomicBool>> {
    let is_stopped = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM, SIGHUP] {
        signal_hook::flag::register_conditional_default(signal, Arc::clone(&is_stopped))?;
        signal_hook::flag::register(signal, Arc::clone(&is_stopped))?;
    }
    Ok(is_stopped)
}

impl Receiver<'_> {
    fn take(&self, count: u64) -> Result<Vec<ReceivedMessage>, CommandFailure> {
        let receiver = self.number;
        let question = live::receive(ReceiveRequest::Take { receiver, count });
        let mut messages = Vec::new();
        for part in self.server.ask(&question)?.rows {
            match part {
                ReceivedPart::Message(row) => messages.push(ReceivedMessage {
                    row: *row,
                    body: Vec::new(),
                }),
                ReceivedPart::Body(text) => {
                    let decoded = messages
                        .last_mut()
                        .map(|it| BASE64.decode_vec(text, &mut it.body));
                    if !matches!(decoded, Some(Ok(()))) {
                        return Err("the answer of the server cannot be read".to_owned().into());
                    }
                }
            }
        }
        Ok(messages)
    }

    fn acknowledge(&self, count: u64) -> Result<(), CommandFailure> {
        let receiver = self.number;
        let question = live::receive(ReceiveRequest::Acknowledge { receiver, count });
        self.server.ask(&question).map(drop)
    }
}

impl Drop for Receiver<'_> {
    fn drop(&mut self) {
        let receiver = self.number;
        // If this fails, the server ends the receiver after a minute.
        let _ = self
            .server
            .ask(&live::receive(ReceiveRequest::Close { receiver }));
    }
}

/// Standard output, without a buffer.
struct MessageOutput {
    file: File,
    format: OutputFormat,
    needs_sync: bool,
}

/// Rust's runtime replaces a closed output with /dev/null, opened for reading too. `> /dev/null` only writes.
fn is_closed(mut output: &File) -> io::Result<bool> {
    let found = output.metadata()?;
    Ok(found.file_type().is_char_device()
        && fs::metadata("/dev/null").is_ok_and(|null| null.rdev() == found.rdev())
        && matches!(output.read(&mut [0]), Ok(0)))
}

impl MessageOutput {
    fn open(format: OutputFormat) -> io::Result<MessageOutput> {
        let file = File::from(stdout().as_fd().try_clone_to_owned()?);
        if is_closed(&file)? {
            return Err(io::Error::other(
                "it is closed (`> /dev/null` discards messages)",
            ));
        }
        let needs_sync = file.metadata()?.is_file();
        Ok(MessageOutput {
            file,
            format,
            needs_sync,
        })
    }

    /// Returns how many of the messages are written, also after an error.
    fn write_all(&mut self, messages: Vec<ReceivedMessage>) -> (u64, io::Result<()>) {
        let mut written = 0;
        let result = messages
            .into_iter()
            .try_for_each(|message| self.write(message).map(|()| written += 1));
        if self.needs_sync
            && let Err(error) = self.file.sync_all()
        {
            return (0, Err(error));
        }
        (written, result)
    }

    fn write(&mut self, message: ReceivedMessage) -> io::Result<()> {
        let ReceivedMessage { mut row, body } = message;
        let is_terminal = self.file.is_terminal();
        (row.payload, row.payload_encoding) = match String::from_utf8(body) {
            Ok(text) => (text, PayloadEncoding::String),
            // A program gets binary bodies as they are.
            Err(binary) if self.format == OutputFormat::Table && !is_terminal => {
                return self.file.write_all(binary.as_bytes());
            }
            Err(binary) => (BASE64.encode(binary.as_bytes()), PayloadEncoding::Base64),
        };
        let mut text = match self.format {
            OutputFormat::Json => printable_json(&to_json(&row).to_string()),
            OutputFormat::Table if is_terminal => shown_body(&row.payload),
            OutputFormat::Table => row.payload,
            OutputFormat::Wide => {
                // These end the process if they cannot write.
                print_message(&row, self.format);
                say!();
                return Ok(());
            }
        };
        if !text.ends_with('\n') {
            text.push('\n');
        }
        self.file.write_all(text.as_bytes())
    }
}
