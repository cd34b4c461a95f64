//! A consumer of a stream in another broker, for a migration. A stream keeps no offset for its consumers, so this
//! source logs it in the transaction that stores the messages, and each arrives exactly once.

use std::collections::VecDeque;

use amqp::{PropertiesRef, Table, TableRef};
use broker::bookmark::BookmarkOwner;
use broker::deduplication_key::DeduplicationKey;
use broker::event::{CommandAnswer, Event};
use broker::id::SessionId;
use broker::record::Record;

use super::{AmqpPeer, AmqpSource};
use crate::end::{EndResult, EndState, LinkEnd, LinkFault, Source, SourceOutcome, SourceReceipt};
use crate::end_context::EndContext;
use crate::ends::BookmarkSession;
use crate::transport::Transport;

/// An argument of the consumer, and a header of each delivery.
const OFFSET: &str = "x-stream-offset";

pub(crate) struct AmqpStreamSource {
    source: AmqpSource,
    bookmark: BookmarkSession,
    is_read: bool,
    /// Where an earlier attempt has stopped. Without it, the consumer's own argument counts.
    start: Option<u64>,
    /// The delivery tag and the offset of each message in the window. Offsets can have gaps.
    offsets: VecDeque<(u64, u64)>,
}

fn offset_key() -> DeduplicationKey {
    DeduplicationKey::of_bytes(b"stream offset")
}

fn offset_of(record: &Record<'_>) -> Option<u64> {
    let properties = PropertiesRef::trusted(&record.native[..record.envelope.body.start as usize]);
    properties
        .headers()?
        .find(OFFSET)?
        .as_int()?
        .try_into()
        .ok()
}

impl AmqpStreamSource {
    /// Whether a consumer with these encoded arguments reads a stream.
    pub fn fits(arguments: &[u8]) -> bool {
        TableRef::parse(arguments).is_ok_and(|it| it.find(OFFSET).is_some())
    }

    pub fn new(peer: AmqpPeer, owner: BookmarkOwner) -> AmqpStreamSource {
        AmqpStreamSource {
            source: AmqpSource::new(peer),
            bookmark: BookmarkSession::of(owner),
            is_read: false,
            start: None,
            offsets: VecDeque::new(),
        }
    }
}

impl LinkEnd for AmqpStreamSource {
    fn start(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.bookmark.start(cx);
        Ok(())
    }

    fn state(&self) -> EndState<'_> {
        self.source.state()
    }

    fn transport(&mut self) -> Option<&mut dyn Transport> {
        self.source.transport()
    }

    fn received(
        &mut self,
        session: SessionId,
        bytes: &[u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<usize> {
        let first = cx.link.window.end();
        let consumed = self.source.received(session, bytes, cx)?;
        let window = &cx.link.window;
        for slot in (first..window.end()).filter_map(|number| window.slot(number)) {
            let offset = offset_of(&window.chunks.record(slot));
            let offset = offset.ok_or_else(|| LinkFault::new("the queue is no stream"))?;
            self.offsets.push_back((slot.receipt.number, offset));
        }
        Ok(consumed)
    }

    fn event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        if self.is_read {
            return self.source.event(event, cx);
        }
        let Event::Done {
            result: Ok(CommandAnswer::Bookmark(bookmark)),
            ..
        } = event
        else {
            return Err(LinkFault::new("the offset in the stream cannot be read"));
        };
        (self.is_read, self.start) = (true, bookmark.offsets.get(&offset_key()).copied());
        self.source.start(cx)
    }

    fn finish(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        if let Some(consumer) = &mut cx.attempt.calls.consumer
            && let Some(start) = self.start.take()
        {
            let start = i64::try_from(start).unwrap_or(i64::MAX);
            consumer.arguments = Table::new().with(OFFSET, start).to_bytes();
        }
        self.source.finish(cx)
    }

    fn stop(&mut self, cx: &mut EndContext<'_, '_>) {
        self.source.stop(cx);
    }
}

impl Source for AmqpStreamSource {
    /// A stream takes only acknowledgements, which give credit.
    fn settle(&mut self, receipt: SourceReceipt, _: SourceOutcome, cx: &mut EndContext<'_, '_>) {
        self.source.settle(receipt, SourceOutcome::Accepted, cx);
    }

    fn advance(&mut self, receipt: SourceReceipt) {
        self.offsets.pop_front();
        self.source.advance(receipt);
    }

    fn can_stage(&self) -> bool {
        true
    }

    fn stage(&mut self, receipts: &[SourceReceipt], cx: &mut EndContext<'_, '_>) {
        let last = receipts.last().map_or(0, |it| it.number);
        if let Ok(at) = self.offsets.binary_search_by_key(&last, |(tag, _)| *tag) {
            let offsets = vec![(offset_key(), Some(self.offsets[at].1 + 1))];
            self.bookmark.write(offsets, Vec::new(), cx);
        }
    }
}
