//! Runs the whole server in a process of its own.

use std::io::{IsTerminal, stdout};
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use config::{ListenerName, ServerConfig};
use engine::copy_marks;
use store::Disk;
use terminal::output;

use crate::error::ServerError;
use crate::lifecycle::signals::Signals;
use crate::lifecycle::start::{Server, ServerHandle};
use crate::lifecycle::startup_lock::StartupLock;
use crate::logs::server_log::ServerLog;
use crate::net::listeners::ChosenPorts;
use crate::nodes::cluster_node::Reopening;
use crate::nodes::shared_store::StoreClaim;
use crate::parts::ServerParts;
use crate::reactor::{OperatedState, ReactorRequests};
use crate::setup::stored_settings;
use crate::{lifecycle::service_manager, logs::report};

/// What outlasts an opening of the data directory.
struct ServingProcess {
    /// With what SIGHUP has changed.
    config: ServerConfig,
    parts: ServerParts,
    log: Arc<ServerLog>,
    signals: Signals,
    has_been_ready: bool,
    addresses: Vec<(ListenerName, SocketAddr)>,
    operated: OperatedState,
}

/// Locks ports and data directory, recovers, prints the ready line, and serves clients until SIGTERM or SIGINT.
/// SIGHUP reloads the configuration. The caller has the log written to `log`. All persistent files use `disk`.
///
/// A node that becomes a member of a cluster, or is reset, closes everything in between, and opens it again.
pub fn serve(
    disk: Arc<dyn Disk>,
    config: &ServerConfig,
    parts: ServerParts,
    log: Arc<ServerLog>,
) -> Result<(), ServerError> {
    serve_and_announce(disk, config, parts, log, &|_, _| {})
}

/// Called once after the ready line, with the addresses of each listener.
pub type AnnounceReady<'a> = &'a dyn Fn(&[(ListenerName, SocketAddr)], ServerHandle);

/// Like [`serve`], for a command that prints lines of its own.
pub fn serve_and_announce(
    disk: Arc<dyn Disk>,
    config: &ServerConfig,
    parts: ServerParts,
    log: Arc<ServerLog>,
    announce: AnnounceReady<'_>,
) -> Result<(), ServerError> {
    let mut process = ServingProcess {
        config: config.clone(),
        parts,
        log,
        signals: Signals::install().map_err(ServerError::Signals)?,
        has_been_ready: false,
        addresses: Vec::new(),
        operated: OperatedState::default(),
    };
    report::starting(config);
    let within = |fault: ServerError| fault.within(&config.data_dir.0);
    let mut claim = StoreClaim::new(config);
    let (mut damage, mut kept, mut chosen_ports) = (None, None, None);
    loop {
        let was_stopped = || process.signals.received().is_some();
        let lock = match process.has_been_ready {
            true => StartupLock::acquire_again(
                Arc::clone(&disk),
                kept.take(),
                config,
                &process.addresses,
                &was_stopped,
            ),
            false => StartupLock::acquire(
                Arc::clone(&disk),
                &mut process.config,
                claim.as_mut(),
                &was_stopped,
            ),
        };
        let Some(lock) = lock? else {
            report::stopping(&process.signals);
            return Ok(());
        };
        chosen_ports.get_or_insert_with(|| ChosenPorts::hold(&config.listeners, &lock.ports));
        let locked = Arc::clone(&lock.disk);
        match process.run(lock, damage.take(), announce).map_err(within)? {
            None => return Ok(()),
            Some(Reopening::JoinAnew(why)) => damage = Some(why),
            Some(Reopening::Differs(why)) => {
                if let Err(error) = joining::write_verdict(&*locked, &why) {
                    tracing::error!("do not restart this node before it has joined anew: {error}");
                }
                damage = Some(why);
            }
            Some(Reopening::Superseded(supersession)) => {
                if let Err(error) = supersession.write(&*locked) {
                    tracing::error!("do not restart this node before it has joined anew: {error}");
                }
                damage = Some(supersession.to_string());
            }
            Some(Reopening::Change(change)) => {
                let applied = change.apply(locked.clone());
                applied.map_err(|error| within(error.into()))?;
                // A standby would take a free lock.
                kept = Some(locked);
            }
        }
    }
}

impl ServingProcess {
    /// `None`: it has stopped.
    fn run(
        &mut self,
        lock: StartupLock,
        damage: Option<String>,
        announce: AnnounceReady<'_>,
    ) -> Result<Option<Reopening>, ServerError> {
        let signals = &self.signals;
        let requests = Arc::new(ReactorRequests {
            stop: Arc::clone(signals.stop()),
            reload: Arc::clone(signals.reload()),
            ..ReactorRequests::default()
        });
        let (parts, log) = (self.parts.clone(), Arc::clone(&self.log));
        let operated = std::mem::take(&mut self.operated);
        copy_marks::refuse_unfinished(&self.config.data_dir.0)?;
        copy_marks::refuse_shared(&self.config.data_dir.0)?;
        let delay = self.config.listeners.startup_delay;
        if let Some(seconds @ 1..) = delay.filter(|_| !self.has_been_ready) {
            tracing::info!(seconds, "the start waits for listeners.startup_delay");
            signals.run_interruptible(|| thread::sleep(Duration::from_secs(seconds.into())));
        }
        let open =
            || Server::open_claimed(lock, &self.config, parts, requests, log, damage, operated);
        let mut server = signals.run_interruptible(open)?;
        copy_marks::remove_manifest(&self.config.data_dir.0);
        let _readable = signals
            .register(&server.registry)
            .map_err(ServerError::Signals)?;
        if !std::mem::replace(&mut self.has_been_ready, true) {
            stored_settings::record(&self.config);
            // The addresses are for programs. At a terminal, the caller prints a summary.
            if stdout().is_terminal() && self.config.log.format == config::LogFormat::Text {
                output::tell("troika ready");
            } else {
                output::tell(&server.ready_line());
            }
            announce(&Vec::from_iter(server.addresses()), server.handle());
            service_manager::notify("READY=1\nSTATUS=ready");
        }
        let outcome = server.reactor.run();
        self.config = server.reactor.config().clone();
        self.addresses = server.addresses().collect();
        self.operated = server.reactor.operated_state();
        match outcome {
            Ok(None) => {}
            Ok(Some(reopening)) if self.config.cluster.is_none() => {
                return server.reactor.shut_down().map(|()| Some(reopening));
            }
            // A directory that is about to be founded or replaced needs no checkpoint.
            Ok(Some(reopening)) => return Ok(Some(reopening)),
            Err(error) => return Ok(Some(Reopening::JoinAnew(error.into_damage(&self.config)?))),
        }
        let begun = Instant::now();
        report::stopping(signals);
        service_manager::notify("STOPPING=1");
        server.reactor.shut_down()?;
        report::stopped(begun);
        Ok(None)
    }
}
