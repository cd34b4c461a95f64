//! The publishers of a connection.

use std::sync::Arc;

use broker::id::QueueId;
use broker::limits_met::Limit;
use broker::streams::{StreamCommand, StreamTracking};
use gateway::guard::StreamUse;
use stream::StreamCode;

use crate::connection::StreamConnection;
use crate::limits::REFERENCE_BYTES_MAX;
use crate::shared::StreamScope;

pub(crate) struct DeclaredPublisher {
    pub stream: QueueId,
    pub stream_name: Arc<str>,
    /// The bookmark of its sequence, if it has a name.
    pub sequence: Option<Arc<str>>,
    /// An entry of a publisher with a name was refused. A later one would make it a duplicate, so that its next attempt
    /// would be confirmed and not stored. So the publisher stores nothing more, and is dropped after its error.
    pub has_gap: bool,
    /// As in RabbitMQ, a batch counts as one.
    pub published: u64,
    pub confirmed: u64,
    pub errored: u64,
}

impl StreamConnection {
    pub fn declare_publisher(
        &mut self,
        id: u8,
        name: &str,
        stream: &str,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        // RabbitMQ's clients expect this during a disk alarm. In a full virtual host, the first Publish waits instead.
        if scope.shell.server_alarms().disk {
            return Err(StreamCode::PRECONDITION_FAILED);
        }
        let found = self.permitted_stream(StreamUse::Publish, stream, scope);
        if !matches!(found, Err(StreamCode::ACCESS_REFUSED))
            && (name.len() > REFERENCE_BYTES_MAX || self.publishers.contains_key(&id))
        {
            if name.len() > REFERENCE_BYTES_MAX {
                scope.cx.topology.limit_met(self.session, Limit::NAME);
            }
            return Err(StreamCode::PRECONDITION_FAILED);
        }
        let queue = found?;
        let sequence = (!name.is_empty()).then(|| StreamTracking::Sequence.bookmark(name));
        let mut others = self.publishers.values();
        if sequence.is_some() && others.any(|it| it.stream == queue.id && it.sequence == sequence) {
            return Err(StreamCode::PRECONDITION_FAILED);
        }
        if let Some(sequence) = sequence.clone() {
            let stream = queue.id;
            scope.cx.connections.set_has_names(self.session);
            self.command(StreamCommand::DeclarePublisher { stream, sequence }, scope)?;
        }
        let publisher = DeclaredPublisher {
            stream: queue.id,
            stream_name: Arc::clone(&queue.spec.name),
            sequence,
            has_gap: false,
            published: 0,
            confirmed: 0,
            errored: 0,
        };
        self.publishers.insert(id, Box::new(publisher));
        scope.shared.add_use(queue.id, self.session);
        scope.shared.counters.publishers += 1;
        Ok(())
    }

    pub fn delete_publisher(
        &mut self,
        id: u8,
        scope: &mut StreamScope<'_, '_>,
    ) -> Option<Box<DeclaredPublisher>> {
        let publisher = self.publishers.remove(&id)?;
        if let Some(sequence) = publisher.sequence.clone() {
            let stream = publisher.stream;
            // It needs no right, so it cannot be refused.
            let _ = self.command(StreamCommand::DeletePublisher { stream, sequence }, scope);
        }
        scope.shared.remove_use(publisher.stream, self.session);
        scope.shared.counters.publishers -= 1;
        Some(publisher)
    }
}
