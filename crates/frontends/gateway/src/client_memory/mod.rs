//! Charges each connection to the [account of memory](broker::memory), for every front end.
//!
//! A protocol charges nothing. It says what a connection has, through the shell's
//! [`Connection`](crate::shell::Connection), and the event loop asks:
//!
//! | what | is measured | near the limit |
//! |---|---|---|
//! | unread input, and [`BufferedBytes::unfinished`] | after each read | the socket waits in line |
//! | [`BufferedBytes::kept`] | after each read | [refused](crate::frontend::Context::admit_memory) |
//! | the state, which takes a walk | after input of a sixteenth of its size, or less | refused, or else closed |
//! | output | in each sweep | [rationed](crate::output_budget) |
//! | what an I/O thread has read ahead | in each sweep | the socket waits in line |
//!
//! A sweep also measures the other three again, because they can change without input.
//!
//! # Caveats
//!
//! A connection is charged from its login on. Before that, fixed limits apply.

#[cfg(test)]
mod tests;
mod upload_line;

use std::cell::Cell;
use std::collections::BTreeSet;

use broker::id::SessionId;
use broker::map::IdMap;
use broker::memory::{MemoryAccount, MemoryCharge, MemoryHolder, MemoryKind, MemoryShortage};

use crate::clock::SteadyTime;
pub use upload_line::UPLOAD_STALL_MS;
pub(crate) use upload_line::UploadVerdict;
use upload_line::{HeldUploads, LineMember, UploadLine};

/// The estimate for an entry of a map or for a small allocation, without its text.
pub const ENTRY_BYTES: usize = 64;
pub const SWEEP_MS: u64 = 250;
/// The server's own part of a connection, without and with TLS.
pub(crate) const PLAIN_BYTES: usize = 2 << 10;
pub(crate) const TLS_BYTES: usize = 16 << 10;
/// Less unfinished input never waits, so acknowledgements and small requests always arrive.
const FREE_INPUT_BYTES: usize = 4 << 10;
/// More unfinished input is an upload.
const UPLOAD_BYTES_MIN: usize = 128 << 10;
/// An upload also counts for the copy that storing it needs. A worker of a cluster makes a further one for its frame.
const UPLOAD_COPIES: u64 = 2;
const FRAMED_UPLOAD_COPIES: u64 = 3;
/// A connection that has no room for a full read gets short ones.
const FULL_READ_BYTES: usize = 256 << 10;
const SHORT_READ_BYTES: usize = 16 << 10;
/// An overdrawn connection is closed when its input has added this much to its state.
const OVERDRAFT_BYTES_MAX: usize = 32 << 10;
/// Uploads that the server holds back can always keep this part of the limit.
const HELD_DIVISOR: u64 = 4;
/// A sweep measures this many connections, or state of this size.
const SWEPT_MAX: usize = 256;
const SWEPT_BYTES_MAX: usize = 16 << 20;

/// The messages and requests that a protocol has for one connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BufferedBytes {
    /// Input that is consumed but not executed: parts of messages, and sends that wait.
    pub unfinished: usize,
    /// What stays until a later request or answer, such as the messages of transactions.
    pub kept: usize,
}

/// What a sweep has measured of one connection.
pub(crate) struct SweptBytes {
    pub buffered: BufferedBytes,
    pub state: usize,
    pub output: usize,
    pub read_ahead: usize,
    /// An I/O thread may still read ahead, so the next sweep must look again.
    pub is_read_paused: bool,
}

/// The charges of all connections that have logged in.
#[derive(Default)]
pub(crate) struct ClientMemory {
    clients: IdMap<SessionId, Box<ClientCharges>>,
    /// The connections that sweeps measure: those with much memory, or with input since their last walk.
    unsettled: BTreeSet<SessionId>,
    last_swept: SessionId,
    pub next_sweep: SteadyTime,
    pub line: UploadLine,
    /// The front ends were told to charge their tables.
    pub charges_tables: bool,
}

struct ClientCharges {
    own: MemoryCharge,
    input: MemoryCharge,
    upload: MemoryCharge,
    upload_copies: u64,
    output: MemoryCharge,
    socket_bytes: usize,
    unread_bytes: usize,
    read_ahead_bytes: usize,
    /// With the unread bytes.
    unfinished_bytes: usize,
    state_bytes: usize,
    /// Consumed or admitted since the state was measured.
    unmeasured_bytes: usize,
    /// Admitted during the current read, and not charged yet.
    admitted_bytes: Cell<usize>,
    overdraft_bytes: usize,
    is_unsettled: bool,
}

/// What must happen to a connection after a read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReadVerdict {
    Continue,
    /// It has joined the line.
    Wait,
    Close,
}

impl ClientMemory {
    pub fn new(account: &MemoryAccount) -> ClientMemory {
        ClientMemory {
            line: UploadLine::new(account.upload_turns()),
            ..ClientMemory::default()
        }
    }

    pub fn holder(&self, session: SessionId) -> Option<&MemoryHolder> {
        self.clients.get(&session).map(|it| it.own.holder())
    }

