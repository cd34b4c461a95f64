//! The histories of queues, and their replays. A user needs the right to read the queue, and to write to the target.

use api::answer::FoundMessages;
use api::field;
use api::message_request::PeekRequest;
use api::replay::{self, ReplayChange, ReplayPreview, ReplayRequest, ReplayRow, ShownHistory};
use broker::topology::Action;
use declarations::resource::Resource;

use super::body::JsonBody;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::troika::{found_reply, limits, require, selection};

/// The virtual host and the queue in the path.
fn readable(request: &ApiRequest) -> Result<(String, String), ApiError> {
    let name = request.path("name");
    require(request, Action::Read, Resource::Queue(name))?;
    Ok((request.path("vhost").to_owned(), name.to_owned()))
}

pub(super) fn history(request: &ApiRequest) -> ApiResult<ShownHistory> {
    let (vhost, name) = readable(request)?;
    let shown = request.ask(&replay::show(vhost, name))?;
    Ok(ApiReply::json(&shown.result))
}

pub(super) fn peek(request: &ApiRequest) -> ApiResult<FoundMessages> {
    let (vhost, name) = readable(request)?;
    let (limit, body_bytes_max) = limits(request)?;
    let found = request.ask(&replay::peek(PeekRequest {
        range: None,
        vhost,
        name,
        selection: selection(request)?,
        limit,
        body_bytes_max,
    }))?;
    Ok(found_reply(found))
}

fn replay_request(
    request: &ApiRequest,
    body: JsonBody<ReplayRequest>,
) -> Result<ReplayRequest, ApiError> {
    readable(request)?;
    let path = [
        (field!(ReplayRequest, vhost), "vhost"),
        (field!(ReplayRequest, queue), "name"),
    ];
    let replay = body.read_with_path(request, &path)?;
    let target = Resource::Queue(replay.to.as_deref().unwrap_or(&replay.queue));
    require(request, Action::Write, Resource::Address(""))
        .or_else(|_| require(request, Action::Write, target))?;
    Ok(replay)
}

pub(super) fn preview(
    request: &ApiRequest,
    body: JsonBody<ReplayRequest>,
) -> ApiResult<ReplayPreview> {
    let counted = request.ask(&replay::preview(replay_request(request, body)?))?;
    Ok(ApiReply::json(&counted.result))
}

pub(super) fn start(request: &ApiRequest, body: JsonBody<ReplayRequest>) -> ApiResult<ReplayRow> {
    change(request, ReplayChange::Start(replay_request(request, body)?))
}

pub(super) fn list(request: &ApiRequest) -> ApiResult<Vec<ReplayRow>> {
    let mut rows = Vec::new();
    for scope in request.scopes()? {
        let vhost = request.vhost_name(scope).to_owned();
        rows.extend(request.ask(&replay::replays(Some(vhost), None))?.rows);
    }
    Ok(ApiReply::json(&rows))
}

/// The virtual host and the number in the path.
fn numbered(request: &ApiRequest) -> Result<(Option<String>, u64), ApiError> {
    request.scope().ok_or_else(ApiError::no_object)?;
    let number = request.path("number").parse();
    let number = number.map_err(|_| ApiError::no_object())?;
    Ok((Some(request.path("vhost").to_owned()), number))
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<ReplayRow> {
    let (vhost, number) = numbered(request)?;
    let mut found = request.ask(&replay::replays(vhost, Some(number)))?;
    let row = found.rows.pop().ok_or_else(ApiError::no_object)?;
    Ok(ApiReply::json(&row))
}

pub(super) fn cancel(request: &ApiRequest) -> ApiResult<ReplayRow> {
    let (vhost, number) = numbered(request)?;
    change(request, ReplayChange::Cancel { vhost, number })
}

fn change(request: &ApiRequest, change: ReplayChange) -> ApiResult<ReplayRow> {
    let changed = request.ask(&replay::change(change))?;
    Ok(ApiReply::json(&changed.result))
}
