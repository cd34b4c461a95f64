//! Pauses and resumes queues and consumer groups.

use api::request::ChangeRequest;

use super::reply::{ApiReply, ApiResult};
use super::request::ApiRequest;

pub(super) fn queue<const PAUSED: bool>(request: &ApiRequest) -> ApiResult {
    request.change(ChangeRequest::PauseQueue {
        vhost: request.path("vhost").to_owned(),
        name: request.path("queue").to_owned(),
        paused: PAUSED,
    })?;
    Ok(ApiReply::done())
}

pub(super) fn group<const PAUSED: bool>(request: &ApiRequest) -> ApiResult {
    request.change(ChangeRequest::PauseGroup {
        vhost: request.path("vhost").to_owned(),
        name: request.path("name").to_owned(),
        paused: PAUSED,
    })?;
    Ok(ApiReply::done())
}
