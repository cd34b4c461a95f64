//! What outside backends have decided for each connection, and what they are being asked.
//!
//! A permission that is used in the last quarter of its life is renewed in the background, so a steady publisher
//! never waits. A failed question is no refusal, because a refusal would drop MQTT's messages and tell an application
//! not to try again. An early close would lose the permitted requests behind it, and the client could not log in
//! again.
//!
//! Invariants:
//! - A request is carried out only with decisions that have not expired, or have arrived while it waited. While the
//!   backend gives no answer, the last decision holds for its [grace](RightsDecision::grace_ms).
//! - What is not known is never permitted. No answer is not a refusal either: the request waits, the question is
//!   repeated after growing pauses, and at last the connection is closed.
//! - News, such as an advisory, waits for as long as the backend fails. It holds no input and closes no connection,
//!   unless the login has [lapsed](crate::access::RightsAnswer::Lapsed).
//! - A connection that has used a right to read gets a [review](super::review) when that decision expires. Its
//!   consumers go on while the backend fails, but not beyond the grace of a login that has lapsed.
//! - A connection has at most [`OPEN_MAX`] open questions, a request at most [`QUESTIONS_MAX`], and it waits at most
//!   for the grace, or for [`WAIT_MS`] if that is longer.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use broker::id::{Millis, NamespaceId, SessionId};
use broker::map::IdMap;

use super::known_decision::{DecisionTable, KnownDecision};
use super::wanted_right::WantedRight;
use crate::access::{Access, RightsAnswer, RightsAsker, RightsDecision, RightsQuestion};

/// Why a connection is closed whose request has waited in vain.
pub const UNDECIDED: &str = "the login backend has not answered a question about a permission";
/// Why a connection is closed that needs a decision after its login has lapsed.
pub const LAPSED: &str = "the login backend no longer accepts the credentials of this connection";

/// Questions of one connection that have no answer yet.
const OPEN_MAX: usize = 16;
/// Questions for one request. Further rights count as refused.
const QUESTIONS_MAX: usize = 4096;
/// How long a request waits without a grace, and a question stays open. Askers have a shorter limit of their own.
const WAIT_MS: u64 = 30_000;
/// A request that waits is tried again this often. Each time excuses the heartbeats that were not read.
const RETRY_INTERVAL_MS: u64 = 1_000;
/// A request that is tried again later than this after its answers begins anew.
const RETRY_MS_MAX: u64 = 2_000;
/// How long a request waits for the renewal of a decision that is in its grace.
const RENEWAL_WAIT_MS_MAX: u64 = 5_000;
/// How long a backend counts as failing after a question without an answer.
const FAILING_MS: u64 = 60_000;
/// A review is repeated this long after the first answer to its questions, so that it finds several.
const REVIEW_PAUSE_MS: u64 = 100;

/// The decisions for all connections whose rights are [asked](crate::access::RightsSource::Asked).
#[derive(Default)]
pub struct Decisions(RefCell<DecisionsState>);

#[derive(Default)]
struct DecisionsState {
    sessions: IdMap<SessionId, Box<SessionDecisions>>,
    /// The connections whose input waits, by [`RequestWait::due`].
    deadlines: BTreeSet<(Millis, SessionId)>,
    /// The same for those whose news waits.
    news_deadlines: BTreeSet<(Millis, SessionId)>,
    /// The connections that need a review, by [`ReviewState::due`].
    reviews: BTreeSet<(Millis, SessionId)>,
    /// For looking a right up without an allocation.
    key: Vec<u8>,
    /// The last right that was refused only because no rehearsal had asked for it.
    unrehearsed: Option<RightsQuestion>,
}

