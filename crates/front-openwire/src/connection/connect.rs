//! Negotiates the wire format, logs clients in, and closes connections.

use std::sync::Arc;

use broker::id::SessionId;
use declarations::activemq::error::OpenwireError;
use gateway::access::{Denied, User};
use gateway::frontend::{CloseMode, Context, EntryRefusal, TlsIdentity};
use gateway::guard::{Rights, SessionCommand};
use openwire::{
    BrokerInfo, ConnectionInfo, ExceptionClass, OpenwireCommand, ShutdownInfo, WireFormatInfo,
    WireFormatOptions, negotiate,
};

use super::input::CommandProgress;
use super::{OpenwireConnection, OpenwireScope};
use crate::advisory::OpenwireAdvisory;
use crate::consume::requeue::LastDelivered;
use crate::limits::{HANDSHAKE_MS, REFUSED_MS};
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::token::OpenwireToken;

impl OpenwireConnection {
    /// Sends the server's options and limits the time of the handshake.
    pub fn open(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        scope.shared.sequence.restart(scope.cx.now);
        self.keep_alive.check_at(scope.cx.now.plus(HANDSHAKE_MS));
        if self.stomp.is_none() {
            let info = scope.shared.options.to_info();
            self.send(&OpenwireCommand::WireFormatInfo(info), scope);
        }
    }

    /// Both sides' options are known; everything that follows is encoded accordingly.
    pub fn negotiated(&mut self, info: &WireFormatInfo, scope: &mut OpenwireScope<'_, '_>) {
        if self.lifecycle.phase() != OpenwirePhase::Negotiating {
            return;
        }
        let Ok(theirs) = WireFormatOptions::parse(info) else {
            self.close_connection(CloseMode::AfterFlush, scope);
            return;
        };
        let agreed = negotiate(&scope.shared.options, &theirs);
        self.codec.negotiated(&agreed);
        self.lifecycle.enter(OpenwirePhase::Connecting);
        self.keep_alive.start(&agreed, scope.cx.now);
        // The broker that has accepted the connection speaks first.
        if self.is_dialled() {
            return;
        }
        let ours = &scope.shared.settings;
        let url = ours.url_for(self.client.peer());
        let info = BrokerInfo::of(&ours.broker_id, &ours.broker_name, &url);
        self.send(&OpenwireCommand::BrokerInfo(info), scope);
    }

    pub fn connect(
        &mut self,
        info: ConnectionInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        if !self.lifecycle.register_again() {
            self.waiting.add_barrier();
            return Ok(CommandProgress::Retry);
        }
        let (base, manageable) = (info.base, info.manageable);
        let id = info.connection_id.clone();
        let id = id.ok_or_else(|| OpenwireError::illegal_state("Connection ID is null"))?;
        let client = info.client_id.clone().filter(|client| !client.is_empty());
        let Some(client) = client else {
            let message = "No clientID specified for connection request";
            return Err(OpenwireError::new(ExceptionClass::InvalidClientId, message));
        };
        let verified = self.verified_user(&info, scope.cx);
        let (verified, access) = (verified.as_deref(), scope.cx.access);
        let login = self.client.log_in(self.session, &info, verified, access)?;
        let Some(user) = login else {
            self.waiting.add_barrier();
            return Ok(CommandProgress::Retry);
        };
        let entered = scope.cx.enter_own_namespace(self.session, &user);
        entered.map_err(|refusal| entry_error(refusal, &user.name))?;
        self.admit_peer(&user, scope)?;
        // The client reconnected before the old connection was closed.
        if let Some(old) = scope.jms.client_ids.session(id.value.as_bytes())
            && old != self.session
        {
            // Advisories tell every client the ids of other connections.
            if scope
                .others
                .get(old)
                .is_some_and(|old| !old.client.is_user(&user.name))
            {
                let message = format!("Connection ID {} belongs to another user", id.value);
                return Err(OpenwireError::new(ExceptionClass::InvalidClientId, message));
            }
            self.replace(old, scope);
        }
        if let Some(address) = scope.jms.client_ids.address(client.as_bytes()) {
            let broker = &scope.shared.settings.broker_name;
            let message = format!(
                "Broker: {broker} - Client: {client} already connected from tcp://{address}"
            );
            return Err(OpenwireError::new(ExceptionClass::InvalidClientId, message));
        }
        let address = self.client.peer().remote;
        let ids = &mut scope.jms.client_ids;
        ids.register(
            id.value.as_bytes(),
            client.as_bytes(),
            self.session,
            address,
        );
        let connections = &mut scope.cx.connections;
        connections.set_client(self.session, &user.name, &client.to_str());
        connections.set_authenticated(self.session);
        // An administrator of the HTTP API can change all rights, so no entry limits it.
        let is_operator = connections.local_user(self.session).is_some()
            && user.tags.iter().any(|tag| &**tag == "administrator");
        let entries = scope.jms.settings.authorization.clone();
        let rights = Rights::jms(user, self.session, entries.filter(|_| !is_operator));
        self.client.register(rights, info);
        self.lifecycle.enter(OpenwirePhase::Open);
        self.sessions.open_default();
        self.codec
            .allow_frames_of(scope.shared.settings.frame_bytes_max);
        self.respond(base, scope);
        if manageable {
            self.send_nodes(scope);
        }
        self.advise([OpenwireAdvisory::of_connection(&self.client)], scope);
        self.peer_registered(scope);
        Ok(CommandProgress::Done)
    }

