//! Starts a server from a configuration.

use std::any::Any;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use mio::{Poll, Waker};

use api::node::NodeIdentity;
use broker::topology::Topology;
use config::{ListenerName, ServerConfig};
use engine::BrokerEngine;
use engine::clock::Clock;
use gateway::event_loop::EventLoop;
use gateway::frontends::Frontends;
use gateway::internal_event::RecordReaders;
use store::{Disk, FileDisk};
use terminal::output;

use crate::access::AccessRules;
use crate::audit::{AuditLog, RecentChanges};
use crate::connection_table::ConnectionTable;
use crate::descriptors::DescriptorBudget;
use crate::engine_settings::engine_settings;
use crate::entropy::Entropy;
use crate::error::ServerError;
use crate::mailbox::mailbox;
use crate::node_config::rehearse;
use crate::parts::{HttpPort, ServerParts, ServiceContext};
use crate::password_checker::PasswordChecker;
use crate::pending_logins::PendingLogins;
use crate::reactor::{LeadSettings, Reactor, ReactorRequests, waker};
use crate::remote_logins::RemoteLogins;
use crate::server_log::ServerLog;
use crate::signals::Signals;
use crate::startup_lock::StartupLock;
use crate::tls::ServerTls;
use crate::{reload, report, service_manager, users};

/// A server that listens. Clients are served while [`Server::run`] runs.
pub struct Server {
    reactor: Reactor,
    addresses: Vec<(ListenerName, SocketAddr)>,
    handle: ServerHandle,
    registry: mio::Registry,
    _services: Box<dyn Any>,
}

/// Controls a running server from another thread.
#[derive(Clone)]
pub struct ServerHandle {
    requests: Arc<ReactorRequests>,
    waker: Arc<Waker>,
}

impl ServerHandle {
    /// Stops the server in order.
    pub fn stop(&self) {
        self.requests.stop.store(true, Ordering::Release);
        self.wake();
    }

    /// The server ceases to lead and begins again. All clients are disconnected, as in a crash, and
    /// nothing durable is lost.
    pub fn change_lead(&self) {
        self.requests.change_lead.store(true, Ordering::Release);
        self.wake();
    }

    /// Applies changed settings and certificates.
    pub fn reload(&self) {
        self.requests.reload.store(true, Ordering::Release);
        self.wake();
    }

    fn wake(&self) {
        // Fails only if the reactor has already ended.
        let _ = self.waker.wake();
    }
}

impl Server {
    /// Recovers the data directory, sets up the users, and listens.
    pub fn open(config: &ServerConfig, parts: ServerParts) -> Result<Server, ServerError> {
        let disk = Arc::new(FileDisk::new(config.data_dir.0.as_path()));
        let lock = StartupLock::try_acquire(disk, config)?;
        let log = Arc::default();
        Server::open_claimed(lock, config, parts, Arc::default(), log)
    }