struct SessionDecisions {
    /// That of the login for which the decisions hold. An OpenWire client can log in again as another user.
    asker: Arc<dyn RightsAsker>,
    namespace: NamespaceId,
    vhost: Arc<str>,
    client_id: Option<Arc<str>>,
    /// The random bits of the next name that the server chooses.
    name_bits: [u64; 2],
    /// About names, and about keys: many keys must not displace the decision about a queue.
    tables: [DecisionTable; 2],
    open: Vec<OpenQuestion>,
    /// Counts the uses of decisions.
    uses: u64,
    rehearsal: Option<RehearsalState>,
    /// The last rehearsal has taken a right as refused, because the backend has not decided it.
    lacks_answers: bool,
    /// Until then, no request waits for the renewal of a decision that is in its grace. An answer ends that.
    failing_until: Millis,
    /// That of the last answer.
    grace_ms: u64,
    /// The connection is being closed, so nothing waits any more.
    is_abandoned: bool,
    /// A will needs these decisions after the end of the connection.
    outlasts_connection: bool,
    wait: Option<RequestWait>,
    /// It takes the place of `wait` while news is rehearsed.
    news: Option<RequestWait>,
    review: ReviewState,
}

#[derive(Clone, Copy, Default)]
struct ReviewState {
    due: Option<Millis>,
    is_running: bool,
    /// The last review has lacked an answer, so the next one follows that.
    awaits_answers: bool,
    /// The last review has needed a right that the backend will never decide for this login.
    has_lapsed: bool,
}

/// A question without an answer.
struct OpenQuestion {
    key: Box<[u8]>,
    asked: Millis,
    /// It is that of an earlier login.
    is_void: bool,
}

#[derive(Clone, Copy, Default)]
struct RehearsalState {
    /// When the request must be tried again at the latest. `None` if it need not wait.
    due: Option<Millis>,
    keeps: bool,
    /// The checks are for news that the server passes on, not for a request of the client.
    is_for_news: bool,
    /// It has met a question that has just failed, and so asks no further ones.
    is_pausing: bool,
}

#[derive(Clone, Copy)]
struct RequestWait {
    since: Millis,
    end: Millis,
    /// When it is tried again if the answers have not come. No later than `end`.
    due: Millis,
    questions: usize,
    /// It needs a right that the backend will never decide for this login.
    has_lapsed: bool,
    /// When the request was let try again. `None` while the input of the connection is held.
    released: Option<Millis>,
}

/// What becomes of a connection whose wait is due.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WaitEnd {
    TryAgain,
    /// Only news or a will has waited.
    TryNewsAgain,
    /// The rights of its consumers must be checked.
    Review,
    /// With this reason.
    Close(&'static str),
}

/// Who asks, and when.
#[derive(Clone, Copy)]
pub(super) struct Asking<'a> {
    pub session: SessionId,
    pub asker: &'a Arc<dyn RightsAsker>,
    pub access: &'a dyn Access,
    pub namespace: NamespaceId,
    pub now: Millis,
}

impl Decisions {
    /// Prepares a connection for the decisions of one login in one virtual host. Others are forgotten.
    pub(super) fn open(
        &self,
        (session, asker): (SessionId, &Arc<dyn RightsAsker>),
        (namespace, vhost): (NamespaceId, &Arc<str>),
        client_id: Option<&str>,
        entropy: &mut dyn FnMut() -> u64,
    ) {
        let is_same = |own: &mut SessionDecisions| {
            own.namespace == namespace && Arc::ptr_eq(&own.asker, asker)
        };
        if self.with(session, is_same) == Some(true) {
            return;
        }
        let open = self.with(session, |own| std::mem::take(&mut own.open));
        let mut open = open.unwrap_or_default();
        open.iter_mut().for_each(|it| it.is_void = true);
        self.forget(session);
        let own = SessionDecisions {
            asker: Arc::clone(asker),
            namespace,
            vhost: Arc::clone(vhost),
            client_id: client_id.map(Arc::from),
            name_bits: [entropy(), entropy()],
            tables: Default::default(),
            open,
            uses: 0,
            rehearsal: None,
            lacks_answers: false,
            failing_until: Millis(0),
            grace_ms: 0,
            is_abandoned: false,
            outlasts_connection: false,
            wait: None,
            news: None,
            review: ReviewState::default(),
        };
        self.0.borrow_mut().sessions.insert(session, Box::new(own));
    }

