//! Prepared XA transactions.

use serde::{Deserialize, Serialize};

/// An XA transaction that is prepared, and waits for the decision of its transaction manager.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TransactionRow {
    /// `format:global id:branch qualifier`, the last two in hexadecimal digits. Outside the default virtual host of
    /// JMS clients, `@` and a number for the virtual host follow.
    pub xid: String,
    #[serde(default)]
    pub vhost: String,
    /// Who has prepared it.
    pub user: String,
    pub prepared_ms: u64,
    pub age_s: u64,
    /// Messages that a commit makes visible.
    pub sends: u64,
    /// Messages that a commit removes.
    pub acknowledgements: u64,
    /// The first 16 queues of these messages.
    pub queues: Vec<String>,
}
