//! Connections, channels and consumers. A user without the tag `monitoring` sees only its own.

use std::collections::BTreeMap;

use api::answer::ConsumerRow;
use api::rabbitmq::{
    RabbitChannel, RabbitChannelDetails, RabbitConnection, RabbitConsumer, RabbitSession,
    RabbitUserConnection,
};
use api::request::{ChangeRequest, ListRequest, ListedObjects};
use api::schema::RowList;
use broker::topology::Queue;
use control::lists;
use control::lists::{attached_consumers, connections};
use control::queries::ConnectionDetails;
use control::rabbitmq::clients::ConsumerFacts;
use control::rabbitmq::{clients, objects, pid};
use control::sessions::{rabbit_session, session_reports};
use gateway::frontend::Protocol;
use gateway::report::ConsumerReport;

use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// Why a client is disconnected, unless the request says.
const DEFAULT_REASON: &str = "Closed via management plugin";

/// Those that the user may see, in the virtual host of the path if there is one.
pub(super) fn visible(request: &ApiRequest) -> Result<Vec<ConnectionDetails>, ApiError> {
    let vhost = request.head.path("vhost");
    if vhost.is_some() && request.scope().is_none() {
        return Err(ApiError::no_object());
    }
    let wanted = ListRequest {
        vhost: vhost.map(str::to_owned),
        ..ListRequest::all(ListedObjects::Connections)
    };
    let mut found = connections(&request.handle, &wanted, &request.topology)?;
    found.retain(|connection| may_see(request, connection));
    Ok(found)
}

/// What the user may see.
pub(super) struct ClientTotals {
    pub connections: usize,
    pub channels: usize,
    pub consumers: usize,
    pub group_members: usize,
}

pub(super) fn totals(request: &ApiRequest) -> Result<ClientTotals, ApiError> {
    let found = visible(request)?;
    Ok(ClientTotals {
        connections: found.len(),
        channels: found.iter().map(|one| one.report.channels.len()).sum(),
        consumers: found.iter().map(|one| one.report.consumers).sum(),
        group_members: member_rows(request, &found)?.len(),
    })
}

/// These connections as members of RocketMQ's groups.
fn member_rows(
    request: &ApiRequest,
    connections: &[ConnectionDetails],
) -> Result<Vec<ConsumerRow>, ApiError> {
    let own = connections
        .iter()
        .filter(|it| it.peer.protocol == Protocol::Rocketmq);
    let by_session = BTreeMap::from_iter(own.map(|one| (one.session, one)));
    if by_session.is_empty() {
        return Ok(Vec::new());
    }
    let mut rows = Vec::new();
    for group in lists::connected_groups_in(&request.handle, None)? {
        for member in &group.members {
            let connection = by_session.get(&member.session);
            let connection = connection.filter(|one| one.namespace == Some(group.namespace));
            rows.extend(connection.map(|one| control::rows::member(one, member, &group)));
        }
    }
    Ok(rows)
}

pub(super) fn members_of(request: &ApiRequest) -> ApiResult<RowList<ConsumerRow>> {
    list::reply_rows(request, member_rows(request, &[find(request)?])?)
}

fn may_see(request: &ApiRequest, connection: &ConnectionDetails) -> bool {
    request.user.is_monitoring() || is_own(request, connection)
}

fn is_own(request: &ApiRequest, connection: &ConnectionDetails) -> bool {
    connection.owner.as_ref() == Some(request.user.identity.id())
}

pub(super) fn row(request: &ApiRequest, connection: &ConnectionDetails) -> RabbitConnection {
    let node = &request.node;
    let mut row = clients::connection(connection, &request.topology, node.identity());
    (row.pid, row.typed_client_properties) = (None, None);
    node.statistics.add_connection_rates(connection, &mut row);
    row
}

/// With the parameter `client`, only connections whose client, user, address, virtual host or protocol contains this
/// text. `sort=client` sorts them by the names of their clients.
pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitConnection>> {
    reply_matching(request, visible(request)?)
}

/// The MQTT clients that are in no list of sessions: they have neither an expiry nor a subscription.
pub(super) fn mqtt_publishers(request: &ApiRequest) -> ApiResult<RowList<RabbitConnection>> {
    let mut found = visible(request)?;
    found.retain(|it| {
        it.mqtt
            .as_ref()
            .is_some_and(|client| client.queue.is_none())
    });
    reply_matching(request, found)
}

fn reply_matching(
    request: &ApiRequest,
    mut found: Vec<ConnectionDetails>,
) -> ApiResult<RowList<RabbitConnection>> {
    if let Some(wanted) = request.query("client").map(str::to_lowercase) {
        found.retain(|connection| {
            let (address, protocol) = (
                objects::connection_name(&connection.peer),
                clients::protocol(connection),
            );
            let vhost = connection
                .namespace
                .map(|id| request.topology.namespace_name(id));
            let names: [&str; 7] = [
                &clients::given_name(connection),
                &connection.client,
                &connection.user,
                &address,
                vhost.unwrap_or_default(),
                &protocol,
                // The console shows `MQTT 3.1.1`.
                &protocol.replace('-', "."),
            ];
            names
                .iter()
                .any(|name| name.to_lowercase().contains(&wanted))
        });
    }
    // No field of a row has this name, so the rows keep the order of the connections.
    if request.query("sort") == Some("client") {
        found.sort_by_cached_key(|it| clients::given_name(it).to_lowercase());
    } else {
        found.sort_by_cached_key(|it| names(request, it));
    }
    list::reply_each(request, &found, |one| row(request, one), &[])
}

