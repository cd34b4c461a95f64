//! The requests of foreign brokers (103, 104, 217, 322, 901, 904), and those of tools about them (205, 216, 327).
//!
//! Apache's brokers send no credentials to a name server, so a broker is allowed by its address.

use broker::limits_met::Limit;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic;
use gateway::access::Action;
use gateway::refused_change::{ChangeKind, RefusedChange};
use remoting::body::{
    DataVersion, MemberGroup, MemberGroupBody, QueryAssignmentBody, RegisterBody, TopicRouteData,
    from_slice, inflate_register, register_checksum, to_vec,
};
use remoting::header::topic::Topic;
use remoting::header::{Header, directory};
use remoting::{CommandRef, RemotingDecoder, RequestCode, ResponseCode};

use super::ALL_TOPICS_FIELD;
use super::foreign_brokers::{BrokerRegistration, ForeignQueues};
use crate::broker_groups::MASTER;
use crate::clients::heartbeat::unreadable;
use crate::connection::{Responder, RocketmqCaller, RocketmqScope};
use crate::settings::RocketmqSettings;

/// The longest name of a broker or a cluster, and the longest address.
pub const NAME_BYTES_MAX: usize = 255;
const TOPIC_BYTES_MAX: usize = 512;
/// A registration lasts this long, unless the broker asks for another time.
const TIMEOUT_MS: i64 = 120_000;
const TIMEOUT_MS_MAX: i64 = 3_600_000;
/// At most one refused registration is logged in this time.
const REFUSAL_LINE_MS: u64 = 10_000;

/// What becomes of a request to which foreign brokers or name servers may matter.
pub enum RegistryVerdict {
    /// The request is answered, or waits for a route.
    Taken,
    /// The request must be executed without credentials.
    Public,
    Ordinary,
}

pub fn is_allowed_broker(caller: &RocketmqCaller, settings: &RocketmqSettings) -> bool {
    let is_listed = || settings.allows_broker(caller.identity.peer().remote.ip());
    caller.is_trusted_broker || !caller.identity.is_proxied() && is_listed()
}

