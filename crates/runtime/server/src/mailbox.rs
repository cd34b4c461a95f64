//! The mailbox of the event loop.
//!
//! A query is a closure that runs on the event loop, and must look at a limited number of objects. A long list takes
//! many queries, and the thread that asks keeps the place between them.
//!
//! A thread that asks waits for its answer. The event loop empties the mailbox once per turn, at
//! most [`QUERIES_MAX`] queries, and wakes itself if there may be more.
//!
//! Most queries need a lead: the state of a node that does not lead has no consumers, and may be stale. They fail
//! with the name of the leader. A request of several queries uses [`ControlHandle::within_lead`], and fails when that
//! lead ends.
//!
//! Deliveries to a session pause while its thread has too many unread records.

mod cluster;
pub mod kept_clients;
pub mod known_heads;
mod lent_topology;
mod limits;
pub mod local_client;
mod role;
pub mod session;
mod workers;

use std::any::Any;
use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use mio::Waker;

use api::node::NodeIdentity;
use broker::command_batch::Command;
use broker::id::SessionId;
use broker::topology::Topology;
use config::ServerConfig;
use gateway::internal_event::InternalEvent;

use crate::logs::audit::AuditLog;
use crate::mailbox::local_client::LocalClient;
use crate::nodes::affiliation::NodeTransition;
use crate::reactor::{PortClosures, ServerEventLoop};
use crate::system::alarm::ResourceMonitor;
use kept_clients::KeptClients;
use known_heads::KnownHeads;
use lent_topology::LentTopology;
use role::{LeadClaim, SharedRole};
use workers::AnswerCompletion;

pub use cluster::{ClusterAnswer, ClusterReply, ClusterRequest};
pub use role::{LoopEnded, NodeRole};
pub use workers::WorkerAnswers;

/// Queries answered in one turn of the event loop.
const QUERIES_MAX: usize = 4;
/// The sessions of other threads. 0 is the node's.
const FIRST_SESSION: u64 = 1;
/// Unread records of a session, without those of the last turn.
pub(super) const UNREAD_BYTES_MAX: usize = 1 << 20;

/// What a query may use.
pub struct LoopView<'a> {
    pub event_loop: &'a mut ServerEventLoop,
    pub monitor: &'a mut ResourceMonitor,
    pub ports: &'a mut PortClosures,
    pub sessions: &'a mut ControlSessions,
    /// Connections that the reactor adds after the queries.
    pub local_clients: &'a mut Vec<LocalClient>,
    /// What the next lead begins with.
    pub config: &'a mut ServerConfig,
    pub audit: &'a mut AuditLog,
    pub turn_observer: &'a mut Option<TurnObserver>,
    pub(crate) transition: &'a mut NodeTransition,
    completions: &'a mut Vec<AnswerCompletion>,
}

/// Runs before each turn, so that a test can measure turns from outside.
pub type TurnObserver = Box<dyn FnMut(&mut ServerEventLoop) + Send>;

