//! The routes of RabbitMQ's plugin for the management of streams. A user without the tag `monitoring` sees only its
//! own clients.

use std::collections::BTreeMap;

use api::rabbitmq::RabbitConnection;
use api::request::ChangeRequest;
use api::schema::RowList;
use api::streams::{
    RabbitStreamTracking, ShownStream, StreamAction, StreamChange, StreamClientFields,
    StreamConsumerRow, StreamPublisherRow, SuperStreamPartitions, TrackingType,
};
use control::queries::ConnectionDetails;
use control::streams::clients::{self, StreamClientFilter, StreamClientRows};
use gateway::frontend::Protocol;
use serde_json::Value;

use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::{connections, list};

fn is_of_streams(connection: &ConnectionDetails) -> bool {
    connection.peer.protocol == Protocol::Stream
}

pub(super) fn list_connections(request: &ApiRequest) -> ApiResult<RowList<RabbitConnection>> {
    let found = connections::visible(request)?;
    let found = found.iter().filter(|it| is_of_streams(it));
    list::reply_rows(
        request,
        found.map(|it| connections::row(request, it)).collect(),
    )
}

fn find_connection(request: &ApiRequest) -> Result<ConnectionDetails, ApiError> {
    let found = Some(connections::find(request)?).filter(is_of_streams);
    found.ok_or_else(ApiError::no_object)
}

pub(super) fn connection(request: &ApiRequest) -> ApiResult<RabbitConnection> {
    list::reply_one(
        request,
        connections::row(request, &find_connection(request)?),
    )
}

pub(super) fn close(request: &ApiRequest) -> ApiResult {
    connections::close_all(request, &[find_connection(request)?])
}

/// Tells whether the user may see a publisher or consumer, and removes what only `rabbitmqctl` shows.
fn preparation(request: &ApiRequest) -> Result<impl Fn(&mut StreamClientFields) -> bool, ApiError> {
    let mut own = None;
    if !request.user.is_monitoring() {
        let found = connections::visible(request)?.into_iter();
        let names = found.map(|it| control::rabbitmq::objects::connection_name(&it.peer));
        own = Some(std::collections::BTreeSet::from_iter(names));
    }
    Ok(move |place: &mut StreamClientFields| {
        place.connection_pid = None;
        (own.as_ref()).is_none_or(|own| own.contains(&place.connection_details.name))
    })
}

/// Those of what the path names.
fn clients(request: &ApiRequest) -> Result<StreamClientRows, ApiError> {
    let scope = || request.scope().ok_or_else(ApiError::no_object);
    let filter = match ["connection", "queue", "vhost"].map(|part| request.head.path(part)) {
        [Some(_), ..] => StreamClientFilter::Connection(find_connection(request)?.session),
        [_, Some(name), _] => {
            StreamClientFilter::Stream(scope()?.queue(name).ok_or_else(ApiError::no_object)?.id)
        }
        [.., Some(_)] => StreamClientFilter::Vhost(scope()?.namespace()),
        [None, None, None] => StreamClientFilter::All,
    };
    Ok(clients::find(&request.handle, &request.topology, filter)?)
}

pub(super) fn publishers(request: &ApiRequest) -> ApiResult<RowList<StreamPublisherRow>> {
    let prepare = preparation(request)?;
    let mut rows = clients(request)?.publishers;
    rows.retain_mut(|row| prepare(&mut row.place));
    list::reply_rows(request, rows)
}

pub(super) fn consumers(request: &ApiRequest) -> ApiResult<RowList<StreamConsumerRow>> {
    let prepare = preparation(request)?;
    let mut rows = clients(request)?.consumers;
    rows.retain_mut(|row| prepare(&mut row.place));
    list::reply_rows(request, rows)
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<ShownStream> {
    let [vhost, name] = ["vhost", "queue"].map(|part| request.path(part).to_owned());
    let prepare = preparation(request)?;
    let mut shown = request.ask(&api::streams::show_stream(vhost, name))?.result;
    shown.publishers.retain_mut(|row| prepare(&mut row.place));
    shown.consumers.retain_mut(|row| prepare(&mut row.place));
    list::reply_one(request, shown)
}

pub(super) fn tracking(request: &ApiRequest) -> ApiResult<RabbitStreamTracking> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let wanted = request.query("type");
    let mut found = RabbitStreamTracking {
        offsets: (wanted != Some("writer")).then(BTreeMap::new),
        writers: (wanted != Some("offset")).then(BTreeMap::new),
    };
    let as_user = request.control().handle;
    control::streams::each_tracked(&as_user, scope, request.path("queue"), &mut |row| {
        let values = match row.r#type {
            TrackingType::Offset => &mut found.offsets,
            TrackingType::Writer => &mut found.writers,
        };
        if let Some(values) = values {
            values.insert(row.name, row.value);
        }
    })?;
    list::reply_one(request, found)
}

pub(super) fn put_super_stream(request: &ApiRequest) -> ApiResult {
    // Every member has every stream, so `node` chooses nothing.
    let fields = request.fields(&[], &["partitions", "binding-keys", "arguments", "node"])?;
    let field = |name| fields.get(name).filter(|it| !it.is_null());
    let partitions = match (
        field("partitions").map(text),
        field("binding-keys").map(text),
    ) {
        (Some(count), None) => count
            .parse()
            .map(SuperStreamPartitions::Count)
            .map_err(|_| "The partitions must be a number"),
        (None, Some(keys)) => Ok(SuperStreamPartitions::BindingKeys(keys)),
        (None, None) => Err("Must specify partitions or binding keys"),
        (Some(_), Some(_)) => Err("Specify partitions or binding keys, not both"),
    };
    let arguments = match field("arguments") {
        None => BTreeMap::new(),
        Some(Value::Object(all)) => all
            .iter()
            .map(|(name, value)| (name.clone(), text(value)))
            .collect(),
        Some(_) => return Err(ApiError::bad_request("arguments must be an object")),
    };
    request.change(ChangeRequest::Stream(StreamChange {
        vhost: request.path("vhost").to_owned(),
        name: request.path("name").to_owned(),
        action: StreamAction::AddSuperStream {
            partitions: partitions.map_err(ApiError::bad_request)?,
            arguments,
        },
    }))?;
    Ok(ApiReply::done())
}

/// Forms send numbers as texts.
fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
