//! Writes the chunks of subscriptions. The readers at the end of a stream get the same one, which is built once.

use broker::event::Records;
use broker::id::{ConsumerId, Position, QueueId};
use broker::streams::ChunkDelivery;
use formats::amqp10::chunks::write_entries;
use stream::{StreamChunkWriter, put_deliver_head};

use crate::connection::StreamConnection;
use crate::limits::CHUNK_BYTES_MAX;
use crate::shared::StreamScope;

/// The last chunk of a stream with several subscriptions.
#[derive(Default)]
pub(crate) struct BuiltChunk {
    /// Its stream, its first offset, and the number of its messages.
    key: Option<(QueueId, Position, u16)>,
    bytes: Vec<u8>,
}

impl BuiltChunk {
    /// Frees the memory of a large message.
    pub fn trim(&mut self) {
        if self.bytes.capacity() > 4 * CHUNK_BYTES_MAX as usize {
            *self = BuiltChunk::default();
        }
    }
}

impl StreamConnection {
    pub fn deliver(
        &mut self,
        consumer: ConsumerId,
        chunk: &ChunkDelivery,
        scope: &mut StreamScope<'_, '_>,
    ) {
        let Some(&id) = self.consumers.get(&consumer) else {
            return;
        };
        let Some(subscription) = self.subscriptions.get_mut(&id).filter(|it| it.is_reading) else {
            return;
        };
        let (shared, cx, messages) = (
            &mut *scope.shared,
            &mut *scope.cx,
            u64::from(chunk.messages),
        );
        subscription.credit = subscription.credit.saturating_sub(1);
        subscription.consumed += messages;
        subscription.next_offset = Some(chunk.first.0 + messages);
        for counters in [&mut self.counters, &mut shared.traffic] {
            counters.deliveries.delivered += messages;
            counters.deliveries.acknowledged += messages;
            counters.methods.settled += messages;
        }

        self.has_sent = true;
        let committed = self
            .terms
            .wants_committed_chunk
            .then_some(chunk.last_chunk.0);
        let (out, source) = (cx.connections.out(self.session), (cx.records, cx.ahead_ms));
        if shared
            .streams
            .get(&chunk.stream)
            .is_none_or(|it| it.subscriptions == 1)
        {
            let writer = StreamChunkWriter::deliver(out, id, committed, chunk.first.0);
            return fill(writer, chunk, source, out);
        }
        let (built, key) = (
            &mut shared.last_chunk,
            (chunk.stream, chunk.first, chunk.messages),
        );
        if built.key.replace(key) != Some(key) {
            built.bytes.clear();
            let writer = StreamChunkWriter::bare(&mut built.bytes, chunk.first.0);
            fill(writer, chunk, source, &mut built.bytes);
        }
        put_deliver_head(out, id, committed, built.bytes.len());
        out.extend_from_slice(&built.bytes);
    }
}

/// The timestamp is in the time of the system's clock, like those that clients name.
fn fill(
    mut writer: StreamChunkWriter,
    chunk: &ChunkDelivery,
    (records, ahead_ms): (&dyn Records, u64),
    out: &mut Vec<u8>,
) {
    let time = write_entries(chunk, records, out);
    writer.count_appended(chunk.messages.into());
    writer.finish(out, time.0.saturating_sub(ahead_ms) as i64);
}
