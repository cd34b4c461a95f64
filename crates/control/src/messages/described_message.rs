//! A message that an operator describes: as one of an AMQP client with these headers.

use std::sync::Arc;

use amqp::{BasicProperties, TableRef};
use broker::id::Millis;
use broker::record::{Envelope, Record};
use broker::topology::{Address, TopologyScope};
use formats::language::StoredLanguage;
use serde_json::{Map, Value};

use crate::error::ControlError;
use crate::rabbitmq::arguments;

pub(super) struct DescribedMessage<'r> {
    pub exchange: &'r str,
    pub key: &'r str,
    /// Properties and body as an AMQP client encodes them.
    native: Vec<u8>,
    /// Where the body begins.
    body: usize,
}

/// `queue://NAME` and `topic://NAME` are destinations of JMS, which are keys of exchanges.
pub(super) fn address_and_key(destination: &str) -> (&str, Option<&str>) {
    let jms = |scheme| destination.strip_prefix(scheme);
    match (jms("queue://"), jms("topic://")) {
        (Some(queue), _) => ("", Some(queue)),
        (None, Some(topic)) => ("amq.topic", Some(topic)),
        (None, None) => (destination, None),
    }
}

impl DescribedMessage<'_> {
    const PERSISTENT: u8 = 2;

    pub fn new<'r>(
        destination: &'r str,
        key: &'r str,
        headers: &Map<String, Value>,
        body: &[u8],
    ) -> Result<DescribedMessage<'r>, ControlError> {
        let (exchange, own_key) = address_and_key(destination);
        let key = own_key.unwrap_or(key);
        let headers = arguments::to_table(headers).map_err(ControlError::Invalid)?;
        let headers = headers.to_bytes();
        let table = TableRef::parse(&headers).ok();
        let properties = BasicProperties {
            headers: table.filter(|table| !table.is_empty()),
            delivery_mode: Some(Self::PERSISTENT),
            ..BasicProperties::default()
        };
        let too_large = |_| ControlError::Invalid("the headers are too large".to_owned());
        let mut native = properties.to_bytes().map_err(too_large)?;
        let start = native.len();
        native.extend_from_slice(body);
        Ok(DescribedMessage {
            exchange,
            key,
            native,
            body: start,
        })
    }

    pub fn record(&self, scope: TopologyScope<'_>, now: Millis) -> Record<'_> {
        let envelope = Envelope {
            namespace: scope.namespace(),
            persistent: true,
            body: self.body as u32..self.native.len() as u32,
            ..Envelope::new(StoredLanguage::Amqp.id(), self.exchange, self.key, now)
        };
        Record {
            envelope,
            native: &self.native,
        }
    }

    pub fn find_exchange<'t>(
        &self,
        scope: TopologyScope<'t>,
    ) -> Result<&'t Arc<Address>, ControlError> {
        let name = self.exchange;
        scope.address(name).ok_or_else(|| {
            let advice = match scope.queue(name) {
                Some(_) => format!("; there is a queue, queue://{name}"),
                None => String::new(),
            };
            ControlError::Missing(format!("no exchange or topic \"{name}\"{advice}").into())
        })
    }
}
