//! The HTTP request of each command of version 1 of `rabbitmqadmin`.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value};

use super::options::AdminOptions;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

const POLICY: &str = "name pattern definition priority=0 apply-to?";

/// A command, its method, its path and its arguments. An argument is mandatory, unless it has a default after `=`, or
/// ends with `?`. In a path, a name in braces stands for that argument.
#[rustfmt::skip]
const CHANGES: [(&str, &str, &str, &str); 23] = [
    ("declare exchange", "PUT", "/exchanges/{vhost}/{name}",
        "name type auto_delete=false durable=true internal=false arguments={}"),
    ("declare queue", "PUT", "/queues/{vhost}/{name}", "name auto_delete=false durable=true arguments={} queue_type?"),
    ("declare binding", "POST", "/bindings/{vhost}/e/{source}/{destination_type}/{destination}",
        "source destination destination_type=queue routing_key= arguments={}"),
    ("declare vhost", "PUT", "/vhosts/{name}", "name tracing? default_queue_type?"),
    ("declare user", "PUT", "/users/{name}", "name tags password? password_hash? hashing_algorithm?"),
    ("declare permission", "PUT", "/permissions/{vhost}/{user}", "vhost user configure write read"),
    ("declare parameter", "PUT", "/parameters/{component}/{vhost}/{name}", "component name value"),
    ("declare policy", "PUT", "/policies/{vhost}/{name}", POLICY),
    ("declare operator_policy", "PUT", "/operator-policies/{vhost}/{name}", POLICY),
    ("declare vhost_limit", "PUT", "/vhost-limits/{vhost}/{name}", "vhost name value"),
    ("delete exchange", "DELETE", "/exchanges/{vhost}/{name}", "name"),
    ("delete queue", "DELETE", "/queues/{vhost}/{name}", "name"),
    ("delete binding", "DELETE", "/bindings/{vhost}/e/{source}/{destination_type}/{destination}/{properties_key}",
        "source destination destination_type properties_key=~"),
    ("delete vhost", "DELETE", "/vhosts/{name}", "name"),
    ("delete user", "DELETE", "/users/{name}", "name"),
    ("delete permission", "DELETE", "/permissions/{vhost}/{user}", "vhost user"),
    ("delete parameter", "DELETE", "/parameters/{component}/{vhost}/{name}", "component name"),
    ("delete policy", "DELETE", "/policies/{vhost}/{name}", "name"),
    ("delete operator_policy", "DELETE", "/operator-policies/{vhost}/{name}", "name"),
    ("delete vhost_limit", "DELETE", "/vhost-limits/{vhost}/{name}", "vhost name"),
    ("purge queue", "DELETE", "/queues/{vhost}/{name}/contents", "name"),
    ("publish", "POST", "/exchanges/{vhost}/{exchange}/publish",
        "routing_key exchange=amq.default payload? payload_encoding=string properties={}"),
    ("get", "POST", "/queues/{vhost}/{queue}/get", "queue count=1 ackmode=ack_requeue_true encoding=auto"),
];
/// The values of these arguments are JSON. All others are sent as text, as the original does.
const IN_JSON: [&str; 5] = ["arguments", "definition", "priority", "properties", "value"];

/// What can be listed, whether `--vhost` narrows the list, and its usual columns. Without any, it has all.
#[rustfmt::skip]
const LISTS: [(&str, bool, &str); 15] = [
    ("bindings", true, "source destination routing_key"),
    ("channels", false, "name user"),
    ("connections", false, "name user channels"),
    ("consumers", true, ""),
    ("exchanges", true, "name type"),
    ("nodes", false, "name type mem_used"),
    ("operator_policies", false, ""),
    ("overview", false, "rabbitmq_version cluster_name queue_totals.messages object_totals.queues"),
    ("parameters", false, ""),
    ("permissions", false, ""),
    ("policies", false, ""),
    ("queues", true, "name messages"),
    ("users", false, ""),
    ("vhost_limits", false, ""),
    ("vhosts", false, "name messages"),
];

pub(super) struct AdminRequest {
    pub method: &'static str,
    /// It follows `/api`.
    pub path: String,
    pub body: Vec<u8>,
}

impl AdminRequest {
    pub fn new(method: &'static str, path: String) -> AdminRequest {
        AdminRequest {
            method,
            path,
            body: Vec::new(),
        }
    }
}

pub(super) fn usage() -> String {
    let argument = |word: &str| match word.strip_suffix('?') {
        Some(name) => format!(" [{name}=...]"),
        None if word.contains('=') => format!(" [{word}]"),
        None => format!(" {word}=..."),
    };
    let changes = CHANGES.iter().map(|(command, _, _, arguments)| {
        let arguments = String::from_iter(arguments.split(' ').map(argument));
        format!("  {command}{arguments}\n")
    });
    let lists = LISTS.iter().map(|(kind, ..)| {
        let verb = if *kind == "overview" { "show" } else { "list" };
        format!("  {verb} {kind} [COLUMN...]\n")
    });
    String::from_iter(changes.chain(lists)) + "  export FILE\n  import FILE"
}

pub(super) fn unknown(command: &str) -> String {
    format!(
        "Troika's rabbitmqadmin has no command {command:?}. `rabbitmqadmin help` lists its commands"
    )
}