/// Takes a request before it is authenticated, if foreign brokers or name servers matter to it.
pub fn take_for_registry(
    responder: Responder,
    frame: &[u8],
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> RegistryVerdict {
    use RequestCode as Code;
    let Some(code) = command.request_code() else {
        return RegistryVerdict::Ordinary;
    };
    let (settings, brokers) = (&scope.shared.settings, &scope.shared.registry.brokers);
    let is_alone = settings.rocketmq.name_server_only;
    let is_allowed = || is_allowed_broker(scope.caller, settings);
    let names_foreign = || {
        let name = command.ext.get("brokerName");
        is_alone || name.is_some_and(|name| brokers.has(&name))
    };
    let result = match code {
        Code::RegisterBroker
        | Code::UnregisterBroker
        | Code::QueryDataVersion
        | Code::BrokerHeartbeat
        | Code::RegisterTopicInNameServer
            if is_allowed() =>
        {
            serve_broker(code, responder, command, scope)
        }
        Code::RegisterBroker | Code::UnregisterBroker => Err(stranger(command, scope)),
        Code::RegisterTopicInNameServer if is_alone => Err(stranger(command, scope)),
        Code::GetBrokerMemberGroup if is_allowed() || names_foreign() => {
            if is_own_name(&command.ext.get("brokerName").unwrap_or_default(), settings) {
                return RegistryVerdict::Ordinary;
            }
            foreign_members(responder, command, scope)
        }
        Code::WipeWritePermOfBroker | Code::AddWritePermOfBroker if names_foreign() => {
            change_foreign_permissions(code, responder, command, scope)
        }
        Code::DeleteTopicInNameServer => delete_foreign_topic(responder, command, scope),
        // Nobody would get the list.
        _ if is_list(code) && command.is_oneway() => Ok(()),
        _ if is_public(code, settings) || is_list(code) && is_allowed() => {
            // A client may have the credentials of a foreign broker.
            if command.access_key().is_some() && !is_alone {
                let _ = scope.authenticate(command);
            }
            return RegistryVerdict::Public;
        }
        // A broker reads the list before it registers.
        _ if is_alone && is_list(code) => {
            match scope.cx.access.anonymous(scope.caller.identity.peer()) {
                Some(_) => return RegistryVerdict::Public,
                None => Err(stranger(command, scope)),
            }
        }
        // It may stand in for a controller.
        Code::ControllerGetMetadataInfo => return RegistryVerdict::Ordinary,
        _ if is_alone && !is_for_name_server(code) => {
            let remark = format!(" request type {} not supported", command.code);
            let code = ResponseCode::RequestCodeNotSupported;
            Err(RocketmqError::new(code, remark))
        }
        Code::QueryAssignment => match awaits_route(responder, frame, command, scope) {
            true => Ok(()),
            false => return RegistryVerdict::Ordinary,
        },
        _ => return RegistryVerdict::Ordinary,
    };
    if let Err(error) = result {
        responder.refuse(&error, scope.cx);
    }
    RegistryVerdict::Taken
}

/// The refusal of a peer that is not among the allowed brokers.
pub fn stranger(command: &CommandRef<'_>, scope: &mut RocketmqScope<'_, '_>) -> RocketmqError {
    let ip = scope.caller.identity.peer().remote.ip().to_canonical();
    let remark = format!("{ip} is not in rocketmq.allowed_brokers of this name server");
    let denied = scope
        .cx
        .access
        .admit_broker(scope.caller.identity.peer())
        .err();
    let remark = denied.unwrap_or_default().explain(&remark);
    let error = RocketmqError::new(ResponseCode::NoPermission, remark);
    report_refusal(command, &error, scope);
    error
}

/// Answers a stranger's registration that is larger than its frames may be, if `input` has its header.
pub fn refuse_large_registration(input: &[u8], scope: &mut RocketmqScope<'_, '_>) {
    let Some([_, _, _, _, _, high, middle, low]) = input.first_chunk().copied() else {
        return;
    };
    let bytes = 4 + u32::from_be_bytes([0, high, middle, low]);
    let Some(header) = input.get(4..4 + bytes as usize) else {
        return;
    };
    let frame = [&bytes.to_be_bytes(), header].concat();
    if let Ok(Some((_, command))) = RemotingDecoder::default().feed(&frame)
        && command.request_code() == Some(RequestCode::RegisterBroker)
        && !command.is_response()
        && !is_allowed_broker(scope.caller, &scope.shared.settings)
    {
        let error = stranger(&command, scope);
        let version = scope.shared.settings.version;
        Responder::new(scope.caller.session, &command, version).refuse(&error, scope.cx);
    }
}

fn report_refusal(
    command: &CommandRef<'_>,
    error: &RocketmqError,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let next_line = &mut scope.shared.registry.next_refusal_line;
    if scope.cx.steady_now() < *next_line {
        return;
    }
    *next_line = scope.cx.steady_now().plus(REFUSAL_LINE_MS);
    let name = command.ext.get("brokerName").unwrap_or_default();
    let name: String = name.chars().take(NAME_BYTES_MAX).collect();
    let reason = error.remark.to_string();
    if command.request_code().is_some_and(is_list) {
        let line = format!("a RocketMQ broker or client gets no routes: {reason}");
        return scope.shared.add_log_line(line);
    }
    let line = format!("registration of the RocketMQ broker {name:?} refused: {reason}");
    scope.shared.add_log_line(line);
    let kind = ChangeKind::RegisterBroker;
    let refused = RefusedChange { kind, name, reason };
    scope
        .cx
        .connections
        .change_refused(scope.caller.session, refused);
}

/// The peer is an allowed broker.
fn serve_broker(
    code: RequestCode,
    responder: Responder,
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let (brokers, now) = (&mut scope.shared.registry.brokers, scope.cx.steady_now());
    match code {
        RequestCode::RegisterBroker => {
            let result = register_broker(responder, command, scope);
            return result.inspect_err(|error| report_refusal(command, error, scope));
        }
        RequestCode::UnregisterBroker => {
            let header = directory::UnregisterBroker::parse(&command.ext)?;
            brokers.unregister(&header.broker_name, &header.broker_addr);
        }
        RequestCode::QueryDataVersion => {
            let header = directory::QueryDataVersion::parse(&command.ext)?;
            let version: DataVersion = from_slice(command.body).map_err(unreadable)?;
            let stored = brokers.renew(&header.broker_name, &header.broker_addr, now);
            let changed = stored != Some(&version);
            let body = stored.map(to_vec).unwrap_or_default();
            let answer = directory::QueryDataVersionResponse { changed };
            responder.fields_and_bytes(&answer, &body, scope.cx);
            return Ok(());
        }
        RequestCode::BrokerHeartbeat => {
            let header = directory::BrokerHeartbeat::parse(&command.ext)?;
            brokers.renew(&header.broker_name, &header.broker_addr, now);
        }
        _ => {
            let header = Topic::parse(&command.ext)?;
            check_topic(&header.topic)?;
            let route: TopicRouteData = from_slice(command.body).map_err(unreadable)?;
            for data in &route.queue_datas {
                check_name("brokerName", &data.broker_name)?;
                check_foreign(&data.broker_name, &scope.shared.settings)?;
            }
            let result = brokers.set_topic(&header.topic, &route.queue_datas);
            result.map_err(|reason| RocketmqError::because(ResponseCode::SystemError, reason))?;
        }
    }
    responder.done(scope.cx);
    Ok(())
}

/// Request 103. A slave learns the addresses of its master.
fn register_broker(
    responder: Responder,
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let header = directory::RegisterBroker::parse(&command.ext)?;
    let (name, id, address) = (&*header.broker_name, header.broker_id, &header.broker_addr);
    check_foreign(name, &scope.shared.settings)?;
    let new = read_registration(&header, command)?;
    let brokers = &mut scope.shared.registry.brokers;
    let is_new = brokers.addresses(name).get(&id) != Some(&new.address);
    let line = is_new.then(|| {
        format!(
            "new broker registered, {address} HAServer: {}",
            new.ha_address
        )
    });
    let replaced = brokers.register(new, scope.caller.session, scope.cx.steady_now());
    let replaced =
        replaced.map_err(|reason| RocketmqError::because(ResponseCode::SystemError, reason))?;
    if let Some(line) = line {
        // Guides look for Apache's words.
        (scope.cx.connections).log_info(&format!("{line}; it is {name:?} with id {id}"));
    }
    let master = brokers.master(name).filter(|_| id != MASTER);
    let answer = directory::RegisterBrokerResponse {
        ha_server_addr: master.map(|master| master.ha_address.as_str().into()),
        master_addr: master.map(|master| master.address.as_str().into()),
    };
    responder.fields(&answer, scope.cx);
    if let Some(old) = replaced {
        scope.shared.add_log_line(format!(
            "RocketMQ broker {name:?} with id {id} is at {address} instead of {old}: unless that is a failover, \
             two brokers have one name"
        ));
    }
    Ok(())
}

/// Request 901.
fn foreign_members(
    responder: Responder,
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let settings = &scope.shared.settings;
    if !settings.rocketmq.name_server_only && !is_allowed_broker(scope.caller, settings) {
        scope.authenticate(command)?;
    }
    let header = directory::MemberGroup::parse(&command.ext)?;
    let broker_member_group = Some(MemberGroup {
        broker_addrs: scope.shared.registry.brokers.addresses(&header.broker_name),
        broker_name: header.broker_name.into(),
        cluster: header.cluster_name.into(),
    });
    let body = MemberGroupBody {
        broker_member_group,
    };
    responder.body(&to_vec(&body), scope.cx);
    Ok(())
}

/// Requests 205 and 327. They last until the broker registers changed topics.
fn change_foreign_permissions(
    code: RequestCode,
    responder: Responder,
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    if !is_allowed_broker(scope.caller, &scope.shared.settings) {
        scope.authenticate(command)?;
        let checked = scope.require_administrator();
        checked.inspect_err(|error| report_refusal(command, error, scope))?;
    }
    let name = directory::BrokerName::parse(&command.ext)?.broker_name;
    let brokers = &mut scope.shared.registry.brokers;
    let (read, write) = (topic::READ as i32, topic::WRITE as i32);
    if code == RequestCode::WipeWritePermOfBroker {
        let wipe_topic_count = brokers.change_permissions(&name, |old| old & !write) as i32;
        let answer = directory::WipeWritePermResponse { wipe_topic_count };
        responder.fields(&answer, scope.cx);
    } else {
        let add_topic_count = brokers.change_permissions(&name, |old| old | read | write) as i32;
        let answer = directory::AddWritePermResponse { add_topic_count };
        responder.fields(&answer, scope.cx);
    }
    Ok(())
}

/// Request 216. The own routes contain no deleted topics.
fn delete_foreign_topic(
    responder: Responder,
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let header = directory::DeleteTopic::parse(&command.ext)?;
    if !is_allowed_broker(scope.caller, &scope.shared.settings) {
        scope.authenticate(command)?;
        scope.authorize(Action::Configure, Resource::Address(&header.topic))?;
    } else if command.access_key().is_some() && !scope.shared.settings.rocketmq.name_server_only {
        // The tool of a team may run on the machine of a broker.
        let _ = scope.authenticate(command);
    }
    let cluster = header.cluster_name.as_deref().filter(|it| !it.is_empty());
    if !scope.is_of_team() {
        scope
            .shared
            .registry
            .brokers
            .delete_topic(&header.topic, cluster);
    }
    responder.done(scope.cx);
    Ok(())
}

/// Whether a request 400 waits for the route of its topic. One that will be refused does not.
fn awaits_route(
    responder: Responder,
    frame: &[u8],
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> bool {
    if scope.shared.settings.rocketmq.name_servers.is_empty()
        || scope.authenticate(command).is_err()
        || scope.is_of_team()
    {
        return false;
    }
    let Ok(body) = from_slice::<QueryAssignmentBody>(command.body) else {
        return false;
    };
    let group = Resource::Group(&body.consumer_group);
    let may_ask = scope.authorize(Action::Read, group).is_ok();
    let routes = &mut scope.shared.registry.routes;
    if may_ask && !routes.has_room_for(&body.topic) {
        let limit = Limit::fixed("routes of foreign topics");
        scope.cx.topology.limit_met(responder.session, limit);
    }
    may_ask
        && check_topic(&body.topic).is_ok()
        && routes.need(&body.topic, responder, frame, scope.cx.steady_now())
}

fn read_registration(
    header: &directory::RegisterBroker<'_>,
    command: &CommandRef<'_>,
) -> Result<BrokerRegistration, RocketmqError> {
    check_name("brokerName", &header.broker_name)?;
    check_name("clusterName", &header.cluster_name)?;
    check_name("brokerAddr", &header.broker_addr)?;
    let host_and_port = header.broker_addr.rsplit_once(':');
    if !host_and_port.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok()) {
        return Err(failure("brokerAddr must have a host and a port".into()));
    }
    if !header.ha_server_addr.is_empty() {
        check_name("haServerAddr", &header.ha_server_addr)?;
    }
    let checksum = header.body_crc32.filter(|checksum| *checksum != 0);
    if checksum.is_some_and(|checksum| checksum != register_checksum(command.body)) {
        return Err(failure("crc32 not match".into()));
    }
    let body = match (command.body, header.compressed) {
        ([], _) => RegisterBody::default(),
        (bytes, Some(true)) => inflate_register(bytes, command.version).map_err(|error| {
            let limit = Limit::fixed("size of a broker's registration");
            failure(error.to_string()).at_if(error.is_too_large(), limit)
        })?,
        (bytes, Some(false) | None) => from_slice(bytes).map_err(unreadable)?,
    };
    let table = body.topic_config_serialize_wrapper;
    let topics = table.topic_config_table.into_iter().map(|(name, config)| {
        let queues = ForeignQueues {
            read: config.read_queue_nums,
            write: config.write_queue_nums,
            permissions: config.perm,
            sys_flag: config.topic_sys_flag,
        };
        check_topic(&name).map(|()| (name, queues))
    });
    let timeout_ms = header.heartbeat_timeout_millis.unwrap_or(TIMEOUT_MS);
    Ok(BrokerRegistration {
        name: header.broker_name.to_string(),
        cluster: header.cluster_name.to_string(),
        id: header.broker_id,
        address: header.broker_addr.to_string(),
        ha_address: header.ha_server_addr.to_string(),
        enables_acting_master: header.enable_acting_master,
        timeout_ms: timeout_ms.clamp(0, TIMEOUT_MS_MAX).unsigned_abs(),
        version: table.data_version,
        topics: topics.collect::<Result<_, _>>()?,
        has_all_topics: command.ext.get(ALL_TOPICS_FIELD).is_some(),
    })
}

/// The Go client cuts routes at quotes, commas and braces.
fn check_name(field: &str, name: &str) -> Result<(), RocketmqError> {
    let is_odd = |letter: char| letter.is_control() || "\"\\,{}".contains(letter);
    match name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(is_odd) {
        true => Err(failure(format!(
            "{field} must have 1 to {NAME_BYTES_MAX} bytes, without quotes, commas and braces"
        ))
        .at_if(name.len() > NAME_BYTES_MAX, Limit::NAME)),
        false => Ok(()),
    }
}

fn check_topic(name: &str) -> Result<(), RocketmqError> {
    match (1..=TOPIC_BYTES_MAX).contains(&name.len()) {
        true => Ok(()),
        false => Err(failure(format!(
            "the name of a topic must have 1 to {TOPIC_BYTES_MAX} bytes"
        ))
        .at_if(!name.is_empty(), Limit::NAME)),
    }
}

fn check_foreign(name: &str, settings: &RocketmqSettings) -> Result<(), RocketmqError> {
    if !is_own_name(name, settings) {
        return Ok(());
    }
    let remark = format!("\"{name}\" is a broker of this name server itself: choose another name");
    Err(RocketmqError::new(ResponseCode::NoPermission, remark))
}

fn is_own_name(name: &str, settings: &RocketmqSettings) -> bool {
    !settings.rocketmq.name_server_only && settings.broker_names().any(|own| own == name)
}

/// Whether a request needs no credentials. Clients of foreign brokers have none for this server, and must get the
/// same routes as all others.
fn is_public(code: RequestCode, settings: &RocketmqSettings) -> bool {
    match settings.rocketmq.name_server_only {
        true => is_list(code) && settings.has_public_lists,
        false => {
            code == RequestCode::GetRouteInfoByTopic
                && !settings.rocketmq.allowed_brokers.is_empty()
        }
    }
}

fn is_list(code: RequestCode) -> bool {
    matches!(
        code,
        RequestCode::GetRouteInfoByTopic
            | RequestCode::GetBrokerClusterInfo
            | RequestCode::GetAllTopicListFromNameServer
            | RequestCode::GetTopicsByCluster
            | RequestCode::GetSystemTopicListFromNameServer
    )
}

/// The other requests that a name server without a broker answers.
fn is_for_name_server(code: RequestCode) -> bool {
    matches!(
        code,
        RequestCode::PutKvConfig
            | RequestCode::GetKvConfig
            | RequestCode::DeleteKvConfig
            | RequestCode::GetKvListByNamespace
            | RequestCode::GetUnitTopicList
            | RequestCode::GetHasUnitSubTopicList
            | RequestCode::GetHasUnitSubUnunitTopicList
            | RequestCode::UpdateNameServerConfig
            | RequestCode::GetNameServerConfig
            | RequestCode::QueryDataVersion
            | RequestCode::BrokerHeartbeat
    )
}

fn failure(remark: String) -> RocketmqError {
    RocketmqError::new(ResponseCode::SystemError, remark)
}
