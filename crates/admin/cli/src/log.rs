//! `troika log` and `troika report`: the server's log and state, for troubleshooting.

use std::thread::sleep;
use std::time::Duration;

use api::json::to_json;
use api::question;
use api::report::create_report;
use clap::Args;
use terminal::say::{printable, say};

use super::ServerOptions;
use super::cluster::note_one_node;
use super::output::print_json;
use crate::failure::CommandFailure;

/// Between two readings with `--follow`.
const READ_PAUSE: Duration = Duration::from_millis(250);

/// Show the last lines of the server's log
///
/// The server writes them to its standard error, and remembers the last 256 KB.
#[derive(Args)]
pub struct LogOptions {
    /// Only lines that contain this text
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// Show at most this many lines
    #[arg(long, value_name = "LINES", default_value_t = 50)]
    limit: usize,
    /// Keep showing new lines until Ctrl-C
    #[arg(short, long)]
    follow: bool,
    #[command(flatten)]
    server: ServerOptions,
}

/// Print a diagnostic report of a running server
///
/// It has settings, certificates, queues, connections, changes and the log: names and addresses, but
/// no messages and no passwords.
#[derive(Args)]
pub struct ReportOptions {
    #[command(flatten)]
    server: ServerOptions,
}

pub fn log(options: &LogOptions) -> Result<(), CommandFailure> {
    let (mut lines, mut next) = options.read(0)?;
    lines.drain(..lines.len().saturating_sub(options.limit));
    options.print(lines);
    note_one_node("log", &options.server);
    if !options.follow {
        return Ok(());
    }
    loop {
        sleep(READ_PAUSE);
        let (lines, after) = options.read(next)?;
        next = after;
        if !lines.is_empty() {
            options.print(lines);
        }
    }
}

impl LogOptions {
    /// The lines from this number on, and the number of the next one.
    fn read(&self, from: u64) -> Result<(Vec<String>, u64), CommandFailure> {
        let read = self.server.ask(&question::read_log(from))?;
        let lines = read.rows.into_iter().map(|row| row.line);
        let is_wanted = |line: &String| self.text.as_ref().is_none_or(|text| line.contains(text));
        Ok((lines.filter(is_wanted).collect(), read.result.next))
    }

    fn print(&self, lines: Vec<String>) {
        if self.server.is_json() {
            return print_json(&lines.into());
        }
        for line in &lines {
            say!("{}", printable(line, &['\t']));
        }
    }
}

pub fn report(options: &ReportOptions) -> Result<(), CommandFailure> {
    config::private_file::restrict_output();
    let report = create_report(&|request| options.server.call(request))?;
    print_json(&to_json(&report));
    Ok(())
}
