//! The loop of an I/O thread. Each pass visits the connections that are ready, and reports once.

use std::io::ErrorKind;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use mio::event::Event;
use mio::{Events, Poll, Token};

use super::inbox::Inbox;
use super::stream::{ROOM_BYTES_MIN, ThreadStream};
use super::{InputChunk, IoCommon, IoOrder, IoReport, SharedSocket, SocketBuffers};
use crate::net::connection::READ_BYTES;
use crate::net::connection_table::{ConnectionSlot, is_reusable};

/// Wakes the thread. Connections use the number of their slot as token.
pub(super) const ORDERS: Token = Token(usize::MAX);
const EVENTS_MAX: usize = 1024;
/// Encrypted bytes per read.
const RECORDS_BYTES: usize = 128 << 10;

pub(super) struct IoWorker {
    poll: Poll,
    inbox: Arc<Inbox<IoOrder>>,
    common: Arc<IoCommon>,
    /// By slot.
    sockets: Vec<Option<Arc<SharedSocket>>>,
    /// To be visited in the next pass.
    ready: Vec<ConnectionSlot>,
    reports: Vec<IoReport>,
    /// The reactor must act on one of `reports`.
    is_urgent: bool,
    /// For reads while the pool has no large chunk.
    scratch: Option<InputChunk>,
    records: Vec<u8>,
}

impl IoWorker {
    pub fn new(poll: Poll, inbox: Arc<Inbox<IoOrder>>, common: Arc<IoCommon>) -> IoWorker {
        IoWorker {
            poll,
            inbox,
            common,
            sockets: Vec::new(),
            ready: Vec::new(),
            reports: Vec::new(),
            is_urgent: false,
            scratch: None,
            records: vec![0; RECORDS_BYTES],
        }
    }

