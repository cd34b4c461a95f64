//! Keys for the tables that all virtual hosts share and that clients address by name: groups, locks and client ids.
//!
//! One table for all has one limit, one sweep and one [writer](crate::soft_state), however many virtual hosts there
//! are. In the listener's virtual host the key is the name, so that it costs nothing and stored records keep their
//! names. Elsewhere it is `/ID/NAME`. No legal name has a slash; one that begins with it gets `//` in front.

use std::borrow::Cow;
use std::ops::Deref;

use broker::id::NamespaceId;

#[derive(Clone, Copy, Debug, Default)]
pub struct VhostKeys {
    /// The virtual host of the listener.
    pub usual: NamespaceId,
}

/// A name in a virtual host.
#[derive(Debug)]
pub struct VhostKey<'n>(Cow<'n, str>);

impl VhostKeys {
    #[inline]
    pub fn key<'n>(self, namespace: NamespaceId, name: &'n str) -> VhostKey<'n> {
        VhostKey(match (namespace == self.usual, name.starts_with('/')) {
            (true, false) => name.into(),
            (true, true) => format!("//{name}").into(),
            (false, _) => format!("/{}/{name}", namespace.0).into(),
        })
    }

    /// The virtual host and the name in the text of a key.
    pub fn split(self, key: &str) -> (NamespaceId, &str) {
        match key.strip_prefix('/').and_then(|rest| rest.split_once('/')) {
            Some((id, name)) => (id.parse().map_or(self.usual, NamespaceId), name),
            None => (self.usual, key),
        }
    }

    /// The entries of one virtual host, by name.
    pub fn only<'t, T>(
        self,
        namespace: NamespaceId,
        entries: impl Iterator<Item = (&'t str, T)>,
    ) -> impl Iterator<Item = (&'t str, T)> {
        entries.filter_map(move |(key, entry)| {
            let (own, name) = self.split(key);
            (own == namespace).then_some((name, entry))
        })
    }
}

impl Deref for VhostKey<'_> {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_has_the_key_of_another_virtual_host() {
        let keys = VhostKeys::default();
        for namespace in [keys.usual, NamespaceId(7)] {
            for name in ["orders", "/7/orders", "//orders", "/", ""] {
                assert_eq!(keys.split(&keys.key(namespace, name)), (namespace, name));
            }
        }
    }
}
