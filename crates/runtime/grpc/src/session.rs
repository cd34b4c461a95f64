//! What the calls of one connection share. Several clients of one process may use the same connection.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use remoting::ResponseCode;
use remoting::body::{GrpcDescription, SubscriptionGroupConfig, from_slice};
use remoting::grpc::{DESCRIBE, GrpcDescribe};
use server::net::grpc_clients::{GrpcMemory, MemoryKind};

use crate::budget::HeldBytes;
use crate::call_slots::{CallSlot, CallSlots};
use crate::calls::{RenewedLeases, TelemetryClients};
use crate::link::{FrontendLink, FrontendRequest};
use crate::proto::{Status, code};
use crate::translate::metadata::{CallMetadata, CallSignature};
use crate::translate::refusal::internal;

/// Calls that are refused before the first one is accepted. Then the connection is closed.
const UNAUTHENTICATED_CALLS_MAX: usize = 64;
/// With more answers that the client has not read, it gets no messages.
const BACKLOG_BYTES_MAX: usize = 32 << 20;
/// A changed group takes effect after this time.
const GROUP_AGE_MAX: Duration = Duration::from_secs(1);
const CACHED_GROUPS_MAX: usize = 64;
/// A client's signature changes every second.
const CACHED_SIGNATURES_MAX: usize = 16;

pub struct GrpcSession {
    /// The address that the client has dialled.
    pub local: SocketAddr,
    pub link: FrontendLink,
    pub calls: CallSlots,
    pub requests: HeldBytes,
    pub answers: HeldBytes,
    pub memory: GrpcMemory,
    pub clients: RefCell<TelemetryClients>,
    pub leases: RefCell<RenewedLeases>,
    pub last_call: Cell<Instant>,
    /// Counts sent messages, from a different start for each connection.
    pub turn: Cell<u16>,
    is_authenticated: Cell<bool>,
    /// The last accepted signatures with their users, newest first.
    signers: RefCell<VecDeque<(Option<CallSignature>, Rc<str>)>>,
    /// Each call that waits for the check of its credentials has a clone.
    admissions: Rc<()>,
    refusals: Cell<usize>,
    broker_names: RefCell<Vec<String>>,
    groups: RefCell<BTreeMap<String, (Instant, Rc<SubscriptionGroupConfig>)>>,
}

impl GrpcSession {
    pub fn new(local: SocketAddr, memory: &GrpcMemory) -> GrpcSession {
        let answers = HeldBytes::output(memory);
        GrpcSession {
            local,
            link: FrontendLink::new(answers.clone()),
            calls: CallSlots::default(),
            requests: HeldBytes::charged(memory, MemoryKind::Uploads),
            answers,
            memory: memory.clone(),
            clients: RefCell::default(),
            leases: RefCell::default(),
            last_call: Cell::new(Instant::now()),
            turn: Cell::new(now_ms() as u16),
            is_authenticated: Cell::new(false),
            signers: RefCell::default(),
            admissions: Rc::default(),
            refusals: Cell::new(0),
            broker_names: RefCell::default(),
            groups: RefCell::default(),
        }
    }

    /// How often the socket may be read before the calls get a turn. `None`: without a limit.
    pub fn unauthenticated_reads(&self) -> Option<usize> {
        let is_idle = Rc::strong_count(&self.admissions) == 1;
        (!self.is_authenticated.get()).then_some(is_idle.into())
    }

    /// Finds the user of a call. The front end checks each request, too, but a call also changes this session.
    pub async fn admit(
        self: &Rc<Self>,
        mut caller: CallMetadata,
        slot: &CallSlot,
    ) -> Result<CallMetadata, Status> {
        caller.slot = slot.weak();
        caller.user = self.known_user(&caller);
        if caller.user.is_none() {
            // A call that is cancelled meanwhile still counts as accepted or refused.
            let (session, held) = (Rc::clone(self), (slot.clone(), Rc::clone(&self.admissions)));
            let check = tokio::task::spawn_local(async move {
                let checked = session.check_credentials(caller).await;
                drop(held);
                session.link.wake();
                checked.inspect_err(|_| session.count_refusal())
            });
            caller = check.await.map_err(internal)??;
        }
        self.last_call.set(Instant::now());
        Ok(caller)
    }

