//! The timelines of messages.

use api::question;
use api::timeline::{FoundTimelines, StoredMessageId, TimelineClient, TimelineRequest};

use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::troika::number;

/// Timelines in one answer, unless the request says otherwise.
const TIMELINES: usize = 10;

pub(super) fn find(request: &ApiRequest) -> ApiResult<FoundTimelines> {
    let query = |name| request.query(name).map(str::to_owned);
    let stored = match (query("vhost"), query("queue"), query("row")) {
        (_, _, None) => None,
        (Some(vhost), Some(name), Some(id)) => Some(StoredMessageId { vhost, name, id }),
        _ => return Err(ApiError::bad_request("row needs vhost and queue")),
    };
    let found = request.ask(&question::timelines(TimelineRequest {
        searches_stored: stored.is_none(),
        id: query("id"),
        vhost: query("vhost"),
        queue: query("queue"),
        stored: Vec::from_iter(stored),
        limit: number(request, "limit", TIMELINES)?,
    }))?;
    let mut found = found.result;
    if !request.user.is_monitoring() {
        let steps = found.timelines.iter_mut().flat_map(|it| &mut it.steps);
        let clients = steps.filter_map(|step| step.client.as_mut());
        let own = control::tables::label(request.user.identity.id());
        for client in clients.filter(|it| it.user.as_ref() != Some(&own)) {
            *client = TimelineClient {
                protocol: client.protocol.take(),
                ..TimelineClient::default()
            };
        }
        found.gaps.iter_mut().for_each(|gap| gap.node = None);
    }
    Ok(ApiReply::json(&found))
}
