//! Logs clients in and registers them.

use broker::id::SessionId;
use broker::memory::MemoryShortage;
use broker::topology::{Namespace, Topology};
use declarations::activemq::error::OpenwireError;
use gateway::access::{ADMINISTRATOR, Denied, User};
use gateway::frontend::{CloseMode, EntryRefusal};
use gateway::guard::Rights;
use gateway::predecessors::LoginNeeds;
use openwire::{ConnectionInfo, ExceptionClass};

use super::OpenwireConnection;
use super::cluster_clients::send_nodes;
use crate::advisory::OpenwireAdvisory;
use crate::consume::requeue::LastDelivered;
use crate::network::handshake::admit_peer;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::{CommandProgress, CommandResult};

impl OpenwireConnection {
    pub fn connect(
        &mut self,
        info: ConnectionInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        if !scope.wire.lifecycle.register_again() {
            scope.wire.waiting.add_barrier();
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
        let config = &scope.shared.settings.openwire;
        let Some(user) = scope.client.log_in(&info, config, scope.cx)? else {
            scope.wire.waiting.add_barrier();
            return Ok(CommandProgress::Retry);
        };
        let topology = scope.cx.topology;
        let namespace = choose_vhost(&user, scope)?;
        if namespace.id != scope.client.namespace {
            // The scope has the state of another virtual host, so the command is executed again.
            (scope.client.namespace, scope.client.login) = (namespace.id, Some(Ok(user)));
            scope.await_earlier(OpenwireToken::Continue);
            return Ok(CommandProgress::Retry);
        }
        let ids = &scope.jms.client_ids;
        let holder = ids
            .session(id.value.as_bytes())
            .or(ids.holder(client.as_bytes()));
        let (cx, session) = (&mut *scope.cx, scope.session);
        if cx.must_wait_to_enter(session, &user, Some(namespace), None)
            || cx.must_wait_for_predecessors(
                session,
                &user,
                Some(namespace),
                LoginNeeds::ClientId(holder),
            )
        {
            (scope.client.login, scope.client.awaits_login) = (Some(Ok(user)), true);
            scope.wire.waiting.await_rights();
            return Ok(CommandProgress::Retry);
        }
        let entered = scope.cx.enter_namespace(scope.session, &user, namespace);
        entered.map_err(|refusal| entry_error(refusal, &user, topology))?;
        scope.vhost.sessions.insert(scope.session);
        admit_peer(&user, scope)?;
        // The client reconnected before the old connection was closed.
        if let Some(old) = scope.jms.client_ids.session(id.value.as_bytes())
            && old != scope.session
        {
            // Advisories tell every client the ids of other connections.
            let owner = scope.others.get(old);
            if owner.is_some_and(|it| !it.client.is_user(user.id())) {
                let message = format!("Connection ID {} belongs to another user", id.value);
                return Err(OpenwireError::new(ExceptionClass::InvalidClientId, message));
            }
            replace(old, scope);
        }
        if scope.connector().allow_link_stealing
            && let Some(old) = scope.jms.client_ids.holder(client.as_bytes())
            && scope
                .others
                .get(old)
                .is_some_and(|it| it.client.is_user(user.id()))
        {
            replace(old, scope);
        }
        if let Some(address) = scope.jms.client_ids.address(client.as_bytes()) {
            let broker = &scope.shared.settings.broker_name;
            let message = format!(
                "Broker: {broker} - Client: {client} already connected from tcp://{address}"
            );
            return Err(OpenwireError::new(ExceptionClass::InvalidClientId, message));
        }
        let address = scope.client.peer().remote;
        let ids = &mut scope.jms.client_ids;
        ids.register(
            id.value.as_bytes(),
            client.as_bytes(),
            scope.session,
            address,
        );
        let connections = &mut scope.cx.connections;
        connections
            .core_mut()
            .set_client(scope.session, &user, &client.to_str());
        connections.core_mut().set_authenticated(scope.session);
        // An administrator of the HTTP API can change all rights, so no entry limits it, unless the API has opened the
        // connection without that tag.
        let is_administrator = |it: &User| it.has_tag(ADMINISTRATOR);
        let opener = connections.local_user(scope.session);
        let is_operator = opener.is_some_and(is_administrator) && is_administrator(&user);
        let entries = scope.jms.settings.authorization.clone();
        let rights = Rights::jms(user, scope.session, entries.filter(|_| !is_operator));
        scope.client.register(rights, info);
        scope.wire.lifecycle.enter(OpenwirePhase::Open);
        self.sessions.open_default();
        let frame_bytes_max = scope.shared.settings.accepted_frame_bytes();
        scope.wire.codec.allow_frames_of(frame_bytes_max);
        scope.respond(base);
        if manageable {
            send_nodes(scope);
        }
        self.consumers
            .advise([OpenwireAdvisory::of_connection(scope.client)], scope);
        self.peer_registered(scope);
        Ok(CommandProgress::Done)
    }

    /// The password was checked. The ConnectionInfo is executed again.
    pub fn login_finished(
        &mut self,
        result: Result<User, Denied>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        (scope.client.login, scope.client.awaits_login) = (Some(result), false);
        self.barrier_removed(scope);
    }
}

/// The virtual host of a user. Its rights there are not checked yet.
fn choose_vhost<'c>(
    user: &User,
    scope: &OpenwireScope<'_, 'c>,
) -> Result<&'c Namespace, OpenwireError> {
    let (client, topology) = (&*scope.client, scope.cx.topology);
    let default = topology.namespace_name(client.default_namespace);
    let name = match scope.cx.connections.local_user(scope.session) {
        Some(opener) => opener.choose_api_vhost(topology, default),
        None => user.choose_vhost(topology, default),
    };
    if let Some(host) = client
        .expected_vhost
        .as_deref()
        .filter(|host| *host != name)
    {
        return Err(OpenwireError::jms(format!(
            "Virtual host '{host}' needs RabbitMQ's dialect, or must be the user's home: see listeners.stomp_dialect"
        )));
    }
    let namespace = topology.namespace(name);
    let namespace =
        namespace.ok_or_else(|| entry_error(EntryRefusal::NoPermission, user, topology))?;
    if namespace.id != client.namespace && scope.vhost.sessions.contains(&scope.session) {
        let text = format!(
            "User {} works in another virtual host, and needs a new connection",
            user.name()
        );
        return Err(OpenwireError::new(ExceptionClass::Security, text));
    }
    Ok(namespace)
}

