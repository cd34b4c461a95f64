//! What the calls of one connection share. Several clients of one process may use the same connection.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant, SystemTime};

use remoting::CommandRef;
use remoting::body::GrpcDescription;
use server::net::grpc_clients::{GrpcClient, GrpcMemory, MemoryKind};
use tokio::sync::Notify;

use crate::brokers::{BrokerHandle, BrokerLinks, LinkUser};
use crate::budget::HeldBytes;
use crate::call_slots::{CallSlot, CallSlots};
use crate::calls::{self, RenewedLeases, TelemetryClients};
use crate::link::FrontendLink;
use crate::proto::Status;
use crate::proxy::Proxy;
use crate::translate::metadata::{CallMetadata, CallSignature};
use crate::translate::refusal::internal;

/// Calls that are refused before the first one is accepted. Then the connection is closed.
const UNAUTHENTICATED_CALLS_MAX: usize = 64;
/// With more answers that the client has not read, it gets no messages.
const BACKLOG_BYTES_MAX: usize = 32 << 20;
/// A changed group, and a changed topic of Apache's broker, take effect after this time.
const DESCRIPTION_AGE_MAX: Duration = Duration::from_secs(1);
const CACHED_DESCRIPTIONS_MAX: usize = 256;
/// A client's signature changes every second.
const CACHED_SIGNATURES_MAX: usize = 16;

/// What a broker has described.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Described {
    Topic(String),
    Group(String),
}

/// With the name of the broker, unless that is in this process, and the user, who decides the virtual host.
type DescriptionKey = (Option<Rc<str>>, Described, Option<Rc<str>>);

pub struct GrpcSession {
    pub proxy: Rc<Proxy>,
    /// The address that the client has dialled.
    pub local: SocketAddr,
    /// To the front end of this process.
    pub link: Rc<FrontendLink>,
    /// The broker groups that it serves, by their numbers. They are known after the first call.
    pub own_names: RefCell<Vec<Rc<str>>>,
    /// On a slave with name servers, the name of its master. `own_names` is then empty.
    pub master_name: RefCell<Option<String>>,
    pub brokers: BrokerLinks,
    pub calls: CallSlots,
    pub requests: HeldBytes,
    pub answers: HeldBytes,
    pub memory: GrpcMemory,
    pub clients: RefCell<TelemetryClients>,
    pub leases: RefCell<RenewedLeases>,
    /// Tells that a renewal of leases has ended.
    pub renewed: Notify,
    pub last_call: Cell<Instant>,
    /// Counts sent messages, from a different start for each connection.
    pub turn: Cell<u16>,
    is_authenticated: Cell<bool>,
    /// For calls without a signature.
    stand_in: Option<CallSignature>,
    /// The last accepted signatures with their users, newest first.
    signers: RefCell<VecDeque<(Option<CallSignature>, Rc<str>)>>,
    /// Each call that waits for the check of its credentials has a clone.
    admissions: Rc<()>,
    refusals: Cell<usize>,
    descriptions: RefCell<BTreeMap<DescriptionKey, (Instant, Rc<GrpcDescription>)>>,
}

impl GrpcSession {
    pub fn new(client: &GrpcClient, proxy: Rc<Proxy>) -> Rc<GrpcSession> {
        let (proxied, memory) = (proxy.welcome(client, true), &client.memory);
        let room = proxy.answers.enter(memory, true);
        let answers = room.held.clone();
        let link = Rc::new(FrontendLink::new(answers.clone()));
        if proxy.settings.is_separate && !proxied.needs_credentials {
            link.note_admitted();
        }
        Rc::new_cyclic(|user: &Weak<GrpcSession>| GrpcSession {
            stand_in: proxy.stand_in(&proxied).map(CallSignature::made_with),
            brokers: BrokerLinks::new(proxied, &proxy, user.clone(), room, memory),
            proxy,
            local: client.peer.local,
            link,
            own_names: RefCell::default(),
            master_name: RefCell::default(),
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
            renewed: Notify::new(),
            descriptions: RefCell::default(),
        })
    }

    /// How often the socket may be read before the calls get a turn. `None`: without a limit.
    pub fn unauthenticated_reads(&self) -> Option<usize> {
        let is_idle = Rc::strong_count(&self.admissions) == 1;
        (!self.is_authenticated.get()).then_some(is_idle.into())
    }

    /// Finds the user of a call. The brokers check each request, too, but a call also changes this session.
    pub async fn admit(
        self: &Rc<Self>,
        mut caller: CallMetadata,
        slot: &CallSlot,
    ) -> Result<CallMetadata, Status> {
        caller.slot = slot.weak();
        if caller.signature.is_none() {
            caller.signature.clone_from(&self.stand_in);
        }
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
        if self.proxy.directory.is_some() {
            self.link.note_admitted();
        }
        Ok(caller)
    }

    async fn check_credentials(&self, mut caller: CallMetadata) -> Result<CallMetadata, Status> {
        let (client, is_separate) = (&self.brokers.client, self.proxy.settings.is_separate);
        if is_separate && client.needs_credentials && caller.signature.is_none() {
            return Err(self.proxy.refuse_unsigned(client));
        }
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

    /// What a broker has lately said about a topic or a group.
    pub async fn description(
        &self,
        broker: &BrokerHandle,
        caller: &CallMetadata,
        described: Described,
    ) -> Result<Rc<GrpcDescription>, Status> {
        let key = (broker.link.broker_name(), described, caller.user.clone());
        let known = self.descriptions.borrow().get(&key).cloned();
        if let Some((_, known)) = known.filter(|(since, _)| since.elapsed() < DESCRIPTION_AGE_MAX) {
            return Ok(known);
        }
        let description = Rc::new(match &key.1 {
            Described::Topic(name) => broker.describe(caller, Some(name), None).await?,
            Described::Group(name) => broker.describe(caller, None, Some(name)).await?,
        });
        let mut descriptions = self.descriptions.borrow_mut();
        if descriptions.len() >= CACHED_DESCRIPTIONS_MAX {
            descriptions.clear();
        }
        descriptions.insert(key, (Instant::now(), Rc::clone(&description)));
        Ok(description)
    }

    /// Ends all calls. Can be repeated.
    pub fn close(&self) {
        self.link.close();
        self.brokers.close();
        let why = self.link.close_status();
        self.clients.borrow_mut().close(&why.message);
    }
}

impl LinkUser for GrpcSession {
    fn receive(&self, from: &Rc<FrontendLink>, _frame: &[u8], request: &CommandRef<'_>) {
        calls::pass_on(self, from, request);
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
