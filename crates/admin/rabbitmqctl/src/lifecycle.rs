//! Commands that stop the server, wait for it, or close its ports to new clients.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use api::request::ChangeRequest;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use terminal::say::say;

use super::call::Call;
use super::failure::{CtlError, ExitStatus, UsageError};
use super::options::{SwitchKind, switch};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

/// How often a process or the server is looked at.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The file of an earlier run names a process that has ended. A server that is starting has this long to replace it.
const STALE_FILE_WAIT: Duration = Duration::from_secs(5);

pub(super) static VERBS: [CtlVerb; 5] = [
    verb("stop", "[--idempotent] [<pidfile>]", stop)
        .arguments(0, 1)
        .switches(&[switch("idempotent", SwitchKind::Flag)])
        .banner("Stopping and halting node {node} ..."),
    verb("shutdown", "[--wait] [--timeout <timeout>]", shutdown)
        .switches(&[switch("wait", SwitchKind::Flag)]),
    verb("wait", "[<pidfile>] [--pid|-P <pid>]", wait)
        .checked(check_awaited)
        .switches(&[switch("pid", SwitchKind::Number).or('P')]),
    verb("suspend_listeners", "[--timeout <timeout>]", |call| {
        call.set(ChangeRequest::SuspendListeners)
    })
    .banner("Closing the ports of node {node} to new clients ..."),
    verb("resume_listeners", "[--timeout <timeout>]", |call| {
        call.set(ChangeRequest::ResumeListeners)
    })
    .banner("Opening the ports of node {node} to new clients ..."),
];

/// Has the server begin an orderly stop.
fn signal(call: &Call) -> Result<Pid, CtlError> {
    let process = i32::try_from(call.status()?.process).ok();
    let process = process.and_then(Pid::from_raw);
    let process = process.ok_or_else(|| CtlError::new(ExitStatus::Software, "no process id"))?;
    if let Some(node) = call.remote() {
        node.halt().map_err(|error| call.failure(error))?;
        return Ok(process);
    }
    let stopped = kill_process(process, Signal::TERM);
    stopped.map_err(|error| {
        let text = format!(
            "process {} cannot be stopped: {error}",
            process.as_raw_pid()
        );
        CtlError::new(ExitStatus::Unavailable, &text)
    })?;
    Ok(process)
}

/// The id of a process on another machine means nothing here.
fn await_stop(call: &Call, process: Pid) {
    let Some(node) = call.remote() else {
        return wait_for_end(process);
    };
    while node.listens() {
        thread::sleep(RETRY_INTERVAL);
    }
}

/// Also for a process that is not a child of this one.
pub fn wait_for_end(process: Pid) {
    while is_running(process) {
        thread::sleep(RETRY_INTERVAL);
    }
}

/// A process that has ended keeps its id until its parent asks for the exit code.
fn is_running(process: Pid) -> bool {
    let has_ended = platform::current().is_zombie(process.as_raw_pid().unsigned_abs());
    test_kill_process(process).is_ok() && !has_ended
}

/// With the name of a file, returns when the server has ended.
fn stop(call: &Call) -> Result<Answer, CtlError> {
    match signal(call) {
        Ok(process) if !call.options.arguments.is_empty() => await_stop(call, process),
        Ok(_) => {}
        Err(_) if call.options.is_set("idempotent") => {
            return Ok(Answer::Text(format!(
                "Node {} is no longer running",
                call.node()
            )));
        }
        Err(error) => return Err(error),
    }
    Ok(Answer::Done)
}

fn shutdown(call: &Call) -> Result<Answer, CtlError> {
    let process = signal(call)?;
    let (node, id) = (call.node(), process.as_raw_pid());
    let is_told = !call.is_quiet();
    if is_told {
        say!("Shutting down RabbitMQ node {node} running at PID {id}");
    }
    if call.options.flag("wait") == Some(false) {
        return Ok(Answer::Done);
    }
    if is_told {
        say!("Waiting for PID {id} to terminate");
    }
    await_stop(call, process);
    let text = format!("RabbitMQ node {node} running at PID {id} successfully shut down");
    Ok(Answer::Text(text))
}

fn check_awaited(call: &Call) -> Result<(), UsageError> {
    match (call.options.arguments.len(), call.options.has("pid")) {
        (1, false) | (0, true) => Ok(()),
        (0, false) => Err("No pid or pidfile specified".to_owned().into()),
        _ => Err("Cannot specify both pid and pidfile".to_owned().into()),
    }
}

/// Waits until the server is ready, while this process or the one in the file lives. That may be a start script.
fn wait(call: &Call) -> Result<Answer, CtlError> {
    let timeout = call
        .options
        .number("timeout")
        .and_then(|s| u64::try_from(s).ok());
    let limit = timeout.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let begun = Instant::now();
    loop {
        let call = &call.anew();
        let given = call.options.number("pid");
        let in_file = || {
            fs::read_to_string(call.argument(0))
                .ok()?
                .trim()
                .parse()
                .ok()
        };
        let process: Option<i64> = given.or_else(in_file);
        let node = call.node();
        if let Some(process) = process {
            let id = i32::try_from(process).ok().and_then(Pid::from_raw);
            let is_alive = id.is_some_and(is_running);
            if call
                .status()
                .is_ok_and(|status| is_alive || i64::from(status.process) == process)
            {
                let text =
                    format!("Applications 'rabbit_and_plugins' are running on node '{node}'");
                return Ok(Answer::Text(text));
            }
            let may_be_replaced = given.is_none() && begun.elapsed() < STALE_FILE_WAIT;
            if !is_alive && !may_be_replaced {
                return Err(CtlError::new(
                    ExitStatus::Unavailable,
                    "process_not_running",
                ));
            }
        }
        if limit.is_some_and(|limit| Instant::now() >= limit) {
            let ms = timeout.unwrap_or(0) * 1000;
            let text =
                format!("Error: operation wait on node {node} timed out. Timeout value used: {ms}");
            return Err(CtlError::plain(ExitStatus::Timeout, text));
        }
        thread::sleep(RETRY_INTERVAL);
    }
}
