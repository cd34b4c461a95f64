//! The sessions that one node knows, and the rule by which it takes over those of another. It reads no clock.
//!
//! A session only moves forward: it is used later, gets a newer access token, or ends. So copies may arrive in any
//! order and more than once, and all nodes reach the same state. An ended session is remembered without its secrets,
//! so that an older copy cannot revive it.
//!
//! Times are milliseconds since the start of this node. A copy has the time that is left, so clocks may differ.

use std::collections::HashMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use server::system::fair_queue::displaced;

use super::{SessionLogin, SessionProof};
use crate::sign_on::SignedOn;

const IDLE_MS_MAX: u64 = 3_600_000;
/// A use is passed on only if it prolongs the session by this much.
const USE_STEP_MS: u64 = 60_000;
/// If there are more, the user with the most loses the one that was unused for longest.
const SESSIONS_MAX: usize = 1024;
/// Ended sessions that are remembered. The same rule applies.
const ENDED_MAX: usize = 4096;
/// Of one [`SessionTable::changes_after`]. A session with an access token can have tens of KB.
pub(super) const COPIES_MAX: usize = 128;

pub(super) struct SessionTable {
    /// By the id in the cookie.
    entries: HashMap<String, SessionEntry>,
    /// The number of the last change.
    changes: u64,
    age_ms_max: u64,
}

struct SessionEntry {
    session: ConsoleSession,
    /// The number of its last change.
    changed: u64,
    /// Its `idle_end_ms` at that change.
    told_idle_end_ms: u64,
    /// Held during a renewal, because a refresh token may be used only once.
    renewal: Arc<tokio::sync::Mutex<()>>,
}

/// Must not be printed.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ConsoleSession {
    pub login: SessionLogin,
    pub signed_on: Option<SignedOn>,
    pub is_ended: bool,
    /// When it ends, whether or not it is used.
    pub end_ms: u64,
    /// When it ends unless it is used.
    idle_end_ms: u64,
}

/// A session for another node. Its times count from the moment at which it was made.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SessionCopy {
    pub id: String,
    session: ConsoleSession,
}

impl ConsoleSession {
    fn is_kept(&self, now: u64) -> bool {
        now < self.end_ms && (self.is_ended || now < self.idle_end_ms)
    }

    fn end(&mut self) {
        self.is_ended = true;
        self.signed_on = None;
        self.login.proof = SessionProof::by_hash(String::new());
    }

    /// Returns whether `other` has added anything.
    fn merge(&mut self, other: ConsoleSession) -> bool {
        if self.is_ended {
            return false;
        } else if other.is_ended {
            self.end();
            return true;
        }
        // Without the step, the time that copies spend on the way would prolong a session for ever.
        let is_used_later = other.idle_end_ms >= self.idle_end_ms.saturating_add(USE_STEP_MS);
        if is_used_later {
            self.idle_end_ms = other.idle_end_ms;
        }
        let revision = |it: &ConsoleSession| it.signed_on.as_ref().map(SignedOn::revision);
        let is_renewed = revision(&other) > revision(self);
        if is_renewed {
            (self.login, self.signed_on) = (other.login, other.signed_on);
        }
        is_used_later || is_renewed
    }
}

impl SessionTable {
    pub fn new(age_ms_max: u64) -> SessionTable {
        SessionTable {
            entries: HashMap::new(),
            changes: 0,
            age_ms_max,
        }
    }

    /// Also one that has ended.
    pub fn get(&self, id: &str, now: u64) -> Option<&ConsoleSession> {
        let entry = self.entries.get(id)?;
        Some(&entry.session).filter(|session| session.is_kept(now))
    }

    pub fn is_empty(&self, now: u64) -> bool {
        !self.entries.values().any(|it| it.session.is_kept(now))
    }

    /// The open sessions that no outside backend has proved, with their ids.
    pub fn stored_logins(&self, now: u64) -> Vec<(String, SessionLogin)> {
        let sessions = self.entries.iter().map(|(id, it)| (id, &it.session));
        let open = sessions.filter(|(_, it)| it.is_kept(now) && !it.is_ended);
        let stored = open.filter(|(_, it)| it.login.authorization().is_none());
        stored
            .map(|(id, it)| (id.clone(), it.login.clone()))
            .collect()
    }

    /// Whether a new session would replace another.
    pub fn is_full(&self, now: u64) -> bool {
        let sessions = self.entries.values().map(|entry| &entry.session);
        sessions
            .filter(|it| it.is_kept(now) && !it.is_ended)
            .count()
            >= SESSIONS_MAX
    }

    pub fn open(&mut self, id: &str, login: SessionLogin, signed_on: Option<SignedOn>, now: u64) {
        let session = ConsoleSession {
            login,
            signed_on,
            is_ended: false,
            end_ms: self.age_ms_max,
            idle_end_ms: IDLE_MS_MAX,
        };
        let id = id.to_owned();
        self.merge([SessionCopy { id, session }], now);
    }

