//! The name of a prepared XA branch in the log says its virtual host: `XID@ID`, with the id of the namespace. A branch
//! of the default virtual host of JMS clients has only its Xid.

use std::sync::Arc;

use broker::id::NamespaceId;

/// `namespace` is `None` for the default virtual host.
pub fn stored_name(xid: Arc<str>, namespace: Option<NamespaceId>) -> Arc<str> {
    match namespace {
        Some(NamespaceId(id)) => format!("{xid}@{id}").into(),
        None => xid,
    }
}

/// The arguments of [`stored_name`].
pub fn parts(name: &str) -> (&str, Option<NamespaceId>) {
    match name.split_once('@') {
        Some((xid, id)) => (xid, id.parse().ok().map(NamespaceId)),
        None => (name, None),
    }
}
