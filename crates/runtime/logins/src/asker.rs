//! Passes the guard's questions about one login to its backend.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use gateway::access::{RightsAsker, RightsDecision, RightsQuestion};
use tokio::runtime::Handle;

use crate::Steps;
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

impl RightsAsker for BackendAsker {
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