    pub fn run(mut self) {
        let mut events = Events::with_capacity(EVENTS_MAX);
        let (mut orders, mut visited) = (Vec::new(), Vec::new());
        loop {
            let timeout = (!self.ready.is_empty()).then_some(Duration::ZERO);
            match self.poll.poll(&mut events, timeout) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => panic!("cannot wait for sockets: {error}"),
            }
            // Before the orders, which may give the slot of an event to another connection.
            events.iter().for_each(|event| self.note_readiness(event));
            self.inbox.take(&mut orders);
            for order in orders.drain(..) {
                match order {
                    IoOrder::Add(slot, shared) => self.add(slot, shared),
                    IoOrder::Continue(slot) => self.ready.push(slot),
                    IoOrder::Remove(slot) => self.sockets[slot.0 as usize] = None,
                    IoOrder::Stop => return,
                }
            }
            std::mem::swap(&mut self.ready, &mut visited);
            visited.sort_unstable();
            visited.dedup();
            visited.drain(..).for_each(|slot| self.visit(slot));
            if std::mem::take(&mut self.is_urgent) {
                self.common.reports.post_and_wake(&mut self.reports);
            } else if !self.reports.is_empty() {
                self.common.reports.post(&mut self.reports);
            }
        }
    }

    fn note_readiness(&mut self, event: &Event) {
        let Some(Some(shared)) = self.sockets.get(event.token().0) else {
            return;
        };
        let slot = ConnectionSlot(event.token().0 as u32);
        if let Some(stream) = shared.stream().as_mut() {
            stream.note_readiness(event);
            self.ready.push(slot);
        }
        if event.is_error() || event.is_write_closed() {
            shared.buffers().is_hung_up = true;
            self.report_urgently(slot);
        }
    }

    fn add(&mut self, slot: ConnectionSlot, shared: Arc<SharedSocket>) {
        let at = slot.0 as usize;
        if let Some(stream) = shared.stream().as_mut()
            && let Err(error) = stream.register(self.poll.registry(), Token(at))
        {
            tracing::error!("connection closed: the system cannot watch it: {error}");
            shared.buffers().is_broken = true;
            self.report_urgently(slot);
        }
        if self.sockets.len() <= at {
            self.sockets.resize(at + 1, None);
        }
        self.sockets[at] = Some(shared);
        self.ready.push(slot);
    }

    fn visit(&mut self, slot: ConnectionSlot) {
        let Some(shared) = self.sockets[slot.0 as usize].take() else {
            return;
        };
        if let Some(stream) = shared.stream().as_mut() {
            self.splice(slot, &shared, stream);
            self.write(slot, &shared, stream);
            if stream.is_readable() {
                self.read(slot, &shared, stream);
            }
            // The next output is waiting, or a read has left an answer in TLS.
            if stream.can_write() && !shared.buffers().lacks_lease {
                self.ready.push(slot);
            }
        }
        self.sockets[slot.0 as usize] = Some(shared);
    }

    fn write(&mut self, slot: ConnectionSlot, shared: &SharedSocket, stream: &mut ThreadStream) {
        let mut buffers = shared.buffers();
        stream.refill(&mut buffers);
        if std::mem::take(&mut buffers.must_try_write) {
            stream.presume_writable();
        }
        drop(buffers);
        if !stream.can_write() {
            return;
        }
        if !self.common.has_lease() {
            shared.buffers().lacks_lease = true;
            return self.report_urgently(slot);
        }
        let Ok((count, emptied)) = stream.write() else {
            shared.buffers().is_broken = true;
            return self.report_urgently(slot);
        };
        let mut buffers = shared.buffers();
        buffers.lacks_lease = false;
        stream.refill(&mut buffers);
        self.report_written(slot, buffers, count, emptied);
    }

    fn splice(&mut self, slot: ConnectionSlot, shared: &SharedSocket, stream: &mut ThreadStream) {
        let mut buffers = shared.buffers();
        let Some(splices) = buffers.splices.take() else {
            return;
        };
        let mut frames = std::mem::take(&mut buffers.output);
        drop(buffers);
        let count = stream.splice(&frames, splices, self.common.has_lease());
        frames.clear();
        self.report_written(slot, shared.buffers(), count, Some(frames));
    }

    fn report_written(
        &mut self,
        slot: ConnectionSlot,
        mut buffers: MutexGuard<'_, SocketBuffers>,
        count: usize,
        emptied: Option<Vec<u8>>,
    ) {
        if count > 0 {
            buffers.written_bytes += count;
            self.is_urgent |= buffers.awaits_progress;
            self.reports.push(IoReport::Changed(slot));
        }
        drop(buffers);
        let spare = emptied.filter(is_reusable);
        self.reports.extend(spare.map(IoReport::Spare));
    }

    fn read(&mut self, slot: ConnectionSlot, shared: &SharedSocket, stream: &mut ThreadStream) {
        let mut buffers = shared.buffers();
        if buffers.input.as_ref().is_some_and(|chunk| chunk.has_more) {
            return;
        }
        let waiting = buffers.input.take();
        drop(buffers);
        let mut chunk = self.chunk_to_extend(waiting);
        let bytes_max = match chunk.is_large() {
            true => READ_BYTES,
            false => self
                .common
                .chunks
                .small_bytes_max()
                .max(chunk.bytes().len()),
        };
        let end = stream.read(&mut chunk, bytes_max, &mut self.records);
        let is_full = chunk.room(bytes_max).len() < ROOM_BYTES_MIN;
        if stream.is_readable() && !is_full {
            self.ready.push(slot);
        }
        chunk.has_more = stream.is_readable() && is_full;
        let input = self.chunk_to_hand_over(chunk);
        if input.is_some() || end.is_some() {
            let mut buffers = shared.buffers();
            (buffers.input, buffers.end) = (input, end);
            self.report_urgently(slot);
        }
    }

    /// A chunk with room behind the bytes that the reactor has not taken yet.
    fn chunk_to_extend(&mut self, waiting: Option<InputChunk>) -> InputChunk {
        match waiting {
            Some(large) if large.is_large() => large,
            small => {
                let chunk = self.common.chunks.take().or_else(|| self.scratch.take());
                let mut chunk = chunk.unwrap_or_else(InputChunk::for_reading);
                chunk.fill(small.as_ref().map_or(&[], InputChunk::bytes));
                chunk
            }
        }
    }

    fn chunk_to_hand_over(&mut self, chunk: InputChunk) -> Option<InputChunk> {
        let pool = &self.common.chunks;
        if chunk.is_large() && chunk.bytes().len() > pool.small_bytes_max() {
            return Some(chunk);
        }
        let small = (!chunk.bytes().is_empty()).then(|| chunk.small_copy(pool));
        if !chunk.is_large() {
            self.scratch = Some(chunk);
        }
        small
    }

    fn report_urgently(&mut self, slot: ConnectionSlot) {
        self.reports.push(IoReport::Changed(slot));
        self.is_urgent = true;
    }
}

/// After a panic, its clients would wait for ever.
impl Drop for IoWorker {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.common.has_failed.store(true, Ordering::Release);
            self.common.reports.post_and_wake(&mut Vec::new());
        }
    }
}
