//! `troika dead-letters`, and moving messages at a rate.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use api::answer::{MessageRow, QueueEnd, TransferOutcome};
use api::message_request::{MessageSelection, PeekRequest, SelectedMessages};
use api::names::DEFAULT_VHOST;
use api::question::{self, NoRow, Question};
use clap::{Args, Subcommand};
use indicatif::ProgressBar;
use serde_json::json;
use terminal::say::{complain, printable, say};
use terminal::table::{row, table};

use super::ServerOptions;
use super::consent::ConsentOption;
use super::messages::{PeekOptions, SelectionOptions, at, delete_counted, peek};
use super::output::{OutputFormat, WatchOption, argument, count, print_json, shown_text};
use super::vhost::VhostOption;
use crate::failure::CommandFailure;

/// How long to wait for dead letters that come back, and between two looks.
const RETURN_WAIT: Duration = Duration::from_millis(500);
const RETURN_PAUSE: Duration = Duration::from_millis(50);
/// More of them are not counted.
const RETURNED_MAX: usize = 1000;

/// Show, retry or delete messages that were rejected, expired or dropped from a full queue
#[derive(Subcommand)]
pub enum DeadLettersVerb {
    /// Count dead letters by queue, and by where and why they were dead-lettered
    List {
        /// Only in this virtual host [default: all]
        #[arg(long, value_name = "NAME")]
        vhost: Option<String>,
        #[command(flatten)]
        watch: WatchOption,
    },
    /// Show dead letters without consuming them
    Peek(PeekOptions),
    /// Return dead letters to their original queue: all, or those that match
    Retry {
        /// The queue that holds the dead letters
        queue: String,
        /// Send them to this queue instead
        #[arg(long, value_name = "QUEUE")]
        to: Option<String>,
        #[command(flatten)]
        pace: PaceOptions,
        #[command(flatten)]
        place: VhostOption,
        #[command(flatten)]
        selection: SelectionOptions,
    },
    /// Delete dead letters: all, or those that match; other messages of the queue stay
    Purge {
        /// The queue that holds the dead letters
        queue: String,
        #[command(flatten)]
        place: VhostOption,
        #[command(flatten)]
        selection: SelectionOptions,
        #[command(flatten)]
        consent: ConsentOption,
    },
}

const COLUMNS: [&str; 6] = [
    "queue",
    "messages",
    "dead-lettered in",
    "reason",
    "oldest",
    "newest",
];

pub fn dead_letters(verb: DeadLettersVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        DeadLettersVerb::List { vhost, watch } => watch.run(|| list(vhost.clone(), server)),
        DeadLettersVerb::Peek(options) => peek(options, server),
        DeadLettersVerb::Retry {
            queue,
            to,
            pace,
            place: VhostOption { vhost },
            selection,
        } => {
            let mut messages = selection.messages(vhost.clone(), queue);
            // Without a target, other messages stay because they have no origin.
            messages.selection.dead_letters = to.is_some();
            let transfer = Transfer {
                server,
                pace: &pace,
            };
            let queue = messages.queue.clone();
            let mut totals = transfer.run("retried", messages, |messages| match to.clone() {
                Some(to) => question::move_messages(messages, to),
                None => question::retry_messages(messages),
            })?;
            totals.wait_for_returned(server, vhost, queue)?;
            totals.finish("retried", server.format())
        }
        DeadLettersVerb::Purge {
            queue,
            place: VhostOption { vhost },
            selection,
            consent,
        } => {
            let mut messages = selection.messages(vhost, queue);
            messages.selection.dead_letters = true;
            delete_counted(messages, "dead letter", &consent, server)
        }
    }
}

