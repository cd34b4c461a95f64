//! Bounds the output that waits in all connections together, for every front end.
//!
//! A message is stored once, but each connection gets a copy. So a connection is counted while it has more than
//! [`FREE_OUTPUT_BYTES`] that its socket has not taken, or that its front end keeps. Only a large body is copied in
//! portions, and its rest [counts once](OutputSum) for all connections. As the total grows, the broker
//! [rations](Rationing) the deliveries to each session:
//!
//! | total | a connection gets |
//! |---|---|
//! | below half of the bound | everything |
//! | below the bound | up to [`WINDOW_BYTES`] of output, and one message beyond |
//! | below the bound and a quarter | up to [`WINDOW_BYTES`]; larger messages wait in line |
//! | more | up to [`FREE_OUTPUT_BYTES`]; larger messages wait in line |
//!
//! Connections are closed only as far as the line needs their memory: when a connection without output has waited
//! for [`STALL_MS`], and they have taken nothing for as long. Output that is not rationed, such as large answers, can
//! make the total grow on. At twice the bound beyond that, connections that take nothing are closed at once.
//!
//! A client that does not read cannot be told from others while it is in line. So the line is not served only from its
//! front: see [`turn_orders`].
//!
//! Caveats: the deliveries of one turn can exceed the bound. A client that reads slowly keeps its part, and delays
//! the large messages of others. A body counts for each connection while its front end keeps it, or runs on a worker.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use broker::dispatch::{FIRST_RATION_BYTES, RationRequest, Rationing};
use broker::id::SessionId;

use crate::clock::SteadyTime;
use crate::output_sum::{HeldBody, OutputSum};

/// A connection may have this much output, whatever the others have.
pub const FREE_OUTPUT_BYTES: usize = FIRST_RATION_BYTES as usize;
pub const WINDOW_BYTES: usize = 256 << 10;
pub const STALL_MS: u64 = 30_000;
/// A full socket becomes writable only when a third of its buffer is free, which takes a slow reader minutes. So it is
/// offered its output this often.
const OFFER_MS: u64 = 1_000;
/// TCP shows the progress of a slow reader in large steps. One that has taken bytes after such a pause gets more time.
const SLOW_PAUSE_MS: u64 = 5_000;
const SLOW_STALL_MS: u64 = 4 * STALL_MS;
/// The log tells of connections that have waited this long, and then pauses.
const WARNED_WAIT_MS: u64 = 10_000;
const WARNING_PAUSE_MS: u64 = 60_000;
/// The bound of a server without a memory limit.
const BYTES_MAX_DEFAULT: usize = 256 << 20;
/// During rationing, all output is measured this often: while some wait, and else.
const BUSY_CHECK_MS: u64 = 10;
const IDLE_CHECK_MS: u64 = 250;
/// A connection whose answer was refused stays in line for this long after it has last asked. That outlasts any
/// stall, because a refused pop is not repeated before its lease ends.
const REFUSAL_MS: u64 = SLOW_STALL_MS + STALL_MS;

/// The rows of the module's table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
enum OutputLevel {
    #[default]
    Low,
    Tight,
    Full,
    Exhausted,
}

pub struct OutputBudget {
    bytes_max: usize,
    /// Of all holders.
    sum: OutputSum,
    /// Of the connections that were closed, and still send.
    lingering_bytes: usize,
    holders: BTreeMap<SessionId, OutputHolder>,
    line: BTreeMap<SessionId, OutputWaiter>,
    tickets: u64,
    /// Which of the [`turn_orders`] gets the next free memory.
    turn: usize,
    /// The last check has left connections in line that lack only the memory. No other may overtake them.
    is_contended: bool,
    /// As the broker knows them.
    level: OutputLevel,
    rationing: Option<Rationing>,
    /// Set while the bound is reached: the total above which connections are closed at once.
    ceiling_bytes: Option<usize>,
    checked: SteadyTime,
    next_offer: SteadyTime,
    next_warning: SteadyTime,
    /// The broker has worked since its requests were taken.
    pub(crate) expects_requests: bool,
}

