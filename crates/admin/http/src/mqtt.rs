//! MQTT's sessions, subscriptions and retained messages, with the fields of `troika mqtt`. The operations check the
//! user's rights.

use api::answer::MessageRow;
use api::mqtt::{
    DeletedMqttObject, MqttDeletion, MqttSessionRow, MqttSubscriptionRow, RetainedRow,
    ShownMqttSession,
};
use api::request::ChangeRequest;
use api::schema::RowList;
use control::mqtt::{retained, sessions};
use serde::Serialize;

use super::list::{self, Listed};
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

pub(super) fn list_sessions(request: &ApiRequest) -> ApiResult<RowList<MqttSessionRow>> {
    if let Some(reply) = list::reply_plain_page(request, sessions::page)? {
        return Ok(reply);
    }
    let found = request.scopes()?.into_iter().flat_map(sessions::all);
    let rows = |slice: &[&sessions::ListedMqttSession<'_>]| -> Result<_, ApiError> {
        Ok(sessions::rows(&request.handle, slice)?)
    };
    let listed = Listed {
        objects: found.collect(),
        names: |it| [it.vhost, it.client_id],
        rows: &rows,
        sort_rows: None,
    };
    list::reply(request, listed)
}

/// The parameter `name` is compared with the filter.
pub(super) fn list_subscriptions(request: &ApiRequest) -> ApiResult<RowList<MqttSubscriptionRow>> {
    if let Some(reply) = list::reply_plain_page(request, sessions::subscription_page)? {
        return Ok(reply);
    }
    let mut rows = Vec::new();
    for scope in request.scopes()? {
        rows.extend(sessions::subscriptions(&request.handle, scope)?);
    }
    reply_page(request, rows, |it| [&it.vhost, &it.filter])
}

pub(super) fn list_retained(request: &ApiRequest) -> ApiResult<RowList<RetainedRow>> {
    if let Some(reply) = list::reply_plain_page(request, retained::page)? {
        return Ok(reply);
    }
    let (as_user, mut rows) = (request.control().handle, Vec::new());
    for scope in request.scopes()? {
        rows.extend(retained::rows(&as_user, scope)?);
    }
    reply_page(request, rows, |it| [&it.vhost, &it.topic])
}

/// Encodes only the rows of the page.
fn reply_page<Row: Clone + Serialize>(
    request: &ApiRequest,
    objects: Vec<Row>,
    names: fn(&Row) -> [&str; 2],
) -> ApiResult<RowList<Row>> {
    let rows = |slice: &[&Row]| -> Result<Vec<Option<Row>>, ApiError> {
        Ok(slice.iter().map(|row| Some(Row::clone(row))).collect())
    };
    let listed = Listed {
        objects,
        names,
        rows: &rows,
        sort_rows: None,
    };
    list::reply(request, listed)
}

pub(super) fn session(request: &ApiRequest) -> ApiResult<ShownMqttSession> {
    let question = api::mqtt::show_session(vhost(request)?, request.path("client").to_owned());
    list::reply_one(request, request.ask(&question)?.result)
}

pub(super) fn retained_message(request: &ApiRequest) -> ApiResult<MessageRow> {
    let (topic, body_bytes_max) = (request.path("topic"), super::troika::body_limit(request)?);
    let question = api::mqtt::show_retained(vhost(request)?, topic.to_owned(), body_bytes_max);
    Ok(ApiReply::json(&request.ask(&question)?.result))
}

pub(super) fn delete_session(request: &ApiRequest) -> ApiResult {
    let client_id = request.path("client").to_owned();
    delete(request, DeletedMqttObject::Session { client_id })
}

pub(super) fn delete_subscription(request: &ApiRequest) -> ApiResult {
    let [client_id, filter] = ["client", "filter"].map(|part| request.path(part).to_owned());
    delete(
        request,
        DeletedMqttObject::Subscription { client_id, filter },
    )
}

pub(super) fn delete_retained(request: &ApiRequest) -> ApiResult {
    let filter = request.path("topic").to_owned();
    delete(request, DeletedMqttObject::Retained { filter })
}

fn delete(request: &ApiRequest, object: DeletedMqttObject) -> ApiResult {
    let vhost = vhost(request)?;
    request.change(ChangeRequest::DeleteMqtt(MqttDeletion { vhost, object }))?;
    Ok(ApiReply::done())
}

/// The one in the path, which must exist.
fn vhost(request: &ApiRequest) -> Result<String, ApiError> {
    request.scope().ok_or_else(ApiError::no_object)?;
    Ok(request.path("vhost").to_owned())
}
