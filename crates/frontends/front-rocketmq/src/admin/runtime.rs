//! Reports the broker's runtime statistics (request 28). Tools look entries up by name and parse
//! many of them, so the table has every name that a tool of 4.x or 5.x reads.
//!
//! Caveat: there are no thread pools. Their queues are reported as empty, with the maximum number of pending requests
//! per connection as capacity.

use std::collections::BTreeMap;

use broker::event::LogFigures;
use broker::id::{BrokerGroup, Millis};
use remoting::body::{KvTable, to_vec};

use super::delay_survey::WaitingMessages;
use crate::connection::{Responder, RocketmqScope};
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::pending::IN_FLIGHT_MAX;
use crate::traffic::{Traffic, TrafficCounts, WINDOWS_S};

/// Entries that measure work which Apache's broker does after it has confirmed a message, or while it holds a lock.
/// Here, a confirmed message is already synced, and in its queue or in the timer wheel.
const NEVER_BEHIND: [(&str, &str); 6] = [
    ("dispatchBehindBytes", "0"),
    ("dispatchMaxBuffer", "0"),
    ("pageCacheLockTimeMills", "0"),
    ("remainHowManyDataToFlush", "0 B"),
    ("timerOffsetBehind", "0"),
    // Apache's value without a transient store.
    ("remainTransientStoreBufferNumbs", "2147483647"),
];

/// Answers request 28.
pub(super) fn answer(
    responder: Responder,
    figures: &LogFigures,
    waiting: &WaitingMessages,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let (group, now) = (scope.caller.broker_group, scope.cx.now);
    scope.shared.traffic.of_mut(group).advance(now);
    let (sees_totals, traffic) = (scope.sees_totals(), scope.shared.traffic.of(group));
    let hidden = (!sees_totals).then(|| traffic.without_counts());
    let mut table = scope
        .shared
        .runtime_table(hidden.as_ref().unwrap_or(traffic), now);
    let oldest = figures.oldest_time.map_or(-1, |time| time.0 as i64);
    table.insert("earliestMessageTimeStamp".to_owned(), oldest.to_string());
    for (name, number) in [
        ("commitLogMinOffset", figures.messages.start.as_u64()),
        ("commitLogMaxOffset", figures.messages.end.as_u64()),
        ("timerCongestNum", waiting.timers * u64::from(sees_totals)),
        ("timerReadBehind", figures.overdue_ms / 1000),
    ] {
        table.insert(name.to_owned(), number.to_string());
    }
    let fired = figures.fired_per_second * u64::from(sees_totals && group == BrokerGroup::FIRST);
    table.insert("timerDequeueTps".to_owned(), format!("{fired}.0"));
    for (level, offsets) in &waiting.levels {
        let value = format!("{},{}", offsets.start, offsets.end);
        table.insert(format!("scheduleMessageOffset_{level}"), value);
    }
    responder.body(&to_vec(&KvTable { table }), scope.cx);
}

