//! Limits of clients, memory and disk, and the features that a file can turn off.

use super::{
    ConfLine, ConfTranslator, KeyOutcome, KeyResult, as_it_is, ignored, is_on, omitted,
    without_effect,
};
use crate::keys::{all_keys, bounds};

/// RabbitMQ's default.
const CONSUMER_TIMEOUT_MS: u64 = 1_800_000;

/// The names of RabbitMQ 4.3 for keys of `[amqp]`.
const ALIASES: [(&str, &str); 2] = [
    ("max_connections", "connection_max"),
    ("max_channels_per_connection", "channel_max"),
];
/// Keys of `[amqp]` that RabbitMQ lacks.
const OWN_KEYS: [&str; 5] = [
    "amqp.version",
    "amqp.sasl_optional",
    "amqp.activemq_anonymous",
    "amqp.bare_names_like_rabbitmq",
    "amqp.anonymous_login_password",
];
/// Deprecated features whose denial changes nothing for clients.
const UNSEEN_FEATURES: [&str; 3] = [
    "management_metrics_collection",
    "classic_queue_mirroring",
    "ram_node_type",
];
const TOTAL_MEMORY: &str = "total_memory_available_override_value";
/// RabbitMQ's default, and ours.
const MEMORY_PERCENT: i64 = 60;
/// Troika's limit for a TLS handshake.
const HANDSHAKE_MS: u64 = 10_000;

