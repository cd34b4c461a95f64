//! Logs a client in, lets it enter its virtual host, and agrees on the version and the heart-beats.

use std::sync::Arc;

use amqp::{Method, SaslMechanism, Table, TableRef};
use declarations::rabbitmq::names;
use gateway::access::{Credentials, Denied, Login, User, UserKind};
use gateway::frontend::TlsIdentity;
use gateway::guard::Rights;
use gateway::predecessors::LoginNeeds;
use stomp::{StompCommand, StompFrame, StompHeartBeats, StompVersion};

use super::error::{AdapterError, AdapterResult};
use super::headers::kept;
use super::jms_client::JmsIdentity;
use super::{StompAdapter, call};
use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope};

const BAD_CONNECT: &str = "Bad CONNECT";

/// What a CONNECT asks for.
pub(super) struct StompLogin {
    version: StompVersion,
    beats: StompHeartBeats,
    /// Chosen after the login, unless the client has named it.
    vhost: String,
    names_vhost: bool,
    /// For the refusal.
    user: String,
    client_id: String,
    receipt: Option<Box<str>>,
    /// The client has sent no CONNECT, and gets no CONNECTED.
    is_implicit: bool,
    /// The user, while its backend decides about the virtual host.
    pub proven: Option<User>,
}

/// Who a client claims to be.
enum StompClaim {
    Nobody,
    Password(String, Vec<u8>),
    Certificate(Arc<str>),
}

impl StompClaim {
    fn of(frame: &StompFrame<'_>, conn: &AmqpConnection, scope: &AmqpScope<'_, '_>) -> StompClaim {
        let (settings, connections) = (&scope.shared.stomp, &scope.cx.connections);
        if settings.use_http_auth && connections.listener(conn.session).is_websocket {
            // As in RabbitMQ, neither the frame nor a certificate replaces a login that the request lacks.
            let (given, default) = (
                connections.http_credentials(conn.session),
                settings.default_login(),
            );
            return match (given, default) {
                (Some((name, password)), _) => StompClaim::Password(name, password),
                (None, Some((name, password))) => {
                    StompClaim::Password(name.into(), password.into())
                }
                (None, None) => StompClaim::Nobody,
            };
        }
        let header = |name| frame.header(name).filter(|value| !value.is_empty());
        let (login, passcode) = (header("login"), header("passcode"));
        if settings.ssl_cert_login
            && (login, passcode) == (None, None)
            && let TlsIdentity::User(name) = connections.tls_identity(conn.session)
            && scope.cx.may_know_user(&name)
        {
            return StompClaim::Certificate(name);
        }
        let default = settings.default_login();
        let (name, password) = match default.filter(|(name, _)| login.is_none_or(|it| it == *name))
        {
            Some((name, password)) => (name, passcode.unwrap_or(password)),
            None if (login, passcode) == (None, None) => return StompClaim::Nobody,
            None => (login.unwrap_or_default(), passcode.unwrap_or_default()),
        };
        StompClaim::Password(name.into(), password.into())
    }
}

impl StompAdapter {
    pub(super) fn connect(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        if conn.phase() != AmqpConnectionPhase::Greeting {
            let detail = "The client is already connected";
            return Err(AdapterError::Final(BAD_CONNECT, detail.into()));
        }
        self.log_in(frame, conn, scope)
    }

