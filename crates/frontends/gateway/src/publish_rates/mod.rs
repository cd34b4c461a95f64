//! Slows publishers to the [rates](broker::topology::PublishRate) of their virtual host and their user.
//!
//! ```text
//! any event loop                                   the core
//! session ── its allowance is used ── RateRequest ──▶ line of the user ──▶ line of the virtual host
//!         ◀─ Signal::Unblocked ─────── RateGrant ◀──────────────────────────────┘
//! ```
//!
//! A protocol asks [`Context::may_publish`] before a message, and calls [`Context::count_publish`] for it. After a
//! `false`, it holds the message back as during an alarm.
//!
//! A session publishes from an *allowance*, which it has paid for in advance. Only the core has the buckets, so a limit
//! holds for all [workers](crate::served) and nodes together. A new session has no allowance. Its first grant is one
//! message, and each further one follows what it has used. The rest of a grant is returned, and an excess is charged.
//!
//! # Invariants
//!
//! - Without any limit, each call costs one branch.
//! - A waiting session costs nothing until its grant, apart from a worker's repeated request.
//!
//! # Caveats
//!
//! The last input of a connection cannot wait if its socket is reset, or if its client logs in again. It then passes as
//! an excess, unless an earlier excess is still unpaid. A worker judges that by its own sessions alone. A new lead
//! begins with full buckets.

mod lines;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use broker::id::{Millis, NamespaceId, SessionId};
use broker::map::IdMap;
use broker::topology::Topology;

use crate::frontend::Context;
use lines::{Party, RateLines};

/// An older allowance is returned. So idle sessions cannot save up for a common burst.
const GRANT_MS_MAX: u64 = 1_000;
/// A session asks for what it would use in this time, and for at most twice its last use.
const AHEAD_MS: u64 = 200;
/// With a longer debt, the last input of a connection is dropped. So resets cannot multiply a rate.
const DEBT_MS_MAX: u64 = 1_000;
/// A worker repeats its open requests at this interval, because a new lead does not know them.
const REPEAT_MS: u64 = 500;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PublishAmount {
    pub messages: u64,
    pub bytes: u64,
}

/// Settles the last grant of a session, and may ask for the next one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RateRequest {
    pub session: SessionId,
    pub namespace: NamespaceId,
    /// The id of the user. A bridge has none.
    pub user: Option<Arc<str>>,
    pub granted: PublishAmount,
    pub used: PublishAmount,
    /// The messages that it asks for, or 0.
    pub wanted: u64,
    /// The expected size of each, or 0 if the session has not published yet.
    pub message_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RateGrant {
    pub session: SessionId,
    pub amount: PublishAmount,
}

struct Allowance {
    namespace: NamespaceId,
    user: Option<Arc<str>>,
    /// Whether a limit applies, as of this [version](Topology::publish_rates_version).
    is_limited: bool,
    /// One of them is 0, which allows no excess either.
    is_stopped: bool,
    version: Option<u64>,
    granted: PublishAmount,
    used: PublishAmount,
    granted_at: Millis,
}

/// The state of one event loop.
#[derive(Default)]
pub struct PublishRates {
    allowances: IdMap<SessionId, Allowance>,
    /// The open request of each session that waits.
    waiting: BTreeMap<SessionId, RateRequest>,
    /// The sessions whose input would be dropped if it waited, and whether it passes. That is decided at its first
    /// message without an allowance.
    exempt: BTreeMap<SessionId, Option<bool>>,
    keeper: BucketKeeper,
}

/// Who has the buckets.
enum BucketKeeper {
    Own(RateLines),
    Core {
        unsent: Vec<RateRequest>,
        repeat_at: Option<Millis>,
        /// Only what the sessions of this worker have used beyond their grants.
        excess: RateLines,
    },
}

impl Default for BucketKeeper {
    fn default() -> BucketKeeper {
        BucketKeeper::Own(RateLines::default())
    }
}

impl Allowance {
    fn new(namespace: NamespaceId, user: Option<&Arc<str>>) -> Allowance {
        Allowance {
            namespace,
            user: user.cloned(),
            is_limited: false,
            is_stopped: false,
            version: None,
            granted: PublishAmount::default(),
            used: PublishAmount::default(),
            granted_at: Millis(0),
        }
    }

