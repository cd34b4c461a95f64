//! Totals, versions and listeners.

use api::json::to_json;
use api::names::{ERLANG_FULL_VERSION, ERLANG_VERSION};
use api::node::rabbitmq_name;
use api::rabbitmq::{
    NoFields, NoItems, ObjectTotals, RabbitCapability, RabbitOverview, SampleRetention,
};
use api::schema::PlainText;
use control::kinds::is_exchange;
use control::rabbitmq::parameters;
use control::rabbitmq::terms::JsonTerm;
use declarations::rabbitmq::exchange_kind::exchange_type_names;

use super::members::{self, NodeFacts, check_node};
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::{connections, list};

pub(super) const RATES_MODE: &str = "basic";

pub(super) fn overview(request: &ApiRequest) -> ApiResult<RabbitOverview> {
    let node = &request.node;
    let version = &node.control.rabbitmq_version;
    let (queue_totals, message_stats) = node.statistics.totals(request)?;
    let (nodes, dialled) = (members::running(request)?, request.head.origin.as_ref());
    let row = RabbitOverview {
        management_version: version.clone(),
        rates_mode: RATES_MODE,
        sample_retention_policies: SampleRetention {
            global: &[3600, 86_400],
            basic: &[3600],
            detailed: &[],
        },
        exchange_types: exchange_types(),
        product_version: env!("CARGO_PKG_VERSION"),
        product_name: "Troika",
        rabbitmq_version: version.clone(),
        cluster_name: parameters::cluster_name(&request.topology),
        cluster_tags: NoFields {},
        node_tags: NoFields {},
        erlang_version: ERLANG_VERSION,
        erlang_full_version: ERLANG_FULL_VERSION,
        crypto_lib_version: "none",
        disable_stats: false,
        default_queue_type: "classic",
        is_op_policy_updating_enabled: !request
            .node
            .http
            .disabled
            .contains(&config::HttpFeature::OperatorPolicyChanges),
        enable_queue_totals: false,
        require_definition_json_extension: false,
        object_totals: object_totals(request)?,
        statistics_db_event_queue: 0,
        node: dialled.map_or_else(
            || node.name().to_owned(),
            |origin| rabbitmq_name(&origin.member),
        ),
        listeners: nodes.iter().flat_map(NodeFacts::listeners).collect(),
        contexts: nodes.iter().flat_map(NodeFacts::contexts).collect(),
        queue_totals,
        message_stats,
        churn_rates: node.statistics.churn(),
    };
    list::reply_one(request, row)
}

pub(super) fn exchange_types() -> Vec<RabbitCapability> {
    let row = |name: &str| RabbitCapability {
        name: name.to_owned(),
        description: String::new(),
        enabled: true,
    };
    exchange_type_names().map(row).collect()
}

/// Objects that the user may see.
fn object_totals(request: &ApiRequest) -> Result<ObjectTotals, ApiError> {
    let scopes = request.scopes_of(request.user.is_monitoring());
    let exchanges = scopes.iter().flat_map(|scope| scope.addresses());
    let clients = connections::totals(request)?;
    Ok(ObjectTotals {
        connections: clients.connections,
        channels: clients.channels,
        consumers: clients.consumers,
        group_members: Some(clients.group_members).filter(|count| *count > 0),
        queues: scopes
            .iter()
            .map(|scope| scope.client_queues().count())
            .sum::<usize>(),
        exchanges: exchanges.filter(|address| is_exchange(address)).count(),
    })
}

/// RabbitMQ prints the settings of all its applications, as Erlang terms.
pub(super) fn settings(request: &ApiRequest) -> ApiResult<PlainText> {
    request.note_one_node("settings");
    let settings = to_json(&request.node.control.environment);
    let settings = JsonTerm(&settings);
    Ok(ApiReply::text(format!("[{{rabbit,{settings}}}]\n")))
}

pub(super) fn version(request: &ApiRequest) -> ApiResult<String> {
    Ok(ApiReply::json(&request.node.control.rabbitmq_version))
}

/// The console has no extensions.
pub(super) fn extensions(_: &ApiRequest) -> ApiResult<NoItems> {
    Ok(ApiReply::json(&NoItems::default()))
}

pub(super) fn reset_statistics(request: &ApiRequest) -> ApiResult {
    request.node.statistics.reset();
    Ok(ApiReply::done())
}

pub(super) fn reset_node_statistics(request: &ApiRequest) -> ApiResult {
    check_node(request)?;
    // Only the leader has any.
    match request.path("node") == request.node.name() {
        true => reset_statistics(request),
        false => Ok(ApiReply::done()),
    }
}

/// One node leads all queues.
pub(super) fn rebalance(_: &ApiRequest) -> ApiResult {
    Ok(ApiReply::done())
}
