//! Destinations as STOMP clients name them.
//!
//! | name | meaning |
//! |---|---|
//! | `/queue/N`, `/topic/N` | of JMS, with its wildcards and composites |
//! | `/temp-queue/N`, `/temp-topic/N` | of this connection |
//! | `/remote-temp-queue/N`, `/remote-temp-topic/N` | of another connection |
//! | `/exchange/N/KEY`, `/amq/queue/N`, `/reply-queue/N` | as in RabbitMQ: an exchange; an existing queue |
//! | any other | a queue |

use std::borrow::Cow;
use std::fmt;

use amqp::error::SHORT_STRING_MAX;
use declarations::activemq::error::OpenwireError;
use declarations::activemq::exchange_name::{PercentEscaped, percent_unescaped};
use declarations::activemq::names::TOPICS;
use formats::openwire::temporary::EXCHANGE;
use openwire::{Destination, DestinationKind};

use super::temporaries::StompTemporaries;

const QUEUE: &str = "/queue/";
const TOPIC: &str = "/topic/";
const TEMP_QUEUE: &str = "/temp-queue/";
const TEMP_TOPIC: &str = "/temp-topic/";
const EXISTING_QUEUE: &str = "/amq/queue/";
const REPLY_QUEUE: &str = "/reply-queue/";

const JMS_PREFIXES: [(&str, DestinationKind); 4] = [
    (QUEUE, DestinationKind::Queue),
    (TOPIC, DestinationKind::Topic),
    ("/remote-temp-queue/", DestinationKind::TempQueue),
    ("/remote-temp-topic/", DestinationKind::TempTopic),
];

/// What the header `destination` names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum StompDestination<'a> {
    /// Parts that are separated by commas; see [`JmsPart`].
    Jms(&'a str),
    ExistingQueue(Cow<'a, str>),
    Exchange {
        name: Cow<'a, str>,
        key: Cow<'a, str>,
    },
}

impl<'a> StompDestination<'a> {
    pub fn parse(text: &'a str) -> Result<Self, OpenwireError> {
        let invalid = || OpenwireError::jms(format!("'{text}' is not a valid destination"));
        let key = |key: &'a str| {
            let key = percent_unescaped(key);
            (key.len() <= SHORT_STRING_MAX)
                .then_some(key)
                .ok_or_else(invalid)
        };
        let name = |name: &'a str| {
            if name.is_empty() {
                Err(invalid())
            } else {
                key(name)
            }
        };
        let after = |prefix| text.trim().strip_prefix(prefix);
        if let Some(rest) = after(EXCHANGE) {
            let (exchange, rest) = rest.split_once('/').unwrap_or((rest, ""));
            let (name, key) = (name(exchange)?, key(rest)?);
            return Ok(StompDestination::Exchange { name, key });
        }
        if let Some(rest) = after(EXISTING_QUEUE).or_else(|| after(REPLY_QUEUE)) {
            return name(rest).map(StompDestination::ExistingQueue);
        }
        Ok(StompDestination::Jms(text))
    }
}

/// One part of a destination.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum JmsPart<'a> {
    Named(DestinationKind, &'a str),
    /// A temporary destination of this connection, with its prefix.
    Own(DestinationKind, &'a str),
    WithoutPrefix(&'a str),
}

impl<'a> JmsPart<'a> {
    pub fn parse(part: &'a str) -> JmsPart<'a> {
        let part = part.trim();
        let named = |(prefix, kind)| Some(JmsPart::Named(kind, part.strip_prefix::<&str>(prefix)?));
        match JMS_PREFIXES.into_iter().find_map(named) {
            Some(named) => named,
            None if part.starts_with(TEMP_QUEUE) => JmsPart::Own(DestinationKind::TempQueue, part),
            None if part.starts_with(TEMP_TOPIC) => JmsPart::Own(DestinationKind::TempTopic, part),
            None => JmsPart::WithoutPrefix(part),
        }
    }
}

/// Whether the text has a prefix of one of RabbitMQ's destinations.
pub(super) fn has_rabbitmq_prefix(text: &str) -> bool {
    let prefixes = [QUEUE, TOPIC, EXCHANGE, EXISTING_QUEUE, REPLY_QUEUE];
    prefixes.iter().any(|prefix| text.starts_with(prefix))
}

/// Shows a destination.
pub(super) struct ShownJmsDestination<'a>(pub &'a Destination, pub &'a StompTemporaries);

impl fmt::Display for ShownJmsDestination<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ShownJmsDestination(destination, temporaries) = self;
        let name = destination.physical_name.to_str();
        if let Some(own) = temporaries.name_of(destination) {
            return f.write_str(own);
        }
        if destination.kind == DestinationKind::TempTopic && name.starts_with(EXCHANGE) {
            return match name[EXCHANGE.len()..].strip_prefix('/') {
                Some(queue) => write!(f, "{QUEUE}{queue}"),
                None => f.write_str(&name),
            };
        }
        let mut prefixes = JMS_PREFIXES.into_iter();
        let prefix = prefixes.find(|(_, kind)| *kind == destination.kind);
        write!(f, "{}{name}", prefix.map_or("", |(prefix, _)| prefix))
    }
}

/// Shows the exchange and key of a message, as RabbitMQ does.
pub(super) struct ShownRoute<'a>(pub &'a str, pub &'a str);

impl fmt::Display for ShownRoute<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (exchange, key) = (PercentEscaped(self.0), PercentEscaped(self.1));
        match (self.0, self.1) {
            ("", _) => write!(f, "{QUEUE}{key}"),
            (TOPICS, _) => write!(f, "{TOPIC}{key}"),
            (_, "") => write!(f, "{EXCHANGE}{exchange}"),
            _ => write!(f, "{EXCHANGE}{exchange}/{key}"),
        }
    }
}
