//! The offset of a local source that reads a stream. A stream keeps none for its consumers.

use broker::command_batch::StreamStart;
use broker::event::Event;
use broker::id::{Position, QueueId};

use super::bookmark::{BookmarkSession, SourceIdentity};
use super::lanes::Lanes;
use crate::end::{EndResult, SourceOutcome, SourceReceipt};
use crate::end_context::EndContext;

const LANE: u32 = 0;

pub(crate) struct StreamOffset {
    bookmark: BookmarkSession,
    lanes: Lanes,
    /// What the consumer's arguments say. It counts only until the first message is settled.
    start: StreamStart,
    is_read: bool,
}

impl StreamOffset {
    /// Begins to read the bookmark.
    pub fn open(
        identity: SourceIdentity,
        (queue, start): (QueueId, StreamStart),
        cx: &mut EndContext<'_, '_>,
    ) -> StreamOffset {
        let mut bookmark = BookmarkSession::new(identity);
        bookmark.qualify(queue.0);
        bookmark.start(cx);
        StreamOffset {
            bookmark,
            lanes: Lanes::default(),
            start,
            is_read: false,
        }
    }

    /// Where the consumer begins; `None` until the bookmark is read.
    pub fn start(&self) -> Option<StreamStart> {
        self.is_read.then_some(self.start)
    }

    /// Takes an event for which [`is_of_bookmark`](super::bookmark::is_of_bookmark) holds.
    pub fn event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        let Some(found) = self.bookmark.event(event, cx)? else {
            return Ok(());
        };
        self.lanes = Lanes::new(found.offsets);
        self.start = match (self.lanes.add("")?, self.start) {
            ((_, Some(offset)), _) => StreamStart::Offset(Position(offset)),
            // A later attempt must not miss what has arrived since the first one.
            ((_, None), StreamStart::Next) => StreamStart::Time(found.since),
            ((_, None), start) => start,
        };
        self.is_read = true;
        Ok(())
    }

    pub fn take(&mut self, offset: Position) {
        self.lanes.take(LANE, offset.0);
    }

    pub fn stage(&mut self, receipts: &[SourceReceipt], cx: &mut EndContext<'_, '_>) {
        self.bookmark
            .write(self.lanes.stage(receipts), Vec::new(), cx);
    }

    pub fn settle(&mut self, receipt: SourceReceipt, outcome: SourceOutcome) {
        self.lanes.settle(receipt, outcome);
    }

    pub fn advance(&mut self, receipt: SourceReceipt) {
        self.lanes.advance(receipt);
    }

    /// Logs an offset that no transaction has logged.
    pub fn flush(&mut self, cx: &mut EndContext<'_, '_>) {
        self.bookmark
            .write(self.lanes.take_unlogged(), Vec::new(), cx);
    }
}