impl ConfTranslator<'_> {
    /// `parts` are those of the key.
    pub(super) fn take_limit(&mut self, parts: &[&str], line: &ConfLine) -> KeyResult {
        let value = &*line.value;
        match parts {
            ["vm_memory_high_watermark", "absolute"] => self.set("limits.memory_bytes", bytes(value)?, line),
            ["vm_memory_high_watermark", "relative"] => self.set("limits.memory_percent", percent(value)?, line),
            [TOTAL_MEMORY] if self.value("vm_memory_high_watermark.absolute").is_some() => {
                as_it_is("the absolute limit applies")
            }
            [TOTAL_MEMORY] if value == "undefined" => as_it_is("the memory is measured"),
            [TOTAL_MEMORY] => {
                let share = self.value("vm_memory_high_watermark.relative");
                let share = share.map_or(Ok(MEMORY_PERCENT), percent)?;
                self.set("limits.memory_bytes", bytes(value)? / 100 * share, line)
            }
            ["disk_free_limit", "absolute"] => self.set("limits.disk_free_bytes", bytes(value)?, line),
            ["disk_free_limit", "relative"] => self.take_relative_disk_limit(line),
            ["queue_types" | "exchange_types", _, "enabled"] => match is_on(value)? {
                true => as_it_is("all types are available"),
                false => Err("Troika cannot turn a type off; remove the key, and deny the right to configure".into()),
            },
            ["deprecated_features", "permit", name] => match is_on(value)? {
                true => as_it_is("Troika denies no feature that it has"),
                false if UNSEEN_FEATURES.contains(name) => as_it_is("no client uses this feature"),
                false => omitted("Troika denies no feature that it has, such as queues that are not durable"),
            },
            ["prevent_startup_if_node_was_reset"] => match is_on(value)? {
                true => Err("Troika has no such check; remove the key, and check the mount before a start".into()),
                false => as_it_is("Troika starts with an empty data directory"),
            },
            ["ssl_handshake_timeout"] => match value.parse::<u64>() {
                Ok(..=HANDSHAKE_MS) => {
                    as_it_is("a handshake may take 10 s, and limits.unauthenticated_connections limits their number")
                }
                _ => omitted("a handshake may take only 10 s"),
            },
            ["event_exchange", "vhost"] => match value {
                "/" => as_it_is("events are published in /"),
                _ => Err("events are always in /; remove the key, and deny reading amq.rabbitmq.event there".into()),
            },
            _ => {
                let alias = ALIASES.iter().find(|(alias, _)| *alias == line.key);
                let name = alias.map_or(&*line.key, |(_, name)| name);
                let mut ours = all_keys().filter(|ours| !OWN_KEYS.contains(ours));
                match ours.find(|ours| ours.strip_prefix("amqp.") == Some(name)) {
                    Some(ours) => self.take_amqp(ours, name, line),
                    None => Ok(ignored::outcome(&line.key)),
                }
            }
        }
    }

    fn take_relative_disk_limit(&mut self, line: &ConfLine) -> KeyResult {
        let factor = line
            .value
            .parse::<f64>()
            .ok()
            .filter(|it| (0.0..=1000.0).contains(it));
        let factor = factor.ok_or("it must be a number from 0 to 1000")?;
        if self.value("disk_free_limit.absolute").is_some() {
            return as_it_is("the absolute limit applies");
        }
        match self.value(TOTAL_MEMORY).and_then(|total| bytes(total).ok()) {
            Some(total) => self.set(
                "limits.disk_free_bytes",
                (total as f64 * factor) as i64,
                line,
            ),
            None => self.set(
                "limits.disk_free_memory_percent",
                (factor * 100.0).round() as i64,
                line,
            ),
        }
    }

    /// For `frame_max`, 0 means no limit.
    fn take_amqp(&mut self, ours: &'static str, name: &str, line: &ConfLine) -> KeyResult {
        let Some((min, max)) = bounds(ours) else {
            return self.copy(ours, line);
        };
        let (min, max) = (min as i64, max as i64);
        let size = bytes(&line.value).ok().filter(|_| name == "frame_max");
        let number = size.map_or(line.value.parse(), |size| Ok(size as u64));
        match (&*line.value, number) {
            ("undefined" | "false", _) if name == "consumer_timeout" => self.set(ours, max, line),
            ("infinity" | "undefined", _) => without_effect("Troika's default stays"),
            (_, Err(_)) => self.copy(ours, line),
            (_, Ok(0)) if name == "frame_max" => self.set_at_most(ours, i64::MAX, max, line),
            (_, Ok(number)) if number < min as u64 => Err(format!("it must be at least {min}")),
            // A longer time than the default only says that consumers must not time out.
            (_, Ok(number @ ..CONSUMER_TIMEOUT_MS)) if name == "consumer_timeout" => {
                self.set(ours, number as i64, line)?;
                let how = "only consumers of quorum queues time out, as in RabbitMQ 4.3; earlier releases also \
                           close the channel of a classic queue's consumer";
                Ok(KeyOutcome::Changed(how.into()))
            }
            (_, Ok(number)) => {
                self.set_at_most(ours, number.try_into().unwrap_or(i64::MAX), max, line)
            }
        }
    }
}

/// Reads `50MB`. As in RabbitMQ, `MB` is a power of ten, and `M`, `Mi` and `MiB` are one of two.
pub(super) fn bytes(value: &str) -> Result<i64, String> {
    let wrong = || "it must be a size, such as 2GB or 512MiB".to_owned();
    let (number, unit) = value.split_at(value.find(char::is_alphabetic).unwrap_or(value.len()));
    let unit = unit.to_ascii_lowercase();
    let (prefix, rest) = unit.split_at_checked(1).unwrap_or_default();
    let power = ["", "k", "m", "g", "t"]
        .iter()
        .position(|known| *known == prefix);
    let base: f64 = match rest {
        "b" => 1000.0,
        "" | "i" | "ib" => 1024.0,
        _ => return Err(wrong()),
    };
    match (number.trim().parse::<f64>(), power) {
        (Ok(number), Some(power)) if number >= 0.0 => Ok((number * base.powi(power as i32)) as i64),
        _ => Err(wrong()),
    }
}

fn percent(value: &str) -> Result<i64, String> {
    match value.parse::<f64>() {
        // Erlang's files can have more than 1, which never raises an alarm.
        Ok(part) if part >= 0.01 => Ok((part.min(1.0) * 100.0).round() as i64),
        _ => Err("it must be a number from 0.01 to 1".into()),
    }
}