    /// A request has used the session.
    pub fn touch(&mut self, id: &str, now: u64) {
        if let Some(entry) = self.entries.get_mut(id) {
            entry.session.idle_end_ms = now + IDLE_MS_MAX;
            if entry.session.idle_end_ms >= entry.told_idle_end_ms + USE_STEP_MS {
                self.note_change(id);
            }
        }
    }

    pub fn end(&mut self, id: &str, now: u64) {
        if let Some(entry) = self.entries.get_mut(id) {
            entry.session.end();
            self.note_change(id);
            self.trim(now);
        }
    }

    /// Stores the result of a renewal, unless the session has ended meanwhile.
    pub fn renew(&mut self, id: &str, signed_on: SignedOn) {
        if let Some(entry) = self.entries.get_mut(id).filter(|it| !it.session.is_ended) {
            entry.session.login.proof = signed_on.proof();
            entry.session.signed_on = Some(signed_on);
            self.note_change(id);
        }
    }

    pub fn renewal_lock(&self, id: &str) -> Option<Arc<tokio::sync::Mutex<()>>> {
        self.entries.get(id).map(|entry| Arc::clone(&entry.renewal))
    }

    pub fn copy(&self, id: &str, now: u64) -> Option<SessionCopy> {
        let mut session = self.get(id, now)?.clone();
        session.end_ms -= now;
        session.idle_end_ms = session.idle_end_ms.saturating_sub(now);
        let id = id.to_owned();
        Some(SessionCopy { id, session })
    }

    /// The first [`COPIES_MAX`] sessions that have changed after the change `last`, and the `last` for the next call.
    pub fn changes_after(&self, last: u64, now: u64) -> (Vec<SessionCopy>, u64) {
        let all = self.entries.iter();
        let changed = all.filter(|(_, it)| it.changed > last && it.session.is_kept(now));
        let mut changed = Vec::from_iter(changed.map(|(id, it)| (it.changed, id)));
        changed.sort_unstable();
        let last = changed
            .get(COPIES_MAX)
            .map_or(self.changes, |(next, _)| next - 1);
        let first = changed.iter().take(COPIES_MAX);
        (
            first.filter_map(|(_, id)| self.copy(id, now)).collect(),
            last,
        )
    }

    pub fn merge(&mut self, copies: impl IntoIterator<Item = SessionCopy>, now: u64) {
        let before = self.changes;
        for SessionCopy { id, mut session } in copies {
            session.end_ms = now.saturating_add(session.end_ms.min(self.age_ms_max));
            session.idle_end_ms = now + session.idle_end_ms.min(IDLE_MS_MAX);
            let known = self
                .entries
                .get_mut(&id)
                .filter(|it| it.session.is_kept(now));
            let is_news = match known {
                Some(entry) => entry.session.merge(session),
                None => {
                    let entry = SessionEntry {
                        session,
                        changed: 0,
                        told_idle_end_ms: 0,
                        renewal: Arc::default(),
                    };
                    self.entries.insert(id.clone(), entry);
                    true
                }
            };
            if is_news {
                self.note_change(&id);
            }
        }
        if self.changes != before {
            self.trim(now);
        }
    }

    fn note_change(&mut self, id: &str) {
        if let Some(entry) = self.entries.get_mut(id) {
            self.changes += 1;
            (entry.changed, entry.told_idle_end_ms) = (self.changes, entry.session.idle_end_ms);
        }
    }

    /// A displaced session ends, so the other nodes do not bring it back.
    fn trim(&mut self, now: u64) {
        self.entries.retain(|_, entry| entry.session.is_kept(now));
        while let Some(id) = self.surplus(|session| !session.is_ended, SESSIONS_MAX) {
            self.entries
                .entry(id.clone())
                .and_modify(|it| it.session.end());
            self.note_change(&id);
        }
        while let Some(id) = self.surplus(|session| session.is_ended, ENDED_MAX) {
            self.entries.remove(&id);
        }
    }

