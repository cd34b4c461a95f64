//! `status` and `cluster_status`.

use std::collections::BTreeMap;
use std::thread;

use api::answer::ServerStatus;
use api::cluster::MemberRow;
use api::features::FEATURE_FLAGS;
use api::node::rabbitmq_name;
use api::rabbitmq::{NoFields, NoItems};
use serde::{Serialize, Serializer};

use super::call::Call;
use super::failure::CtlError;
use super::features::{CtlFeatureFlag, feature_flags};
use super::listeners::{ListenerRow, listener_lines, listeners};
use super::members;
use super::output::{Answer, Format, warn};
use super::runtime::unit;

const UNDER_MAINTENANCE: &str = "marked for maintenance";
const IN_SERVICE: &str = "not under maintenance";
const PRODUCT: &str = "Troika";
/// How the memory is measured.
const STRATEGY: &str = "rss";

#[derive(Serialize)]
struct CtlStatus<'a> {
    pid: u32,
    uptime: u64,
    product_name: &'static str,
    product_version: &'a str,
    rabbitmq_version: &'a str,
    data_directory: &'a str,
    is_under_maintenance: bool,
    alarms: Vec<&'static str>,
    memory: CtlMemory,
    vm_memory_calculation_strategy: &'static str,
    vm_memory_high_watermark_limit: Option<u64>,
    disk_free: Option<u64>,
    disk_free_limit: u64,
    listeners: Vec<ListenerRow<'a>>,
    totals: CtlTotals,
}

#[derive(Serialize)]
struct CtlMemory {
    strategy: &'static str,
    total: CtlResidentBytes,
}

#[derive(Serialize)]
struct CtlResidentBytes {
    rss: Option<u64>,
}

#[derive(Serialize)]
struct CtlTotals {
    connection_count: usize,
    queue_count: usize,
    virtual_host_count: usize,
}

#[derive(Serialize)]
struct CtlClusterStatus<'a> {
    cluster_name: &'a str,
    cpu_cores: OfNode<'a, usize>,
    feature_flags: Vec<CtlFeatureFlag>,
    cluster_tags: NoItems,
    disk_nodes: Vec<String>,
    ram_nodes: Vec<String>,
    running_nodes: Vec<String>,
    versions: OfNode<'a, CtlProduct<'a>>,
    maintenance_status: BTreeMap<String, &'static str>,
    alarms: Vec<&'static str>,
    partitions: NoFields,
    listeners: OfNode<'a, Vec<ListenerRow<'a>>>,
}

#[derive(Serialize)]
struct CtlProduct<'a> {
    rabbitmq_name: &'static str,
    rabbitmq_version: &'a str,
}

/// An object whose only key is the name of the node.
struct OfNode<'a, T>(&'a str, T);

impl<T: Serialize> Serialize for OfNode<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([(self.0, &self.1)])
    }
}

/// The names of raised alarms, as RabbitMQ has them.
fn alarms(status: &ServerStatus) -> Vec<&'static str> {
    let memory = status.memory_alarm.then_some("memory");
    let disk = status.disk_alarm.then_some("disk");
    memory.into_iter().chain(disk).collect()
}

pub(super) fn alarm_lines(call: &Call, status: &ServerStatus) -> Vec<String> {
    let line = |name| alarm_line(call.node(), name);
    alarms(status).into_iter().map(line).collect()
}

/// Those of the other members of the cluster.
pub(super) fn others_alarm_lines(status: &ServerStatus) -> Vec<String> {
    let alarms = members::alarms_of_others(status).into_iter();
    alarms.map(|(node, name)| alarm_line(&node, name)).collect()
}

fn alarm_line(node: &str, name: &str) -> String {
    match name {
        "memory" => format!("Memory alarm on node {node}"),
        _ => format!("Free disk space alarm on node {node}"),
    }
}

/// Lines below a title, after an empty line.
fn section(title: &str, lines: Vec<String>) -> String {
    let lines = match lines.is_empty() {
        true => "(none)".to_owned(),
        false => lines.join("\n"),
    };
    format!("{title}\n\n{lines}\n")
}

