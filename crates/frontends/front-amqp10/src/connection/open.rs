//! The exchange of `open` (section 2.4.1), in which a client enters its virtual host.

use std::sync::Arc;

use amqp10::{MIN_MAX_FRAME_SIZE, Map, Open, Performative, Symbols, Value, condition};
use broker::memory::MemoryShortage;
use declarations::rabbitmq::parameter::cluster_name;
use gateway::access::UserKind;
use gateway::common_limits;
use gateway::frontend::EntryRefusal;

use super::{Amqp10Connection, Amqp10Phase, report};
use crate::address::{QUEUE_PREFIX, TOPIC_PREFIX};
use crate::error::Amqp10Error;
use crate::observation::events;
use crate::scope::Amqp10Scope;
use crate::settings::{IDLE_TIMEOUT_MS_MIN, NAME_BYTES_MAX};
use crate::{activemq, rabbitmq};

impl Amqp10Connection {
    pub(super) fn open(
        &mut self,
        open: &Open<'_>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        check(open)?;
        scope.client.frame_bytes_max = open.max_frame_size;
        scope.client.container_id = open.container_id.into();
        self.properties = report::properties_table(open.properties);
        if let Some(user) = scope.client.rights.user() {
            (scope.cx.connections).core_mut().set_client(
                scope.client.session,
                user,
                open.container_id,
            );
        }

        enter_vhost(open, scope)?;
        activemq::opened(open, scope)?;

        self.phase = Amqp10Phase::Running;
        let own_ms = scope.shared.settings.idle_timeout_ms();
        // Section 2.4.5 advises heartbeats at half of the peer's limit.
        let heartbeat_ms = u64::from(open.idle_time_out).div_ceil(2);
        let liveness = &mut scope.client.liveness;
        liveness.start(scope.cx.steady_now(), heartbeat_ms, own_ms.into());
        send_open(scope);
        Ok(())
    }
}

fn check(open: &Open<'_>) -> Result<(), Amqp10Error> {
    let (condition, text) = if open.max_frame_size < MIN_MAX_FRAME_SIZE {
        (
            condition::FRAME_SIZE_TOO_SMALL,
            format!("max-frame-size must be at least {MIN_MAX_FRAME_SIZE}"),
        )
    } else if (1..IDLE_TIMEOUT_MS_MIN).contains(&open.idle_time_out) {
        (
            condition::NOT_ALLOWED,
            format!("idle-time-out must be 0 or at least {IDLE_TIMEOUT_MS_MIN} ms"),
        )
    } else if open.container_id.len() > NAME_BYTES_MAX {
        (
            condition::INVALID_FIELD,
            format!("container-id must not be longer than {NAME_BYTES_MAX} bytes"),
        )
    } else {
        return Ok(());
    };
    Err(Amqp10Error::new(condition, text))
}

fn named_vhost<'a>(open: &Open<'a>) -> Option<&'a str> {
    open.hostname.and_then(|name| name.strip_prefix("vhost:"))
}

/// A client without credentials has its rights only in the virtual host of JMS clients, so that is its default.
pub(super) fn wanted_vhost<'a>(open: &Open<'a>, scope: &'a Amqp10Scope<'_, '_>) -> &'a str {
    let (topology, user) = (scope.cx.topology, scope.client.rights.user());
    let default = scope.shared.settings.amqp.default_vhost.as_deref();
    let default = default.filter(|_| user.is_some_and(|it| it.is_proven()));
    let default = default.unwrap_or_else(|| topology.namespace_name(scope.client.namespace));
    let chosen = || user.map_or(default, |it| it.choose_vhost(topology, default));
    named_vhost(open).unwrap_or_else(chosen)
}

