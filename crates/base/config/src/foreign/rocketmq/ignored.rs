//! The keys for which there is no setting, with the reasons, and those that RocketMQ does not have.

use std::sync::LazyLock;

use super::access::APACHE_PACKAGE;
use super::tls;
use crate::foreign::KeyOutcome::{self, Omitted, Refused, WithoutEffect};
use crate::foreign::catalog::NameCatalog;
use crate::spelling;

static KNOWN: LazyLock<NameCatalog> =
    LazyLock::new(|| NameCatalog::parse(include_str!("fields.txt")));

static OF_PROXY: LazyLock<NameCatalog> =
    LazyLock::new(|| NameCatalog::parse(include_str!("proxy_fields.txt")));

/// These keys restrict access, although their names do not sound like it.
const RESTRICTING_KEYS: [&str; 3] = ["bindAddress", "enableAllTopicList", "enableTopicList"];

pub(super) const UNKNOWN_SAFEGUARD: &str =
    "RocketMQ has no such key, and it may concern security; correct or remove it";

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

/// Whether a key that RocketMQ does not have may be meant to restrict access, or to demand encryption.
pub(super) fn may_be_safeguard(key: &str) -> bool {
    static SAFEGUARDS: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let names = KNOWN.names().chain(OF_PROXY.names());
        names.filter(|name| is_safeguard(name)).collect()
    });
    is_safeguard(key) || spelling::mistyped(key, &SAFEGUARDS).is_some()
}

fn is_safeguard(name: &str) -> bool {
    spelling::may_be_safeguard(name) || RESTRICTING_KEYS.contains(&name)
}

/// The key that fastjson reads for this spelling in `rmq-proxy.json`.
pub(super) fn proxy_key(written: &str) -> &str {
    let (form, mut names) = (
        spelling::plain(written),
        OF_PROXY.names().chain(KNOWN.names()),
    );
    let found = names.find(|name| spelling::plain(name) == form);
    found.unwrap_or(written)
}

/// For a key of `rmq-proxy.json` that no code translates. The proxy also reads the broker's keys for access there.
pub fn proxy_key_outcome(key: &str, value: &str) -> KeyOutcome {
    let is_class =
        key.starts_with("auth") && (key.ends_with("Provider") || key.ends_with("Strategy"));
    if let Some(listed) = OF_PROXY.outcome(key, value) {
        listed
    } else if !OF_PROXY.contains(key) && !is_known(key) {
        match may_be_safeguard(key) {
            true => Refused(UNKNOWN_SAFEGUARD.into()),
            false => Omitted("RocketMQ has no such key".into()),
        }
    } else if is_class && !["", "null"].contains(&value) && !value.starts_with(APACHE_PACKAGE) {
        Refused("Troika loads no Java class, and this one decides about access; give the brokers' users the same \
                 rights, and remove the key".into())
    } else if tls::demands_more(key, value) {
        Refused("the proxy does not read it here; write it as an option -D in JAVA_OPT_EXT".into())
    } else {
        Omitted("the broker's settings apply; write it into its file".into())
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
