//! RocketMQ's and JMS' topics and RocketMQ's consumer groups. RabbitMQ has none, so the fields are
//! those of `troika list`. Who changes them needs the permissions that RocketMQ clients need.

use api::answer::{ChangeOutcome, GroupRow, RatedGroup, RatedTopic, TopicRow};
use api::bodies::{GroupFields, TopicFields};
use api::field;
use api::missing::ObjectKind;
use api::object_request::{GroupReset, TopicDeclaration};
use api::question::{self, ListedRow};
use api::request::{ChangeRequest, ListRequest};
use api::schema::RowList;
use broker::topology::Action;
use control::error::ControlError;
use declarations::resource::Resource;

use super::body::JsonBody;
use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::statistics::RequestedSamples;
use super::troika::require;

pub(super) fn topics(request: &ApiRequest) -> ApiResult<RowList<TopicRow>> {
    list::reply_rows(request, topic_rows(request)?)
}

pub(super) fn groups(request: &ApiRequest) -> ApiResult<RowList<GroupRow>> {
    list::reply_rows(request, group_rows(request)?)
}

pub(super) fn topic_rows(request: &ApiRequest) -> Result<Vec<TopicRow>, ApiError> {
    rows(request, |row: &mut TopicRow| &mut row.vhost)
}

pub(super) fn group_rows(request: &ApiRequest) -> Result<Vec<GroupRow>, ApiError> {
    rows(request, |row: &mut GroupRow| &mut row.vhost)
}

/// Those of the virtual hosts that the user asks for.
fn rows<Row: ListedRow>(
    request: &ApiRequest,
    vhost_of: fn(&mut Row) -> &mut Option<String>,
) -> Result<Vec<Row>, ApiError> {
    let mut rows = Vec::new();
    for scope in request.scopes()? {
        let vhost = request.vhost_name(scope);
        let listed = question::list(ListRequest {
            vhost: Some(vhost.to_owned()),
            ..ListRequest::all(Row::OBJECTS)
        });
        for mut row in request.ask(&listed)?.rows {
            *vhost_of(&mut row) = Some(vhost.to_owned());
            rows.push(row);
        }
    }
    Ok(rows)
}

pub(super) fn topic(request: &ApiRequest) -> ApiResult<RatedTopic> {
    let (vhost, name) = names(request)?;
    let shown = request.ask(&question::show_topic(vhost, name))?.result;
    let mut rated = RatedTopic {
        shown,
        published_details: None,
        queue_totals: None,
        message_stats: None,
        flow: None,
    };
    if let Some(scope) = request
        .scope()
        .filter(|_| rated.shown.topic.queues.is_none())
    {
        let (statistics, requested) = (&request.node.statistics, RequestedSamples::of(request)?);
        let queues = rated
            .shown
            .subscribers
            .iter()
            .filter_map(|one| scope.queue(&one.queue));
        let queues = Vec::from_iter(queues.map(|queue| queue.id));
        let (mut totals, mut messages) = statistics.queue_sums(queues.iter().copied());
        statistics.add_total_samples(&queues, &requested, &mut totals, &mut messages);
        (rated.queue_totals, rated.message_stats) = (Some(totals), Some(messages));
        rated.shown.topic.published +=
            statistics.topic_carried(scope.namespace(), request.path("name"));
        rated.published_details =
            statistics.topic_details(scope.namespace(), request.path("name"), &requested);
    }
    let address = request
        .scope()
        .and_then(|scope| scope.address(request.path("name")));
    if let Some(address) = address.filter(|_| rated.shown.topic.queues.is_some()) {
        let (flows, topic) = (&request.node.statistics.flows, &mut rated.shown.topic);
        let [messages, bytes] = flows.carried(address.id);
        topic.published += messages;
        topic.published_bytes = topic.published_bytes.map(|own| own + bytes);
        rated.flow = Some(flows.of_topic(address.id, &RequestedSamples::of(request)?));
    }
    list::reply_one(request, rated)
}

