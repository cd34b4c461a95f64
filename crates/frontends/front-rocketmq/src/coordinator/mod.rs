//! State that all RocketMQ connections of a node share. It knows no connection's own state: it
//! reaches clients through [`OpenConnections`].

pub(crate) mod creation;
mod open_connections;
pub(crate) mod pending;
mod request_shares;
pub(crate) mod tables;
pub(crate) mod token_map;
pub(crate) mod user_turns;

use std::sync::Arc;

use broker::id::{MessageRef, Millis, PartitionId, Position, Token};
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::group::GroupConfigs;
use gateway::clock::Clocks;
use gateway::frontend::{Context, DiskUsage};
use gateway::routing::Routing;
use gateway::serving::SlaveProgress;

use crate::acl::{AclChanges, MasterRelay};
use crate::admin::controller::WantedLeader;
use crate::admin::query::QueryReaders;
use crate::admin::surveys::Surveys;
use crate::broker_groups::BrokerGroups;
use crate::clients::RocketmqClients;
use crate::clients::calls::ClientCalls;
use crate::connection::RocketmqCaller;
use crate::consume::catch_up::CatchUpPace;
use crate::consume::changes::ConsumerChanges;
use crate::consume::filter_charges::FilterCharges;
use crate::consume::locks::QueueLocks;
use crate::consume::queue_readers::QueueReaders;
use crate::consume::reset::OffsetResets;
use crate::meters::MessageMeters;
use crate::produce::blocking::UnstoredCopies;
use crate::registry::BrokerRegistry;
use crate::settings::RocketmqSettings;
use crate::soft_state::SoftState;
use crate::tools::ToolState;
use crate::traffic::GroupTraffic;
use crate::transaction::vhost_halves::VhostHalves;
use crate::vhost_keys::VhostKeys;
use creation::PendingChanges;
use open_connections::OpenConnections;
use pending::{PendingRequest, PendingRequests, RequestContinuation, RocketmqContinuation};
use request_shares::RequestShares;

/// Maximum number of buffered log lines.
const LOG_LINES_MAX: usize = 100;

pub(crate) struct RocketmqCoordinator {
    pub settings: Arc<RocketmqSettings>,
    pub vhosts: VhostKeys,
    pub groups: BrokerGroups,
    pub slaves: SlaveProgress,
    pub registry: BrokerRegistry,
    pub wanted_leader: Option<WantedLeader>,
    pub connections: OpenConnections,
    pub pending: PendingRequests,
    pub held_pulls: RequestShares,
    pub catch_up: CatchUpPace,
    pub filter_charges: FilterCharges,
    pub consumer_changes: ConsumerChanges,
    /// Searches of the log, by key or by id.
    pub lookups: RequestShares,
    pub surveys: Surveys,
    pub changes: PendingChanges,
    pub acl: AclChanges,
    pub relay: MasterRelay,
    pub clients: RocketmqClients,
    pub calls: ClientCalls,
    pub resets: OffsetResets,
    pub configs: GroupConfigs,
    pub locks: QueueLocks,
    pub readers: QueueReaders,
    pub meters: MessageMeters,
    pub halves: VhostHalves,
    pub unstored_copies: UnstoredCopies,
    pub queries: QueryReaders,
    pub tools: ToolState,
    pub soft_state: SoftState,
    pub routing: Routing,
    pub buffers: MessageBuffers,
    pub disk: Option<DiskUsage>,
    pub traffic: GroupTraffic,
    pub log_lines: Vec<String>,
}

/// Buffers for the current message; kept to reuse their memory.
#[derive(Default)]
pub(crate) struct MessageBuffers {
    pub record: Vec<u8>,
    pub message_id: String,
}

impl RocketmqCoordinator {
    pub fn new(settings: RocketmqSettings) -> RocketmqCoordinator {
        RocketmqCoordinator {
            connections: OpenConnections::new(&settings),
            groups: BrokerGroups::new(&settings),
            meters: MessageMeters::new(&settings),
            vhosts: VhostKeys::default(),
            slaves: SlaveProgress::default(),
            registry: BrokerRegistry::default(),
            wanted_leader: None,
            traffic: GroupTraffic::new(settings.broker_names().count()),
            settings: Arc::new(settings),
            pending: PendingRequests::default(),
            held_pulls: RequestShares::default(),
            catch_up: CatchUpPace::default(),
            filter_charges: FilterCharges::default(),
            consumer_changes: ConsumerChanges::default(),
            lookups: RequestShares::default(),
            surveys: Surveys::default(),
            changes: PendingChanges::default(),
            acl: AclChanges::default(),
            relay: MasterRelay::default(),
            clients: RocketmqClients::default(),
            calls: ClientCalls::default(),
            resets: OffsetResets::default(),
            configs: GroupConfigs::default(),
            locks: QueueLocks::default(),
            readers: QueueReaders::default(),
            halves: VhostHalves::default(),
            unstored_copies: UnstoredCopies::default(),
            queries: QueryReaders::default(),
            tools: ToolState::default(),
            soft_state: SoftState::default(),
            routing: Routing::default(),
            buffers: MessageBuffers::default(),
            disk: None,
            log_lines: Vec::new(),
        }
    }