pub(super) fn status(call: &Call) -> Result<Answer, CtlError> {
    let status = call.status()?;
    if status.lacks_totals {
        warn("the totals are unknown, because no leader has answered");
    }
    let object = CtlStatus {
        pid: status.process,
        uptime: status.seconds,
        product_name: PRODUCT,
        product_version: &status.version,
        rabbitmq_version: &status.rabbitmq_version,
        data_directory: &status.data_dir,
        is_under_maintenance: status.is_suspended,
        alarms: alarms(&status),
        memory: CtlMemory {
            strategy: STRATEGY,
            total: CtlResidentBytes {
                rss: status.memory_bytes,
            },
        },
        vm_memory_calculation_strategy: STRATEGY,
        vm_memory_high_watermark_limit: status.memory_limit_bytes,
        disk_free: status.disk_free_bytes,
        disk_free_limit: status.disk_free_limit_bytes,
        listeners: listeners(call, &status),
        totals: CtlTotals {
            connection_count: status.connections,
            queue_count: status.queues,
            virtual_host_count: status.vhosts,
        },
    };
    let text = status_sections(call, &status).join("\n");
    Ok(Answer::report(text.trim_end(), &object))
}

fn status_sections(call: &Call, status: &ServerStatus) -> [String; 7] {
    let runtime = vec![
        format!("OS PID: {}", status.process),
        format!("Uptime (seconds): {}", status.seconds),
        format!("Is under maintenance?: {}", status.is_suspended),
        format!("Product name: {PRODUCT}"),
        format!("Product version: {}", status.version),
        format!("RabbitMQ version: {}", status.rabbitmq_version),
        format!("Node name: {}", call.node()),
    ];
    let directory = vec![format!("Node data directory: {}", status.data_dir)];
    let (unit, unit_bytes) = unit(call).expect("checked before");
    // With up to four decimals.
    let size = |bytes: u64| match unit.to_lowercase() {
        unit if unit == "bytes" => format!("{bytes} {unit}"),
        unit => format!(
            "{:?} {unit}",
            (bytes as f64 / unit_bytes * 1e4).round() / 1e4
        ),
    };
    let used = size(status.memory_bytes.unwrap_or(0));
    let limit = status.memory_limit_bytes.map(size);
    let memory = vec![
        format!("Total memory used: {used}"),
        format!("Calculation strategy: {STRATEGY}"),
        format!(
            "Memory high watermark: {}",
            limit.as_deref().unwrap_or("none")
        ),
    ];
    let limit = size(status.disk_free_limit_bytes);
    let free = size(status.disk_free_bytes.unwrap_or(0));
    let disk = vec![
        format!("Low free disk space watermark: {limit}"),
        format!("Free disk space: {free}"),
    ];
    let totals = vec![
        format!("Connection count: {}", status.connections),
        format!("Queue count: {}", status.queues),
        format!("Virtual host count: {}", status.vhosts),
    ];
    [
        section("Runtime", runtime),
        section("Data directory", directory),
        section("Alarms", alarm_lines(call, status)),
        section("Memory", memory),
        section("Free Disk Space", disk),
        section("Totals", totals),
        section("Listeners", listener_lines(&listeners(call, status))),
    ]
}

