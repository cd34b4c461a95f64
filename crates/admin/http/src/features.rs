//! Feature flags and deprecated features. They exist for upgrades of RabbitMQ's clusters; here all
//! features are always there.

use std::sync::Arc;

use api::features::{DEPRECATED_FEATURES, FEATURE_FLAGS, FeatureFlag, TRANSIENT_QUEUES};
use api::rabbitmq::{RabbitDeprecatedFeature, RabbitFeatureFlag};
use api::schema::RowList;
use broker::topology::Queue;

use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// The flag of the HTTP API itself.
const OF_API: FeatureFlag = FeatureFlag {
    name: "detailed_queues_endpoint",
    description: "Lists of queues with all fields",
    is_required: true,
};

fn all() -> impl Iterator<Item = &'static FeatureFlag> {
    FEATURE_FLAGS.iter().chain([&OF_API])
}

fn flag(flag: &FeatureFlag) -> RabbitFeatureFlag {
    let (stability, level) = match flag.is_required {
        true => ("required", "hard"),
        false => ("stable", "none"),
    };
    RabbitFeatureFlag {
        name: flag.name,
        desc: flag.description,
        doc_url: "",
        state: "enabled",
        stability,
        require_level: level,
        experiment_level: "supported",
        callbacks: [],
        provided_by: "rabbit",
    }
}

pub(super) fn flags(request: &ApiRequest) -> ApiResult<RowList<RabbitFeatureFlag>> {
    list::reply_rows(request, all().map(flag).collect())
}

pub(super) fn enable_flag(request: &ApiRequest) -> ApiResult {
    let name = request.path("name");
    match name == "all" || all().any(|flag| flag.name == name) {
        true => Ok(ApiReply::done()),
        false => Err(ApiError::bad_request("unsupported")),
    }
}

fn deprecated_rows(is_wanted: impl Fn(&str) -> bool) -> Vec<RabbitDeprecatedFeature> {
    let features = DEPRECATED_FEATURES.iter();
    let wanted = features.filter(|feature| is_wanted(feature.name));
    let rows = wanted.map(|feature| RabbitDeprecatedFeature {
        name: feature.name,
        desc: "",
        state: if feature.is_permitted {
            "permitted"
        } else {
            "denied"
        },
        deprecation_phase: feature.phase,
        doc_url: "",
        provided_by: "rabbit",
    });
    rows.collect()
}

pub(super) fn deprecated(request: &ApiRequest) -> ApiResult<RowList<RabbitDeprecatedFeature>> {
    list::reply_rows(request, deprecated_rows(|_| true))
}

/// Only queues are known to be in use.
pub(super) fn deprecated_in_use(
    request: &ApiRequest,
) -> ApiResult<RowList<RabbitDeprecatedFeature>> {
    let is_transient =
        |queue: &Arc<Queue>| !queue.spec.is_declared_durable() && queue.spec.owner.is_none();
    let mut queues = request
        .scopes_of(true)
        .into_iter()
        .flat_map(|scope| scope.queues());
    let has_transient = queues.any(is_transient);
    let rows = deprecated_rows(|name| name == TRANSIENT_QUEUES && has_transient);
    list::reply_rows(request, rows)
}