fn list(vhost: Option<String>, server: &ServerOptions) -> Result<(), CommandFailure> {
    let found = server.ask_printing_rows(&question::dead_letters(vhost))?;
    if server.is_json() {
        return Ok(());
    }
    let mut lines = vec![row(&COLUMNS)];
    lines.extend(found.rows.iter().map(|row| {
        let more = if row.has_more { "+" } else { "" };
        vec![
            shown_text(&row.queue),
            format!("{}{more}", row.messages),
            shown_text(&row.dead_lettered_in),
            shown_text(&row.reason),
            at(row.oldest_ms),
            at(row.newest_ms),
        ]
    }));
    if found.rows.iter().any(|row| row.vhost != DEFAULT_VHOST) {
        let vhosts = found.rows.iter().map(|row| shown_text(&row.vhost));
        let cells = ["vhost".to_owned()].into_iter().chain(vhosts);
        lines
            .iter_mut()
            .zip(cells)
            .for_each(|(line, cell)| line.push(cell));
    }
    table(&lines);
    if !found.rows.is_empty() {
        say!();
    }
    say!("{}", count(found.result.messages, "dead letter"));
    Ok(())
}

/// How many messages are moved, and how fast.
#[derive(Args)]
pub struct PaceOptions {
    /// Move at most this many messages
    #[arg(long, value_name = "MESSAGES")]
    limit: Option<u64>,
    /// Move at most this many messages per second
    #[arg(long, value_name = "MESSAGES", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
}

/// Moves messages in steps. Ctrl-C ends it between two messages.
pub struct Transfer<'a> {
    pub server: &'a ServerOptions,
    pub pace: &'a PaceOptions,
}

impl Transfer<'_> {
    /// Messages that are moved by one request.
    const STEP_MAX: u64 = 1000;
    /// Requests per second at a given rate.
    const STEPS_PER_SECOND: u64 = 10;

    /// `change` makes a request for some messages. `done` is its verb in the past tense.
    pub fn run(
        &self,
        done: &str,
        mut messages: SelectedMessages,
        change: impl Fn(SelectedMessages) -> Question<NoRow, TransferOutcome>,
    ) -> Result<TransferTotals, CommandFailure> {
        let step = self.pace.rate.map_or(Self::STEP_MAX, |rate| {
            (rate / Self::STEPS_PER_SECOND).clamp(1, Self::STEP_MAX)
        });
        // Visible only on a terminal.
        let progress = ProgressBar::new_spinner();
        let started = Instant::now();
        let mut totals = TransferTotals::default();
        loop {
            let left = self.pace.limit.map_or(u64::MAX, |max| max - totals.moved);
            let asked = step.min(left);
            messages.limit = Some(asked);
            let result = self.server.ask(&change(messages.clone()));
            let result = result.map(|answer| answer.result);
            let result = result.map_err(|failure| match totals.moved {
                0 => failure,
                moved => CommandFailure {
                    text: format!("{}; {done} messages before: {moved}", failure.text),
                    ..failure
                },
            })?;
            messages.selection.until_ms = Some(result.until_ms);
            if result.after.is_some() {
                messages.selection.after.clone_from(&result.after);
            }
            let count = totals.add(&result);
            if count < asked || self.pace.limit == Some(totals.moved) {
                break;
            }
            progress.set_message(format!("{done} messages: {}", totals.moved));
            progress.tick();
            self.wait(started, totals.moved);
        }
        progress.finish_and_clear();
        totals.transferred = messages.selection;
        Ok(totals)
    }

    /// Waits until this many messages may have been moved.
    fn wait(&self, started: Instant, moved: u64) {
        if let Some(rate) = self.pace.rate {
            let due = Duration::from_secs_f64(moved as f64 / rate as f64);
            sleep(due.saturating_sub(started.elapsed()));
        }
    }
}

/// What all requests did together.
#[derive(Default)]
pub struct TransferTotals {
    moved: u64,
    skipped: u64,
    /// With the time and the place up to which messages were moved.
    transferred: MessageSelection,
    /// How many dead letters came back at once, and from which queues.
    returned: u64,
    returning_queues: BTreeSet<String>,
    missing_queues: BTreeSet<String>,
    /// Why messages stay that were to be moved, with their numbers as far as they are known.
    staying: BTreeMap<String, Option<u64>>,
    /// Messages that are now in temporary queues, by queue and by what ends it.
    temporary_targets: BTreeMap<(String, QueueEnd), u64>,
    /// The id of the last message that was sent, if the originals stay where they are.
    sent_up_to: Option<String>,
}