/// The virtual host and the name in the row of a connection, by which lists are sorted.
fn names<'r>(request: &'r ApiRequest, connection: &ConnectionDetails) -> (Option<&'r str>, String) {
    let vhost = connection
        .namespace
        .map(|id| request.topology.namespace_name(id));
    (vhost, objects::connection_name(&connection.peer))
}

/// `None` if there is no connection with this name, or the user may not see it.
fn find_named(request: &ApiRequest, name: &str) -> Result<Option<ConnectionDetails>, ApiError> {
    let mut found = visible(request)?.into_iter();
    Ok(found.find(|one| objects::connection_name(&one.peer) == name))
}

/// The connection with the name in the path.
pub(super) fn find(request: &ApiRequest) -> Result<ConnectionDetails, ApiError> {
    find_named(request, request.path("connection"))?.ok_or_else(ApiError::no_object)
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<RabbitConnection> {
    list::reply_one(request, row(request, &find(request)?))
}

pub(super) fn close(request: &ApiRequest) -> ApiResult {
    close_all(request, &[find(request)?])
}

pub(super) fn close_all(request: &ApiRequest, connections: &[ConnectionDetails]) -> ApiResult {
    if !request.user.is_administrator() && !connections.iter().all(|it| is_own(request, it)) {
        return Err(ApiError::not_authorised(
            "User not authorised to access object",
        ));
    }
    let reason = request.head.headers.get("x-reason");
    let reason = reason.map(|text| String::from_utf8_lossy(text.as_bytes()));
    for connection in connections {
        let closed = request.change(ChangeRequest::CloseConnection {
            id: pid::connection(request.node.identity(), connection.session),
            reason: reason.as_deref().unwrap_or(DEFAULT_REASON).to_owned(),
        });
        // The client may have gone meanwhile.
        if let Err(error) = closed
            && error != ApiError::no_object()
        {
            return Err(error);
        }
    }
    Ok(ApiReply::done())
}

fn of_user(request: &ApiRequest) -> Result<Vec<ConnectionDetails>, ApiError> {
    let user = request.path("username");
    let mut found = visible(request)?;
    found.retain(|connection| *connection.user == *user);
    Ok(found)
}

pub(super) fn list_of_user(request: &ApiRequest) -> ApiResult<RowList<RabbitUserConnection>> {
    let found = of_user(request)?;
    let rows = found.iter().map(|connection| {
        let row = clients::connection(connection, &request.topology, request.node.identity());
        RabbitUserConnection {
            name: row.name,
            vhost: row.vhost,
            user: row.user,
            node: row.node,
        }
    });
    list::reply_rows(request, rows.collect())
}

pub(super) fn close_of_user(request: &ApiRequest) -> ApiResult {
    close_all(request, &of_user(request)?)
}

fn channel_row(request: &ApiRequest, connection: &ConnectionDetails, at: usize) -> RabbitChannel {
    let (node, channel) = (&request.node, &connection.report.channels[at]);
    let mut row = clients::channel(connection, channel, &request.topology, node.identity());
    (row.pid, row.connection) = (None, None);
    node.statistics.add_channel_rates(connection, &mut row);
    row
}

fn reply_channels(
    request: &ApiRequest,
    connections: &[ConnectionDetails],
) -> ApiResult<RowList<RabbitChannel>> {
    let channels = (connections.iter())
        .flat_map(|one| (0..one.report.channels.len()).map(move |at| (one, at)));
    let mut channels = Vec::from_iter(channels);
    channels.sort_by_cached_key(|(one, at)| {
        let (vhost, connection) = names(request, one);
        (
            vhost,
            format!("{connection} ({})", one.report.channels[*at].number),
        )
    });
    list::reply_each(
        request,
        &channels,
        |(one, at)| channel_row(request, one, *at),
        &[],
    )
}

pub(super) fn channels(request: &ApiRequest) -> ApiResult<RowList<RabbitChannel>> {
    reply_channels(request, &visible(request)?)
}

pub(super) fn channels_of(request: &ApiRequest) -> ApiResult<RowList<RabbitChannel>> {
    reply_channels(request, &[find(request)?])
}

/// RabbitMQ has sessions of AMQP 1.0 only.
pub(super) fn sessions_of(request: &ApiRequest) -> ApiResult<RowList<RabbitSession>> {
    let connection = find(request)?;
    if connection.report.container.is_none() {
        return Err(ApiError::bad_request("connection does not use AMQP 1.0"));
    }
    let sessions = session_reports(&request.handle, connection.session)?;
    let rows = sessions
        .iter()
        .map(|one| rabbit_session(one, &request.topology));
    list::reply_rows(request, rows.collect())
}

pub(super) fn channel(request: &ApiRequest) -> ApiResult<RabbitChannelDetails> {
    let name = request.path("channel");
    // Its number follows the name of the connection.
    let (connection, _) = name.rsplit_once(" (").ok_or_else(ApiError::no_object)?;
    let connection = find_named(request, connection)?.ok_or_else(ApiError::no_object)?;
    let mut rows =
        (0..connection.report.channels.len()).map(|at| channel_row(request, &connection, at));
    let row = rows.find(|row| row.name == name);
    let row = row.ok_or_else(ApiError::no_object)?;
    let mut consumers = consumer_rows_of(request, &connection)?;
    consumers.retain(|consumer| consumer.channel_details.name == name);
    let details = RabbitChannelDetails {
        channel: row,
        consumer_details: consumers,
        // RabbitMQ, too, has them only with detailed statistics.
        publishes: [],
        deliveries: [],
    };
    list::reply_one(request, details)
}

fn consumer_rows_of(
    request: &ApiRequest,
    connection: &ConnectionDetails,
) -> Result<Vec<RabbitConsumer>, ApiError> {
    let consumers = lists::consumers_of_session(&request.handle, connection.session)?;
    let found = with_queues(request, consumers.iter().map(|one| (connection, one)))?;
    let facts = ConsumerFacts::of(&request.handle, found.iter().map(|it| it.2))?;
    Ok(found
        .iter()
        .map(|it| consumer_row(request, &facts, it))
        .collect())
}

type ListedConsumer<'c> = (&'c ConnectionDetails, &'c ConsumerReport, &'c Queue);

