//! The login (part 5, section 5.3).

use amqp::SaslMechanism;
use amqp10::{
    AMQP_HEADER, SASL_HEADER, SaslBody, SaslChallenge, SaslCode, SaslMechanisms, SaslOutcome,
    Symbols, condition,
};
use broker::event::CommandAnswer;
use gateway::access::{Credentials, Denied, Login, User};
use gateway::frontend::TlsIdentity;
use gateway::guard::Rights;

use super::{Amqp10Connection, Amqp10Phase};
use crate::error::Amqp10Error;
use crate::observation::events;
use crate::rabbitmq::management::token;
use crate::scope::Amqp10Scope;

/// The server lets no user with this tag log in with AMQP 0-9-1.
const ACTIVEMQ_ONLY_TAG: &str = "activemq-only";

/// In the order of preference.
const MECHANISMS: [SaslMechanism; 3] = [
    SaslMechanism::External,
    SaslMechanism::Plain,
    SaslMechanism::Anonymous,
];

impl Amqp10Connection {
    pub(super) fn offer_mechanisms(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        let needs_no_credentials = scope
            .cx
            .access
            .admits_without_credentials(scope.client.session, &scope.client.peer);
        let offered = MECHANISMS.into_iter().filter(|mechanism| {
            is_enabled(*mechanism, scope)
                || (*mechanism == SaslMechanism::Anonymous && needs_no_credentials)
        });
        let names = Vec::from_iter(offered.map(SaslMechanism::name));
        let sasl_server_mechanisms = Symbols::of(&names);
        SaslBody::Mechanisms(SaslMechanisms {
            sasl_server_mechanisms,
        })
        .write_frame(scope.out());
        self.phase = Amqp10Phase::Offered;
    }

    pub(super) fn sasl_frame(
        &mut self,
        body: &[u8],
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        match (self.phase, SaslBody::decode(body)?) {
            (Amqp10Phase::Offered, SaslBody::Init(init)) => {
                let mechanism = MECHANISMS
                    .into_iter()
                    .find(|it| it.name() == init.mechanism.0);
                self.log_in(mechanism, init.initial_response, scope);
            }
            (Amqp10Phase::Challenged, SaslBody::Response(answer)) => {
                self.log_in(Some(SaslMechanism::Plain), Some(answer.response), scope);
            }
            _ => {
                return Err(Amqp10Error::new(
                    condition::ILLEGAL_STATE,
                    "unexpected SASL frame",
                ));
            }
        }
        Ok(())
    }

    pub(super) fn log_in_without_sasl(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.skips_sasl = true;
        self.log_in(Some(SaslMechanism::Anonymous), None, scope);
    }

    fn log_in(
        &mut self,
        mechanism: Option<SaslMechanism>,
        response: Option<&[u8]>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let identity = scope.cx.connections.tls_identity(scope.client.session);
        let enabled = mechanism.filter(|it| is_enabled(*it, scope));
        let anonymous = scope.shared.settings.amqp.anonymous_login();
        let credentials = match (enabled, response, &identity) {
            (Some(SaslMechanism::Plain), None, _) => {
                self.phase = Amqp10Phase::Challenged;
                return SaslBody::Challenge(SaslChallenge::default()).write_frame(scope.out());
            }
            (Some(SaslMechanism::Plain), Some(response), _) => {
                plain(response).unwrap_or(Credentials::Unreadable)
            }
            (Some(SaslMechanism::External), _, TlsIdentity::User(name)) => {
                Credentials::Verified { name }
            }
            (Some(SaslMechanism::Anonymous), _, _) => gateway::sasl::anonymous(&anonymous),
            (None, _, _) if mechanism == Some(SaslMechanism::Anonymous) => Credentials::Missing,
            _ => Credentials::Unreadable,
        };
        self.mechanism = mechanism.map_or("", SaslMechanism::name);
        self.phase = Amqp10Phase::Authenticating;
        let login = scope
            .cx
            .access
            .log_in(scope.client.session, &scope.client.peer, credentials);
        match login {
            Login::Finished(result) => self.login_finished(result, scope),
            // The client waits for the server.
            Login::Pending => scope.client.liveness.stop(),
        }
    }

    pub fn login_finished(
        &mut self,
        result: Result<User, Denied>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        if let Some(awaited) = scope.client.renewal.take() {
            token::use_login(result, scope);
            return self.answered(awaited, Ok(CommandAnswer::Done), scope);
        }
        // The server may have closed the connection meanwhile.
        if self.phase != Amqp10Phase::Authenticating {
            return;
        }
        let limit_ms = scope.shared.settings.amqp.handshake_timeout;
        scope.client.liveness.check_in(limit_ms, scope.cx);
        let code = match &result {
            Ok(_) => SaslCode::Ok,
            Err(denied) if denied.is_unavailable => SaslCode::SysTemp,
            Err(_) => SaslCode::Auth,
        };
        if self.skips_sasl {
            // The header of SASL tells the client that it must log in (section 2.2).
            let header = if result.is_ok() {
                AMQP_HEADER
            } else {
                SASL_HEADER
            };
            scope.out().extend_from_slice(&header);
        } else {
            SaslBody::Outcome(SaslOutcome {
                code,
                additional_data: None,
            })
            .write_frame(scope.out());
        }
        let Ok(user) = result else {
            events::login_finished(self.mechanism, scope);
            return self.hang_up("the login was refused", scope);
        };
        // As for STOMP, ActiveMQ's authorization holds in both dialects.
        let entries = scope.shared.jms.settings.authorization.clone();
        if entries.is_some() && may_use_amqp(&user) {
            scope.client.amqp_rights = Some(Rights::amqp(user.clone(), scope.client.session));
        }
        scope.client.rights = Rights::jms(user, scope.client.session, entries);
        events::login_finished(self.mechanism, scope);
        scope
            .cx
            .connections
            .core_mut()
            .set_authenticated(scope.client.session);
        self.phase = if self.skips_sasl {
            Amqp10Phase::Opening
        } else {
            Amqp10Phase::Authenticated
        };
    }
}

/// Whether the user could log in with AMQP 0-9-1, where ActiveMQ's authorization does not apply.
fn may_use_amqp(user: &User) -> bool {
    user.is_proven() && !user.has_tag(ACTIVEMQ_ONLY_TAG)
}

fn is_enabled(mechanism: SaslMechanism, scope: &Amqp10Scope<'_, '_>) -> bool {
    let has_tls = || scope.cx.connections.tls_identity(scope.client.session) != TlsIdentity::Plain;
    scope
        .shared
        .settings
        .amqp
        .auth_mechanisms
        .contains(&mechanism)
        && (mechanism != SaslMechanism::External || has_tls())
}

/// `identity\0user\0password` (RFC 4616). A client cannot act for another identity.
fn plain(response: &[u8]) -> Option<Credentials<'_>> {
    let mut parts = response.split(|byte| *byte == 0);
    let (identity, name, password) = (parts.next()?, parts.next()?, parts.next()?);
    let is_valid = parts.next().is_none() && (identity.is_empty() || identity == name);
    let name = str::from_utf8(name).ok()?;
    is_valid.then_some(Credentials::Password { name, password })
}
