//! Who may log in, and how passwords are checked.

pub mod access;
pub mod lockouts;
pub mod login_throttle;
pub mod password_checker;
pub mod password_proofs;
pub(crate) mod pending_logins;
pub(crate) mod proof_exchange;
pub mod remote_logins;
