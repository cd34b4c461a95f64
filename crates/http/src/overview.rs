//! The node and its totals.

use std::cmp::Reverse;

use api::json::to_json;
use api::names::{ERLANG_FULL_VERSION, ERLANG_VERSION};
use api::node::rabbitmq_name;
use api::rabbitmq::{
    HttpContext, MemoryBreakdown, MemoryTotal, NoFields, NoItems, ObjectTotals, RabbitApplication,
    RabbitCapability, RabbitLoginAttempts, RabbitMember, RabbitMemory, RabbitNode, RabbitOverview,
    RabbitPeer, RaftOpenFiles, SampleRetention,
};
use api::schema::{PlainText, RowList};
use control::kinds::is_exchange;
use control::queries::TakeOverview;
use control::rabbitmq::parameters;
use control::rabbitmq::terms::JsonTerm;
use gateway::amqp::exchange_type_names;

use super::connections;
use super::list;
use super::node::ApiNode;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// Of an Erlang node.
const PROCESSES_MAX: u64 = 1_048_576;
const RATES_MODE: &str = "basic";

pub(super) fn overview(request: &ApiRequest) -> ApiResult<RabbitOverview> {
    let node = &request.node;
    let version = &node.control.rabbitmq_version;
    let (queue_totals, message_stats) = node.statistics.totals(request)?;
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
        is_op_policy_updating_enabled: true,
        enable_queue_totals: false,
        require_definition_json_extension: false,
        object_totals: object_totals(request)?,
        statistics_db_event_queue: 0,
        node: node.name().to_owned(),
        listeners: node
            .listeners()
            .map(|one| one.row(node.identity()))
            .collect(),
        contexts: contexts(node),
        queue_totals,
        message_stats,
        churn_rates: node.statistics.churn(),
    };
    list::reply_one(request, row)
}

fn exchange_types() -> Vec<RabbitCapability> {
    let row = |name| RabbitCapability {
        name,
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
        queues: scopes
            .iter()
            .map(|scope| scope.queues().count())
            .sum::<usize>(),
        exchanges: exchanges.filter(|address| is_exchange(address)).count(),
    })
}

fn contexts(node: &ApiNode) -> Vec<HttpContext> {
    let http = node
        .listeners()
        .filter(|listener| ["http", "https"].contains(&listener.protocol));
    let rows = http.map(|listener| HttpContext {
        node: node.name().to_owned(),
        description: "RabbitMQ Management",
        path: "/",
        ip: listener.address.to_string(),
        port: listener.port.to_string(),
    });
    rows.collect()
}

