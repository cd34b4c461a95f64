//! What outside backends have decided for each connection, and what they are being asked.
//!
//! Invariants:
//! - A request is carried out only with decisions that have not expired, or have arrived while it waited.
//! - What is not known is refused.
//! - A connection has at most [`OPEN_MAX`] open questions, a request at most [`QUESTIONS_MAX`], and it waits at most
//!   [`WAIT_MS_MAX`].

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use broker::id::{Millis, NamespaceId, SessionId};
use broker::map::IdMap;

use crate::access::{
    Access, Action, AskedRight, RightsAnswer, RightsAsker, RightsDecision, RightsQuestion,
};

/// Questions of one connection that have no answer yet.
const OPEN_MAX: usize = 16;
/// Questions for one request. Further rights count as refused.
const QUESTIONS_MAX: usize = 4096;
/// How long a request waits. Askers have a shorter limit of their own.
const WAIT_MS_MAX: u64 = 30_000;
/// A request that is tried again later than this after its answers begins anew.
const RETRY_MS_MAX: u64 = 2_000;
/// Also how long a failure counts as a refusal.
const TTL_MS_MIN: u64 = 1_000;
/// The size of the decisions that a connection keeps about names, and the same about keys. It can be exceeded by
/// those of one request.
const TABLE_BYTES_MAX: usize = 128 << 10;
/// What a decision needs besides its names.
const ENTRY_BYTES: usize = 64;