    pub fn enter(&mut self, session: SessionId, holder: &MemoryHolder, socket_bytes: usize) {
        let charges = ClientCharges {
            own: holder.charge(MemoryKind::Connections, socket_bytes as u64),
            input: holder.charge(MemoryKind::Input, 0),
            upload: holder.charge(MemoryKind::Uploads, 0),
            upload_copies: (session.worker()).map_or(UPLOAD_COPIES, |_| FRAMED_UPLOAD_COPIES),
            output: holder.charge(MemoryKind::Output, 0),
            socket_bytes,
            unread_bytes: 0,
            read_ahead_bytes: 0,
            unfinished_bytes: 0,
            state_bytes: 0,
            unmeasured_bytes: 0,
            admitted_bytes: Cell::new(0),
            overdraft_bytes: 0,
            is_unsettled: true,
        };
        self.clients.insert(session, Box::new(charges));
        self.unsettled.insert(session);
    }

    pub fn leave(&mut self, session: SessionId) {
        self.clients.remove(&session);
        self.unsettled.remove(&session);
        self.line.leave(session);
    }

    pub fn admit(&self, session: SessionId, bytes: usize) -> Result<(), MemoryShortage> {
        if let Some(client) = self.clients.get(&session) {
            let admitted = client.admitted_bytes.get() + bytes;
            client
                .own
                .holder()
                .admits(MemoryKind::Connections, admitted as u64)?;
            client.admitted_bytes.set(admitted);
        }
        Ok(())
    }

    /// `None` while the connection waits in line.
    pub fn read_bytes_max(&self, session: SessionId) -> Option<usize> {
        let has_room = |it: &MemoryHolder| {
            it.admits(MemoryKind::Uploads, FULL_READ_BYTES as u64)
                .is_ok()
        };
        if self.line.holds(session) {
            None
        } else if self.line.has_pass(session) || self.holder(session).is_none_or(has_room) {
            Some(usize::MAX)
        } else {
            Some(SHORT_READ_BYTES)
        }
    }

    /// Charges a connection whose front end has consumed some bytes, and left others unread.
    #[inline]
    pub fn after_read(
        &mut self,
        session: SessionId,
        (consumed, unread): (usize, usize),
        buffered: BufferedBytes,
        state_bytes: impl FnOnce() -> usize,
    ) -> ReadVerdict {
        let Some(client) = self.clients.get_mut(&session) else {
            return ReadVerdict::Continue;
        };
        let has_plenty = client.own.holder().account().has_plenty();
        let (state_before, unfinished_before) = (client.state_bytes, client.unfinished_bytes);
        client.unread_bytes = unread;
        client.unmeasured_bytes += consumed + client.admitted_bytes.take();
        // A user at its share leaves only a sixteenth of its bytes to the others, so far less may be unmeasured then.
        let unmeasured_max = if has_plenty {
            FREE_INPUT_BYTES + client.state_bytes / 16
        } else {
            client.state_bytes / 64
        };
        if client.unmeasured_bytes > unmeasured_max {
            (client.state_bytes, client.unmeasured_bytes) = (state_bytes(), 0);
        }
        client.charge(buffered);
        if !std::mem::replace(&mut client.is_unsettled, true) {
            self.unsettled.insert(session);
        }
        if has_plenty && self.line.is_idle() {
            return ReadVerdict::Continue;
        }
        self.line
            .count(session, unfinished_before, client.unfinished_bytes);
        if client.has_overdrawn(state_before) {
            ReadVerdict::Close
        } else if !client.may_read() && self.line.join(session) {
            ReadVerdict::Wait
        } else {
            if client.awaits_transit() {
                self.line.await_transit(session);
            }
            ReadVerdict::Continue
        }
    }

    /// The connections that this sweep must measure. Those with much output are added to the next ones.
    pub fn begin_sweep(&mut self, with_output: Vec<SessionId>) -> Vec<SessionId> {
        for session in with_output {
            if let Some(client) = self.clients.get_mut(&session)
                && !std::mem::replace(&mut client.is_unsettled, true)
            {
                self.unsettled.insert(session);
            }
        }
        let first = SessionId(self.last_swept.0.wrapping_add(1));
        let in_turn = self
            .unsettled
            .range(first..)
            .chain(self.unsettled.range(..first));
        let (mut swept, mut bytes) = (Vec::new(), 0);
        for &session in in_turn.take(SWEPT_MAX) {
            swept.push(session);
            self.last_swept = session;
            bytes += self.clients.get(&session).map_or(0, |it| it.state_bytes);
            if bytes > SWEPT_BYTES_MAX {
                break;
            }
        }
        swept
    }