impl RocketmqCoordinator {
    fn runtime_table(&self, traffic: &Traffic, now: Millis) -> BTreeMap<String, String> {
        let (total, today, yesterday) = (traffic.total(), traffic.today(), traffic.yesterday());
        let published = |counts: &TrafficCounts| counts.clients.published;
        let transferred = |counts: &TrafficCounts| counts.clients.deliveries.delivered;
        let started = traffic.started().unwrap_or(now);
        let version = self.settings.version;
        let mut table = BTreeMap::new();
        let mut set = |name: &str, value: String| table.insert(name.to_owned(), value);
        set("brokerVersion", version.0.to_string());
        set(
            "brokerVersionDesc",
            version.name().unwrap_or("HIGHER_VERSION").to_owned(),
        );
        set("bootTimestamp", started.0.to_string());
        set("startAcceptSendRequestTimeStamp", "0".to_owned());
        set("runtime", duration(now.since(started)));
        set("brokerActive", (!self.is_slave()).to_string());
        for (name, count) in [
            ("msgPutTotalYesterdayMorning", published(yesterday)),
            ("msgPutTotalTodayMorning", published(today)),
            ("msgPutTotalTodayNow", published(total)),
            ("msgGetTotalYesterdayMorning", transferred(yesterday)),
            ("msgGetTotalTodayMorning", transferred(today)),
            ("msgGetTotalTodayNow", transferred(total)),
            ("putMessageTimesTotal", published(total)),
            ("putMessageFailedTimes", total.put_failures),
            ("putMessageSizeTotal", total.clients.published_bytes),
            ("putMessageEntireTimeMax", traffic.put_times.longest_ms()),
            ("getMessageEntireTimeMax", traffic.longest_pull_ms),
        ] {
            set(name, count.to_string());
        }
        let average = total.clients.published_bytes as f64 / total.clients.published.max(1) as f64;
        set("putMessageAverageSize", format!("{average:?}"));
        set("putTps", traffic.rates(now, published));
        set("getFoundTps", traffic.rates(now, |counts| counts.found));
        set("getMissTps", traffic.rates(now, |counts| counts.missed));
        set(
            "getTotalTps",
            traffic.rates(now, |counts| counts.found + counts.missed),
        );
        // 4.x tools read the second spelling, 5.x tools the first.
        for name in ["getTransferredTps", "getTransferedTps"] {
            set(name, traffic.rates(now, transferred));
        }
        let puts = traffic.put_times.of_last_minute(now);
        set("putMessageDistributeTime", puts.by_class());
        for (name, per_mille) in [("putLatency99", 990), ("putLatency999", 999)] {
            let ms = puts.percentile_ms(per_mille);
            set(
                name,
                format!("{}.00", ms.min(traffic.put_times.longest_ms())),
            );
        }
        let timers = traffic.rate(now, WINDOWS_S[0], |counts| counts.timers);
        set("timerEnqueueTps", format!("{timers:?}"));
        for (name, value) in NEVER_BEHIND {
            set(name, value.to_owned());
        }
        let used = self.disk.map_or(-1.0, |disk| disk.used_ratio());
        for name in ["commitLogDiskRatio", "consumeQueueDiskRatio"] {
            set(name, format!("{used:?}"));
        }
        // 0 before the first measurement: without this entry the exporter discards the whole table.
        let disk = self.disk;
        let [total, free] = disk.map_or([0, 0], |disk| [disk.total_bytes, disk.free_bytes]);
        let capacity = format!("Total : {}, Free : {}.", readable(total), readable(free));
        set("commitLogDirCapacity", capacity);
        let (zero, capacity) = (|| "0".to_owned(), || IN_FLIGHT_MAX.to_string());
        for pool in ["send", "pull", "litePull", "query", "ack"] {
            set(&format!("{pool}ThreadPoolQueueSize"), zero());
            set(&format!("{pool}ThreadPoolQueueCapacity"), capacity());
            set(&format!("{pool}ThreadPoolQueueHeadWaitTimeMills"), zero());
        }
        set("EndTransactionQueueSize", zero());
        set("EndTransactionThreadPoolQueueCapacity", capacity());
        table
    }
}

/// In the format of Apache's brokers.
fn duration(ms: u64) -> String {
    let seconds = ms / 1000;
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    format!(
        "[ {days} days, {} hours, {} minutes, {} seconds ]",
        hours % 24,
        minutes % 60,
        seconds % 60
    )
}

/// `53.5 GiB`.
fn readable(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let power = (bytes.ilog2() / 10) as usize;
    let unit = UNITS.get(power - 1).copied().unwrap_or_default();
    format!("{:.1} {unit}", bytes as f64 / 1024f64.powi(power as i32))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_times_read_as_the_tools_show_them() {
        assert_eq!(readable(1023), "1023 B");
        assert_eq!(readable(1536), "1.5 KiB");
        assert_eq!(readable(107_374_182_400), "100.0 GiB");
        assert_eq!(readable(u64::MAX), "16.0 EiB");
        assert_eq!(
            duration(93_784_000),
            "[ 1 days, 2 hours, 3 minutes, 4 seconds ]"
        );
    }
}