    fn follow(&mut self, topology: &Topology) {
        let version = Some(topology.publish_rates_version());
        if std::mem::replace(&mut self.version, version) != version {
            (self.is_limited, self.is_stopped) = (false, false);
            for party in Party::all(self.namespace, self.user.as_ref()) {
                let rate = party.rate(topology);
                self.is_limited |= rate.is_limited();
                self.is_stopped |= rate.is_zero();
            }
            self.granted_at = Millis(0);
        }
    }

    fn messages_left(&self, now: Millis) -> u64 {
        if self.used.bytes >= self.granted.bytes || now.since(self.granted_at) > GRANT_MS_MAX {
            return 0;
        }
        self.granted.messages.saturating_sub(self.used.messages)
    }

    /// Afterwards, nothing is left and nothing is owed.
    fn settle(&mut self, session: SessionId) -> RateRequest {
        RateRequest {
            session,
            namespace: self.namespace,
            user: self.user.clone(),
            granted: std::mem::replace(&mut self.granted, self.used),
            used: self.used,
            wanted: 0,
            message_bytes: self.used.bytes.div_ceil(self.used.messages.max(1)),
        }
    }

    fn renew(&mut self, amount: PublishAmount, now: Millis) {
        (self.granted, self.used, self.granted_at) = (amount, PublishAmount::default(), now);
    }
}

impl BucketKeeper {
    /// Returns a grant that needs no wait.
    fn request(
        &mut self,
        request: RateRequest,
        topology: &Topology,
        now: Millis,
    ) -> Option<RateGrant> {
        match self {
            BucketKeeper::Own(lines) => lines.enter(request, topology, now),
            BucketKeeper::Core {
                unsent,
                repeat_at,
                excess,
            } => {
                if request.wanted == 0 {
                    excess.enter(request.clone(), topology, now);
                }
                repeat_at.get_or_insert(now.plus(REPEAT_MS));
                match unsent.last_mut() {
                    // The excess of a burst is one request.
                    Some(last)
                        if (last.session, last.wanted, last.used)
                            == (request.session, 0, request.granted) =>
                    {
                        *last = RateRequest {
                            granted: last.granted,
                            ..request
                        };
                    }
                    Some(_) | None => unsent.push(request),
                }
                None
            }
        }
    }
}

impl PublishRates {
    pub fn of_worker() -> PublishRates {
        PublishRates {
            keeper: BucketKeeper::Core {
                unsent: Vec::new(),
                repeat_at: None,
                excess: RateLines::default(),
            },
            ..PublishRates::default()
        }
    }

    #[inline]
    pub fn deadline(&self, topology: &Topology) -> Option<Millis> {
        match &self.keeper {
            BucketKeeper::Own(lines) => lines.deadline(topology),
            BucketKeeper::Core {
                unsent, repeat_at, ..
            } if unsent.is_empty() => *repeat_at,
            BucketKeeper::Core { .. } => Some(Millis(0)),
        }
    }

    /// The next session whose turn has come. A worker repeats its requests instead.
    pub fn next_grant(&mut self, topology: &Topology, now: Millis) -> Option<RateGrant> {
        match &mut self.keeper {
            BucketKeeper::Own(lines) => lines.next_grant(topology, now),
            BucketKeeper::Core {
                unsent, repeat_at, ..
            } => {
                repeat_at.take_if(|at| *at <= now)?;
                unsent.extend(self.waiting.values().cloned());
                *repeat_at = (!self.waiting.is_empty()).then_some(now.plus(REPEAT_MS));
                None
            }
        }
    }

    /// Takes the request of a worker. Returns a grant that needs no wait.
    pub fn request(
        &mut self,
        request: RateRequest,
        topology: &Topology,
        now: Millis,
    ) -> Option<RateGrant> {
        self.keeper.request(request, topology, now)
    }