#[derive(Default)]
struct OutputHolder {
    unsent_bytes: usize,
    held_bytes: usize,
    /// Parts of the unsent bytes.
    bodies: Vec<HeldBody>,
    /// The first check since its bytes last fell.
    still_since: Option<SteadyTime>,
    /// See [`SLOW_PAUSE_MS`].
    is_slow_reader: bool,
}

impl OutputHolder {
    fn bytes(&self) -> usize {
        self.unsent_bytes + self.held_bytes
    }

    fn still_ms(&self, now: SteadyTime) -> u64 {
        self.still_since.map_or(0, |since| now.since(since))
    }

    fn is_stalled(&self, now: SteadyTime) -> bool {
        self.still_ms(now)
            >= if self.is_slow_reader {
                SLOW_STALL_MS
            } else {
                STALL_MS
            }
    }
}

struct OutputWaiter {
    ticket: u64,
    /// What waits in the broker, and the last answer that was refused, with its time.
    awaited_bytes: usize,
    refused: Option<(usize, SteadyTime)>,
    /// Since when its own output is not the reason.
    since: SteadyTime,
}

impl OutputWaiter {
    fn bytes(&self) -> usize {
        (self.awaited_bytes).max(self.refused.map_or(0, |(bytes, _)| bytes))
    }
}

/// The ticket, the session and the awaited bytes of a connection that lacks only the memory.
type Contender = (u64, SessionId, usize);

/// Three orders of the line, each with its first at the end. They take turns:
/// - the oldest, so that none waits for ever;
/// - the newest, which is not delayed by those ahead of it;
/// - the one whose message the fewest await, which is not delayed by the subscribers of another topic. The size stands
///   for the message.
fn turn_orders(mut line: Vec<Contender>) -> [Vec<Contender>; 3] {
    line.sort_unstable();
    let mut counts = BTreeMap::<usize, usize>::new();
    for (_, _, bytes) in &line {
        *counts.entry(*bytes).or_default() += 1;
    }
    let oldest = Vec::from_iter(line.iter().rev().copied());
    let mut rarest = oldest.clone();
    rarest.sort_by_key(|(_, _, bytes)| Reverse(counts[bytes]));
    [oldest, line, rarest]
}

/// The new ration of a session.
pub(crate) type RationGrant = (SessionId, u64);

impl Default for OutputBudget {
    fn default() -> OutputBudget {
        OutputBudget {
            bytes_max: BYTES_MAX_DEFAULT,
            sum: OutputSum::default(),
            lingering_bytes: 0,
            holders: BTreeMap::new(),
            line: BTreeMap::new(),
            tickets: 0,
            turn: 0,
            is_contended: false,
            level: OutputLevel::Low,
            rationing: None,
            ceiling_bytes: None,
            checked: SteadyTime(0),
            next_offer: SteadyTime(0),
            next_warning: SteadyTime(0),
            expects_requests: false,
        }
    }
}

impl OutputBudget {
    /// The bound is a quarter of the memory limit.
    pub fn follow_memory_limit(&mut self, limit_bytes: Option<u64>) {
        let quarter = |bytes: u64| usize::try_from(bytes / 4).unwrap_or(usize::MAX / 4).max(4);
        let bytes_max = limit_bytes.map_or(BYTES_MAX_DEFAULT, quarter);
        if std::mem::replace(&mut self.bytes_max, bytes_max) != bytes_max {
            self.ceiling_bytes = None;
        }
    }

    /// Must be called when a socket was offered the output of a connection, with what is left.
    #[inline]
    pub fn set_unsent(&mut self, session: SessionId, bytes: usize) {
        if bytes > FREE_OUTPUT_BYTES || self.holders.contains_key(&session) {
            self.change(session, |holder| holder.unsent_bytes = bytes);
        }
    }

