//! Asks a person before messages are deleted. Scripts are not asked.

use std::io::{IsTerminal, stderr, stdin};

use api::question;
use clap::Args;
use console::Term;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;

use super::ServerOptions;
use super::output::{count, named};
use crate::failure::CommandFailure;

#[derive(Args)]
pub struct ConsentOption {
    /// Do not ask for confirmation on a terminal
    #[arg(long, short)]
    yes: bool,
}

impl ConsentOption {
    /// Fails if a person does not agree. `question` runs only if there is one to ask.
    pub(crate) fn require(
        &self,
        server: &ServerOptions,
        question: impl FnOnce() -> Result<String, CommandFailure>,
    ) -> Result<(), CommandFailure> {
        if self.yes || server.is_json() || !has_person() || agrees(&question()?)? {
            return Ok(());
        }
        Err("nothing was changed".to_owned().into())
    }

    /// `action` is what happens to the queue, such as "Delete".
    pub(crate) fn require_for_queue(
        &self,
        server: &ServerOptions,
        action: &str,
        vhost: &str,
        name: &str,
    ) -> Result<(), CommandFailure> {
        self.require(server, || queue_question(server, action, vhost, name))
    }
}

pub(crate) fn queue_question(
    server: &ServerOptions,
    action: &str,
    vhost: &str,
    name: &str,
) -> Result<String, CommandFailure> {
    let shown = server.ask(&question::show_queue(vhost.to_owned(), name.to_owned()))?;
    let row = shown.result.queue;
    let waiting = row.delayed + row.waiting_dead_letters + row.waiting_for_room;
    let messages = count(row.ready + row.unacknowledged + waiting, "message");
    let consumers = count(row.consumers.into(), "consumer");
    let queue = named("queue", name, vhost);
    Ok(format!(
        "{action} {queue}, which has {messages} and {consumers}?"
    ))
}

/// A job in the background would be stopped by its question.
pub fn has_person() -> bool {
    let is_in_background = tcgetpgrp(stdin()).is_ok_and(|foreground| foreground != getpgrp());
    stdin().is_terminal() && stderr().is_terminal() && !is_in_background
}

/// Asks on standard error, and reads the answer from standard input.
pub fn agrees(question: &str) -> Result<bool, String> {
    let mut answer = String::new();
    Term::stderr()
        .write_str(&format!("{question} [y/N] "))
        .and_then(|()| stdin().read_line(&mut answer))
        .map_err(|error| format!("cannot ask: {error}"))?;
    Ok(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}
