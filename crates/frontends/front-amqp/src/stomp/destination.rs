//! Destinations as RabbitMQ's STOMP clients name them.
//!
//! RabbitMQ knows one escape in a destination, `%2F`. Others are read only if that finds a queue or exchange which
//! the name as written does not: a MESSAGE has them, and earlier releases have stored names like that.

use std::borrow::Cow;
use std::fmt::{self, Write};

use amqp::error::SHORT_STRING_MAX;
use declarations::activemq::exchange_name::percent_unescaped;
use declarations::activemq::names::TOPICS;
use declarations::resource::Resource;
use stomp::StompFrame;

use super::error::{AdapterError, AdapterResult};
use crate::connection::{AmqpConnection, AmqpScope};

const QUEUE: &str = "/queue/";
const TOPIC: &str = "/topic/";
const EXCHANGE: &str = "/exchange/";
const EXISTING_QUEUE: &str = "/amq/queue/";
pub(super) const REPLY_QUEUE: &str = "/reply-queue/";
pub(super) const TEMP_QUEUE: &str = "/temp-queue/";

/// What the header `destination` names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RabbitmqDestination<'a> {
    /// Declared on first use.
    Queue(Cow<'a, str>),
    ExistingQueue(Cow<'a, str>),
    /// With the key.
    Topic(Cow<'a, str>),
    Exchange {
        name: Cow<'a, str>,
        key: Cow<'a, str>,
    },
}

impl<'a> RabbitmqDestination<'a> {
    pub fn of(
        frame: &'a StompFrame<'_>,
        conn: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> AdapterResult<RabbitmqDestination<'a>> {
        let text = frame.header("destination").ok_or_else(|| {
            let detail = format!("{} needs the header destination", frame.command.name());
            AdapterError::frame("Missing destination", detail)
        })?;
        RabbitmqDestination::parse(text, |resource| {
            let exists = match resource {
                Resource::Queue(name) => scope.cx.names.queue(name).is_some(),
                Resource::Address(name) | Resource::Group(name) => {
                    scope.cx.names.address(name).is_some()
                }
            };
            exists && conn.client.rights().check_any(resource, scope.cx).is_ok()
        })
    }

    /// Reads another header than `destination`.
    pub fn named(text: &'a str) -> AdapterResult<RabbitmqDestination<'a>> {
        RabbitmqDestination::parse(text, |_| false)
    }

    fn parse(
        text: &'a str,
        exists: impl Fn(Resource<'_>) -> bool,
    ) -> AdapterResult<RabbitmqDestination<'a>> {
        let refuse =
            |message| AdapterError::frame(message, format!("'{text}' is not a valid destination"));
        let key = |written: &'a str| match unescaped(written) {
            key if key.len() <= SHORT_STRING_MAX => Ok(key),
            _ => Err(refuse("Invalid destination")),
        };
        let name = |written: &'a str, kind: fn(&str) -> Resource<'_>| {
            let (plain, decoded) = (unescaped(written), percent_unescaped(written));
            match plain != decoded && !exists(kind(&plain)) && exists(kind(&decoded)) {
                true => Ok(decoded),
                false if written.is_empty() => Err(refuse("Invalid destination")),
                false => key(written),
            }
        };
        let queue = |written| name(written, |name| Resource::Queue(name));
        let after = |prefix| text.trim_start().strip_prefix(prefix);
        if let Some(rest) = after(EXCHANGE) {
            let (exchange, rest) = rest.split_once('/').unwrap_or((rest, ""));
            let (name, key) = (name(exchange, |name| Resource::Address(name))?, key(rest)?);
            Ok(RabbitmqDestination::Exchange { name, key })
        } else if let Some(rest) = after(EXISTING_QUEUE).or_else(|| after(REPLY_QUEUE)) {
            queue(rest).map(RabbitmqDestination::ExistingQueue)
        } else if let Some(rest) = after(QUEUE) {
            queue(rest).map(RabbitmqDestination::Queue)
        } else if let Some(rest) = after(TOPIC).filter(|rest| !rest.is_empty()) {
            key(rest).map(RabbitmqDestination::Topic)
        } else if !text.contains('/') {
            queue(text).map(RabbitmqDestination::Queue)
        } else if after(TEMP_QUEUE).is_some() || after(TOPIC).is_some() {
            Err(refuse("Invalid destination"))
        } else {
            Err(refuse("Unknown destination"))
        }
    }

    /// The exchange and the key. `topics` replaces `amq.topic`.
    pub fn route<'r>(&'r self, topics: &'r str) -> (&'r str, &'r str) {
        match self {
            RabbitmqDestination::Queue(name) | RabbitmqDestination::ExistingQueue(name) => {
                ("", name)
            }
            RabbitmqDestination::Topic(key) => (topics, key),
            RabbitmqDestination::Exchange { name, key } if name == TOPICS => (topics, key),
            RabbitmqDestination::Exchange { name, key } => (name, key),
        }
    }
}

fn unescaped(text: &str) -> Cow<'_, str> {
    match text.contains("%2F") {
        true => text.replace("%2F", "/").into(),
        false => text.into(),
    }
}

/// Whether a `reply-to` names a destination. Any other is the name of a queue.
pub(super) fn has_prefix(text: &str) -> bool {
    let prefixes = [QUEUE, TOPIC, EXCHANGE, EXISTING_QUEUE, REPLY_QUEUE];
    prefixes.iter().any(|prefix| text.starts_with(prefix))
}

/// Shows the exchange and the key of a message as its destination.
pub(super) struct RouteAsDestination<'a>(pub &'a str, pub &'a str);

impl fmt::Display for RouteAsDestination<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RouteAsDestination(exchange, key) = *self;
        match exchange {
            "" => f.write_str(QUEUE)?,
            TOPICS => f.write_str(TOPIC)?,
            _ => {
                f.write_str(EXCHANGE)?;
                write_escaped(exchange, f)?;
                f.write_str(if key.is_empty() { "" } else { "/" })?;
            }
        }
        write_escaped(key, f)
    }
}

fn write_escaped(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let is_escaped = |byte: u8| matches!(byte, b'/' | b'%' | ..b' ' | 128..);
    if !text.bytes().any(is_escaped) {
        return f.write_str(text);
    }
    text.bytes().try_for_each(|byte| match is_escaped(byte) {
        true => write!(f, "%{byte:02X}"),
        false => f.write_char(byte.into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A client can send to the destination that a MESSAGE shows.
    #[test]
    fn a_shown_queue_is_found_again() {
        let parts = ["a", "/", "%", "%2F", "%20", "ü", " ", ",", "*", "\n", "?"];
        let mut rng = support::Rng::new(7);
        for _ in 0..2_000 {
            let name = String::from_iter((0..=rng.below(4)).map(|_| rng.choose(&parts)));
            let shown = RouteAsDestination("", &name).to_string();
            let found = RabbitmqDestination::parse(&shown, |known| known.name() == name);
            assert_eq!(
                found.ok(),
                Some(RabbitmqDestination::Queue(name.as_str().into()))
            );
        }
    }
}