    /// What is left of the decision that has admitted a connection to its virtual host. `None` while the connection
    /// waits for the backend.
    pub(super) fn admission(&self, session: SessionId, now: Millis) -> Option<RightsDecision> {
        let state = &mut *self.0.borrow_mut();
        let own = state.sessions.get(&session);
        let own = own.filter(|it| it.open.is_empty() && it.wait.is_none())?;
        WantedRight::Vhost.write_key(&mut state.key);
        let table = &own.tables[WantedRight::Vhost.table()];
        let known = table
            .entries
            .get(&*state.key)
            .filter(|it| it.is_permitted)?;
        let grace_ms = known.kept.since(known.expires.max(now));
        Some(RightsDecision::allow(known.expires.since(now)).with_grace(grace_ms))
    }

    /// Continues an [admission](Decisions::admission) in another event loop.
    pub(super) fn admit(&self, session: SessionId, admission: RightsDecision, now: Millis) {
        let state = &mut *self.0.borrow_mut();
        WantedRight::Vhost.write_key(&mut state.key);
        if let Some(own) = state.sessions.get_mut(&session) {
            own.record(WantedRight::Vhost, &state.key, admission, now);
            let table = &mut own.tables[WantedRight::Vhost.table()];
            table.entry(&state.key).last_use = u64::MAX;
        }
    }

    pub(crate) fn forget(&self, session: SessionId) {
        let state = &mut *self.0.borrow_mut();
        if !state.sessions.is_empty()
            && let Some(own) = state.sessions.remove(&session)
        {
            if let Some(wait) = own.wait {
                state.deadlines.remove(&(wait.due, session));
            }
            if let Some(news) = own.news {
                state.news_deadlines.remove(&(news.due, session));
            }
            move_review(&mut state.reviews, session, own.review.due, None);
        }
    }

    /// The connection is closed. Only decisions that [outlast](Decisions::outlast) it remain.
    pub(crate) fn closed(&self, session: SessionId) {
        if self.with(session, |own| own.outlasts_connection) != Some(true) {
            self.forget(session);
        }
    }

    /// The connection ends, and none of its requests waits any more. Its [kept](Decisions::keep) decisions can be
    /// renewed until [`Decisions::forget`].
    pub(super) fn outlast(&self, session: SessionId) {
        let state = &mut *self.0.borrow_mut();
        let Some(own) = state.sessions.get_mut(&session) else {
            return;
        };
        own.outlasts_connection = true;
        own.tables.iter_mut().for_each(DecisionTable::shrink);
        if let Some(wait) = own.wait.take() {
            state.deadlines.remove(&(wait.due, session));
        }
        if let Some(news) = own.news.take() {
            state.news_deadlines.remove(&(news.due, session));
        }
    }

    /// Whether a question about a known decision is open.
    pub(super) fn is_renewing(&self, session: SessionId) -> bool {
        self.with(session, |own| {
            let is_known = |key: &[u8]| own.tables.iter().any(|it| it.entries.contains_key(key));
            own.open.iter().any(|it| is_known(&it.key))
        }) == Some(true)
    }

    /// Whether the input of a connection must wait for an answer.
    #[inline]
    pub(crate) fn holds(&self, session: SessionId) -> bool {
        let state = self.0.borrow();
        !state.deadlines.is_empty()
            && (state
                .sessions
                .get(&session)
                .and_then(|own| own.wait.as_ref()))
            .is_some_and(|wait| wait.released.is_none())
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        let state = self.0.borrow();
        let firsts = [&state.deadlines, &state.news_deadlines, &state.reviews].map(BTreeSet::first);
        firsts.into_iter().flatten().map(|(at, _)| *at).min()
    }