type MailboxQuery = Box<dyn FnOnce(&mut LoopView<'_>) -> Box<dyn Any + Send> + Send>;
// One type of channel for all answers, because each is 8 KB of code.
type QueryReply = SyncSender<Result<QueryAnswer, LoopEnded>>;
type QueryAnswer = (Box<dyn Any + Send>, Vec<AnswerCompletion>);

enum MailboxLetter {
    /// Without an asker if no thread waits.
    Query(MailboxQuery, Option<QueryAsker>),
    Cluster(ClusterRequest, ClusterReply),
}

struct QueryAsker {
    /// The path of the function that is or contains the query. After a panic, the queries of that name are refused.
    name: &'static str,
    reply: QueryReply,
}

/// With the lead that it needs, if any.
type ClaimedLetter = (Option<LeadClaim>, MailboxLetter);

/// An answer whose thread still waits.
struct PendingAnswer {
    reply: QueryReply,
    answer: QueryAnswer,
}

/// Sends queries to the event loop, from any thread.
#[derive(Clone)]
pub struct ControlHandle {
    letters: Sender<ClaimedLetter>,
    role: Arc<SharedRole>,
    claim: LeadClaim,
    waker: Arc<Waker>,
    node: Arc<NodeIdentity>,
    rewriting: Arc<Mutex<()>>,
    known_heads: Arc<Mutex<KnownHeads>>,
    kept_clients: Arc<KeptClients>,
    lent_topology: Arc<LentTopology>,
    author: Option<Arc<ControlAuthor>>,
}

/// The user of the HTTP API for whom a session gives commands.
#[derive(Debug)]
pub struct ControlAuthor {
    pub user: gateway::access::User,
    pub address: SocketAddr,
}

/// The event loop's end of the mailbox.
pub struct ControlMailbox {
    letters: Receiver<ClaimedLetter>,
    role: Arc<SharedRole>,
    is_paused: bool,
    /// What needs the lead, and has arrived during a pause.
    held: VecDeque<ClaimedLetter>,
    cluster_requests: Vec<(ClusterRequest, ClusterReply)>,
    waker: Arc<Waker>,
    sessions: ControlSessions,
    local_clients: Vec<LocalClient>,
    pub(crate) kept_clients: Arc<KeptClients>,
    lent_topology: Arc<LentTopology>,
    is_lending: bool,
    answers: Vec<PendingAnswer>,
    /// Who has sent the query that runs.
    asker: Option<QueryAsker>,
    turn_observer: Option<TurnObserver>,
    pub(crate) transition: NodeTransition,
}

/// The sessions in which other threads give commands, with the receivers of their events.
#[derive(Default)]
pub struct ControlSessions {
    opened: u64,
    open: HashMap<SessionId, ControlSessionEnd>,
}

/// The event loop's end of a session.
pub(super) struct ControlSessionEnd {
    pub events: Sender<InternalEvent>,
    /// The size of the records in `events`.
    pub unread_bytes: Arc<AtomicUsize>,
    pub is_paused: bool,
    /// `None` for operators at the control socket, and for the configuration.
    pub author: Option<Arc<ControlAuthor>>,
}

pub fn mailbox(waker: Arc<Waker>, node: Arc<NodeIdentity>) -> (ControlHandle, ControlMailbox) {
    let (sender, receiver) = mpsc::channel();
    let role = Arc::new(SharedRole::new());
    let handle = ControlHandle {
        letters: sender,
        role: Arc::clone(&role),
        claim: LeadClaim::default(),
        waker: Arc::clone(&waker),
        node,
        rewriting: Arc::default(),
        known_heads: Arc::default(),
        kept_clients: Arc::default(),
        lent_topology: Arc::default(),
        author: None,
    };
    let mailbox = ControlMailbox {
        letters: receiver,
        role,
        is_paused: false,
        held: VecDeque::new(),
        cluster_requests: Vec::new(),
        waker,
        sessions: ControlSessions::default(),
        local_clients: Vec::new(),
        kept_clients: Arc::clone(&handle.kept_clients),
        lent_topology: Arc::clone(&handle.lent_topology),
        is_lending: false,
        answers: Vec::new(),
        asker: None,
        turn_observer: None,
        transition: NodeTransition::default(),
    };
    (handle, mailbox)
}

impl ControlHandle {
    /// The same handle; the audit log names `author` for its changes.
    pub fn by(&self, author: ControlAuthor) -> ControlHandle {
        ControlHandle {
            author: Some(Arc::new(author)),
            ..self.clone()
        }
    }

    /// The number of the present lead. Counters begin again with each.
    pub fn lead(&self) -> Result<u64, LoopEnded> {
        self.role.lock().admit(self.claim)
    }

    /// The same handle for the present lead alone: its queries fail once that has ended.
    pub fn within_lead(&self) -> Result<ControlHandle, LoopEnded> {
        let lead = Some(self.lead()?);
        Ok(ControlHandle {
            claim: LeadClaim { lead, ..self.claim },
            ..self.clone()
        })
    }

    /// The same handle for the server's own work, which may use a lead that is being set up.
    pub fn for_server(&self) -> ControlHandle {
        let is_server = true;
        ControlHandle {
            claim: LeadClaim {
                is_server,
                ..self.claim
            },
            ..self.clone()
        }
    }

    pub fn role(&self) -> NodeRole {
        self.role.lock().role.clone()
    }

    fn interruption(&self) -> LoopEnded {
        self.role.lock().interruption()
    }

    pub fn author(&self) -> Option<Arc<ControlAuthor>> {
        self.author.clone()
    }

    /// The name and the role of the node whose event loop answers.
    pub fn node(&self) -> &NodeIdentity {
        &self.node
    }

    /// Runs `query` on the thread of the event loop, and waits for its answer. Fails without a lead.
    pub fn ask<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut LoopView<'_>) -> T + Send + 'static,
    ) -> Result<T, LoopEnded> {
        self.await_answer(Some(self.claim), query)
    }

    /// Like [`ControlHandle::ask`], but also without a lead. What such a node knows of the broker may be stale.
    pub fn ask_in_any_role<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut LoopView<'_>) -> T + Send + 'static,
    ) -> Result<T, LoopEnded> {
        self.await_answer(None, query)
    }

    /// Sends a query that needs the lead, without waiting.
    pub fn tell(
        &self,
        query: impl FnOnce(&mut LoopView<'_>) + Send + 'static,
    ) -> Result<(), LoopEnded> {
        self.send(Some(self.claim), MailboxLetter::query(query, None))
    }

    /// Like [`ControlHandle::tell`], but also without a lead.
    pub fn tell_in_any_role(
        &self,
        query: impl FnOnce(&mut LoopView<'_>) + Send + 'static,
    ) -> Result<(), LoopEnded> {
        self.send(None, MailboxLetter::query(query, None))
    }

    /// A snapshot of all names. It costs a few reference counts. Fails without a lead.
    pub fn topology(&self) -> Result<Topology, LoopEnded> {
        self.ask(|view| view.event_loop.engine.topology().clone())
    }

    /// Like [`ControlHandle::topology`], but also without a lead, where it may be stale.
    pub fn topology_in_any_role(&self) -> Result<Topology, LoopEnded> {
        self.ask_in_any_role(|view| view.event_loop.engine.topology().clone())
    }

    /// The present topology, if it is available without a query. Queries that were only sent may not have run yet.
    pub fn lent_topology(&self) -> Option<Topology> {
        let is_single = self.role.lock().role == NodeRole::Single;
        is_single.then(|| self.lent_topology.copy())?
    }

    pub fn kept_clients(&self) -> &KeptClients {
        &self.kept_clients
    }

    /// Held by a thread that reads an object, changes a part of it, and stores the whole. Else it
    /// could undo a change that another thread makes meanwhile, such as a new password.
    pub fn lock_rewriting(&self) -> MutexGuard<'_, ()> {
        self.rewriting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// The messages that were read in this lead. Ask no query while it is locked.
    pub fn known_heads(&self) -> Result<MutexGuard<'_, KnownHeads>, LoopEnded> {
        let known = self.known_heads.lock();
        let mut known = known.unwrap_or_else(PoisonError::into_inner);
        known.sweep(self.lead()?, Instant::now());
        Ok(known)
    }

    fn await_answer<T: Send + 'static>(
        &self,
        claim: Option<LeadClaim>,
        query: impl FnOnce(&mut LoopView<'_>) -> T + Send + 'static,
    ) -> Result<T, LoopEnded> {
        let (reply, answer) = mpsc::sync_channel(1);
        let name = std::any::type_name_of_val(&query).trim_end_matches("::{{closure}}");
        let asker = QueryAsker { name, reply };
        self.send(claim, MailboxLetter::query(query, Some(asker)))?;
        let (mut answer, completions) = answer.recv().map_err(|_| LoopEnded::Stopping)??;
        for complete in completions {
            complete(&mut *answer);
        }
        Ok(*answer.downcast().expect("the answer to this query"))
    }

    fn send(&self, mut claim: Option<LeadClaim>, letter: MailboxLetter) -> Result<(), LoopEnded> {
        if let Some(claim) = &mut claim {
            claim.lead = Some(self.role.lock().admit(*claim)?);
        }
        let sent = self.letters.send((claim, letter));
        sent.map_err(|_| LoopEnded::Stopping)?;
        // Fails only if the event loop has ended.
        let _ = self.waker.wake();
        Ok(())
    }
}