    /// Must follow [`OutputBudget::set_unsent`] if the connection has large bodies, or has just sent its last one.
    pub fn set_bodies(&mut self, session: SessionId, bodies: Vec<HeldBody>) {
        self.change(session, |holder| holder.bodies = bodies);
    }

    /// How much of a body a connection should copy at a time, so that all copies do not outgrow the body. `None`: there
    /// is no need to save.
    pub fn portion_bytes(&self, buffer: usize) -> Option<usize> {
        self.sum.share_of(buffer).filter(|_| !self.has_plenty())
    }

    #[inline]
    pub(crate) fn set_held(&mut self, session: SessionId, bytes: usize) {
        if bytes > 0 || self.holders.contains_key(&session) {
            self.change(session, |holder| holder.held_bytes = bytes);
        }
    }

    pub fn set_lingering(&mut self, bytes: usize) {
        self.lingering_bytes = bytes;
    }

    fn change(&mut self, session: SessionId, change: impl FnOnce(&mut OutputHolder)) {
        let holder = self.holders.entry(session).or_default();
        let before = holder.bytes();
        self.sum.remove(before, &holder.bodies);
        change(holder);
        if holder.bytes() < before {
            holder.is_slow_reader |= holder.still_ms(self.checked) >= SLOW_PAUSE_MS;
            holder.still_since = None;
        }
        if holder.held_bytes == 0 && holder.unsent_bytes <= FREE_OUTPUT_BYTES {
            self.holders.remove(&session);
        } else {
            self.sum.add(holder.bytes(), &holder.bodies);
        }
    }

    pub(crate) fn forget(&mut self, session: SessionId) {
        if let Some(holder) = self.holders.remove(&session) {
            self.sum.remove(holder.bytes(), &holder.bodies);
        }
        self.line.remove(&session);
    }

    pub(crate) fn forget_all(&mut self) {
        (self.sum, self.is_contended) = (OutputSum::default(), false);
        self.holders.clear();
        self.line.clear();
    }

    /// The counted output of one connection, with its share of each body.
    pub(crate) fn bytes_of(&self, session: SessionId) -> usize {
        let holder = self.holders.get(&session);
        holder.map_or(0, |it| self.sum.part_of(it.bytes(), &it.bodies))
    }

    fn total(&self) -> usize {
        self.sum.bytes() + self.lingering_bytes
    }

    #[inline]
    pub fn is_rationing(&self) -> bool {
        self.level != OutputLevel::Low
    }

    pub fn is_full(&self) -> bool {
        self.total() >= self.bytes_max
    }

    /// Whether nothing but counting is needed.
    #[inline]
    pub(crate) fn has_plenty(&self) -> bool {
        !self.is_rationing() && self.total() < self.bytes_max / 2
    }

    fn level_now(&self) -> OutputLevel {
        let (total, quarter) = (self.total(), self.bytes_max / 4);
        // Rationing ends at a lower total than it begins.
        let tight_bytes = if self.is_rationing() {
            quarter
        } else {
            2 * quarter
        };
        match total {
            _ if total >= self.bytes_max + quarter => OutputLevel::Exhausted,
            _ if total >= self.bytes_max => OutputLevel::Full,
            _ if total >= tight_bytes || self.is_contended => OutputLevel::Tight,
            _ => OutputLevel::Low,
        }
    }

    fn window_bytes(&self) -> usize {
        match self.level_now() {
            OutputLevel::Exhausted => FREE_OUTPUT_BYTES,
            OutputLevel::Low | OutputLevel::Tight | OutputLevel::Full => WINDOW_BYTES,
        }
    }

    /// Whether a message of any size may go to a connection without waiting in line.
    fn has_room(&self) -> bool {
        self.total() < self.bytes_max && !self.is_contended
    }