pub(super) fn cluster_status(call: &Call) -> Result<Answer, CtlError> {
    let status = call.status()?;
    let (node, cluster, version) = (call.node(), &status.cluster_name, &status.rabbitmq_version);
    let listeners = listeners(call, &status);
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
    let maintenance = match status.is_suspended {
        true => UNDER_MAINTENANCE,
        false => IN_SERVICE,
    };
    let mut basics = vec![format!("Cluster name: {cluster}")];
    // A node knows the cores, the version and the listeners of no other.
    basics.push(match &status.cluster {
        None => format!("Total CPU cores available cluster-wide: {cores}"),
        Some(cluster) => format!(
            "Leader: {}",
            cluster
                .leader
                .as_deref()
                .map_or("(none)".into(), rabbitmq_name)
        ),
    });
    if let Some(cluster) = &status.cluster
        && let Some(pair) = &cluster.pair
    {
        basics.push(format!("Pair: {}", pair.summary()));
        basics.push(format!("Next failure: {}", cluster.next_failure));
    }
    let disk_nodes = members::names(call, &status, MemberRow::has_data);
    let joined = status.cluster.as_ref().filter(|it| it.is_member());
    let ram_nodes = joined.map_or_else(Vec::new, |it| {
        it.rabbitmq_names(|member| !member.has_data())
    });
    let mut running_nodes = members::names(call, &status, members::is_running);
    if status.is_suspended && super::clustering::is_stopped(call) {
        running_nodes.retain(|name| name != node);
    }
    if call.format == Format::Erlang {
        return Ok(Answer::Text(cluster_term(
            call,
            &status,
            &disk_nodes,
            &ram_nodes,
            &running_nodes,
        )));
    }
    let of_members = |own: &'static str| -> BTreeMap<String, &'static str> {
        let others = status.cluster.iter().flat_map(|cluster| cluster.others());
        let state =
            |member: &MemberRow| match (members::is_running(member), member.has_alarm("suspended"))
            {
                (false, _) => "unknown",
                (true, true) => UNDER_MAINTENANCE,
                (true, false) => IN_SERVICE,
            };
        let others = others.map(|member| (rabbitmq_name(&member.name), state(member)));
        others.chain([(node.to_owned(), own)]).collect()
    };
    let maintenance = of_members(maintenance);
    let mut all_alarms = alarms(&status);
    all_alarms.extend(
        members::alarms_of_others(&status)
            .into_iter()
            .map(|(_, resource)| resource),
    );
    let listener = |row: &ListenerRow<'_>| format!("Node: {node}, interface: {}", row.line());
    let flags = FEATURE_FLAGS.iter();
    let flags = flags.map(|flag| format!("Flag: {}, state: enabled", flag.name));
    let mut nodes = vec![section("Disk Nodes", disk_nodes.clone())];
    if !ram_nodes.is_empty() {
        nodes.push(section("RAM Nodes", ram_nodes.clone()));
    }
    let sections = [
        section("Basics", basics),
        section("Cluster Tags", Vec::new()),
        nodes.join("\n"),
        section("Running Nodes", running_nodes.clone()),
        section("Versions", vec![format!("{node}: {PRODUCT} {version}")]),
        section(
            "CPU Cores",
            vec![format!("Node: {node}, available CPU cores: {cores}")],
        ),
        section(
            "Maintenance status",
            maintenance
                .iter()
                .map(|(node, state)| format!("Node: {node}, status: {state}"))
                .collect(),
        ),
        section(
            "Alarms",
            [alarm_lines(call, &status), others_alarm_lines(&status)].concat(),
        ),
        section("Network Partitions", Vec::new()),
        section("Listeners", listeners.iter().map(listener).collect()),
        section("Feature flags", flags.collect()),
    ];
    let product = CtlProduct {
        rabbitmq_name: PRODUCT,
        rabbitmq_version: version,
    };
    let object = CtlClusterStatus {
        cluster_name: cluster,
        cpu_cores: OfNode(node, cores),
        feature_flags: feature_flags(),
        cluster_tags: [],
        disk_nodes,
        ram_nodes,
        running_nodes,
        versions: OfNode(node, product),
        maintenance_status: maintenance,
        alarms: all_alarms,
        partitions: NoFields {},
        listeners: OfNode(node, listeners),
    };
    Ok(Answer::report(sections.join("\n").trim_end(), &object))
}

/// The status of the cluster as an Erlang term.
fn cluster_term(
    call: &Call,
    status: &ServerStatus,
    disc: &[String],
    ram: &[String],
    running: &[String],
) -> String {
    let atom =
        |name: &String| match name.contains(['-', '.']) || !name.starts_with(char::is_lowercase) {
            true => format!("'{name}'"),
            false => name.clone(),
        };
    let list = |names: &[String]| names.iter().map(atom).collect::<Vec<_>>().join(",");
    let own = alarms(status)
        .into_iter()
        .map(|it| (call.node().to_owned(), it));
    let raised: Vec<_> = own.chain(members::alarms_of_others(status)).collect();
    let of_node = |name: &String| {
        let raised = raised.iter().filter(|(node, _)| node == name);
        let resources: Vec<_> = raised.map(|(_, resource)| *resource).collect();
        format!("{{{},[{}]}}", atom(name), resources.join(","))
    };
    let alarms: Vec<_> = running.iter().map(of_node).collect();
    let ram = match ram.is_empty() {
        true => String::new(),
        false => format!(",{{ram,[{}]}}", list(ram)),
    };
    format!(
        "[{{nodes,[{{disc,[{}]}}{ram}]}},\n {{running_nodes,[{}]}},\n {{cluster_name,<<{:?}>>}},\n \
         {{partitions,[]}},\n {{alarms,[{}]}}]",
        list(disc),
        list(running),
        status.cluster_name,
        alarms.join(",")
    )
}
