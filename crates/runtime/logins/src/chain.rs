//! Tries the steps of a chain in turn, until one admits the client.
//!
//! As in RabbitMQ, a step that refuses or fails is followed by the next. A slow step is waited for. One whose backend
//! hangs is not: the later ones are tried meanwhile, and its answer counts if they all refuse.

use std::collections::HashSet;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use broker::id::Millis;
use broker::topology::{Topology, UserSpec};
use config::logins::{BackendKind, ChainStep};
use gateway::access::{LoginLease, OutsideLogin, RightsAsker, RightsSource, User, UserKind};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::asker::BackendAsker;
use crate::steps::printable;
use crate::supervised::{DecidedLogin, FoundAccount, SupervisedBackend};
use crate::{AccountRights, BackendFailure, LoginAttempt, Secret, Steps};

const NAME_BYTES_MAX: usize = 1024;
const PASSWORD_BYTES_MAX: usize = 64 << 10;
const HANG_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const STOPPED: &str = "the check has ended without a result";

/// The steps for one kind of client. Clones share them.
#[derive(Clone)]
pub struct Chain {
    pub(crate) steps: Arc<[ChainStep]>,
    /// One for each step.
    pub(crate) leases: Arc<[LoginLease]>,
    pub(crate) backends: Arc<[Arc<SupervisedBackend>]>,
    pub(crate) runtime: Handle,
    /// How long a login outlasts its next check while a backend gives no answer.
    pub grace: Duration,
}

pub struct ChainRequest {
    pub attempt: LoginAttempt,
    /// The client is on this machine.
    pub is_local: bool,
    /// The password came as a bearer token, which only the backend `oauth` gets.
    pub is_token: bool,
    /// Whether the attempt proves the stored user of its name, or why not. The caller checks stored passwords.
    pub stored: Result<(), &'static str>,
    pub users: Topology,
    /// Whether a name that an outside backend proves may stand for this stored user.
    pub lends_rights: fn(&UserSpec) -> bool,
    pub steps: Steps,
}

pub type ChainResult = Result<ChainAdmission, ChainRefusal>;

/// The caller must still check what restricts a user: whether it is disabled, and from where it may log in.
#[derive(Clone)]
pub struct ChainAdmission {
    pub user: User,
    pub step: ChainStep,
    /// The user's tags that come from outside backends.
    pub outside_tags: Vec<Box<str>>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ChainRefusal {
    /// With a part for each step. For the log, not for the client.
    pub reason: String,
    /// A backend has found the password wrong. Tokens cannot be guessed, so they do not count.
    pub is_guess: bool,
    /// A backend could not answer, so the credentials may be right.
    pub is_unavailable: bool,
    /// The backends that have refused the login, unlike those that could not answer.
    pub refused_by: Vec<BackendKind>,
}

/// Why a step has not admitted the client.
struct StepFailure {
    backend: BackendKind,
    failure: BackendFailure,
    is_guess: bool,
}

type StepResult = Result<ChainAdmission, StepFailure>;

/// What one backend knows of a name.
enum Known {
    Stored(Arc<UserSpec>),
    Outside(Arc<SupervisedBackend>, FoundAccount),
}

impl Chain {
    pub fn steps(&self) -> &[ChainStep] {
        &self.steps
    }

    /// Only the steps that give a user this [backend](User::backend).
    pub fn proving_by(&self, backend: &str) -> Chain {
        let all = self.steps.iter().copied().zip(self.leases.iter().cloned());
        let own = all.filter(|(step, _)| proving_backend(*step) == backend);
        let (steps, leases): (Vec<_>, Vec<_>) = own.unzip();
        Chain {
            steps: steps.into(),
            leases: leases.into(),
            ..self.clone()
        }
    }

    /// The lease of the step with these [settings](LoginLease::settings).
    pub fn lease_with(&self, settings: u64) -> Option<LoginLease> {
        let mut leases = self.leases.iter();
        leases.find(|it| it.settings() == settings).cloned()
    }