    async fn check_credentials(&self, mut caller: CallMetadata) -> Result<CallMetadata, Status> {
        let user = Rc::<str>::from(self.describe(&caller, None, None).await?.user);
        self.is_authenticated.set(true);
        if self.known_user(&caller).is_none() {
            let mut signers = self.signers.borrow_mut();
            signers.truncate(CACHED_SIGNATURES_MAX - 1);
            signers.push_front((caller.signature.clone(), Rc::clone(&user)));
        }
        caller.user = Some(user);
        Ok(caller)
    }

    fn known_user(&self, caller: &CallMetadata) -> Option<Rc<str>> {
        let signers = self.signers.borrow();
        let found = signers.iter().find(|(known, _)| *known == caller.signature);
        found.map(|(_, user)| Rc::clone(user))
    }

    /// Must be called for each call that is refused before it is read.
    pub fn count_refusal(&self) {
        self.refusals.update(|count| count + 1);
        if !self.is_authenticated.get() && self.refusals.get() > UNAUTHENTICATED_CALLS_MAX {
            self.memory.limit_met("refused gRPC calls before a login");
            self.link.close();
        }
    }

    /// Counts and logs the limit that a refusal names, if any. Must be called for each refusal that a client gets.
    pub fn counted(&self, refusal: Status) -> Status {
        if let Some(limit) = refusal.limit {
            self.memory.limit_met(limit);
        }
        refusal
    }

    pub fn has_backlog(&self) -> bool {
        self.answers.total() > BACKLOG_BYTES_MAX
    }

    pub async fn describe(
        &self,
        caller: &CallMetadata,
        topic: Option<&str>,
        group: Option<&str>,
    ) -> Result<GrpcDescription, Status> {
        let header = GrpcDescribe {
            client_id: caller.client_id.as_str().into(),
            topic: topic.map(Into::into),
            group: group.map(Into::into),
        };
        let asked = self
            .link
            .ask(FrontendRequest::private(DESCRIBE, caller), &header);
        let answer = asked
            .success(&[(ResponseCode::InvalidParameter, code::ILLEGAL_TOPIC)])
            .await?;
        let description: GrpcDescription = from_slice(answer.command().body).map_err(internal)?;
        self.broker_names.replace(description.broker_names.clone());
        Ok(description)
    }

    /// The number of the broker group with this name. Without a name, the first.
    pub async fn broker_group(&self, caller: &CallMetadata, name: &str) -> Result<u8, Status> {
        let find = || {
            let names = self.broker_names.borrow();
            names
                .iter()
                .position(|known| known == name || name.is_empty())
        };
        if find().is_none() {
            self.describe(caller, None, None).await?;
        }
        let missing = || Status::new(code::BAD_REQUEST, "the request names an unknown broker");
        find().map(|number| number as u8).ok_or_else(missing)
    }

    pub async fn group(
        &self,
        caller: &CallMetadata,
        name: &str,
    ) -> Result<Rc<SubscriptionGroupConfig>, Status> {
        let known = self.groups.borrow().get(name).cloned();
        if let Some((_, config)) = known.filter(|(since, _)| since.elapsed() < GROUP_AGE_MAX) {
            return Ok(config);
        }
        let config = Rc::new(self.describe(caller, None, Some(name)).await?.group);
        let mut groups = self.groups.borrow_mut();
        if groups.len() >= CACHED_GROUPS_MAX {
            groups.clear();
        }
        groups.insert(name.to_owned(), (Instant::now(), Rc::clone(&config)));
        Ok(config)
    }

    /// Ends all calls. Can be repeated.
    pub fn close(&self) {
        self.link.close();
        self.clients.borrow_mut().close(&self.link.close_text());
    }
}

/// Closes the connection if its task, or that of a call, panics: the session may be half changed.
pub struct CloseOnPanic(pub Rc<GrpcSession>);

impl Drop for CloseOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.link.close();
        }
    }
}

/// Milliseconds since 1970.
pub fn now_ms() -> i64 {
    let since = SystemTime::UNIX_EPOCH.elapsed();
    since.map_or(0, |since| since.as_millis() as i64)
}
