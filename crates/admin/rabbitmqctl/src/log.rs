//! Commands about the server's log, which is its standard error. The server remembers the last lines.

use std::thread;
use std::time::{Duration, Instant};

use api::question;
use api::request::ChangeRequest;
use serde::Serialize;
use terminal::say::say;

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::options::{SwitchKind, switch};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};
use super::verdict::{CtlVerdict, OK};

/// How the HTTP API names the log, too.
const LOCATION: &str = "<stderr>";
/// Lines that `log_tail` prints.
const TAIL_LINES: i64 = 50;
/// How often `log_tail_stream` looks for new lines.
const STREAM_INTERVAL: Duration = Duration::from_millis(250);

pub(super) static CHANGES: [CtlVerb; 2] = [
    verb("set_log_level", "<log_level>", |call| {
        let name = call.argument(0);
        let Some(level) = troika_level(name) else {
            let text = format!(
                "level {name} is not supported. Try one of debug, info, warning, error, critical, none"
            );
            return Err(CtlError::new(ExitStatus::Unavailable, &text));
        };
        call.set(ChangeRequest::SetLogLevel {
            level: level.to_owned(),
        })
    })
    .arguments(1, 1)
    .banner_from(|call| match troika_level(call.argument(0)) {
        Some(_) => format!("Setting log level to \"{}\" ...", call.argument(0)),
        None => String::new(),
    }),
    verb("rotate_logs", "", |call| {
        call.status()?;
        let text = "This command does not rotate logs anymore [deprecated]";
        Err(CtlError::new(ExitStatus::Unavailable, text))
    }),
];

pub(super) static VERBS: [CtlVerb; 3] = [
    verb("log_location", "[--all|-a]", |call| {
        call.status()?;
        let object = CtlLogLocation {
            result: OK,
            node_name: call.node(),
            paths: [LOCATION],
        };
        Ok(Answer::report(LOCATION, &object))
    })
    .switches(&[switch("all", SwitchKind::Flag).or('a')])
    .banner("Log file location(s) on node {node} ..."),
    verb("log_tail", "[--number|-N <number>]", tail)
        .switches(&[switch("number", SwitchKind::Number).or('N')])
        .banner_from(|call| {
            let (count, node) = (tail_lines(call), call.node());
            format!("Last {count} log lines on node {node} ...")
        }),
    verb("log_tail_stream", "[--duration|-d <seconds>]", stream)
        .switches(&[switch("duration", SwitchKind::Number).or('d')])
        .banner_from(|call| {
            let node = call.node();
            match call.options.number("duration") {
                Some(seconds) => {
                    format!("Streaming logs from node {node} for {seconds} seconds ...")
                }
                None => format!("Streaming logs from node {node} ..."),
            }
        }),
];

#[derive(Serialize)]
struct CtlLogLocation<'a> {
    result: &'static str,
    node_name: &'a str,
    paths: [&'static str; 1],
}

/// The level of this server for one of RabbitMQ's.
fn troika_level(name: &str) -> Option<&'static str> {
    Some(match name {
        "debug" => "debug",
        "info" | "notice" => "info",
        "warning" => "warn",
        "error" | "critical" | "alert" | "emergency" => "error",
        "none" => "off",
        _ => return None,
    })
}

/// The lines from this number on, and the number of the next one.
fn read(call: &Call, from: u64) -> Result<(Vec<String>, u64), CtlError> {
    let read = call.ask(&question::read_log(from));
    let read = read.map_err(|error| call.failure(error))?;
    let lines = read.rows.into_iter().map(|row| row.line);
    Ok((lines.collect(), read.result.next))
}

fn tail_lines(call: &Call) -> i64 {
    call.options.number("number").unwrap_or(TAIL_LINES)
}

fn tail(call: &Call) -> Result<Answer, CtlError> {
    let (mut lines, _) = read(call, 0)?;
    let count = usize::try_from(tail_lines(call)).unwrap_or(0);
    lines.drain(..lines.len().saturating_sub(count));
    let objects: Vec<_> = lines.iter().map(|line| CtlVerdict::message(line)).collect();
    Ok(Answer::report(&lines.join("\n"), &objects))
}

/// Prints new lines as they come.
fn stream(call: &Call) -> Result<Answer, CtlError> {
    let seconds = call.options.number("duration");
    let seconds = seconds.map(|seconds| Duration::from_secs(seconds.try_into().unwrap_or(0)));
    let end = seconds.and_then(|duration| Instant::now().checked_add(duration));
    let (_, mut next) = read(call, u64::MAX)?;
    while end.is_none_or(|end| Instant::now() < end) {
        thread::sleep(STREAM_INTERVAL);
        let (lines, after) = read(call, next)?;
        lines.iter().for_each(|line| say!("{line}"));
        next = after;
    }
    Ok(Answer::Done)
}