impl TransferTotals {
    /// Returns how many messages this request moved.
    fn add(&mut self, result: &TransferOutcome) -> u64 {
        self.moved += result.messages;
        self.skipped += result.skipped.unwrap_or(0);
        let missing = result.missing_queues.iter().flatten();
        self.missing_queues
            .extend(missing.map(|queue| shown_text(queue)));
        for reason in result.staying.iter().flatten() {
            let known = self.staying.entry(shown_text(&reason.text));
            let known = known.or_insert(Some(0));
            *known = known.zip(reason.messages).map(|(a, b)| a + b);
        }
        for lost in result.temporary_targets.iter().flatten() {
            let target = (shown_text(&lost.queue), lost.end);
            *self.temporary_targets.entry(target).or_default() += lost.messages;
        }
        if result.originals_stay == Some(true) {
            self.sent_up_to.clone_from(&result.after);
        }
        result.messages
    }

    /// A queue may dead-letter a message again as soon as it gets it, because it is full, or because
    /// its consumer still rejects the message. Waits a moment for such messages.
    fn wait_for_returned(
        &mut self,
        server: &ServerOptions,
        vhost: String,
        queue: String,
    ) -> Result<(), CommandFailure> {
        // Groups of RocketMQ try them many times before.
        if self.moved == 0 || self.sent_up_to.is_some() {
            return Ok(());
        }
        let request = question::peek(PeekRequest {
            range: None,
            vhost,
            name: queue,
            selection: MessageSelection {
                dead_letters: true,
                after: self.transferred.after.clone(),
                since_ms: self.transferred.until_ms,
                ..MessageSelection::default()
            },
            limit: RETURNED_MAX,
            body_bytes_max: 0,
        });
        let end = Instant::now() + RETURN_WAIT;
        loop {
            self.count_returned(&server.ask(&request)?.rows);
            if self.returned >= self.moved.min(RETURNED_MAX as u64) || Instant::now() >= end {
                return Ok(());
            }
            sleep(RETURN_PAUSE);
        }
    }

    /// Other messages may arrive there, too. They were dead-lettered only once.
    fn count_returned(&mut self, messages: &[MessageRow]) {
        let deaths = |message: &MessageRow| {
            let deaths = message.dead_lettered.iter();
            deaths.map(|death| death.count).sum::<u64>()
        };
        let returned = messages.iter().filter(|message| deaths(message) > 1);
        let queues = returned.map(|message| shown_text(&message.dead_lettered[0].queue));
        let queues: Vec<String> = queues.collect();
        self.returned = queues.len() as u64;
        self.returning_queues = queues.into_iter().collect();
    }

    /// Prints what was done. Fails if anything else was to be done, too. `done` is a verb in the past
    /// tense.
    pub fn finish(&self, done: &str, format: OutputFormat) -> Result<(), CommandFailure> {
        match format {
            OutputFormat::Json => self.print_json(),
            OutputFormat::Table | OutputFormat::Wide => self.print_text(done),
        }
        let problems = self.problems();
        match problems.is_empty() {
            true => Ok(()),
            false => Err(problems.join("; ").into()),
        }
    }

    fn problems(&self) -> Vec<String> {
        let staying = self.staying.iter().map(|(reason, messages)| {
            let which = match messages {
                Some(messages) => format!("{} not moved", count(*messages, "message")),
                None => "the other messages were not moved".to_owned(),
            };
            format!("{which}: {reason}")
        });
        let missing: Vec<&str> = self.missing_queues.iter().map(String::as_str).collect();
        let missing = (!missing.is_empty()).then(|| {
            format!(
                "{} not moved, because these queues no longer exist: {}; --to QUEUE sends messages to \
                 another one",
                count(self.skipped, "message"),
                missing.join(", ")
            )
        });
        let returned = (self.returned > 0)
            .then(|| format!("{} came back at once", count(self.returned, "dead letter")));
        staying.chain(missing).chain(returned).collect()
    }

