//! Selects messages and looks at them: `troika queue peek`. They stay as they are.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use api::answer::{DeathRow, MessageRow, PayloadEncoding, RocketmqFields};
use api::message_request::{DeadLetterReason, MessageSelection, PeekRequest, SelectedMessages};
use api::question;
use api::request::ChangeRequest;
use clap::Args;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};
use terminal::say::{printable, say};

use super::ServerOptions;
use super::consent::{ConsentOption, queue_question};
use super::output::{OutputFormat, WatchOption, count, named, shown, shown_body, shown_text};
use super::vhost::VhostOption;
use crate::failure::CommandFailure;

/// Characters of a binary body in Base64.
const BINARY_SHOWN: usize = 48;

/// Which messages. All options that are given must match.
#[derive(Args)]
#[command(next_help_heading = "Which messages")]
pub struct SelectionOptions {
    /// The id that the sender gave the message, or the one that `troika queue peek` shows
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Only messages after the one that `troika queue peek` shows with this id
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    after: Option<String>,
    /// The routing key, one of RocketMQ's keys, or the correlation id
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    key: Option<String>,
    /// The exchange or topic to which it was sent
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    exchange: Option<String>,
    /// A JMS selector, for messages of all protocols: "colour = 'red' AND size > 3"
    #[arg(long, value_name = "CONDITION", value_parser = NonEmptyStringValueParser::new())]
    selector: Option<String>,
    /// A text in the body
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    text: Option<String>,
    /// Why it was last dead-lettered
    #[arg(long, value_name = "REASON", value_parser = reasons())]
    reason: Option<DeadLetterReason>,
    /// The queue that last dead-lettered it
    #[arg(long, value_name = "QUEUE", value_parser = NonEmptyStringValueParser::new())]
    dead_lettered_in: Option<String>,
    /// Arrived at this time or later: 10min for ten minutes ago, or 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    since: Option<u64>,
    /// Arrived before this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<u64>,
}

fn reasons() -> impl TypedValueParser<Value = DeadLetterReason> {
    let names = DeadLetterReason::ALL.map(DeadLetterReason::name);
    PossibleValuesParser::new(names).map(|name| {
        let mut reasons = DeadLetterReason::ALL.into_iter();
        let found = reasons.find(|reason| reason.name() == name);
        found.expect("clap accepts only these")
    })
}

/// Parses a duration before now, or a time in UTC, to milliseconds since 1970.
pub fn time(text: &str) -> Result<u64, String> {
    let at = match humantime::parse_duration(text) {
        Ok(ago) => SystemTime::now().checked_sub(ago),
        Err(_) => humantime::parse_rfc3339_weak(text).ok(),
    };
    let since_epoch = at.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    let since_epoch = since_epoch.ok_or("neither a duration such as 10min nor a time")?;
    Ok(since_epoch.as_millis() as u64)
}

impl SelectionOptions {
    pub fn selection(&self) -> MessageSelection {
        MessageSelection {
            id: self.id.clone(),
            after: self.after.clone(),
            key: self.key.clone(),
            exchange: self.exchange.clone(),
            selector: self.selector.clone(),
            text: self.text.clone(),
            anywhere: None,
            dead_letters: false,
            reason: self.reason,
            dead_lettered_in: self.dead_lettered_in.clone(),
            since_ms: self.since,
            until_ms: self.until,
            rows: None,
            as_of: None,
        }
    }

    pub fn messages(&self, vhost: String, queue: String) -> SelectedMessages {
        SelectedMessages {
            vhost,
            queue,
            selection: self.selection(),
            limit: None,
        }
    }
}

#[derive(Args)]
pub struct PeekOptions {
    /// A queue or a RocketMQ topic
    name: String,
    /// Show settled messages that the queue has kept. Times are those of their settlement
    #[arg(long)]
    history: bool,
    /// Show at most this many messages
    #[arg(long, value_name = "MESSAGES", default_value_t = 10)]
    limit: usize,
    /// Truncate bodies to this size
    #[arg(long, value_name = "BYTES", default_value_t = 1024)]
    body_bytes: usize,
    #[command(flatten)]
    place: VhostOption,
    #[command(flatten)]
    watch: WatchOption,
    #[command(flatten)]
    selection: SelectionOptions,
}