fn entry_error(refusal: EntryRefusal, user: &User, topology: &Topology) -> OpenwireError {
    // The gateway has counted it.
    let limit = |what, max| OpenwireError {
        limit: None,
        ..OpenwireError::limit(what, max as usize)
    };
    match refusal {
        EntryRefusal::NoPermission => {
            let (name, hint) = (user.name(), user.home_hint(topology));
            let text = format!("User {name} has no permission for this virtual host; {hint}");
            OpenwireError::new(ExceptionClass::Security, text)
        }
        EntryRefusal::NamespaceLimit(max) => {
            limit("the number of connections to this virtual host", max)
        }
        EntryRefusal::Memory => MemoryShortage.into(),
        EntryRefusal::UserLimit(max) => limit("the number of connections of this user", max),
    }
}

/// Closes the old connection of a client that reconnected, and releases its resources.
pub(crate) fn replace(old: SessionId, scope: &mut OpenwireScope<'_, '_>) {
    scope.with_other(old, |old, scope| {
        old.release_resources(LastDelivered::Unknown, scope);
        scope.end_connection("the client came back on another connection", CloseMode::Now);
    });
    // The old connection's resources are removed in the same batch; their names are free when
    // this barrier is answered.
    scope.await_earlier(OpenwireToken::Continue);
}
