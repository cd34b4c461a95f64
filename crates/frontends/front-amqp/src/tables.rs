//! The [shared tables](broker::shared_table) of the AMQP front end.

use broker::shared_table::{SharedTable, TableRelease};
use gateway::operated::FrontendTable;
use gateway::shell::{CloseReason, Service};

use crate::AmqpFrontend;
use crate::slot::AmqpSlot;

pub(crate) const TABLES: &[FrontendTable<AmqpFrontend>] = &[SharedTable {
    name: "amqp-consumers",
    unit: "consumers",
    usage: |frontend, _| frontend.shared.consumers.usage(),
    release: TableRelease::Free {
        effect: "closes the user's AMQP connections that have consumers; their exclusive queues are lost",
        free: |frontend, user, cx| {
            let consumes = |it: &AmqpSlot| it.connection.channels.consumer_count() > 0;
            let holders = frontend.shell.of_user(user, consumes);
            frontend.close_all(&holders, CloseReason::TableFreed, cx);
            Vec::new()
        },
    },
}];
