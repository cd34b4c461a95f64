//! RocketMQ starts with a value that it cannot parse, such as one with a comment behind it. A number or a role keeps
//! its default, and a switch is off.

use notations::properties::PropertyLine;

use super::promises::{ConfPromise, promise};
use super::tls;

pub(super) const NO_CHOICE: &str = "it must be true or false";
pub(super) const NO_NUMBER: &str = "it must be a whole number";
pub(super) const NO_ROLE: &str = "it must be ASYNC_MASTER, SYNC_MASTER or SLAVE";
pub(super) const NO_NAME: &str = "it must be one name, without blanks";
/// Without these keys, clients may do more.
const RESTRICTIONS: [&str; 4] = [
    "aclEnable",
    "authenticationEnabled",
    "authorizationEnabled",
    "brokerPermission",
];

/// The value for a line that was refused for the reason `why`, and a sentence about it. An empty value stands for the
/// default. `None` if the line stays refused: its value can be parsed, or may be meant to restrict access.
pub(super) fn replacement(line: &PropertyLine, why: &str) -> Option<(String, &'static str)> {
    let (key, value) = (line.key.as_str(), line.value.as_str());
    let meant = value.split('#').next().unwrap_or_default().trim();
    let asks_nothing = promise(key, meant) == Some(Ok(ConfPromise::Nothing));
    if tls::is_key(key) || (RESTRICTIONS.contains(&key) && !asks_nothing) {
        return None;
    }
    let is_number = value.parse::<i64>().is_ok();
    let (used, how) = if why.starts_with(NO_CHOICE) {
        ("false", "as in RocketMQ, it counts as false")
    } else if why.starts_with(NO_ROLE) {
        ("ASYNC_MASTER", "as in RocketMQ, it counts as ASYNC_MASTER")
    } else if why.starts_with(NO_NUMBER) && !is_number {
        ("", "as in RocketMQ, the default applies")
    } else if why.starts_with(NO_NAME) {
        (
            meant,
            "the name ends before the comment, which RocketMQ makes a part of it",
        )
    } else {
        return None;
    };
    (used != value).then(|| (used.into(), how))
}