    fn print_json(&self) {
        print_json(&json!({
            "messages": self.moved,
            "returned": self.returned,
            "skipped": self.skipped,
            "missing_queues": self.missing_queues,
            "staying": self.staying,
            "temporary_targets": Vec::from_iter(self.temporary_targets.iter().map(
                |((queue, end), messages)| json!({ "queue": queue, "end": end, "messages": messages })
            )),
            "sent_up_to": self.sent_up_to,
        }));
    }

    fn print_text(&self, done: &str) {
        say!("{done} messages: {}", self.moved);
        for queue in &self.returning_queues {
            say!(
                "queue {} dead-lettered them again: `troika queue show {}` shows its limits and \
                 consumers",
                printable(queue, &[]),
                argument(queue)
            );
        }
        for ((queue, end), messages) in &self.temporary_targets {
            let (when, what) = match end {
                QueueEnd::Connection => ("when its connection closes", "message"),
                QueueEnd::LastConsumer => ("when its last consumer ends", "message"),
                QueueEnd::Unused => ("when it is not used for some time", "message"),
                QueueEnd::Restart => ("when the server restarts", "persistent message"),
            };
            let messages = count(*messages, what);
            complain(format_args!(
                "warning: queue {queue} is deleted {when}, and with it {messages}"
            ));
        }
        if let Some(place) = &self.sent_up_to {
            say!(
                "RocketMQ keeps them in this topic, too; next time, leave them out: --after {place}"
            );
        }
        if self.skipped > 0 && self.missing_queues.is_empty() {
            let skipped = count(self.skipped, "message");
            say!("{skipped} not moved: not dead letters; `troika queue move` moves all");
        }
    }
}

#[cfg(test)]
mod tests {
    use api::answer::{DeathRow, StayingMessages};

    use super::*;

    #[test]
    fn only_letters_that_were_dead_before_have_returned() {
        let letter = |counts: &[u64]| {
            let death = |count: &u64| DeathRow {
                queue: "a".to_owned(),
                count: *count,
                ..DeathRow::default()
            };
            MessageRow {
                dead_lettered: counts.iter().map(death).collect(),
                ..MessageRow::default()
            }
        };
        let mut totals = TransferTotals::default();
        totals.count_returned(&[letter(&[1]), letter(&[2]), letter(&[1, 1])]);
        assert_eq!(totals.returned, 2);
        assert!(totals.returning_queues.iter().eq(["a"]));
    }

    #[test]
    fn the_results_of_several_requests_are_added() {
        let mut totals = TransferTotals::default();
        let outcome = |messages, skipped, missing: &[&str], after: &str| TransferOutcome {
            messages,
            skipped: Some(skipped),
            missing_queues: Some(row(missing)),
            after: Some(after.to_owned()),
            ..TransferOutcome::default()
        };
        let (first, second) = (
            outcome(3, 2, &["a"], "@4"),
            outcome(1, 1, &["b", "a"], "@6"),
        );
        assert_eq!((totals.add(&first), totals.add(&second)), (3, 1));
        assert_eq!((totals.moved, totals.skipped), (4, 3));
        assert!(totals.missing_queues.iter().eq(["a", "b"]));
        assert_eq!(totals.sent_up_to, None);
        totals.add(&TransferOutcome {
            originals_stay: Some(true),
            ..outcome(1, 0, &[], "@0.7")
        });
        assert_eq!(totals.sent_up_to.as_deref(), Some("@0.7"));
        assert_eq!(totals.problems().len(), 1);
    }

    #[test]
    fn messages_that_stay_are_counted_as_far_as_possible() {
        let mut totals = TransferTotals::default();
        let staying = |messages| {
            let full = StayingMessages {
                text: "queue a is full".to_owned(),
                messages,
                ..StayingMessages::default()
            };
            TransferOutcome {
                messages: 1,
                staying: Some(vec![full]),
                ..TransferOutcome::default()
            }
        };
        totals.add(&staying(Some(2)));
        totals.add(&staying(Some(3)));
        assert_eq!(totals.problems(), ["5 messages not moved: queue a is full"]);
        totals.add(&staying(None));
        assert_eq!(
            totals.problems(),
            ["the other messages were not moved: queue a is full"]
        );
    }
}
