//! The clients that another front end has announced: those of AMQP 1.0, and of RabbitMQ's dialect of STOMP.
//! Watchers and bridges see them like JMS clients. That front end limits their number.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::SessionId;
use declarations::activemq::destination::DestinationName;
use formats::convert::from_openwire::STOMP_CONNECTION;
use jms::{Advisory, ClientNotice, ConsumerKey, ForeignDelivery, ForeignWatcher};
use openwire::{ConnectionInfo, ConsumerInfo, DestinationInfo, OpenwireCommand};

use super::OpenwireAdvisory;
use super::foreign_watchers::watcher_key;
use crate::connection::connections::CoordinatorScope;
use crate::plugins::statistics::{ConsumerCounts, CountedConsumer};

#[derive(Default)]
pub(crate) struct ForeignClients(BTreeMap<SessionId, ForeignClient>);

struct ForeignClient {
    user: Arc<str>,
    info: Box<ConnectionInfo>,
    consumers: BTreeMap<u64, ForeignConsumer>,
    watchers: ForeignWatchers,
}

type ForeignWatchers = BTreeMap<ConsumerKey, Box<ForeignWatcher>>;

struct ForeignConsumer {
    place: DestinationName,
    info: Box<ConsumerInfo>,
    counts: ConsumerCounts,
    /// The last delivery has filled its window.
    was_full: bool,
}

impl ForeignClient {
    fn advisory(&self) -> OpenwireAdvisory {
        let advisory = Advisory::of_connection(Arc::clone(&self.user));
        OpenwireAdvisory::new(
            advisory,
            OpenwireCommand::ConnectionInfo((*self.info).clone()),
        )
    }
}

impl ForeignClients {
    pub fn has(&self, session: SessionId) -> bool {
        self.0.contains_key(&session)
    }

    pub fn watcher(&self, session: SessionId, key: ConsumerKey) -> Option<&ForeignWatcher> {
        self.0.get(&session)?.watchers.get(&key).map(|it| &**it)
    }

    pub fn watchers_mut(&mut self, session: SessionId) -> Option<&mut ForeignWatchers> {
        self.0.get_mut(&session).map(|client| &mut client.watchers)
    }

    /// For a new watcher.
    pub fn connection_advisories(&self) -> impl Iterator<Item = OpenwireAdvisory> {
        self.0.values().map(ForeignClient::advisory)
    }

    /// The consumers, by their destinations.
    pub fn consumers(&self) -> impl Iterator<Item = (DestinationName, &ConsumerInfo)> {
        let all = self.0.values().flat_map(|client| client.consumers.values());
        all.map(|it| (it.place.clone(), &*it.info))
    }

    /// The consumers of STOMP clients, for statistics. The other front end reports no deliveries.
    pub fn counted(&self) -> impl Iterator<Item = CountedConsumer<'_>> {
        let is_stomp = |client: &&ForeignClient| {
            let id = client.info.connection_id.as_ref();
            id.is_some_and(|id| id.value.as_bytes().starts_with(STOMP_CONNECTION.as_bytes()))
        };
        self.0.values().filter(is_stomp).flat_map(|client| {
            client.consumers.values().filter_map(move |it| {
                let prefetch = it.info.prefetch_size.cast_unsigned();
                Some(CountedConsumer {
                    client_id: client.info.client_id.as_ref(),
                    id: it.info.consumer_id.as_ref()?,
                    info: &it.info,
                    prefetch,
                    is_slow: it.counts.unsettled >= prefetch,
                    counts: it.counts,
                })
            })
        })
    }

    fn consumer(&mut self, session: SessionId, number: u64) -> Option<&mut ForeignConsumer> {
        self.0.get_mut(&session)?.consumers.get_mut(&number)
    }
}

impl CoordinatorScope<'_, '_> {
    /// Must be called when a batch ends.
    pub fn take_notices(&mut self) {
        for notice in std::mem::take(&mut self.jms.notices) {
            self.take_notice(notice);
        }
    }

