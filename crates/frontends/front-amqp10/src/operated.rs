//! What the AMQP 1.0 front end does for operators.

use broker::command_batch::Command;
use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{AddressId, SessionId};
use broker::shared_table::{SharedTable, TableRelease};
use gateway::frontend::{Context, Protocol};
use gateway::operated::{FrontendTable, OperatedFrontend};
use gateway::report::{AmqpSessionReport, ConnectionReport, TrafficReport};
use gateway::shell::{CloseReason, Service};

use crate::Amqp10Frontend;
use crate::client::Amqp10ClientState;

pub(crate) const TABLES: &[FrontendTable<Amqp10Frontend>] = &[
    SharedTable {
        name: "amqp10-links",
        unit: "links",
        usage: |frontend, _| frontend.shared.links.usage(),
        release: TableRelease::Free {
            effect: "closes the user's AMQP 1.0 connections that have links; their temporary queues are lost",
            free: |frontend, user, cx| frontend.free(user, cx, |client| client.links.len()),
        },
    },
    SharedTable {
        name: "amqp10-unfinished",
        unit: "bytes",
        usage: |frontend, _| {
            let shared = &frontend.shared;
            shared.unfinished.usage(shared.settings.unfinished_share())
        },
        release: TableRelease::Free {
            effect: "closes the user's AMQP 1.0 connections with unfinished messages; their temporary queues are lost",
            free: |frontend, user, cx| frontend.free(user, cx, |client| client.unfinished_bytes),
        },
    },
];

impl Amqp10Frontend {
    /// Closes the connections of a user that hold entries of a table.
    fn free(
        &mut self,
        user: &str,
        cx: &mut Context<'_>,
        held: fn(&Amqp10ClientState) -> usize,
    ) -> Vec<Command> {
        let holders = self.shell.of_user(user, |it| held(&it.client) > 0);
        self.close_all(&holders, CloseReason::TableFreed, cx);
        Vec::new()
    }
}

impl OperatedFrontend for Amqp10Frontend {
    fn counters(&self, _protocol: Protocol) -> (ClientCounters, TrafficReport) {
        self.shared.traffic.report()
    }

    fn address_counters(&self, address: AddressId) -> AddressCounters {
        self.shared.routing.cache.counters(address)
    }

    fn connection_report(&self, session: SessionId) -> Option<ConnectionReport> {
        let slot = self.shell.get(session)?;
        let alarms = self.shell.state.alarms_in(slot.client.namespace);
        Some(slot.connection.report(&slot.client, &self.shared, alarms))
    }

    fn session_reports(&self, session: SessionId) -> Vec<AmqpSessionReport> {
        let slot = self.shell.get(session).into_iter();
        let sessions = slot.flat_map(|it| it.connection.sessions());
        Vec::from_iter(sessions.map(|it| it.report(&self.shared.settings)))
    }
}
