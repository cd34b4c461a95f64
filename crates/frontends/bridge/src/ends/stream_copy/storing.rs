//! Appends copied messages to the stream here, byte for byte.

use std::sync::Arc;

use amqp::error::SHORT_STRING_MAX;
use broker::id::{NamespaceId, QueueId, SessionId, Token};
use broker::properties::Value;
use broker::record::Envelope;
use broker::streams::{AppendedEntry, AppendedMessages, FILTER_VALUE, StreamAppend};
use formats::amqp10::received::ReceivedAmqp10;
use formats::language::UNCHECKED_AMQP10;

use crate::end::{EndResult, LinkFault};
use crate::end_context::EndContext;

pub(super) const APPEND: Token = Token(1);

pub(super) struct CopiedStream {
    pub namespace: NamespaceId,
    pub name: String,
    pub id: QueueId,
    /// The bookmark with which the core drops repeats. No client can name it.
    pub publisher: Arc<str>,
}

impl CopiedStream {
    /// The publishing id of a message is its offset in the original. Returns the number of answers to expect.
    pub fn append(
        &self,
        session: SessionId,
        messages: &[(u64, Vec<u8>)],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<usize> {
        cx.cx.names = cx.cx.topology.scope(self.namespace);
        let address = cx.cx.names.address("");
        let address = address.ok_or_else(|| LinkFault::new("the vhost was deleted"))?;
        let (language, now) = (UNCHECKED_AMQP10, cx.cx.now);
        let envelope = |exchange, key| Envelope {
            namespace: self.namespace,
            persistent: true,
            ..Envelope::new(language, exchange, key, now)
        };
        let routed = envelope("", &*self.name);
        let entries = messages
            .iter()
            .map(|(offset, bytes)| self.entry(*offset, bytes));
        let (entries, mut appends) = (Vec::from_iter(entries), 0);
        for run in entries.chunk_by(|(origin, _), (next, _)| origin == next) {
            let permit = cx.link.rights.permit_migrated(address, &routed, cx.cx)?;
            let (exchange, key) = run[0].0;
            let append = StreamAppend {
                token: APPEND,
                stream: self.id,
                envelope: &envelope(exchange, key),
                publisher: Some(&self.publisher),
            };
            (cx.cx.commands).append(session, permit, append, run.iter().map(|(_, it)| *it));
            appends += 1;
        }
        Ok(appends)
    }

    /// A message of another protocol has its exchange, its key and its filter value as annotations.
    fn entry<'a>(
        &'a self,
        offset: u64,
        bytes: &'a [u8],
    ) -> ((&'a str, &'a str), AppendedEntry<'a>) {
        let message = ReceivedAmqp10::parse(bytes).ok();
        let text = |name| match message.as_ref()?.annotation(name)? {
            Value::Text(text) if text.len() <= SHORT_STRING_MAX => Some(text),
            _ => None,
        };
        let exchange = text("x-exchange").unwrap_or("");
        let entry = AppendedEntry {
            publishing_id: offset,
            filter_value: text(FILTER_VALUE),
            messages: AppendedMessages::One(bytes),
        };
        (
            (exchange, text("x-routing-key").unwrap_or(&self.name)),
            entry,
        )
    }
}
