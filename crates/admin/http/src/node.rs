//! What the API knows about its node.

use std::sync::Arc;

use api::node::NodeIdentity;
use broker::id::NamespaceId;
use broker::limits_met::{Limit, LimitedParty};
use broker::topology::Topology;
use config::{BrokerConfig, HttpConfig, ListenerName, ServerConfig, TlsMode};
use control::service::ControlState;
use rustix::process::{Resource, getrlimit};
use server::auth::password_checker::PasswordChecker;
use server::mailbox::{ControlAuthor, LoopEnded, LoopView};
use server::nodes::forwarding::Forwarding;

use super::activemq::JolokiaPolicy;
use super::bridges::RunningTests;
use super::brokers::BrokerSurveys;
use super::conditions::ConditionalChanges;
use super::events::ConsoleEvents;
use super::flow_graph::FlowSurveys;
use super::login::{ApiUser, KnownUsers, Logins};
use super::members::MemberSurvey;
use super::memory::HttpMemory;
use super::request::HttpPeer;
use super::sessions::ConsoleSessions;
use super::statistics::Statistics;

pub(super) struct ApiNode {
    /// It forwards nothing.
    pub control: ControlState,
    /// `None` on a single node.
    pub forwarding: Option<Arc<Forwarding>>,
    pub members: MemberSurvey,
    pub memory: HttpMemory,
    pub logins: Logins,
    pub known_users: KnownUsers,
    pub sessions: ConsoleSessions,
    pub events: ConsoleEvents,
    pub statistics: Statistics,
    pub flow_surveys: FlowSurveys,
    pub bridge_tests: RunningTests,
    pub conditional_changes: ConditionalChanges,
    pub broker_surveys: BrokerSurveys,
    pub mechanisms: Vec<&'static str>,
    /// Names that RocketMQ's clients and tools see.
    pub broker: BrokerConfig,
    pub http: HttpConfig,
    pub jolokia: JolokiaPolicy,
}

/// A listener as RabbitMQ names its protocol.
pub(super) struct ApiListener {
    pub name: ListenerName,
    pub protocol: &'static str,
    pub address: std::net::IpAddr,
    pub port: u16,
}

impl ApiListener {
    pub fn has_tls(&self) -> bool {
        self.name.spec().tls == Some(TlsMode::Required)
    }
}

impl ApiNode {
    pub fn new(
        control: ControlState,
        passwords: Arc<PasswordChecker>,
        config: &ServerConfig,
    ) -> ApiNode {
        let mut logins = Logins::new(passwords, Arc::clone(&control.remote_logins));
        logins.console_networks = config.http.activemq_networks.clone();
        ApiNode {
            forwarding: control.forwarding.clone(),
            control: control.without_forwarding(),
            members: MemberSurvey::default(),
            memory: HttpMemory::default(),
            logins,
            known_users: KnownUsers::default(),
            sessions: ConsoleSessions::new(&config.http, control.forwarding.is_some()),
            events: ConsoleEvents::default(),
            statistics: Statistics::default(),
            flow_surveys: FlowSurveys::default(),
            conditional_changes: ConditionalChanges::default(),
            bridge_tests: RunningTests::default(),
            broker_surveys: BrokerSurveys::default(),
            mechanisms: config
                .amqp
                .auth_mechanisms
                .iter()
                .map(|one| one.name())
                .collect(),
            broker: config.broker.clone(),
            http: config.http.clone(),
            jolokia: JolokiaPolicy::new(&config.jolokia),
        }
    }

    pub fn identity(&self) -> &NodeIdentity {
        self.control.handle.node()
    }

    pub fn name(&self) -> &str {
        &self.identity().name
    }

    pub fn topology(&self) -> Result<Topology, LoopEnded> {
        self.control.handle.topology()
    }

    /// Whether a messaging client at the address of this peer gets all rights without credentials.
    pub fn is_open_to(&self, peer: &HttpPeer) -> Result<bool, LoopEnded> {
        let address = peer.remote.ip();
        let ask = move |view: &mut LoopView<'_>| {
            let event_loop = &view.event_loop;
            event_loop
                .access
                .is_open_to(address, event_loop.engine.topology())
        };
        self.control.handle.ask_in_any_role(ask)
    }

    /// Whether a stored user belongs to a web console, and so is no user of the messaging protocols.
    pub fn is_of_console(&self, user: &gateway::access::User) -> Result<bool, LoopEnded> {
        let (name, tags) = (Arc::clone(user.id()), user.tags.clone());
        let ask = move |view: &mut LoopView<'_>| view.event_loop.access.is_of_console(&name, &tags);
        Ok(user.backend().is_none() && self.control.handle.ask_in_any_role(ask)?)
    }

    /// Counts and logs the limit that a request has met, if any. Must be called where an error becomes a response.
    pub fn count(&self, limit: Option<Limit>, user: Option<&ApiUser>, peer: &HttpPeer) {
        self.count_in(None, limit, user, peer);
    }

    /// [`ApiNode::count`] for a request whose virtual host may be known.
    pub fn count_in(
        &self,
        namespace: Option<NamespaceId>,
        limit: Option<Limit>,
        user: Option<&ApiUser>,
        peer: &HttpPeer,
    ) {
        if let Some(limit) = limit {
            let party = user.map(|it| LimitedParty::user(it.identity.id()));
            let party = party.unwrap_or_default().about(&peer.remote.to_string());
            let party = LimitedParty { namespace, ..party };
            self.control.handle.limit_met_by(limit, party);
        }
    }

    /// Answers requests in the name of a user.
    pub fn control_of(&self, user: &gateway::access::User, peer: HttpPeer) -> ControlState {
        let author = ControlAuthor {
            user: user.clone(),
            address: peer.remote,
        };
        ControlState {
            handle: self.control.handle.by(author),
            ..self.control.clone()
        }
    }

    /// Sorted by protocol.
    pub fn listeners(&self) -> impl Iterator<Item = ApiListener> {
        let rows = self
            .control
            .listeners
            .iter()
            .map(|(name, address)| ApiListener {
                name: *name,
                protocol: api::names::protocol_of_listener(name.as_str()),
                address: address.ip(),
                port: address.port(),
            });
        let mut rows: Vec<_> = rows.collect();
        rows.sort_by_key(|row| row.protocol);
        rows.into_iter()
    }

    /// The limit of open files.
    pub fn files_max(&self) -> u64 {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        limit.min(u32::MAX.into())
    }

    /// Open files, if the system tells.
    pub fn open_files(&self) -> u64 {
        platform::current().open_file_count().unwrap_or(0) as u64
    }
}
