//! Handles NameServer requests: routes and topic lists (105, 106, 206, 224, 304, 305).

use std::borrow::Cow;

use broker::id::BrokerGroup;
use broker::topology::{AddressSpec, PartitionsSpec};
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::reserved_topics::configured_topics;
use declarations::rocketmq::topic::{self, TopicExtras, TopicLookup};
use gateway::frontend::Context;
use remoting::body::{ClusterInfo, QueueData, TopicList, TopicRouteData, to_standard_vec, to_vec};
use remoting::header::Header;
use remoting::header::directory::{Cluster, RouteInfo};
use remoting::{CommandRef, RequestCode, ResponseCode};

use super::foreign_brokers::ForeignBrokers;
use crate::broker_groups::RoutedGroup;
use crate::connection::{Request, Responder, RocketmqCaller, RocketmqScope};
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::RequestError;
use crate::tools;

/// Request 105: the route of a topic.
pub fn route_of(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = RouteInfo::parse(&request.command.ext)?;
    // Beside foreign brokers or name servers, routes are public.
    let is_public = scope.shared.settings.has_foreign_peers() && !scope.is_of_team();
    let configured = configured_topic(&header.topic, scope);
    if !is_public && configured.is_none() && !scope.caller.sees_topic(&header.topic, scope.cx) {
        route_to_refusal(request.responder, request.command, scope);
        return Ok(());
    }
    let found = topic::find(scope.cx.names, &header.topic);
    let settings = &scope.shared.settings;
    let only = scope.shared.groups.only_group_of(&header.topic, settings);
    let mut route = route(scope.caller, scope.shared, |group| {
        let stored = match found {
            TopicLookup::Topic(address, _) => address.spec.partitions_in(group),
            TopicLookup::Taken | TopicLookup::Absent => configured.as_ref()?.partitions_in(group),
        };
        let stored = stored.filter(|_| only.is_none_or(|only| only == group))?;
        settings.routed_partitions(&header.topic, stored)
    });
    if let Some(foreign) = foreign_brokers(scope) {
        foreign.add_to_route(&header.topic, &mut route);
    }
    if route.broker_datas.is_empty() {
        return Err(match found {
            TopicLookup::Taken => scope.shared.name_taken(&header.topic).into(),
            TopicLookup::Topic(..) | TopicLookup::Absent => no_route(&header.topic).into(),
        });
    }
    route.order_topic_conf = tools::order_of(&header.topic, scope);
    send_route(request.responder, request.command, &route, scope.cx);
    Ok(())
}

/// One of the topics with the names of the cluster and its brokers, in a team's virtual host. They exist only in the
/// listener's, but tools and the senders of replies find the brokers by their routes.
pub fn configured_topic(name: &str, scope: &RocketmqScope<'_, '_>) -> Option<AddressSpec> {
    if !scope.is_of_team() || scope.cx.names.address(name).is_some() {
        return None;
    }
    let settings = &scope.shared.settings;
    let mut all = configured_topics(&settings.cluster, settings.broker_names()).into_iter();
    all.find(|spec| *spec.name == *name)
}

/// Foreign brokers know no virtual hosts, so they belong to the listener's.
fn foreign_brokers<'s>(scope: &'s RocketmqScope<'_, '_>) -> Option<&'s ForeignBrokers> {
    (!scope.is_of_team()).then_some(&scope.shared.registry.brokers)
}

/// Request 105 with missing or wrong credentials, or without any right for the topic.
/// Apache's NameServer requires none, and
/// clients report a missing route as a missing topic. So the client gets a route to the broker,
/// which then refuses its requests with the real reason. This route is the same for all topics
/// and reveals nothing about them.
pub fn route_to_refusal(
    responder: Responder,
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let partitions = topic::plain(1, topic::READ | topic::WRITE);
    let is_first = |group| group == BrokerGroup::FIRST;
    let route = route(scope.caller, scope.shared, |group| {
        is_first(group).then_some(Cow::Borrowed(&partitions))
    });
    send_route(responder, command, &route, scope.cx);
}