    /// Records a stored message. Returns the request that waits for it, if nothing else is missing.
    pub fn record_stored(
        &mut self,
        token: Token,
        message: MessageRef,
        at: Option<(PartitionId, Position)>,
    ) -> Option<PendingRequest> {
        self.traffic.stored(message);
        let mut request = self.pending.stored(token, message, at)?;
        // A half message is kept even if its producer has disconnected.
        if let RocketmqContinuation::Request(RequestContinuation::Send(sent)) =
            &mut request.continuation
            && let Some(half) = sent.take_half()
        {
            let position = at.map(|(_, position)| position).unwrap_or_default();
            let namespace = request.responder.identity.namespace;
            self.halves.of_mut(namespace).add(position, message, *half);
        }
        Some(request)
    }

    /// Logs if topics have queues in broker groups that are not configured.
    pub fn warn_of_hidden_queues(&mut self, cx: &Context<'_>) {
        let configured = self.settings.broker_names().count();
        let topics = cx.topology.all_addresses().map(|address| &address.spec);
        let mut hidden = topics.filter(|spec| spec.partitions_by_group().len() > configured);
        if let Some(first) = hidden.next() {
            self.add_log_line(format!(
                "RocketMQ topic \"{}\" and {} others have queues in broker groups that broker.groups does not list: \
                 clients do not see them",
                first.name,
                hidden.count()
            ));
        }
    }

    /// Removes the state of a closed connection.
    pub fn close(&mut self, caller: &RocketmqCaller, cx: &mut Context<'_>) {
        let session = caller.session;
        self.connections.close(session, caller.identity.users());
        let dropped = self.registry.brokers.close(session);
        self.log_dropped(dropped, "its connection is closed");
        self.clients.remove(session);
        self.fail_calls_to(session, cx);
        self.pending.close(session);
        self.held_pulls.close(session);
        self.lookups.close(session);
        self.surveys.close(session);
        self.forget_queries(session, cx);
    }

    /// Removes what clients have not renewed.
    pub fn expire(&mut self, cx: &mut Context<'_>) {
        self.expire_registry(cx.steady_now());
        self.clients.expire(cx.steady_now());
        self.locks.expire(cx.steady_now());
        self.readers
            .keep_open(|session| self.connections.is_open(session));
        self.traffic.expire(cx.now, cx.topology.limits_met());
        self.catch_up.forget_readers();
        self.meters.forget_deleted(cx.topology);
        self.unstored_copies.forget_stored();
        self.forget_resets(cx);
    }

    /// Whether [`RocketmqCoordinator::expire`] has nothing to do.
    pub fn is_quiet(&self) -> bool {
        self.clients.is_empty()
            && self.locks.is_empty()
            && self.readers.is_empty()
            && self.registry.brokers.is_empty()
    }

    /// When delayed pulls, unanswered calls or undecided transactions are due.
    pub fn deadline(&self, clocks: Clocks) -> Option<Millis> {
        let deadlines = [
            self.catch_up.deadline(),
            self.calls.deadline(),
            self.soft_state.deadline(),
        ];
        let transactions = self.halves.deadline().filter(|_| !self.is_slave());
        clocks.earliest(deadlines.into_iter().flatten().min(), transactions)
    }

    pub fn add_log_line(&mut self, line: String) {
        if self.log_lines.len() < LOG_LINES_MAX && self.log_lines.last() != Some(&line) {
            self.log_lines.push(line);
        }
    }

    /// Logs and returns the error that an AMQP exchange has the topic's name.
    pub fn name_taken(&mut self, name: &str) -> RocketmqError {
        self.add_log_line(format!(
            "RocketMQ topic \"{name}\" refused: an AMQP exchange has this name"
        ));
        RocketmqError::no_topic(name)
    }
}
