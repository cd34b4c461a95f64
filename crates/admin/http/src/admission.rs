//! Finds out who makes a request of the management API, and whether they may.
//!
//! The leader checks users, because those of a follower may be stale. If no leader answers, a node checks an
//! administrator against [the users that it knows](crate::login::KnownUsers), for the routes that show its own state.
//! Such a request has a [`LeaderOutage`]: it changes nothing, and asks no other member. The exception is a take-over,
//! which would put the users of this node into effect.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, to_bytes};
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{Response, StatusCode};
use broker::topology::Topology;
use gateway::access::{Grants, OutsideLogin, RightsSource, User};
use serde::{Deserialize, Serialize};
use server::auth::access::chained::stored_hash;
use server::nodes::forwarding::Forwarding;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::forwarding::ForwardTarget;
use super::login::{ApiUser, LoginTurn, Permitted};
use super::node::ApiNode;
use super::reply::ApiError;
use super::request::{ApiRequest, RequestHead};
use super::requested_change::RequestedChange;
use super::routes::{AnsweredBy, ApiOperation};
use super::service::{Api, BODY_BYTES_MAX};
use super::sessions::{self, SessionProof};
use super::warnings::RequestWarnings;

/// After this time, a follower checks a session itself, where its route allows that.
const SESSION_PATIENCE: Duration = Duration::from_secs(1);
/// A login waits this long for a node that is about to lead, and looks at this interval.
const LEAD_PATIENCE: Duration = Duration::from_secs(10);
const LEAD_INTERVAL: Duration = Duration::from_millis(20);

const ADMINISTRATORS_ONLY: &str = "without a leader, only an administrator is admitted";
const CONFIGURED_ONLY: &str =
    "this node has no stored users, and admits only an administrator of its own [[users]]";

/// Who vouches for the user of a request.
pub(super) enum UserCheck {
    /// This node, which must lead.
    Here,
    ByLeader(AdmittedUser),
    /// This node, because the leader cannot be asked, for this reason.
    Alone(ApiError),
}

/// No leader has checked the user of a request.
pub(super) struct LeaderOutage {
    /// Why the leader cannot be asked. It is the answer to all that the user may not do.
    pub error: ApiError,
    /// This node may take over, and has checked the user against the users that it would then have.
    pub admits_take_over: bool,
}

/// The leader's answer to [`ForwardTarget::Admission`].
#[derive(Default, Serialize, Deserialize)]
pub(super) struct AdmittedUser {
    pub name: String,
    pub tags: Vec<String>,
    pub password_hash: String,
    /// Only of a login with an outside backend.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    outside: Option<AdmittedOutside>,
}

/// The rights stay with the leader. The routes that a follower answers ask only for tags.
#[derive(Serialize, Deserialize)]
struct AdmittedOutside {
    id: String,
    backend: String,
    has_stored_rights: bool,
}

impl AdmittedUser {
    pub fn of(request: &ApiRequest) -> AdmittedUser {
        let (user, identity) = (&request.user, &request.user.identity);
        AdmittedUser {
            name: user.name.clone(),
            tags: user.tags.clone(),
            password_hash: request.proof.password_hash.clone(),
            outside: identity.backend().map(|backend| AdmittedOutside {
                id: identity.id().to_string(),
                backend: backend.to_owned(),
                has_stored_rights: identity.has_stored_rights(),
            }),
        }
    }

    fn user(&self) -> ApiUser {
        let identity = match &self.outside {
            None => User::with_id(&*self.name),
            Some(outside) => {
                let login = OutsideLogin {
                    backend: outside.backend.as_str().into(),
                    tags: self.tags.iter().map(|tag| tag.as_str().into()).collect(),
                    rights: match outside.has_stored_rights {
                        true => RightsSource::Stored,
                        false => RightsSource::Granted(Grants::default()),
                    },
                    expires: None,
                };
                User::resumed(&outside.id, login)
            }
        };
        ApiUser {
            name: self.name.clone(),
            tags: self.tags.clone(),
            identity,
        }
    }
}

impl Api {
    /// A take-over ends the console's sessions, so the console asks for the password before the node leads.
    pub(super) async fn await_own_lead(&self) {
        let handle = &self.node.control.handle;
        let asked = handle.clone();
        let is_only_voter =
            spawn_blocking(move || server::nodes::affiliation::is_only_voter(&asked));
        if is_only_voter.await.unwrap_or(false) {
            let limit = Instant::now() + LEAD_PATIENCE;
            while !handle.role().serves() && Instant::now() < limit {
                sleep(LEAD_INTERVAL).await;
            }
        }
    }

