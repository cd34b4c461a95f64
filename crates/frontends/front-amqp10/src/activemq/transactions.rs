//! Local transactions (part 4), for the links of both dialects. Messages and outcomes are kept until the commit, and
//! then written to the log as one batch.
//!
//! A rollback returns the deliveries to their queues as failed ones, whether the receiver has settled them or not. A
//! transaction in which a message was rejected can only be rolled back, because JMS clients do not wait for its sends.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use amqp10::{
    Attach, Coordinator, CoordinatorRequest, Declared, DeliveryState, Disposition,
    LOCAL_TRANSACTIONS, MULTI_SSNS_PER_TXN, MULTI_TXNS_PER_SSN, Modified, Outcome, Role, Symbols,
    TargetOrCoordinator, TransactionalState, condition, write_disposition,
};
use broker::command_batch::{DeliveryOutcome, MessageCopies, Positions};
use broker::id::{Position, QueueId};
use formats::amqp10::received::ReceivedAmqp10;
use gateway::common_limits;
use gateway::guard::Rehearsal;
use jms::{SpaceRequest, TRANSACTION_BYTES_MAX, TRANSACTION_STEPS_MAX, TRANSACTIONS_MAX};

use super::held_bytes::{HeldPayload, HeldPayloads};
use super::routes::{ExchangeRoute, JmsRoute};
use super::space::SendPause;
use crate::error::Amqp10Error;
use crate::incoming::publish::RoutedTransfer;
use crate::incoming::{ArrivedMessage, TransferReceipt, TransferVerdict};
use crate::node::{AttachAnswer, AttachStep, LinkEnding, TargetNode};
use crate::outgoing::without_details;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

const HELD: (&str, usize) = ("messages in the transactions", TRANSACTION_BYTES_MAX);

/// The open transactions of a connection, by their ids.
#[derive(Default)]
pub(super) struct LocalTransactions {
    open: BTreeMap<[u8; 8], LocalTransaction>,
    bytes: HeldPayloads,
}

impl LocalTransactions {
    /// The memory of their messages.
    pub fn held_bytes(&self) -> usize {
        self.bytes.total()
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        self.open.len() * 2 * size_of::<LocalTransaction>()
    }
}

#[derive(Default)]
struct LocalTransaction {
    coordinator: u64,
    sends: Vec<(HeldPayload, TransactedRoutes)>,
    /// How many of them are in RabbitMQ's dialect.
    exchange_sends: usize,
    outcomes: Vec<TransactedOutcome>,
    steps: usize,
    failure: Option<Amqp10Error>,
}

enum TransactedRoutes {
    Exchange(ExchangeRoute),
    /// With whether the message is persistent.
    Places(Vec<JmsRoute>, bool),
}

/// Deliveries of one queue that have the same outcomes.
struct TransactedOutcome {
    queue: QueueId,
    positions: Vec<Position>,
    committed: DeliveryOutcome,
    rolled_back: DeliveryOutcome,
}

/// The node of a link that controls transactions, with its number.
struct TransactionCoordinator(u64);

/// For a link to the coordinator.
pub(crate) fn attach(
    _attach: &Attach<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let capabilities = Symbols::of(&[LOCAL_TRANSACTIONS, MULTI_TXNS_PER_SSN, MULTI_SSNS_PER_TXN]);
    let answer = AttachAnswer::of_target(&TargetOrCoordinator::Coordinator(Coordinator {
        capabilities,
    }));
    Ok(AttachStep::Target(
        Rc::new(TransactionCoordinator(scope.client.jms.new_number())),
        answer,
    ))
}

impl TargetNode for TransactionCoordinator {
    /// A transaction is committed with the rights that its sends had.
    fn rehearse(&self, _: &[u8], _: &Amqp10Scope<'_, '_>, _: &Rehearsal<'_, '_>) {}

