//! Counts the traffic of all clients, and remembers the totals of recent seconds and days for rates.
//!
//! Caveat: days begin at midnight UTC.

mod put_times;
mod recent_totals;
pub(crate) mod topics;

use std::sync::Arc;

use broker::counters::DeliveryCounters;
use broker::counters::{ClientCounters, ProducerCounters};
use broker::id::{BrokerGroup, MessageRef, Millis, PartitionId};
use broker::limits_met::LimitsMet;
use broker::shared_table::TableUsage;
use formats::rocketmq::body::body_range;

use put_times::PutTimes;
use recent_totals::RecentTotals;
use topics::TopicTraffic;

/// Rates are averages over these periods.
pub const WINDOWS_S: [usize; 3] = [10, 60, 600];
const DAY_MS: u64 = 86_400_000;

/// Totals since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TrafficCounts {
    pub clients: ClientCounters,
    pub put_failures: u64,
    /// Pulls with and without messages.
    pub found: u64,
    pub missed: u64,
    /// Sent messages with a timer.
    pub timers: u64,
}

/// Traffic counters of the front end. Tools add up those of the broker groups.
#[derive(Debug)]
pub struct GroupTraffic {
    groups: Box<[Traffic]>,
    pub producer_counters: ProducerCounters,
    /// The newest message, reported as the end of the index of keys.
    newest: Option<MessageRef>,
}

/// Traffic counters of one broker group.
#[derive(Debug, Default)]
pub struct Traffic {
    started: Option<Millis>,
    total: TrafficCounts,
    pub topics: TopicTraffic,
    pub put_times: PutTimes,
    /// The longest time that a pull has taken since the start, without its wait for new messages.
    pub longest_pull_ms: u64,
    seconds: RecentTotals<TrafficCounts, 1_000, { WINDOWS_S[2] }>,
    /// The totals at the beginning of yesterday and of today.
    yesterday: TrafficCounts,
    today: TrafficCounts,
    day: u64,
}

impl GroupTraffic {
    pub fn new(groups: usize) -> GroupTraffic {
        GroupTraffic {
            groups: (0..groups).map(|_| Traffic::default()).collect(),
            producer_counters: ProducerCounters::default(),
            newest: None,
        }
    }

    /// A group that is not configured counts as the last one.
    pub fn of(&self, group: BrokerGroup) -> &Traffic {
        &self.groups[group.index().min(self.groups.len() - 1)]
    }

    pub fn of_mut(&mut self, group: BrokerGroup) -> &mut Traffic {
        &mut self.groups[group.index().min(self.groups.len() - 1)]
    }

    /// The usage of the fullest table of histories.
    pub fn usage(&self) -> TableUsage {
        let usages = self.groups.iter().map(|group| group.topics.usage());
        usages
            .max_by_key(|usage| usage.used)
            .expect("there is a broker group")
    }

    pub fn forget_user(&mut self, user: &str) {
        for group in &mut self.groups {
            group.topics.forget_user(user);
        }
    }

    /// Only the first call has an effect.
    pub fn begin(&mut self, now: Millis) {
        self.groups.iter_mut().for_each(|group| group.begin(now));
    }

    pub fn expire(&mut self, now: Millis, met: &LimitsMet) {
        self.groups
            .iter_mut()
            .for_each(|group| group.topics.expire(now, met));
    }

    /// Counts an encoded message. The producer waits for a confirm, unless it sent it one way.
    pub fn put(
        &mut self,
        partition: PartitionId,
        native: &[u8],
        destinations: usize,
        is_one_way: bool,
        now: Millis,
        user: impl FnOnce() -> Arc<str>,
    ) {
        let group = self.of_mut(partition.broker_group());
        group.at(now).clients.publish(native.len());
        group
            .topics
            .add_sent(partition.address, native.len(), now, user);
        self.producer_counters
            .publish(body_range(native).len(), !is_one_way);
        self.producer_counters.destinations += destinations as u64;
    }

    pub fn clients(&self) -> ClientCounters {
        let mut sum = ClientCounters::default();
        self.groups
            .iter()
            .for_each(|group| sum.add(&group.total.clients));
        sum
    }

    pub fn newest(&self) -> Option<MessageRef> {
        self.newest
    }

    pub fn stored(&mut self, message: MessageRef) {
        self.newest = self.newest.max(Some(message));
    }
}

