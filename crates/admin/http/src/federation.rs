//! The routes of RabbitMQ's plugin for the management of federation.

use api::bridge::{BridgeAction, BridgeKind};
use api::rabbitmq::RabbitFederationLink;
use api::schema::RowList;

use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::{bridges, list};

fn links(request: &ApiRequest) -> Result<Vec<RabbitFederationLink>, ApiError> {
    let (node, rows) = (&request.node.identity().name, bridges::visible(request)?);
    let links = rows.iter().map(|it| RabbitFederationLink::all_of(it, node));
    Ok(links.flatten().collect())
}

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitFederationLink>> {
    list::reply_rows(request, links(request)?)
}

pub(super) fn list_down(request: &ApiRequest) -> ApiResult<RowList<RabbitFederationLink>> {
    let mut links = links(request)?;
    links.retain(RabbitFederationLink::is_down);
    list::reply_rows(request, links)
}

/// The leader runs all links, so the node in the path may be an earlier leader.
pub(super) fn restart(request: &ApiRequest) -> ApiResult {
    let mut links = links(request)?.into_iter();
    let link = links.find(|link| link.id == request.path("id"));
    let link = link.ok_or_else(ApiError::no_object)?;
    let action = BridgeAction::Restart(Some(link.id));
    request.change(action.of(BridgeKind::FederationUpstream, &link.vhost, &link.upstream))?;
    Ok(ApiReply::done())
}
