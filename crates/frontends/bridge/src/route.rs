//! Where a target publishes a message.

use broker::record::Record;

/// What is absent is taken from the message.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TargetRoute {
    pub exchange: Option<String>,
    pub key: Option<String>,
}

impl TargetRoute {
    pub fn to_queue(name: &str) -> TargetRoute {
        TargetRoute {
            exchange: Some(String::new()),
            key: Some(name.into()),
        }
    }

    /// The queue that gets all messages. Without it, the target fails. Otherwise a message without a route is
    /// dropped and counted, as any publisher's would be.
    pub fn queue(&self) -> Option<&str> {
        (self.key.as_deref()).filter(|_| self.exchange.as_deref() == Some(""))
    }

    /// The exchange and the routing key.
    pub fn of<'a>(&'a self, record: &Record<'a>) -> (&'a str, &'a str) {
        (
            self.exchange.as_deref().unwrap_or(record.envelope.address),
            self.key.as_deref().unwrap_or(record.envelope.key),
        )
    }
}
