//! What operators ask the front end of a worker. It is plain data, because the worker may be on another node.

use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{AddressId, SessionId};

use crate::frontend::{Context, Frontend, Protocol};
use crate::report::{ChurnCounters, ConnectionReport, ConsumerReport, TrafficReport};

/// A worker skips the sessions of others.
#[derive(Clone, PartialEq, Debug)]
pub enum WorkerQuestion {
    /// Until they and their channels number `size_max`.
    Connections {
        sessions: Vec<SessionId>,
        size_max: usize,
    },
    /// Each session with the number of its first consumers that are skipped.
    Consumers {
        sessions: Vec<(SessionId, usize)>,
        count_max: usize,
    },
    Counters,
    Addresses(Vec<AddressId>),
    /// See [`Frontend::free_table`]. A front end that runs on workers leaves no commands to the operator.
    FreeTable {
        table: Box<str>,
        user: Box<str>,
    },
}

/// What was not asked for is empty.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct WorkerAnswer {
    pub connections: Vec<(SessionId, ConnectionReport)>,
    /// The first connection that there was no room for.
    pub left_out: Option<SessionId>,
    /// The received and the sent bytes of those connections.
    pub transferred: Vec<(SessionId, (u64, u64))>,
    pub consumers: Vec<(SessionId, ConsumerReport)>,
    pub counters: ClientCounters,
    pub traffic: TrafficReport,
    /// Empty if the worker shares these counts with the core.
    pub churn: ChurnCounters,
    pub addresses: Vec<AddressCounters>,
}

impl WorkerQuestion {
    /// The protocol whose connections workers serve.
    pub const PROTOCOL: Protocol = Protocol::Amqp;

    pub fn answer(&self, frontend: &mut dyn Frontend, cx: &mut Context<'_>) -> WorkerAnswer {
        let mut answer = WorkerAnswer::default();
        match self {
            WorkerQuestion::Connections { sessions, size_max } => {
                let mut size = 0;
                for &session in sessions {
                    if size >= *size_max {
                        answer.left_out = Some(session);
                        break;
                    }
                    if let Some(report) = frontend.connection_report(session) {
                        size += 1 + report.channels.len();
                        answer.connections.push((session, report));
                    }
                }
            }
            WorkerQuestion::Consumers {
                sessions,
                count_max,
            } => {
                for &(session, skipped) in sessions {
                    let room = count_max - answer.consumers.len();
                    let found = frontend.consumer_reports(session, skipped, room);
                    (answer.consumers).extend(found.into_iter().map(|it| (session, it)));
                }
            }
            WorkerQuestion::Counters => {
                (answer.counters, answer.traffic) = frontend.counters(WorkerQuestion::PROTOCOL);
            }
            WorkerQuestion::Addresses(ids) => {
                answer.addresses = ids
                    .iter()
                    .map(|it| frontend.address_counters(*it))
                    .collect();
            }
            WorkerQuestion::FreeTable { table, user } => {
                let commands = frontend.free_table(table, user, cx);
                assert!(commands.is_empty(), "no answer has room for them");
            }
        }
        answer
    }
}