    /// Continues an [exported](RightsAsker::export) asker with the backend that gives the rights under a lease.
    pub fn import_asker(&self, lease: &LoginLease, state: &[u8]) -> Option<Arc<dyn RightsAsker>> {
        let step = self.steps[self.leases.iter().position(|it| it == lease)?];
        let asker = BackendAsker::import(&self.runtime, self.backend(step.rights)?, state);
        Some(Arc::new(asker.ok()?))
    }

    /// Whether any step needs [`ChainRequest::stored`].
    pub fn checks_stored_passwords(&self) -> bool {
        self.steps.iter().any(|step| !step.login.is_outside())
    }

    /// Whether a stored user who is proven gets in by the first step, so that the chain need not run.
    pub fn begins_with_stored_users(&self) -> bool {
        self.steps.first() == Some(&ChainStep::alone(BackendKind::Internal))
    }

    /// Whether a backend recognizes this password as one of its tokens.
    pub fn is_token(&self, password: &Secret) -> bool {
        let mut backends = self.backends.iter();
        backends.any(|it| it.backend.recognizes(password) == Some(true))
    }

    /// Returns at once. `done` runs on the thread of the backends, and must not block.
    pub fn start(&self, request: ChainRequest, done: impl FnOnce(ChainResult) + Send + 'static) {
        let chain = self.clone();
        (self.runtime).spawn(async move { done(chain.log_in(request).await) });
    }

    /// For a task of any runtime.
    pub async fn log_in(&self, request: ChainRequest) -> ChainResult {
        let walk = self.runtime.spawn(self.clone().walk(Arc::new(request)));
        let result = walk.await;
        result.unwrap_or_else(|_| Err(ChainRefusal::stopped()))
    }

    /// For a thread that may block.
    pub fn log_in_and_wait(&self, request: ChainRequest) -> ChainResult {
        let (sender, result) = mpsc::channel();
        self.start(request, move |result| drop(sender.send(result)));
        let result = result.recv();
        result.unwrap_or_else(|_| Err(ChainRefusal::stopped()))
    }

    async fn walk(self, request: Arc<ChainRequest>) -> ChainResult {
        check_sizes(&request.attempt).map_err(ChainRefusal::because)?;
        let is_tried = |step: &ChainStep| !request.is_token || step.login == BackendKind::Oauth;
        let steps = Vec::from_iter(self.steps.iter().copied().filter(is_tried));
        if self.steps.is_empty() {
            return Err(ChainRefusal::because("its backend has left the chain"));
        }
        if steps.is_empty() {
            return Err(ChainRefusal::because("no backend takes tokens"));
        }
        let (mut refusal, mut hanging) = (ChainRefusal::default(), Vec::new());
        // After a backend has recognized the password, no other outside one is asked to check it.
        let mut owner = None;
        for (at, step) in steps.iter().copied().enumerate() {
            if owner.is_some_and(|owner| step.login != owner && step.login.is_outside()) {
                continue;
            }
            let mut task = tokio::spawn(self.clone().try_step(step, Arc::clone(&request)));
            let is_own = self.recognizes(step.login, &request.attempt) == Some(true);
            owner = owner.or(is_own.then_some(step.login));
            if !is_own && at + 1 < steps.len() {
                match self.unless_hanging(step, &mut task).await {
                    Some(Ok(admission)) => return Ok(admission),
                    Some(Err(failure)) if refusal.add(&failure, is_own) => return Err(refusal),
                    Some(Err(_)) => {}
                    None => {
                        let note = || "hangs; the later steps are tried meanwhile".into();
                        request.steps.of(step.login.name()).note(note);
                        hanging.push((step, task));
                    }
                }
                continue;
            }
            match task.await.unwrap_or_else(|_| panicked(step)) {
                Ok(admission) => return Ok(admission),
                Err(failure) if refusal.add(&failure, is_own) => return Err(refusal),
                Err(_) => {}
            }
        }
        for (step, task) in hanging {
            match task.await.unwrap_or_else(|_| panicked(step)) {
                Ok(admission) => return Ok(admission),
                Err(failure) => _ = refusal.add(&failure, false),
            }
        }
        Err(refusal)
    }