fn enter_vhost(open: &Open<'_>, scope: &mut Amqp10Scope<'_, '_>) -> Result<(), Amqp10Error> {
    let connections_max = scope.shared.settings.amqp.connection_limit();
    if scope.shared.open_connections >= connections_max {
        return Err(Amqp10Error::limit(
            common_limits::AMQP_CONNECTIONS,
            format!("connection refused: node connection limit ({connections_max}) is reached"),
        ));
    }
    let topology = scope.cx.topology;
    let vhost = &wanted_vhost(open, scope).to_owned();
    let unplaced = scope
        .client
        .rights
        .user()
        .filter(|_| named_vhost(open).is_none());
    let unauthorized = |text: String| {
        let hint = unplaced.map(|it| format!("; {}", it.home_hint(topology)));
        Amqp10Error::new(
            condition::UNAUTHORIZED_ACCESS,
            text + &hint.unwrap_or_default(),
        )
    };
    let (Some(namespace), Some(user)) = (topology.namespace(vhost), scope.client.rights.user())
    else {
        return Err(unauthorized(format!(
            "AMQP 1.0 connection failed: virtual host '{vhost}' does not exist"
        )));
    };
    // Such a client has all rights, which ActiveMQ's clients get in one virtual host.
    let is_unknown = user.kind == UserKind::Anonymous && topology.user(user.id()).is_none();
    let entered = match is_unknown && namespace.id != scope.client.namespace {
        true => Err(EntryRefusal::NoPermission),
        false => scope
            .cx
            .enter_namespace(scope.client.session, user, namespace),
    };
    entered.map_err(|refusal| {
        let refused = format!(
            "access to vhost '{vhost}' refused for user '{}'",
            user.name()
        );
        match refusal {
            EntryRefusal::NoPermission => unauthorized(refused),
            EntryRefusal::NamespaceLimit(max) => Amqp10Error::exceeded(format!(
                "{refused}: vhost connection limit ({max}) is reached"
            )),
            EntryRefusal::Memory => MemoryShortage.into(),
            EntryRefusal::UserLimit(max) => Amqp10Error::exceeded(format!(
                "connection refused for user '{}': user connection limit ({max}) is reached",
                user.name()
            )),
        }
    })?;
    scope.client.namespace = namespace.id;
    scope.client.vhost = Arc::clone(&namespace.spec.name);
    scope.shared.open_connections += 1;
    scope.cx.names = topology.scope(namespace.id);
    events::connection_created(scope);
    Ok(())
}

/// RabbitMQ's clients enable features by `product` and `version`.
fn send_open(scope: &mut Amqp10Scope<'_, '_>) {
    let settings = scope.shared.settings.clone();
    let cluster = cluster_name(scope.cx.topology);
    let properties = [
        ("product", "RabbitMQ"),
        ("version", &settings.amqp.version),
        ("platform", concat!("Troika ", env!("CARGO_PKG_VERSION"))),
        ("node", &settings.node_name),
        ("cluster_name", &cluster),
        ("broker", "Troika"),
        ("broker_version", env!("CARGO_PKG_VERSION")),
        ("queue-prefix", QUEUE_PREFIX),
        ("topic-prefix", TOPIC_PREFIX),
    ];
    let properties = properties.map(|(key, value)| (Value::Symbol(key), Value::String(value)));
    let capabilities = [
        &["ANONYMOUS-RELAY"],
        rabbitmq::CAPABILITIES,
        activemq::CAPABILITIES,
    ]
    .concat();
    let open = Open {
        container_id: &settings.node_name,
        max_frame_size: settings.amqp.frame_max,
        channel_max: settings.highest_channel(),
        // Half of the real limit, as section 2.4.5 advises.
        idle_time_out: settings.idle_timeout_ms() / 2,
        offered_capabilities: Symbols::of(&capabilities),
        properties: Map::of(&properties),
        ..Open::default()
    };
    scope.send(0, &Performative::Open(open));
}

/// A `close` must follow an `open`. The property tells Qpid JMS to wait for the error.
pub(super) fn send_refusing_open(scope: &mut Amqp10Scope<'_, '_>) {
    let node_name = scope.shared.settings.node_name.clone();
    let properties = [(
        Value::Symbol("amqp:connection-establishment-failed"),
        Value::Bool(true),
    )];
    let open = Open {
        container_id: &node_name,
        properties: Map::of(&properties),
        ..Open::default()
    };
    open.write_frame(0, scope.out());
}
