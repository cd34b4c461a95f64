//! Checks producers that do not decide about their half messages (request 39).

use broker::command_batch::Command;
use broker::id::{MessageRef, Position, SessionId};
use declarations::resource::Resource;
use declarations::rocketmq::decision::DecisionEntry;
use declarations::rocketmq::topic;
use gateway::access::Action;
use gateway::frontend::Context;
use gateway::guard::Rights;
use remoting::RequestCode;
use remoting::header::send::CheckTransactionState;
use remoting::message::RemotingRecord as Stored;

use super::half_messages::{DueStep, TransactionPhase};
use super::half_record::HalfRecord;
use super::{TransactionOutcome, TransactionTask};
use crate::clients::RocketmqClient;
use crate::connection::admit_output;
use crate::coordinator::RocketmqCoordinator;
use crate::in_vhost;
use crate::produce::message::SystemProperties;

/// Maximum number of producers checked per round.
const CHECKS_MAX: usize = 10_000;

impl RocketmqCoordinator {
    /// Starts the next check round or the recovery when it is due.
    pub fn check_transactions(&mut self, cx: &mut Context<'_>) {
        if !self.halves.is_due(cx.now) {
            return;
        }
        for namespace in self.halves.namespaces() {
            match self.halves.of_mut(namespace).due_phase(cx.now) {
                _ if cx.topology.namespace_by_id(namespace).is_none() => {
                    self.halves.remove(namespace)
                }
                Some(TransactionPhase::Idle) => {
                    in_vhost(namespace, cx, |cx| self.recover_transactions(cx))
                }
                Some(TransactionPhase::Ready) => in_vhost(namespace, cx, |cx| self.check_round(cx)),
                Some(TransactionPhase::Recovering) | None => {}
            }
        }
    }

    /// Checks the producers of overdue half messages, and advances the cursors.
    fn check_round(&mut self, cx: &mut Context<'_>) {
        let interval_ms = self.settings.rocketmq.transaction_check_interval_ms;
        let next_round = cx.now.plus(interval_ms);
        self.halves_in(cx).begin_round(next_round);
        if let Some(partition) = topic::partition(cx.names, topic::OP_HALF, 0) {
            // Query the decisions first: the half messages that they refer to were stored earlier.
            self.run_task(TransactionTask::DecisionsEnd, cx, |token| Command::Bounds {
                token,
                partition,
            });
        }
        if cx.topology.hold().is_on() {
            return;
        }
        let mut notes = Vec::new();
        let checks_max = self.settings.rocketmq.transaction_check_max;
        let due = self
            .halves
            .of_mut(cx.names.namespace())
            .due(&self.settings.rocketmq, cx.now);
        for position in due.into_iter().take(CHECKS_MAX) {
            let step = self.halves_in(cx).begin_step(position, checks_max);
            let Some((message, step)) = step else {
                continue;
            };
            let task = match step {
                DueStep::Check(checks) => {
                    notes.push(DecisionEntry::Checked(position, checks));
                    TransactionTask::Check { position }
                }
                DueStep::CheckedOut => TransactionTask::Fetch {
                    position,
                    decision: TransactionOutcome::CheckedOut,
                },
            };
            self.run_task(task, cx, |token| Command::Find { token, message });
        }
        // Store the number of checks, so that it also limits them across restarts.
        notes
            .into_iter()
            .for_each(|note| self.write_entry(note, None, cx));
    }

    /// Request 39: asks a connected producer of the group for its decision.
    pub fn check_producer(
        &mut self,
        position: Position,
        message: MessageRef,
        cx: &mut Context<'_>,
    ) {
        let Some(half) = self.half(position, cx.names) else {
            return;
        };
        let checks = half.checks();
        // A different producer for each check: a connected one may not know the transaction.
        let index = checks as usize;
        let group = self.vhosts.key(cx.names.namespace(), half.producer_group());
        let group = self.clients.producer_group(&group);
        let members = group.into_iter().flatten();
        // Anyone can join a producer group, and the request contains the message.
        let senders =
            members.filter(|(session, client)| may_send(**session, client, half.topic(), cx));
        let senders = Vec::from_iter(senders.take(index + 1));
        let Some(&(&session, client)) = senders.get(index % senders.len().max(1)) else {
            return;
        };
        let grpc_user = client.user.as_ref().filter(|_| client.is_grpc);
        let Some(record) = cx.record(message) else {
            return;
        };
        let Ok((stored, _)) = Stored::decode(record.native) else {
            return;
        };
        if let Err(refused) = admit_output(session, record.native.len(), cx) {
            // The next check asks again.
            return cx.count_error(session, refused.limit.as_deref());
        }
        let store_host = self.connections.host(session);
        let half = HalfRecord::new(
            Stored {
                store_host,
                ..stored
            },
            message,
            checks,
        );
        let mut body = Vec::new();
        let received = record.envelope.received;
        if half.write_check(position, received, &mut body).is_err() {
            return;
        }
        let offset_id = self.connections.offset_id(session, message).to_string();
        let unique = SystemProperties::of(stored.properties)
            .unique
            .unwrap_or_default();
        let header = CheckTransactionState {
            topic: Some(stored.topic.into()),
            tran_state_table_offset: position.0 as i64,
            commit_log_offset: message.as_u64() as i64,
            msg_id: Some(unique.into()),
            transaction_id: Some(unique.into()),
            offset_msg_id: Some(offset_id.into()),
            grpc_user: grpc_user.map(|user| user.name().into()),
        };
        let code = RequestCode::CheckTransactionState;
        self.connections
            .send_oneway(session, code, &header, &body, cx);
    }
}

fn may_send(session: SessionId, client: &RocketmqClient, topic: &str, cx: &Context<'_>) -> bool {
    let rights = Rights::rocketmq(client.user.clone(), session, client.address.ip());
    rights.permits(Action::Write, Resource::Address(topic), cx)
}