    fn backend(&self, kind: BackendKind) -> Option<&Arc<SupervisedBackend>> {
        self.backends.iter().find(|backend| backend.kind == kind)
    }

    pub(crate) fn lease(&self, step: ChainStep) -> Option<&LoginLease> {
        let at = self.steps.iter().position(|own| *own == step)?;
        self.leases.get(at)
    }

    fn recognizes(&self, kind: BackendKind, attempt: &LoginAttempt) -> Option<bool> {
        let password = attempt.password.as_ref()?;
        self.backend(kind)?.backend.recognizes(password)
    }

    /// `None` as soon as a backend of the step hangs. The task goes on.
    async fn unless_hanging(
        &self,
        step: ChainStep,
        task: &mut JoinHandle<StepResult>,
    ) -> Option<StepResult> {
        let begun = Instant::now();
        let hangs = || {
            let mut backends = self.backends.iter().filter(|it| step.has(it.kind));
            backends.any(|backend| backend.is_given_up(begun.elapsed()))
        };
        loop {
            match timeout(HANG_CHECK_INTERVAL, &mut *task).await {
                Ok(result) => return Some(result.unwrap_or_else(|_| panicked(step))),
                Err(_) if hangs() => return None,
                Err(_) => {}
            }
        }
    }

    async fn try_step(self, step: ChainStep, request: Arc<ChainRequest>) -> StepResult {
        let failed = |backend: BackendKind, is_guess| {
            let steps = request.steps.of(backend.name());
            move |failure: BackendFailure| {
                steps.note(|| match &failure {
                    BackendFailure::Unavailable(why) => format!("fails: {why}"),
                    refusal => format!("refuses: {}", refusal.reason()),
                });
                StepFailure {
                    backend,
                    is_guess: is_guess && matches!(failure, BackendFailure::Refused(_)),
                    failure,
                }
            }
        };
        let attempt = &request.attempt;
        // A name that no stored user has may be that of a token, which can only be invalid.
        let is_guess = attempt.password.is_some()
            && match step.login.is_outside() {
                true => self.recognizes(step.login, attempt).is_none(),
                false => request.users.user(&attempt.name).is_some(),
            };
        let login = self.find(step.login, None, &request).await;
        let login = login.map_err(failed(step.login, is_guess))?;
        let mut rights = None;
        if step.rights != step.login {
            let name = name_for_rights(step, login.name(), &request);
            let found = self.find(step.rights, Some(name), &request).await;
            let found = found.and_then(|found| match &found {
                Known::Stored(user) if step.login.is_outside() && !(request.lends_rights)(user) => {
                    let reason = "a built-in user gives its rights to no outside name";
                    Err(BackendFailure::Refused(reason.into()))
                }
                Known::Stored(_) | Known::Outside(..) => Ok(found),
            });
            rights = Some(found.map_err(failed(step.rights, false))?);
        }
        let admission = self.admit(step, &login, rights.as_ref(), &request);
        let refused = |reason: &str| BackendFailure::Refused(reason.into());
        admission
            .map_err(refused)
            .map_err(failed(step.login, false))
    }

