//! Changes of users and permissions. They are made one request after the other, and each is worked out
//! when it is its turn: a tool's next request builds on the last one.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::id::{NamespaceId, SessionId, Token};
use broker::limits_met::RefusalReason;
use broker::refusal::Refusal;
use broker::shared_table::TableUsage;
use broker::topology::{TopologyChange, TopologyScope};
use declarations::rocketmq::acl_account::{AccountEdit, set_white_list};
use declarations::rocketmq::acl_subject::AclSubject;
use declarations::rocketmq::error::RocketmqError;
use gateway::access::Access;
use gateway::frontend::Context;
use gateway::guard::ChangePermit;
use gateway::refused_change::{ChangeKind, RefusedChange};
use remoting::ResponseCode;
use settings::rocketmq::WhiteAddress;

use super::policy::PolicyEdit;
use super::team::{Team, scope_of};
use super::user::UserEdit;
use crate::connection::Responder;
use crate::coordinator::user_turns::UserTurns;

/// The internal session for these changes.
pub const ACL_SESSION: SessionId = crate::own_session(17);

/// A user's share of the requests that wait for their turn.
const WAITING_MAX: usize = 256;

#[derive(Debug)]
pub enum AclEdit {
    User(UserEdit),
    Policy(PolicyEdit),
    /// Without an address, the account keeps its own.
    Account(AccountEdit, Option<WhiteAddress>),
    /// All entries of the global white list.
    WhiteList(Vec<String>),
}

#[derive(Debug)]
pub struct AclRequest {
    pub responder: Responder,
    pub permit: ChangePermit,
    pub user: String,
    pub edit: AclEdit,
    /// It comes from the administrator of a [`Team`].
    pub is_of_team: bool,
    /// Tools send it to each broker of a cluster, which are all one here. So it succeeds if its effect is
    /// there already.
    pub may_be_repeated: bool,
    /// For a refusal.
    pub kind: ChangeKind,
    pub code: ResponseCode,
}

impl AclRequest {
    /// Refuses what it can before the first change, so that no request is applied in part.
    fn plan(
        &self,
        names: TopologyScope<'_>,
        access: &dyn Access,
    ) -> Result<VecDeque<TopologyChange>, RefusalReason> {
        let before = AclSubject::find(names, &self.user);
        let own = names.topology().scope(self.responder.identity.namespace);
        let team = Team(self.is_of_team.then_some(own));
        team.check_subject(&before)?;
        let mut after = before.clone();
        match &self.edit {
            AclEdit::User(edit) => edit.apply(&mut after, self.may_be_repeated),
            AclEdit::Policy(edit) => edit.apply(&mut after, self.may_be_repeated),
            AclEdit::Account(edit, white) => edit.apply(&mut after).map(|()| {
                if let (Some(white), Some(user)) = (white, &mut after.user) {
                    white.set_in(&mut user.tags);
                }
            }),
            AclEdit::WhiteList(entries) => {
                return Ok(set_white_list(names.topology(), entries)
                    .into_iter()
                    .collect());
            }
        }?;
        team.adopt(&mut after)?;
        let has_home = after.user.as_ref().is_some_and(|it| it.home.is_some());
        if has_home && matches!(&self.edit, AclEdit::Account(_, Some(white)) if !white.is_blank()) {
            return Err(
                "a user with a home has no white address: its requests are always checked".into(),
            );
        }
        if let Some(secret) = after.secret().filter(|new| before.secret() != Some(*new)) {
            access.check_new_secret(secret.reveal())?;
        }
        Ok(before.changes_to(after)?.into())
    }

    fn refuse(&self, reason: RefusalReason, cx: &mut Context<'_>) {
        let error = RocketmqError::because(self.code, reason);
        self.responder.refuse(&error, cx);
    }
}

#[derive(Debug, Default)]
pub struct AclChanges {
    /// A change of the first one is in flight.
    requests: UserTurns<AclRequest>,
    /// The further changes of the first request.
    steps: VecDeque<TopologyChange>,
    /// The virtual host of those changes.
    namespace: NamespaceId,
}

impl AclChanges {
    pub fn usage(&self) -> TableUsage {
        self.requests.usage(WAITING_MAX)
    }

    pub fn add(
        &mut self,
        request: AclRequest,
        by: Arc<str>,
        cx: &mut Context<'_>,
    ) -> Result<(), RocketmqError> {
        if !self.requests.has_room(&by, WAITING_MAX) {
            return Err(RocketmqError::busy("pending changes of users"));
        }
        if self.requests.push(by, request) {
            self.begin(cx);
        }
        Ok(())
    }

    /// Continues when the change in flight is applied or refused.
    pub fn answered(&mut self, refusal: Option<Refusal>, cx: &mut Context<'_>) {
        if refusal.is_none() && self.send_step(cx) {
            return;
        }
        match (self.requests.pop_front(), refusal) {
            (Some(request), None) => request.responder.done(cx),
            (Some(request), Some(refusal)) => request.refuse(refusal.to_string().into(), cx),
            (None, _) => {}
        }
        self.begin(cx);
    }

    /// Answers requests until one needs a change.
    fn begin(&mut self, cx: &mut Context<'_>) {
        while let Some(request) = self.requests.front() {
            let own = cx.topology.scope(request.responder.identity.namespace);
            let names = scope_of(own, &request.user);
            match request.plan(names, cx.access) {
                Ok(steps) if steps.is_empty() => request.responder.done(cx),
                Ok(steps) => {
                    (self.steps, self.namespace) = (steps, names.namespace());
                    self.send_step(cx);
                    return;
                }
                Err(reason) => {
                    let refused = RefusedChange {
                        kind: request.kind,
                        name: request.user.clone(),
                        reason: reason.text.clone(),
                    };
                    let session = request.responder.session;
                    cx.connections.change_refused(session, refused);
                    request.refuse(reason, cx);
                }
            }
            self.requests.pop_front();
        }
    }

    /// Returns whether there was one.
    fn send_step(&mut self, cx: &mut Context<'_>) -> bool {
        let (Some(first), Some(change)) = (self.requests.front(), self.steps.pop_front()) else {
            return false;
        };
        let requester = Some(first.responder.session);
        let command = first.permit.command(Token(0), self.namespace, change);
        cx.commands
            .push(ACL_SESSION, command.requested_by(requester));
        true
    }
}
