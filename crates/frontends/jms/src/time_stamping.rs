//! ActiveMQ's time-stamping plugin.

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

impl TimeStampingPlugin {
    /// Returns the timestamp and the expiration for a message that has these. `now` is the time of the system's
    /// clock. A producer that has turned timestamps off is left alone.
    pub fn stamp(&self, sent @ (timestamp, expiration): (i64, i64), now: i64) -> (i64, i64) {
        if timestamp <= 0 {
            return sent;
        }
        let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
        let mut ttl = match expiration {
            1.. => expiration - timestamp,
            _ => signed(self.default_ttl_ms),
        };
        if self.ttl_ms_max > 0 {
            ttl = ttl.min(signed(self.ttl_ms_max));
        }
        match now.saturating_add(ttl) {
            later if self.future_only && later <= expiration => sent,
            later if ttl > 0 => (now, later),
            _ => (now, expiration),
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
            let found = plugin.stamp(sent, NOW);
            assert_eq!(found, expected, "{plugin:?} {sent:?}");
        }
    }
}
