//! The topics below `$SYS/broker`, with Mosquitto's names.
//!
//! They are no messages of the broker: the timer of a subscriber's connection writes them with QoS 0. So they cost
//! nothing without a subscriber, are never stored, and can differ between subscribers. A user who may not see other
//! virtual hosts gets the figures of its own.
//!
//! Caveats: the figures count MQTT only, since this node began to lead. Only PUBLISH counts as a message.

use std::sync::Arc;

use broker::work::cost;
use gateway::clock::SteadyTime;
use mqtt::{MqttPacket, MqttProperties, MqttProperty, MqttPublish, RetainHandling};

use crate::connection::MqttConnection;
use crate::limits::STALL_BYTES;
use crate::shared::MqttScope;
use crate::subscriptions::MqttSubscription;

/// The first level of all topics here. A filter that begins with a wildcard matches none.
const ROOT: &str = "$SYS";
/// The windows of the moving averages.
const LOAD_MINUTES: [f64; 3] = [1.0, 5.0, 15.0];
const MINUTE_MS: f64 = 60_000.0;
/// The pause between two slices of the census.
const CENSUS_PAUSE_MS: u64 = 1;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Figure {
    Version,
    Uptime,
    Connected,
    Maximum,
    Absent,
    Total,
    Subscriptions,
    ReceivedBytes,
    Messages(Direction),
    /// Messages per minute, for the window with this index in [`LOAD_MINUTES`].
    Load(Direction, usize),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Received,
    Sent,
}

/// The routing keys. No level has a dot.
const FIGURES: [(&str, Figure); 26] = {
    use Direction::{Received, Sent};
    use Figure::{Load, Messages};
    [
        ("$SYS.broker.version", Figure::Version),
        ("$SYS.broker.uptime", Figure::Uptime),
        ("$SYS.broker.clients.total", Figure::Total),
        ("$SYS.broker.clients.maximum", Figure::Maximum),
        ("$SYS.broker.clients.connected", Figure::Connected),
        ("$SYS.broker.clients.active", Figure::Connected),
        ("$SYS.broker.clients.disconnected", Figure::Absent),
        ("$SYS.broker.clients.inactive", Figure::Absent),
        ("$SYS.broker.subscriptions.count", Figure::Subscriptions),
        ("$SYS.broker.messages.received", Messages(Received)),
        ("$SYS.broker.messages.sent", Messages(Sent)),
        ("$SYS.broker.publish.messages.received", Messages(Received)),
        ("$SYS.broker.publish.messages.sent", Messages(Sent)),
        ("$SYS.broker.publish.bytes.received", Figure::ReceivedBytes),
        ("$SYS.broker.load.messages.received.1min", Load(Received, 0)),
        ("$SYS.broker.load.messages.received.5min", Load(Received, 1)),
        (
            "$SYS.broker.load.messages.received.15min",
            Load(Received, 2),
        ),
        ("$SYS.broker.load.messages.sent.1min", Load(Sent, 0)),
        ("$SYS.broker.load.messages.sent.5min", Load(Sent, 1)),
        ("$SYS.broker.load.messages.sent.15min", Load(Sent, 2)),
        ("$SYS.broker.load.publish.received.1min", Load(Received, 0)),
        ("$SYS.broker.load.publish.received.5min", Load(Received, 1)),
        ("$SYS.broker.load.publish.received.15min", Load(Received, 2)),
        ("$SYS.broker.load.publish.sent.1min", Load(Sent, 0)),
        ("$SYS.broker.load.publish.sent.5min", Load(Sent, 1)),
        ("$SYS.broker.load.publish.sent.15min", Load(Sent, 2)),
    ]
};

/// What a connection keeps while it has a subscription to statistics.
pub(crate) struct StatisticsWatch {
    pub due: SteadyTime,
    /// For each of [`FIGURES`].
    topics: [WatchedTopic; FIGURES.len()],
    /// For each [`Direction`].
    loads: [Option<MovingAverages>; 2],
}

#[derive(Clone, Copy, Default)]
struct WatchedTopic {
    /// The last value that the client has got.
    sent: Option<u64>,
    /// A new subscription has asked for it as a retained message.
    is_requested: bool,
}

#[derive(Clone, Copy)]
struct MovingAverages {
    at: SteadyTime,
    count: u64,
    per_minute: [f64; LOAD_MINUTES.len()],
}

impl MovingAverages {
    /// They begin with the average since `began`.
    fn new(count: u64, began: SteadyTime, now: SteadyTime) -> MovingAverages {
        let minutes = now.since(began) as f64 / MINUTE_MS;
        MovingAverages {
            at: now,
            count,
            per_minute: LOAD_MINUTES.map(|window| count as f64 / minutes.max(window)),
        }
    }

    fn advance(&mut self, count: u64, now: SteadyTime) {
        if now > self.at {
            let minutes = now.since(self.at) as f64 / MINUTE_MS;
            let rate = count.saturating_sub(self.count) as f64 / minutes;
            for (average, window) in self.per_minute.iter_mut().zip(LOAD_MINUTES) {
                *average = rate + (*average - rate) * (-minutes / window).exp();
            }
            (self.at, self.count) = (now, count);
        }
    }
}

impl Figure {
    fn payload(self, value: u64) -> String {
        match self {
            Figure::Version => concat!("troika version ", env!("CARGO_PKG_VERSION")).into(),
            Figure::Uptime => format!("{value} seconds"),
            Figure::Load(..) => format!("{}.{:02}", value / 100, value % 100),
            Figure::Connected
            | Figure::Maximum
            | Figure::Absent
            | Figure::Total
            | Figure::Subscriptions
            | Figure::ReceivedBytes
            | Figure::Messages(_) => value.to_string(),
        }
    }
}

