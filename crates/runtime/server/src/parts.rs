//! The parts that a server is put together with: its front ends, and the services that answer
//! operators. These services use the server, so it knows them only as functions.

use std::any::Any;
use std::net::{SocketAddr, TcpListener};
use std::rc::Rc;
use std::sync::Arc;

use api::node::NodeIdentity;
use broker::timeline::StepSink;
use broker::topology::Topology;
use config::{ListenerName, ServerConfig};
use gateway::frontend::{Protocol, StompDialect};
use gateway::frontends::Frontends;
use gateway::resume::ConversationTracker;
use logins::LoginService;

use crate::auth::password_checker::PasswordChecker;
use crate::auth::remote_logins::RemoteLogins;
use crate::error::ServerError;
use crate::logs::audit::RecentChanges;
use crate::logs::server_log::ServerLog;
use crate::mailbox::ControlHandle;
use crate::net::grpc_clients::GrpcTranslation;
use crate::net::listeners::{ClosedPort, ReservedPort};
use crate::net::tls::ServerTls;
use crate::net::websocket::WebSocketBinding;
pub use crate::nodes::cluster_node::MeetBrokers;
use crate::nodes::forwarding::Forwarding;
pub use crate::nodes::replication::{FindBrokers, ListedBroker};
use crate::setup::lead_setup::LoadDefinitions;

#[derive(Clone)]
pub struct ServerParts {
    pub create_frontends: CreateFrontends,
    pub find_websocket: FindWebSocket,
    pub create_tracker: CreateTracker,
    pub check_definitions: CheckDefinitions,
    pub read_definitions: ReadDefinitions,
    pub load_definitions: LoadDefinitions,
    pub start_services: StartServices,
    pub serve_grpc: fn(&ServerConfig) -> GrpcTranslation,
    pub find_brokers: FindBrokers,
    pub meet_brokers: MeetBrokers,
    pub export_spans: ExportSpans,
}

/// Starts the export of spans, if it is configured. It ends when the result is dropped.
pub type ExportSpans = fn(&NodeIdentity) -> Option<Box<dyn StepSink>>;

/// Creates the front ends of a lead.
pub type CreateFrontends = Rc<dyn Fn(&FrontendSetup<'_>) -> Frontends>;

pub struct FrontendSetup<'a> {
    /// In a cluster, this has the shared settings that are in effect.
    pub config: &'a ServerConfig,
    pub node: &'a NodeIdentity,
    /// The identity of the data directory, which never changes.
    pub identity: u128,
    pub topology: &'a Topology,
}

/// What a WebSocket listener of this protocol and dialect serves, its own protocol first.
pub type FindWebSocket = fn(Protocol, StompDialect) -> &'static [WebSocketBinding];

/// `None` if the connections of the protocol end with the lead.
pub type CreateTracker = fn(Protocol) -> Option<Box<dyn ConversationTracker>>;

/// Fails if the definitions file of the configuration cannot be imported. Adds its users to a topology.
pub type CheckDefinitions = fn(&ServerConfig, Option<&mut Topology>) -> Result<(), ServerError>;

/// Fails if the definitions file of the configuration cannot be imported. Adds all its objects to a topology, and
/// changes no file. `None`: there is no such file.
pub type ReadDefinitions =
    fn(&ServerConfig, Option<&mut Topology>) -> Result<Option<DefinitionsFile>, ServerError>;

pub struct DefinitionsFile {
    pub sha256: String,
    /// The file is the last one that a single node has imported into the data directory.
    pub was_imported: bool,
}

/// Starts the services for operators. They stop when the result is dropped.
pub type StartServices = fn(ServiceContext<'_>) -> Result<Box<dyn Any>, ServerError>;

/// What the services for operators share with the server.
pub struct ServiceContext<'a> {
    pub config: &'a ServerConfig,
    /// The addresses of all listeners.
    pub addresses: &'a [(ListenerName, SocketAddr)],
    pub http_ports: Vec<HttpPort>,
    /// These stay closed, because their plugins are disabled.
    pub disabled_listeners: &'a [ListenerName],
    pub handle: ControlHandle,
    /// `None` on a single node.
    pub forwarding: Option<Arc<Forwarding>>,
    pub log: Arc<ServerLog>,
    pub changes: Arc<RecentChanges>,
    pub tls: Arc<ServerTls>,
    pub passwords: Arc<PasswordChecker>,
    pub remote_logins: Arc<RemoteLogins>,
    pub logins: Arc<LoginService>,
    /// The limit at each of `http_ports`.
    pub http_connections_max: usize,
}

/// A port for HTTP, which may be closed and opened again.
pub struct HttpPort {
    pub name: ListenerName,
    port: ClosedPort,
    /// Set if the port listens before its service has started.
    early: Option<TcpListener>,
    /// Set if all connections use TLS.
    pub tls: Option<Arc<ServerTls>>,
}

impl HttpPort {
    pub(crate) fn new(port: ReservedPort, tls: Option<Arc<ServerTls>>) -> HttpPort {
        HttpPort {
            name: port.name,
            port: port.into(),
            early: None,
            tls,
        }
    }

    pub fn number(&self) -> u16 {
        self.port.at.port()
    }

    pub(crate) fn listen_early(&mut self) -> Result<(), ServerError> {
        self.early = Some(self.port.listen_alone()?);
        Ok(())
    }

    /// The socket does not block. An earlier one must have been dropped.
    pub fn listen(&mut self) -> Result<TcpListener, ServerError> {
        self.early
            .take()
            .map_or_else(|| self.port.listen_alone(), Ok)
    }
}

impl ServerParts {
    /// The message path alone: no definitions file is read, and no operator is answered.
    pub fn without_services(
        frontends: impl Fn(&FrontendSetup<'_>) -> Frontends + 'static,
    ) -> ServerParts {
        ServerParts {
            create_frontends: Rc::new(frontends),
            find_websocket: |_, _| &[],
            create_tracker: |_| None,
            check_definitions: |_, _| Ok(()),
            read_definitions: |_, _| Ok(None),
            load_definitions: |_, _| Ok(Vec::new()),
            start_services: |_| Ok(Box::new(())),
            serve_grpc: |_| Box::new(|_| Err(std::io::ErrorKind::Unsupported.into())),
            find_brokers: |_| Default::default(),
            meet_brokers: |_| Default::default(),
            export_spans: |_| None,
        }
    }
}
