//! The target of a shovel that `troika migrate` has defined. Its messages keep their exchange and routing key, and
//! their count survives the lead.
//!
//! The count is a bookmark. It follows its messages in the same batch of commands, so it is durable before the source
//! is settled. After a crash it may include messages that the queue was about to refuse, unless
//! they were in a transaction.

use broker::bookmark::{Bookmark, BookmarkOwner};
use broker::event::{CommandAnswer, Event};
use broker::id::Token;
use broker::record::Record;

use super::LocalTarget;
use super::target::COMMIT;
use crate::end::{EndResult, EndState, LinkEnd, LinkFault, MessageNumber, Target};
use crate::end_context::{CALL_TOKEN, EndContext};
use crate::ends::{BookmarkSession, is_of_bookmark};
use crate::route::TargetRoute;

pub(crate) struct MigrationTarget {
    target: LocalTarget,
    bookmark: BookmarkSession,
    /// The messages that are stored or in flight.
    count: u64,
    /// `None` until the bookmark is read.
    logged: Option<u64>,
    /// The count before the latest transaction.
    committed: u64,
}

impl MigrationTarget {
    /// `route` names a queue.
    pub fn new(vhost: &str, route: TargetRoute, owner: BookmarkOwner) -> MigrationTarget {
        let mut target = LocalTarget::new(vhost, route);
        target.keeps_origin = true;
        MigrationTarget {
            target,
            bookmark: BookmarkSession::of(owner),
            count: 0,
            logged: None,
            committed: 0,
        }
    }

    fn log_count(&mut self, cx: &mut EndContext<'_, '_>) {
        if self.logged.is_some_and(|logged| logged != self.count) {
            self.logged = Some(self.count);
            let offsets = vec![(Bookmark::moved_key(), self.logged)];
            self.bookmark.write(offsets, Vec::new(), cx);
        }
    }
}

impl LinkEnd for MigrationTarget {
    fn start(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.bookmark.start(cx);
        self.target.start(cx)
    }

    fn state(&self) -> EndState<'_> {
        match self.logged {
            None => EndState::Starting,
            Some(_) => self.target.state(),
        }
    }

    fn event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        if let Event::Done { result, .. } = &event
            && is_of_bookmark(&event)
        {
            let Ok(CommandAnswer::Bookmark(bookmark)) = result else {
                return Err(LinkFault::new("the count of moved messages cannot be read"));
            };
            self.count = bookmark.moved();
            self.logged = Some(self.count);
            cx.counters().forwarded = self.count;
            return Ok(());
        }
        let (is_refused, token) = match &event {
            Event::Done { token, result, .. } => (result.is_err(), *token),
            other => (matches!(other, Event::Unroutable { .. }), Token(0)),
        };
        if is_refused && token == COMMIT {
            // `logged` stays, so the next `finish` writes this count again.
            self.count = self.committed;
        } else if is_refused && token != CALL_TOKEN {
            self.count = self.count.saturating_sub(1);
        }
        let stored = match (&event, token) {
            (Event::Done { result: Ok(_), .. }, CALL_TOKEN) => 0,
            (Event::Done { result: Ok(_), .. }, COMMIT) => {
                self.count.saturating_sub(self.committed)
            }
            (Event::Done { result: Ok(_), .. } | Event::Stored { .. }, _) => 1,
            _ => 0,
        };
        let in_flight = cx.link.window.in_flight();
        self.target.event(event, cx)?;
        // When its source fails, the link forgets the messages in flight. They are stored anyway.
        let confirmed = in_flight - cx.link.window.in_flight();
        cx.counters().forwarded += stored.saturating_sub(confirmed as u64);
        Ok(())
    }

    fn finish(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.log_count(cx);
        self.target.finish(cx)
    }
}

impl Target for MigrationTarget {
    fn has_room(&self, record: &Record<'_>, cx: &EndContext<'_, '_>) -> bool {
        self.target.has_room(record, cx)
    }

    fn send(
        &mut self,
        number: MessageNumber,
        record: &Record<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let in_flight = cx.link.window.in_flight();
        self.target.send(number, record, cx)?;
        // A message that is refused at once has left the flight.
        self.count += u64::from(cx.link.window.in_flight() == in_flight);
        Ok(())
    }

    fn is_local(&self) -> bool {
        true
    }

    fn can_begin(&self, cx: &EndContext<'_, '_>) -> bool {
        self.target.can_begin(cx)
    }

    fn begin(&mut self, cx: &mut EndContext<'_, '_>) {
        self.committed = self.count;
        self.target.begin(cx);
    }

    fn commit(&mut self, cx: &mut EndContext<'_, '_>) {
        self.log_count(cx);
        self.target.commit(cx);
    }
}
