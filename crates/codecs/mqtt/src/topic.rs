//! Topic names and topic filters (sections 4.7 and 4.8).

use crate::reason::{MqttMalformed, malformed, require};

const SHARED_PREFIX: &str = "$share/";

/// A topic is not empty \[MQTT-4.7.3-1\], and has neither a wildcard \[MQTT-4.7.0-1\] nor U+0000.
#[inline]
pub fn check_topic(topic: &str) -> Result<(), MqttMalformed> {
    require(!topic.is_empty(), malformed("a topic is empty"))?;
    let is_reserved = |byte| (byte == b'+') | (byte == b'#') | (byte == 0);
    let has_reserved = topic
        .bytes()
        .fold(false, |found, it| found | is_reserved(it));
    require(!has_reserved, malformed("a topic contains +, # or U+0000"))
}

/// A wildcard is a whole level, and `#` the last \[MQTT-4.7.1-1, MQTT-4.7.1-2\]. A shared subscription has a name
/// without wildcards, and a filter \[MQTT-4.8.2-1, MQTT-4.8.2-2\].
pub fn check_filter(filter: &str) -> Result<(), MqttMalformed> {
    require(
        !filter.contains('\0'),
        malformed("a filter contains U+0000"),
    )?;
    let (group, pattern) = split_shared(filter);
    require(
        group.is_none_or(|name| !name.is_empty() && !name.contains(['+', '#'])),
        malformed("the name of a shared subscription is empty or contains a wildcard"),
    )?;
    require(!pattern.is_empty(), malformed("a filter is empty"))?;
    let mut levels = pattern.split('/').peekable();
    while let Some(level) = levels.next() {
        match level {
            "+" => {}
            "#" => require(
                levels.peek().is_none(),
                malformed("# is not the last level of a filter"),
            )?,
            _ => require(
                !level.contains(['+', '#']),
                malformed("a wildcard is not a whole level of a filter"),
            )?,
        }
    }
    Ok(())
}

/// The name of a shared subscription, if the filter is one, and the filter that topics must match.
pub fn split_shared(filter: &str) -> (Option<&str>, &str) {
    match filter.strip_prefix(SHARED_PREFIX) {
        None => (None, filter),
        Some(rest) => {
            let (group, pattern) = rest.split_once('/').unwrap_or((rest, ""));
            (Some(group), pattern)
        }
    }
}

/// Whether a topic matches a checked filter that is not shared.
#[inline]
pub fn filter_matches(filter: &str, topic: &str) -> bool {
    levels_match(filter, topic, |byte| byte == b'/')
}

/// The same for levels with other separators. A leading wildcard does not match `$` \[MQTT-4.7.2-1\].
#[inline]
pub fn levels_match(filter: &str, topic: &str, is_separator: impl Fn(u8) -> bool) -> bool {
    if topic.starts_with('$') && filter.starts_with(['+', '#']) {
        return false;
    }
    let mut levels = topic.as_bytes().split(|byte| is_separator(*byte));
    for wanted in filter.as_bytes().split(|byte| is_separator(*byte)) {
        match (wanted, levels.next()) {
            (b"#", _) => return true,
            (b"+", Some(_)) => {}
            (_, Some(level)) if level == wanted => {}
            _ => return false,
        }
    }
    levels.next().is_none()
}

/// Control characters and non-characters (section 1.5.4). A client may close its connection for one, as libmosquitto
/// does, and would then get the same message in each later connection.
#[inline]
pub fn is_disallowed(character: char) -> bool {
    let code = u32::from(character);
    character.is_control() || (0xFDD0..=0xFDEF).contains(&code) || code & 0xFFFE == 0xFFFE
}

#[inline]
pub fn has_disallowed(text: &str) -> bool {
    let is_plain = text
        .bytes()
        .fold(true, |all, it| all & (b' '..=b'~').contains(&it));
    !is_plain && text.contains(is_disallowed)
}
