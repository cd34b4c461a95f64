//! The connections of one front end, and the indexes that find those which need a signal.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use broker::id::SessionId;
use broker::map::IdMap;
use broker::topology::FullNamespaces;

use super::evictions::Eviction;
use super::unreviewed::{ConnectionsByUser, UnreviewedConnections};
use super::{Connection, ShellState};
use crate::clock::SteadyTime;
use crate::frontend::Context;

/// A connection stays until its socket is closed and it does not [linger](Connection::lingers).
pub struct Shell<C> {
    pub state: ShellState,
    slots: IdMap<SessionId, Box<Slot<C>>>,
    pub(super) indexes: Indexes,
}

struct Slot<C> {
    connection: C,
    entries: Entries,
    is_socket_closed: bool,
}

#[derive(Default)]
pub(super) struct Indexes {
    pub timers: BTreeSet<(SteadyTime, SessionId)>,
    pub users: ConnectionsByUser,
    /// Connections with something to do when the batch ends.
    pub unfinished: VecDeque<SessionId>,
    /// Connections that wait for the end of the alarms.
    pub blocked: BTreeSet<SessionId>,
    pub unreviewed: UnreviewedConnections,
    /// Connections that have lost their rights, and are not closed yet.
    pub evicted: BTreeMap<SessionId, Eviction>,
}

/// What the indexes contain about one connection.
#[derive(Default)]
struct Entries {
    timer: Option<SteadyTime>,
    user: Option<Arc<str>>,
    is_unfinished: bool,
}

impl<C> Default for Shell<C> {
    fn default() -> Shell<C> {
        Shell {
            state: ShellState::default(),
            slots: IdMap::default(),
            indexes: Indexes::default(),
        }
    }
}

impl<C: Connection> Shell<C> {
    pub fn insert(&mut self, session: SessionId, connection: C) {
        let mut slot = Box::new(Slot {
            connection,
            entries: Entries::default(),
            is_socket_closed: false,
        });
        self.indexes.update(session, &mut slot, &self.state);
        self.slots.insert(session, slot);
    }

    /// Takes a connection without consumers out, and does not end it.
    /// `None` if it is unknown, or if a signal is due for it.
    pub fn remove(&mut self, session: SessionId) -> Option<C> {
        let (indexes, slot) = (&mut self.indexes, self.slots.get(&session)?);
        if slot.entries.is_unfinished || indexes.evicted.contains_key(&session) {
            return None;
        }
        let mut slot = self.slots.remove(&session)?;
        indexes.remove(session, &mut slot.entries);
        Some(slot.connection)
    }

    /// Runs `work` on a connection in its namespace, and updates the indexes. `None` if the connection is gone.
    #[inline]
    pub fn with<'c, T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'c>,
        work: impl FnOnce(&mut C, &mut ShellState, &mut Context<'c>) -> T,
    ) -> Option<T> {
        let slot = &mut **self.slots.get_mut(&session)?;
        let outer = std::mem::replace(&mut cx.session, session);
        let done = work(slot.enter(cx), &mut self.state, cx);
        cx.session = outer;
        if !self.indexes.update(session, slot, &self.state) {
            self.slots.remove(&session);
        }
        Some(done)
    }

    /// Like [`Shell::with`], but takes the connection out of the shell meanwhile, so that it can use the others.
    #[inline]
    pub fn with_others<'c, T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'c>,
        work: impl FnOnce(&mut C, &mut Shell<C>, &mut Context<'c>) -> T,
    ) -> Option<T> {
        let mut slot = self.slots.remove(&session)?;
        let outer = std::mem::replace(&mut cx.session, session);
        let done = work(slot.enter(cx), self, cx);
        cx.session = outer;
        if self.indexes.update(session, &mut slot, &self.state) {
            self.slots.insert(session, slot);
        }
        Some(done)
    }

    pub fn get(&self, session: SessionId) -> Option<&C> {
        self.slots.get(&session).map(|slot| &slot.connection)
    }

    /// Only for a change that does not show in [`Connection`]: the indexes are not updated.
    pub fn get_mut(&mut self, session: SessionId) -> Option<&mut C> {
        Some(&mut self.slots.get_mut(&session)?.connection)
    }

    /// All connections, in no particular order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &C> {
        self.slots.values().map(|slot| &slot.connection)
    }

    /// Walks all connections. The result is sorted, because the order of their effects is visible.
    pub fn sessions(&self, is_wanted: impl Fn(&C) -> bool) -> Vec<SessionId> {
        let wanted = self.slots.iter().filter(|it| is_wanted(&it.1.connection));
        let mut sessions = Vec::from_iter(wanted.map(|(session, _)| *session));
        sessions.sort_unstable();
        sessions
    }

    /// The wanted connections of one user, sorted.
    pub fn of_user(&self, user: &str, is_wanted: impl Fn(&C) -> bool) -> Vec<SessionId> {
        let all = (Arc::from(user), SessionId(0))..=(Arc::from(user), SessionId(u64::MAX));
        let sessions = self.indexes.users.range(all).map(|(_, session)| *session);
        Vec::from_iter(sessions.filter(|it| self.get(*it).is_some_and(&is_wanted)))
    }

    pub(super) fn socket_closed(&mut self, session: SessionId) {
        if let Some(slot) = self.slots.get_mut(&session) {
            slot.is_socket_closed = true;
        }
    }

    /// Removes the first entry of the list. `None` if its connection is gone.
    #[inline]
    pub(super) fn take_unfinished(&mut self) -> Option<SessionId> {
        let session = self.indexes.unfinished.pop_front()?;
        self.slots.get_mut(&session)?.entries.is_unfinished = false;
        Some(session)
    }
}