impl ControlMailbox {
    /// Answers the next queries. Their commands are part of the next turn. [`ControlMailbox::reply`]
    /// must follow.
    pub fn answer(
        &mut self,
        event_loop: &mut ServerEventLoop,
        monitor: &mut ResourceMonitor,
        ports: &mut PortClosures,
        config: &mut ServerConfig,
        audit: &mut AuditLog,
    ) {
        if let Some(observe) = &mut self.turn_observer {
            observe(event_loop);
        }
        for _ in 0..QUERIES_MAX {
            let Some((claim, letter)) = self.next_letter() else {
                return;
            };
            if let Some(Err(error)) = claim.map(|claim| self.role.lock().admit(claim)) {
                letter.refuse(error);
                continue;
            }
            let (query, asker) = match letter {
                MailboxLetter::Query(_, Some(QueryAsker { name, .. }))
                    if event_loop.access.panics.refuses_query(name, event_loop.now) =>
                {
                    letter.refuse(LoopEnded::CausedPanic);
                    continue;
                }
                MailboxLetter::Query(query, asker) => (query, asker),
                MailboxLetter::Cluster(request, reply) => {
                    self.cluster_requests.push((request, reply));
                    continue;
                }
            };
            // The next turn must not wait: a query may have closed a connection.
            event_loop.must_advance = true;
            self.asker = asker;
            let mut completions = Vec::new();
            let answer = event_loop.lend_frontends(|event_loop| {
                query(&mut LoopView {
                    event_loop,
                    monitor,
                    ports,
                    sessions: &mut self.sessions,
                    local_clients: &mut self.local_clients,
                    config,
                    audit,
                    turn_observer: &mut self.turn_observer,
                    transition: &mut self.transition,
                    completions: &mut completions,
                })
            });
            if let Some(QueryAsker { reply, .. }) = self.asker.take() {
                let answer = (answer, completions);
                self.answers.push(PendingAnswer { reply, answer });
            }
        }
        let _ = self.waker.wake();
    }