    /// Like [`Server::open`], with ports and data directory already locked.
    fn open_claimed(
        lock: StartupLock,
        config: &ServerConfig,
        parts: ServerParts,
        requests: Arc<ReactorRequests>,
        log: Arc<ServerLog>,
    ) -> Result<Server, ServerError> {
        let StartupLock { ports, disk } = lock;
        let http_count = ports.iter().filter(|port| port.name.is_http()).count();
        let descriptors = DescriptorBudget::claim(ports.len(), http_count)?;
        descriptors.report(config.limits.connections);
        let tls = ServerTls::open(&config.tls)?;
        let changes = Arc::<RecentChanges>::default();
        let audit_file = config.log.audit_file.as_deref();
        let audit = AuditLog::open(&config.data_dir.0, audit_file, Arc::clone(&changes))?;
        let poll = Poll::new().map_err(ServerError::Poll)?;
        let registry = poll.registry().try_clone().map_err(ServerError::Poll)?;
        let waker = waker(&poll).map_err(ServerError::Poll)?;
        let handle = ServerHandle {
            requests: Arc::clone(&requests),
            waker: Arc::clone(&waker),
        };
        let node = Arc::new(NodeIdentity::single());
        let (control, mailbox) = mailbox(Arc::clone(&waker), Arc::clone(&node));
        let wake = Arc::new(move || {
            let _ = waker.wake();
        });
        let mut clock = Clock::default();
        let check = |stored: &Topology| {
            rehearse(stored, config, parts.check_definitions).map_err(|error| error.to_string())
        };
        let settings = engine_settings(config);
        let engine = BrokerEngine::open_checked(&settings, disk, wake, &mut clock, Some(&check))?;
        let anonymous = users::anonymous(config);
        report::anonymous(&anonymous.networks);
        let connections = ConnectionTable::new(config.limits.clone());
        let passwords = Arc::new(PasswordChecker::new()?);
        let pending = PendingLogins::start(Arc::clone(&passwords), control.clone());
        let pending = pending.map_err(ServerError::PasswordThread)?;
        let remote_logins = Arc::new(RemoteLogins::new(config));
        let access = AccessRules::new(
            anonymous,
            Arc::clone(&passwords),
            Arc::clone(&remote_logins),
            Some(pending),
        );
        let mut entropy = Entropy::new()?;
        let draw = move || entropy.draw();
        let mut event_loop =
            EventLoop::new(engine, connections, Frontends::default(), access, draw);
        event_loop.record_readers = RecordReaders::Only(BTreeSet::new());
        let addresses: Vec<_> = ports.iter().map(|port| (port.name, port.at)).collect();
        let lead = LeadSettings {
            create_frontends: parts.create_frontends,
            load_definitions: parts.load_definitions,
            config: config.clone(),
            node,
            connections_max: descriptors.connections,
        };
        let (http_ports, ports): (Vec<_>, Vec<_>) =
            ports.into_iter().partition(|port| port.name.is_http());
        let reloader = reload::start(
            config,
            Arc::clone(&tls),
            control.clone(),
            Arc::clone(&log),
            Arc::clone(&remote_logins),
        );
        let mut reactor = Reactor::new(
            poll,
            event_loop,
            clock,
            lead,
            ports,
            Arc::clone(&tls),
            audit,
            mailbox,
            requests,
            reloader,
        );
        reactor.begin_lead()?;
        report::users(reactor.topology(), &remote_logins);
        report::listening(&addresses);
        let http_ports = http_ports.into_iter().map(|port| {
            let (name, tls) = (port.name, port.tls.map(|_| Arc::clone(&tls)));
            let listener = port.listen_alone()?;
            Ok(HttpPort {
                name,
                listener,
                tls,
            })
        });
        let http_ports = http_ports.collect::<Result<_, ServerError>>()?;
        let services = (parts.start_services)(ServiceContext {
            config,
            addresses: &addresses,
            http_ports,
            handle: control,
            log,
            changes,
            tls,
            passwords,
            remote_logins,
            http_connections_max: descriptors.per_http_port,
        })?;
        reactor.open_ports()?;
        Ok(Server {
            reactor,
            addresses,
            handle,
            registry,
            _services: services,
        })
    }

    /// The addresses of each listener, in the order of the configuration.
    pub fn addresses(&self) -> impl Iterator<Item = (ListenerName, SocketAddr)> + '_ {
        self.addresses.iter().copied()
    }

    pub fn handle(&self) -> ServerHandle {
        self.handle.clone()
    }

    /// The line on standard output when the server is ready, with the first address of each
    /// listener.
    pub fn ready_line(&self) -> String {
        let mut line = String::from("troika ready");
        let mut told = None;
        for (name, address) in self.addresses() {
            if told.replace(name) != Some(name) {
                line += &format!(" {name}={address}");
            }
        }
        line
    }

    /// Serves clients until it is stopped or the disk fails.
    pub fn run(mut self) -> Result<(), ServerError> {
        self.reactor.run()?;
        self.reactor.shut_down()
    }
}

/// Runs the whole server: locks ports and data directory, recovers, prints the ready line, and
/// serves clients until SIGTERM or SIGINT. SIGHUP reloads the configuration. The caller has the log
/// written to `log`. All persistent files use `disk`.
pub fn serve(
    disk: Arc<dyn Disk>,
    config: &ServerConfig,
    parts: ServerParts,
    log: Arc<ServerLog>,
) -> Result<(), ServerError> {
    let signals = Signals::install().map_err(ServerError::Signals)?;
    let was_stopped = || signals.received().is_some();
    report::starting(config);
    let Some(lock) = StartupLock::acquire(disk, config, &was_stopped)? else {
        report::stopping(&signals);
        return Ok(());
    };
    let outcome = run_locked(lock, config, parts, log, &signals);
    outcome.map_err(|fault| fault.within(&config.data_dir.0))
}

fn run_locked(
    lock: StartupLock,
    config: &ServerConfig,
    parts: ServerParts,
    log: Arc<ServerLog>,
    signals: &Signals,
) -> Result<(), ServerError> {
    let requests = Arc::new(ReactorRequests {
        stop: Arc::clone(signals.stop()),
        reload: Arc::clone(signals.reload()),
        ..ReactorRequests::default()
    });
    let mut server =
        signals.run_interruptible(|| Server::open_claimed(lock, config, parts, requests, log))?;
    let _readable = signals
        .register(&server.registry)
        .map_err(ServerError::Signals)?;
    output::tell(&server.ready_line());
    service_manager::notify("READY=1\nSTATUS=ready");
    server.reactor.run()?;
    let begun = Instant::now();
    report::stopping(signals);
    service_manager::notify("STOPPING=1");
    server.reactor.shut_down()?;
    report::stopped(begun);
    Ok(())
}
