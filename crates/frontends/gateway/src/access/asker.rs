//! Rights that an outside backend decides one by one, when they are first needed.

use std::sync::Arc;

use broker::topology::Action;

use super::DoubtfulResults;

/// Decides the rights of one login. It knows the user, its tags and its address.
pub trait RightsAsker: Send + Sync {
    /// Must not block. `reply` may be called from any thread, also at once.
    fn ask(&self, question: RightsQuestion, reply: Box<dyn FnOnce(RightsDecision) + Send>);

    /// For threads that may block. It has a time limit.
    fn ask_and_wait(&self, question: &RightsQuestion) -> RightsDecision;

    /// Its state, for [`Access::import_asker`](super::Access::import_asker) on any node. That can contain a password.
    /// `None`: it cannot move.
    fn export(&self) -> Option<Vec<u8>> {
        None
    }

    /// Only the asker of one [request](super::User::for_request) has results.
    fn doubtful_results(&self) -> DoubtfulResults {
        DoubtfulResults::Nothing
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct RightsQuestion {
    pub vhost: Arc<str>,
    /// That of an MQTT client.
    pub client_id: Option<Arc<str>>,
    pub about: AskedRight,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum AskedRight {
    /// To enter the virtual host.
    Vhost,
    Queue {
        name: Arc<str>,
        action: Action,
    },
    /// The default exchange has the name `amq.default`.
    Exchange {
        name: Arc<str>,
        action: Action,
    },
    /// A routing or binding key of a topic exchange.
    Topic {
        exchange: Arc<str>,
        key: Arc<str>,
        action: Action,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RightsDecision {
    pub answer: RightsAnswer,
    /// How long the answer holds.
    pub ttl_ms: u64,
    /// How much longer it holds while the backend gives no new one.
    pub grace_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RightsAnswer {
    Allow,
    Deny,
    /// The backend has given no valid answer in time. That permits nothing new, and ends no earlier decision.
    Failed,
    /// Like `Failed`, but the backend will not answer until the client logs in again.
    Lapsed,
}

impl RightsDecision {
    pub const FAILED: RightsDecision = RightsDecision::new(RightsAnswer::Failed, 0);
    pub const LAPSED: RightsDecision = RightsDecision::new(RightsAnswer::Lapsed, 0);

    const fn new(answer: RightsAnswer, ttl_ms: u64) -> RightsDecision {
        RightsDecision {
            answer,
            ttl_ms,
            grace_ms: 0,
        }
    }

    pub fn allow(ttl_ms: u64) -> RightsDecision {
        RightsDecision::new(RightsAnswer::Allow, ttl_ms)
    }

    pub fn deny(ttl_ms: u64) -> RightsDecision {
        RightsDecision::new(RightsAnswer::Deny, ttl_ms)
    }

    pub fn with_grace(self, grace_ms: u64) -> RightsDecision {
        RightsDecision { grace_ms, ..self }
    }

    /// Whether the backend has allowed or denied the right.
    pub fn is_answer(self) -> bool {
        matches!(self.answer, RightsAnswer::Allow | RightsAnswer::Deny)
    }
}