    /// After a panic: the name of the query that it has interrupted, if a thread waits for that.
    pub(crate) fn unfinished_query(&self) -> Option<&'static str> {
        self.asker.as_ref().map(|asker| asker.name)
    }

    /// Fails that query, and lets the next turn go on with the others.
    pub(crate) fn abandon_query(&mut self) {
        if let Some(asker) = self.asker.take() {
            // Fails only if the asking thread has ended.
            let _ = asker.reply.send(Err(LoopEnded::CausedPanic));
        }
        let _ = self.waker.wake();
    }

    fn next_letter(&mut self) -> Option<ClaimedLetter> {
        if !self.is_paused && !self.held.is_empty() {
            return self.held.pop_front();
        }
        loop {
            match self.letters.try_recv().ok()? {
                letter @ (Some(_), _) if self.is_paused => self.held.push_back(letter),
                letter => return Some(letter),
            }
        }
    }

    /// The requests that [`ControlMailbox::answer`] has found.
    pub fn take_cluster_requests(&mut self) -> Vec<(ClusterRequest, ClusterReply)> {
        std::mem::take(&mut self.cluster_requests)
    }

    /// The role is `Single` at first. One without a lead ends the lead that there was, as
    /// [`ControlMailbox::end_sessions`] does.
    pub fn set_role(&mut self, role: NodeRole) {
        let mut state = self.role.lock();
        let has_ended = state.role.has_lead() && !role.has_lead();
        state.role = role;
        drop(state);
        if has_ended {
            self.end_sessions();
        }
    }

    /// While a leader has no lease, what needs the lead waits. The end of the lead ends the pause.
    pub fn set_paused(&mut self, is_paused: bool) {
        if std::mem::replace(&mut self.is_paused, is_paused) && !is_paused && !self.held.is_empty()
        {
            let _ = self.waker.wake();
        }
    }

    pub(crate) fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// Sends the answers. Not earlier than the reactor has done what the queries leave to it: a port
    /// must be closed when the operator who closed it is told so.
    pub fn reply(&mut self) {
        for PendingAnswer { reply, answer } in self.answers.drain(..) {
            // Fails only if the asking thread has ended.
            let _ = reply.send(Ok(answer));
        }
    }

    /// The event loop begins to wait. [`ControlMailbox::take_topology_back`] must follow before it does anything else.
    pub(crate) fn lend_topology(&mut self, topology: &Topology) {
        self.is_lending = self.lent_topology.lend(topology);
    }

    pub(crate) fn take_topology_back(&mut self) {
        if std::mem::take(&mut self.is_lending) {
            self.lent_topology.take_back();
        }
    }

    pub fn take_local_clients(&mut self) -> Vec<LocalClient> {
        std::mem::take(&mut self.local_clients)
    }

    /// Passes events to the threads that own their sessions.
    pub fn deliver(&mut self, event_loop: &mut ServerEventLoop) {
        for event in event_loop.internal_events.drain(..) {
            let Some(session) = event.event.session() else {
                continue;
            };
            let Some(owner) = self.sessions.open.get_mut(&session) else {
                continue;
            };
            let bytes = event.record_bytes();
            let unread = owner.unread_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
            if unread > UNREAD_BYTES_MAX && !owner.is_paused {
                owner.is_paused = true;
                event_loop.commands.push(session, Command::Pause);
            }
            // Fails only if the owner has ended.
            let _ = owner.events.send(event);
        }
    }

    pub fn author(&self, session: SessionId) -> Option<&ControlAuthor> {
        self.sessions.open.get(&session)?.author.as_deref()
    }

    /// The server ceases to lead. No thread waits for an answer of that lead any longer.
    pub fn end_sessions(&mut self) {
        self.role.lock().lead += 1;
        self.sessions.open.clear();
        self.local_clients.clear();
        self.kept_clients.close_all();
        self.set_paused(false);
    }
}