/// RabbitMQ prints the settings of all its applications, as Erlang terms.
pub(super) fn settings(request: &ApiRequest) -> ApiResult<PlainText> {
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

fn node_row(request: &ApiRequest) -> Result<RabbitNode, ApiError> {
    let node = &request.node;
    let overview = node.control.handle.ask(TakeOverview)?;
    let version = &node.control.rabbitmq_version;
    let data_dir = node.control.data_dir.to_string_lossy();
    let mechanisms = node.mechanisms.iter().map(|name| {
        let description = format!("SASL {name} authentication mechanism");
        RabbitCapability {
            name,
            description,
            enabled: true,
        }
    });
    let application = |name, description, version: &str| RabbitApplication {
        name,
        description,
        version: version.to_owned(),
    };
    let mut row = RabbitNode {
        name: node.name().to_owned(),
        r#type: "disc",
        running: true,
        being_drained: overview.ports.is_suspended,
        partitions: [],
        os_pid: std::process::id().to_string(),
        uptime: node.control.started.elapsed().as_millis() as u64,
        run_queue: 0,
        processors: std::thread::available_parallelism().map_or(1, usize::from),
        fd_used: node.open_files(),
        fd_used_details: None,
        fd_total: node.files_max(),
        sockets_used: overview.connections as u64,
        sockets_used_details: None,
        sockets_total: 0,
        proc_used: 0,
        proc_used_details: None,
        proc_total: PROCESSES_MAX,
        mem_used: overview.usage.resident_bytes.unwrap_or(0),
        mem_used_details: None,
        mem_limit: overview.limits.memory_max().unwrap_or(0),
        mem_alarm: overview.alarms.memory,
        mem_calculation_strategy: "rss",
        disk_free: overview.usage.disk_free_bytes().unwrap_or(0),
        disk_free_details: None,
        disk_free_limit: overview.limits.disk_free_bytes,
        disk_free_alarm: overview.alarms.disk,
        rates_mode: RATES_MODE,
        net_ticktime: 60,
        exchange_types: exchange_types(),
        auth_mechanisms: mechanisms.collect(),
        applications: vec![
            application("rabbit", "RabbitMQ", version),
            application("rabbitmq_management", "HTTP API", version),
            application("troika", "Troika", env!("CARGO_PKG_VERSION")),
        ],
        contexts: contexts(node),
        enabled_plugins: vec!["rabbitmq_management"],
        db_dir: data_dir.into_owned(),
        config_files: [],
        log_files: vec!["<stderr>"],
        cluster_links: [],
        metrics_gc_queue_length: NoFields {},
        ra_open_file_metrics: RaftOpenFiles::default(),
        rabbitmq_version: version.clone(),
        erlang_version: ERLANG_VERSION,
        erlang_full_version: ERLANG_FULL_VERSION,
        crypto_lib_version: "none",
        churn: node.statistics.churn(),
    };
    node.statistics.add_node_rates(&mut row);
    Ok(row)
}

pub(super) fn nodes(request: &ApiRequest) -> ApiResult<RowList<RabbitMember>> {
    let own = RabbitMember::Own(Box::new(node_row(request)?));
    let others = peers(request)?.into_iter().map(RabbitMember::Other);
    list::reply_rows(request, others.chain([own]).collect())
}

/// The other members of the cluster. Of two with one name, the new one replaces the old one.
pub(super) fn peers(request: &ApiRequest) -> Result<Vec<RabbitPeer>, ApiError> {
    let cluster = request.handle.cluster_status()?.unwrap_or_default();
    let mut members: Vec<_> = cluster.others().collect();
    members.sort_by_key(|member| (&member.name, Reverse(member.number)));
    members.dedup_by_key(|member| &member.name);
    let rows = members.into_iter().map(|member| RabbitPeer {
        name: rabbitmq_name(&member.name),
        r#type: "disc",
        running: member.is_connected,
        being_drained: member.has_alarm("suspended"),
        mem_alarm: member.has_alarm("memory"),
        disk_free_alarm: member.has_alarm("disk"),
    });
    Ok(rows.collect())
}

/// The path names this node, or none.
pub(super) fn check_node(request: &ApiRequest) -> Result<(), ApiError> {
    match request.path("node") == request.node.name() {
        true => Ok(()),
        false => Err(ApiError::no_object()),
    }
}

pub(super) fn node(request: &ApiRequest) -> ApiResult<RabbitMember> {
    let row = match check_node(request) {
        Ok(()) => RabbitMember::Own(Box::new(node_row(request)?)),
        Err(missing) => {
            let mut others = peers(request)?.into_iter();
            RabbitMember::Other(
                others
                    .find(|peer| peer.name == request.path("node"))
                    .ok_or(missing)?,
            )
        }
    };
    list::reply_one(request, row)
}

pub(super) fn memory(request: &ApiRequest) -> ApiResult<RabbitMemory> {
    let used = request.node.usage().resident_bytes.unwrap_or(0);
    let total = MemoryTotal::Bytes {
        rss: used,
        allocated: used,
        erlang: used,
    };
    memory_breakdown(request, used, total)
}

/// In percent of the whole.
pub(super) fn relative_memory(request: &ApiRequest) -> ApiResult<RabbitMemory> {
    memory_breakdown(request, 100, MemoryTotal::Percent(100))
}

fn memory_breakdown(
    request: &ApiRequest,
    other_system: u64,
    total: MemoryTotal,
) -> ApiResult<RabbitMemory> {
    check_node(request)?;
    let memory = MemoryBreakdown {
        strategy: "rss",
        total,
        other_system,
        ..MemoryBreakdown::default()
    };
    Ok(ApiReply::json(&RabbitMemory { memory }))
}

/// Logins at this API.
pub(super) fn login_attempts(request: &ApiRequest) -> ApiResult<Vec<RabbitLoginAttempts>> {
    check_node(request)?;
    let (succeeded, failed) = request.node.logins.attempts();
    Ok(ApiReply::json(&vec![RabbitLoginAttempts {
        protocol: "http",
        auth_attempts: succeeded + failed,
        auth_attempts_failed: failed,
        auth_attempts_succeeded: succeeded,
    }]))
}

/// RabbitMQ counts by source only if it is configured to.
pub(super) fn login_attempts_by_source(request: &ApiRequest) -> ApiResult<NoItems> {
    check_node(request)?;
    Ok(ApiReply::json(&NoItems::default()))
}

pub(super) fn reset_login_attempts(request: &ApiRequest) -> ApiResult {
    check_node(request)?;
    request.node.logins.reset_attempts();
    Ok(ApiReply::done())
}

pub(super) fn reset_statistics(request: &ApiRequest) -> ApiResult {
    request.node.statistics.reset();
    Ok(ApiReply::done())
}

pub(super) fn reset_node_statistics(request: &ApiRequest) -> ApiResult {
    check_node(request)?;
    reset_statistics(request)
}

/// One node leads all queues.
pub(super) fn rebalance(_: &ApiRequest) -> ApiResult {
    Ok(ApiReply::done())
}
