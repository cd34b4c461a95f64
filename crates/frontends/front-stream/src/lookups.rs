//! Metadata, Route and Partitions, which the topology answers.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::topology::{Address, Queue, QueueType, Route};
use broker::work::cost;
use declarations::rabbitmq::{exchange, super_stream};
use gateway::guard::StreamUse;
use stream::{NO_LEADER, StreamBroker, StreamCode, StreamList, StreamMetadata, StreamResponse};

use crate::connection::StreamConnection;
use crate::shared::StreamScope;

/// The reference of the one broker that a client learns of. Every node relays, so it is the one that it has reached.
const ONLY_BROKER: u16 = 0;

impl StreamScope<'_, '_> {
    /// Charges the connection for the streams or bindings that a request looks at.
    pub fn charge_lookups(&self, count: usize) {
        self.cx
            .topology
            .work()
            .charge(count as u64 * cost::INDEX_STEP);
    }
}

impl StreamConnection {
    pub fn metadata(
        &mut self,
        correlation: u32,
        names: StreamList<'_, &str>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        scope.charge_lookups(names.len());
        let mut streams = Vec::new();
        for stream in BTreeSet::from_iter(names) {
            let (code, leader) = match self.permitted_stream(StreamUse::Locate, stream, scope) {
                Ok(_) => (StreamCode::OK, ONLY_BROKER),
                Err(code) => (code, NO_LEADER),
            };
            streams.push(StreamMetadata {
                stream,
                code,
                leader,
                replicas: StreamList::EMPTY,
            });
        }
        let address = self
            .terms
            .address
            .clone()
            .filter(|_| streams.iter().any(|it| it.code.is_ok()));
        let broker = address.as_ref().map(|it| StreamBroker {
            reference: ONLY_BROKER,
            host: &it.host,
            port: it.port.into(),
        });
        let (brokers, streams) = (StreamList::of(broker.as_slice()), StreamList::of(&streams));
        self.respond(
            correlation,
            StreamResponse::Metadata { brokers, streams },
            scope,
        );
    }

    pub fn route(
        &mut self,
        correlation: u32,
        key: &str,
        name: &str,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        let exchange = self.permitted_exchange(StreamUse::Publish, name, scope)?;
        let (topology, mut route) = (scope.cx.topology, Route::default());
        topology.route(exchange, &[key], &(), &mut route);
        scope.charge_lookups(route.queues.len());
        let queues = route
            .queues
            .iter()
            .filter_map(|id| topology.queue_by_id(*id));
        let streams = queues.filter(|it| it.spec.queue_type == QueueType::Stream);
        let streams = self.permitted_names(StreamUse::Publish, name, streams, scope)?;
        let (code, streams) = (StreamCode::OK, StreamList::of(&streams));
        self.respond(correlation, StreamResponse::Route { code, streams }, scope);
        Ok(())
    }

    pub fn partitions(
        &mut self,
        correlation: u32,
        name: &str,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        let exchange = self.permitted_exchange(StreamUse::Locate, name, scope)?;
        scope.charge_lookups(scope.cx.topology.binding_count_from(exchange));
        let streams = super_stream::partitions(scope.cx.names, name).unwrap_or_default();
        let streams = self.permitted_names(StreamUse::Locate, name, streams, scope)?;
        let (code, streams) = (StreamCode::OK, StreamList::of(&streams));
        self.respond(
            correlation,
            StreamResponse::Partitions { code, streams },
            scope,
        );
        Ok(())
    }

    fn permitted_exchange<'c>(
        &self,
        how: StreamUse,
        name: &str,
        scope: &StreamScope<'_, 'c>,
    ) -> Result<&'c Address, StreamCode> {
        let right = self.rights.check_super_stream(how, name, [], scope.cx);
        right.map_err(|_| StreamCode::ACCESS_REFUSED)?;
        exchange::visible(scope.cx.names, name).ok_or(StreamCode::STREAM_DOES_NOT_EXIST)
    }

    fn permitted_names<'t>(
        &self,
        how: StreamUse,
        exchange: &str,
        streams: impl IntoIterator<Item = &'t Arc<Queue>>,
        scope: &StreamScope<'_, '_>,
    ) -> Result<Vec<&'t str>, StreamCode> {
        let names = Vec::from_iter(streams.into_iter().map(|it| &*it.spec.name));
        let right = self
            .rights
            .check_super_stream(how, exchange, names.iter().copied(), scope.cx);
        right
            .map(|()| names)
            .map_err(|_| StreamCode::ACCESS_REFUSED)
    }
}