pub fn peek(options: PeekOptions, server: &ServerOptions) -> Result<(), CommandFailure> {
    config::private_file::restrict_output();
    let PeekOptions {
        name,
        history,
        limit,
        body_bytes,
        place: VhostOption { vhost },
        watch,
        selection,
    } = options;
    let peek = match history {
        true => api::replay::peek,
        false => question::peek,
    };
    let request = peek(PeekRequest {
        vhost,
        name,
        selection: selection.selection(),
        range: None,
        limit,
        body_bytes_max: body_bytes,
    });
    watch.run(|| {
        let found = server.ask_printing_rows(&request)?;
        if !server.is_json() {
            print_messages(&found.rows, |row| print_message(row, server.format()));
        }
        if !found.result.complete {
            return Err("the search ended after 20 s; more may match"
                .to_owned()
                .into());
        }
        Ok(())
    })
}

pub fn print_messages(messages: &[MessageRow], print: impl Fn(&MessageRow)) {
    for message in messages {
        print(message);
        say!();
    }
    say!("{}", count(messages.len() as u64, "message"));
}

/// Removes the selected messages, or all.
pub fn purge(
    name: String,
    selection: &SelectionOptions,
    consent: &ConsentOption,
    place: VhostOption,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    let VhostOption { vhost } = place;
    let mut messages = selection.messages(vhost.clone(), name.clone());
    if messages.selection != MessageSelection::default() {
        return delete_counted(messages, "matching message", consent, server);
    }
    let end =
        || Ok::<_, CommandFailure>(server.ask(&question::count(messages.clone()))?.result.as_of);
    let mut asked_at = None;
    consent.require(server, || {
        asked_at = Some(end()?);
        queue_question(server, "Purge", &vhost, &name)
    })?;
    // A purge cannot leave out the messages that have arrived while the question was open.
    if asked_at.is_some() && asked_at != Some(end()?) {
        messages.selection.as_of = asked_at;
        return delete(messages, server);
    }
    server.change_messages("removed", ChangeRequest::PurgeQueue { vhost, name })
}

/// Removes the selected messages. If a person is asked, only those go that the question has counted.
pub fn delete_counted(
    mut messages: SelectedMessages,
    noun: &str,
    consent: &ConsentOption,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    consent.require(server, || {
        let counted = server.ask(&question::count(messages.clone()))?.result;
        messages.selection.as_of = Some(counted.as_of);
        let more = if counted.complete { "" } else { "at least " };
        let queue = named("queue", &messages.queue, &messages.vhost);
        let counted = count(counted.messages, noun);
        Ok(format!("Remove {more}{counted} from {queue}?"))
    })?;
    delete(messages, server)
}

/// Fails if some of the messages stay.
fn delete(messages: SelectedMessages, server: &ServerOptions) -> Result<(), CommandFailure> {
    let deleted = server.ask_printing_result(&question::delete_messages(messages))?;
    if !server.is_json() {
        say!("removed messages: {}", deleted.messages);
    }
    match deleted.waiting {
        None | Some(0) => Ok(()),
        Some(waiting) => Err(format!(
            "{} not removed: they wait for their next attempt, or for their dead-letter target; \
             `troika queue purge --yes` without a selection removes them",
            count(waiting, "message")
        )
        .into()),
    }
}

pub fn print_message(row: &MessageRow, format: OutputFormat) {
    // A message that is passing has no id yet.
    let mut place = Vec::from_iter(row.id.clone());
    place.push(format!("received {}", at(Some(row.received_ms))));
    place.extend(row.settlement.map(|settlement| match settlement.rejected {
        true => format!("rejected {}", at(Some(settlement.at_ms))),
        false => format!("acknowledged {}", at(Some(settlement.at_ms))),
    }));
    // In a queue, a RocketMQ client's message is shown as the consumers there get it.
    let in_topic = row.rocketmq.as_ref().filter(|it| it.queue_id.is_some());
    if let Some(fields) = &row.mqtt {
        place.push(format!("topic {}", shown_text(&fields.topic)));
        place.push(format!("QoS {}", fields.qos));
        place.extend(fields.retain.then(|| "retain".to_owned()));
        if !fields.client_id.is_empty() {
            place.push(format!("client {}", shown_text(&fields.client_id)));
        }
    }
    if in_topic.is_none() {
        if !row.exchange.is_empty() {
            place.push(format!("exchange {}", shown_text(&row.exchange)));
        }
        place.push(format!("key {}", shown_text(&row.routing_key)));
    }
    if let Some(fields) = in_topic {
        let tag = fields.tag.as_deref();
        place.extend(tag.map(|tag| format!("tag {}", shown_text(tag))));
        if !fields.keys.is_empty() {
            place.push(format!("keys {}", shown_text(&fields.keys.join(" "))));
        }
        place.extend(fields.queue_id.map(|queue| format!("queue {queue}")));
        place.extend(fields.queue_offset.map(|offset| format!("offset {offset}")));
    }
    if row.redelivered == Some(true) {
        place.push("redelivered".to_owned());
    }
    say!("{}", place.join("  "));
    row.dead_lettered.iter().for_each(print_death);
    let is_native = row.protocol.as_deref() == Some("RocketMQ");
    match in_topic {
        Some(fields) if is_native && format != OutputFormat::Wide => {
            print_rocketmq_properties(fields)
        }
        _ => print_amqp_properties(row, format),
    }
    print_body(row, format);
}

