//! The connections that must get [`Signal::RightsChanged`](super::Signal::RightsChanged).
//!
//! A change notes only its user, so it costs the same for any number of connections.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use broker::id::SessionId;

pub(super) type ConnectionsByUser = BTreeSet<(Arc<str>, SessionId)>;

#[derive(Default)]
pub(super) struct UnreviewedConnections {
    single: BTreeSet<SessionId>,
    /// The users whose connections all need a review, in the order of their changes, and the same as a set.
    line: VecDeque<Arc<str>>,
    in_line: BTreeSet<Arc<str>>,
    /// The last reviewed connection of the user who has its turn. A further change puts that user in line again.
    current: Option<(Arc<str>, SessionId)>,
}

impl UnreviewedConnections {
    pub fn is_empty(&self) -> bool {
        self.single.is_empty() && self.line.is_empty() && self.current.is_none()
    }

    pub fn add_connection(&mut self, session: SessionId) {
        self.single.insert(session);
    }

    pub fn add_user(&mut self, user: &Arc<str>, all: &ConnectionsByUser) {
        if first_of(user, all).is_some() && self.in_line.insert(Arc::clone(user)) {
            self.line.push_back(Arc::clone(user));
        }
    }

    pub fn take_next(&mut self, all: &ConnectionsByUser) -> Option<SessionId> {
        let following = self.current.take().and_then(|last| {
            let mut later = all.range((Bound::Excluded(&last), Bound::Unbounded));
            later.next().filter(|(user, _)| *user == last.0).cloned()
        });
        self.current = following;
        while self.current.is_none()
            && let Some(user) = self.line.pop_front()
        {
            self.in_line.remove(&user);
            self.current = first_of(&user, all).map(|session| (user, session));
        }
        let of_user = self.current.as_ref().map(|(_, session)| *session);
        of_user.or_else(|| self.single.pop_first())
    }
}

fn first_of(user: &Arc<str>, all: &ConnectionsByUser) -> Option<SessionId> {
    let (found, session) = all.range((Arc::clone(user), SessionId(0))..).next()?;
    (found == user).then_some(*session)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_who_keeps_changing_holds_up_neither_its_later_connections_nor_other_users() {
        let [ann, bob, cat] = ["ann", "bob", "cat"].map(Arc::<str>::from);
        let all = [(&ann, 1), (&ann, 2), (&bob, 3), (&cat, 4)];
        let all = ConnectionsByUser::from(all.map(|(user, id)| (Arc::clone(user), SessionId(id))));
        let mut unreviewed = UnreviewedConnections::default();
        unreviewed.add_user(&"absent".into(), &all);
        assert!(unreviewed.is_empty());
        unreviewed.add_user(&ann, &all);
        unreviewed.add_user(&cat, &all);
        let mut taken = Vec::new();
        for _ in 0..3 {
            taken.extend(unreviewed.take_next(&all));
            unreviewed.add_user(&ann, &all);
        }
        taken.extend(std::iter::from_fn(|| unreviewed.take_next(&all)));
        assert_eq!(taken, [1, 2, 4, 1, 2].map(SessionId));
        assert!(unreviewed.is_empty());
    }
}
