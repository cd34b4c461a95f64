//! Bridges of all kinds, with Troika's states and reasons. Their definitions are set as parameters.

use api::bridge::{BridgeAction, BridgeKind, BridgeRow};
use api::schema::RowList;
use broker::topology::TopologyScope;
use control::bridges::status;

use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// Those of the virtual host in the path, or of all, as far as the user may enter them.
pub(super) fn visible(request: &ApiRequest) -> Result<Vec<BridgeRow>, ApiError> {
    let wanted = request.head.path("vhost");
    if wanted.is_some() && request.scope().is_none() {
        return Err(ApiError::no_object());
    }
    let mut scopes = request.scopes_of(request.user.is_administrator());
    let is_wanted = |scope: &TopologyScope<'_>| {
        wanted.is_none_or(|wanted| wanted == request.vhost_name(*scope))
    };
    scopes.retain(is_wanted);
    Ok(status::rows(&request.handle, &request.topology, scopes)?)
}

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<BridgeRow>> {
    list::reply_rows(request, visible(request)?)
}

fn kind(request: &ApiRequest) -> Result<BridgeKind, ApiError> {
    BridgeKind::from_name(request.path("kind")).ok_or_else(ApiError::no_object)
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<BridgeRow> {
    let (kind, name) = (kind(request)?, request.path("name"));
    let mut rows = visible(request)?.into_iter();
    let found = rows.find(|row| row.kind == kind && row.name == name);
    list::reply_one(request, found.ok_or_else(ApiError::no_object)?)
}

/// Of the bridge whose virtual host and name are in the path.
pub(super) fn change(request: &ApiRequest, kind: BridgeKind, action: BridgeAction) -> ApiResult {
    request.change(action.of(kind, request.path("vhost"), request.path("name")))?;
    Ok(ApiReply::done())
}

pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    let action = match request.is_set("force") {
        true => BridgeAction::ForceDelete,
        false => BridgeAction::Delete,
    };
    change(request, kind(request)?, action)
}

pub(super) fn act(request: &ApiRequest) -> ApiResult {
    let action = match request.path("action") {
        "pause" => BridgeAction::Pause,
        "resume" => BridgeAction::Resume,
        "restart" => BridgeAction::Restart(None),
        "skip" => BridgeAction::Skip,
        _ => return Err(ApiError::no_object()),
    };
    change(request, kind(request)?, action)
}