    /// Decides about a request on a node that does not lead. The error is the response, usually the leader's.
    /// `operation` is `None` if the request is refused whoever asks: the leader's audit log must have that.
    pub(super) async fn ask_leader(
        &self,
        forwarding: &Arc<Forwarding>,
        operation: Option<&'static ApiOperation>,
        parts: &Parts,
        body: &mut Body,
    ) -> Result<UserCheck, Response<Body>> {
        let place = operation.map_or(AnsweredBy::Leader, |operation| operation.answered_by);
        let is_open = operation.is_some_and(|operation| operation.permitted == Permitted::Anyone);
        let (target, body) = match place {
            AnsweredBy::Leader | AnsweredBy::LeaderElseNode => {
                (ForwardTarget::Management, std::mem::take(body))
            }
            AnsweredBy::Node | AnsweredBy::NodeAlone if is_open => {
                return Ok(UserCheck::ByLeader(AdmittedUser::default()));
            }
            AnsweredBy::Node | AnsweredBy::NodeAlone | AnsweredBy::NodeForAdministrator => {
                (ForwardTarget::Admission, Body::empty())
            }
        };
        let refusal = |error: ApiError| error.into_reply().into_response();
        let is_for_session = matches!(place, AnsweredBy::LeaderElseNode | AnsweredBy::NodeAlone)
            && !parts.headers.contains_key(AUTHORIZATION);
        let patience = is_for_session.then_some(SESSION_PATIENCE);
        let response = match self
            .forward(forwarding, target, parts, body, patience)
            .await
        {
            Ok(response) => response,
            Err(error) if matches!(place, AnsweredBy::Leader | AnsweredBy::Node) => {
                return Err(refusal(error));
            }
            Err(error) => return Ok(UserCheck::Alone(error)),
        };
        if target != ForwardTarget::Admission || response.status() != StatusCode::OK {
            return Err(response);
        }
        let user = to_bytes(response.into_body(), BODY_BYTES_MAX).await.ok();
        let user = user.and_then(|user| serde_json::from_slice(&user).ok());
        user.map(UserCheck::ByLeader)
            .ok_or_else(|| refusal(ApiError::internal()))
    }
}

pub(super) fn admit(
    node: Arc<ApiNode>,
    operation: &ApiOperation,
    mut head: RequestHead,
    change: Option<&RequestedChange>,
    check: UserCheck,
    mut turn: LoginTurn,
) -> Result<ApiRequest, ApiError> {
    let own = &node.control.handle;
    let (mut outage, mut is_configured) = (None, false);
    let (handle, topology, forwarding) = match &check {
        UserCheck::Here => {
            let handle = own.within_lead()?;
            let topology = turn.topology.take().map_or_else(|| handle.topology(), Ok)?;
            (handle, topology, None)
        }
        UserCheck::ByLeader(_) => {
            let topology = own.topology_in_any_role()?;
            (own.clone(), topology, node.forwarding.clone())
        }
        UserCheck::Alone(error) => {
            // Before the topology is taken, which must be at least as new.
            let admits_take_over =
                operation.is_change && server::nodes::affiliation::awaits_take_over(own);
            let known = node.known_users.topology(own)?;
            is_configured = known.is_configured;
            outage = Some(LeaderOutage {
                error: error.clone(),
                admits_take_over,
            });
            (own.clone(), known.topology, None)
        }
    };
    let with_hash = |user: ApiUser| {
        let password_hash = stored_hash(&topology, user.identity.id()).to_string();
        (user, password_hash)
    };
    let checked = || check_user(&node, operation, &head, &topology, &turn, change);
    let (user, password_hash) = match check {
        UserCheck::ByLeader(admitted) => (admitted.user(), admitted.password_hash),
        _ if operation.permitted == Permitted::Anyone => {
            (AdmittedUser::default().user(), String::new())
        }
        UserCheck::Here => with_hash(checked()?),
        UserCheck::Alone(error) => {
            let is_for_session = operation.answered_by == AnsweredBy::NodeAlone
                && !head.headers.contains_key(AUTHORIZATION);
            match checked() {
                Ok(user) if is_for_session || user.is_administrator() => with_hash(user),
                Ok(_) => return Err(error.with_remark(ADMINISTRATORS_ONLY)),
                Err(refusal) if refusal == ApiError::no_credentials() => return Err(error),
                // The leader might know this user.
                Err(refusal) if is_configured && refusal == ApiError::wrong_credentials() => {
                    return Err(error.with_remark(CONFIGURED_ONLY));
                }
                Err(refusal) => return Err(refusal),
            }
        }
    };
    let proof = match user.identity.backend() {
        Some(backend) => node.sessions.outside_proof(&head, backend),
        None => SessionProof::by_hash(password_hash),
    };
    // No operation needs the password.
    head.headers.remove(AUTHORIZATION);
    let warnings = RequestWarnings::default();
    if outage.is_some() {
        let node = node.name();
        warnings.relay(&[format!(
            "no leader has answered, so this answer covers only node {node}"
        )]);
    }
    Ok(ApiRequest {
        memory: node.memory.of_request(user.identity.id(), &topology),
        node,
        handle,
        forwarding,
        outage,
        topology,
        user,
        proof,
        chained: turn.chained,
        guess: turn.guess,
        head,
        body: Bytes::new(),
        warnings,
        early: Default::default(),
    })
}

fn check_user(
    node: &ApiNode,
    operation: &ApiOperation,
    head: &RequestHead,
    topology: &Topology,
    turn: &LoginTurn,
    change: Option<&RequestedChange>,
) -> Result<ApiUser, ApiError> {
    let logins = &node.logins;
    let of_session = sessions::user(node, head, operation.method, turn, topology);
    let user = match of_session? {
        Some(user) => user,
        None => logins.authenticate(turn, &head.headers, topology, &head.peer)?,
    };
    let admitted = logins.admit(&user, &head.peer);
    let vhost = head.path("vhost");
    let permitted = admitted.and_then(|()| user.check(operation.permitted, topology, vhost));
    if let (Some(change), Err(error)) = (change, &permitted) {
        change.refused_by_api(node, &user, head.peer, error);
    }
    permitted.map(|()| user)
}
