//! An outside backend for the test harness. While it is set, it has a part in every login.

use std::cell::RefCell;
use std::sync::Arc;

use broker::id::{Millis, SessionId};
use gateway::access::{
    AskedRight, Grants, OutsideLogin, RightsAsker, RightsDecision, RightsQuestion, RightsSource,
    User,
};

/// How long the usual answers hold.
pub const TTL_MS: u64 = 60_000;

pub struct HarnessBackend {
    /// `None`: it is asked.
    pub grants: Option<Grants>,
    /// Users get an identity of their own, not only rights.
    pub proves_users: bool,
    /// When the grants of later logins expire.
    pub expires: Option<Millis>,
    /// No login or renewal gets an answer.
    pub fails_logins: bool,
    pub pace: BackendPace,
    pub decide: fn(&AskedRight) -> RightsDecision,
    /// All questions so far.
    pub asked: RefCell<Vec<AskedRight>>,
    pub(crate) open: RefCell<Vec<(SessionId, RightsQuestion)>>,
}

/// When the backend answers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackendPace {
    AtOnce,
    /// When the node has nothing else to do.
    Late,
    /// Not before it gets another pace.
    Never,
}

/// The harness answers in its place.
struct NoAsker;

impl RightsAsker for NoAsker {
    fn ask(&self, _: RightsQuestion, _: Box<dyn FnOnce(RightsDecision) + Send>) {
        unreachable!("the harness has its own way")
    }

    fn ask_and_wait(&self, _: &RightsQuestion) -> RightsDecision {
        unreachable!("the event loop must not wait")
    }
}

impl HarnessBackend {
    /// It permits all but the names and keys that begin with `forbidden`.
    pub fn asked(pace: BackendPace) -> HarnessBackend {
        HarnessBackend {
            grants: None,
            proves_users: true,
            expires: None,
            fails_logins: false,
            pace,
            decide: |right| match right {
                AskedRight::Queue { name, .. }
                | AskedRight::Exchange { name, .. }
                | AskedRight::Topic { key: name, .. }
                    if name.starts_with("forbidden") =>
                {
                    RightsDecision::deny(TTL_MS)
                }
                _ => RightsDecision::allow(TTL_MS),
            },
            asked: RefCell::default(),
            open: RefCell::default(),
        }
    }

    pub fn granting(grants: Grants) -> HarnessBackend {
        HarnessBackend {
            grants: Some(grants),
            ..HarnessBackend::asked(BackendPace::Never)
        }
    }

    /// What becomes of a user that the harness has let in.
    pub(crate) fn user(&self, known: &User) -> User {
        let asked = || RightsSource::Asked(Arc::new(NoAsker));
        let login = OutsideLogin {
            backend: "ldap".into(),
            tags: known.tags.to_vec(),
            rights: self
                .grants
                .clone()
                .map_or_else(asked, RightsSource::Granted),
            expires: self.expires,
        };
        if self.proves_users && known.is_proven() {
            return User::outside(known.name(), login).expect("a valid name");
        }
        let mut user = User::resumed(known.id(), login);
        user.kind = known.kind;
        user
    }

    pub(crate) fn ask(
        &self,
        session: SessionId,
        question: RightsQuestion,
    ) -> Option<RightsDecision> {
        self.asked.borrow_mut().push(question.about.clone());
        if self.pace == BackendPace::AtOnce {
            return Some((self.decide)(&question.about));
        }
        self.open.borrow_mut().push((session, question));
        None
    }

    pub(crate) fn take_answers(&self) -> Vec<(SessionId, RightsQuestion, RightsDecision)> {
        let due = (self.pace != BackendPace::Never).then(|| self.open.take());
        let answered = due.into_iter().flatten().map(|(session, question)| {
            let decision = (self.decide)(&question.about);
            (session, question, decision)
        });
        answered.collect()
    }
}