fn print_rocketmq_properties(fields: &RocketmqFields) {
    if let Some(id) = &fields.message_id {
        say!("  message id: {}", shown_text(id));
    }
    if let Some(group) = &fields.message_group {
        say!("  message group: {}", shown_text(group));
    }
    if fields.reconsume_times > 0 {
        say!("  reconsume times: {}", fields.reconsume_times);
    }
    for (name, value) in &fields.properties {
        say!("  property {}: {}", printable(name, &[]), shown_text(value));
    }
}

fn print_amqp_properties(row: &MessageRow, format: OutputFormat) {
    let properties = api::json::to_json(&row.properties);
    let properties = properties.as_object().into_iter().flatten();
    let headers = api::field!(api::rabbitmq::RabbitProperties, headers);
    for (name, value) in properties.filter(|(name, _)| *name != headers) {
        say!("  {}: {}", printable(name, &[]), shown(value));
    }
    for (name, value) in row.properties.headers.iter().flatten() {
        // The lines above say the same.
        let is_history = name.starts_with("x-death") || name.contains("-death-");
        if !is_history || format == OutputFormat::Wide {
            say!("  header {}: {}", printable(name, &[]), shown(value));
        }
    }
}

fn print_body(row: &MessageRow, format: OutputFormat) {
    let (body, bytes) = (&row.payload, row.payload_bytes);
    let is_binary = row.payload_encoding == PayloadEncoding::Base64;
    let shown_bytes = match is_binary {
        true => body.len() as u64 / 4 * 3,
        false => body.len() as u64,
    };
    if is_binary && format == OutputFormat::Table {
        let start: String = body.chars().take(BINARY_SHOWN).collect();
        return say!("{start}… (base64, {bytes} bytes; -o wide shows all)");
    }
    if !body.is_empty() {
        say!("{}", shown_body(body));
    }
    if shown_bytes < bytes {
        say!("… {bytes} bytes; --body-bytes shows more");
    }
}

/// Why the message was dead-lettered.
fn print_death(death: &DeathRow) {
    let times = match death.count {
        1 => String::new(),
        times => format!(" {times} times"),
    };
    let cause = match &death.cause {
        Some(cause) => format!(": {}", shown_text(cause)),
        None => String::new(),
    };
    say!(
        "  dead-lettered in {}{times}, first {}: {}{cause}",
        shown_text(&death.queue),
        at(Some(death.first_ms)),
        shown_text(&death.reason)
    );
}

/// Milliseconds since 1970 as a time in UTC.
pub fn at(ms: Option<u64>) -> String {
    let Some(ms) = ms else {
        return "-".to_owned();
    };
    let at = UNIX_EPOCH.checked_add(Duration::from_millis(ms));
    // Later times have five digits in their years.
    let at = at.filter(|_| ms < 253_402_300_800_000);
    at.map_or_else(
        || ms.to_string(),
        |at| humantime::format_rfc3339_seconds(at).to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_and_shown() {
        assert_eq!(time("1970-01-02 00:00:00"), Ok(86_400_000));
        assert!(time("10min").unwrap() < time("1s").unwrap());
        assert!(time("yesterday").is_err());
        assert_eq!(at(Some(86_400_000)), "1970-01-02T00:00:00Z");
        assert_eq!(at(Some(u64::MAX)), u64::MAX.to_string());
    }
}