    /// Follows the total. Returns what the broker must be told, if anything.
    pub(crate) fn take_change(&mut self) -> Option<Option<Rationing>> {
        let level = self.level_now();
        let rationing = (level != OutputLevel::Low).then(|| Rationing {
            bytes_max: self.window_bytes() as u64,
            may_overdraw: self.has_room(),
        });
        let ceiling = || self.total().saturating_add(2 * self.bytes_max);
        self.ceiling_bytes =
            (level >= OutputLevel::Full).then(|| self.ceiling_bytes.unwrap_or_else(ceiling));
        // Grants that were not used must not be used now.
        let is_news = level > self.level || rationing != self.rationing;
        (self.level, self.rationing) = (level, rationing);
        if rationing.is_none() {
            self.line.clear();
        }
        is_news.then_some(rationing)
    }

    fn output_of(&self, session: SessionId, unsent_bytes: usize) -> usize {
        unsent_bytes + self.holders.get(&session).map_or(0, |it| it.held_bytes)
    }

    fn join_line(&mut self, session: SessionId, now: SteadyTime) -> &mut OutputWaiter {
        self.tickets += 1;
        self.line.entry(session).or_insert(OutputWaiter {
            ticket: self.tickets,
            awaited_bytes: 0,
            refused: None,
            since: now,
        })
    }

    /// See [`Context::may_send`](crate::frontend::Context::may_send).
    pub(crate) fn admits(
        &mut self,
        (session, unsent_bytes): (SessionId, usize),
        bytes: usize,
        now: SteadyTime,
    ) -> bool {
        let fits = self.total() < self.bytes_max
            || self.output_of(session, unsent_bytes) + bytes <= self.window_bytes();
        if !fits {
            self.join_line(session, now).refused = Some((bytes, now));
            return false;
        }
        self.set_unsent(session, unsent_bytes + bytes);
        if let Some(waiter) = self.line.get_mut(&session) {
            // A smaller answer may be for another queue of the connection.
            waiter.refused = waiter.refused.filter(|(refused, _)| bytes < *refused);
        }
        true
    }

    /// Grants a request, unless it must wait in line. `unsent_bytes` is `None` for a session without a connection.
    pub(crate) fn answer(
        &mut self,
        request: RationRequest,
        unsent_bytes: Option<usize>,
        now: SteadyTime,
    ) -> Option<RationGrant> {
        let (session, awaited) = (request.session, request.awaited_bytes as usize);
        let Some(unsent_bytes) = unsent_bytes else {
            return Some((session, u64::MAX));
        };
        self.set_unsent(session, unsent_bytes);
        let output = self.output_of(session, unsent_bytes);
        let room = self.window_bytes().saturating_sub(output);
        // Another shard's request must not cost a session its place.
        let is_in_line = (self.line.get(&session)).is_some_and(|it| it.awaited_bytes > 0);
        if !is_in_line && (awaited <= room || output <= FREE_OUTPUT_BYTES && self.has_room()) {
            return Some((session, room.max(awaited) as u64));
        }
        let waiter = self.join_line(session, now);
        waiter.awaited_bytes = waiter.awaited_bytes.max(awaited);
        None
    }

    pub(crate) fn deadline(&self) -> Option<SteadyTime> {
        let is_due = self.expects_requests.then_some(SteadyTime(0));
        (!self.has_plenty()).then(|| is_due.unwrap_or_else(|| self.next_check()))
    }

    pub(crate) fn next_check(&self) -> SteadyTime {
        let pause_ms = match self.line.is_empty() && self.ceiling_bytes.is_none() {
            true => IDLE_CHECK_MS,
            false => BUSY_CHECK_MS,
        };
        // A check measures all of them, so it is rarer if there are many.
        let counted = (self.holders.len() + self.line.len()) as u64;
        self.checked.plus(pause_ms + counted / 128)
    }

    /// The sessions whose sockets must be offered their output, even if they seem full.
    pub(crate) fn take_offers(&mut self, now: SteadyTime) -> Vec<SessionId> {
        if now < self.next_offer {
            return Vec::new();
        }
        self.next_offer = now.plus(OFFER_MS);
        self.holders.keys().copied().collect()
    }

