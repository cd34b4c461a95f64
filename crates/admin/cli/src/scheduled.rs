//! `troika scheduled`: lists and cancels messages that are not due yet.

use std::time::Duration;

use api::answer::{MessageRow, ScheduleRow};
use api::message_request::{ScheduledRequest, ScheduledSelection};
use api::question;
use api::request::ChangeRequest;
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Subcommand};
use terminal::say::say;
use terminal::table::{row, table};

use super::ServerOptions;
use super::messages::{at, print_message};
use super::output::{OutputFormat, count, shown_or_dash, shown_text};
use crate::failure::CommandFailure;

const BODY_BYTES: usize = 1024;

/// List or cancel scheduled and delayed messages of all protocols
#[derive(Subcommand)]
pub enum ScheduledVerb {
    /// List them in the order in which they are due; -o wide also shows their contents
    List {
        /// Only those sent to this exchange, RocketMQ topic, queue://NAME or topic://NAME
        #[arg(long, value_name = "DESTINATION", value_parser = NonEmptyStringValueParser::new())]
        to: Option<String>,
        /// Only in this virtual host [default: all]
        #[arg(long, value_name = "NAME")]
        vhost: Option<String>,
        /// Show at most this many messages
        #[arg(long, value_name = "MESSAGES", default_value_t = 50)]
        limit: usize,
    },
    /// Cancel one, those for a destination, or all. They are lost
    #[command(group(ArgGroup::new("which").required(true).args(["id", "to", "all"])))]
    Cancel {
        /// The id that `troika scheduled list` shows, or a scheduledJobId
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: Option<String>,
        /// Those sent to this exchange, RocketMQ topic, queue://NAME or topic://NAME
        #[arg(long, value_name = "DESTINATION", value_parser = NonEmptyStringValueParser::new())]
        to: Option<String>,
        /// All of the virtual host, including RocketMQ's retries and JMS redeliveries
        #[arg(long)]
        all: bool,
        /// The virtual host [default: /; any with an id]
        #[arg(long, value_name = "NAME")]
        vhost: Option<String>,
    },
}

pub fn scheduled(verb: ScheduledVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        ScheduledVerb::List { to, vhost, limit } => {
            let selection = ScheduledSelection {
                vhost,
                to,
                ..ScheduledSelection::default()
            };
            list(selection, limit, server)
        }
        ScheduledVerb::Cancel { id, to, all, vhost } => {
            let vhost = vhost.or_else(|| id.is_none().then(|| "/".to_owned()));
            let selection = ScheduledSelection { vhost, to, id, all };
            server.change_messages("cancelled", ChangeRequest::CancelScheduled(selection))
        }
    }
}

fn list(
    selection: ScheduledSelection,
    limit: usize,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    config::private_file::restrict_output();
    let found = server.ask_printing_rows(&question::scheduled(ScheduledRequest {
        selection,
        limit,
        body_bytes_max: BODY_BYTES,
    }))?;
    if server.is_json() {
        return Ok(());
    }
    if !found.rows.is_empty() {
        let mut rows = vec![row(&[
            "due", "vhost", "to", "protocol", "repeats", "id", "state",
        ])];
        rows.extend(found.rows.iter().map(cells));
        table(&rows);
    }
    if server.format() == OutputFormat::Wide {
        for message in &found.rows {
            say!();
            print_message(message, server.format());
        }
    }
    let shown = count(found.rows.len() as u64, "scheduled message");
    match found.result.complete {
        true => say!("{shown}"),
        false => say!(
            "{shown} of {} in the server; more may match",
            found.result.examined.unwrap_or(0)
        ),
    }
    Ok(())
}

fn cells(message: &MessageRow) -> Vec<String> {
    let to = match &*message.exchange {
        "" => format!("queue://{}", message.routing_key),
        "amq.topic" => format!("topic://{}", message.routing_key),
        exchange => exchange.to_owned(),
    };
    let is_paused = message.schedule.as_ref().is_some_and(|it| it.paused);
    vec![
        at(message.delayed_until_ms),
        shown_or_dash(message.vhost.iter().flatten().next()),
        shown_text(&to),
        shown_or_dash(message.protocol.as_ref()),
        shown_or_dash(message.schedule.as_ref().and_then(repetition).as_ref()),
        shown_or_dash(message.id.as_ref()),
        if is_paused { "paused" } else { "waiting" }.to_owned(),
    ]
}

fn repetition(schedule: &ScheduleRow) -> Option<String> {
    let period = humantime::format_duration(Duration::from_millis(schedule.period_ms));
    let series = match schedule.repeats {
        0 => None,
        ..0 => Some(format!("every {period}")),
        times => Some(format!("{times} more, every {period}")),
    };
    let zone = schedule.time_zone.as_deref().unwrap_or_default();
    let cron = schedule
        .cron
        .as_ref()
        .map(|cron| format!("{cron} ({zone})"));
    cron.into_iter()
        .chain(series)
        .reduce(|cron, series| format!("{cron}: {series}"))
}