    /// A connection whose wait is due. Its input is held no longer.
    pub(crate) fn take_overdue(&self, now: Millis) -> Option<(SessionId, WaitEnd)> {
        let state = &mut *self.0.borrow_mut();
        let is_due = |(at, _): &(Millis, SessionId)| *at <= now;
        if state.reviews.first().is_some_and(is_due) {
            let (_, session) = state.reviews.pop_first()?;
            if let Some(own) = state.sessions.get_mut(&session)
                && std::mem::take(&mut own.review).has_lapsed
            {
                own.is_abandoned = true;
                return Some((session, WaitEnd::Close(LAPSED)));
            }
            return Some((session, WaitEnd::Review));
        }
        if !state.deadlines.first().is_some_and(is_due) {
            state.news_deadlines.first().filter(|it| is_due(it))?;
            let (_, session) = state.news_deadlines.pop_first()?;
            if let Some(own) = state.sessions.get_mut(&session)
                && own.news.is_some_and(|news| news.has_lapsed)
            {
                own.is_abandoned = true;
                return Some((session, WaitEnd::Close(LAPSED)));
            }
            return Some((session, WaitEnd::TryNewsAgain));
        }
        let (_, session) = state.deadlines.pop_first()?;
        if let Some(own) = state.sessions.get_mut(&session)
            && let Some(wait) = &mut own.wait
        {
            wait.released = Some(now);
            if wait.end <= wait.due {
                own.is_abandoned = true;
                let reason = if wait.has_lapsed { LAPSED } else { UNDECIDED };
                return Some((session, WaitEnd::Close(reason)));
            }
        }
        Some((session, WaitEnd::TryAgain))
    }

    /// Takes an answer. Returns what the connection can try again, if anything.
    pub(crate) fn answered(
        &self,
        session: SessionId,
        question: &RightsQuestion,
        decision: RightsDecision,
        now: Millis,
    ) -> Option<WaitEnd> {
        let state = &mut *self.0.borrow_mut();
        let own = state.sessions.get_mut(&session)?;
        let right = WantedRight::of(&question.about);
        right.write_key(&mut state.key);
        let place = own.open.iter().position(|it| *it.key == *state.key)?;
        if !own.open.swap_remove(place).is_void {
            own.record(right, &state.key, decision, now);
        }
        if own.review.awaits_answers {
            let before = own.review.due;
            let is_denied = decision.answer == RightsAnswer::Deny;
            let pause_ms = if is_denied { 0 } else { REVIEW_PAUSE_MS };
            own.review.advance_to(now.plus(pause_ms));
            move_review(&mut state.reviews, session, before, own.review.due);
        }
        if !own.open.is_empty() {
            return None;
        }
        let Some(wait) = own.wait.as_mut().filter(|wait| wait.released.is_none()) else {
            let is_awaited = own.news.is_some() || own.outlasts_connection;
            return is_awaited.then_some(WaitEnd::TryNewsAgain);
        };
        wait.released = Some(now);
        state.deadlines.remove(&(wait.due, session));
        Some(WaitEnd::TryAgain)
    }

    /// Runs the checks of a request, and asks for what they lack. Returns whether the request must wait.
    pub(super) fn rehearse(&self, session: SessionId, now: Millis, checks: impl FnOnce()) -> bool {
        self.with(session, |own| {
            // Something else has held the request up since, such as an alarm.
            let is_over = |at: Millis| at.plus(RETRY_MS_MAX) < now;
            own.wait.take_if(|wait| wait.released.is_some_and(is_over));
            if own.wait.is_none() {
                own.tables.iter_mut().for_each(DecisionTable::evict);
            }
            (own.rehearsal, own.lacks_answers) = (Some(RehearsalState::default()), false);
        });
        checks();
        let state = &mut *self.0.borrow_mut();
        let Some(own) = state.sessions.get_mut(&session) else {
            return false;
        };
        let rehearsal = own.rehearsal.take().unwrap_or_default();
        let Some(due) = rehearsal.due else {
            // Another request of the connection may still wait: the answer to its question ends that.
            own.wait.take_if(|wait| wait.released.is_some());
            return false;
        };
        let wait = own.wait.get_or_insert(RequestWait::new(now, own.grace_ms));
        state.deadlines.remove(&(wait.due, session));
        let earlier = wait.released.take().map_or(wait.due, |_| wait.end);
        let latest = wait.end.min(now.plus(RETRY_INTERVAL_MS));
        wait.due = due.min(earlier).min(latest);
        state.deadlines.insert((wait.due, session));
        true
    }

    /// Releases the input of a connection whose backend fails. Returns whether it does.
    pub(super) fn stop_waiting_if_failing(&self, session: SessionId, now: Millis) -> bool {
        let state = &mut *self.0.borrow_mut();
        let Some(own) = state.sessions.get_mut(&session) else {
            return false;
        };
        let is_failing = own.is_failing(now);
        if let Some(wait) = own.wait.take_if(|_| is_failing) {
            state.deadlines.remove(&(wait.due, session));
        }
        is_failing
    }

