//! The routes of RabbitMQ's plugin for the management of shovels.

use api::bridge::{BridgeAction, BridgeKind};
use api::rabbitmq::{RabbitShovel, RabbitVhostParameter};
use api::schema::RowList;

use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::{bridges, limits, list};

const SHOVEL: BridgeKind = BridgeKind::Shovel;

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitShovel>> {
    let (node, rows) = (&request.node.identity().name, bridges::visible(request)?);
    let rows = rows.iter().filter_map(|row| RabbitShovel::of(row, node));
    list::reply_rows(request, rows.collect())
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<RabbitVhostParameter> {
    list::reply_one(request, limits::find_parameter(request, SHOVEL.name())?)
}

/// As in RabbitMQ, deleting one that does not exist succeeds.
pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    match scope.component_parameter(SHOVEL.name(), request.path("name")) {
        Some(_) => bridges::change(request, SHOVEL, BridgeAction::Delete),
        None => Ok(ApiReply::done()),
    }
}

pub(super) fn restart(request: &ApiRequest) -> ApiResult {
    bridges::change(request, SHOVEL, BridgeAction::Restart(None))
}