/// A right without the copies of an [`AskedRight`].
#[derive(Clone, Copy)]
pub(super) enum WantedRight<'a> {
    Vhost,
    Queue(Action, &'a str),
    Exchange(Action, &'a str),
    Topic(Action, &'a str, &'a str),
}

/// The decisions for all connections whose rights are [asked](crate::access::RightsSource::Asked).
#[derive(Default)]
pub struct Decisions(RefCell<DecisionsState>);

#[derive(Default)]
struct DecisionsState {
    sessions: IdMap<SessionId, Box<SessionDecisions>>,
    /// The connections whose input waits, by the end of their patience.
    deadlines: BTreeSet<(Millis, SessionId)>,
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
    wait: Option<RequestWait>,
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
    is_incomplete: bool,
    keeps: bool,
}

struct RequestWait {
    since: Millis,
    questions: usize,
    /// When the request was let try again. `None` while the input of the connection is held.
    released: Option<Millis>,
}

#[derive(Default)]
struct DecisionTable {
    entries: HashMap<Box<[u8]>, KnownDecision>,
    bytes: usize,
}

struct KnownDecision {
    is_permitted: bool,
    has_failed: bool,
    decided: Millis,
    /// From then on, a use asks again without waiting.
    renewed: Millis,
    expires: Millis,
    /// [`u64::MAX`] if it is never evicted.
    last_use: u64,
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
            wait: None,
        };
        self.0.borrow_mut().sessions.insert(session, Box::new(own));
    }

    pub(crate) fn forget(&self, session: SessionId) {
        let state = &mut *self.0.borrow_mut();
        if !state.sessions.is_empty()
            && let Some(wait) = state.sessions.remove(&session).and_then(|own| own.wait)
        {
            state.deadlines.remove(&(wait.end(), session));
        }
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
        self.0.borrow().deadlines.first().map(|(at, _)| *at)
    }

    /// A connection that has waited too long. Its next rehearsal passes, and what is unknown is refused.
    pub(crate) fn take_overdue(&self, now: Millis) -> Option<SessionId> {
        let state = &mut *self.0.borrow_mut();
        state.deadlines.first().filter(|(at, _)| *at <= now)?;
        let (_, session) = state.deadlines.pop_first()?;
        if let Some(wait) = (state.sessions.get_mut(&session)).and_then(|own| own.wait.as_mut()) {
            wait.released = Some(now);
        }
        Some(session)
    }

    /// Takes an answer. Returns whether the connection can try its request again.
    pub(crate) fn answered(
        &self,
        session: SessionId,
        question: &RightsQuestion,
        decision: RightsDecision,
        now: Millis,
    ) -> bool {
        let state = &mut *self.0.borrow_mut();
        let Some(own) = state.sessions.get_mut(&session) else {
            return false;
        };
        let right = WantedRight::of(&question.about);
        right.write_key(&mut state.key);
        let Some(place) = own.open.iter().position(|it| *it.key == *state.key) else {
            return false;
        };
        if !own.open.swap_remove(place).is_void {
            own.record(right, &state.key, decision, now);
        }
        let wait = own.wait.as_mut().filter(|wait| wait.released.is_none());
        let Some(wait) = wait.filter(|_| own.open.is_empty()) else {
            return false;
        };
        wait.released = Some(now);
        state.deadlines.remove(&(wait.end(), session));
        true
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
        let must_wait = own.rehearsal.take().is_some_and(|it| it.is_incomplete);
        if must_wait {
            let wait = own.wait.get_or_insert(RequestWait::new(now));
            wait.released = None;
            state.deadlines.insert((wait.end(), session));
        } else {
            // Another request of the connection may still wait: the answer to its question ends that.
            own.wait.take_if(|wait| wait.released.is_some());
        }
        must_wait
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
        own.permits(asking, right, &state.key, &mut state.unrehearsed)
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
        let keeps = self.rehearsal.is_some_and(|it| it.keeps);
        self.uses += 1;
        let known = self.tables[right.table()].entries.get_mut(key);
        let (mut is_permitted, mut is_valid) = (false, false);
        if let Some(known) = known {
            known.last_use = known.last_use.max(if keeps { u64::MAX } else { self.uses });
            let is_awaited = waiting_since.is_some_and(|since| since <= known.decided);
            if now < known.renewed || is_awaited {
                self.lacks_answers |= known.has_failed && self.rehearsal.is_some();
                return known.is_permitted;
            }
            (is_permitted, is_valid) = (known.is_permitted, now < known.expires);
        } else if self.rehearsal.is_none() && !self.lacks_answers {
            *unrehearsed = Some(right.question(&self.vhost, None));
        }
        if self.rehearsal.is_none() || is_valid {
            if !is_permitted && self.wait.is_none() && self.rehearsal.is_none() {
                self.tables[right.table()].evict();
            }
            return self.ask(asking, right, key).unwrap_or(is_permitted);
        }
        if (self.wait.as_ref()).is_some_and(|it| it.questions >= QUESTIONS_MAX || it.end() <= now) {
            if let Some(known) = self.tables[right.table()].entries.get_mut(key) {
                known.is_permitted = false;
            }
            self.lacks_answers = true;
            return false;
        }
        self.wait.get_or_insert(RequestWait::new(now));
        let answer = self.ask(asking, right, key);
        if let (None, Some(rehearsal)) = (answer, &mut self.rehearsal) {
            rehearsal.is_incomplete = true;
        }
        answer.unwrap_or(false)
    }

    /// Returns the answer if it is given at once.
    fn ask(&mut self, asking: Asking<'_>, right: WantedRight<'_>, key: &[u8]) -> Option<bool> {
        // An asker that has lost a question must not block its place for ever.
        self.open
            .retain(|it| asking.now < it.asked.plus(WAIT_MS_MAX));
        if self.open.len() == OPEN_MAX || self.open.iter().any(|it| *it.key == *key) {
            return None;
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
            return None;
        };
        Some(self.record(right, key, decision, asking.now))
    }

    /// Returns whether the right is permitted from now on.
    fn record(
        &mut self,
        right: WantedRight<'_>,
        key: &[u8],
        decision: RightsDecision,
        now: Millis,
    ) -> bool {
        let table = &mut self.tables[right.table()];
        let (known, has_failed) = (
            table.entries.get_mut(key),
            decision.answer == RightsAnswer::Failed,
        );
        let last_use = match known {
            Some(known) if has_failed && now < known.expires => {
                known.renewed = known.expires.min(now.plus(TTL_MS_MIN));
                return known.is_permitted;
            }
            Some(known) => known.last_use,
            None => {
                table.bytes += ENTRY_BYTES + key.len();
                self.uses
            }
        };
        let is_permitted = decision.answer == RightsAnswer::Allow;
        let ttl_ms = decision.ttl_ms.clamp(TTL_MS_MIN, u32::MAX.into());
        let keeps = self.rehearsal.is_some_and(|it| it.keeps);
        self.lacks_answers |= has_failed && self.rehearsal.is_some();
        let known = KnownDecision {
            is_permitted,
            has_failed,
            decided: now,
            renewed: now.plus(if is_permitted { ttl_ms / 4 * 3 } else { ttl_ms }),
            expires: now.plus(ttl_ms),
            last_use: if keeps { u64::MAX } else { last_use },
        };
        table.entries.insert(key.into(), known);
        is_permitted
    }
}

