//! Global parameters, and the name of the cluster, which is one of them.

use api::rabbitmq::{RabbitClusterName, RabbitParameter};
use api::request::{ChangeRequest, ParameterValue};
use api::schema::RowList;
use control::rabbitmq::parameters;
use declarations::rabbitmq::parameter::CLUSTER_NAME;
use serde_json::Value;

use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitParameter>> {
    list::reply_rows(request, rows(request)?)
}

fn rows(request: &ApiRequest) -> Result<Vec<RabbitParameter>, ApiError> {
    let control = &request.node.control;
    Ok(control
        .default_parameters
        .with_stored(&control.handle, &request.topology)?)
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<RabbitParameter> {
    let mut rows = rows(request)?.into_iter();
    let row = rows.find(|row| row.name == request.path("name"));
    list::reply_one(request, row.ok_or_else(ApiError::no_object)?)
}

pub(super) fn put(request: &ApiRequest) -> ApiResult {
    let value = request.fields(&["value"], &[])?["value"].take();
    set(request, request.path("name"), value)
}

pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    let name = request.path("name").to_owned();
    request.change(ChangeRequest::DeleteParameter { name })?;
    Ok(ApiReply::done())
}

pub(super) fn cluster_name(request: &ApiRequest) -> ApiResult<RabbitClusterName> {
    let name = parameters::cluster_name(&request.topology);
    Ok(ApiReply::json(&RabbitClusterName { name }))
}

pub(super) fn put_cluster_name(request: &ApiRequest) -> ApiResult {
    let name = request.fields(&["name"], &[])?["name"].take();
    set(request, CLUSTER_NAME, name)?;
    Ok(ApiReply::done())
}

fn set(request: &ApiRequest, name: &str, value: Value) -> ApiResult {
    let is_new = request.topology.parameter(name).is_none();
    let name = name.to_owned();
    request.change(ChangeRequest::SetParameter {
        name,
        value: ParameterValue(value),
    })?;
    Ok(ApiReply::put(is_new))
}
