//! Sends advisories to the clients of RabbitMQ's dialect of STOMP, which another front end serves.

use broker::id::SessionId;
use broker::limits_met::Limit;
use broker::topology::Pattern;
use declarations::activemq::destination::pattern;
use gateway::frontend::Context;
use jms::{ConsumerKey, ForeignWatcher};
use stomp::{StompCommand, StompWriter};

use super::OpenwireAdvisory;
use super::replay::{ListedConnection, existing};
use crate::connection::connections::CoordinatorScope;
use crate::coordinator::OpenwireCoordinator;
use crate::limits::ADVISORY_UNSENT_BYTES_MAX;
use crate::stomp::write_content;
use crate::vhost::OpenwireVhost;

/// For the subscription with this number.
pub(super) fn watcher_key(number: u64) -> ConsumerKey {
    (0, number.cast_signed())
}

impl CoordinatorScope<'_, '_> {
    /// Adds a watcher, and tells it what exists.
    pub(super) fn watch_foreign(
        &mut self,
        session: SessionId,
        number: u64,
        watcher: Box<ForeignWatcher>,
    ) {
        let Some(watchers) = self.vhost.foreign_clients.watchers_mut(session) else {
            return;
        };
        let (key, topics) = (watcher_key(number), Pattern::new(pattern(&watcher.key)));
        (self.jms.watchers).add_binding_key(&watcher.key, session, key);
        watchers.insert(key, watcher);
        let replayed = existing(
            |topic: &str| topics.matches(topic),
            self.vhost
                .connections(self.others)
                .map(ListedConnection::of),
            true,
            self.vhost,
            self.jms,
            self.cx.names,
        );
        for advisory in replayed.iter().filter(|it| topics.matches(it.topic())) {
            self.shared
                .advise_foreign(self.vhost, (session, key), advisory, self.cx);
        }
    }
}

impl OpenwireCoordinator {
    pub(super) fn advise_foreign(
        &mut self,
        vhost: &OpenwireVhost,
        (session, key): (SessionId, ConsumerKey),
        advisory: &OpenwireAdvisory,
        cx: &mut Context<'_>,
    ) {
        if cx.connections.unsent(session) > ADVISORY_UNSENT_BYTES_MAX {
            let limit = Limit::fixed("unsent advisories of a connection");
            cx.topology.limit_met(session, limit);
            return;
        }
        let sequence = self.sequence.next();
        let id = self.next_advisory_id(sequence);
        let number = id.producer_sequence_id.cast_unsigned();
        let Some(watcher) = vhost.foreign_clients.watcher(session, key) else {
            return;
        };
        if !advisory.advisory.is_shown_to(&watcher.rights, false, cx) {
            return;
        }
        let reader = (&watcher.rights, &watcher.peer, false);
        let message = advisory.message(id, None, reader, &self.settings, cx);
        let seconds = cx.now.0 / 1000;
        let out = cx.connections.out(session);
        let mut frame = StompWriter::new(StompCommand::Message, watcher.version, out);
        (watcher.write_names)(advisory.topic(), number, &mut frame);
        frame.header("timestamp", seconds);
        frame.optional("correlation-id", message.correlation_id.as_ref());
        frame.optional("type", message.message_type.as_ref());
        write_content(&message, watcher.form, frame, |frame, body| {
            frame.sized_body(body.bytes);
        });
    }
}
