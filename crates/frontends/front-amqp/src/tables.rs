//! The [shared tables](broker::shared_table) of the AMQP front end.

use broker::shared_table::{SharedTable, TableRelease};
use gateway::operated::{FrontendTable, TABLE_FREED};

use crate::AmqpFrontend;

pub(crate) const TABLES: &[FrontendTable<AmqpFrontend>] = &[SharedTable {
    name: "amqp-consumers",
    unit: "consumers",
    usage: |frontend, _| frontend.shared.consumers.usage(),
    release: TableRelease::Free {
        effect: "closes the user's AMQP connections that have consumers; their exclusive queues are lost",
        free: |frontend, user, cx| {
            frontend.disconnect_all(cx, |connection| {
                let holds = *connection.client.user_id() == *user
                    && connection.channels.consumer_count() > 0;
                holds.then(|| TABLE_FREED.to_owned())
            });
            Vec::new()
        },
    },
}];