    /// [`Decisions::rehearse`] for news. Its wait begins anew after each [`WAIT_MS`].
    pub(super) fn rehearse_news(
        &self,
        session: SessionId,
        now: Millis,
        checks: impl FnOnce(),
    ) -> bool {
        let request = self.with(session, |own| {
            let news = own.news.filter(|news| now < news.end);
            if own.wait.is_none() && news.is_none() {
                own.tables.iter_mut().for_each(DecisionTable::evict);
            }
            let rehearsal = RehearsalState {
                is_for_news: true,
                ..RehearsalState::default()
            };
            (own.rehearsal, own.lacks_answers) = (Some(rehearsal), false);
            std::mem::replace(&mut own.wait, news)
        });
        checks();
        let state = &mut *self.0.borrow_mut();
        let Some(own) = state.sessions.get_mut(&session) else {
            return false;
        };
        let wait = std::mem::replace(&mut own.wait, request.flatten());
        let due = own.rehearsal.take().and_then(|it| it.due);
        let news = wait.zip(due).map(|(wait, due)| RequestWait { due, ..wait });
        if let Some(earlier) = std::mem::replace(&mut own.news, news) {
            state.news_deadlines.remove(&(earlier.due, session));
        }
        (state.news_deadlines).extend(news.map(|news| (news.due, session)));
        news.is_some()
    }

    /// Runs the checks of a [review](super::review). They set the time of the next one.
    pub(super) fn review<R>(&self, session: SessionId, checks: impl FnOnce() -> R) -> R {
        let running = ReviewState {
            is_running: true,
            ..ReviewState::default()
        };
        let last = self.with(session, |own| std::mem::replace(&mut own.review, running));
        let due = last.and_then(|it| it.due);
        move_review(&mut self.0.borrow_mut().reviews, session, due, None);
        let result = checks();
        self.with(session, |own| own.review.is_running = false);
        result
    }

    /// The decisions that the rest of the rehearsal finds are kept as long as the connection.
    pub(super) fn keep(&self, session: SessionId) {
        self.with(session, |own| {
            own.rehearsal.iter_mut().for_each(|it| it.keeps = true);
        });
    }

    /// Outside a rehearsal, the last decision counts whatever its age, and is renewed for the next use.
    pub(super) fn permits(&self, asking: Asking<'_>, right: WantedRight<'_>) -> bool {
        let state = &mut *self.0.borrow_mut();
        let own = state.sessions.get_mut(&asking.session);
        let Some(own) = own.filter(|own| own.namespace == asking.namespace) else {
            return false;
        };
        right.write_key(&mut state.key);
        let before = own.review.due;
        let is_permitted = if own.review.is_running {
            !own.review_finds_denied(asking, right, &state.key)
        } else {
            own.permits(asking, right, &state.key, &mut state.unrehearsed)
        };
        move_review(&mut state.reviews, asking.session, before, own.review.due);
        is_permitted
    }

    pub(super) fn lacks_answers(&self, session: SessionId) -> bool {
        self.with(session, |own| own.lacks_answers) == Some(true)
    }

    /// Whether the last decision has permitted a right. Asks nothing.
    pub(super) fn has_permitted(&self, session: SessionId, right: WantedRight<'_>) -> bool {
        let state = &mut *self.0.borrow_mut();
        right.write_key(&mut state.key);
        let own = state.sessions.get(&session);
        let known = own.and_then(|own| own.tables[right.table()].entries.get(&*state.key));
        known.is_some_and(|it| it.is_permitted)
    }

    pub(crate) fn take_unrehearsed(&self) -> Option<RightsQuestion> {
        self.0.borrow_mut().unrehearsed.take()
    }

    /// The questions of all connections that have no answer yet.
    pub(crate) fn open_questions(&self) -> usize {
        let state = self.0.borrow();
        state.sessions.values().map(|own| own.open.len()).sum()
    }

