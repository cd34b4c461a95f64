//! A consumer of a stream in another broker, for a migration. A stream keeps no offset for its consumers, so this
//! source logs it in the transaction that stores the messages, and each arrives exactly once.

use std::collections::VecDeque;

use amqp::{PropertiesRef, Table, TableRef};
use broker::bookmark::{BookmarkChange, BookmarkOwner};
use broker::command_batch::Command;
use broker::deduplication_key::DeduplicationKey;
use broker::event::{CommandAnswer, Event};
use broker::id::{Millis, SessionId, Token};
use broker::record::Record;
use gateway::guard::Exception;

use super::{AmqpPeer, AmqpSource};
use crate::end::{EndResult, EndState, LinkEnd, LinkFault, Source, SourceOutcome, SourceReceipt};
use crate::end_context::EndContext;

/// An argument of the consumer, and a header of each delivery.
const OFFSET: &str = "x-stream-offset";
const READ_TOKEN: Token = Token(1 << 62);

pub(crate) struct AmqpStreamSource {
    source: AmqpSource,
    owner: BookmarkOwner,
    session: SessionId,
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
            owner,
            session: SessionId(0),
            is_read: false,
            start: None,
            offsets: VecDeque::new(),
        }
    }
}

impl LinkEnd for AmqpStreamSource {
    fn start(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.session = cx.open_session();
        let (token, owner) = (READ_TOKEN, Box::new(self.owner.clone()));
        (cx.cx.commands).push(
            self.session,
            Exception::BridgeState.permit(Command::ReadBookmark { token, owner }),
        );
        Ok(())
    }

    fn state(&self) -> EndState<'_> {
        self.source.state()
    }

    fn opened(&mut self, session: SessionId, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.source.opened(session, cx)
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

    fn deadline(&self) -> Option<Millis> {
        self.source.deadline()
    }

    fn tick(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.source.tick(cx)
    }

    fn time_skipped(&mut self, ms: u64) {
        self.source.time_skipped(ms);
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
            let change = Box::new(BookmarkChange {
                owner: self.owner.clone(),
                offsets: vec![(offset_key(), Some(self.offsets[at].1 + 1))],
                keys: Vec::new(),
            });
            (cx.cx.commands).push(
                self.session,
                Exception::BridgeState.permit(Command::Bookmark(change)),
            );
        }
    }
}
