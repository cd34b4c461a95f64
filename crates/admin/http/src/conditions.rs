//! Conditional requests (RFC 9110, section 13), by which a form overwrites nothing that its user has not seen.
//!
//! The answer to a GET has the object's version in `ETag`. A change with `If-Match` needs that version, and one with
//! `If-None-Match: *` needs a free name. A request without these headers is executed as in RabbitMQ.
//!
//! Invariant: a version covers only settings that the user may read, so it confirms no guess at a secret. It is the
//! same on all nodes, and does not change with statistics.
//!
//! Caveat: only conditional changes exclude each other. Another change can come between a check and its change.

use std::sync::{Mutex, PoisonError};

use api::json::to_json;
use api::rabbitmq::RabbitUser;
use broker::topology::PolicyLayer;
use control::rabbitmq::{limits, objects, users};
use declarations::rocketmq::group::group_retries;
use serde::Serialize;
use sha2::{Digest, Sha256};

use super::reply::{ApiError, EncodedReply, encode};
use super::request::ApiRequest;
use super::routes::{ApiMethod, ApiOperation, ApiRoute};

/// The version of the object in the path. `None` if it does not exist.
type VersionOf = fn(&ApiRequest) -> Option<String>;

const VERSIONS: [(&str, VersionOf); 16] = [
    ("/users/{user}", user),
    ("/troika/users/{user}/secret-key", secret_key),
    ("/permissions/{vhost}/{user}", permission),
    ("/topic-permissions/{vhost}/{user}", topic_permission),
    (
        "/topic-permissions/{vhost}/{user}/{exchange}",
        topic_permission,
    ),
    ("/user-limits/{user}/{name}", user_limit),
    ("/vhosts/{vhost}", vhost),
    ("/vhost-limits/{vhost}/{name}", vhost_limit),
    ("/policies/{vhost}/{name}", |it| {
        policy(it, PolicyLayer::User)
    }),
    ("/operator-policies/{vhost}/{name}", |it| {
        policy(it, PolicyLayer::Operator)
    }),
    ("/parameters/{component}/{vhost}/{name}", parameter),
    ("/troika/bridges/{vhost}/{kind}/{name}", bridge),
    ("/queues/{vhost}/{queue}", queue),
    ("/exchanges/{vhost}/{exchange}", exchange),
    ("/troika/topics/{vhost}/{name}", topic),
    ("/troika/groups/{vhost}/{name}", group),
];

/// Held from the check of a condition to the end of its change.
#[derive(Default)]
pub(super) struct ConditionalChanges(Mutex<()>);

impl ConditionalChanges {
    /// Runs an operation, unless it is a change whose condition is not met.
    pub fn run(
        &self,
        route: &ApiRoute,
        operation: &ApiOperation,
        request: &mut ApiRequest,
    ) -> Result<EncodedReply, ApiError> {
        let call = operation.run.call;
        let found = VERSIONS.iter().find(|(path, _)| *path == route.path);
        let version_of = found.map(|(_, version_of)| version_of);
        if operation.method == ApiMethod::Get {
            let version = version_of.and_then(|version_of| version_of(request));
            return call(request).map(|reply| reply.with_version(version));
        }
        let [wanted, unwanted] =
            ["if-match", "if-none-match"].map(|name| request.head.header(name).map(str::to_owned));
        if wanted.is_none() && unwanted.is_none() {
            return call(request);
        }
        let Some(version_of) = version_of else {
            let text = "If-Match and If-None-Match are ignored: this route has no versions";
            request.warnings.add(text.to_owned());
            return call(request);
        };
        let _alone = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        request.topology = request.handle.topology()?;
        match (version_of(request), wanted, unwanted) {
            (None, Some(_), _) => Err(ApiError::unmet("deleted", "the object does not exist")),
            (Some(version), Some(wanted), _) if !is_listed(&version, &wanted) => {
                Err(ApiError::unmet("changed", "the object has another version"))
            }
            (Some(version), _, Some(unwanted)) if is_listed(&version, &unwanted) => {
                Err(ApiError::unmet("exists", "the object exists"))
            }
            _ => call(request),
        }
    }
}

