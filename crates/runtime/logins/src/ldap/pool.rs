//! The servers of a directory, and the connections to them.
//!
//! Invariants:
//! - A connection is reused only after a complete answer. A session that is dropped in a request closes its own.
//! - A request is sent only on a connection that is bound as its session demands.
//!
//! Caveat: an idle connection is closed when the next session finds it too old.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use config::logins::ldap::LdapServer;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::connection::{BindCredentials, DirectoryConnection, DirectoryTransport};
use super::repeated_binds::BindRetry;
use super::search::{DirectorySearch, SearchOutcome};
use crate::{BackendFailure, Steps};

/// How long a server that has failed is tried only after the others.
const AVOIDED_FOR: Duration = Duration::from_secs(30);
/// In Active Directory's refusal of a bind: the account is deleted, is disabled, or has expired.
const CLOSED_ACCOUNT_REMARKS: [&str; 3] = ["data 525", "data 533", "data 701"];

/// Who makes a request.
#[derive(Clone, Copy)]
pub(super) enum Searcher<'a> {
    Anonymous,
    /// An account of the configuration. A connection stays bound as it.
    Service(&'a BindCredentials),
    User(&'a BindCredentials),
}

pub(super) struct DirectoryPool {
    /// Each with its URL.
    servers: Vec<(String, LdapServer)>,
    transport: DirectoryTransport,
    idle_max: Duration,
    sessions: Semaphore,
    state: Mutex<PoolState>,
}

struct PoolState {
    /// The newest is last.
    idle: Vec<(Instant, PooledConnection)>,
    /// For each server.
    failed_at: Vec<Option<Instant>>,
}

struct PooledConnection {
    connection: DirectoryConnection,
    server: usize,
    bound: BoundAs,
}

#[derive(PartialEq, Eq)]
enum BoundAs {
    Anonymous,
    Service(String),
    /// Counts only in the session that has made the bind.
    User(String),
    Unknown,
}

/// The requests of one login or decision. It takes a connection when it first needs one.
pub(super) struct DirectorySession<'a> {
    pool: &'a DirectoryPool,
    pub steps: &'a Steps,
    held: Option<PooledConnection>,
    /// The server whose answer it waits for.
    awaited: Option<usize>,
    permit: Option<SemaphorePermit<'a>>,
}

impl DirectoryPool {
    pub fn new(
        servers: Vec<(String, LdapServer)>,
        transport: DirectoryTransport,
        connections_max: usize,
        idle_max: Duration,
    ) -> DirectoryPool {
        DirectoryPool {
            state: Mutex::new(PoolState {
                idle: Vec::new(),
                failed_at: vec![None; servers.len()],
            }),
            servers,
            transport,
            idle_max,
            sessions: Semaphore::new(connections_max),
        }
    }

    pub fn session<'a>(&'a self, steps: &'a Steps) -> DirectorySession<'a> {
        DirectorySession {
            pool: self,
            steps,
            held: None,
            awaited: None,
            permit: None,
        }
    }

    fn state(&self) -> MutexGuard<'_, PoolState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_idle(&self) -> Option<PooledConnection> {
        let idle = &mut self.state().idle;
        idle.retain(|(since, _)| since.elapsed() < self.idle_max);
        idle.pop().map(|(_, connection)| connection)
    }

    /// In the order of the configuration, but those that have failed lately come last, the latest at the end.
    fn candidates(&self) -> Vec<usize> {
        let state = self.state();
        let mut servers = Vec::from_iter(0..self.servers.len());
        servers.sort_by_key(|at| state.failed_at[*at].filter(|it| it.elapsed() < AVOIDED_FOR));
        servers
    }

    /// The other connections to that server are likely to fail, too.
    fn note_failure(&self, server: usize) {
        let mut state = self.state();
        state.failed_at[server] = Some(Instant::now());
        state.idle.retain(|(_, it)| it.server != server);
    }
}