impl Traffic {
    fn begin(&mut self, now: Millis) {
        if self.started.is_none() {
            self.started = Some(now);
            self.day = now.0 / DAY_MS;
        }
    }

    /// For a user who may not see the sums of all virtual hosts.
    pub fn without_counts(&self) -> Traffic {
        Traffic {
            started: self.started,
            ..Traffic::default()
        }
    }

    /// Begins the current day.
    pub fn advance(&mut self, now: Millis) {
        self.begin(now);
        let day = now.0 / DAY_MS;
        if day > self.day {
            self.yesterday = if day == self.day + 1 {
                self.today
            } else {
                self.total
            };
            self.today = self.total;
            self.day = day;
        }
    }

    /// The totals, to be increased now.
    fn at(&mut self, now: Millis) -> &mut TrafficCounts {
        self.advance(now);
        self.seconds.remember(now, &self.total);
        &mut self.total
    }

    pub fn put_failed(&mut self, now: Millis) {
        self.at(now).put_failures += 1;
    }

    pub fn timer_set(&mut self, now: Millis) {
        self.at(now).timers += 1;
    }

    pub fn started(&self) -> Option<Millis> {
        self.started
    }

    pub fn total(&self) -> &TrafficCounts {
        &self.total
    }

    /// The totals at the beginning of today.
    pub fn today(&self) -> &TrafficCounts {
        &self.today
    }

    /// The totals at the beginning of yesterday.
    pub fn yesterday(&self) -> &TrafficCounts {
        &self.yesterday
    }

    /// Counts messages that are stored, of which the producer is informed.
    pub fn confirmed(&mut self, messages: usize) {
        self.total.clients.confirmed += messages as u64;
    }

    /// Counts an answered pull.
    pub fn pulled(&mut self, messages: usize, now: Millis) {
        let total = self.at(now);
        match messages {
            0 => total.missed += 1,
            _ => total.found += 1,
        }
        total.clients.deliveries.delivered += messages as u64;
    }

    pub fn deliveries_at(&mut self, now: Millis) -> &mut DeliveryCounters {
        &mut self.at(now).clients.deliveries
    }

    /// The increase of a total per second, over the last `window_s` seconds.
    pub fn rate(&self, now: Millis, window_s: usize, of: impl Fn(&TrafficCounts) -> u64) -> f64 {
        let before = self.seconds.before(now, window_s).unwrap_or(self.total);
        (of(&self.total) - of(&before)) as f64 / window_s as f64
    }

    /// Rates for `10s 60s 600s`.
    pub fn rates(&self, now: Millis, of: impl Fn(&TrafficCounts) -> u64) -> String {
        WINDOWS_S
            .map(|window| format!("{:?}", self.rate(now, window, &of)))
            .join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_of_the_last_seconds() {
        let mut traffic = Traffic::default();
        for ms in (0..20_000).step_by(100) {
            traffic.at(Millis(ms)).clients.publish(1000);
        }
        let puts = |counts: &TrafficCounts| counts.clients.published;
        assert_eq!(
            traffic.rates(Millis(19_999), puts),
            "10.0 3.3333333333333335 0.3333333333333333"
        );
        assert_eq!(
            traffic.rates(Millis(40_000), puts),
            "0.0 3.3333333333333335 0.3333333333333333"
        );
        for second in 20..2000 {
            traffic.at(Millis(second * 1000)).found += 2;
        }
        let found = |counts: &TrafficCounts| counts.found;
        assert_eq!(traffic.rates(Millis(1_999_999), found), "2.0 2.0 2.0");
        assert_eq!(traffic.total.found, 2 * 1980);
    }

    #[test]
    fn days_begin_with_what_was_counted_before() {
        let mut traffic = Traffic::default();
        let mornings =
            |traffic: &Traffic| [traffic.yesterday(), traffic.today()].map(|c| c.clients.published);
        traffic.at(Millis(5)).clients.publish(1);
        assert_eq!(mornings(&traffic), [0, 0]);
        traffic.at(Millis(DAY_MS)).clients.publish(1);
        assert_eq!(mornings(&traffic), [0, 1]);
        traffic.at(Millis(2 * DAY_MS)).clients.publish(1);
        assert_eq!(mornings(&traffic), [1, 2]);
        traffic.at(Millis(9 * DAY_MS)).clients.publish(1);
        assert_eq!(mornings(&traffic), [3, 3]);
    }
}
