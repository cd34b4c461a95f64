//! Counts each limit that a client meets, so that nothing is refused in silence.
//!
//! ```text
//! broker, front ends,   ──note──▶ LimitsMet ──┬─ take_news ─▶ the log, at a limited rate
//! listeners, HTTP                             └─ report ────▶ metrics, status, console
//! ```
//!
//! A [`Limit`] is declared where it is checked. All snapshots of the topology share one record, which any thread may
//! use. Nothing that the broker decides depends on it.
//!
//! The errors of protocols, HTTP and bridges carry their limit, and the place that sends an error counts it. A table
//! that forgets its oldest entry counts that only if a client may still need the entry.
//!
//! # Caveats
//!
//! The record reads no clock: a note gets its time from the next [`LimitsMet::take_news`]. A limit has no counter until
//! it is first met.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::id::{Millis, NamespaceId, SessionId};

/// The least time between two log lines about one limit, user and namespace.
pub const QUIET_MS: u64 = 60_000;
/// The users that are told apart for one limit in [`QUIET_MS`]. Further ones share the last entry.
const PARTIES_MAX: usize = 8;
const SUBJECT_CHARS_MAX: usize = 255;

/// A bound on something that a client controls.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limit {
    /// What is limited, such as "channels of a connection". It is the label of the metric.
    pub name: &'static str,
    /// The key that raises it. `None` for a fixed limit.
    pub key: Option<&'static str>,
}

impl Limit {
    /// The [account](crate::memory) has refused a request, or closed a connection.
    pub const MEMORY: Limit = Limit::set_by("share of the memory", "limits.memory_bytes");
    pub const COPIES: Limit = Limit::fixed("MB or 256 copies of a message");
    pub const PARTITION_BODY: Limit = Limit::fixed("bytes of a body for a topic");
    pub const NAME: Limit = Limit::fixed("bytes of a name or key");
    pub const SELECTOR: Limit = Limit::fixed("size of a selector");
    pub const PATTERN: Limit = Limit::fixed("size of a pattern");
    pub const STORED_BYTES: Limit =
        Limit::set_by("stored bytes of a virtual host", "max-stored-bytes");

    pub const fn fixed(name: &'static str) -> Limit {
        Limit { name, key: None }
    }

    pub const fn set_by(name: &'static str, key: &'static str) -> Limit {
        Limit {
            name,
            key: Some(key),
        }
    }
}

/// Why a request is refused, before it is known which error of its protocol says so.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RefusalReason {
    pub text: String,
    pub limit: Option<Limit>,
}

impl Limit {
    pub fn reason(self, text: impl Into<String>) -> RefusalReason {
        RefusalReason {
            text: text.into(),
            limit: Some(self),
        }
    }
}

impl<T: Into<String>> From<T> for RefusalReason {
    fn from(text: T) -> RefusalReason {
        RefusalReason {
            text: text.into(),
            limit: None,
        }
    }
}

/// Who has met a limit, as far as that is known.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LimitedParty {
    pub session: Option<SessionId>,
    /// The id of the user.
    pub user: Option<Arc<str>>,
    pub namespace: Option<NamespaceId>,
    /// The name of a queue, or the address of a client without a session.
    pub subject: Option<String>,
}

impl LimitedParty {
    pub fn user(id: &str) -> LimitedParty {
        LimitedParty {
            user: Some(id.into()),
            ..LimitedParty::default()
        }
    }

    pub fn in_namespace(id: NamespaceId) -> LimitedParty {
        LimitedParty {
            namespace: Some(id),
            ..LimitedParty::default()
        }
    }

    /// Only a [subject](LimitedParty::subject) is known.
    pub fn named(subject: impl ToString) -> LimitedParty {
        LimitedParty::default().about(&subject.to_string())
    }

    pub fn about(self, subject: &str) -> LimitedParty {
        let subject = Some(subject.chars().take(SUBJECT_CHARS_MAX).collect());
        LimitedParty { subject, ..self }
    }
}

/// How often a limit was met, and by whom last.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MetLimit {
    pub limit: Limit,
    pub times: u64,
    pub party: LimitedParty,
    /// `None`: just now.
    pub at: Option<Millis>,
}

/// A clone shares the record.
#[derive(Clone, Debug, Default)]
pub struct LimitsMet(Arc<LimitRecords>);

