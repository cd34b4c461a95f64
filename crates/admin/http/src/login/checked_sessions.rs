//! What the backends have last said about the users of the console's sessions.
//!
//! A session keeps the credentials of its user, and they are checked again each minute. A password that was refused is
//! never sent again: a page that goes on with an old one must not lock its account. While the backend gives no answer,
//! the last admission holds for `logins.grace_ms`.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use config::logins::BackendKind;
use engine::clock::since_1970;
use gateway::access::LoginLease;

use super::ChainedLogin;

const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The pause after a check without an answer doubles, up to [`CHECK_INTERVAL`].
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The one that was used longest ago gives way.
const SESSIONS_MAX: usize = 4096;

type SharedCheck = Arc<tokio::sync::Mutex<SessionCheck>>;

/// By the token of the session, with the time of its last request.
#[derive(Default)]
pub(super) struct CheckedSessions(Mutex<HashMap<String, (Instant, SharedCheck)>>);

#[derive(Default)]
pub(super) struct SessionCheck {
    /// With the time at which a backend has said so.
    last: Option<(Instant, ChainedLogin)>,
    /// When the backends are asked again. `None`: never.
    due: Option<Instant>,
    /// After the last check, if that had no answer.
    pause: Duration,
}

impl CheckedSessions {
    pub fn of(&self, token: &str) -> SharedCheck {
        let mut sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if sessions.len() >= SESSIONS_MAX && !sessions.contains_key(token) {
            let oldest = sessions.values().map(|(used, _)| *used).min();
            sessions.retain(|_, (used, _)| Some(*used) > oldest);
        }
        let (now, session) = (Instant::now(), sessions.entry(token.to_owned()));
        let (used, check) = session.or_insert_with(|| (now, SharedCheck::default()));
        *used = now;
        Arc::clone(check)
    }
}

impl SessionCheck {
    /// `None` if the backends must be asked.
    pub fn current(&self, now: Instant) -> Option<ChainedLogin> {
        let (_, login) = self.last.as_ref()?;
        (self.due.is_none_or(|due| now < due) && !has_expired(login)).then(|| login.clone())
    }

    /// Takes the result of a check, and returns what counts for the request.
    pub fn update(&mut self, login: ChainedLogin, grace: Duration, now: Instant) -> ChainedLogin {
        let admitted = match &self.last {
            Some((at, last @ ChainedLogin::Admitted(admission, _))) if !has_expired(last) => {
                Some((*at, admission.step))
            }
            Some(_) | None => None,
        };
        let (is_unanswered, is_final) = match &login {
            ChainedLogin::Failed(_) => return login,
            ChainedLogin::Admitted(..) => (false, false),
            ChainedLogin::Refused(_, refusal) => {
                // The silence of a backend that has not admitted the user changes nothing.
                let is_by_own = admitted
                    .is_some_and(|(_, step)| refusal.refused_by.iter().any(|it| step.has(*it)));
                let is_unanswered = refusal.is_unavailable && !is_by_own;
                // A backend that only gives the rights sees the password, too, and its refusal is no guess.
                let takes_passwords = [BackendKind::Ldap, BackendKind::Http];
                let is_wrong = refusal.is_guess
                    || (refusal.refused_by.iter()).any(|it| takes_passwords.contains(it));
                (is_unanswered, is_wrong && !is_unanswered)
            }
        };
        if is_unanswered {
            self.pause = (2 * self.pause).clamp(PAUSE_MIN, CHECK_INTERVAL);
            self.due = Some(now + self.pause);
        } else {
            self.pause = Duration::ZERO;
            self.due = (!is_final).then(|| now + CHECK_INTERVAL);
        }
        let is_kept = admitted.is_some_and(|(at, _)| now < at + CHECK_INTERVAL + grace);
        let kept = self.last.take().filter(|_| is_unanswered && is_kept);
        let mut new = login;
        if let ChainedLogin::Refused(_, refusal) = &mut new {
            refusal.is_unavailable = is_unanswered;
        }
        self.last.insert(kept.unwrap_or((now, new))).1.clone()
    }
}

fn has_expired(login: &ChainedLogin) -> bool {
    let ChainedLogin::Admitted(admission, _) = login else {
        return false;
    };
    let (user, now) = (&admission.user, since_1970().as_millis() as u64);
    user.expires().is_some_and(|end| end.0 <= now)
        || user.lease().is_some_and(LoginLease::is_revoked)
}

#[cfg(test)]
mod tests {
    use broker::topology::{Topology, UserSpec};
    use config::logins::ChainStep;
    use gateway::access::User;
    use logins::{ChainAdmission, ChainRefusal, LoginAttempt};
    use server::auth::access::chained;

    use super::*;

    fn admitted() -> ChainedLogin {
        let attempt = LoginAttempt {
            name: "ann".into(),
            password: None,
            address: [10, 0, 0, 7].into(),
            vhost: None,
            client_id: None,
        };
        let topology = Topology::new(&[], |_| None, Default::default());
        let admission = ChainAdmission {
            user: User::stored(&UserSpec::created("ann")),
            step: ChainStep::alone(BackendKind::Ldap),
            outside_tags: Vec::new(),
        };
        ChainedLogin::Admitted(
            admission,
            chained::request(attempt, false, false, &topology).1,
        )
    }

    /// A page makes a request each second for an hour. Returns the seconds for which it is served, and its checks.
    fn after_login(refusal: ChainRefusal) -> (usize, usize) {
        let (mut check, start) = (SessionCheck::default(), Instant::now());
        let (grace, mut checks) = (Duration::from_secs(600), 0);
        check.update(admitted(), grace, start);
        let served = (0..3600).filter(|second| {
            let now = start + Duration::from_secs(*second);
            let login = check.current(now).unwrap_or_else(|| {
                checks += 1;
                check.update(
                    ChainedLogin::Refused("ann".into(), refusal.clone()),
                    grace,
                    now,
                )
            });
            matches!(login, ChainedLogin::Admitted(..))
        });
        (served.count(), checks)
    }

    #[test]
    fn a_session_outlasts_an_outage_and_sends_a_refused_password_once() {
        let outage = ChainRefusal {
            is_unavailable: true,
            ..ChainRefusal::default()
        };
        assert_eq!(after_login(outage.clone()), (662, 63));
        let refused = ChainRefusal::default;
        for (base, is_guess) in [(refused(), true), (outage, true), (refused(), false)] {
            let refusal = ChainRefusal {
                is_guess,
                refused_by: vec![BackendKind::Ldap],
                ..base
            };
            assert_eq!(after_login(refusal), (60, 1));
        }
    }
}
