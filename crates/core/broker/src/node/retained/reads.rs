//! Reads a page of retained messages, with their records.

use std::sync::Arc;

use super::work::{AwaitedMessage, JobTurn, RetainedJob};
use crate::event::{CommandAnswer, Effects, Event, Records};
use crate::id::{Millis, SessionId, Token};
use crate::node::Node;
use crate::retained::{RetainedItem, RetainedPage, RetainedScan, RetainedSet, ScanProgress};

const PAGE_MESSAGES_MAX: u32 = 128;
/// A page takes no more messages when their records have this size.
const PAGE_BYTES_MAX: usize = 1 << 20;

pub(super) struct PageRead {
    reader: (SessionId, Token),
    set: RetainedSet,
    scan: RetainedScan,
    messages_max: usize,
}

impl Node {
    pub(super) fn request_page(
        &mut self,
        reader: (SessionId, Token),
        set: RetainedSet,
        scan: RetainedScan,
        messages_max: u32,
    ) {
        self.retained.jobs.request(RetainedJob::Read(PageRead {
            reader,
            set,
            scan,
            messages_max: messages_max.clamp(1, PAGE_MESSAGES_MAX) as usize,
        }));
    }

    /// Answers as soon as the first record is in memory: it may not stay there while others are loaded.
    pub(super) fn read_retained(
        &mut self,
        read: &mut PageRead,
        steps: &mut usize,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> JobTurn {
        let (set, mut messages, mut bytes) = (read.set, Vec::new(), 0);
        let next = loop {
            let (key, entry) = match self.next_retained(set, &mut read.scan, steps) {
                Ok(found) => found,
                Err(ScanProgress::End) => break None,
                Err(_) if messages.is_empty() => return JobTurn::Continues,
                Err(_) => break read.scan.passed(),
            };
            let message = entry.message;
            match self.retained_record(message, records) {
                _ if entry.has_expired(now, self.hold()) => {}
                _ if messages.len() == read.messages_max || bytes >= PAGE_BYTES_MAX => {
                    break read.scan.passed();
                }
                Some(record) => {
                    bytes += record.len();
                    let (key, user) = (Arc::clone(&key.0), Arc::clone(&entry.user));
                    messages.push(RetainedItem { key, message, user });
                }
                None if messages.is_empty() => {
                    let awaited = AwaitedMessage { set, key, message };
                    let ahead = (read.scan.clone(), read.messages_max);
                    self.load_retained(&awaited, ahead, now, records, effects);
                    return JobTurn::Awaits(awaited);
                }
                None => break read.scan.passed(),
            }
            read.scan.pass(&key);
        };
        let (session, token) = read.reader;
        let page = Box::new(RetainedPage { messages, next });
        effects.events.push(Event::Done {
            session,
            token,
            result: Ok(CommandAnswer::Retained(page)),
        });
        JobTurn::Finished
    }
}
