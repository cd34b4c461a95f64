//! The [shared tables](broker::shared_table) of the OpenWire front end.

use broker::command_batch::Command;
use broker::shared_table::{SharedTable, TableRelease, TableUsage};
use broker::topology::Topology;
use gateway::frontend::{CloseMode, Context};
use gateway::operated::{FrontendTable, TABLE_FREED};
use gateway::shell::{CloseReason, Service};
use openwire::DestinationKind;

use crate::OpenwireFrontend;
use crate::consume::consumer::OpenwireConsumer;

pub(crate) const TABLES: &[FrontendTable<OpenwireFrontend>] = &[
    SharedTable {
        name: "jms-consumers",
        unit: "consumers",
        usage: |frontend, _| frontend.jms.consumer_shares.consumers.usage(),
        release: TableRelease::Free {
            effect: "closes the user's OpenWire and STOMP connections that have consumers, and its bridges; their \
                     temporary queues are lost",
            free: |frontend, user, cx| frontend.close_consuming(|_| true, user, cx),
        },
    },
    SharedTable {
        name: "wildcard-queues",
        unit: "pairs of consumer and queue",
        usage: |frontend, _| frontend.jms.consumer_shares.wildcard_queues.usage(),
        release: TableRelease::Free {
            effect: "closes the user's connections that have wildcard or composite consumers, and its bridges; \
                     their temporary queues are lost",
            free: |frontend, user, cx| {
                frontend.close_consuming(|it| it.attachments.is_shared(), user, cx)
            },
        },
    },
    SharedTable {
        name: "temporary-queues",
        unit: "temporary queues",
        usage: |it, topology| it.temporaries(DestinationKind::TempQueue, topology),
        release: TableRelease::Free {
            effect: "closes the user's connections that have temporary queues; their messages are lost",
            free: |frontend, user, cx| frontend.close_owners(DestinationKind::TempQueue, user, cx),
        },
    },
    SharedTable {
        name: "temporary-topics",
        unit: "temporary topics",
        usage: |it, topology| it.temporaries(DestinationKind::TempTopic, topology),
        release: TableRelease::Free {
            effect: "closes the user's connections that have temporary topics; their temporary queues are lost",
            free: |frontend, user, cx| frontend.close_owners(DestinationKind::TempTopic, user, cx),
        },
    },
    SharedTable {
        name: "topic-names",
        unit: "announced topics",
        usage: |it, topology| it.jms.usage(topology, |jms| jms.topics.usage()),
        release: TableRelease::Free {
            effect: "forgets the names and counters of the JMS topics that the user has used first; their \
                     subscriptions and messages stay",
            free: |frontend, user, _| {
                frontend.jms.for_each(|_, jms| jms.topics.forget_user(user));
                Vec::new()
            },
        },
    },
    SharedTable {
        name: "recovery-buffers",
        unit: "bytes",
        usage: |it, topology| it.jms.usage(topology, |jms| jms.recovery_buffers.usage()),
        release: TableRelease::Free {
            effect: "drops the messages that recovery policies keep for the topics to which the user has sent",
            free: |frontend, user, _| {
                frontend
                    .jms
                    .for_each(|_, jms| jms.recovery_buffers.drop_sent_by(user));
                Vec::new()
            },
        },
    },
];

impl OpenwireFrontend {
    fn close_consuming(
        &mut self,
        counts: fn(&OpenwireConsumer) -> bool,
        user: &str,
        cx: &mut Context<'_>,
    ) -> Vec<Command> {
        let holders = self.shell.of_user(user, |it| {
            it.connection.forwarder.is_some() || it.connection.consumers.iter().any(counts)
        });
        self.close_all(&holders, CloseReason::TableFreed, cx);
        Vec::new()
    }

    fn close_owners(
        &mut self,
        kind: DestinationKind,
        user: &str,
        cx: &mut Context<'_>,
    ) -> Vec<Command> {
        let mut owners = Vec::new();
        self.jms
            .for_each(|_, jms| owners.extend(jms.temporaries.owners(kind, user)));
        for session in owners {
            self.close_all(&[session], CloseReason::TableFreed, cx);
            // An owner may be a client of another front end.
            cx.connections.set_end_reason(session, TABLE_FREED);
            cx.connections.close(session, CloseMode::AfterFlush);
        }
        Vec::new()
    }

    fn temporaries(&self, kind: DestinationKind, topology: &Topology) -> TableUsage {
        self.jms
            .usage(topology, |jms| jms.temporaries.usage(kind, topology))
    }
}
