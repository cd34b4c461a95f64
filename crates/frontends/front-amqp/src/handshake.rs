//! Implements the connection class and the login.

use std::sync::Arc;

use amqp::{Method, ProtocolHeader, SaslMechanism, TableRef};
use broker::memory::MemoryShortage;
use declarations::rabbitmq::error::AmqpError;
use gateway::access::{Credentials, Denied, Login, User};
use gateway::common_limits;
use gateway::first_bytes::{self, DetectedProtocol};
use gateway::frontend::{CloseMode, EntryRefusal, Protocol, ReplacedConnection};
use gateway::sasl::{self, SaslResponse};
use gateway::shell::Liveness;

use crate::client::{AwaitedLogin, ChallengedClient, client_name};
use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope, CodecNotice};
use crate::events::PROTOCOL;

const LOCALES: &[u8] = b"en_US";

impl AmqpConnection {
    /// Gives a client that begins with the header of AMQP 1.0 to the front end of that protocol.
    #[inline]
    pub fn passes_on(&self, bytes: &[u8], scope: &mut AmqpScope<'_, '_>) -> bool {
        self.phase() == AmqpConnectionPhase::Greeting
            && first_bytes::detect(bytes) == DetectedProtocol::Served(Protocol::Amqp10)
            && scope
                .cx
                .connections
                .core_mut()
                .pass_on(self.session, Protocol::Amqp10)
    }

    pub fn handle_protocol_header(
        &mut self,
        header: ProtocolHeader,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if let Some(answer) = header.refusal() {
            self.out(scope).extend_from_slice(&answer);
            self.enter(AmqpConnectionPhase::Closed);
            scope
                .cx
                .connections
                .close(self.session, CloseMode::AfterFlush);
            return;
        }
        let properties = scope.shared.settings.server_properties(scope.cx.topology);
        let identity = scope.cx.connections.tls_identity(self.session);
        let mechanisms = scope.shared.settings.mechanism_names(&identity);
        let start = Method::ConnectionStart {
            version_major: 0,
            version_minor: 9,
            server_properties: TableRef::parse(&properties).unwrap_or_default(),
            mechanisms: mechanisms.as_bytes(),
            locales: LOCALES,
        };
        self.enter(AmqpConnectionPhase::Starting);
        self.send(0, &start, scope);
    }

    pub fn connection_method(
        &mut self,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        match (self.phase(), method) {
            (
                AmqpConnectionPhase::Starting,
                Method::ConnectionStartOk {
                    client_properties,
                    mechanism,
                    response,
                    locale: _,
                },
            ) => {
                self.client.set_properties(*client_properties);
                self.start_login(mechanism, response, client_name(*client_properties), scope);
                Ok(())
            }
            (AmqpConnectionPhase::Securing, Method::ConnectionSecureOk { response }) => {
                self.answer_challenge(response, scope);
                Ok(())
            }
            (
                AmqpConnectionPhase::Tuning,
                Method::ConnectionTuneOk {
                    channel_max,
                    frame_max,
                    heartbeat,
                },
            ) => {
                let settled =
                    scope
                        .shared
                        .settings
                        .offer()
                        .settle(*channel_max, *frame_max, *heartbeat);
                let tuning =
                    settled.map_err(|refusal| AmqpError::not_allowed(refusal.to_string()))?;
                self.tuning = tuning;
                self.notify(CodecNotice::Tuned(tuning));
                self.enter(AmqpConnectionPhase::Opening);
                Ok(())
            }
            (AmqpConnectionPhase::Opening, Method::ConnectionOpen { vhost }) => {
                let user = self.client.user();
                let chosen = user.map(|it| it.named_or_chosen(scope.cx.topology, vhost).to_owned());
                self.enter_vhost(&chosen.unwrap_or_default(), scope)?;
                self.notify(CodecNotice::Opened);
                self.enter(AmqpConnectionPhase::Running);
                self.start_heartbeats(scope);
                self.send(0, &Method::ConnectionOpenOk, scope);
                self.announce_connection(scope);
                if scope.cx.connections.core_mut().offer_move(self.session) {
                    self.notify(CodecNotice::MayMove);
                }
                Ok(())
            }
            (AmqpConnectionPhase::Running, Method::ConnectionUpdateSecret { new_secret, .. }) => {
                self.update_secret(new_secret, scope)
            }
            (
                AmqpConnectionPhase::Running
                | AmqpConnectionPhase::Opening
                | AmqpConnectionPhase::Tuning,
                Method::ConnectionClose { .. },
            ) => {
                self.begin_close(method.ids(), scope);
                Ok(())
            }
            // Both sides closed at once: answer the peer's close. It answers ours, or closes the socket.
            (AmqpConnectionPhase::Closing, Method::ConnectionClose { .. }) => {
                self.send(0, &Method::ConnectionCloseOk, scope);
                Ok(())
            }
            // The side that has sent connection.close closes the socket. The Java client waits for that.
            (AmqpConnectionPhase::Closing, Method::ConnectionCloseOk) => {
                self.enter(AmqpConnectionPhase::Closed);
                scope
                    .cx
                    .connections
                    .close(self.session, CloseMode::AfterFlush);
                Ok(())
            }
            (AmqpConnectionPhase::Closing | AmqpConnectionPhase::Closed, _) => Ok(()),
            (stage, _) => Err(AmqpError::channel_error(format!(
                "unexpected method in connection state {}",
                name_of(stage)
            ))),
        }
    }

