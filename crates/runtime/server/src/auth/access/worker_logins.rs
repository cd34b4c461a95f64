//! What a worker needs of logins: its clients have logged in at a leader, and some have an outside backend.
//!
//! ```text
//! worker ── a question about a right ──────────────────────────▶ the backends of its own node
//!        ── a new token ──▶ the reactor of its own node ───────▶
//!        ◀───────────────── the answers, and the news that a lease is revoked
//! ```
//!
//! Neither needs a leader. The reactor checks a new token like a login, with the same rules and log lines.
//!
//! Caveat: a new secret gets no slow hash. So it proves a stored user only if the node has a proof of that password.

use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use broker::id::{Millis, SessionId};
use broker::topology::Topology;
use gateway::access::{
    Access, Credentials, Denied, Login, LoginLease, RightsAsker, RightsDecision, RightsQuestion,
    User,
};
use gateway::event_loop::{AccessControl, ConnectionBuffers, Engine, EventLoop};
use gateway::frontend::Peer;
use logins::Secret;

use super::OutsideBackends;
use crate::mailbox::{LoopQuery, LoopView};

/// The [`AccessControl`] of a worker's event loop.
pub(crate) struct WorkerLogins {
    backends: OutsideBackends,
    own: Arc<WorkerAddress>,
    /// Each connection has a limit of open questions, and at most one token is checked for it.
    answers: Receiver<WorkerLoginNews>,
}

/// The workers of a node. Clones share them.
#[derive(Clone, Default)]
pub struct LoginWorkers(Arc<Mutex<Vec<WorkerReply>>>);

/// The way back to a worker. It does nothing after the end of that event loop.
#[derive(Clone)]
pub(super) struct WorkerReply(Weak<WorkerAddress>);

struct WorkerAddress {
    answers: Sender<WorkerLoginNews>,
    wake: Box<dyn Fn() + Send + Sync>,
}

pub(super) enum WorkerLoginNews {
    Decided(SessionId, RightsQuestion, RightsDecision),
    Renewed(SessionId, Result<User, Denied>),
    Revoked,
}

impl WorkerLogins {
    /// After a call of `wake`, the worker must call [`WorkerLogins::deliver`].
    pub fn new(backends: OutsideBackends, wake: impl Fn() + Send + Sync + 'static) -> WorkerLogins {
        let (sender, answers) = mpsc::channel();
        let own = Arc::new(WorkerAddress {
            answers: sender,
            wake: Box::new(wake),
        });
        backends.workers.add(WorkerReply(Arc::downgrade(&own)));
        WorkerLogins {
            backends,
            own,
            answers,
        }
    }

    /// Passes the answers that have arrived to the front end.
    pub fn deliver<E: Engine, C: ConnectionBuffers>(
        event_loop: &mut EventLoop<E, C, WorkerLogins>,
    ) {
        while let Ok(news) = event_loop.access.answers.try_recv() {
            match news {
                WorkerLoginNews::Decided(session, question, decision) => {
                    event_loop.rights_decided(session, &question, decision);
                }
                WorkerLoginNews::Renewed(session, result) => {
                    event_loop.with_frontend(session, |frontend, cx| {
                        frontend.login_finished(session, result, cx);
                    });
                }
                WorkerLoginNews::Revoked => log_revoked(event_loop.end_revoked_logins()),
            }
        }
    }

    fn reply(&self) -> WorkerReply {
        WorkerReply(Arc::downgrade(&self.own))
    }
}

impl AccessControl for WorkerLogins {
    fn access<'a>(&'a self, _topology: &'a Topology, _now: Millis) -> impl Access + 'a {
        self
    }
}

impl Access for &WorkerLogins {
    fn authenticate(&self, _peer: &Peer, _credentials: Credentials<'_>) -> Result<User, Denied> {
        Err(Denied::default())
    }

    /// Only the new secret of an open connection gets here.
    fn log_in(&self, session: SessionId, peer: &Peer, credentials: Credentials<'_>) -> Login {
        let Credentials::Password { name, password } = credentials else {
            return Login::Finished(self.authenticate(peer, credentials));
        };
        // Fails only if the reactor has ended, and then the worker ends, too.
        let _ = self.backends.handle.tell(NewSecret {
            session,
            peer: *peer,
            name: name.into(),
            secret: Secret::new(password),
            worker: self.reply(),
        });
        Login::Pending
    }

    fn anonymous(&self, _peer: &Peer) -> Option<User> {
        None
    }

    fn has_signing_users(&self) -> bool {
        false
    }

    fn ask(
        &self,
        session: SessionId,
        asker: &Arc<dyn RightsAsker>,
        question: RightsQuestion,
    ) -> Option<RightsDecision> {
        let (worker, asked) = (self.reply(), question.clone());
        let reply = move |it| worker.send(WorkerLoginNews::Decided(session, question, it));
        asker.ask(asked, Box::new(reply));
        None
    }

    fn lease(&self, settings: u64) -> Option<LoginLease> {
        self.backends.service.chain()?.lease_with(settings)
    }

    fn import_asker(&self, lease: &LoginLease, state: &[u8]) -> Option<Arc<dyn RightsAsker>> {
        self.backends.service.chain()?.import_asker(lease, state)
    }
}

impl LoginWorkers {
    fn add(&self, worker: WorkerReply) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| it.0.strong_count() > 0);
        all.push(worker);
    }

    fn end_revoked_logins(&self) {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().for_each(|it| it.send(WorkerLoginNews::Revoked));
    }
}

impl WorkerReply {
    pub fn send(&self, news: WorkerLoginNews) {
        if let Some(worker) = self.0.upgrade()
            && worker.answers.send(news).is_ok()
        {
            (worker.wake)();
        }
    }
}

/// That of a worker's connection.
struct NewSecret {
    session: SessionId,
    peer: Peer,
    name: String,
    secret: Secret,
    worker: WorkerReply,
}

impl LoopQuery for NewSecret {
    type Answer = ();
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) {
        let (event_loop, session) = (&*view.event_loop, self.session);
        let (topology, now) = (event_loop.engine.topology(), event_loop.now);
        let authenticator = event_loop.access.authenticator(session, topology, now);
        let credentials = (&*self.name, self.secret.reveal());
        let login = authenticator.renew_at_worker(session, &self.worker, &self.peer, credentials);
        if let Login::Finished(result) = login {
            self.worker.send(WorkerLoginNews::Renewed(session, result));
        }
    }
}

/// Ends the connections whose lease is revoked, at the reactor and at the workers.
pub(crate) struct EndRevokedLogins;

impl LoopQuery for EndRevokedLogins {
    type Answer = ();
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) {
        log_revoked(view.event_loop.end_revoked_logins());
        if let Some(outside) = &view.event_loop.access.outside {
            outside.workers.end_revoked_logins();
        }
    }
}

fn log_revoked(count: usize) {
    if count > 0 {
        tracing::info!("connections that end because their login backend has changed: {count}");
    }
}
