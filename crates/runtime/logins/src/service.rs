//! The chains of a node, and the thread on which their backends run.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use config::logins::{BackendKind, ChainStep, LoginsConfig};
use gateway::access::LoginLease;
use tokio::runtime::{Builder, Handle, Runtime};

use crate::health::BackendHealth;
use crate::oauth::SignOn;
use crate::steps::printable;
use crate::summary::{ChainSummary, digest_of_all, digest_of_step};
use crate::supervised::SupervisedBackend;
use crate::{BackendCondition, BackendReport, BackendSetup, Chain, LoginBackend, ReadTls, open};

/// They resolve names, and end when they are idle.
const BLOCKING_THREADS_MAX: usize = 32;
const THREAD_IDLE_MAX: Duration = Duration::from_secs(5);

/// Shared by the front ends and the HTTP API. By default, it has only the stored users.
#[derive(Default)]
pub struct LoginService {
    chains: RwLock<PreparedChains>,
    /// Started for the first configuration that has a chain.
    runtime: Mutex<Option<Runtime>>,
    health: Mutex<BTreeMap<BackendKind, Arc<BackendHealth>>>,
    /// How many leases it has made.
    leases: AtomicU64,
}

/// The chains of a configuration. One that has only the stored users is `None`.
#[derive(Default)]
pub struct PreparedChains {
    clients: Option<Chain>,
    api: Option<Chain>,
    backends: Arc<[Arc<SupervisedBackend>]>,
    config: Option<Box<LoginsConfig>>,
    /// A digest of `config`.
    settings: u64,
}

impl LoginService {
    /// Opens the backends of a configuration, with empty caches. Reads files.
    pub fn prepare(
        &self,
        config: &LoginsConfig,
        read_tls: ReadTls,
    ) -> Result<PreparedChains, String> {
        let setup = BackendSetup { read_tls };
        self.prepare_with(config, |kind| open::open(kind, config, &setup))
    }

    /// The same with backends that the caller opens, as tests do.
    pub fn prepare_with(
        &self,
        config: &LoginsConfig,
        open: impl Fn(BackendKind) -> Result<Arc<dyn LoginBackend>, String>,
    ) -> Result<PreparedChains, String> {
        let is_needed = |steps: &Vec<_>| *steps != [ChainStep::alone(BackendKind::Internal)];
        let steps = [config.chain(), config.api_chain()].map(|it| Some(it).filter(is_needed));
        if steps.iter().all(Option::is_none) {
            return Ok(PreparedChains::default());
        }
        let runtime = self.runtime()?;
        let _inside = runtime.enter();
        let used = (BackendKind::OUTSIDE.into_iter()).filter(|kind| config.uses(*kind));
        let backends = used.map(|kind| {
            let backend = open(kind).map_err(|why| format!("[logins.{kind}]: {why}"))?;
            SupervisedBackend::new(kind, backend, self.health_of(kind), config).map(Arc::new)
        });
        let backends: Arc<[Arc<SupervisedBackend>]> = backends.collect::<Result<_, _>>()?;
        let former = self.chains();
        for new in backends.iter() {
            let old = former.backends.iter().find(|old| old.kind == new.kind);
            if let Some(old) = old.filter(|_| former.is_same(ChainStep::alone(new.kind), config)) {
                new.backend.succeed(&*old.backend);
            }
        }
        let chain = |steps: Option<Vec<ChainStep>>, earlier: &Option<Chain>| {
            let steps = steps?;
            let lease = |step: &ChainStep| {
                let kept = earlier.as_ref().filter(|_| former.is_same(*step, config));
                let kept = kept.and_then(|chain| chain.lease(*step));
                let new = || self.new_lease(digest_of_step(*step, config));
                kept.cloned().unwrap_or_else(new)
            };
            Some(Chain {
                leases: steps.iter().map(lease).collect(),
                steps: steps.into(),
                backends: Arc::clone(&backends),
                runtime: runtime.clone(),
                grace: Duration::from_millis(config.grace_ms),
            })
        };
        let [clients, api] = steps;
        Ok(PreparedChains {
            clients: chain(clients, &former.clients),
            api: chain(api, &former.api),
            backends,
            config: Some(Box::new(config.clone())),
            settings: digest_of_all(config),
        })
    }

    /// Revokes the leases of the steps that have changed. Logins that have begun end with the former chains.
    pub fn install(&self, mut chains: PreparedChains) {
        let mut current = self.chains.write().unwrap_or_else(PoisonError::into_inner);
        // A leader can have revoked a lease since it was prepared.
        self.renew_revoked(&mut chains);
        let is_kept = |lease: &&LoginLease| chains.leases().any(|kept| kept == *lease);
        let ended = current.leases().filter(|lease| !is_kept(lease));
        ended.for_each(LoginLease::revoke);
        *current = chains;
    }

