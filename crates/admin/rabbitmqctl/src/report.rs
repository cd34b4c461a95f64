//! `environment`, and `report` for support requests.

use api::json::to_json;
use api::rabbitmq::{RabbitEnvironment, RabbitVhost};
use serde::Serialize;
use serde_json::{Map, Value};
use terminal::say::say;

use super::call::Call;
use super::failure::CtlError;
use super::output::Answer;
use super::verbs::{CtlVerb, verb};
use super::{RabbitmqTool, execute};

pub(super) static VERBS: [CtlVerb; 2] = [
    verb("environment", "", environment).banner("Application environment of node {node} ..."),
    verb("report", "", report).banner("Reporting server status of node {node} ..."),
];

/// The commands whose output is in a report: once, and for each virtual host.
const OF_NODE: [&str; 7] = [
    "status",
    "cluster_status",
    "environment",
    "list_connections",
    "list_channels",
    "list_vhosts",
    "list_global_parameters",
];
const OF_VHOST: [&str; 6] = [
    "list_queues name messages consumers durable auto_delete arguments policy state",
    "list_exchanges name type durable auto_delete internal arguments policy",
    "list_bindings",
    "list_permissions",
    "list_policies",
    "list_parameters",
];

#[derive(Serialize)]
struct CtlEnvironment<'a> {
    rabbit: CtlSettings<'a>,
}

/// The settings that RabbitMQ has, too, with its names.
#[derive(Serialize)]
struct CtlSettings<'a> {
    #[serde(flatten)]
    configured: &'a RabbitEnvironment,
    data_dir: &'a str,
    disk_free_limit: u64,
    vm_memory_high_watermark: CtlWatermark,
}

#[derive(Serialize)]
struct CtlWatermark {
    absolute: Option<u64>,
}

fn environment(call: &Call) -> Result<Answer, CtlError> {
    let status = call.status()?;
    let rabbit = CtlSettings {
        configured: &status.environment,
        data_dir: &status.data_dir,
        disk_free_limit: status.disk_free_limit_bytes,
        vm_memory_high_watermark: CtlWatermark {
            absolute: status.memory_limit_bytes,
        },
    };
    let settings = to_json(&rabbit);
    let settings = settings.as_object().expect("made from a struct");
    let text = format!("[{{rabbit,\n     [{}]}}]", pairs(settings, ",\n      "));
    Ok(Answer::report(&text, &CtlEnvironment { rabbit }))
}

fn pairs(fields: &Map<String, Value>, separator: &str) -> String {
    let pair = |(name, value): (&String, &Value)| format!("{{{name},{}}}", term(value));
    fields.iter().map(pair).collect::<Vec<_>>().join(separator)
}

/// A setting as Erlang prints it.
fn term(value: &Value) -> String {
    match value {
        Value::Null => "infinity".to_owned(),
        Value::String(text) => format!("<<{text:?}>>"),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(term).collect();
            format!("[{}]", items.join(","))
        }
        Value::Object(fields) => pairs(fields, ","),
        other => other.to_string(),
    }
}

fn report(call: &Call) -> Result<Answer, CtlError> {
    let vhosts: Vec<RabbitVhost> = call.all()?;
    for command in OF_NODE {
        print(call, command, None)?;
    }
    for vhost in &vhosts {
        for command in OF_VHOST {
            print(call, command, Some(&vhost.name))?;
        }
    }
    Ok(Answer::Done)
}

/// Prints the output of another command, which asks the same server.
fn print(call: &Call, command: &str, vhost: Option<&str>) -> Result<(), CtlError> {
    let mut words: Vec<String> = command.split(' ').map(str::to_owned).collect();
    let options = ["data_dir", "mnesia_dir", "node", "erlang_cookie"].into_iter();
    let options = options.filter_map(|name| Some((name, call.options.text(name)?)));
    for (name, value) in options.chain(vhost.map(|vhost| ("vhost", vhost))) {
        words.push(format!("--{}={value}", name.replace('_', "-")));
    }
    say!();
    execute(RabbitmqTool::Ctl, &words, call.take_over_stopped)
}