    /// With `next`, the bits are used up.
    pub(super) fn name_bits(
        &self,
        session: SessionId,
        next: Option<&mut dyn FnMut() -> u64>,
    ) -> Option<[u64; 2]> {
        self.with(session, |own| match next {
            Some(entropy) => std::mem::replace(&mut own.name_bits, [entropy(), entropy()]),
            None => own.name_bits,
        })
    }

    fn with<R>(
        &self,
        session: SessionId,
        act: impl FnOnce(&mut SessionDecisions) -> R,
    ) -> Option<R> {
        let mut state = self.0.borrow_mut();
        state.sessions.get_mut(&session).map(|own| act(own))
    }
}

impl SessionDecisions {
    fn permits(
        &mut self,
        asking: Asking<'_>,
        right: WantedRight<'_>,
        key: &[u8],
        unrehearsed: &mut Option<RightsQuestion>,
    ) -> bool {
        let (now, waiting_since) = (asking.now, self.wait.as_ref().map(|wait| wait.since));
        let last_use = self.next_use();
        let mut last = KnownDecision::default();
        if let Some(known) = self.tables[right.table()].entries.get_mut(key) {
            known.last_use = known.last_use.max(last_use);
            if known.is_permitted && right.is_to_read() && !self.review.awaits_answers {
                self.review.advance_to(known.review_due());
            }
            let is_awaited = waiting_since.is_some() && waiting_since <= known.decided;
            if now < known.renewed.min(known.expires) || is_awaited {
                return known.is_permitted;
            }
            last = *known;
        } else if self.rehearsal.is_none() && !self.lacks_answers {
            *unrehearsed = Some(right.question(&self.vhost, None));
        }
        let must_wait = self.rehearsal.is_some() && !self.still_holds(&last, now);
        if must_wait && self.gives_up() {
            if let Some(known) = self.tables[right.table()].entries.get_mut(key) {
                known.withdraw();
            }
            self.lacks_answers = true;
            return false;
        }
        if must_wait {
            let is_for_news = self.rehearsal.is_some_and(|it| it.is_for_news);
            let grace_ms = if is_for_news { 0 } else { self.grace_ms };
            self.wait.get_or_insert(RequestWait::new(now, grace_ms));
        } else if !last.is_permitted && self.wait.is_none() && self.rehearsal.is_none() {
            self.tables[right.table()].evict();
        }
        let may_ask = last.renewed <= now && !self.rehearsal.is_some_and(|it| it.is_pausing);
        if may_ask && self.ask(asking, right, key) {
            // The result has moved `renewed` into the future, so this asks nothing.
            return self.permits(asking, right, key, unrehearsed);
        }
        if must_wait {
            self.wait_for(&last, now);
        }
        last.is_permitted && !must_wait
    }

    /// Asks again if the decision has expired, or was evicted.
    fn review_finds_denied(
        &mut self,
        asking: Asking<'_>,
        right: WantedRight<'_>,
        key: &[u8],
    ) -> bool {
        let (now, last_use) = (asking.now, self.next_use());
        let mut last = KnownDecision::default();
        if let Some(known) = self.tables[right.table()].entries.get_mut(key) {
            known.last_use = known.last_use.max(last_use);
            last = *known;
        }
        if last.has_lapsed && last.kept <= now {
            self.review.has_lapsed = true;
            self.review.advance_to(now);
        } else if now < last.review_due() {
            self.review.advance_to(last.review_due());
        } else if self.ask(asking, right, key) {
            // The result has moved the time of the review into the future, so this asks nothing.
            return self.review_finds_denied(asking, right, key);
        } else {
            self.review.awaits_answers = true;
            self.review.advance_to(now.plus(WAIT_MS));
        }
        last.is_denied()
    }

    fn next_use(&mut self) -> u64 {
        self.uses += 1;
        if self.rehearsal.is_some_and(|it| it.keeps) {
            u64::MAX
        } else {
            self.uses
        }
    }

    /// Whether a request may use a decision without a new answer.
    fn still_holds(&mut self, last: &KnownDecision, now: Millis) -> bool {
        if now < last.expires || last.kept <= now {
            return now < last.expires;
        }
        self.is_failing(now) || now < last.renewed
    }