    fn receive(
        &self,
        message: &ArrivedMessage<'_>,
        session: &mut Amqp10Session,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<TransferVerdict, Amqp10Error> {
        let receipt = message.receipt;
        if receipt.is_settled {
            return Err(Amqp10Error::invalid_field(
                "a request to the coordinator must not be settled",
            ));
        }
        let begun = match CoordinatorRequest::decode(message.payload)? {
            CoordinatorRequest::Declare(declare) if declare.global_id.is_null() => {
                self.declare(receipt, session, scope)
            }
            CoordinatorRequest::Declare(_) => {
                Err(Amqp10Error::not_implemented("distributed transactions"))
            }
            CoordinatorRequest::Discharge(discharge) if discharge.fail == Some(true) => {
                take(discharge.txn_id, scope)
                    .map(|it| it.roll_back_then(receipt, None, session.channel, scope))
            }
            CoordinatorRequest::Discharge(discharge) => {
                commit(discharge.txn_id, receipt, None, session.channel, scope)
            }
        };
        Ok(begun.map_or_else(TransferVerdict::Rejected, |()| TransferVerdict::Pending))
    }

    /// Consumers must be able to commit during an alarm.
    fn publishes(&self) -> bool {
        false
    }

    fn detached(&self, _end: LinkEnding, scope: &mut Amqp10Scope<'_, '_>) {
        let own = scope
            .client
            .jms
            .transactions
            .open
            .extract_if(.., |_, it| it.coordinator == self.0);
        for (_, transaction) in Vec::from_iter(own) {
            roll_back(transaction.outcomes, scope);
        }
    }
}

impl TransactionCoordinator {
    fn declare(
        &self,
        receipt: TransferReceipt,
        session: &mut Amqp10Session,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let id = scope.client.jms.new_number().to_be_bytes();
        let open = &mut scope.client.jms.transactions.open;
        if open.len() >= TRANSACTIONS_MAX {
            return Err(Amqp10Error::limit(
                common_limits::TRANSACTIONS,
                format!("reached maximum ({TRANSACTIONS_MAX}) of transactions per connection"),
            ));
        }
        open.insert(
            id,
            LocalTransaction {
                coordinator: self.0,
                ..LocalTransaction::default()
            },
        );
        session.conclude_with(
            receipt,
            Outcome::Declared(Declared { txn_id: &id }).into(),
            scope,
        );
        Ok(())
    }
}

/// For a message in RabbitMQ's dialect. It is routed again at the commit.
pub(crate) fn send(
    id: &[u8],
    receipt: TransferReceipt,
    message: &RoutedTransfer<'_>,
    session: &mut Amqp10Session,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<TransferVerdict, Amqp10Error> {
    let messages_max = scope.shared.settings.amqp.channel_tx_message_max;
    let mut add = || {
        let (exchange, key) = (message.envelope.address, message.envelope.key);
        let payload = scope.client.jms.transactions.bytes.hold(
            &message.message.native(),
            key.len(),
            HELD,
            scope,
        )?;
        let transaction = find(id, scope)?;
        if transaction.exchange_sends >= messages_max {
            return Err(Amqp10Error::limit(
                common_limits::TRANSACTION_MESSAGES,
                format!("reached maximum ({messages_max}) of messages per transaction"),
            ));
        }
        transaction.exchange_sends += 1;
        let route = ExchangeRoute {
            exchange: exchange.into(),
            key: key.into(),
            permit: message.permit,
        };
        transaction.add_send(payload, TransactedRoutes::Exchange(route))
    };
    let added = add();
    Ok(added.map_or_else(TransferVerdict::Rejected, |()| {
        accept(id, receipt, session, scope)
    }))
}

pub(super) fn send_to_places(
    id: &[u8],
    (message, parsed): (&ArrivedMessage<'_>, &ReceivedAmqp10<'_>),
    routes: Vec<JmsRoute>,
    session: &mut Amqp10Session,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<TransferVerdict, Amqp10Error> {
    let size = |it: &JmsRoute| {
        size_of_val(it) + it.place.name.len() + it.job.as_ref().map_or(0, |it| it.schedule.len())
    };
    let payload = scope.client.jms.transactions.bytes.hold(
        &[message.payload],
        routes.iter().map(size).sum(),
        HELD,
        scope,
    )?;
    let is_persistent = JmsRoute::is_persistent(parsed, scope);
    find(id, scope)?.add_send(payload, TransactedRoutes::Places(routes, is_persistent))?;
    Ok(accept(id, message.receipt, session, scope))
}

/// A message was rejected, so its transaction cannot be committed.
#[cold]
pub(crate) fn send_failed(id: Option<&[u8]>, error: &Amqp10Error, scope: &mut Amqp10Scope<'_, '_>) {
    if let Some(transaction) = id.and_then(|id| find(id, scope).ok()) {
        transaction.sends.clear();
        transaction.failure.get_or_insert_with(|| error.clone());
    }
}

fn accept(
    txn_id: &[u8],
    receipt: TransferReceipt,
    session: &mut Amqp10Session,
    scope: &mut Amqp10Scope<'_, '_>,
) -> TransferVerdict {
    let state = TransactionalState {
        txn_id,
        outcome: Some(Outcome::Accepted),
    };
    session.conclude_with(receipt, DeliveryState::Transactional(state), scope);
    TransferVerdict::Pending
}

/// For a receiver's disposition in a transaction. An error ends the session.
pub(crate) fn settle(
    session: &mut Amqp10Session,
    disposition: &Disposition<'_>,
    state: &TransactionalState<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<(), Amqp10Error> {
    if find(state.txn_id, scope)?.steps >= TRANSACTION_STEPS_MAX {
        return Err(too_many_steps());
    }
    let outcome = match state.outcome {
        Some(Outcome::Modified(modified)) if !modified.message_annotations.is_empty() => {
            return Err(Amqp10Error::not_implemented(
                "annotations of an outcome in a transaction",
            ));
        }
        Some(outcome) => without_details(&outcome),
        None if disposition.settled => Outcome::Released,
        None => return Ok(()),
    };
    let (first, last) = (
        disposition.first,
        disposition.last.unwrap_or(disposition.first),
    );
    let mut groups: BTreeMap<_, Vec<Position>> = BTreeMap::new();
    session.unsettled.take_range(first, last, |sent| {
        groups
            .entry((sent.handle, sent.queue))
            .or_default()
            .push(sent.position);
    });
    if !disposition.settled && !groups.is_empty() {
        let state = DeliveryState::Transactional(TransactionalState {
            txn_id: state.txn_id,
            outcome: Some(outcome),
        });
        write_disposition(
            session.channel,
            Role::Sender,
            first,
            last,
            state,
            scope.out(),
        );
    }
    let failed = Outcome::Modified(Modified {
        delivery_failed: true,
        ..Modified::default()
    });
    for ((handle, queue), positions) in groups {
        let link = session
            .outgoing
            .get_mut(&handle)
            .expect("an unsettled delivery has a link");
        for _ in &positions {
            link.counters.acknowledged += u64::from(outcome == Outcome::Accepted);
            if link.credit.count_settled() {
                session.stale_credit.push(handle);
            }
        }
        let [committed, rolled_back] =
            [&outcome, &failed].map(|it| link.node.outcome(it, queue, scope));
        find(state.txn_id, scope)?.add_outcome(TransactedOutcome {
            queue,
            positions,
            committed,
            rolled_back,
        });
    }
    Ok(())
}

/// A transaction stays open while it waits for space, so that it ends with its coordinator.
fn commit(
    id: &[u8],
    receipt: TransferReceipt,
    space: Option<SpaceRequest>,
    channel: u16,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<(), Amqp10Error> {
    if scope.may_be_full() {
        let (jms, names, now) = (scope.shared.jms.clone(), scope.cx.names, scope.cx.now);
        let transaction = find(id, scope)?;
        let mut request =
            space.unwrap_or_else(|| transaction.request_space(&jms.state(names), now));
        match scope.await_space(&mut request) {
            Ok(None) => {}
            Ok(Some(pause)) => {
                let id = id.to_vec();
                pause.then(channel, scope, move |session, _, scope| {
                    if let Err(error) = commit(&id, receipt, Some(request), channel, scope) {
                        session.conclude(receipt, TransferVerdict::Rejected(error), scope);
                    }
                });
                return Ok(());
            }
            Err(error) => send_failed(Some(id), &error, scope),
        }
    }
    let mut transaction = take(id, scope)?;
    match transaction.failure.take() {
        Some(failure) => transaction.roll_back_then(receipt, Some(failure), channel, scope),
        None => transaction.write(receipt, channel, scope),
    }
    Ok(())
}

/// Makes the commands of `work` one entry of the log. They were checked, so only the limit of
/// [`MessageCopies`] can fail them.
pub(super) fn atomically(
    scope: &mut Amqp10Scope<'_, '_>,
    work: impl FnOnce(&mut Amqp10Scope<'_, '_>) -> Result<(), Amqp10Error>,
) -> SendPause {
    let session = scope.client.session;
    scope.flush_accepted();
    scope.cx.commands.begin(session);
    if work(scope).is_err() {
        // The only way to make the broker refuse the whole entry.
        scope
            .cx
            .commands
            .count_copies(session, MessageCopies::BYTES_MAX + 1);
    }
    let token = scope.client.answers.new_token();
    scope.cx.commands.commit(session, token);
    match scope.cx.commands.fills_backlog() {
        true => SendPause::Short(token),
        false => SendPause::Long(token),
    }
}

impl LocalTransaction {
    fn add_send(
        &mut self,
        payload: HeldPayload,
        routes: TransactedRoutes,
    ) -> Result<(), Amqp10Error> {
        if self.steps >= TRANSACTION_STEPS_MAX {
            return Err(too_many_steps());
        }
        self.steps += 1;
        self.sends.push((payload, routes));
        Ok(())
    }

    fn add_outcome(&mut self, mut added: TransactedOutcome) {
        self.steps += added.positions.len();
        let key = (added.queue, &added.committed, &added.rolled_back);
        match self
            .outcomes
            .last_mut()
            .filter(|it| (it.queue, &it.committed, &it.rolled_back) == key)
        {
            Some(last) => last.positions.append(&mut added.positions),
            None => self.outcomes.push(added),
        }
    }

    fn request_space(&self, jms: &jms::JmsState, now: broker::id::Millis) -> SpaceRequest {
        let mut places = BTreeSet::new();
        for (_, routes) in &self.sends {
            if let TransactedRoutes::Places(routes, is_persistent) = routes {
                places.extend(
                    routes
                        .iter()
                        .map(|route| (route.place.clone(), *is_persistent)),
                );
            }
        }
        jms.request_space(places, now)
    }

    fn write(self, receipt: TransferReceipt, channel: u16, scope: &mut Amqp10Scope<'_, '_>) {
        let LocalTransaction {
            sends, outcomes, ..
        } = self;
        let part = TransferReceipt {
            is_settled: true,
            ..receipt
        };
        let pause = atomically(scope, |scope| {
            for (payload, routes) in &sends {
                let payload = payload.lend(scope);
                let message = ReceivedAmqp10::parse(payload)?;
                match routes {
                    TransactedRoutes::Exchange(route) => route.publish(&message, part, scope)?,
                    TransactedRoutes::Places(routes, _) => {
                        JmsRoute::publish_all(routes, (&message, payload), part, scope)?;
                    }
                }
            }
            for it in &outcomes {
                scope.settle(
                    it.queue,
                    Positions::Many(it.positions.clone()),
                    it.committed.clone(),
                );
            }
            Ok(())
        });
        let confirmed = sends.len() as u64;
        pause.then(channel, scope, move |session, answer, scope| match answer {
            Ok(_) => {
                count_committed(confirmed, &outcomes, scope);
                session.conclude_with(receipt, DeliveryState::ACCEPTED, scope);
            }
            Err(refusal) => {
                let refused = LocalTransaction {
                    outcomes,
                    ..LocalTransaction::default()
                };
                refused.roll_back_then(receipt, Some(refusal.into()), channel, scope);
            }
        });
    }

    /// The answer waits until the deliveries are back, so that later ones do not overtake them.
    fn roll_back_then(
        self,
        receipt: TransferReceipt,
        failure: Option<Amqp10Error>,
        channel: u16,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        roll_back(self.outcomes, scope);
        SendPause::Long(scope.barrier()).then(
            channel,
            scope,
            move |session, _, scope| match failure {
                None => session.conclude_with(receipt, DeliveryState::ACCEPTED, scope),
                Some(failure) => {
                    let text = format!(
                        "the transaction was rolled back: {}",
                        failure.description(&scope.client.vhost)
                    );
                    let error = Amqp10Error::new(condition::TRANSACTION_ROLLBACK, text);
                    session.conclude(receipt, TransferVerdict::Rejected(error), scope);
                }
            },
        );
    }
}

fn roll_back(outcomes: Vec<TransactedOutcome>, scope: &mut Amqp10Scope<'_, '_>) {
    for it in outcomes {
        scope.settle(it.queue, Positions::Many(it.positions), it.rolled_back);
    }
}

fn count_committed(
    confirmed: u64,
    outcomes: &[TransactedOutcome],
    scope: &mut Amqp10Scope<'_, '_>,
) {
    scope.client.counters.confirmed += confirmed;
    scope.shared.traffic.published.confirmed += confirmed;
    for it in outcomes
        .iter()
        .filter(|it| it.committed == DeliveryOutcome::Accept)
    {
        let count = it.positions.len() as u64;
        scope.client.counters.deliveries.acknowledged += count;
        if let Some(queue) = scope.cx.topology.queue_by_id(it.queue) {
            scope
                .shared
                .traffic
                .delivered(queue.spec.queue_type)
                .deliveries
                .acknowledged += count;
        }
    }
}

fn find<'s>(
    id: &[u8],
    scope: &'s mut Amqp10Scope<'_, '_>,
) -> Result<&'s mut LocalTransaction, Amqp10Error> {
    scope
        .client
        .jms
        .transactions
        .open
        .get_mut(id)
        .ok_or_else(unknown_id)
}

fn take(id: &[u8], scope: &mut Amqp10Scope<'_, '_>) -> Result<LocalTransaction, Amqp10Error> {
    scope
        .client
        .jms
        .transactions
        .open
        .remove(id)
        .ok_or_else(unknown_id)
}

fn unknown_id() -> Amqp10Error {
    Amqp10Error::new(
        condition::TRANSACTION_UNKNOWN_ID,
        "the connection has no open transaction with this id",
    )
}

fn too_many_steps() -> Amqp10Error {
    Amqp10Error::limit(
        common_limits::TRANSACTION_STEPS,
        format!(
            "reached maximum ({TRANSACTION_STEPS_MAX}) of messages and outcomes per transaction"
        ),
    )
}