impl MqttConnection {
    /// Call it for a new connection, with no keys, and with the keys of new subscriptions.
    pub fn watch_statistics(&mut self, added: &[Arc<str>], scope: &mut MqttScope<'_, '_>) {
        let is_wanted = match added {
            [] => self.filters.iter().any(|it| it.key.starts_with(ROOT)),
            keys => keys.iter().any(|key| key.starts_with(ROOT)),
        };
        if !is_wanted || scope.shared.settings.mqtt.sys_interval == 0 {
            return;
        }
        // After SUBACK, and together with the subscriptions that follow at once.
        let due = scope.cx.steady_now().plus(1);
        let mut watch = self.statistics.take().unwrap_or_else(|| {
            Box::new(StatisticsWatch {
                due,
                topics: [WatchedTopic::default(); FIGURES.len()],
                loads: [None; 2],
            })
        });
        for ((key, _), topic) in FIGURES.iter().zip(&mut watch.topics) {
            self.filters.visit_matches(key, &mut |it| {
                topic.is_requested |= it.key.starts_with(ROOT)
                    && added.contains(&it.key)
                    && match it.stored.options.retain_handling {
                        RetainHandling::Always => true,
                        RetainHandling::IfNew => topic.sent.is_none(),
                        RetainHandling::Never => false,
                    };
            });
        }
        watch.due = due;
        self.statistics = Some(watch);
        self.set_timer(scope);
    }

    /// Sends the figures that have changed. The watch ends if no subscription matches any.
    pub fn send_statistics(
        &mut self,
        mut watch: Box<StatisticsWatch>,
        scope: &mut MqttScope<'_, '_>,
    ) {
        let (now, shared) = (scope.cx.steady_now(), &mut *scope.shared);
        let interval_ms = u64::from(shared.settings.mqtt.sys_interval) * 1000;
        let is_counted = (shared.census).count_sessions(
            (now, interval_ms / 2),
            &shared.directory,
            scope.cx.topology,
        );
        watch.due = now.plus(if is_counted {
            interval_ms
        } else {
            CENSUS_PAUSE_MS
        });
        if !is_counted || scope.cx.connections.unsent(self.session) > STALL_BYTES {
            self.statistics = Some(watch);
            return;
        }
        let values = self.figures(&mut watch.loads, scope);
        let mut is_matched = false;
        for (((key, figure), topic), value) in FIGURES.iter().zip(&mut watch.topics).zip(values) {
            let is_requested = std::mem::take(&mut topic.is_requested);
            let news = value.filter(|_| is_requested || topic.sent != value);
            topic.sent = None;
            self.filters.visit_matches(key, &mut |subscription| {
                if !self.may_get_statistic(subscription, key, scope) {
                    return;
                }
                (is_matched, topic.sent) = (true, value);
                let Some(value) = news else { return };
                let (name, payload, mut buffer) =
                    (key.replace('.', "/"), figure.payload(value), Vec::new());
                let id = subscription.stored.id.map(MqttProperty::SubscriptionId);
                let publish = MqttPublish {
                    retain: is_requested || subscription.stored.options.retain_as_published,
                    properties: MqttProperties::write(id, &mut buffer),
                    ..MqttPublish::new(&name, payload.as_bytes())
                };
                scope.cx.topology.work().charge(cost::CONVERSION);
                self.send(&MqttPacket::Publish(publish), scope);
            });
        }
        self.statistics = is_matched.then_some(watch);
    }

    fn may_get_statistic(
        &self,
        subscription: &MqttSubscription,
        key: &str,
        scope: &MqttScope<'_, '_>,
    ) -> bool {
        let own_key = std::iter::once(&*subscription.key);
        subscription.key.starts_with(ROOT)
            && subscription.is_permitted
            && (!self.rights.filters_deliveries(scope.cx)
                || self.rights.may_receive_mqtt(own_key, key, scope.cx))
    }

    /// The value for each of [`FIGURES`]. A load is in hundredths. `None` if it is not counted for a virtual host.
    fn figures(
        &self,
        loads: &mut [Option<MovingAverages>; 2],
        scope: &MqttScope<'_, '_>,
    ) -> [Option<u64>; FIGURES.len()] {
        let (shared, now) = (&*scope.shared, scope.cx.steady_now());
        let vhost = (!self.rights.may_see_totals(scope.cx)).then_some(self.namespace);
        let (census, router) = (&shared.census, &shared.router);
        let (clients, sessions) = (census.clients(vhost), census.sessions(vhost));
        let messages = if vhost.is_some() {
            let exchange = scope.cx.names.address(&shared.exchange);
            [
                exchange.map(|it| router.routing.cache.counters(it.id).published),
                None,
            ]
        } else {
            [
                shared.traffic.published,
                shared.traffic.deliveries.delivered,
            ]
            .map(Some)
        };
        for (load, count) in loads.iter_mut().zip(messages) {
            *load = count.map(|count| {
                let mut averages = load.unwrap_or(MovingAverages::new(count, census.began, now));
                averages.advance(count, now);
                averages
            });
        }
        FIGURES.map(|(_, figure)| match figure {
            Figure::Version => Some(0),
            Figure::Uptime => Some(now.since(census.began) / 1000),
            Figure::Connected => Some(clients.connected),
            Figure::Maximum => Some(clients.maximum),
            Figure::Absent => Some(sessions.absent),
            Figure::Total => Some(clients.connected + sessions.absent),
            Figure::Subscriptions => Some(sessions.subscriptions),
            Figure::ReceivedBytes => vhost.is_none().then_some(router.producers.body_sizes.bytes),
            Figure::Messages(direction) => messages[direction as usize],
            Figure::Load(direction, window) => {
                loads[direction as usize].map(|it| (it.per_minute[window] * 100.0).round() as u64)
            }
        })
    }
}
