//! Apache's access control, mapped to users and permissions: ACL 1.0 ([`account`]) and ACL 2.0
//! ([`user`], [`policy`]).
//!
//! - A user's password is its secret key. It is never returned.
//! - The entries of both versions are the access rules of the user's permission in the front end's
//!   namespace. The patterns of the permission decide where no rule matches.
//! - A super user has the tag `administrator`, and a rule that allows everything while it has the tag.
//! - Requests ([`requests`]) wait for their turn ([`changes`]), because each reads what it changes. A slave
//!   passes them to its master ([`relay`]).
//! - The white address of an account is a tag of its user, and the global white list is a reserved parameter. With
//!   the switches of ACL 2.0, they decide what a request must prove ([`exemption`]).
//!
//! Caveats: entries for `Cluster:` are refused. A request that changes both a user and its permission is two log
//! entries, the user first.

mod account;
mod changes;
pub(crate) mod exemption;
mod policy;
mod relay;
mod requests;
mod team;
mod user;

pub(super) use changes::{ACL_SESSION, AclChanges};
pub(super) use relay::MasterRelay;
pub(crate) use requests::access_control;
pub(super) use requests::refused_change;
