//! Tables that all users share.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SharedTableRow {
    pub name: String,
    /// What the numbers count.
    pub unit: String,
    /// Stored entries may exceed the limit.
    pub used: usize,
    pub limit: usize,
    /// What entries are counted for: `user`, `group` or `vhost`.
    pub counted_by: String,
    /// The one that holds most, and how much.
    pub holder: Option<String>,
    pub held: usize,
    /// The 100 that hold most, in this order.
    pub holders: Vec<TableHolderRow>,
    /// Whether `troika table free` removes the entries of a user.
    pub can_be_freed: bool,
    /// What that command does, or else what makes room. In English.
    pub remedy: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TableHolderRow {
    /// Empty for the broker itself, and for entries whose user was not stored.
    pub name: String,
    pub held: usize,
    /// How much more it may take.
    pub room: usize,
}

/// What the removal of a user's entries from a table has done, or would do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FreedTable {
    pub table: String,
    pub user: String,
    pub unit: String,
    /// Before and after. What a connection holds ends when it is closed.
    pub held: usize,
    pub left: usize,
    /// What is done to the entries, in English.
    pub effect: String,
}