    fn take_notice(&mut self, notice: ClientNotice) {
        let clients = &mut self.vhost.foreign_clients.0;
        match notice {
            ClientNotice::Connected(session, user, info) => {
                let client = ForeignClient {
                    user,
                    info,
                    consumers: BTreeMap::new(),
                    watchers: BTreeMap::new(),
                };
                let advisory = self.jms.watchers.watch_others().then(|| client.advisory());
                clients.insert(session, client);
                self.advise_all(advisory);
            }
            ClientNotice::Subscribed(session, number, queue, info) => {
                let Some(client) = clients.get_mut(&session) else {
                    return;
                };
                let advisory = self.jms.count_consumer(&queue, 1);
                let advisory = advisory.map(|it| OpenwireAdvisory::of_consumer(it, &info));
                let consumer = ForeignConsumer {
                    place: queue,
                    info,
                    counts: ConsumerCounts::default(),
                    was_full: false,
                };
                client.consumers.insert(number, consumer);
                self.advise_all(advisory);
            }
            ClientNotice::Watching(session, number, watcher) => {
                self.watch_foreign(session, number, watcher);
            }
            ClientNotice::Unsubscribed(session, number) => {
                let Some(client) = clients.get_mut(&session) else {
                    return;
                };
                if client.watchers.remove(&watcher_key(number)).is_some() {
                    self.jms.watchers.remove(session, watcher_key(number));
                }
                if let Some(consumer) = client.consumers.remove(&number) {
                    self.advise_removal(&consumer.place, &consumer.info);
                }
            }
            ClientNotice::Temporary(session, place, info) => {
                let advisory = OpenwireAdvisory::of_temporary(&info);
                let known = &mut self.vhost.temporary_infos;
                match info.operation_type {
                    DestinationInfo::ADD => known.insert((session, place), *info),
                    _ => known.remove(&(session, place)),
                };
                self.advise_all([advisory]);
            }
            ClientNotice::Disconnected(session) => {
                let Some(client) = clients.remove(&session) else {
                    return;
                };
                for key in client.watchers.keys() {
                    self.jms.watchers.remove(session, *key);
                }
                for consumer in client.consumers.values() {
                    self.advise_removal(&consumer.place, &consumer.info);
                }
                let advisory = Advisory::of_connection(client.user);
                let id = client.info.connection_id.unwrap_or_default();
                self.advise_all([OpenwireAdvisory::of_removal(advisory, id)]);
            }
            ClientNotice::Advised(advisory) => self.advise_all([advisory]),
            ClientNotice::Delivered(session, number, delivery) => {
                self.count_delivery(session, number, delivery)
            }
            ClientNotice::Settled(session, number, is_acknowledged) => {
                if let Some(consumer) = self.vhost.foreign_clients.consumer(session, number) {
                    let counts = &mut consumer.counts;
                    counts.unsettled = counts.unsettled.saturating_sub(1);
                    counts.acknowledged += u64::from(is_acknowledged);
                }
            }
            ClientNotice::Statistics(request) => {
                request.replies.set(Some(self.statistics_for(&request)))
            }
        }
    }

    fn count_delivery(&mut self, session: SessionId, number: u64, delivery: ForeignDelivery) {
        if self.jms.settings.plugins.statistics {
            (self.vhost.enqueue_times).add(delivery.queue, delivery.waited_ms, self.cx);
        }
        let Some(consumer) = self.vhost.foreign_clients.consumer(session, number) else {
            return;
        };
        let (counts, info) = (&mut consumer.counts, &consumer.info);
        counts.delivered += 1;
        if delivery.is_settled {
            counts.acknowledged += 1;
        } else {
            counts.unsettled += 1;
        }
        let is_full = counts.unsettled >= info.prefetch_size.cast_unsigned();
        let was_full = std::mem::replace(&mut consumer.was_full, is_full);
        let slow = delivery
            .watches_window
            .filter(|_| is_full && !was_full)
            .map(|place| {
                let id = info.consumer_id.clone().unwrap_or_default();
                OpenwireAdvisory::of_consumer(
                    Advisory::of_slow_consumer(&place).with_text("consumerId", id),
                    info,
                )
            });
        self.advise_all(slow);
    }

    fn advise_removal(&mut self, queue: &DestinationName, info: &ConsumerInfo) {
        let id = info.consumer_id.clone().unwrap_or_default();
        let advisory = self.jms.count_consumer(queue, -1);
        self.advise_all(advisory.map(|it| OpenwireAdvisory::of_removal(it, id)));
    }
}
