//! Tries a login for an operator. It uses no cache, and a wrong password does not count against the user's clients.

use std::net::Ipv4Addr;

use api::login_check::{CheckedRight, CheckedUser, LoginCheck, LoginCheckRequest, LoginCheckStep};
use broker::topology::{Action, NamespaceAccess, Topology};
use config::logins::{BackendKind, ChainStep};
use config::password;
use config::trust::with_remedy;
use declarations::resource::Resource;
use gateway::access::{RightsSource, User, UserKind};
use gateway::guard::StoredRights;
use logins::{ChainAdmission, ChainRefusal, ChainRequest, LoginAttempt, Secret, Steps};
use server::access::chained;
use server::mailbox::TakeTopology;

use crate::error::ControlError;
use crate::lists;
use crate::service::ControlState;

const ACTIONS: [(Action, &str); 3] = [
    (Action::Configure, "configure"),
    (Action::Write, "write"),
    (Action::Read, "read"),
];

pub(crate) fn check(
    state: &ControlState,
    request: &LoginCheckRequest,
) -> Result<LoginCheck, ControlError> {
    let (topology, steps) = (state.handle.ask(TakeTopology)?, Steps::recorded());
    let vhost = asked_vhost(request);
    let scope = vhost.map(|it| lists::scope(&topology, it)).transpose()?;
    let mut check = LoginCheck::default();
    match log_in(state, request, &topology, &steps) {
        Ok(admission) => {
            check.user = Some(described(&admission, &topology));
            if let Some((vhost, scope)) = vhost.zip(scope) {
                check.rights = ask(
                    request,
                    vhost,
                    &StoredRights::of_user(scope, admission.user),
                );
            }
        }
        Err(reason) => check.refused = Some(reason),
    }
    let steps = steps.take().into_iter();
    check.steps = Vec::from_iter(steps.map(|(backend, text)| LoginCheckStep {
        backend: backend.into(),
        text,
    }));
    Ok(check)
}

/// The error is the reason for the refusal.
pub(crate) fn log_in(
    state: &ControlState,
    request: &LoginCheckRequest,
    topology: &Topology,
    steps: &Steps,
) -> Result<ChainAdmission, String> {
    let password = request.password.as_ref().map(|it| it.0.as_bytes());
    let stored_hash = chained::stored_hash(topology, &request.user);
    let is_right = password.is_some_and(|it| password::verify(it, &stored_hash));
    let from = request.from.filter(|it| !it.to_canonical().is_loopback());
    let attempt = LoginAttempt {
        name: request.user.clone(),
        password: password.map(Secret::new),
        address: request.from.unwrap_or(Ipv4Addr::LOCALHOST.into()),
        vhost: None,
        client_id: None,
    };
    let (mut tried, stored) = chained::request(attempt, from.is_none(), is_right, topology);
    tried.steps = steps.clone();
    let chain = match request.api {
        true => state.logins.api_chain(),
        false => state.logins.chain(),
    };
    let admission = match chain {
        Some(chain) => chain.log_in_and_wait(tried),
        None => by_stored_users(&tried).map_err(ChainRefusal::because),
    };
    let admission = admission.map_err(|refusal| refusal.reason)?;
    let checked =
        chained::check_admitted(&admission, &stored, topology, &state.remote_logins, from);
    checked.map_err(|refusal| with_remedy(refusal.reason, refusal.remedy.as_deref()))?;
    Ok(admission)
}

/// On a server without a chain.
fn by_stored_users(request: &ChainRequest) -> Result<ChainAdmission, &'static str> {
    request.stored?;
    let user = request.users.user(&request.attempt.name);
    Ok(ChainAdmission {
        user: User::stored(user.ok_or("no such user")?),
        step: ChainStep::alone(BackendKind::Internal),
    })
}

fn asked_vhost(request: &LoginCheckRequest) -> Option<&str> {
    let has_object = request.queue.is_some() || request.exchange.is_some();
    request.vhost.as_deref().or(has_object.then_some("/"))
}

fn described(admission: &ChainAdmission, topology: &Topology) -> CheckedUser {
    let user = &admission.user;
    CheckedUser {
        name: user.name().to_owned(),
        step: admission.step.to_string(),
        is_stored: user.kind == UserKind::Stored,
        tags: user.tags.iter().map(ToString::to_string).collect(),
        expires_ms: user.expires().map(|end| end.0),
        grants: match user.rights() {
            RightsSource::Stored => Some(permissions(user.name(), topology)),
            RightsSource::Granted(grants) => Some(grants.iter().map(ToString::to_string).collect()),
            RightsSource::Asked(_) => None,
        },
    }
}

/// One line for each virtual host that a stored user may enter.
fn permissions(user: &str, topology: &Topology) -> Vec<String> {
    let lines = topology.namespaces().filter_map(|namespace| {
        let vhost = &namespace.spec.name;
        match topology.scope(namespace.id).access(user) {
            NamespaceAccess::Refused => None,
            NamespaceAccess::Full => Some(format!("everything in {vhost}")),
            NamespaceAccess::Limited(permission) => {
                let spec = &permission.spec;
                let (configure, write, read) = (&spec.configure, &spec.write, &spec.read);
                Some(format!(
                    "in {vhost}: configure '{configure}', write '{write}', read '{read}'"
                ))
            }
        }
    });
    lines.collect()
}

fn ask(request: &LoginCheckRequest, vhost: &str, rights: &StoredRights<'_>) -> Vec<CheckedRight> {
    let right = |action: &str, kind: &str, name: &str, allowed| CheckedRight {
        action: action.into(),
        object: format!("{kind} {name:?}"),
        allowed,
    };
    let mut found = vec![right("enter", "virtual host", vhost, rights.is_admitted())];
    if !found[0].allowed {
        return found;
    }
    let queue = request.queue.as_deref().map(Resource::Queue);
    let exchange = request.exchange.as_deref().map(Resource::Address);
    for (kind, resource) in [("queue", queue), ("exchange", exchange)] {
        let Some(resource) = resource else { continue };
        found.extend(ACTIONS.map(|(action, word)| {
            let allowed = rights.check(action, resource).is_ok();
            right(word, kind, resource.name(), allowed)
        }));
    }
    if let Some((exchange, key)) = request.exchange.as_ref().zip(request.key.as_ref()) {
        found.extend(ACTIONS[1..].iter().map(|(action, word)| {
            let allowed = rights.check(*action, Resource::Address(exchange)).is_ok()
                && rights.check_key(*action, exchange, key).is_ok();
            right(word, "key", key, allowed)
        }));
    }
    found
}