impl Drop for ControlMailbox {
    fn drop(&mut self) {
        self.role.lock().is_stopping = true;
    }
}

impl MailboxLetter {
    fn query<T: Send + 'static>(
        query: impl FnOnce(&mut LoopView<'_>) -> T + Send + 'static,
        asker: Option<QueryAsker>,
    ) -> MailboxLetter {
        MailboxLetter::Query(Box::new(move |view| Box::new(query(view))), asker)
    }

    fn refuse(self, error: LoopEnded) {
        // Sending fails only if the asking thread has ended.
        match self {
            MailboxLetter::Query(_, None) => {}
            MailboxLetter::Query(_, Some(asker)) => drop(asker.reply.send(Err(error))),
            MailboxLetter::Cluster(_, reply) => drop(reply.0.send(Err(error))),
        }
    }
}

impl ControlSessions {
    pub(super) fn open(&mut self, end: ControlSessionEnd) -> SessionId {
        let session = SessionId(FIRST_SESSION + self.opened);
        self.opened += 1;
        self.open.insert(session, end);
        session
    }

    /// Returns whether deliveries to the session were paused.
    pub fn resume(&mut self, session: SessionId) -> bool {
        let end = self.open.get_mut(&session);
        end.is_some_and(|end| std::mem::take(&mut end.is_paused))
    }

    pub fn close(&mut self, session: SessionId) {
        self.open.remove(&session);
    }
}