impl DirectorySession<'_> {
    /// Checks the password of a user.
    pub async fn bind(&mut self, user: &BindCredentials) -> Result<(), BackendFailure> {
        self.request(Searcher::User(user), None).await?;
        self.steps.note(|| format!("bound as {}", user.name()));
        Ok(())
    }

    pub async fn search(
        &mut self,
        searcher: Searcher<'_>,
        search: &DirectorySearch,
    ) -> Result<SearchOutcome, BackendFailure> {
        self.request(searcher, Some(search)).await
    }

    /// Tries a connection that is open, which its server may have closed, and then each server once.
    async fn request(
        &mut self,
        searcher: Searcher<'_>,
        search: Option<&DirectorySearch>,
    ) -> Result<SearchOutcome, BackendFailure> {
        let pool = self.pool;
        if self.permit.is_none() {
            self.permit = pool.sessions.acquire().await.ok();
        }
        let retry = match searcher {
            _ if self.steps.is_recorded() => BindRetry::Now,
            Searcher::User(_) => BindRetry::Never,
            Searcher::Service(_) | Searcher::Anonymous => BindRetry::AfterPause,
        };
        let gating = (retry, pool.transport.timeout / 2);
        let mut open = self.held.take().or_else(|| pool.take_idle());
        let (mut untried, mut failures) = (Vec::from_iter(0..pool.servers.len()), Vec::new());
        loop {
            let (server, made) = match open.take() {
                Some(pooled) => (pooled.server, Ok(pooled)),
                None => {
                    let mut candidates = pool.candidates().into_iter();
                    let Some(server) = candidates.find(|it| untried.contains(it)) else {
                        return Err(BackendFailure::Unavailable(failures.join("; ")));
                    };
                    untried.retain(|it| *it != server);
                    self.awaited = Some(server);
                    (server, self.connect(server).await)
                }
            };
            self.awaited = Some(server);
            let why = match made {
                Ok(mut pooled) => match pooled.request(searcher, search, gating).await {
                    Ok(answer) => {
                        (self.held, self.awaited) = (Some(pooled), None);
                        return answer;
                    }
                    Err(why) => why,
                },
                Err(why) => why,
            };
            self.awaited = None;
            pool.note_failure(server);
            let failure = format!("{}: {why}", pool.servers[server].0);
            self.steps.note(|| failure.clone());
            failures.push(failure);
        }
    }

    async fn connect(&self, server: usize) -> Result<PooledConnection, String> {
        let (url, address) = &self.pool.servers[server];
        let connection = DirectoryConnection::open(address, &self.pool.transport).await?;
        self.steps.note(|| format!("connected to {url}"));
        Ok(PooledConnection {
            connection,
            server,
            bound: BoundAs::Anonymous,
        })
    }
}

impl Drop for DirectorySession<'_> {
    fn drop(&mut self) {
        // The time limit of the whole login has ended it.
        if let Some(server) = self.awaited {
            self.pool.note_failure(server);
        }
        let Some(mut pooled) = self.held.take() else {
            return;
        };
        if matches!(pooled.bound, BoundAs::User(_)) {
            pooled.bound = BoundAs::Unknown;
        }
        let mut state = self.pool.state();
        state.failed_at[pooled.server] = None;
        if !self.pool.idle_max.is_zero() {
            state.idle.push((Instant::now(), pooled));
        }
    }
}

impl PooledConnection {
    /// The outer error is one of the connection or its server.
    async fn request(
        &mut self,
        searcher: Searcher<'_>,
        search: Option<&DirectorySearch>,
        (retry, wait_max): (BindRetry, Duration),
    ) -> Result<Result<SearchOutcome, BackendFailure>, String> {
        let name = |credentials: &BindCredentials| credentials.name().as_str().to_owned();
        let (wanted, credentials) = match searcher {
            Searcher::Anonymous => (BoundAs::Anonymous, None),
            Searcher::Service(it) => (BoundAs::Service(name(it)), Some(it)),
            Searcher::User(it) => (BoundAs::User(name(it)), Some(it)),
        };
        if self.bound != wanted || search.is_none() {
            let gate = credentials.and_then(|it| it.gate.as_deref());
            let entered = match gate {
                Some(gate) => gate.enter(retry, wait_max).await,
                None => Ok(None),
            };
            let _first = match entered {
                Ok(permit) => permit,
                Err(why) => return Ok(Err(refusal(searcher, &why))),
            };
            self.bound = BoundAs::Unknown;
            let result = self.connection.bind(credentials).await?;
            if let Some(gate) = gate {
                gate.record(&result);
            }
            if let Err(why) = result {
                return Ok(Err(refusal(searcher, &why)));
            }
            self.bound = wanted;
        }
        Ok(Ok(match search {
            Some(search) => self.connection.search(search).await?,
            None => SearchOutcome::Found(Vec::new()),
        }))
    }
}

fn refusal(searcher: Searcher<'_>, why: &str) -> BackendFailure {
    let text = |name: String| format!("the directory refuses the bind as {name}: {why}");
    let is_closed = CLOSED_ACCOUNT_REMARKS.iter().any(|it| why.contains(it));
    match searcher {
        // A changed password, or a lock that others have caused, says nothing about the user's rights.
        Searcher::User(user) if user.gate.is_some() && !is_closed => {
            BackendFailure::Lapsed(text(user.name().to_string()))
        }
        Searcher::User(user) => BackendFailure::Refused(text(user.name().to_string())),
        Searcher::Service(account) => BackendFailure::Unavailable(text(format!(
            "the account for searches, {}",
            account.name()
        ))),
        Searcher::Anonymous => BackendFailure::Unavailable(text("nobody".into())),
    }
}
