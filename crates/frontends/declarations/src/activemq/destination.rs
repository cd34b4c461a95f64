//! Parses destination names.
//!
//! ```text
//! A,topic://B?consumer.exclusive=true   a composite of a queue and a topic, with options
//! orders.*.eu.>                         a pattern: `*` is one word, `>` all that follow
//! ```

use std::sync::Arc;

use broker::command_batch::IfDeleted;
use broker::limits_met::Limit;
use broker::topology::{Pattern, RoutingRules, TopologyScope};
use formats::openwire::temporary::{shown_temporary_name, stored_name};
use openwire::{Destination, DestinationKind, ExceptionClass};

use super::error::OpenwireError;
use super::names::TOPICS;
use super::object::JmsObject;
use crate::predeclared::is_reply_queue;

use super::wildcard::is_wildcard;

/// Prefix of advisory topics; nothing is stored for them.
pub const ADVISORY: &str = "ActiveMQ.Advisory.";

/// One destination of a composite, or a simple one.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct DestinationName {
    pub kind: DestinationKind,
    /// A temporary destination has its [stored](formats::openwire::temporary::stored_temporary_name) name.
    pub name: Arc<str>,
}

/// Options after a `?`. Java clients apply options themselves and remove them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DestinationOptions(Vec<(Box<str>, Box<str>)>);

impl DestinationOptions {
    /// An option for consumers, such as `prefetchSize`.
    pub fn consumer(&self, name: &str) -> Option<&str> {
        let named = |(key, _): &&(Box<str>, Box<str>)| key.strip_prefix("consumer.") == Some(name);
        self.0.iter().find(named).map(|(_, value)| &**value)
    }
}

impl DestinationName {
    pub fn new(kind: DestinationKind, name: &str) -> DestinationName {
        let name = stored_name(kind, name.into()).into();
        DestinationName { kind, name }
    }

    /// The name that clients know.
    #[inline]
    pub fn shown_name(&self) -> &str {
        match self.kind.is_temporary() {
            true => shown_temporary_name(&self.name),
            false => &self.name,
        }
    }

    /// For the guard.
    #[inline]
    pub fn object(&self) -> JmsObject<'_> {
        match self.kind {
            DestinationKind::Queue => JmsObject::Queue(&self.name),
            DestinationKind::Topic => JmsObject::Topic(&self.name),
            DestinationKind::TempQueue => JmsObject::TemporaryQueue(&self.name),
            DestinationKind::TempTopic => match self.exchange() {
                Some((name, key)) => JmsObject::Exchange { name, key },
                None => JmsObject::TemporaryTopic(&self.name),
            },
        }
    }

    /// The inverse of [`DestinationName::object`].
    pub fn of_object(object: &JmsObject<'_>) -> DestinationName {
        match object {
            JmsObject::Queue(name) => DestinationName::new(DestinationKind::Queue, name),
            JmsObject::Topic(name) => DestinationName::new(DestinationKind::Topic, name),
            JmsObject::TemporaryQueue(name) => {
                DestinationName::new(DestinationKind::TempQueue, name)
            }
            JmsObject::TemporaryTopic(name) => {
                DestinationName::new(DestinationKind::TempTopic, name)
            }
            JmsObject::Exchange { name, key } => DestinationName::of_exchange(name, key),
        }
    }

    /// The protocol's form of this destination.
    pub fn destination(&self) -> Destination {
        Destination::new(self.kind, self.shown_name())
    }

    pub fn is_advisory(&self) -> bool {
        self.kind == DestinationKind::Topic && self.name.starts_with(ADVISORY)
    }

    pub fn is_wildcard(&self) -> bool {
        !self.kind.is_temporary() && is_wildcard(&self.name)
    }

    /// `queue://orders`.
    pub fn qualified(&self) -> String {
        format!("{}{}", self.kind.prefix(), self.shown_name())
    }

    pub fn if_deleted(&self) -> IfDeleted {
        match self.is_created_on_use() {
            true => IfDeleted::CreateQueue,
            false => IfDeleted::Notify,
        }
    }

    /// The name of the queue, if it must be created before the send.
    pub fn missing_queue(&self, names: TopologyScope<'_>) -> Option<Arc<str>> {
        let missing = self.is_created_on_use() && names.queue(&self.name).is_none();
        missing.then(|| Arc::clone(&self.name))
    }

    /// A message for a queue that does not exist creates it. A reply to an AMQP client that is gone
    /// is dropped instead.
    pub fn is_created_on_use(&self) -> bool {
        self.kind == DestinationKind::Queue && !is_reply_queue(&self.name)
    }
}

/// Whether a name is neither a composite nor has options or a prefix.
pub fn is_plain(name: &str) -> bool {
    !name.is_empty()
        && !name
            .bytes()
            .any(|byte| matches!(byte, b',' | b'?' | b' ' | b'\t' | b'\r' | b'\n'))
        && !name.contains("://")
}

