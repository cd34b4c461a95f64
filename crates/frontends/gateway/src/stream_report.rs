//! What operators ask of the front end of the stream protocol alone. Groups follow from their consumers. Stored offsets
//! and sequences are bookmarks of the streams.

use broker::counters::DeliveryCounters;
use broker::id::{QueueId, SessionId};

use crate::report::{ConsumerReport, SingleActiveMember};

/// No method walks the connections.
pub trait OperatedStreams {
    /// Sorted by id.
    fn stream_publishers(&self, session: SessionId) -> Vec<StreamPublisherReport>;

    /// Sorted by id.
    fn stream_consumers(&self, session: SessionId) -> Vec<StreamConsumerReport>;

    fn stream_counters(&self) -> StreamCounters;
}

/// The numbers count messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamPublisherReport {
    pub id: u8,
    pub stream: QueueId,
    /// The name under which its messages are de-duplicated.
    pub reference: Option<Box<str>>,
    pub published: u64,
    pub confirmed: u64,
    pub errored: u64,
}

/// A subscription.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamConsumerReport {
    pub id: u8,
    pub stream: QueueId,
    /// In chunks.
    pub credits: u32,
    /// In messages.
    pub consumed: u64,
    /// `None` before it is known, and while the consumer is not active.
    pub next_offset: Option<u64>,
    /// The name of its group, for a single active consumer.
    pub group: Option<Box<str>>,
    /// Greater for a later member of the group.
    pub joined: u64,
    /// Always, without a group.
    pub is_active: bool,
    pub properties: Vec<(Box<str>, Box<str>)>,
}

impl StreamConsumerReport {
    /// As in the lists of all protocols, with RabbitMQ's consumer tag.
    pub fn as_consumer(&self) -> ConsumerReport {
        let properties = self.properties.iter();
        ConsumerReport {
            name: format!("stream.subid-{}", self.id),
            channel: None,
            queues: vec![self.stream],
            acknowledges: false,
            exclusive: false,
            prefetch: 0,
            unsettled: 0,
            arguments: property_table(properties.map(|(name, value)| (&**name, &**value))),
            selector: None,
            is_network: false,
            membership: self.group.clone().map(|group| SingleActiveMember {
                group,
                is_active: self.is_active,
            }),
            counters: DeliveryCounters {
                delivered: self.consumed,
                ..DeliveryCounters::default()
            },
        }
    }
}

/// Properties as an encoded table of AMQP. A name of more than 255 bytes does not fit, and is left out.
pub fn property_table<'a>(properties: impl IntoIterator<Item = (&'a str, &'a str)>) -> Box<[u8]> {
    let mut table = Vec::new();
    for (name, value) in properties {
        if let Ok(length) = u8::try_from(name.len()) {
            table.push(length);
            table.extend(name.as_bytes());
            table.push(b'S');
            table.extend((value.len() as u32).to_be_bytes());
            table.extend(value.as_bytes());
        }
    }
    table.into()
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StreamCounters {
    pub publishers: u64,
    pub consumers: u64,
    /// The answers with an error since the lead began, by their response code.
    pub errors: [u64; 32],
}

impl StreamCounters {
    pub fn count_error(&mut self, code: u16) {
        if let Some(count) = self.errors.get_mut(usize::from(code)) {
            *count += 1;
        }
    }
}
