//! Health checks: 200 if healthy, else 503 with the reason.

use std::time::Duration;

use api::names::checked_protocol;
use api::node::rabbitmq_name;
use api::rabbitmq::{ExpiringListener, HealthCheck, MissingListeners, RabbitAlarm};
use api::request::AlarmResource;
use control::queries::TakeOverview;
use control::rabbitmq::tls;
use engine::clock::since_1970;

use super::node::ApiListener;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

const NO_LISTENER: &str = "No active listener";

fn passed() -> ApiResult<HealthCheck> {
    reply(HealthCheck::default())
}

fn reply(check: HealthCheck) -> ApiResult<HealthCheck> {
    Ok(ApiReply::health(&check))
}

/// Checks that every server passes that answers and leads: the request has asked for its topology.
pub(super) fn of_running(_: &ApiRequest) -> ApiResult<HealthCheck> {
    passed()
}

/// Clients can connect.
pub(super) fn of_serving(request: &ApiRequest) -> ApiResult<HealthCheck> {
    match request.handle.ask(TakeOverview)?.ports.reason() {
        None => passed(),
        Some(reason) => reply(HealthCheck::failed(reason)),
    }
}

fn open_listeners(request: &ApiRequest) -> Result<impl Iterator<Item = ApiListener>, ApiError> {
    let ports = request.handle.ask(TakeOverview)?.ports;
    let listeners = request.node.listeners();
    Ok(listeners.filter(move |listener| ports.is_open(listener.name, listener.port)))
}

/// A virtual host works.
pub(super) fn of_vhost(request: &ApiRequest) -> ApiResult<HealthCheck> {
    request.scope().ok_or_else(ApiError::no_object)?;
    passed()
}

pub(super) fn alarms(request: &ApiRequest) -> ApiResult<HealthCheck> {
    let cluster = request.handle.cluster_status()?.unwrap_or_default();
    let others = cluster
        .alarms_of_others()
        .map(|(member, resource)| RabbitAlarm {
            node: rabbitmq_name(&member.name),
            resource,
        });
    own_alarms_and(request, others.collect())
}

pub(super) fn local_alarms(request: &ApiRequest) -> ApiResult<HealthCheck> {
    own_alarms_and(request, Vec::new())
}

fn own_alarms_and(request: &ApiRequest, others: Vec<RabbitAlarm>) -> ApiResult<HealthCheck> {
    let alarms = request.handle.ask(TakeOverview)?.alarms;
    let names = [
        (AlarmResource::Memory, alarms.memory),
        (AlarmResource::Disk, alarms.disk),
    ];
    let raised = names.into_iter().filter(|(_, is_raised)| *is_raised);
    let raised: Vec<_> = raised
        .map(|(resource, _)| RabbitAlarm {
            node: request.node.name().to_owned(),
            resource,
        })
        .chain(others)
        .collect();
    if raised.is_empty() {
        return passed();
    }
    reply(HealthCheck {
        alarms: Some(raised),
        ..HealthCheck::failed("There are alarms in effect in the cluster")
    })
}

pub(super) fn quorum(request: &ApiRequest) -> ApiResult<HealthCheck> {
    reply(match request.handle.cluster_status()? {
        None => HealthCheck {
            reason: Some("single node cluster".into()),
            ..HealthCheck::default()
        },
        Some(cluster) if cluster.is_critical() => {
            HealthCheck::failed("the other voters are no majority")
        }
        Some(_) => HealthCheck::default(),
    })
}

pub(super) fn port_listener(request: &ApiRequest) -> ApiResult<HealthCheck> {
    let port = request.path("port").parse::<u16>();
    let port = port.map_err(|_| ApiError::bad_request("Invalid port"))?;
    let mut ports: Vec<_> = open_listeners(request)?
        .map(|listener| listener.port)
        .collect();
    ports.dedup();
    reply(match ports.contains(&port) {
        true => HealthCheck {
            port: Some(port),
            ..HealthCheck::default()
        },
        false => HealthCheck {
            missing: Some(MissingListeners::Port(port)),
            ports: Some(ports),
            ..HealthCheck::failed(NO_LISTENER)
        },
    })
}

pub(super) fn protocol_listener(request: &ApiRequest) -> ApiResult<HealthCheck> {
    let mut protocols: Vec<_> = open_listeners(request)?.map(|one| one.protocol).collect();
    protocols.dedup();
    let wanted = request.path("protocols").split(',');
    let wanted = wanted.map(|name| checked_protocol(name.trim()));
    let missing: Vec<_> = wanted
        .filter(|name| !protocols.contains(&&**name))
        .collect();
    let mut check = match missing.is_empty() {
        true => HealthCheck::default(),
        false => HealthCheck {
            missing: Some(MissingListeners::Protocols(missing)),
            ..HealthCheck::failed(NO_LISTENER)
        },
    };
    check.protocols = Some(protocols);
    reply(check)
}

/// All listeners with TLS have the same certificate. One that cannot be read fails the check, too.
pub(super) fn certificates(request: &ApiRequest) -> ApiResult<HealthCheck> {
    /// In days.
    const UNITS: &[(&str, u64)] = &[("days", 1), ("weeks", 7), ("months", 30), ("years", 365)];
    const DAY_S: u64 = 24 * 3600;
    let Some((_, days)) = UNITS.iter().find(|(name, _)| *name == request.path("unit")) else {
        let text = "Time unit not recognised. Supported units: days, weeks, months, years.";
        return Err(ApiError::bad_request(text));
    };
    let Ok(within) = request.path("within").parse::<u32>() else {
        return Err(ApiError::bad_request("Invalid expiration value."));
    };
    let Some(file) = &request.node.control.certificate else {
        return passed();
    };
    let limit = since_1970() + Duration::from_secs(u64::from(within) * days * DAY_S);
    let expiry = tls::expiry(file);
    if expiry.is_some_and(|expiry| expiry.to_unix_duration() > limit) {
        return passed();
    }
    let listeners = request
        .node
        .listeners()
        .filter(|listener| listener.has_tls());
    let expired = listeners.map(|listener| ExpiringListener {
        node: request.node.name().to_owned(),
        protocol: listener.protocol,
        interface: listener.address.to_string(),
        port: listener.port,
        certfile: file.to_string_lossy().into_owned(),
        certfile_expires_on: expiry.map(|expiry| expiry.to_string()),
    });
    reply(HealthCheck {
        expired: Some(expired.collect()),
        ..HealthCheck::failed("Certificates expiring")
    })
}

pub(super) fn connection_limit(request: &ApiRequest) -> ApiResult<HealthCheck> {
    let overview = request.handle.ask(TakeOverview)?;
    let (connections, limit) = (overview.connections, overview.connections_max);
    if connections < limit {
        return passed();
    }
    reply(HealthCheck {
        connections: Some(connections),
        limit: Some(limit),
        ..HealthCheck::failed("node connection limit is reached")
    })
}
