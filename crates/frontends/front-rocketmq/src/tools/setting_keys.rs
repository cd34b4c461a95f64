//! The settings that tools may change, by their names in Apache's broker and name server. Their ranges are those
//! of the table `[rocketmq]`.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use declarations::rocketmq::changed_settings::{RESERVED_TIME, UNLIMITED_HOURS, shown_hours};
use declarations::rocketmq::topic::QUEUES_MAX;

use crate::settings::RocketmqSettings;

/// The key that each broker group has for itself. It is in no file.
pub const PERMISSION: &str = "brokerPermission";

const DURATION_MS_MAX: u64 = 3650 * 86_400_000;
const LEVELS_MAX: usize = 1024;
/// The units of a delay level, the largest first.
const UNITS: [(char, u64); 4] = [
    ('d', 86_400_000),
    ('h', 3_600_000),
    ('m', 60_000),
    ('s', 1000),
];

pub struct SettingKey {
    pub name: &'static str,
    pub get: fn(&RocketmqSettings) -> String,
    /// The error says what the value must be.
    pub set: fn(&mut RocketmqSettings, &str) -> Result<(), String>,
}

pub const BROKER_KEYS: &[SettingKey] = &[
    SettingKey {
        name: "autoCreateSubscriptionGroup",
        get: |it| it.auto_create_groups.to_string(),
        set: |it, text| boolean(text).map(|value| it.auto_create_groups = value),
    },
    SettingKey {
        name: "autoCreateTopicEnable",
        get: |it| it.auto_create_topics.to_string(),
        set: |it, text| boolean(text).map(|value| it.auto_create_topics = value),
    },
    SettingKey {
        name: "defaultTopicQueueNums",
        get: |it| it.template_queues.to_string(),
        set: |it, text| {
            number(text, 1..=QUEUES_MAX as u64).map(|value| it.template_queues = value as u32)
        },
    },
    SettingKey {
        name: "deleteWhen",
        get: |it| {
            Vec::from_iter(it.removal.hours.iter().map(|hour| format!("{hour:02}"))).join(";")
        },
        set: |it, text| hours_of_day(text).map(|value| it.removal.hours = value),
    },
    SettingKey {
        name: "diskMaxUsedSpaceRatio",
        get: |it| it.removal.disk_used_percent.to_string(),
        set: |it, text| number(text, 0..=100).map(|value| it.removal.disk_used_percent = value),
    },
    SettingKey {
        name: RESERVED_TIME,
        get: |it| shown_hours(it.retention_hours).to_string(),
        set: |it, text| {
            number(text, 1..=UNLIMITED_HOURS).map(|value| it.retention_hours = Some(value))
        },
    },
    SettingKey {
        name: "maxMessageSize",
        get: |it| it.message_bytes_max.to_string(),
        set: |it, text| {
            number(text, 1..=15 << 20).map(|value| it.message_bytes_max = value as usize)
        },
    },
    SettingKey {
        name: "messageDelayLevel",
        get: |it| Vec::from_iter(it.delay_levels_ms.iter().copied().map(level_text)).join(" "),
        set: |it, text| levels(text).map(|value| it.delay_levels_ms = value),
    },
    SettingKey {
        name: "timerMaxDelaySec",
        get: |it| (it.timer_delay_ms_max / 1000).to_string(),
        set: |it, text| {
            number(text, 0..=DURATION_MS_MAX / 1000)
                .map(|value| it.timer_delay_ms_max = value * 1000)
        },
    },
    SettingKey {
        name: "transactionCheckInterval",
        get: |it| it.transactions.check_interval_ms.to_string(),
        set: |it, text| {
            number(text, 100..=DURATION_MS_MAX)
                .map(|value| it.transactions.check_interval_ms = value)
        },
    },
    SettingKey {
        name: "transactionCheckMax",
        get: |it| it.transactions.checks_max.to_string(),
        set: |it, text| {
            number(text, 1..=i32::MAX as u64).map(|value| it.transactions.checks_max = value as u32)
        },
    },
    SettingKey {
        name: "transactionTimeOut",
        get: |it| it.transactions.timeout_ms.to_string(),
        set: |it, text| {
            number(text, 0..=DURATION_MS_MAX).map(|value| it.transactions.timeout_ms = value)
        },
    },
];

pub const NAME_SERVER_KEYS: &[SettingKey] = &[SettingKey {
    name: "orderMessageEnable",
    get: |it| it.order_messages.to_string(),
    set: |it, text| boolean(text).map(|value| it.order_messages = value),
}];

pub fn find(name: &str) -> Option<&'static SettingKey> {
    BROKER_KEYS
        .iter()
        .chain(NAME_SERVER_KEYS)
        .find(|key| key.name == name)
}

fn boolean(text: &str) -> Result<bool, String> {
    let value = text.to_ascii_lowercase().parse().ok();
    value.ok_or_else(|| "true or false".to_owned())
}

pub fn number(text: &str, range: RangeInclusive<u64>) -> Result<u64, String> {
    let value = text.parse().ok().filter(|value| range.contains(value));
    value.ok_or_else(|| format!("a number from {} to {}", range.start(), range.end()))
}

fn hours_of_day(text: &str) -> Result<BTreeSet<u64>, String> {
    let hours = text
        .split_terminator(';')
        .map(|hour| number(hour.trim(), 0..=23).ok());
    let hours = hours
        .collect::<Option<BTreeSet<u64>>>()
        .filter(|hours| !hours.is_empty());
    hours.ok_or_else(|| "hours from 00 to 23, with ; between them".to_owned())
}

fn levels(text: &str) -> Result<Vec<u64>, String> {
    let level = |word: &str| {
        let (count, ms) = UNITS
            .iter()
            .find_map(|(unit, ms)| Some((word.strip_suffix(*unit)?, ms)))?;
        Some(number(count, 0..=DURATION_MS_MAX / ms).ok()? * ms)
    };
    let found: Option<Vec<u64>> = text.split_whitespace().map(level).collect();
    let found = found.filter(|levels| (1..=LEVELS_MAX).contains(&levels.len()));
    found.ok_or_else(|| {
        format!("1 to {LEVELS_MAX} delays such as \"1s 5m 2h 1d\", each of at most ten years")
    })
}

fn level_text(delay_ms: u64) -> String {
    let exact = UNITS
        .into_iter()
        .find(|(_, ms)| delay_ms.is_multiple_of(*ms));
    let (unit, ms) = exact.unwrap_or(('s', 1000));
    format!("{}{unit}", delay_ms / ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_takes_its_own_text_and_no_nonsense() {
        let defaults = RocketmqSettings::default();
        for key in BROKER_KEYS.iter().chain(NAME_SERVER_KEYS) {
            let mut settings = defaults.clone();
            assert_eq!((key.set)(&mut settings, &(key.get)(&defaults)), Ok(()));
            for text in [
                "",
                "-1",
                "yes",
                "1.5",
                "1s x",
                "秒",
                "99999999999999999999",
                "9999999999999999d",
            ] {
                assert!(
                    (key.set)(&mut settings, text).is_err(),
                    "{} {text}",
                    key.name
                );
            }
            assert_eq!(settings, defaults, "{}", key.name);
        }
    }

    #[test]
    fn delays_read_as_in_the_settings_of_apache() {
        let key = find("messageDelayLevel").unwrap();
        assert_eq!(
            (key.get)(&RocketmqSettings::default()),
            "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h"
        );
    }
}
