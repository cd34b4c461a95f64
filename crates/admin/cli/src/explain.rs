//! `troika explain`: where a message would go, and why not elsewhere.

use api::answer::{
    BindingMismatch, BindingRow, ExchangeArrival, ExpectedQueue, ExplainedExchange, ExplainedQueue,
    ExplainedTopic, Explanation,
};
use api::message_request::ExplainRequest;
use api::question;
use clap::Args;
use serde_json::{Map, Value};
use terminal::say::say;

use super::ServerOptions;
use super::mqtt::DestinationVhost;
use super::output::{OutputFormat, count, shown_or_dash, shown_text};
use crate::failure::CommandFailure;

/// Show how a message would be routed, without sending it
///
/// Examples:
///   troika explain events order.created     an exchange and a routing key
///   troika explain Orders TagA              a RocketMQ topic and a tag
///   troika explain queue://orders           a JMS queue, or an AMQP queue by its name
///   troika explain topic://news             a JMS topic
///   troika explain mqtt://room/1/temp       an MQTT topic
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct ExplainOptions {
    /// An exchange, a RocketMQ topic, a queue, queue://NAME, topic://NAME or mqtt://TOPIC
    destination: String,
    /// The routing key, or RocketMQ's tag
    #[arg(default_value = "")]
    key: String,
    /// A header or property; numbers, true and false keep their type, other values (also 1.10) are strings
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = header)]
    headers: Vec<(String, Value)>,
    /// The size of the body, for queues with a limit
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    size: u64,
    /// Check the permissions of this sender
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The queue where you expect the message: show why it does not arrive there
    #[arg(long, value_name = "QUEUE")]
    expect: Option<String>,
    /// Test whether the selector of a JMS consumer matches
    #[arg(long, value_name = "CONDITION")]
    selector: Option<String>,
    #[command(flatten)]
    place: DestinationVhost,
    #[command(flatten)]
    server: ServerOptions,
}

/// Parses a name and a typed value.
pub fn header(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("it must be NAME=VALUE")?;
    let typed = serde_json::from_str(value).ok();
    // `1.10` and `1e5` would arrive with other digits, and so would a number beyond 64 bits.
    let is_exact = |it: &Value| serde_json::to_string(it).is_ok_and(|written| written == value);
    let typed = typed.filter(|it: &Value| (it.is_number() || it.is_boolean()) && is_exact(it));
    Ok((name.to_owned(), typed.unwrap_or_else(|| value.into())))
}

pub fn explain(options: ExplainOptions) -> Result<(), CommandFailure> {
    let jms_queue = options.destination.strip_prefix("queue://");
    let jms_queue = jms_queue.map(str::to_owned);
    let request = ExplainRequest {
        vhost: options.place.of(&options.destination, &options.server)?,
        destination: options.destination,
        key: options.key,
        headers: options.headers.into_iter().collect::<Map<_, _>>(),
        body_bytes: options.size,
        user: options.user,
        expected: options.expect,
        selector: options.selector,
    };
    let server = options.server;
    let answer = server.ask_printing_result(&question::explain(request))?;
    if server.is_json() {
        return Ok(());
    }
    say!("{}", verdict(&answer));
    if let (Some(queue), 0, 0) = (jms_queue, answer.queue_count, answer.refused.len()) {
        say!("a JMS client creates queue {queue} when it sends the message");
    }
    for exchange in &answer.exchanges {
        print_exchange(exchange, server.format());
    }
    answer.queues.iter().for_each(print_queue);
    answer.topics.iter().for_each(print_topic);
    if let Some(matches) = answer.selector_matches {
        let verb = if matches { "matches" } else { "does not match" };
        say!("\nthe selector {verb} the message");
    }
    if let Some(expected) = &answer.expected {
        print_expectation(expected);
    }
    Ok(())
}

fn verdict(answer: &Explanation) -> String {
    let refusals = answer.refused.iter();
    let refusals: Vec<String> = refusals.map(|one| shown_text(&one.text)).collect();
    if !refusals.is_empty() {
        return format!("the message is refused: {}", refusals.join("; "));
    }
    let (queues, topics) = (answer.queue_count as u64, answer.topics.len() as u64);
    let refusing = answer.queues.iter().filter(|queue| !queue.is_accepted);
    let refusing = refusing.count() as u64;
    let accepting = queues - refusing.min(queues);
    if refusing > 0 {
        return match accepting + topics {
            0 => "no queue stores the message, for the reasons below".to_owned(),
            some => format!(
                "the message goes to {}, and is not stored in {}",
                count(some, "destination"),
                count(refusing, "queue")
            ),
        };
    }
    match (queues, topics) {
        (0, 0) => {
            "the message reaches no queue: it is dropped, or returned if it is mandatory".to_owned()
        }
        (_, 0) => format!("the message goes to {}", count(queues, "queue")),
        (0, _) => format!("the message goes to {}", count(topics, "topic")),
        (_, _) => format!(
            "the message goes to {} and {}",
            count(queues, "queue"),
            count(topics, "topic")
        ),
    }
}