    pub fn take_unsent(&mut self) -> Vec<RateRequest> {
        match &mut self.keeper {
            BucketKeeper::Own(_) => Vec::new(),
            BucketKeeper::Core { unsent, .. } => std::mem::take(unsent),
        }
    }

    /// Returns whether a session of this event loop has waited for it.
    pub fn accept(&mut self, grant: RateGrant, now: Millis) -> bool {
        let waiting = self.waiting.remove(&grant.session);
        let allowance = waiting.and(self.allowances.get_mut(&grant.session));
        allowance.map(|it| it.renew(grant.amount, now)).is_some()
    }

    /// Whether a session of any event loop waits in a line. Only the core knows.
    pub fn is_in_line(&self, session: SessionId) -> bool {
        matches!(&self.keeper, BucketKeeper::Own(lines) if lines.has(session))
    }

    /// How many sessions wait in each namespace. Only the core knows.
    pub fn slowed_sessions(&self) -> BTreeMap<NamespaceId, u64> {
        let mut counts = BTreeMap::new();
        if let BucketKeeper::Own(lines) = &self.keeper {
            for request in lines.waiting() {
                *counts.entry(request.namespace).or_default() += 1;
            }
        }
        counts
    }

    /// Whether a limit has applied to the last message of a session of this event loop.
    fn is_limited(&self, session: SessionId) -> bool {
        self.allowances
            .get(&session)
            .is_some_and(|it| it.is_limited)
    }

    /// The session waits no more. Returns whether it may have input that has waited.
    pub fn exempt(&mut self, session: SessionId) -> bool {
        if self.exempt.contains_key(&session) {
            return false;
        }
        self.exempt.insert(session, None);
        self.leave_line(session) || self.is_limited(session)
    }

    /// The session has ended, or has moved to a worker.
    pub fn forget(&mut self, session: SessionId, topology: &Topology, now: Millis) {
        self.exempt.remove(&session);
        self.end_allowance(session, topology, now);
    }

    fn end_allowance(&mut self, session: SessionId, topology: &Topology, now: Millis) {
        self.leave_line(session);
        let allowance = self.allowances.remove(&session);
        if let Some(mut allowance) = allowance.filter(|it| it.granted != it.used) {
            self.request(allowance.settle(session), topology, now);
        }
    }

    fn leave_line(&mut self, session: SessionId) -> bool {
        if let BucketKeeper::Own(lines) = &mut self.keeper {
            lines.leave(session);
        }
        self.waiting.remove(&session).is_some()
    }

    /// `None` unless a limit applies to the session.
    fn allowance(&mut self, session: SessionId, cx: &Context<'_>) -> Option<&mut Allowance> {
        let allowance = match self.allowances.entry(session) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(free) => {
                let holder = cx.memory_holder(session)?;
                free.insert(Allowance::new(holder.namespace(), Some(holder.user())))
            }
        };
        allowance.follow(cx.topology);
        allowance.is_limited.then_some(allowance)
    }

    #[cold]
    fn messages_left(&mut self, session: SessionId, cx: &Context<'_>) -> u64 {
        let Some(allowance) = self.allowance(session, cx) else {
            return u64::MAX;
        };
        let (left, is_stopped) = (allowance.messages_left(cx.now), allowance.is_stopped);
        let exempt = self.exempt.get_mut(&session);
        let Some(passes) = exempt.filter(|_| left == 0 && !is_stopped) else {
            return left;
        };
        let (BucketKeeper::Own(lines) | BucketKeeper::Core { excess: lines, .. }) = &self.keeper;
        let (own, at) = (&self.allowances[&session], cx.now.plus(DEBT_MS_MAX));
        if *passes.get_or_insert_with(|| lines.are_ready(own.namespace, own.user.as_ref(), at)) {
            u64::MAX
        } else {
            0
        }
    }

    /// Returns the messages of a grant that needs no wait, or else 0.
    #[cold]
    fn ask(&mut self, session: SessionId, cx: &Context<'_>) -> u64 {
        let allowance = self.allowances.get_mut(&session);
        let Some(allowance) = allowance.filter(|_| !self.waiting.contains_key(&session)) else {
            return 0;
        };
        let elapsed_ms = cx.now.since(allowance.granted_at).max(AHEAD_MS / 2);
        let request = RateRequest {
            wanted: (allowance.used.messages * AHEAD_MS / elapsed_ms).max(1),
            ..allowance.settle(session)
        };
        if let Some(grant) = self.keeper.request(request.clone(), cx.topology, cx.now) {
            allowance.renew(grant.amount, cx.now);
            return grant.amount.messages;
        }
        // Its repetitions settle nothing.
        let granted = request.used;
        let repeated = RateRequest { granted, ..request };
        self.waiting.insert(session, repeated);
        0
    }

    #[cold]
    fn count(&mut self, session: SessionId, amount: PublishAmount, cx: &Context<'_>) {
        let Some(allowance) = self.allowance(session, cx) else {
            return;
        };
        let (used, granted) = (&mut allowance.used, allowance.granted);
        used.messages += amount.messages;
        used.bytes += amount.bytes;
        if used.messages > granted.messages || used.bytes > granted.bytes {
            let excess = allowance.settle(session);
            self.request(excess, cx.topology, cx.now);
        }
    }
}