    /// Whether the last question has failed, or the backend has been silent for [`RENEWAL_WAIT_MS_MAX`].
    fn is_failing(&mut self, now: Millis) -> bool {
        let is_silent = |it: &OpenQuestion| it.asked.plus(RENEWAL_WAIT_MS_MAX) <= now;
        let has_waited = |it: &RequestWait| it.since.plus(RENEWAL_WAIT_MS_MAX) <= now;
        if self.open.iter().any(is_silent) || self.wait.as_ref().is_some_and(has_waited) {
            self.failing_until = now.plus(FAILING_MS);
        }
        now < self.failing_until
    }

    /// Whether a rehearsal takes a right without an answer as refused.
    fn gives_up(&self) -> bool {
        self.is_abandoned || self.wait.is_some_and(|it| it.questions >= QUESTIONS_MAX)
    }

    /// Notes when the request that lacks this decision is tried again.
    fn wait_for(&mut self, last: &KnownDecision, now: Millis) {
        let (Some(wait), Some(rehearsal)) = (&mut self.wait, &mut self.rehearsal) else {
            return;
        };
        // News can wait for a whole outage, so it repeats only one question.
        rehearsal.is_pausing |= now < last.renewed || rehearsal.is_for_news && last.has_failed();
        let due = if now < last.renewed && last.has_lapsed {
            wait.has_lapsed = true;
            if !rehearsal.is_for_news {
                wait.end = wait.end.min(now);
            }
            now
        } else if now < last.renewed {
            last.renewed
        } else if now < last.kept {
            wait.since.plus(RENEWAL_WAIT_MS_MAX)
        } else {
            wait.end
        };
        rehearsal.due = Some(rehearsal.due.map_or(due, |other| other.min(due)));
    }

    /// Returns whether the result has come at once.
    fn ask(&mut self, asking: Asking<'_>, right: WantedRight<'_>, key: &[u8]) -> bool {
        // An asker that has lost a question must not block its place for ever.
        self.open.retain(|it| asking.now < it.asked.plus(WAIT_MS));
        if self.open.len() == OPEN_MAX || self.open.iter().any(|it| *it.key == *key) {
            return false;
        }
        if let (Some(wait), Some(_)) = (&mut self.wait, self.rehearsal) {
            wait.questions += 1;
        }
        let question = right.question(&self.vhost, self.client_id.clone());
        let Some(decision) = asking.access.ask(asking.session, asking.asker, question) else {
            self.open.push(OpenQuestion {
                key: key.into(),
                asked: asking.now,
                is_void: false,
            });
            return false;
        };
        self.record(right, key, decision, asking.now);
        true
    }

    fn record(
        &mut self,
        right: WantedRight<'_>,
        key: &[u8],
        decision: RightsDecision,
        now: Millis,
    ) {
        if decision.is_answer() {
            (self.failing_until, self.grace_ms) = (now, decision.grace_ms);
        } else {
            self.failing_until = now.plus(FAILING_MS);
            // The repetitions of a long outage must not add up to a refusal.
            if let Some(wait) = &mut self.wait {
                wait.questions = wait.questions.saturating_sub(1);
            }
        }
        let last_use = self.next_use();
        let known = self.tables[right.table()].entry(key);
        known.last_use = known.last_use.max(last_use);
        known.record(decision, now);
    }
}

impl ReviewState {
    fn advance_to(&mut self, at: Millis) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }
}

/// Keeps the index of reviews in step with the [`ReviewState::due`] of a connection.
fn move_review(
    reviews: &mut BTreeSet<(Millis, SessionId)>,
    session: SessionId,
    before: Option<Millis>,
    after: Option<Millis>,
) {
    if before != after {
        if let Some(at) = before {
            reviews.remove(&(at, session));
        }
        reviews.extend(after.map(|at| (at, session)));
    }
}

impl RequestWait {
    fn new(since: Millis, grace_ms: u64) -> RequestWait {
        let end = since.plus(grace_ms.max(WAIT_MS));
        RequestWait {
            since,
            end,
            due: end,
            questions: 0,
            has_lapsed: false,
            released: Some(since),
        }
    }
}
