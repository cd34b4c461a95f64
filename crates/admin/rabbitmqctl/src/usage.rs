//! Usage texts.

use super::RabbitmqTool;
use super::verbs::CtlVerb;

/// The usage of one command in one line, as it follows an error.
pub(super) fn line(tool: RabbitmqTool, verb: &CtlVerb) -> String {
    let (tool, name, usage) = (tool.name(), verb.name, verb.usage);
    let line = format!("{tool} [--node <node>] [--longnames] [--quiet] {name} {usage}");
    format!("Usage\n\n{}", line.trim_end())
}

pub(super) fn of_verb(tool: RabbitmqTool, verb: &CtlVerb) -> String {
    format!(
        "\n{}\n\nGeneral Options\n\n\
         -n, --node <node>     which node on this machine\n\
         -p, --vhost <vhost>   where the objects are; / by default\n\
         -q, --quiet           print results only\n\
         -s, --silent          print results only, and tables without their first row\n    \
             --formatter       table, pretty_table, csv or json\n    \
             --dry-run         check the arguments only\n    \
             --data-dir <dir>  the server's data directory",
        line(tool, verb)
    )
}

pub(super) fn all(tool: RabbitmqTool) -> String {
    let mut names: Vec<_> = CtlVerb::all(tool).map(|verb| verb.name).collect();
    names.sort_unstable();
    format!(
        "\nUsage\n\n{} [--node <node>] [--timeout <timeout>] [--longnames] [--quiet] <command> \
         [<command options>]\n\nAvailable commands:\n\n   {}\n",
        tool.name(),
        names.join("\n   ")
    )
}

/// The commands with this start, one a line, for shells.
pub(super) fn completions(tool: RabbitmqTool, start: &str) -> String {
    let names = CtlVerb::all(tool).map(|verb| verb.name);
    let mut names: Vec<_> = names.filter(|name| name.starts_with(start)).collect();
    names.sort_unstable();
    names.join("\n")
}

/// How similar a name must be to be suggested, from 0 to 1.
const SIMILARITY_MIN: f64 = 0.8;

/// Suggests a command with a similar name.
pub(super) fn unknown(tool: RabbitmqTool, name: &str) -> String {
    let text = format!("\nCommand '{name}' not found. \n");
    let similarity = |verb: &CtlVerb| strsim::jaro(name, verb.name);
    let similar = CtlVerb::all(tool).filter(|verb| similarity(verb) >= SIMILARITY_MIN);
    match similar.max_by(|one, other| similarity(one).total_cmp(&similarity(other))) {
        Some(verb) => format!("{text}Did you mean '{}'? \n", verb.name),
        None => format!("{text}{}", all(tool)),
    }
}
