//! The clients that another front end has announced: those of AMQP 1.0, and of RabbitMQ's dialect of STOMP.
//! Watchers and bridges see them like JMS clients. That front end limits their number.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::SessionId;
use declarations::activemq::destination::DestinationName;
use jms::{Advisory, ClientNotice};
use openwire::{ConnectionInfo, ConsumerInfo, DestinationInfo, OpenwireCommand};

use super::OpenwireAdvisory;
use crate::connection::connections::CoordinatorScope;

#[derive(Default)]
pub(crate) struct ForeignClients(BTreeMap<SessionId, ForeignClient>);

struct ForeignClient {
    user: Arc<str>,
    info: Box<ConnectionInfo>,
    consumers: BTreeMap<u64, (DestinationName, Box<ConsumerInfo>)>,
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
    /// For a new watcher.
    pub fn connection_advisories(&self) -> impl Iterator<Item = OpenwireAdvisory> {
        self.0.values().map(ForeignClient::advisory)
    }

    /// The consumers, by their destinations.
    pub fn consumers(&self) -> impl Iterator<Item = (DestinationName, &ConsumerInfo)> {
        let all = self.0.values().flat_map(|client| client.consumers.values());
        all.map(|(queue, info)| (queue.clone(), &**info))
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
        let clients = &mut self.shared.foreign_clients.0;
        match notice {
            ClientNotice::Connected(session, user, info) => {
                let client = ForeignClient {
                    user,
                    info,
                    consumers: BTreeMap::new(),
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
                client.consumers.insert(number, (queue, info));
                self.advise_all(advisory);
            }
            ClientNotice::Unsubscribed(session, number) => {
                let client = clients.get_mut(&session);
                if let Some((queue, info)) = client.and_then(|it| it.consumers.remove(&number)) {
                    self.advise_removal(&queue, &info);
                }
            }
            ClientNotice::Temporary(session, place, info) => {
                let advisory = OpenwireAdvisory::of_temporary(&info);
                let known = &mut self.shared.temporary_infos;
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
                for (queue, info) in client.consumers.values() {
                    self.advise_removal(queue, info);
                }
                let advisory = Advisory::of_connection(client.user);
                let id = client.info.connection_id.unwrap_or_default();
                self.advise_all([OpenwireAdvisory::of_removal(advisory, id)]);
            }
            ClientNotice::Advised(advisory) => self.advise_all([advisory]),
        }
    }

    fn advise_removal(&mut self, queue: &DestinationName, info: &ConsumerInfo) {
        let id = info.consumer_id.clone().unwrap_or_default();
        let advisory = self.jms.count_consumer(queue, -1);
        self.advise_all(advisory.map(|it| OpenwireAdvisory::of_removal(it, id)));
    }
}