    /// A line for the log, if connections have waited long for the memory of others.
    pub(crate) fn take_warning(&mut self, now: SteadyTime) -> Option<String> {
        let waits_long = |it: &OutputWaiter| now >= it.since.plus(WARNED_WAIT_MS);
        if now < self.next_warning || !self.is_full() || !self.line.values().any(waits_long) {
            return None;
        }
        self.next_warning = now.plus(WARNING_PAUSE_MS);
        Some(format!(
            "large messages wait for {} connections: {} others have not taken {} bytes of output, and the bound is {}",
            self.line.len(),
            self.holders.len(),
            self.total(),
            self.bytes_max
        ))
    }

    /// The sessions that a check must measure.
    pub(crate) fn sessions(&self) -> Vec<SessionId> {
        let others = self.line.keys().filter(|it| !self.holders.contains_key(it));
        self.holders.keys().chain(others).copied().collect()
    }

    /// Returns the connections that must be closed, and the grants for the first in line. `unsent` has the bytes of
    /// those of [`OutputBudget::sessions`] that are open.
    pub(crate) fn check(
        &mut self,
        unsent: &BTreeMap<SessionId, usize>,
        now: SteadyTime,
    ) -> (Vec<SessionId>, Vec<RationGrant>) {
        self.checked = now;
        for session in self.sessions() {
            match unsent.get(&session) {
                Some(bytes) => self.set_unsent(session, *bytes),
                None => self.forget(session),
            }
        }
        for holder in self.holders.values_mut() {
            holder.still_since.get_or_insert(now);
        }
        self.line.retain(|_, waiter| {
            waiter.refused = waiter.refused.filter(|(_, at)| now < at.plus(REFUSAL_MS));
            waiter.awaited_bytes > 0 || waiter.refused.is_some()
        });
        let mut overdue_bytes = 0;
        for (session, waiter) in &mut self.line {
            let own_bytes = self.holders.get(session).map_or(0, OutputHolder::bytes);
            if own_bytes > FREE_OUTPUT_BYTES {
                waiter.since = now;
            } else if now >= waiter.since.plus(STALL_MS) {
                overdue_bytes += waiter.bytes();
            }
        }
        let mut closed = Vec::new();
        if let Some(ceiling_bytes) = self.ceiling_bytes {
            closed = self.take_stalled(ceiling_bytes, |it| (it.still_ms(now) > 0).then_some(0));
        }
        if overdue_bytes > 0 && self.total() >= self.bytes_max {
            let wanted_bytes = self.bytes_max.saturating_sub(overdue_bytes);
            let rank = |it: &OutputHolder| it.is_stalled(now).then(|| it.still_ms(now));
            closed.extend(self.take_stalled(wanted_bytes, rank));
        }
        (closed, self.serve_line(unsent))
    }

    /// Forgets holders that have a rank, until the total is `wanted_bytes`: the highest first, then the largest.
    fn take_stalled(
        &mut self,
        wanted_bytes: usize,
        rank: impl Fn(&OutputHolder) -> Option<u64>,
    ) -> Vec<SessionId> {
        if self.total() <= wanted_bytes {
            return Vec::new();
        }
        let large = self
            .holders
            .iter()
            .filter(|(_, it)| it.bytes() > FREE_OUTPUT_BYTES);
        let ranked = large.filter_map(|(id, it)| Some((Reverse((rank(it)?, it.bytes())), *id)));
        let mut stalled = Vec::from_iter(ranked);
        stalled.sort_unstable();
        let mut taken = Vec::new();
        for (_, session) in stalled {
            if self.total() > wanted_bytes {
                self.forget(session);
                taken.push(session);
            }
        }
        taken
    }

