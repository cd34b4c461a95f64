//! Rights that an outside backend decides one by one, when they are first needed.

use std::sync::Arc;

use broker::topology::Action;

/// Decides the rights of one login. It knows the user, its tags and its address.
pub trait RightsAsker: Send + Sync {
    /// Must not block. `reply` may be called from any thread, also at once.
    fn ask(&self, question: RightsQuestion, reply: Box<dyn FnOnce(RightsDecision) + Send>);

    /// For threads that may block. It has a time limit.
    fn ask_and_wait(&self, question: &RightsQuestion) -> RightsDecision;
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
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RightsAnswer {
    Allow,
    Deny,
    /// The backend has given no valid answer in time. That refuses, but ends no earlier permission.
    Failed,
}

impl RightsDecision {
    pub const FAILED: RightsDecision = RightsDecision {
        answer: RightsAnswer::Failed,
        ttl_ms: 0,
    };

    pub fn allow(ttl_ms: u64) -> RightsDecision {
        let answer = RightsAnswer::Allow;
        RightsDecision { answer, ttl_ms }
    }

    pub fn deny(ttl_ms: u64) -> RightsDecision {
        let answer = RightsAnswer::Deny;
        RightsDecision { answer, ttl_ms }
    }
}