fn consumer_row(
    request: &ApiRequest,
    facts: &ConsumerFacts,
    &(connection, consumer, queue): &ListedConsumer<'_>,
) -> RabbitConsumer {
    clients::consumer(
        connection,
        consumer,
        queue,
        facts,
        &request.topology,
        request.node.identity(),
    )
}

/// A consumer that reads several queues has a row for each that the user may see.
fn with_queues<'c>(
    request: &'c ApiRequest,
    consumers: impl Iterator<Item = (&'c ConnectionDetails, &'c ConsumerReport)>,
) -> Result<Vec<ListedConsumer<'c>>, ApiError> {
    let scopes = request.scopes()?;
    let mut found = Vec::new();
    for (connection, consumer) in consumers {
        let queues = consumer.queues.iter();
        for queue in queues.filter_map(|id| request.topology.queue_by_id(*id)) {
            let mut scopes = scopes.iter();
            if scopes.any(|scope| scope.namespace() == queue.spec.namespace) {
                found.push((connection, consumer, &**queue));
            }
        }
    }
    Ok(found)
}

fn reply_consumers<'c>(
    request: &'c ApiRequest,
    consumers: impl Iterator<Item = (&'c ConnectionDetails, &'c ConsumerReport)>,
) -> ApiResult<RowList<RabbitConsumer>> {
    let found = with_queues(request, consumers)?;
    let facts = ConsumerFacts::of(&request.handle, found.iter().map(|it| it.2))?;
    let row = |it| RabbitConsumer {
        channel_pid: None,
        typed_arguments: None,
        ..consumer_row(request, &facts, it)
    };
    list::reply_each(request, &found, row, &[])
}

/// Those of the queues that the user may see. With the parameter `connection`, only those of the connection with this
/// name.
pub(super) fn consumers(request: &ApiRequest) -> ApiResult<RowList<RabbitConsumer>> {
    let handle = &request.handle;
    if let Some(name) = request.query("connection") {
        let Some(connection) = find_named(request, name)? else {
            return list::reply_rows(request, Vec::new());
        };
        let consumers = lists::consumers_of_session(handle, connection.session)?;
        return reply_consumers(request, consumers.iter().map(|one| (&connection, one)));
    }
    let all = ListRequest::all(ListedObjects::Connections);
    let connections = connections(handle, &all, &request.topology)?;
    let by_session: BTreeMap<_, _> = connections.iter().map(|one| (one.session, one)).collect();
    let attached = attached_consumers(handle)?;
    let attached = attached.iter().filter_map(|(session, consumer)| {
        let connection = by_session.get(session)?;
        Some((*connection, consumer))
    });
    reply_consumers(request, attached)
}

pub(super) fn consumers_of(
    request: &ApiRequest,
    queue: &Queue,
) -> Result<Vec<RabbitConsumer>, ApiError> {
    let found = lists::consumers_of(&request.handle, queue.id)?;
    let (topology, node) = (&request.topology, request.node.identity());
    let facts = &ConsumerFacts::of(&request.handle, [queue])?;
    let rows = found.iter().flat_map(|(connection, consumers)| {
        let consumers = consumers.iter();
        consumers.map(move |one| clients::consumer(connection, one, queue, facts, topology, node))
    });
    Ok(rows.collect())
}