    /// The user of a client that needs no password. A TLS certificate counts if the client sends no
    /// credentials and its user exists.
    fn verified_user(&self, info: &ConnectionInfo, cx: &Context<'_>) -> Option<Arc<str>> {
        if let Some(name) = cx.connections.local_user(self.session) {
            return Some(name);
        }
        let mut credentials = [&info.user_name, &info.password].into_iter().flatten();
        let has_credentials = credentials.any(|text| !text.is_empty());
        match cx.connections.tls_identity(self.session) {
            TlsIdentity::User(name) if !has_credentials => cx.topology.user(&name).map(|_| name),
            TlsIdentity::User(_) | TlsIdentity::Plain | TlsIdentity::Unknown => None,
        }
    }

    /// The password was checked. The ConnectionInfo is executed again.
    pub fn login_finished(
        &mut self,
        result: Result<User, Denied>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        self.client.login = Some(result);
        self.barrier_removed(scope);
    }

    /// Closes the old connection of a client that reconnected, and releases its resources.
    pub fn replace(&mut self, old: SessionId, scope: &mut OpenwireScope<'_, '_>) {
        scope.with_other(old, |old, scope| {
            old.release_resources(LastDelivered::Unknown, scope);
            let reason = "the client came back on another connection";
            scope.cx.connections.set_end_reason(old.session, reason);
            old.close_connection(CloseMode::Now, scope);
        });
        // The old connection's resources are removed in the same batch; their names are free when
        // this barrier is answered.
        let token = self.barrier(OpenwireToken::Continue, 0);
        scope
            .cx
            .commands
            .push(self.session, SessionCommand::Barrier { token });
    }

    /// Closes the connection after a delay, so that the peer can read the error.
    pub fn refuse_connection(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        self.lifecycle.enter(OpenwirePhase::Refused);
        self.keep_alive.close_at(scope.cx.now.plus(REFUSED_MS));
    }

    /// The server stops.
    pub fn shut_down(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if self.lifecycle.phase() != OpenwirePhase::Negotiating {
            let info = ShutdownInfo::default();
            self.send(&OpenwireCommand::ShutdownInfo(info), scope);
        }
    }

    pub fn close_connection(&mut self, how: CloseMode, scope: &mut OpenwireScope<'_, '_>) {
        self.lifecycle.close();
        scope.cx.connections.close(self.session, how);
    }
}

fn entry_error(refusal: EntryRefusal, user: &str) -> OpenwireError {
    let limit = |what, max| OpenwireError::limit(what, max as usize);
    match refusal {
        EntryRefusal::NoPermission => {
            let text = format!("User {user} has no permission for this virtual host");
            OpenwireError::new(ExceptionClass::Security, text)
        }
        EntryRefusal::NamespaceLimit(max) => {
            limit("the number of connections to this virtual host", max)
        }
        EntryRefusal::UserLimit(max) => limit("the number of connections of this user", max),
    }
}