    /// Begins the login if the settings allow it without CONNECT, and `input` begins with another command.
    pub(super) fn connects_implicitly(
        &mut self,
        input: &[u8],
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> bool {
        if conn.phase() != AmqpConnectionPhase::Greeting || !scope.shared.stomp.implicit_connect {
            return false;
        }
        let end = input.iter().position(|byte| *byte == b'\n');
        let command = end.and_then(|end| StompCommand::from_name(input[..end].trim_ascii()));
        let is_other = |it: &_| !matches!(it, StompCommand::Connect | StompCommand::Stomp);
        let Some(command) = command.filter(is_other) else {
            return false;
        };
        let frame = StompFrame {
            command,
            headers: Vec::new(),
            body: &[],
        };
        if let Err(error) = self.log_in(&frame, conn, scope) {
            self.refuse(error, true, conn, scope);
        }
        true
    }

    fn log_in(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        let version = StompVersion::highest(frame.header("accept-version")).ok_or_else(|| {
            AdapterError::frame("Version mismatch", "Supported versions are 1.0,1.1,1.2")
        })?;
        let asked = frame.header("heart-beat").unwrap_or("0,0");
        let beats = StompHeartBeats::parse(asked);
        let beats = beats.ok_or_else(|| AdapterError::header("heart-beat", asked))?;
        let claim = StompClaim::of(frame, conn, scope);
        let (name, credentials) = match &claim {
            StompClaim::Nobody => ("", Credentials::Missing),
            StompClaim::Password(name, password) => {
                (&**name, Credentials::Password { name, password })
            }
            StompClaim::Certificate(name) => (&**name, Credentials::Verified { name }),
        };
        let host = frame.header("host").filter(|host| !host.is_empty());
        self.login = Some(Box::new(StompLogin {
            version,
            beats,
            vhost: host.unwrap_or(scope.shared.stomp_vhost()).into(),
            names_vhost: host.is_some(),
            user: name.into(),
            client_id: kept(frame, "client-id")?.unwrap_or_default().into(),
            receipt: self.receipt.take(),
            is_implicit: !matches!(frame.command, StompCommand::Connect | StompCommand::Stomp),
            proven: None,
        }));
        conn.enter(AmqpConnectionPhase::Authenticating);
        let login = (scope.cx.access).log_in(conn.session, conn.client.peer(), credentials);
        match login {
            Login::Finished(result) => self.login_finished(result, conn, scope),
            // The client waits for the server.
            Login::Pending => self.liveness.stop(),
        }
        Ok(())
    }

    /// The password was checked.
    pub fn login_finished(
        &mut self,
        result: Result<User, Denied>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        // The server may have closed the connection meanwhile.
        let is_awaited = conn.phase() == AmqpConnectionPhase::Authenticating;
        let Some(mut login) = self.login.take().filter(|_| is_awaited) else {
            return;
        };
        if let Some(user) = result.as_ref().ok().filter(|_| !login.names_vhost) {
            login.vhost = user
                .choose_vhost(scope.cx.topology, scope.shared.stomp_vhost())
                .into();
        }
        let namespace = scope.cx.topology.namespace(&login.vhost);
        let (cx, session) = (&mut *scope.cx, conn.session);
        if let Ok(user) = &result
            && (cx.must_wait_to_enter(session, user, namespace, None)
                || cx.must_wait_for_predecessors(session, user, namespace, LoginNeeds::Names(None)))
        {
            self.liveness.stop();
            self.login.insert(login).proven = result.ok();
            return;
        }
        let refusal = format!("Access refused for user '{}'", login.user);
        let denied = |denied: Denied| denied.explain(&refusal);
        let entered = (result.map_err(denied)).and_then(|user| enter(user, &login, conn, scope));
        if let Err(detail) = entered {
            self.receipt = login.receipt;
            return self.abort(BAD_CONNECT, &detail, conn, scope);
        }
        if conn.has_answers() {
            return;
        }
        self.session_name = names::generated("session-", scope.cx.entropy);
        self.jms = JmsIdentity::open(&self.session_name, &login.client_id, conn, scope);
        self.decoder.version = login.version;
        self.decoder
            .limits
            .log_in(scope.shared.stomp.max_frame_size);
        let beats = self.start_beats(login.beats, scope.cx.steady_now());
        if login.is_implicit {
            return;
        }
        // Clients choose their own dialect by this header.
        let server = format!("RabbitMQ/{}", scope.shared.settings.amqp.version);
        let server = (!scope.shared.stomp.hide_server_info).then_some(server);
        let mut connected = self.start_frame(StompCommand::Connected, conn, scope);
        connected.header("version", login.version.name());
        connected.header("heart-beat", beats);
        connected.optional("server", server);
        connected.header("session", &self.session_name);
        connected.optional("receipt-id", login.receipt);
        connected.body(b"");
    }
}

/// Opens the connection and its channel. The error is the reason for the client.
fn enter(
    user: User,
    login: &StompLogin,
    conn: &mut AmqpConnection,
    scope: &mut AmqpScope<'_, '_>,
) -> Result<(), String> {
    let vhost = &login.vhost;
    let denied = format!("Virtual host '{vhost}' access denied");
    // Such a user has all rights, which ActiveMQ's clients get in one virtual host.
    let is_unknown =
        user.kind == UserKind::Anonymous && scope.cx.topology.user(user.id()).is_none();
    let usual = [
        scope.shared.stomp_vhost(),
        scope.shared.settings.jms_vhost.as_str(),
    ];
    if is_unknown && !usual.contains(&vhost.as_str()) {
        return Err(denied);
    }
    (scope.cx.connections)
        .core_mut()
        .set_client(conn.session, &user, &login.client_id);
    let hint = (!login.names_vhost).then(|| format!("; {}", user.home_hint(scope.cx.topology)));
    let rights = match scope.shared.jms.settings.authorization.clone() {
        Some(entries) => Rights::jms(user, conn.session, Some(entries)),
        None => Rights::amqp(user, conn.session),
    };
    conn.client.set_rights(rights, SaslMechanism::Plain);
    let mut properties = Table::new().with("product", "STOMP client").with(
        "capabilities",
        Table::new().with("consumer_cancel_notify", true),
    );
    if !login.client_id.is_empty() {
        properties = properties.with("connection_name", &*login.client_id);
    }
    let properties = properties.to_bytes();
    (conn.client).set_properties(TableRef::parse(&properties).unwrap_or_default());
    let entered = conn.enter_vhost(vhost, scope);
    let hint = hint.unwrap_or_default();
    entered.map_err(|error| format!("{denied}: {}{hint}", error.text(vhost)))?;
    scope
        .cx
        .connections
        .core_mut()
        .set_authenticated(conn.session);
    conn.enter(AmqpConnectionPhase::Running);
    conn.announce_connection(scope);
    call(Method::ChannelOpen, conn, scope);
    Ok(())
}