    /// From here on, all names are those of the virtual host.
    pub fn enter_vhost(
        &mut self,
        vhost: &str,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let connections_max = scope.shared.settings.amqp.connection_limit();
        let exported = scope.cx.connections.core().exported_count();
        if scope.shared.counts.connections() + exported >= connections_max {
            return Err(AmqpError::not_allowed(format!(
                "connection refused: node connection limit ({connections_max}) is reached"
            ))
            .at(common_limits::AMQP_CONNECTIONS));
        }
        self.enter_in_place_of(ReplacedConnection::None, vhost, scope)
    }

    /// The same on a worker. No limit refuses a connection that the first instance has admitted.
    pub fn enter_vhost_again(
        &mut self,
        vhost: &str,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        self.enter_in_place_of(ReplacedConnection::Itself, vhost, scope)
    }

    fn enter_in_place_of(
        &mut self,
        replaced: ReplacedConnection,
        vhost: &str,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let is_new = replaced != ReplacedConnection::Itself;
        let Some(namespace) = scope.cx.topology.namespace(vhost) else {
            return Err(AmqpError::not_allowed(format!("vhost {vhost} not found")));
        };
        let Some(user) = self.client.user() else {
            return Err(AmqpError::channel_error("the client is not logged in"));
        };
        let entered = (scope.cx).enter_in_place_of(replaced, self.session, user, namespace);
        entered.map_err(|refusal| {
            // RabbitMQ checks the limits first. A refused connection must not count towards them.
            let limit = match refusal {
                EntryRefusal::NoPermission if is_new => scope.cx.reached_limit(user, namespace),
                EntryRefusal::NoPermission
                | EntryRefusal::NamespaceLimit(_)
                | EntryRefusal::UserLimit(_)
                | EntryRefusal::Memory => None,
            };
            entry_error(limit.unwrap_or(refusal), vhost, user.name())
        })?;
        self.namespace = namespace.id;
        self.vhost = Arc::clone(&namespace.spec.name);
        self.counted = Some(scope.shared.counts.add_connection(user.id(), is_new));
        scope.cx.names = scope.cx.topology.scope(namespace.id);
        Ok(())
    }

    /// Whether the user may still enter the virtual host.
    pub fn check_vhost(&self, scope: &AmqpScope<'_, '_>) -> Result<(), AmqpError> {
        let (refusal, user) = (EntryRefusal::NoPermission, self.client.user_name());
        match self.client.rights().is_admitted(scope.cx) {
            true => Ok(()),
            false => Err(entry_error(refusal, &self.vhost, user)),
        }
    }

    /// Handles the response of start-ok.
    fn start_login(
        &mut self,
        mechanism: &str,
        response: &[u8],
        client: String,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if let Some(result) = scope.cx.local_login(self.session, self.client.peer()) {
            return self.answer_login(SaslMechanism::Plain, &client, result, scope);
        }
        let settings = &scope.shared.settings;
        let identity = scope.cx.connections.tls_identity(self.session);
        let mut offered = settings.amqp.auth_mechanisms.iter().copied();
        let known =
            offered.find(|offered| offered.name() == mechanism && sasl::suits(*offered, &identity));
        let anonymous = settings.amqp.anonymous_login();
        let read = known.and_then(|known| {
            sasl::first_response(known, response, sasl::anonymous(&anonymous), &identity)
        });
        match (known, read) {
            (Some(mechanism), Some(SaslResponse::Credentials(credentials))) => {
                self.log_in(mechanism, credentials, client, scope);
            }
            (Some(_), Some(SaslResponse::User(user))) => {
                self.client.challenged = Some(ChallengedClient {
                    user: user.into(),
                    name: client,
                });
                self.enter(AmqpConnectionPhase::Securing);
                let challenge = sasl::CHALLENGE;
                self.send(0, &Method::ConnectionSecure { challenge }, scope);
            }
            (None, _) | (_, None) => self.refuse_unreadable(scope),
        }
    }