    /// Asks one backend: about the attempt, or about a name that another one has `proven`.
    async fn find(
        &self,
        kind: BackendKind,
        proven: Option<&str>,
        request: &ChainRequest,
    ) -> Result<Known, BackendFailure> {
        let refused = |reason: &str| BackendFailure::Refused(reason.into());
        let (attempt, steps) = (&request.attempt, request.steps.of(kind.name()));
        let known = match self.backend(kind) {
            Some(_) if proven.is_none() && self.recognizes(kind, attempt) == Some(false) => {
                return Err(refused("the password is no token"));
            }
            Some(backend) => {
                let found = backend.account(attempt, proven, &steps).await?;
                Known::Outside(Arc::clone(backend), found)
            }
            None => {
                assert!(!kind.is_outside(), "the backend {kind} was not opened");
                if proven.is_none() {
                    request.stored.map_err(refused)?;
                }
                if kind == BackendKind::InternalLoopback && !request.is_local {
                    return Err(refused("the client is not on this machine"));
                }
                let user = request.users.user(proven.unwrap_or(&attempt.name));
                Known::Stored(Arc::clone(user.ok_or_else(|| refused("no such user"))?))
            }
        };
        steps.note(|| match (proven, &attempt.password) {
            (None, Some(_)) => format!("accepts the password as that of {:?}", known.name()),
            _ => format!("knows {:?}", known.name()),
        });
        Ok(known)
    }

    /// The user for what the backends of a step know. `rights` is `None` if it has only one.
    fn admit(
        &self,
        step: ChainStep,
        login: &Known,
        rights: Option<&Known>,
        request: &ChainRequest,
    ) -> Result<ChainAdmission, &'static str> {
        // As in RabbitMQ, an HTTP service that only gives rights gives no tags.
        let tagged = rights.filter(|_| step.rights != BackendKind::Http);
        // As in RabbitMQ, the user has the tags of both backends.
        let tagged = [login].into_iter().chain(tagged);
        let from_outside = tagged.clone().filter(|it| matches!(it, Known::Outside(..)));
        let outside_tags = from_outside.flat_map(Known::tags).map(Box::from).collect();
        let mut tags = Vec::from_iter(tagged.flat_map(Known::tags));
        let mut seen = HashSet::new();
        tags.retain(|tag| seen.insert(tag.clone()));
        let expires = [login].into_iter().chain(rights).filter_map(Known::expires);
        let expires = expires.min();
        if expires.is_some_and(|end| end <= SystemTime::now()) {
            return Err("the credentials have expired");
        }
        let giver = rights.unwrap_or(login);
        let outside = OutsideLogin {
            backend: proving_backend(step).into(),
            tags: tags.iter().map(|tag| tag.as_str().into()).collect(),
            rights: self.rights_source(giver, &tags, request),
            expires: expires.map(unix_ms),
        };
        let user = match (login, giver) {
            (Known::Stored(user), Known::Stored(_)) => User::stored(user),
            (Known::Stored(user), _) | (_, Known::Stored(user)) => User::stored_with(user, outside),
            (Known::Outside(..), Known::Outside(..)) => User::outside(login.name(), outside)?,
        };
        Ok(ChainAdmission {
            user: user.with_lease(self.lease(step).expect("it is a step of this chain")),
            step,
            outside_tags,
        })
    }

    fn rights_source(
        &self,
        giver: &Known,
        tags: &[String],
        request: &ChainRequest,
    ) -> RightsSource {
        let Known::Outside(backend, FoundAccount { account, key }) = giver else {
            return RightsSource::Stored;
        };
        match &account.rights {
            AccountRights::Granted(grants) => RightsSource::Granted(grants.clone()),
            AccountRights::OnDemand(decider) => RightsSource::Asked(Arc::new(BackendAsker {
                runtime: self.runtime.clone(),
                backend: Arc::clone(backend),
                login: Arc::new(DecidedLogin {
                    decider: Arc::clone(decider),
                    name: account.name.clone(),
                    key: *key,
                    tags: tags.to_vec(),
                    address: request.attempt.address,
                }),
                steps: request.steps.of(backend.kind.name()),
            })),
        }
    }
}