impl RequestWait {
    fn new(since: Millis) -> RequestWait {
        RequestWait {
            since,
            questions: 0,
            released: Some(since),
        }
    }

    fn end(&self) -> Millis {
        self.since.plus(WAIT_MS_MAX)
    }
}

impl DecisionTable {
    /// Removes the half that was used longest ago, if the table is full.
    #[inline]
    fn evict(&mut self) {
        if self.bytes <= TABLE_BYTES_MAX {
            return;
        }
        let mut uses = Vec::from_iter(self.entries.values().map(|it| it.last_use));
        let middle = uses.len() / 2;
        let (_, median, _) = uses.select_nth_unstable(middle);
        let newest_evicted = (*median).min(u64::MAX - 1);
        self.entries.retain(|_, it| it.last_use > newest_evicted);
        self.bytes = self.entries.keys().map(|key| ENTRY_BYTES + key.len()).sum();
    }
}

impl<'a> WantedRight<'a> {
    fn of(asked: &'a AskedRight) -> WantedRight<'a> {
        match asked {
            AskedRight::Vhost => WantedRight::Vhost,
            AskedRight::Queue { name, action } => WantedRight::Queue(*action, name),
            AskedRight::Exchange { name, action } => WantedRight::Exchange(*action, name),
            AskedRight::Topic {
                exchange,
                key,
                action,
            } => WantedRight::Topic(*action, exchange, key),
        }
    }

    pub fn question(self, vhost: &Arc<str>, client_id: Option<Arc<str>>) -> RightsQuestion {
        let about = match self {
            WantedRight::Vhost => AskedRight::Vhost,
            WantedRight::Queue(action, name) => AskedRight::Queue {
                name: name.into(),
                action,
            },
            WantedRight::Exchange(action, name) => AskedRight::Exchange {
                name: name.into(),
                action,
            },
            WantedRight::Topic(action, exchange, key) => AskedRight::Topic {
                exchange: exchange.into(),
                key: key.into(),
                action,
            },
        };
        RightsQuestion {
            vhost: Arc::clone(vhost),
            client_id,
            about,
        }
    }

    fn table(self) -> usize {
        usize::from(matches!(self, WantedRight::Topic(..)))
    }

    fn write_key(self, out: &mut Vec<u8>) {
        /// No text has this byte.
        const SEPARATOR: u8 = 0xff;
        let (kind, action, name, key) = match self {
            WantedRight::Vhost => (0, Action::Read, "", ""),
            WantedRight::Queue(action, name) => (1, action, name, ""),
            WantedRight::Exchange(action, name) => (2, action, name, ""),
            WantedRight::Topic(action, exchange, key) => (3, action, exchange, key),
        };
        out.clear();
        out.extend([kind, action as u8]);
        out.extend_from_slice(name.as_bytes());
        out.push(SEPARATOR);
        out.extend_from_slice(key.as_bytes());
    }
}
