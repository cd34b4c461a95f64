//! Shares the event loop between publishers and consumers, by limiting what is read from publishers.
//!
//! One read can contain thousands of messages, while a consumer gets one window or one pull in each
//! turn. So while consumers work through a backlog, a read is limited to about [`UNANSWERED_MAX`]
//! messages. Turns are short then, and publishers lose little.
//!
//! Short turns do not help a consumer that waits for the disk. If its queue grows meanwhile, the
//! connections that publish there are not read until it has caught up.
//!
//! Nor do they help a consumer whose answers take many turns. A *flood* is a publisher that wants no
//! confirms and sends more than is read. If it is ahead of its consumers, it waits for them as long as its
//! [`FloodAllowance`] lasts.
//!
//! Caveat: all other commands of such a connection wait, too, each time for at most [`HELD_MS_MAX`].

use std::collections::{BTreeMap, BTreeSet};

use broker::id::{Millis, SessionId};
use broker::node::PublisherPace;

use crate::flood_allowance::FloodAllowance;

/// The messages in one limited read, if their publisher wants no confirms.
const UNANSWERED_MAX: usize = 64;
/// This many messages with confirms count like one without: their publisher has a window, and needs large
/// groups for each sync.
const ANSWERED_PER_UNANSWERED: usize = 16;
/// The range of limits; a higher one ends.
const READ_BYTES_MIN: usize = 2 << 10;
const READ_BYTES_MAX: usize = 256 << 10;
/// The first read after a wait. Many connections may be released at once.
const RELEASED_BYTES_MAX: usize = 32 << 10;
/// A held connection is read once after this time, well within the shortest heartbeat timeout.
const HELD_MS_MAX: u64 = 500;

type FloodAllowances = BTreeMap<SessionId, FloodAllowance>;

#[derive(Debug, Default)]
pub(crate) struct InputShares {
    read_bytes_max: BTreeMap<SessionId, usize>,
    /// Connections that have input and are not read, with the end of their wait.
    held: BTreeMap<SessionId, Millis>,
    /// Connections whose wait has ended.
    released: BTreeSet<SessionId>,
    /// Only connections that have flooded have an entry.
    allowances: FloodAllowances,
    /// The connection that is being read, if the read has left bytes in its socket.
    unfinished: Option<SessionId>,
}

impl InputShares {
    /// How much may be read from a connection. `None`: nothing, until [`InputShares::release`] names it.
    pub fn begin_read(
        &mut self,
        session: SessionId,
        pace: PublisherPace,
        now: Millis,
    ) -> Option<usize> {
        self.unfinished = None;
        if !self.released.remove(&session) && must_wait(&mut self.allowances, session, pace, now) {
            self.held.entry(session).or_insert(now.plus(HELD_MS_MAX));
            return None;
        }
        Some(
            self.read_bytes_max
                .get(&session)
                .copied()
                .unwrap_or(usize::MAX),
        )
    }

    pub fn left_input(&mut self, session: SessionId) {
        self.unfinished = Some(session);
    }

    /// Adapts the limit of a connection to the publishes that were in these bytes. `confirmed` says for
    /// each whether it gets a confirm. Returns whether they belong to a flood that waits for its consumers.
    pub fn end_read(
        &mut self,
        session: SessionId,
        (pace, now): (PublisherPace, Millis),
        bytes: usize,
        confirmed: impl Iterator<Item = bool> + Clone,
    ) -> bool {
        const WEIGHT_MAX: usize = UNANSWERED_MAX * ANSWERED_PER_UNANSWERED;
        let weight_of = |is_confirmed| match is_confirmed {
            true => 1,
            false => ANSWERED_PER_UNANSWERED,
        };
        let weight = match pace {
            PublisherPace::Free | PublisherPace::Ahead { is_shared: false } => 0,
            PublisherPace::Shared
            | PublisherPace::Ahead { is_shared: true }
            | PublisherPace::Held => confirmed.clone().map(weight_of).sum(),
        };
        if weight > WEIGHT_MAX {
            let bytes_max = READ_BYTES_MIN.max(bytes * WEIGHT_MAX / weight);
            self.read_bytes_max.insert(session, bytes_max);
        } else if weight <= WEIGHT_MAX / 2
            && let Some(bytes_max) = self.read_bytes_max.get_mut(&session)
        {
            *bytes_max *= 2;
            if *bytes_max >= READ_BYTES_MAX {
                self.read_bytes_max.remove(&session);
            }
        }
        self.unfinished.take() == Some(session)
            && confirmed.take(1).any(|is_confirmed| !is_confirmed)
            && self.allowances.entry(session).or_default().floods(now)
    }

    /// The held connections that may be read again.
    pub fn release(
        &mut self,
        now: Millis,
        pace: impl Fn(SessionId) -> PublisherPace,
    ) -> Vec<SessionId> {
        let is_free = |session: &SessionId, until: &mut Millis| {
            let is_over = !must_wait(&mut self.allowances, *session, pace(*session), now);
            if is_over {
                let bytes_max = self.read_bytes_max.entry(*session).or_insert(usize::MAX);
                *bytes_max = RELEASED_BYTES_MAX.min(*bytes_max);
            }
            is_over || *until <= now
        };
        let free = self.held.extract_if(.., is_free);
        let free: Vec<SessionId> = free.map(|(session, _)| session).collect();
        self.released.extend(&free);
        free
    }

    pub fn deadline(&self) -> Option<Millis> {
        let ends = self.held.iter().map(|(session, until)| {
            let allowance = self.allowances.get(session);
            let used_up = allowance.and_then(FloodAllowance::deadline);
            used_up.map_or(*until, |at| at.min(*until))
        });
        ends.min()
    }

    pub fn closed(&mut self, session: SessionId) {
        self.read_bytes_max.remove(&session);
        self.held.remove(&session);
        self.released.remove(&session);
        self.allowances.remove(&session);
    }
}

fn must_wait(
    allowances: &mut FloodAllowances,
    session: SessionId,
    pace: PublisherPace,
    now: Millis,
) -> bool {
    let is_ahead = matches!(pace, PublisherPace::Ahead { .. });
    let allowance = allowances.get_mut(&session);
    allowance.is_some_and(|allowance| allowance.waits(is_ahead, now)) || pace == PublisherPace::Held
}
