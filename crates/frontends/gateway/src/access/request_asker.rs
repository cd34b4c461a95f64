//! The questions of one request of the HTTP APIs, and whether all of them were answered.
//!
//! An operation takes a right without an answer as not permitted: it refuses, or leaves an object out of a list. It
//! need not tell both cases apart, because its result passes [`User::unless_undecided`], which discards it then.
//!
//! Invariant: after a question without an answer, nothing more is permitted or asked by a thread of that request.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{RightsAsker, RightsDecision, RightsQuestion, RightsSource, User};

/// The answers that a request remembers. A list asks about its virtual host for each object.
const REMEMBERED_MAX: usize = 4096;

/// Which results of a request may be wrong, because a backend has not answered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DoubtfulResults {
    Nothing,
    /// A connection of the request has waited in vain. That ends the connection, and leaves nothing out.
    Errors,
    All,
}

struct RequestAsker {
    backend: Arc<dyn RightsAsker>,
    questions: Arc<Mutex<RequestQuestions>>,
}

#[derive(Default)]
struct RequestQuestions {
    remembered: HashMap<RightsQuestion, RightsDecision>,
    /// A thread has got no answer.
    has_failed: bool,
    /// The questions of the request's connections that have failed, or are still open.
    unanswered: usize,
}

fn lock(questions: &Mutex<RequestQuestions>) -> MutexGuard<'_, RequestQuestions> {
    questions.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RightsAsker for RequestAsker {
    /// The connection does not repeat a question that has failed: the request would hold its thread meanwhile.
    fn ask(&self, question: RightsQuestion, reply: Box<dyn FnOnce(RightsDecision) + Send>) {
        let questions = Arc::clone(&self.questions);
        lock(&questions).unanswered += 1;
        let reply = move |decision: RightsDecision| {
            if decision.is_answer() {
                lock(&questions).unanswered -= 1;
                reply(decision);
            } else {
                reply(RightsDecision::LAPSED);
            }
        };
        self.backend.ask(question, Box::new(reply));
    }

    fn ask_and_wait(&self, question: &RightsQuestion) -> RightsDecision {
        let known = match &*lock(&self.questions) {
            questions if questions.has_failed => Some(RightsDecision::FAILED),
            questions => questions.remembered.get(question).copied(),
        };
        if let Some(decision) = known {
            return decision;
        }
        let decision = self.backend.ask_and_wait(question);
        let mut questions = lock(&self.questions);
        questions.has_failed |= !decision.is_answer();
        if questions.remembered.len() < REMEMBERED_MAX {
            questions.remembered.insert(question.clone(), decision);
        }
        decision
    }

    fn doubtful_results(&self) -> DoubtfulResults {
        let questions = lock(&self.questions);
        if questions.has_failed {
            DoubtfulResults::All
        } else if questions.unanswered > 0 {
            DoubtfulResults::Errors
        } else {
            DoubtfulResults::Nothing
        }
    }
}

impl User {
    /// The same user for one request. All its clones share the answers that this request gets.
    pub fn for_request(self) -> User {
        let RightsSource::Asked(backend) = self.rights() else {
            return self;
        };
        let asker = RequestAsker {
            backend: Arc::clone(backend),
            questions: Arc::default(),
        };
        self.with_rights(RightsSource::Asked(Arc::new(asker)))
    }

    /// The result of a [request](User::for_request), or the error `undecided` if a missing answer may have changed it.
    pub fn unless_undecided<T, E>(
        &self,
        result: Result<T, E>,
        undecided: impl FnOnce() -> E,
    ) -> Result<T, E> {
        let RightsSource::Asked(asker) = self.rights() else {
            return result;
        };
        match (asker.doubtful_results(), result) {
            (DoubtfulResults::All, _) | (DoubtfulResults::Errors, Err(_)) => Err(undecided()),
            (DoubtfulResults::Nothing | DoubtfulResults::Errors, result) => result,
        }
    }
}
