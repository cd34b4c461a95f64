//! Passes the guard's questions about one login to its backend.

use std::sync::{Arc, mpsc};

use gateway::access::{RightsAsker, RightsDecision, RightsQuestion};
use tokio::runtime::Handle;

use crate::Steps;
use crate::supervised::{DecidedLogin, SupervisedBackend};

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
            // The receiver waits for as long as the sender exists.
            let _ = sender.send(decision);
        };
        self.ask(question.clone(), Box::new(reply));
        decision.recv().unwrap_or(RightsDecision::FAILED)
    }
}
