//! RabbitMQ's addresses, in the formats v1 and v2.

use std::borrow::Cow;

use formats::amqp10::address::percent_decoded;

use crate::error::Amqp10Error;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RabbitmqAddress<'a> {
    /// `/queues/Q` and `/amq/queue/Q`.
    Queue(Cow<'a, str>),
    /// `/queue/Q`, which creates the queue.
    DeclaredQueue(Cow<'a, str>),
    /// `/exchanges/X` and `/exchanges/X/KEY`, which is no source.
    Exchange {
        name: Cow<'a, str>,
        key: Cow<'a, str>,
    },
    /// `/exchange/X/KEY` and `/topic/KEY`. `/exchange/X` and `/queue` have no key: it is each message's subject.
    ExchangeV1 {
        name: Cow<'a, str>,
        key: Option<Cow<'a, str>>,
    },
}

impl<'a> RabbitmqAddress<'a> {
    /// `None` if the text is no address of this dialect.
    pub fn parse(text: &'a str) -> Result<Option<RabbitmqAddress<'a>>, Amqp10Error> {
        let Some(path) = text.strip_prefix('/') else {
            return Ok(None);
        };
        let (kind, rest) = split(path);
        let address = match (kind, rest) {
            ("queues", _) => rest.and_then(v2_name).map(Self::Queue),
            ("exchanges", _) => rest.and_then(v2_exchange),
            ("amq", Some(rest)) if rest.starts_with("queue/") => {
                split(rest).1.and_then(v1_name).map(Self::Queue)
            }
            ("queue", Some(name)) => v1_name(name).map(Self::DeclaredQueue),
            ("queue", None) => Some(Self::ExchangeV1 {
                name: "".into(),
                key: None,
            }),
            ("topic", Some(key)) => Some(Self::ExchangeV1 {
                name: "amq.topic".into(),
                key: Some(v1_text(key)),
            }),
            ("exchange", Some(rest)) => {
                let (name, key) = split(rest);
                let name = if name == "amq.default" { "" } else { name };
                Some(Self::ExchangeV1 {
                    name: v1_text(name),
                    key: key.map(v1_text),
                })
            }
            _ => return Ok(None),
        };
        let invalid = || Amqp10Error::invalid_field(format!("invalid address '{text}'"));
        address.map(Some).ok_or_else(invalid)
    }
}

fn split(path: &str) -> (&str, Option<&str>) {
    path.split_once('/')
        .map_or((path, None), |(first, rest)| (first, Some(rest)))
}

fn v2_text(text: &str) -> Option<Cow<'_, str>> {
    percent_decoded(text).filter(|_| !text.contains('/'))
}

fn v2_name(text: &str) -> Option<Cow<'_, str>> {
    v2_text(text).filter(|name| !name.is_empty())
}

/// The default exchange has no address: its queues have.
fn v2_exchange(path: &str) -> Option<RabbitmqAddress<'_>> {
    let (name, key) = split(path);
    Some(RabbitmqAddress::Exchange {
        name: v2_name(name).filter(|name| name != "amq.default")?,
        key: v2_text(key.unwrap_or_default())?,
    })
}

/// In v1, only a slash is encoded.
fn v1_text(text: &str) -> Cow<'_, str> {
    match text.contains("%2F") {
        true => text.replace("%2F", "/").into(),
        false => text.into(),
    }
}

fn v1_name(text: &str) -> Option<Cow<'_, str>> {
    (!text.is_empty()).then(|| v1_text(text))
}

#[cfg(test)]
mod tests {
    use super::RabbitmqAddress;

    #[test]
    fn addresses_of_both_formats_are_read() {
        for (text, expected) in [
            ("/queues/a%2Fb%20c", r#"Queue("a/b c")"#),
            ("/exchanges/x", r#"Exchange { name: "x", key: "" }"#),
            ("/exchanges/x/k%2F", r#"Exchange { name: "x", key: "k/" }"#),
            ("/amq/queue/a%20", r#"Queue("a%20")"#),
            ("/queue/a%2Fb", r#"DeclaredQueue("a/b")"#),
            ("/queue", r#"ExchangeV1 { name: "", key: None }"#),
            (
                "/topic/a.#",
                r#"ExchangeV1 { name: "amq.topic", key: Some("a.#") }"#,
            ),
            ("/exchange/x", r#"ExchangeV1 { name: "x", key: None }"#),
            ("/queues/", "invalid"),
            ("/queues/a/b", "invalid"),
            ("/queues/%zz", "invalid"),
            ("/exchanges//k", "invalid"),
            ("/exchanges/amq.default/k", "invalid"),
            ("orders", "other"),
            ("/orders/new", "other"),
        ] {
            let read = match RabbitmqAddress::parse(text) {
                Ok(Some(address)) => format!("{address:?}"),
                Ok(None) => "other".to_owned(),
                Err(_) => "invalid".to_owned(),
            };
            assert_eq!(read, expected, "{text}");
        }
    }
}