#[derive(Debug, Default)]
struct LimitRecords {
    by_name: Mutex<BTreeMap<&'static str, LimitRecord>>,
    /// The time from which [`LimitsMet::take_news`] has work.
    due: AtomicU64,
}

#[derive(Debug)]
struct LimitRecord {
    total: MetLimit,
    parties: Vec<PartyRecord>,
}

#[derive(Debug, Default)]
struct PartyRecord {
    party: LimitedParty,
    unlogged: u64,
    quiet_until: Millis,
}

impl LimitsMet {
    #[cold]
    pub fn note(&self, limit: Limit, party: LimitedParty) {
        self.note_times(limit, party, 1);
    }

    #[cold]
    pub fn note_times(&self, limit: Limit, party: LimitedParty, times: u64) {
        let mut records = self.lock();
        let record = records.entry(limit.name).or_insert_with(|| LimitRecord {
            total: MetLimit {
                limit,
                times: 0,
                party: LimitedParty::default(),
                at: None,
            },
            parties: Vec::new(),
        });
        let parties = &mut record.parties;
        let is_same =
            |it: &PartyRecord| it.party.user == party.user && it.party.namespace == party.namespace;
        let at = parties.iter().position(is_same).unwrap_or_else(|| {
            if parties.len() < PARTIES_MAX {
                parties.push(PartyRecord::default());
            }
            parties.len() - 1
        });
        parties[at].unlogged += times;
        parties[at].party.clone_from(&party);
        record.total = MetLimit {
            limit,
            times: record.total.times + times,
            party,
            at: None,
        };
        self.0.due.store(0, Ordering::Relaxed);
    }

    #[inline]
    pub fn has_news(&self, now: Millis) -> bool {
        self.0.due.load(Ordering::Relaxed) <= now.0
    }

    /// The lines that are due for the log. Each counts the times since the last line about its limit and party.
    pub fn take_news(&self, now: Millis) -> Vec<MetLimit> {
        let (mut records, mut news, mut due) = (self.lock(), Vec::new(), u64::MAX);
        for LimitRecord { total, parties } in records.values_mut() {
            total.at.get_or_insert(now);
            parties.retain(|it| it.unlogged > 0 || now < it.quiet_until);
            for it in parties {
                if it.quiet_until <= now {
                    it.quiet_until = now.plus(QUIET_MS);
                    let (times, party) = (std::mem::take(&mut it.unlogged), it.party.clone());
                    news.push(MetLimit {
                        times,
                        party,
                        ..*total
                    });
                }
                due = due.min(it.quiet_until.0);
            }
        }
        self.0.due.store(due, Ordering::Relaxed);
        news
    }

    /// All limits that were met, sorted by name.
    pub fn report(&self) -> Vec<MetLimit> {
        self.lock().values().map(|it| it.total.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, LimitRecord>> {
        self.0
            .by_name
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(met: &LimitsMet, now: u64) -> Vec<String> {
        let line = |it: MetLimit| format!("{} {}", it.party.user.unwrap(), it.times);
        met.take_news(Millis(now)).into_iter().map(line).collect()
    }

    #[test]
    fn a_frequent_user_gets_one_line_a_minute_and_hides_no_other() {
        let met = LimitsMet::default();
        met.note(Limit::MEMORY, LimitedParty::user("ann"));
        assert_eq!(lines(&met, 0), ["ann 1"]);
        for user in ["ann", "bob", "ann"] {
            met.note(Limit::MEMORY, LimitedParty::user(user));
        }
        assert_eq!(lines(&met, 5), ["bob 1"]);
        assert!(!met.has_news(Millis(QUIET_MS - 1)) && met.has_news(Millis(QUIET_MS)));
        assert_eq!(lines(&met, QUIET_MS), ["ann 2"]);
        assert!(lines(&met, 2 * QUIET_MS).is_empty());
        let total = &met.report()[0];
        assert_eq!((total.times, total.at), (4, Some(Millis(5))));
    }

    #[test]
    fn many_users_are_all_counted_in_few_lines() {
        let met = LimitsMet::default();
        let mut count = 0;
        for user in 0..100 {
            met.note(Limit::MEMORY, LimitedParty::user(&user.to_string()));
            count += lines(&met, user).len();
        }
        assert_eq!((count, met.report()[0].times), (PARTIES_MAX, 100));
    }
}