/// Front ends ask from code that only reads its context.
pub type SharedRates = RefCell<PublishRates>;

impl Context<'_> {
    /// Whether the next message may be published now. If not, the session waits in line, and its front end gets
    /// [`Frontend::rate_granted`](crate::frontend::Frontend::rate_granted). Ask only if a message is there.
    #[inline]
    pub fn may_publish(&self, session: SessionId) -> bool {
        self.publishable_messages(session) > 0
    }

    /// Like [`Context::may_publish`], but says how many.
    #[inline]
    pub fn publishable_messages(&self, session: SessionId) -> u64 {
        if !self.topology.has_publish_rates() {
            return u64::MAX;
        }
        let mut rates = self.rates.borrow_mut();
        match rates.messages_left(session, self) {
            0 => rates.ask(session, self),
            left => left,
        }
    }

    /// Whether [`Context::may_publish`] can be false. The session joins no line.
    #[inline]
    pub fn lacks_allowance(&self, session: SessionId) -> bool {
        self.topology.has_publish_rates()
            && self.rates.borrow_mut().messages_left(session, self) == 0
    }

    /// Counts what a session has published, whether or not it has a route. `bytes` include the properties.
    #[inline]
    pub fn count_publish(&self, session: SessionId, messages: usize, bytes: usize) {
        if self.topology.has_publish_rates() {
            let (messages, bytes) = (messages as u64, bytes as u64);
            let amount = PublishAmount { messages, bytes };
            self.rates.borrow_mut().count(session, amount, self);
        }
    }

    /// Whether this namespace or this user has a limit.
    #[inline]
    pub fn has_publish_rate(&self, namespace: NamespaceId, user: Option<&Arc<str>>) -> bool {
        self.topology.has_publish_rates()
            && Party::all(namespace, user).any(|party| party.rate(self.topology).is_limited())
    }

    /// Like [`Context::may_publish`], for a session that has no user, or several. Its next messages count for these.
    #[inline]
    pub fn may_publish_as(
        &self,
        session: SessionId,
        namespace: NamespaceId,
        user: Option<&Arc<str>>,
    ) -> bool {
        if !self.topology.has_publish_rates() {
            return true;
        }
        self.set_publisher(session, namespace, user);
        self.may_publish(session)
    }

    #[cold]
    fn set_publisher(&self, session: SessionId, namespace: NamespaceId, user: Option<&Arc<str>>) {
        let mut rates = self.rates.borrow_mut();
        let known = rates.allowances.get(&session);
        if known.is_none_or(|it| (it.namespace, it.user.as_ref()) != (namespace, user)) {
            rates.end_allowance(session, self.topology, self.now);
            let allowance = Allowance::new(namespace, user);
            rates.allowances.insert(session, allowance);
        }
    }

    /// Must be called when a session without a connection ends.
    pub fn end_publisher(&self, session: SessionId) {
        let mut rates = self.rates.borrow_mut();
        rates.forget(session, self.topology, self.now);
    }
}
