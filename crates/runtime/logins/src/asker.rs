//! Passes the guard's questions about one login to its backend.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use gateway::access::{RightsAsker, RightsDecision, RightsQuestion};
use tokio::runtime::Handle;

use crate::Steps;
use crate::cache::CacheKey;
use crate::health::{BackendCallKind, SLOW};
use crate::supervised::{DecidedLogin, SupervisedBackend};

/// The threads that keep waiting for a backend that hangs. Other users of the HTTP API need the rest.
pub(crate) const BLOCKED_THREADS_MAX: usize = 2;
const HANG_CHECK_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) struct BackendAsker {
    pub runtime: Handle,
    pub backend: Arc<SupervisedBackend>,
    pub login: Arc<DecidedLogin>,
    pub steps: Steps,
}

impl BackendAsker {
    /// The reverse of [`RightsAsker::export`]. The login keeps its key in the cache, which is a MAC by the node that
    /// has checked the password. So equal logins share their answers here, too, and the key tells this node nothing.
    pub fn import(
        runtime: &Handle,
        backend: &Arc<SupervisedBackend>,
        state: &[u8],
    ) -> Result<BackendAsker, Undecodable> {
        const DAMAGED: Undecodable = Undecodable("state of a login");
        let reader = &mut ByteReader::new(state);
        let (name, address) = (reader.str()?, reader.str()?.parse().map_err(|_| DAMAGED)?);
        let key = reader.option(|it| it.bytes()?.try_into().map_err(|_| DAMAGED))?;
        let tags = (0..reader.count()?).map(|_| reader.str().map(String::from));
        let tags = tags.collect::<Result<_, _>>()?;
        let decider = backend.backend.import_decider(name, address, reader.rest());
        Ok(BackendAsker {
            runtime: runtime.clone(),
            backend: Arc::clone(backend),
            login: Arc::new(DecidedLogin {
                decider: decider.ok_or(DAMAGED)?,
                name: name.into(),
                key: key.map(CacheKey),
                tags,
                address,
            }),
            steps: Steps::off(),
        })
    }
}

impl RightsAsker for BackendAsker {
    fn export(&self) -> Option<Vec<u8>> {
        let (login, mut out) = (&self.login, Vec::new());
        out.put_str(&login.name);
        out.put_str(&login.address.to_string());
        out.put_option(login.key, |out, key| out.put_bytes(&key.0));
        out.put_number(login.tags.len() as u64);
        login.tags.iter().for_each(|tag| out.put_str(tag));
        out.extend(login.decider.export()?);
        Some(out)
    }

    fn ask(&self, question: RightsQuestion, reply: Box<dyn FnOnce(RightsDecision) + Send>) {
        let (backend, login) = (Arc::clone(&self.backend), Arc::clone(&self.login));
        let steps = self.steps.clone();
        let deciding = async move { backend.decide(&login, &question, &steps).await };
        let decision = self.runtime.spawn(deciding);
        // A panic is in the log.
        (self.runtime).spawn(async { reply(decision.await.unwrap_or(RightsDecision::FAILED)) });
    }

    fn ask_and_wait(&self, question: &RightsQuestion) -> RightsDecision {
        let (sender, decision) = mpsc::channel();
        let reply = move |decision| {
            // Fails if the thread has given up.
            let _ = sender.send(decision);
        };
        self.ask(question.clone(), Box::new(reply));
        let health = &self.backend.health;
        let blocked = &health.blocked_threads;
        blocked.fetch_add(1, Relaxed);
        let surplus = |count| (count > BLOCKED_THREADS_MAX).then(|| count - 1);
        let decision = loop {
            match decision.recv_timeout(HANG_CHECK_INTERVAL) {
                Ok(decision) => break decision,
                Err(RecvTimeoutError::Disconnected) => break RightsDecision::FAILED,
                Err(RecvTimeoutError::Timeout) => {}
            }
            let is_silent = health.silence(BackendCallKind::Question) >= SLOW;
            if is_silent && blocked.fetch_update(Relaxed, Relaxed, surplus).is_ok() {
                return RightsDecision::FAILED;
            }
        };
        blocked.fetch_sub(1, Relaxed);
        decision
    }
}