fn print_exchange(exchange: &ExplainedExchange, format: OutputFormat) {
    let name = match &*exchange.name {
        "" => "the default exchange".to_owned(),
        name => format!(
            "exchange {} ({})",
            shown_text(name),
            shown_text(&exchange.r#type)
        ),
    };
    let from = shown_or_dash(exchange.from.as_ref());
    let reached = match exchange.reached_by {
        ExchangeArrival::Binding => format!(", through a binding of {from}"),
        ExchangeArrival::Alternate => format!(", because no binding of {from} matches"),
        ExchangeArrival::Publish => String::new(),
    };
    say!("\n{name}{reached}");
    if let Some(ms) = exchange.hold_ms {
        say!("  holds the message for {ms} ms first");
    }
    if exchange.is_duplicate {
        say!("  drops the message as a duplicate");
    }
    for binding in &exchange.matching {
        say!("  {}", binding_text(binding));
    }
    let shown_max = match format {
        OutputFormat::Wide => usize::MAX,
        OutputFormat::Table | OutputFormat::Json => 5,
    };
    let mut left = exchange.bindings.saturating_sub(exchange.matching_count) as u64;
    for binding in exchange.others.iter().take(shown_max) {
        say!("  not {}: {}", binding_text(binding), mismatch(binding));
        left = left.saturating_sub(1);
    }
    if left > 0 {
        say!("  … and {} that do not match", count(left, "other binding"));
    }
    if let Some(alternate) = &exchange.alternate {
        say!(
            "  no binding matches: passed on to {}",
            shown_text(alternate)
        );
    }
}

fn binding_text(binding: &BindingRow) -> String {
    let filter = match binding.filtered {
        true => " with headers or a selector",
        false => "",
    };
    let (kind, target) = (binding.target_type.name(), shown_text(&binding.target));
    match &*binding.key {
        "" => format!("to {kind} {target}{filter}"),
        key => format!("to {kind} {target} by key {}{filter}", shown_text(key)),
    }
}

fn mismatch(binding: &BindingRow) -> String {
    match binding.reason {
        Some(BindingMismatch::OtherKey) => "the key does not match".to_owned(),
        Some(BindingMismatch::Headers) => "the headers do not match".to_owned(),
        Some(BindingMismatch::NotChosen) => {
            "the exchange chose another binding for this message".to_owned()
        }
        Some(BindingMismatch::NotReached) => {
            format!("the message does not reach {}", shown_text(&binding.source))
        }
        None => "-".to_owned(),
    }
}

fn print_queue(queue: &ExplainedQueue) {
    say!(
        "\nqueue {}: {} waiting, {}",
        shown_text(&queue.name),
        count(queue.ready, "message"),
        count(queue.consumers.into(), "consumer")
    );
    for note in &queue.notes {
        say!("  {}", shown_text(&note.text));
    }
}

fn print_topic(topic: &ExplainedTopic) {
    say!("\ntopic {}", shown_text(&topic.name));
    if topic.groups.is_empty() {
        say!("  no connected group reads it: the message is kept for groups that connect later");
    }
    for group in &topic.groups {
        let verb = match group.receives {
            true => "receives the message",
            false => "does not receive the message",
        };
        let (name, expression) = (shown_text(&group.name), shown_text(&group.expression));
        say!("  group {name} {verb}: it subscribes to {expression}");
    }
}

fn print_expectation(expected: &ExpectedQueue) {
    let queue = shown_text(&expected.queue);
    if expected.is_reached {
        return say!("\nthe message reaches queue {queue}");
    }
    say!("\nthe message does not reach queue {queue}:");
    if expected.bindings.is_empty() {
        say!("  no exchange has a binding to it; `troika binding add` creates one");
    }
    for binding in &expected.bindings {
        let source = shown_text(&binding.source);
        let (key, reason) = (shown_text(&binding.key), mismatch(binding));
        say!("  binding of {source} with key \"{key}\": {reason}");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_of_headers_have_types() {
        for (text, value) in [
            ("a=1", json!(1)),
            ("a=true", json!(true)),
            ("a=1.5", json!(1.5)),
            ("a=red", json!("red")),
            ("a=", json!("")),
            ("a=x=y", json!("x=y")),
            ("a=null", json!("null")),
        ] {
            assert_eq!(header(text), Ok(("a".to_owned(), value)), "{text}");
        }
        assert!(header("a").is_err());
    }
}