    fn serve_line(&mut self, unsent: &BTreeMap<SessionId, usize>) -> Vec<RationGrant> {
        let waiting = self.line.iter().filter(|(_, it)| it.awaited_bytes > 0);
        let (mut grants, mut contenders) = (Vec::new(), Vec::new());
        for (&session, waiter) in waiting {
            let output = self.output_of(session, unsent[&session]);
            let room = self.window_bytes().saturating_sub(output);
            if waiter.awaited_bytes <= room {
                grants.push((session, room as u64));
            } else if output <= FREE_OUTPUT_BYTES {
                contenders.push((waiter.ticket, session, waiter.awaited_bytes));
            }
        }
        for (session, _) in &grants {
            self.line.remove(session);
        }
        let (mut left, mut expected_bytes) = (contenders.len(), self.total());
        if expected_bytes < self.bytes_max {
            let mut orders = turn_orders(contenders);
            while expected_bytes < self.bytes_max
                && let Some((_, session, awaited)) = orders[self.turn].pop()
            {
                // Another order may have served it.
                if self.line.remove(&session).is_some() {
                    self.turn = (self.turn + 1) % orders.len();
                    (left, expected_bytes) = (left - 1, expected_bytes + awaited);
                    grants.push((session, awaited as u64));
                }
            }
        }
        self.is_contended = left > 0;
        grants
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1 << 20;

    /// A bound of 8 MB, which these holders of 2 MB each have reached.
    fn full_budget() -> (OutputBudget, BTreeMap<SessionId, usize>) {
        let mut budget = OutputBudget::default();
        budget.follow_memory_limit(Some(32 * MB as u64));
        let unsent = BTreeMap::from_iter((0..4).map(|number| (SessionId(number), 2 * MB)));
        for (session, bytes) in &unsent {
            budget.set_unsent(*session, *bytes);
        }
        assert!(budget.take_change().is_some());
        (budget, unsent)
    }

    #[test]
    fn only_as_many_stalled_connections_are_closed_as_the_line_needs() {
        let (mut budget, mut unsent) = full_budget();
        let late = SteadyTime(10 * STALL_MS);
        assert_eq!(budget.check(&unsent, SteadyTime(0)), (vec![], vec![]));
        assert_eq!(budget.check(&unsent, late), (vec![], vec![]), "none waits");
        let (session, awaited_bytes) = (SessionId(9), MB as u64);
        let request = RationRequest {
            session,
            awaited_bytes,
        };
        assert_eq!(budget.answer(request, Some(0), late), None);
        unsent.insert(session, 0);
        assert_eq!(budget.check(&unsent, late.plus(STALL_MS - 1)).0, []);
        // The first one reads, and the second makes up for that.
        unsent.extend([(SessionId(0), 2 * MB - 1), (SessionId(1), 2 * MB + 1)]);
        assert_eq!(
            budget.check(&unsent, late.plus(STALL_MS)),
            (vec![SessionId(1)], vec![(session, awaited_bytes)])
        );
    }

    #[test]
    fn a_body_counts_once_until_its_last_holder_is_closed() {
        let mut budget = OutputBudget::default();
        budget.follow_memory_limit(Some(32 * MB as u64));
        let (mut unsent, own, bytes) = (BTreeMap::new(), 1_000, 4 * MB);
        // Four connections send the first body, and four the second.
        for (session, buffer) in (0..8).map(|it| (SessionId(it), it as usize / 4)) {
            unsent.insert(session, own + bytes);
            budget.set_unsent(session, own + bytes);
            budget.set_bodies(session, vec![HeldBody { buffer, bytes }]);
        }
        assert_eq!(budget.total(), 8 * own + 2 * bytes);
        assert_eq!(budget.bytes_of(SessionId(0)), own + MB);
        assert_eq!(budget.portion_bytes(0), Some(MB));
        enqueue(&mut budget, &mut unsent, 9, MB);
        budget.check(&unsent, SteadyTime(0));
        let (closed, grants) = budget.check(&unsent, SteadyTime(STALL_MS));
        assert_eq!(closed, [0, 1, 2, 3].map(SessionId));
        assert_eq!(grants, [(SessionId(9), MB as u64)]);
        (4..8).for_each(|it| budget.set_unsent(SessionId(it), 0));
        assert_eq!(budget.total(), 0);
    }

    #[test]
    fn a_refused_answer_stays_in_line_beside_smaller_ones() {
        let (mut budget, mut unsent) = full_budget();
        let session = SessionId(9);
        assert!(!budget.admits((session, 0), MB, SteadyTime(0)));
        unsent.insert(session, 0);
        assert_eq!(budget.check(&unsent, SteadyTime(0)).0, []);
        assert!(budget.admits((session, 0), 100, SteadyTime(1)));
        assert_eq!(budget.check(&unsent, SteadyTime(STALL_MS - 1)).0, []);
        assert_eq!(
            budget.check(&unsent, SteadyTime(STALL_MS)).0,
            [SessionId(0)]
        );
        assert!(budget.admits((session, 0), MB, SteadyTime(STALL_MS)));
        assert_eq!(budget.line[&session].bytes(), 0);
    }

    #[test]
    fn output_without_a_ration_is_bounded_too() {
        let (mut budget, mut unsent) = full_budget();
        unsent.insert(SessionId(9), 17 * MB);
        budget.set_unsent(SessionId(9), 17 * MB);
        budget.take_change();
        assert_eq!(budget.check(&unsent, SteadyTime(0)).0, []);
        assert_eq!(budget.check(&unsent, SteadyTime(10)).0, [SessionId(9)]);
    }

    fn enqueue(
        budget: &mut OutputBudget,
        unsent: &mut BTreeMap<SessionId, usize>,
        number: u64,
        bytes: usize,
    ) {
        let request = RationRequest {
            session: SessionId(number),
            awaited_bytes: bytes as u64,
        };
        assert_eq!(budget.answer(request, Some(0), SteadyTime(0)), None);
        unsent.insert(request.session, 0);
    }

    #[test]
    fn the_longest_stalled_is_closed_first_and_a_slow_reader_last() {
        let (mut budget, mut unsent) = full_budget();
        unsent.extend([(SessionId(0), 3 * MB), (SessionId(1), 3 * MB)]);
        budget.check(&unsent, SteadyTime(0));
        unsent.insert(SessionId(1), 3 * MB - 1);
        budget.check(&unsent, SteadyTime(1_000));
        unsent.insert(SessionId(0), 3 * MB - 1);
        budget.check(&unsent, SteadyTime(20_000));
        enqueue(&mut budget, &mut unsent, 9, 8 * MB);
        let closed = budget.check(&unsent, SteadyTime(20_000 + 2 * STALL_MS)).0;
        assert_eq!(closed, [2, 3, 1].map(SessionId));
    }

    #[test]
    fn the_wait_does_not_grow_with_the_number_of_stalled_connections() {
        // Ahead of the reader with different messages; ahead and behind with the same.
        for (step_bytes, behind) in [(1, 0), (0, 200)] {
            let (mut budget, mut unsent) = full_budget();
            for number in 10..=210 + behind {
                let bytes = match number {
                    210 => 3 * MB,
                    _ => 2 * MB + step_bytes * number as usize,
                };
                enqueue(&mut budget, &mut unsent, number, bytes);
            }
            budget.check(&unsent, SteadyTime(0));
            let grants = budget.check(&unsent, SteadyTime(STALL_MS)).1;
            assert!(
                grants.len() <= 4 && grants[0].0 == SessionId(10),
                "{grants:?}"
            );
            assert!(
                grants.contains(&(SessionId(210), 3 * MB as u64)),
                "{grants:?}"
            );
        }
    }

    #[test]
    fn offers_and_warnings_are_paced() {
        let (mut budget, mut unsent) = full_budget();
        let offers = [0, OFFER_MS - 1, OFFER_MS].map(|ms| budget.take_offers(SteadyTime(ms)).len());
        assert_eq!(offers, [4, 0, 4]);
        enqueue(&mut budget, &mut unsent, 9, MB);
        let warnings =
            [9_000, 10_000, 69_000, 70_000].map(|ms| budget.take_warning(SteadyTime(ms)).is_some());
        assert_eq!(warnings, [false, true, false, true]);
    }
}