impl<C: Connection> Slot<C> {
    #[inline]
    fn enter(&mut self, cx: &mut Context<'_>) -> &mut C {
        if let Some(namespace) = self.connection.namespace() {
            cx.names = cx.topology.scope(namespace);
        }
        &mut self.connection
    }
}

impl Indexes {
    #[cold]
    fn remove(&mut self, id: SessionId, entries: &mut Entries) {
        replace(&mut self.timers, id, &mut entries.timer, None);
        replace(&mut self.users, id, &mut entries.user, None);
        self.blocked.remove(&id);
    }

    /// Returns whether the connection stays.
    #[inline(always)]
    fn update(
        &mut self,
        id: SessionId,
        slot: &mut Slot<impl Connection>,
        state: &ShellState,
    ) -> bool {
        let (connection, entries) = (&slot.connection, &mut slot.entries);
        if slot.is_socket_closed && !connection.lingers() {
            self.remove(id, entries);
            return false;
        }
        let (timer, user) = (connection.timer(), connection.user());
        if timer != entries.timer {
            replace(&mut self.timers, id, &mut entries.timer, timer);
        }
        // Addresses are cheaper to compare than texts.
        if user.map(|it| it.as_ptr()) != entries.user.as_ref().map(|it| it.as_ptr()) {
            replace(&mut self.users, id, &mut entries.user, user.cloned());
        }
        if !entries.is_unfinished && connection.has_work() {
            entries.is_unfinished = true;
            self.unfinished.push_back(id);
        }
        let is_full = |full: &FullNamespaces| {
            state.has_blocked_publishers
                || connection.namespace().is_none_or(|id| full.contains(&id))
        };
        if (state.alarms.any() || state.full.as_ref().is_some_and(is_full))
            && connection.is_blocked()
        {
            self.blocked.insert(id);
        }
        true
    }
}

/// Replaces the key under which an index has a connection.
#[cold]
fn replace<K: Ord + Clone>(
    index: &mut BTreeSet<(K, SessionId)>,
    session: SessionId,
    entry: &mut Option<K>,
    key: Option<K>,
) {
    if let Some(old) = std::mem::replace(entry, key.clone()) {
        index.remove(&(old, session));
    }
    index.extend(key.map(|key| (key, session)));
}

#[cfg(test)]
mod tests {
    use broker::id::NamespaceId;

    use super::*;
    use crate::client_memory::BufferedBytes;
    use crate::report::ConsumerReport;

    struct Client {
        user: Arc<str>,
        timer: u64,
        lingers: bool,
    }

    impl Connection for Client {
        fn namespace(&self) -> Option<NamespaceId> {
            None
        }

        fn user(&self) -> Option<&Arc<str>> {
            Some(&self.user)
        }

        fn timer(&self) -> Option<SteadyTime> {
            Some(SteadyTime(self.timer))
        }

        fn has_work(&self) -> bool {
            true
        }

        fn is_blocked(&self) -> bool {
            true
        }

        fn lingers(&self) -> bool {
            self.lingers
        }

        fn buffered_bytes(&self) -> BufferedBytes {
            BufferedBytes::default()
        }

        fn state_bytes(&self) -> usize {
            0
        }

        fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> {
            std::iter::empty()
        }
    }

    const SESSION: SessionId = SessionId(1);

    /// Returns whether the connection stays.
    fn change(shell: &mut Shell<Client>, work: impl FnOnce(&mut Client)) -> bool {
        let slot = shell.slots.get_mut(&SESSION).unwrap();
        work(&mut slot.connection);
        shell.indexes.update(SESSION, slot, &shell.state)
    }

    #[test]
    fn the_indexes_follow_a_connection_and_end_with_it() {
        let mut shell = Shell::default();
        shell.insert(
            SESSION,
            Client {
                user: "ann".into(),
                timer: 5,
                lingers: true,
            },
        );
        assert_eq!(shell.of_user("ann", |_| true), [SESSION]);
        assert!(shell.indexes.blocked.is_empty());

        shell.state.alarms.disk = true;
        change(&mut shell, |it| (it.user, it.timer) = ("anne".into(), 9));
        assert!(shell.of_user("ann", |_| true).is_empty());
        assert_eq!(shell.of_user("anne", |_| true), [SESSION]);
        assert_eq!(shell.indexes.timers, [(SteadyTime(9), SESSION)].into());
        assert_eq!(shell.indexes.blocked, [SESSION].into());
        assert_eq!(shell.indexes.unfinished, [SESSION]);

        shell.socket_closed(SESSION);
        assert!(change(&mut shell, |_| ()));
        assert!(!change(&mut shell, |it| it.lingers = false));
        let left = &shell.indexes;
        assert!(left.timers.is_empty() && left.users.is_empty() && left.blocked.is_empty());
    }
}