    /// Handles secure-ok.
    fn answer_challenge(&mut self, response: &[u8], scope: &mut AmqpScope<'_, '_>) {
        let Some(ChallengedClient { user, name }) = self.client.challenged.take() else {
            return;
        };
        match sasl::challenge_response(&user, response) {
            Some(credentials) => {
                self.log_in(SaslMechanism::ChallengeDemo, credentials, name, scope);
            }
            None => self.refuse_unreadable(scope),
        }
    }

    fn refuse_unreadable(&mut self, scope: &mut AmqpScope<'_, '_>) {
        // Always denied; called so that the denial is logged.
        let (access, peer) = (scope.cx.access, self.client.peer());
        let _ = access.authenticate(peer, Credentials::Unreadable);
        self.drop_silently(scope);
    }

    fn log_in(
        &mut self,
        mechanism: SaslMechanism,
        credentials: Credentials<'_>,
        client: String,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let (access, peer) = (scope.cx.access, self.client.peer());
        match access.log_in(self.session, peer, credentials) {
            Login::Finished(result) => self.answer_login(mechanism, &client, result, scope),
            Login::Pending => {
                self.client.awaited_login = Some(AwaitedLogin {
                    mechanism,
                    name: client,
                });
                self.enter(AmqpConnectionPhase::Authenticating);
                // The client waits for the server.
                self.liveness.stop();
            }
        }
    }

    /// The password was checked.
    pub fn login_finished(&mut self, result: Result<User, Denied>, scope: &mut AmqpScope<'_, '_>) {
        if std::mem::take(&mut self.client.is_renewing)
            && self.phase() == AmqpConnectionPhase::Running
        {
            return self.renewal_finished(result, scope);
        }
        let login = self.client.awaited_login.take();
        // The server may have closed the connection meanwhile.
        if let Some(AwaitedLogin { mechanism, name }) = login
            && self.phase() == AmqpConnectionPhase::Authenticating
        {
            let limit_ms = scope.shared.settings.amqp.handshake_timeout;
            self.liveness = Liveness::new(limit_ms, scope.cx);
            self.answer_login(mechanism, &name, result, scope);
            scope.cx.connections.resume(self.session);
        }
    }

    fn answer_login(
        &mut self,
        mechanism: SaslMechanism,
        client: &str,
        result: Result<User, Denied>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let login = result.map(|user| {
            scope
                .cx
                .connections
                .core_mut()
                .set_client(self.session, &user, client);
            self.client.set_user(user, self.session, mechanism);
        });
        let user = self.client.user().map(User::name);
        let mut observer = scope.observer(self.session);
        observer.login(self.client.peer(), PROTOCOL, Some(mechanism.name()), user);
        match login {
            Ok(()) => {
                scope
                    .cx
                    .connections
                    .core_mut()
                    .set_authenticated(self.session);
                self.enter(AmqpConnectionPhase::Tuning);
                self.send(0, &scope.shared.settings.offer().tune(), scope);
            }
            Err(denied) if self.client.capabilities().authentication_failure_close => {
                let text = format!(
                    "Login was refused using authentication mechanism {}. For details see the \
                     broker logfile.",
                    mechanism.name()
                );
                self.close(AmqpError::refused(denied.explain(&text)), (0, 0), scope);
            }
            Err(_) => self.drop_silently(scope),
        }
    }
}

fn entry_error(refusal: EntryRefusal, vhost: &str, user: &str) -> AmqpError {
    AmqpError::not_allowed(match refusal {
        EntryRefusal::NoPermission => {
            format!("access to vhost '{vhost}' refused for user '{user}'")
        }
        EntryRefusal::NamespaceLimit(max) => format!(
            "access to vhost '{vhost}' refused for user '{user}': connection limit ({max}) is \
             reached"
        ),
        EntryRefusal::Memory => format!("connection refused for user '{user}': {MemoryShortage}"),
        EntryRefusal::UserLimit(max) => format!(
            "connection refused for user '{user}': user connection limit ({max}) is reached"
        ),
    })
}

fn name_of(stage: AmqpConnectionPhase) -> &'static str {
    match stage {
        AmqpConnectionPhase::Greeting => "pre_init",
        AmqpConnectionPhase::Starting => "starting",
        AmqpConnectionPhase::Securing | AmqpConnectionPhase::Authenticating => "securing",
        AmqpConnectionPhase::Tuning => "tuning",
        AmqpConnectionPhase::Opening => "opening",
        AmqpConnectionPhase::Running => "running",
        AmqpConnectionPhase::Closing => "closing",
        AmqpConnectionPhase::Closed => "closed",
    }
}