    /// The session that gives way, if more than `count_max` are of this kind.
    fn surplus(&self, is_of_kind: fn(&ConsoleSession) -> bool, count_max: usize) -> Option<String> {
        let all = self
            .entries
            .iter()
            .filter(|(_, it)| is_of_kind(&it.session));
        if all.clone().count() <= count_max {
            return None;
        }
        let age = |it: &SessionEntry| (it.session.idle_end_ms, it.changed);
        displaced(all.map(|(id, it)| (&it.session.login.user, 1, age(it), id))).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const DAY: u64 = 1440 * MINUTE;

    fn open(table: &mut SessionTable, id: &str, user: &str, now: u64) {
        let login = SessionLogin {
            user: user.into(),
            proof: SessionProof::by_header("Basic secret".into()),
            token: format!("token of {id}"),
        };
        table.open(id, login, None, now);
    }

    fn is_open(table: &SessionTable, id: &str, now: u64) -> bool {
        table.get(id, now).is_some_and(|it| !it.is_ended)
    }

    /// Each table has the time of its own clock. Returns the last change.
    fn pass(
        (from, then): (&SessionTable, u64),
        (to, now): (&mut SessionTable, u64),
        mut last: u64,
    ) -> u64 {
        loop {
            let copies;
            (copies, last) = from.changes_after(last, then);
            if copies.is_empty() {
                return last;
            }
            let sent = serde_json::to_vec(&copies).unwrap();
            to.merge(
                serde_json::from_slice::<Vec<SessionCopy>>(&sent).unwrap(),
                now,
            );
        }
    }

    #[test]
    fn a_session_in_use_ends_at_the_configured_age_whatever_the_clocks_say() {
        let [mut a, mut b] = [5 * MINUTE, DAY].map(SessionTable::new);
        open(&mut a, "s", "ann", DAY);
        pass((&a, DAY + MINUTE), (&mut b, 0), 0);
        a.touch("s", DAY + 4 * MINUTE);
        assert!(is_open(&a, "s", DAY + 5 * MINUTE - 1) && !is_open(&a, "s", DAY + 5 * MINUTE));
        assert!(is_open(&b, "s", 4 * MINUTE - 1) && !is_open(&b, "s", 4 * MINUTE));
    }

    #[test]
    fn a_use_at_one_node_prolongs_the_session_at_another_and_passing_it_around_does_not() {
        let [mut a, mut b] = [u64::MAX; 2].map(SessionTable::new);
        open(&mut a, "s", "ann", 0);
        let mut of_a = pass((&a, 0), (&mut b, 0), 0);
        a.touch("s", 50 * MINUTE);
        assert!(!is_open(&b, "s", 70 * MINUTE));
        let mut of_b = 0;
        for now in (70 * MINUTE..109 * MINUTE).step_by(2000) {
            of_a = pass((&a, now), (&mut b, now + 1000), of_a);
            of_b = pass((&b, now + 1000), (&mut a, now + 2000), of_b);
        }
        for table in [a, b] {
            assert!(is_open(&table, "s", 109 * MINUTE) && !is_open(&table, "s", 111 * MINUTE));
        }
    }

    #[test]
    fn an_ended_session_has_no_secret_and_no_older_copy_revives_it() {
        let [mut a, mut absent, mut new] = [DAY; 3].map(SessionTable::new);
        open(&mut a, "s", "ann", 0);
        pass((&a, 0), (&mut absent, 0), 0);
        a.end("s", 0);
        assert!(
            !serde_json::to_string(&a.copy("s", 0))
                .unwrap()
                .contains("secret")
        );
        for now in [50 * MINUTE, 100 * MINUTE] {
            absent.touch("s", now);
        }
        let now = 100 * MINUTE;
        pass((&a, now), (&mut new, now), 0);
        for table in [&mut a, &mut new] {
            pass((&absent, now), (table, now), 0);
            assert!(!is_open(table, "s", now));
        }
        assert!(is_open(&absent, "s", now));
        pass((&new, now), (&mut absent, now), 0);
        assert!(!is_open(&absent, "s", now));
    }

    #[test]
    fn a_user_ends_no_session_of_another_at_any_node() {
        let [mut a, mut b] = [DAY; 2].map(SessionTable::new);
        open(&mut a, "kept", "ann", 0);
        for number in 0..SESSIONS_MAX + 5 {
            open(&mut a, &number.to_string(), "bob", 1);
        }
        pass((&a, 1), (&mut b, 1), 0);
        for table in [a, b] {
            assert!(
                is_open(&table, "kept", 1) && !is_open(&table, "5", 1) && is_open(&table, "6", 1)
            );
            let open = table.entries.keys().filter(|id| is_open(&table, id, 1));
            assert_eq!(open.count(), SESSIONS_MAX);
        }
    }

    #[test]
    fn many_logouts_of_one_user_do_not_displace_that_of_another() {
        let mut table = SessionTable::new(DAY);
        open(&mut table, "s", "ann", 0);
        table.end("s", 0);
        let mut ended = table.copy("s", 0).unwrap();
        ended.session.login.user = "bob".into();
        let copies = (0..ENDED_MAX + 5).map(|number| SessionCopy {
            id: number.to_string(),
            ..ended.clone()
        });
        table.merge(copies, 1);
        assert!(table.get("s", 1).is_some_and(|it| it.is_ended));
        assert_eq!(table.entries.len(), ENDED_MAX);
    }
}
