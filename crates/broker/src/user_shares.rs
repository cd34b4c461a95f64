//! Shares of something that all users draw on, such as a table with a limit.
//!
//! A user may hold as much as stays free. The whole is twice the largest share: the first user can
//! take one half, the next one half of the rest. So no user can take everything, and nothing has to be
//! taken back.

use std::collections::BTreeMap;
use std::sync::Arc;

/// Whether a user who holds `held` of `total` may take `amount` more.
pub fn has_room((held, total): (usize, usize), amount: usize, share_max: usize) -> bool {
    amount == 0 || (held + amount) + (total + amount) <= 2 * share_max
}

/// How much each user holds. Users who hold nothing need no memory.
#[derive(Debug, Default)]
pub struct UserShares {
    held: BTreeMap<Arc<str>, usize>,
    total: usize,
}

impl UserShares {
    pub fn held_by(&self, user: &str) -> usize {
        self.held.get(user).copied().unwrap_or(0)
    }

    /// Whether the user may take `amount` more. A single user can hold `share_max`.
    pub fn has_room(&self, user: &str, amount: usize, share_max: usize) -> bool {
        has_room((self.held_by(user), self.total), amount, share_max)
    }

    pub fn take(&mut self, user: &Arc<str>, amount: usize) {
        *self.held.entry(Arc::clone(user)).or_default() += amount;
        self.total += amount;
    }

    /// Returns an amount that this user has taken.
    pub fn release(&mut self, user: &str, amount: usize) {
        let held = self.held.get_mut(user).expect("the user has taken it");
        *held -= amount;
        if *held == 0 {
            self.held.remove(user);
        }
        self.total -= amount;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_leaves_half_of_what_is_free() {
        let mut shares = UserShares::default();
        let mut take_all = |user: &str| {
            while shares.has_room(user, 1, 100) {
                shares.take(&user.into(), 1);
            }
            shares.held_by(user)
        };
        let held = ["ann", "bob", "cid", "ann"].map(&mut take_all);
        assert_eq!(held, [100, 50, 25, 100]);
        shares.release("ann", 100);
        assert!(shares.has_room("bob", 37, 100) && !shares.has_room("bob", 38, 100));
        assert_eq!((shares.held.len(), shares.total), (2, 75));
    }
}