    /// Revokes the clients' logins by the step with these [settings](LoginLease::settings), as a reload that changes it
    /// does. Later logins get a new lease.
    pub fn revoke(&self, settings: u64) {
        let mut current = self.chains.write().unwrap_or_else(PoisonError::into_inner);
        let leases = current.clients.iter().flat_map(|it| it.leases.iter());
        let ended = leases.filter(|it| it.settings() == settings);
        ended.for_each(LoginLease::revoke);
        self.renew_revoked(&mut current);
    }

    fn renew_revoked(&self, chains: &mut PreparedChains) {
        let valid = |lease: &LoginLease| {
            if lease.is_revoked() {
                self.new_lease(lease.settings())
            } else {
                lease.clone()
            }
        };
        if let Some(chain) = &mut chains.clients {
            chain.leases = chain.leases.iter().map(valid).collect();
        }
    }

    /// Of the chain for clients.
    pub fn summary(&self) -> ChainSummary {
        let chains = self.chains();
        let summary = chains.clients.as_ref().map(|chain| ChainSummary {
            settings: chains.settings,
            leases: Vec::from_iter(chain.leases.iter().map(|it| (it.settings(), it.serial()))),
        });
        summary.unwrap_or_default()
    }

    /// For the clients of all protocols. `None`: the stored users alone.
    pub fn chain(&self) -> Option<Chain> {
        self.chains().clients.clone()
    }

    /// The same for the HTTP APIs and the console.
    pub fn api_chain(&self) -> Option<Chain> {
        self.chains().api.clone()
    }

    /// Whether the password of a client may be a token.
    pub fn takes_tokens(&self) -> bool {
        self.chains().clients.as_ref().is_some_and(has_oauth)
    }

    /// The console's single sign-ons.
    pub fn sign_ons(&self) -> Vec<Arc<SignOn>> {
        let chains = self.chains();
        let api = chains.api.iter().filter(|chain| has_oauth(chain));
        let backends = api.flat_map(|chain| chain.backends.iter());
        backends
            .flat_map(|it| it.backend.sign_ons())
            .cloned()
            .collect()
    }

    /// One for each outside backend in use.
    pub fn reports(&self) -> Vec<BackendReport> {
        let chains = self.chains();
        let backends = chains.backends.iter();
        backends.map(|backend| report_of(backend)).collect()
    }

    fn chains(&self) -> RwLockReadGuard<'_, PreparedChains> {
        self.chains.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn new_lease(&self, settings: u64) -> LoginLease {
        LoginLease::new(settings, self.leases.fetch_add(1, Ordering::Relaxed))
    }

    fn health_of(&self, kind: BackendKind) -> Arc<BackendHealth> {
        let mut health = self.health.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || Arc::new(BackendHealth::new(kind));
        Arc::clone(health.entry(kind).or_insert_with(new))
    }

    fn runtime(&self) -> Result<Handle, String> {
        let mut runtime = self.runtime.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(running) = &*runtime {
            return Ok(running.handle().clone());
        }
        let started = Builder::new_multi_thread()
            .worker_threads(1)
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .thread_keep_alive(THREAD_IDLE_MAX)
            .thread_name("backends")
            .enable_all()
            .build();
        let started = started.map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(runtime.insert(started).handle().clone())
    }
}

fn report_of(supervised: &SupervisedBackend) -> BackendReport {
    let mut report = supervised.health.report();
    if let Some(reason) = supervised.backend.outage() {
        report.condition = BackendCondition::Down(printable(&reason));
    }
    report
}

impl PreparedChains {
    fn leases(&self) -> impl Iterator<Item = &LoginLease> {
        let chains = self.clients.iter().chain(&self.api);
        chains.flat_map(|chain| chain.leases.iter())
    }

    /// Whether the backends of a step have the same settings in `new`.
    fn is_same(&self, step: ChainStep, new: &LoginsConfig) -> bool {
        let Some(old) = &self.config else {
            return false;
        };
        [step.login, step.rights].iter().all(|kind| match kind {
            BackendKind::Internal | BackendKind::InternalLoopback => true,
            BackendKind::Oauth => old.oauth == new.oauth,
            BackendKind::Ldap => old.ldap == new.ldap,
            BackendKind::Http => old.http == new.http,
        })
    }
}

fn has_oauth(chain: &Chain) -> bool {
    chain.steps.iter().any(|step| step.has(BackendKind::Oauth))
}

impl Drop for LoginService {
    fn drop(&mut self) {
        let runtime = self.runtime.get_mut();
        if let Some(runtime) = runtime.unwrap_or_else(PoisonError::into_inner).take() {
            // A thread may be waiting for the system's resolver.
            runtime.shutdown_background();
        }
    }
}
