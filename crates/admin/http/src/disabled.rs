//! The requests that `http.disabled` refuses, whoever makes them.

use api::request::{ChangeRequest, ControlRequest};
use config::{HttpConfig, HttpFeature};
use control::rabbitmq::parameters::OPERATOR_POLICY_COMPONENT;
use serde_json::Value;

use super::reply::ApiError;
use super::routes::{ApiOperation, ApiRoute};

pub(super) fn check_route(
    config: &HttpConfig,
    route: &ApiRoute,
    operation: &ApiOperation,
) -> Result<(), ApiError> {
    let feature = match route.path {
        "/openapi.json" => HttpFeature::ApiReference,
        _ if !operation.is_change => return Ok(()),
        path if path.starts_with("/operator-policies/") => HttpFeature::OperatorPolicyChanges,
        path if path.starts_with("/queues/quorum/") && path.contains("/replicas/") => {
            HttpFeature::ReplicaChanges
        }
        _ => return Ok(()),
    };
    check(config, feature)
}

/// `body` is the request of a `troika` command.
pub(super) fn check_command(config: &HttpConfig, body: &[u8]) -> Result<(), ApiError> {
    let Err(refusal) = check(config, HttpFeature::OperatorPolicyChanges) else {
        return Ok(());
    };
    match serde_json::from_slice(body) {
        Ok(ControlRequest::Change(
            ChangeRequest::SetPolicy { operator: true, .. }
            | ChangeRequest::DeletePolicy { operator: true, .. },
        )) => Err(refusal),
        Ok(ControlRequest::ImportDefinitions { definitions, .. }) => {
            check_import(config, &definitions)
        }
        Ok(ControlRequest::ApplyDefinitions { options, .. })
            if !options.protects_operator_policies =>
        {
            Err(refusal)
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// An import sets each operator policy that its document has.
pub(super) fn check_import(config: &HttpConfig, document: &Value) -> Result<(), ApiError> {
    let mut parameters = document["parameters"].as_array().into_iter().flatten();
    // The parser also takes the fields of a parameter as a list.
    match parameters
        .any(|it| [&it["component"], &it[1]].contains(&&Value::from(OPERATOR_POLICY_COMPONENT)))
    {
        true => check(config, HttpFeature::OperatorPolicyChanges),
        false => Ok(()),
    }
}

pub(super) fn check(config: &HttpConfig, feature: HttpFeature) -> Result<(), ApiError> {
    match config.disabled.contains(&feature) {
        true => Err(ApiError::disabled(format!("http.disabled has {feature}"))),
        false => Ok(()),
    }
}