    /// Charges what a sweep has measured.
    pub fn swept(&mut self, session: SessionId, found: SweptBytes) -> ReadVerdict {
        let (buffered, state_bytes, output_bytes) = (found.buffered, found.state, found.output);
        let Some(client) = self.clients.get_mut(&session) else {
            return ReadVerdict::Continue;
        };
        let (state_before, unfinished_before) = (client.state_bytes, client.unfinished_bytes);
        (client.state_bytes, client.unmeasured_bytes) = (state_bytes, 0);
        client.admitted_bytes.set(0);
        client.output.set(output_bytes as u64);
        client.read_ahead_bytes = found.read_ahead;
        client.charge(buffered);
        self.line
            .count(session, unfinished_before, client.unfinished_bytes);
        let changing_bytes = buffered.unfinished + buffered.kept + output_bytes;
        if changing_bytes <= FREE_INPUT_BYTES
            && found.read_ahead == 0
            && !found.is_read_paused
            && state_bytes == state_before
            && state_bytes < UPLOAD_BYTES_MIN
        {
            client.is_unsettled = false;
            self.unsettled.remove(&session);
        }
        if client.has_overdrawn(state_before) {
            ReadVerdict::Close
        } else {
            ReadVerdict::Continue
        }
    }

    /// Whether a sweep could change anything.
    pub fn needs_sweep(&self) -> bool {
        !self.unsettled.is_empty() || !self.line.is_idle()
    }

    /// Takes the connections out of the line that may be read again. `held` are those that the server holds back.
    pub fn release(&mut self, held: &[SessionId], is_transit_full: bool) -> Vec<SessionId> {
        let (mut held, clients) = (self.held_uploads(held), &self.clients);
        held.is_transit_full = is_transit_full;
        self.line.release(&held, |session| {
            let must_wait =
                |it: &ClientCharges| is_transit_full && it.is_upload() || !it.may_read();
            let client = clients.get(&session).filter(|it| must_wait(it))?;
            Some(LineMember {
                user_bytes: client.own.holder().user_bytes(),
                unfinished_bytes: client.unfinished_bytes,
            })
        })
    }

    /// Must be called in each sweep. `is_delayed`: the connection with the pass waits for its turn or for a backend.
    pub fn tick(&mut self, held: &[SessionId], is_delayed: bool) -> Option<UploadVerdict> {
        let (held, clients) = (self.held_uploads(held), &self.clients);
        // The first may be a connection of another event loop.
        let have_same_user = |any: SessionId, own: SessionId| {
            let own = clients.get(&own).map(|it| it.own.holder());
            own.is_some_and(|own| {
                let other = own.account().of_session(any);
                other.is_some_and(|it| it.user() == own.user())
            })
        };
        self.line.tick(&held, is_delayed, have_same_user)
    }

    fn held_uploads<'s>(&self, sessions: &'s [SessionId]) -> HeldUploads<'s> {
        let clients = sessions
            .iter()
            .filter_map(|it| Some((*it, self.clients.get(it)?)));
        let bytes: usize = clients.clone().map(|(_, it)| it.unfinished_bytes).sum();
        let bytes = self.line.turns().held_with(bytes);
        let largest = clients.max_by_key(|(_, it)| it.unfinished_bytes);
        let crowding = largest.filter(|(_, it)| {
            let account = it.own.holder().account();
            let limit = account.limit_bytes().unwrap_or(u64::MAX);
            bytes as u64 > limit / HELD_DIVISOR && account.charged_bytes() > limit
        });
        HeldUploads {
            sessions,
            crowding: crowding.map(|(session, _)| session),
            is_transit_full: false,
        }
    }
}

impl ClientCharges {
    #[inline]
    fn charge(&mut self, buffered: BufferedBytes) {
        self.unfinished_bytes = self.unread_bytes + buffered.unfinished;
        let is_upload = self.unfinished_bytes > UPLOAD_BYTES_MIN;
        let upload = if is_upload { self.unfinished_bytes } else { 0 };
        let short = self.read_ahead_bytes + self.unfinished_bytes - upload;
        let input = if short > FREE_INPUT_BYTES { short } else { 0 };
        let own = self.socket_bytes + self.state_bytes + buffered.kept + short - input;
        // With the rounding, most reads change no sum.
        self.own.set(own.next_multiple_of(1024) as u64);
        self.input.set(input.next_multiple_of(1024) as u64);
        self.upload.set(self.upload_copies * upload as u64);
    }

    fn is_upload(&self) -> bool {
        self.upload.bytes() > 0
    }

    fn awaits_transit(&self) -> bool {
        self.is_upload() && self.own.holder().account().is_transit_full()
    }

    fn may_read(&self) -> bool {
        let kind = if self.is_upload() {
            MemoryKind::Uploads
        } else {
            MemoryKind::Input
        };
        self.unfinished_bytes <= FREE_INPUT_BYTES
            || self
                .own
                .holder()
                .admits(kind, SHORT_READ_BYTES as u64)
                .is_ok()
    }

    /// Whether the state keeps growing by requests that its protocol does not refuse.
    fn has_overdrawn(&mut self, state_before: usize) -> bool {
        if self.state_bytes == state_before {
            return false;
        }
        let grown = (self.overdraft_bytes + self.state_bytes).saturating_sub(state_before);
        let is_overdrawn = self.own.holder().is_overdrawn();
        let earlier = std::mem::replace(
            &mut self.overdraft_bytes,
            if is_overdrawn { grown } else { 0 },
        );
        // The first measurement can find what was admitted before memory became short.
        is_overdrawn && earlier > OVERDRAFT_BYTES_MAX && grown > earlier
    }
}