impl ChainAdmission {
    /// For an admission that is used again: a stored user has the stored tags that it has now.
    pub fn current_user(&self, users: &Topology) -> User {
        let mut user = self.user.clone();
        if user.kind == UserKind::Stored
            && let Some(stored) = users.user(user.id())
        {
            let stored = stored.tags.iter().map(|tag| Box::from(&**tag));
            let mut tags = Vec::from_iter(stored.chain(self.outside_tags.iter().cloned()));
            let mut seen = HashSet::new();
            tags.retain(|tag| seen.insert(tag.clone()));
            user.tags = tags.into();
        }
        user
    }
}

impl Known {
    fn name(&self) -> &str {
        match self {
            Known::Stored(user) => &user.name,
            Known::Outside(_, found) => &found.account.name,
        }
    }

    fn tags(&self) -> Vec<String> {
        match self {
            Known::Stored(user) => user.tags.iter().map(ToString::to_string).collect(),
            Known::Outside(_, found) => found.account.tags.clone(),
        }
    }

    fn expires(&self) -> Option<SystemTime> {
        match self {
            Known::Stored(_) => None,
            Known::Outside(_, found) => found.account.expires,
        }
    }
}

impl ChainRefusal {
    pub fn because(reason: &str) -> ChainRefusal {
        ChainRefusal {
            reason: reason.into(),
            ..ChainRefusal::default()
        }
    }

    fn stopped() -> ChainRefusal {
        ChainRefusal {
            is_unavailable: true,
            ..ChainRefusal::because(STOPPED)
        }
    }

    /// Returns whether the chain ends. `is_own`: the step's backend has recognized the password.
    fn add(&mut self, failed: &StepFailure, is_own: bool) -> bool {
        let separator = if self.reason.is_empty() { "" } else { "; " };
        let reason = printable(failed.failure.reason());
        self.reason += &format!("{separator}{}: {reason}", failed.backend);
        self.is_guess |= failed.is_guess;
        if !matches!(failed.failure, BackendFailure::Unavailable(_)) {
            self.refused_by.push(failed.backend);
        }
        match failed.failure {
            BackendFailure::Refused(_) | BackendFailure::Lapsed(_) => false,
            BackendFailure::Invalid(_) => true,
            BackendFailure::Unavailable(_) => {
                self.is_unavailable = true;
                is_own
            }
        }
    }
}

fn proving_backend(step: ChainStep) -> &'static str {
    if step.login.is_outside() {
        step.login.name()
    } else {
        BackendKind::Internal.name()
    }
}

/// A directory takes a name in any case, and stored users do not. So the stored user may be spelt as the directory has
/// it, as the client has typed it, or in lower case.
fn name_for_rights<'a>(step: ChainStep, proven: &'a str, request: &'a ChainRequest) -> &'a str {
    if step.login != BackendKind::Ldap || step.rights.is_outside() {
        return proven;
    }
    let (typed, lower) = (request.attempt.name.as_str(), proven.to_lowercase());
    let spellings = [proven, typed, lower.as_str()].into_iter();
    let mut spellings = spellings.filter(|name| name.to_lowercase() == lower);
    let stored = spellings.find_map(|name| request.users.user(name));
    stored.map_or(proven, |user| &*user.name)
}

/// An empty password is an anonymous bind in LDAP, and may be a certificate's login to an HTTP service.
fn check_sizes(attempt: &LoginAttempt) -> Result<(), &'static str> {
    let details = attempt.vhost.iter().chain(&attempt.client_id);
    if (details.chain([&attempt.name])).any(|text| text.len() > NAME_BYTES_MAX) {
        return Err("a name is too long");
    }
    match attempt.password.as_ref().map(|it| it.reveal().len()) {
        Some(0) => Err("blank password"),
        Some(bytes) if bytes > PASSWORD_BYTES_MAX => Err("the password is too long"),
        Some(_) | None => Ok(()),
    }
}

/// The panic is in the log.
fn panicked(step: ChainStep) -> StepResult {
    Err(StepFailure {
        backend: step.login,
        failure: BackendFailure::Unavailable(STOPPED.into()),
        is_guess: false,
    })
}

fn unix_ms(time: SystemTime) -> Millis {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