pub(super) fn escaped(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// The end of a path that `--vhost` narrows.
fn vhost_suffix(options: &AdminOptions) -> String {
    let suffix = options.vhost().map(|name| format!("/{}", escaped(name)));
    suffix.unwrap_or_default()
}

pub(super) fn definitions(method: &'static str, options: &AdminOptions) -> AdminRequest {
    AdminRequest::new(method, format!("/definitions{}", vhost_suffix(options)))
}

/// Also returns the columns to show, of which none stands for all.
pub(super) fn list<'a>(
    kind: &str,
    named: &[&'a str],
    options: &AdminOptions,
) -> Result<(AdminRequest, Vec<&'a str>), String> {
    let found = LISTS.into_iter().find(|it| it.0 == kind);
    let (_, has_vhost, usual) = found.ok_or_else(|| unknown(&format!("list {kind}")))?;
    let mut columns = named.to_vec();
    if columns.is_empty() && !options.format().ends_with("_json") {
        columns = Vec::from_iter(usual.split_whitespace());
    }
    let mut path = format!("/{}", kind.replace('_', "-"));
    if has_vhost {
        path += &vhost_suffix(options);
    }
    if !columns.is_empty() {
        let names = Vec::from_iter(columns.iter().copied().map(escaped));
        path += &format!("?columns={}", names.join(","));
    }
    Ok((AdminRequest::new("GET", path), columns))
}

/// `pairs` are words of the form `name=value`.
pub(super) fn change(
    command: &str,
    pairs: &[&str],
    options: &AdminOptions,
) -> Result<AdminRequest, String> {
    let found = CHANGES.into_iter().find(|it| it.0 == command);
    let (_, method, template, arguments) = found.ok_or_else(|| unknown(command))?;
    let mut values = values(arguments, pairs)?;
    values.entry("vhost").or_insert(options.changed_vhost());
    let has = |name: &str| values.contains_key(name);
    if command == "declare user" && !has("password") && !has("password_hash") {
        return Err("one of the arguments \"password\" and \"password_hash\" is required".into());
    }
    if has("hashing_algorithm") && values.get("password").is_some_and(|it| !it.is_empty()) {
        return Err("\"hashing_algorithm\" describes a \"password_hash\"; to choose the hash of a password, \
            use \"users declare --hashing-algorithm\"".into());
    }
    let parts = template.split('/').map(|part| {
        let Some(name) = part.strip_prefix('{').and_then(|it| it.strip_suffix('}')) else {
            return Ok(part.to_owned());
        };
        path_part(name, values[name])
    });
    let path = parts.collect::<Result<Vec<_>, String>>()?.join("/");
    let mut request = AdminRequest::new(method, path);
    if method != "DELETE" {
        request.body = body(values)?.to_string().into_bytes();
    }
    Ok(request)
}

pub(super) fn path_part(name: &str, value: &str) -> Result<String, String> {
    match (name, value) {
        ("destination_type", "queue" | "q") => Ok("q".to_owned()),
        ("destination_type", "exchange" | "e") => Ok("e".to_owned()),
        ("destination_type", _) => Err(format!("{name} must be queue or exchange")),
        (_, "") => Err(format!("{name} must not be empty")),
        (_, value) => Ok(escaped(value)),
    }
}

/// Whether two words without any argument mean something in version 1.
pub(super) fn is_complete(verb: &str, kind: &str) -> bool {
    matches!(verb, "export" | "import") || (verb == "list" && LISTS.iter().any(|it| it.0 == kind))
}

/// The given arguments, and the defaults of the others.
fn values<'a>(arguments: &'a str, pairs: &[&'a str]) -> Result<BTreeMap<&'a str, &'a str>, String> {
    let known = || arguments.split(' ');
    let mut values = BTreeMap::from_iter(known().filter_map(|word| word.split_once('=')));
    for &pair in pairs {
        let malformed = || format!("Argument {pair:?} not in the name=value format");
        let (name, value) = pair.split_once('=').ok_or_else(malformed)?;
        if !known().any(|word| word.split(['=', '?']).next() == Some(name)) {
            return Err(format!("Argument {name:?} is not recognised"));
        }
        values.insert(name, value);
    }
    match known().find(|word| !word.contains(['=', '?']) && !values.contains_key(*word)) {
        Some(name) => Err(format!("mandatory argument {name:?} is required")),
        None => Ok(values),
    }
}

fn body(mut values: BTreeMap<&str, &str>) -> Result<Value, String> {
    let queue_type = values.remove("queue_type");
    let mut body = Map::new();
    for (name, text) in values {
        let value: Value = if IN_JSON.contains(&name) {
            serde_json::from_str(text).map_err(|error| format!("{name} is not JSON: {error}"))?
        } else {
            text.into()
        };
        body.insert(name.to_owned(), value);
    }
    if let Some(kind) = queue_type {
        let arguments = body.get_mut("arguments").and_then(Value::as_object_mut);
        let arguments = arguments.ok_or("arguments must be a JSON object")?;
        arguments.insert("x-queue-type".into(), kind.into());
    }
    Ok(Value::Object(body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mandatory_arguments_of_each_command_fill_its_path() {
        for (command, _, _, arguments) in CHANGES {
            let given = arguments.split(' ').filter(|word| !word.contains('='));
            // It excludes a password.
            let given = given.filter(|word| *word != "hashing_algorithm?");
            let given = given.map(|word| match word.trim_end_matches('?') {
                name if IN_JSON.contains(&name) => format!("{name}=1"),
                name => format!("{name}=queue"),
            });
            let given = Vec::from_iter(given);
            let pairs = Vec::from_iter(given.iter().map(String::as_str));
            let request = change(command, &pairs, &AdminOptions::default()).unwrap();
            assert!(!request.path.contains('{'), "{}", request.path);
        }
    }
}