pub(super) fn put_topic(request: &ApiRequest, body: JsonBody<TopicFields>) -> ApiResult {
    let name = request.path("name");
    require(request, Action::Configure, Resource::Address(name))?;
    let fields = body.read(request)?;
    let is_new = request
        .scope()
        .is_none_or(|scope| scope.address(name).is_none());
    request.change(ChangeRequest::DeclareTopic(TopicDeclaration {
        vhost: request.path("vhost").to_owned(),
        name: name.to_owned(),
        queues: fields.queues,
        hide_messages: fields.hide_messages,
    }))?;
    Ok(ApiReply::put(is_new))
}

pub(super) fn delete_topic(request: &ApiRequest) -> ApiResult {
    require(
        request,
        Action::Configure,
        Resource::Address(request.path("name")),
    )?;
    let deletion = question::change(ChangeRequest::DeleteTopic {
        vhost: request.path("vhost").to_owned(),
        name: request.path("name").to_owned(),
        if_unused: request.has_condition("if-unused")?,
    });
    match request.control().ask(&deletion) {
        Ok(_) => Ok(ApiReply::done()),
        // This route has the status 400 for a missing topic.
        Err(ControlError::Missing(missing)) if missing.kind == ObjectKind::Topic => {
            Err(ApiError::bad_request(missing.text))
        }
        Err(error) => Err(error.into()),
    }
}

pub(super) fn put_group(request: &ApiRequest, body: JsonBody<GroupFields>) -> ApiResult {
    let name = request.path("name");
    require(request, Action::Configure, Resource::Group(name))?;
    let GroupFields { retries } = body.read(request)?;
    let is_new = request
        .scope()
        .is_none_or(|scope| scope.group(name).is_none());
    request.change(ChangeRequest::DeclareGroup {
        vhost: request.path("vhost").to_owned(),
        name: name.to_owned(),
        retries,
        ordered: None,
    })?;
    Ok(ApiReply::put(is_new))
}

pub(super) fn delete_group(request: &ApiRequest) -> ApiResult {
    require(
        request,
        Action::Configure,
        Resource::Group(request.path("name")),
    )?;
    request.change(ChangeRequest::DeleteGroup {
        vhost: request.path("vhost").to_owned(),
        name: request.path("name").to_owned(),
        if_unused: request.has_condition("if-unused")?,
    })?;
    Ok(ApiReply::done())
}

/// Sets from where a group reads a topic on.
pub(super) fn reset_group(
    request: &ApiRequest,
    body: JsonBody<GroupReset>,
) -> ApiResult<ChangeOutcome> {
    let reset = body.read_with_path(
        request,
        &[
            (field!(GroupReset, vhost), "vhost"),
            (field!(GroupReset, group), "name"),
        ],
    )?;
    require(request, Action::Read, Resource::Group(&reset.group))?;
    require(request, Action::Read, Resource::Address(&reset.topic))?;
    Ok(ApiReply::json(
        &request.change(ChangeRequest::ResetGroup(reset))?,
    ))
}

pub(super) fn group(request: &ApiRequest) -> ApiResult<RatedGroup> {
    let (vhost, name) = names(request)?;
    let stored = request.scope().and_then(|scope| scope.group(&name));
    let requested = RequestedSamples::of(request)?;
    let flow = stored.map(|group| request.node.statistics.flows.of_group(group.id, &requested));
    let shown = request.ask(&question::show_group(vhost, name))?.result;
    list::reply_one(request, RatedGroup { shown, flow })
}

/// The virtual host in the path, which must exist, and the name of the object.
fn names(request: &ApiRequest) -> Result<(String, String), ApiError> {
    request.scope().ok_or_else(ApiError::no_object)?;
    Ok((
        request.path("vhost").to_owned(),
        request.path("name").to_owned(),
    ))
}