/// A proxy that compresses an answer marks its tag as weak, or appends `-gzip`.
fn is_listed(version: &str, header: &str) -> bool {
    header.split(',').map(str::trim).any(|tag| {
        let opaque = tag.trim_start_matches("W/").trim_matches('"');
        tag == "*" || opaque.trim_end_matches("-gzip") == version
    })
}

fn digest(settings: &impl Serialize) -> String {
    let hash = Sha256::digest(encode(&to_json(settings)));
    let bytes = hash.iter().take(16);
    let number = bytes.fold(0, |number, byte| (number << 8) | u128::from(*byte));
    format!("{number:032x}")
}

/// Each limit has a version of its own.
fn user(request: &ApiRequest) -> Option<String> {
    Some(digest(&RabbitUser {
        limits: Default::default(),
        ..users::definition(request.topology.user(request.path("user"))?)
    }))
}

fn secret_key(request: &ApiRequest) -> Option<String> {
    let user = request.topology.user(request.path("user"))?;
    user.signing_secret.as_ref().map(|_| "set".to_owned())
}

fn permission(request: &ApiRequest) -> Option<String> {
    let user = request.topology.user(request.path("user"))?;
    Some(digest(&users::permission(request.scope()?, user)?))
}

/// A PUT names the exchange in its body.
fn topic_permission(request: &ApiRequest) -> Option<String> {
    let body = request.object().ok()?;
    let in_body = || body.get("exchange")?.as_str();
    let exchange = request.head.path("exchange").or_else(in_body)?;
    let found = request
        .scope()?
        .topic_permission(request.path("user"), exchange)?;
    Some(digest(&users::topic_permission(
        &request.topology,
        &found.spec,
    )))
}

/// No GET shows a single limit, so its version is its value.
fn user_limit(request: &ApiRequest) -> Option<String> {
    let all = users::limits(request.topology.user(request.path("user"))?);
    all.get(request.path("name")).map(ToString::to_string)
}

fn vhost_limit(request: &ApiRequest) -> Option<String> {
    let all = limits::of(&request.topology.namespace(request.path("vhost"))?.spec);
    all.get(request.path("name")).map(ToString::to_string)
}

fn vhost(request: &ApiRequest) -> Option<String> {
    let spec = &request.topology.namespace(request.path("vhost"))?.spec;
    let tags = Vec::from_iter(spec.tags.iter().map(|tag| &**tag));
    Some(digest(&(&*spec.description, tags, spec.queue_type.name())))
}

fn policy(request: &ApiRequest, layer: PolicyLayer) -> Option<String> {
    let found = request.scope()?.policy(layer, request.path("name"))?;
    Some(digest(&objects::policy(&found.spec, &request.topology)))
}

fn parameter(request: &ApiRequest) -> Option<String> {
    parameter_of(request, request.path("component"))
}

fn bridge(request: &ApiRequest) -> Option<String> {
    parameter_of(request, request.path("kind"))
}

/// Its passwords are masked.
fn parameter_of(request: &ApiRequest, component: &str) -> Option<String> {
    let found = super::limits::find_parameter(request, component).ok()?;
    Some(digest(&found.value))
}

fn queue(request: &ApiRequest) -> Option<String> {
    let found = request.scope()?.queue(request.path("queue"))?;
    Some(digest(&&found.spec.arguments[..]))
}

fn exchange(request: &ApiRequest) -> Option<String> {
    let found = request.scope()?.address(request.exchange("exchange"))?;
    Some(digest(&&found.spec.arguments[..]))
}

fn topic(request: &ApiRequest) -> Option<String> {
    let found = request.scope()?.address(request.path("name"))?;
    Some(digest(&control::lists::partitions(found).len()))
}

fn group(request: &ApiRequest) -> Option<String> {
    let found = request.scope()?.group(request.path("name"))?;
    Some(digest(&group_retries(&found.spec)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::ROUTES;

    #[test]
    fn each_version_has_a_route() {
        for (path, _) in VERSIONS {
            assert!(ROUTES.iter().any(|route| route.path == path), "{path}");
        }
    }

    #[test]
    fn a_version_is_found_behind_a_proxy() {
        for header in ["*", "\"5\"", "W/\"5\"", "\"5-gzip\"", "\"4\", \"5\""] {
            assert!(is_listed("5", header), "{header}");
        }
        for header in ["", "\"55\"", "\"*\"", "\"-5\""] {
            assert!(!is_listed("5", header), "{header}");
        }
    }
}