/// Splits a composite destination. Returns at least one name, without duplicates.
pub fn split_composite(
    destination: &Destination,
) -> Result<(Vec<DestinationName>, DestinationOptions), OpenwireError> {
    let text = destination.physical_name.to_str();
    let (names, options) = match text.split_once('?') {
        Some((names, options)) => (names, parse_options(options)),
        None => (&*text, DestinationOptions::default()),
    };
    let mut places = Vec::new();
    for part in names.split(',') {
        let part = part.trim();
        let (kind, name) = qualifier(part).unwrap_or((destination.kind, part));
        // Empty parts are ignored, as in ActiveMQ.
        if name.is_empty() {
            continue;
        }
        let place = DestinationName::new(kind, name);
        if !places.contains(&place) {
            places.push(place);
        }
        if places.len() > COMPOSITE_MAX {
            let message = format!("A composite destination has at most {COMPOSITE_MAX} parts");
            return Err(
                OpenwireError::new(ExceptionClass::ResourceAllocation, message)
                    .at(Limit::fixed("the number of parts of a destination")),
            );
        }
    }
    if places.is_empty() {
        let message = format!("Invalid destination name: '{destination}'");
        return Err(OpenwireError::new(
            ExceptionClass::InvalidDestination,
            message,
        ));
    }
    Ok((places, options))
}

/// Parses a destination that must not be a composite.
pub fn single(destination: &Destination) -> Result<DestinationName, OpenwireError> {
    let (mut places, _) = split_composite(destination)?;
    match (places.pop(), places.is_empty()) {
        (Some(place), true) => Ok(place),
        _ => {
            let message = format!("A single destination is expected, not {destination}");
            Err(OpenwireError::new(
                ExceptionClass::InvalidDestination,
                message,
            ))
        }
    }
}

fn qualifier(part: &str) -> Option<(DestinationKind, &str)> {
    [
        DestinationKind::TempQueue,
        DestinationKind::TempTopic,
        DestinationKind::Queue,
        DestinationKind::Topic,
    ]
    .into_iter()
    .find_map(|kind| {
        part.strip_prefix(kind.prefix())
            .map(|name| (kind, name.trim()))
    })
}

fn parse_options(text: &str) -> DestinationOptions {
    let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
    DestinationOptions(
        pairs
            .map(|(key, value)| (key.trim().into(), value.trim().into()))
            .collect(),
    )
}

/// Normalizes a pattern for the topology. As in ActiveMQ, everything after a `>` is ignored:
/// `a.>.c` means `a.>`.
pub fn pattern(name: &str) -> String {
    let words: Vec<&str> = name.split('.').take_while(|word| *word != ">").collect();
    let before = words.join(".");
    if before.len() == name.len() {
        before
    } else if words.is_empty() {
        Pattern::MANY.to_owned()
    } else {
        format!("{before}.{}", Pattern::MANY)
    }
}

/// The destination of a connection's last message, already parsed: the next message usually has the
/// same one.
#[derive(Default)]
pub struct RecentDestination(Option<(Destination, DestinationName)>);

impl RecentDestination {
    pub fn find(&self, destination: &Destination) -> Option<&DestinationName> {
        let recent = self.0.as_ref();
        let recent = recent.filter(|(recent, _)| recent == destination);
        recent.map(|(_, place)| place)
    }

    pub fn replace(&mut self, destination: Destination, place: DestinationName) {
        self.0 = Some((destination, place));
    }
}

/// Parts of one composite destination.
pub const COMPOSITE_MAX: usize = 256;

/// No rules, for names as JMS clients write them.
pub fn routing_rules() -> RoutingRules {
    RoutingRules {
        topics_address: TOPICS,
        internal_prefix: "amq.",
        pattern_of: super::destination::pattern,
        forwards: Vec::new(),
        mirror: None,
        subscriptions: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_taken_apart() {
        let (found, options) = split_composite(&Destination::queue(
            "A, topic://B ,A?consumer.exclusive=true&x=y",
        ))
        .unwrap();
        assert_eq!(
            found,
            [
                DestinationName::new(DestinationKind::Queue, "A"),
                DestinationName::new(DestinationKind::Topic, "B")
            ]
        );
        assert_eq!(options.consumer("exclusive"), Some("true"));
        assert_eq!(options.consumer("x"), None);
        assert_eq!(
            split_composite(&Destination::queue("A,,B,"))
                .unwrap()
                .0
                .len(),
            2
        );
        assert!(split_composite(&Destination::queue(",,")).is_err());
        assert!(split_composite(&Destination::queue("")).is_err());
        assert!(single(&Destination::queue("A,B")).is_err());
        let many = (0..300)
            .map(|n| n.to_string())
            .collect::<Vec<_>>()
            .join(",");
        assert!(split_composite(&Destination::queue(many)).is_err());
    }

    #[test]
    fn wildcards_become_patterns() {
        for (name, wildcard, canonical) in [
            ("a.b", false, "a.b"),
            ("a.*", true, "a.*"),
            ("a.>", true, "a.#"),
            (">", true, "#"),
            ("a>", false, "a>"),
            ("a.>.c", true, "a.#"),
            ("*.>.>", true, "*.#"),
            (">.c", true, "#"),
            ("a..>", true, "a..#"),
        ] {
            assert_eq!(
                (is_wildcard(name), &*pattern(name)),
                (wildcard, canonical),
                "{name}"
            );
        }
    }
}
