//! The settings of ActiveMQ's broker plugins, and time-stamping.

pub(crate) mod enqueue_times;
pub(crate) mod redelivery;
mod statistics;

use declarations::activemq::error::OpenwireError;
use openwire::Message;

use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use redelivery::RedeliveryPlugin;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ActivemqPlugins {
    pub statistics: bool,
    pub time_stamping: Option<TimeStampingPlugin>,
    pub redelivery: Option<RedeliveryPlugin>,
}

/// Replaces the times of the sender's clock by those of the broker's.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TimeStampingPlugin {
    /// The time to live of messages without one; 0 for none.
    pub default_ttl_ms: u64,
    /// 0 for no limit.
    pub ttl_ms_max: u64,
    /// Leaves a message alone unless it would expire later than it says.
    pub future_only: bool,
}

impl ActivemqPlugins {
    /// Whether a plugin looks at the messages of producers.
    pub(crate) fn see_sends(&self) -> bool {
        self.statistics || self.time_stamping.is_some()
    }
}

impl TimeStampingPlugin {
    /// `now` is the time of the system's clock. A producer that has turned timestamps off is left alone, and so is
    /// a message from another broker.
    fn stamp(&self, message: &mut Message<'_>, now: i64) {
        if message.timestamp <= 0 || message.broker_path.iter().any(|path| !path.is_empty()) {
            return;
        }
        let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
        let mut ttl = match message.expiration {
            1.. => message.expiration - message.timestamp,
            _ => signed(self.default_ttl_ms),
        };
        if self.ttl_ms_max > 0 {
            ttl = ttl.min(signed(self.ttl_ms_max));
        }
        let expiration = now.saturating_add(ttl);
        if self.future_only && expiration <= message.expiration {
            return;
        }
        if ttl > 0 {
            message.expiration = expiration;
        }
        message.timestamp = now;
    }
}

impl OpenwireConnection {
    /// Lets the plugins see a message. `None`: it must be sent.
    pub fn apply_plugins(
        &mut self,
        message: &mut Message<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<CommandProgress>, OpenwireError> {
        let plugins = &scope.shared.settings.activemq.plugins;
        if let Some(plugin) = &plugins.time_stamping {
            let now = scope.cx.now.0.saturating_sub(scope.cx.ahead_ms);
            plugin.stamp(message, now.cast_signed());
        }
        match plugins.statistics {
            true => self.answer_statistics(message, scope),
            false => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_to_live_is_kept_within_its_limits() {
        const NOW: i64 = 1000;
        for ((default_ttl_ms, ttl_ms_max, future_only), sent, expected) in [
            ((0, 0, false), (10, 0), (NOW, 0)),
            ((0, 0, false), (10, 60), (NOW, NOW + 50)),
            ((0, 20, false), (10, 60), (NOW, NOW + 20)),
            ((0, 20, false), (10, 0), (NOW, 0)),
            ((70, 0, false), (10, 0), (NOW, NOW + 70)),
            ((70, 20, false), (10, 0), (NOW, NOW + 20)),
            ((70, 20, false), (0, 60), (0, 60)),
            ((0, 0, false), (60, 10), (NOW, 10)),
            ((0, 0, true), (10, 60), (NOW, NOW + 50)),
            ((0, 0, true), (2000, 2050), (2000, 2050)),
            ((0, 0, false), (1, i64::MAX), (NOW, i64::MAX)),
            ((u64::MAX, 0, false), (1, i64::MIN), (NOW, i64::MAX)),
        ] {
            let plugin = TimeStampingPlugin {
                default_ttl_ms,
                ttl_ms_max,
                future_only,
            };
            let mut message = Message {
                timestamp: sent.0,
                expiration: sent.1,
                ..Message::default()
            };
            plugin.stamp(&mut message, NOW);
            let found = (message.timestamp, message.expiration);
            assert_eq!(found, expected, "{plugin:?} {sent:?}");
        }
    }
}
