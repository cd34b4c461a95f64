//! The keys for which there is no setting, with the reasons, and those that RocketMQ does not have.

use std::sync::LazyLock;

use crate::foreign::KeyOutcome::{self, Omitted, WithoutEffect};
use crate::foreign::catalog::NameCatalog;
use crate::spelling;

static KNOWN: LazyLock<NameCatalog> =
    LazyLock::new(|| NameCatalog::parse(include_str!("fields.txt")));

static OF_PROXY: LazyLock<NameCatalog> =
    LazyLock::new(|| NameCatalog::parse(include_str!("proxy_fields.txt")));

/// A suggestion is at most this many bytes longer or shorter.
const LENGTH_DIFFERENCE_MAX: usize = 4;

pub(super) fn is_known(key: &str) -> bool {
    KNOWN.contains(key)
}

/// For a key that RocketMQ has, and that the server of this file does not translate.
pub(super) fn outcome(key: &str, value: &str) -> KeyOutcome {
    let listed = KNOWN.outcome(key, value);
    listed.unwrap_or_else(|| {
        WithoutEffect("as in RocketMQ, only a broker's file has this key".into())
    })
}

/// For a key of `rmq-proxy.json` that no code translates. The proxy also reads the broker's keys for access there.
pub fn proxy_key_outcome(key: &str, value: &str) -> KeyOutcome {
    match (
        OF_PROXY.outcome(key, value),
        OF_PROXY.contains(key) || is_known(key),
    ) {
        (Some(listed), _) => listed,
        (None, true) => Omitted("the broker's settings apply; write it into its file".into()),
        (None, false) => Omitted("RocketMQ has no such key".into()),
    }
}

/// The key that was most likely meant by one that RocketMQ does not have.
pub(super) fn suggestion(key: &str) -> Option<&'static str> {
    let first = key.bytes().next()?.to_ascii_lowercase();
    let candidates = KNOWN.names().filter(|known| {
        known.as_bytes()[0] == first && known.len().abs_diff(key.len()) <= LENGTH_DIFFERENCE_MAX
    });
    let plain = key.replace(['_', '-', '.'], "");
    let same = candidates
        .clone()
        .find(|it| it.eq_ignore_ascii_case(&plain));
    same.or_else(|| spelling::closest(key, candidates))
}