/// A route over the broker groups that have queues.
fn route<'p>(
    caller: &RocketmqCaller,
    shared: &RocketmqCoordinator,
    queues_of: impl Fn(BrokerGroup) -> Option<Cow<'p, PartitionsSpec>>,
) -> TopicRouteData {
    let mut route = TopicRouteData::default();
    for RoutedGroup { group, data } in shared
        .groups
        .routed(caller.identity.peer(), &shared.settings)
    {
        let Some(partitions) = queues_of(group) else {
            continue;
        };
        route.queue_datas.push(QueueData {
            broker_name: data.broker_name.clone(),
            perm: shared
                .tools
                .routed_permissions(group, partitions.permissions) as i32,
            read_queue_nums: partitions.read as i32,
            topic_sys_flag: TopicExtras::of(&partitions).sys_flag,
            write_queue_nums: partitions.write as i32,
        });
        route.broker_datas.push(data);
    }
    route
}

/// Request 106: the brokers of the cluster.
pub fn cluster_info(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let shared = &*scope.shared;
    let mut info = ClusterInfo::default();
    for RoutedGroup { data, .. } in shared
        .groups
        .routed(scope.caller.identity.peer(), &shared.settings)
    {
        let brokers = info.cluster_addr_table.entry(data.cluster.clone());
        brokers.or_default().push(data.broker_name.clone());
        info.broker_addr_table
            .insert(data.broker_name.clone(), data);
    }
    if let Some(foreign) = foreign_brokers(scope) {
        foreign.add_to_clusters(&mut info);
    }
    request.answer(&info, scope)
}

/// Requests 206 and 224: all topics.
pub fn topic_list(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let cluster = match request.code {
        RequestCode::GetTopicsByCluster => Some(Cluster::parse(&request.command.ext)?.cluster),
        _ => None,
    };
    let (cluster, settings) = (cluster.as_deref(), &scope.shared.settings);
    let is_ours =
        !settings.rocketmq.name_server_only && cluster.is_none_or(|it| *it == *settings.cluster);
    let topics = topic::all(scope.cx.names)
        .filter(|(it, _)| is_ours && scope.caller.sees_topic(&it.spec.name, scope.cx));
    let mut topic_list = topics
        .map(|(address, _)| address.spec.name.to_string())
        .collect();
    if let Some(foreign) = foreign_brokers(scope) {
        foreign.add_topics(cluster, &mut topic_list);
    }
    let body = TopicList {
        broker_addr: None,
        topic_list,
    };
    request.answer(&body, scope)
}

/// Requests 304 and 305: system topics, which tools hide.
pub fn system_topics(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let of_broker = request.code == RequestCode::GetSystemTopicListFromBroker;
    let mut topic_list: Vec<String> = topic::all(scope.cx.names)
        .filter(|(_, partitions)| of_broker && partitions.system)
        .map(|(address, _)| address.spec.name.to_string())
        .collect();
    let has_broker = !scope.shared.settings.rocketmq.name_server_only;
    if !of_broker && has_broker {
        topic_list.push(scope.shared.settings.cluster.to_string());
        topic_list.extend(scope.shared.settings.broker_names().map(str::to_owned));
    }
    let foreign = &scope.shared.registry.brokers;
    if !of_broker && !scope.is_of_team() {
        foreign.add_names(&mut topic_list);
    }
    let host = scope.caller.host;
    let own = match scope.shared.groups.name_for(scope.caller.identity.peer()) {
        Some(name) => format!("{name}:{}", host.port()),
        None => host.to_string(),
    };
    let broker_addr = match has_broker {
        true => (!of_broker).then_some(own),
        false => foreign.any_address(),
    };
    let body = TopicList {
        broker_addr,
        topic_list,
    };
    request.answer(&body, scope)
}

fn send_route(
    responder: Responder,
    command: &CommandRef<'_>,
    route: &TopicRouteData,
    cx: &mut Context<'_>,
) {
    let body = if command.accepts_standard_json_only() {
        to_standard_vec(route)
    } else {
        to_vec(route)
    };
    responder.body(&body, cx);
}

fn no_route(topic: &str) -> RocketmqError {
    let remark = format!("No topic route info in name server for the topic: {topic}");
    RocketmqError::new(ResponseCode::TopicNotExist, remark)
}
